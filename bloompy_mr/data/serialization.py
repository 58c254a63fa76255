"""Serializes the keys and values that map tasks send to reduce tasks.

There are two steps. `pack` turns a value into something that MessagePack can hold, and `encoded` turns packed values into bytes.
None, bool, int, float, str, bytes and flat tuples of these need no packing. Any other value becomes a MessagePack extension, which consists
of a type code and the value's parts. The parts are packed recursively.

An object is stored as its state plus a reference to its class. The class itself is sent with the signed job (see `class_registry`).
So, unlike a pickle, this format contains no code.
"""

from __future__ import annotations

import copyreg
import sys
from collections.abc import Callable, Collection, Iterable
from datetime import date, datetime, timedelta, timezone
from enum import Enum
from functools import cache, lru_cache, partial
from itertools import chain
from sys import getsizeof
from types import NoneType
from typing import TYPE_CHECKING, Any, cast

import msgspec
from msgspec.msgpack import Ext

from bloompy.base.human_readable_text import short_repr
from bloompy.base.user_code.objects import SENTINEL
from bloompy.values.frozen_mappings import FROZENDICTS, frozendict, is_frozen_mapping
from bloompy.values.records import RecordClass, record_class
from bloompy_mr.data import class_registry
from bloompy_mr.data.object_state import attributes_of, is_named_tuple, is_plain_record, merged_state, needs_constructor, record_with
from bloompy_mr.errors import DataError

if TYPE_CHECKING:
    from bloompy.schema import Row

type Packed = Any
"""A scalar, a flat tuple of scalars, or an `Ext`."""

SCALARS = frozenset({NoneType, bool, int, float, str, bytes})
are_scalars = SCALARS.issuperset
REMEDY = (
    "emit None, numbers, str, bytes, dates and times, tuples, lists, dicts or sets of these, "
    "or objects of a dataclass or NamedTuple that you define at the top of the job's module"
)

# The type codes of the extensions.
_INT, _TEXT, _TUPLE, _LIST, _DICT, _OBJECT, _MEMBER, _CLASS, _ZONE, _NUMPY_SCALAR, _NUMPY_ARRAY, _TABLE, _ROW, _CONSTANT = range(1, 15)
_DATE = 15
_DATETIME = 16
_ZONE_AT_OFFSET = 17
_RECORD = 18
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder().decode


def pack(value: Any) -> Packed:
    """Return the packed form of a value. Later changes to the value do not affect the result.

    Raises:
        DataError: the value could not be restored faithfully.
    """
    kind = type(value)
    if kind in SCALARS or (kind is tuple and are_scalars(map(type, value))):
        return value
    try:
        return (_PACKERS.get(kind) or _packer_of(kind))(value)
    except RecursionError:
        raise refusal(value, "is nested too deeply, or contains itself") from None


def are_plain(values: Collection[Any], depth: int = 3) -> bool:
    """Return whether all values fit the type `Nested`. The msgspec library restores these values exactly, so they need no packing."""
    types = set(map(type, values))
    if tuple not in types:
        return types <= _CELLS
    tuples = values if len(types) == 1 else [value for value in values if type(value) is tuple]
    return depth > 0 and types - _ROWS <= _CELLS and are_plain(list(chain.from_iterable(tuples)), depth - 1)


_Cell = str | int | float | bool | None
Nested = _Cell | tuple[_Cell | tuple[_Cell | tuple[_Cell, ...], ...], ...]
"""Any scalar except bytes, or tuples of such scalars, nested at most three deep."""


def unpack(packed: Packed) -> Any:
    """Return the value that was packed."""
    if type(packed) is Ext:
        return _UNPACKERS[packed.code](cast(bytes, packed.data))
    # MessagePack decodes a tuple as a list. Real lists are packed as extensions, so a list here was always a tuple.
    return tuple([unpack(item) if type(item) in _NEEDS_UNPACKING else item for item in packed]) if type(packed) is list else packed


_NEEDS_UNPACKING = frozenset({Ext, list})
"""The types of tuple items that must be unpacked too.

`list` is among them because a key may be a nested tuple that was never packed (see `key_order.kind_of`), and MessagePack decodes its inner
tuples as lists.
"""


def size_of(packed: Packed) -> int:
    """Return roughly how many bytes of memory a packed value takes."""
    return getsizeof(packed) + (len(cast(bytes, packed.data)) if type(packed) is Ext else 0)


def encoded(entries: list[Any]) -> bytes:
    """Encode a list as MessagePack. Its items are packed values, or lists and tuples of packed values."""
    try:
        return _encode(entries)
    except OverflowError, UnicodeEncodeError:
        # Huge integers and lone surrogates are rare, so we search for them only after encoding has failed.
        return _encode([_escape_unencodable(entry) for entry in entries])


def refusal(value: Any, why: str, hint: str = REMEDY, cannot: str = "cannot be sent from map to reduce") -> DataError:
    """Return the error for a value that cannot be serialized.

    `cannot` is the part of the message that says what failed, such as "cannot be a key".
    """
    kind = type(value)
    name = kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"
    return DataError(f"a value of type {name} {cannot}: it {why}: {short_repr(value)}", hint=hint)


def _escape_unencodable(packed: Any) -> Any:
    """Wrap values in extensions if MessagePack cannot encode them.

    These values are integers beyond 64 bits, and text with lone surrogates.
    """
    if type(packed) is int and not -(2**63) <= packed < 2**64:
        return Ext(_INT, packed.to_bytes(packed.bit_length() // 8 + 1, "big", signed=True))
    if type(packed) is str and not packed.isascii():
        try:
            packed.encode()
        except UnicodeEncodeError:
            return Ext(_TEXT, packed.encode("utf-8", "surrogatepass"))
    if type(packed) in (tuple, list):
        return [_escape_unencodable(item) for item in packed]
    return packed


# -- containers


def _encode_items(items: Iterable[Any]) -> bytes:
    """Pack each item, and encode the list of them as bytes."""
    return encoded([pack(item) for item in items])


def _pack_tuple(value: tuple[Any, ...]) -> Ext:
    """Pack a tuple that is not flat. Most such tuples are tables (tuples of flat rows), which are encoded in a single call."""
    if _ROWS.issuperset(map(type, value)) and _CELLS.issuperset(map(type, chain.from_iterable(value))):
        try:
            return Ext(_TABLE, _encode(value))
        except OverflowError, UnicodeEncodeError:  # long integers and lone surrogates
            pass
    return Ext(_TUPLE, _encode_items(value))


_ROWS = frozenset({tuple})
_CELLS = SCALARS - {bytes}


def _decode_items(data: bytes) -> list[Any]:
    """Decode and unpack the items that `_encode_items` wrote."""
    return [unpack(item) for item in _decode(data)]


def _unpack_dict(data: bytes) -> dict[Any, Any]:
    items = iter(_decode_items(data))
    return dict(zip(items, items, strict=True))


# -- objects


def _pack_record(record: RecordClass, value: Any) -> Ext:
    """Pack an object of a data class or attrs class: its class, the names of its attributes, and their values."""
    attributes = attributes_of(value, record)
    if not all(name in attributes for name in record.names):  # A field is unset, or a descriptor keeps it elsewhere.
        return _pack_object(value)
    return Ext(_RECORD, _encode_items((_reference(value, record.cls), tuple(attributes), *attributes.values())))


def _unpack_record(data: bytes) -> Any:
    reference, names, *values = _decode_items(data)
    kind = _checked_class(class_registry.current().resolved(reference), lambda kind: kind.__eq__ is not object.__eq__)
    if (record := record_class(kind)) is None:
        raise DataError(f"{reference} is not a data class or attrs class here", hint="read the data with the class that wrote it")
    return record_with(dict(zip(names, values, strict=True)), record)


def _pack_frozen_mapping(value: Any) -> Ext:
    if type(value) in FROZENDICTS:
        return _packed_parts(value, (dict(value),), skip_init=False, kind=frozendict)
    if not needs_constructor(value):
        return _pack_object(value)
    return _packed_parts(value, (dict(value),), skip_init=False)


def _pack_object(value: Any) -> Ext:
    """Pack an object through `__reduce_ex__`, as `pickle` does.

    Reject the object unless it can be rebuilt from its class, arguments and state.
    """
    kind: Any = type(value)
    if kind is SENTINEL:
        raise refusal(value, "equals only itself, so its copy would not equal it", "use None, or a member of an enum")
    if kind.__eq__ is object.__eq__:
        raise refusal(value, "has no ==, so its copy would not equal it", "make its class a dataclass, or define __eq__")
    try:
        reduced = value.__reduce_ex__(4)
    except Exception as error:
        raise refusal(value, f"cannot be copied ({error})") from None
    # If `__reduce_ex__` returns a string, the string names a singleton in the module of the class.
    if isinstance(reduced, str):
        return Ext(_CONSTANT, _encode_items((_reference(value, kind), reduced)))
    factory, arguments, *rest = reduced
    if factory is copyreg.__newobj__ and arguments[0] is kind:  # type: ignore[attr-defined]
        arguments = arguments[1:]
        skip_init = True
    elif factory is kind:
        skip_init = False
    else:
        raise refusal(value, "needs a function of its own to be copied")
    return _packed_parts(value, arguments, *rest[:3], skip_init=skip_init)


def _packed_parts(
    value: Any, arguments: Any, state: Any = None, items: Any = None, pairs: Any = None, *, skip_init: bool, kind: type | None = None
) -> Ext:
    """Pack an object as the parts that `__reduce__` returns.

    With `skip_init`, the arguments are for `__new__` alone. `kind` is the class that rebuilds the object, if that isn't its own.
    """
    parts = (_reference(value, kind or type(value)), skip_init, arguments, state, items and list(items), pairs and list(pairs))
    return Ext(_OBJECT, _encode_items(parts))


def _unpack_object(data: bytes) -> Any:
    """Rebuild an object that `_pack_object` packed."""
    reference, skip_init, arguments, state, items, pairs = _decode_items(data)
    kind: Any = _checked_class(class_registry.current().resolved(reference), lambda kind: kind.__eq__ is not object.__eq__)
    if not skip_init:
        instance = kind(*arguments)
    elif is_named_tuple(kind) and len(arguments) == len(kind._fields):
        instance = tuple.__new__(kind, arguments)
    else:
        instance = kind.__new__(kind, *arguments)
    for item in items or ():
        instance.append(item)
    for key, item in pairs or ():
        instance[key] = item
    if state is not None:
        _restore(instance, state)
    return instance


def _unpack_constant(data: bytes) -> Any:
    """Return a singleton, by looking up its name in the module of its class."""
    reference, name = _decode_items(data)
    kind = class_registry.current().resolved(reference)
    singleton = getattr(sys.modules.get(kind.__module__), name, None)
    if type(singleton) is not kind:
        raise DataError(f"map output refers to {kind.__module__}.{name}, which is not a {kind.__qualname__} here")
    return singleton


def _pack_row(value: Row) -> Ext:
    """Pack a row of a collection. The column names are included, so the row can be rebuilt even if its class has no reference."""
    return Ext(_ROW, _encode_items((class_registry.current().reference(type(value)), value.schema.names, tuple(value))))


def _unpack_row(data: bytes) -> Row:
    """Rebuild a row that `_pack_row` packed."""
    from bloompy.schema import Row  # This import is late because plain jobs have no rows.

    reference, names, values = _decode_items(data)
    if reference is None:
        kind: type = _row_class(names)
    else:
        kind = _checked_class(class_registry.current().resolved(reference), lambda kind: issubclass(kind, Row))
    return cast("type[Row]", kind).make(values)


@cache
def _row_class(names: tuple[str, ...]) -> type[Row]:
    from bloompy.schema import Column, schema_of

    return schema_of([Column(name) for name in names]).row


def _checked_class(kind: type, fits: Callable[[Any], bool]) -> type:
    """Return the class if `fits` accepts it, and raise DataError otherwise.

    `fits` tests whether `pack` could have written a reference to the class. The check keeps forged map output from creating objects of
    arbitrary classes, such as processes.
    """
    if not fits(kind):
        raise DataError(f"map output refers to the class {kind.__qualname__}, which map cannot emit")
    return kind


def _restore(instance: Any, state: Any) -> None:
    """Set the state of a new object, as `pickle` does."""
    if hasattr(instance, "__setstate__"):
        instance.__setstate__(state)
        return
    for name, value in merged_state(state).items():
        object.__setattr__(instance, name, value)  # This also works for frozen classes.


def _reference(value: Any, kind: type) -> str:
    reference = class_registry.current().reference(kind)
    if reference is None:
        hint = "define or import the class at the top of the job's module, not within a function"
        raise refusal(value, "has a class that reduce tasks cannot import", hint)
    return reference


def _pack_member(value: Any) -> Ext:
    """Pack a member of an enum by its name. If the enum has no member of that name, as with combined flags, pack the value instead."""
    kind = type(value)
    name = value.name
    by_name = kind.__members__.get(name) is value
    return Ext(_MEMBER, _encode_items((_reference(value, kind), by_name, name if by_name else value.value)))


def _unpack_member(data: bytes) -> Any:
    reference, by_name, name_or_value = _decode_items(data)
    kind: Any = _checked_class(class_registry.current().resolved(reference), lambda kind: issubclass(kind, Enum))
    return kind[name_or_value] if by_name else kind(name_or_value)


def _unpack_zone(data: bytes) -> Any:
    from zoneinfo import ZoneInfo

    return ZoneInfo(data.decode())


def _pack_zone(value: Any) -> Ext:
    if value.key is None:
        raise refusal(value, "is a time zone without a name", "create it with ZoneInfo(name)")
    return Ext(_ZONE, value.key.encode())


def _pack_zone_at_offset(value: Any) -> Ext:
    name, offset = value.__reduce__()[1]
    return Ext(_ZONE_AT_OFFSET, _encode((name, offset // timedelta(seconds=1))))


def _unpack_zone_at_offset(data: bytes) -> Any:
    from bloompy_mr.data.named_zones import zone_at

    name, offset_s = _decode(data)
    return zone_at(name, timedelta(seconds=offset_s))


# -- dates: logs are full of them, and packing them as general objects would take most of a job's time


def _pack_datetime(value: datetime) -> Ext:
    """Pack a datetime as the 10 bytes of its pickle state, followed by an encoded list that holds its time zone, if any."""
    state, *zone = _state(value)
    if zone and type(zone[0]) is timezone:
        return Ext(_DATETIME, state + _packed_offset(*zone[0].__reduce__()[1]))
    return Ext(_DATETIME, state + _encode_items(zone))


def _state(value: date) -> tuple[Any, ...]:
    """Return the arguments by which `pickle` rebuilds a date or datetime: its state as bytes, and its time zone if it has one."""
    return cast(tuple[Any, ...], value.__reduce_ex__(4)[1])


@lru_cache(maxsize=256)
def _packed_offset(*arguments: Any) -> bytes:
    return _encode_items([timezone(*arguments)])


def _unpack_datetime(data: bytes) -> datetime:
    make: Any = datetime
    return cast(datetime, make(data[:10], *_unpack_zones(data[10:], class_registry.current())))


@lru_cache(maxsize=256)
def _unpack_zones(data: bytes, known: class_registry.JobClassRegistry) -> list[Any]:
    """Return a list with the time zone of a datetime, or an empty list.

    `known`, the job's class registry, serves only as part of the cache key. The zone's class may belong to the job, so another job must not
    reuse the result.
    """
    return _decode_items(data)


# -- numpy


def _numpy() -> Any:
    try:
        import numpy
    except ImportError:
        hint = "install numpy there, or emit value.item()"
        raise DataError("map emitted numpy values, but numpy is not installed where reduce runs", hint=hint) from None
    return numpy


def _pack_numpy_scalar(value: Any) -> Ext:
    if value.dtype.char in "SU":
        return Ext(_NUMPY_SCALAR, _encode_items((value.dtype.char, value.item())))
    if value.dtype.hasobject or value.dtype.fields:
        raise refusal(value, "is a numpy record", "emit value.item()")
    return Ext(_NUMPY_SCALAR, _encode_items((_dtype_name(value.dtype), value.tobytes())))


def _unpack_numpy_scalar(data: bytes) -> Any:
    name, payload = _decode_items(data)
    dtype = _numpy().dtype(name)
    return dtype.type(payload) if name in "SU" else _numpy().frombuffer(payload, dtype)[0]


def _dtype_name(dtype: Any) -> str:
    """Return the name of a dtype: its one-letter code for booleans and numbers in native byte order, and otherwise `dtype.str`.

    The letter is preferred because `dtype.str` does not distinguish types of the same size, such as "q" and "l".
    """
    name: str = dtype.char if dtype.isnative and dtype.kind in "biufc" else dtype.str
    return name


def _pack_numpy_array(value: Any) -> Ext:
    if value.dtype.hasobject or value.dtype.fields:
        raise refusal(value, f"is an array of {value.dtype}", "emit value.tolist()")
    return Ext(_NUMPY_ARRAY, _encode_items((_dtype_name(value.dtype), value.shape, value.tobytes())))


def _unpack_numpy_array(data: bytes) -> Any:
    name, shape, payload = _decode_items(data)
    return _numpy().ndarray(shape, name, bytearray(payload))


# -- dispatch by type and by type code

_PACKERS: dict[type, Callable[[Any], Ext]] = {
    tuple: _pack_tuple,
    list: lambda value: Ext(_LIST, _encode_items(value)),
    dict: lambda value: Ext(_DICT, _encode_items(chain.from_iterable(value.items()))),
    date: lambda value: Ext(_DATE, _state(value)[0]),
    datetime: _pack_datetime,
}
_UNPACKERS: dict[int, Callable[[bytes], Any]] = {
    _INT: lambda data: int.from_bytes(data, "big", signed=True),
    _TEXT: lambda data: data.decode("utf-8", "surrogatepass"),
    _TUPLE: lambda data: tuple(_decode_items(data)),
    _TABLE: msgspec.msgpack.Decoder(tuple[tuple[str | int | float | bool | None, ...], ...]).decode,
    _LIST: _decode_items,
    _DICT: _unpack_dict,
    _OBJECT: _unpack_object,
    _RECORD: _unpack_record,
    _MEMBER: _unpack_member,
    _CLASS: lambda data: class_registry.current().resolved(_decode(data)),
    _ZONE: _unpack_zone,
    _ZONE_AT_OFFSET: _unpack_zone_at_offset,
    _NUMPY_SCALAR: _unpack_numpy_scalar,
    _NUMPY_ARRAY: _unpack_numpy_array,
    _ROW: _unpack_row,
    _CONSTANT: _unpack_constant,
    _DATE: cast(Any, date),
    _DATETIME: _unpack_datetime,
}


def _packer_of(kind: type) -> Callable[[Any], Ext]:
    """Choose the function that packs objects of a class, and cache it in `_PACKERS`."""
    packer: Callable[[Any], Ext]
    if issubclass(kind, Enum):
        packer = _pack_member
    elif class_registry.is_row_class(kind):
        packer = _pack_row
    elif issubclass(kind, type):  # A class can be a value, for example the `default_factory` of a defaultdict.
        packer = lambda value: Ext(_CLASS, _encode(_reference(value, value)))  # noqa: E731
    elif (kind.__module__, kind.__qualname__) == ("zoneinfo", "ZoneInfo"):
        packer = _pack_zone
    elif (zones := sys.modules.get("bloompy_mr.data.named_zones")) and kind is zones.ZoneAtOffset:
        packer = _pack_zone_at_offset
    elif kind.__module__ == "numpy" and kind.__name__ == "ndarray":
        packer = _pack_numpy_array
    elif kind.__module__ == "numpy" and hasattr(kind, "dtype"):
        packer = _pack_numpy_scalar
    elif (record := record_class(kind)) and is_plain_record(kind):
        packer = partial(_pack_record, record)
    elif is_frozen_mapping(kind):
        packer = _pack_frozen_mapping
    else:
        packer = _pack_object
    _PACKERS[kind] = packer
    return packer
