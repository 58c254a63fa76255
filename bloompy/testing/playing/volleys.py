"""Holds generated work back, and releases it in short *volleys*: when a fault has just begun, or after a rare tick.

A timetable knows nothing of the faults, so most of its work is done before anything goes wrong, or long after. The nemesis does know them,
and gives *cues* (`nemesis/cue_source.py`). A run records the time of each piece of work as a decision. A replay therefore needs no cues,
and the work stays in place when shrinking leaves out the fault that has released it.
"""

from __future__ import annotations

from random import Random

from bloompy.sim.simulation import Simulation
from bloompy.sim.tasks import Answer

_USED_SHARE = 0.9
"""After this share of the time, all remaining work comes without waiting, so that faults can still hit it."""

_DIGITS = 9
"""Times have so many digits that none equals that of another event. A replay schedules them earlier, and so would break a tie otherwise."""

_SPONTANEOUS_SHARE = 0.85
_SPONTANEOUS_COUNTS = (4, 10, 16, 24)
"""So many cues come at random in this share of the time, because some protocols have neither ticks nor faults before their first input."""

_ENCORE_CHANCES = (0.0, 0.5, 0.9, 0.97)
"""The chance that all lanes begin another volley as soon as all have ended theirs. In a run with a high one, they contend all the time."""

_OPENING_CHANCE = 0.8
"""The chance that a `when` that has just become true is a cue. It lets a new leader do some work before the next fault."""

_VICTIM_GOES_ON = 0.75
_OTHERS_GO_ON = 0.3
"""The chance that a volley has yet another piece. The victim of an outage gets more, so that it has work which the others haven't seen."""

_VOLLEYS_PER_LANE = 6
"""In a lane with much work left, a fault or a rare tick releases so much that about this many volleys would use it up."""


class Volleys:
    """Decides when the generated work of one run comes, in the next `for_s` seconds.

    Attributes:
        has_cues: whether the run chooses the times. Otherwise it is a replay, which looks them up.
        end_s: when the remaining work stops waiting.
        longest_gap_s: the longest pause before a piece of a volley.
    """

    def __init__(self, sim: Simulation, for_s: float) -> None:
        self.sim = sim
        self.end_s = sim.now + _USED_SHARE * for_s
        self._lanes: list[Lane] = []
        self.has_cues = sim._listen_for_cues(self._on_cue)
        self.random = random = Random(f"{sim.seed} volleys")
        # Each run has its own chances, as in swarm testing.
        self._chances = {"outage": 0.9, "frame": random.choice((0.3, 0.9)), "rare": random.choice((0.1, 0.3, 0.6))}
        self._bystander_chance = random.choice((0.2, 0.6, 1.0))
        self.longest_gap_s = random.choice((1, 3, 10)) * max(sim.network.default_latency_s, 1e-4)
        self._encore_chance = random.choice(_ENCORE_CHANCES)
        self._spontaneous_left = random.choice(_SPONTANEOUS_COUNTS)
        if self.has_cues:
            for _ in range(self._spontaneous_left):
                sim.agenda.at(sim.now + _SPONTANEOUS_SHARE * for_s * random.random(), self._on_spontaneous_cue, idle=True)
            sim.agenda.at(self.end_s, self._release_all, idle=True)

    def lane(self, address: str, count: int) -> Lane:
        """Return a new lane for so many pieces of work at a node."""
        self._lanes.append(Lane(self, address, count))
        return self._lanes[-1]

    def lane_rests(self) -> None:
        """Take note that a lane has begun to wait for a cue."""
        if all(lane.is_resting for lane in self._lanes) and self.random.random() < self._encore_chance:
            for lane in self._lanes:
                lane.begin_volley(_VICTIM_GOES_ON, _VOLLEYS_PER_LANE)

    def _on_cue(self, kind: str, address: str) -> None:
        if self.random.random() < self._chances[kind]:
            for lane in self._lanes:
                is_victim = lane.address == address
                if is_victim or self.random.random() < self._bystander_chance:
                    lane.begin_volley(_VICTIM_GOES_ON if is_victim and kind == "outage" else _OTHERS_GO_ON, _VOLLEYS_PER_LANE)

    def _on_spontaneous_cue(self) -> None:
        """Begin a volley in all lanes at once, so that their work overlaps. These volleys together use up nearly all of it."""
        for lane in self._lanes:
            lane.begin_volley(_OTHERS_GO_ON, min(self._spontaneous_left, _VOLLEYS_PER_LANE))
        self._spontaneous_left -= 1

    def _release_all(self) -> None:
        for lane in self._lanes:
            lane.release_all()


class Lane:
    """Work at one node that comes one piece after the other, such as the operations of a client."""

    def __init__(self, volleys: Volleys, address: str, count: int) -> None:
        self._volleys = volleys
        self.address = address
        self._left = count  # The pieces that have no time yet.
        self._credit = 0  # How many of them belong to the current volley.
        self._waiter = Answer()  # Wakes the piece that waits for a volley.
        self._has_begun = False

    @property
    def is_resting(self) -> bool:
        """Whether the lane has no work left, or waits for a cue."""
        return not self._left or not self._waiter.done()

    async def turn(self, step: int) -> None:
        """Wait until the next piece is due. `step` is its number among the steps of `sim.operations`."""
        volleys = self._volleys
        sim = volleys.sim
        if volleys.has_cues:
            if not self._credit:
                self._waiter = Answer()
                if self._has_begun:
                    volleys.lane_rests()
                await self._waiter
            self._has_begun = True
            self._credit -= 1
            self._left -= 1
            due_s = round(sim.now + 1e-6 + volleys.longest_gap_s * volleys.random.random(), _DIGITS)
            sim._decisions.note("play", ("due", step), due_s)
        else:
            # A piece has no time if the recorded run failed before it was due.
            due_s = sim._decisions.decide("play", ("due", step)) or volleys.end_s
        if due_s > sim.now:
            alarm = Answer()
            sim.agenda.at(due_s, lambda: alarm.set_result(None))
            await alarm

    def condition_became_true(self) -> None:
        """Take note that the `when` of the next piece has just become true."""
        if not self._credit and self._volleys.random.random() < _OPENING_CHANCE:
            self._credit = self._volley_size(_OTHERS_GO_ON, _VOLLEYS_PER_LANE)

    def begin_volley(self, goes_on: float, volleys_left: int) -> None:
        """Release some pieces, unless the lane is still busy with earlier ones.

        Args:
            goes_on: the least chance of each further piece.
            volleys_left: the volley is so long that about this many would use up the lane.
        """
        if self._left and not self._credit and not self._waiter.done():
            self._credit = self._volley_size(goes_on, volleys_left)
            self._waiter.set_result(None)

    def _volley_size(self, goes_on: float, volleys_left: int) -> int:
        goes_on = max(goes_on, 1 - volleys_left / self._left)
        size = 1
        while size < self._left and self._volleys.random.random() < goes_on:
            size += 1
        return size

    def end_volley(self) -> None:
        """Wait for the next cue, after a timeout. Otherwise a client would spend its work on an outage, out of step with the others."""
        if self._volleys.sim.now < self._volleys.end_s:
            self._credit = 0

    def release_all(self) -> None:
        """Let the remaining pieces come without waiting for a cue."""
        self._credit = self._left
        self._waiter.set_result(None)
