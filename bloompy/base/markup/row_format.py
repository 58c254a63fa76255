"""Formats rows and their changes for people. Reports, traces, explanations, pictures and the page all use these forms.

- a row: `vote(term=2, voter=b)`
- an inserted and a deleted row: `+vote(term=2, voter=b)` and `-vote(term=1, voter=b)`
- a replaced row, with its key and the columns that differ: `progress(peer=b, index: 1 → 2)`
- the same in a table that holds a single value: `role: CANDIDATE → LEADER`
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from bloompy.base.markup.value_format import one_line, value_text
from bloompy.base.stable_repr import stable_repr

type ValueFormat = Callable[[Any], str]

_CHARACTER = re.compile(r"\\.|.")
_CLOSING = {"(": ")", "[": "]", "{": "}", "'": "'", '"': '"'}


def rounded_text(value: Any) -> str:
    """Format a value, and a float with at most six decimals, unless it is tiny. People need no more than microseconds of a time."""
    return value_text(round(value, 6) if type(value) is float and abs(value) >= 0.001 else value)


def row_text(
    collection: str,
    columns: Sequence[str],
    row: Sequence[Any],
    *,
    without: int | None = None,
    show: ValueFormat = rounded_text,
    wording: Callable[[Sequence[Any]], str] | None = None,
) -> str:
    """Format a row like `put(key=k, value=1)`. A sole column with the name of its collection is not named twice: `term(3)`.

    Args:
        collection: the name of the row's collection.
        columns: the names of all its columns. If they are unknown, or do not fit the row, the values get no names.
        row: the values.
        without: the index of a column to omit, such as a message's address, which an arrow already shows.
        show: formats one value. Pass `str` if the values are texts already.
        wording: that of the collection, if it has one. It then formats the row, unless the columns don't fit.
    """
    if wording is not None and len(columns) == len(row):
        return wording(row)
    positions = [i for i in range(len(row)) if i != without]
    has_names = len(columns) == len(row) and [columns[i] for i in positions] != [collection.rpartition(".")[2]]
    cells = (f"{columns[i]}={show(row[i])}" if has_names else show(row[i]) for i in positions)
    return one_line(f"{collection}({', '.join(cells)})")


def key_text(collection: str, columns: Sequence[str], key_indexes: Sequence[int], key: object) -> str:
    """Format a key like a row that has only the key's columns. The key of a single column is its value, and any other key is a tuple."""
    values = key if isinstance(key, tuple) and len(key_indexes) != 1 else (key,)
    return row_text(collection, [columns[i] for i in key_indexes], values, show=value_text)


class RowChange(NamedTuple):
    """What has happened to one key of a collection.

    Attributes:
        columns, key_indexes: the names of all columns, and the positions of those in the key.
        old, new: the row before and after. `old` is None for an inserted row, and `new` for a deleted one.
    """

    collection: str
    columns: Sequence[str]
    key_indexes: Sequence[int]
    old: Sequence[Any] | None
    new: Sequence[Any] | None

    @property
    def changed_indexes(self) -> list[int]:
        """The positions in which the two rows differ. For an inserted or a deleted row, these are all positions."""
        if self.old is None or self.new is None:
            return list(range(len(self.columns)))
        return [i for i, (old, new) in enumerate(zip(self.old, self.new, strict=True)) if old is not new and old != new]

    def text(self, show: ValueFormat = rounded_text) -> str:
        """Format the change. `show` formats one value."""
        if self.new is None:
            return "-" + row_text(self.collection, self.columns, self.old or (), show=show)
        if self.old is None or not self.changed_indexes:
            return "+" + row_text(self.collection, self.columns, self.new, show=show)
        arrows = {i: _arrow(self.old[i], self.new[i], show) for i in self.changed_indexes}
        if len(self.columns) == 1:
            return one_line(f"{self.collection}: {arrows[0]}")
        key = [f"{self.columns[i]}={show(self.new[i])}" for i in self.key_indexes]
        differences = [f"{self.columns[i]}: {arrow}" for i, arrow in arrows.items()]
        return one_line(f"{self.collection}({', '.join([*key, *differences])})")


def row_changes(
    collection: str, columns: Sequence[str], key_indexes: Sequence[int], deleted: Iterable[Sequence[Any]], inserted: Iterable[Sequence[Any]]
) -> list[RowChange]:
    """Pair each inserted row with the deleted row that has its key. The rows that were only deleted come first.

    If `columns` is empty, because the schema is unknown, different rows are never paired.
    """

    def key_of(row: Sequence[Any]) -> tuple[Any, ...]:
        return tuple(row[i] for i in key_indexes) if len(row) == len(columns) else tuple(row)

    old_rows: dict[tuple[Any, ...], list[Sequence[Any]]] = {}
    for row in deleted:
        old_rows.setdefault(key_of(row), []).append(row)
    additions = []
    for row in inserted:
        replaced = old_rows.get(key_of(row))
        additions.append(RowChange(collection, columns, key_indexes, replaced.pop() if replaced else None, row))
    return [RowChange(collection, columns, key_indexes, row, None) for rows in old_rows.values() for row in rows] + additions


def shortened(text: str, length: int) -> str:
    """Drop the middle of a long value, because logs and sets mostly differ at their end. Its brackets and quotes stay paired."""
    if len(text) <= length:
        return text
    # For each position near an end, the signs that would close all that is open there. We may cut between two equal ones.
    open_at = {0: "", len(text): ""}
    closers = ""
    for character in _CHARACTER.finditer(text):
        if closers.endswith(character[0]):
            closers = closers[:-1]
        elif not closers.endswith(("'", '"')):
            closers += _CLOSING.get(character[0], "")
        if not length <= character.end() <= len(text) - length:
            open_at[character.end()] = closers
    for head in range(length // 2, 0, -1):
        for tail in range(len(text) - length + head + 1, len(text)):
            if head in open_at and open_at[head] == open_at.get(tail):
                return f"{text[:head]}…{text[tail:]}"
    return f"{text[: length - 1]}…"


def _arrow(old: Any, new: Any, show: ValueFormat) -> str:
    """Format two different values. If their short forms are equal, as those of two close floats are, use the exact forms."""
    if show(old) == show(new):
        show = stable_repr
    return f"{show(old)} → {show(new)}"
