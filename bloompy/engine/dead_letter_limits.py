"""The limits of the table `dead_letter`, which keeps only the newest letters."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from bloompy.engine.rows.tick_types import PlainRow

DEAD_LETTER_LIMIT = 1_000
"""The table keeps at most this many letters."""
DEAD_LETTER_BYTES = 16_000_000
"""The letters have at most this estimated size together, unless the newest alone is larger."""

_VALUE_BYTES = 32


class DeadLetterSizes:
    """Decides which letters must go to stay within `DEAD_LETTER_BYTES`. It begins with the letters that the table already has."""

    def __init__(self, letters: Iterable[PlainRow] = ()) -> None:
        self._sizes: dict[int, int] = dict(sorted((letter[0], _size_of(letter)) for letter in letters))  # by number, oldest first

    def add(self, letter: PlainRow) -> list[int]:
        """Count a new letter, and return the numbers of the older ones that no longer fit beside it."""
        number = letter[0]
        self._sizes.pop(number - DEAD_LETTER_LIMIT, None)
        self._sizes[number] = _size_of(letter)
        excess_bytes = sum(self._sizes.values()) - DEAD_LETTER_BYTES
        surplus = []
        while excess_bytes > 0 and (oldest := next(iter(self._sizes))) != number:
            excess_bytes -= self._sizes.pop(oldest)
            surplus.append(oldest)
        return surplus


def _size_of(letter: PlainRow) -> int:
    """Estimate the memory of a letter. `sys.getsizeof` would make the table depend on the version of Python.

    A row may have failed just because it can't be encoded, so we can't measure its encoding either.
    """
    size_bytes = 0
    seen: set[int] = set()  # A value may contain itself.
    values: list[Any] = [letter]
    for value in values:  # The loop also visits the values that it appends.
        size_bytes += _VALUE_BYTES
        if isinstance(value, str | bytes | bytearray):
            size_bytes += len(value)
        elif isinstance(value, int):
            size_bytes += value.bit_length() // 8
        elif id(value) not in seen:
            seen.add(id(value))
            values += _parts_of(value)
    return size_bytes


def _parts_of(value: object) -> Iterable[Any]:
    """Return the items of a collection, or the fields of a value of any other class."""
    if isinstance(value, tuple | list | set | frozenset):
        return value
    if isinstance(value, Mapping):
        return [*value, *value.values()]
    if type(value).__eq__ is object.__eq__:
        return ()  # No message can bring such an object, and its attributes may lead to the whole program.
    slots = [name for base in type(value).__mro__ for name in vars(base).get("__slots__", ()) if not name.startswith("__")]
    return [*(getattr(value, name, None) for name in slots), *getattr(value, "__dict__", {}).values()]
