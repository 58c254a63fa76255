"""Estimates the size of rows without encoding them, which would copy their large values."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

type AnyRow = tuple[Any, ...] | bytes | None
"""A row, an encoded row, or None for a deletion."""


def text_bytes(row: AnyRow) -> int:
    """Return the length of the strings and bytes in a row, including those near the start of its tuples. This is a lower bound."""
    if not isinstance(row, tuple):
        return len(row or b"")
    size_bytes = 0
    for value in row:
        kind = type(value)
        if kind is str or kind is bytes:
            size_bytes += len(value)
        elif kind is tuple:
            size_bytes += sum([len(item) for item in value[:8] if type(item) is str or type(item) is bytes])
    return size_bytes


def count_until(rows: Iterable[AnyRow], most_bytes: int) -> int:
    """Return the number of rows up to and including the one with which their `text_bytes` reach a limit."""
    count = 0
    for row in rows:
        count += 1
        most_bytes -= text_bytes(row)
        if most_bytes <= 0:
            break
    return count
