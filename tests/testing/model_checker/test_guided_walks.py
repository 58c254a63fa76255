# ruff: noqa: B015
# fmt: off
"""Guided walks find deep failures, including those of goals, and report only runs that really fail."""

from __future__ import annotations

import pytest

from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.reports.counterexample import build_counterexample
from bloompy.testing.model_checker.search import guided_turns, model_search, small_bounds
from bloompy.testing.model_checker.search.guided_walks import GuidedWalker
from bloompy.testing.model_checker.search.lazy import turns
from bloompy.testing.model_checker.search.search_work import WORK_PER_TICK, SearchWork
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.models import bracha, paxos
from tests.testing.model_checker.random_clusters import random_cluster, size

pytestmark = pytest.mark.slow


def walked(model, max_steps):
    """Return the counterexample that guided walks find, or None."""
    space = StateSpace(model)
    walker = GuidedWalker(space, PropertyChecker(space), seed=0)
    while walker.step_count < max_steps:
        if (failure := walker.walk()) is not None:
            return build_counterexample(space, failure)
    return None


def cluster_with_goals(seed):
    model = random_cluster(seed, extras=True)
    if not model.groups:
        model.eventually_always("even", lambda view: size(view, "seen") != 1 + seed % 3)
    return model


def test_a_walk_fails_only_where_the_complete_search_does_and_its_run_replays():
    outcomes = []
    for seed in range(40):
        result = cluster_with_goals(seed).explore(max_states=300, walks=0)
        counterexample = walked(cluster_with_goals(seed), 150)
        if counterexample is not None:
            assert result.counterexample is not None or not result.complete, seed
            assert cluster_with_goals(seed).replay(counterexample.token).summary == "the run still fails", seed
        outcomes.append(counterexample and counterexample.what.partition(": ")[2])
    assert {None, "it may stay false forever"} <= set(outcomes)


@pytest.mark.parametrize("method", ["eventually", "leads_to", "eventually_always", "at_end"])
@pytest.mark.parametrize("optional", [None, False])
def test_a_run_may_end_only_when_nothing_has_to_happen(method, optional):
    model = bracha.cluster()
    for address in bracha.HONEST:
        model.input("z", "lie", (address, "initial", 0), optional=optional)
    cause = [lambda view: len(view.all("sent")) > 0] * (method == "leads_to")
    getattr(model, method)("all deliver", *cause, lambda view: len(view.all("delivered")) == 3)
    assert (walked(model, 400) is not None) == (optional is None and method != "at_end")


def test_a_large_search_finds_a_deep_failure_of_a_goal_by_walking(monkeypatch):
    monkeypatch.setattr(guided_turns, "FIRST_WORK", 0)
    monkeypatch.setattr(small_bounds, "SHARE", 0)
    monkeypatch.setattr(model_search, "FIRST_TURN_AT", 16)
    counterexample = bracha.with_liar(bracha.NoAmplification, values=(0,)).explore(max_states=20_000).counterexample
    assert counterexample.what == "totality: it may stay false forever"
    assert "a random walk found this run, so there may be a shorter one" in counterexample.notes


def test_walks_tell_states_apart_by_the_values_at_the_replicas():
    """The property reads only messages, so nothing else shows the walks that they have come further."""
    model = paxos.paxos(3)
    model.crash(*paxos.ACCEPTORS)
    assert walked(model, 10_000).what == "agreement: it does not hold"


def test_the_last_turns_count_ticks_and_have_an_upper_bound(monkeypatch):
    """Here, most of the work of the walks and of the lazy search is in their ticks."""
    max_ticks = 300
    for module in (guided_turns, turns):
        monkeypatch.setattr(module, "MAX_WORK_AT_LIMIT", max_ticks * WORK_PER_TICK)
    huge = SearchWork(done=10**10, least=10**10)
    for take_last_turn in (
        lambda *parts: guided_turns.GuidedTurns(*parts, seed=0).take_last_turn(huge, 10**8, lambda: True),
        lambda *parts: turns.LazyTurns(*parts, max_states=10**8).take_last_turn(huge, lambda: True),
    ):
        space = StateSpace(bracha.with_liar(bracha.Bracha))
        take_last_turn(space, PropertyChecker(space))
        assert max_ticks / 10 < space.tick_count() < 1.5 * max_ticks
