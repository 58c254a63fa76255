"""Sequential consistency in known cases. `test_sweep.py` compares it with brute force."""

from __future__ import annotations

import pytest

from bloompy.testing.histories import History, HistoryError, Operation, linearizable, models, sequentially_consistent
from tests.testing.histories import brute_force
from tests.testing.histories.long_histories import of_map
from tests.testing.histories.test_linearizability import hard


def test_a_late_read_of_an_old_value_is_sequentially_consistent_and_not_linearizable():
    history = History([Operation("a", "write", 1, start_s=0, end_s=1), Operation("b", "read", None, None, start_s=2, end_s=3)])
    assert sequentially_consistent(history, models.register())
    assert linearizable(history, models.register()).valid is False


def test_dekker_is_not_sequentially_consistent_though_each_key_is():
    history = History(
        [
            Operation("a", "put", ("x", 1), start_s=0, end_s=1),
            Operation("a", "get", "y", None, start_s=2, end_s=3),
            Operation("b", "put", ("y", 1), start_s=0, end_s=1),
            Operation("b", "get", "x", None, start_s=2, end_s=3),
        ]
    )
    found = sequentially_consistent(history, models.key_value())
    assert found.valid is False
    assert "not sequentially consistent" in str(found)
    assert "at most 3 of 4 completed operations fit into one order" in str(found)
    for key in "xy":
        assert sequentially_consistent(history.where(lambda each, key=key: models.key_value().key(each) == key), models.key_value())


@pytest.mark.slow
def test_a_long_history_of_a_right_map_passes():
    history = of_map(100, 3, clients=5, seed=1, unknown=0.03)
    found = sequentially_consistent(history, models.key_value())
    assert found.valid
    assert brute_force.respects(found.order, brute_force.in_session)
    assert brute_force.explains(found.order, {}, brute_force.key_value)


def test_a_spent_budget_is_unknown_and_says_so():
    found = sequentially_consistent(hard(), models.counter(), configurations=500)
    assert found.valid is None
    assert "the search reached its limit after 5" in str(found)


def test_a_process_that_does_two_things_at_a_time_is_refused():
    history = History([Operation("a", "read", start_s=0, end_s=3), Operation("a", "read", start_s=1, end_s=2)])
    with pytest.raises(HistoryError, match="began before a: read"):
        sequentially_consistent(history, models.register())
