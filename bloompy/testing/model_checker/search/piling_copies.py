"""Proves that the copies of some messages in a "bag" pile up without end.

If a run leads from one state to another that differs only in having more messages in flight, then it can repeat these steps forever
(Karp and Miller, 1969). The model has infinitely many states, so no search of it could be complete.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from bloompy.testing.model_checker.description.network_models import BagNetwork
from bloompy.testing.model_checker.search.breadth_first import NO_PARENT, BreadthFirstSearch

_SAMPLE_STATES = 64

_MAX_STEPS = 60
"""Only the last steps of a run count, because a search of a single heartbeat is as deep as it is large."""


def piling_channels(search: BreadthFirstSearch) -> frozenset[str]:
    """Return the channels whose copies pile up, as far as the runs to a sample of the expanded states prove it."""
    packing = search.packing
    space = packing.space
    if not isinstance(space.network, BagNetwork) or space.model.in_flight is not None:
        return frozenset()
    # A `within` that reads a channel may be there to bound it.
    bounded = search.checker.channels_of_limits()
    piling: set[str] = set()
    for earlier, later in _pairs_that_differ_in_messages(search):
        fewer, more = (Counter(dict(space.network.slots(packing.nets[code & packing.net_mask]))) for code in (earlier, later))
        if fewer < more and bounded.isdisjoint(channels := {space.messages[no].channel for no in more - fewer}):
            piling |= channels
    return frozenset(piling - space.model.merged)


def _pairs_that_differ_in_messages(search: BreadthFirstSearch) -> Iterator[tuple[int, int]]:
    """Yield the codes of an earlier and a later state of one run that are equal apart from their messages."""
    # The expanded states are the same with and without numpy, so the verdict is too.
    for index in range(search.expanded - 1, -1, -(search.expanded // _SAMPLE_STATES + 1)):
        later_codes: dict[int, list[int]] = {}
        for _ in range(_MAX_STEPS):
            code = search.codes[index]
            alike = later_codes.setdefault(code & ~search.packing.net_mask, [])
            # The copies of a message pile up within a few steps, if they do at all.
            yield from ((code, later) for later in alike[-3:])
            alike.append(code)
            if (index := search.parents[index]) == NO_PARENT:
                break
