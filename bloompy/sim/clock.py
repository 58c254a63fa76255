"""Virtual time: the queue of future calls, and the clock of each node, which may have skew and drift."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable

from msgspec import Struct


def just_after(now: float) -> float:
    """Return a time in whole microseconds that is slightly later than `now`, and so later than all events of this moment."""
    return round(now + 1.5e-6, 6)


class Call(Struct, eq=False):
    """A call that the simulation will make at some time. `Simulation.at` returns one.

    Attributes:
        agenda: the queue that holds the call.
        callback: the function to call.
        owner: the node that the call belongs to, or None. While that node is paused, the call waits.
        idle: whether `Simulation.settle` may return without waiting for this call. The timers of nodes are idle calls.
        cancelled: whether the call was cancelled, or has been made already.
        on_cancel: a function that `cancel` calls, or None.
    """

    agenda: CallQueue
    callback: Callable[[], None]
    owner: object
    idle: bool
    cancelled: bool = False
    on_cancel: Callable[[], None] | None = None

    def cancel(self) -> None:
        """Cancel the call. This does nothing if the call has been made already."""
        if not self.cancelled:
            self.cancelled = True
            if not self.idle:
                self.agenda.busy -= 1
            if self.on_cancel is not None:
                self.on_cancel()


class CallQueue:
    """The event queue of a simulation, which is also its virtual clock. Other modules call it the agenda.

    Calls are ordered by their time. Calls with the same time are ordered by their *place*, a sequence number: first come, first served.

    Attributes:
        now: the virtual time, in seconds.
        busy: how many of the waiting calls are not idle. `settle` runs until this is 0.
    """

    def __init__(self, start_s: float) -> None:
        self.now = start_s
        self.busy = 0
        # Entries are (time, place, call). A cancelled call stays in the heap until it reaches the top.
        self._heap: list[tuple[float, int, Call]] = []
        self._last_place = 0

    def at(self, when: float, callback: Callable[[], None], owner: object = None, idle: bool = False, place: int | None = None) -> Call:
        """Schedule a callback. A time in the past means now.

        The call comes after all others with the same time. To put it earlier, pass a sequence number from `reserve` as `place`.
        The call waits while its `owner`, a node, is paused. `settle` does not wait for an `idle` call.
        """
        call = Call(self, callback, owner, idle)
        due = when if when > self.now else self.now
        if place is None:
            place = self.place(call)
        heapq.heappush(self._heap, (due, place, call))
        if not idle:
            self.busy += 1
        return call

    def place(self, call: Call) -> int:
        """Return the next sequence number, which orders the call among calls with the same time. A subclass may order differently."""
        self._last_place += 1
        return self._last_place

    def reserve(self) -> int:
        """Reserve a place (a sequence number), and return it.

        A callback that you later pass to `at` with this place is ordered as if you had scheduled it now.

        Several calls may share the place, but no two of them may have the same time.
        """
        self._last_place += 1
        return self._last_place

    def has_now(self, besides: type) -> bool:
        """Return whether any call is due now. Ignore the calls whose callback is an instance of `besides`."""
        return any(when <= self.now and not call.cancelled and not isinstance(call.callback, besides) for when, _, call in self._heap)

    def waiting(self) -> list[tuple[float, Call]]:
        """Return (time, call) for all waiting calls, in the order in which they will be made."""
        return [(when, call) for when, _, call in sorted(self._heap, key=lambda entry: entry[:2]) if not call.cancelled]

    def next(self) -> float | None:
        """Return the time of the next call, or None if there is none. This also discards the cancelled calls before it."""
        heap = self._heap
        while heap and heap[0][2].cancelled:
            heapq.heappop(heap)
        return heap[0][0] if heap else None

    def pop(self, until: float = math.inf) -> Call | None:
        """Remove and return the next call, and advance the clock to its time. Return None if no call is due by the time `until`."""
        heap = self._heap
        while heap and heap[0][0] <= until:
            due, _, call = heapq.heappop(heap)
            if not call.cancelled:
                self.now = due
                if not call.idle:
                    self.busy -= 1
                # We mark the call as cancelled, so that a later `cancel` does not lower `busy` a second time.
                call.cancelled = True
                return call
        return None

    def defer(self, call: Call, when: float) -> None:
        """Put a call that `pop` returned back into the queue, for a later time."""
        call.cancelled = False
        heapq.heappush(self._heap, (when, self.place(call), call))
        if not call.idle:
            self.busy += 1

    def bring_forward(self, chosen: Callable[[float, Call], bool], when: float) -> None:
        """Move some calls to an earlier time.

        They keep their sequence numbers, so they are ordered as if they had always been scheduled for the new time.

        Args:
            chosen: gets the time of a call and the call, and returns whether to move it.
            when: the new time. It must not be in the past.
        """
        self._heap[:] = [(when if chosen(due, call) else due, place, call) for due, place, call in self._heap]
        heapq.heapify(self._heap)


class NodeClock:
    """The `Clock` of one node. It follows virtual time, but may have an offset (skew) and run at another speed (drift).

    Args:
        agenda: the queue of future calls, which has the virtual time.
        owner: the node. It owns all calls that this clock schedules.

    Attributes:
        rate: how many seconds this clock advances in one second of virtual time.
        jumped_s: the sum of all jumps that `set` has made.
    """

    def __init__(self, agenda: CallQueue, owner: object) -> None:
        self._agenda = agenda
        self._owner = owner
        # At the virtual time `_base_virtual_s`, this clock showed `_base_local_s`. All readings are computed from this pair.
        self._base_local_s = self._base_virtual_s = agenda.now
        self.rate = 1.0
        self.jumped_s = 0.0

    def now(self) -> float:
        """Return the time that this clock shows, in seconds."""
        # This repeats `_reading_at`, which saves several calls in every tick.
        return self._base_local_s + (self._agenda.now - self._base_virtual_s) * self.rate

    def set(self, skew_s: float = 0.0, rate: float | None = None) -> None:
        """Move the clock forward by `skew_s` seconds. If a rate is given, let the clock run at that rate from now on."""
        self._base_local_s = self.now() + skew_s
        self._base_virtual_s = self._agenda.now
        self.jumped_s += skew_s
        if rate is not None:
            self.rate = rate

    def call_soon(self, callback: Callable[[], None]) -> Call:
        """Schedule a callback for now, after the calls that are due already."""
        return self._agenda.at(self._agenda.now, callback, self._owner)

    def call_at(self, when: float, callback: Callable[[], None]) -> Call:
        """Schedule a timer for the moment when this clock shows `when`. `settle` does not wait for timers."""
        due = self._base_virtual_s + (when - self._base_local_s) / self.rate
        # Rounding can make the timer fire just before `when`. The node would then set the same timer again, without end.
        while self._reading_at(due) < when:
            due = math.nextafter(due, math.inf)
        return self._agenda.at(due, callback, self._owner, idle=True)

    def _reading_at(self, virtual_s: float) -> float:
        """Return what this clock shows at a virtual time."""
        return self._base_local_s + (virtual_s - self._base_virtual_s) * self.rate


class MonotonicNodeClock:
    """The clock of a node's event loop. Like `time.monotonic`, it drifts with the node's clock, but never jumps.

    When it is created, it shows the same time as the node's clock. A timer that is already set does not notice a change of the drift.
    """

    def __init__(self, clock: NodeClock) -> None:
        self._clock = clock
        self._earlier_jumps_s = clock.jumped_s
        self._latest_s = clock.now()

    def now(self) -> float:
        """Return the time in seconds."""
        # Taking a jump back can round the time down a little.
        self._latest_s = max(self._latest_s, self._clock.now() - self._jumps_s())
        return self._latest_s

    def call_soon(self, callback: Callable[[], None]) -> Call:
        """Schedule a callback for now."""
        return self._clock.call_soon(callback)

    def call_at(self, when: float, callback: Callable[[], None]) -> Call:
        """Schedule a timer. `settle` does not wait for it."""

        def fire() -> None:
            # A coroutine that has slept until `when` must not see an earlier time, or it might sleep again without end.
            self._latest_s = max(self._latest_s, when)
            callback()

        return self._clock.call_at(when + self._jumps_s(), fire)

    def _jumps_s(self) -> float:
        return self._clock.jumped_s - self._earlier_jumps_s


class ClientClock:
    """The clock of the clients' event loop. It shows the virtual time, and `settle` waits for its timers."""

    def __init__(self, agenda: CallQueue) -> None:
        self._agenda = agenda

    def now(self) -> float:
        """Return the virtual time, in seconds."""
        return self._agenda.now

    def call_soon(self, callback: Callable[[], None]) -> Call:
        """Schedule a callback for now, after the calls that are due already."""
        return self._agenda.at(self._agenda.now, callback)

    def call_at(self, when: float, callback: Callable[[], None]) -> Call:
        """Schedule a callback for a virtual time."""
        return self._agenda.at(when, callback)
