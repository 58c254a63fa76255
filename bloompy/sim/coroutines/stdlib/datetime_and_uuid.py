"""Makes `datetime.now`, `datetime.utcnow` and `uuid4` follow a simulated event loop. Everywhere else they do what they did before.

Programs and libraries import `datetime` and `uuid4` by name, so the objects themselves must change. `date.today` needs nothing, because it
asks `time.time`.
"""

from __future__ import annotations

import gc
import sys
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, tzinfo
from functools import cache, partial
from typing import Any

from bloompy.sim.coroutines.function_wrapping import wrap_in_place
from bloompy.sim.coroutines.stdlib.sources import running_sources, sources_for


@cache
def simulate_datetime_and_uuid() -> None:
    """Change the class `datetime` and the function `uuid4`. A further call changes nothing."""
    wrap_in_place(uuid.uuid4, _uuid4)
    # Python lets nobody assign to a class that is written in C. But the garbage collector shows the dictionary behind its `vars`.
    (attributes,) = gc.get_referents(vars(_DATETIME))
    attributes["now"] = _SimulatedClassMethod(attributes["now"], _now)
    attributes["utcnow"] = _SimulatedClassMethod(attributes["utcnow"], _utcnow)
    sys._clear_internal_caches()  # Python has cached the old attributes.


_DATETIME = type(datetime.min)
"""The real class, even while a library for tests has put a subclass in the place of its name."""


class _SimulatedClassMethod:
    """A descriptor that gives the real class method, unless a simulated loop is running."""

    def __init__(self, real: Any, simulated: Callable[..., datetime]) -> None:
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


def _uuid4(real: Callable[[], uuid.UUID]) -> uuid.UUID:
    sources = sources_for(sys._getframe(2))  # The frame between is that of `wrap_in_place`.
    return real() if sources is None else uuid.UUID(int=sources.uuid_random.getrandbits(128), version=4)
