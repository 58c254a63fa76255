"""Makes Ctrl-C, and the stop button of a notebook, wait for a moment at which the work can stop and later go on.

Python can raise KeyboardInterrupt in almost any line of the main thread. Inside an `InterruptHold`, a handler only notes the *press*.
The handler that was there before gets it at a *stopping point*, such as between two events of a simulation, or when the hold ends.

The user's code may loop for ever. So a second press *forces* the interrupt at once, and so does the end of `PATIENCE_S`.

No handler stays installed between two calls: Jupyter installs its own for each cell, and `asyncio.run` looks for Python's default.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # `signal` looks up each handler in an enum, which takes ten times as long.
import _thread
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from types import FrameType
from typing import Any, Self, cast

PATIENCE_S = 5.0
"""A single press waits at most this long for a stopping point."""


class _Current:
    """Has the handler of the holds that the main thread is in, or None."""

    handler: _PressHandler | None = None


_CURRENT = _Current()


class InterruptHold:
    """A `with` block in which Ctrl-C waits for a stopping point, or for the end of the outermost hold.

    A hold has no effect outside the main thread, or if SIGINT has no handler in Python.

    Args:
        is_atomic: whether the holds inside this one have no stopping points. An event must end, even if it runs a simulation itself.

    Attributes:
        presses: is not empty while an interrupt waits. A hot loop tests this list before it calls `stop_if_pressed`.
    """

    __slots__ = ("_handler", "_is_atomic", "_is_outermost", "presses")

    def __init__(self, *, is_atomic: bool = True) -> None:
        self._is_atomic = is_atomic
        self._handler: _PressHandler | None = None
        self._is_outermost = False
        self.presses: list[Callable[[], object]] = []

    def __enter__(self) -> Self:
        handler = _CURRENT.handler
        # A hold inside an atomic one changes no state. So a simulated thread may pause or die in it.
        if (handler is not None and handler.is_atomic) or _thread.get_ident() != threading.main_thread().ident:
            return self
        if handler is None:
            if (handler := _PressHandler.install()) is None:
                return self
            self._is_outermost = True
        handler.is_atomic = self._is_atomic
        self._handler = handler
        self.presses = handler.presses
        return self

    def stop_if_pressed(self) -> None:
        """Mark a stopping point. If an interrupt waits, give it to the original handler, which usually raises KeyboardInterrupt."""
        if self.presses and self._handler is not None:
            self._handler.pass_on()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if (handler := self._handler) is None:
            return
        handler.is_atomic = False
        if isinstance(error, KeyboardInterrupt):
            handler.take_presses()  # The work is stopping already.
        if self._is_outermost:
            handler.uninstall()


def uninterrupted[Function: Callable[..., Any]](function: Function) -> Function:
    """Decorate a function that must not stop halfway. Ctrl-C takes effect when it has returned."""

    @wraps(function)
    def held(*arguments: Any, **options: Any) -> Any:
        handler = _CURRENT.handler
        if handler is not None and handler.is_atomic:  # This shortcut serves all calls inside events.
            return function(*arguments, **options)
        with InterruptHold():
            return function(*arguments, **options)

    return cast(Function, held)


def stopping_point() -> None:
    """Mark a stopping point of the holds around the caller. Inside an atomic hold, or without any, do nothing."""
    if (handler := _CURRENT.handler) is not None and handler.presses:
        with InterruptHold() as hold:
            hold.stop_if_pressed()


def latest_interrupt() -> KeyboardInterrupt | None:
    """Return the last interrupt that the holds around the caller have raised, or None. The user's code may have swallowed it."""
    handler = _CURRENT.handler
    if handler is None or handler.raised is None or threading.current_thread() is not threading.main_thread():
        return None
    return handler.raised


class _PressHandler:
    """The handler of SIGINT from the beginning of the outermost hold to its end.

    Attributes:
        presses: for each waiting press, a function that lets it take effect.
        is_atomic: whether the main thread is inside an atomic hold.
        raised: the exception of the last press that has taken effect, or None.
    """

    is_atomic = False
    raised: KeyboardInterrupt | None = None
    _has_ended = False
    _countdown: _Countdown | None = None

    def __init__(self, original: Callable[[int, FrameType | None], object]) -> None:
        self._original = original
        self.presses: list[Callable[[], object]] = []

    @classmethod
    def install(cls) -> _PressHandler | None:
        """Put a new handler in the place of the present one, and return it. Return None if Python does not handle SIGINT."""
        original = _signal.getsignal(_signal.SIGINT)
        if not callable(original):
            return None
        handler = cls(original)
        try:
            _signal.signal(_signal.SIGINT, handler)
        except ValueError:  # A subinterpreter gets no signals.
            return None
        _CURRENT.handler = handler
        return handler

    def uninstall(self) -> None:
        """Restore the original handler, unless the user's code has installed another. Then pass on the waiting presses."""
        _CURRENT.handler = None
        try:
            if _signal.getsignal(_signal.SIGINT) is self:
                _signal.signal(_signal.SIGINT, self._original)
        finally:
            self._has_ended = True
            if self.presses:
                self.pass_on()

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if self._has_ended:  # Somebody has saved this handler during the hold, as a debugger does, and has restored it later.
            self._original(number, frame)
            return
        is_first = not self.presses
        if self._countdown is None or not self._countdown.has_fired:
            self.presses.append(lambda: self._original(number, frame))
        # An exception in this module could leave the handler installed for ever.
        if is_first or (frame is not None and frame.f_globals is globals()):
            self._restart_countdown()
            return
        try:
            self.pass_on()
        except KeyboardInterrupt:
            # The interrupted code may swallow the exception, as a simulated worker does. The work must stop all the same.
            self.presses.append(lambda: _signal.default_int_handler(number, frame))
            self._restart_countdown()
            raise

    def _restart_countdown(self) -> None:
        if self._countdown is not None:
            self._countdown.cancel()
        self._countdown = _Countdown(lambda: bool(self.presses) and not self._has_ended)

    def take_presses(self) -> list[Callable[[], object]]:
        """Remove and return the waiting presses."""
        if self._countdown is not None:
            self._countdown.cancel()
            self._countdown = None
        presses = self.presses.copy()
        self.presses.clear()
        return presses

    def pass_on(self) -> None:
        """Call the original handler once for each press, until it raises. That of `asyncio.run` raises only at its second call."""
        try:
            for press in self.take_presses():
                press()
        except KeyboardInterrupt as interrupt:
            self.raised = interrupt
            raise


class _Countdown:
    """Sends SIGINT to the main thread after `PATIENCE_S`, if `is_needed()` is then true.

    It does not use `threading.Timer`, because a signal handler must not take the locks of that module.
    """

    def __init__(self, is_needed: Callable[[], bool]) -> None:
        self.has_fired = False
        self._is_needed = is_needed
        self._main_thread = _thread.get_ident()
        self._until_cancelled = _thread.allocate_lock()
        self._until_cancelled.acquire()
        with suppress(RuntimeError):  # Pyodide has no threads. There, only a second press forces the interrupt.
            _thread.start_new_thread(self._wait, ())

    def cancel(self) -> None:
        """End the thread without a signal."""
        with suppress(RuntimeError):  # A further press has cancelled it already.
            self._until_cancelled.release()

    def _wait(self) -> None:
        if self._until_cancelled.acquire(timeout=PATIENCE_S) or not self._is_needed():
            return
        self.has_fired = True
        # A real signal also ends a blocking call, such as `time.sleep`.
        if hasattr(_signal, "pthread_kill"):
            _signal.pthread_kill(self._main_thread, _signal.SIGINT)
        else:
            _signal.raise_signal(_signal.SIGINT)
