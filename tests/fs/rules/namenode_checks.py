"""NameNodes of each shape with further invariants, and functions that compare the tables of simulated NameNodes."""

from __future__ import annotations

import itertools
from typing import Any

from bloompy import invariant
from bloompy.sim import SimNode
from bloompy_fs.partitioned import PartitionedNameNode, ReplicatedPartition
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_fs.rules.several.lending import Lending
from tests.fs.rules.ticks import Watched

AT_REST = ("waiting", "transaction", "decision", "share", "prepared", "returning", "delayed", "dead_letter", "balancing")


class Replica(ReplicatedNameNode, Watched):
    """A replica with what must always hold of it."""

    __implicit_declarations__ = None  # It keeps the log of our own classes, which has no verdicts.

    def understands(self, op: str, args: tuple[Any, ...]) -> bool:
        """As strict as a server, and not as a subclass: so every simulation checks that NameNodes know all their own entries."""
        return self._ops.is_known(op, args)


class WatchedShares(Lending):
    """What must hold at a partition, as long as no subclass adds checks."""

    __takes_turns__ = False

    @invariant
    def no_committed_share_has_a_fault(self):
        (f for f in self.fault if f in self.irrevocable)


class Partition(WatchedShares, PartitionedNameNode):
    """A partition with that invariant."""


class PartitionReplica(ReplicatedPartition, WatchedShares):
    """The replica of such a partition."""

    __implicit_declarations__ = None  # It keeps the log of our own classes, which has no verdicts.
    understands = Replica.understands


def tree(nodes: list[SimNode]) -> dict[str, Any]:
    """Every path with what nodes of all partitions say of it together, as `Model.tree`."""
    paths = {node.address: list(node.fqpath) for node in nodes}  # Each read computes them anew.
    directories = [{(row.path, row.fid) for row in rows if row.is_dir} for rows in paths.values()]
    assert all(one == directories[0] for one in directories), directories
    found: dict[str, Any] = {}
    for node in nodes:
        replication = {row.fid: row.replication for row in node.inode}
        chunks = {fid: tuple((row.chunk, row.length) for row in rows) for fid, rows in itertools.groupby(sorted(node.fchunk), lambda row: row.fid)}
        for row in paths[node.address]:
            assert row.is_dir or row.path not in found, f"{row.path} is twice"
            found[row.path] = (row.is_dir, replication.get(row.fid, 0), chunks.get(row.fid, ()))
    return found


def at_rest(nodes: list[SimNode]) -> bool:
    """Whether no transaction is under way at these partitions, and nothing waits."""
    return all(node.up and len(node.reached) and not any(len(getattr(node, name)) for name in AT_REST if hasattr(type(node.program), name))
               for node in nodes)  # fmt: skip
