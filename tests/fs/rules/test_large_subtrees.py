"""Quotas and the permission check of `rm -r` visit a large subtree in pieces, with the same outcomes as in one tick."""

from __future__ import annotations

from random import Random
from typing import Any, override

import pytest

from bloompy import rule
from bloompy.sim import Simulation
from bloompy_fs import LocalCluster, NameNode
from bloompy_fs.rules import pieces
from tests.fs.rules.metered import Metered
from tests.fs.rules.test_long_work import ANN, tree
from tests.scale.growth import grown_ticks

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def tiny_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE", 2)
    monkeypatch.setattr(pieces, "WALK_PIECE", 2)


class InOneTick(NameNode):
    """Has no tallies and delays nothing, so each entry visits its whole subtree."""

    @override
    def may_delay_entries_of(self, op: str) -> bool:
        return False

    @rule(override=True)
    def keep_tallies_for_quotas(self) -> None:
        pass


class OneByOne(NameNode):
    ONE_WRITE_PER_TICK = True


def outcomes(kind: type[NameNode], seed: int, *, is_hurried: bool) -> Any:
    """Send random writes to a random tree, and return the answers. A hurried client sends one in each tick, without waiting."""
    draw = Random(seed)
    node = Metered(kind, sweep_s=1e9)
    fids = {"/d": node.add_directory("d")}
    for i in range(40):
        parent = draw.choice(list(fids)[: 1 + i // 2])
        fids[f"{parent}/{i}"] = node.add_directory(str(i), fids[parent])
    for fid in fids.values():
        node.add_file("f", fid)
        node.namenode.rights.insert((fid, "ann" if draw.random() < 0.85 else "bob", "", 0o755))
    node.settle()
    for i in range(50):
        path, other = draw.choices(list(fids)[:12], k=2)
        request = draw.choice([
            *2 * [("quota", path, draw.choice([-1, 9, 30, 85]), draw.choice([-1, 300, 1_300])), ("mkdir", f"{path}/new{i}")],
            ("quota", path, -1, -1),
            ("rename", path, other, True, False),
            ("setrep", f"{path}/f", draw.choice([1, 9, 200])),
            ("chown", path, draw.choice(["ann", "bob"]), ""),
            ("rm", path, True),
        ])  # fmt: skip
        node.send(*request, session=ANN if request[0] == "rm" else "s")
        if is_hurried:
            node.tick()
        else:
            node.settle()
    node.settle()
    assert len(node.answers) == 50
    return node.answers, sorted(node.namenode.inode), sorted(node.namenode.quota)


@pytest.mark.parametrize("seed", range(4))
def test_outcomes_are_those_of_one_tick(seed: int) -> None:
    expected = outcomes(InOneTick, seed, is_hurried=False)
    assert outcomes(NameNode, seed, is_hurried=True) == expected
    assert outcomes(OneByOne, seed, is_hurried=True) == expected


@pytest.mark.parametrize("shape", ["wide", "binary"])
def test_no_tick_grows_with_the_directories(shape: str) -> None:
    def largest_ticks(size: int) -> dict[str, float]:
        node = tree(shape, size)
        node.ask("mkdir", "/q")
        rows: dict[str, float] = {}
        for session, code, *request in [
            (ANN, "EACCES", "rm", "/d", True),
            ("s", "", "quota", "/d", 5, -1),
            ("s", "", "quota", "/d", -1, -1),
            ("s", "", "quota", "/q", 2 * size + 2, -1),
            ("s", "", "rename", "/d", "/q", True, False),
            ("s", "EDQUOT", "mkdir", "/q/more"),
            ("s", "", "rename", "/q/d", "/q/e", False, False),
            ("s", "", "rm", "/q/e", True),
            ("s", "", "quota", "/q", -1, -1),
        ]:
            assert node.ask(*request, session=session)[0] == code
            rows[f"{len(rows)}: {request[0]}"] = node.processor.largest_tick_rows
        assert len(node.namenode.subtree_tally) == len(node.namenode.removal_check) == len(node.namenode.walk_frontier) == 0
        return rows

    assert grown_ticks(largest_ticks, 30) == {}


def test_tallies_follow_rows_that_no_request_has_written() -> None:
    node = tree("wide", 9)
    node.ask("quota", "/d", 1, -1)
    node.add_file("f", node.add_directory("a", node.namenode.quota["/d"].fid))
    assert node.ask("mkdir", "/d/new")[1][0].endswith("count=22")


@pytest.mark.parametrize("ticks", range(1, 8))
def test_a_snapshot_restarts_the_check_of_a_removal(ticks: int) -> None:
    node = tree("wide", 14)
    node.ask("chmod", "/", 0o777)
    node.namenode.rights.insert(*((d.fid, "ann", "", 0o755) for d in node.namenode.child_directory))
    request = node.send("rm", "/d", True, session=ANN)
    for _ in range(ticks):
        node.tick()
    node.namenode.replacing.insert((1,))
    node.namenode.rights.upsert(*((d.fid, "bob", "", 0o755) for d in node.namenode.child_directory if d.name == "d0"))
    node.settle()
    assert node.answers[request][0] == "EACCES"


def test_a_walk_survives_the_removal_of_all_that_it_has_left() -> None:
    node = tree("wide", 3)
    request = node.send("summary", "/d")
    for i in range(3):
        node.send("rm", f"/d/d{i}", True)
    node.settle()
    assert node.answers[request][0] == ""


@pytest.mark.parametrize(("partitions", "program"), [(1, None), (1, OneByOne), (2, None)])
def test_replicas_agree_on_large_subtrees(partitions: int, program: type[NameNode] | None) -> None:
    sim = Simulation(trace=False, row_cost_s=1e-5)
    with LocalCluster(0, namenodes=3, partitions=partitions, program=program, sim=sim) as cluster:
        fs = cluster.client()
        ann = cluster.client(user="ann")
        fs.chmod("/", 0o777)
        for path in ("/q", "/d", *(f"/d/{i}" for i in range(9))):
            ann.mkdir(path)
        for path in ("/d/7", "/d/4"):
            ann.open(f"{path}/f", "wb").close()
            ann.chmod(path, 0o555)
            with pytest.raises(PermissionError):
                ann.rm("/d", recursive=True)
            ann.chmod(path, 0o755)
        if partitions == 1:
            fs.set_quota("/q", names=13)
        ann.mv("/d", "/q/d")
        leader = cluster.leader()
        cluster.kill_namenode(leader)
        cluster.start_namenode(leader)
        if partitions == 1:
            with pytest.raises(OSError, match="count=14"):
                fs.mkdir("/q/more")
        ann.rm("/q", recursive=True)
        sim.must(lambda: not any(len(replica.inode) for replica in cluster.namenodes.values()), within_s=5)


def test_only_reads_of_other_paths_pass_a_delayed_entry() -> None:
    sim = Simulation(trace=False, row_cost_s=1e-5, allow="undeliverable")
    with LocalCluster(0, namenodes=3, sim=sim) as cluster:
        fs = cluster.client()
        fs.chmod("/", 0o777)
        cluster.client(user="ann").mkdir("/d")
        fid = fs.stat("/d").fid
        for replica in cluster.namenodes.values():
            replica.inode.insert(*((fid, str(i), fid + 1_000 + i, True, 0, 1.0) for i in range(200)))
        sim.run(for_s=0.2)
        leader = cluster.namenodes[cluster.leader()]
        leader.request.insert((leader.me, "nobody", ANN, 1, 1, "rm", "/d", (True,)))
        sim.must(lambda: len(leader.removal_check) == 1, within_s=1)
        assert not fs.exists("/other")
        assert len(leader.waiting) == 1
        assert not fs.exists("/d/7")
