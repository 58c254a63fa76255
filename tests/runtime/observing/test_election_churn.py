"""A node logs once that its group keeps electing leaders, with the cause that it knows. No test here waits for a clock."""

from __future__ import annotations

import pytest

from bloompy.runtime.observing.election_churn import CALM_S, MANY, WITHIN_S
from tests.runtime.observing.test_self_monitor import Watched


def elect(one: Watched, times: int, apart_s: float = 5.0, held_up_by: str = "") -> None:
    """The node leads, is held up, loses the lead, and is elected again."""
    for _ in range(times):
        one.now += 0.75 if held_up_by else 0.0
        one.counters.sync_s += 0.9 if held_up_by == "disk" else 0.0
        one.counters.tick_s += 0.9 if held_up_by in ("ticks", "machine") else 0.0
        one.cpu_s += 0.9 if held_up_by == "ticks" else 0.0
        one.wait(0.25)
        for change in (one.desk.boss.delete, one.desk.boss.insert):
            change((1,))
            one.tick()
            one.tick()
            one.wait(0.25)
        one.wait(apart_s)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("held_up_by", "cause"),
    [
        ("disk", "waited up to 0.9 s for its disk"),
        ("ticks", "ticks that took up to 0.9 s (make the rules faster, or set the param election_s"),
        ("machine", "did not run"),
        ("", "knows no cause"),
    ],
)
def test_many_elections_are_one_line_with_their_cause(held_up_by: str, cause: str, caplog: pytest.LogCaptureFixture) -> None:
    one = Watched()
    elect(one, 21, held_up_by=held_up_by)  # the first leader is no change
    [line] = caplog.messages
    assert f"the leader keeps changing: {MANY} elections" in line
    assert cause in line
    assert one.notes("elections", "count") == [(20,)]
    assert "20 elections" in one.watch.status_json(0)["why"]
    one.wait(CALM_S)
    assert one.watch.status_json(0)["why"] == ""
    elect(one, MANY)
    assert (len(caplog.messages), one.notes("elections", "count")) == (2, [(20,), (MANY,)])


@pytest.mark.slow
@pytest.mark.parametrize(("times", "apart_s"), [(MANY, 1.0), (2 * MANY, WITHIN_S / 3)])
def test_few_or_rare_elections_are_no_news(times: int, apart_s: float, caplog: pytest.LogCaptureFixture) -> None:
    one = Watched()
    elect(one, times, apart_s, held_up_by="disk")
    assert (caplog.messages, one.notes("elections")) == ([], [])


def test_a_follower_that_misses_the_same_leader_again_and_again_counts_no_elections() -> None:
    one = Watched()
    for turn in range(100):
        one.watch.event_detector.elections.sees("" if turn % 2 else "a:1", False, one.now + 2 * turn)
    assert one.notes("elections") == []
