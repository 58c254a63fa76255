"""Calls without a number get the right reply from random barriers, rounds, brokers and callbacks. `reply_runs.py` lists the checks."""

from __future__ import annotations

import pytest

from tests.groups.judge.planted_mistakes import REPLY_MISTAKES
from tests.groups.judge.reply_runs import judge_replies

pytestmark = pytest.mark.slow

FIRST_SEEDS = {
    "a barrier takes turns": 0,
    "a broker counts as prompt": 90,
    "lines never overlap": 56,
    "a group lets no calls share a reply": 27,
}
"""The first seed that shows each mistake. This only saves time: if the programs change, the search goes on from there."""


@pytest.mark.campaign(size=50, regressions=[56, 90])
def test_random_servers(seeds):
    judge_replies(seeds)


@pytest.mark.parametrize("mistake", REPLY_MISTAKES)
def test_a_planted_mistake_is_found(mistake):
    first = FIRST_SEEDS[mistake]
    with REPLY_MISTAKES[mistake].planted(), pytest.raises(AssertionError, match=r"seed \d+: "):
        judge_replies(range(first, first + 500))
