"""Searches a model as the user wrote it, and makes sure that a failing run can be repeated."""

from __future__ import annotations

from bloompy.testing.model_checker.description.model import ROW_ORDER, ModelDescription
from bloompy.testing.model_checker.reports.counterexample import build_counterexample
from bloompy.testing.model_checker.search.merged_copies import Searched, search_merging_copies
from bloompy.testing.model_checker.search.model_search import ModelSearch, SearchOptions
from bloompy.testing.model_checker.semantics.assumptions import relaxed


def first_search(model: ModelDescription, options: SearchOptions) -> Searched:
    """Search a model, without the second searches."""
    searched = search_merging_copies(model, options)
    return search_merging_copies(relaxed(model, [ROW_ORDER]), options) if _depends_on_another_run(searched.search) else searched


def _depends_on_another_run(search: ModelSearch) -> bool:
    """Return whether a search has found a failure that its steps do not repeat.

    That can happen in a "fifo" network. A node sends the rows of a tick in the order in which it has inserted them. But the search keeps
    only one order for all runs that lead to the same rows, and it may be that of another run.
    """
    if search.failure is None or not any(automaton.sends_in_order for automaton in search.space.automata):
        return False
    # Most searches never get here, so we import this on first use.
    from bloompy.testing.model_checker.reports.model_replay import replay_model

    return not replay_model(search.space.model, build_counterexample(search.space, search.failure).token).failed
