"""Random runs of a model enforce the `within_s` of a goal until their first fault."""

import pytest

from bloompy import Bloom, interface, param, periodic, rule, table
from bloompy.errors import NoProgress
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing import random_faults, replay, run_once
from bloompy.testing.fault_search.running import REPORT


class Sluggish(Bloom):
    """Answers at the next beat. Without a timer, it never does."""

    beat_s = param(2.0)
    beat = periodic(beat_s, optional=True)
    ask = interface.input("no")
    asked = table("no")
    answered = table("no")

    @rule
    def serve(self):
        self.asked <= self.ask
        self.answered <= (a for _ in self.beat for a in self.asked)


def answering(method, within_s, beat_s=2.0, **options):
    @random_faults(processes=1, **options)
    def test(model):
        model.add(Sluggish, "a", beat_s=beat_s)
        model.input("a", "ask", 1)
        cause = [lambda view: bool(view["a"].asked)] if method == "leads_to" else []
        getattr(model, method)("answered", *cause, lambda view: bool(view["a"].answered), within_s=within_s)

    return test


@pytest.mark.slow
@pytest.mark.parametrize("method", ["eventually", "leads_to"])
@pytest.mark.parametrize(("beat_s", "within_s", "is_late"), [(2, 1.9, True), (2, 2, False), (2, 9, False), (0, 1, True), (0, 9, True)])
def test_a_run_without_faults_fails_at_the_deadline(method, beat_s, within_s, is_late):
    outcome = run_once(answering(method, within_s, beat_s), schedule=Schedule())  # Without draws, the input comes at the start.
    assert outcome.failed == is_late
    if is_late:
        assert f"answered: still not true {within_s} s after" in str(outcome.error)
        assert outcome.sim.now == pytest.approx(within_s, abs=1e-3)


@pytest.mark.parametrize("method", ["eventually", "leads_to"])
def test_a_fault_may_make_a_goal_late(method):
    assert not run_once(answering(method, 2), schedule=Schedule((Decision("pause", ("a", 1), [1.0, 1.5]),))).failed


@pytest.mark.slow
def test_a_campaign_reports_a_late_effect_and_passes_a_timely_one():
    test = answering("leads_to", 0.1, runs=5, faults=Faults())
    with pytest.raises(NoProgress, match=r"0\.1 s after its cause, although no fault has happened") as caught:
        test()
    assert replay(test, getattr(caught.value, REPORT).word).error.name == "answered"
    answering("leads_to", 2, runs=20, faults=Faults(pauses=1))()
