"""The state of a call, from `submit` until its future is done. Several attempts may run the call, and the first outcome wins."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

from bloompy_mr.executor.serialization import PickledCall, unpacked


class CallState:
    """The state of a call. This class is thread-safe.

    Attributes:
        number: identifies the call within its executor.
        future: the future that `submit` has returned.
        over: whether the call was cancelled, or its outcome is decided.
        answered: whether a worker has sent an outcome.
        connections: how many connections are waiting for an outcome.
    """

    def __init__(self, number: int, packed: PickledCall, future: Future[Any]) -> None:
        self.number = number
        self.future = future
        self.over = False
        self.answered = False
        self.connections = 0
        self._packed = packed
        self._begun = False
        self._lock = threading.Lock()

    def begin(self) -> bytes:
        """Return the pickled call for an attempt, or b"" if the call is over.

        Once this method has run, the future can no longer be cancelled.
        """
        with self._lock:
            return self._packed.data if self._needs_outcome() else b""

    @contextmanager
    def awaited(self) -> Iterator[None]:
        """Count one more connection as waiting for the outcome, for the duration of a `with` block."""
        with self._lock:
            self.connections += 1
        try:
            yield
        finally:
            with self._lock:
                self.connections -= 1

    def claim(self) -> bool:
        """Mark the call as over. Return True if it was not over before, in which case the caller must set the future."""
        with self._lock:
            wanted = self._needs_outcome()
            self.over = True
            return wanted

    def finish(self, outcome: bytes) -> None:
        """Set the future from a pickled outcome, unless the call is over. The outcome must already be authenticated."""
        self.answered = True
        if self.claim():
            try:
                result, error = unpacked(outcome, self._packed.classes)
            except BaseException as failure:  # We have claimed the call, so nobody else would set its future.
                self.future.set_exception(failure)
                return
            if error is None:
                self.future.set_result(result)
            else:
                self.future.set_exception(error)

    def fail(self, error: BaseException) -> None:
        """Set the future to an error, unless the call is over."""
        if self.claim():
            self.future.set_exception(error)

    def _needs_outcome(self) -> bool:
        """Return whether the call still needs an outcome. The caller must hold the lock."""
        # `set_running_or_notify_cancel` may be called only once for each future. It returns False if the future was cancelled.
        if not self._begun:
            self.over = not self.future.set_running_or_notify_cancel()
            self._begun = True
        return not self.over
