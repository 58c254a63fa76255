"""An executor's call and its outcome, as 0.4.0 sends them, stay readable. Both end with parts that earlier releases ignore.

The samples of 0.4.0 in `calls/` are `packed(partial(pow, 2, 3), MachineNeeds(("USERS_KEPT_RATE",), (60, 60))).data`, and `outcome_of` that.
"""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloompy_mr.executor.executor_link import request_for, task_and_turn
from bloompy_mr.executor.serialization import outcome_of, unpacked
from bloompy_mr.jobs import machine_needs

CALLS = Path(__file__).with_name("calls")


def test_a_kept_outcome_gives_its_result() -> None:
    assert unpacked((CALLS / "outcome-0.4.0.bin").read_bytes(), ()) == (8, None)


@pytest.mark.parametrize(("sent", "task", "turn"), [(b"5", 5, 0), (b"281474976710661", 5, 1), (b"844424930131968", 0, 3)])
def test_a_kept_request_of_a_worker_means_the_same(sent: bytes, task: int, turn: int) -> None:
    """Workers of 0.8.0 send only the first kind, and those of 0.9.0 send all."""
    assert task_and_turn(int(sent)) == (task, turn)
    assert request_for(task, turn) == int(sent)


def test_a_kept_call_runs_once_its_needs_are_met(monkeypatch: pytest.MonkeyPatch) -> None:
    def outcome() -> tuple[object, BaseException | None]:
        return unpacked(outcome_of((CALLS / "call-0.4.0.bin").read_bytes(), Path.cwd()), ())

    assert "lacks your environment variable USERS_KEPT_RATE" in str(outcome()[1])
    monkeypatch.setenv("USERS_KEPT_RATE", "2")
    assert "lacks your time zone" in str(outcome()[1])
    monkeypatch.setattr(machine_needs, "time", SimpleNamespace(timezone=60, altzone=60))
    assert outcome() == (8, None)


@pytest.mark.skipif(sys.version_info[:2] != (3, 15), reason="the sample contains bytecode of Python 3.15")
def test_a_kept_call_with_lazy_imports_runs() -> None:
    """The call returns `rgb_to_hsv(1, 0, 0)`, imported lazily. A branch that it doesn't take uses a lazy import of a missing package."""
    outcome = outcome_of((CALLS / "lazy-imports-37a2c1e.bin").read_bytes(), Path.cwd())
    assert unpacked(outcome, ()) == ((0, 1, 1), None)
