"""Converts the fields of records to the declared types of their columns, a whole column at a time.

`from_texts` builds a parser for strings, as in CSV. `from_values` builds a parser for values that are already typed, as in JSON and
Parquet. `parse_values` applies either parser to a column, and finds out which values do not fit.

We check the values ourselves, because a library may be too lenient. For example, DuckDB reads 1.5 in a column of integers as 2.
"""

from __future__ import annotations

import re
import typing
from collections.abc import Callable, Sequence
from contextlib import suppress
from decimal import Context, Decimal, InvalidOperation
from functools import cache, partial
from typing import Any

import msgspec
from attrs import frozen

from bloompy.schema import Column
from bloompy_mr.flows.formats.error_hints import MismatchedColumn, remedy_for
from bloompy_mr.flows.formats.iso_times import SHAPES, parse_iso, type_with_times, with_times_parsed
from bloompy_mr.flows.formats.number_date_normalization import with_ascii_signs
from bloompy_mr.flows.formats.value_notation import ValueNotation

type Parse = Callable[[Sequence[Any]], Sequence[Any]]
"""A parser for a column. It converts each value independently, and raises one of `CONVERSION_ERRORS` if any value does not fit."""

CONVERSION_ERRORS = (ValueError, TypeError, LookupError, ArithmeticError, msgspec.MsgspecError)
_BOOLEANS = {"true": True, "t": True, "yes": True, "y": True, "1": True, "false": False, "f": False, "no": False, "n": False, "0": False}
_NONE = type(None)


@frozen
class RecordProblem:
    """What is wrong with a record, and what the user can do about it.

    Attributes:
        why: the problem, such as "price is missing".
        remedy: the hint, or a function that computes it. Computing a hint can be slow, and few hints are ever shown.
    """

    why: str
    remedy: str | Callable[[], str] = ""

    @property
    def advice(self) -> str:
        """The hint as a string. It is computed now if necessary."""
        return self.remedy if isinstance(self.remedy, str) else self.remedy()


def parse_values(
    parser_for: Callable[[Any], Parse],
    column: Column,
    fields: Sequence[Any],
    problems: dict[int, RecordProblem],
    notation: ValueNotation | None = None,
) -> Sequence[Any]:
    """Convert the fields of one column to its declared type. A field that does not fit becomes None, and gets an entry in `problems`.

    Args:
        parser_for: returns the parser for a type; usually `from_texts` or `from_values`.
        problems: the problems of bad records, by their index. An existing entry is not replaced.
        notation: how the file writes numbers, dates and missing values. Pass None if the fields are already typed.
    """
    parse = parser_for(column.type)
    if notation is not None:
        parse = notation.around(*without_none(column.type), parse)
    try:
        return parse(fields)
    except CONVERSION_ERRORS:
        values: list[Any] = []
    # Some field does not fit. Retry in small batches, so that only the batches with a bad field are parsed one by one.
    for begin in range(0, len(fields), _RETRY_BATCH_SIZE):
        batch = fields[begin : begin + _RETRY_BATCH_SIZE]
        try:
            values += parse(batch)
            continue
        except CONVERSION_ERRORS:
            pass
        for i, field in enumerate(batch, begin):
            try:
                values += parse([field])
            except CONVERSION_ERRORS:
                values.append(None)
                problems.setdefault(i, _problem_with(column, field, fields, notation))
    return values


_RETRY_BATCH_SIZE = 64


# -- parsing strings


def from_texts(annotation: Any) -> Parse:
    """Return the parser that converts strings to the type `annotation`.

    An empty string becomes None if the type allows None. Surrounding spaces are ignored, unless the column holds strings.
    """
    kind, optional = without_none(annotation)
    parse = _TEXT_PARSERS.get(kind) or partial(_map_list, _json_cell_parser(kind))
    if optional:
        parse = partial(_parse_optional, parse)
    return parse if kind in TEXTUAL else partial(_parse_stripped, parse)


TEXTUAL = (Any, object, str)
"""The declared types whose columns keep their strings unchanged."""


def _parse_stripped(parse: Parse, texts: Sequence[str]) -> Sequence[Any]:
    """Parse strings, ignoring surrounding whitespace. Whitespace is rare, so the strings are stripped only after a failure."""
    try:
        return parse(texts)
    except CONVERSION_ERRORS:
        stripped = list(map(str.strip, texts))
        if stripped == texts:
            raise
    return parse(stripped)


def _unchanged(values: Sequence[Any]) -> Sequence[Any]:
    return values


def _parse_integers(texts: Sequence[str]) -> Sequence[int]:
    """Parse integers. The JSON decoder handles most of them, twice as fast as `int`. `1e3` is not accepted."""
    try:
        integers = _json_integers(f"[{','.join(texts)}]")
        if len(integers) == len(texts):  # The lengths differ if a string contains a comma.
            return integers
    except msgspec.MsgspecError, UnicodeEncodeError:
        pass
    return list(map(_parse_integer, texts))


_json_integers = msgspec.json.Decoder(list[int]).decode
_WHOLE_NUMBER = re.compile(r"\s*([+-]?\d+)(?:\.0*)?\s*")


def _parse_integer(text: str) -> int:
    """Parse an integer. The form `12.0` is accepted too, because some programs write all numbers as floats.

    The digits are parsed directly, because going through a float could round a large number.
    """
    if match := _WHOLE_NUMBER.fullmatch(with_ascii_signs(text)):
        return int(match[1])
    raise ValueError(f"{text!r} is not a whole number")


def _parse_floats(texts: Sequence[str]) -> Sequence[float]:
    """Parse floats.

    This uses msgspec, which is three times as fast as `float`. It falls back to `float` for forms such as `1e400` and `.5`.
    """
    if "-0" in texts:  # msgspec would read "-0" as 0, and lose the sign.
        texts = ["-0.0" if text == "-0" else text for text in texts]
    try:
        return _quick_floats(texts)  # type: ignore[no-any-return]
    except msgspec.ValidationError:
        return list(map(partial(_parse_number, float), texts))


_quick_floats = partial(msgspec.convert, type=list[float], strict=False)


def _parse_number(kind: type, text: str) -> Any:
    """Parse a float or a Decimal.

    Python accepts underscores, as in 1_000. In a data file, such a string is an identifier, so this function rejects it.
    """
    if "_" in text:
        raise ValueError(f"{text!r} is not a number")
    return Decimal(with_ascii_signs(text), _STRICT) if kind is Decimal else kind(with_ascii_signs(text))


_STRICT = Context(traps=[InvalidOperation])
"""If the caller's context lacks this trap, `Decimal` makes NaN of any text. A context never rounds what the constructor reads."""


def _map_list(function: Callable[[Any], Any], values: Sequence[Any]) -> list[Any]:
    return list(map(function, values))


_TEXT_PARSERS: dict[Any, Parse] = {
    Any: _unchanged,
    object: _unchanged,
    str: _unchanged,
    int: _parse_integers,
    float: _parse_floats,
    bool: lambda texts: [_BOOLEANS[text.strip().lower()] for text in texts],
    Decimal: partial(_map_list, partial(_parse_number, Decimal)),
    **{kind: partial(parse_iso, kind) for kind in SHAPES},
}
"""Maps each type that has a standard text form to its parser for strings."""


def _json_cell_parser(annotation: Any) -> Callable[[str], Any]:
    """Return a function that parses one string into a type that has no standard text form. Tuples, sets and objects are written as JSON."""
    decode = msgspec.json.Decoder(annotation).decode
    convert = partial(msgspec.convert, type=annotation, strict=False)
    with_times = _time_parser(annotation)

    def parse(text: str) -> Any:
        if text[:1] not in ("[", "{"):
            return freeze(convert(with_times([text])[0]))
        if _FINE_FRACTION.search(text):
            text = _encode_exactly(with_times([decode_exactly(text)])[0]).decode()
        return freeze(decode(text))

    return parse


_FINE_FRACTION = re.compile(r'\.\d{7}[^",]*"')
"""Finds a text in JSON that msgspec would round if it is a time."""
decode_exactly = msgspec.json.Decoder(float_hook=Decimal).decode
"""Decodes JSON. Numbers with a fraction become Decimals, because a float keeps only 17 digits."""
_encode_exactly = msgspec.json.Encoder(decimal_format="number").encode


def _time_parser(annotation: Any) -> Parse:
    """Return a function that parses the times within values of this type. It looks at the type only when it is first called."""
    described = cache(partial(type_with_times, annotation))
    return lambda values: values if (kind := described()) is None else [with_times_parsed(kind, value) for value in values]


def _parse_optional(parse: Parse, texts: Sequence[str]) -> Sequence[Any]:
    """Apply `parse` to the non-empty strings, and return None for each empty one."""
    if "" not in texts:
        return parse(texts)
    values = iter(parse([text for text in texts if text]))
    return [next(values) if text else None for text in texts]


# -- converting values of JSON and Parquet


def from_values(annotation: Any) -> Parse:
    """Return the parser that converts values of JSON or Parquet to the type `annotation`."""
    kind, optional = without_none(annotation)
    if kind in (Any, object):
        return _freeze_all
    exact_types = {kind, _NONE} if optional else {kind}
    convert = partial(msgspec.convert, type=list[annotation])
    with_times = _time_parser(annotation)

    def parse(values: Sequence[Any]) -> Sequence[Any]:
        """Convert a column to the declared type. Raises one of `CONVERSION_ERRORS` if a value does not fit."""
        # Usually all values have exactly the declared type, and need no conversion.
        if kind in _TEXT_PARSERS and exact_types.issuperset(map(type, values)):
            return values
        if kind in SHAPES and set(map(type, values)) == {str}:
            return parse_iso(kind, values)
        if kind in SHAPES:
            values = [parse_iso(kind, [value])[0] if type(value) is str else value for value in values]
        try:
            return _freeze_all(convert(values if kind in _TEXT_PARSERS else with_times(values)))
        except msgspec.ValidationError:
            if kind not in (int, float):
                raise
            return [None if value is None and optional else _lenient_number(kind, value) for value in values]

    return parse


def _lenient_number(kind: type, value: Any) -> Any:
    """Convert a value to int or float. Also accept a number in a string, and 12.0 for an int, because some programs write these."""
    if isinstance(value, str):
        return _TEXT_PARSERS[kind]([value])[0]
    if kind is int and isinstance(value, float) and value.is_integer() and abs(value) < _MAX_EXACT_INTEGER:
        return int(value)
    return msgspec.convert(value, kind)


_MAX_EXACT_INTEGER = 2**53
"""At this magnitude and above, a float may differ from the integer that was written in the file."""


def _freeze_all(values: Sequence[Any]) -> Sequence[Any]:
    """Apply `freeze` to all values. Return the same sequence if none of them needs it."""
    return values if _TYPES_TO_FREEZE.isdisjoint(map(type, values)) else list(map(freeze, values))


_TYPES_TO_FREEZE = frozenset({list, dict, tuple, set, type(msgspec.UNSET)})


def freeze(value: Any) -> Any:
    """Return a value in a form that a row can hold: lists become tuples, and sets become frozensets.

    Raises:
        TypeError: the value is or contains a dict, or it is `msgspec.UNSET`, which marks a missing field.
    """
    if type(value) in (list, tuple):
        return tuple(map(freeze, value))
    if type(value) is dict or value is msgspec.UNSET:
        raise TypeError(f"{value} cannot be in a row")
    return frozenset(value) if type(value) is set else value


# -- inspecting types


def is_untyped(annotation: Any) -> bool:
    """Return whether a column's declaration says nothing about its values."""
    return without_none(annotation)[0] in (Any, object)


def without_none(annotation: Any) -> tuple[Any, bool]:
    """Return a type without its `| None`, and whether it allowed None. For `int | None`, the result is `(int, True)`."""
    if typing.get_origin(annotation) is not typing.Union:
        return annotation, False
    members = [member for member in typing.get_args(annotation) if member is not _NONE]
    is_optional = len(members) < len(typing.get_args(annotation))
    return typing.Union[tuple(members)], is_optional  # noqa: UP007  # The union is built at run time, so `|` cannot be used.


def unreadable_type(columns: Sequence[Column]) -> str:
    """Describe the first type that only a `.rows` file can have, such as a union of classes. Return "" if there is none."""
    for column in columns:
        try:
            from_texts(column.type)
        except TypeError as error:
            return f"values of type {column.text} ({error})"
    return ""


def contains_type(annotation: Any, kind: type) -> bool:
    """Return whether a type is `kind` or contains it, as `tuple[Decimal, ...]` contains Decimal."""
    return annotation is kind or any(contains_type(argument, kind) for argument in typing.get_args(annotation))


def witness_column(columns: Sequence[Column]) -> int | None:
    """Return the position of a column that can detect lines that are not records, or None if all columns hold strings.

    A repeated header line is detected because its field fails to convert. Any column that does not hold strings will do for that.
    This function prefers a column that also rejects an empty field, because that column detects blank lines, too.
    """
    typed = [i for i, column in enumerate(columns) if without_none(column.type)[0] not in TEXTUAL]
    return next((i for i in typed if not fits_blank(columns[i])), typed[0] if typed else None)


def fits_blank(column: Column) -> bool:
    """Return whether an empty string converts to a value of this column."""
    with suppress(*CONVERSION_ERRORS):
        from_texts(column.type)([""])
        return True
    return False


def _problem_with(column: Column, value: Any, fields: Sequence[Any], notation: ValueNotation | None) -> RecordProblem:
    """Return the `RecordProblem` for a value that does not fit its column.

    `fields` holds all values of the column in this batch. They are used to compute the hint.
    """
    kind = column.text or "a plain value"
    if value is None or value is msgspec.UNSET:
        return RecordProblem(
            f"{column.name} is missing", f'if it may be missing, declare it "{column.name}: {column.text or "str"} | None"'
        )
    value_text = f"{value!r:.60}" if isinstance(value, str) else f"{value!r:.60} ({type(value).__name__})"
    mismatch = MismatchedColumn(column.name, *without_none(column.type), fields, notation)
    return RecordProblem(f"{column.name} is {value_text}, but must be {kind}", partial(remedy_for, mismatch, value))
