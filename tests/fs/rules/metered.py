"""A NameNode that is stepped by hand, and counts the rows that each tick handles."""

from __future__ import annotations

from itertools import count
from typing import Any

from bloompy.program import machine_of
from bloompy.sim.clock import CallQueue
from bloompy.sim.processor import Processor
from bloompy_fs.common.paths import ROOT
from bloompy_fs.namenode import NameNode
from tests.fs.rules.ticks import lent


class Metered:
    """The NameNode with its answers by (session, reqid). `processor` has the counts."""

    def __init__(self, kind: type[NameNode] = NameNode, **params: Any) -> None:
        self.namenode = lent(kind("nn", **params), self)
        self.processor = Processor(CallQueue(0), 1)
        self.processor.serve(machine_of(self.namenode))
        self.now = 1_000.0
        self.answers: dict[tuple[str, int], tuple[str, Any]] = {}
        self.ids = count(1)
        self.namenode.reached.insert((10**6,))
        self.settle()

    def tick(self, after_s: float = 0.0) -> bool:
        """Run a tick, and return whether it has left changes for the next one."""
        self.now += after_s
        tick = self.namenode.tick(self.now)
        self.processor.charge()
        self.answers |= {(session, reqid): (code, result) for _, _, session, reqid, code, result in tick.sent.get("response", ())}
        return machine_of(self.namenode).pending()

    def settle(self, after_s: float = 0.0) -> int:
        """Tick until nothing is left to do, and return the rows of the largest tick."""
        self.processor.largest_tick_rows = 0
        for number in range(5_000):
            if not self.tick(0.0 if number else after_s):
                return self.processor.largest_tick_rows
        raise AssertionError("the NameNode does not come to rest")

    def send(self, op: str, path: str, *args: Any, session: str = "s", reqid: int = 0, acked: int = 0) -> tuple[str, int]:
        """Stage a request, and return the key of its answer."""
        reqid = reqid or next(self.ids)
        self.namenode.request.insert(("nn", "client", session, reqid, acked, op, path, args))
        return session, reqid

    def ask(self, op: str, path: str, *args: Any, session: str = "s") -> tuple[str, Any]:
        """Return the code and the result of a request."""
        request = self.send(op, path, *args, session=session)
        self.settle()
        return self.answers[request]

    def add_directory(self, name: str, parent: int = ROOT) -> int:
        """Stage the row of a directory, and return its id."""
        fid = next(self.ids)
        self.namenode.inode.insert((parent, name, fid, True, 0, 1.0))
        return fid

    def add_file(self, name: str, parent: int = ROOT, chunks: int = 1) -> int:
        """Stage the rows of a file with three replicas and chunks of 10 bytes, and return its id."""
        fid = next(self.ids)
        self.namenode.inode.insert((parent, name, fid, False, 3, 1.0))
        self.namenode.fchunk.insert(*[(fid, seq, next(self.ids), 10) for seq in range(chunks)])
        return fid
