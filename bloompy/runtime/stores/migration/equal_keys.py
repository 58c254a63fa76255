"""Decides what happens when two stored rows turn out to have the same key.

Usually a class has lost a field that told them apart. The program has then shown both rows, so we refuse to lose one. But releases before
0.3.0 could also store *twins*, which are two versions of one row under different key bytes. Those releases loaded only the later one, and
no program can read both, so the earlier one is dropped.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.msgpack import decode

from bloompy.errors import StoreError
from bloompy.errors.private_values import summarized
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.stores.migration.schema_changes import MIGRATION_HINT, SchemaMigration
from bloompy.runtime.stores.stored_row_decoding import checked_row, for_log
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow
from bloompy.values.records import record_class

_LOG = logging.getLogger("bloompy.store")


def accept_twins(path: str, codec: RowCodec, earlier: bytes, later: bytes, *, may_have_twins: bool) -> None:
    """Log that the earlier of two encoded rows with equal keys is dropped, or raise StoreError if they are not twins.

    Args:
        may_have_twins: whether a release before 0.3.0 wrote the rows.
    """
    row = checked_row(path, codec, earlier)
    missing_fields = {*_unread_key_fields(path, codec, earlier), *_unread_key_fields(path, codec, later)}
    if may_have_twins and not (missing_fields and _written_key(codec, earlier) != _written_key(codec, later)):
        text = "%s: %r had two versions of one row, and has dropped the one that the earlier release didn't load either: %s"
        _LOG.warning(text, path, codec.name, for_log(codec.schema, repr(row)))
        return
    hint = MIGRATION_HINT
    if missing_fields:
        hint = f"add {', '.join(map(repr, sorted(missing_fields)))} to the class of the key, with a default, or {hint}"
    problem = f"{path}: a class has changed, so that two rows of {codec.name!r} have"
    raise summarized(StoreError(f"{problem} the key {codec.schema.key_of(row)!r:.200}", hint=hint), f"{problem} the same key")


def migrated_rows(
    migration: SchemaMigration, stored: Sequence[bytes], old_rows: Sequence[PlainRow], *, may_have_twins: bool = False
) -> dict[bytes, bytes]:
    """Convert the rows of a table, which are given both encoded and decoded. Return the new encoded rows by their new keys.

    Raises:
        StoreError: if a row does not fit the new schema, or a change of a class has made two keys equal.
    """
    name = migration.name
    old_codec = RowCodec(name, migration.old)
    new_codec = RowCodec(name, migration.new, is_committed=True)
    old_by_key: dict[bytes, bytes] = {}
    new_by_key = {}
    for data, row in zip(stored, map(migration.row, old_rows), strict=True):
        key = key_bytes(name, migration.new, migration.new.key_of(row))
        if key in old_by_key:
            accept_twins(migration.store_name, old_codec, old_by_key[key], data, may_have_twins=may_have_twins)
        old_by_key[key] = data
        new_by_key[key] = new_codec.encode((row,))
    return new_by_key


def _unread_key_fields(path: str, codec: RowCodec, data: bytes) -> set[str]:
    """Return the fields in the key of an encoded row that its classes don't have any more."""
    key = codec.schema.key_of(checked_row(path, codec, data))
    return {*_field_names(_written_key(codec, data))} - {*_field_names(key)}


def _written_key(codec: RowCodec, data: bytes) -> list[Any]:
    [written] = decode(data)
    return [written[position] for position in codec.schema.key_indexes]


def _field_names(value: Any) -> Iterator[str]:
    """Yield the names of all fields in a value, or in its written form."""
    if (record := record_class(type(value))) is not None:
        value = {name: getattr(value, name) for name in record.names}
    if isinstance(value, Mapping):
        yield from map(str, value)
        value = list(value.values())
    if isinstance(value, list | tuple | frozenset):
        for item in value:
            yield from _field_names(item)
