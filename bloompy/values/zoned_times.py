"""Finds the times that need the name of their zone to come back equal, and the zones for such names."""

from __future__ import annotations

from datetime import datetime, tzinfo
from functools import cache


def zone_name_if_ambiguous(moment: datetime) -> str:
    """Return the name of a time's `ZoneInfo`, if the clocks of that zone repeat or skip the time. Otherwise return "".

    In Python, such a time equals no time of another zone, not even the same instant in UTC (PEP 495).
    """
    name = getattr(moment.tzinfo, "key", None)
    if not isinstance(name, str) or moment.replace(fold=0).utcoffset() == moment.replace(fold=1).utcoffset():
        return ""
    return name


def zone_named(name: str) -> tzinfo:
    """Return the zone of a name that has come from another process. Raise ValueError if this machine does not list it."""
    from zoneinfo import ZoneInfo  # imported late, because few programs need it

    # `ZoneInfo` would try to import a package for an unknown name.
    if name not in _zone_names():
        raise ValueError(f"this machine has no time zone {name!r:.100}; install the package tzdata")
    return ZoneInfo(name)


@cache
def _zone_names() -> set[str]:
    from zoneinfo import available_timezones

    return available_timezones()
