"""An executor's call and its outcome, as 0.4.0 sends them, stay readable. Both end with parts that earlier releases ignore.

The samples in `calls/` are `packed(partial(pow, 2, 3), MachineNeeds(("USERS_KEPT_RATE",), (60, 60))).data`, and `outcome_of` that.
"""

from __future__ import annotations

import pickle
from pathlib import Path

import pytest

from bloompy_mr.executor.serialization import outcome_of, unpacked
from bloompy_mr.jobs import task_context

CALLS = Path(__file__).with_name("calls")
LACK = "tasks without your environment variable USERS_KEPT_RATE"


def test_a_kept_outcome_gives_its_result_and_its_warning(caplog: pytest.LogCaptureFixture) -> None:
    assert unpacked((CALLS / "outcome-0.4.0.bin").read_bytes(), ()) == (8, None)
    assert LACK in caplog.text


def test_a_kept_call_runs_and_earlier_clients_can_read_its_outcome() -> None:
    outcome = outcome_of((CALLS / "call-0.4.0.bin").read_bytes(), Path.cwd())
    task_context.forget()
    traceback, result, problem = pickle.loads(outcome)
    assert (traceback, pickle.loads(result), problem) == ("", 8, "")
    assert LACK.encode() in outcome
