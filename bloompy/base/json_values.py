"""Converts Python values to the types of JSON, in the same way for the files that flows write and for the `--json` of commands."""

from __future__ import annotations

import datetime
import json
import math
from collections.abc import Mapping
from typing import Any

import msgspec


def to_json_value(value: Any) -> Any:
    """Convert a value to the types of JSON. For example, a date becomes "2026-03-04", and a dataclass becomes a dict.

    Sets become sorted lists, so that equal values give equal texts. NaN and infinity stay as they are.

    Raises:
        TypeError: the value has no form in JSON.
    """
    if isinstance(value, frozenset | set):
        return sorted(map(to_json_value, value), key=msgspec.json.encode)
    if isinstance(value, tuple | list):
        return list(map(to_json_value, value))
    if isinstance(value, dict):
        return {name: to_json_value(item) for name, item in value.items()}
    if isinstance(value, datetime.datetime) and (offset := value.utcoffset()) and offset.seconds % 60:
        # Many zones once had offsets such as +00:53:28. The encoder would round them to minutes, and so change the instant.
        value = value.astimezone(datetime.UTC)
    converted = msgspec.to_builtins(value)
    return to_json_value(converted) if isinstance(converted, dict | list | tuple) else converted


def json_document(value: Any, indent: int | None = None) -> str:
    """Return any value as valid JSON.

    JSON has no numbers for NaN and infinity, so they become the strings "NaN", "Infinity" and "-Infinity", which both Python's `float` and
    JavaScript's `Number` accept. An object that `to_json_value` rejects becomes its `repr`.
    """
    return json.dumps(_encodable(value), indent=indent, allow_nan=False)


def _encodable(value: Any) -> Any:
    """Return a value in which everything that JSON lacks is replaced as `json_document` describes."""
    if isinstance(value, float) and not math.isfinite(value):
        return json.dumps(value)
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, tuple | list):
        return list(map(_encodable, value))
    if isinstance(value, Mapping):
        return {_object_key(key): _encodable(item) for key, item in value.items()}
    try:
        return _encodable(to_json_value(value))
    except TypeError, UnicodeEncodeError:
        return sorted(map(_encodable, value), key=json.dumps) if isinstance(value, frozenset | set) else repr(value)


def _object_key(key: Any) -> str:
    """Return the key of a mapping as a string, since JSON has no other keys."""
    converted = _encodable(key)
    return converted if isinstance(converted, str) else json.dumps(converted)
