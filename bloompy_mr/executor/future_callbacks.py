"""The futures of an executor, and the thread that runs their callbacks and keeps the program alive while calls are pending."""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import Any

from bloompy.base.failed_checks import noting_callback_error
from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors import ClientClosed

_log = traceback_logger("bloompy.client")

type Callback = Callable[[Future[Any]], object]


class FutureCallbackRunner:
    """Runs callbacks one at a time, as a `ProcessPoolExecutor` does. This class is thread-safe.

    Its thread exists only while a future or a callback is pending. That thread is not a daemon, so Python waits for it before it exits.
    """

    def __init__(self) -> None:
        # This condition guards the other attributes.
        self._condition = threading.Condition()
        self._pending_futures = 0
        self._callbacks = deque[tuple[Callback, Future[Any]]]()
        self._thread: threading.Thread | None = None

    def expect_future(self) -> None:
        """Count one more future as pending, until `release_future` is called for it."""
        with self._condition:
            if self._thread is None:
                thread = threading.Thread(target=self._run, name="executor's callbacks", daemon=False)
                thread.start()
                self._thread = thread
            self._pending_futures += 1

    def release_future(self) -> None:
        """Note that a future is done, and has queued all its callbacks."""
        with self._condition:
            self._pending_futures -= 1
            if not self._pending_futures:
                self._condition.notify_all()

    def queue(self, callback: Callback, future: Future[Any]) -> None:
        """Queue a callback of a future that has not been released yet."""
        with self._condition:
            self._callbacks.append((callback, future))
            self._condition.notify_all()

    def wait(self) -> None:
        """Wait until no future and no callback is pending. In a callback, return at once, because it cannot wait for itself."""
        with self._condition:
            self._condition.wait_for(lambda: self._thread in (None, threading.current_thread()))

    def _run(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        """Wait for a callback, and run it. Return False if no more callbacks can come, in which case the thread must end."""
        with self._condition:
            self._condition.wait_for(lambda: self._callbacks or not self._pending_futures)
            if not self._callbacks:
                self._thread = None
                self._condition.notify_all()
                return False
            callback, future = self._callbacks.popleft()
        try:
            with noting_callback_error():
                callback(future)
        except BaseException:  # Even after `sys.exit`, the other callbacks must run.
            _log.exception("a callback of %r raised an error", future)
        return True


class CallFuture(Future[Any]):
    """A future whose result arrives in a thread of the executor, and whose callbacks then run in a `FutureCallbackRunner`.

    So a slow callback delays neither the workers nor the results of other calls.
    As with any future, a callback runs in the caller's thread if the caller cancels the future, or if the future is already done.

    Args:
        runner: runs the callbacks. It counts this future as pending from now on.
        on_done: the executor's own callback. It runs first, in the thread that completes or cancels the future.
    """

    def __init__(self, runner: FutureCallbackRunner, on_done: Callable[[], object]) -> None:
        super().__init__()
        self._runner = runner
        self._on_done = on_done
        self._process = os.getpid()
        self._completing_thread: int | None = None
        # A bound method would form a reference cycle, which would keep a large result in memory until the next garbage collection.
        super().add_done_callback(CallFuture._report_done)  # type: ignore[arg-type]  # The argument is always this future.
        runner.expect_future()

    def result(self, timeout: float | None = None) -> Any:
        """Wait for the call, and return its result or raise its exception."""
        self._check_process()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the call, and return its exception, or None."""
        self._check_process()
        return super().exception(timeout)

    def _check_process(self) -> None:
        """Raise ClientClosed in a forked child process, unless the future is done. Only the parent would get the outcome."""
        if os.getpid() != self._process and not self.done():
            raise ClientClosed("this future belongs to the parent process", hint="wait for it before the fork, or in the parent")

    def add_done_callback(self, fn: Callback) -> None:
        """Call `fn` with this future when it is done."""
        super().add_done_callback(partial(CallFuture._run_or_queue, callback=fn))

    def set_result(self, result: Any) -> None:
        """Set the result, and queue the callbacks."""
        with self._completing():
            super().set_result(result)

    def set_exception(self, exception: BaseException | None) -> None:
        """Set the exception, and queue the callbacks."""
        with self._completing():
            super().set_exception(exception)

    @contextmanager
    def _completing(self) -> Iterator[None]:
        """Queue the callbacks that the `with` block triggers, and release the future afterwards."""
        self._completing_thread = threading.get_ident()
        try:
            yield
        finally:
            self._completing_thread = None
        self._runner.release_future()

    def _report_done(self) -> None:
        self._on_done()
        if self.cancelled():
            self._runner.release_future()

    def _run_or_queue(self, callback: Callback) -> None:
        if self._completing_thread == threading.get_ident():
            self._runner.queue(callback, self)
        else:
            with noting_callback_error():
                callback(self)
