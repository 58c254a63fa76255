"""Compares the replicas of all groups in a simulation. It only reads, so seeds, traces and replay tokens do not depend on it."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.runtime.ticks.blame import BLAMED_WORK
from bloompy.schema import Key
from bloompy_paxos.common.batches import commands_of
from bloompy_paxos.comparison.state_digests import (
    ChangedRows,
    Checkpoint,
    StateDigests,
    comparable_tables,
    differing_tables,
    has_replicated_log,
    row_hash,
)
from bloompy_paxos.errors import ReplicasDiffer
from bloompy_paxos.state_tables import StateTables

_KEPT_VERSIONS = 1_000
"""How many checkpoints of each replica we keep. A replica that lags by more is compared when it has come closer."""

_HINT = (
    "the state may depend only on the log entries and on the state itself: look for self.now, self.me, self.rand, a timer, a local table, "
    "a bootstrap rule, params or classes that differ, or a rule that depends on which entries share a tick; "
    "use the `time` of the entry as the clock, "
    'and name a table in local= if each replica has its own; if the difference is intended, pass allow="different replicas" '
    "to the simulation or its decorator"
)


class _Version(NamedTuple):
    """A checkpoint, with the data that a report needs.

    Attributes:
        entry: the log's value for the checkpoint's slot, or None if the replica does not have it. A `LogAdapter` gives the command.
        replaced: the rows of this version that the next version has replaced, by table and key. None stands for a key without a row.
    """

    checkpoint: Checkpoint
    entry: Any
    replaced: ChangedRows


class _Replica:
    """The recent versions of one replica's state, since it last started, got a snapshot, or got rows from the test.

    Attributes:
        versions: the versions that others may compare themselves with, by slot, the oldest first.
        unreleased: newer versions. A crash can still undo their ticks.
    """

    def __init__(self, address: str, program: StateTables, on_seeded: Callable[[], None]) -> None:
        self.address = address
        self.digests = StateDigests(program, self._note_checkpoint, self._note_change)
        self.versions: dict[int, _Version] = {}
        self.unreleased: list[_Version] = []
        self._program = program
        self._on_seeded = on_seeded
        self._rows: dict[str, dict[Key, PlainRow]] = {name: {} for name in self.digests.tables}  # a copy that outlives a crash
        self._replaced: ChangedRows = {}  # that of the latest version

    def _note_change(self, batch: TickBatch, changed: ChangedRows) -> None:
        is_seeded = self._has_rows_of_the_test(batch)
        if is_seeded:
            self._on_seeded()
        if is_seeded or self.digests.is_restoring():
            self.versions.clear()
            self.unreleased.clear()
        for name, new_rows in changed.items():
            rows = self._rows[name]
            replaced = self._replaced.setdefault(name, {})
            for key, row in new_rows.items():
                replaced.setdefault(key, rows.pop(key, None))
                if row is not None:
                    rows[key] = row

    def _has_rows_of_the_test(self, batch: TickBatch) -> bool:
        """Return whether Python code has changed a state table, or has filled an input that is not the log's."""
        collections = self._program.program_ir.by_name
        inputs = [name for name in batch.events if collections[name].kind in ("input", "scratch") and name != BLAMED_WORK]
        return not self._rows.keys().isdisjoint(batch.changes) or any(not name.startswith(f"{self._program.LOG}.") for name in inputs)

    def _note_checkpoint(self, checkpoint: Checkpoint) -> None:
        if self.digests.has_adapter:
            (entry,) = self.digests.log_row("_last_command") or (None,)
        else:
            _, entry = self.digests.log_row("decided", checkpoint.slot) or (None, None)
        self._replaced = {}
        self.unreleased.append(_Version(checkpoint, entry, self._replaced))

    def release_next(self) -> _Version:
        """Move the oldest of the `unreleased` versions to `versions`, and return it."""
        version = self.unreleased.pop(0)
        slot = version.checkpoint.slot
        if (superseded := self.versions.pop(slot, None)) is not None and self.versions:
            # The way back to the earlier versions led through the superseded one.
            previous = next(reversed(self.versions.values()))
            for name, rows in superseded.replaced.items():
                for key, row in rows.items():
                    previous.replaced.setdefault(name, {}).setdefault(key, row)
        self.versions[slot] = version
        if len(self.versions) > _KEPT_VERSIONS:
            del self.versions[next(iter(self.versions))]
        return version

    def rows_after(self, slot: int, table: str) -> dict[Key, PlainRow | None]:
        """Return the rows that a table had in the version of this slot, by key."""
        rows: dict[Key, PlainRow | None] = dict(self._rows[table])
        for version in reversed([*self.versions.values(), *self.unreleased]):
            if version.checkpoint.slot >= slot:
                rows.update(version.replaced.get(table, {}))
        return rows


class SimulatedReplicas:
    """The `ReplicaComparison` of one simulation."""

    def __init__(self) -> None:
        self._replicas: dict[str, _Replica] = {}
        self._is_seeded = False  # the test has changed the state of a replica by hand

    def watch(self, address: str, program: Any) -> Callable[[], ReplicasDiffer | None] | None:
        """Follow a node that starts. Return the function that compares its new states, or None if the node is not a replica."""
        if not has_replicated_log(program):
            return None
        replica = self._replicas[address] = _Replica(address, program, self._note_seeding)
        return partial(self._compare, replica)

    def _note_seeding(self) -> None:
        self._is_seeded = True

    def _compare(self, replica: _Replica) -> ReplicasDiffer | None:
        """Compare the new versions of a replica with those that others had at the same slots. Return the first difference."""
        while replica.unreleased:
            version = replica.release_next()
            slot = version.checkpoint.slot
            for other in self._replicas.values():
                others_version = other.versions.get(slot)
                if others_version is None or others_version.checkpoint == version.checkpoint:
                    continue
                if replica.digests.has_adapter or other.digests.has_adapter:
                    # Such a group keeps its members. If its log is wrong, even the entries may differ.
                    is_same_log = {replica.address, other.address} <= {*version.checkpoint.members} & {*others_version.checkpoint.members}
                else:
                    is_same_log = _follow_the_same_entry(version, others_version)
                if is_same_log and (tables := self._unexplained_differences(replica, other, slot)):
                    return _error(*sorted((replica, other), key=lambda compared: compared.address), slot=slot, tables=tables)
        return None

    def _unexplained_differences(self, first: _Replica, second: _Replica, slot: int) -> list[str]:
        """Return the tables that differ after a slot, unless rows that the test has inserted may be the cause."""
        tables = comparable_tables(first.digests.columns, second.digests.columns)

        def differing_after(common_slot: int) -> list[str]:
            return differing_tables(tables, first.versions[common_slot].checkpoint, second.versions[common_slot].checkpoint)

        if self._is_seeded:
            # The test's rows spread to other tables, and by snapshots to other replicas. Only states that were equal must stay equal.
            previous = next((earlier for earlier in reversed(first.versions) if earlier < slot and earlier in second.versions), None)
            if previous is None or differing_after(previous):
                return []
        return differing_after(slot)


def _follow_the_same_entry(first: _Version, second: _Version) -> bool:
    """Return whether two versions of one slot belong to the same log.

    Two simulated groups can have the same founding time, so we also compare the members. A group whose disks were all set back decides
    its slots anew, so we also compare the entries. A no-op has no time, and so looks the same in any log.
    """
    if (first.checkpoint.founded, first.checkpoint.members) != (second.checkpoint.founded, second.checkpoint.members):
        return False
    if first.entry is None or first.entry != second.entry:
        return False
    proposed_at, *_ = first.entry
    return bool(proposed_at)


def _error(first: _Replica, second: _Replica, *, slot: int, tables: list[str]) -> ReplicasDiffer:
    """Return the error for two replicas that differ after a slot. It shows one row of the first of the tables."""
    table = first.digests.tables[tables[0]]
    first_rows = first.rows_after(slot, table.name)
    second_rows = second.rows_after(slot, table.name)
    keys = [key for key in first_rows | second_rows if row_hash(table, first_rows.get(key)) != row_hash(table, second_rows.get(key))]
    key = min(keys, key=repr)

    def shown(row: PlainRow | None) -> str:
        if row is None:
            return "no such row"
        values = ", ".join(f"{column}={value!r:.200}" for column, value in zip(table.schema.names, row, strict=True))
        return f"{table.name}({values})"

    entry = first.versions[slot].entry
    others_entry = second.versions[slot].entry
    commands = repr(entry) if first.digests.has_adapter else ", ".join(repr(command) for _, _, command in commands_of(entry))
    lines = [
        f"the replicas {first.address} and {second.address} have different rows in {', '.join(tables)} after log entry {slot}",
        f"  {first.address} has {shown(first_rows.get(key))}",
        f"  {second.address} has {shown(second_rows.get(key))}",
        f"  the entry is {commands:.300}",
    ]
    if entry != others_entry:
        lines.append(f"  but at {second.address} it is {others_entry!r:.300}")
        return ReplicasDiffer("\n".join(lines), hint="the log has decided different commands; test it with bloompy_paxos.testing.check_log")
    return ReplicasDiffer("\n".join(lines), hint=_HINT)
