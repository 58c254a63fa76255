"""Merges sorted runs into groups: each key once, with its values from all runs. Memory use does not depend on the length of the runs."""

from __future__ import annotations

import heapq
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice
from operator import itemgetter, length_hint
from pathlib import Path
from typing import Any

from bloompy_mr.data.key_order import (
    MIXED,
    common,
    ordered,
    place,
    sort_key_for_kind,
    sort_values_in_place,
    unordered_keys_error,
    value_sort_key,
)
from bloompy_mr.data.private_files import create_private
from bloompy_mr.data.sorted_run_format import Entry, SortedRunReader, Source, values_of, write_run

type Group = tuple[Any, Iterator[Any]]

AHEAD_BYTES = 4 << 20
"""A merge reads ahead by about this many bytes, for all runs together. It always decodes at least one block of each run."""
PIECE_VALUES = 4096
"""`pieces` puts at most this many values into one entry."""
MERGE_FAN_IN = 64
"""The maximum number of runs that are open at once."""

_key = itemgetter(0)


class RunMerge:
    """Iterates once over the groups of several runs, in key order. A group is a key and an iterator of its values.

    The merge works in rounds, with a few blocks of each run in memory. Each round begins by finding its *boundary*.
    Every run with more blocks on disk has a last key in memory, and the boundary is the smallest of these keys.
    All entries before the boundary are in memory, so they are grouped at once. The boundary key itself may continue in later blocks, so its
    values are streamed.

    Args:
        runs: runs that have not been read yet. For each key, the values of an earlier run come first.
        in_order: yield the values of each key in ascending order instead. Each run must already have its values in that order.
    """

    def __init__(self, runs: Sequence[SortedRunReader], *, in_order: bool = False) -> None:
        self._in_order = in_order
        self._value_sort_key = value_sort_key(packed=any(run.packed for run in runs))
        self._kind = common(run.kind for run in runs)
        sort_key = sort_key_for_kind(self._kind)
        self._entry_sort_key: Callable[[Entry], Any] = _key if sort_key is None else lambda entry: sort_key(entry[0])
        self._cursors = [_MergeCursor(run, AHEAD_BYTES // max(len(runs), 1), self._entry_sort_key) for run in runs]
        # The property `read` uses the next three attributes. They hold the number of bytes loaded before this round, the number of entries
        # in this round, and an iterator over the entries that remain.
        self._bytes_before_round = 0
        self._round_size = 1
        self._round_entries: Iterator[Entry] = iter(())

    @property
    def read(self) -> float:
        """An estimate of how many bytes of the runs have been consumed. Another thread may read this property."""
        before = self._bytes_before_round
        loaded = sum(cursor.read for cursor in self._cursors)
        return loaded - (loaded - before) * length_hint(self._round_entries) / self._round_size

    def __iter__(self) -> Iterator[Group]:
        """Yield the groups.

        Raises:
            DataError: two keys cannot be compared, or two values cannot be compared although `in_order` is set.
        """
        last: Entry | None = None
        while cursors := [cursor for cursor in self._cursors if cursor.entries]:
            # If `ends` is empty, all remaining entries are in memory, and this is the last round.
            ends = [cursor.end for cursor in cursors if cursor.more]
            boundary, key = min(ends, key=_key) if ends else (None, None)
            entries = self._sorted(chain.from_iterable(cursor.before(boundary) if ends else cursor.rest() for cursor in cursors))
            self._check_ascending(last, entries)
            self._round_size = max(len(entries), 1)
            self._round_entries = iter(entries)
            yield from self._groups(self._round_entries)
            if not ends:
                return
            last = key, []
            self._check_ascending(entries[-1] if entries else None, [last])
            values_by_run = [chain.from_iterable(map(values_of, cursor.at(boundary))) for cursor in cursors]
            values = heapq.merge(*values_by_run, key=self._value_sort_key) if self._in_order else chain.from_iterable(values_by_run)
            yield key, values
            # Skip the values that the caller did not read, so that all cursors move past the boundary.
            deque(values, maxlen=0)
            self._bytes_before_round = sum(cursor.read for cursor in self._cursors)

    def _sorted(self, entries: Iterable[Entry]) -> list[Entry]:
        """Return the entries sorted by key. Entries with the same key keep their order."""
        result = list(entries)
        try:
            result.sort(key=self._entry_sort_key)  # The list consists of a few sorted runs, which Python's sort merges quickly.
        except TypeError:
            ordered([key for key, _ in result], self._kind)  # This raises an error that names the two keys.
            raise
        return result

    def _check_ascending(self, last: Entry | None, entries: list[Entry]) -> None:
        """Raise DataError unless `entries` begin after `last`.

        Without this check, the merge could yield a key twice if the `<` of its class is inconsistent.
        """
        if last and entries and not self._entry_sort_key(last) < self._entry_sort_key(entries[0]):
            raise unordered_keys_error(last[0], entries[0][0])

    def _groups(self, entries: Iterator[Entry]) -> Iterator[Group]:
        """Join neighbouring entries that have the same key, and yield the groups."""
        mixed = self._kind == MIXED
        in_order = self._in_order
        # The outer loop only takes the first entry. The inner loop consumes the rest of the same iterator.
        for key, values in entries:
            for next_key, next_values in entries:
                # A NaN is not equal to itself, but its sort key is.
                if next_key == key or (mixed and place(next_key) == place(key)):
                    values += next_values
                    continue
                yield key, iter(sort_values_in_place(values, self._value_sort_key) if in_order else values)
                key = next_key
                values = next_values
            yield key, iter(sort_values_in_place(values, self._value_sort_key) if in_order else values)


class _MergeCursor:
    """The position of a merge in one run, with the blocks that are in memory.

    Attributes:
        sort_key: returns the sort key of an entry.
        entries: the entries in memory. The list is empty at the end of the run.
        more: whether the run has more blocks to load.
        read: the number of bytes loaded so far.
    """

    def __init__(self, run: SortedRunReader, ahead: int, sort_key: Callable[[Entry], Any]) -> None:
        self.sort_key = sort_key
        self.read = 0
        self._position = 0
        self._blocks = run.blocks()
        self._read_ahead_bytes = ahead
        self._load()

    @property
    def end(self) -> tuple[Any, Any]:
        """The sort key and the key of the last entry in memory."""
        return self.sort_key(self.entries[-1]), self.entries[-1][0]

    def before(self, place: Any) -> list[Entry]:
        """Consume and return the entries in memory whose sort keys are less than `place`."""
        begin = self._position
        self._position = bisect_left(self.entries, place, begin, key=self.sort_key)
        return self.entries[begin : self._position]

    def rest(self) -> list[Entry]:
        """Return the entries in memory that have not been consumed."""
        return self.entries[self._position :]

    def at(self, place: Any) -> Iterator[Entry]:
        """Consume and yield the entries whose sort key is `place`, loading more blocks as needed."""
        while self.entries:
            if self._position == len(self.entries):
                self._load()
            elif self.sort_key(self.entries[self._position]) == place:
                self._position += 1
                yield self.entries[self._position - 1]
            else:
                return

    def _load(self) -> None:
        """Replace the entries in memory with the next blocks, until the read-ahead size is reached or the run ends."""
        self.entries = list[Entry]()
        self.more = True
        self._position = 0
        target = self.read + self._read_ahead_bytes
        while self.more and (self.read < target or not self.entries):
            entries, size, self.more = next(self._blocks, ([], 0, False))
            self.entries += entries
            self.read += size


def pieces(groups: Iterable[Group]) -> Iterator[Entry]:
    """Turn groups back into entries, each with at most `PIECE_VALUES` values."""
    for key, values in groups:
        while piece := list(islice(values, PIECE_VALUES)):
            yield key, piece


def limit_fan_in(sources: Sequence[Source], directory: Path, *, in_order: bool = False) -> list[Source]:
    """Return at most `MERGE_FAN_IN` sources that hold the same data. If there are more, merge batches of them into files in `directory`."""
    waiting = list(sources)
    number = 0
    while len(waiting) > MERGE_FAN_IN:
        batch = waiting[:MERGE_FAN_IN]
        waiting = waiting[MERGE_FAN_IN:]
        path = directory / f"merge-{number}"
        number += 1
        with create_private(path) as out:
            runs = [SortedRunReader(source(), packed=True) for source in batch]
            write_run(out, pieces(RunMerge(runs, in_order=in_order)), common(run.kind for run in runs))
        waiting.append(lambda path=path: path.open("rb"))  # type: ignore[misc]
    return waiting
