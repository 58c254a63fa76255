"""Writes and reads a history as JSON lines, with the keys of Jepsen's histories.

    {"type": "invoke", "process": 0, "f": "write", "value": 1, "time": 12}

JSON lists are read as tuples. Sets and bytes are objects with one key: `{"$set": […]}` and `{"$bytes": "base64"}`.

We write times as floats, in seconds, whereas Jepsen counts whole nanoseconds. Only reports depend on the unit, since checkers use the order
of the events. The reader also accepts Jepsen's other form, a single array of events.
"""

from __future__ import annotations

import base64
import json
import math
from collections.abc import Iterable, Iterator
from typing import Any

from attrs import evolve

from bloompy.base.human_readable_text import printable
from bloompy.errors import HistoryError
from bloompy.testing.histories.operation import Event, literal

_KINDS = ("invoke", "ok", "fail", "info")
_ONLY_FUNCTION = "txn"
"""Histories of transactions often leave out `f`, because all their operations have the same one."""
_ONLY_PROCESS = "client"
"""The process of events that name none. If their operations overlap, `History.of_events` refuses them, since it can't pair the events."""
_MIN_NANOSECONDS = 1_000_000
"""Whole numbers that all stay below this are seconds, as in a history that was written by hand. No real test ends within a millisecond."""
_ERRORS = (ValueError, TypeError, KeyError, AttributeError, OverflowError, RecursionError)


def write(events: Iterable[Event]) -> str:
    """Return the events as JSON, with one line for each event.

    Raises:
        HistoryError: JSON cannot hold one of the values.
    """
    return "".join(f"{json.dumps(_event_to_json(event), ensure_ascii=False)}\n" for event in events)


def read(text: str) -> list[Event]:
    """Return the events of a text that has one in each line, or all in one array.

    Raises:
        HistoryError: an event cannot be read. The error message gives its line, or its position in the array.
    """
    text = text.removeprefix("\ufeff")
    events = list(_read_array(text) if text.lstrip().startswith("[") else _read_lines(text))
    times = [event.time_s for event in events]
    is_in_nanoseconds = all(type(time) is int for time in times) and max(times, default=0) >= _MIN_NANOSECONDS
    return [evolve(event, time_s=event.time_s / (1e9 if is_in_nanoseconds else 1)) for event in events]


def _read_lines(text: str) -> Iterator[Event]:
    for number, line in enumerate(text.split("\n"), 1):
        if line.strip():
            try:
                yield _event_from_json(json.loads(line))
            except _ERRORS as error:
                raise _unreadable(f"line {number}", line, error) from error


def _read_array(text: str) -> Iterator[Event]:
    try:
        items = json.loads(text)
    except (ValueError, RecursionError) as error:
        number = getattr(error, "lineno", 1)
        raise _unreadable(f"line {number}", text.split("\n")[number - 1], error) from error
    for number, fields in enumerate(items, 1):
        try:
            yield _event_from_json(fields)
        except _ERRORS as error:
            raise _unreadable(f"event {number} of the array", json.dumps(fields), error) from error


def _unreadable(place: str, text: str, error: Exception) -> HistoryError:
    return HistoryError(
        f"{place} cannot be read ({type(error).__name__}: {error}): {printable(text[:80])!r}",
        hint='each line is an event such as {"type": "invoke", "process": 0, "f": "write", "value": 1, "time": 12}',
    )


def _event_to_json(event: Event) -> dict[str, Any]:
    """Return the JSON object for an event."""
    fields = {"type": event.kind, "process": event.process, "f": event.function, "value": _value_to_json(event.value)}
    return fields | {"time": float(event.time_s)} | ({"error": event.error} if event.error else {})


def _event_from_json(fields: dict[str, Any]) -> Event:
    """Build an event from a JSON object, with its time in the unit of the file.

    Names may begin with a colon, as Clojure's keywords do in Jepsen's histories.
    """
    kind = fields["type"].lstrip(":")
    process = _ONLY_PROCESS if fields.get("process") is None else fields["process"]
    function = _ONLY_FUNCTION if fields.get("f") is None else str(fields["f"]).lstrip(":")
    time = fields.get("time") or 0
    error = fields.get("error") or ""
    if kind not in _KINDS:
        raise ValueError(f"type is one of {', '.join(_KINDS)}")
    if isinstance(process, bool) or not isinstance(process, str | int):
        raise TypeError("process is a number or a string")
    if not math.isfinite(time):
        raise ValueError("time is a finite number")
    error_text = error if isinstance(error, str) else json.dumps(error)
    return Event(kind, process, function, _value_from_json(fields.get("value")), time, error_text)


def _value_to_json(value: Any) -> Any:
    """Convert a value of a history into types that JSON has. Raise HistoryError if that is not possible."""
    if value is None or isinstance(value, bool | int | float | str):
        return value
    if isinstance(value, tuple):
        return [_value_to_json(item) for item in value]
    if isinstance(value, frozenset):
        return {"$set": [_value_to_json(item) for item in sorted(value, key=literal)]}
    if isinstance(value, bytes):
        return {"$bytes": base64.b64encode(value).decode("ascii")}
    raise HistoryError(
        f"{printable(repr(value)[:80])} cannot be written as JSON",
        hint="use numbers, strings, tuples and sets, or convert it with history.map(…)",
    )


def _value_from_json(value: Any) -> Any:
    """Convert a JSON value into an immutable value. An ordinary object becomes a sorted tuple of (key, value) pairs."""
    if isinstance(value, list):
        return tuple(_value_from_json(item) for item in value)
    if isinstance(value, dict):
        if value.keys() == {"$set"}:
            return frozenset(_value_from_json(item) for item in value["$set"])
        if value.keys() == {"$bytes"}:
            return base64.b64decode(value["$bytes"], validate=True)
        return tuple(sorted((key, _value_from_json(item)) for key, item in value.items()))
    return value
