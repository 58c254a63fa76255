"""The errors and warnings that nodes, clients, servers and clusters share for a call that comes while they are not running."""

from __future__ import annotations

import sys
import warnings
from typing import Any

from bloompy.base.notebook_cells import cell_name, file_for_warnings
from bloompy.errors import BloomError, NodeStopped


def ended_by(thing: str, cause: BaseException, hint: str, kind: type[BloomError] = NodeStopped) -> BloomError:
    """Return the error for a call to a `thing`, such as "the node", that `cause` has ended. Its traceback also shows the cause."""
    error = kind(f"{thing} stopped: {type(cause).__name__}: {cause}", hint=hint)
    error.__cause__ = cause
    return error


def set_at_start(statement: str = "with") -> Any:
    """Declare an attribute that an object gets when it starts: `address: str = set_at_start()`.

    Before that, reading the attribute raises NodeStopped, and not AttributeError. `statement` is what starts the object.
    """
    return _AttributeOfStarted(statement)


class _AttributeOfStarted:
    # This descriptor has no `__set__`. So an assignment hides it, and reading the attribute then costs nothing extra.

    def __init__(self, statement: str) -> None:
        self._statement = statement

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return self
        kind = type(instance).__name__
        message = f"the {kind} is not running: it has not started, so it has no `{self._name}` yet"
        raise NodeStopped(message, hint=f"use it inside `{self._statement} {kind}(…) as …:`")


def warn_caller(text: str) -> None:
    """Give a RuntimeWarning at the innermost line of the stack that is outside the package `bloompy`."""
    frame = sys._getframe()
    level = 1
    while frame.f_back is not None and str(frame.f_globals.get("__name__")).startswith("bloompy."):
        frame = frame.f_back
        level += 1
    if cell_name(frame.f_code.co_filename) is None:
        warnings.warn(text, RuntimeWarning, stacklevel=level)
    else:
        # The warning names the cell of a notebook, and comes again each time that the cell runs.
        warnings.warn_explicit(text, RuntimeWarning, file_for_warnings(frame.f_code.co_filename), frame.f_lineno)
