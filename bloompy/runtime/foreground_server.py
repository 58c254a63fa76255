"""Runs a server as the main job of a process, until Ctrl-C or SIGTERM. It also tunes the garbage collector for a server."""

from __future__ import annotations

import asyncio
import gc
import signal
import threading
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress

from bloompy.base.exception_groups import sole_error
from bloompy.errors import UsageError
from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.gc_freezing import freezing_growth

_FREEZE_AFTER_S = 5.0
"""After this many seconds, all existing objects are exempted from garbage collection.

Most of them, such as programs and query plans, live as long as the server. Scanning them would add 50 ms to each full collection.
"""
_GC_THRESHOLD = 10_000
"""The garbage collector runs when the number of objects has grown by this many.

With Python's default of 700, the rows of each large tick trigger a collection. The collection finds no garbage, and the rows are freed a
moment later anyway. Such collections took 7 % of a busy replica's time.
"""


def run_until_signal[T](
    server: AbstractAsyncContextManager[T], started: Callable[[T], object], stopped: asyncio.Event | None = None
) -> None:
    """Run a server until Ctrl-C or SIGTERM. Call this from the main thread.

    Args:
        server: an asynchronous context manager, which is entered in a new event loop.
        started: called once the server has been entered, with the value that its `__aenter__` returned.
        stopped: an event that the server sets if it has stopped without a signal.

    Raises:
        UsageError: in another thread, or if an event loop is already running, as in a notebook.
    """
    if threading.current_thread() is not threading.main_thread() or _in_loop():
        raise UsageError("run() needs the main thread without a running event loop", hint="start the node with `with` or `async with`")

    async def serve() -> None:
        """Enter the server, and wait for a signal."""
        # Imported modules are never garbage. We freeze them, because the garbage collector would spend more time scanning them than the
        # rest of the startup takes.
        gc.freeze()
        loop = asyncio.get_running_loop()
        stop = asyncio.Event()
        for number in (signal.SIGINT, signal.SIGTERM):
            with suppress(NotImplementedError):  # on Windows, Ctrl-C raises KeyboardInterrupt instead
                loop.add_signal_handler(number, stop.set)
        async with server as entered:
            started(entered)
            loop.call_later(_FREEZE_AFTER_S, gc.freeze)
            waits = [loop.create_task(event.wait()) for event in (stop, stopped) if event is not None]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)  # The end of the event loop cancels the other task.

    previous_handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    thresholds = gc.get_threshold()
    try:
        if thresholds[0]:  # 0 means that the program has switched automatic collection off
            gc.set_threshold(max(thresholds[0], _GC_THRESHOLD), *thresholds[1:])
        with freezing_growth():
            run(serve())
    except ExceptionGroup as group:
        # A server's task group wraps the error of a background task. A command would show that group as a traceback.
        error = sole_error(group)
        raise error from error.__cause__
    finally:
        gc.set_threshold(*thresholds)
        # uvloop leaves its signal handlers in place, and they would swallow Ctrl-C.
        for number, handler in previous_handlers.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)


def _in_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
