"""Converts the changes of one table between three forms: a `Change` in the log, rows in memory, and bytes in the store.

A table whose layout this replica declares is an `OwnTable`. Any other is a `ForeignTable`, which keeps the rows as the leader has encoded
them. So a replica stores and passes on the group's rows unchanged, whatever its own version makes of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from struct import Struct
from typing import Any

import msgspec

from bloompy.errors import StoreError, WireError
from bloompy.runtime.stores import storable_rows
from bloompy.runtime.stores.canonical_key_bytes import key_bytes, new_key_bytes, row_bytes
from bloompy.runtime.stores.migration.field_changes import ambiguity_check
from bloompy.runtime.stores.migration.schema_changes import MIGRATION_HINT, SchemaMigration
from bloompy.runtime.transports.value_codec import unpack
from bloompy.schema import Key, PlainRow, Schema
from bloompy_paxos.replication.state.catalog import Catalog, CatalogTable, DeclaredTables, with_undeclared_tables
from bloompy_paxos.replication.state.entries import Change
from bloompy_paxos.replication.state.row_codecs import KeyCodec, StrictCodec, plain_rows, split_values

type Moves = dict[str, dict[Key, PlainRow | None]]
"""The new row of each changed key, or None for a deletion, by the name under which this replica declares the table."""

_split_rows = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode
_ARRAY = Struct(">BI")
"""The header of a MessagePack array: the byte 0xDD, and the length."""
_NANS = (b"\xcb\x7f\xf8", b"\xcb\xff\xf8", b"NaN")
"""Encoded rows have one of these if they have a NaN, as a float or as a Decimal."""


def array_header(length: int) -> bytes:
    """Return the bytes that precede the encoded items of a list."""
    return _ARRAY.pack(0xDD, length)


def change_of_stored(table: int, rows: Mapping[bytes, bytes]) -> Change:
    """Return the change that writes these encoded rows, which are given by their canonical keys."""
    return Change(table, b"", b"".join([array_header(len(rows)), *rows.values()]), tuple(rows))


class OwnTable:
    """A table of the catalog that this replica declares with the same layout, under this name and schema."""

    def __init__(self, table: CatalogTable, name: str, schema: Schema) -> None:
        self.number = table.number
        self.name = name
        self.key_of = schema.key_of
        self._schema = schema
        self._rows = StrictCodec(name, schema)
        self._needs_store_keys = table.layout.key is None

    @cached_property
    def _keys(self) -> KeyCodec:
        """The codec for deleted keys. It needs a schema of its own, and many tables never lose a row."""
        return KeyCodec(self.name, self._schema)

    def encode(self, deleted: Sequence[Key], rows: Sequence[PlainRow], *, is_committed: bool = False) -> Change:
        """Encode changes. Raise WireError if a value cannot be stored. The fields of rows that are committed already are not checked."""
        codec = self._rows.typed.for_committed_rows if is_committed else self._rows.typed
        data = codec.encode(rows) if rows else b""
        if len(data) > storable_rows.ALWAYS_FITS_BYTES and not is_committed:
            storable_rows.check_row_sizes(codec, rows, is_wrapped=True)
        if data and not is_committed and (self._schema.has_class_columns or self._schema.lattices):
            # Decoding runs code of the user. If a row that nobody can decode were committed, it would stop every replica.
            self._rows.decode_typed(data)
        if self._schema.nan_keys and not is_committed and any(map(data.__contains__, _NANS)):
            for row in rows:
                new_key_bytes(self.name, self._schema, row)  # It raises if the NaN is in the key.
        store_keys = tuple(self._store_keys([*deleted, *map(self.key_of, rows)])) if self._needs_store_keys else ()
        return Change(self.number, self._keys.encode_keys(deleted) if deleted else b"", data, store_keys)

    def encode_moved(self, moved: Mapping[Key, PlainRow | None]) -> Change:
        """Encode changes that are given by key."""
        return self.encode([key for key, row in moved.items() if row is None], [row for row in moved.values() if row is not None])

    def decode(self, change: Change) -> dict[Key, PlainRow | None]:
        """Return the new row of each key of a change. Raise WireError if a row does not fit."""
        moved: dict[Key, PlainRow | None] = dict.fromkeys(self._keys.decode_keys(change.deleted)) if change.deleted else {}
        if change.rows:
            rows = self._rows.decode_typed(change.rows)
            moved.update(zip(map(self.key_of, rows), rows, strict=True))
        return moved

    def keys_in(self, change: Change) -> list[Key]:
        """Return the keys of a change in the order of its `store_keys`: the deleted ones, and then those of its rows."""
        deleted = self._keys.decode_keys(change.deleted) if change.deleted else []
        rows = self._rows.decode_typed(change.rows) if change.rows else []
        return [*deleted, *map(self.key_of, rows)]

    def stored_form(self, moved: Sequence[tuple[Key, Any]]) -> Iterable[tuple[bytes, bytes | None]]:
        """Encode pairs of a key and its row or None for the store."""
        encoded = map(bytes, _split_rows(self._rows.typed.for_committed_rows.encode([row for _, row in moved if row is not None])))
        return zip(self._store_keys([key for key, _ in moved]), [None if row is None else next(encoded) for _, row in moved], strict=True)

    def outdated_keys(self, stored_keys: Iterable[bytes], keys: Iterable[Key]) -> set[bytes]:
        """Return the stored keys that belong to none of these keys. The bytes of a key with classes depend on their annotations."""
        return set(stored_keys).difference(self._store_keys(keys)) if self._needs_store_keys else set()

    def _store_keys(self, keys: Iterable[Key]) -> list[bytes]:
        return [key_bytes(self.name, self._schema, key) for key in keys]


class ForeignTable:
    """A table of the catalog that this replica does not declare, or declares with other columns.

    Args:
        table: the table of the catalog.
        conversion: converts its rows to those of a declared table, or is None.
        may_merge_keys: whether two of its keys may be equal in the declared table.

    Attributes:
        name: the name of that declared table, or "".
        rows: the encoded rows, by their canonical keys.
    """

    def __init__(self, table: CatalogTable, conversion: SchemaMigration | None, may_merge_keys: bool = False) -> None:
        self.number = table.number
        self.name = "" if conversion is None else conversion.name
        self.rows: dict[bytes, bytes] = {}
        self._key = table.layout.key
        self._conversion = conversion
        self._old = None if conversion is None else OwnTable(table, conversion.name, conversion.old)
        self._may_merge_keys = may_merge_keys
        # A class that only this version declares may be the base to which a field has been widened.
        writers_classes = {text.partition("[")[0] for text in table.layout.classes}
        self._ambiguity_in = None if conversion is None else ambiguity_check(conversion.old, writers_classes)
        self._canonical_keys: dict[Key, bytes] = {}  # if keys may merge: the key in `rows` for each key that this version has read

    def keep(self, change: Change) -> dict[bytes, bytes | None]:
        """Apply a change to `rows`, and return the new row of each of its keys. Raise WireError if this version would lose a row."""
        rows = list(map(bytes, _split_rows(change.rows))) if change.rows else []
        keys = change.store_keys or self._plain_keys(change)
        moved = dict(zip(keys, [*[None] * (len(keys) - len(rows)), *rows], strict=True))
        if self._may_merge_keys:
            self._check_keys_differ(change, moved)
        move_rows(self.rows, moved)
        return moved

    def _check_keys_differ(self, change: Change, moved: Mapping[bytes, bytes | None]) -> None:
        """Raise WireError if a key of a change equals another key of the table. A leader of this version would keep only one row."""
        assert self._old is not None
        for canonical, key in zip(change.store_keys, self._old.keys_in(change), strict=True):
            # The deletions come first, so one change may replace a row by another whose key is equal here.
            if self._canonical_keys.setdefault(key, canonical) != canonical:
                raise WireError(f"a class has changed, so that two rows have the key {key!r:.200}")
            if moved[canonical] is None:
                del self._canonical_keys[key]

    def _plain_keys(self, change: Change) -> list[bytes]:
        keys = plain_rows(change.deleted) if change.deleted else []
        for values in split_values(change.rows) if change.rows else ():
            keys.append(tuple([unpack(msgspec.msgpack.decode(values[index])) for index in self._key or ()]))
        return list(map(row_bytes, keys))

    def decode(self, change: Change) -> dict[Key, PlainRow | None]:
        """Return a change as one of the declared table. Raise WireError or StoreError if a row does not fit."""
        conversion = self._conversion
        if conversion is None or self._old is None:
            return {}
        if self._ambiguity_in is not None and change.rows and (problem := self._ambiguity_in(change.rows)):
            raise StoreError(f"{conversion.store_name}: a row of {self.name!r} {problem}", hint=MIGRATION_HINT)
        moved: dict[Key, PlainRow | None] = {}
        for old_key, old_row in self._old.decode(change).items():
            if old_row is None:
                moved[conversion.key(old_key)] = None
            else:
                row = conversion.row(old_row)
                moved[conversion.new.key_of(row)] = row
        return moved

    def stored_form(self, moved: Sequence[tuple[Key, Any]]) -> Iterable[tuple[bytes, bytes | None]]:
        """Return pairs of a key and its row or None for the store. They are encoded already."""
        return moved


type TableCodec = OwnTable | ForeignTable


def first_tables(
    declared: DeclaredTables, undeclared: Mapping[str, Schema] = {}, partition_columns: Mapping[str, str] = {}
) -> tuple[Catalog, dict[str, OwnTable]]:
    """Return the catalog of a group that begins with this version, and the codec of each table.

    The group also keeps the tables in `undeclared`, of which those in `partition_columns` are partitioned.
    """
    catalog = with_undeclared_tables(declared.catalog_after(Catalog(), set()), undeclared, partition_columns)
    schemas = {**declared.schemas, **undeclared}
    return catalog, {name: OwnTable(table, name, schemas[name]) for name, table in catalog.tables.items()}


def move_rows(rows: dict[Any, Any], moved: Mapping[Any, Any]) -> None:
    """Give each key of `moved` its new row, or delete its row if that is None."""
    rows.update(moved)
    for key in [key for key, row in moved.items() if row is None]:
        del rows[key]
