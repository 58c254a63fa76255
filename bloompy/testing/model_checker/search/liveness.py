"""Checks `eventually`, `leads_to` and `eventually_always` on the graph of all states. We call such a property a *goal*.

- An `eventually` or `leads_to` fails if a run gets from the cause to a fair loop, and the effect is false all the way and in the loop.
- With `within_s`, it fails if any run can avoid the effect while the slowest clock advances by more than that time.
- An `eventually_always` fails if its predicate is false in some state of a fair loop.

A state in which nothing more has to happen counts as a fair loop. The successors of states outside the limits of `within` are unknown,
so runs through these states do not count.

`state_graph.py` narrows the states down, with numpy if that pays. `fair_loops.py` then looks for a fair loop, and builds the run.
In a "set", `optional_repeats.py` also tries the runs in which the network stops repeating a message.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import reduce
from importlib.util import find_spec
from typing import NamedTuple

from attrs import frozen

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.goals import EndlessRun, Goal
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.search.fair_loops import fairness_of, first_fair_loop
from bloompy.testing.model_checker.search.optional_repeats import OptionalRepeats
from bloompy.testing.model_checker.search.settling_runs import Waiting
from bloompy.testing.model_checker.search.state_flags import Flags, both, either, flagged, without
from bloompy.testing.model_checker.search.state_graph import StateGraph
from bloompy.testing.model_checker.semantics.state import Action, Failure

NUMPY_FROM_STATES = 20_000
"""For a smaller graph, the import of numpy does not pay."""

NUMPY_FROM_WIDTH = 20
"""numpy handles the states of one depth together, so it needs this many states for each step of depth."""


@frozen
class LivenessVerdict:
    """The result of checking one goal.

    Attributes:
        failure: a run that violates the goal, or None if there is no such run.
        has_cause: whether the cause is true in some state within the limits of `Model.within`.
        has_effect: whether some run gets from the cause to the effect. For an `eventually_always`, whether some fair run stays within
            the limits. It is always False if there is a failure.
        has_time: False if every cause comes so late that its deadline is after `until_s`.
    """

    failure: Failure | None
    has_cause: bool = True
    has_effect: bool = False
    has_time: bool = True


def check_goals(goals: Sequence[Goal], search: BreadthFirstSearch, *, is_proof: bool) -> Iterator[tuple[Goal, LivenessVerdict]]:
    """Yield each goal with its verdict. A failure is a true one even if the search is not complete.

    Without `is_proof`, a verdict has nothing but its failure. The rest would be costly, because it looks at each unexpanded state.
    """
    if not goals:
        return
    graph = graph_of(search)
    repeats = OptionalRepeats(graph) if search.packing.space.repeats_messages else None
    unmet_by_goal = [without(graph.inside, graph.where(goal.is_effect)) for goal in goals]
    graph.prepare_steps(graph.inside if any(goal.must_last for goal in goals) else reduce(either, unmet_by_goal))
    for goal, unmet in zip(goals, unmet_by_goal, strict=True):
        check = _check_lasting_effect if goal.must_last else _check_effect_after_cause
        yield goal, check(goal, graph, repeats, unmet, is_proof)


def graph_of(search: BreadthFirstSearch) -> StateGraph:
    """Return the quickest graph for a search."""
    state_count = len(search.codes)
    if state_count >= NUMPY_FROM_STATES and state_count >= NUMPY_FROM_WIDTH * search.depth_of(state_count - 1) and find_spec("numpy"):
        from bloompy.testing.model_checker.search.numpy_state_graph import NumpyStateGraph

        return NumpyStateGraph(search)
    return StateGraph(search)


def _check_lasting_effect(goal: Goal, graph: StateGraph, repeats: OptionalRepeats | None, unmet: Flags, is_proof: bool) -> LivenessVerdict:
    """Check an `eventually_always`, whose predicate is false in the states `unmet`."""
    if (endless := _endless_visits(goal, graph, repeats, unmet)) is not None:
        return LivenessVerdict(goal.never(*endless))
    if not is_proof:
        return LivenessVerdict(None)
    # Without limits, every run can go on fairly, and so comes to a fair loop.
    has_fair_run = not graph.search.outside or _endless_visits(goal, graph, repeats, graph.inside) is not None
    return LivenessVerdict(None, has_effect=has_fair_run)


def _check_effect_after_cause(
    goal: Goal, graph: StateGraph, repeats: OptionalRepeats | None, unmet: Flags, is_proof: bool
) -> LivenessVerdict:
    """Check an `eventually` or a `leads_to`, whose effect is false in the states `unmet`."""
    search = graph.search
    causes = graph.initial if goal.is_caused is None else graph.where(goal.is_caused)
    unmet_causes = both(causes, unmet)
    waiting = graph.reached(unmet_causes, among=unmet)
    if goal.max_wait is not None:
        if graph.may_wait_longer(unmet_causes, waiting, goal.max_wait) and (failure := _missed_deadline(goal, graph, unmet_causes, unmet)):
            return LivenessVerdict(failure)
    elif (endless := _endless_wait(goal, graph, repeats, unmet_causes, waiting)) is not None:
        return LivenessVerdict(goal.never(*endless))
    if not is_proof:
        return LivenessVerdict(None)
    # The goal holds, but perhaps only because all runs leave the limits. So look for an effect together with a cause, or after a cause.
    states = search.states()
    has_effect = unmet_causes != causes or any(goal.is_effect(states[index]) for index in graph.exits(waiting))
    space = search.packing.space
    has_time = True
    if goal.max_wait is not None and space.timing is not None and space.timing.until is not None:
        has_time = any(space.slowest_clock(states[index]) + goal.max_wait < space.timing.until for index in flagged(causes))
    return LivenessVerdict(None, 1 in causes, has_effect, has_time)


def _endless_visits(goal: Goal, graph: StateGraph, repeats: OptionalRepeats | None, visited: Flags) -> EndlessRun | None:
    """Return a fair run that comes back to a state of `visited` again and again, or None."""
    fairness = fairness_of(graph, goal.sees_messages)
    if (loop := first_fair_loop(graph, fairness, graph.inside, through=visited)) is not None:
        return EndlessRun.of(graph.search.run_to(loop.start), loop.steps)
    return None if repeats is None else repeats.endless_run(fairness, graph.inside, through=visited)


def _endless_wait(goal: Goal, graph: StateGraph, repeats: OptionalRepeats | None, causes: Flags, waiting: Flags) -> EndlessRun | None:
    """Return a fair run that stays among the states `waiting` from a state of `causes` on, or None."""
    search = graph.search
    fairness = fairness_of(graph, goal.sees_messages)
    if (loop := first_fair_loop(graph, fairness, waiting, through=waiting)) is not None:
        cause, *path = graph.path(flagged(causes), loop.start, waiting.__getitem__)
        return EndlessRun.of(search.run_to(cause, *(search.codes[index] for index in path)), loop.steps)
    if repeats is None:
        return None
    return repeats.endless_run(fairness, waiting, through=waiting, waiting=Waiting(None if goal.is_caused is None else causes, waiting))


# -- goals with `within_s`


class _Wait(NamedTuple):
    """A run on which the effect of a goal has not followed its cause yet.

    Attributes:
        state: the index of the last state of the run.
        waited: the steps of time since the cause.
        last_step: the wait before the last step, and the action of that step. It is None in the state in which the cause is true.
    """

    state: int
    waited: int
    last_step: tuple[_Wait, Action] | None = None


def _missed_deadline(goal: Goal, graph: StateGraph, causes: Flags, unmet: Flags) -> Failure | None:
    """Return a shortest run in which the effect is still false more than `goal.max_wait` steps of time after a cause, or None.

    Args:
        goal: the goal.
        graph: the graph of all states.
        causes: the states in which the cause is true, but not the effect.
        unmet: the states in which the effect is false.
    """
    assert goal.max_wait is not None
    search = graph.search
    indexes = graph.indexes
    steps_from = Memo[int, list[tuple[Action, int]]](
        lambda index: [(action, indexes[code]) for action, code in search.tables.successors(graph.codes[index])]
    )
    # This is a breadth-first search over waits, by the length of the whole run. So each cause joins the search at its own depth.
    causes_by_depth = _by_depth(search, causes)
    next_waits: list[_Wait] = []
    longest_waits = [-1] * len(unmet)
    length = 0
    while next_waits or causes_by_depth:
        # Older waits come first, so that a report names the step at which the cause became true.
        waits = [*next_waits, *(_Wait(index, 0) for index in causes_by_depth.pop(length, ()))]
        next_waits = []
        for wait in waits:
            # If a run that is no longer has waited at least as long in this state, that run misses the deadline first.
            if wait.waited <= longest_waits[wait.state]:
                continue
            longest_waits[wait.state] = wait.waited
            for action, target in steps_from[wait.state]:
                waited = wait.waited + action.moves_slowest
                # The deadline passes with the step of time itself. An effect that is true only after that step is too late.
                if waited > goal.max_wait:
                    return _too_late(goal, search, _Wait(target, waited, (wait, action)))
                if unmet[target] and waited > longest_waits[target]:
                    next_waits.append(_Wait(target, waited, (wait, action)))
        length += 1
    return None


def _by_depth(search: BreadthFirstSearch, states: Flags) -> dict[int, list[int]]:
    """Group some states by the number of steps from an initial state to them."""
    groups: defaultdict[int, list[int]] = defaultdict(list)
    depth = 0
    deeper_from = search.initial_count
    for index in flagged(states):
        while index >= deeper_from:
            # The parents of a breadth-first search never decrease. So the next depth ends before the first state with a parent in it.
            deeper_from = bisect_left(search.parents, deeper_from, lo=deeper_from)
            depth += 1
        groups[depth].append(index)
    return groups


def _too_late(goal: Goal, search: BreadthFirstSearch, wait: _Wait) -> Failure:
    """Return the failure for a wait that has missed its deadline."""
    states = search.states()
    backwards = []
    while wait.last_step is not None:
        earlier, action = wait.last_step
        backwards.append((action, states[wait.state]))
        wait = earlier
    to_cause = search.run_to(wait.state)
    return goal.too_late(to_cause.then(*reversed(backwards)), steps_to_cause=len(to_cause.steps))
