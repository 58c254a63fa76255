"""A simulated file system of any shape, with what must hold at all times and in the end. `actors` and `writers` work on it."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from operator import attrgetter
from typing import Any

from bloompy.program import machine_of
from bloompy.sim import SimNode, Simulation
from bloompy_fs.chunks.file_format import data_offset
from bloompy_fs.chunks.open_replicas import ReplicaState
from bloompy_fs.common.operations import WRITING
from bloompy_fs.common.paths import TRASH
from bloompy_fs.servers import DataNodeServer
from tests.fs.rules.namenode_checks import AT_REST, Partition, PartitionReplica, Replica, tree
from tests.fs.rules.simulated_cluster import SECONDS, InspectedCluster
from tests.fs.rules.ticks import Watched

RACKS = {"d0": "/a", "d1": "/a", "d2": "/b", "d3": "/b"}


class World(InspectedCluster):
    """A file system whose DataNodes are in two racks.

    Args:
        partitions, members: how many partitions the names have, and how many replicas each of these.
        params: further params of the NameNodes.

    Attributes:
        left: the DataNode that is being decommissioned, or "".
        at_the_end: conditions that must hold when the run ends.
        stopped: by chunk, the lengths with which DataNodes that had lost nothing have answered a recovery.
    """

    def __init__(self, sim: Simulation, partitions: int = 1, members: int = 1, **params: Any) -> None:
        self.shape = (partitions, members)
        self.left = ""
        self.at_the_end: list[Callable[[], object]] = []
        self.stopped: dict[int, list[int]] = defaultdict(list)
        self._wrong_deletions: list[str] = []
        self._states: dict[tuple[int, int], tuple[str, Any]] = {}
        self._looked: dict[str, int] = {}
        self._seen_ticks: dict[str, tuple[int, int]] = {}
        self._stored: dict[str, tuple[str, dict[str, Any]]] = {}
        program = Replica if members > 1 else Watched
        if members > 1:
            params |= {"keep": sim.choose((1_000, 5)), "pulse_s": 0.2, "election_s": 0.5}
        if partitions > 1:
            params["retry_s"] = 0.1
            program = PartitionReplica if members > 1 else Partition
        super().__init__(sim, RACKS, partitions=partitions, namenodes=members, program=program, safe_share=0.999, **SECONDS, **params)
        if members > 1:
            sim.always(self.replicas_differ)
        else:
            sim.always(lambda: self._wrong_deletions, name="no order costs a chunk")

    def on_datanode_start(self, name: str, server: DataNodeServer) -> None:
        """Watch the DataNode's deletions and recoveries."""
        super().on_datanode_start(name, server)
        delete = server.store.delete
        recover = server.plane.replicas.recover

        def checked_delete(chunk: int) -> None:
            self._check_delete(name, chunk)
            delete(chunk)

        def noted_recover(chunk: int, generation: int) -> ReplicaState:
            state = recover(chunk, generation)
            if state.is_intact:
                self.stopped[chunk].append(state.length)
            return state

        server.store.delete = checked_delete
        server.plane.replicas.recover = noted_recover

    def start_spare_namenode(self) -> str:
        """Start a NameNode that waits to be added to the group, and return its address."""
        [address] = self._free_addresses(1)
        self.start_namenode(address)
        return address

    def damage(self) -> None:
        """Change a byte in one of several equal replicas, if there is a chunk that nobody is writing, continuing or trimming."""
        for chunk, wanted in sorted(self.wanted().items()):
            holders = self.holders(chunk)
            paths = [self.directory / name / str(chunk) for name in holders]
            contents = {self.content(name, chunk) for name in holders}
            is_idle = all(path.stat().st_nlink == 1 for path in paths) and not any(self._is_writing(name, chunk) for name in holders)
            if len(holders) == wanted > 1 and is_idle and len(contents) == 1 and (data := contents.pop()):
                with paths[0].open("r+b") as file:
                    file.seek(data_offset(0))
                    file.write(bytes([data[0] ^ 0xFF]))
                return

    def _is_writing(self, name: str, chunk: int) -> bool:
        node = self.sim[name]
        return node.up and node.served.store.stamp(chunk).inode in node.served.store.growing()

    @property
    def may_change(self) -> bool:
        """Whether its members can be replaced."""
        return self.shape[0] == 1 < self.shape[1]

    def running(self, partition: int) -> list[SimNode]:
        """Return the NameNodes of a partition that are up."""
        return [node for node in map(self.sim.__getitem__, self.groups[partition]) if node.up]

    def leaders(self) -> Iterator[SimNode]:
        """Whoever leads now."""
        return (node for i in range(len(self.groups)) for node in self.running(i) if len(node.leads))

    # -- what must hold at any time

    def replicas_differ(self) -> list[str]:
        """Replicas that have applied the same decrees are in the same state, now and at any other time. (Every fourth is compared.)"""
        found = []
        for i in range(len(self.groups)):
            for node in self.running(i):
                # This runs after each tick of any node, but only a replica's own ticks change its rows.
                tick = node.incarnation, machine_of(node.program).step
                if self._seen_ticks.get(node.address) == tick:
                    continue
                self._seen_ticks[node.address] = tick
                index = max((row.index for row in node.reached), default=0)
                if index % 4 or self._looked.get(node.address) == index or len(node.waiting):
                    continue
                self._looked[node.address] = index
                mine = {name: attrgetter(name)(node).rows() for name in node.program._state_names}
                other, theirs = self._states.setdefault((i, index), (node.address, mine))
                found += [f"{node.address} and {other} differ in {name} after {index}: {mine[name] ^ theirs[name]}"
                          for name in mine if mine[name] != theirs[name]]  # fmt: skip
        return found

    def wanted(self) -> dict[int, int]:
        """How many replicas each chunk of a file should have, from what the NameNodes have on their disks."""
        groups = (tuple(self.namenodes),) if self.may_change else self.groups
        disks = [max(map(self._on_disk, group), key=reached) for group in groups]
        committed = {row[0] for row in disks[0].get("decision", ()) if row[1]}
        found: dict[int, int] = {}
        for rows in disks:
            gone = given(rows, committed)
            replication = {row[2]: row[4] for row in rows.get("inode", ())}
            found |= {row[2]: replication[row[0]] for row in rows.get("fchunk", ()) if row[3] != WRITING and row[0] not in gone}
        return found

    def _on_disk(self, name: str) -> dict[str, Any]:
        """What a NameNode has stored. To decode it is slow, so that happens only if the disk has grown or shrunk."""
        size = repr(self.sim[name].disk)
        if self._stored.get(name, ("",))[0] != size:
            self._stored[name] = size, self.sim[name].on_disk() or {}
        return self._stored[name][1]

    def _check_delete(self, name: str, chunk: int) -> None:
        """No order may cost a chunk: another DataNode has it, or no file. (Of several replicas nobody can tell here who has applied what.)"""
        holders = self.holders(chunk)
        if self.shape[1] > 1 or name not in holders:
            return
        if all(self.content(other, chunk) is None for other in holders if other != name) and chunk in self.wanted():
            # An assertion would not end the run, because a DataNode only logs the errors of orders.
            self._wrong_deletions.append(f"{name} deletes the last replica of {chunk}")

    # -- what must hold in the end

    def free_to_go(self) -> bool:
        """Whether all leaders say that the DataNode that leaves may be stopped."""
        leaders = list(self.leaders())
        return len(leaders) == len(self.groups) and all(self.left in node.free_to_go for node in leaders)

    def is_in_order(self) -> bool:
        """Whether nothing waits, NameNodes are alike, and each chunk has its replicas, whole, on two racks, and nothing else is kept."""
        for i in range(len(self.groups)):
            nodes = self.running(i)
            states = [{name: attrgetter(name)(node).rows() for name in getattr(node.program, "_state_names", ())} for node in nodes]
            if len(nodes) < self.shape[1] or any(one != states[0] for one in states):
                return False
            if any(len(getattr(node, name)) for node in nodes for name in AT_REST if hasattr(type(node.program), name)):
                return False
            if any(row.parent == TRASH for node in nodes for row in node.inode):
                return False
        held = Counter(chunk for name in self.datanodes for chunk in self.chunks_on(name))
        return held == self.wanted() and all(map(self._is_whole_and_spread, held))

    def is_closed_and_in_order(self) -> bool:
        """Whether it is in order, and no file of the first partition has a writer."""
        return not any(len(node.lease) for node in self.running(0)) and self.is_in_order()

    def _is_whole_and_spread(self, chunk: int) -> bool:
        holders = self.holders(chunk)
        is_whole = all(self.content(name, chunk) is not None for name in holders)
        return is_whole and len({self.racks[name] for name in holders}) == min(len(holders), 2)

    def tree(self, below: str) -> dict[str, Any]:
        """Every path at and below one with what the partitions say of it together, as `Model.tree`; asserts that they agree on directories."""
        found = tree([self.running(i)[0] for i in range(len(self.groups))])
        return {path: told for path, told in found.items() if path == below or path.startswith(f"{below}/")}


def reached(rows: dict[str, Any]) -> int:
    """The last decree that a store has."""
    return max((row[0] for row in rows.get("reached", ())), default=0)


def given(rows: dict[str, Any], committed: set[int]) -> set[int]:
    """Files that a partition gave away by a decided transaction, but has not heard so: who has them now may have removed them."""
    inodes = {row[2]: (row[0], row[1]) for row in rows.get("inode", ())}

    def path(fid: int) -> str:
        parent, name = inodes.get(fid, (0, ""))
        return f"{path(parent) if parent > 0 else ''}/{name}"

    paths = {row[3] for row in rows.get("prepared", ()) if row[0] in committed and row[2] == "give"}
    return {fid for fid in inodes if path(fid) in paths} if paths else set()
