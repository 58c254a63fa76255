"""Re-encodes the keys of tables that were written in format 4 or earlier.

In those formats, some equal keys had two encodings, for example 1.5 and Decimal("1.5").
So a table may have two rows for one key, or still have a row that was deleted under the other encoding.

If the log shows which change came last, that change wins. Otherwise the last row in the order of the old keys wins,
because the earlier version of bloompy would have loaded that row when it started.
"""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.stores.change_codec import Stored
from bloompy.runtime.stores.migration.equal_keys import accept_twins
from bloompy.runtime.stores.stored_row_decoding import checked_row
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Schema
from bloompy.schema.annotations import members
from bloompy.schema.sendable_types import SCALARS


def rekeyed(path: str, codec: RowCodec, stored: Stored, recovered: Mapping[bytes, bytes | None]) -> dict[bytes, bytes | None]:
    """Return the changes that convert a table to the current key encoding.

    The result maps each key to its new row, or to None for a deletion.

    Args:
        path: the path of the store, for messages.
        codec: the codec of the rows as they are stored.
        stored: the rows of the table, in the order of the old keys.
        recovered: the changes that were replayed from the log, by old key, oldest first.

    Raises:
        StoreError: if a row does not fit the table, or a change of a class has made two keys equal.
    """
    if all(SCALARS.issuperset(members(column.type)) for column in codec.schema.columns if column.key):
        return {}  # the encoding of scalar keys has never changed
    # Each change is (position in the log, old key, row). Rows that are not in the log are older, and get position 0.
    positions = {key: position for position, key in enumerate(recovered, 1)}
    changes: list[tuple[int, bytes, bytes | None]] = [(positions.get(key, 0), key, row) for key, row, _ in stored]
    changes += [(positions[key], key, None) for key, row in recovered.items() if row is None]
    latest: dict[bytes, bytes | None] = {}  # by new key
    # The sort is stable, so the rows at position 0 stay in the order of their old keys.
    for _, key, row in sorted(changes, key=lambda change: change[0]):
        new_key = _new_key_of_deletion(codec, key) if row is None else _new_key_of_row(path, codec, row)
        if row is not None and (older := latest.get(new_key)) is not None:
            accept_twins(path, codec, older, row, may_have_twins=True)
        latest[new_key] = row
    old_rows = {key: row for key, row, _ in stored}
    new_rows = {key: row for key, row in latest.items() if row is not None}
    deletions = {key: None for key in old_rows if key not in new_rows}
    writes = {key: row for key, row in new_rows.items() if old_rows.get(key) != row}
    return {**deletions, **writes}


def _new_key_of_row(path: str, codec: RowCodec, row: bytes) -> bytes:
    """Return the key of a stored row in the current encoding."""
    return key_bytes(codec.name, codec.schema, codec.schema.key_of(checked_row(path, codec, row)))


def _new_key_of_deletion(codec: RowCodec, key: bytes) -> bytes:
    """Convert the old key of a deleted row to the current encoding.

    Return the key unchanged if its values cannot be decoded from it, as with instances of classes.
    """
    schema = codec.schema
    key_schema = Schema(tuple(column for column in schema.columns if column.key), schema.row)
    # Decode the key as a row of a table that has only the key columns. The byte 0x91 makes it an array of one row.
    rows = RowCodec(codec.name, key_schema).decode(b"\x91" + key, lambda fault: None)
    return key_bytes(codec.name, key_schema, key_schema.key_of(rows[0])) if rows else key
