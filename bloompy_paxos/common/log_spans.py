"""Summarizes the applied entries of a log in a few kilobytes, so that two replicas can tell whether they have applied the same ones.

A *span* stands for consecutive slots. It has the running hash of their entries, and the earliest and latest time in those entries.
Each recent entry has a span of its own, and older spans are merged. Two spans of one log always fit together:

- If they have the same slots, they are equal.
- If one lies within the other, so do its times. Times are part of the entries, so this holds however wrong the clocks are.

One hash of the whole log would not do. It compares only replicas at the same slot, and a replica that is far behind never gets there:
a snapshot replaces its state first. Nor could a store of an earlier release compute that hash, because it has deleted its first entries.

A log can split only where a new leader begins to propose. The spans around such a *landmark* are not merged, so that no span has times
from both before and after the split. The entries of the other side, which were proposed in between, then fit into none of them.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from itertools import compress, count, pairwise
from operator import itemgetter, sub
from typing import Any
from zlib import crc32

from msgspec import Struct, msgpack

type Span = tuple[int, int, float, float, int]
"""(first slot, last slot, earliest time, latest time, hash). The times are 0 if all entries are no-ops.

It is a plain tuple, so that builtins can make and compare thousands without a Python call for each. Lists are sorted, without overlaps.
"""

_RECENT_SPANS = 64
"""So many of the newest spans are not merged."""
_LANDMARKS = 32
"""How many landmarks a history keeps."""
_AROUND_LANDMARK = range(-4, 20)
"""The spans at these distances from a landmark are not merged. A new leader first repeats some proposals, with their old times."""
_MAX_SPANS = 1_500
"""A history forgets its oldest spans beyond this number. Only hundreds of gaps lead there."""
_HASHED_BYTES = 256
"""So much of an entry's commands is hashed. Together with the entry's time, that tells it from any other, and a large one costs no more."""

_first_slot = itemgetter(0)
_last_slot = itemgetter(1)


class History(Struct):
    """What a replica remembers of the entries that its log no longer has.

    Attributes:
        landmarks: the slots at which a ballot began, or after which a snapshot replaced the state, in ascending order.
        ballot: the highest ballot that has got a landmark.
    """

    spans: list[Span] = []
    landmarks: list[int] = []
    ballot: tuple[Any, ...] = ()


def history_in(data: bytes) -> History:
    """Decode a history. Empty bytes give an empty one."""
    return msgpack.decode(data, type=History) if data else History()


def spans_of(entries: Iterable[Sequence[Any]]) -> list[Span]:
    """Return a span for each (slot, value). It leaves out the membership change, whose address a move of the group rewrites."""
    ordered = sorted(entries, key=itemgetter(0))
    if not ordered:
        return []
    slots, values = zip(*ordered, strict=True)
    times = list(map(itemgetter(0), values))
    beginnings = map(itemgetter(slice(_HASHED_BYTES)), map(itemgetter(1), values))
    return list(zip(slots, slots, times, times, map(crc32, beginnings), strict=True))


def overlapping(spans: list[Span], first: int, last: int) -> list[Span]:
    """Return the spans that have any of the slots from `first` to `last`."""
    return spans[bisect_left(spans, first, key=_last_slot) : bisect_right(spans, last, key=_first_slot)]


def first_conflict(own: list[Span], theirs: list[Span]) -> int:
    """Return the first slot whose two spans cannot be of the same log, or 0 if there is none."""
    for other in sorted(set(theirs).difference(own)):
        for span in overlapping(own, _first_slot(other), _last_slot(other)):
            if span[:2] == other[:2] or _sticks_out(span, other) or _sticks_out(other, span):
                return int(min(_last_slot(span), _last_slot(other)))
    return 0


def _sticks_out(inner: Span, outer: Span) -> bool:
    """Return whether the slots of `inner` lie within those of `outer`, but its times do not."""
    first, last, earliest, latest, _ = inner
    outer_first, outer_last, outer_earliest, outer_latest, _ = outer
    return outer_first <= first <= last <= outer_last and bool(latest) and not outer_earliest <= earliest <= latest <= outer_latest


def with_entries(
    data: bytes, entries: Iterable[Sequence[Any]], ballots: Iterable[tuple[Any, int]], landmarks: Iterable[int], disputed: Iterable[int]
) -> bytes:
    """Add entries that the log deletes to an encoded history, and merge old spans.

    Args:
        data: the history so far.
        entries: the (slot, value) of the entries, which follow those of the history.
        ballots: each ballot among the replica's votes for these entries, with its first slot.
        landmarks: further landmarks.
        disputed: slots whose spans prove a split, and so must stay as they are.
    """
    history = history_in(data)
    begun = {ballot: slot for ballot, slot in ballots if ballot > history.ballot}
    history.ballot = max(begun, default=history.ballot)
    history.landmarks = sorted({*history.landmarks, *begun.values(), *landmarks})[-_LANDMARKS:]
    history.spans = _thinned(history.spans + spans_of(entries), [*history.landmarks, *disputed])
    return msgpack.encode(history)


def with_inherited(data: bytes, inherited: bytes) -> bytes:
    """Fill the gaps of an encoded history from that of another replica. Own spans stay, because they may be the only proof of a split."""
    history = history_in(data)
    other = history_in(inherited)
    missing = [span for span in other.spans if not overlapping(history.spans, _first_slot(span), _last_slot(span))]
    history.spans = sorted(history.spans + missing)
    history.landmarks = sorted({*history.landmarks, *other.landmarks})[-_LANDMARKS:]
    return msgpack.encode(history)


def _thinned(spans: list[Span], landmarks: list[int]) -> list[Span]:
    """Merge spans, so that their length doubles with their age."""
    old_count = len(spans) - _RECENT_SPANS
    if old_count <= 0:
        return spans
    lasts: list[int] = list(map(_last_slot, spans))
    # A merged span begins at each of these positions. It never bridges a gap, where this replica has not seen the entries.
    steps = map(sub, map(_first_slot, spans[1:]), lasts, strict=False)
    starts = {0, *compress(count(1), map((1).__ne__, steps))}
    for power in range(lasts[-1].bit_length()):
        multiple = lasts[-1] >> power << power
        starts.update((bisect_right(lasts, multiple), bisect_right(lasts, multiple - 2**power)))
    for landmark in landmarks:
        starts.update(map(bisect_left(lasts, landmark).__add__, _AROUND_LANDMARK))
    bounds = pairwise([*sorted(starts.intersection(range(old_count))), old_count])
    merged = [spans[start] if start + 1 == end else _merged(spans[start:end]) for start, end in bounds]
    return (merged + spans[old_count:])[-_MAX_SPANS:]


def _merged(spans: list[Span]) -> Span:
    """Join consecutive spans. The hash is a sum, so that it does not depend on the steps in which a replica has merged them."""
    firsts, lasts, earliest, latest, hashes = zip(*spans, strict=True)
    return firsts[0], lasts[-1], min(filter(None, earliest), default=0.0), max(filter(None, latest), default=0.0), sum(hashes) % 2**32
