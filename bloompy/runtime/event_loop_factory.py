"""Creates the event loop for servers and blocking clients: uvloop if it is installed, and otherwise asyncio's own loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import cache, partial
from typing import Any

from bloompy.base.frame_stack import with_large_frame_stack
from bloompy.base.traceback_logger import traceback_logger
from bloompy.runtime.machine import REAL_MACHINE, Machine

# These two libraries log the errors of callbacks and of forgotten tasks themselves, in the threads of our loops.
traceback_logger("asyncio")
traceback_logger("concurrent.futures")


def run[T](
    work: Coroutine[Any, Any, T], on_failure: Callable[[BaseException], object] = lambda error: None, machine: Machine = REAL_MACHINE
) -> T:
    """Run a coroutine in a new event loop, like `asyncio.run`. With uvloop, a replicated log commits more commands per second.

    If an error ends the loop, `on_failure` gets it before the remaining tasks are cancelled.
    """
    with machine.runner(_factory()) as runner:
        try:
            return with_large_frame_stack(partial(runner.run, work))
        except BaseException as error:
            on_failure(error)
            raise


@cache  # Python does not remember a failed import, and would search all of `sys.path` for each loop.
def _factory() -> Callable[[], asyncio.AbstractEventLoop] | None:
    """Return uvloop's loop factory, or None to get asyncio's default loop."""
    try:
        from uvloop import new_event_loop
    except ImportError:
        return None
    return new_event_loop  # type: ignore[no-any-return,unused-ignore]  # uvloop may not be installed when mypy runs
