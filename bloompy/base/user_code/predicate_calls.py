"""Tells whether the running code is a predicate or goal that a simulation or a model has called.

Searches call predicates millions of times, and only a mistake in one raises the question. So we don't set a flag around each call, but
look at the stack when somebody asks.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any

_CALLERS: set[CodeType] = set()


def calls_predicate[F: Callable[..., Any]](function: F) -> F:
    """Mark a function that calls a predicate or goal of the user, and return it unchanged."""
    _CALLERS.add(function.__code__)
    return function


def is_in_predicate() -> bool:
    """Return whether a function with the mark `calls_predicate` is on the stack."""
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame.f_code not in _CALLERS:
        frame = frame.f_back
    return frame is not None
