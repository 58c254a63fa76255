"""Writes the values of a history as Python text, and reads them back as equal values.

The text consists of literals, and of a few names for values that have no literal: `inf`, `nan`, `Decimal('1.5')`,
`datetime.date(2026, 1, 31)`, `Map({'a': 1})`. Nothing else is evaluated, so reading a file cannot run other code.
"""

from __future__ import annotations

import ast
import datetime
from collections.abc import Callable, Mapping
from decimal import Decimal
from fractions import Fraction
from typing import Any
from uuid import UUID

from bloompy.base.human_readable_text import printable
from bloompy.errors import HistoryError
from bloompy.lattices import Bag, Map

_CONSTRUCTORS: Mapping[str, Callable[..., Any]] = {
    "set": frozenset,
    "frozenset": frozenset,
    "complex": complex,
    "Decimal": Decimal,
    "Fraction": Fraction,
    "UUID": UUID,
    "Map": Map,
    "Bag": Bag,
    "datetime.datetime": datetime.datetime,
    "datetime.date": datetime.date,
    "datetime.time": datetime.time,
    "datetime.timedelta": datetime.timedelta,
    "datetime.timezone": datetime.timezone,
}
"""The only functions that a text may call, by their names in the text."""
_CONSTANTS: Mapping[str, Any] = {"inf": float("inf"), "nan": float("nan"), "datetime.timezone.utc": datetime.UTC}
_TYPES_WITH_READABLE_REPR = (Decimal, Fraction, UUID, datetime.datetime, datetime.date, datetime.time, datetime.timedelta)
"""The types whose `repr` is a call that creates the value again."""
_MAX_DECIMAL_BITS = 10_000
"""An integer with more bits is written in hexadecimal, because Python limits the length of decimal integers."""


def written(value: Any) -> str:
    """Format a value as text that `value_of` can parse back into an equal value.

    Sets are sorted, so that the text does not depend on the hash seed.

    Raises:
        HistoryError: the type of the value is not supported.
    """
    match value:
        case None | bool():
            return repr(value)
        case int():
            # We call `int.__repr__` so that a subclass, such as an `IntEnum`, is also written as a plain number.
            return hex(value) if value.bit_length() > _MAX_DECIMAL_BITS else int.__repr__(value)
        case float():
            return repr(float(value))
        case complex():
            return f"complex({value.real!r}, {value.imag!r})"
        case str():
            return str.__repr__(value)
        case bytes():
            return bytes.__repr__(value)
        case tuple():
            return f"({', '.join(map(written, value))}{',' * (len(value) == 1)})"
        case frozenset() | set():
            return f"{{{', '.join(sorted(map(written, value)))}}}" if value else "set()"
        case dict():
            return f"{{{', '.join(f'{written(key)}: {written(item)}' for key, item in value.items())}}}"
        case Map():
            return f"Map({written(dict(value))})"
        case Bag():
            return f"Bag({written(value._unordered_counts())})"
    if type(value) is datetime.datetime and value.tzinfo is not None:
        # A named time zone cannot be read back, so it is replaced by its offset from UTC.
        return repr(value.astimezone(datetime.timezone(value.utcoffset() or datetime.timedelta())))
    if type(value) in _TYPES_WITH_READABLE_REPR and type(getattr(value, "tzinfo", None)) in (type(None), datetime.timezone):
        return repr(value)
    hint = "use numbers, strings, dates, tuples and sets, or convert it with history.map(…)"
    raise HistoryError(f"{printable(repr(value)[:80])} cannot be written as text", hint=hint)


def value_of(text: str) -> Any:
    """Return the value that `text` stands for.

    Raises:
        ValueError, SyntaxError: the text is not a supported value.
        ArithmeticError, TypeError: a constructor, such as `Decimal`, rejects its arguments.
    """
    return _evaluate(ast.parse(text.strip(), mode="eval").body)


def _evaluate(node: ast.expr) -> Any:
    """Evaluate a parsed value. Lists become tuples, and sets become frozensets."""
    match node:
        case ast.Tuple(elements) | ast.List(elements):
            return tuple(map(_evaluate, elements))
        case ast.Set(elements):
            return frozenset(map(_evaluate, elements))
        case ast.Dict(keys, values) if None not in keys:
            return {_evaluate(key): _evaluate(item) for key, item in zip(keys, values, strict=True) if key is not None}
        case ast.UnaryOp(ast.USub(), operand) if isinstance(value := _evaluate(operand), int | float | complex):
            return -value
        case ast.Name() | ast.Attribute() if (name := ast.unparse(node)) in _CONSTANTS:
            return _CONSTANTS[name]
        case ast.Call(function, arguments, named) if (name := ast.unparse(function)) in _CONSTRUCTORS:
            return _CONSTRUCTORS[name](*map(_evaluate, arguments), **{str(keyword.arg): _evaluate(keyword.value) for keyword in named})
    return ast.literal_eval(node)
