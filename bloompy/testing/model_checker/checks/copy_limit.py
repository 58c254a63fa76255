"""The limit of `Model(copies=…)`, which works like a `within` on the equal messages in flight."""

from __future__ import annotations

from collections import Counter

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.network_models import Net
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_CACHED_ANSWERS = 200_000


def copies_in_flight(space: StateSpace, net: Net) -> Counter[int]:
    """Return how many copies of each message are in flight, by the number of the message."""
    return Counter(space.network.in_flight(net))


class CopyLimit:
    """Call it with a state to find out whether no message has more than `copies` copies in flight.

    Attributes:
        reads: the parts of a state on which the answer depends, as for a `CachedPredicate`.
    """

    def __init__(self, space: StateSpace, copies: int) -> None:
        self.reads = ReadSet(channels=set(space.channels))
        self._answers = Memo[Net, bool](lambda net: max(copies_in_flight(space, net).values(), default=0) <= copies, _MAX_CACHED_ANSWERS)

    def __call__(self, state: State) -> bool:
        """Return whether a state is within the limit."""
        return self._answers[state.net]
