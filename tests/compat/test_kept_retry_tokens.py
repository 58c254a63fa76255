"""A replay token says whether a model gives an input again that a crash has undone. Release 0.8.0 did not, so its runs still don't."""

from bloompy.testing import random_faults, replay
from tests.testing.playing.test_lost_inputs import sharing

# In both runs, ann crashes before her first fsync.
OF_0_8_0 = "bloompy1:eNqLNtCJjlZKLkoszlDSiVZKzMtT0lFKSk3LL0qNL67MS1bSMYzViTbQM9SBKooFAgC8rRCP"
WITH_A_RETRY = "bloompy1:eNotykEKgDAMBMC_7HmR9j0hSC0RvURJ20N_r4LHgZFEEdQo7QAFxR3EZvsVtrbpFcxKSUvmn_QlwnrM759-j96g7DFMVR_f1hmk"


def test_a_run_of_0_8_0_still_loses_its_input_and_says_so():
    outcome = replay(random_faults(sharing), OF_0_8_0)
    assert (outcome.error.name, outcome.sim.now, len(outcome.sim.trace), outcome.word) == ("ben has it", 24, 103, OF_0_8_0)
    assert any("A crash undid an input" in note for note in outcome.error.__notes__)


def test_a_kept_retry_gives_the_input_again():
    outcome = replay(random_faults(sharing), WITH_A_RETRY)
    assert (outcome.error, outcome.sim.notes.lost_inputs, outcome.word) == (None, ["add ('milk',) at ann (0 s)"], WITH_A_RETRY)
