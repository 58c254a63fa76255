"""Tells the signals of a test runner from the failures of a test.

pytest ends a test by raising an exception inside it, for a *skip* as well as for a *timeout* of the plugin pytest-timeout. Neither says
anything about the protocol under test, so a search must not shrink, save or explain it, and must not lose a real failure to it.
A `DoubtfulTest` says nothing about the protocol either, so a search treats it like a skip. It reaches the runner, where it fails the test.

This module imports none of these exceptions. Whoever raises one has already imported it.
"""

from __future__ import annotations

import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType
from typing import Any, Self

from bloompy.base.failed_checks import is_failure

_TIMEOUT_PLUGIN = "pytest_timeout"

_ALARM: Any = getattr(signal, "SIGALRM", None)
"""The signal of pytest-timeout. Windows has none, so there the plugin ends the whole process instead of raising an exception."""

_HAS_FAILURE: ContextVar[bool] = ContextVar("bloompy has found a failure", default=False)


class RelayedTimeout(BaseException):
    """Ends the run of a worker process, because pytest-timeout has fired in its parent."""


def is_timeout(error: BaseException | None) -> bool:
    """Return whether pytest-timeout has raised an exception. It does so only once for each test, so no further run may begin."""
    if isinstance(error, BaseExceptionGroup):
        return any(map(is_timeout, error.exceptions))
    outcomes = sys.modules.get("_pytest.outcomes")
    if outcomes is None or not isinstance(error, outcomes.Failed):
        return isinstance(error, RelayedTimeout)
    # The plugin's signal handler calls `pytest.fail`, as a test may. Only the innermost frames tell the two apart.
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return any(frame.f_globals.get("__name__") == _TIMEOUT_PLUGIN for frame in frames[-3:])


def _skip_classes() -> tuple[type[BaseException], ...]:
    """Return the exceptions that end a test without a verdict: those of `pytest.skip`, `xfail` and `exit`, SkipTest and DoubtfulTest."""
    classes: list[type[BaseException]] = []
    if (errors := sys.modules.get("bloompy.errors.testing")) is not None:
        classes.append(errors.DoubtfulTest)
    if (outcomes := sys.modules.get("_pytest.outcomes")) is not None:
        classes += [outcomes.Skipped, outcomes.XFailed, outcomes.Exit]
    if (cases := sys.modules.get("unittest.case")) is not None:
        classes.append(cases.SkipTest)
    return tuple(classes)


def errors_and_skips() -> tuple[type[BaseException], ...]:
    """Return what a report must catch if it calls the user's code again. None of that may replace the failure."""
    return Exception, *_skip_classes()


def is_skip(error: BaseException | None) -> bool:
    """Return whether an exception is a skip, an xfail or the like, or a group of nothing else."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_skip, error.exceptions))
    return isinstance(error, _skip_classes())


def is_verdict(error: BaseException) -> bool:
    """Return whether an exception means that a run of a test has failed, as opposed to a skip, a timeout or Ctrl-C."""
    if is_timeout(error) or is_skip(error):
        return False
    if isinstance(error, BaseExceptionGroup) and any(map(is_skip, error.exceptions)):
        return any(map(is_verdict, error.exceptions))
    return is_failure(error)


def ends_only_the_run(error: BaseException) -> bool:
    """Return whether a search should keep an exception as the error of a run. Otherwise the exception ends the whole search."""
    return is_verdict(error) or (_HAS_FAILURE.get() and is_skip(error))


@contextmanager
def keeping_failure() -> Iterator[None]:
    """Enclose the runs that repeat or vary a failing run. A skip then ends only its own run, like any error that is not the failure."""
    token = _HAS_FAILURE.set(True)
    try:
        yield
    finally:
        _HAS_FAILURE.reset(token)


class TimeoutWatch:
    """A `with` block that ends with the exception of pytest-timeout, even if the code inside has swallowed or replaced it.

    A subtest swallows it, and so do an asyncio task and a bare `except`. The search would then go on without any time limit, or report
    the wreck of an interrupted run as a bug. The block does nothing unless the plugin has set an alarm.
    """

    _original: Callable[[int, FrameType | None], object] | None = None
    _timeout: BaseException | None = None

    def __enter__(self) -> Self:
        if _TIMEOUT_PLUGIN in sys.modules and _ALARM is not None and threading.current_thread() is threading.main_thread():
            handler = signal.getsignal(_ALARM)
            if callable(handler) and getattr(handler, "__module__", None) in (_TIMEOUT_PLUGIN, __name__):
                self._original = handler
                signal.signal(_ALARM, self._on_alarm)
        return self

    def _on_alarm(self, number: int, frame: FrameType | None) -> None:
        __tracebackhide__ = True
        assert self._original is not None
        try:
            self._original(number, frame)
        except BaseException as timeout:
            self._timeout = timeout
            raise

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        __tracebackhide__ = True
        if self._original is not None and signal.getsignal(_ALARM) == self._on_alarm:
            signal.signal(_ALARM, self._original)
        if self._timeout is not None and error is not self._timeout and not isinstance(error, KeyboardInterrupt):
            raise self._timeout from None
