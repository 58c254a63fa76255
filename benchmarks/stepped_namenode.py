"""A NameNode with many files that is stepped by hand, and the events that it must get through in small ticks."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import count, islice
from typing import Any

from benchmarks.large_namespace import CONTENT, LargeNamespace
from benchmarks.measure import WrongResult
from bloompy.program import machine_of
from bloompy_fs import NameNode

_ROWS_AT_ONCE = 1_000
_FOLLOW_UP_TICKS = 5
"""Between two timers, background work gets this many ticks."""
_MAX_TICKS = 100_000


def pieces[T](items: Iterable[T]) -> Iterator[list[T]]:
    """Yield the items in lists of the size of a block report."""
    remaining = iter(items)
    while piece := list(islice(remaining, _ROWS_AT_ONCE)):
        yield piece


class SteppedNameNode:
    """Fills a NameNode with a `LargeNamespace`, and plays its clients and DataNodes. The DataNodes carry out no orders.

    Args:
        namenode: a new instance, with the address "nn".
        files, datanodes: their numbers.
        work: returns the work so far, such as CPU seconds or rows.

    Attributes:
        incarnations: the number of the current start of each live DataNode.
    """

    def __init__(self, namenode: NameNode, files: int, datanodes: int, work: Callable[[], float]) -> None:
        self.namenode = namenode
        self._work = work
        self._largest_tick = 0.0
        self._now = 1_000.0
        self._numbers = count(1)
        self.incarnations = {f"dn{number}": 1 for number in range(datanodes)}
        self.tick()
        self.wait(2)
        self.result_of("mkdir", "/small")
        namespace = LargeNamespace(files, namenode.reached.index + 1, replication=2)
        namenode.reached.upsert((namenode.reached.index + namespace.id_count,))
        for table, rows in ((namenode.inode, namespace.inodes()), (namenode.fchunk, namespace.fchunks())):
            for piece in pieces(rows):
                table.insert(*piece)
                self.tick()
        self.held = namespace.placed_on(list(self.incarnations))
        for node, chunks in self.held.items():
            self.report(node, chunks)
        self.wait(4)

    def largest_tick_of(self, event: Callable[[SteppedNameNode], object]) -> float:
        """Return the work of the largest tick during an event."""
        self._largest_tick = 0.0
        event(self)
        return self._largest_tick

    def tick(self) -> list[Any]:
        """Run one tick, and return its responses."""
        self._now += 0.0001
        before = self._work()
        tick = self.namenode.tick(self._now)
        self._largest_tick = max(self._largest_tick, self._work() - before)
        return tick.sent.get("response", [])

    def follow_up(self, limit: int = _FOLLOW_UP_TICKS) -> None:
        """Tick until the NameNode has nothing left to do, but at most `limit` times."""
        machine = machine_of(self.namenode)
        for _ in range(limit):
            if not (machine.pending() or machine.has_input()):
                break
            self.tick()

    def settle(self) -> None:
        """Finish the background work that has begun."""
        self.follow_up(_MAX_TICKS)

    def wait(self, seconds: int) -> None:
        """Let time pass, in which the live DataNodes send heartbeats."""
        for _ in range(seconds):
            self._now += 1
            ballot = next((leads.ballot for leads in self.namenode.leads), ())
            for node, incarnation in self.incarnations.items():
                self.namenode.heartbeat.insert(("nn", node, incarnation, next(self._numbers), node, node, node, "", 10**13, 0, ballot))
            self.follow_up()

    def report(self, node: str, chunks: Iterable[int]) -> None:
        """Let a DataNode report chunks."""
        registration = self.namenode.datanode[node].registration
        for piece in pieces(chunks):
            sender = "nn", node, self.incarnations[node], next(self._numbers)
            self.namenode.report.insert(*((*sender, chunk, node, registration, len(CONTENT), "ok") for chunk in piece))
            self.follow_up()

    def answer_to(self, op: str, path: str, *args: Any, session: str = "session") -> tuple[str, Any]:
        """Send a request, and return the error code and the result."""
        number = next(self._numbers)
        self.namenode.request.insert(("nn", "client", session, number, number, op, path, args))
        for _ in range(_MAX_TICKS):
            for *_, code, result in self.tick():
                self.follow_up()
                return code, result
        raise WrongResult(f"the NameNode has not answered {op} of {path}")

    def result_of(self, op: str, path: str, *args: Any, session: str = "session") -> Any:
        """Send a request that must succeed, and return its result."""
        code, result = self.answer_to(op, path, *args, session=session)
        if code:
            raise WrongResult(f"{op} of {path} has failed with {code}")
        return result


def _restart_datanode(stepped: SteppedNameNode) -> None:
    stepped.incarnations["dn0"] += 1
    stepped.wait(1)
    stepped.follow_up(_MAX_TICKS)
    stepped.wait(1)
    stepped.report("dn0", stepped.held["dn0"])
    if short := len(stepped.namenode.short):
        raise WrongResult(f"{short} chunks lack a replica after a full report")


def _kill_datanode(stepped: SteppedNameNode) -> None:
    del stepped.incarnations["dn1"]
    stepped.wait(18)
    stepped.follow_up(_MAX_TICKS)
    if len(stepped.namenode.short) < len(stepped.held["dn1"]):
        raise WrongResult("the NameNode does not miss all replicas of a dead DataNode")


def _add_datanode(stepped: SteppedNameNode) -> None:
    stepped.incarnations["new"] = 1
    stepped.wait(4)


def _remove_all(stepped: SteppedNameNode) -> None:
    chunks_before = len(stepped.namenode.fchunk)
    stepped.result_of("rm", "/data", True)
    stepped.wait(20)
    if len(stepped.namenode.fchunk) == chunks_before:
        raise WrongResult("the NameNode has not begun to clear a removed directory")


EVENTS: Mapping[str, Callable[[SteppedNameNode], object]] = {
    "an idle minute": lambda stepped: stepped.wait(65),
    "a page of ls": lambda stepped: stepped.result_of("ls", "/data/wide", "part-00000100", 500),
    "du": lambda stepped: stepped.result_of("summary", "/"),
    "a DataNode restarts and reports": _restart_datanode,
    "a DataNode dies": _kill_datanode,
    "repair": lambda stepped: stepped.wait(25),
    "fsck": lambda stepped: stepped.result_of("fsck", "/", "/", "", 100),
    "a DataNode joins": _add_datanode,
    "rm -r": _remove_all,
}
"""These events happen to one NameNode, in this order."""
