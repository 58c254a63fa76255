"""Encodes keys as canonical bytes: two keys get the same bytes if and only if they are equal in Python.

The store's SQLite database uses these bytes as the key of a row.
Plain MessagePack would not do, because it encodes equal values such as 1, 1.0 and True differently.

Values of different classes can have the same parts: `Get("x")` and `Delete("x")`, or a date and its text. So a value also gets the name
of its class, unless the declared type at its place leaves only that class. Keys that need no name have the bytes that they always had.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from itertools import repeat
from typing import Any, NamedTuple
from uuid import UUID

from msgspec import Raw
from msgspec.msgpack import Ext, decode

from bloompy.base.human_readable_text import short_repr
from bloompy.base.reload_caches import cached_until_reload
from bloompy.errors import WireError
from bloompy.lattices import Bag, Map
from bloompy.runtime.transports.value_codec import ENCODER, INTEGER_BITS, equals_plain_tuple, pack
from bloompy.schema import Schema
from bloompy.schema.annotations import class_of, field_types, item_types, members
from bloompy.schema.sendable_types import SCALARS, stored_name
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.records import RecordClass, record_class
from bloompy.values.zoned_times import zone_name_if_ambiguous

CANONICAL_TYPES = frozenset({type(None), int, str, bytes})
"""The types whose values are already canonical. The encoder takes them directly, except for integers of more than 64 bits."""

# MessagePack extension codes. They tag the values that have no MessagePack type, so that their encodings cannot collide with those of other
# values.
_SET = 1
_MAP = 3
_BAG = 4
_ENUM_MEMBER = 5
_INSTANCE = 6
_FROZEN_MAPPING = 7
_NAMED = 8

_TEXT_LIKE = (str, date, datetime, time, timedelta, Decimal, UUID)
"""The classes whose values may be encoded as a text."""

# The largest numbers whose canonical form is an integer, in bits and in decimal digits. Stored keys depend on these limits.
_PACKED_BITS = 8191
_PACKED_DIGITS = 2466


def key_bytes(name: str, schema: Schema, key: Any) -> bytes:
    """Return the canonical bytes of a key, under which the store finds its row.

    Args:
        name: the name of the table, for messages.
        schema: the schema of the table.
        key: a bare value if the key has one column, otherwise a tuple.

    Raises:
        WireError: if a value cannot be stored.
    """
    values = (key,) if len(schema.key_indexes) == 1 else key
    try:
        if CANONICAL_TYPES.issuperset(map(type, values)) and (packed := _encode_directly(values)) is not None:
            return packed
        if not schema.has_class_columns:
            return ENCODER.encode([_canonical(value, None) for value in values])
        return ENCODER.encode(
            list(map(_canonical, values, [schema.columns[position].type for position in schema.key_indexes], strict=False))
        )
    except (TypeError, OverflowError, RecursionError, UnicodeEncodeError) as error:
        raise WireError(f"{name}: {short_repr(key)} cannot be stored: {error}", hint=f"its columns are {schema}") from None


def new_key_bytes(name: str, schema: Schema, row: tuple[Any, ...]) -> bytes:
    """Return `key_bytes` for a row that a tick wants to commit. Also raise WireError if a part of its key is NaN."""
    key = schema.key_of(row)
    data = key_bytes(name, schema, key)
    # A float begins with the byte 0xCB, so most keys need no closer look.
    if 0xCB in data and _has_nan(key):
        raise WireError(
            f"{name}: the key {short_repr(key)} has NaN in it", hint="NaN equals nothing, so nobody could find the row; use None"
        )
    return data


def _has_nan(value: Any) -> bool:
    if (record := record_class(type(value))) is not None:
        return any(map(_has_nan, record.compared_values(value)))
    if isinstance(value, Mapping):
        return any(map(_has_nan, value.items()))
    return any(map(_has_nan, value)) if isinstance(value, tuple | frozenset) else bool(value != value)


def row_bytes(row: tuple[Any, ...]) -> bytes:
    """Return the canonical bytes of a whole row, whose values must all be storable. Equal rows get the same bytes."""
    if CANONICAL_TYPES.issuperset(map(type, row)) and (packed := _encode_directly(row)) is not None:
        return packed
    return ENCODER.encode([_canonical(value, None) for value in row])


def _encode_directly(values: tuple[Any, ...]) -> bytes | None:
    """Encode values that are already canonical. Return None if the encoder cannot take them directly."""
    try:
        return ENCODER.encode(values)
    except OverflowError:  # an integer of more than 64 bits
        return None


def _canonical(value: Any, annotation: Any) -> Any:
    """Return the canonical form of a value, for the encoder. Equal values get the same form, and unequal values get different forms.

    A member of an enum of numbers or strings equals its value, so it gets the form of that value. A member of any other enum equals only
    itself.

    Args:
        annotation: the declared type at the place of the value. With None, no class gets its name.
    """
    if isinstance(value, int):
        if _PACKED_BITS < value.bit_length() <= INTEGER_BITS:
            # Stores hold a Decimal of this size as a text, so the equal int needs that form, too. The type keeps it apart from a str.
            return _canonical_text_like(Decimal(value), _sole_types(int if annotation is None else annotation))
        return pack(int(value))
    if isinstance(value, str):
        return str.__str__(value)  # a plain str, even if a subclass overrides `__str__`
    if isinstance(value, float):
        return pack(int(value)) if value.is_integer() else float(value)
    if value is None or isinstance(value, bytes):
        return value
    kind = type(value)
    sole = None if annotation is None else _sole_types(annotation)
    if isinstance(value, tuple) or kind is frozenset:
        items = list(map(_canonical, value, repeat(None) if sole is None else item_types(sole.container, len(value)), strict=False))
        if kind is frozenset:
            return _unordered(_SET, items)
        return items if sole is None or kind is sole.container or equals_plain_tuple(value) else _named(stored_name(kind), items)
    if isinstance(value, Enum):
        form = Ext(_ENUM_MEMBER, ENCODER.encode(pack(value.value) if type(value.value) in (int, str) else [value.name]))
        return form if sole is None or kind is sole.enum else _named(stored_name(kind), form)
    if (record := record_class(kind)) is not None:
        return _canonical_record(value, record, sole)
    if kind is Map or kind is Bag or is_frozen_mapping(kind):
        pairs = value._unordered_counts().items() if kind is Bag else value.items()
        code = {Map: _MAP, Bag: _BAG}.get(kind, _FROZEN_MAPPING)
        return _unordered(code, [_canonical(pair, None if sole is None else Any) for pair in pairs])
    return _canonical_text_like(value, sole)


class _SoleTypes(NamedTuple):
    """The only member of a union for each kind of value. It is Any if the union has no member of that kind, or several."""

    record: Any
    enum: Any
    container: Any
    text_like: Any


@cached_until_reload
def _sole_types(annotation: Any) -> _SoleTypes:
    def sole(is_of_kind: Callable[[type], object]) -> Any:
        options = [option for option in members(annotation) if isinstance(class_of(option), type) and is_of_kind(class_of(option))]
        return options[0] if len(options) == 1 else Any

    # Any other member, such as a Literal, may allow a str.
    allows_any_text = any(not isinstance(class_of(option), type) or option is Any or option is object for option in members(annotation))
    return _SoleTypes(
        record=sole(record_class),
        enum=sole(lambda cls: issubclass(cls, Enum) and not issubclass(cls, int | str)),
        container=sole(lambda cls: issubclass(cls, tuple | frozenset)),
        text_like=Any if allows_any_text else sole(lambda cls: issubclass(cls, _TEXT_LIKE)),
    )


def _named(name: str, form: Any) -> Ext:
    return Ext(_NAMED, ENCODER.encode([name, form]))


def _unordered(code: int, forms: Iterable[Any]) -> Ext:
    """Return the canonical form of an unordered collection: the forms of its items, sorted by their bytes, under the extension `code`."""
    return Ext(code, ENCODER.encode([Raw(item) for item in sorted(map(ENCODER.encode, forms))]))


def _canonical_record(value: Any, record: RecordClass, sole: _SoleTypes | None) -> Ext:
    # The first part is the tag of a Struct that has one, the name of the class if that is needed, or None.
    tag = record.cls.__struct_config__.tag if record.is_struct else None
    types: Iterable[Any] = repeat(None)
    if sole is not None:
        is_sole = record.cls is sole.record or record.cls is class_of(sole.record)
        by_name = field_types(sole.record if is_sole else record.cls)
        types = [by_name[field.name] for field in record.compared_fields]
        if tag is None and not is_sole:
            tag = [stored_name(record.cls)]
    return Ext(_INSTANCE, ENCODER.encode([tag, *map(_canonical, record.compared_values(value), types, strict=False)]))


def _canonical_text_like(value: Any, sole: _SoleTypes | None) -> Any:
    """Return the canonical form of a date, a Decimal or the like. For a value of an unknown class, the encoder raises TypeError."""
    form = value
    if isinstance(value, Decimal):
        form = _canonical_decimal(value)
        if not isinstance(form, Decimal):
            return form
    # Aware datetimes and times are equal if they mean the same instant, so convert them to UTC, and encode them as a timedelta.
    elif isinstance(value, datetime) and (offset := value.replace(fold=0).utcoffset()) is not None:
        form = value.replace(fold=0, tzinfo=None) - datetime.min - offset
        if sole is not None and (zone := zone_name_if_ambiguous(value)):
            return _named(zone, form)
    elif isinstance(value, time) and (offset := value.utcoffset()) is not None:
        form = timedelta(hours=value.hour, minutes=value.minute, seconds=value.second, microseconds=value.microsecond) - offset
    if sole is None:
        return form
    # An instance of a subclass, such as a Timestamp of pandas, equals one of its base.
    kind = next((base for base in type(value).__mro__ if base in _TEXT_LIKE), type(value))
    return form if kind is sole.text_like else _named(kind.__name__, form)


def _canonical_decimal(value: Decimal) -> Any:
    """Return the canonical form of a Decimal.

    This is the equal int or float if there is one, and otherwise the Decimal without trailing zeros.

    `Decimal.normalize` would strip the zeros too, but it also rounds.
    """
    sign, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):  # infinity or NaN
        return float(value)
    end = len(digits)
    while end and not digits[end - 1]:
        end -= 1
    exponent += len(digits) - end
    if not end:
        return 0
    if exponent >= 0 and value.adjusted() < _PACKED_DIGITS and (integer := int(value)).bit_length() <= _PACKED_BITS:
        return pack(integer)
    if exponent < 0 and Decimal(nearest := float(value)) == value:
        return nearest
    return Decimal((sign, digits[:end], exponent))


def scalar_fields_in(form: Any, record: RecordClass) -> dict[str, Any]:
    """Return the scalar fields of a record, by name, from its canonical form as a decoder without types has found it."""
    if type(form) is not Ext or form.code != _INSTANCE:
        return {}
    _, *parts = decode(form.data)
    fields = record.compared_fields
    if len(parts) != len(fields):
        return {}
    return {field.name: part for field, part in zip(fields, parts, strict=True) if type(part) in SCALARS and not field.compared_by}
