"""No question costs a leader its ballot. Run it on a quiet machine: `python -m pytest -m slow tests/explainer/test_leader.py`."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from benchmarks.explaining import question_leader
from bloompy_paxos.cluster import LocalCluster


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="it reads the clocks of other processes")
def test_a_leader_under_load_answers_100_questions_and_keeps_its_ballot(tmp_path: Path) -> None:
    with LocalCluster(3, tmp_path, processes=True, recorded_share=1) as cluster:
        found = asyncio.run(question_leader(cluster, 100, load_s=3.0))
    assert found.changes == 0
    assert found.rate > 0
