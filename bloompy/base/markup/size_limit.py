"""Limits the size of a display in a notebook, whose file stores every output and whose page has to load them all."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

PICTURE_CHARACTERS = 500_000
"""A notebook shows no picture of a run whose SVG is longer than this."""

LINE_CHARACTERS = 2000
"""A longer line of text is cut."""

_TEXT_CHARACTERS = 100_000
_LEAST_LINE_CHARACTERS = 100
"""Even a short line counts as this long, because of its markup."""


def abridged(lines: Sequence[str]) -> list[str]:
    """Cut long lines, and leave out the middle of a long text. The end stays, because it often says how to replay a run."""
    head = _fitting(lines)
    tail = _fitting(reversed(lines[len(head) :]))[::-1]
    omitted = len(lines) - len(head) - len(tail)
    return [*head, *([f"… {omitted:,} of {len(lines):,} lines are left out; print() shows them all"] if omitted else []), *tail]


def _fitting(lines: Iterable[str]) -> list[str]:
    """Return as many of the first lines as fit into half of the limit."""
    kept = []
    room = _TEXT_CHARACTERS // 2
    for line in lines:
        if room <= 0:
            break
        kept.append(line if len(line) <= LINE_CHARACTERS else line[: LINE_CHARACTERS - 1] + "…")
        room -= max(len(kept[-1]), _LEAST_LINE_CHARACTERS)
    return kept
