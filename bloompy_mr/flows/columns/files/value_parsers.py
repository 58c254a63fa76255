"""Parses columns of bools, dates, datetimes and decimals. These types have too many notations for pyarrow's parser.

So Python parses them instead, once for each distinct string. Datetimes and decimals have a faster, vectorised parser, which is tried first.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal

import numpy as np
import pyarrow as pa

from bloompy.schema import Column
from bloompy_mr.flows.columns.array_conversion import Array, NumpyArray, as_numpy, dictionary_encoded, from_python, null_scalar
from bloompy_mr.flows.columns.decimals import parse_decimals
from bloompy_mr.flows.columns.epochs import check_years
from bloompy_mr.flows.columns.files.datetime_parser import parse_datetimes
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.type_conversion import RecordProblem, from_texts, parse_values, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation

TYPES_WITH_MANY_NOTATIONS = (bool, date, datetime, Decimal)
"""The types of the columns that `parse_column` parses."""


def parse_column(texts: Array, column: Column, kind: type, missing: Array, notation: ValueNotation) -> tuple[Array, NumpyArray]:
    """Parse a string array, and return the values and a mask of the strings that were parsed.

    Args:
        column: the declaration of the column.
        kind: the type of the column, without `| None`.
        missing: the strings that mean None, if the column allows None.
        notation: how the file writes numbers and dates.

    Raises:
        RowFallback: the values do not fit into one array, for example because they have several time zones.
    """
    if kind is date and notation == ValueNotation():
        with suppress(ValueError):  # pyarrow accepts only the form 2024-03-31, which Python reads in the same way.
            days = pc.cast(texts, pa.date32())
            check_years(days)
            return days, np.ones(len(days), bool)
    if kind is datetime or kind is Decimal and (notation.decimal, notation.thousands) == (".", ""):
        values, is_parsed = parse_datetimes(texts, notation) if kind is datetime else parse_decimals(texts)
        _, is_optional = without_none(column.type)
        if is_optional:
            is_missing = pc.is_in(texts, missing)
            values = pc.if_else(is_missing, null_scalar(values.type), values)
            is_parsed = is_parsed | as_numpy(is_missing).view(bool)
        if np.count_nonzero(is_parsed) * _TEXTS_PER_FAILURE >= len(is_parsed) * (_TEXTS_PER_FAILURE - 1):
            return values, is_parsed
    # Let Python parse the distinct strings, and then copy each result to all rows with that string.
    texts = dictionary_encoded(texts)
    problems = dict[int, RecordProblem]()
    values = from_python(parse_values(from_texts, column, texts.dictionary.to_pylist(), problems, notation), kind)
    is_parsed = np.ones(len(values), bool)
    is_parsed[list(problems)] = False
    return pc.take(values, texts.indices), is_parsed[as_numpy(texts.indices)]


_TEXTS_PER_FAILURE = 50
"""A vectorised parser may fail on at most one string out of this many. If it fails more often, Python parses the whole column."""
