"""Stepping a NameNode by hand."""

from __future__ import annotations

from typing import Any
from weakref import finalize

from bloompy import Bloom, invariant, rule, scratch
from bloompy.program import machine_of
from bloompy_fs.common.paths import ROOT_PARENT, TRASH
from bloompy_fs.namenode import NameNode
from tests.pooled_simulations import POOL
from tests.stories import with_stalls

LENGTH = 100
"""Of chunks, where it does not matter."""


def lent[P: Bloom](program: P, to: object) -> P:
    """A program with an evaluator that others get after this owner: to make one takes longer than most tests."""
    POOL.serve(machine_of(program))
    finalize(to, POOL.take_back, machine_of(program), "its owner is gone")
    return program


def skip_time(program: Any, seconds: float) -> None:
    """Keep a server from taking the next jump of its clock for a stall, as if it had been running all that time."""
    if seconds:
        program._own_stalls.delete(())


class Watched(NameNode):
    """The NameNode with what must always hold of it."""

    __takes_turns__ = False

    litter = scratch("fid")

    @rule
    def below_no_path(self):
        self.litter <= (i.fid for i in self.inode(parent=TRASH))
        self.litter <= (i.fid for x in self.litter for i in self.inode(parent=x.fid))

    @invariant
    def every_attempt_has_a_verdict(self):
        (a for a in self.attempt if (a.session, a.reqid) not in self.verdict and (a.session, a.reqid) not in self.withheld)

    @invariant
    def a_path_names_one_inode_and_an_inode_has_one_path(self):
        (b for b in self.by_id if b not in self.litter and not any(p for p in self.fqpath if p.fid == b.fid))
        (b for b in self.by_id if b.parent not in self.by_id and b.parent not in (ROOT_PARENT, TRASH))

    @invariant
    def chunks_belong_to_files(self):
        (c for c in self.fchunk if c.fid not in self.by_id)
        (c for c in self.fchunk if any(b for b in self.by_id if b.fid == c.fid and b.is_dir))


class Stepped:
    """A NameNode, its clock, and the requests of some clients.

    Args:
        datanodes: DataNodes that have joined, named "d0", "d1", ….
    """

    kind: type[NameNode] = Watched
    notices_stalls = False
    """Whether it ticks as at a server, where a jump of the clock is a stall."""

    def __init__(self, datanodes: int = 0, **options: Any) -> None:
        self.namenode = lent(self.kind("nn", **options), self)
        self.now = 1_000.0
        self.responses: list[tuple[Any, ...]] = []
        self.commands: list[tuple[Any, ...]] = []
        self.acks: list[tuple[Any, ...]] = []
        self.numbers: dict[str, int] = {}
        self.beats = 0
        self.tick()
        self.tick()
        for i in range(datanodes):
            self.beat(f"d{i}")
        self.settle()

    def tick(self, seconds: float = 0.0) -> Any:
        """One tick, so many seconds after the last."""
        self.now += seconds
        if self.notices_stalls:
            with_stalls(self.namenode)
        done = self.namenode.tick(self.now)
        self.responses += done.sent.get("response", ())
        self.commands += done.sent.get("command", ())
        self.acks += done.sent.get("report_ack", ())
        return done

    def settle(self) -> None:
        """Ticks until nothing moves any more."""
        self.tick()
        self.tick()
        while len(self.namenode.waiting):
            self.tick()
        self.tick()

    def beat(
        self,
        node: str,
        incarnation: int = 1,
        free: int = 10**9,
        used: int = 0,
        rack: str = "/default-rack",
        host: str = "",
        disk: str = "",
    ) -> None:
        """Stage a heartbeat; the node is on a machine of its own name, if no other is given."""
        self.beats += 1
        address = f"{node}:1"
        ballot = max((row.ballot for row in self.namenode.leads), default=())
        where = address, f"{node}:2", host or node, ""
        self.namenode.heartbeat.insert(("nn", node, incarnation, self.beats, *where, free, used, ballot))
        self.namenode.place.insert(("nn", node, incarnation, self.beats, rack, ""))
        self.namenode.mount.insert(("nn", node, incarnation, self.beats, disk))

    def report(self, node: str, chunk: int, length: int, state: str = "ok", incarnation: int = 1) -> None:
        """Stage a report under the present registration."""
        self.beats += 1
        row = self.namenode.datanode.get(node)
        registration = row.registration if row else "none"
        self.namenode.report.insert(("nn", node, incarnation, self.beats, chunk, f"{node}:1", registration, length, state))

    def send(self, session: str, op: str, path: str, *args: Any, reqid: int = 0, acked: int = 1) -> int:
        """Stage a request, by default a new one; returns its number."""
        if not reqid:
            reqid = self.numbers[session] = self.numbers.get(session, 0) + 1
        self.namenode.request.insert(("nn", f"{session}:1", session, reqid, acked, op, path, args))
        return reqid

    def answers(self) -> dict[tuple[str, int], tuple[str, Any]]:
        """Code and result by session and number; asserts that equal requests had equal answers."""
        found: dict[tuple[str, int], tuple[str, Any]] = {}
        for _, _, session, reqid, code, result in self.responses:
            assert found.setdefault((session, reqid), (code, result)) == (code, result)
        return found

    def ask(self, op: str, path: str, *args: Any, session: str = "s") -> Any:
        """One request, to its answer; raises AssertionError for an error."""
        code, result = self.outcome(op, path, *args, session=session)
        assert code == "", code
        return result

    def outcome(self, op: str, path: str, *args: Any, session: str = "s") -> tuple[str, Any]:
        """Code and result of one request."""
        reqid = self.send(session, op, path, *args)
        self.settle()
        return self.answers()[session, reqid]

    def tree(self) -> dict[str, Any]:
        """Every path with what the tables say of it, as `Model.tree`."""
        inodes = {row.fid: row for row in self.namenode.inode}
        chunks: dict[int, list[tuple[int, int]]] = {}
        for row in sorted(self.namenode.fchunk):
            chunks.setdefault(row.fid, []).append((row.chunk, row.length))
        return {
            row.path: (row.is_dir, inodes[row.fid].replication if row.fid else 0, tuple(chunks.get(row.fid, ())))
            for row in self.namenode.fqpath
        }

    def times(self) -> dict[str, float]:
        """When what is at every path was changed, as `Model.times`."""
        told = {row.fid: row.time for row in self.namenode.modified}
        made = {row.fid: row.time for row in self.namenode.inode}
        return {row.path: told.get(row.fid, made.get(row.fid, 0.0)) for row in self.namenode.fqpath}
