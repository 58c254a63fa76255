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
from functools import cache, partial, wraps
from importlib import import_module
from types import FunctionType
from typing import Any

from bloompy.sim.unsimulated_io import LoopWithoutIO, warn_of_real_loop

_LIBRARIES = ("anyio", "uvloop")
"""The optional libraries whose `run` looks for a running loop before it calls asyncio."""


@cache
def allow_nested_loops() -> None:
    """Wrap the functions that start an event loop. A further call changes nothing."""
    _wrap_in_place(asyncio.run)
    _wrap_method(asyncio.Runner, "run")
    _wrap_method(asyncio.BaseEventLoop, "run_until_complete")
    _wrap_method(asyncio.BaseEventLoop, "run_forever")
    for name in _LIBRARIES:
        # A client may import a library and call it in one step, so we cannot wait until it is imported.
        try:
            library = import_module(name)
        except ImportError:
            continue
        _wrap_in_place(getattr(library, "run", None))
        if name == "uvloop":
            _wrap_method(library.Loop, "run_until_complete")
            _wrap_method(library.Loop, "run_forever")


def _call_outside_simulated_loop(function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
    """Call a function. If a simulated loop is running, the function sees neither a running loop nor a current task."""
    loop = asyncio._get_running_loop()
    if not isinstance(loop, LoopWithoutIO):
        return function(*arguments, **options)
    warn_of_real_loop(loop, sys._getframe(1))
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


def _wrap_method(owner: type, name: str) -> None:
    """Make a method of a class run outside the simulated loop."""
    method = getattr(owner, name)

    @wraps(method)
    def outside(*arguments: Any, **options: Any) -> Any:
        return _call_outside_simulated_loop(method, *arguments, **options)

    setattr(owner, name, outside)


def _wrap_in_place(function: object) -> None:
    """Make a function run outside the simulated loop.

    The function gets new code, and stays the same object. So this also reaches a module that has said `from asyncio import run`.
    """
    # Python cannot give a closure other code. It is then not the library's own function, but a replacement, such as that of nest_asyncio.
    if not isinstance(function, FunctionType) or function.__closure__:
        return
    original = FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__)
    original.__kwdefaults__ = function.__kwdefaults__
    vars(function)["__wrapped__"] = original  # `inspect` and `help` show the signature of this one
    function.__kwdefaults__ = {**(function.__kwdefaults__ or {}), "_target": partial(_call_outside_simulated_loop, original)}
    function.__code__ = _forward.__code__


def _forward(*arguments: Any, _target: Callable[..., Any], **options: Any) -> Any:
    """Provide the code for `_wrap_in_place`. It runs with the globals of another module, so it must not use any."""
    return _target(*arguments, **options)
