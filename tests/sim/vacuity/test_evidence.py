"""A check that applied to nothing fails: at once in a single run, and in a campaign only if that is so in every run."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.errors import DoubtfulTest, NothingChecked
from bloompy.sim import Faults
from bloompy.sim.vacuity.evidence import gathering, note_check
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import replay, run_once


def note(applied, name="the audit"):
    note_check(name, applied=applied, missing="nothing was paid", hint="pay something")


def totals(ledger):
    return {name: tally.applied for name, tally in ledger.tallies.items()}


def test_outside_a_search_a_check_of_nothing_fails_at_once():
    note(1)
    with pytest.raises(NothingChecked, match="the audit checked nothing: nothing was paid") as raised:
        note(0)
    assert raised.value.hint == "pay something"


def test_the_innermost_block_gets_the_notes_and_an_error_ends_it():
    with gathering() as outer:
        note(1)
        with pytest.raises(KeyError), gathering() as inner:
            note(0, "the count")
            raise KeyError
        note(2)
    assert (totals(outer), totals(inner)) == ({"the audit": 3}, {"the count": 0})
    with pytest.raises(NothingChecked):
        note(0)


def test_one_run_and_its_replay_do_not_fail():
    outcome = run_once(lambda sim: note(0))
    assert not outcome.failed
    assert totals(outcome.evidence) == {"the audit": 0}
    assert not replay(lambda sim: note(0), outcome.word).failed


@pytest.mark.parametrize("lucky_seed", [0, 2, 4])
def test_one_run_that_checked_something_is_enough_for_a_campaign(lucky_seed):
    found = campaign(lambda sim: note(int(sim.seed == lucky_seed)), runs=5, faults=Faults())
    found.check()
    assert totals(found.evidence) == {"the audit": 1}


def test_a_campaign_fails_for_the_check_that_never_applied():
    def test(sim):
        note(1)
        note(0, "the count")

    found = campaign(test, runs=5, faults=Faults())
    assert found.failure is None
    with pytest.raises(NothingChecked, match="the count checked nothing in 5 runs: nothing was paid"):
        found.check()


def test_what_may_be_meant_is_doubtful_after_the_whole_campaign():
    def test(sim):
        note_check("the audit", applied=0, missing="nothing was paid", hint="pay something", only_warn=True)

    found = campaign(test, runs=5, faults=Faults())
    assert found.failure is None
    for use in (found.check, lambda: bool(found)):
        with pytest.raises(DoubtfulTest, match="the audit may have checked nothing in 5 runs: nothing was paid\nhint: pay something"):
            use()


def test_each_example_of_hypothesis_must_check_something():
    @given(st.integers(0, 1))
    def test(applied):
        note(applied)

    with pytest.raises(NothingChecked, match="nothing was paid"):
        test()
