"""A NameNode with many chunks that is stepped by hand, DataNodes that obey it at once, and the counted work of its ticks."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from itertools import count
from typing import Any

from bloompy.program import machine_of
from bloompy.sim.clock import CallQueue
from bloompy.sim.processor import Processor
from bloompy_fs import NameNode

LENGTH = 100
LAST_INDEX = 10**6
REPORTS_PER_TICK = 20
ROUND_S = 3.0


class ManyChunks:
    """The DataNodes are "d0", "d1", …, and all files are in the root directory.

    Attributes:
        alive: the incarnation of each DataNode that sends heartbeats.
        stored: the chunks that each DataNode really has.
        orders: all orders so far, as (DataNode, kind, chunk, target).
        obeys: whether the DataNodes carry out orders.
    """

    def __init__(self, datanodes: int, program: type[NameNode] = NameNode, **params: Any) -> None:
        self.namenode = program("nn", **{"retention_s": 4.0, "propagation_s": 0.0} | params)
        self.processor = Processor(CallQueue(0), 1)
        self.processor.serve(machine_of(self.namenode))
        self.alive = {f"d{i}": 1 for i in range(datanodes)}
        self.racks: dict[str, str] = {}
        self.stored: dict[str, set[int]] = defaultdict(set)
        self.orders: list[tuple[str, str, int, str]] = []
        self.obeys = True
        self._now = 1_000.0
        self._numbers = count(1)
        self._ids = count(10)
        self._reports: list[tuple[str, int, str]] = []
        self._responses: dict[int, tuple[str, Any]] = {}
        self.namenode.reached.upsert((LAST_INDEX,))
        self.settle()
        self.rounds(2)

    def tick(self, after_s: float = 0.0) -> bool:
        """Run one tick with the next reports. Return whether it has done anything."""
        self._now += after_s
        for node, chunk, state in self._reports[:REPORTS_PER_TICK]:
            known = self.namenode.datanode[node]
            self.namenode.report.insert(("nn", node, known.incarnation, next(self._numbers), chunk, node, known.registration, LENGTH, state))
        del self._reports[:REPORTS_PER_TICK]
        tick = self.namenode.tick(self._now)
        self.processor.charge()
        self._responses |= {reqid: (code, result) for *_, reqid, code, result in tick.sent.get("response", ())}
        for node, _, kind, chunk, port, _ in tick.sent.get("command", ()):
            target = port.partition(":")[0]
            self.orders.append((node, kind, chunk, target))
            if self.obeys and node in self.alive:
                if kind == "delete":
                    self.report(node, [chunk], "gone")
                elif target in self.alive:
                    assert chunk in self.stored[node]
                    self.report(target, [chunk])
        return bool(tick.inserted or tick.deleted or tick.sent)

    def settle(self) -> None:
        """Run ticks until three in a row do nothing."""
        for _ in range(20_000):
            if not (self.tick() or self.tick() or self.tick()):
                return
        raise AssertionError("the NameNode never comes to rest")

    def beat(self, after_s: float = 0.0) -> None:
        """Run one tick with the heartbeats of all live DataNodes. Each incarnation has another data port."""
        number = next(self._numbers)
        for node, incarnation in self.alive.items():
            key = "nn", node, incarnation, number
            self.namenode.heartbeat.insert((*key, node, f"{node}:{incarnation}", node, "", 10**12, 0, self.namenode.leads.ballot))
            self.namenode.place.insert((*key, self.racks.get(node, "/a"), ""))
        self.tick(after_s)

    def rounds(self, rounds: int) -> None:
        for _ in range(rounds):
            self.beat(ROUND_S)
            self.settle()

    def report(self, node: str, chunks: Iterable[int], state: str = "ok") -> None:
        """Change the disk of a DataNode. The next ticks get its reports."""
        for chunk in sorted(chunks):
            self._reports.append((node, chunk, state))
            if state == "ok":
                self.stored[node].add(chunk)
            else:
                self.stored[node].discard(chunk)

    def add_files(self, files: int, replication: int, holders: str, chunks_each: int = 1) -> list[int]:
        """Insert files whose chunks lie on the DataNodes in `holders`, and return these chunks. A file's name is its id."""
        chunks = []
        for _ in range(files):
            fid = next(self._ids)
            self.namenode.inode.insert((0, str(fid), fid, False, replication, 1.0))
            for seq in range(chunks_each):
                chunks.append(next(self._ids))
                self.namenode.fchunk.insert((fid, seq, chunks[-1], LENGTH))
        self.add_replicas(holders, chunks)
        return chunks

    def add_replicas(self, holders: str, chunks: Iterable[int], state: str = "ok") -> None:
        """Insert replicas directly. The counting of work then begins anew."""
        for chunk in chunks:
            for node in holders.split():
                self.namenode.hb_chunk.insert((node, chunk, LENGTH, state))
                if state == "ok":
                    self.stored[node].add(chunk)
        self.settle()
        self.processor.largest_tick_rows = 0

    def ask(self, op: str, path: str, *args: Any, session: str = "s") -> Any:
        """Send a request, and run ticks only until its answer."""
        reqid = next(self._numbers)
        self.namenode.request.insert(("nn", "client", session, reqid, reqid, op, path, args))
        for _ in range(1_000):
            self.tick()
            if reqid in self._responses:
                break
        code, result = self._responses[reqid]
        assert code == ""
        return result

    def replica_counts(self) -> dict[int, int]:
        """Return for each number of replicas how many chunks really have that many on live DataNodes."""
        return dict(Counter(Counter(chunk for node in self.alive for chunk in self.stored[node]).values()))
