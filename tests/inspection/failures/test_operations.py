"""A report lists each operation and each input that shrinking has left, and marks the operation that fails the check."""

import pytest

from bloompy import Bloom, operation, table
from bloompy.sim import Decision, Schedule
from bloompy.testing import random_faults
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.histories import linearizable, models
from tests.inspection.failures.judge.test_true_reports import true_report
from tests.testing.fault_search.test_shrinking_work import WRITES_AND_READS, Collector, lost, register

pytestmark = pytest.mark.slow


def test_operations_have_their_client_argument_result_and_times():
    text = true_report(register(WRITES_AND_READS[:4]), *lost("backup", "ann", 1), *lost("main", "backup", 2))
    assert """
  4 operations:
    ann calls write(1) at 0 s and gets None at 0.002 s
    ann calls read() at 0.002 s and gets no answer
    ann calls write(2) at 1.002 s and gets None at 1.004 s
    ann calls read() at 1.004 s and gets 1 at 1.006 s  ← fails the check
""" in text
    assert "inputs: " not in text


@pytest.mark.parametrize("write", [1, 10, 20])
def test_a_long_list_keeps_the_read_that_fails_the_check_and_the_write_before_it(write):
    lines = true_report(register(WRITES_AND_READS), *lost("main", "backup", write)).splitlines()
    start = lines.index("  40 operations, including these 12:")
    [marked] = [at for at in range(start, start + 13) if lines[at].endswith("← fails the check")]
    assert f"gets {write - 1} at" in lines[marked]
    assert f"calls write({write})" in lines[marked - 1]


class Forgetful(Bloom):
    data = table("key -> value")

    @operation
    def put(self, key: str, value: int) -> None:
        self.data <+- (key, value)

    @operation
    def get(self, key: str) -> int:
        if key not in self.data:
            raise LookupError(key)
        return 0


def test_the_calls_of_a_service_stand_beside_the_inputs():
    @random_faults
    def test(model):
        model.add(Forgetful, "store")
        model.add(Collector, "other")
        model.input("other", "put", (7,))
        model.add_client("ann", "store", ("get", {"key": "x"}), ("put", {"key": "x", "value": 1}))
        model.every_history("atomic", lambda history: linearizable(history, models.key_value()))

    assert """
  1 input: put(value=7) at other (0 s)
  2 operations:
    ann calls get('x') at 0 s and gets the error LookupError at 0.002 s  ← fails the check
    ann calls put('x', 1) at 0.002 s and gets None at 0.004 s
""" in str(report_of(run_once(test, schedule=Schedule(())), "a run failed", "test"))


@pytest.mark.parametrize("count", [1, 4, 5, 8, 30, 100])
def test_inputs_take_further_lines_up_to_a_limit(count):
    @random_faults
    def test(model):
        model.add(Collector, "a")
        for value in range(count):
            model.input("a", "put", (value,))
        model.always("some are missing", lambda view: len(view["a"].kept) < count)

    text = true_report(test, Decision("draw", (1,), 1))
    lines = [line for line in text.splitlines() if ") at a (" in line]
    assert len(lines) <= 12
    assert max(map(len, lines)) <= 140
    assert (text.count(") at a (") == count) == (count <= 30)
