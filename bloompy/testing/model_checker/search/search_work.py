"""Counts the work of a breadth-first search, so that other searches can get a share of it.

A unit of work takes roughly a microsecond. Unlike a time, it is the same on every machine.
"""

from __future__ import annotations

from typing import NamedTuple

from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch

WORK_PER_TICK = 300
_WORK_PER_KEY = 60


def work_without_ticks(search: BreadthFirstSearch) -> int:
    """Return the work that a search has done, apart from evaluating ticks."""
    return expansion_work(search) + _WORK_PER_KEY * search.tables.key_count


def expansion_work(search: BreadthFirstSearch) -> int:
    """Return the work that a search has done with moves that were cached already."""
    # Most transitions of a "set" are repeats that change nothing, and the search only counts those.
    transitions_per_unit = 32 if search.packing.space.network.keeps_delivered else 4
    return len(search.codes) + search.transitions // transitions_per_unit


class SearchWork(NamedTuple):
    """How far a search has come.

    Attributes:
        done: its work so far.
        least: an estimate of the least work that it needs to pass, for which it has to expand the states that are waiting.
    """

    done: int
    least: int

    @classmethod
    def of(cls, search: BreadthFirstSearch, tick_count: int) -> SearchWork:
        """Return the work of a search that has itself evaluated this many ticks."""
        done = work_without_ticks(search) + WORK_PER_TICK * tick_count
        return cls(done, done * len(search.codes) // max(1, search.expanded))
