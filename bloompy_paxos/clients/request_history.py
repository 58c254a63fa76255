"""Records the requests of a client of the replicas, in the form that `linearizable` checks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import chain, count
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import UsageError
from bloompy_paxos.errors import CommandNotSendable, RequestRefused

if TYPE_CHECKING:
    from bloompy.testing.histories.recorder import Recorder, Recording

_UNCERTAIN_REASONS = frozenset({"EMSGSIZE", "ENOSPC", "ESTALE"})
"""After these refusals, a write may have taken effect all the same."""

_CLIENT_NUMBERS: WeakKeyDictionary[Recorder, Iterator[int]] = WeakKeyDictionary()
"""For each recorder, the numbers of its next clients without a name."""


class RequestHistory:
    """The part of a history that one client writes.

    Args:
        recorder: gets the operations.
        name: the client's name in the history. With None, it is "client1", "client2" and so on.

    Raises:
        UsageError: `recorder` is not a `Recorder`.
    """

    def __init__(self, recorder: Recorder, name: str | None) -> None:
        from bloompy.testing.histories.recorder import Recorder  # Imported late, because most clients record nothing.

        if not isinstance(recorder, Recorder):
            raise UsageError(f"recorder={short_repr(recorder, 80)} is not a Recorder", hint="give bloompy.testing.histories.Recorder()")
        self._recorder = recorder
        self._name = f"client{next(_CLIENT_NUMBERS.setdefault(recorder, count(1)))}" if name is None else name
        self._busy_names: set[str] = set()

    @contextmanager
    def request(self, kind: str, command: Any) -> Iterator[Recording]:
        """Record the request that a `with` block makes. The block calls `ok(result)`, or raises the error of the request."""
        # In a history, each name has one operation at a time. So concurrent requests get further names.
        names = chain([self._name], (f"{self._name}-{number}" for number in count(2)))
        name = next(name for name in names if name not in self._busy_names)
        self._busy_names.add(name)
        try:
            with self._recorder.operation(name, *_function_and_argument(kind, command)) as operation:
                try:
                    yield operation
                except CommandNotSendable as error:
                    operation.fail(error.message)
                    raise
                except RequestRefused as error:
                    end = operation.info if error.reason in _UNCERTAIN_REASONS else operation.fail
                    end(error.reason)
                    raise
        finally:
            self._busy_names.remove(name)


def _function_and_argument(kind: str, command: Any) -> tuple[str, Any]:
    """Return how the history shows a request."""
    match command:
        case [str(function)]:
            return function, None
        case [str(function), argument]:
            return function, argument
        case [str(function), *arguments]:
            return function, tuple(arguments)
    return "read" if kind == "stale" else kind, command
