# ruff: noqa: B015, B018, RET503
# fmt: off
"""An error in any function that a model calls comes with its message and its run, and the run replays."""

from __future__ import annotations

import pytest

from bloompy import Bloom, interface, invariant, rule, table
from bloompy.testing import exhaustive
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.fault_search.running import REPORT
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search


class Voter(Bloom):
    __batch__ = "all"

    go = interface.input("no")
    done = interface.output("no")
    votes = table("no")
    together = table("n")

    @rule
    def vote(self):
        self.votes <= self.go
        self.done <= self.go
        self.together <= ((len(self.go),) for _ in self.go)


def voting(model=None, program=Voter):
    model = model or Model()
    model.add(program, "a")
    model.input("a", "go", (1,))
    model.client("a", [("vote", 4711)], lambda client, number, function, no: Ask("go", (no,), "done"))
    return model


PLACES = {
    "always": lambda model, check: model.always("p", lambda view: check(view["a"].votes)),
    "sometimes": lambda model, check: model.sometimes("p", lambda view: not check(view["a"].votes)),
    "at_end": lambda model, check: model.at_end("p", lambda view: check(view["a"].votes)),
    "within": lambda model, check: model.within("p", lambda view: check(view["a"].votes)),
    "every_step": lambda model, check: model.every_step("p", lambda before, after: check(after["a"].votes)),
    "every_history": lambda model, check: model.every_history("p", lambda history: check([event.value for event in history.events])),
    "eventually": lambda model, check: model.eventually("p", lambda view: check(view["a"].votes)),
    "eventually_always": lambda model, check: model.eventually_always("p", lambda view: check(view["a"].votes)),
    "leads_to": lambda model, check: model.leads_to("p", lambda view: True, lambda view: check(view["a"].votes)),
    "the cause": lambda model, check: model.leads_to("p", lambda view: check(view["a"].votes), lambda view: True),
    "the when=": lambda model, check: model.input("a", "go", (2,), when=lambda node: check(node.votes)),
}


def raising(error_class):
    def check(numbers):
        if 4711 in numbers:
            raise error_class("a has voted")
        return True

    return check


def assert_has_run(model, error_class, **options):
    with pytest.raises(error_class) as caught:
        model.explore(**options)
    counterexample = caught.value.counterexample
    steps, report = caught.value.__notes__[-2:]
    assert "a gets the operation vote 4711" in steps
    assert counterexample.token in report
    repeated = model.replay(counterexample.token).counterexample
    assert (repeated.what, len(repeated)) == (counterexample.what, len(counterexample))
    return counterexample


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize(("error_class", "has_numpy"), [(AssertionError, False), (KeyError, True), (pytest.fail.Exception, False)])
def test_an_error_has_its_run(place, error_class, has_numpy, monkeypatch):
    if has_numpy:
        monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", 0)
    model = voting()
    PLACES[place](model, raising(error_class))
    counterexample = assert_has_run(model, error_class)
    assert counterexample.what.startswith(place)
    assert "a has voted" in counterexample.what
    assert len(counterexample) == (2 if place == "at_end" else 1)


@pytest.mark.slow
@pytest.mark.parametrize("place", ["always", "at_end", "every_step", "the when="])
def test_an_error_in_a_walk_has_its_run(place, tmp_path):
    model = voting()
    PLACES[place](model, raising(AssertionError))
    counterexample = assert_has_run(model, AssertionError, max_states=1)
    assert "a random walk" in str(counterexample)
    assert counterexample.save(tmp_path / "run.html").exists()


def test_an_error_in_a_cluster_invariant_has_its_run():
    class Divided(Voter):
        @invariant(scope="cluster")
        def small(self):
            (v for v in self.votes if 1 / (v.no - 4711) > 1)

    assert_has_run(voting(program=Divided), ZeroDivisionError)


def test_an_error_for_a_reply_has_a_report():
    model = Model()
    model.add(Voter, "a")
    model.client("a", [("vote", 4711)], lambda client, number, function, no: Ask("go", (no,), "done", raising(AssertionError)))
    counterexample = model.explore().counterexample
    assert "AssertionError: a has voted" in str(counterexample.report())
    assert model.replay(counterexample.token).failed


def test_the_decorator_reports_the_run_once():
    @exhaustive
    def search(model):
        PLACES["always"](voting(model), raising(AssertionError))

    with pytest.raises(AssertionError, match="a has voted") as caught:
        search()
    [steps] = caught.value.__notes__  # The plugin shows the report in a section of its own.
    assert "vote 4711" in steps
    assert "The search found a failing run" in str(getattr(caught.value, REPORT))


def test_an_assert_that_fails_only_in_a_second_search_fails_the_model():
    def alone(view):
        assert 2 not in view["a"].together, "two at once"

    model = voting()
    model.always("alone", alone)
    with pytest.raises(AssertionError, match="two at once") as caught:
        model.explore()
    assert 'write Model(allow="batch")' in str(caught.value.counterexample)


def asserts(view):
    for node in view:
        assert node.up


def delegates(view):
    asserts(view)


def returns_early(view):
    if not view["a"].votes:
        return True
    assert view["a"].up


def check_that_returns(view):
    assert view["a"].up
    return False


def forgets_to_return(view):
    check_that_returns(view)


def means_false(view):
    assert view["a"].up
    if not view["a"].votes:
        return True


@pytest.mark.slow
@pytest.mark.parametrize(("predicate", "holds"), [
    (asserts, True), (delegates, True), (returns_early, True), (lambda view: asserts(view), True),
    (forgets_to_return, False), (means_false, False), (lambda view: view["a"].votes.get(1), False),
])
def test_none_is_true_only_for_a_predicate_that_asserts(predicate, holds):
    model = voting()
    model.always("p", predicate)
    assert model.explore().ok == holds
