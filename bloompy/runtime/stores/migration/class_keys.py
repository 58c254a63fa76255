"""Gives the rows of a table their current key bytes, if its key has classes.

These bytes depend on the classes, and a store does not notice when a class gains a field or an annotation changes. Releases before 0.3.0
also left out the names of subclasses. A row under outdated bytes would survive its deletion. So every start compares all such keys.
"""

from __future__ import annotations

from msgspec.msgpack import decode

from bloompy.runtime.stores.canonical_key_bytes import key_bytes, scalar_fields_in
from bloompy.runtime.stores.change_codec import Stored
from bloompy.runtime.stores.migration.equal_keys import accept_twins
from bloompy.runtime.stores.stored_row_decoding import checked_rows
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow, Schema
from bloompy.values.records import record_class


def key_repairs(path: str, name: str, schema: Schema, stored: Stored, *, may_have_twins: bool = False) -> dict[bytes, bytes | None]:
    """Return the changes that move rows from outdated keys to current ones: the encoded row for each key, or None for a deletion.

    Args:
        may_have_twins: as in `accept_twins`. The last twin in the order of the stored keys is the one that those releases loaded.

    Raises:
        StoreError: if a row does not fit the table, or a change of a class has made two keys equal.
    """
    codec = RowCodec(name, schema, is_committed=True)
    changes: dict[bytes, bytes | None] = {}
    moved: dict[bytes, bytes] = {}
    data_by_key: dict[bytes, bytes] = {}
    for (stored_key, data, _), row in zip(stored, checked_rows(path, codec, stored), strict=True):
        key = key_bytes(name, schema, schema.key_of(row))
        new_data = data
        if key != stored_key:
            changes[stored_key] = None
            if (whole_row := _with_private_fields(schema, row, data, stored_key)) != row:
                key = key_bytes(name, schema, schema.key_of(whole_row))
                new_data = codec.encode((whole_row,))
        if key in data_by_key:
            accept_twins(path, codec, data_by_key[key], data, may_have_twins=may_have_twins)
        if stored_key in changes or key in data_by_key:
            moved[key] = new_data
        data_by_key[key] = data
    return changes | moved


def _with_private_fields(schema: Schema, row: PlainRow, data: bytes, stored_key: bytes) -> PlainRow:
    """Fill in the private fields of attrs classes. Releases before 0.3.0 left them out of a row, but its key has them."""
    values = list(row)
    [written] = decode(data)
    for position, form in zip(schema.key_indexes, decode(stored_key), strict=False):
        record = record_class(type(row[position]))
        if record is not None and record.is_attrs and type(written[position]) is dict:  # The tagged form has all fields.
            fields = {name: getattr(row[position], name) for name in record.names}
            differing = {name: value for name, value in scalar_fields_in(form, record).items() if value != fields[name]}
            # If another field differs too, the class has changed, and the parts of the key mean something else.
            if differing and all(name.startswith("_") for name in differing):
                values[position] = record.assemble(fields | differing)
    return tuple(values)
