"""A run is a function of its inputs, in any process: whatever the seed of Python's hashes, orders included.

Many of them; one is in `tests/meaning/test_manual_ticks.py`.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.slow
@pytest.mark.parametrize(
    "family",
    [
        pytest.param("all", marks=pytest.mark.campaign(size=12)),
        pytest.param("views", marks=pytest.mark.campaign(size=6)),
        pytest.param("programs", marks=pytest.mark.campaign(size=6)),
    ],
)
def test_a_run_does_not_depend_on_hash_seeds(family, seeds):
    command = [sys.executable, "-m", "tests.random.digests", str(seeds.first), str(seeds.size), family]
    running = [
        subprocess.Popen(command, env={**os.environ, "PYTHONHASHSEED": seed}, cwd=Path(__file__).parents[2], stdout=subprocess.PIPE, text=True)
        for seed in ("1", "2")
    ]
    one, other = (process.communicate()[0] for process in running)
    assert [process.returncode for process in running] == [0, 0]
    assert one.splitlines() == other.splitlines()
    if seeds.are_fixed:
        assert len(one.splitlines()) > 0.7 * seeds.size
