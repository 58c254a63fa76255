"""Weighs a tick by how new it is to its node, so that a fault can hit a node that has just changed its role.

The weights of `fault_timing_weights.py` come from all runs of a campaign. To them, a new leader's first commit is as common as any other.
But many deep bugs need a fault at just such a first step, several times in a row. So the scales here look only at the current run.
"""

from __future__ import annotations

import math
from collections.abc import Hashable
from typing import Literal

type RecentScale = Literal["novel", "takeover"]
"""A way to weigh ticks by the recent ticks of the same run. A tick weighs at most 1.

- "novel": a tick weighs much if its node has not had a tick of this kind for a while.
- "takeover": the same, but only at the busiest node. These are the first steps of a new leader.
"""

RECENT_SCALES: tuple[RecentScale, ...] = ("novel", "takeover")

_MEMORY_SHARE = 0.15
"""In this fraction of a run, the count of a node's ticks of one kind falls to about a third."""

_ROUTINE_TICKS_PER_RUN = 6
"""A kind of tick is *routine* if an average run has at least so many of them."""

_ELECTION_FACTOR = 0.4
"""The weight on the scale "takeover" of a tick that is not routine. It may belong to an election that has no winner yet."""

_BYSTANDER_FACTOR = 0.03
"""The weight on the scale "takeover" of a tick at a node that is not the busiest. It is not 0, in case that nobody takes over."""


class RecentTicks:
    """Counts the ticks of each kind at each node, and forgets them gradually. Faults are possible for about `exposed_s` in the run."""

    def __init__(self, exposed_s: float) -> None:
        self._memory_s = max(_MEMORY_SHARE * exposed_s, 1e-6)
        self._counts: dict[tuple[str, Hashable], tuple[float, float]] = {}  # The count, and the time at which it was right.

    def add(self, address: str, kind: Hashable, now: float) -> float:
        """Count a tick, and return its weight on the scale "novel": 1 for the first of its kind, and 1/8 for a second right after it."""
        count, counted_s = self._counts.get((address, kind), (0.0, now))
        count *= math.exp((counted_s - now) / self._memory_s)
        self._counts[address, kind] = count + 1, now
        # The last digits of `exp` differ between systems, and must not change a run.
        return round((1 + count) ** -3, 6)


def takeover_weight(novelty: float, ticks_per_run: float, *, is_busiest: bool) -> float:
    """Return a tick's weight on the scale "takeover". `novelty` is its weight on "novel", and a run has `ticks_per_run` of its kind."""
    if not is_busiest:
        return novelty * _BYSTANDER_FACTOR
    return novelty if ticks_per_run >= _ROUTINE_TICKS_PER_RUN else novelty * _ELECTION_FACTOR
