"""Sorts rows for people to read, and aligns their cells as text."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from bloompy.base.human_readable_text import counted
from bloompy.base.markup.value_format import cut, display_width, value_text
from bloompy.base.plain_text import escaped_for_stdout

_CELL_COLUMNS = 40


def in_order(rows: Iterable[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Sort rows by their values: first numbers, then text, then everything else by its `repr`."""
    return sorted(rows, key=lambda row: tuple(map(sort_key, row)))


def sort_key(value: Any) -> tuple[int, Any, str]:
    """Return a sort key that makes values of any types comparable."""
    # NaN is not equal to itself and cannot be ordered, so it is sorted with the values that are neither numbers nor text.
    if isinstance(value, int | float) and value == value:
        return 0, value, ""
    return (1, value, "") if isinstance(value, str) else (2, "", value_text(value))


def aligned_lines(lines: Sequence[Sequence[str]], ruled: bool = True) -> list[str]:
    """Format rows of cells as aligned columns. If `ruled` is true, underline the first row."""
    cells = [[cut(escaped_for_stdout(cell), _CELL_COLUMNS) for cell in line] for line in lines]
    widths = [max(map(display_width, column)) for column in zip(*cells, strict=True)]
    padded = [
        " | ".join(cell + " " * (width - display_width(cell)) for cell, width in zip(line, widths, strict=True)).rstrip() for line in cells
    ]
    return [padded[0], *(["-+-".join("-" * width for width in widths)] if ruled else []), *padded[1:]]


def omitted_note(count: int, shown: int) -> list[str]:
    """Return a line that says how many of `count` rows are not shown, or no line if all are."""
    return [f"… {counted(count - shown, 'more row')}"] if count > shown else []
