"""Defines `Backup`, the state of a replicated program at one slot of its log. A backup also describes which writes its state may lack."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from attrs import frozen

from bloompy.base.human_readable_text import counted
from bloompy.errors import WireError
from bloompy.runtime.transports.value_codec import encoded
from bloompy.schema import PlainRow, Schema
from bloompy_paxos.common.value_boxes import Boxes

type Tables = Mapping[str, Sequence[PlainRow]]
"""The rows of several tables, by the full name of the table."""

_NAMENODE_IDENTITY_TABLES = ("address", "epoch", "partition_roster", "confirmed_division")
"""Tables that describe NameNode processes rather than the file system. A backup leaves them out."""


@frozen
class BackupOrigin:
    """Where the state in a backup comes from, and how recent the state is.

    Attributes:
        system: "key-value store", "file system" or "partitioned file system".
        source: the address of the server that sent the state, or the path of that server's store.
        members: the members of the source's group. It is empty for a NameNode that is not replicated.
        slot: the last log entry that the state contains. It is 0 if that is unknown, or if there is no replicated log.
        index: how many commands the state contains.
        complete_s: the state has every write that was acknowledged before this time, in seconds since 1970. 0 if unknown.
        changed_s: the time of the last known change to the state. 0 if unknown.
        undecided: how many entries at the end of the state were not known to be decided. The source had only voted for them.
        undecided_commands: how many commands those undecided entries have.
        dropped: how many entries the source had after a gap in its log. The state does not contain these entries.
    """

    system: str
    source: str
    members: tuple[str, ...]
    slot: int
    index: int
    complete_s: float = 0.0
    changed_s: float = 0.0
    undecided: int = 0
    undecided_commands: int = 0
    dropped: int = 0

    def losses(self) -> Iterator[str]:
        """Yield sentences that tell an operator which writes the state may lack."""
        last = f"log entry {self.slot}" if self.slot else "the last change"
        if self.changed_s:
            yield f"It ends with {last}, of {_time_text(self.changed_s)}."
        elif self.slot:
            yield f"It ends with {last}."
        if self.complete_s:
            yield f"It has every write that was acknowledged before {_time_text(self.complete_s)}. It may lack any later one."
        elif self.members:
            yield f"It lacks all writes that the group decided later, without {self.source}."
        else:
            yield f"It lacks all writes that are not in {self.source}."
        if self.undecided:
            entries = counted(self.undecided, "entry", "entries")
            yield f"It keeps {entries} that this member had voted for, but did not know to be decided. Clients may have had no answer."
        if self.dropped:
            yield f"It leaves out {counted(self.dropped, 'later entry', 'later entries')}, because this member lacks entry {self.slot + 1}."


@frozen
class Backup:
    """The state of a replicated program at one point of its log.

    Attributes:
        origin: where the state comes from.
        tables: all rows of the state.
        partitions: the backup of each partition, if a file system has several. `tables` is then empty.
    """

    origin: BackupOrigin
    tables: Tables
    partitions: tuple[Backup, ...] = ()

    def digest(self) -> bytes:
        """Return a checksum of the state. A member's store and a backup file made from that store have the same checksum."""
        digest = hashlib.sha256(encoded((self.origin.system, self.origin.slot, self.origin.index, self.origin.undecided_commands)))
        for name, rows in sorted(self.tables.items()):
            if rows:
                digest.update(encoded((name, len(rows))))
                for data in sorted(map(_encoded_row, rows)):
                    digest.update(data)
        for partition in self.partitions:
            digest.update(partition.digest())
        return digest.digest()


def _encoded_row(row: PlainRow) -> bytes:
    try:
        return encoded(row)
    except WireError:  # The row has instances of classes.
        return encoded(Boxes((), is_committed=True).box(row))


def state_in(tables: Tables) -> dict[str, Sequence[PlainRow]]:
    """Given a server's durable tables, return the ones that belong in a backup."""
    return {name: rows for name, rows in tables.items() if is_state(name)}


def is_state(table: str) -> bool:
    """Return whether a durable table belongs in a backup. A new group does not inherit the votes, entries or members of the log."""
    return not table.startswith("log.") and table not in _NAMENODE_IDENTITY_TABLES


def unknown_tables(filled: Mapping[str, object], schemas: Mapping[str, Schema]) -> str:
    """Return the names of the tables that have rows but are missing from `schemas`, joined by commas. Return "" if there are none."""
    return ", ".join(sorted(name for name, rows in filled.items() if rows and name not in schemas))


def last_change_s(tables: Tables) -> float:
    """Return the time of the last client write that the table `session` records, or 0 if the table is empty."""
    return max((float(seen) for _, _, seen in tables.get("session", ()) if seen > 0), default=0.0)


def _time_text(time_s: float) -> str:
    try:
        return f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M:%S} UTC"
    except OverflowError, OSError, ValueError:  # the leader's clock was absurd
        return f"{time_s:g} s after 1970"
