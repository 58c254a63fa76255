"""`NodeFaults`: decides the crashes, disk errors and pauses of simulated nodes, when they are slow, and when their clocks jump.

A random run draws these faults, and a replay reads them from its schedule. Both use the `DecisionLog`.
A node can crash only at a *crash point*: after a tick, around an fsync, or before it sends a frame. A seed must always give the same run.
So do not change the order or the number of the random draws in this file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING, Any

from bloompy.base.human_readable_text import time_text
from bloompy.errors import StoreError
from bloompy.sim.clock import CallQueue, just_after
from bloompy.sim.clock_faults import ClockFaults
from bloompy.sim.faults import Faults, between
from bloompy.sim.schedule import DecisionLog
from bloompy.sim.slowdown_faults import SlowdownFaults

if TYPE_CHECKING:
    from bloompy.sim.node_host import SimHost

_CRASH_CHANCES = (0.3, 0.1, 0.03)
"""The possible probabilities of a crash at a crash point. Each run picks one value, so some runs crash early, and others later."""
_FAULT_CHANCE = 0.05
"""The probability of a pause, a slowdown or a jump of the clock after a tick, and of an error in an fsync.

It applies until the run has had its maximum number of such faults.
"""


class NodeFaults:
    """Decides whether a node has a fault. The simulation asks at each point where a fault could happen.

    Args:
        agenda: the queue of future calls, which has the virtual time.
        decisions: draws or replays each fault, and records it.
        mix: the rates and limits of random faults in this run.
        counts: the number of faults of each kind. This class adds the faults that it causes, except crashes.

    Attributes:
        crashes: whether any node can still crash. If not, callers can skip the crash points.
        draws_after_ticks: whether `after_tick` can begin any fault in this run. If not, callers can skip it.
        clocks: sets the clocks wrong.
        slowdowns: starves nodes, and makes their disks slow.
    """

    def __init__(self, agenda: CallQueue, decisions: DecisionLog, mix: Faults, counts: Counter[str]) -> None:
        self._agenda = agenda
        self._decisions = decisions
        self._mix = mix
        self._counts = counts
        # How many more random faults of each kind this run may have.
        self._faults_left = Counter(crash=mix.crashes, pause=mix.pauses, disk=mix.disk_errors, jump=mix.clock_jumps)
        self._faults_left.update(starve=mix.starvations, slow_disk=mix.slow_disks)
        self.clocks = ClockFaults(agenda, decisions, mix, counts)
        self.slowdowns = SlowdownFaults(agenda, decisions, mix, counts)
        draws = decisions.draws
        self._crash_chance = _CRASH_CHANCES[int(draws.random() * len(_CRASH_CHANCES))] if draws is not None else 0.0
        self.crashes = decisions.may("crash") and (draws is None or mix.crashes > 0)
        self.draws_after_ticks = bool(mix.pauses or mix.clock_jumps or mix.starvations or mix.slow_disks)
        self._armed: dict[str, Callable[[str, int], Any]] = {}  # by address, the function that `arm` got
        self._pause_places: dict[str, int] = {}  # by address, the sequence number that `set_pauses` reserved in the agenda

    def calm(self) -> None:
        """Allow no more random crashes, pauses, slowdowns, disk errors or jumps of clocks."""
        self._faults_left.clear()
        self.crashes = False

    def arm(self, address: str, decide: Callable[[str, int], Any]) -> None:
        """Let a function decide the next crash of a node, instead of a random draw.

        The function gets the name and the number of each crash point, and returns the same kind of value as `crash`.
        """
        self._armed[address] = decide
        self.crashes = True

    def is_armed(self, address: str) -> bool:
        """Return whether `arm` has set up a crash of this node that has not happened yet."""
        return address in self._armed

    def crash(self, node: SimHost, point: str, number: int) -> Any:
        """Decide whether a node crashes at a crash point.

        Args:
            node: the node that has reached the point.
            point: "tick", "before_sync", "in_sync", "after_sync" or "send". The server of a `LocalCluster` also has "io".
            number: the number of the tick, fsync or frame, counted over all starts of the node.

        Returns:
            None for no crash, or else the list [down_s, how]. `down_s` is the time until the restart, or None if the node stays down.
            `how` is "crash", "power" or "wipe".
        """
        if not self.crashes:
            return None
        if (armed := self._armed.get(node.address)) is not None and self._is_before_end():
            crash = self._decisions.decide("crash", (node.address, point, number), lambda random: armed(point, number))
            if crash is not None:
                del self._armed[node.address]
                self.crashes = bool(self._armed) or self._faults_left["crash"] > 0
        else:
            crash = self._decisions.decide("crash", (node.address, point, number), lambda random: self._draw_crash(node, random))
        if crash is not None:
            node.sim.notes.outage((node.address, point, number))
        return crash

    def disk_error(self, node: SimHost, number: int) -> StoreError | None:
        """Decide whether the node's fsync with this number fails.

        If it fails, return the error to raise. Also schedule the node's restart, unless the node stays down.
        """
        failure = self._decisions.decide("disk", (node.address, number), lambda random: self._draw_disk_error(node, random))
        if failure is None:
            return None
        why, down_s = failure
        node.sim.notes.outage((node.address, number))
        self._counts["disk"] += 1
        if down_s is not None:
            node.restart_plan.after_fault(float(down_s))
        return StoreError(f"the disk failed: {why}")

    def rot(self, node: SimHost) -> None:
        """Decide whether a bit flips on the disk of a node that is restarting, and flip it if so."""
        if node.incarnation > 1 and node.disk is not None:
            position = self._decisions.decide("rot", (node.address, node.incarnation), self._draw_rot)
            if position is not None and node.disk.rot(int(position)):
                self._counts["rot"] += 1

    def set_clock(self, node: SimHost) -> None:
        """Decide the errors of a new node's clock, and apply them."""

        def jump(distance_s: float, rate: float | None) -> None:
            node.set_clock(distance_s, rate)
            node.sim.notes.node("fault", node, f"the clock of {node.address} jumps by {time_text(distance_s)}")

        is_spared = node.sim.is_spared(node.address, self._mix.spare) or node.stand_in
        self.clocks.set_up(node.address, node.own_clock, jump, is_spared)

    def set_pauses(self, node: SimHost) -> None:
        """Prepare the pauses of a new node. In a replay, schedule all the node's pauses now."""
        # A replay schedules all pauses now, and a random run draws them later. The agenda runs simultaneous calls in the order of their
        # sequence numbers (`place`). We reserve a number now, so that a pause gets the same position in the trace in both kinds of run.
        self._pause_places[node.address] = self._agenda.reserve()
        for decision in self._decisions.given("pause"):
            if decision.at[0] == node.address:
                self._add_pause(node, start=float(decision.value[0]), seconds=float(decision.value[1]))

    def after_tick(self, node: SimHost) -> None:
        """With a small probability, pause a node that has just ticked, slow it down, or let its clock jump."""
        random = self._decisions.draws
        if self._faults_left["pause"] and random is not None and self._may_hit("pause", node) and random.random() < _FAULT_CHANCE:
            self._faults_left["pause"] -= 1
            # Begin just after now. A replay knows the pause in advance. If the pause began exactly now, the replay would postpone the tick
            # that has just run.
            start = round(self._agenda.now + 1e-6, 6)
            self.begin_pause(node, len(node.pauses), start, between(random, self._mix.pause_s))
        if self._faults_left["jump"] and random is not None and self._may_jump(node) and random.random() < _FAULT_CHANCE:
            self._faults_left["jump"] -= 1
            self.clocks.begin_jump(node.address, just_after(self._agenda.now), random)
        for kind, range_s in (("starve", self._mix.starvation_s), ("slow_disk", self._mix.slow_disk_s)):
            if self._faults_left[kind] and random is not None and self._may_slow_down(kind, node) and random.random() < _FAULT_CHANCE:
                self._faults_left[kind] -= 1
                self.slowdowns.begin(kind, node, between(random, range_s), random)

    def begin_pause(self, node: SimHost, number: int, start: float, seconds: float) -> None:
        """Add a random pause, and record it in the schedule as the node's pause with this number."""
        self._decisions.note("pause", (node.address, number), [start, seconds])
        self._add_pause(node, start, seconds)

    def _add_pause(self, node: SimHost, start: float, seconds: float) -> None:
        """Add a pause to the node, and schedule its event for the trace. The event loop postpones the node's calls during the pause."""
        self._counts["pause"] += 1
        node.pauses.append((start, start + seconds))

        def note() -> None:
            if any(begin == start for begin, _ in node.pauses):  # `calm` drops the pauses that have not begun.
                node.sim.notes.node("fault", node, f"{node.address} pauses for {time_text(seconds)}")

        # Two calls with the same time must not share a sequence number (`place`). So only the first pause with this start time gets the
        # reserved number.
        is_first = all(other_start != start for other_start, _ in node.pauses[:-1]) and start > self._agenda.now
        place = self._pause_places.get(node.address) if is_first else None
        self._agenda.at(start, note, idle=True, place=place)

    # -- random draws. A draw returns None for "no fault".

    def _may_hit(self, kind: str, node: SimHost) -> bool:
        """Return whether a random fault of this kind may hit the node now."""
        spared = node.sim.is_spared(node.address, self._mix.spare) or node.stand_in
        return self._faults_left[kind] > 0 and not spared and self._is_before_end()

    def _may_jump(self, node: SimHost) -> bool:
        return self._may_hit("jump", node) and not self.clocks.is_about_to_jump(node.address)

    def _may_slow_down(self, kind: str, node: SimHost) -> bool:
        return self._may_hit(kind, node) and self.slowdowns.can_hit(kind, node)

    def _is_before_end(self) -> bool:
        """Return whether random faults may still happen: they stop at `Faults.until_s`."""
        return (self._mix.until_s is None or self._agenda.now < self._mix.until_s) and not self._decisions.is_suspended

    def _draw_crash(self, node: SimHost, random: Random) -> Any:
        """Draw whether the node crashes here. Return [down_s, how] as `crash` does, or None."""
        if not self._may_hit("crash", node) or random.random() >= self._crash_chance:
            return None
        self._faults_left["crash"] -= 1
        how = way_to_crash(node, self._mix, random)
        down_s = None if random.random() < self._mix.forever else between(random, self._mix.down_s)
        return [down_s, how]

    def _draw_disk_error(self, node: SimHost, random: Random) -> Any:
        """Draw whether an fsync fails. Return [reason, seconds until the restart], or None."""
        if not self._may_hit("disk", node) or random.random() >= _FAULT_CHANCE:
            return None
        self._faults_left["disk"] -= 1
        return [way_to_fail(random), between(random, self._mix.down_s)]

    def _draw_rot(self, random: Random) -> int | None:
        """Draw whether a bit flips on a disk. Return the position of its byte, or None."""
        share = self._mix.rot
        return int(random.random() * 100_000) if share and random.random() < share else None


def way_to_crash(node: SimHost, mix: Faults, random: Random) -> str:
    """Choose the kind of a crash: a plain "crash", a loss of "power", or a "wipe" of the disk.

    The last two are possible only for a node with a disk.
    """
    draw = random.random()
    if node.disk is not None and draw < mix.power_loss + mix.wipe:
        return "power" if draw < mix.power_loss else "wipe"
    return "crash"


def way_to_fail(random: Random) -> str:
    """Choose the error message of a failing fsync."""
    return "input/output error" if random.random() < 0.5 else "no space left"
