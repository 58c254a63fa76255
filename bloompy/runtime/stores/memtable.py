"""The memtable holds the changes that are in a store's log but not yet in its main file.

It keeps only the latest change of each key, in two generations. Each generation matches a run of consecutive log records.
New changes go to the younger generation, while checkpoints copy the older one to the main file.

A checkpoint skips a change if a younger change has the same key. It also skips a row that was inserted and deleted within one generation.
A crash loses the memtable, which does no harm: recovery reads the same changes from the log.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from operator import itemgetter

from attrs import define, field

from bloompy.engine.rows.tick_types import DurableChanges, PlainRow
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.schema import Key, Schema

_FILTER_SLOTS = 2**20
"""The size of `Memtable._key_filter`, a hash filter with one byte per slot."""

type _Changes = dict[str, dict[Key, PlainRow | None]]
"""The latest change by table and key: the new row, or None if the row was deleted."""


@define
class Memtable:
    """The committed changes that wait for a checkpoint.

    `add` fills the younger generation, `turn` makes it the older one, and `take` empties the older one.

    Attributes:
        schemas: the schema of each table, by name.
    """

    schemas: Mapping[str, Schema]
    _younger: _Changes = field(init=False)
    _older: _Changes = field(init=False)
    _take_all: bool = field(init=False, default=False)  # the argument of the last `turn`
    # A filter of the keys in the main file, indexed by hash. A 0 means that the key is certainly not there, so it need not be deleted.
    # Until `know` is called, all keys share a single slot, which is 1.
    _key_filter: bytearray = field(init=False, factory=lambda: bytearray(b"\1"))

    def __attrs_post_init__(self) -> None:
        self._younger = {name: {} for name in self.schemas}
        self._older = {}

    def add(self, changes: Iterable[DurableChanges]) -> int:
        """Add the changes of some ticks, oldest first, to the younger generation. Return how many rows they wrote or deleted."""
        count = 0
        younger = self._younger
        for change in changes:
            for name, deleted_keys in change.deleted.items():
                younger[name].update(dict.fromkeys(deleted_keys))
                count += len(deleted_keys)
            for name, rows in change.upserted.items():
                latest = younger[name]
                key_of = self.schemas[name].key_of
                for row in rows:
                    latest[key_of(row)] = row
                count += len(rows)
        return count

    def turn(self, whole: bool = False) -> None:
        """Merge the younger generation into the older one, and start an empty younger generation.

        Deletions of keys that never reached the main file are dropped.

        Args:
            whole: make `take` yield every change, even if its key has changed again since.
                Otherwise a key that changes all the time would always be skipped, and its old value would never be erased from the main
                file.
        """
        may_be_stored = self._key_filter
        slots = len(may_be_stored)
        self._take_all = whole
        latest = {name: self._older[name] | changes if name in self._older else changes for name, changes in self._younger.items()}
        self._older = {
            name: _in_key_order({key: row for key, row in changes.items() if row is not None or may_be_stored[hash(key) % slots]})
            for name, changes in latest.items()
        }
        self._younger = {name: {} for name in self.schemas}

    @property
    def has_older(self) -> bool:
        """Whether the older generation may still have changes for `take` to yield."""
        return bool(self._older)

    def take(self) -> Iterator[tuple[str, Key, PlainRow | None]]:
        """Remove the changes of the older generation one by one, and yield each as (table, key, row). The row is None for a deletion.

        The caller may stop early, and continue with another call.
        """
        while self._older:
            name, changes = next(iter(self._older.items()))
            younger = self._younger[name]
            while changes:
                key, row = changes.popitem()
                # Skipping a key that has changed again is safe even if the node crashes: the log keeps the younger change, and recovery
                # replays it.
                if self._take_all or key not in younger:
                    self._key_filter[hash(key) % len(self._key_filter)] = 1
                    yield name, key, row
            del self._older[name]

    def know(self, rows: Mapping[str, Iterable[PlainRow]]) -> None:
        """Rebuild the filter of stored keys from all rows of the main file, by table. Until then, any key counts as possibly stored."""
        self._key_filter = bytearray(_FILTER_SLOTS)
        for name, table_rows in rows.items():
            for key in map(self.schemas[name].key_of, table_rows):
                self._key_filter[hash(key) % _FILTER_SLOTS] = 1

    def over(self, name: str, rows: list[PlainRow]) -> list[PlainRow]:
        """Apply the waiting changes of table `name` to its `rows` from the main file. Return the result, ordered by encoded key."""
        latest = {**self._older.get(name, {}), **self._younger[name]}
        if not latest:
            return rows
        schema = self.schemas[name]
        rows_by_key = {**{schema.key_of(row): row for row in rows}, **latest}
        return sorted([row for row in rows_by_key.values() if row is not None], key=partial(_encoded_key, name, schema))


def _in_key_order(changes: dict[Key, PlainRow | None]) -> dict[Key, PlainRow | None]:
    """Sort changes, if their keys have an order. Otherwise a batch is scattered over a large main file, and writes a page for each row.

    The file orders its rows by their encoded keys. Python's order is close enough to that, and ten times as fast.
    """
    try:
        return dict(sorted(changes.items(), key=itemgetter(0)))
    except Exception:  # A key may hold values of different types, or of a user's class, whose comparison may raise anything.
        return changes


def _encoded_key(name: str, schema: Schema, row: PlainRow) -> bytes:
    """Return the encoded key of a row. The main file orders its rows by these bytes."""
    return key_bytes(name, schema, schema.key_of(row))
