"""Limits the work, the memory and the time of the searches for an order of operations."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import FunctionType, ModuleType
from typing import Any

from attrs import Factory, define, field

from bloompy.base.progress_line import ProgressLine

_BYTES_PER_CONFIGURATION = 500
"""A budget allows this much memory for each of its configurations. It is for whatever has no fixed size, above all the model's states."""
_LEAST_BYTES = 10_000_000
"""Even a small budget allows this much memory."""

_CONFIGURATIONS_PER_CLOCK_CHECK = 4096
"""The search checks the clock after this many configurations."""


def _bytes_for(configurations: int) -> int:
    return max(_LEAST_BYTES, _BYTES_PER_CONFIGURATION * configurations)


@define
class SearchBudget:
    """What a check may still spend, for all keys together. Searches subtract the configurations and the memory that they use.

    Attributes:
        configurations: how many more configurations may be created.
        until_s: the deadline by `time.monotonic`, or None for no deadline.
        free_bytes: how much more memory the states and caches may take.
        progress: the line that shows how much of the budget is left. The check enters it.
    """

    configurations: int
    until_s: float | None = None
    free_bytes: int = Factory(lambda self: _bytes_for(self.configurations), takes_self=True)
    progress: ProgressLine = field(init=False, repr=False, eq=False)

    def __attrs_post_init__(self) -> None:
        limit = self.configurations
        self.progress = ProgressLine("ordering a history", lambda: f"{limit - self.configurations:,} of at most {limit:,} configurations")

    def portion(self) -> int:
        """Return how many configurations a search may create before it must ask again. Return 0 if the budget is spent."""
        self.progress.update()
        if self.free_bytes <= 0 or (self.until_s is not None and time.monotonic() >= self.until_s):
            return 0
        return max(0, min(_CONFIGURATIONS_PER_CLOCK_CHECK, self.configurations))

    @contextmanager
    def share(self, configurations: int) -> Iterator[SearchBudget]:
        """Lend a part of the budget, with at most this many configurations. What the block leaves unused comes back."""
        configurations = min(configurations, self.configurations)
        free_bytes = min(_bytes_for(configurations), self.free_bytes)
        part = SearchBudget(configurations, self.until_s, free_bytes)
        try:
            yield part
        finally:
            self.configurations -= configurations - part.configurations
            self.free_bytes -= free_bytes - part.free_bytes

    def limit_text(self, tried: int) -> str:
        """Say that the search has stopped after this many configurations."""
        return f"the search reached its {'memory ' if self.free_bytes <= 0 else ''}limit after {tried:,} configurations"


def added_bytes(value: object, *earlier: object) -> int:
    """Estimate the memory of the parts of a value that it doesn't share with some earlier values.

    Both sides are walked level by level, and neither walk enters a part that they have in common.
    """
    total = 0
    known: set[int] = set()
    new, old = [value], list(earlier)
    while new:
        new_parts, old_parts = _by_id(new, known), _by_id(old, known)
        known.update(new_parts, old_parts)
        new = [part for key, part in new_parts.items() if key not in old_parts]
        total += sum(map(sys.getsizeof, new))
        new = [inner for part in new for inner in _contents(part)]
        old = [inner for key, part in old_parts.items() if key not in new_parts for inner in _contents(part)]
    return total


def _contents(value: object) -> Iterable[object]:
    """Return the items of a container, or the attributes of another object."""
    if isinstance(value, dict):
        return [*value, *value.values()]
    if isinstance(value, tuple | list | frozenset | set):
        return value
    state: Any = object.__getstate__(value)  # This is None, the `__dict__`, or a pair of that and the slots.
    return [attribute for attributes in (state if isinstance(state, tuple) else [state]) if attributes for attribute in attributes.values()]


def _by_id(parts: list[object], known: set[int]) -> dict[int, object]:
    """Return the parts that aren't known yet. Code is left out, because the whole program can be reached through it."""
    return {id(part): part for part in parts if id(part) not in known and not isinstance(part, type | FunctionType | ModuleType)}
