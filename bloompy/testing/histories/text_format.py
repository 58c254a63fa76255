"""Writes and reads a history as text. Each line is one event: `time process kind function value`. Values are Python literals.

    0.001 c1 invoke put ('x', 1)
    0.004 c1 ok put
    0.005 c2 invoke get 'x'
    0.009 c2 info get  # timed out

The text after `#` is the event's error message. An error with line breaks or unprintable characters is quoted: `#!'two\\nlines'`.
The name of a process or function needs quotes if it contains anything but letters, digits and `_.:-`.
Empty lines and lines that begin with `#` are ignored.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from typing import Any

from bloompy.base.human_readable_text import printable
from bloompy.errors import HistoryError
from bloompy.testing.histories.operation import Event, freeze
from bloompy.testing.histories.value_literals import value_of, written

_QUOTED = r"'(?:[^'\\]|\\.)*'|\"(?:[^\"\\]|\\.)*\""
"""The pattern of a string literal, in single or double quotes."""
_WORD = r"[A-Za-z_][\w.:-]*"
"""The pattern of a name that needs no quotes."""
_LINE = re.compile(rf"(\S+)\s+({_QUOTED}|{_WORD}|-?\d+)\s+(invoke|ok|fail|info)\s+({_QUOTED}|{_WORD})(?:\s+(.*))?")
"""Matches an event. Its groups are the time, the process, the kind, the function, and the rest of the line."""
_ERROR = re.compile(r"#\s?(.*)")


def write(events: Iterable[Event]) -> str:
    """Return the events as text, with one line for each event."""
    return "".join(f"{_format_event(event)}\n" for event in events)


def read(text: str) -> Iterator[Event]:
    """Yield the events of a text.

    Raises:
        HistoryError: a line cannot be read. The error message gives the line number.
    """
    for number, line in enumerate(text.removeprefix("\ufeff").split("\n"), 1):
        line = line.strip()
        if line and not line.startswith("#"):
            try:
                yield _parse_event(line)
            except (ValueError, SyntaxError, TypeError, ArithmeticError, MemoryError, RecursionError) as error:
                raise HistoryError(
                    f"line {number} cannot be read: {printable(line[:80])!r}",
                    hint="a line is `time process invoke|ok|fail|info function value`, such as `0.5 c1 invoke put ('x', 1)`",
                ) from error


def _format_event(event: Event) -> str:
    """Format an event as one line."""
    parts = [repr(float(event.time_s)), _quoted_if_needed(event.process), event.kind, _quoted_if_needed(event.function)]
    if event.value is not None:
        parts.append(written(event.value))
    if event.error:
        plain = event.error == printable(event.error).strip()
        parts.append(f"# {event.error}" if plain else f"#!{event.error!r}")
    return " ".join(parts)


def _parse_event(line: str) -> Event:
    """Parse one line into an event."""
    match = _LINE.fullmatch(line)
    if match is None:
        raise ValueError("not an event")
    time_s, process, kind, function, rest = match.groups()
    value, error = _parse_value_and_error(rest or "")
    return Event(kind, _unquoted(process), str(_unquoted(function)), value, float(time_s), error)  # type: ignore[arg-type]


def _parse_value_and_error(rest: str) -> tuple[Any, str]:
    """Parse the rest of a line after the function, and return its value and its error.

    A missing value is None, and a missing error is "".
    """
    if rest.startswith("#"):
        return None, _parse_error(rest)
    # A `#` inside a string belongs to the value. So the error begins at the first `#` that follows a complete value.
    for position in (match.start() for match in re.finditer("#", rest)):
        try:
            return freeze(value_of(rest[:position])), _parse_error(rest[position:])
        except ValueError, SyntaxError:
            continue
    return (freeze(value_of(rest)) if rest else None), ""


def _parse_error(rest: str) -> str:
    """Return the error text in `rest`, which is the tail of a line and begins with `#` or `#!`."""
    if re.fullmatch(rf"#!({_QUOTED})", rest):
        return str(ast.literal_eval(rest[2:]))
    match = _ERROR.fullmatch(rest)
    return match.group(1) if match else ""


def _quoted_if_needed(word: str | int) -> str:
    """Format the name of a process or function, with quotes only if it needs them."""
    return word if isinstance(word, str) and re.fullmatch(_WORD, word) else repr(word)


def _unquoted(word: str) -> Any:
    return word if re.fullmatch(_WORD, word) else ast.literal_eval(word)
