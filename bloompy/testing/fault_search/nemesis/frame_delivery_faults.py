"""Drops, delays or duplicates frames for the nemesis, which injects a test's faults. A frame is a packet of messages.

A fault hits the frames of one tick, or all frames of some links or a channel for a while, or a random share of a channel's frames.
In some runs, a late frame waits only until other input has *overtaken* it. A race needs just that, and a delay of a random length
seldom gives it: a short one lets nothing pass, and after a long one the receiver has given up on the frame.
In a *holding* run, the frame first waits for a timeout. It then arrives just after a step of its receiver, such as a retry.
This module works indirectly. The network makes a random decision for each frame, such as whether to drop it.
This module *prescribes* these decisions: it fixes their outcome in advance.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from bloompy.runtime.recording.trace_events import Partition
from bloompy.sim.clock import Call, CallQueue
from bloompy.sim.network import ArrivalCallback, Link, SimFrame
from bloompy.sim.schedule import DecisionLog
from bloompy.testing.fault_search.nemesis.fault_durations import FaultDurations
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan
from bloompy.testing.fault_search.nemesis.outages import InjectedFault
from bloompy.testing.fault_search.nemesis.targets import FrameSelector
from bloompy.testing.fault_search.nemesis.tick_signatures import TickSignature

_RELEASE_CHANCE = 0.8
"""The chance that a frame that waits to be overtaken arrives after the next input of its receiver."""

_HELD_RELEASE_CHANCE = 0.6
"""The same in a holding run. The other frames are overtaken by the answer to the retry."""

_BRIEF_HOLD_CHANCE = 0.35
"""The chance that a held frame arrives soon after the timeout, even if its receiver does nothing."""

_USUAL_DELAY_S = 0.5
"""A timeout of up to this length gets no brief holds, because the usual runs have many such delays."""


class LateFrame(InjectedFault):
    """A delayed frame, or the second copy of a duplicated frame.

    The fault begins when the frame would normally arrive, and ends when it does arrive. If the fault ends early, the frame arrives earlier.
    """

    def __init__(self, agenda: CallQueue, decisions: DecisionLog, kind: str, frame: SimFrame, start_s: float, length_s: float) -> None:
        super().__init__(start_s, length_s)
        self._agenda = agenda
        self._decisions = decisions
        self._kind = kind
        self._frame = frame

    def _shorten(self, length_s: float) -> None:
        """Record the shorter delay in the schedule, and make the frame arrive earlier."""
        frame = self._frame
        point = frame.source, frame.destination, frame.ordinal

        def is_late_arrival(due: float, call: Call) -> bool:
            return due == self.end_s and isinstance(call.callback, ArrivalCallback) and call.callback.frame.number == frame.number

        # If the test itself dropped the frame or holds it back, the network never used the prescribed delay.
        if self._decisions.taken_at(self._kind, point) is not None:
            self._decisions.note(self._kind, point, length_s)
            self._agenda.bring_forward(is_late_arrival, self.start_s + length_s)


class FrameFault(InjectedFault):
    """A fault that drops, duplicates or delays the frames that a selector matches. The late frames all arrive when the fault ends.

    Attributes:
        kind: "drop", "delay" or "duplicate".
        selector: decides which frames the fault hits.
        late_frames: the frames that the fault has delayed or duplicated so far.
    """

    def __init__(self, kind: str, selector: FrameSelector, start_s: float, length_s: float, shortest_delay_s: float) -> None:
        super().__init__(start_s, length_s)
        self._shortest_delay_s = shortest_delay_s
        self.kind = kind
        self.selector = selector
        self.late_frames: list[LateFrame] = []

    def _shorten(self, length_s: float) -> None:
        """Let the late frames arrive by the new end of the fault. Each still gets at least the test's shortest delay."""
        for late_frame in self.late_frames:
            late_frame.end_by(max(self.start_s + length_s, late_frame.start_s + self._shortest_delay_s))


class Cutoff(InjectedFault):
    """A fault that loses or holds all frames that a partition would stop. The frames that it holds stay late if it ends early.

    Attributes:
        partition: has the two sides, and the planned start and end.
        planned_end_s: the end that the fault had when it began.
    """

    def __init__(self, partition: Partition) -> None:
        assert partition.end is not None
        super().__init__(partition.start, partition.end - partition.start)
        self.partition = partition
        self.planned_end_s = partition.end


class FrameFaults:
    """Prescribes faults for some frames of one run. It sees each frame before the network chooses its own random faults.

    Args:
        agenda: the queue of the simulation's future calls.
        decisions: the decision log of the run.
        durations: draws the delays.
        random: the source of random numbers.
        plan: the plan of the run.
        has_room: says whether the run may have another "drop" or "delay", or has had all that the mix allows.
        leaves_s: returns the time at which a frame that is being sent leaves its node.

    Attributes:
        active: the planned frame faults that have begun. `on_send` removes those that have ended.
        cutoffs: the same for cutoffs.
        late_frames: all frames that were delayed or duplicated, except on links that keep their order.
    """

    def __init__(
        self,
        agenda: CallQueue,
        decisions: DecisionLog,
        durations: FaultDurations,
        random: Random,
        plan: FaultPlan,
        has_room: Callable[[str], bool],
        leaves_s: Callable[[SimFrame], float],
    ) -> None:
        self._agenda = agenda
        self._decisions = decisions
        self._durations = durations
        self._random = random
        # For each channel, the kinds of faults that focus on this channel, with their shares.
        self._focus: dict[str, list[tuple[str, float]]] = {}
        for kind, shares in plan.focus.items():
            for channel, share in shares.items():
                self._focus.setdefault(channel, []).append((kind, share))
        self.active: list[FrameFault] = []
        self.late_frames: list[LateFrame] = []
        self.cutoffs: list[Cutoff] = []
        self._has_room = has_room
        self._leaves_s = leaves_s
        self._overtaking_wait_s = plan.overtaking_wait_s
        self._hold_s = plan.hold_s
        self._outlast_s = plan.outlast_s
        self._waiting: dict[str, list[LateFrame]] = {}  # The frames that wait to be overtaken, by receiver.

    def on_tick(self, address: str, signature: TickSignature) -> None:
        """Let some waiting frames arrive if their receiver has reacted to an input. In a holding run, any tick that sends counts too."""
        if not self._waiting.get(address) or not (signature.reacts or (self._hold_s and signature.sends)):
            return
        now = self._agenda.now
        shortest_s, _ = self._durations.range_of("delay")
        shortest_s = max(shortest_s, self._hold_s)
        chance = _HELD_RELEASE_CHANCE if self._hold_s else _RELEASE_CHANCE
        for late_frame in self._waiting[address]:
            if late_frame.start_s + shortest_s <= now < late_frame.end_s and self._random.random() < chance:
                late_frame.end_by(now)
        self._waiting[address] = [late_frame for late_frame in self._waiting[address] if now < late_frame.end_s]

    def on_send(self, frame: SimFrame, link: Link) -> None:
        """Prescribe at most one fault for a frame that is being sent.

        Cutoffs and the faults in `active` have priority over the random faults of `focus`.
        """
        now = frame.sent_s
        if self.cutoffs and self._cut_off(frame, link):
            return
        if self.active:
            # A fault that drops one tick's frames lasts 0 seconds. The second condition keeps the fault active for these frames.
            self.active = [fault for fault in self.active if now < fault.end_s or now == fault.selector.sent_s]
        for fault in self.active:
            if fault.selector.matches(frame):
                fault.selector.remaining_hits -= 1
                fault.late_frames += self.prescribe(fault.kind, frame, link, round(fault.end_s - now, 6))
                return
        if not self._focus:
            return
        for channel in frame.channels:
            for kind, share in self._focus.get(channel, ()):
                if self._random.random() < share:
                    if self._overtaking_wait_s and kind != "drop":
                        late_frames = self.prescribe(kind, frame, link, self._durations.limit_delay(self._draw_wait_s(), now))
                        self._waiting.setdefault(frame.destination, []).extend(late_frames)
                    else:
                        self.prescribe(kind, frame, link, self._durations.draw_for_frame(now))
                    return

    def _draw_wait_s(self) -> float:
        """Return how long a frame waits at most to be overtaken."""
        is_brief = self._hold_s > _USUAL_DELAY_S and self._random.random() < _BRIEF_HOLD_CHANCE
        return self._outlast_s if is_brief else self._overtaking_wait_s

    def _cut_off(self, frame: SimFrame, link: Link) -> bool:
        """Lose or hold a frame if a cutoff separates its nodes, and the run has room for that. Return whether the frame was hit."""
        now = frame.sent_s
        self.cutoffs = [cutoff for cutoff in self.cutoffs if now < cutoff.end_s]
        cutoff = next((cutoff for cutoff in self.cutoffs if cutoff.partition.cuts(frame.source, frame.destination, now)), None)
        if cutoff is None:
            return False
        if self._has_room("drop"):
            self.prescribe("drop", frame, link, 0.0)
        elif self._has_room("delay") and self._durations.has_tail("delay"):
            self.prescribe("delay", frame, link, self._durations.draw_for_held_frame(now, cutoff.planned_end_s))
        else:
            return False
        return True

    def prescribe(self, kind: str, frame: SimFrame, link: Link, length_s: float) -> list[LateFrame]:
        """Prescribe one kind of fault for a frame, and keep the network from drawing the other kinds.

        Returns:
            a list with the `LateFrame` if the frame will be late, and its delay can still be shortened. Otherwise an empty list.
        """
        point = frame.source, frame.destination, frame.ordinal
        self._decisions.prescribe("drop", point, True if kind == "drop" else None)  # None prescribes "no fault".
        if kind == "drop":
            return []
        low, high = self._durations.range_of("delay")
        # On a link that keeps its order, all later frames wait for this frame. We cannot shorten their waits, so the delay must stay within
        # the test's range.
        if link.fifo:
            length_s = min(length_s, high)
        length_s = max(low, length_s)
        self._decisions.prescribe("delay", point, length_s if kind == "delay" else None)
        self._decisions.prescribe("duplicate", point, length_s if kind == "duplicate" else None)
        if link.fifo:
            return []
        late_frame = LateFrame(self._agenda, self._decisions, kind, frame, self._leaves_s(frame) + link.latency_s, length_s)
        self.late_frames.append(late_frame)
        return [late_frame]
