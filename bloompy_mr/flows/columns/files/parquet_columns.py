"""Prepares columns for `bloompy_mr.flows.formats.parquet_writer`, with the types that pyarrow would infer from their Python values.

This is faster than that inference, and does not import pandas. Unusual columns are left to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.language.collection_options.arrow import table_of
from bloompy.schema import Column
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    MAX_EXACT_INTEGER,
    Array,
    RowFallback,
    as_numpy,
    from_python,
    python_type_of,
    to_python,
)
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed
from bloompy_mr.flows.columns.arrays.mixed_decimals import with_same_places
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.type_conversion import without_none

_MAX_DIGITS = 38
"""A decimal of 128 bits has so many digits."""


def from_array(column: Column, array: Array) -> Array | None:
    """Return an array in the type for a declared column, or None if its values must be converted one by one."""
    declared, _ = without_none(column.type)
    if is_mixed(array):
        with suppress(RowFallback):
            array = with_same_places(array)
    if is_mixed(array) or array.null_count == len(array) or declared not in (Any, object, python_type_of(array.type)):
        return None
    if pa.types.is_decimal(array.type):
        digits = len(str(np.abs(as_numpy(pc.drop_null(array))).max()))
        return array.view(pa.decimal128(max(digits, array.type.scale), array.type.scale))
    if getattr(array.type, "tz", None):  # pyarrow has its own names for zones, so let it convert one time.
        return array.view(table_of([column], [to_python(pc.drop_null(array).slice(0, 1))]).column(0).type)
    return array


def from_plain_values(column: Column, values: Sequence[Any]) -> Array | None:
    """Do as `from_array` does for Python values."""
    declared, _ = without_none(column.type)
    kinds = set(map(type, values)) - {type(None)}
    if not kinds and declared in (int, float, str, bool):
        return pa.nulls(len(values), ARROW_TYPES[declared])
    if kinds == {Decimal}:
        return _from_decimals(values) if declared in (Any, object, Decimal) else None
    if declared is float and int in kinds:
        values = [float(value) if type(value) is int and abs(value) <= MAX_EXACT_INTEGER else value for value in values]
    try:
        return from_array(column, from_python(values))
    except RowFallback:
        return None


def _from_decimals(values: Sequence[Decimal | None]) -> Array | None:
    """Convert decimals, which may differ in their places, by way of their texts."""
    texts = from_python([None if value is None else str(value) for value in values], str)
    digits = pc.utf8_ltrim(pc.drop_null(texts), "-0")
    if not pc.all_(pc.match_substring_regex(digits, "^[0-9.]*$")).as_py():
        return None
    fraction_lengths = as_numpy(pc.utf8_length(pc.utf8_ltrim(digits, "0123456789")))  # These include the point.
    places = max(int(fraction_lengths.max()) - 1, 0)
    precision = max(int((as_numpy(pc.utf8_length(digits)) - fraction_lengths).max()) + places, 1)
    return pc.cast(texts, pa.decimal128(precision, places)) if precision <= _MAX_DIGITS else None
