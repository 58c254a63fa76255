"""Defines operations and events: what a client asked for, when, and how it ended.

An operation begins with an `invoke` event, and ends with one of three other events:

- `ok`: the operation happened, and the event has its result.
- `fail`: the operation did not happen, and never will.
- `info`: the outcome is unknown, for example after a timeout. The operation may happen at any later moment, or never.

An operation without an end counts as `info`. The *position* of an event is its index among all events of the history. Checkers compare
positions, and not times.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

from attrs import field, frozen

from bloompy.base.human_readable_text import printable, time_text
from bloompy.base.stable_repr import stable_repr

type Status = Literal["ok", "fail", "info"]
type Kind = Literal["invoke", "ok", "fail", "info"]
type Process = str | int
"""The name or number of a client."""


def freeze(value: Any) -> Any:
    """Return an immutable copy of a value.

    Lists become tuples, sets become frozensets, and bytearrays become bytes. The items of tuples and lists are converted too.
    """
    if isinstance(value, list) or type(value) is tuple:
        return tuple(freeze(item) for item in value)
    if isinstance(value, set):
        return frozenset(value)
    return bytes(value) if isinstance(value, bytearray) else value


@frozen
class Raised:
    """The result of a call that a service has refused. It counts as "ok", because a refusal tells us something about the state.

    Attributes:
        name: the name of the exception's class, such as "NotHeld".
    """

    name: str

    def __repr__(self) -> str:
        return f"Raised({self.name!r})"


@frozen
class Event:
    """The beginning or the end of an operation.

    Attributes:
        kind: "invoke" for a beginning. For an end, the status: "ok", "fail" or "info".
        process: the client.
        function: what the client asked for, such as "read".
        value: the argument of an "invoke", or the result of an "ok".
        time_s: the time of the event in seconds. Any clock will do.
        error: why the operation failed, or why its outcome is unknown.
    """

    kind: Kind
    process: Process
    function: str
    value: Any = field(default=None, converter=freeze)
    time_s: float = 0.0
    error: str = ""


# Traces and histories each have a public class of this name. Its public path tells `help()` and other tools which one this is.
Event.__module__ = "bloompy.testing.histories"


@frozen
class Operation:
    """One operation of a history, from its invocation to its end.

    Attributes:
        process: the client. A client has one operation in progress at a time.
        function: what the client asked for, such as "read".
        argument: the argument of the function.
        result: the result, if the status is "ok".
        status: "ok", "fail" or "info".
        start_s, end_s: when the operation began and ended, in seconds. Any clock will do. `end_s` is None if the operation never ended.
        invoked: the position of its beginning among all events of the history, from 0. It is -1 if only the times are known.
        completed: the position of its end, or None if the operation never ended.
        error: why the operation failed, or why its outcome is unknown.
    """

    process: Process
    function: str
    argument: Any = field(default=None, converter=freeze)
    result: Any = field(default=None, converter=freeze)
    status: Status = "ok"
    start_s: float = 0.0
    end_s: float | None = None
    invoked: int = -1
    completed: int | None = None
    error: str = ""

    @property
    def ok(self) -> bool:
        """Whether the operation certainly happened."""
        return self.status == "ok"

    @property
    def unknown(self) -> bool:
        """Whether the outcome is unknown, so that the operation may or may not have happened."""
        return self.status == "info"

    @property
    def name(self) -> str:
        """The function and its argument, such as "put ('x', 1)"."""
        return self.function if self.argument is None else f"{self.function} {literal(self.argument)}"

    @property
    def outcome(self) -> str:
        """The result as text, such as "1". It is "?" for `info`, "failed" for `fail`, and empty for a write without a result."""
        if self.status == "ok":
            return "" if self.result is None and self.argument is not None else literal(self.result)
        return ("?" if self.unknown else "failed") + (f" ({printable(self.error)})" if self.error else "")

    def returned(self, value: Any) -> bool:
        """Return whether the operation may have returned `value`: its result either equals `value` or is unknown."""
        return self.status == "info" or bool(self.result == value)

    def precedes(self, other: Operation) -> bool:
        """Return whether this operation ended with `ok` before `other` began."""
        return self.status == "ok" and self.completed is not None and self.completed < other.invoked

    def __str__(self) -> str:
        """Return one line, such as "c1: get 'x' -> 1"."""
        return f"{printable(str(self.process))}: {printable(self.name)}" + (f" -> {printable(self.outcome)}" if self.outcome else "")


def with_answer(operation: Operation) -> str:
    """Format an operation as `str` does, but also show a result of None, which `str` usually leaves out."""
    return str(operation) if operation.outcome else f"{operation} -> None"


def end_of(operation: Operation) -> int:
    """Return the position of an operation's end. The operation must have ended."""
    assert operation.completed is not None
    return operation.completed


def literal(value: Any) -> str:
    """Format a value as Python code. Frozensets are sorted, so that the text does not depend on the hash seed."""
    if type(value) is tuple:
        inner = ", ".join(map(literal, value))
        return f"({inner},)" if len(value) == 1 else f"({inner})"
    if isinstance(value, frozenset):
        return "{" + ", ".join(sorted(map(literal, value))) + "}" if value else "set()"
    return stable_repr(value)


def seconds(time_s: float | None) -> str:
    """Format a time for a report. None becomes "never"."""
    return "never" if time_s is None else time_text(time_s)


type Key = Callable[[Operation], Any]
"""A function that returns the key which an operation touches, or None if the operation touches all keys."""
