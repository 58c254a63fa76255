"""Pure functions on ballots, quorums and member lists, which the rules call.

A write quorum decides a value, and an election quorum makes a node the leader. Both are majorities, unless a subclass of `MultiPaxos`
overrides `write_quorum`. The argument `custom_size` is the size of a write quorum in that case, and 0 otherwise.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple
from zlib import crc32

type Ballot = tuple[int, str]
"""A ballot is (round, node). Ballots are totally ordered, and two nodes never use the same ballot."""

LOWEST: Ballot = (0, "")
"""A ballot that is lower than every real ballot."""

_ROUNDS = 2**20
"""An upper bound on the number of ballot rounds that a group uses between two moves.

The bound is generous, because each new round needs an election.
"""


def majority_of(members: int) -> int:
    """Return the smallest number that is more than half of `members`."""
    return members // 2 + 1


def election_size(members: int, custom_size: int) -> int:
    """Return how many members elect a leader. The remaining members are too few for a write, and too few for another election."""
    majority = majority_of(members)
    return max(members - (custom_size or majority) + 1, majority)


class Quorums(NamedTuple):
    """How many members a group needs.

    Attributes:
        members: the number of members.
        custom_size: the size of a write quorum, or 0 if that is a majority.
    """

    members: int
    custom_size: int = 0

    @property
    def write(self) -> int:
        """How many members a leader needs to write and read, itself included."""
        return self.custom_size or majority_of(self.members)

    @property
    def election(self) -> int:
        """How many members elect a leader."""
        return election_size(self.members, self.custom_size)

    @property
    def needed(self) -> int:
        """How many members must run so that a group without a leader can serve again."""
        return max(self.write, self.election)

    @property
    def are_majorities(self) -> bool:
        """Whether both quorums are majorities. Otherwise the group cannot change its members."""
        return not self.custom_size


def is_majority(nodes: Collection[str], members: Collection[str]) -> bool:
    """Return whether `nodes` contains more than half of the members. The result is False if there are no members."""
    return can_decide(nodes, members, 0)


def can_decide(nodes: Collection[str], members: Collection[str], custom_size: int) -> bool:
    """Return whether `nodes` contains a write quorum of the members."""
    return sum(map(nodes.__contains__, members)) >= (custom_size or majority_of(len(members)))


def can_elect(nodes: Collection[str], members: Collection[str], custom_size: int) -> bool:
    """Return whether `nodes` contains an election quorum of the members."""
    return sum(map(nodes.__contains__, members)) >= election_size(len(members), custom_size)


def reached(numbers: Iterable[tuple[str, float]], members: Collection[str], custom_size: int = 0) -> float:
    """Return the greatest number that a write quorum of the members has reached.

    For example, if three members have the numbers 9, 7 and 2, a majority has reached 7.

    Args:
        numbers: one (node, number) pair for each node. A member without a pair counts as minus infinity.
        members: the nodes that count. If there are none, the result is minus infinity.
        custom_size: the size of a write quorum, or 0 for a majority.
    """
    number_by_node = dict(numbers)
    if not members:
        return float("-inf")
    descending = sorted((number_by_node.get(member, float("-inf")) for member in members), reverse=True)
    # This member and all members before it form the smallest write quorum.
    return descending[custom_size - 1 if custom_size else len(members) // 2]


def both_reached(numbers: Collection[tuple[str, float]], members: Collection[str], coming: Collection[str], custom_size: int = 0) -> float:
    """Return the greatest number that both a write quorum of `members` and a write quorum of `coming` have reached.

    `coming` lists the members after a pending membership change.
    """
    by_members = reached(numbers, members, custom_size)
    return by_members if members == coming else min(by_members, reached(numbers, coming, custom_size))


def window_in(group: tuple[Any, ...]) -> Any:
    """Return the sender's param `window`, given the column `group` of its message. `Messages.group` builds that column."""
    return group[1][0] if isinstance(group[1], tuple) else group[1]


def size_in(group: tuple[Any, ...]) -> Any:
    """Return the size of the sender's write quorum, or 0 for a majority, given the column `group` of its message."""
    return group[1][1] if isinstance(group[1], tuple) else 0


def both(members: tuple[str, ...], coming: tuple[str, ...]) -> tuple[str, ...]:
    """Return the union of the current members and the members after a pending membership change, in order."""
    return tuple(dict.fromkeys((*members, *coming)))


def changed(members: tuple[str, ...], change: tuple[str, str]) -> tuple[str, ...]:
    """Return the members after a change, which is ("add", address) or ("remove", address)."""
    kind, address = change
    others = tuple(member for member in members if member != address)
    return (*others, address) if kind == "add" else others


def leaped_round(last: int, name: str) -> int:
    """Return the ballot round at which a new group starts.

    The round is far above `last`, the old group's last round. A hash of `name` decides how far, so that different groups are unlikely to
    share rounds.
    """
    return last + _ROUNDS * (1 + crc32(name.encode()) % _ROUNDS)
