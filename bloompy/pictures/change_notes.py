"""Fits the rows that a tick has changed into the note beside it. A change is a text such as "+vote(3, a)" or "-vote(2, b)"."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence

from bloompy.base.markup.value_format import cut, display_width, number

_MODULES = re.compile(r"(?<=^[+-])(\w+\.)+(?=\w+\()")
_GAP = re.compile(r",(?!\))|\w\(")
_LINES_OF_A_ROW = 3


def without_modules(change: str) -> str:
    """Return "+put(1)" for "+a.b.put(1)"."""
    return _MODULES.sub("", change)


def change_lines(changes: Sequence[str], columns: int, most_lines: int, *, minus: str = "-") -> list[str]:
    """Return at most `most_lines` lines, which must be two or more, with as many rows as fit. The last line counts the other rows.

    Args:
        changes: the changes, in the order in which they appear.
        columns, most_lines: the room.
        minus: the sign of a deleted row.
    """
    wrapped: dict[int, list[str]] = {}
    best: list[str] = []
    for index in _by_interest(changes):
        wrapped[index] = _wrapped(re.sub("^-", minus, changes[index]), columns, min(_LINES_OF_A_ROW, most_lines - 1))
        lines = _joined((wrapped[shown] for shown in sorted(wrapped)), columns)
        if len(lines) > most_lines:
            break
        if omitted := len(changes) - len(wrapped):
            lines = _joined([lines, [cut(f"… {number(omitted, 'more row')}", columns)]], columns)
        if len(lines) <= most_lines:
            best = lines
    return best


def _by_interest(changes: Sequence[str]) -> list[int]:
    """Return the indexes of the changes: first one of each table, then a second of each, and so on. New rows come before deleted ones."""
    counts: Counter[str] = Counter()
    turns = {}
    for index, change in sorted(enumerate(changes), key=lambda numbered: numbered[1].startswith("-")):
        table = change[1:].partition("(")[0]
        turns[index] = counts[table]
        counts[table] += 1
    return sorted(turns, key=turns.__getitem__)


def _wrapped(change: str, columns: int, most_lines: int) -> list[str]:
    """Break a long row, if possible between its values, and indent its further lines. Cut off what still does not fit."""
    lines: list[str] = []
    rest = change
    while display_width(rest) > columns and len(lines) < most_lines - 1:
        start = cut(f"{rest} ", columns + 1).removesuffix("…")  # The space ensures that `cut` shortens the text.
        end = max((gap.end() for gap in _GAP.finditer(start)), default=len(start))
        lines.append(rest[:end])
        rest = f" {rest[end:].lstrip()}"
    return [*lines, cut(rest, columns)]


def _joined(rows: Iterable[list[str]], columns: int) -> list[str]:
    """Return the lines of several rows. A row of one line shares the line before it, if there is room."""
    lines: list[str] = []
    for row in rows:
        if lines and len(row) == 1 and display_width(f"{lines[-1]} {row[0]}") <= columns:
            lines[-1] += f" {row[0]}"
        else:
            lines += row
    return lines
