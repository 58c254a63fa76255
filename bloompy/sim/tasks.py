"""Futures and coroutines in virtual time, for the clients of a simulation.

`Answer` is a future that a test can read without an event loop, and that a coroutine can await in any loop of the simulation.
`Task` runs a coroutine in such a loop (see `coroutines/asyncio_loop.py`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator
from types import CoroutineType
from typing import Any, NoReturn, cast

from bloompy.base.exception_groups import sole_error
from bloompy.base.failed_checks import is_failure
from bloompy.base.interrupts import uninterrupted
from bloompy.errors import SimulationError, UsageError
from bloompy.runtime.recording.trace_events import shown
from bloompy.sim.coroutines.asyncio_loop import SimulatedLoop
from bloompy.sim.vacuity.unreached_code import CodeProgress


class Answer:
    """A future: a result that comes later. A client that runs with `Simulation.spawn` can await it. A test reads it with `.result()`."""

    def __init__(self) -> None:
        self._done = False
        self._value: Any = None
        self._error: BaseException | None = None
        self._callbacks: list[Callable[[], None]] = []

    def done(self) -> bool:
        """Return whether there is a result or an error."""
        return self._done

    def result(self) -> Any:
        """Return the result, or raise the error. Raise UsageError if there is neither yet."""
        if not self._done:
            raise UsageError("there is no answer yet", hint="run the simulation further, or await the answer in a coroutine")
        if self._error is not None:
            raise self._error
        return self._value

    def set_result(self, value: Any) -> None:
        """Set the result. Only the first result or error counts."""
        self._settle(value, None)

    def set_exception(self, error: BaseException) -> None:
        """Set the error that `result` raises. Only the first result or error counts."""
        self._settle(None, error)

    def settle_as(self, other: Answer) -> None:
        """Take the result or the error of another answer, which is done."""
        self._settle(other._value, other._error)

    def then(self, callback: Callable[[], None]) -> None:
        """Call a function as soon as there is a result or an error. If there is one already, call the function now."""
        if self._done:
            callback()
        else:
            self._callbacks.append(callback)

    def _settle(self, value: Any, error: BaseException | None) -> None:
        """Store the outcome and run the waiting callbacks, unless there is an outcome already."""
        if self._done:
            return
        self._done = True
        self._value = value
        self._error = error
        waiting, self._callbacks = self._callbacks, []
        for callback in waiting:
            callback()

    @property
    def text(self) -> str:
        """A short text for the trace: the result, the class of the error, or "…" if there is neither yet."""
        if not self._done:
            return "…"
        return type(self._error).__name__ if self._error is not None else shown(self._value)

    def __await__(self) -> Generator[Any, None, Any]:
        if self._done:
            return self.result()
        loop = asyncio._get_running_loop()
        if not isinstance(loop, SimulatedLoop):
            try:
                yield self  # The caller runs the coroutine by hand.
            except RuntimeError as error:
                if "bad yield" not in str(error):  # That is how a task of a real event loop rejects what we have yielded.
                    raise
                hint = "write node.call_sync(…); or start the coroutine with task = sim.spawn(…), and write sim.run_until(task.done)"
                raise UsageError("a real event loop cannot await the answer of a simulation", hint=hint) from None
            return self.result()
        future = asyncio.Future[None](loop=loop)
        wake = _Waker(future)
        self.then(wake)
        try:
            yield from future
        finally:
            # After a timeout, nobody awaits this answer any more.
            if wake in self._callbacks:
                self._callbacks.remove(wake)
        return self.result()

    def __repr__(self) -> str:
        if not self._done:
            return "<Answer to come>"
        return f"<Answer {self._error!r}>" if self._error is not None else f"<Answer {self._value!r}>"


class _Waker:
    """Lets a coroutine that awaits an `Answer` continue."""

    def __init__(self, future: asyncio.Future[None]) -> None:
        self._future = future

    def __call__(self) -> None:
        if not self._future.done():
            self._future.set_result(None)

    @property
    def has_given_up(self) -> bool:
        """Whether the coroutine will never see the answer, because it was cancelled or its node went down."""
        return self._future.done() or self._future.get_loop().is_closed()


type Work = Coroutine[Any, Any, Any]


class Task(Answer):
    """A running client, which `Simulation.spawn` returns, or the `main` of a node. Its result is the return value of its coroutine.

    Args:
        work: the coroutine.
        soon: the loop in which it runs. Or a function that schedules a callback for now; the coroutine then has no timers.
        failed: a callback that gets the error of the coroutine, if nobody awaits this task.

    Attributes:
        progress: how far the coroutine has run. The simulation uses it to report code that never ran.
        address: the node without which the coroutine cannot go on, such as that of a `main`. Otherwise "".
    """

    def __init__(
        self, work: Work, soon: SimulatedLoop | Callable[[Callable[[], None]], object], failed: Callable[[BaseException], None]
    ) -> None:
        super().__init__()
        self._coroutine = cast("CoroutineType[Any, Any, Any]", work)
        self._failed = failed
        self._loop = soon if isinstance(soon, SimulatedLoop) else SimulatedLoop(_ClockWithoutTime(soon), failed)
        self.progress = CodeProgress(self._coroutine.cr_code)
        self.address = ""
        self._task = self._loop.start(_SteppedCoroutine(self._coroutine, self._step), self._coroutine.__name__)

    @property
    def is_alive(self) -> bool:
        """Whether the coroutine has neither ended nor crashed with its node."""
        return not self.done() and not self._loop.is_closed()

    def _step(self, resume: Callable[[], Any]) -> Any:
        """Run the coroutine until its next `await`, and return what it awaits. Raise StopIteration when it has ended.

        The result is set here, in the coroutine's last event. A done-callback of asyncio would set it one event later.
        That would change the order of events, and with it the runs of saved replay tokens.
        """
        if not self.done():  # It is done if `cancel` has closed the coroutine.
            try:
                awaited = resume()
            except StopIteration as stop:
                self.set_result(stop.value)
            except BaseException as error:
                self._end_with(error)
            else:
                frame = self._coroutine.cr_frame
                self.progress.line = frame.f_lineno if frame is not None else None
                return awaited
        self._loop.forget(self._task)
        raise StopIteration

    def _end_with(self, error: BaseException) -> None:
        """Pass the coroutine's error to those who await this task. If nobody does, fail the run."""
        # A task group wraps even a single error. Reports and `except` are about the error itself.
        error = sole_error(error)
        if isinstance(error, asyncio.CancelledError):
            hint = "catch asyncio.CancelledError where it awaits a task that it has cancelled"
            cancellation = error
            error = SimulationError(f"{self._coroutine.__name__} was ended by a cancellation", hint=hint)
            error.__cause__ = cancellation
        if isinstance(error, KeyboardInterrupt):
            self._loop.raise_from_event(error)
            hint = "look for an endless loop without an `await`; then start it again, or create a new Simulation"
            error = SimulationError(f"an interrupt has ended {self._coroutine.__name__} in the middle of its work", hint=hint)
            if self.progress.role:  # It belongs to a node, which goes down with it. The next run reports that.
                self.set_exception(error)
                return
        if not isinstance(error, Exception):
            self._loop.raise_from_event(error)
            return
        # Read `_callbacks` first, because `set_exception` clears the list.
        is_awaited = any(not (isinstance(callback, _Waker) and callback.has_given_up) for callback in self._callbacks)
        self.set_exception(error)
        if not is_awaited:
            self._failed(error)

    def _settle(self, value: Any, error: BaseException | None) -> None:
        self.progress.end()
        try:
            super()._settle(value, error)
        except BaseException as raised:  # A callback of `then` has raised it. asyncio would keep it in a task that nobody looks at.
            if not is_failure(raised):
                raise
            self._failed(raised)

    @uninterrupted
    def cancel(self) -> None:
        """Stop the coroutine at its current `await`. Its `finally` blocks run at once, and cannot wait. The result is then None."""
        if not self.done():
            self._loop.close_coroutine(self._task)
            self.set_result(None)
            self._task.cancel()


class _SteppedCoroutine(Coroutine[Any, Any, Any]):
    """Stands for a coroutine in an asyncio task, and lets a function run each of its steps."""

    def __init__(self, coroutine: Work, step: Callable[[Callable[[], Any]], Any]) -> None:
        self._coroutine = coroutine
        self._step = step

    def send(self, value: Any, /) -> Any:
        return self._step(lambda: self._coroutine.send(value))

    def throw(self, *error: Any) -> Any:
        return self._step(lambda: self._coroutine.throw(*error))

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, Any]:
        return self._coroutine.__await__()

    def __getattr__(self, name: str) -> Any:
        """Give asyncio and anyio the attributes of the coroutine, such as `cr_frame`."""
        return getattr(self._coroutine, name)


class _ClockWithoutTime:
    """The clock of a `Task` that was given only a function that schedules callbacks."""

    def __init__(self, soon: Callable[[Callable[[], None]], object]) -> None:
        self._soon = soon

    def now(self) -> float:
        return 0.0

    def call_soon(self, callback: Callable[[], None]) -> object:
        return self._soon(callback)

    def call_at(self, when: float, callback: Callable[[], None]) -> NoReturn:
        raise UsageError("this task has no clock", hint="start it with sim.spawn(…)")
