"""A call queue that lets one node finish its work at a virtual time before the next node begins.

This order helps to prune the search, which tries all combinations of lost frames. One node processes all its frames before the search
considers losses at the next node. By then, many combinations of losses have led to the same state, and only one of these runs continues.

No node may notice the difference, or the search would prove something about other runs than those of an ordinary simulation.
Nodes communicate only through frames, which take time, so it is enough that each node gets its own calls in the ordinary order.

That order is the one in which an ordinary run would have scheduled them. We reconstruct it from the *path* of each call. At the start
of a virtual time, the waiting calls get the paths (1,), (2,) and so on. The second call that (5,) schedules gets the path (5, 2).
First come, first served is a breadth-first walk of this tree: shorter paths come first, and paths of one length are in sorted order.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Hashable

from bloompy.sim.clock import Call, CallQueue
from bloompy.sim.network import ArrivalCallback
from bloompy.sim.node_host import SimHost

type _Path = tuple[int, ...]


class StatesIncomparable(BaseException):
    """The test uses a feature that fingerprints do not cover. This is not an `Exception`, so that the test does not catch it."""


class PlannedCall:
    """A callback that the test or the search has scheduled, with a name that represents it in a fingerprint.

    Args:
        name: identifies the callback. It must be the same in all runs of the test.
        callback: the function to call.
    """

    def __init__(self, name: Hashable, callback: Callable[[], object]) -> None:
        self.name = name
        self._callback = callback

    def __call__(self) -> None:
        self._callback()


class FinalCall(PlannedCall):
    """A planned call that runs only when all other work at its virtual time is done. It does not wait for other final calls."""

    def __init__(self, name: Hashable, agenda: CallQueue, callback: Callable[[], object]) -> None:
        super().__init__(name, callback)
        self._agenda = agenda

    def __call__(self) -> None:
        """Run the callback. If other work is still due now, go to the end of the queue instead."""
        if self._agenda.has_now(FinalCall):
            self._agenda.at(self._agenda.now, self)
        else:
            super().__call__()


def node_of(call: Call) -> str | None:
    """Return the address of the node that a call concerns: its owner, or the receiver of its frame. Return None for other calls."""
    if isinstance(call.owner, SimHost):
        return call.owner.address
    return call.callback.frame.destination if isinstance(call.callback, ArrivalCallback) else None


class PerNodeCallQueue(CallQueue):
    """A call queue that makes the calls of one virtual time node by node, and then the final calls."""

    def __init__(self, start_s: float) -> None:
        super().__init__(start_s)
        self._turns: dict[str | None, int] = {}  # the position of each node among the nodes, by address
        self._paths: dict[Call, _Path] = {}
        self._running: _Path = ()  # the path of the call that is being made
        self._children = 0  # how many calls it has scheduled

    def place(self, call: Call) -> int:
        """Give a new call its path. The sequence number in the result has no effect, because `pop` chooses among simultaneous calls."""
        node = node_of(call)
        if node is None and not isinstance(call.callback, PlannedCall):
            raise StatesIncomparable("the test waits for more than times")
        self._turns.setdefault(node, len(self._turns))
        self._children += 1
        self._paths[call] = (*self._running, self._children)
        return super().place(call)

    def at(self, when: float, callback: Callable[[], None], owner: object = None, idle: bool = False, place: int | None = None) -> Call:
        """Schedule a callback, as `CallQueue.at` does. Only the faults of a schedule have reserved places, and thus no path."""
        if place is not None:
            raise StatesIncomparable("the faults of a schedule")
        return super().at(when, callback, owner, idle)

    def pop(self, until: float = math.inf) -> Call | None:
        """Remove and return the next call, as `CallQueue.pop` does."""
        due = self.next()
        if due is None or due > until:
            return None
        if due > self.now:
            self.restart_paths()
        chosen = self._first_of([call for when, _, call in self._heap if when == due and not call.cancelled])
        self._heap[:] = [(when, 0 if call is chosen else place, call) for when, place, call in self._heap]
        heapq.heapify(self._heap)
        self._running = self._paths[chosen]
        self._children = 0
        return super().pop(until)

    def _first_of(self, calls: list[Call]) -> Call:
        """Return which of these simultaneous calls we make first."""
        calls.sort(key=self._ordinary_rank)
        others = [call for call in calls if not isinstance(call.callback, FinalCall)]
        # A planned call may concern any node, so no call may overtake it, or be overtaken by it.
        if not others or any(isinstance(call.callback, PlannedCall) for call in others):
            return (others or calls)[0]
        return min(others, key=lambda call: self._turns[node_of(call)])

    def _ordinary_rank(self, call: Call) -> tuple[int, _Path]:
        path = self._paths[call]
        return len(path), path

    def waiting(self) -> list[tuple[float, Call]]:
        """Return (time, call) for all waiting calls, in the order in which an ordinary run would make them."""
        return sorted(super().waiting(), key=lambda entry: (entry[0], self._ordinary_rank(entry[1])))

    def restart_paths(self) -> None:
        """Give the waiting calls new paths of length 1. Whatever is scheduled afterwards comes later than all of them."""
        self._paths = {call: (number,) for number, (_, call) in enumerate(self.waiting(), start=1)}
        self._running = ()
        self._children = len(self._paths)

    def tree(self) -> list[tuple[float, Call, int]]:
        """Return (time, call, length of its path) for all waiting calls, sorted by path.

        This determines the ordinary order of these calls and of all that they will schedule. Unlike the paths themselves, it has no trace
        of the calls that are done.
        """
        entries = sorted(super().waiting(), key=lambda entry: self._paths[entry[1]])
        return [(when, call, len(self._paths[call])) for when, call in entries]
