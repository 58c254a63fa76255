"""A store with another write quorum than a majority: who must run for what, and how it rejects wrong sizes and membership changes."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy.errors import CallTimeout
from bloompy.program import machine_of
from bloompy_paxos import ReplicatedKeyValueStore, RequestRefused, SimulatedGroup
from bloompy_paxos.common.quorum_checks import BadQuorum, OtherQuorum
from bloompy_paxos.quorums import Quorums
from tests.paxos.pooled_groups import pooled_group
from tests.paxos.quorums.flexible import Flexible, FlexibleStore
from tests.pooled_simulations import simulation

FIVE = tuple("abcde")


def group_of_five(**parameters: Any) -> tuple[SimulatedGroup, Any, list[Any]]:
    """Return a group that has stored x=1, its leader, and its followers."""
    group = pooled_group(FlexibleStore, members=FIVE, **parameters)
    group.put("ann", "x", 1)
    leader = group.elect()
    return group, leader, [node for node in group.replicas if node is not leader]


def test_an_election_meets_every_write_and_every_other_election() -> None:
    assert [Quorums(5, size).election for size in (0, 1, 2, 4, 5)] == [3, 5, 4, 3, 3]
    assert [Quorums(4, size).needed for size in (0, 1, 2, 4)] == [3, 4, 3, 4]


@pytest.mark.slow
def test_two_of_five_keep_serving_and_only_four_elect() -> None:
    group, leader, [partner, *others] = group_of_five(keep=2)
    group.sim.partition({leader.address, partner.address}, {node.address for node in others})
    for value in range(10):
        group.put("ann", "x", value)
    group.sim.run(for_s=2)
    assert group.leaders() == [leader]
    assert group.get("bob", "x") == 9
    assert partner.log.truncated[()].slot > 5, "the others must need a snapshot"

    leader.crash()
    group.sim.heal()
    assert group.get("bob", "x") == 9


@pytest.mark.slow
def test_a_leader_that_needs_four_neither_reads_nor_writes_with_three() -> None:
    group, leader, followers = group_of_five(write_size=4, election_s=1.0)
    followers[0].crash()
    group.put("ann", "x", 2)
    followers[1].crash()
    with pytest.raises(CallTimeout):
        group.get("bob", "x", replica=leader, limit_s=0.5)
    with pytest.raises(CallTimeout):
        group.put("ann", "x", 3, replica=leader, limit_s=0.5)
    assert group.leaders() == [leader]
    group.sim.run_until(lambda: not group.leaders(), limit_s=2)


@pytest.mark.slow
def test_one_follower_of_four_renews_a_lease() -> None:
    group, leader, [partner, *others] = group_of_five(lease_s=0.1)
    for node in others:
        node.crash()
    group.sim.run(for_s=1)
    partner.crash()
    assert group.get("bob", "x", replica=leader, limit_s=0.5) == 1
    group.sim.run(for_s=0.1)
    with pytest.raises(CallTimeout):
        group.get("bob", "x", replica=leader, limit_s=0.5)


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, -1, 4, 2.0, True, None, "2"])
def test_an_impossible_size_is_named(size: object, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Flexible, "write_quorum", lambda self, members: size)  # A param would compile the log for each type.
    with pytest.raises(BadQuorum, match=rf"(?s)write_quorum\(3\) returned {size!r}.*from 1 to 3"):
        FlexibleStore("a", members=("a", "b", "c")).tick()


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(1, 2), (2, 3), (3, 1)])
def test_a_member_cannot_restart_with_another_size(before: int, after: int) -> None:
    group = pooled_group(FlexibleStore, write_size=before)
    group.put("ann", "x", 1)
    leader = group.elect()
    restarted = FlexibleStore(leader.address, members=("a", "b", "c"), write_size=after)
    machine_of(restarted).restore(leader.on_disk())
    with pytest.raises(OtherQuorum, match="but its store belongs to a group with"):
        restarted.tick()


@pytest.mark.slow
def test_a_new_member_with_another_size_stops() -> None:
    sim = simulation()
    for name in FIVE:
        sim.add(ReplicatedKeyValueStore if name == "e" else FlexibleStore, name, members=FIVE)
    with pytest.raises(OtherQuorum, match=r"at e has majority quorums, but its leader at . has a write quorum of 2"):
        sim.run(for_s=2)


@pytest.mark.slow
def test_members_with_different_sizes_promise_each_other_nothing() -> None:
    sim = simulation()
    nodes = [sim.add(FlexibleStore, name, members=FIVE, write_size=size) for name, size in zip(FIVE, (2, 2, 3, 3, 5), strict=True)]
    sim.run(for_s=2)
    assert all(node.log.candidacy[()].tries > 1 and not node.log.promised for node in nodes)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("members", "change"),
    [("abcde", ("remove-member", "e")), ("abcd", ("remove-member", "d")), ("abc", ("add-member", "d")), ("ab", ("remove-member", "b"))],
    ids=["no majority", "no majority before", "no majority after", "too few after"],
)
def test_a_membership_change_is_rejected(members: str, change: tuple[str, str]) -> None:
    group = pooled_group(FlexibleStore, members=members)
    with pytest.raises(RequestRefused, match=r"(?s)write_quorum is a majority.*make a backup"):
        group.ask("ann", "member", change)
    group.put("ann", "x", 1)
    assert group.elect().log.config[()].coming == tuple(members)


@pytest.mark.slow
def test_members_change_while_the_size_is_a_majority() -> None:
    group = pooled_group(FlexibleStore)
    group.ask("ann", "member", ("remove-member", "c"))
    group.sim.run(for_s=1)
    assert group.elect().log.config[()].members == ("a", "b")
