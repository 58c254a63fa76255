"""Makes the clocks of `datetime` and the ids of `uuid` follow a simulated event loop. Everywhere else they do what they did before.

Programs and libraries import `datetime` and `uuid4` by name, so the objects themselves must change.
"""

from __future__ import annotations

import gc
import sys
import uuid
from collections.abc import Callable
from datetime import UTC, date, datetime, tzinfo
from functools import cache, partial
from typing import Any

from bloompy.sim.coroutines.function_wrapping import wrap_in_place
from bloompy.sim.coroutines.stdlib.sources import TaskSources, running_sources, sources_for

TODAY_READS_CLOCK = sys.version_info >= (3, 15)
"""Whether `date.today` reads the clock itself. Otherwise it asks `time.time`, which is simulated already."""
_GREGORIAN_OFFSET = 0x01B21DD213814000
"""The ids of versions 1 and 6 count in steps of 100 ns since 1582. This is their time at the start of 1970."""
_MULTICAST_BIT = 1 << 40
"""This bit marks a node that is random, and not the address of a network card."""


@cache
def simulate_datetime_and_uuid() -> None:
    """Change the classes of `datetime` and the functions of `uuid`. A further call changes nothing."""
    for function, simulated in (
        (uuid.uuid1, _uuid1),
        (uuid.uuid4, _uuid4),
        (uuid.uuid6, _uuid6),
        (uuid.uuid7, _uuid7),
        (uuid.uuid8, _uuid8),
    ):
        wrap_in_place(function, partial(_new_id, simulated))
    # Python lets nobody assign to a class that is written in C. But the garbage collector shows the dictionary behind its `vars`.
    (attributes,) = gc.get_referents(vars(_DATETIME))
    attributes["now"] = _SimulatedClassMethod(attributes["now"], _now)
    attributes["utcnow"] = _SimulatedClassMethod(attributes["utcnow"], _utcnow)
    if TODAY_READS_CLOCK:
        (attributes,) = gc.get_referents(vars(_DATE))
        attributes["today"] = _SimulatedClassMethod(attributes["today"], _today)
    sys._clear_internal_caches()  # Python has cached the old attributes.


# These are the real classes, even while a library for tests has put subclasses in the place of their names.
_DATETIME = type(datetime.min)
_DATE = type(date.min)


class _SimulatedClassMethod:
    """A descriptor that gives the real class method, unless a simulated loop is running."""

    def __init__(self, real: Any, simulated: Callable[..., date]) -> None:
        self._real = real
        self._simulated = simulated
        self.__doc__ = real.__doc__

    def __get__(self, instance: object, owner: type) -> Any:
        real = self._real.__get__(instance, owner)
        return real if running_sources() is None else partial(self._simulated, real, owner)


def _now(real: Callable[..., datetime], owner: type[datetime], /, tz: tzinfo | None = None) -> datetime:
    sources = sources_for(sys._getframe(1))
    return real(tz) if sources is None else owner.fromtimestamp(sources.time(), tz)


def _utcnow(real: Callable[..., datetime], owner: type[datetime], /) -> datetime:
    sources = sources_for(sys._getframe(1))
    return real() if sources is None else owner.fromtimestamp(sources.time(), UTC).replace(tzinfo=None)


def _today(real: Callable[..., date], owner: type[date], /) -> date:
    sources = sources_for(sys._getframe(1))
    return real() if sources is None else owner.fromtimestamp(sources.time())


def _new_id(simulated: Callable[..., uuid.UUID], real: Callable[..., uuid.UUID], /, *arguments: Any, **options: Any) -> uuid.UUID:
    sources = sources_for(sys._getframe(2))  # The frame between is that of `wrap_in_place`.
    return real(*arguments, **options) if sources is None else simulated(sources, *arguments, **options)


# RFC 9562 has the layouts of these ids. The constructor fills in the 4 bits of the version and the 2 bits of the variant.


def _uuid1(sources: TaskSources, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    steps, tail = _time_and_tail(sources, node, clock_seq)
    low, middle, high = steps & 0xFFFF_FFFF, steps >> 32 & 0xFFFF, steps >> 48
    return uuid.UUID(int=low << 96 | middle << 80 | high << 64 | tail, version=1)


def _uuid4(sources: TaskSources) -> uuid.UUID:
    return uuid.UUID(int=sources.uuid_random.getrandbits(128), version=4)


def _uuid6(sources: TaskSources, node: int | None = None, clock_seq: int | None = None) -> uuid.UUID:
    steps, tail = _time_and_tail(sources, node, clock_seq)
    high, low = divmod(steps, 1 << 12)
    return uuid.UUID(int=high << 80 | low << 64 | tail, version=6)


def _uuid7(sources: TaskSources) -> uuid.UUID:
    # A counter of 42 bits follows the milliseconds. It starts in its lower half, which leaves room to count.
    milliseconds = max(0, int(sources.time() * 1000))
    earliest = milliseconds << 42 | sources.uuid_random.getrandbits(41)
    milliseconds, counter = divmod(sources.increasing("uuid7", earliest), 1 << 42)
    high, low = divmod(counter, 1 << 30)
    return uuid.UUID(int=milliseconds << 80 | high << 64 | low << 32 | sources.uuid_random.getrandbits(32), version=7)


def _uuid8(sources: TaskSources, a: int | None = None, b: int | None = None, c: int | None = None) -> uuid.UUID:
    return uuid.UUID(int=_block(sources, a, 48) << 80 | _block(sources, b, 12) << 64 | _block(sources, c, 62), version=8)


def _time_and_tail(sources: TaskSources, node: int | None, clock_seq: int | None) -> tuple[int, int]:
    """Return the time and the last 62 bits for an id of version 1 or 6."""
    steps = sources.increasing("uuid1", _GREGORIAN_OFFSET + int(sources.time() * 10**7))
    if node is None:
        node = sources.uuid_random.getrandbits(48) | _MULTICAST_BIT
    return steps, _block(sources, clock_seq, 14) << 48 | _block(sources, node, 48)


def _block(sources: TaskSources, passed: int | None, bits: int) -> int:
    """Return the lowest bits of an argument, or random bits if the caller has passed none."""
    return sources.uuid_random.getrandbits(bits) if passed is None else passed % (1 << bits)
