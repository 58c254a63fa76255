"""Recognize when two runs of a test are in the same state, so that `fault_enumeration.py` can stop one of them.

`StateFingerprints` gives each state a number, its *fingerprint*. A state has three parts:

- the rows, pending changes and timers of every node;
- the frames in flight and all other scheduled calls, with their times;
- all earlier states that the test could see, because the test may have stored values from them in its own variables.

For a test that reads counters such as `sim.counts`, they are a fourth part.

Nothing else influences the rest of a run, unless the test uses a feature that this module does not model, such as clients.
For such a test, this module raises `StatesIncomparable`, which names the feature.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from math import isfinite
from typing import TYPE_CHECKING, Any, cast

from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.language.analysis.transient_collections import reads
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.sim.clock import Call, CallQueue
from bloompy.sim.network import ArrivalCallback, SimFrame
from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.lineage.counter_watch import counter_state

if TYPE_CHECKING:
    from bloompy.testing.fault_search.lineage.fault_enumeration import BranchingSimulation

_PLACES_PER_GROUP = 1 << 40
"""How many ranks `PerNodeCallQueue` reserves for each group of calls. No run makes that many calls."""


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


class PerNodeCallQueue(CallQueue):
    """A call queue that groups the calls of one virtual time by node: all calls of one node run before those of the next.

    The nodes cannot notice this order, because they communicate only through frames, and frames take time.

    The order helps to prune the search, which tries all combinations of lost frames. One node processes all its frames before the search
    considers losses at the next node. By then, many different combinations of losses have led to the same state, and the search continues
    only one of these runs.
    """

    def __init__(self, start_s: float) -> None:
        super().__init__(start_s)
        self._groups: dict[str, int] = {}  # the number of each node's group, from 1, by address

    def place(self, call: Call) -> int:
        """Return the rank of a call among the calls with the same time.

        Planned calls come first, then the calls of each node, then final calls.

        Within each group, calls keep the order in which they were scheduled.
        """
        node = node_of(call)
        if node is None and not isinstance(call.callback, PlannedCall):
            raise StatesIncomparable("the test waits for more than times")
        group = 0 if node is None else self._groups.setdefault(node, len(self._groups) + 1)
        if isinstance(call.callback, FinalCall):
            group = _PLACES_PER_GROUP  # greater than the group of any node
        return group * _PLACES_PER_GROUP + super().place(call)


def node_of(call: Call) -> str | None:
    """Return the address of the node that a call concerns: its owner, or the receiver of its frame. Return None for other calls."""
    if isinstance(call.owner, SimHost):
        return call.owner.address
    return call.callback.frame.destination if isinstance(call.callback, ArrivalCallback) else None


class StateFingerprints:
    """Numbers the states of all runs of one test. Two states get the same number only if they are equal, so there are no collisions.

    Args:
        has_counters: whether the counters of faults and frames are a part of a state. Fewer runs then reach the same state.
    """

    def __init__(self, *, has_counters: bool = False) -> None:
        self.has_counters = has_counters
        self._numbers: dict[Hashable, int] = {}

    def number(self, state: Hashable) -> int:
        """Return the number of a state, or of a part of a state. A new value gets the next free number."""
        return self._numbers.setdefault(state, len(self._numbers))

    def now(self, sim: BranchingSimulation) -> int:
        """Return the number of the current state of a run.

        Raises:
            StatesIncomparable: the run uses a feature that fingerprints do not cover.
        """
        _check_comparable(sim)
        # The waiting calls, by the address of their node. The key None has the calls of the test and of the search.
        waiting: dict[str | None, list[Hashable]] = {}
        for when, call in sim.agenda.waiting():
            description = _describe_call(call, sim)
            if description is not None:
                waiting.setdefault(node_of(call), []).append((when, description))
        nodes = tuple((self._node_state(sim, node), tuple(waiting.get(node.address, ()))) for node in sim.hosts.values())
        counters = counter_state(sim.network) if self.has_counters else None
        return self.number((sim.now, sim.history, tuple(waiting.get(None, ())), nodes, counters))

    def _node_state(self, sim: BranchingSimulation, node: SimHost) -> int:
        """Return the number of one node's state. The state of a node that is down is just its disk."""
        # Reading all tables is slow, and they change only in a tick. So the run caches this part of the state by tick.
        key = node.address, node.incarnation, node.up, node.machine.step
        stored_state = sim.states.get(key)
        if stored_state is None:
            stored_state = sim.states[key] = self.number(tuple(_running_state(node)) if node.up else _disk_state(node))
        if not node.up:
            return stored_state
        mailbox = tuple((channel, tuple(rows)) for channel, rows in node.driver.mailbox)
        return self.number((stored_state, mailbox, node.machine.input_state))


def _running_state(node: SimHost) -> Iterator[Hashable]:
    """Yield the parts of a running node's state that can influence its next tick, except for its waiting input."""
    machine = node.machine
    evaluator = cast(LookaheadEvaluator, node.machine.evaluator)
    program = machine.program
    if (
        machine.listeners.by_collection
        or not hasattr(evaluator, "waiting")
        or any(collection.delayed for collection in program.collections)
    ):
        raise StatesIncomparable(f"{node.address} has callbacks, delayed tables, or an evaluator that does not tell what waits")
    yield node.incarnation
    yield tuple(frozenset(evaluator.read(collection.name).values()) for collection in program.collections if collection.kind == "table")
    # The pending changes, which the next tick applies.
    yield frozenset(
        (name, key, change.row, change.upsert, change.deleted)
        for name, changes in evaluator.waiting().items()
        for key, change in changes.items()
    )
    # The state of the timers and of the soft tables.
    yield machine.timetable.state
    yield machine.step if _depends_on_step(type(node.program)) else None
    yield node.driver.consequential if node.disk is not None else None


@cached_per_class
def _depends_on_step(program: type[Bloom]) -> bool:
    """Return whether a program depends on the number of its ticks. It does if a rule reads `self.step` or `self.rand`."""
    return reads(program.program_ir, "step") or reads(program.program_ir, "rand")


def _disk_state(node: SimHost) -> Hashable:
    """Return the rows on a node's disk in a hashable form, or None if it has no readable disk."""
    tables = node.on_disk()
    return None if tables is None else tuple((name, frozenset(rows)) for name, rows in tables.items())


def _describe_call(call: Call, sim: BranchingSimulation) -> Hashable:
    """Return a hashable description of a waiting call, or None if the call will have no effect."""
    callback: Any = call.callback
    if isinstance(callback, ArrivalCallback):
        return _describe_frame(callback.frame), sim.is_decided(callback.frame)
    if isinstance(callback, PlannedCall):
        return callback.name
    # Any other call is a method of a node's driver, or of one of its timers.
    # If the node has crashed since, the driver is stopped and does nothing.
    return None if callback.__self__.stopped else callback.__name__


def _describe_frame(frame: SimFrame) -> Hashable:
    return frame.source, frame.sent_s, frame.data


def _check_comparable(sim: BranchingSimulation) -> None:
    """Raise StatesIncomparable if the run, a node or a link has state that a fingerprint would miss."""
    if sim.incomparable_reason:
        raise StatesIncomparable(sim.incomparable_reason)
    for host in sim.hosts.values():
        if host.slowdowns is not None:
            raise StatesIncomparable(f"{host.address} is starved or has a slow disk")
    for link in sim.network.links:
        if link.latency_s < 1e-6 or link.drop not in (0, 1) or link.duplicate or link.fifo or link.held:
            raise StatesIncomparable(
                f"the link from {link.source} to {link.destination} holds frames back, orders them, takes no time, or loses some"
            )
        if isfinite(link.bytes_per_s):
            raise StatesIncomparable(f"the link from {link.source} to {link.destination} has a bandwidth, so frames wait in its queue")
