"""Marks the methods and constants of our programs that the manual shows to subclasses.

A subclass may replace a hook without saying so, even if its own code uses it too. For any other member, that would look like an accident
(see `bloompy/program/taken_names.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.base.signatures import annotations_of

type Hook[T] = T
"""Marks a constant as a hook, as in `LIMIT: ClassVar[Hook[int]] = 5`."""


def hook[F: Callable[..., Any]](function: F) -> F:
    """Mark a helper method as a hook, or, below `@rule`, a rule method."""
    vars(function)["__hook__"] = True
    return function


def is_hook(owner: type, name: str) -> bool:
    """Return whether the body of a class marks this member as a hook."""
    member = vars(owner).get(name)
    function = getattr(member, "function", member)  # A rule method wraps its function.
    return hasattr(function, "__hook__") or "Hook[" in str(annotations_of(owner).get(name))
