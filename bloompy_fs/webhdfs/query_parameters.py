"""Parses and validates the query parameters of WebHDFS requests."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from attrs import frozen

from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.java_exceptions import RemoteException

REQUIRED: Any = object()
"""The `default` of a parameter that the client must supply."""
_MAX_LONG = 2**63 - 1
"""The largest `long` in Java. Java clients send this value to mean "no limit"."""


@frozen
class QueryParameter:
    """The parser and the default value of one query parameter.

    Attributes:
        read: converts the parameter's text to a value. It raises ValueError if the text is invalid.
        default: the value to use if the client omits the parameter, or `REQUIRED` if the client must supply it.
    """

    read: Callable[[str], Any]
    default: Any = None


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError("it must be true or false")
    return text.lower() == "true"


def _number(text: str, least: int) -> int:
    """Parse a decimal integer that is at least `least` and fits into a Java `long`."""
    is_integer = text.removeprefix("-").isdecimal() and text.isascii()
    if not is_integer or len(text) > len(str(_MAX_LONG)) or not least <= int(text) <= _MAX_LONG:
        raise ValueError(f"it must be a whole number from {least} to {_MAX_LONG}")
    return int(text)


def _words(text: str, allowed: frozenset[str]) -> frozenset[str]:
    """Parse a comma-separated list of words, and return them in upper case. Each word must be in `allowed`."""
    chosen = frozenset(word.strip().upper() for word in text.split(","))
    if not chosen <= allowed:
        raise ValueError(f"it must be one or more of {', '.join(sorted(allowed))}, with commas between them")
    return chosen


def _actions(text: str) -> str:
    """Parse a set of permissions such as "r-x", and return its letters without the dashes."""
    if len(text) != 3 or any(character not in (letter, "-") for character, letter in zip(text, "rwx", strict=True)):
        raise ValueError("it must look like rwx, with a dash instead of each letter that you do not need")
    return text.replace("-", "")


def _octal(text: str) -> int:
    """Parse permission bits in octal. The maximum, 1777, includes the sticky bit."""
    if not text.isascii() or not text.isdecimal() or set(text) - set("01234567") or int(text, 8) > 0o1777:
        raise ValueError("it must be an octal number up to 1777")
    return int(text, 8)


BOOLEAN = QueryParameter(_boolean, False)
TEXT = QueryParameter(str, "")
PERMISSION = QueryParameter(_octal)
"""Permission bits in octal, such as 755."""
ACTIONS = QueryParameter(_actions, REQUIRED)
"""The permissions that a client wants to check, such as r-x."""
PATH = QueryParameter(path_of, REQUIRED)
PATHS = QueryParameter(lambda text: tuple(map(path_of, text.split(","))), REQUIRED)
"""One or more paths, separated by commas."""


def number(default: Any = None, least: int = 0) -> QueryParameter:
    """Define an integer parameter whose minimum is `least`."""
    return QueryParameter(lambda text: _number(text, least), default)


def words(*known: str) -> QueryParameter:
    """Define a parameter that holds any of the `known` words, separated by commas. The default is the empty set."""
    return QueryParameter(lambda text: _words(text, frozenset(known)), frozenset())


def values_of(parameters: Mapping[str, QueryParameter], query: Mapping[str, str]) -> dict[str, Any]:
    """Parse a query, and return the value of each parameter by name. An optional parameter that is absent or empty gets its default.

    Raises RemoteException if a required parameter is missing, or a value is invalid.
    """
    values = {}
    for name, parameter in parameters.items():
        text = query.get(name)
        if text is None or (text == "" and parameter.default is not REQUIRED):
            if parameter.default is REQUIRED:
                raise RemoteException("IllegalArgumentException", f'The parameter "{name}" is missing.')
            values[name] = parameter.default
            continue
        try:
            values[name] = parameter.read(text)
        except (ValueError, OSError) as error:
            raise RemoteException(
                "IllegalArgumentException", f'Invalid value for webhdfs parameter "{name}": {text!r:.200}: {error}'
            ) from None
    return values
