# ruff: noqa: B015
"""A protocol that retries gets a verdict in a "bag", although its copies pile up. Merging these copies must hide no failure."""

from __future__ import annotations

import math
from collections import Counter
from copy import copy
from unittest.mock import patch

import pytest

from bloompy import channel, param, rule, table
from bloompy.errors import IncompleteExploration, NeverReached, UsageError
from bloompy.sim.schedule import decode_token
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.reports.counterexample import build_counterexample
from bloompy.testing.model_checker.search import liveness, model_search
from bloompy.testing.model_checker.search.merged_copies import search_merging_copies
from bloompy.testing.model_checker.search.model_search import SearchOptions, search_model
from tests.testing.model_checker.plain_liveness import PlainGraph
from tests.testing.model_checker.test_goals import HAS_NUMPY, machines, mode, random_machines
from tests.testing.model_checker.test_optional_repeats import Caller
from tests.testing.model_checker.test_reports import assert_replays

ALLOW = ["no timers", "batch", "atomic"]


@pytest.fixture(autouse=True)
def early_pauses(monkeypatch):
    monkeypatch.setattr(model_search, "FIRST_PAUSE_AT", 100)


def calls(clients="a", program=Caller, **options):
    model = Model(**{"atomic": True, "allow": ALLOW, **options})
    model.add(program, "server")
    for name in clients:
        model.add(program, name, retries=True)
        model.input(name, "call", 1)
    if model.until_s is None:
        model.timeouts()
    return model


def answered(model):
    model.eventually_always("answered", lambda view: not view.all("waiting"))
    return model


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"loss": 1}, {"duplication": 1}, {"batch": 2}, {"atomic": False}])
@pytest.mark.parametrize("limit", [{}, {"max_states": 90}])
def test_a_protocol_that_retries_passes_and_says_what_that_proves(options, limit):
    result = answered(calls(**options)).explore(**limit)
    result.raise_if_failed()
    assert (
        "copies of reply and request pile up without end, so the search merged them: invariants and safety properties hold for any number "
        "of copies, but eventually_always('answered') was checked with only one copy of each such message in flight"
    ) in str(result)
    assert result.assumptions.startswith('The search assumed a "bag" network in which equal reply or request messages in flight merge')


@pytest.mark.slow
def test_second_searches_say_that_they_merge_too():
    result = answered(calls(allow=[])).explore()
    assert "and had only one copy of each reply or request message in flight" in str(result)


def test_a_finite_model_keeps_its_copies_and_its_count(monkeypatch):
    def model():
        limited = Model(atomic=True, allow=ALLOW)
        limited.add(Caller, "server")
        limited.add(Caller, "a", retries=True)
        limited.input("a", "call", 1)
        limited.timer("a", "again", times=8)
        return limited

    paused = model().explore()
    monkeypatch.setattr(model_search, "FIRST_PAUSE_AT", 10**9)
    assert paused.states == model().explore().states > 200
    assert "merge" not in str(paused)


def test_a_limit_on_the_copies_keeps_them_apart():
    model = answered(calls())
    model.within("few", lambda view: len(view.sent("request")) + len(view.sent("reply")) <= 12)
    result = model.explore()
    assert (result.ok, result.states > 100, "merge" in str(result)) == (True, True, False)


class Counting(Caller):
    """A client that goes wrong when it gets `fatal` replies after the one that it has waited for."""

    fatal = param(3)
    surplus = table("-> n: int", default=0)

    @rule
    def count(self):
        self.surplus <+- (min(self.surplus.n + 1, self.fatal) for _ in self.reply if not self.waiting)


def test_a_bug_that_needs_many_late_copies_is_not_merged_away():
    def model():
        counting = calls(program=Counting)
        counting.always("few", lambda view: view["a"].surplus[()].n < 3)
        return counting

    # With merged copies, only two replies can come late: one that is in flight, and one for the request that is in flight.
    merged = copy(model())
    merged.merged = frozenset({"request", "reply"})
    assert search_model(merged, SearchOptions()).failure is None
    with patch.object(model_search, "FIRST_PAUSE_AT", 10):
        counterexample = model().explore(walks=0).counterexample
    assert counterexample.what == "few: it does not hold"
    assert decode_token(counterexample.token)["model"] == 1
    with pytest.raises(IncompleteExploration) as raised:
        model().explore(max_states=20, walks=0).raise_if_failed()
    assert "the model fails if they may repeat at any time (few: it does not hold)" in raised.value.message
    assert raised.value.hint.startswith('use network="set" to see such a run')


class Paying(Caller):
    """Also pays once, in a message that must not arrive twice."""

    pay = channel("@to")
    paid = table("-> n: int", default=0)

    @rule
    def settle(self):
        self.pay <~ ("server" for _ in self.call)
        self.paid <+- (self.paid.n + 1 for _ in self.pay)


@pytest.mark.slow
def test_a_message_that_is_sent_once_arrives_once_while_others_pile_up():
    model = answered(calls(program=Paying))
    model.always("paid once", lambda view: view["server"].paid[()].n < 2)
    result = model.explore()
    assert (result.ok, "copies of reply and request pile up" in str(result)) == (True, True)


def flapping(pokes):
    """`a` resends a message forever. After some pokes it is "x", whose every arrival toggles `b`."""
    waiting = [move for now in range(pokes) for move in ((now, "beat", now, "b", "y"), (now, "poke", now + 1))]
    model = machines(Model(atomic=True, allow=ALLOW), a=[*waiting, (pokes, "beat", pokes, "b", "x")], b=[(0, "x", 1), (1, "x", 0)])
    model.input("a", "poke", (True,), times=None)
    model.timer("a", "beat", times=None)
    model.eventually_always("steady", lambda view: mode(view, "b") == 0)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("pokes", "is_merged"), [(1, False), (20, True)])
def test_a_goal_fails_in_the_first_states_or_with_merged_copies(pokes, is_merged):
    counterexample = flapping(pokes).explore().counterexample
    assert counterexample.what == "steady: it may become false again and again"
    assert ("a resent say merges with an equal message" in str(counterexample)) == is_merged
    assert decode_token(counterexample.token)["model"] == (4 if is_merged else 1)
    assert str(counterexample.report())
    assert_replays(counterexample, flapping(pokes))


@pytest.mark.slow
def test_a_sometimes_that_needs_two_copies_keeps_its_example():
    model = calls()
    model.sometimes("two", lambda view: len(view.sent("request")) == 2)
    result = model.explore()
    assert result.ok
    assert len(result.example("two")) == 2
    model.sometimes("very many", lambda view: len(view.sent("request")) == 5_000)
    with pytest.raises(NeverReached, match="If it needs several copies of the same reply or request message in flight"):
        model.explore().raise_if_failed()


def with_end(model):
    model.at_end("done", lambda view: not view.all("waiting"))
    return model


def with_read_messages(model):
    model.always("small", lambda view: all(row.id == 1 for row in view.sent("request")))
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("make", "remedy"), [
    (lambda: with_end(calls()), "replace at_end with a goal"),
    (lambda: with_read_messages(calls()), "let no always, every_step or within read view.sent"),
    (lambda: answered(calls(until_s=math.inf)), "give the model a delay_s"),
])
def test_copies_that_cannot_be_merged_are_named_with_a_remedy(monkeypatch, make, remedy):
    monkeypatch.setattr(model_search, "PROGRESS_S", 0.0)
    reports = []
    with pytest.raises(IncompleteExploration, match=r"copies of (reply and )?request pile up") as raised:
        make().explore(max_states=300, walks=0, progress=reports.append).raise_if_failed()
    assert remedy in raised.value.hint
    assert "raise max_states" not in raised.value.hint
    assert remedy in str(reports[-1])


@pytest.mark.slow
def test_symmetry_and_numpy_keep_the_verdict(monkeypatch):
    def explored(is_symmetric=False):
        model = calls("ab")
        model.always("known clients", lambda view: len(view["server"].served) <= 2, reads=["served"])
        if is_symmetric:
            model.interchangeable("a", "b")
        result = model.explore()
        assert result.ok
        return result.states

    plain = explored()
    assert plain > explored(is_symmetric=True)
    monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", 1)
    monkeypatch.setattr(model_search, "_PLAIN_SLICE_STATES", 1)
    assert explored() == plain


def judge(seed):
    """Compare a random "bag" without limits with the plain judge, and with a true "bag" of a few messages. Return the verdict."""
    model = random_machines(seed, network="bag")
    goal = model.properties[-1]
    if model.relaxed or model.until_s is not None:
        return "skipped"
    model.properties = [goal]
    safe = copy(model)
    safe.properties = []
    safe.always("safe", lambda view: mode(view, "a") + mode(view, "b") < 4 - seed % 2)
    verdicts = []
    for searched in (model, safe):
        try:
            search = search_merging_copies(searched, SearchOptions(max_states=600, walks=0)).search
        except UsageError:
            return "refused"
        if (failure := search.failure) is not None:
            counterexample = build_counterexample(search.space, failure)
            assert searched.replay(counterexample.token).failed, seed
            assert str(counterexample.report()), seed
        if search.complete and search.space.model.merged:
            if searched is model:
                assert PlainGraph(search.space).fails(goal) == (failure is not None), seed
            else:
                bounded = copy(safe)
                bounded.properties = list(safe.properties)
                bounded.within("few", lambda view: len(view.sent("say")) <= 4)
                assert search_model(bounded, SearchOptions(max_states=5_000, walks=0)).failure is None, seed
            verdicts.append(f"merged {'goal' if searched is model else 'safety'} {'fails' if failure else 'holds'}")
    return verdicts[0] if verdicts else "not merged"


@pytest.mark.slow
@pytest.mark.campaign(size=60)
def test_random_models_with_merged_copies(monkeypatch, seeds):
    verdicts = Counter()
    for seed in seeds:
        with monkeypatch.context() as numpy_everywhere:
            if HAS_NUMPY and seed % 3 == 0:
                numpy_everywhere.setattr(liveness, "NUMPY_FROM_STATES", 0)
                numpy_everywhere.setattr(liveness, "NUMPY_FROM_WIDTH", 0)
                numpy_everywhere.setattr(model_search, "NUMPY_FROM_STATES", 1)
            verdicts[judge(seed)] += 1
    print(verdicts)
    if seeds.are_fixed:
        assert verdicts["merged goal holds"] >= 2, verdicts
