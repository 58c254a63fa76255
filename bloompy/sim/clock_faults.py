"""`ClockFaults`: decides the errors of the nodes' clocks. A clock may be wrong from the start, run at the wrong speed, or jump.

A random run draws these faults, and a replay reads them from its schedule. A seed must always give the same run. So do not change the
order or the number of the random draws in this file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random

from attrs import define, field

from bloompy.sim.clock import CallQueue, NodeClock
from bloompy.sim.faults import NO_FAULTS, Faults
from bloompy.sim.schedule import DecisionLog

type Jump = Callable[[float, float | None], None]
"""Moves the clock of a running node forward by some seconds, and gives it a new speed unless that is None."""

_EXTREME_CHANCE = 0.5
"""The share of the jumps after which a clock is as wrong as the test allows. Most clock bugs need the largest error."""


@define
class _ClockErrors:
    """What the random faults have done to one clock. The test may have moved the clock further by hand.

    Attributes:
        jump: moves the clock.
        skew_s: by how many seconds these faults have put the clock ahead. A negative number means behind.
        sequence_number: the sequence number that orders the clock's jumps among the simultaneous calls of the agenda.
        jump_times_s: the virtual times of all jumps that are scheduled, or have happened.
    """

    jump: Jump
    skew_s: float
    sequence_number: int
    jump_times_s: list[float] = field(factory=list)


class ClockFaults:
    """Sets the clocks of the nodes wrong.

    Args:
        agenda: the queue of future calls, which has the virtual time.
        decisions: draws or replays each fault, and records it.
        mix: the limits of random faults in this run.
        counts: the number of faults of each kind. This class adds the faults that it causes.
    """

    def __init__(self, agenda: CallQueue, decisions: DecisionLog, mix: Faults, counts: Counter[str]) -> None:
        self._agenda = agenda
        self._decisions = decisions
        self._mix = mix
        self._counts = counts
        self._errors: dict[str, _ClockErrors] = {}  # by address

    def set_up(self, address: str, clock: NodeClock, jump: Jump, is_spared: bool) -> None:
        """Decide the skew and drift of a new node's clock, and apply them. In a replay, also schedule all the clock's jumps."""
        mix = NO_FAULTS if is_spared else self._mix
        skew_s = self._decisions.decide("skew", (address,), lambda random: _draw_skew(random, mix.skew_s))
        rate = self._decisions.decide("drift", (address,), lambda random: _draw_rate(random, mix.drift))
        self._counts.update(kind for kind, value in (("skew", skew_s), ("drift", rate)) if value is not None)
        clock.set(float(skew_s or 0.0), float(rate or 1.0))
        # A replay schedules all jumps now, and a random run draws them later. With a sequence number that we reserve now, a jump has the
        # same position among simultaneous calls in both kinds of run.
        self._errors[address] = _ClockErrors(jump, float(skew_s or 0.0), self._agenda.reserve())
        for decision in self._decisions.given("jump"):
            if decision.at[0] == address:
                self._schedule_jump(address, *decision.value)

    def is_about_to_jump(self, address: str) -> bool:
        """Return whether the node's clock has a jump that is scheduled for now or later."""
        return any(time_s >= self._agenda.now for time_s in self._errors[address].jump_times_s)

    def begin_jump(self, address: str, time_s: float, random: Random) -> None:
        """Draw a jump of the node's clock for a time in the future, and record it in the schedule.

        The schedule holds the error after the jump, not the distance of the jump. So the clock stays within `Faults.skew_s` even if
        shrinking removes the faults before this one.
        """
        errors = self._errors[address]
        max_skew_s = self._mix.skew_s
        if random.random() < _EXTREME_CHANCE:
            # We take the limit that is further away, so that the clock really moves.
            skew_s = -max_skew_s if (errors.skew_s or random.random() - 0.5) > 0 else max_skew_s
        else:
            skew_s = _draw_skew(random, max_skew_s) or 0.0
        # A time daemon that sets a clock also corrects its speed.
        rate = _draw_rate(random, self._mix.drift)
        self._decisions.note("jump", (address, len(errors.jump_times_s)), [time_s, float(skew_s), rate])
        self._schedule_jump(address, time_s, skew_s, rate)

    def _schedule_jump(self, address: str, time_s: float, skew_s: float, rate: float | None) -> None:
        errors = self._errors[address]
        # Two calls with the same time must not share a sequence number. Shrinking can give two jumps one time, or a time in the past.
        has_own_time = time_s not in errors.jump_times_s and time_s > self._agenda.now
        errors.jump_times_s.append(time_s)
        # The call has no owner, because a clock also jumps while its node is paused.
        self._agenda.at(
            time_s, partial(self._jump, address, skew_s, rate), idle=True, place=errors.sequence_number if has_own_time else None
        )

    def _jump(self, address: str, skew_s: float, rate: float | None) -> None:
        """Give the node's clock another error, unless the test has ended the faults."""
        if self._decisions.is_calm:
            return
        errors = self._errors[address]
        distance_s = round(skew_s - errors.skew_s, 6)
        errors.skew_s = skew_s
        errors.jump(distance_s, rate)
        self._counts["jump"] += 1


def _draw_skew(random: Random, max_skew_s: float) -> float | None:
    """Draw by how many seconds a clock is ahead; a negative number means behind. Return None for no skew."""
    if not max_skew_s:
        return None
    return round((2 * random.random() - 1) * max_skew_s, 6) or None


def _draw_rate(random: Random, max_drift: float) -> float | None:
    """Draw the speed of a clock, within `max_drift` of 1. Return None if no drift is allowed."""
    if not max_drift:
        return None
    return round(1 + (2 * random.random() - 1) * max_drift, 6)
