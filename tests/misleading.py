"""Lets a test define classes that bloompy refuses with `MisleadingRule`.

Such a class still has a meaning, and a user can reach that meaning in ways that the checks don't see. So the oracles for the compiler and
the engine must cover it, and the guards that act at run time, such as the comparison of replicas, need programs that set them off.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from bloompy.errors import MisleadingRule, base


@contextmanager
def misleading_rules_accepted() -> Iterator[list[MisleadingRule]]:
    """Collect each `MisleadingRule` in the yielded list instead of raising it. This also works as a decorator."""
    strict = base.raise_all
    collected: list[MisleadingRule] = []
    lenient = collected.extend
    _replace(strict, lenient)
    try:
        yield collected
    finally:
        _replace(lenient, strict)


def _replace(old: object, new: object) -> None:
    for name, module in [*sys.modules.items()]:
        if name.startswith("bloompy") and vars(module).get("raise_all") is old:
            vars(module)["raise_all"] = new
