"""A whole file system in simulation, of any shape: NameNodes, DataNodes with disks, clients that find their way, and what must always hold.

The rules are the real ones; disks are simulated (`disks`). `actors` has what people do to it, all at once.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Mapping
from operator import attrgetter
from typing import Any

from bloompy import invariant
from bloompy.errors import CallTimeout
from bloompy.sim import SimNode, Simulation
from bloompy_fs.common.operations import WRITING
from bloompy_fs.common.paths import TRASH, ancestors
from bloompy_fs.common.session_names import session_name
from bloompy_fs.partitioned import PartitionedNameNode, ReplicatedPartition
from bloompy_fs.protocol import REMOTE, Protocol
from bloompy_fs.replicated import ReplicatedNameNode
from tests.fs.rules.disks import Disks
from tests.fs.rules.model import SUPERUSER, Model, shown
from tests.fs.rules.ticks import Watched

DATANODES = ("d0", "d1", "d2", "d3")
RACKS = {"d0": "/a", "d1": "/a", "d2": "/b", "d3": "/b", "d4": "/a"}
NEW = "p0x"
"""A NameNode that may be added to those that are one."""
SECONDS = {
    "retention_s": 1.5, "sweep_s": 0.3, "repair_s": 0.2, "propagation_s": 0.4, "order_timeout_s": 1.0, "safe_timeout_s": 1.0, "claim_s": 1.5,
    "tend_s": 0.2, "soft_limit_s": 1.0, "hard_limit_s": 3.0, "settle_s": 0.6, "reading_s": 1.0,
}  # fmt: skip
TRY_S = 0.2
CHUNK = 20
"""Records in a chunk, where it does not matter."""
NOT_NOW = {"EAGAIN", "EHOSTDOWN", "EROFS", "ENOSPC"}
"""Codes of what was not done, and can be later: a partition or all DataNodes are away, or somebody has stopped all changes."""
AT_REST = ("waiting", "transaction", "decision", "share", "prepared", "returning", "delayed", "dead_letter", "balancing")


class Replica(ReplicatedNameNode, Watched):
    """A replica with what must always hold of it."""

    def understands(self, op: str, args: tuple[Any, ...]) -> bool:
        """As strict as a server, and not as a subclass: so every simulation checks that NameNodes know all their own entries."""
        return self._ops.is_known(op, args)


class Partition(PartitionedNameNode):
    """A partition with what must hold as long as no subclass adds checks."""

    @invariant
    def no_committed_share_has_a_fault(self):
        (f for f in self.fault if f in self.irrevocable)


class PartitionReplica(ReplicatedPartition, Partition):
    """The replica of such a partition."""

    understands = Replica.understands


def addresses(partitions: int, members: int = 1) -> tuple[tuple[str, ...], ...]:
    """ "p0", "p1", … of one node each, or "p0a", "p0b", …."""
    return tuple(tuple(f"p{i}{letter}" for letter in "abcde"[:members]) if members > 1 else (f"p{i}",) for i in range(partitions))


def start(sim: Simulation, partitions: int = 1, members: int = 1, setup: Any = None, **options: Any) -> tuple[tuple[str, ...], ...]:
    """Add the NameNodes of so many partitions, each of one node or of several replicas; returns their addresses."""
    groups = addresses(partitions, members)
    options = {"safe_share": 0.0, **options}
    for i, group in enumerate(groups):
        more: dict[str, Any] = {"members": group} if members > 1 else {}
        more |= {"partition": i, "partitions": groups, "retry_s": 0.1} if partitions > 1 else {}
        several = PartitionReplica if members > 1 else Partition
        for address in group:
            sim.add(several if partitions > 1 else Replica if members > 1 else Watched, address, setup=setup, **more, **options)
    return groups


def join(node: SimNode) -> None:
    """Let two DataNodes be known, as if they had sent heartbeats."""
    for name in ("d0", "d1"):
        node.datanode.insert((name, f"{name}:1", f"{name}:2", name, 1, "r"))
        node.heard.insert((name, 1e12, 10**9, 0, ()))


class Client:
    """Asks for one thing after the other, each time until it is answered, at the partition that it belongs to."""

    def __init__(
        self, sim: Simulation, groups: tuple[tuple[str, ...], ...], name: str = "c", user: str = SUPERUSER, of: tuple[str, ...] = ()
    ) -> None:
        self.sim, self.groups, self.user, self.of = sim, groups, user, of
        self.node = sim.add(Protocol, name)
        self.session = session_name(f"session of {name}", "" if user == SUPERUSER else user, of)
        self.number = 0

    async def at(self, where: int, op: str, path: str, *args: Any) -> tuple[str, Any]:
        """Code and result of a request to one partition."""
        self.number += 1
        row = (self.node.address, self.session, self.number, self.number, op, path, args)
        turn = self.number
        while True:
            member = self.groups[where][turn % len(self.groups[where])]
            try:
                answer = await self.node.call("request", (member, *row), reply="response", timeout_s=TRY_S)
            except CallTimeout:
                turn += 1
                continue
            return answer.code, answer.result

    async def ask_once(self, op: str, path: str, *args: Any) -> tuple[str, Any]:
        """Code and result from the partition that it belongs to."""
        code, result = await self.at(0, op, path, *args)
        while code == REMOTE:
            code, result = await self.at(result[0], op, path, *args)
        return code, result

    async def ask(self, op: str, path: str, *args: Any) -> tuple[str, Any]:
        """The same, again under another number as long as it cannot be done now."""
        code, result = await self.ask_once(op, path, *args)
        while code in NOT_NOW and not (op == "addchunk" and args[1]):  # whoever leaves out DataNodes may leave out too many
            await self.sim.sleep(0.1)
            code, result = await self.ask_once(op, path, *args)
        return code, result

    async def compare(self, model: Model, op: str, path: str, *args: Any, leased_since: float | None = None) -> Any:
        """Ask for one thing; the answer must be that of a plain Python file system. Returns the result, None for an error.

        `leased_since` is when a writer asked for its lease. Faults may keep it away for so long that the NameNode closes its file.
        """
        code, result = await self.ask(op, path, *args)
        if code == "EBADF" and leased_since is not None and self.sim.now - leased_since > SECONDS["hard_limit_s"]:
            model.outcome("recover", path, ())
        new_id = result[op == "append" and result[1] > 0] if not code and op in ("create", "addchunk", "append") else 0
        expected = model.outcome(op, path, tuple(args), new_id, result, (self.user, self.of))
        assert (code, shown(op, result) if not code else None) == expected, f"{op} {path} {args}: {code} {result}, and not {expected}"
        return None if code else result


class World:
    """A file system of a shape, whose DataNodes stand in two racks.

    Args:
        partitions, members: how many partitions the names have, and how many replicas each of these.
        setup: is called with each NameNode at each of its starts.
    """

    def __init__(self, sim: Simulation, partitions: int = 1, members: int = 1, setup: Any = None) -> None:
        self.sim, self.shape = sim, (partitions, members)
        log: dict[str, Any] = {"keep": sim.choose((1_000, 5)), "pulse_s": 0.2, "election_s": 0.5} if members > 1 else {}
        self.groups = start(sim, partitions, members, setup, **SECONDS, **log, reserve_bytes=0, safe_share=0.999)
        if self.may_change:
            sim.add(Replica, NEW, members=(), **SECONDS, **log, reserve_bytes=0)
        self.disks = Disks(sim, DATANODES, self.groups, RACKS)
        self.disks.before_delete = self.check_delete
        self.left = ""  # a DataNode that leaves
        self.at_the_end: list[Callable[[], object]] = []  # what must hold then
        self._states: dict[tuple[int, int], tuple[str, Any]] = {}
        self._looked: dict[str, int] = {}
        self._stored: dict[str, tuple[str, dict[str, Any]]] = {}
        if members > 1:
            sim.always(self.replicas_differ)

    def done(self, work: Coroutine[Any, Any, Any]) -> Any:
        """The result of some work, when it is done."""
        task = self.sim.spawn(work)
        self.sim.run_until(task.done, limit_s=600)
        return task.result()

    def furnish(self, files: Mapping[str, tuple[int, int]]) -> None:
        """Write files that have so many replicas of so many chunks; their directories are made."""

        async def write() -> None:
            client = self.client("furnisher")
            for path, (replication, chunks) in files.items():
                for above in ancestors(path)[1:]:
                    await client.ask("mkdir", above)
                await client.ask("create", path, replication)
                for _ in range(chunks):
                    _, (chunk, chain) = await client.ask("addchunk", path, "h", ())
                    stored = self.disks.store([name for name, _ in chain], chunk, [(chunk, i) for i in range(CHUNK)])
                    await client.ask("commit", path, chunk, CHUNK, stored)

        self.done(write())

    @property
    def may_change(self) -> bool:
        """Whether its members can be replaced."""
        return self.shape[0] == 1 < self.shape[1]

    def client(self, name: str, user: str = SUPERUSER, of: tuple[str, ...] = ()) -> Client:
        """A client that knows all NameNodes."""
        return Client(self.sim, ((*self.groups[0], NEW),) if self.may_change else self.groups, name, user, of)

    def namenodes(self, partition: int) -> list[SimNode]:
        """Those of a partition that are up."""
        return [node for node in map(self.sim.__getitem__, self.groups[partition]) if node.up]

    def leaders(self) -> Iterator[SimNode]:
        """Whoever leads now."""
        return (node for i in range(len(self.groups)) for node in self.namenodes(i) if len(node.leads))

    # -- what must hold at any time

    def replicas_differ(self) -> list[str]:
        """Replicas that have applied the same decrees are in the same state, now and at any other time. (Every fourth is compared.)"""
        found = []
        for i in range(len(self.groups)):
            for node in self.namenodes(i):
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
        groups = ((*self.groups[0], NEW),) if self.may_change else self.groups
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

    def check_delete(self, name: str, chunk: int) -> None:
        """No order may cost a chunk: another DataNode has it, or no file. (Of several replicas nobody can tell here who has applied what.)"""
        if self.shape[1] > 1:
            return
        others = [replicas[chunk].state for other, replicas in self.disks.replicas.items() if other != name and chunk in replicas]
        assert "ok" in others or chunk not in self.wanted(), f"{name} deletes the last replica of {chunk}"

    # -- what must hold in the end

    def free_to_go(self) -> bool:
        """Whether all leaders say that the DataNode that leaves may be stopped."""
        leaders = list(self.leaders())
        return len(leaders) == len(self.groups) and all(self.left in node.free_to_go for node in leaders)

    def throw_away(self) -> None:
        """The DataNode that has left, with its disk."""
        self.disks.replicas[self.left].clear()
        self.sim[self.left].crash()

    def is_in_order(self) -> bool:
        """Whether nothing waits, NameNodes are alike, and each chunk has its replicas, whole, on two racks, and nothing else is kept."""
        for i in range(len(self.groups)):
            nodes = self.namenodes(i)
            states = [{name: attrgetter(name)(node).rows() for name in getattr(node.program, "_state_names", ())} for node in nodes]
            if len(nodes) < self.shape[1] or any(one != states[0] for one in states):
                return False
            if any(len(getattr(node, name)) for node in nodes for name in AT_REST if hasattr(type(node.program), name)):
                return False
            if any(row.parent == TRASH for node in nodes for row in node.inode):
                return False
        held = Counter(chunk for replicas in self.disks.replicas.values() for chunk in replicas)
        racks = {chunk: {RACKS[name] for name, replicas in self.disks.replicas.items() if chunk in replicas} for chunk in held}
        whole = all(replica.state == "ok" for replicas in self.disks.replicas.values() for replica in replicas.values())
        return whole and held == self.wanted() and all(len(racks[chunk]) == min(count, 2) for chunk, count in held.items())

    def tree(self, below: str) -> dict[str, Any]:
        """Every path at and below one with what the partitions say of it together, as `Model.tree`; asserts that they agree on directories."""
        found = tree([self.namenodes(i)[0] for i in range(len(self.groups))])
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


def tree(nodes: list[SimNode]) -> dict[str, Any]:
    """Every path with what nodes of all partitions say of it together, as `Model.tree`."""
    directories = [{(row.path, row.fid) for row in node.fqpath if row.is_dir} for node in nodes]
    assert all(one == directories[0] for one in directories), directories
    found: dict[str, Any] = {}
    for node in nodes:
        replication = {row.fid: row.replication for row in node.inode}
        chunks = {fid: tuple((row.chunk, row.length) for row in rows) for fid, rows in itertools.groupby(sorted(node.fchunk), lambda row: row.fid)}
        for row in node.fqpath:
            assert row.is_dir or row.path not in found, f"{row.path} is twice"
            found[row.path] = (row.is_dir, replication.get(row.fid, 0), chunks.get(row.fid, ()))
    return found


def at_rest(nodes: list[SimNode]) -> bool:
    """Whether no transaction is under way at these partitions, and nothing waits."""
    return all(node.up and len(node.reached) and not any(len(getattr(node, name)) for name in AT_REST if hasattr(type(node.program), name))
               for node in nodes)  # fmt: skip
