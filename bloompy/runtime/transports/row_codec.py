"""`RowCodec`, which turns the rows of one collection into MessagePack and back, and checks decoded rows against the schema.

There are three kinds of column:

- An *exact* column has one built-in scalar type, and may also allow None. msgspec decodes and validates it in one step.
- A *dynamic* column is of type `Any`, or a tuple, frozenset or union. Its values must have one of the types that `value_codec.py` lists.
  `pack` and `unpack` convert these values.
- A *class* column names an enum, a frozen attrs or data class, a date or the like. The folder `classes` converts its values.

In both directions, a fast path lets msgspec handle all rows at once. If that fails, a slow path goes value by value.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache, partial
from operator import itemgetter
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec
from msgspec.msgpack import Decoder

from bloompy.base.human_readable_text import counted, short_repr
from bloompy.errors import RowError, WireError
from bloompy.lattices import is_lattice
from bloompy.runtime.transports.value_codec import ENCODER, PlainValue, is_plain, pack, unpack, without_enums
from bloompy.schema import PlainRow, Schema
from bloompy.schema.annotations import members, type_of_values
from bloompy.schema.sendable_types import SCALARS, has_classes

if TYPE_CHECKING:
    from bloompy.runtime.transports.classes.column_codec import ClassColumnCodec

type Refuse = Callable[[Exception], None]
"""A function that is called with the error for each rejected row, or once if all rows are rejected together."""

_ROW_ERRORS = (msgspec.MsgspecError, WireError, RowError, RecursionError, OverflowError, UnicodeDecodeError)
"""The errors that an invalid row can cause while it is decoded and checked."""
UNSENDABLE = (TypeError, OverflowError, RecursionError, UnicodeEncodeError)
"""The errors that msgspec's encoder raises for a value. UnicodeEncodeError means a lone surrogate, which can occur in a file name."""
_MALFORMED = (msgspec.MsgspecError, RecursionError, UnicodeDecodeError)
_UNTYPED: Decoder[Any] = Decoder()

type _ColumnTypes = tuple[tuple[Any, bool], ...]
"""For each column, its declared type, and whether it is in the key."""


class RowCodec:
    """Encodes and decodes the rows of one collection.

    Args:
        name: the name of the collection, for error messages.
        schema: its columns.
        guarded: whether decoded rows come from untrusted peers. Sets and maps in them are then checked for hash flooding.
        keeps_names: whether rows and named tuples that are values keep the names of their fields.
        is_committed: whether the rows are in a store already. It is too late to refuse them, so the fields of classes are not checked.

    Raises:
        UsageError: if a column has a type that cannot be sent.
    """

    def __init__(self, name: str, schema: Schema, guarded: bool = False, keeps_names: bool = False, is_committed: bool = False) -> None:
        self.name = name
        self.schema = schema
        self._guarded = guarded
        self._keeps_names = keeps_names
        self._pack = partial(pack, keeps_names=True) if keeps_names else pack
        self._class_columns: dict[int, ClassColumnCodec] = {}  # by position
        for position, column in enumerate(schema.columns):
            # The schema does not check that a lattice has the `values` that it declares, so such a column cannot be exact.
            if (schema.has_class_columns and has_classes(column)) or (is_lattice(column.type) and is_exact(type_of_values(column.type))):
                from bloompy.runtime.transports.classes import column_codec  # imported late, because most programs do not need it

                self._class_columns[position] = column_codec.ClassColumnCodec(name, column, position, guarded, is_committed)
        column_types = tuple((column.type, column.key) for column in schema.columns)
        untagged_types = {position: column.untagged_type for position, column in self._class_columns.items()}
        decoders = _decoders_for(column_types, untagged_types) if untagged_types else _shared_decoders_for(column_types)
        self._types, self._typed, self._plain, self._valid_after_decode, self._valid_after_unpack = decoders
        added = sorted({re.escape(ENCODER.encode(field)) for column in self._class_columns.values() for field in column.subclass_fields})
        self._find_subclass_field = re.compile(b"|".join(added)).search if added else None
        self._has_untagged_form = all(column.untagged_type is not None for column in self._class_columns.values())
        self._dynamic_indexes = tuple(i for i, wire_type in enumerate(self._types) if wire_type is Any)
        self._dynamic_getters = tuple(map(itemgetter, self._dynamic_indexes))
        # Choosing the methods here saves plain rows a test in every call.
        self.packed = self._packer()
        """Returns the rows with their values packed for `ENCODER`, or raises WireError if a value cannot be sent.

        The encoder may still raise one of `UNSENDABLE` for the result. The rows then need the slow path.
        """
        self.decode: Callable[[bytes | msgspec.Raw, Refuse], list[PlainRow]] = self._decode_classes if self._class_columns else self._decode
        """Returns the rows that fit the schema, and calls its second argument for each other row. It rejects malformed data as a whole."""

    @cached_property
    def for_committed_rows(self) -> RowCodec:
        """This codec with `is_committed=True`."""
        return RowCodec(self.name, self.schema, keeps_names=self._keeps_names, is_committed=True) if self._class_columns else self

    # -- encoding

    def encode(self, rows: Sequence[PlainRow]) -> bytes:
        """Return the rows as one MessagePack array.

        Raises:
            WireError: if a value cannot be sent.
        """
        try:
            return ENCODER.encode(self.packed(rows))
        except UNSENDABLE:
            pass
        return self._encode_slowly(rows)

    def encode_fast(self, rows: Sequence[PlainRow]) -> bytes | None:
        """Encode the rows on the fast path. Return None if they need the slow path, for example for an integer of more than 64 bits.

        Raises:
            WireError: if a value cannot be sent.
        """
        try:
            return ENCODER.encode(self.packed(rows))
        except UNSENDABLE:
            return None

    def _packer(self) -> Callable[[Sequence[PlainRow]], Sequence[PlainRow]]:
        """Return the function for `packed`."""
        packers = [column.packed for column in self._class_columns.values()]
        if self._dynamic_indexes or not packers:
            packers.append(self._pack_dynamic)

        def pack_in_turn(rows: Sequence[PlainRow]) -> Sequence[PlainRow]:
            for packer in packers:
                rows = packer(rows)
            return rows

        return packers[0] if len(packers) == 1 else pack_in_turn

    def _pack_dynamic(self, rows: Sequence[PlainRow]) -> Sequence[PlainRow]:
        """Pack the values of the dynamic columns."""
        if not self._dynamic_indexes:
            return rows
        # Usually the dynamic columns hold only scalars, and the rows need no copy. For one row, it is faster to test all its columns.
        if len(rows) == 1:
            if SCALARS.issuperset(map(type, rows[0])):
                return rows
        elif all(SCALARS.issuperset(map(type, map(column, rows))) for column in self._dynamic_getters):
            return rows
        packed = []
        for row in rows:
            for i in self._dynamic_indexes:
                value = row[i]
                if not (is_plain(value) if type(value) is tuple else type(value) in SCALARS):
                    try:
                        row = (*row[:i], self._pack(value), *row[i + 1 :])
                    except WireError:
                        row = (*row[:i], self._pack_with_enums(value), *row[i + 1 :])
            packed.append(row)
        return packed

    def _pack_with_enums(self, value: Any) -> Any:
        """Pack a value of a dynamic column that may hold an `IntEnum` or the like. That comes back as the equal number or text."""
        with suppress(*UNSENDABLE):  # For a value that is too deep or cannot be copied, `pack` has the better message.
            value = without_enums(value)
        return self._pack(value)

    def _encode_slowly(self, rows: Sequence[PlainRow]) -> bytes:
        """Encode the rows value by value. This also handles integers of more than 64 bits, and frozensets that cannot be sorted."""
        try:
            return ENCODER.encode([[self._pack_value(position, value) for position, value in enumerate(row)] for row in rows])
        except UNSENDABLE as error:
            raise WireError(f"{self.name}: {error}", hint=f"its columns are {self.schema}") from None

    def _pack_value(self, position: int, value: Any) -> Any:
        """Prepare one value of a column for the slow encoding."""
        if position in self._class_columns:
            return self._class_columns[position].pack(value)
        return self._pack_with_enums(value) if self._types[position] is Any or type(value) is int else value

    # -- decoding

    def _decode(self, data: bytes | msgspec.Raw, refuse: Refuse) -> list[PlainRow]:
        """This is `decode` for a schema without class columns."""
        if (plain := self._plain) is not None:
            try:
                return plain.decode(data)
            except _MALFORMED:
                # Stop using the plain decoder, because it will probably fail on later rows too. Trying two decoders each time would cost
                # more than it saves.
                self._plain = None
        try:
            rows = self._typed.decode(data)
        except _MALFORMED:
            return self._decode_slowly(data, refuse)
        if self._valid_after_decode:
            return rows
        return self._fitting(rows, refuse)

    def _decode_classes(self, data: bytes | msgspec.Raw, refuse: Refuse) -> list[PlainRow]:
        """This is `decode` for a schema with class columns. The fast path works if all their values are untagged."""
        if self._has_untagged_form:
            plain = self._plain
            try:
                rows = (plain or self._typed).decode(data)
                # Earlier releases wrote an instance of a subclass without a tag. If msgspec has skipped its fields, the rows have shrunk.
                find = self._find_subclass_field
                is_whole = find is None or not find(data) or len(ENCODER.encode(rows)) == len(data)
            except Exception:  # A validator of the user may raise anything.
                if self._dynamic_indexes:
                    self._plain = None  # as in `_decode`
            else:
                if is_whole:
                    return rows if plain else self._fitting(rows, refuse)
        return self._decode_slowly(data, refuse)

    def _fitting(self, rows: list[PlainRow], refuse: Refuse) -> list[PlainRow]:
        """Unpack and check the rows from the typed decoder."""
        fitting = []
        for row in rows:
            try:
                fitting.append(self._checked(row))
            except _ROW_ERRORS as error:
                refuse(error)
        return fitting

    def _checked(self, row: PlainRow) -> PlainRow:
        """Unpack the dynamic columns of a decoded row, and return the row. Raise if it does not fit the schema."""
        for i in self._dynamic_indexes:
            if type(row[i]) not in SCALARS:
                row = (*row[:i], unpack(row[i], guarded=self._guarded), *row[i + 1 :])
        return row if self._valid_after_unpack else self.schema.check(self.name, row)

    def _decode_slowly(self, data: bytes | msgspec.Raw, refuse: Refuse) -> list[PlainRow]:
        """Decode row by row, so that the valid rows are kept even if one row is invalid. Large integers also need this path."""
        try:
            rows = _UNTYPED.decode(data)
        except _MALFORMED as error:
            refuse(WireError(f"{self.name}: malformed: {error}"))
            return []
        if type(rows) is not list:
            refuse(WireError(f"{self.name}: no array of rows"))
            return []
        fitting = []
        for row in rows:
            try:
                fitting.append(self.schema.check(self.name, self._converted(row)))
            except _ROW_ERRORS as error:
                refuse(error)
        return fitting

    def _converted(self, row: Any) -> PlainRow:
        """Convert a row that was decoded without types to the types of the columns. Raise if its width or a value is wrong."""
        if type(row) is not list or len(row) != len(self._types):
            expected_width = counted(len(self._types), "column")
            raise WireError(f"{self.name}: not a row of {expected_width}: {short_repr(row)}", hint=f"its columns are {self.schema}")
        for position, wire_type in enumerate(self._types):
            if position in self._class_columns:
                row[position] = self._class_columns[position].unpack(row[position])
            elif type(row[position]) is not wire_type:
                row[position] = self._unpack_value(row[position], wire_type)
        return tuple(row)

    def _unpack_value(self, written: Any, wire_type: Any) -> Any:
        if wire_type is Any:
            return unpack(written, guarded=self._guarded)
        # The only extension that an exact column can hold is a large integer. The conversion is strict, so a str is not taken as an int.
        return msgspec.convert(unpack(written) if type(written) is msgspec.msgpack.Ext else written, wire_type)


class _Decoders(NamedTuple):
    """The fast path for decoding the rows of a schema.

    Attributes:
        types: the type as which msgspec decodes each column. `Any` stands for a dynamic column.
        typed: decodes rows of these types.
        plain: decodes rows whose dynamic columns hold only a `PlainValue`. They need no unpacking and no further check.
            It is None if the schema does not need it, or if the rows could still be invalid.
        valid_after_decode: whether all rows from `typed` fit the schema.
        valid_after_unpack: whether they fit it once their dynamic columns are unpacked.
    """

    types: tuple[Any, ...]
    typed: Decoder[list[PlainRow]]
    plain: Decoder[list[PlainRow]] | None
    valid_after_decode: bool
    valid_after_unpack: bool


@lru_cache(maxsize=1024)
def _shared_decoders_for(columns: _ColumnTypes) -> _Decoders:
    """Return the decoders for a schema without class columns. They have no state, and hold only built-in types, which cannot change."""
    return _decoders_for(columns, {})


def _decoders_for(columns: _ColumnTypes, untagged_types: Mapping[int, Any]) -> _Decoders:
    """Build the decoders for a schema. `untagged_types` has the `untagged_type` of each class column, by position."""
    value_types = [type_of_values(declared) for declared, _ in columns]
    types = tuple(untagged_types.get(i, value_type if is_exact(value_type) else Any) for i, value_type in enumerate(value_types))
    # msgspec misses only two kinds of invalid value: NaN in a key, and unhashable values.
    # Neither can occur in an exact column, except that a float column in the key can hold NaN.
    unchecked = [(declared, is_key) for declared, is_key in columns if not is_exact(declared) or (is_key and float in members(declared))]
    return _Decoders(
        types=types,
        typed=Decoder(list[tuple[types]]),  # type: ignore[valid-type]  # The type is built at run time.
        plain=_plain_decoder(columns, types) if unchecked else None,
        valid_after_decode=not unchecked,
        # `unpack` returns only hashable values. So a column of type `Any` needs no further check either, unless it is in the key.
        valid_after_unpack=all(declared is Any and not is_key for declared, is_key in unchecked),
    )


def _plain_decoder(columns: _ColumnTypes, wire_types: Sequence[Any]) -> Decoder[list[PlainRow]] | None:
    """Return the decoder for `_Decoders.plain`, or None if its rows could still be invalid."""
    plain_types = {Any: PlainValue, tuple: tuple[PlainValue, ...]}
    types = [
        wire_type if wire_type is not Any else plain_types.get(declared)
        for wire_type, (declared, _) in zip(wire_types, columns, strict=True)
    ]
    # A key column of type `Any` or `float` could hold NaN, which the decoder would not notice.
    if None in types or any(is_key and declared in (Any, float) for declared, is_key in columns):
        return None
    return Decoder(list[tuple[tuple(types)]])  # type: ignore[misc]  # The type is built at run time.


def is_exact(annotation: Any) -> bool:
    """Return whether an annotation is a single built-in scalar type, with or without None."""
    non_none = [member for member in members(annotation) if member is not type(None)]
    return len(non_none) <= 1 and all(member in SCALARS for member in non_none)
