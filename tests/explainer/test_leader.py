"""No question costs a leader its ballot.

`python -m benchmarks.explaining` counts the ballots with the default timeout of elections, which a busy machine exceeds by itself.
"""

from __future__ import annotations

import asyncio
import os
import sys
from pathlib import Path

import pytest

from benchmarks.explaining import question_leader
from bloompy_paxos.cluster import LocalCluster
from tests.campaigns.seeds import Seeds

QUESTIONS = [8, 100]
"""How many questions a case asks."""
ELECTION_S = 3.0
"""Only a leader that hangs is silent for so long."""
MORE_PATIENCE = "from bloompy.explainer import child_process_proxy; child_process_proxy.PATIENCE_S = 110.0"
"""What each process runs at its start. The explainer has a low priority, so on a busy machine it needs longer than a node usually waits."""


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.skipif(sys.platform != "linux", reason="it reads the clocks of other processes")
def test_a_leader_under_load_answers_questions_and_keeps_its_ballot(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sitecustomize.py").write_text(MORE_PATIENCE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    for questions in seeds.cases(QUESTIONS):
        with LocalCluster(3, tmp_path / str(questions), processes=True, recorded_share=1, election_s=ELECTION_S) as cluster:
            questioned = asyncio.run(question_leader(cluster, questions, load_s=1.0))
        assert questioned.changes == 0
        assert questioned.rate > 0
