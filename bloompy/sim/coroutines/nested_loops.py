"""Lets code in a simulation run a real event loop to its end, as `asyncio.run` does.

Many blocking libraries call `asyncio.run` inside. It refuses to start while another loop runs in the thread, and clients and callbacks run
in a `SimulatedLoop`. But a blocking call takes no simulated time, so that loop can step back until the call returns.

asyncio has no hook for this, and anyio must see the simulated loop everywhere except in its own `run`. So we wrap the few functions that
start a loop. Outside a simulated loop, they do what they did before.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from typing import Any

from bloompy.sim.coroutines.function_wrapping import wrap_in_place, wrap_method
from bloompy.sim.coroutines.unsimulated_io import LoopWithoutIO, report_real_loop

_LIBRARIES = ("anyio", "uvloop")
"""The optional libraries whose `run` looks for a running loop before it calls asyncio."""


@cache
def allow_nested_loops() -> None:
    """Wrap the functions that start an event loop. A further call changes nothing."""
    wrap_in_place(asyncio.run, _call_outside_simulated_loop)
    wrap_method(asyncio.Runner, "run", _call_outside_simulated_loop)
    wrap_method(asyncio.BaseEventLoop, "run_until_complete", _call_outside_simulated_loop)
    wrap_method(asyncio.BaseEventLoop, "run_forever", _call_outside_simulated_loop)
    for name in _LIBRARIES:
        # A client may import a library and call it in one step, so we cannot wait until it is imported.
        try:
            library = import_module(name)
        except ImportError:
            continue
        wrap_in_place(getattr(library, "run", None), _call_outside_simulated_loop)
        if name == "uvloop":
            wrap_method(library.Loop, "run_until_complete", _call_outside_simulated_loop)
            wrap_method(library.Loop, "run_forever", _call_outside_simulated_loop)


def _call_outside_simulated_loop(function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
    """Call a function. If a simulated loop is running, the function sees neither a running loop nor a current task."""
    loop = asyncio._get_running_loop()
    if not isinstance(loop, LoopWithoutIO):
        return function(*arguments, **options)
    report_real_loop(loop, sys._getframe(1))
    task = asyncio.current_task(loop)
    if task is not None:
        asyncio._leave_task(loop, task)
    asyncio._set_running_loop(None)
    try:
        return function(*arguments, **options)
    finally:
        asyncio._set_running_loop(loop)
        if task is not None:
            asyncio._enter_task(loop, task)
