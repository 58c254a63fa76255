"""Campaigns of real jobs on simulated clusters. `job_workloads.py` has their checks."""

from __future__ import annotations

import os
import subprocess
import sys
from operator import attrgetter
from pathlib import Path

import pytest

from tests.stack.job_workloads import SEARCHES, digests


@pytest.mark.slow
@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("search", SEARCHES, ids=attrgetter("name"))
def test_a_job_ends_with_the_right_output(search, seeds):
    result = search.run(seeds.first, seeds.size)
    assert result.failure is None, str(result)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_another_process_with_another_hash_seed_has_the_same_traces(seeds):
    chosen = list(seeds)
    # The other process takes the seeds backwards, so that nothing may leak from one run into the next.
    script = f"from tests.stack.job_workloads import digests; print(*digests({chosen[::-1]}))"
    environment = os.environ | {"PYTHONHASHSEED": str(seeds.first % 1000 + 81)}
    printed = subprocess.check_output([sys.executable, "-c", script], cwd=Path(__file__).parents[2], env=environment, text=True)
    assert printed.split()[::-1] == digests(chosen)
