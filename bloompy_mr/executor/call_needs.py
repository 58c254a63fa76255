"""Finds what the functions of an executor read from their machine, as `jobs/machine_needs.py` does for jobs."""

from __future__ import annotations

from functools import partial
from types import FunctionType, MethodType

from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy_mr.jobs.machine_needs import MachineNeeds, need_settings


class CallNeeds:
    """Searches each function only at its first call, because a search takes longer than a short call."""

    def __init__(self) -> None:
        self._by_definition: dict[object, MachineNeeds | None] = {}

    def of(self, function: object) -> MachineNeeds | None:
        """Return the needs of a function, or None if it has none."""
        definition = _definition_of(function)
        if definition not in self._by_definition:
            walk = Walk(QUICK_ITEMS)
            walk.add(function)
            self._by_definition[definition] = need_settings(walk).get("needs")
        return self._by_definition[definition]


def _definition_of(function: object) -> object:
    """Return a key that is equal for all closures of one function, and keeps none of their values alive."""
    if isinstance(function, partial):
        return tuple(_definition_of(part) for part in (function.func, *function.args) if callable(part))
    if isinstance(function, MethodType):
        return _definition_of(function.__func__)
    if isinstance(function, FunctionType):
        return function.__code__, function.__qualname__  # The functions with one decorator have the same code.
    return id(type(function))
