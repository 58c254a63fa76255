"""Heaps of deadlines, which find the items that are due without scanning all items.

`Deadlines` is the heap itself; soft tables use it to expire rows. `DueRowsIndex` uses it for rules that compare a column with
`self.now`. Postponing a deadline is nearly free, and each item that becomes due takes O(log n).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from heapq import heapify, heappop, heappush
from typing import Any

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key

SMALL = 32
"""For at most this many rows, scanning all of them is faster than using a heap."""


class Deadlines[T]:
    """A heap with the deadlines of the items in a dictionary.

    The heap is updated lazily. Each key has one valid entry, whose time is at or before the item's real deadline.
    Only when that time arrives do we check whether the item was deleted or postponed. So postponing a deadline, as when a heartbeat extends
    a lease, does not touch the heap.

    Args:
        held: the items by key. Code that adds an item or changes its deadline must call `expect`.
        deadline_of: returns the current deadline of an item, or None if it has none.
    """

    def __init__(self, held: Mapping[Key, T], deadline_of: Callable[[T], float | None]) -> None:
        self._items = held
        self._deadline_of = deadline_of
        self._times: dict[Key, float] = {}  # the time of each key's valid entry; entries with other times are stale
        # The heap. Each entry is (time, sequence number, key). The number breaks ties, because keys may not be comparable.
        self._entries: list[tuple[float, int, Key]] = []
        self._sequence_number = 0

    def expect(self, key: Key, time: float) -> None:
        """Register the deadline of a new item, or a changed deadline. Pass infinity for an item without a deadline."""
        # A later deadline needs no new entry: `pop` and `first` reschedule the key when they reach its old entry.
        if time < self._times.get(key, math.inf):
            self._times[key] = time
            self._sequence_number += 1
            heappush(self._entries, (time, self._sequence_number, key))
            if len(self._entries) > 2 * len(self._items) + SMALL:
                self._compact()

    def pop(self, now: float) -> list[Key]:
        """Remove and return the keys that are due at `now`, in the order of their heap entries."""
        due_keys = []
        entries = self._entries
        times = self._times
        while entries and entries[0][0] <= now:
            entry_time, _, key = heappop(entries)
            if times.get(key) == entry_time:
                del times[key]
                item = self._items.get(key)
                time = None if item is None else self._deadline_of(item)
                if time is not None and time <= now:
                    due_keys.append(key)
                elif time is not None:
                    self.expect(key, time)
        return due_keys

    def first(self) -> float | None:
        """Return the earliest deadline, or None if there is none.

        This method first clears outdated entries from the top of the heap. That takes O(log n) for each outdated entry.
        """
        entries = self._entries
        times = self._times
        while entries:
            entry_time, _, key = entries[0]
            item = self._items.get(key) if times.get(key) == entry_time else None
            time = None if item is None else self._deadline_of(item)
            if time is not None and time <= entry_time:
                return time
            heappop(entries)
            if times.get(key) == entry_time:
                del times[key]
                if time is not None:
                    self.expect(key, time)
        return None

    def _compact(self) -> None:
        """Rebuild the heap without stale entries, and without the entries of deleted items."""
        self._times = {key: time for key, time in self._times.items() if key in self._items}
        self._entries = [(time, number, key) for number, (key, time) in enumerate(self._times.items())]
        heapify(self._entries)


class DueRowsIndex(dict[Key, Any]):
    """An index that holds the due rows of a relation, by key. A row whose due time is unknown always counts as due.

    The other rows wait in a heap, until a call of `until` finds that their time has come.

    Args:
        rows: all rows of the relation, by key.
        key: returns the key of a row.
        time_of: returns the time at which a row becomes due. It may raise.
    """

    def __init__(self, rows: Mapping[Key, PlainRow], key: Callable[[PlainRow], Key], time_of: Callable[[PlainRow], Any]) -> None:
        self._rows = rows
        self._key = key
        self._time_of = time_of
        self._until = -math.inf  # the argument of the last call of `until`
        self._deadlines = Deadlines(rows, self._due_time)
        self.extend(rows.values())

    def extend(self, rows: Iterable[PlainRow]) -> None:
        """Add rows that were inserted into the relation."""
        for row in rows:
            time = self._due_time(row)
            if time is None:
                self[self._key(row)] = row
            else:
                self._deadlines.expect(self._key(row), time)

    def take_out(self, rows: Iterable[PlainRow]) -> None:
        """Remove rows that were deleted from the relation. Their heap entries are dropped lazily."""
        for row in rows:
            self.pop(self._key(row), None)

    def until(self, now: float) -> Iterable[PlainRow]:
        """Return the rows that are due at `now`. The time may be earlier than in the previous call."""
        if now < self._until:
            # Time has gone backwards, so some rows are no longer due. Move them back into the heap.
            not_due = [(key, time) for key, row in self.items() if (time := self._due_time(row)) is not None and time > now]
            for key, time in not_due:
                del self[key]
                self._deadlines.expect(key, time)
        self._until = now
        for key in self._deadlines.pop(now):
            self[key] = self._rows[key]
        return self.values()

    def _due_time(self, row: PlainRow) -> float | None:
        """Return the time at which a row becomes due. Return None if `time_of` raises, or returns NaN or something other than a number."""
        try:
            time = self._time_of(row)
        except Exception:  # The row then counts as due, so the rule tests its condition and raises the error itself.
            return None
        return time if type(time) in (int, float) and time == time else None
