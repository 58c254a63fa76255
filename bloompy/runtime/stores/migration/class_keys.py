"""Gives the rows of a table their current key bytes, if its key has classes.

These bytes depend on the classes, and a store does not notice when a class gains a field or an annotation changes. Releases before 0.3.0
also left out the names of subclasses. A row under outdated bytes would survive its deletion. So every start compares all such keys.
"""

from __future__ import annotations

import logging

from msgspec.msgpack import decode

from bloompy.errors import StoreError
from bloompy.errors.private_values import summarized
from bloompy.runtime.stores.canonical_key_bytes import key_bytes, scalar_fields_in
from bloompy.runtime.stores.change_codec import Stored
from bloompy.runtime.stores.migration.schema_changes import MIGRATION_HINT
from bloompy.runtime.stores.stored_row_decoding import checked_rows, for_log
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow, Schema
from bloompy.values.records import record_class

_LOG = logging.getLogger("bloompy.store")


def key_repairs(path: str, name: str, schema: Schema, stored: Stored, *, may_have_twins: bool = False) -> dict[bytes, bytes | None]:
    """Return the changes that move rows from outdated keys to current ones: the encoded row for each key, or None for a deletion.

    Args:
        may_have_twins: whether a release before 0.3.0 wrote the rows. It could store two rows whose keys read as equal, and showed one.

    Raises:
        StoreError: if a row does not fit the table, or a change of a class has made two keys equal.
    """
    codec = RowCodec(name, schema, is_committed=True)
    taken_keys = set()
    outdated = []
    for (stored_key, data, _), row in zip(stored, checked_rows(path, codec, stored), strict=True):
        if stored_key == key_bytes(name, schema, schema.key_of(row)):
            taken_keys.add(stored_key)
        else:
            outdated.append((stored_key, data, row))
    changes: dict[bytes, bytes | None] = {stored_key: None for stored_key, _, _ in outdated}
    for stored_key, data, row in outdated:
        whole_row = _with_private_fields(schema, row, data, stored_key)
        key = key_bytes(name, schema, schema.key_of(whole_row))
        if key in taken_keys and not may_have_twins:
            problem = f"{path}: a class has changed, so that two rows of {name!r} have"
            error = StoreError(f"{problem} the key {schema.key_of(row)!r:.200}", hint=MIGRATION_HINT)
            raise summarized(error, f"{problem} the same key")
        if key in taken_keys:
            lost = for_log(schema, repr(decode(data)[0]))
            _LOG.warning("%s: %r had two rows whose keys are equal in this program, and lost this one: %s", path, name, lost)
        else:
            taken_keys.add(key)
            changes[key] = data if whole_row == row else codec.encode((whole_row,))
    return changes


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
