"""The judge of the walk: each promise holds on each way to reach a value, and on random chains of ways."""

from __future__ import annotations

from random import Random

import pytest

from tests.search.test_parallel import forks_at_once  # noqa: F401 - the fixture lets even a short campaign fork
from tests.user_code.promises import PROMISES
from tests.user_code.ways import FROM_FUNCTIONS, WAYS

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("promise", PROMISES)
def test_a_promise_holds_on_a_way(promise, way, tmp_path):
    promise([WAYS[way]], tmp_path)


@pytest.mark.campaign(size=6)
def test_all_promises_hold_on_chains_of_ways(seeds, tmp_path_factory):
    for seed in seeds:
        random = Random(seed)
        ways = [*random.choices(FROM_FUNCTIONS, k=random.randint(1, 4)), random.choice(list(WAYS.values()))]
        print(seed, [way.name for way in ways])
        for promise in PROMISES:
            promise(ways, tmp_path_factory.mktemp("chain"))
