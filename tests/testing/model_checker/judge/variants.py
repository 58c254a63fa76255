"""Judges the faster ways to search: `interchangeable` and numpy must give the verdict of the plain search."""

from __future__ import annotations

import importlib.util
from collections import Counter
from collections.abc import Iterable
from unittest.mock import patch

from attrs import evolve

from bloompy import frozendict
from bloompy.errors import UsageError
from bloompy.testing.model_checker import Exploration
from bloompy.testing.model_checker.search import liveness, model_search
from bloompy.values.records import record_class
from tests.testing.model_checker.judge.scenarios import Scenario, random_scenario
from tests.testing.model_checker.judge.soundness import Disagreement, passes, search_once

HAS_NUMPY = importlib.util.find_spec("numpy") is not None

MAX_STATES = 800

SWAP = {"x": "y", "y": "x"}


def judge_variants(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if another way to search the scenario has another result."""
    if scenario.seed % 3:
        # Each of these options multiplies the states, and only a complete search can be compared, so most scenarios do without them.
        scenario = evolve(scenario, batch=1, loss=0, duplication=0, atomic=scenario.atomic or scenario.seed % 3 == 1)
    plain = search_once(scenario.model(), max_states=MAX_STATES)
    if not plain.complete and plain.counterexample is None:
        counts["models that are too large"] += 1
        return
    counts["models"] += 1
    if HAS_NUMPY:
        _judge_numpy(scenario, plain)
    _judge_symmetry(scenario, plain, counts)


def summary_of(search: Exploration) -> tuple:
    """Return all that must be equal in two searches that take the same steps."""
    counterexample = search.counterexample
    token = None if counterexample is None else counterexample.token
    return search.states, search.transitions, search.depth, search.ends, search.complete, token


def summaries_of(seeds: Iterable[int], with_classes: bool) -> list[tuple]:
    """Return the summary of a search for the scenario of each seed."""
    models = ((seed, random_scenario(seed, with_classes).model()) for seed in seeds)
    return [(seed, summary_of(search_once(model, max_states=MAX_STATES))) for seed, model in models]


def search_with_numpy(model, **options) -> Exploration:
    """Search a model, and let numpy take over after the first states. It also looks for the loops."""
    with (
        patch.multiple(model_search, NUMPY_FROM_STATES=1, _PLAIN_SLICE_STATES=1),
        patch.multiple(liveness, NUMPY_FROM_STATES=1, NUMPY_FROM_WIDTH=0),
    ):
        return search_once(model, **options)


def _judge_numpy(scenario: Scenario, plain: Exploration) -> None:
    with_numpy = search_with_numpy(scenario.model(), max_states=MAX_STATES)
    if summary_of(with_numpy) != summary_of(plain):
        raise Disagreement(scenario, "numpy changes the result", plain, with_numpy)


def _judge_symmetry(scenario: Scenario, plain: Exploration, counts: Counter[str]) -> None:
    """Call "x" and "y" interchangeable, whether they are or not. The search must refuse that, or lose nothing by it."""
    model = scenario.model()
    model.interchangeable("x", "y")
    search = search_once if scenario.seed % 2 else search_with_numpy
    try:
        merged = search(model, max_states=20 * MAX_STATES)
    except UsageError:
        counts["refusals of interchangeable"] += 1
        return
    _compare_verdicts(scenario, plain, merged)
    if passes(plain):
        if _orbits(merged.ended()) != _orbits(plain.ended()):
            raise Disagreement(scenario, "interchangeable changes the final states", plain, merged)
        if _orbits(merged.views()) != _orbits(plain.views()):
            raise Disagreement(scenario, "interchangeable changes the states", plain, merged)
        counts["models that interchangeable makes smaller"] += merged.states < plain.states


def _compare_verdicts(scenario: Scenario, plain: Exploration, other: Exploration) -> None:
    # A model with a failure may have no end, so the other search may reach its limit first.
    is_undecided = not other.complete and other.counterexample is None and not passes(plain)
    if passes(plain) != passes(other) and not is_undecided:
        raise Disagreement(scenario, "interchangeable changes the verdict", plain, other)


def _contents(views: Iterable) -> set:
    """Return the states as sets of nodes and messages, so that the order of the nodes does not matter."""
    return {(frozenset(nodes), messages) for nodes, messages in (view.content() for view in views)}


def _orbits(views: Iterable) -> set:
    """Return each state together with the state in which "x" and "y" have changed names."""
    return {frozenset([content, _swapped(content)]) for content in _contents(views)}


def _swapped(value):
    if isinstance(value, tuple):
        return tuple(map(_swapped, value))
    if isinstance(value, frozenset):
        return frozenset(map(_swapped, value))
    if isinstance(value, frozendict):
        return frozendict(map(_swapped, value.items()))
    if (record := record_class(type(value))) is not None:
        return record.cls(*map(_swapped, record.compared_values(value)))
    return SWAP.get(value, value) if isinstance(value, str) else value
