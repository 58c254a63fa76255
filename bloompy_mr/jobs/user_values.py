"""Converts the user's values on their way between a client and a subclass of the JobTracker: those of jobs, and those of calls.

A value travels as plain data, and names no class. The receiver builds the type that it has declared. So the JobTracker unpickles nothing,
and a client needs none of the subclass's code.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple, get_args, get_origin

import msgspec

from bloompy.base.human_readable_text import did_you_mean, short_repr
from bloompy.values.frozen_mappings import frozendict
from bloompy.values.type_aliases import spelled_out
from bloompy_mr.errors import JobError

_UNENCODABLE = (TypeError, ValueError, OverflowError, RecursionError)
_HINT = "use numbers, texts, dates, enums, tuples, mappings and frozen data classes"


# --- sending ----------------------------------------------------------------------------------------------------


def plain_job_values(values: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the values of a job as JSON data, for its settings. Raise JobError if one cannot be sent."""
    if values is None:
        return {}
    if not isinstance(values, Mapping) or not all(isinstance(name, str) for name in values):
        raise JobError(f"values={short_repr(values)} does not give each value a name", hint='write values={"deadline_s": 60}')
    plain = {}
    for name, value in values.items():
        try:
            plain[name] = msgspec.to_builtins(value, enc_hook=_plain_mapping, str_keys=True)
            # JSON would turn infinity and NaN into None.
            json.dumps(plain[name], allow_nan=False, ensure_ascii=False).encode()
        except _UNENCODABLE as error:
            raise JobError(f"the value {name}={short_repr(value)} cannot be sent: {error}", hint=_HINT) from None
    return plain


def encoded(value: Any) -> bytes:
    """Encode the argument or the result of a call. Raise JobError if it cannot be sent."""
    try:
        return msgspec.msgpack.encode(value, enc_hook=_plain_mapping)
    except _UNENCODABLE as error:
        raise JobError(f"{short_repr(value)} cannot be sent: {error}", hint=_HINT) from None


def call_outcome(result: Any, reasons: tuple[str, ...]) -> tuple[bytes, str]:
    """Return the columns `result` and `error` of the reply to a call. Raise JobError if the result cannot be sent, to undo the call."""
    if reasons:
        return b"", "; ".join(reasons) or "it gave no reason"
    try:
        return encoded(result), ""
    except JobError as error:
        raise JobError(f"the result {error.message}", hint=_HINT) from None


def _plain_mapping(value: Any) -> Any:
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"it has a value of the type {type(value).__name__}")


# --- receiving --------------------------------------------------------------------------------------------------


class TypedValues(NamedTuple):
    """The (name, value) pairs of a job that fit their declarations, and a sentence for each other value."""

    pairs: tuple[tuple[str, Any], ...]
    faults: tuple[str, ...]


class _SettingsWithValues(msgspec.Struct):
    values: dict[str, Any] = {}


def values_in(settings: bytes, types: Mapping[str, Any]) -> TypedValues:
    """Convert the values in the settings of a job to their declared `types`."""
    try:
        values = msgspec.json.decode(settings, type=_SettingsWithValues).values
    except (msgspec.DecodeError, RecursionError) as error:
        return TypedValues((), (f"its values are malformed: {error}",))
    pairs = []
    faults = []
    for name, plain in values.items():
        if name not in types:
            faults.append(_unknown_name("job value", name, types))
            continue
        try:
            pairs.append((name, _row_value(plain, types[name])))
        except ValueError as error:
            faults.append(f"the value {name}={error}")
    return TypedValues(tuple(pairs), tuple(faults))


def call_argument(name: str, data: bytes, types: Mapping[str, Any]) -> tuple[Any, str]:
    """Return the argument of the call `name` and "", or None and what is wrong with the call."""
    if name not in types:
        return None, _unknown_name("request or query", name, types)
    try:
        return _row_value(msgspec.msgpack.decode(data), types[name]), ""
    except (msgspec.DecodeError, *_UNENCODABLE) as error:
        return None, f"the argument {error}"


def call_result(name: str, data: bytes, wanted: Any) -> Any:
    """Decode the result of the call `name` as the type `wanted`. Raise JobError if it does not fit."""
    plain = _frozen(msgspec.msgpack.decode(data))
    try:
        return _converted(plain, spelled_out(wanted))
    except (msgspec.ValidationError, TypeError) as error:
        message = f"the call {name!r} has returned {short_repr(plain)}, which is not {_type_name(wanted)}: {error}"
        raise JobError(message, hint="give the type of its result as returns=, or leave that out") from None


def _unknown_name(kind: str, name: str, types: Mapping[str, Any]) -> str:
    known = f"it has {', '.join(sorted(types))}" if types else "declare it with a keyword of the class"
    return f"its class has no {kind} {short_repr(name)}; {did_you_mean(name, types, known)}"


def _row_value(plain: Any, wanted: Any) -> Any:
    """Return plain data as a hashable value of the type `wanted`. Raise ValueError, with a text that begins with the data, if it is not."""
    first_error = None
    for reading in _readings(plain):
        try:
            value = _frozen(_converted(_frozen(reading), wanted))
            _check_no_field_is_lost(reading, value)
            frozenset([value])  # This fails for a value that no row can hold.
        except Exception as error:  # The user's `__post_init__` may raise anything.
            # If a text has the fields of a class, the error about those says more than that about the text.
            first_error = error if isinstance(reading, dict) else first_error or error
        else:
            return value
    raise ValueError(f"{short_repr(plain)} does not fit {_type_name(wanted)}: {first_error}")


def _readings(plain: Any) -> list[Any]:
    """Return what a value may mean, the likeliest first. A command line gives only texts: JSON, or items with commas between them."""
    if not isinstance(plain, str):
        return [plain]
    readings: list[Any] = [plain]
    for text in ({"True": "true", "False": "false"}.get(plain, plain), f"[{plain}]"):
        with suppress(msgspec.DecodeError, RecursionError):
            readings.append(msgspec.json.Decoder(float_hook=_number).decode(text))
    return [*readings, [item.strip() for item in plain.split(",")]]


def _number(text: str) -> float:
    """Parse a number with a point. Exports write 3 as 3.0, so a whole number becomes an int, which fits both types."""
    number = float(text)
    return int(number) if number.is_integer() else number


def _converted(plain: Any, wanted: Any) -> Any:
    return msgspec.convert(plain, wanted, dec_hook=_typed_mapping, str_keys=True)


def _typed_mapping(wanted: Any, plain: Any) -> Any:
    """Build a mapping of a class that msgspec does not know, such as `frozendict[str, int]`."""
    mapping_class: Any = get_origin(wanted) or wanted
    if issubclass(mapping_class, Mapping):
        return mapping_class(_converted(plain, dict.__class_getitem__(get_args(wanted) or (Any, Any))))
    return plain


def _frozen(plain: Any) -> Any:
    """Replace lists, sets and dicts by their hashable counterparts."""
    if type(plain) is list:
        return tuple(map(_frozen, plain))
    if type(plain) is dict:
        return frozendict({key: _frozen(item) for key, item in plain.items()})
    return frozenset(plain) if type(plain) is set else plain


def _check_no_field_is_lost(plain: Any, value: Any) -> None:
    """Raise ValueError for a field that the declared class lacks. msgspec would drop a misspelled field, or that of a subclass."""
    if isinstance(plain, list) and isinstance(value, tuple):
        for plain_item, item in zip(plain, value, strict=False):
            _check_no_field_is_lost(plain_item, item)
    elif isinstance(plain, dict) and not isinstance(value, Mapping | msgspec.Struct):  # A Struct has an option of its own for this.
        for field, plain_item in plain.items():
            if not hasattr(value, field):
                raise ValueError(f"{type(value).__name__} has no field {field!r}")
            _check_no_field_is_lost(plain_item, getattr(value, field))


def _type_name(annotation: Any) -> str:
    return annotation.__name__ if isinstance(annotation, type) else str(annotation)
