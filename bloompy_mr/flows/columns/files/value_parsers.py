"""Parses the columns that pyarrow's CSV parser has left as strings, because of their type or of an odd value.

A vectorised parser takes the strings in a usual notation. Python parses the others, once for each distinct string.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal

import numpy as np
import pyarrow as pa

from bloompy.schema import Column
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    Array,
    NumpyArray,
    as_numpy,
    column_of,
    dictionary_encoded,
    from_pieces,
    from_python,
)
from bloompy_mr.flows.columns.arrays.decimals import parse_decimals
from bloompy_mr.flows.columns.arrays.epochs import check_years
from bloompy_mr.flows.columns.arrays.mixed_arrays import Piece, taken
from bloompy_mr.flows.columns.files.datetime_parser import parse_datetimes
from bloompy_mr.flows.columns.operators.python_operators import is_plain_number
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.type_conversion import RecordProblem, from_texts, parse_values, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation


def parse_column(texts: Array, column: Column, kind: type, missing: Array, notation: ValueNotation) -> tuple[Array, NumpyArray]:
    """Parse a string array, and return the values, which may be mixed, and a mask of the strings that were parsed.

    Args:
        column: the declaration of the column.
        kind: the type of the column, without `| None`.
        missing: the strings that mean None, if the column allows None.
        notation: how the file writes numbers and dates.
    """
    is_parsed = np.ones(len(texts), bool)
    if not len(texts):
        return from_python([], kind), is_parsed
    _, is_optional = without_none(column.type)
    is_marker = as_numpy(pc.is_in(texts, missing)).view(bool) if is_optional or notation.null else ~is_parsed
    pieces = []
    if is_optional and len(null_rows := np.flatnonzero(is_marker)):
        pieces.append((null_rows, pa.nulls(len(null_rows), ARROW_TYPES[kind])))
    is_open = ~is_marker
    rows = np.flatnonzero(is_open)
    for positions, values in _parse_usual(_only(texts, rows), kind, notation) if len(rows) else ():
        if len(values) == len(texts):
            return values, is_parsed
        pieces.append((rows[positions], values))
        is_open[rows[positions]] = False
    if len(rows := np.flatnonzero(is_open if is_optional else is_open | is_marker)):
        values, is_parsed[rows] = _parse_in_python(_only(texts, rows), column, kind, notation)
        pieces.append((rows, values))
    return from_pieces(piece for piece in pieces if len(piece[0])), is_parsed


def _only(array: Array, rows: NumpyArray) -> Array:
    return array if len(rows) == len(array) else taken(array, rows)


def _parse_usual(texts: Array, kind: type, notation: ValueNotation) -> list[Piece]:
    """Parse those strings that Python is certain to read in the same way."""
    has_plain_numbers = (notation.decimal, notation.thousands) == (".", "")
    if kind is date and not notation.dates:
        with suppress(ValueError):  # pyarrow accepts only the form 2024-03-31.
            days = pc.cast(texts, pa.date32())
            check_years(days)
            return [(np.arange(len(days)), days)]
    elif kind is datetime:
        return parse_datetimes(texts, notation)
    elif kind is Decimal and has_plain_numbers:
        return parse_decimals(texts)
    elif kind is int or (kind is float and notation.decimal == "."):
        rows = np.flatnonzero(as_numpy(is_plain_number(texts, ARROW_TYPES[kind])))
        return [(rows, pc.cast(_only(texts, rows), ARROW_TYPES[kind]))]
    return []


def _parse_in_python(texts: Array, column: Column, kind: type, notation: ValueNotation) -> tuple[Array, NumpyArray]:
    """Parse each distinct string, and copy the result to all rows with that string."""
    texts = dictionary_encoded(texts)
    problems = dict[int, RecordProblem]()
    values = column_of(parse_values(from_texts, column, texts.dictionary.to_pylist(), problems, notation), kind)
    is_parsed = np.ones(len(values), bool)
    is_parsed[list(problems)] = False
    codes = as_numpy(texts.indices)
    return taken(values, codes), is_parsed[codes]
