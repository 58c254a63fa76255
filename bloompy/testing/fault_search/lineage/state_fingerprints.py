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

from collections.abc import Hashable, Iterator
from math import isfinite
from typing import TYPE_CHECKING, Any, cast

from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.language.analysis.transient_collections import reads
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.sim.clock import Call
from bloompy.sim.network import ArrivalCallback, SimFrame
from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.lineage.counter_watch import counter_state
from bloompy.testing.fault_search.lineage.per_node_queue import PerNodeCallQueue, PlannedCall, StatesIncomparable, node_of

if TYPE_CHECKING:
    from bloompy.testing.fault_search.lineage.fault_enumeration import BranchingSimulation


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
        agenda = cast(PerNodeCallQueue, sim.agenda)
        for when, call in agenda.waiting():
            if _has_effect(call):
                waiting.setdefault(node_of(call), []).append((when, _describe_call(call, sim)))
        # A node that takes one input in each tick notices which of two senders has acted first at one virtual time.
        order: tuple[Hashable, ...] = ()
        if any(isinstance(node.machine, OneInputMachine) for node in sim.hosts.values()):
            order = tuple(
                (when, node_of(call), _describe_call(call, sim), depth) for when, call, depth in agenda.tree() if _has_effect(call)
            )
        nodes = tuple((self._node_state(sim, node), tuple(waiting.get(node.address, ()))) for node in sim.hosts.values())
        counters = counter_state(sim.network) if self.has_counters else None
        return self.number((sim.now, sim.history, tuple(waiting.get(None, ())), nodes, order, counters))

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


def _has_effect(call: Call) -> bool:
    """Return whether a waiting call will do anything. The driver of a node that has crashed is stopped, and so are its timers."""
    callback: Any = call.callback
    return isinstance(callback, ArrivalCallback | PlannedCall) or not callback.__self__.stopped


def _describe_call(call: Call, sim: BranchingSimulation) -> Hashable:
    """Return a hashable description of a waiting call."""
    callback = call.callback
    if isinstance(callback, ArrivalCallback):
        return _describe_frame(callback.frame), sim.is_decided(callback.frame)
    # Any other call than a planned one is a method of a node's driver, or of one of its timers.
    return callback.name if isinstance(callback, PlannedCall) else callback.__name__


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
