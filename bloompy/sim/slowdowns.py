"""`Slowdowns`: the two faults that make a node slow without stopping it, which are starvation and a slow disk.

Both consist of *stalls*, in which the event loop defers the node's calls, as it does during a pause. Unlike a pause, a stall may also leave
the arriving frames unread until the overdue timers have fired. A real process does that, and may then take its own stall for the silence of
its peers.

The simulator computes a tick and its fsync in one event, and the time of a slow fsync passes afterwards, as in `processor.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from random import Random

from bloompy.sim.clock import just_after
from bloompy.sim.network import Network, SimFrame
from bloompy.sim.tasks import Answer

_STALL_FACTORS = (0.5, 1.5)
"""The shortest and the longest stall of a starved node, as multiples of `stall_s`."""
_TIMERS_FIRST_CHANCE = 0.5
"""The probability that a node fires its overdue timers after a stall, before it reads the frames that have arrived meanwhile."""


class _Starvation:
    """The stalls of a starved node. The first one begins at `start_s`, and each is drawn when the time has reached it."""

    def __init__(self, start_s: float, end_s: float, share: float, stall_s: float, random: Random) -> None:
        self.end_s = end_s
        self._share = share
        self._stall_s = stall_s
        self._random = random
        self._stall_end_s = start_s
        self._next_stall_s = start_s

    def stalled_until(self, now: float) -> float | None:
        """Return the end of the stall at the time `now`, or None if the node may run. `now` must not decrease between calls."""
        if now >= self.end_s:
            return None
        while self._next_stall_s <= now:
            length_s = self._stall_s * self._random.uniform(*_STALL_FACTORS)
            self._stall_end_s = self._next_stall_s + length_s
            self._next_stall_s += length_s / (1 - self._share)
        return min(self._stall_end_s, self.end_s) if now < self._stall_end_s else None


class Slowdowns:
    """The starvation and the slow disk of one node. They belong to its computer, so they outlast a restart.

    Args:
        network: the network, which has the agenda.
        owner: the host of the node, which owns its calls.
        seed: determines the lengths of the stalls, and what comes first after each.
        work_ends_s: returns the time at which the node's ticks so far end.
        read: gives a frame to the node.
    """

    def __init__(
        self, network: Network, owner: object, seed: str, work_ends_s: Callable[[], float], read: Callable[[SimFrame], None]
    ) -> None:
        self._network = network
        self._agenda = agenda = network.agenda
        self._owner = owner
        self._seed = seed
        self._work_ends_s = work_ends_s
        self._read = read
        self._starvation: _Starvation | None = None
        self._starvation_count = 0
        self._fsync_s = 0.0
        self._slow_disk_end_s = agenda.now
        self._fsync_end_s = agenda.now
        self._order_draws = Random(f"{seed} order")
        self._ordered_until_s = agenda.now  # the end of the last stall for which we have drawn whether timers come first
        self._unread: list[SimFrame] = []

    # -- beginning and ending the faults

    def starve(self, share: float, stall_s: float, for_s: float | None) -> None:
        """Replace the node's starvation with one that begins now. The arguments are those of `SimNode.starve`."""
        self._end_starvation()
        if share < 1:
            self._starvation_count += 1
            random = Random(f"{self._seed} starvation {self._starvation_count}")
            self._starvation = _Starvation(self._agenda.now, self._end_after(for_s), share, stall_s, random)

    def slow_disk(self, fsync_s: float, for_s: float | None) -> None:
        """Set the duration of the fsyncs that begin from now on. The arguments are those of `SimNode.slow_disk`."""
        self._fsync_s = fsync_s
        self._slow_disk_end_s = self._end_after(for_s)

    def calm(self) -> None:
        """End both faults. An fsync that has begun still takes its time, because the arrivals of its messages are scheduled already."""
        self._end_starvation()
        self._fsync_s = 0.0

    def _end_after(self, for_s: float | None) -> float:
        return math.inf if for_s is None else self._agenda.now + for_s

    def _end_starvation(self) -> None:
        """Let a starved node continue at once."""
        if (stall_end_s := self.starved_until()) is not None:
            self._agenda.bring_forward(lambda due, call: call.owner is self._owner and due == stall_end_s, self._agenda.now)
            self._ordered_until_s = self._agenda.now
        self._starvation = None

    @property
    def is_starved(self) -> bool:
        """Whether the node is starved, although it may be running at the moment."""
        return self._starvation is not None and self._agenda.now < self._starvation.end_s

    @property
    def fsync_s(self) -> float:
        """How long an fsync takes if it begins now."""
        return self._fsync_s if self._agenda.now < self._slow_disk_end_s else 0.0

    def active_faults(self, name: str) -> dict[str, bool]:
        """Describe each fault that is active now at the node with this name, and say whether it would end by itself."""
        faults = {}
        if self._starvation is not None and self.is_starved:
            faults[f"{name} was starved"] = self._starvation.end_s < math.inf
        if self.fsync_s:
            faults[f"the disk of {name} was slow"] = self._slow_disk_end_s < math.inf
        return faults

    # -- stalls

    def starved_until(self) -> float | None:
        """Return the end of the current stall of a starved node, or None if there is no such stall."""
        return None if self._starvation is None else self._starvation.stalled_until(self._agenda.now)

    def stalled_until(self) -> float | None:
        """Return the end of the current stall of either kind, or None if the node may run."""
        return self._fsync_end_s if self._agenda.now < self._fsync_end_s else self.starved_until()

    def free_at_s(self) -> float:
        """Return the time at which the node's ticks and fsyncs so far end, so that their messages can leave."""
        return max(self._fsync_end_s, self._work_ends_s())

    def synced(self) -> None:
        """Stall the node for the fsync that its store has just made, if the disk is slow."""
        if fsync_s := self.fsync_s:
            self._fsync_end_s = self.free_at_s() + fsync_s

    def went_down(self) -> None:
        """Stop waiting for an fsync, because the node has gone down."""
        self._fsync_end_s = self._agenda.now

    def delayed(self, answer: Answer) -> Answer:
        """Return an answer that gets the outcome of another as soon as the fsyncs before that outcome have ended."""
        late = Answer()

        def settle_when_free() -> None:
            self._agenda.at(self.free_at_s(), lambda: late.settle_as(answer))

        answer.then(settle_when_free)
        return late

    # -- frames

    def keeps_unread(self, frame: SimFrame) -> bool:
        """Keep an arriving frame if the node will fire its timers before it reads that frame. Return whether the frame was kept."""
        if not self._unread:
            stall_end_s = self.stalled_until()
            # The first frame of a stall decides for all of them.
            if stall_end_s is None or stall_end_s <= self._ordered_until_s:
                return False
            self._ordered_until_s = stall_end_s
            if self._order_draws.random() >= _TIMERS_FIRST_CHANCE:
                return False
            # This call waits for the end of the stall together with the node's timers.
            self._agenda.at(self._agenda.now, self._read_after_timers, self._owner)
        self._unread.append(frame)
        return True

    def _read_after_timers(self) -> None:
        self._agenda.at(just_after(self._agenda.now), self._read_all, self._owner)

    def _read_all(self) -> None:
        frames, self._unread = self._unread, []
        for frame in frames:
            # As in `NodeVariations`, a node hears nothing from the other side once a partition has begun.
            if self._network.is_cut(frame.source, frame.destination, self._agenda.now):
                self._network.lose(frame, "partition")
            else:
                self._read(frame)
