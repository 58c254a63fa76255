"""The crashes, disk errors, pauses and partitions that the nemesis (the fault injector) has begun, and can end early.

A run records its faults in a *schedule*, from which it can be replayed. A replay reads the length of each fault when the fault begins.
To end a fault early, we correct its length in the schedule. Some scheduled calls, such as a restart, wait for the fault to end.
We move these calls to the new end time, which we compute exactly as a replay will. The calls keep their order (`CallQueue.bring_forward`).
So a replay of the corrected schedule gives exactly the same run.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import Any

from bloompy.errors import StoreError
from bloompy.runtime.recording.trace_events import Partition
from bloompy.sim.clock import just_after
from bloompy.sim.network import Network
from bloompy.sim.node_faults import way_to_crash, way_to_fail
from bloompy.sim.node_host import SimHost
from bloompy.sim.schedule import DecisionLog, Point
from bloompy.testing.fault_search.nemesis.random_draws import pick

_CRASH_POINTS = {"tick": 4.5, "between sends": 4, "send": 1, "before_sync": 0.7, "in_sync": 0.7, "after_sync": 1}
"""The points in a tick at which a node can crash, with their relative probabilities.

If the tick lacks the chosen point, the node crashes at the end of the tick.
"""
_IO_CRASH_CHANCE = 0.2
"""The chance that a server crashes at each step of its data transfers, if these come before its next tick."""


class InjectedFault:
    """The base class of faults that have begun. A subclass implements `_shorten`.

    Attributes:
        start_s, end_s: the virtual times at which the fault begins and ends.
    """

    def __init__(self, start_s: float, length_s: float) -> None:
        self.start_s = start_s
        self.end_s = start_s + length_s

    def end_by(self, when: float) -> None:
        """End the fault just after the time `when`, unless it is over by then. This time must not be in the past."""
        length_s = just_after(max(when - self.start_s, 0.0))
        if self.start_s + length_s < self.end_s:
            self._shorten(length_s)
            self.end_s = self.start_s + length_s

    def _shorten(self, length_s: float) -> None:
        """Record the new length in the schedule, and move the calls that wait for the end. `end_s` still has its old value."""


class InjectedCrash(InjectedFault):
    """A crash of a node.

    A schedule can only name a crash by a *crash point*, such as "before the 3rd frame". So the node does not crash at once.
    The node calls `_decide` at each of its next crash points, until it reaches the chosen point.

    Args:
        node: the victim.
        decisions: the decision log of the run.
        random: the source of random numbers.
        down_s: how long the node stays down. With the chance `Faults.forever`, it stays down for good instead.
        frame_count: if the victim's own tick triggered the crash, the number of frames that this tick sends. Otherwise None.
        happened: a callback that is called when the node crashes.
    """

    def __init__(
        self, node: SimHost, decisions: DecisionLog, random: Random, down_s: float, frame_count: int | None, happened: Callable[[], object]
    ) -> None:
        sim = node.sim
        super().__init__(sim.now, down_s)
        self._node = node
        self._decisions = decisions
        self._happened = happened
        self._random = random
        self._crash_mode = way_to_crash(node, sim.faults, random)  # "crash", "power" or "wipe".
        self._down_s = None if random.random() < sim.faults.forever else down_s
        self._wanted_point: str | None
        if frame_count is not None:
            self._wanted_point = pick(random, _CRASH_POINTS)
        else:
            # The victim is not ticking now. It crashes at the first crash point of its next tick (None), or at the end of that tick.
            self._wanted_point = None if random.random() < 0.5 else "tick"
        self._min_point_number = 0
        if self._wanted_point == "between sends" and frame_count is not None and frame_count > 1:
            # The first frame of this tick has the number `send_count + 1`. The node crashes before one of the later frames.
            self._wanted_point = "send"
            self._min_point_number = node.send_count + 2 + int(random.random() * (frame_count - 1))
        self._crashed_at: Point | None = None
        sim.mishaps.arm(node.address, self._decide)

    def hurry(self) -> None:
        """Let the node crash at its very next crash point."""
        self._wanted_point = None

    def after_frames(self, count: int) -> None:
        """Let the node send so many frames, and crash before the next one."""
        self._wanted_point = "send"
        self._min_point_number = self._node.send_count + 1 + count

    def _decide(self, point: str, number: int) -> Any:
        """Decide whether the node crashes at a crash point. `number` counts the points of this name that the node has reached.

        Returns:
            None to go on, or the value of the crash decision: `[seconds down or None, crash mode]`.
        """
        if point == "io":
            if self._random.random() >= _IO_CRASH_CHANCE:
                return None
        # "tick" is the end of a tick. The node crashes there at the latest.
        elif point != "tick" and self._wanted_point is not None and (point != self._wanted_point or number < self._min_point_number):
            return None
        sim = self._node.sim
        self._crashed_at = self._node.address, point, number
        length_s = self._down_s if self._down_s is not None else self.end_s - self.start_s
        self.start_s = sim.now
        self.end_s = sim.now + length_s
        self._happened()
        return [self._down_s, self._crash_mode]

    def _shorten(self, length_s: float) -> None:
        """Restart the node earlier, unless it stays down for good. If it has not crashed yet, `_decide` will use the new length."""
        if self._down_s is None:
            return
        self._down_s = length_s
        restart = self._node.restart_plan.call
        if self._crashed_at is not None:
            self._decisions.note("crash", self._crashed_at, [length_s, self._crash_mode])
            self._node.sim.agenda.bring_forward(lambda due, call: call is restart and due == self.end_s, self.start_s + length_s)


class InjectedDiskError(InjectedFault):
    """A disk error: the next fsync of a node fails, so the node stops. The fault really begins only at this fsync."""

    def __init__(self, node: SimHost, decisions: DecisionLog, random: Random, down_s: float) -> None:
        super().__init__(node.sim.now, down_s)
        self._node = node
        self._decisions = decisions
        self._reason = way_to_fail(random)
        self._sync_number = node.sync_count + 1
        self._point: Point = node.address, self._sync_number
        decisions.prescribe("disk", self._point, [self._reason, down_s])

    def end_by(self, when: float) -> None:
        """Restart the node just after the time `when`. Do nothing if the fsync has not failed yet, or the node has restarted."""
        node = self._node
        decided = self._decisions.taken_at("disk", self._point)
        if decided is not None and not node.up and isinstance(node.ended_by, StoreError) and node.sync_count == self._sync_number:
            # The constructor could not know when the fsync would fail, so we correct the times first.
            _, down_s = decided
            self.start_s = node.restart_plan.down_since_s
            self.end_s = node.restart_plan.down_since_s + down_s
            super().end_by(when)

    def _shorten(self, length_s: float) -> None:
        """Record the shorter downtime in the schedule, and restart the node earlier."""
        self._decisions.note("disk", self._point, [self._reason, length_s])
        self._node.sim.agenda.bring_forward(lambda due, call: call is self._node.restart_plan.call, self.start_s + length_s)


class InjectedPause(InjectedFault):
    """A pause of a node. It begins as soon as the node has handled all events that are due now."""

    def __init__(self, node: SimHost, decisions: DecisionLog, number: int, length_s: float) -> None:
        super().__init__(just_after(node.sim.now), length_s)
        self._node = node
        self._decisions = decisions
        self._number = number
        node.sim.mishaps.begin_pause(node, number, self.start_s, length_s)

    def _shorten(self, length_s: float) -> None:
        """Shorten the pause, both at the node and in the schedule.

        The calls that wait for the node to continue are moved to the new end.
        """
        node = self._node
        end_s = self.start_s + length_s
        node.pauses = [(self.start_s, end_s) if pause == (self.start_s, self.end_s) else pause for pause in node.pauses]
        node.sim.agenda.bring_forward(lambda due, call: call.owner is node and due == self.end_s, end_s)
        self._decisions.note("pause", (node.address, self._number), [self.start_s, length_s])


class InjectedPartition(InjectedFault):
    """A network partition.

    Args:
        number: identifies the partition in the schedule.
        parts: the partition. If it heals one direction at a time, this is its two-way part and then its longer one-way part. Both begin
            together, so that a test's `heal` ends both, and shrinking can remove either.
    """

    def __init__(self, network: Network, number: int, parts: Sequence[Partition]) -> None:
        longest = parts[-1]
        assert longest.end is not None
        super().__init__(longest.start, longest.end - longest.start)
        self._network = network
        # No fault of a run has a negative number, so the second part can take one.
        self._parts = dict(zip((number, -1 - number), parts, strict=False))
        for part_number, part in self._parts.items():
            network.begin_partition(part_number, part)

    def _shorten(self, length_s: float) -> None:
        end_s = round(self.start_s + length_s, 6)
        for number, part in self._parts.items():
            if part.end is None or end_s < part.end:
                self._parts[number] = self._network.shorten_partition(number, part, end_s)
