"""Wraps functions and methods of other libraries, so that they can behave differently in a simulated event loop.

A *wrapper* gets the original function, followed by the arguments of the call.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from types import FunctionType
from typing import Any


def wrap_method(owner: type, name: str, wrapper: Callable[..., Any]) -> None:
    """Let a wrapper handle all calls of a method."""
    method = getattr(owner, name)

    @wraps(method)
    def wrapped(*arguments: Any, **options: Any) -> Any:
        return wrapper(method, *arguments, **options)

    setattr(owner, name, wrapped)


def wrap_in_place(function: object, wrapper: Callable[..., Any]) -> None:
    """Let a wrapper handle all calls of a function.

    The function gets new code, and stays the same object. So this also reaches a module that has said `from asyncio import run`.
    """
    # Python cannot give a closure other code. It is then not the library's own function, but a replacement, such as that of nest_asyncio.
    if not isinstance(function, FunctionType) or function.__closure__:
        return
    original = FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__)
    original.__kwdefaults__ = function.__kwdefaults__
    vars(function)["__wrapped__"] = original  # `inspect` and `help` show the signature of this one
    function.__kwdefaults__ = {**(function.__kwdefaults__ or {}), "_target": partial(wrapper, original)}
    function.__code__ = _forward.__code__


def _forward(*arguments: Any, _target: Callable[..., Any], **options: Any) -> Any:
    """Provide the code for `wrap_in_place`. It runs with the globals of another module, so it must not use any."""
    return _target(*arguments, **options)
