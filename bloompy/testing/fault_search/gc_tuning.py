"""Speeds up a campaign by running the garbage collector only between runs."""

from __future__ import annotations

import gc
from collections.abc import Iterable, Iterator
from functools import cache

from bloompy.base.gc_pause import age_all_objects, gc_disabled

_RUNS_PER_YOUNG_COLLECTION = 5
"""After this many runs, the youngest generation is collected.

The objects of so few runs are still in the CPU's cache, so collecting them takes half as long as it would later. With even fewer runs,
more objects would survive: the caller still holds the latest run.
"""

_RUNS_PER_COLLECTION = 50
"""After this many runs, the two young generations are collected."""

_RUNS_PER_FULL_COLLECTION = 1_000
"""After this many runs, all generations are collected."""

_MANY_OBJECTS = 100_000
"""A first run that leaves more new objects than this has probably loaded large programs, which stay."""


def with_batched_gc[T](runs: Iterable[T]) -> Iterator[T]:
    """Yield the items of `runs` with automatic garbage collection turned off. Collect garbage after every few items instead.

    A run creates thousands of objects, keeps them all, and drops them together. The automatic collector would scan these objects
    again and again, which takes a fifth of the time.

    When the loop ends, even early, the collector is turned on again if it was on before.
    """
    with gc_disabled():
        for number, run in enumerate(runs, 1):
            yield run
            if number == 1 and gc.get_count()[0] > _MANY_OBJECTS:
                _age_objects_once()
            if number % _RUNS_PER_FULL_COLLECTION == 0:
                gc.collect(2)
            elif number % _RUNS_PER_COLLECTION == 0:
                gc.collect(1)
            elif number % _RUNS_PER_YOUNG_COLLECTION == 0:
                gc.collect(0)


@cache
def _age_objects_once() -> None:
    """Spare the young collections all objects so far. Further calls do nothing, because each leaves a run's garbage for a full one."""
    age_all_objects()
