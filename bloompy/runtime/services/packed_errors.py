"""Turns the exception that refuses a call into bytes, and those into an exception at the caller."""

from __future__ import annotations

import builtins
import sys
from collections.abc import Iterator
from functools import reduce
from typing import Any, NoReturn

import msgspec

from bloompy.errors import Refused
from bloompy.program.class_cache import cached_per_class, modules_of

_MAX_TEXT = 10_000
_UNFIT = StopIteration, StopAsyncIteration, ExceptionGroup
"""The first two would end the caller's loop or coroutine, and a group needs the exceptions in it."""


def packed_error(error: BaseException | type[BaseException]) -> bytes:
    """Encode an exception as the names of its class and of all bases, and its text."""
    if isinstance(error, type):
        error = error()
    names = [f"builtins.{cls.__name__}" if cls.__module__ == "builtins" else cls.__qualname__ for cls in type(error).__mro__]
    return msgspec.msgpack.encode((names, str(error)[:_MAX_TEXT].encode(errors="backslashreplace").decode()))


def unpacked_error(data: bytes) -> tuple[list[str], str]:
    """Return the names and the text that `packed_error` has encoded."""
    return msgspec.msgpack.decode(data, type=tuple[list[str], str])


def rebuilt_error(service: type[Any], data: bytes) -> Refused:
    """Return the exception for a refusal. The service can only choose among the classes of its own modules and of Python."""
    names, text = unpacked_error(data)
    known = (cls for name in names for cls in _classes_named(name, _modules_of(service)))
    raised_class = next(known, Exception)
    cls = _refusal_class(service, raised_class)
    # The constructor of the user's class may need other arguments than its text.
    error = cls.__new__(cls)
    error.args = (text,)
    error.message = text
    error.hint = None
    error.raised = names[0].rpartition(".")[2]
    if error.raised != raised_class.__name__:
        module = _modules_of(service)[0]
        error.hint = f"the service has raised {error.raised}; to catch that class rather than Refused, define it in the module {module}"
        error.add_note(f"hint: {error.hint}")
    return error


@cached_per_class
def _modules_of(service: type[Any]) -> tuple[str, ...]:
    """Return the names of the Python modules that define a class, its bases and its inner modules."""
    inner = (name for module in modules_of(service).values() for name in _modules_of(module.program))
    names = (*(base.__module__ for base in service.__mro__), *inner)
    return tuple(name for name in dict.fromkeys(names) if name != "builtins")


def _classes_named(name: str, modules: tuple[str, ...]) -> Iterator[type[Exception]]:
    """Yield the exception classes of this name that a client may rebuild, the best first."""
    if name.startswith("builtins."):
        candidates = [getattr(builtins, name.removeprefix("builtins."), None)]
    elif "<locals>" in name:
        candidates = [cls for cls in reversed(_subclasses(Exception)) if cls.__qualname__ == name and not issubclass(cls, Refused)]
    else:
        candidates = [reduce(_attribute, name.split("."), sys.modules.get(module)) for module in modules]
    for cls in candidates:
        if (
            isinstance(cls, type)
            and issubclass(cls, Exception)
            and not issubclass(cls, _UNFIT)
            and cls.__module__ in (*modules, "builtins")
        ):
            yield cls


def _attribute(owner: Any, name: str) -> Any:
    """Return an attribute of a module or class, without running any of its code."""
    return getattr(owner, "__dict__", {}).get(name)


def _subclasses(cls: type) -> list[type]:
    children: list[type] = type.__subclasses__(cls)
    return [descendant for child in children for descendant in (child, *_subclasses(child))]


@cached_per_class
def _refusal_class(service: type[Any], raised_class: type[Exception]) -> type[Refused]:
    """Return a class that is both `Refused` and the raised class. The service's class keeps it."""

    def missing_attribute(error: Refused, name: str) -> NoReturn:
        message = f"{error.raised} has no {name!r} here, because a refusal carries only the class and the text of an exception"
        raise AttributeError(f"{message}; to give the caller more, return it as a result")

    if issubclass(Refused, raised_class):
        raised_class = Refused
    bases = (raised_class,) if issubclass(raised_class, Refused) else (raised_class, Refused)
    body = {"__str__": Exception.__str__, "__getattr__": missing_attribute, "__module__": raised_class.__module__}
    return type(raised_class.__name__, bases, body)
