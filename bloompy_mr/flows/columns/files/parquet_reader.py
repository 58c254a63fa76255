"""Reads Parquet files into columns, and casts them to the types that rules compute with. `reader_dispatch` calls this module."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.schema import Column, PlainRow
from bloompy_mr.flows.columns.array_conversion import (
    ARROW_TYPES,
    MAX_EXACT_INTEGER,
    Array,
    RowFallback,
    as_numpy,
    dictionary_decoded,
    from_numpy,
    from_python,
    is_dictionary,
)
from bloompy_mr.flows.columns.decimals import MAX_DIGITS, decimal_type
from bloompy_mr.flows.columns.epochs import check_years
from bloompy_mr.flows.columns.files.rows_reader import UNTYPED, declared_or_sampled_types
from bloompy_mr.flows.columns.tables import ColumnTable, table_of
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.parquet import ParquetBatch, ParquetReader
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.formats.type_conversion import without_none
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split

BATCH_ROWS = 1 << 17
"""A table has at most this many rows."""


def kinds_of(reader: ParquetReader, sample_rows: Callable[[], Sequence[PlainRow]]) -> Mapping[int, Any]:
    """Return the Python type of each column by position, including the extra columns `file` and `at` (a row's path and position).

    The type of an untyped column is inferred from the rows that `sample_rows` returns. None means that a column is not supported.
    """
    return dict(enumerate([*declared_or_sampled_types(reader.shape.columns, sample_rows), str, int]))


def tables(
    reader: ParquetReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the rows of a split as tables, each with the fraction of the split that has been read.

    If the columns of a batch do not have the declared types, the ordinary row-by-row reader converts that batch.

    Args:
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good records and the skipped ones.
    """
    shape = reader.shape
    piece_count = len(split.pieces)
    for number, piece in enumerate(split.pieces):
        path = from_python([shape.name(piece.path)])
        for batch in reader.batches(files, piece, frozenset(wanted), BATCH_ROWS, keeps_codes=True):
            row_count = batch.count
            try:
                columns = {i: _convert_column(batch, i, shape.columns[i], wanted.get(i)) for i in shape.needed(frozenset(wanted))}
                # The extra columns `file` and `at` follow the declared columns.
                if len(shape.columns) in wanted:
                    columns[len(shape.columns)] = pa.DictionaryArray.from_arrays(from_numpy(np.zeros(row_count, np.int32)), path)
                if len(shape.columns) + 1 in wanted:
                    columns[len(shape.columns) + 1] = from_numpy(np.arange(batch.at, batch.at + row_count))
                table = ColumnTable(columns, row_count)
                bad.good += row_count
            except RowFallback:
                table = table_of(shape.rows(batch.records(shape.columns), piece.path, frozenset(wanted), bad), wanted)
            yield (number + batch.done) / piece_count, table


def _convert_column(batch: ParquetBatch, i: int, column: Column, kind: Any) -> Array:
    """Return column `i` of a batch, cast to the pyarrow type that rules compute with.

    Args:
        column: the declaration of the column.
        kind: the type that the rules expect, or None if no rule reads the column. It matters only for an untyped column.

    Raises:
        RowFallback: the values do not fit the declared type, or no array can hold that type.
    """
    declared, optional = without_none(column.type)
    untyped = declared in UNTYPED
    kind = kind if untyped else declared
    if kind not in ARROW_TYPES:
        raise RowFallback("another type")
    array = batch.arrays[i] if i in batch.arrays else pa.repeat(from_python([batch.constants[i]], kind)[0], batch.count)
    if is_dictionary(array) and kind is str and not array.null_count and not array.dictionary.null_count:
        return pa.DictionaryArray.from_arrays(pc.cast(array.indices, pa.int32()), _as_kind(array.dictionary, str))
    array = dictionary_decoded(array)
    if array.null_count and not (optional or untyped):
        raise RowFallback("another type")
    if declared is float and pa.types.is_decimal(array.type):
        # Both numbers are exact as floats, so the division rounds once, as `float(decimal)` does.
        unscaled = as_numpy(_as_kind(array, Decimal))
        if np.abs(unscaled).max(initial=0) > MAX_EXACT_INTEGER:
            raise RowFallback("decimals of many digits")
        return from_numpy(unscaled / 10.0**array.type.scale)
    return _as_kind(array, kind, takes_integers=declared is float)


def _as_kind(array: Array, kind: Any, takes_integers: bool = False) -> Array:
    """Cast an array to the pyarrow type for `kind`. Raises `RowFallback` if it has other values."""
    if not ((takes_integers and pa.types.is_integer(array.type)) or any(has_type(array.type) for has_type in _TYPE_TESTS[kind])):
        raise RowFallback("another type")
    type_ = ARROW_TYPES[kind]
    if kind is datetime:
        type_ = pa.timestamp("us", array.type.tz)
    elif kind is Decimal:
        if not 0 <= array.type.scale <= MAX_DIGITS:
            raise RowFallback("decimals of many digits")
        type_ = decimal_type(array.type.scale)
        if array.type.id == type_.id and array.type.precision <= MAX_DIGITS:
            return array.view(type_)
    try:
        if array.type != type_:
            array = pc.cast(array, type_)
        if kind is str:
            array.validate(full=True)  # This checks that the strings are valid UTF-8.
        elif kind in (date, datetime):
            check_years(array)
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError, ValueError) as error:  # Older pyarrow lacks some casts.
        raise RowFallback(str(error)) from None
    return array


_TYPE_TESTS: dict[Any, tuple[Callable[[Any], bool], ...]] = {
    int: (pa.types.is_integer,),
    float: (pa.types.is_floating,),
    str: (pa.types.is_string, pa.types.is_large_string, pa.types.is_string_view),
    bool: (pa.types.is_boolean,),
    date: (pa.types.is_date,),
    datetime: (pa.types.is_timestamp,),
    Decimal: (pa.types.is_decimal,),
}
"""For each Python type, the predicates that recognise the matching pyarrow types."""
