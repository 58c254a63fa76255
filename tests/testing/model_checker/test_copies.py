"""`Model(copies=…)` bounds the equal messages in flight, and a search that grows without it still checks its goals."""

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import IncompleteExploration, UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search


class Caller(Bloom):
    """Resends a request until it is answered. With `counts`, it numbers its attempts, and with `answers_once`, a lost answer blocks it."""

    counts = param(False)
    answers_once = param(False)
    post = interface.input("id")
    retry = periodic(5.0)
    ask = channel("@to, id")
    answer = channel("@to, id")
    todo = table("id")
    attempts = table("-> count", default=0)
    seen = table("id")

    @rule
    def call(self):
        self.todo <+ self.post
        self.ask <~ (("b", t.id) for _ in self.retry for t in self.todo)
        self.attempts <+- (self.attempts.count + 1 for _ in self.retry if self.counts and self.todo)
        self.answer <~ (("a", a.id) for a in self.ask if not (self.answers_once and a in self.seen))
        self.seen <+ (a.id for a in self.ask)
        self.todo <- (a.id for a in self.answer)


def calling(network, copies=None, **params):
    model = Model(network, loss=1, copies=copies)
    for name in "ab":
        model.add(Caller, name, **params)
    model.input("a", "post", 1)
    model.timeouts()
    model.leads_to("answered", lambda view: bool(view["a"].todo), lambda view: not view["a"].todo)
    return model


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
@pytest.mark.parametrize("copies", [1, 2, 3])
def test_the_bound_is_a_within_on_equal_messages(network, copies):
    by_hand = calling(network)
    by_hand.within("few", lambda view: max(len(view.sent("ask")), len(view.sent("answer"))) <= copies)
    found, expected = calling(network, copies).explore(), by_hand.explore()
    assert found.ok
    assert (found.states, found.transitions, found.outside) == (expected.states, expected.transitions, {f"copies={copies}": expected.outside["few"]})


@pytest.mark.slow
@pytest.mark.parametrize(("network", "counts"), [("fifo", False), ("fifo", True), ("bag", True)])
def test_a_search_suggests_the_bound_but_never_applies_it(network, counts):
    with pytest.raises(IncompleteExploration) as raised:
        calling(network, counts=counts).explore(max_states=2_000).raise_if_failed()
    assert raised.value.hint.startswith("pass copies=2 to the model")
    assert calling(network, 2, counts=counts).explore().ok


@pytest.mark.slow
def test_a_saved_failure_still_fails_beyond_the_bound():
    def model(copies):
        described = calling("bag", copies)
        described.always("few", lambda view: len(view.sent("ask")) < 4)
        return described

    assert model(2).explore().ok
    assert model(2).replay(model(None).explore().counterexample.token).failed


@pytest.mark.parametrize(("network", "copies"), [("bag", 0), ("bag", True), ("fifo", 1.5), ("bag", "2"), ("set", 2)])
def test_a_wrong_bound_is_rejected(network, copies):
    with pytest.raises(UsageError, match="cop"):
        Model(network, copies=copies)


# -- goals in a growing search


@pytest.fixture
def early_pauses(monkeypatch):
    monkeypatch.setattr(model_search, "FIRST_PAUSE_AT", 50)


def test_a_search_without_a_limit_ends_if_a_goal_fails(early_pauses):
    model = calling("fifo", answers_once=True)
    found = model.explore(walks=0)
    assert found.counterexample.what == "answered: it may never happen"
    assert 16 * 50 <= found.states < 64 * 50
    assert model.replay(found.counterexample.token).failed


def test_a_search_that_ends_soon_after_a_goal_has_failed_keeps_its_counts(monkeypatch):
    without_pauses = calling("fifo", 6, answers_once=True).explore()
    monkeypatch.setattr(model_search, "FIRST_PAUSE_AT", without_pauses.states // 4)
    with_pauses = calling("fifo", 6, answers_once=True).explore()
    assert (with_pauses.states, with_pauses.counterexample.token) == (without_pauses.states, without_pauses.counterexample.token)


def test_a_goal_is_checked_when_the_time_is_up_before_the_first_pause(monkeypatch):
    reports = []

    def out_of_time(search, real=model_search.ModelSearch._report_progress):
        reports.append(real(search))
        search._deadline = 0 if len(reports) > 1 else search._deadline

    monkeypatch.setattr(model_search.ModelSearch, "_report_progress", out_of_time)
    found = calling("fifo", answers_once=True).explore(walks=0)
    assert found.states < model_search.FIRST_PAUSE_AT
    assert found.counterexample is not None


def test_a_failed_safety_property_comes_before_a_held_goal(early_pauses):
    model = calling("fifo", answers_once=True)
    model.always("few", lambda view: len(view.sent("ask")) < 30)
    assert model.explore(walks=0).counterexample.what == "few: it does not hold"
