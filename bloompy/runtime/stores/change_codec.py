"""Encodes the changes of a tick for the log, and decodes them during recovery.

A store encodes every change, but decodes only a few, after a crash. So encoding does as little as possible:
it packs all rows of a table in one call, and leaves it to the decoder to split them and to compute their keys.

The decoder can compute the keys only if equal values always have the same encoding. That is not true of 1 and 1.0, for example.
If a key can hold such values, the encoder also writes the canonical key of each row (`canonical_key_bytes.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any

from msgspec import Raw
from msgspec.msgpack import Decoder

from bloompy.engine.rows.tick_types import DurableChanges, PlainRow
from bloompy.runtime.stores import storable_rows
from bloompy.runtime.stores.canonical_key_bytes import CANONICAL_TYPES, key_bytes, new_key_bytes
from bloompy.runtime.transports.row_codec import UNSENDABLE, RowCodec
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.schema import Key
from bloompy.schema.annotations import members

type Stored = list[tuple[bytes, bytes, int]]
"""The rows of a table as a store keeps them: (encoded key, encoded row, checksum)."""

type _Part = tuple[int, Collection[Any], Any, Collection[Any]]
"""The changes of one table in one tick: (table number, keys of the rows, written rows, deleted keys).

A part has one of two forms:

- Compact: the second item lists the positions of the key columns, and each deleted key is an array of values.
- With explicit keys: the second item lists the encoded key of each row, and each deleted key is encoded too.
"""

type Encoded = dict[tuple[int, bytes], bytes | None]
"""Changes in the form that the main file stores. Maps (table number, encoded key) to the encoded row, or to None for a deletion."""

_PARTS: Decoder[list[tuple[int, list[int | bytes], Raw, list[list[Any] | bytes]]]] = Decoder(
    list[tuple[int, list[int | bytes], Raw, list[list[Any] | bytes]]]
)
_ROWS = Decoder(list[Raw])
_ROW = Decoder(list[Any])
_ARRAY_OF_ONE = b"\x91"
"""The MessagePack header of an array with one item. The main file stores each row as such an array."""


class ChangeCodec:
    """Encodes the changes that ticks make to the tables of a store.

    Args:
        codecs: the codec of each table, by name.
        numbers: the number of each table in the store, by name.
    """

    def __init__(self, codecs: Mapping[str, RowCodec], numbers: Mapping[str, int]) -> None:
        self._codecs = codecs
        self._tables = {name: _TableCodec(codec, numbers[name]) for name, codec in codecs.items()}

    def encode(self, change: DurableChanges) -> bytes:
        """Return the changes of one tick as bytes.

        Raises:
            WireError: if a value cannot be stored, or a row is too large.
        """
        deleted = change.deleted
        upserted = change.upserted
        tables = self._tables
        names = {**deleted, **upserted} if deleted else upserted
        try:
            data = ENCODER.encode([tables[name].part(deleted.get(name, ()), upserted.get(name, ())) for name in names])
        except UNSENDABLE:
            # The fast path cannot encode some values, such as integers of more than 64 bits.
            data = ENCODER.encode([tables[name].part_with_explicit_keys(deleted.get(name, ()), upserted.get(name, ())) for name in names])
        if len(data) > storable_rows.ALWAYS_FITS_BYTES:
            for name, rows in upserted.items():
                storable_rows.check_row_sizes(self._codecs[name], rows)
        return data


class _TableCodec:
    """Encodes the changes of one table."""

    def __init__(self, codec: RowCodec, number: int) -> None:
        self._codec = codec
        self._number = number
        self._schema = codec.schema
        self._has_bare_key = len(self._schema.key_indexes) == 1  # a key of one column is a bare value, not a tuple
        key_types = (self._schema.columns[i].type for i in self._schema.key_indexes)
        # Whether the column types guarantee that equal keys have equal encodings. If not, `part` checks the values.
        self._has_canonical_types = all(CANONICAL_TYPES.issuperset(members(key_type)) for key_type in key_types)
        self._has_classes_in_key = self._schema.has_classes_in_key

    def part(self, deleted: Sequence[Key], rows: Sequence[PlainRow]) -> _Part:
        """Return the changes in the compact form if their keys allow it, and otherwise with explicit keys.

        Encoding the result may raise one of `UNSENDABLE`. The caller must then use `part_with_explicit_keys`.
        """
        if not self._has_canonical_types and not self._has_canonical_values(chain(deleted, map(self._schema.key_of, rows))):
            return self.part_with_explicit_keys(deleted, rows)
        deleted_tuples = [*zip(deleted)] if deleted and self._has_bare_key else deleted  # `zip` wraps each bare key in a tuple
        return self._number, self._schema.key_indexes, self._codec.packed(rows), deleted_tuples

    def part_with_explicit_keys(self, deleted: Sequence[Key], rows: Sequence[PlainRow]) -> _Part:
        """Return the changes with explicit keys, and with the rows already encoded. This is slower, but handles every storable value."""
        name = self._codec.name
        encoded_rows = Raw(self._codec.encode(rows))
        keys = [new_key_bytes(name, self._schema, row) for row in rows]
        return self._number, keys, encoded_rows, [key_bytes(name, self._schema, key) for key in deleted]

    def _has_canonical_values(self, keys: Iterable[Key]) -> bool:
        """Return whether all values in these keys have canonical types. For such a type, equal values always have the same encoding."""
        if self._has_classes_in_key:
            return False  # In such a column, even a str may get the tagged form.
        return CANONICAL_TYPES.issuperset(map(type, keys if self._has_bare_key else chain.from_iterable(keys)))


def decoded(data: bytes | Raw) -> Encoded:
    """Decode the changes of one tick into single rows, by table number and key."""
    changes: Encoded = {}
    for number, keys, rows, deleted_keys in _PARTS.decode(data):
        # Deletions come first, so a key that the tick both deleted and wrote ends up with its row.
        changes |= {(number, key if isinstance(key, bytes) else ENCODER.encode(key)): None for key in deleted_keys}
        changes |= {(number, key): _ARRAY_OF_ONE + row for key, row in _rows_with_keys(keys, _ROWS.decode(rows))}
    return changes


def add_later(changes: Encoded, later: Encoded) -> None:
    """Merge `later` into `changes`, in place. Keep `changes` ordered by the time of each key's last change."""
    for table_and_key, row in later.items():
        changes.pop(table_and_key, None)
        changes[table_and_key] = row


def _rows_with_keys(keys: list[int | bytes], rows: list[Raw]) -> Iterator[tuple[bytes, bytes]]:
    """Yield (encoded key, encoded row) for each row. `keys` holds either the encoded keys, or the positions of the key columns."""
    explicit_keys = [key for key in keys if isinstance(key, bytes)]
    if explicit_keys:
        yield from zip(explicit_keys, map(bytes, rows), strict=True)
        return
    for row in rows:
        values = _ROW.decode(row)
        yield ENCODER.encode([values[position] for position in keys if isinstance(position, int)]), bytes(row)
