"""Counting votes once, and voting over a network that loses and repeats."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy import table
from bloompy.std.tally import MajorityTally, RatioTally, Tally, UnanimousTally

VOTERS = ("a", "b", "c")


def results(tally: Tally, votes: list[tuple[Any, ...]]) -> tuple[list[Any], list[Any]]:
    """What is elected and what fails when the votes come one a tick."""
    elected: list[Any] = []
    failed: list[Any] = []
    for vote in votes:
        tally.vote.insert(vote)
        tick = tally.tick()
        elected += tick.inserted.get("elected", ())
        failed += tick.inserted.get("failed", ())
    return elected, failed


def test_a_ballot_is_won_without_a_new_vote_if_the_quorum_shrinks() -> None:
    class Lenient(Tally):
        absent = table("voter")

        def enough(self):
            return len(self.electorate) - len(self.absent)

    tally = Lenient(electorate=VOTERS)
    assert results(tally, [(1, "a", "x"), (1, "b", "x")]) == ([], [])
    tally.absent.insert(("c",))
    assert list(tally.tick().inserted["elected"]) == [(1, "x")]


@pytest.mark.slow
@pytest.mark.parametrize(("tally", "voters", "needed"), [
    (MajorityTally, 1, 1), (MajorityTally, 2, 2), (MajorityTally, 3, 2), (MajorityTally, 4, 3), (MajorityTally, 5, 3),
    (UnanimousTally, 4, 4), (RatioTally, 3, 2), (RatioTally, 4, 3), (RatioTally, 6, 4), (RatioTally, 1, 1),
])
def test_how_many_votes_elect(tally: type[Tally], voters: int, needed: int) -> None:
    electorate = tuple(f"v{i}" for i in range(voters))
    for given_votes in range(1, voters + 1):
        elected, _ = results(tally(electorate=electorate), [(1, voter, "x") for voter in electorate[:given_votes]])
        assert bool(elected) == (given_votes >= needed)


@pytest.mark.slow
@given(st.lists(st.tuples(st.integers(1, 2), st.sampled_from("abcde"), st.sampled_from("xy")), max_size=20), st.integers(1, 4))
def test_how_votes_are_batched_elects_no_other_choice(votes: list[tuple[Any, ...]], size: int) -> None:
    """Once each voter votes one way."""
    ways = {}
    votes = [(ballot, voter, ways.setdefault((ballot, voter), choice)) for ballot, voter, choice in votes]
    one, many = MajorityTally(electorate=tuple("abcde")), MajorityTally(electorate=tuple("abcde"))
    found = results(one, votes)
    batched: list[Any] = []
    for i in range(0, len(votes), size):
        many.vote.insert(*votes[i : i + size])
        batched += many.tick().inserted.get("elected", ())
    assert sorted(batched) == sorted(found[0])


def test_a_tally_counts_all_ballots_at_once_and_forgets_deleted_votes():
    tally = MajorityTally(electorate=("a", "b", "c"))
    for vote in ((1, "a", "yes"), (2, "a", "no"), (1, "b", "yes")):
        tally.vote.insert(vote)
        tally.tick()
    assert (tally.count, tally.elected) == ({(1, "yes", 2), (2, "no", 1)}, {(1, "yes")})
    tally.counted.delete((2, "a"))
    tally.tick()
    tally.tick()
    assert tally.count == {(1, "yes", 2)}
