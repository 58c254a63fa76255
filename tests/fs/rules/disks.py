"""DataNodes in simulation whose disks know generations: the real rules, and replicas that grow, are continued in place, and lose what was
not synchronised. What is written is a sequence of records, each as long as a byte."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from attrs import define, field

from bloompy.sim import SimNode, Simulation
from bloompy_fs.rules.datanode import DataNode

Record = Any
DISK = 1_000
"""Records that a disk holds."""


@define(eq=False)
class Bytes:
    """What lies on a disk; several replicas may share it."""

    records: list[Record] = field(factory=list)
    safe: int = 0


@define
class Replica:
    """A chunk under one number: so much of what lies there, or all of it while it may grow."""

    bytes: Bytes
    end: int | None = None
    state: str = "ok"

    @property
    def records(self) -> list[Record]:
        """Its content."""
        return self.bytes.records[: self.end]


class Refused(Exception):
    """The DataNode is down, or will not do it."""


class Disks:
    """Some DataNodes with their disks, and what writers, readers and NameNodes have them do.

    Args:
        sim: where.
        names: of the DataNodes.
        namenodes: groups of addresses.
        racks: where each DataNode stands.

    Attributes:
        work_s: how long a DataNode takes for an order.
        before_delete: is asked when a DataNode is about to obey an order to delete.
        loses_power: whether a crash may lose what was not synced. Otherwise only the process is killed.
        acknowledged: by DataNode and open chunk, how much it has acknowledged to a writer of HDFS since its start.
        stopped: by chunk, the lengths with which DataNodes that had lost nothing have answered a recovery.
    """

    def __init__(
        self, sim: Simulation, names: Sequence[str], namenodes: tuple[tuple[str, ...], ...], racks: Mapping[str, str]
    ) -> None:
        self.sim, self.namenodes, self.racks = sim, namenodes, racks
        self.replicas: dict[str, dict[int, Replica]] = {}
        self._open: dict[str, set[int]] = {}
        self._fenced: dict[str, set[int]] = {}
        self.acknowledged: dict[str, dict[int, int]] = {}
        self.stopped: dict[int, list[int]] = {}
        self.loses_power = True
        self._starts = itertools.count(1)
        self.work_s = 0.05
        self.before_delete: Callable[[str, int], object] = lambda name, chunk: None
        for name in names:
            self.come(name)
        self._measure()

    def come(self, name: str) -> None:
        """One more DataNode, with an empty disk."""
        self.replicas[name], self._open[name], self._fenced[name] = {}, set(), set()
        self.sim.add(self._make, name, setup=self._start)

    def _measure(self) -> None:
        """Say how full the disks are, now and then."""
        for name, replicas in self.replicas.items():
            if self.sim[name].up:
                used = sum(len(replica.records) for replica in replicas.values())
                self.sim[name].usage.upsert((max(0, DISK - used), used))
        self.sim.at(self.sim.now + 0.3, self._measure)

    def _make(self, me: str, seed: int, clock: Any) -> DataNode:
        options: dict[str, Any] = {"node": me, "data": me, "host": me, "heartbeat_s": 0.4, "forget_s": 3.0, "rack": self.racks[me]}
        return DataNode(me, seed=seed, clock=clock, namenodes=self.namenodes, incarnation=1_000 * next(self._starts), **options)

    def _start(self, node: SimNode) -> None:
        """It comes back with what is on its disk. Who was writing has to begin anew."""
        self._open[node.address].clear()
        self.acknowledged[node.address] = {}
        for replica in self.replicas[node.address].values() if self.loses_power else ():
            lasting = self.sim.integer(replica.bytes.safe, max(replica.bytes.safe, len(replica.bytes.records)))
            del replica.bytes.records[lasting:]
        node.usage.upsert((DISK, 0))
        node.local.insert(*((chunk, len(replica.records), replica.state) for chunk, replica in self.replicas[node.address].items()))
        incarnation = node.incarnation

        def later(work: Callable[..., None], after_s: float) -> Callable[[Any], object]:
            def do(row: Any) -> None:
                if node.up and node.incarnation == incarnation:
                    work(node, *row)

            return lambda row: self.sim.at(self.sim.now + after_s, lambda: do(row))

        node.order.on_insert(later(self._obey, self.work_s))
        node.to_measure.on_insert(later(self._tell_length, 0.001))
        node.to_recover.on_insert(later(self._recover, self.work_s))

    def _tell_length(self, node: SimNode, nn: str, chunk: int, probe: str) -> None:
        """As `PipelineReplicas.visible`."""
        replica, acknowledged = self.replicas[node.address].get(chunk), self.acknowledged[node.address].get(chunk)
        length = 0 if replica is None else len(replica.records) if acknowledged is None else acknowledged
        node.measured.insert((nn, chunk, probe, length, replica is not None and acknowledged is not None))

    def _recover(self, node: SimNode, nn: str, chunk: int, generation: int) -> None:
        """As `PipelineReplicas.recover`."""
        name, mine = node.address, self.replicas[node.address]
        self._fenced[name].add(chunk)
        if generation not in mine and chunk in mine:
            try:
                self.go_on(name, chunk, len(mine[chunk].records), generation)
            except Refused:
                return
            self._open[name].discard(generation)
            mine[generation].bytes.safe = len(mine[generation].records)
        length = len(mine[generation].records) if generation in mine else 0
        is_intact = generation in mine and chunk in self.acknowledged[name]
        self.stopped.setdefault(chunk, []).extend([length] if is_intact else [])
        node.recovered.insert((nn, generation, length, is_intact))

    def _obey(self, node: SimNode, kind: str, chunk: int, target: str) -> None:
        mine = self.replicas[node.address]
        if kind == "copy" and chunk in mine and mine[chunk].state == "ok" and self.sim[target].up:
            there = self.replicas[target].get(chunk)
            if there is None or len(there.records) < len(mine[chunk].records) and chunk not in self._open[target]:
                copied = mine[chunk].records
                self.replicas[target][chunk] = Replica(Bytes(copied, len(copied)))
                self._tell(target, chunk)
        if kind == "delete" and chunk in mine:
            self.before_delete(node.address, chunk)
            self._drop(node.address, chunk)
        node.done.insert((kind, chunk, target))

    def _drop(self, name: str, chunk: int) -> None:
        if self.replicas[name].pop(chunk, None):
            self._open[name].discard(chunk)
            self.acknowledged[name].pop(chunk, None)
            self.sim[name].local.delete(chunk)
            self.sim[name].vanished.insert((chunk,))
            self.sim[name].nudge.insert(("gone",))

    def _tell(self, name: str, chunk: int, at_once: bool = True) -> None:
        self.sim[name].local.upsert((chunk, len(self.replicas[name][chunk].records), self.replicas[name][chunk].state))
        if at_once:
            self.sim[name].nudge.insert(("stored",))

    def _up(self, name: str) -> dict[int, Replica]:
        if not self.sim[name].up:
            raise Refused(f"{name} is down")
        return self.replicas[name]

    def damage(self) -> None:
        """Corrupt one of several equal replicas of a chunk that nobody writes to, if there is such a chunk."""
        for name, mine in self.replicas.items():
            for chunk, replica in mine.items():
                others = [there[chunk] for other, there in self.replicas.items() if other != name and chunk in there]
                alike = others and all(one.state == "ok" and one.records == replica.records for one in [replica, *others])
                if alike and self.sim[name].up and not any(chunk in one for one in self._open.values()):
                    replica.state = "corrupt"
                    self._tell(name, chunk)
                    return

    # -- what writers do

    def begin(self, name: str, chunk: int) -> None:
        """A new chunk."""
        self._check_fence(name, chunk)
        self._up(name)[chunk] = Replica(Bytes())
        self._open[name].add(chunk)
        self._tell(name, chunk)

    def _check_fence(self, name: str, chunk: int) -> None:
        if chunk in self._fenced[name]:
            raise Refused(f"{chunk} is being recovered")

    def go_on(self, name: str, base: int, length: int, chunk: int, keeps: bool = False) -> None:
        """Continue so much of a chunk in place, or all if it `keeps`, under another number, unless a greater one has done so."""
        mine = self._up(name)
        self._check_fence(name, chunk)
        if base not in mine or mine[base].state != "ok" or len(mine[base].records) < length:
            raise Refused(f"{name} has no such chunk")
        shared, length = mine[base].bytes, len(mine[base].records) if keeps else length
        later = [number for number, replica in mine.items() if replica.bytes is shared and number > base]
        if any(number >= chunk for number in later):
            raise Refused(f"{base} goes on as {max(later)}")
        for number in later:
            self._drop(name, number)
        del shared.records[length:]
        shared.safe = min(shared.safe, length)
        mine[base].end = length
        self._open[name].discard(base)
        mine[chunk] = Replica(shared)
        self._open[name].add(chunk)
        self._tell(name, base, at_once=False)
        self._tell(name, chunk)

    def write(self, name: str, chunk: int, offset: int, records: Sequence[Record], lasting: bool) -> None:
        """Add to the end of a chunk, and maybe wait until it is safe."""
        if chunk not in self._up(name) or chunk not in self._open[name]:
            raise Refused(f"{name} knows nothing of a writer of {chunk}")
        shared = self.replicas[name][chunk].bytes
        if len(shared.records) < offset:
            raise Refused(f"{name} lacks what comes before")
        shared.records[offset:] = records
        if lasting:
            shared.safe = len(shared.records)
            self._tell(name, chunk, at_once=self.sim.chance(0.5))

    def acknowledge(self, name: str, chunk: int, length: int) -> None:
        """Tell the DataNode before this one, or a writer of HDFS, that the rest of the pipeline has so much."""
        if chunk not in self._up(name) or chunk not in self._open[name]:
            raise Refused(f"{name} knows nothing of a writer of {chunk}")
        self.acknowledged[name][chunk] = length

    def store(self, names: Sequence[str], chunk: int, records: Sequence[Record], base: int = 0, length: int = 0) -> tuple[str, ...]:
        """Write a chunk at all of these DataNodes that are up, maybe after so much of another one; returns who has it."""
        stored = list[str]()
        for name in names:
            try:
                self.go_on(name, base, length, chunk) if base else self.begin(name, chunk)
                self.write(name, chunk, length, records, lasting=True)
                self._open[name].discard(chunk)
                stored.append(name)
            except Refused:
                continue
        return tuple(stored)

    # -- what readers do

    def read(self, name: str, chunk: int, length: int) -> list[Record]:
        """So much of a chunk."""
        replica = self._up(name).get(chunk)
        if replica is None or replica.state != "ok" or len(replica.records) < length:
            raise Refused(f"{name} does not have so much of {chunk}")
        return replica.records[:length]
