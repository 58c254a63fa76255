"""Stores the rows of a large table in a fraction of the usual memory.

In a dictionary, each row costs a tuple, an object for each value, a key and a hash table entry. In this module, the rows are sorted by key
and split into pages. Each page is *packed* into bytes with `marshal`, except for the pages that were unpacked or changed most recently.

Reading a row of a packed page unpacks the whole page, which takes some microseconds. So bloompy uses pages only for tables declared with
`packed=True`, and for their views. Even those use pages only once they have `LEAST` rows.

A search in sorted pages works only if any two keys can be compared. So each key column must have one fixed type from `_ORDERED_TYPES`.
Rows with such keys are called *regular*. All other rows are kept in an ordinary dictionary.
"""

from __future__ import annotations

import marshal
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, MutableMapping, Sequence, ValuesView
from itertools import chain, groupby, takewhile
from operator import itemgetter, ne
from typing import Any

from bloompy.engine.rows.lazy_rows import LazyRows
from bloompy.engine.rows.selectivity_estimate import picked
from bloompy.engine.rows.sorted_ranges import Side, slices_within
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key

LEAST = 8_192
"""A relation moves its rows into pages once it has this many."""
ROWS = 32
"""The maximum number of rows in a page."""
OPEN = 64
"""About this many pages stay unpacked between ticks."""
_RECENT_KEYS = 1_024
"""The results of at most this many lookups are cached. The rules of one tick ask for the same key many times."""
_UNKNOWN: Any = object()

_ORDERED_TYPES = frozenset({int, str, bytes, bool})
_NESTED_TYPES = frozenset({tuple, list})
_PACKABLE_TYPES = _ORDERED_TYPES | _NESTED_TYPES | {float, type(None)}

type Page = Any
"""Either a sorted list of rows, or such a list packed into bytes."""
type Name = PlainRow | None
"""Identifies a page by the lower bound of its keys. Unlike the page's position, the bound stays the same when other pages split or merge.

The first page has no lower bound, so its name is None.
"""


class PackedPages(MutableMapping[Key, PlainRow]):
    """A mapping from keys to rows that stores the rows in sorted, packed pages.

    It has the `dict` methods that `Relation` and generated code use. Call `settle` after each tick, to let it pack changed pages.

    Args:
        rows: the initial rows. Their keys must be distinct.
        width: the number of key columns. They must be the first columns of each row.
    """

    __slots__ = (
        "_bounds", "_changed", "_irregular", "_is_packable", "_length", "_open", "_pages", "_recent", "_types", "_unchecked", "_width",
    )  # fmt: skip

    def __init__(self, rows: Iterable[PlainRow], width: int) -> None:
        self._width = width
        self._types: tuple[type, ...] | None = None  # the types of a regular key; None until the first regular row arrives
        self._irregular: dict[Key, PlainRow] = {}  # the rows that are not regular
        regular = list(rows)
        types_by_column = [set(map(type, map(itemgetter(i), regular))) for i in range(width)]
        if all(len(types) == 1 and types <= _ORDERED_TYPES for types in types_by_column):
            self._types = tuple(types.pop() for types in types_by_column)
        else:
            regular = [row for row in regular if self._is_regular(row) or self._put_aside(row)]
        regular.sort()  # The keys differ, so this compares no other column.
        self._length = len(regular)  # the number of rows in pages
        pages = [regular[i : i + ROWS] for i in range(0, len(regular), ROWS)] or [[]]
        # The first page has no lower bound, so `_bounds[i]` is the lower bound of the keys in `_pages[i + 1]`.
        self._bounds = [page[0][:width] for page in pages[1:]]
        # Whether every row so far could be packed. Then we check only the new rows of each tick, and not their whole pages.
        self._is_packable = all(map(_can_pack, pages))
        self._unchecked: list[PlainRow] = []
        self._pages: list[Page] = list(map(self._packed, pages))
        self._recent: dict[Key, PlainRow | None] = {}  # the current rows of some keys; None if a key has no row
        # The unpacked pages that may be packed again, oldest first. The value is the page's old bytes, or None if the page has changed.
        self._open: dict[Name, bytes | None] = {}
        # The pages that the current tick has changed. They stay unpacked, because a rollback recognises rows by their identity.
        self._changed: dict[Name, None] = {}

    # -- reading

    def __len__(self) -> int:
        return self._length + len(self._irregular)

    def get(self, key: Any, default: Any = None) -> Any:
        """Return the row with this key, or `default`."""
        recent = self._recent
        row = recent.get(key, _UNKNOWN)
        if row is not _UNKNOWN:
            return row or default
        width = self._width
        key_tuple = key if width > 1 else (key,)
        try:
            number = bisect_right(self._bounds, key_tuple)
            page = self._pages[number]
            if type(page) is bytes:
                page = self._unpack(number)
            position = bisect_left(page, key_tuple)
        except TypeError:  # The key cannot be compared with regular keys, so it is not in a page.
            return self._irregular.get(key, default)
        if position == len(page) or (row := page[position])[:width] != key_tuple:
            row = self._irregular.get(key)
        if len(recent) > _RECENT_KEYS:
            recent.clear()
        recent[key] = row
        return row or default

    def __getitem__(self, key: Key) -> PlainRow:
        row = self.get(key)
        if row is None:
            raise KeyError(key)
        return row  # type: ignore[no-any-return]

    def __contains__(self, key: object) -> bool:
        return self.get(key) is not None

    def __iter__(self) -> Iterator[Key]:
        width = self._width
        for row in self._regular_rows():
            yield row[:width] if width > 1 else row[0]
        yield from self._irregular

    def values(self) -> ValuesView[PlainRow]:
        """Return a view of all rows."""
        return _PagedRowsView(self)

    def rows(self) -> Iterator[PlainRow]:
        """Yield all rows: first the regular rows in the order of their keys, then the others."""
        yield from self._regular_rows()
        yield from list(self._irregular.values())

    def snapshot(self) -> Iterator[PlainRow]:
        """Return an iterator over the current rows. Later changes do not affect the iterator.

        Bytes are immutable, so packed pages need no copy. The iterator unpacks each page only when it gets there.
        """
        return chain.from_iterable(marshal.loads(page) if type(page) is bytes else page for page in self.frozen_pages())

    def frozen_pages(self) -> list[Page]:
        """Return pages with the current rows, which later changes leave alone."""
        return [page if type(page) is bytes else list(page) for page in (*self._pages, self._irregular.values())]

    def beginning(self, prefix: PlainRow) -> list[PlainRow] | LazyRows:
        """Return the rows that begin with the values in `prefix`. The prefix must not be longer than the key.

        If there are more rows than fit into a page, the remaining pages are only unpacked once somebody reads that far.
        """
        matches: list[PlainRow] = []
        length = len(prefix)
        later: Iterator[PlainRow] | None = None
        try:
            for number in range(bisect_left(self._bounds, prefix), len(self._pages)):
                if len(matches) > ROWS:
                    later = self._regular_rows_beginning(prefix, self._bounds[number - 1])
                    break
                page = self._pages[number]
                if type(page) is bytes:
                    # Keep only the first page of a long scan unpacked. Few of the others will be read again.
                    page = self._unpack(number) if not matches else marshal.loads(page)
                position = bisect_left(page, prefix)
                if page and page[-1][:length] == prefix:
                    matches += page[position:]
                    continue
                while position < len(page) and page[position][:length] == prefix:
                    matches.append(page[position])
                    position += 1
                if position < len(page):
                    break
        except TypeError:
            # The prefix cannot be compared with regular keys. Like a dictionary, raise only if it is unhashable.
            hash(prefix)
        if later is None and not self._irregular:
            return matches
        irregular = [row for row in self._irregular.values() if row[:length] == prefix]
        return matches + irregular if later is None else LazyRows(chain(matches, later, irregular), len(matches))

    def _regular_rows_beginning(self, prefix: PlainRow, low: PlainRow) -> Iterator[PlainRow]:
        """Return an iterator over the regular rows that begin with `prefix`, starting at the key `low`."""
        return takewhile(lambda row: row[: len(prefix)] == prefix, self._regular_rows(low))

    @property
    def is_sorted(self) -> bool:
        """Whether all rows are regular, so that `within` misses none."""
        return not self._irregular

    def within(self, side: Side, descending: bool) -> Iterator[PlainRow]:
        """Return an iterator over the regular rows in a range of keys, in order. `side` must read only the key columns."""
        slices = slices_within(self._bounds, len(self._pages), self._peek, side, descending)
        return chain.from_iterable(self._peek(number)[part][:: -1 if descending else 1] for number, part in slices)

    def _peek(self, number: int) -> list[PlainRow]:
        """Return the rows of a page, which stays packed if it is."""
        page = self._pages[number]
        rows: list[PlainRow] = marshal.loads(page) if type(page) is bytes else page
        return rows

    def sample(self) -> Iterator[list[PlainRow]]:
        """Yield the rows of up to 16 evenly spaced pages, as one list for each page."""
        for number in range(0, len(self._pages), len(self._pages) // 16 + 1):
            yield self._peek(number)

    def rows_at(self, positions: Sequence[int]) -> list[PlainRow]:
        """Return a sample: the rows near these positions, which must be in ascending order.

        The positions are approximate, because this method assumes that all pages are equally full. The pages stay packed.
        """
        # Positions of `_length` or more belong to the rows that are not in pages.
        other_positions = (position - self._length for position in positions if position >= self._length)
        sample = list(picked(self._irregular.values(), other_positions))
        # Convert each position to a page number and a remainder. `remainder / _length` says how far into the page the row is.
        places = (divmod(position * len(self._pages), self._length) for position in positions if position < self._length)
        for number, places_in_page in groupby(places, itemgetter(0)):
            rows = self._peek(number)
            offsets = dict.fromkeys(remainder * len(rows) // self._length for _, remainder in places_in_page)
            sample += picked(rows, offsets)
        return sample

    def _regular_rows(self, low: PlainRow | None = ()) -> Iterator[PlainRow]:
        """Yield the rows of the pages in the order of their keys, starting at the key `low`. Packed pages stay packed."""
        # Each page is found by its lower bound, because a rule may insert rows, and so split pages, while it reads.
        while low is not None:
            number = bisect_right(self._bounds, low)
            page = self._peek(number)
            rows = page[bisect_left(page, low) :]
            low = self._bounds[number] if number < len(self._bounds) else None
            yield from rows

    # -- writing
    #
    # A write that Ctrl-C interrupts must have no effect, because the caller records it for the rollback only afterwards. Python raises
    # KeyboardInterrupt only at calls and loops. So each write makes all its calls first, and then changes the rows with operators alone.

    def __setitem__(self, key: Key, row: PlainRow) -> None:
        self._put(key, row, True)

    def setdefault(self, key: Key, default: PlainRow) -> PlainRow:
        """Return the row with this key. If there is none, insert `default` and return it."""
        return self._put(key, default, False)

    def _put(self, key: Key, row: PlainRow, replace: bool) -> PlainRow:
        """Store a row, and return the row that is now stored under the key.

        If the key already has a row, replace it only if `replace` is set.
        """
        # An irregular key can equal a regular key, as 2.0 equals 2. If a page already has the equal key, the row belongs in that page.
        if (self._irregular and key in self._irregular) or (not self._is_regular(row) and self.get(key) is None):
            self._recent.pop(key, None)
            if replace or key not in self._irregular:
                self._irregular[key] = row
            return self._irregular[key]
        key_tuple = row[: self._width]
        number = bisect_right(self._bounds, key_tuple)
        page = self._pages[number]
        if type(page) is bytes:
            page = self._unpack(number)
        position = bisect_left(page, key_tuple)
        exists = position < len(page) and page[position][: self._width] == key_tuple
        if exists and not replace:
            existing: PlainRow = page[position]
            return existing
        self._mark_changed(number)
        self._unchecked.append(row)
        is_full = len(page) >= ROWS
        is_append = is_full and position == len(page) and number == len(self._bounds)
        self._recent[key] = row
        if exists:
            page[position] = row
            return row
        page[position:position] = [row]
        self._length += 1
        if is_full:
            # If rows arrive in the order of their keys, a split in the middle would leave all pages half empty.
            # So after an append to the last page, that page stays full, and the new row starts the next page.
            split = position if is_append else ROWS // 2
            bound = page[split][: self._width]
            self._pages[number : number + 1] = [page[:split], page[split:]]
            self._bounds[number:number] = [bound]
            self._changed[bound] = None
        return row

    def __delitem__(self, key: Key) -> None:
        if self.pop(key, None) is None:
            raise KeyError(key)

    def pop(self, key: Any, default: Any = _UNKNOWN) -> Any:
        """Remove and return the row with this key. If there is none, return `default`, or raise KeyError without one."""
        if self._irregular and key in self._irregular:
            self._recent.pop(key, None)
            row = self._irregular[key]
            del self._irregular[key]
            return row
        key_tuple = key if self._width > 1 else (key,)
        try:
            number = bisect_right(self._bounds, key_tuple)
            page = self._pages[number]
            if type(page) is bytes:
                page = self._unpack(number)
            position = bisect_left(page, key_tuple)
            exists = position < len(page) and page[position][: self._width] == key_tuple
        except TypeError:  # The key cannot be compared with regular keys.
            exists = False
        if not exists:
            if default is _UNKNOWN:
                raise KeyError(key)
            return default
        self._mark_changed(number)
        if number and len(page) <= ROWS // 4:
            page = self._merge_into_previous(number)
            position = bisect_left(page, key_tuple)
        self._recent[key] = None
        row = page[position]
        del page[position]
        self._length -= 1
        return row

    def _merge_into_previous(self, number: int) -> list[PlainRow]:
        """Merge a page that is about to lose a row into the previous one, if the remaining rows fit. Return the page that has its rows."""
        stored = self._pages[number - 1]
        previous: list[PlainRow] = self._unpack(number - 1) if type(stored) is bytes else stored
        page: list[PlainRow] = self._pages[number]
        if len(previous) + len(page) - 1 > ROWS:
            return page
        self._mark_changed(number - 1)
        del self._changed[self._bounds[number - 1]]
        previous += page
        del self._bounds[number - 1]
        del self._pages[number]
        return previous

    def _is_regular(self, row: PlainRow) -> bool:
        """Return whether a row is regular: its key has the same types as the keys in the pages.

        The first key that has only `_ORDERED_TYPES` fixes the types for all pages.
        """
        types = tuple(map(type, row[: self._width]))
        if self._types is None and _ORDERED_TYPES.issuperset(types):
            self._types = types
        return types == self._types

    def _put_aside(self, row: PlainRow) -> bool:
        """Store a row that is not regular. Always return False, so that the filter in `__init__` drops the row."""
        self._irregular[row[: self._width] if self._width > 1 else row[0]] = row
        return False

    # -- packing

    def settle(self) -> None:
        """Allow the pages that the tick has changed to be packed again. Call this when the tick is over."""
        if self._changed:
            self._is_packable = self._is_packable and _can_pack(self._unchecked)
            self._unchecked = []
            self._recent = {}
            # A page must never be in both dictionaries, not even after Ctrl-C, or its next change would not discard its old bytes.
            changed, self._changed = self._changed, {}
            self._open.update(changed)
            if len(self._open) > OPEN:
                self._pack_oldest()

    def _unpack(self, number: int) -> list[PlainRow]:
        """Unpack a page and return its rows. If too many pages are unpacked, pack the oldest ones."""
        packed = self._pages[number]
        page: list[PlainRow] = marshal.loads(packed)
        self._pages[number] = page
        if len(self._open) >= OPEN:
            self._pack_oldest()
        self._open[self._bounds[number - 1] if number else None] = packed
        return page

    def _mark_changed(self, number: int) -> None:
        """Mark a page as changed. The page stays unpacked until `settle`, and its old bytes are discarded."""
        name = self._bounds[number - 1] if number else None
        if name not in self._changed:
            self._open.pop(name, None)
            self._changed[name] = None

    def _pack_oldest(self) -> None:
        """Pack the pages that have been unpacked for the longest time, until at most `OPEN * 3 // 4` pages are left unpacked."""
        excess = max(0, len(self._open) - OPEN * 3 // 4)
        for name in list(self._open)[:excess]:
            packed = self._open.pop(name)
            number = 0 if name is None else bisect_left(self._bounds, name) + 1
            page = self._pages[number]
            # Reuse the old bytes if the page is unchanged.
            self._pages[number] = packed or self._packed(page)

    def _packed(self, page: list[PlainRow]) -> Page:
        """Return a page as bytes. A page that cannot be packed stays a list."""
        try:
            return marshal.dumps(page) if self._is_packable or _can_pack(page) else page
        except ValueError:  # `marshal` rejects rows whose class is a subclass of `tuple`.
            return page


class _PagedRowsView(ValuesView[PlainRow]):
    """The result of `PackedPages.values`. It reads the pages in order, instead of looking up each key."""

    def __init__(self, pages: PackedPages) -> None:
        super().__init__(pages)
        self._pages = pages

    def __iter__(self) -> Iterator[PlainRow]:
        return self._pages.rows()


def _can_pack(rows: list[PlainRow]) -> bool:
    """Return whether packing and unpacking would give equal rows."""
    values: Any = rows
    # Check the values one level of nesting at a time.
    while values:
        values = list(chain.from_iterable(values))
        types = set(map(type, values))
        # `ne` finds NaN. A row with NaN equals another row only if both hold the same NaN object, and unpacking makes a new object.
        if not types <= _PACKABLE_TYPES or (float in types and any(map(ne, values, values, strict=True))):
            return False
        values = [value for value in values if type(value) in _NESTED_TYPES] if types & _NESTED_TYPES else ()
    return True
