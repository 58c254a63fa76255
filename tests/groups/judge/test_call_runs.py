"""Each call to a random service gets its own answer, and takes effect once. `call_runs.py` lists the checks."""

from __future__ import annotations

import pytest

from tests.groups.judge.call_runs import judge_calls
from tests.groups.judge.planted_mistakes import CALL_MISTAKES

pytestmark = pytest.mark.slow

FIRST_SEEDS = {
    "different requests share a reply": 11,
    "an outdated address loses the tickets": 4,
    "a leader resends into a slow link": 5,
    "a slow link counts as a silent one": 5,
    "a client repeats into a slow link": 5,
    "a reply is repeated into a slow link": 8,
}
"""The first seed that shows each mistake. This only saves time: if the runs change, the search goes on from there."""


@pytest.mark.campaign(size=12, regressions=[1509])
def test_random_services(seeds):
    counts = judge_calls(seeds)
    print(dict(counts))
    if seeds.are_fixed:
        assert all(counts[name] for name in ("rough", "slow", "outdated addresses", "CallTimeout", "RequestFailed", "AmbiguousReply"))
        assert counts["answered"] >= 10 * counts["programs"]


@pytest.mark.parametrize("mistake", CALL_MISTAKES)
def test_a_planted_mistake_is_found(mistake):
    first = FIRST_SEEDS[mistake]
    with CALL_MISTAKES[mistake].planted(), pytest.raises(AssertionError, match=r"seed \d+: ") as caught:
        judge_calls(range(first, first + 200))
    print(str(caught.value)[:100])
