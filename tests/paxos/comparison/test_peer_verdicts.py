"""Which replicas are unhealthy, and which stop, when their reports differ."""

import pytest

from bloompy_paxos.comparison.peer_verdicts import PeerVerdicts
from bloompy_paxos.comparison.state_digests import Checkpoint


class Group(dict[str, PeerVerdicts]):
    """Replicas that agree after slot 1, by name."""

    def __init__(self, names: str) -> None:
        super().__init__({name: PeerVerdicts(name, {"total": "amount"}) for name in names})
        self.apply(1, [7] * len(names))
        self.exchange(names)

    def apply(self, slot: int, digests: list[int]) -> None:
        """Give a checkpoint to as many replicas as there are digests."""
        for replica, digest in zip(self.values(), digests, strict=False):
            replica.add_checkpoint(Checkpoint(slot, 1.0, tuple(self), {"total": digest}))

    def exchange(self, names: str, rounds: int = 6) -> str:
        """Run rounds at some replicas, and return the names of those that had to stop in any of them."""
        stopped = set()
        for name in names * rounds:
            report = self[name].run_round()
            if self[name].must_stop:
                stopped.add(name)
            for receiver in names:
                self[receiver].add_report(report)
        return "".join(sorted(stopped))

    def unhealthy(self) -> str:
        return "".join(name for name, replica in self.items() if not replica.health().healthy)


@pytest.mark.parametrize(
    ("digests", "unhealthy", "stopped"),
    [
        ([1, 1, 1], "", ""),
        ([1, 1, 2], "c", "c"),
        ([1, 2, 3], "abc", ""),
        ([1, 2], "ab", ""),
        ([1, 1, 2, 2], "abcd", ""),
        ([2, 2, 1, 1, 1], "ab", "ab"),
    ],
)
def test_a_replica_stops_only_if_a_majority_agrees_on_another_state(digests: list[int], unhealthy: str, stopped: str) -> None:
    names = "abcde"[: len(digests)]
    group = Group(names)
    group.apply(2, digests)
    assert group.exchange(names) == stopped
    assert group.unhealthy() == unhealthy


def test_a_member_that_lags_takes_no_side() -> None:
    group = Group("abc")
    group.apply(2, [1, 2])
    assert group.exchange("abc") == ""
    assert group.unhealthy() == "ab"


def test_a_member_that_is_down_outvotes_nobody() -> None:
    group = Group("abc")
    group.apply(2, [2, 1, 1])
    group.exchange("bc")
    group.exchange("abc", rounds=1)
    assert group.exchange("ab") == ""


def test_a_difference_that_a_later_entry_overwrites_is_forgotten() -> None:
    group = Group("ab")
    group.apply(2, [1, 2])
    group.exchange("ab")
    group.apply(3, [5, 5])
    group.exchange("ab")
    assert group.unhealthy() == ""


def test_a_table_with_other_columns_is_reported_but_stops_nobody() -> None:
    group = Group("abc")
    group["c"] = PeerVerdicts("c", {"total": "amount, currency"})
    group.apply(2, [1, 1, 2])
    assert group.exchange("abc") == group.unhealthy() == ""
    assert "it cannot compare total with c," in group["a"].health().why
