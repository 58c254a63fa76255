"""The state of a replica in its store. A replica writes a checkpoint only when its log wants to drop entries.

The store has the rows of all tables as bytes, in one table of its own. So it never depends on the version that opens it.

A checkpoint writes only the keys that have changed, in slices, between which the replica goes on. The last slice has the `Progress`.
After a crash in between, the store has some rows that are newer than its `Progress`. That does no harm: the log still has the later
entries, each of them sets or deletes whole rows, and a restart applies them all before any rule sees a row.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import islice, repeat
from typing import Any

import msgspec

from bloompy.base.row_sizes import count_until
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError
from bloompy.schema import Key, PlainRow, parse_schema
from bloompy_paxos.replication.state.catalog import Catalog
from bloompy_paxos.replication.state.entries import Forgetting, Session, Term, TickState
from bloompy_paxos.replication.state.table_codecs import TableCodec

CHECKPOINT = "bloompy.replica"
"""The table of the store whose one row is the encoded `Progress`."""
ROWS = "bloompy.rows"
"""The table of the store with all rows. A key is the number of a table, followed by the canonical bytes of the row's own key."""
STATE_TABLES = {
    CHECKPOINT: parse_schema("-> progress: bytes", {"bytes": bytes}.__getitem__),
    ROWS: parse_schema("key: bytes -> row: bytes", {"bytes": bytes}.__getitem__),
}
FORMAT = 2
"""Format 1 belongs to a log of input."""

SLICE_ROWS = 2_000
"""A slice of a checkpoint has at most this many rows. That takes some milliseconds."""
SLICE_BYTES = 2_000_000
"""A slice also ends when its rows have about this size, because writing it makes several copies of them."""

_NUMBER_BYTES = 4


class Progress(msgspec.Struct):
    """The committed state of a partition, apart from its rows.

    Attributes:
        slot: the last slot of the log that had a command.
        origin: identifies the rows with which a command has started the group, or is "".
        term: the latest term that has begun.
        number, last_term: the number of the last entry that has taken effect, and its term.
        pieces: the first pieces of the next entry.
        version: the `ProgramVersion.summary` of the last leader that ran ticks, or () if the group is new or sealed.
        seals: how often the group has been sealed.
        seed: the seed for `self.rand`.
        sessions: the last input of each member that has taken effect.
    """

    format: int = FORMAT
    slot: int = 0
    origin: str = ""
    term: Term = Term()
    number: int = 0
    last_term: Term = Term()
    pieces: list[bytes] = []
    catalog: Catalog = Catalog()
    version: tuple[int, ...] = msgspec.field(default=(), name="leader_version")
    seals: int = 0
    seed: float = 0.0
    # This field and `version` had other types in format 1. Under new names, they let an earlier release read as far as `format`.
    sessions: dict[str, Session] = msgspec.field(default_factory=dict, name="inputs")
    forgetting: Forgetting = Forgetting()
    ticks: TickState = msgspec.field(default_factory=TickState)

    @property
    def is_sealed(self) -> bool:
        """Whether the group takes no input."""
        return self.seals > 0 and not self.version

    def encoded(self) -> bytes:
        """Return the bytes that `progress_from` reads."""
        return msgspec.msgpack.encode(self)


class _Header(msgspec.Struct):
    format: int


def decoded_state(data: bytes, kind: Any) -> Any:
    """Decode a part of a replica's state. Raise StoreError if it does not have this type."""
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except msgspec.MsgspecError as error:
        raise StoreError(f"the state of the replica cannot be read: {error}", hint="replace the replica by a new one") from None


def format_of(data: bytes) -> int:
    """Return the format of an encoded `Progress`. Raise StoreError if a later release has written it."""
    header: _Header = decoded_state(data, _Header)
    if header.format > FORMAT:
        raise StoreError("a later version of bloompy has written the state of this replica", hint="use that version, or a later one")
    return header.format


def stored_format(rows: Mapping[str, list[PlainRow]]) -> int:
    """Return the format of the checkpoint among the rows of a store, or 0 if there is none."""
    return format_of(rows[CHECKPOINT][0][0]) if rows.get(CHECKPOINT) else 0


def progress_from(data: bytes) -> Progress:
    """Decode a `Progress` of the current format."""
    progress: Progress = decoded_state(data, Progress)
    return progress


def stored_tables(rows: Iterable[PlainRow]) -> dict[int, dict[bytes, bytes]]:
    """Sort the rows of `ROWS` by the numbers of their tables."""
    tables: dict[bytes, dict[bytes, bytes]] = {}
    for key, row in rows:
        tables.setdefault(key[:_NUMBER_BYTES], {})[key[_NUMBER_BYTES:]] = row
    return {int.from_bytes(number): table for number, table in tables.items()}


def store_key(table: int, key: bytes) -> bytes:
    """Return the key in `ROWS` for a canonical key of a table."""
    return table.to_bytes(_NUMBER_BYTES) + key


class CheckpointWriter:
    """Collects the changes that the store lacks. For a checkpoint, call `begin`, and then `next_slice` until one has the `Progress`."""

    def __init__(self) -> None:
        # When a table gets another codec, the old one gets no more changes. So the order of the codecs is also that of the changes.
        self._unstored: dict[TableCodec, dict[Key, Any]] = {}
        self._closed: list[tuple[TableCodec, Iterable[tuple[Key, Any]]]] = []  # changes that precede those in `_unstored`
        self._writing: deque[tuple[TableCodec, Iterable[tuple[Key, Any]]]] = deque()
        self._first_changes: dict[bytes, bytes | None] = {}  # the changes of `ROWS` that the next slice begins with
        self._replaced: dict[str, list[Key]] = {}
        self._progress: bytes | None = None

    @property
    def is_writing(self) -> bool:
        """Whether a checkpoint has slices left."""
        return self._progress is not None

    def note(self, table: TableCodec, moved: Mapping[Key, Any]) -> None:
        """Remember the new row of some keys, or None for a deletion."""
        self._unstored.setdefault(table, {}).update(moved)

    def close_notes(self) -> None:
        """Keep later changes apart from those so far. One large dictionary would stop the replica whenever it grows."""
        self._closed += [(table, iter(moved.items())) for table, moved in self._unstored.items()]
        self._unstored = {}

    def note_replacement(self, old_keys: Mapping[TableCodec, Iterable[Key]], new: CheckpointWriter) -> None:
        """Remember that the rows which `new` has noted replace all others. The slices read `old_keys`, which must not change."""
        self.close_notes()
        new.close_notes()
        self._closed += [(table, zip(keys, repeat(None))) for table, keys in old_keys.items()]
        self._closed += new._closed

    def note_stray(self, keys: Iterable[bytes]) -> None:
        """Remember keys of `ROWS` that belong to no table. An interrupted checkpoint has left them, and the next one deletes them first."""
        self._first_changes |= dict.fromkeys(keys)

    def note_moved_keys(self, table: TableCodec, outdated: Iterable[bytes], rows: Mapping[Key, Any]) -> None:
        """Remember that the stored rows of a table need other keys. One slice moves all of them, so that no crash loses one."""
        self.note_stray(store_key(table.number, key) for key in outdated)
        self._first_changes |= {store_key(table.number, key): row for key, row in table.stored_form(list(rows.items()))}

    def note_replaced(self, keys_by_table: Mapping[str, list[Key]]) -> None:
        """Remember the keys of a checkpoint of format 1. They are deleted together with its `Progress`."""
        self._replaced = dict(keys_by_table)

    def begin(self, progress: Progress) -> None:
        """Begin a checkpoint of the current state. Later changes wait for the next one."""
        self._progress = progress.encoded()
        self.close_notes()
        self._writing += self._closed
        self._closed = []

    def next_slice(self) -> DurableChanges:
        """Return the next part of the checkpoint. The store must get all slices, in their order."""
        moved, self._first_changes = self._first_changes, {}
        room = SLICE_ROWS
        room_bytes = SLICE_BYTES
        count = 1  # The size of some rows tells how many can be encoded next.
        while self._writing and room and room_bytes > 0:
            table, remaining = self._writing[0]
            items = list(islice(remaining, count))
            if len(items) < count:
                self._writing.popleft()
            if (fitting := count_until([row for _, row in items], room_bytes)) < len(items):
                self._writing.appendleft((table, iter(items[fitting:])))
                del items[fitting:]
            prefix = store_key(table.number, b"")
            encoded = [(prefix + key, row) for key, row in table.stored_form(items)]
            moved.update(encoded)
            size_bytes = sum([len(row) for _, row in encoded if row is not None])
            room -= len(items)
            room_bytes -= size_bytes
            count = 1 if len(items) < count else min(10 * count, room, 1 + count * room_bytes // (size_bytes or 1))
        deleted: dict[str, list[Key]] = {ROWS: [key for key, row in moved.items() if row is None]}
        upserted: dict[str, list[PlainRow]] = {ROWS: [item for item in moved.items() if item[1] is not None]}
        if not self._writing:
            upserted[CHECKPOINT] = [(self._progress,)]
            deleted |= self._replaced
            self._replaced = {}
            self._progress = None
        return DurableChanges(_without_empty(deleted), _without_empty(upserted))


def _without_empty(lists: Mapping[str, list[Any]]) -> dict[str, list[Any]]:
    return {name: items for name, items in lists.items() if items}
