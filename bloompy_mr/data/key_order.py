"""Checks which values can be keys, and defines one total order over keys of all types.

Keys that are equal in Python are the same key, whatever their types: 1, 1.0, True and Decimal(1). All NaNs of one type are one key too.
Keys of different types sort in this order: None, numbers, NaN, text, bytes, tuples, dates and times, frozensets, everything else.

The function `place` returns the sort key that implements this order. The default partition function is built on the same sort keys.
Calling `place` is slow, so `kind_of` first summarizes the types of a batch of keys in a string, the *kind*.
For every kind except `MIXED`, Python's own comparison gives the same order, so the keys are sorted without `place`.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Collection, Iterable, Mapping, Set
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import cmp_to_key
from itertools import chain
from types import FunctionType, NoneType
from typing import Any

from bloompy.base.reload_caches import cached_until_reload
from bloompy.lattices.values import Map
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.records import RecordClass, record_class
from bloompy.values.zoned_times import zone_name_if_ambiguous
from bloompy_mr.data import class_registry
from bloompy_mr.data.serialization import pack, refusal, unpack
from bloompy_mr.errors import DataError

MIXED = "mixed"
"""The kind of a batch whose keys must be compared through `place`. Either their types differ, or their `<` is not reliable."""
EMPTY = "none"
"""The kind of an empty batch of keys."""
ALL_TEXT = "text"

NONE, NUMBER, NAN, TEXT, BYTES, TUPLE, DATE, DATETIME, TIME, TIMEDELTA, SET, OTHER = range(12)
"""The ranks of the types. A rank is the first item of a sort key."""

_SIMPLE = frozenset({NoneType, bool, int, str, bytes})
are_simple = _SIMPLE.issuperset
_KINDS = {str: ALL_TEXT, int: "number", bool: "number", float: "number", bytes: "bytes"}
_kind = _KINDS.get


def is_simple(key: Any) -> bool:
    """Return whether a key is None, a bool, int, str or bytes, or a flat tuple of these. These keys need no `check_key`."""
    return are_simple(map(type, key)) if type(key) is tuple else type(key) in _SIMPLE


def check_key(key: Any) -> None:
    """Check that a value can be used as a key.

    Raises:
        DataError: the key cannot be serialized, differs from its copy, or cannot be sorted (a set, or an object without `<`).
    """
    kind: Any = type(key)
    if kind in _SIMPLE:
        return
    if kind is tuple:
        for part in key:
            check_key(part)
        return
    if kind is float:
        return
    if kind is frozenset or kind is Map:
        for part in key if kind is frozenset else key.items():
            check_key(part)
        return
    if isinstance(key, Set):
        raise _invalid_key_error(key, "is a set, and sets cannot be sorted", "emit frozenset(key), or tuple(sorted(key))")
    copy = unpack(pack(key))
    if key != key and (kind is Decimal or kind.__module__ == "numpy"):
        return  # A NaN never equals its copy, but `with_shared_nans` makes it usable as a key.
    if not (copy == key and hash(copy) == hash(key)):
        hint = "if it contains nan, emit a plain tuple; otherwise, let == and hash() depend only on values"
        raise _invalid_key_error(key, "is not equal to a copy of itself", hint)
    if _is_unordered_enum(kind) or _sorted_fields(kind) or _is_sorted_by_items(kind):
        return
    try:
        key < key  # noqa: B015
    except TypeError:
        hint = "emit a tuple or a text instead, or declare the class with @dataclass(frozen=True), or define __lt__"
        raise _invalid_key_error(key, "has no order", hint) from None


def with_shared_nans(key: Any, nans: dict[type, Any]) -> Any:
    """Replace each NaN in a key with one shared NaN object of the same type, and return the key.

    Sharing is necessary because a dict finds a NaN only by identity.

    Args:
        key: a key that has passed `check_key`.
        nans: the shared NaN of each type, which is the first one seen. This function adds to the dict.
    """
    if type(key) is tuple:
        return tuple([with_shared_nans(part, nans) for part in key])
    return key if key == key else nans.setdefault(type(key), key)


def check_hashable(key: Any) -> None:
    """Raise DataError for a key that has no hash, such as a list."""
    try:
        hash(key)
    except TypeError as error:
        raise _invalid_key_error(key, f"has no hash ({error})", "emit a tuple instead") from None


def _invalid_key_error(key: Any, why: str, hint: str) -> DataError:
    return refusal(key, why, hint, "cannot be a key")


# -- the order


DEPTH = 4
"""`kind_of` looks this many levels into nested tuples. Keys that are nested more deeply have the kind `MIXED`."""


def kind_of(keys: Collection[Any], depth: int = DEPTH) -> str:
    """Return the kind of a batch of keys: a string that describes their types, such as "text" or "(text,number)".

    The keys get a specific kind if they are all text, all numbers or all bytes. Tuples get a specific kind if their first items have one,
    their second items have one, and so on. Comparing keys of a specific kind directly gives the same order as `place`, but is faster.
    Such keys also need no `check_key`. All other batches are `MIXED`, and so is any batch with a NaN.
    The kind is `EMPTY` if there are no keys.
    """
    types = set(map(type, keys))
    if types == {tuple}:
        return _kind_of_tuples(keys, depth - 1) if depth else MIXED
    kinds = {_kind(key_type, MIXED) for key_type in types}
    if len(kinds) != 1:
        return MIXED if kinds else EMPTY
    return MIXED if float in types and any(map(operator.ne, keys, keys, strict=True)) else kinds.pop()


def _kind_of_tuples(keys: Collection[tuple[Any, ...]], depth: int) -> str:
    """Return the kind of a batch of tuples.

    If all tuples have the same length, the result lists a kind for each column: "(a,b)". Otherwise it has one kind for all items: "[a]".
    """
    width, *other_widths = set(map(len, keys))
    if other_widths:
        item_kind = kind_of(list(chain.from_iterable(keys)), depth)
        return MIXED if item_kind == MIXED else f"[{item_kind}]"
    # This avoids `zip(*keys)`, which would create an iterator for each key.
    columns = [kind_of(list(map(operator.itemgetter(i), keys)), depth) for i in range(width)]
    return MIXED if MIXED in columns else f"({','.join(columns)})"


def common(kinds: Iterable[str]) -> str:
    """Return the kind of the union of several batches of keys, given the kind of each batch."""
    distinct = set(kinds) - {EMPTY}
    if len(distinct) == 1:
        return distinct.pop()
    return MIXED if distinct else EMPTY


def sort_key_for_kind(kind: str) -> Callable[[Any], Any] | None:
    """Return the `key=` function for sorting keys of a kind, or None if the keys can be compared directly."""
    return place if kind == MIXED else None


def ordered(keys: Collection[Any], kind: str) -> list[Any]:
    """Return the keys in ascending order. The keys must be distinct, and `kind` must be their kind.

    Raises:
        DataError: two of the keys cannot be compared.
    """
    try:
        return sorted(keys, key=sort_key_for_kind(kind))
    except TypeError:
        # Sort again, one comparison at a time, so that the error can name the two keys.
        return sorted(keys, key=cmp_to_key(_compare_or_raise))


def _compare_or_raise(first: Any, second: Any) -> int:
    try:
        return -1 if place(first) < place(second) else 1
    except TypeError:
        raise unordered_keys_error(first, second) from None


def place(key: Any) -> tuple[Any, ...]:
    """Return the sort key of a key: a tuple that begins with the rank of its type. Equal keys get equal tuples."""
    if key is None:
        return (NONE,)
    kind: Any = type(key)
    if key != key:
        return (NAN, kind.__name__)
    if kind in _SORT_KEY_BY_TYPE:
        return _SORT_KEY_BY_TYPE[kind](key)
    if kind.__module__ == "numpy" and type(plain := key.item()) in _KINDS:
        return place(plain)
    # A subclass sorts like its base class, unless it defines its own `==`.
    for base, sort_key_of in _SORT_KEY_BY_TYPE.items():
        if isinstance(key, base) and kind.__eq__ is base.__eq__:
            return sort_key_of(key)
    if _is_unordered_enum(kind):
        unnamed_flags = [key.value] if key.name is None else []
        return (OTHER, "Enum", class_registry.name_of(kind), str(key.name), FieldsKey(key, unnamed_flags))
    if isinstance(key, Enum) and _class_with_eq(kind) is object:  # Its own `<` may not know the members of other enums.
        return (OTHER, "Enum", class_registry.name_of(kind), "", OpaqueKey(key))
    if _is_sorted_by_items(kind):
        return (OTHER, "collections.abc.Mapping", *sorted(map(place, key.items())))
    # Group the remaining keys by the class that defines their `==`, because equal objects share that class.
    eq_class = _class_with_eq(kind)
    name = eq_class.__qualname__
    if record := _sorted_fields(kind):
        return (OTHER, name, FieldsKey(key, record.compared_values(key)))
    plain_value_of = _PLAIN_VALUE_BY_CLASS.get((eq_class.__module__, name))
    return (OTHER, name, plain_value_of(key) if plain_value_of else OpaqueKey(key))


@cached_until_reload
def _class_with_eq(kind: Any) -> type:
    """Return the class that defines `==` for the objects of a class. All Structs share one method, which reads each class's own fields."""
    owner: type = next(cls for cls in kind.__mro__ if "__eq__" in vars(cls))
    return kind if owner.__module__ == "msgspec._core" else owner


def compared_fields(kind: Any) -> RecordClass | None:
    """Return the fields of a data class or attrs class if its decorator has generated its `==` from them, and otherwise None."""
    # A subclass with `eq=False` inherits an `==` that ignores the fields which it adds.
    record = record_class(_class_with_eq(kind))
    return record if record and record.is_compared_by_fields else None


@cached_until_reload
def _sorted_fields(kind: Any) -> RecordClass | None:
    """Return `compared_fields`, unless the author of the class has chosen another order than that of these fields."""
    record = record_class(kind)
    if record is None or record.has_own("__lt__"):
        return None
    fields = getattr(kind, "__attrs_attrs__", ()) if isinstance(kind.__lt__, FunctionType) else ()
    if any((field.order, field.order_key) != (field.eq, field.eq_key) for field in fields):
        return None
    return compared_fields(kind)


@cached_until_reload
def _is_sorted_by_items(kind: Any) -> bool:
    """Return whether a class is a frozen mapping without an order, and we know that its `==` is that of a dict."""
    if not is_frozen_mapping(kind) or isinstance(kind.__lt__, FunctionType):
        return False
    eq_class = _class_with_eq(kind)
    return eq_class in (dict, Mapping) or eq_class.__name__ in ("frozendict", "immutabledict")


def _is_unordered_enum(kind: Any) -> bool:
    """Return whether a class is an enum that defines neither `==` nor `<`. Its members are then sorted by name."""
    plain: Any = object
    return issubclass(kind, Enum) and (kind.__eq__, kind.__lt__) == (plain.__eq__, plain.__lt__)


def _number(key: Any) -> tuple[Any, ...]:
    return (NUMBER, key)


def _datetime(key: datetime) -> tuple[Any, ...]:
    sort_key = (DATETIME, *_moment(key, key.replace(tzinfo=None, fold=0) - datetime.min))
    # If the clocks of a zone repeat or skip a time, it equals no time of another zone (PEP 495).
    zone_name = key.tzinfo and zone_name_if_ambiguous(key)
    return (*sort_key, zone_name) if zone_name else sort_key


def _time(key: time) -> tuple[Any, ...]:
    return (TIME, *_moment(key, datetime.combine(date.min, key.replace(tzinfo=None, fold=0)) - datetime.min))


def _moment(key: datetime | time, since: timedelta) -> tuple[bool, int]:
    """Return whether the key has a time zone, and its time in microseconds (in UTC if it has a zone).

    The flag comes first, because times with and without a zone cannot be compared. `since` is the local time since `datetime.min`.
    """
    offset = key.replace(fold=0).utcoffset()
    return offset is not None, (since - (offset or timedelta())) // _MICROSECOND


_MICROSECOND = timedelta(microseconds=1)
# For each type, the function that makes its sort key. `datetime` precedes `date`, because it is a subclass of `date`.
_SORT_KEY_BY_TYPE: dict[type, Callable[[Any], tuple[Any, ...]]] = {
    int: _number,
    float: _number,
    Decimal: _number,
    Fraction: _number,
    str: lambda key: (TEXT, key),
    bytes: lambda key: (BYTES, key),
    tuple: lambda key: (TUPLE, *map(place, key)),
    datetime: _datetime,
    date: lambda key: (DATE, key.toordinal()),
    time: _time,
    timedelta: lambda key: (TIMEDELTA, key // _MICROSECOND),
    frozenset: lambda key: (SET, *sorted(map(place, key))),
    Map: lambda key: (OTHER, "bloompy.Map", *sorted(map(place, key.items()))),
}
# Some standard classes are sorted by a plain value, such as a UUID by its integer. Each function here returns that value.
# The dict's key is the module and the name of the class that defines `==`.
_PLAIN_VALUE_BY_CLASS: dict[tuple[str, str], Callable[[Any], Any]] = {
    ("uuid", "UUID"): lambda key: key.int,
    ("ipaddress", "_BaseAddress"): lambda key: (key.version, int(key)),
}


class OpaqueKey:
    """Wraps a key of an unknown class for sorting. Each comparison checks that the key's `<` agrees with its `==`."""

    __slots__ = ("key",)

    def __init__(self, key: Any) -> None:
        self.key = key

    def __eq__(self, other: object) -> bool:
        return isinstance(other, OpaqueKey) and bool(self.key == other.key)

    __hash__ = None  # type: ignore[assignment]

    def __lt__(self, other: OpaqueKey) -> bool:
        before = _is_less(self.key, other.key)
        # In a total order, exactly one of "less", "greater" and "equal" holds.
        if before + _is_less(other.key, self.key) + (self == other) != 1:
            raise unordered_keys_error(self.key, other.key)
        return before


class FieldsKey(OpaqueKey):
    """Sorts a key by its exact class, and then by the values that its `==` compares. These may have any types, such as None and text."""

    __slots__ = ("_places",)

    def __init__(self, key: Any, compared: Iterable[Any]) -> None:
        self.key = key
        self._places = list(map(place, compared))

    def __lt__(self, other: OpaqueKey) -> bool:
        if not isinstance(other, FieldsKey):
            return super().__lt__(other)
        if type(self.key) is type(other.key):
            return self._places < other._places
        # Two classes may have one name. Their references differ, and all tasks of a job agree on them.
        reference = class_registry.current().reference
        return str(reference(type(self.key))) < str(reference(type(other.key)))


def _is_less(first: Any, second: Any) -> bool:
    try:
        return bool(first < second)
    except TypeError:
        raise unordered_keys_error(first, second) from None


def unordered_keys_error(first: Any, second: Any) -> DataError:
    """Return the error for two keys that cannot be ordered."""
    return DataError(
        f"keys must have an order, but {first!r:.200} and {second!r:.200} have none: "
        "neither is less than the other, and they are not equal",
        hint="emit tuples of numbers and text as keys, or define a < that orders any two objects of the class",
    )


# -- sorting the values of a key, in jobs with `sort_values`


def value_sort_key(*, packed: bool) -> Callable[[Any], Any]:
    """Return the function that gives the sort key of a value. With `packed`, the function unpacks the value first."""
    return (lambda value: _value_sort_key(unpack(value))) if packed else _value_sort_key


def _value_sort_key(value: Any) -> Any:
    try:
        return place(value)
    except TypeError as error:
        raise _unsortable_value_error(value, error) from None


def sort_values_in_place(values: list[Any], by: Callable[[Any], Any]) -> list[Any]:
    """Sort the values in place, and return the list.

    Args:
        by: the result of `value_sort_key`.

    Raises:
        DataError: two of the values cannot be compared.
    """
    if len(values) > 1:
        try:
            values.sort(key=by if kind_of(values) == MIXED else None)
        except (TypeError, DataError) as error:
            raise _unsortable_value_error(values[0], error) from None
    return values


def _unsortable_value_error(value: Any, error: Exception) -> DataError:
    return DataError(
        f"sort_values cannot sort values such as {value!r:.200}: {str(error).partition(chr(10))[0]}",
        hint="emit tuples that begin with different numbers or texts, such as a time",
    )
