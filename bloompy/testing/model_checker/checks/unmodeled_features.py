"""Finds the features that the programs use, but that a model leaves out.

These features are timers, the expiry of rows, the clock, random numbers, lost writes, dead letters, and the orders of many rows.

The search cannot find a bug that needs such a feature, so its result lists them.
"""

from __future__ import annotations

from collections.abc import Iterator

from attrs import frozen

from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.transient_collections import reads
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.semantics.arrival_order import keeps_arrival_order
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.testing.model_checker.semantics.timing import NUMBER_COLUMN, TIME_COLUMN, lifetimes_s, timer_columns

GIVE_UNTIL = "let time pass, as in Model(until_s=5)"
"""The remedy for a use of the clock that `Model.timeouts` does not cover."""


@frozen
class UnmodeledFeature:
    """A feature that the programs use, but that the model leaves out.

    Attributes:
        name: the name for `Model(allow=…)`, which accepts that the feature is left out.
        summary: the text that the first line of the result shows.
        remedy: advice on how to test the feature.
        gap: the phrase for the verdict, or "" if `idle_timeouts` covers the feature.
        is_doubtful: whether leaving it out fails the model. It is False if the author of the model clearly chose this limit.
        stops_timeouts: whether some timeout of a program cannot end without the feature.
    """

    name: str
    summary: str
    remedy: str
    gap: str
    is_doubtful: bool = True
    stops_timeouts: bool = False


def unmodeled_features(space: StateSpace) -> Iterator[UnmodeledFeature]:
    """Yield each feature that a model leaves out, although its programs use this feature."""
    automata = space.automata
    if space.timing is None:
        yield from _unmodeled_time(space)
    crashing = {node for crashes in space.model.crashes for node in crashes.nodes}
    # `forgets` is true for a program with delayed tables or early channels. A real crash can lose its last writes.
    if may_lose_writes := [automaton.address for automaton in automata if automaton.number in crashing and automaton.program.forgets]:
        summary = f"crashes that lose no write, in spite of delayed tables or early channels: {', '.join(may_lose_writes)}"
        yield UnmodeledFeature("no lost writes", summary, "test these crashes in a simulation", "writes that a crash loses")
    if space.model.drops_letters and (readers := [automaton.address for automaton in automata if "dead_letter" in _read_names(automaton)]):
        summary = f"dead_letter stays empty: {', '.join(readers)}"
        yield UnmodeledFeature("no dead letters", summary, "test these rules in a simulation", "rows in dead_letter")
    if any(reads(automaton.program, "rand") for automaton in automata):
        draws = " or ".join(map(str, space.model.draws))
        remedy = "name the values to try, as in Model(draws=[0.1, 0.9])"
        yield UnmodeledFeature(
            "one draw", f"self.rand is {draws}", remedy, f"draws other than {draws}", is_doubtful=len(space.model.draws) == 1
        )
    if summary := untried_orders(space):
        yield UnmodeledFeature(
            "some orders", summary, "make the model smaller, so that at most four such rows come at once", "some orders of rows"
        )


def untried_orders(space: StateSpace) -> str:
    """Return a phrase that names the collections of whose rows the search has not tried all orders, or "" if there are none."""
    names = [f"{automaton.address}.{name}" for automaton in space.automata for name in sorted(automaton.partly_ordered)]
    return f"only some orders of the rows of {', '.join(names)}" if names else ""


def _unmodeled_time(space: StateSpace) -> Iterator[UnmodeledFeature]:
    """Yield the timers, soft tables, deadlines and clocks that the rules use, for a model in which no time passes."""
    automata = space.automata
    for name, phrase, find in (
        ("no timers", "timers that never fire", _idle_timers),
        ("no expiry", "soft tables that never expire", _idle_soft_tables),
        ("no clock", "deadlines that may never pass", _idle_deadlines),
    ):
        if names := [f"{automaton.address}.{collection}" for automaton in automata for collection in find(automaton)]:
            # If only idle timers show the time to a deadline, the doubt about these timers is enough.
            is_doubtful = name != "no clock" or any(clock_behaviour(automaton) for automaton in automata if find(automaton))
            yield UnmodeledFeature(
                name, f"{phrase}: {', '.join(names)}", f"add {timeouts_call(space)}", "", is_doubtful, stops_timeouts=True
            )
    services = [automaton for automaton in automata if WAITERS in automaton.program.by_name]
    if patient := [automaton.address for automaton in services if WAITERS not in automaton.timeouts.chosen]:
        summary = f"waiting calls that never lapse: {', '.join(patient)}"
        yield UnmodeledFeature("no expiry", summary, "add model.timeouts()", "callers that pause while they wait", is_doubtful=False)
    if tied := [automaton.address for automaton in services if not keeps_arrival_order(automaton.program)]:
        summary = f"waiting calls that all arrive at the same time: {', '.join(tied)}"
        yield UnmodeledFeature("no clock", summary, GIVE_UNTIL, "the order of waiting calls")
    readers = [automaton for automaton in automata if clock_behaviour(automaton)]
    if unserved := [automaton for automaton in readers if timeless_conditions(automaton) or not automaton.timeouts.clock_use.columns]:
        clocks = ", ".join(f"{automaton.address} ({clock_behaviour(automaton)})" for automaton in unserved)
        conditions = ", ".join(dict.fromkeys(name for automaton in unserved for name in timeless_conditions(automaton)))
        summary = f"clocks that do not show the time: {clocks}" + (f", which matters to {conditions}" if conditions else "")
        gap = f"conditions on the clock ({conditions})" if conditions else "a moving clock"
        yield UnmodeledFeature("no clock", summary, GIVE_UNTIL, gap, stops_timeouts=bool(conditions))


def idle_timeouts(space: StateSpace) -> list[str]:
    """Return a name such as "a.beat" for each timer that never fires, and each collection whose rows never time out."""
    finders = (_idle_timers, _idle_soft_tables, _idle_deadlines) if space.timing is None else ()
    return [*dict.fromkeys(f"{node.address}.{name}" for node in space.automata for find in finders for name in find(node))]


def unaccepted_uses_of_time(space: StateSpace) -> list[str]:
    """Return the names that `allow=` lacks, of the ways in which real timers and clocks could make a difference to a model."""
    if space.timing is not None:
        return []
    uses = {"no timers": _idle_timers, "no expiry": _idle_soft_tables, "no clock": clock_behaviour}
    return [name for name, find in uses.items() if name not in space.model.allow and any(map(find, space.automata))]


def timeouts_call(space: StateSpace) -> str:
    """Return the call that lets the remaining timeouts end. It names their nodes if the model has chosen some timeouts already."""
    if not any(automaton.timeouts.chosen for automaton in space.automata):
        return "model.timeouts()"
    lacking = [node.address for node in space.automata if _idle_timers(node) or _idle_soft_tables(node) or _idle_deadlines(node)]
    return f"model.timeouts({', '.join(map(repr, lacking))})"


def _idle_timers(automaton: NodeAutomaton) -> list[str]:
    return [timer for timer in used_timers(automaton) if timer not in automaton.staged]


def _idle_soft_tables(automaton: NodeAutomaton) -> list[str]:
    return [table for table in lifetimes_s(automaton.instance) if table not in automaton.timeouts.chosen and table != WAITERS]


def _idle_deadlines(automaton: NodeAutomaton) -> list[str]:
    return [table for table in automaton.timeouts.clock_use.columns if table not in automaton.timeouts.chosen]


def timeless_conditions(automaton: NodeAutomaton) -> list[str]:
    """Return the names of the rules that may wait for a time in a way that the model does not follow."""
    if not clock_behaviour(automaton):
        return []
    use = automaton.timeouts.clock_use
    timers = [stimulus for stimulus in automaton.inputs if type(stimulus) is TimerFiring]
    # Without a limit or a cycle, each firing has the number 1.
    uncounted = [timer.collection for timer in timers if timer.times is None and timer.cycle is None and timer.collection in use.cycles]
    return [*use.unclear, *(f"the rules that count {automaton.address}.{timer}" for timer in uncounted)]


def limited_timers(space: StateSpace) -> dict[str, int]:
    """Return the timers of `Model.timer` that may fire only so often, by name, each with its highest limit at any node."""
    limits: dict[str, int] = {}
    for automaton in space.automata:
        for stimulus in automaton.inputs:
            if isinstance(stimulus, TimerFiring) and stimulus.times is not None:
                limits[stimulus.collection] = max(stimulus.times, limits.get(stimulus.collection, 0))
    return limits


def used_timers(automaton: NodeAutomaton) -> list[str]:
    """Return the names of the timers that rules read. Leave out those that a param switches off, and that of a service's client."""
    read_names = _read_names(automaton)
    return [
        timer for timer in automaton.instance.timetable.periods() if timer in read_names and not automaton.program.by_name[timer].served
    ]


def _read_names(automaton: NodeAutomaton) -> set[str]:
    """Return the names of the collections that the rules of a node read."""
    program = automaton.program
    return {reference.collection for rule in program.rules for reference in references(rule, program.schemas)}


def clock_behaviour(automaton: NodeAutomaton) -> str:
    """Return a phrase for how the clock of a node behaves in the model. Return "" if the rules of the node do not read the time."""
    firings = [stimulus for stimulus in automaton.inputs if type(stimulus) is TimerFiring]
    reads_time = reads(automaton.program.without_serving, "now")
    for firing in firings:
        columns = timer_columns(automaton.program, firing.collection)
        # A timer without a limit always has the firing number 1, so rules that count its firings see no time pass.
        is_followed = firing.cycle is not None and not automaton.timeouts.clock_use.unclear
        reads_time |= TIME_COLUMN in columns or (NUMBER_COLUMN in columns and firing.times is None and not is_followed)
    if not reads_time:
        return ""
    return "1 s for each firing" if firings and all(firing.times is not None for firing in firings) else "stands still"
