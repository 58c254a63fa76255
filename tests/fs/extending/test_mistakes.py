"""Concurrent writes are right in a subclass, and a mistake in its rules fails only one request."""

from __future__ import annotations

import errno
import warnings
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from bloompy import invariant, param, periodic, row, rule, scratch, table
from bloompy.sim import Simulation
from bloompy_fs import FsError, LocalCluster, NameNode, ZonedNameNode, namenode_class
from bloompy_fs.common.internal_proposals import OWN_OPERATIONS
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.extending import ANYONE, ANYTHING, read, write
from tests.fs.extending import examples
from tests.misleading import misleading_rules_accepted
from tests.pooled_simulations import POOL

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("misleading_rules")]

COUNTED = ("mkdir", "upload")

with warnings.catch_warnings(action="ignore", category=SyntaxWarning), misleading_rules_accepted():

    class Careless(ZonedNameNode):
        is_mended = param(False)
        made = table("-> n: int", durable=True, default=0)
        portion = table("path: str -> n: int", durable=True)
        marked = table("path: str", durable=True)
        ratio = scratch("path -> r")
        to_share = write(ANYTHING, needs=ANYONE, n=int)
        to_divide = read(ANYTHING, needs=ANYONE, n=int)
        asking_timer = periodic(0.5)
        marking_timer = periodic(0.5)

        def rewritten(self, op, path, args):
            if path == "/unwritable":
                raise ValueError("no such thing \ud800")
            return op, args

        @rule
        def serving(self):
            self.made <+- (self.made.n + 1 // (w.path != "/bad" or self.is_mended)
                           for w in self.write_outcome(code="") if w.op in COUNTED)
            self.portion <+- (row(s) for s in self.to_share if s in self.allowed)
            self.ratio <= ((s.path, 100 // s.n) for s in self.portion)
            self.result <= (row(d, value=self.made.n // d.n) for d in self.to_divide)
            self.own_request <= (("mkdir", s.path, (-1,)) for t in self.asking_timer for s in self.portion(n=7))
            self.marked <+ (r.path for r in self.checked_request if r.op in ("stat", "mkdir") and r.path.startswith("/marked"))
            self.marked <+ (s.path for t in self.marking_timer for s in self.portion(n=8))
            self.zone <= ((1 // (d.host != "odd"), d.node) for d in self.located)

        @invariant
        def shares_are_small(self):
            (s for s in self.portion if s.n > 100)


class Group:
    """The rules of some NameNodes, without their servers."""

    def __init__(self, sim: Simulation, program: type[NameNode], members: str, absent: str = "") -> None:
        params = {"members": tuple(members)} if len(members) > 1 else {}
        self.sim = sim
        self.nodes = [sim.add(namenode_class(program, replicated=bool(params)), name, **params) for name in members if name != absent]
        self.answers: dict[int, tuple[str, Any]] = {}
        sim.run_until(lambda: any(len(node.leads) for node in self.nodes))
        [self.leader] = [node for node in self.nodes if len(node.leads)]
        self.leader.response.on_insert(self._note)
        sim.run(for_s=0.2)

    def _note(self, response: Any) -> None:
        if response.session == "session":
            self.answers[response.reqid] = (response.code, response.result)

    def ask(self, *requests: tuple[Any, ...]) -> list[tuple[str, Any]]:
        """Send requests (op, path, *args) in one tick, without retries, and return their answers."""
        numbered = dict(enumerate(requests, len(self.answers) + 1))
        me = self.leader.address
        self.leader.request.insert(*((me, me, "session", reqid, 0, op, path, tuple(args)) for reqid, (op, path, *args) in numbered.items()))
        self.sim.run(for_s=1)
        return [self.answers[reqid] for reqid in numbered]

    def codes(self, *requests: tuple[Any, ...]) -> list[str]:
        return [code for code, _ in self.ask(*requests)]


@pytest.fixture
def sim() -> Iterator[Simulation]:
    with closing(Simulation(trace=False, pool=POOL, dead_letters="allow")) as simulation:
        yield simulation


@pytest.fixture(params=["a", "abc"])
def group(sim: Simulation, request: pytest.FixtureRequest) -> Group:
    return Group(sim, Careless, request.param)


def watched_by(cls: type[NameNode]) -> set[str]:
    return {*OWN_OPERATIONS, *catalog_of(cls).operations} - catalog_of(cls).unwatched


def test_a_rule_for_a_request_watches_only_its_operations() -> None:
    assert watched_by(examples.Tags) == {"tag", "tagged"}
    assert watched_by(examples.WriteOnce) == {"seal", "rm", "rename"}
    assert watched_by(examples.Expiry) == {"keep_for"}
    assert watched_by(examples.Audit) == {"trail", *catalog_of(NameNode).writes}
    assert watched_by(Careless) == {"share", "divide", "mkdir", "rename", "stat"}
    assert not catalog_of(examples.Allowances).sharing_ticks


def test_a_view_watches_the_writes_that_can_change_it() -> None:
    class Names(NameNode):
        lower_path = scratch("path -> fid")

        @rule
        def lowering(self):
            self.lower_path <= ((p.path.lower(), p.fid) for p in self.fqpath)

    assert {"mkdir", "create", "begin", "rename", "rm", "concat", "clear"} <= watched_by(Names)
    assert watched_by(Names).isdisjoint({"chmod", "addchunk", "ls"})


def test_each_concurrent_write_counts_and_passes_the_queue_once(group: Group) -> None:
    queued: list[int] = []
    group.leader.decree.on_insert(lambda decree: queued.append(len(group.leader.queue)))
    assert group.codes(*(("mkdir", f"/{number}", -1) for number in range(30))) == [""] * 30
    assert {node.made.n for node in group.nodes} == {30}
    assert max(queued) <= 1


def test_unwatched_writes_share_a_tick(group: Group) -> None:
    steps = set()
    group.leader.decree.on_insert(lambda decree: steps.add(group.leader.program.step))
    assert group.codes(*(("create", f"/{number}", 1, -1) for number in range(30))) == [""] * 30
    assert len(steps) == 1


def test_only_the_bad_requests_of_a_tick_fail(group: Group) -> None:
    bad = [("mkdir", "/bad", -1), ("share", "/s", 0), ("divide", "/", 0), ("divide", "/d", 0), ("mkdir", "/unwritable", -1)]
    good = [("mkdir", "/a", -1), ("create", "/f", 1, -1), ("divide", "/", 1), ("share", "/s", 5), ("mkdir", "/b", -1)]
    answers = group.ask(*(request for pair in zip(good, bad, strict=True) for request in pair))
    assert [code for code, _ in answers] == ["", "EBADMSG"] * 5
    assert ["ZeroDivisionError" in words for _, (words,) in answers[1::2]] == [True, True, True, True, False]
    assert len(group.leader.dead_letter) == 5
    for node in group.nodes:
        node.crash(down_s=0.1)
    group.sim.run(for_s=2)
    for node in group.nodes:
        assert (node.made.n, [*node.portion], {inode.name for inode in node.inode}) == (2, [("/s", 5)], {"a", "b", "f"})


def test_a_lagging_replica_with_the_mended_class_fails_the_same_write(sim: Simulation) -> None:
    late = sim.add(namenode_class(Careless, replicated=True), "c", members=tuple("abc"), is_mended=True, election_s=60.0)
    group = Group(sim, Careless, "abc", absent="c")
    late.crash()
    # The writes to one path wait for each other, so the queue is not empty when the bad write is decided.
    assert group.codes(*[("chmod", "/", 0o777)] * 5, ("mkdir", "/bad", -1), ("mkdir", "/a", -1)) == [*[""] * 5, "EBADMSG", ""]
    late.restart()
    sim.run(for_s=2)
    assert (late.made.n, {*late.answered}) == (1, {*group.leader.answered})


def test_a_bad_request_of_the_leader_leaves_its_other_requests_alone(group: Group) -> None:
    group.ask(("share", "/bad", 7), ("share", "/good", 7))
    group.sim.run(for_s=1)
    assert {inode.name for node in group.nodes for inode in node.inode} == {"good"}


def test_only_a_single_namenode_lets_a_read_or_a_timer_change_its_state(group: Group) -> None:
    is_alone = len(group.nodes) == 1
    assert group.codes(("mkdir", "/marked", -1), ("stat", "/"), ("share", "/timed", 8)) == ["", "", ""]
    [(code_without_change, _), (code, words)] = group.ask(("stat", "/marked"), ("stat", "/marked2"))
    assert (code_without_change, code) == ("", "ENOENT" if is_alone else "EBADMSG")
    assert is_alone or "table marked, as it does in Careless.serving" in words[0]
    assert {len(node.marked) for node in group.nodes} == {3 if is_alone else 1}


def test_with_shared_ticks_a_bad_write_still_fails_alone(sim: Simulation) -> None:
    class Hasty(NameNode):
        ONE_WRITE_PER_TICK = False
        inverse = table("path: str -> n: int", durable=True)

        @rule
        def inverting(self):
            self.inverse <+ ((m.path, 1 // int(m.path[1:])) for m in self.to_mkdir)

    assert Group(sim, Hasty, "a").codes(*(("mkdir", f"/{number}", -1) for number in (1, 2, 0, 3))) == ["", "", "EBADMSG", ""]


def test_a_datanode_for_which_a_zone_fails_leaves_the_others_alone(sim: Simulation) -> None:
    with LocalCluster(1, program=Careless, sim=sim) as cluster, cluster.client(replication=1) as fs:
        cluster.start_datanode("new", host="odd")
        sim.run(for_s=3)
        fs.put(b"text", "/f")
        assert fs.read("/f") == b"text"
        with pytest.raises(FsError, match="ZeroDivisionError") as caught:
            fs.put(b"text", "/bad")
        assert caught.value.errno == errno.EBADMSG
        assert [entry.path for entry in fs.ls("/")] == ["/f"]
