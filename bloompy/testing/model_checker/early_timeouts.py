"""Finds out whether a goal fails only because timeouts keep ending early, so that its counterexample can say what to do.

The model as written fails either way. We search it again with accurate timeouts, and suggest the option only if the goal then holds.
"""

from __future__ import annotations

import time
from copy import copy

from attrs import evolve

from bloompy.base.human_readable_text import counted
from bloompy.testing.model_checker.checks.timeout_notes import with_loop_remedy
from bloompy.testing.model_checker.description.model import ModelDescription
from bloompy.testing.model_checker.first_search import first_search
from bloompy.testing.model_checker.search.growth import SUGGESTED_COPIES, piling_copies
from bloompy.testing.model_checker.search.model_search import FIRST_PAUSE_AT, SearchOptions
from bloompy.testing.model_checker.search.second_search import run_second_searches
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace

MIN_STATES = 100_000
"""The search with accurate timeouts may visit this many states, or twice as many as the failing search if that is more."""

_OPTION = "model.timeouts(eventually_accurate=True)"


def with_accuracy_tried(
    model: ModelDescription, space: StateSpace, failure: Failure, state_count: int, options: SearchOptions
) -> tuple[StateSpace, Failure]:
    """Return the failure to report, with its state space: a loop that accurate timeouts don't prevent, or else the given failure.

    Args:
        model: the model as the user wrote it.
        space, failure: what a search or a second search has found.
        state_count: the size of the search of `model`.
        options: the options of that search. Its `limit_s` is the time that remains.
    """
    loop = () if failure.loop is None else failure.run.steps[failure.loop :]
    nodes = {action.node for action, _ in loop if action.outcome is not None and action.outcome.ended}
    if nodes <= model.accurate_nodes or model.network == "set":
        return space, failure

    started_at = time.monotonic()
    accurate = copy(model)
    accurate.accurate_nodes = frozenset(range(len(model.members)))
    accurate.properties = [prop for prop in model.properties if prop.kind == "within" or prop is failure.violated]
    max_states = options.max_states or max(MIN_STATES, 2 * state_count)
    options = evolve(options, max_states=max_states, walks=0, thorough=False, on_start=lambda search: None)
    # Copies that pile up would use all the states that we allow, so we first look for them in a short search.
    search = first_search(copy(accurate), evolve(options, max_states=min(max_states, FIRST_PAUSE_AT))).search
    if not search.complete and search.failure is None:
        if piling_copies(search.breadth_first) is not None:
            accurate.copies = SUGGESTED_COPIES
        search = first_search(accurate, options.remaining(started_at)).search

    space_and_failure = None if search.failure is None else (search.space, search.failure)
    if space_and_failure is None and search.complete:
        second = run_second_searches(search, evolve(options.remaining(started_at), walks=None)).finding
        space_and_failure = None if second is None else (second.space, second.failure)
    if space_and_failure is not None:
        return space_and_failure
    if not search.complete or search.unchecked:
        states = counted(len(search.breadth_first.codes), "state")
        return space, with_loop_remedy(failure, f"A search of {states} could not tell whether longer timeouts would help")
    call = _OPTION if accurate.copies == model.copies else f"{_OPTION}, and pass copies={SUGGESTED_COPIES} to the model"
    return space, with_loop_remedy(failure, f"The goal holds if timeouts eventually stop ending early. To assume that, write {call}")
