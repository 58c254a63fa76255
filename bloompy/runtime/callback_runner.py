"""`CallbackRunner`: calls the `on_insert` callbacks of a real node, and keeps the tasks of those that are coroutines."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from types import CoroutineType
from typing import Any

from bloompy.base.failed_checks import is_failure, note_callback_error
from bloompy.base.human_readable_text import counted
from bloompy.base.traceback_logger import traceback_logger
from bloompy.runtime.counters import Counters

_LOG = traceback_logger("bloompy.node")
_GRACE_S = 1.0
"""How long a node that stops waits for the tasks of its callbacks."""


class CallbackRunner:
    """Runs callbacks. An error in one of them is logged and counted, and does not stop the node."""

    def __init__(self, counters: Counters) -> None:
        self._counters = counters
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop: asyncio.AbstractEventLoop | None = None  # the event loop in which callbacks run, if it is not the node's own
        self._held: list[tuple[Callable[[Any], object], Any]] | None = None  # after `hold`, each callback that waits, with its row
        self._lock = threading.Lock()  # guards `_held`

    @property
    def is_holding(self) -> bool:
        """Whether callbacks wait for `release` or `move_to`."""
        return self._held is not None

    def hold(self) -> None:
        """Keep all callbacks waiting until `release` or `move_to` says where they run."""
        self._held = []

    def release(self) -> None:
        """Run the callbacks that wait, and hold no more. Call this in the node's event loop."""
        with self._lock:
            held, self._held = self._held, None
        for callback, row in held or ():
            self._call(callback, row)

    def move_to(self, loop: asyncio.AbstractEventLoop | None) -> None:
        """Run callbacks in the caller's event loop from now on, beginning with those that wait. None means the node's own loop."""
        with self._lock:
            self._loop = loop
            if loop is not None:
                for callback, row in self._held or ():
                    loop.call_soon(self._call, callback, row)
            self._held = None

    def run(self, callback: Callable[[Any], object], row: Any) -> None:
        """Call a callback with a new row. The node's thread calls this."""
        if self._held is not None:
            with self._lock:
                if self._held is not None:
                    self._held.append((callback, row))
                    return
        if (loop := self._loop) is not None:
            with suppress(RuntimeError):  # That loop has been closed, so the node's own loop takes over.
                loop.call_soon_threadsafe(self._call, callback, row)
                return
        self._call(callback, row)

    def run_batch(self, callbacks: list[Callable[[Any], object]], rows: Iterable[Any]) -> None:
        """Do what `run` does for each row and each callback. In the node's own loop, this saves two calls for each."""
        runs_here = self._held is None and self._loop is None
        for row in rows:
            for callback in (*callbacks,):  # A callback may add another, which gets only the later rows.
                try:
                    # `run` itself starts the task of an asynchronous callback, so its None leaves nothing to do below.
                    result = callback(row) if runs_here else self.run(callback, row)  # type: ignore[func-returns-value]
                except BaseException as error:  # as in `_call`
                    self._report(error)
                else:
                    if result is not None and isinstance(result, CoroutineType):
                        self._start_task(result)

    def _call(self, callback: Callable[[Any], object], row: Any) -> None:
        try:
            result = callback(row)
        except BaseException as error:  # The tick is committed already, so no error in the user's code may stop the node.
            self._report(error)
            return
        if isinstance(result, CoroutineType):
            self._start_task(result)

    def _start_task(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        task = asyncio.get_running_loop().create_task(self._await(coroutine))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _await(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        try:
            await coroutine
        except BaseException as error:  # Nobody awaits this task, so its error would otherwise go unnoticed.
            self._report(error)

    def _report(self, error: BaseException) -> None:
        """Log and count the error of a callback. Raise it again if it is Ctrl-C, a cancellation or the like."""
        if not is_failure(error):
            raise error
        note_callback_error(error)
        self._counters.note_callback_error(error)

    async def finish(self) -> None:
        """Wait briefly for the tasks in the running loop, and cancel those that remain. The tasks in another loop go on there."""
        loop = asyncio.get_running_loop()
        if asyncio.current_task() in self._tasks:  # Two callbacks that both stop the node would wait for each other.
            return
        if loop is self._loop:
            await asyncio.sleep(0)  # The callbacks of the last ticks are still in this loop's queue.
        tasks = [task for task in self._tasks.copy() if task.get_loop() is loop]
        if not tasks:
            return
        _, pending = await asyncio.wait(tasks, timeout=_GRACE_S)
        if pending:
            _LOG.warning("the node stops, and cancels %s that had not ended", counted(len(pending), "callback"))
            for task in pending:
                task.cancel()
            await asyncio.wait(pending, timeout=_GRACE_S)
