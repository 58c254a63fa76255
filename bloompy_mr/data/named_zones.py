"""Makes the times of a named zone, such as Europe/Berlin, compare as instants.

If two datetimes have the same `tzinfo` object, Python compares, hashes and subtracts what their clocks show. So when the clocks go back,
02:30 in summer time equals 02:30 in winter time. If the objects differ, Python compares instants.
So a flow gives each time a `ZoneAtOffset`, of which there is one object for each UTC offset of a zone.
"""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Callable
from copy import copy
from datetime import UTC, datetime, timedelta, timezone
from functools import partial
from operator import is_
from types import GeneratorType
from typing import Any
from zoneinfo import ZoneInfo

import attrs

from bloompy.base.reload_caches import cached_until_reload
from bloompy.base.user_code.objects import SCALARS

_MANY_ITEMS = 100
_WITHOUT_TIMES = deque[tuple[Any, int]](maxlen=8)
"""The last containers with more than `_MANY_ITEMS` items in which `as_instant` has found no time, each with its length."""


class ZoneAtOffset(ZoneInfo):
    """A named zone that settles its repeated hour by a UTC offset, instead of by `datetime.fold`. Get one from `zone_at`.

    It keeps all rules of the zone. So `time.replace(hour=0)` is the local midnight, even on a day when the clocks change.
    Python treats a time as unequal to those of all other zones if its offset depends on `fold`. With this class, that never happens.

    Attributes:
        offset: the UTC offset that a time has if the zone allows two.
    """

    offset: timedelta

    def utcoffset(self, time: datetime | None, /) -> timedelta | None:
        offset = super().utcoffset(time)
        return offset if offset == self.offset else super().utcoffset(self._settled(time))

    def dst(self, time: datetime | None, /) -> timedelta | None:
        return super().dst(self._settled(time))

    def tzname(self, time: datetime | None, /) -> str | None:
        return super().tzname(self._settled(time))

    def fromutc(self, time: datetime, /) -> datetime:
        return in_zone(time.replace(tzinfo=UTC), self.key)

    def _settled(self, time: datetime | None) -> datetime | None:
        """Return the time with the `fold` that gives it this object's offset, or with `fold=0` if neither does."""
        # pandas gives one `tzinfo` to a whole column, and tells the hours apart by the `fold` of its own subclass of `datetime`.
        if type(time) is not datetime:
            return time
        later = time.replace(fold=1)
        return later if super().utcoffset(later) == self.offset else time.replace(fold=0)

    def __reduce__(self) -> tuple[Any, tuple[str, timedelta]]:
        return zone_at, (self.key, self.offset)

    def __repr__(self) -> str:
        return f"<{self.key} at {timezone(self.offset)}>"


_ZONES = dict[tuple[str, timedelta], ZoneAtOffset]()


def zone_at(name: str, offset: timedelta) -> ZoneAtOffset:
    """Return the object for the times of the named zone that have this UTC offset."""
    if (name, offset) not in _ZONES:
        zone = ZoneAtOffset.no_cache(name)
        zone.offset = offset
        _ZONES.setdefault((name, offset), zone)  # If two threads get here, both return the object of the first.
    return _ZONES[name, offset]


def in_zone(time: datetime, name: str) -> datetime:
    """Return the instant `time` as the local time of the named zone, with a `ZoneAtOffset`."""
    # The step through UTC turns a time that the clocks skip, such as 02:30 in spring, into the time that they show at that instant.
    # The result keeps its `fold`, because pandas reads that instead of the offset.
    local = time.astimezone(UTC).astimezone(ZoneInfo(name))
    return local.replace(tzinfo=zone_at(name, local.utcoffset() or timedelta()))


def depends_on_fold(value: Any) -> bool:
    """Return whether a value is a time in an hour that its zone repeats or skips. Python finds it unequal to all times of other zones."""
    return type(value) is datetime and value.utcoffset() != value.replace(fold=1 - value.fold).utcoffset()


def as_instant(value: Any) -> Any:
    """Return a datetime whose zone has several offsets in a form that compares as an instant. Return other values unchanged.

    This also converts the items of tuples, lists, sets and generators, and the fields of frozen data classes.
    """
    # Rules call this for each result of a function, so the common cases come first.
    kind = type(value)
    if kind in SCALARS or (kind in (tuple, list) and len(value) <= _MANY_ITEMS and SCALARS.issuperset(map(type, value))):
        return value
    try:
        return _converted(value)
    except RecursionError:  # The value contains itself, or is hundreds of levels deep.
        return value


def _converted(value: Any) -> Any:
    kind: Any = type(value)
    if kind in SCALARS:
        return value
    convert = _converter_for(kind)
    return value if convert is None else convert(value)


@cached_until_reload
def _converter_for(kind: Any) -> Callable[[Any], Any] | None:
    """Return the function that does the work of `as_instant` for a type, or None if its values stay as they are."""
    if kind is datetime:
        return _converted_time
    if kind in (tuple, list, set, frozenset):
        return partial(_converted_items, kind)
    if kind in (type({}.values()), type({}.items())):
        return _converted_view
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return partial(_converted_items, partial(tuple.__new__, kind))
    if kind in (GeneratorType, map, zip):
        return partial(map, as_instant)
    if getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
        return partial(_converted_fields, [field.name for field in dataclasses.fields(kind)])
    if "frozen" in getattr(kind.__setattr__, "__name__", "") and attrs.has(kind):
        return partial(_converted_fields, [field.name for field in attrs.fields(kind)])
    return None


def _converted_items(build: Callable[[Any], Any], items: Any) -> Any:
    """Return a container with converted items, or the container itself if it has no time to convert."""
    if len(items) <= _MANY_ITEMS:
        return items if SCALARS.issuperset(map(type, items)) else _rebuilt(build, items)
    # A function may return the same large table for each row. Searching it each time would make the rule quadratic.
    if any(items is known and len(items) == size for known, size in tuple(_WITHOUT_TIMES)):
        return items
    converted = items if SCALARS.issuperset(map(type, items)) else _rebuilt(build, items)
    if converted is items:
        _WITHOUT_TIMES.append((items, len(items)))
    return converted


def _converted_view(view: Any) -> Any:
    """Return the values or items of a dict as a converted list, or the view itself if it has no time to convert."""
    items = list(view)
    converted = _rebuilt(list, items)
    return view if converted is items else converted


def _rebuilt(build: Callable[[Any], Any], items: Any) -> Any:
    converted = list(map(_converted, items))
    return items if all(map(is_, converted, items, strict=True)) else build(converted)


def _converted_fields(names: list[str], value: Any) -> Any:
    """Return a copy of a frozen object with converted fields, or the object itself if it has no time to convert."""
    converted = value
    for name in names:
        old = getattr(value, name, None)
        if (new := _converted(old)) is not old:
            converted = copy(value) if converted is value else converted
            object.__setattr__(converted, name, new)
    return converted


def _converted_time(value: datetime) -> datetime:
    if value.tzinfo is None or value.tzinfo.utcoffset(None) is not None:
        return value
    # `zoneinfo` calls the name `key`, and pytz calls it `zone`.
    name = getattr(value.tzinfo, "key", None) or getattr(value.tzinfo, "zone", None)
    if name:
        try:
            return in_zone(value, name)
        except OverflowError, LookupError:  # UTC has no such year, or `zoneinfo` does not know the name.
            pass
    offset = value.utcoffset()
    return value if offset is None else value.replace(tzinfo=timezone(offset), fold=0)
