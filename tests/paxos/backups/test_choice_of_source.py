"""A backup prefers a follower that is up to date, but does not wait long for one."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from attrs import evolve

from bloompy_paxos import ReplicatedKeyValueStore
from bloompy_paxos.backups import online_backup
from bloompy_paxos.status import Status

LEADER = Status("a", "leader", ballot=(1, "a"), applied=9, members=("a", "b", "c"))
CURRENT = evolve(LEADER, address="b", role="follower")
LAGGING = evolve(CURRENT, applied=8)
DOWN = Status("b")


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("answers", "poll_s", "source"),
    [([CURRENT], 1.0, "b"), ([LAGGING, CURRENT], 0.1, "b"), ([DOWN], 1.0, "a"), ([LAGGING], 1.0, "a")],
    ids=["up to date", "catches up", "all are down", "one lags and one is down"],
)
async def test_slow_polls_do_not_prolong_the_wait(monkeypatch: pytest.MonkeyPatch, answers: list[Status], poll_s: float, source: str) -> None:
    remaining = list(answers)

    async def statuses() -> list[Status]:
        assert remaining, "the command polls too often"
        return [LEADER, remaining.pop(0)]

    monkeypatch.setattr(online_backup, "time", SimpleNamespace(monotonic=lambda: poll_s * (len(answers) - len(remaining))))
    group = online_backup.RunningGroup("key-value store", ReplicatedKeyValueStore, statuses, read=statuses)
    assert await online_backup._source(group, LEADER) == source
