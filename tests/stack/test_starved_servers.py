"""Campaigns of our servers on starved machines and slow disks. `starved_workloads.py` has their checks.

Each run depends on its seed alone, and its slowdowns begin early and overlap. A search would spend its first runs on few faults or none.
"""

from __future__ import annotations

import pytest

from tests.stack.starved_workloads import SEARCHES, with_usual_faults

pytestmark = pytest.mark.slow


@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("servers", SEARCHES)
def test_slow_servers_stay_safe_and_waste_little_work(servers, seeds):
    for seed in seeds:
        SEARCHES[servers].check_one_run(seed)


@pytest.mark.campaign(size=1)
@pytest.mark.parametrize("servers", SEARCHES)
def test_slow_servers_stay_safe_under_the_usual_faults(servers, seeds):
    for seed in seeds:
        with_usual_faults(SEARCHES[servers]).check_one_run(seed)
