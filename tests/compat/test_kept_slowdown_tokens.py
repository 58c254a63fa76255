"""Replay tokens with a starved node or a slow disk keep their runs. A token has only the fault, and its seed determines the stalls."""

import pytest

from bloompy.errors import InvariantViolation
from bloompy.testing.fault_search.running import plan_of, run_once
from tests.sim.test_slowdowns import suspects

# These are from when the decisions of the kinds "starve" and "slow_disk" were new.
TOKENS = [
    (
        "bloompy1:eNqLNtKJjlYqLkksKktV0olWSlTSMYjViTbQM9AxBmIDPUMdQz2DWCAAAPhdCuo",
        "at 0 s, a is starved for 3 s (it runs 10% of the time, with stalls of about 1 s)",
        2.335,
    ),
    (
        "bloompy1:eNqLNtKJjlYqzskvj0_JLM5W0olWSlTSMYjViTbQM9AxhOBYIAAA_1ALZw",
        "at 0 s, the disk of a is slow for 1 s (each fsync takes 1 s)",
        1.101,
    ),
]


@pytest.mark.parametrize(("token", "words", "end_s"), TOKENS, ids=["starve", "slow_disk"])
def test_a_kept_token_fails_at_the_same_time(token, words, end_s):
    plan = plan_of(token)
    assert plan.schedule.words() == [words]
    outcome = run_once(suspects, seed=plan.seed, schedule=plan.schedule)
    assert isinstance(outcome.error, InvariantViolation)
    assert round(outcome.sim.now, 3) == end_s
