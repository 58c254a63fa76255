"""Writes the values that a column without a type can hold as JSON, and reads them back without loss.

A tuple becomes an array. A value that JSON cannot represent becomes an object with one field, such as {"base64": …} for bytes.
"""

from __future__ import annotations

import base64
import json
import math
from typing import Any

from msgspec.msgpack import decode

from bloompy.runtime.transports.decode_limits import check_hashes
from bloompy.runtime.transports.value_codec import encoded, unpack


def as_json(value: Any) -> Any:
    """Convert a value to a form that JSON can represent without loss."""
    if isinstance(value, float) and not math.isfinite(value):
        return {"float": repr(value)}
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, tuple):
        return [as_json(item) for item in value]
    if isinstance(value, bytes):
        return {"base64": base64.b64encode(value).decode()}
    if isinstance(value, frozenset):
        return {"set": [as_json(item) for item in sorted(value, key=encoded)]}
    return {"msgpack": base64.b64encode(encoded(value)).decode()}  # a Map or a Bag


def from_json(json_value: Any) -> Any:
    """Convert a result of `as_json` back to the value. Raise ValueError for an object that `as_json` does not produce."""
    match json_value:
        case list():
            return tuple(from_json(item) for item in json_value)
        case {"float": "inf" | "-inf" | "nan" as text} if len(json_value) == 1:
            return float(text)
        case {"base64": str(text)} if len(json_value) == 1:
            return base64.b64decode(text, validate=True)
        case {"set": list(items)} if len(json_value) == 1:
            members = from_json(items)
            check_hashes(members, "members of a set")
            return frozenset(members)
        case {"msgpack": str(text)} if len(json_value) == 1:
            return unpack(decode(base64.b64decode(text, validate=True)), guarded=True)
        case dict():
            raise ValueError(f"the store has no type for the object {json.dumps(json_value):.80}; write it as a string or an array")
    return json_value
