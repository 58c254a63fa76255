"""Defines `Recorder`, which records a history while clients work."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from bloompy.errors import HistoryError
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Event, Kind, Process

if TYPE_CHECKING:
    from typing import Self


class _Invocation(NamedTuple):
    """An operation in progress, with the event loop and the task that began it, if there were any."""

    function: str
    loop: asyncio.AbstractEventLoop | None
    task: asyncio.Task[Any] | None

    def why_abandoned(self) -> str:
        """Return why the client will not end this operation in time for its next one, or "" if it still works on it."""
        if self.loop is not None and self.loop.is_closed():  # A simulated crash closes the loop, and runs no `__exit__`.
            return "the client crashed"
        if self.task is not None and self.task is not _current_task() and (self.task.cancelling() or self.task.cancelled()):
            return "the client was cancelled"
        return ""


def _is_crashed() -> bool:
    """Return whether the caller belongs to a node that has crashed. A simulation runs its `finally` blocks when the test is over."""
    loop = asyncio._get_running_loop()
    return loop is not None and loop.is_closed()


def _current_task() -> asyncio.Task[Any] | None:
    loop = asyncio._get_running_loop()
    return None if loop is None else asyncio.current_task(loop)


class Recorder:
    """Records the operations that clients perform, along with their results, so that you can check the history afterwards.

        recorder = Recorder(lambda: sim.now)
        with recorder.operation("c1", "put", ("x", 1)) as operation:
            reply = await client.call("put", ("x", 1), reply="stored", timeout_s=1)
            operation.ok()
        with recorder.operation("c1", "get", "x") as operation:
            reply = await client.call("get", ("x",), reply="found", timeout_s=1)
            operation.ok(reply.value)
        assert linearizable(recorder.history(), models.key_value())

    A recorder is thread-safe. If a client's node crashes or its task is cancelled, the operation in progress gets the status `info`, which
    means that its outcome is unknown. The client can then continue under the same name.

    Args:
        now: a function that returns the current time in seconds. It is only used for timestamps, since events are ordered by when you call
            the recorder.
    """

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._lock = threading.Lock()
        self._events: list[Event] = []
        self._in_flight: dict[Process, _Invocation] = {}
        # The clients and tasks whose operations we have ended as `info`. Their own end may still come, and must not hit a later operation.
        self._abandoned: set[tuple[Process, asyncio.Task[Any] | None]] = set()

    def operation(self, process: Process, function: str, argument: Any = None) -> Recording:
        """Record one operation in a `with` block. The operation begins when the block does.

        In the block, call `ok(result)`, `fail(why)` or `info(why)`. If you call none of them, the operation is recorded as `info`.
        The same holds if an exception ends the block before you call one.
        """
        return Recording(self, process, function, argument)

    def invoke(self, process: Process, function: str, argument: Any = None) -> None:
        """Record that a client begins an operation.

        Raises:
            HistoryError: if the client's previous operation has not ended.
        """
        if _is_crashed():
            return
        with self._lock:
            if (previous := self._in_flight.get(process)) is not None:
                if not (why := previous.why_abandoned()):
                    message = f"{process!r} began {function!r} before its {previous.function!r} ended"
                    raise HistoryError(message, hint="give each client a name of its own")
                self._append("info", process, previous.function, None, why)
                if previous.task is not None:
                    self._abandoned.add((process, previous.task))
            task = _current_task()
            self._abandoned.discard((process, task))
            self._in_flight[process] = _Invocation(function, asyncio._get_running_loop(), task)
            self._append("invoke", process, function, argument)

    def end(self, process: Process, kind: Literal["ok", "fail", "info"], result: Any = None, error: str = "") -> None:
        """Record that the operation of a client ends.

        Raises:
            HistoryError: if the client has no operation in progress.
        """
        with self._lock:
            if _is_crashed() or (process, _current_task()) in self._abandoned:
                return
            invocation = self._in_flight.pop(process, None)
            if invocation is None:
                raise HistoryError(f"{process!r} has no operation that could end", hint="call `invoke` first")
            self._append(kind, process, invocation.function, result, error)

    def _append(self, kind: Kind, process: Process, function: str, value: Any, error: str = "") -> None:
        """Append an event with the current time. The caller must hold the lock."""
        self._events.append(Event(kind, process, function, value, self._now(), error))

    @property
    def event_count(self) -> int:
        """The number of events so far, which is also the position of the next one."""
        return len(self._events)

    def last_invocation(self, process: Process) -> int:
        """Return the position at which the latest operation of a client began, or -1 if it has had none."""
        with self._lock:
            positions = reversed(range(len(self._events)))
            return next((at for at in positions if (self._events[at].kind, self._events[at].process) == ("invoke", process)), -1)

    def history(self) -> History:
        """Return the history so far. Operations that are still running get the status `info` (outcome unknown)."""
        with self._lock:
            return History.of_events(self._events)


class Recording:
    """One operation that is being recorded. Use it in a `with` block, and call at most one of `ok`, `fail` and `info`."""

    def __init__(self, recorder: Recorder, process: Process, function: str, argument: Any) -> None:
        self._recorder = recorder
        self._process = process
        self._function = function
        self._argument = argument
        self._ended = False

    def __enter__(self) -> Self:
        """Record that the operation begins."""
        self._recorder.invoke(self._process, self._function, self._argument)
        return self

    def ok(self, result: Any = None) -> None:
        """Record that the operation happened, with this result."""
        self._end("ok", result)

    def fail(self, why: object = "") -> None:
        """Record that the operation did not happen, and never will."""
        self._end("fail", None, str(why))

    def info(self, why: object = "") -> None:
        """Record that the outcome is unknown: the operation may have happened, or may still happen."""
        self._end("info", None, str(why))

    def _end(self, kind: Literal["ok", "fail", "info"], result: Any, why: str = "") -> None:
        if self._ended:
            raise HistoryError(f"{self._function!r} of {self._process!r} has already ended")
        self._recorder.end(self._process, kind, result, why)
        self._ended = True

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        """End the operation as `info`, unless it has already ended."""
        if not self._ended:
            self.info("" if error is None else f"{type(error).__name__}: {error}")
