"""Finds the features that the programs use, but that a model leaves out.

These features are timers, the expiry of rows, the clock, random numbers, lost writes, dead letters, and the orders of many rows.

The search cannot find a bug that needs such a feature, so its result lists them.
A correct protocol can also look stuck because the model has stopped a timer. `stopped_timers` adds a note to such a counterexample.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from attrs import frozen

from bloompy.analysis.dependencies import references
from bloompy.analysis.time_columns import other_clock_tests, time_columns
from bloompy.analysis.transient_collections import reads
from bloompy.checker.description.stimuli import TimerFiring
from bloompy.checker.semantics.local_state import LocalState
from bloompy.checker.semantics.node_automaton import NodeAutomaton
from bloompy.checker.semantics.state import State
from bloompy.checker.semantics.state_space import StateSpace
from bloompy.checker.semantics.timing import NUMBER_COLUMN, TIME_COLUMN, lifetimes_s, timer_columns

TIME_FEATURES = ("no timers", "no expiry", "no clock")
"""The names of the features that a model leaves out unless it has an `until_s`."""

_LET_TIME_PASS = "add model.timeouts(), or let time pass, as in Model(until_s=5)"


@frozen
class UnmodeledFeature:
    """A feature that the programs use, but that the model leaves out.

    Attributes:
        name: the name for `Model(allow=…)`, which turns off the warning.
        summary: the text that the first line of the result shows.
        remedy: advice on how to test the feature.
        is_doubtful: whether the search warns about the feature. It is False if the author of the model clearly chose this limit.
    """

    name: str
    summary: str
    remedy: str
    is_doubtful: bool = True


def unmodeled_features(space: StateSpace) -> Iterator[UnmodeledFeature]:
    """Yield each feature that a model leaves out, although its programs use this feature."""
    automata = space.automata
    if space.timing is None:
        yield from _unmodeled_time(automata)
    crashing = {node for crashes in space.model.crashes for node in crashes.nodes}
    # `forgets` is true for a program with delayed tables or early channels. A real crash can lose its last writes.
    if may_lose_writes := [automaton.address for automaton in automata if automaton.number in crashing and automaton.program.forgets]:
        summary = f"crashes that lose no write, in spite of delayed tables or early channels: {', '.join(may_lose_writes)}"
        yield UnmodeledFeature("no lost writes", summary, "test these crashes in a simulation")
    if space.model.drops_letters and (readers := [automaton.address for automaton in automata if "dead_letter" in _read_names(automaton)]):
        yield UnmodeledFeature("no dead letters", f"dead_letter stays empty: {', '.join(readers)}", "test these rules in a simulation")
    if any(reads(automaton.program, "rand") for automaton in automata):
        summary = f"self.rand is {' or '.join(map(str, space.model.draws))}"
        remedy = "name the values to try, as in Model(draws=[0.1, 0.9])"
        yield UnmodeledFeature("one draw", summary, remedy, is_doubtful=len(space.model.draws) == 1)
    if summary := untried_orders(space):
        yield UnmodeledFeature("some orders", summary, "make the model smaller, so that at most four such rows come at once")


def untried_orders(space: StateSpace) -> str:
    """Return a phrase that names the collections of whose rows the search has not tried all orders, or "" if there are none."""
    names = [f"{automaton.address}.{name}" for automaton in space.automata for name in sorted(automaton.partly_ordered)]
    return f"only some orders of the rows of {', '.join(names)}" if names else ""


def _unmodeled_time(automata: Sequence[NodeAutomaton]) -> Iterator[UnmodeledFeature]:
    """Yield the timers, soft tables and clocks that the rules use, for a model in which no time passes."""
    idle_timers = [
        (automaton.address, timer) for automaton in automata for timer in used_timers(automaton) if timer not in automaton.staged
    ]
    if idle_timers:
        names = ", ".join(f"{address}.{timer}" for address, timer in idle_timers)
        yield UnmodeledFeature("no timers", f"timers that never fire: {names}", f"let each fire, as in model.timer{idle_timers[0]!r}")
    soft = [(automaton, table) for automaton in automata for table in lifetimes_s(automaton.instance)]
    if soft_tables := [f"{automaton.address}.{table}" for automaton, table in soft if table not in automaton.timeouts.chosen]:
        yield UnmodeledFeature("no expiry", f"soft tables that never expire: {', '.join(soft_tables)}", _LET_TIME_PASS)
    if clocks := [f"{automaton.address} ({behaviour})" for automaton in automata if (behaviour := _clock_behaviour(automaton))]:
        has_timeouts = any(automaton.timeouts.chosen for automaton in automata)
        is_covered = has_timeouts and all(_covers_clock(automaton) for automaton in automata if _clock_behaviour(automaton))
        remedy = "let time pass, as in Model(until_s=5)" if has_timeouts else _LET_TIME_PASS
        yield UnmodeledFeature("no clock", f"clocks that do not show the time: {', '.join(clocks)}", remedy, not is_covered)


def _covers_clock(automaton: NodeAutomaton) -> bool:
    """Return whether a node has deadlines, all of which may pass, and no other condition on its clock."""
    columns = time_columns(automaton.program)
    return bool(columns) and set(columns) <= set(automaton.timeouts.chosen) and not other_clock_tests(automaton.program)


def limited_timers(space: StateSpace) -> dict[str, int]:
    """Return the timers of `Model.timer` that may fire only so often, by name, each with its highest limit at any node."""
    limits: dict[str, int] = {}
    for automaton in space.automata:
        for stimulus in automaton.inputs:
            if isinstance(stimulus, TimerFiring) and stimulus.times is not None:
                limits[stimulus.collection] = max(stimulus.times, limits.get(stimulus.collection, 0))
    return limits


def stopped_timers(space: StateSpace, state: State) -> Iterator[str]:
    """Yield a note for each timer that cannot fire in a state, although a firing could change something."""
    for automaton in space.automata:
        local = space.local(state, automaton.number)
        if not local.up or space.timing is not None:
            continue
        yield from _open_timeouts(automaton, local)
        for timer in used_timers(automaton):
            firings = _firings(automaton, timer)
            if not all(automaton.limits.remaining(local.left, firing.no) == 0 for firing in firings):
                continue
            count = sum(firing.times or 0 for firing in firings)
            # If the rules read the clock or the timer's row, a later firing may change something although the next firing does not.
            depends_on_time = _clock_behaviour(automaton) or timer_columns(automaton.program, timer)
            if not (depends_on_time or automaton.would_react(local, timer, count + 1)):
                continue
            name = f"{automaton.address}.{timer}"
            if firings:
                yield f"the timer {name} has used up its times={count}. If more firings would help, raise the limit or write times=None"
            else:
                yield f"the timer {name} never fires in this model. If a firing would help, add model.timer{(automaton.address, timer)!r}"


def _open_timeouts(automaton: NodeAutomaton, local: LocalState) -> Iterator[str]:
    """Yield a note for each table with a timeout that has not ended, and one for the other conditions on the clock."""
    for table in automaton.timeouts.tables:
        if automaton.timeouts.waits(local.program_state, table):
            name = f"{automaton.address}.{table}"
            if not (firings := _firings(automaton, table)):
                yield f"no time passes in this model, so nothing in {name} times out. If a timeout would help, add model.timeouts()"
            elif all(automaton.limits.remaining(local.left, firing.no) == 0 for firing in firings):
                yield f"the timeouts in {name} have used up their times=. If more would help, raise the limit"
            else:
                yield f"a timeout in {name} starts again and again. If its length or the age of messages matters, give until_s and delay_s"
    if labels := other_clock_tests(automaton.program):
        yield f"the clock of {automaton.address} does not show the time to {', '.join(labels)}. If that would help, give until_s"


def used_timers(automaton: NodeAutomaton) -> list[str]:
    """Return the names of the timers that rules read. Leave out the timers that a param switches off."""
    read_names = _read_names(automaton)
    return [timer for timer in automaton.instance.timetable.periods() if timer in read_names]


def _read_names(automaton: NodeAutomaton) -> set[str]:
    """Return the names of the collections that the rules of a node read."""
    program = automaton.program
    return {reference.collection for rule in program.rules for reference in references(rule, program.schemas)}


def _firings(automaton: NodeAutomaton, timer: str) -> list[TimerFiring]:
    """Return the firings that the model allows for a timer: one item for each call of `Model.timer`."""
    return [stimulus for stimulus in automaton.inputs if isinstance(stimulus, TimerFiring) and stimulus.collection == timer]


def _clock_behaviour(automaton: NodeAutomaton) -> str:
    """Return a phrase for how the clock of a node behaves in the model. Return "" if the rules of the node do not read the time."""
    firings = [stimulus for stimulus in automaton.inputs if type(stimulus) is TimerFiring]
    reads_time = reads(automaton.program, "now")
    for firing in firings:
        columns = timer_columns(automaton.program, firing.collection)
        # A timer without a limit always has the firing number 1, so rules that count its firings see no time pass.
        reads_time |= TIME_COLUMN in columns or (NUMBER_COLUMN in columns and firing.times is None)
    if not reads_time:
        return ""
    return "1 s for each firing" if firings and all(firing.times is not None for firing in firings) else "stands still"
