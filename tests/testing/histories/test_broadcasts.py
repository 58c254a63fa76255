"""Broadcasts in cases that `test_sweep.py` does not cover."""

from __future__ import annotations

import pytest

from bloompy.errors import UsageError
from bloompy.testing.histories import History, HistoryError, Operation, check_broadcast


def test_each_two_may_agree_though_no_order_fits_all():
    events = [*(("broadcast", m, p) for m, p in zip("123", "abc", strict=True)), *(("deliver", m, p) for p, some in zip("abc", ("12", "23", "31"), strict=True) for m in some)]
    found = check_broadcast(History([Operation(p, f, m, start_s=2 * i, end_s=2 * i + 1) for i, (f, m, p) in enumerate(events)]), correct="", orders=["total"])
    assert found.kinds == ("total",)
    assert "no single order fits" in str(found)


@pytest.mark.parametrize(("message", "valid"), [(1, None), (None, None), (2, False)])
def test_a_delivery_of_unknown_outcome_may_be_the_missing_one(message, valid):
    history = History([Operation("a", "broadcast", 1, end_s=1), Operation("a", "deliver", message, status="info", start_s=2)])
    assert check_broadcast(history).valid is valid


def test_broadcasts_that_make_no_sense_are_refused():
    with pytest.raises(HistoryError, match="1 was broadcast twice"):
        check_broadcast(History([Operation("a", "broadcast", 1, start_s=i, end_s=i + 0.5) for i in range(2)]))
    with pytest.raises(UsageError, match="there is no order 'fair'"):
        check_broadcast(History(), orders=["fair"])
