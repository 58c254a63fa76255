"""A replay token says how a campaign has played its model. Tokens of release 0.6.0 don't, so their runs keep its rules."""

import pytest

from bloompy.testing import random_faults, replay
from tests.testing.playing.test_inputs import has_committed, is_freed, locking
from tests.testing.playing.test_pace import logging_in, only_active_users, publishing

# Release 0.6.0 has printed these for a lock whose commit never comes: shrunk, not shrunk, and shrunk beside a goal that needs the commit.
OMISSIONS_OF_0_6_0 = [
    ("bloompy1:eNqLNtOJjlYqzs4sUNKJNorVKSkqTY2NjQUAVY4HiA", False),
    ("bloompy1:eNqLNtOJjlbKzCsoLSlW0olWyi8oyczPS8xRitUx0DOMBYqkFCWWA2WAbGMDEwNLkFBxdmYBUMgoVqekqDQ1NjYWAAaaFbM", False),
    ("bloompy1:eNqLNtOJjlbKzCsoLSlW0olWyi8oyczPS8xRitUx0DOMBYoUZ2cWAGWMYnVKikpTY2NjAa06EJw", True),
]

# These are from when the decisions of the kind "play" were new.
WINDOW = "bloompy1:eNqLNtSJjlYqyEmsVNKJVirPzEvJL1eK1TE01TOIBQqkFCWWAyUMQSIGlpYQofwCkNpEJR2lJCUdoFRJUWlqbGwsAEGgFdA"
LINGER = "bloompy1:eNqLNtCJjlYqyEmsVNKJVsrJzEtPLVKK1TE21jONjY0FAI58CR0"
EXCUSE = "bloompy1:eNqLNtCJjlYqzs4sUNKJNorVKSkqTY3ViVYqyEmsBIoopVYklxanKkElYmMBeBMQAQ"


def freeing(model, assumes_inputs=False):
    locking(model)
    if assumes_inputs:
        model.eventually_always("committed", has_committed)
    is_freed(model)


@pytest.mark.slow
@pytest.mark.parametrize(("token", "assumes_inputs"), OMISSIONS_OF_0_6_0)
def test_a_run_of_0_6_0_still_fails_without_an_unmarked_input(token, assumes_inputs):
    outcome = replay(random_faults(freeing), token, assumes_inputs=assumes_inputs)
    assert (outcome.error.name, outcome.sim.now, outcome.word) == ("freed", 24, token)


def test_a_token_without_a_window_keeps_the_usual_length():
    outcome = replay(random_faults(publishing), OMISSIONS_OF_0_6_0[0][0])
    assert [event.time for event in outcome.sim.trace if event.text == "the faults end"] == [3]


def test_a_kept_window_and_a_kept_linger_fail_at_the_same_time():
    outcomes = replay(random_faults(publishing), WINDOW), replay(logging_in(only_active_users, 30), LINGER)
    assert [(outcome.failed, outcome.sim.now) for outcome in outcomes] == [(True, 40), (True, 30)]


def test_a_kept_excuse_lets_a_run_miss_its_goal():
    outcome = replay(random_faults(freeing), EXCUSE)
    assert (outcome.failed, outcome.sim.now) == (False, 25)
