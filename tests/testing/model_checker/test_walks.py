"""Random walks, and what a result says about a search that is not complete."""

from __future__ import annotations

import signal

import pytest

from bloompy import Bloom, interface, rule, table
from bloompy.errors import IncompleteExploration, UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search
from bloompy.testing.model_checker.search.random_walks import RandomWalker
from tests.testing.model_checker.models.paxos import Forgetful, paxos
from tests.testing.model_checker.models.two_phase import Hasty, two_phase
from tests.testing.model_checker.random_clusters import random_cluster


@pytest.mark.slow
def test_a_walk_finds_a_bug_beyond_the_limit_and_shortens_it():
    shortest = two_phase(4, Hasty).explore().counterexample
    result = two_phase(4, Hasty).explore(max_states=10, walks=500)
    assert (result.states, result.counterexample.what, len(result.counterexample)) == (10, shortest.what, len(shortest))
    assert "a random walk found this run" in str(result.counterexample)
    assert two_phase(4, Hasty).explore(max_states=10, walks=0).counterexample is None


class Keeper(Bloom):
    put = interface.input("item")
    kept = table("item")

    @rule
    def keep(self):
        self.kept <= self.put  # noqa: B015


def with_two_bugs():
    """Return a model that fails once it has the items 1 to 3. Which property fails depends on whether it also has the item 0."""

    def items(view):
        return {row.item for row in view["a"].kept}

    model = Model(atomic=True)
    model.add(Keeper, "a")
    for item in range(4):
        model.input("a", "put", (item,))
    model.always("not three", lambda view: items(view) != {1, 2, 3})
    model.always("not four", lambda view: items(view) != {0, 1, 2, 3})
    return model


@pytest.mark.slow
def test_shortening_a_walk_does_not_swap_its_failure_for_another():
    counterexamples = [with_two_bugs().explore(max_states=1, walks=1, seed=seed).counterexample for seed in range(8)]
    assert {(found.what.partition(":")[0], len(found)) for found in counterexamples} == {("not three", 3), ("not four", 4)}


def test_ctrl_c_stops_the_shortening_of_a_walk_after_the_current_attempt(monkeypatch):
    repeat = RandomWalker._repeat
    attempts = []

    def interrupted(walker, start, actions):
        attempts.append(actions)
        if len(attempts) == 1:
            signal.raise_signal(signal.SIGINT)
        return repeat(walker, start, actions)

    monkeypatch.setattr(RandomWalker, "_repeat", interrupted)
    with pytest.raises(KeyboardInterrupt):
        with_two_bugs().explore(max_states=1, walks=1)
    assert len(attempts) == 1


@pytest.mark.slow
def test_the_same_seed_gives_the_same_walks():
    texts = [str(two_phase(4, Hasty).explore(max_states=10, walks=500, seed=seed).counterexample) for seed in (1, 1, 2, 3)]
    assert texts[0] == texts[1]
    assert len(set(texts)) > 1


@pytest.mark.slow
def test_a_large_search_walks_without_being_asked(monkeypatch):
    monkeypatch.setattr(model_search, "FIRST_WALKS_AT", 20)
    monkeypatch.setattr(model_search.ModelSearch, "_fair_walk_steps", lambda search: 50 * search.breadth_first.expanded)
    result = two_phase(7, Hasty).explore()
    assert result.walks > 0
    assert result.states < two_phase(7, Hasty).explore(walks=0).states
    assert result.counterexample is not None


@pytest.mark.slow
def test_walks_change_no_count_of_a_complete_search(monkeypatch):
    monkeypatch.setattr(model_search, "FIRST_WALKS_AT", 20)
    walked, plain = (two_phase(4).explore(walks=walks) for walks in (None, 0))
    assert (walked.walks > 0, plain.walks) == (True, 0)
    assert len({(result.ok, result.states, result.transitions, result.depth, result.ends, result.ticks) for result in (walked, plain)}) == 1


@pytest.mark.slow
@pytest.mark.campaign(size=10)
@pytest.mark.parametrize("timed", [False, True])
def test_walks_find_only_true_failures_and_the_proved_depth_is_true(timed, seeds):
    failures = 0
    for seed in seeds:
        try:
            whole = random_cluster(seed, timed=timed).explore(max_states=300, walks=0)
        except UsageError:
            continue
        cut = random_cluster(seed, timed=timed).explore(max_states=12, walks=0)
        try:
            walked = random_cluster(seed, timed=timed).explore(max_states=1, walks=3)
        except UsageError:
            # A walk goes further than a search that stopped early, and may meet an atomic node that never finishes its work.
            if whole.complete and whole.counterexample is None:
                raise
            continue
        failures += walked.counterexample is not None
        if whole.complete and whole.counterexample is None:
            assert walked.counterexample is None, seed
        elif whole.counterexample is not None and whole.counterexample.loop is None:
            # A failure of `at_end` is noticed one level later, so the search may report a failure that is one step longer.
            assert walked.counterexample is None or len(walked.counterexample) >= len(whole.counterexample) - 1, seed
            assert cut.proved_depth is None or cut.proved_depth < len(whole.counterexample), seed
    if seeds.are_fixed:
        assert failures > 0


def test_an_incomplete_result_says_what_is_proved_and_what_is_only_tried():
    model = two_phase(3)
    model.eventually_always("steady", lambda view: True)
    result = model.explore(max_states=50, walks=7)
    words = "proved for all runs of up to 2 steps; only tried beyond that, in 7 random walks of up to .*; nothing proved about eventually"
    with pytest.raises(IncompleteExploration, match=words):
        result.raise_if_failed()
    assert (result.ok, result.proved_depth, result.walks) == (False, 2, 7)


@pytest.mark.slow
def test_a_search_stops_before_it_takes_all_memory(monkeypatch):
    sizes = iter(range(0, 1 << 60, 1 << 50))
    monkeypatch.setattr(model_search, "own_memory_bytes", lambda: next(sizes))
    monkeypatch.setattr(model_search, "PROGRESS_S", 0.0)
    result = two_phase(3).explore()
    assert (result.complete, result.walks > 0, "half of the machine's memory" in str(result)) == (False, True, True)


@pytest.mark.parametrize("options", [{"walks": -1}, {"walks": "many"}, {"seed": "x"}, {"max_states": "10"}, {"limit_s": "1"}])
def test_a_wrong_argument_is_named(options):
    with pytest.raises(UsageError, match=next(iter(options))):
        two_phase(2).explore(**options)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_walks_find_forgetful_acceptors_before_the_search_does(seeds):
    """The breadth-first search alone needs 2.2 million states. Walks need luck, so only these five seeds must succeed."""
    for seed in seeds.cases(range(5)):
        assert paxos(3, acceptor=Forgetful).explore(max_states=2_000_000, seed=seed).counterexample is not None
