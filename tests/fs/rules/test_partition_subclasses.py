"""Whatever a subclass adds to its partitions, a move either happens with all rows of the file, or fails and changes nothing."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import permutations
from typing import Any, NamedTuple

import pytest

from bloompy import param, row, rule, table
from bloompy.sim import Simulation
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.two_phase_messages import DECIDE, arrival_fault, cargo_fault, share_fault
from bloompy_fs.partitioned import PartitionedNameNode, ReplicatedPartition
from bloompy_fs.rules.several.lending import Lending
from tests.fs.rules.bare_partitions import RequestSender, addresses
from tests.fs.rules.namenode_checks import at_rest, tree
from tests.fs.rules.test_partitions_crash import furnish
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow


@dataclass(frozen=True)
class Color:
    name: str


class Point(NamedTuple):
    x: int
    y: int


UNFIT = {
    "an object": ("tag", (Color("red"),), "EXDEV"),
    "a named tuple": ("tag", (Point(1, 2),), "EXDEV"),
    "not a number": ("tag", (float("nan"),), "EXDEV"),
    "a text that is not Unicode": ("tag", ("\ud800",), "EXDEV"),
    "a table that no rule takes": ("tga", ("red",), "EXDEV"),
    "a wrong row of the NameNode's own table": ("rights", ("ann",), "EXDEV"),
    "more than a frame holds": ("tag", (bytes(17 * 2**20),), "EFBIG"),
}
"""Belongings that cannot move: the table, the values, and the client's error."""


class Tags(Lending):
    unfit_belongings: tuple[str, ...] = param(())

    tag = table("fid: int, word", durable=True)
    spot = table("fid: int -> point: Point", durable=True)

    @rule
    def tags_travel(self):
        self.belonging <= (row(t, table="tag", values=(t.word,)) for x in self.leaving for t in self.tag(fid=x.fid))
        self.belonging <= (row(s, table="spot", values=tuple(s.point)) for x in self.leaving for s in self.spot(x))
        self.belonging <= ((x.fid, UNFIT[name][0], UNFIT[name][1]) for x in self.leaving for name in self.unfit_belongings)
        self.tag <+ ((x.fid, word) for x in self.arriving(table="tag") for (word,) in [x.values])
        self.spot <+ ((x.fid, Point(*x.values)) for x in self.arriving if x.table == "spot")
        self.tag <- (t for x in self.removed for t in self.tag(fid=x.fid))
        self.spot <- self.removed

    @rule
    def object_after_the_vote(self):
        self.fault <= (row(a, order=9, code="EDQUOT") for a in self.attempt for p in self.prepared(op=a.op, path=a.path))


class TaggedPartition(Tags, PartitionedNameNode):
    pass


class TaggedReplica(ReplicatedPartition, Tags, state=("tag", "spot")):
    pass


class Partitions:
    """Simulated partitions, each with its own class. The files /a/f, /b/f and /c/f are on the partitions 0, 1 and 2."""

    def __init__(self, sim: Simulation, programs: list[Any], members: int = 1, **params: Any) -> None:
        self.sim = sim
        groups = addresses(len(programs), members)
        self.nodes = []
        for number, group in enumerate(groups):
            place = {"partition": number, "partitions": groups} | ({"members": group} if members > 1 else {})
            self.nodes += [sim.add(programs[number], address, setup=furnish, **place, **params) for address in group]
        self.client = RequestSender(sim, groups)
        sim.run(for_s=1)

    def ask(self, *request: Any) -> str:
        task = self.sim.spawn(self.client.ask_once(*request))
        self.sim.must(lambda: task.done() and at_rest(self.nodes), within_s=5)
        return task.result()[0]

    def move(self, origin: str, target: str) -> str:
        return self.ask("rename", origin, target, False, False)

    def tag_first_file(self, *words: Any) -> int:
        [fid] = [inode.fid for inode in self.nodes[0].inode if not inode.is_dir]
        for node in self.nodes:
            if fid in node.by_id:
                node.tag.insert(*((fid, word) for word in words))
                node.spot.insert((fid, Point(1, 2)))
        return fid


@pytest.fixture
def sim():
    simulation = Simulation(trace=False, pool=POOL, allow="separate classes")
    yield simulation
    simulation.close()


@pytest.mark.parametrize(("program", "members"), [(TaggedPartition, 1), (TaggedReplica, 2)])
def test_rows_follow_their_file_although_a_check_objects_after_the_vote(sim: Simulation, program: Any, members: int) -> None:
    partitions = Partitions(sim, [program] * 3, members)
    words = {"red", None, 2**70, 1.5, b"\0", ("nested", frozenset({1}))}
    fid = partitions.tag_first_file(*words)
    for origin, target, home in (("/a/f", "/b/g", 1), ("/b/g", "/c/g", 2), ("/c/g", "/a/g", 0)):
        assert partitions.move(origin, target) == ""
        for node in partitions.nodes:
            is_home = node.program.partition == home
            assert (fid in node.by_id) == is_home
            assert {tag.word for tag in node.tag} == (words if is_home else set())
            assert [spot.point.y for spot in node.spot] == [2] * is_home
    assert partitions.ask("mkdir", "/new") == ""
    assert all(any(inode.name == "new" for inode in node.inode) for node in partitions.nodes)


@pytest.mark.parametrize("name", UNFIT)
def test_a_file_with_an_unfit_belonging_stays(sim: Simulation, name: str) -> None:
    partitions = Partitions(sim, [TaggedPartition] * 3, unfit_belongings=(name,))
    before = tree(partitions.nodes)
    for origin, target in permutations("abc", 2):
        assert partitions.move(f"/{origin}/f", f"/{target}/g") == UNFIT[name][2]
    assert partitions.move("/a/f", "/b/f") != ""
    assert tree(partitions.nodes) == before


def test_a_partition_without_the_subclass_takes_only_files_without_its_rows(sim: Simulation) -> None:
    partitions = Partitions(sim, [TaggedPartition, PartitionedNameNode, TaggedPartition])
    partitions.tag_first_file("red")
    assert partitions.move("/a/f", "/b/g") == "EXDEV"
    assert partitions.move("/c/f", "/b/g") == ""
    assert len(partitions.nodes[0].tag) == 1


@pytest.mark.parametrize("belongings", [(), (("tag", "red"),), (("modified", (5,)),), (("tag", (1,)), ("tag", (2,)))])
def test_no_decision_is_rejected_whose_cargo_has_passed_the_vote(belongings: tuple[Any, ...]) -> None:
    cargo = (7, 1, 5, ((0, 21, 5),), belongings)
    assert arrival_fault(catalog_of(Lending), cargo, ("tag",)) == ""
    assert share_fault(catalog_of(Lending), DECIDE, "decide", "/", (True, 5.0, cargo, "")) == ""


def test_two_rows_for_one_key_do_not_pass_the_vote() -> None:
    assert cargo_fault(catalog_of(Lending), (7, 1, 5.0, (), (("modified", (1.0,)), ("modified", (2.0,))))) == "EXDEV"
