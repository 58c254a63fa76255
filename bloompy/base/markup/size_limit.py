"""Limits the size of a display in a notebook, whose file stores every output and whose page has to load them all."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

PICTURE_CHARACTERS = 500_000
"""A notebook shows no picture of a run whose SVG is longer than this."""

LINE_CHARACTERS = 2000
"""A longer text in a picture is cut."""

_TEXT_CHARACTERS = 100_000
_END_CHARACTERS = 10_000
"""A line keeps this much of its beginning and of its end, so that a long replay token stays whole."""
_LEAST_LINE_CHARACTERS = 100
"""Even a short line counts as this long, because of its markup."""


def abridged(lines: Sequence[str]) -> list[str]:
    """Leave out the middle of each long line, and of a long text. The end stays, because it often says how to replay a run."""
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
        kept.append(line if len(line) <= 2 * _END_CHARACTERS else f"{line[:_END_CHARACTERS]}…{line[-_END_CHARACTERS:]}")
        room -= max(len(kept[-1]), _LEAST_LINE_CHARACTERS)
    return kept
