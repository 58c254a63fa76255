"""`RowCodec`, which turns the rows of one collection into MessagePack and back, and checks decoded rows against the schema.

There are three kinds of column:

- An *exact* column has one built-in scalar type, and may also allow None. msgspec decodes and validates it in one step.
- A *dynamic* column is of type `Any`, or a tuple, frozenset or union. Its values must have one of the types that `value_codec.py` lists.
  `pack` and `unpack` convert these values.
- A column of another type (an enum, a frozen attrs or data class, datetime, Decimal, UUID) is converted by msgspec.
  Decoding can only produce the type that the schema names.

In both directions, a fast path lets msgspec handle all rows at once. If that fails, a slow path goes value by value.
"""

from __future__ import annotations

import types
import typing
from collections.abc import Callable, Sequence
from functools import partial
from operator import itemgetter
from typing import Any, TypeAlias

import msgspec
from msgspec import inspect
from msgspec.msgpack import Decoder

from bloompy.base.human_readable_text import counted
from bloompy.errors import RowError, UsageError, WireError
from bloompy.lattices import is_lattice
from bloompy.schema import Column, PlainRow, Schema
from bloompy.transports.value_codec import ENCODER, SCALARS, PlainValue, is_plain, ordered, pack, unpack

Refuse: TypeAlias = Callable[[Exception], None]
"""A function that is called with the error for each rejected row, or once if all rows are rejected together."""

_ROW_ERRORS = (msgspec.MsgspecError, WireError, RowError, RecursionError, OverflowError, UnicodeDecodeError)
"""The errors that an invalid row can cause while it is decoded and checked."""
UNSENDABLE = (TypeError, OverflowError, RecursionError, UnicodeEncodeError)
"""The errors that msgspec's encoder raises for a value. UnicodeEncodeError means a lone surrogate, which can occur in a file name."""
_MALFORMED = (msgspec.MsgspecError, RecursionError, UnicodeDecodeError)


class RowCodec:
    """Encodes and decodes the rows of one collection.

    Args:
        name: the name of the collection, for error messages.
        schema: its columns.
        guarded: whether decoded rows come from untrusted peers. Sets and maps in them are then checked for hash flooding.
        keeps_names: whether rows and named tuples that are values keep the names of their fields.

    Raises:
        UsageError: if a column has a type that cannot be sent.
    """

    def __init__(self, name: str, schema: Schema, guarded: bool = False, keeps_names: bool = False) -> None:
        self.name = name
        self.schema = schema
        self._guarded = guarded
        self._pack = partial(pack, keeps_names=True) if keeps_names else pack
        self._types = [_wire_type(name, column) for column in schema.columns]  # Any stands for a dynamic column
        self._dynamic_indexes = tuple(i for i, wire_type in enumerate(self._types) if wire_type is Any)
        self._dynamic_getters = tuple(map(itemgetter, self._dynamic_indexes))
        # msgspec misses only two kinds of invalid value: NaN in a key, and unhashable values.
        # Neither can occur in an exact column, except that a float column in the key can hold NaN.
        exact = [_is_exact(column.type) and not (column.key and float in members(column.type)) for column in schema.columns]
        self._valid_after_decode = all(exact)
        # `unpack` returns only hashable values. So a column of type `Any` needs no further check either, unless it is in the key.
        self._valid_after_unpack = all(
            is_exact or (column.type is Any and not column.key) for is_exact, column in zip(exact, schema.columns, strict=True)
        )
        self._typed: Decoder[Any] = Decoder(list[tuple[tuple(self._types)]])  # type: ignore[misc]
        self._untyped: Decoder[Any] = Decoder()
        self._plain = self._plain_decoder()

    def _plain_decoder(self) -> Decoder[Any] | None:
        """Return a decoder for rows whose dynamic columns hold only a `PlainValue`.

        The rows that it decodes need no unpacking and no further check.

        Return None if the schema does not need such a decoder, or if the decoded rows could still be invalid.
        """
        plain_types = {Any: PlainValue, tuple: tuple[PlainValue, ...]}
        types = [
            wire_type if wire_type is not Any else plain_types.get(column.type)
            for wire_type, column in zip(self._types, self.schema.columns, strict=True)
        ]
        # A key column of type `Any` or `float` could hold NaN, which the decoder would not notice.
        if self._valid_after_decode or None in types or any(column.key and column.type in (Any, float) for column in self.schema.columns):
            return None
        return Decoder(list[tuple[tuple(types)]])  # type: ignore[misc]

    # -- encoding

    def encode(self, rows: Sequence[PlainRow]) -> bytes:
        """Return the rows as one MessagePack array.

        Raises:
            WireError: if a value cannot be sent.
        """
        encoded = self.encode_fast(rows)
        return self._encode_slowly(rows) if encoded is None else encoded

    def encode_fast(self, rows: Sequence[PlainRow]) -> bytes | None:
        """Encode the rows on the fast path. Return None if they need the slow path, for example for an integer of more than 64 bits.

        Raises:
            WireError: if a value cannot be sent.
        """
        try:
            return ENCODER.encode(self.packed(rows))
        except UNSENDABLE:
            return None

    def packed(self, rows: Sequence[PlainRow]) -> Sequence[PlainRow]:
        """Return the rows with the values of their dynamic columns packed for `ENCODER`.

        The encoder may still raise one of `UNSENDABLE` for the result. The rows then need the slow path.

        Raises:
            WireError: if a value cannot be sent.
        """
        if not self._dynamic_indexes:
            return rows
        # Usually the dynamic columns hold only scalars, and the rows need no copy. For one row, the loop below finds that out sooner.
        if len(rows) > 1 and all(SCALARS.issuperset(map(type, map(column, rows))) for column in self._dynamic_getters):
            return rows
        packed = []
        for row in rows:
            for i in self._dynamic_indexes:
                value = row[i]
                if type(value) not in SCALARS and not (type(value) is tuple and is_plain(value)):
                    row = (*row[:i], self._pack(value), *row[i + 1 :])
            packed.append(row)
        return packed

    def _encode_slowly(self, rows: Sequence[PlainRow]) -> bytes:
        """Encode the rows value by value. This also handles integers of more than 64 bits, and frozensets that cannot be sorted."""
        try:
            return ENCODER.encode([list(map(self._pack_typed, row, self._types)) for row in rows])
        except OverflowError:
            message = f"{self.name}: a value that also has dates, enums or other classes cannot hold an integer of more than 64 bits"
            raise WireError(message, hint=f"give that integer a column of its own; the columns are {self.schema}") from None
        except UNSENDABLE as error:
            raise WireError(f"{self.name}: {error}", hint=f"its columns are {self.schema}") from None

    def _pack_typed(self, value: Any, wire_type: Any) -> Any:
        """Prepare one value of a column for the slow encoding."""
        return self._pack(value) if wire_type is Any or type(value) is int else ordered(value)

    # -- decoding

    def decode(self, data: bytes | msgspec.Raw, refuse: Refuse) -> list[PlainRow]:
        """Return the rows that fit the schema, and call `refuse` for each other row. Malformed data is rejected as a whole."""
        if self._plain is not None:
            try:
                return typing.cast("list[PlainRow]", self._plain.decode(data))
            except _MALFORMED:
                # Stop using the plain decoder, because it will probably fail on later rows too. Trying two decoders each time would cost
                # more than it saves.
                self._plain = None
        try:
            rows = self._typed.decode(data)
        except _MALFORMED:
            return self._decode_slowly(data, refuse)
        if self._valid_after_decode:
            return typing.cast("list[PlainRow]", rows)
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
            rows = self._untyped.decode(data)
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
            raise WireError(f"{self.name}: not a row of {expected_width}: {row!r:.200}", hint=f"its columns are {self.schema}")
        values = zip(row, self._types, strict=True)
        return tuple(
            [unpack(value, guarded=self._guarded) if wire_type is Any else _convert(value, wire_type) for value, wire_type in values]
        )


def _convert(value: Any, wire_type: Any) -> Any:
    """Convert a decoded value to the type of its column. The only MessagePack extension that is expected here is a large integer."""
    # The conversion is strict, so a str is not accepted as an int. It does accept the str or int that encodes an enum, date or UUID.
    return msgspec.convert(unpack(value) if isinstance(value, msgspec.msgpack.Ext) else value, wire_type)


# --- types ------------------------------------------------------------------------------------------------------


def members(annotation: Any) -> tuple[Any, ...]:
    """Return the member types of a union. For any other annotation, return a tuple of just that type."""
    if typing.get_origin(annotation) in (typing.Union, types.UnionType):
        return typing.get_args(annotation)
    return (type(None) if annotation is None else annotation,)


def _is_exact(annotation: Any) -> bool:
    """Return whether an annotation is a single built-in scalar type, with or without None."""
    non_none = [member for member in members(annotation) if member is not type(None)]
    return len(non_none) <= 1 and all(member in SCALARS for member in non_none)


def is_closed(annotation: Any) -> bool:
    """Return whether `value_codec.py` supports the values of this type. Any, object and lattices count as supported."""
    if annotation is Any or annotation is object or is_lattice(annotation):
        return True
    origin = typing.get_origin(annotation)
    if origin is typing.Literal:
        return all(type(value) in SCALARS for value in typing.get_args(annotation))
    if origin in (tuple, frozenset):
        return all(argument is Ellipsis or is_closed(argument) for argument in typing.get_args(annotation))
    if origin in (typing.Union, types.UnionType):
        return all(is_closed(argument) for argument in typing.get_args(annotation))
    return annotation is None or annotation in (tuple, frozenset) or annotation in SCALARS


def _wire_type(name: str, column: Column) -> Any:
    """Return the type to which msgspec decodes a column, or Any for a dynamic column. Raise UsageError if it cannot be sent."""
    annotation = column.type
    if is_lattice(annotation) and annotation.values is not None:
        annotation = annotation.values
    if _is_exact(annotation):
        return annotation
    if is_closed(annotation):
        return Any
    try:
        fault = _type_problem(inspect.type_info(annotation))
    except (TypeError, NameError) as error:
        fault = str(error)
    if fault:
        raise UsageError(
            f"column {column.name!r} of {name!r} has type {column.text}, whose values cannot be sent or stored: {fault}",
            hint="use builtins, tuples, frozensets, enums, frozen attrs or data classes, datetime, Decimal or UUID",
        )
    return annotation


def _type_problem(info: inspect.Type) -> str:
    """Return why a type cannot be sent, or "" if it can.

    After encoding and decoding, its values must be hashable and equal to the originals.
    """
    match info:
        case inspect.AnyType():
            return "a part of it may be anything"
        case inspect.CustomType() | inspect.ExtType() | inspect.RawType():
            return f"{info.cls.__qualname__} is not known" if isinstance(info, inspect.CustomType) else "it is not known"
        case inspect.ListType() | inspect.SetType() | inspect.DictType() | inspect.ByteArrayType() | inspect.TypedDictType():
            return "a part of it can be changed in place, so it cannot be hashed"
        case inspect.UnionType():
            return next(filter(None, map(_type_problem, info.types)), "")
        case inspect.TupleType():
            return next(filter(None, map(_type_problem, info.item_types)), "")
        case inspect.VarTupleType() | inspect.FrozenSetType():
            return _type_problem(info.item_type)
        case inspect.DataclassType() | inspect.StructType() | inspect.NamedTupleType():
            if info.cls.__hash__ is None:
                return f"{info.cls.__qualname__} cannot be hashed: make it frozen"
            return next(filter(None, (_type_problem(part.type) for part in info.fields)), "")
    return ""
