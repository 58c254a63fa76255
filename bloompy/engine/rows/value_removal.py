"""Removes a value from a list that may also hold equal values which differ from it, such as 1 and 1.0."""

from __future__ import annotations

from typing import Any

from bloompy.engine.rows.stale_views import StaleViews

_EXACT_TYPES = frozenset({int, str, bytes, bool, type(None)})
"""Two equal values of one of these types are interchangeable. That is not true for floats: 0.0 equals -0.0."""


def take_out(values: list[Any], value: Any) -> None:
    """Remove one occurrence of a value from a list, in O(n). Among equal items, such as 1 and 1.0, prefer an exact match.

    Raises:
        StaleViews: the list does not have the value.
    """
    position = position_of(values, value)
    if position < 0:
        raise StaleViews("a group lacks a value that its rule has lost")
    del values[position]


def position_of(values: list[Any], value: Any) -> int:
    """Return the position of the item that `take_out` removes, or -1 if there is none."""
    try:
        position = values.index(value)
    except ValueError:  # The value contains a recomputed NaN. That is a new object, so no item equals the value.
        position = -1
    if position < 0 or not _is_exact_match(values[position], value):
        try:
            position = _best_position(values, value)
        except ValueError:  # The values cannot be compared, like the arrays of numpy. Only the very same object matches.
            position = _identical_position(values, value)
    return position


def _is_exact_match(value: Any, other: Any) -> bool:
    """Return True if two equal values are known to be interchangeable. This check is quick, and may return False when in doubt."""
    kind = type(value)
    if value is other or kind is not type(other):
        return value is other
    return kind in _EXACT_TYPES or (kind is tuple and all(map(_is_exact_match, value, other, strict=True)))


def _identical_position(values: list[Any], value: Any) -> int:
    """Return the position of the item that is the same object as the value, or -1 if there is none."""
    return next((i for i, item in enumerate(values) if item is value), -1)


def _best_position(values: list[Any], value: Any) -> int:
    """Return the position of the item that best matches the value, or -1 if none does.

    An item with the same type and `repr` is best. The next choice is the first equal item.
    """
    text = repr(value)
    first_equal = -1
    for i, item in enumerate(values):
        if item is value or (type(item) is type(value) and repr(item) == text):
            return i
        if first_equal < 0 and item == value:
            first_equal = i
    return first_equal
