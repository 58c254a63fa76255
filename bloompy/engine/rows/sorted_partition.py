"""Keeps the entries of one partition of `agg.rank` sorted, so that a change does not require a full sort.

The entries, which we call *bindings*, are stored in a list of small, sorted chunks. A change copies only the chunks that it affects.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from bloompy.engine.rows.stale_views import StaleViews
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rows.value_removal import take_out

type Binding = tuple[PlainRow, Any]
"""One entry of a ranking: a pair of the result row's non-aggregate columns and the sort key."""

SIZE = 128
"""The maximum number of bindings in a chunk."""

_sort_key_of = itemgetter(1)
_TEXT_TYPES = frozenset({str, bytes})
_NUMBER_TYPES = frozenset({int, float, bool})


class Ranking:
    """An immutable collection of bindings, sorted by their sort keys.

    Some sort keys cannot be compared, for example a number and a string. If the ranking may contain such keys, the bindings stay unsorted,
    and `sorted` is False.

    `moved` returns a new ranking that shares all unchanged chunks with the old one. So it is cheap to keep an old version.

    Args:
        bindings: the initial bindings, in any order.
    """

    __slots__ = ("_chunks", "_kinds")

    def __init__(self, bindings: Iterable[Binding] = ()) -> None:
        all_bindings = list(bindings)
        self._kinds: dict[Any, int] = {}  # how many sort keys there are of each `_kind`
        for _, sort_key in all_bindings:
            kind = _kind(sort_key)
            self._kinds[kind] = self._kinds.get(kind, 0) + 1
        if self.sorted:
            all_bindings.sort(key=_sort_key_of)
        self._chunks = [all_bindings[i : i + SIZE] for i in range(0, len(all_bindings), SIZE)]

    @property
    def sorted(self) -> bool:
        """Whether the bindings are sorted. This is the case if all sort keys are of the same comparable kind."""
        return len(self._kinds) < 2 and None not in self._kinds

    def __iter__(self) -> Iterator[Binding]:
        for chunk in self._chunks:
            yield from chunk

    def __bool__(self) -> bool:
        return bool(self._chunks)

    def moved(self, out: Sequence[Binding], into: Sequence[Binding]) -> Ranking:
        """Return a new ranking with the bindings in `out` removed and those in `into` added.

        Each binding takes O(log n), plus the time to copy one chunk.
        """
        new_kinds = {_kind(sort_key) for _, sort_key in into}
        # Build the ranking from scratch if it is unsorted, gets a new kind of sort key, or more than doubles.
        if not self.sorted or not new_kinds <= self._kinds.keys() or len(into) > SIZE + sum(self._kinds.values()):
            remaining = list(self)
            for binding in out:
                take_out(remaining, binding)
            return Ranking([*remaining, *into])
        ranking = Ranking()
        ranking._chunks = list(self._chunks)
        # A sorted ranking has at most one kind, so the whole change in length belongs to that kind.
        ranking._kinds = {kind: new_count for kind, count in self._kinds.items() if (new_count := count + len(into) - len(out))}
        for binding in into:
            ranking._insert(binding)
        for binding in out:
            ranking._remove(binding)
        return ranking

    def ranked(self, limit: float = math.inf) -> Iterator[tuple[PlainRow, int]]:
        """Yield the columns and the rank of each binding whose rank is below `limit`. The ranking must be sorted.

        Ranks start at 0. Bindings with equal sort keys share the rank of the first of them.
        """
        position = 0
        rank = 0
        previous_key = None
        for columns, sort_key in self:
            if position and sort_key != previous_key:
                rank = position
            if rank >= limit:
                return
            yield columns, rank
            position = position + 1
            previous_key = sort_key

    def _insert(self, binding: Binding) -> None:
        """Insert a binding into a copy of its chunk, and split that chunk if it becomes too long."""
        _, sort_key = binding
        i = min(self._chunk_of(sort_key), len(self._chunks) - 1)
        chunk = self._chunks[i].copy()
        chunk.insert(bisect_left(chunk, sort_key, key=_sort_key_of), binding)
        self._chunks[i : i + 1] = [chunk] if len(chunk) <= SIZE else [chunk[: SIZE // 2], chunk[SIZE // 2 :]]

    def _remove(self, binding: Binding) -> None:
        """Remove a binding from a copy of its chunk, and drop that chunk if it becomes empty."""
        i, position = self._find(binding)
        chunk = self._chunks[i].copy()
        del chunk[position]
        self._chunks[i : i + 1] = [chunk] if chunk else []

    def _find(self, binding: Binding) -> tuple[int, int]:
        """Return the number of the chunk that holds a binding, and the position in that chunk. Raise StaleViews if none does."""
        _, sort_key = binding
        first = self._chunk_of(sort_key)
        try:
            start = bisect_left(self._chunks[first], sort_key, key=_sort_key_of)
        except IndexError:  # All stored sort keys are lower, so the next loop has no chunk to search.
            start = 0
        # Bindings with equal sort keys may span several chunks.
        for i in range(first, len(self._chunks)):
            chunk = self._chunks[i]
            if chunk[start][1] != sort_key:
                break
            try:
                return i, chunk.index(binding, start)
            except ValueError:
                start = 0
        # No stored binding is equal to this one. It may contain a recomputed NaN, which does not equal the stored NaN.
        # Compare the printed forms instead.
        text = repr(binding)
        for i, chunk in enumerate(self._chunks):
            for position, other in enumerate(chunk):
                if repr(other) == text:
                    return i, position
        raise StaleViews("a ranking lacks an entry that its rule has lost")

    def _chunk_of(self, sort_key: Any) -> int:
        """Return the number of the first chunk whose last sort key is at least `sort_key`.

        If there is no such chunk, return the number of chunks.
        """
        return bisect_left(self._chunks, sort_key, key=lambda chunk: chunk[-1][1])


def _kind(sort_key: Any) -> Any:
    """Return the kind of a sort key. Python can compare any two keys of the same kind.

    All numbers are of one kind. Return None for a key that may not be comparable, such as NaN or an object of an unknown type.
    """
    kind = type(sort_key)
    if kind in _NUMBER_TYPES:
        return float if sort_key == sort_key else None
    if kind is tuple:
        kinds = tuple(map(_kind, sort_key))
        return kinds if None not in kinds else None
    return kind if kind in _TEXT_TYPES else None
