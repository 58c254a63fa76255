"""`repr` with sorted sets, so that the text of a value is the same in every process.

Python prints a set in the order of its hashes, and those of texts and enums differ from process to process. A set can be inside any
object, and that object's `__repr__` may hide a field on purpose. So this module sorts the finished text, and never looks into objects.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator

_UNORDERED = ("frozenset({", "frozendict({")
_CLOSING = {"(": ")", "[": "]", "{": "}"}
_QUOTED = r""""(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'"""
_TOKEN = rf"(?s){_QUOTED}|frozen(?:set|dict)\(|, |\w+|."
_HAS_BUILTIN_FROZENDICT = sys.version_info >= (3, 15)


def stable_repr(value: object) -> str:
    """Return the `repr` of a value, with the items of each frozenset and frozendict in it sorted."""
    text = repr(value)
    if _HAS_BUILTIN_FROZENDICT and "frozendict()" in text:
        # Python's empty frozendict equals ours, so it must sort as ours does. Quoted texts stay as they are.
        text = re.sub(rf"({_QUOTED})|\bfrozendict\(\)", lambda match: match[1] or "frozendict({})", text)
    if "({" not in text or not any(opening in text for opening in _UNORDERED):
        return text
    try:
        return ", ".join(_items(iter(re.findall(_TOKEN, text)), closing=None))
    except ValueError, RecursionError:  # A user's `__repr__` need not close its brackets.
        return text


def _items(tokens: Iterator[str], closing: str | None, opening: str = "") -> list[str]:
    """Read up to a closing bracket, and return the texts between the commas. Raise ValueError if that bracket is missing."""
    items: list[list[str]] = [[]]
    for token in tokens:
        if token == closing:
            break
        if token == ", ":
            items.append([])
        elif inner_closing := _CLOSING.get(token[-1]):
            inner = _items(tokens, inner_closing, token)
            if opening + token in _UNORDERED:
                inner.sort(key=_numbers_by_size)
            items[-1] += [token, ", ".join(inner), inner_closing]
        else:
            items[-1].append(token)
    else:
        if closing is not None:
            raise ValueError(f"{closing} is missing")
    return ["".join(item) for item in items]


def _numbers_by_size(item: str) -> tuple[int, str]:
    """Return a sort key that puts 9 before 10."""
    return len(item) - len(item.lstrip("0123456789")), item
