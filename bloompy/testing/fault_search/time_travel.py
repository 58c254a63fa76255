"""Time travel: see the tables of a node at any tick, or repeat a run with a different ending.

`at` replays the input that the trace has kept. `fork` runs the test again, with the same faults up to a given time,
and with different faults after that time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from inspect import unwrap
from typing import Any

from attrs import evolve, frozen

from bloompy.base.human_readable_text import counted, time_text
from bloompy.errors import UsageError
from bloompy.inspection.pictures.tables import Tables, TablesDifference, of_interest, tables_from
from bloompy.inspection.pictures.tables import difference as tables_difference
from bloompy.program import machine_of
from bloompy.sim.clock import Call
from bloompy.sim.network import ArrivalCallback
from bloompy.sim.provenance import cluster_of
from bloompy.sim.schedule import TIMED_KINDS, Decision, Schedule
from bloompy.sim.simulation import Simulation
from bloompy.sim.traces.cross_node_provenance import TracedIncarnation
from bloompy.testing.fault_search.running import DECORATED, Outcome, Plan, Test, run_once

__all__ = ["Before", "Moment", "at", "before", "changed", "fork"]


@frozen
class Before:
    """The moment right before a tick, and before the messages that arrive with it. `before` returns it."""

    node: str
    step: int
    incarnation: int
    time: float


type Moment = float | tuple[str, int] | tuple[str, int, int] | Before
"""A moment of a run: a time in seconds, `(node, tick)`, `(node, tick, incarnation)`, or the result of `before`.

A time means the moment before anything happens at that time. A tick means the moment right after that tick.
"""

_KINDS_ALWAYS_KEPT = frozenset({"draw", "skip", "link", "inputs", "play", "overtime", "must_overtime"})
"""The kinds of decisions that every fork keeps. They are not faults, but choices of the test and latencies of links."""


def at(sim: Simulation, node: str, step: int | None = None, incarnation: int | None = None, *, time: float | None = None) -> Tables:
    """Return the tables of a node at the end of one of its ticks.

    Args:
        sim: the simulation. It must keep its trace, as it does by default.
        node: the address of the node.
        step: the number of the tick. 0 for the rows that the node found on its disk. By default, the last tick.
        incarnation: the number of the node's start: 1 for the first, 2 after one restart, and so on.
            The default is the last incarnation, or the incarnation that ran at `time`.
        time: a time in seconds instead of a tick. You get the last tick at or before that time.

    Raises:
        UsageError: there was no such node or tick.
    """
    cluster = cluster_of(sim)
    node = _traced_node(sim, node)
    if incarnation is None:
        incarnation = _incarnation_at(cluster.runs_of(node), sim, time)
    run = cluster.incarnations.get((node, incarnation))
    tick_times = [tick_time for tick_time in run.times if time is None or tick_time <= time] if run is not None else []
    # Tick 0 is the state before the first tick. A node that was resumed from an incident (a recording) begins at a later tick.
    first = run.before + 1 if run is not None and run.before else 0
    last = len(tick_times) + max(0, first - 1)
    step = step if step is not None else last
    if run is None or not first <= step <= last:
        if first:
            hint = f"it has the ticks {first} to {last}"
        elif run is not None:
            hint = f"it had {counted(last, 'tick')}"
        else:
            hint = "its last is the default"
        raise UsageError(f"{node!r} has no tick {step} in incarnation {incarnation}", hint=hint)
    facts = cluster.prover(node, incarnation).replay.at(step)
    program = machine_of(sim.nodes[node].program).program
    title = f"{node}, tick {step} at {time_text(run.time(step))}" if step else f"{node}, before its first tick"
    title += f", incarnation {incarnation}" if incarnation > 1 else ""
    return tables_from(program, {collection.name: facts[collection.name].values() for collection in of_interest(program)}, title)


def changed(sim: Simulation, node: str, first: int, last: int, incarnation: int | None = None) -> TablesDifference:
    """Return how the tables of a node differ between two of its ticks."""
    return tables_difference(at(sim, node, first, incarnation), at(sim, node, last, incarnation))


def _traced_node(sim: Simulation, node: str) -> str:
    """Return the name under which the trace has the ticks of a node. Raise UsageError for a group with several partitions."""
    address = sim.names.get(node, node)
    first, *others = [address] if address in sim.nodes else sim.traced_addresses(address)
    if others:
        raise UsageError(f"each partition of {address} has its own ticks", hint=f"name one of {', '.join([first, *others])}")
    return first


def _incarnation_at(runs: Sequence[TracedIncarnation], sim: Simulation, time: float | None) -> int:
    """Return the incarnation that a node had at `time`, or its last incarnation if `time` is None. `runs` are the node's incarnations."""
    node = runs[0].node
    starts = [event for event in sim.trace.events if event.node == node and event.kind in ("start", "restart")]
    return max((event.incarnation for event in starts if time is None or event.time <= time), default=1)


# --- forks --------------------------------------------------------------------------------------------------------


def before(sim: Simulation, node: str, step: int, incarnation: int = 1) -> Before:
    """Return the moment before a tick, for `fork`.

    If several ticks were written to disk in one fsync, you get the moment before the first of them.

    Raises:
        UsageError: the trace does not have the tick.
    """
    node = _traced_node(sim, node)
    ticks = {event.step: event for event in sim.trace.events if (event.kind, event.node, event.incarnation) == ("tick", node, incarnation)}
    if step not in ticks:
        raise UsageError(
            f"the run did not reach {_moment_text((node, step, incarnation))}", hint=f"its trace has {counted(len(ticks), 'tick')} of it"
        )
    # Two ticks shared an fsync if the later tick was already on disk when the earlier tick entered the trace.
    while step - 1 in ticks and ticks[step - 1].stored >= step:
        step -= 1
    return Before(node, step, incarnation, ticks[step].time)


def fork(
    test: Test,
    run: Outcome | Simulation,
    moment: Moment,
    changes: Iterable[Decision] | Schedule = (),
    *,
    keep: bool = False,
    then: Callable[[Simulation], object] | None = None,
) -> Outcome:
    """Repeat a run up to a moment, and continue with other faults, or without any.

    Args:
        test: the test of the run.
        run: the run, as `run_once` or `replay` returned it. You can also give its simulation, if the simulation needs no arguments except
            the seed.
        moment: the run stays the same until this moment. Give a time in seconds, `(node, tick)` for the moment after a tick, or the result
            of `before`.
        changes: the faults after the moment. By default, there are none.
        keep: also keep the original faults after that moment, except those that `changes` replaces.
        then: a function that gets the new simulation when the run reaches the moment. Use it to cause faults yourself.

    Returns:
        the new run, with its simulation and the error that ended it, if any. The random choices of the test stay the same.

    Raises:
        UsageError: the run did not get to this moment.
    """
    plan = run.plan if isinstance(run, Outcome) else Plan(seed=run.seed)
    plan = evolve(plan, schedule=run.schedule)
    earlier = _decided_before(test, plan, moment)
    decisions = {
        (decision.kind, decision.at): decision for decision in run.schedule.decisions if keep or decision.kind in _KINDS_ALWAYS_KEPT
    }
    decisions |= {(decision.kind, decision.at): decision for decision in earlier}
    new_decisions = changes.decisions if isinstance(changes, Schedule) else tuple(changes)
    for change in new_decisions:
        if any((change.kind, change.at) == (decision.kind, decision.at) and change != decision for decision in earlier):
            raise UsageError(f"{change.words}: this was decided before {_moment_text(moment)}", hint="fork at an earlier moment")
        decisions[change.kind, change.at] = change
    schedule = Schedule(tuple(decisions.values()))
    forked_test = test if then is None else _with_callback(test, moment, then)
    return run_once(forked_test, evolve(plan, schedule=schedule))


class _MomentReached(BaseException):
    """Stops a run at the moment of the fork. This is not an `Exception`, so that the test does not catch it."""


def _decided_before(test: Test, plan: Plan, moment: Moment) -> tuple[Decision, ...]:
    """Replay a run up to a moment, and return the decisions that it has made by then. Raise UsageError if the run ends earlier."""
    sim = plan.simulation()

    def stop() -> None:
        raise _MomentReached

    _call_at_moment(sim, moment, stop)
    try:
        sim._overtime.added_to(unwrap(getattr(test, DECORATED, test)))(sim)
    except _MomentReached:
        now = moment if isinstance(moment, float | int) else sim.now
        # A replay records all its faults of the `TIMED_KINDS` in advance, so keep only those that start before the moment.
        return tuple(decision for decision in sim.schedule.decisions if decision.kind not in TIMED_KINDS or _start_time(decision) < now)
    except Exception as error:
        hint = f"it ended at {time_text(sim.now)} by {type(error).__name__}"
        raise UsageError(f"the run did not reach {_moment_text(moment)}", hint=hint) from error
    raise UsageError(f"the run did not reach {_moment_text(moment)}", hint=f"it ended at {time_text(sim.now)}")


def _with_callback(test: Test, moment: Moment, then: Callable[[Simulation], object]) -> Test:
    """Return a version of the test that also calls `then(sim)` at the moment."""

    def test_with_callback(sim: Simulation) -> object:
        if isinstance(moment, tuple):
            # `_call_at_moment` calls back before the tick has sent its messages. Queue the call, so that the messages leave first.
            _call_at_moment(sim, moment, lambda: sim.agenda.at(sim.now, lambda: _discard(then(sim))))
        else:
            # Call `then` directly, so that it comes before everything else that is due at this time.
            _call_at_moment(sim, moment, lambda: then(sim))
        return unwrap(getattr(test, DECORATED, test))(sim)

    return test_with_callback


def _call_at_moment(sim: Simulation, moment: Moment, callback: Callable[[], object]) -> None:
    """Arrange for a function to be called once, when the simulation reaches the moment. Call this before the test runs."""
    if isinstance(moment, float | int):
        sim.agenda.at(moment, lambda: _discard(callback()), idle=True)
        return
    if isinstance(moment, Before):
        _call_before_tick(sim, moment, callback)
        return
    node, step, *incarnation = moment  # `incarnation` is a list with one number, or empty for any incarnation
    pending = [callback]

    def look() -> None:
        address = _traced_node(sim, node)
        if not pending or address not in sim.nodes:
            return
        host = sim.nodes[address]._host
        # The node that stands for replicas may have traced later ticks before it checks this one.
        checked_step = host.safe_step if address in sim.hosts else host.machine.step
        if checked_step == step and (not incarnation or host.incarnation == incarnation[0]):
            pending.pop()()

    sim.always(look)


def _call_before_tick(sim: Simulation, moment: Before, callback: Callable[[], object]) -> None:
    """Arrange for a function to be called once, just before a tick and before the frames that arrive with that tick."""

    def before_event(next_call: Call) -> None:
        """Call the callback if the node's next tick is the wanted one, and the next event concerns that node."""
        host = sim.hosts.get(moment.node)
        if host is None and moment.node in sim.nodes and sim.now == moment.time:
            # Replicas run a tick when their log has decided it, which any event at this time may bring about.
            sim.on_call = None
            callback()
        if host is None or not host.up:
            return
        if (sim.now, host.incarnation, host.machine.step) != (moment.time, moment.incarnation, moment.step - 1):
            return
        is_arrival = isinstance(next_call.callback, ArrivalCallback) and next_call.callback.frame.destination == moment.node
        if is_arrival or next_call.owner is host:
            sim.on_call = None
            callback()

    sim.on_call = before_event


def _start_time(decision: Decision) -> float:
    """Return the time at which a fault of the `TIMED_KINDS` begins."""
    return float(decision.value[0])


def _moment_text(moment: Moment) -> str:
    """Describe a moment, for an error message."""
    if isinstance(moment, float | int):
        return time_text(moment)
    node, step, *incarnation = (moment.node, moment.step, moment.incarnation) if isinstance(moment, Before) else moment
    return f"tick {step} of {node}" + (f", incarnation {incarnation[0]}" if incarnation else "")


def _discard(value: Any) -> None:
    """Discard a value. The type of the agenda's callbacks requires that they return None."""
