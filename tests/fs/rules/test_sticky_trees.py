"""`rm -r` honours the sticky directories in its tree, with the same answer in one tick and in pieces."""

from __future__ import annotations

from random import Random

import pytest

from bloompy import row, rule
from bloompy.sim import Simulation
from bloompy_fs import LocalCluster, NameNode
from bloompy_fs.common.paths import ROOT, parent_of
from bloompy_fs.rules import pieces
from tests.fs.rules.metered import Metered
from tests.fs.rules.test_long_work import ANN
from tests.scale.growth import grown_ticks

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setattr(pieces, "WALK_PIECE", 3)


class OwnersByName(NameNode):
    @rule
    def rule_by_name(self):
        self.granted_access <= (row(c) for c in self.access_check(access="OWNER", op="rm") if c.path.endswith("free"))
        self.forbidden_access <= (row(c) for c in self.access_check(access="OWNER", op="rm") if c.path.endswith("held"))


def random_tree(draw):
    """Return (is_dir, owner, permission) by path."""
    tree = {"/d": (True, "bob", draw.choice([0o777, 0o1777]))}
    for number in range(draw.randint(1, 20)):
        parent = draw.choice([path for path in tree if tree[path][0]])
        name = f"{number}{draw.choice(['held', *4 * ['free', '']])}"
        tree[f"{parent}/{name}"] = (draw.random() < 0.4, draw.choice(["ann", "ann", "bob", ""]), draw.choice([0o777, 0o1777]))
    return tree


def is_protected_from_ann(tree, path, kind):
    _, owner_above, permission_above = tree.get(parent_of(path), (True, "", 0o777))
    if owner_above == "ann" or permission_above == 0o777:
        return False
    if kind is OwnersByName and path.endswith(("free", "held")):
        return path.endswith("held")
    return tree[path][1] != "ann"


def answer_to_removal(kind, tree):
    node = Metered(kind)
    node.ask("chmod", "/", 0o777)
    fids = {"": ROOT}
    for path, (is_dir, owner, permission) in tree.items():
        parent, _, name = path.rpartition("/")
        fids[path] = (node.add_directory if is_dir else node.add_file)(name, fids[parent])
        node.namenode.rights.insert((fids[path], owner, "", permission))
    node.settle()
    assert node.ask("summary", "/d", session=ANN)[0] == ""
    return node.ask("rm", "/d", True, session=ANN)


@pytest.mark.parametrize("kind", [NameNode, OwnersByName])
def test_a_user_may_remove_a_tree_only_if_each_entry_is_removable(kind, monkeypatch):
    codes = set()
    for seed in range(30):
        tree = random_tree(Random(seed))
        answers = set()
        for piece in (1, 3, 8, 10**9):
            monkeypatch.setattr(pieces, "WALK_PIECE", piece)
            answers.add(answer_to_removal(kind, tree))
        [(code, words)] = answers
        protected = [path for path in tree if is_protected_from_ann(tree, path, kind)]
        assert code == ("EACCES" if protected else ""), seed
        assert not protected or f'by sticky bit: user=ann, access=WRITE, inode="{min(protected)}"' in words[0]
        codes.add(code)
    assert codes == {"", "EACCES"}


@pytest.mark.parametrize("kind", [NameNode, OwnersByName])
def test_no_tick_grows_with_the_files_of_a_sticky_directory(kind):
    def largest_ticks(size):
        node = Metered(kind)
        drop = node.add_directory("drop", node.add_directory("d"))
        node.namenode.rights.insert(*[(node.add_file(str(number), drop), "ann", "", 0o644) for number in range(size)])
        node.add_file("last", drop)
        node.ask("chmod", "/", 0o777)
        node.ask("chmod", "/d", 0o777)
        rows = {}
        for session, code, *request in [
            ("s", "", "chmod", "/d/drop", 0o1777),
            (ANN, "EACCES", "rm", "/d/drop", True),
            (ANN, "EACCES", "rm", "/d", True),
            ("s", "", "rm", "/d/drop/last", False),
            (ANN, "", "rm", "/d", True),
        ]:
            assert node.ask(*request, session=session)[0] == code
            rows[f"{len(rows)}: {request[0]}"] = node.processor.largest_tick_rows
        return rows

    assert grown_ticks(largest_ticks, 60) == {}


@pytest.mark.parametrize(("namenodes", "program"), [(3, None), (1, OwnersByName)])
def test_each_partition_guards_its_own_files(namenodes, program):
    with LocalCluster(0, namenodes=namenodes, partitions=2, program=program, sim=Simulation(trace=False)) as cluster:
        root = cluster.client()
        ann = cluster.client(user="ann")
        root.chmod("/", 0o777)
        for number in range(6):
            ann.mkdir("/d")
            drop = f"/d/{number}"
            root.mkdir(drop, permission=0o1777)
            for name in range(number):
                ann.create(f"{drop}/{name}")
            root.create(f"{drop}/report")
            with pytest.raises(PermissionError):
                ann.rm("/d", recursive=True)
            root.mv(f"{drop}/report", f"{drop}/free" if program else f"/{number}")
            ann.rm("/d", recursive=True)
