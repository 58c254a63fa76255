"""Tells the workload of a model about *cues*: the moments at which new work is most likely to reveal a bug.

`bloompy/testing/playing/volleys.py` decides what to do at each.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bloompy.sim.clock import CallQueue
from bloompy.testing.fault_search.nemesis.tick_novelty import RecentTicks
from bloompy.testing.fault_search.nemesis.tick_signatures import TickSignature

_RARE_NOVELTY = 0.5
"""A tick is rare if it weighs more than this on the scale "novel"."""


class CueSource:
    """Finds the cues of one run, in which faults are possible for about `exposed_s`.

    Attributes:
        listener: gets the kind of each cue, which is "outage", "frame" or "rare", and the address of its node. Most runs have none.
    """

    def __init__(self, agenda: CallQueue, exposed_s: float) -> None:
        self._agenda = agenda
        self._recent_ticks = RecentTicks(exposed_s)
        self.listener: Callable[[str, str], None] | None = None

    def on_fault(self, victim: str, *, hits_one_frame: bool) -> None:
        """Take note that a fault begins."""
        self._give("frame" if hits_one_frame else "outage", victim)

    def on_tick(self, address: str, signature: TickSignature) -> None:
        """Take note of a tick. One that only takes an input is no cue, or the work would keep releasing itself."""
        if signature.acts and not signature.is_fed and self._recent_ticks.add(address, signature, self._agenda.now) > _RARE_NOVELTY:
            self._give("rare", address)

    def _give(self, kind: str, address: str) -> None:
        if self.listener is not None:  # The node is in the middle of a tick, so the listener hears of it afterwards.
            self._agenda.at(self._agenda.now, partial(self.listener, kind, address), idle=True)
