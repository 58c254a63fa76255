"""Reads Parquet files into columns, and casts them to the types that rules compute with. `reader_dispatch` calls this module."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.schema import Column, PlainRow
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    MAX_EXACT_INTEGER,
    Array,
    RowFallback,
    as_numpy,
    dictionary_decoded,
    from_numpy,
    from_python,
    is_dictionary,
    null_scalar,
)
from bloompy_mr.flows.columns.arrays.decimals import MAX_DIGITS, decimal_type, to_unscaled
from bloompy_mr.flows.columns.arrays.epochs import check_years
from bloompy_mr.flows.columns.batches.tables import ColumnTable, table_of
from bloompy_mr.flows.columns.files.rows_reader import UNTYPED, declared_or_sampled_types
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.parquet import ParquetBatch, ParquetReader
from bloompy_mr.flows.formats.reader import Bad, RowShape
from bloompy_mr.flows.formats.type_conversion import without_none
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split

BATCH_ROWS = 1 << 17
"""A table has at most this many rows."""
FEW_ROWS = 1 << 11
"""A batch with an odd value is cut until its parts have at most this many rows."""
_PARTS = 8
"""Each cut gives so many parts."""


def kinds_of(reader: ParquetReader, sample_rows: Callable[[], Sequence[PlainRow]]) -> Mapping[int, Any]:
    """Return the Python type of each column by position, including the extra columns `file` and `at` (a row's path and position).

    The type of an untyped column is inferred from the rows that `sample_rows` returns. None means that a column is not supported.
    """
    return dict(enumerate([*declared_or_sampled_types(reader.shape.columns, sample_rows), str, int]))


def tables(
    reader: ParquetReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the rows of a split as tables, each with the fraction of the split that has been read.

    If a value does not fit its declared type or an array, the ordinary row-by-row reader converts the rows around it.

    Args:
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good records and the skipped ones.
    """
    for number, piece in enumerate(split.pieces):
        for batch in reader.batches(files, piece, frozenset(wanted), BATCH_ROWS, keeps_codes=True):
            for table in _tables_of(batch, reader.shape, piece.path, wanted, bad):
                yield (number + batch.done) / len(split.pieces), table


def _tables_of(batch: ParquetBatch, shape: RowShape, path: str, wanted: Mapping[int, Any], bad: Bad) -> Iterator[ColumnTable]:
    """Yield the rows of a batch in order: as one table, or as several if it has odd values."""
    count = batch.count
    try:
        columns = {i: _convert_column(batch, i, shape.columns[i], wanted.get(i)) for i in shape.needed(frozenset(wanted))}
    except RowFallback as error:
        if count <= FEW_ROWS or isinstance(error, _OtherType):
            yield table_of(shape.rows(batch.records(shape.columns), path, frozenset(wanted), bad), wanted)
            return
        size = -(-count // _PARTS)
        for begin in range(0, count, size):
            yield from _tables_of(batch.part(begin, min(begin + size, count)), shape, path, wanted, bad)
        return
    # The extra columns `file` and `at` follow the declared columns.
    if len(shape.columns) in wanted:
        columns[len(shape.columns)] = pa.DictionaryArray.from_arrays(from_numpy(np.zeros(count, np.int32)), from_python([shape.name(path)]))
    if len(shape.columns) + 1 in wanted:
        columns[len(shape.columns) + 1] = from_numpy(np.arange(batch.at, batch.at + count))
    bad.good += count
    yield ColumnTable(columns, count)


class _OtherType(RowFallback):
    """The type of a column does not fit, so a part of the batch would fail, too."""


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
        raise _OtherType
    array = batch.arrays[i] if i in batch.arrays else pa.repeat(from_python([batch.constants[i]], kind)[0], batch.count)
    if is_dictionary(array) and (kind is not str or array.dictionary.null_count or len(array.dictionary) > 4 * len(array)):
        array = dictionary_decoded(array)
    if array.null_count and not (optional or untyped):
        raise RowFallback("None where there must be a value")
    if is_dictionary(array):
        return _coded_texts(array)
    if declared is float and pa.types.is_decimal(array.type):
        # Both numbers are exact as floats, so the division rounds once, as `float(decimal)` does.
        unscaled = np.where(as_numpy(pc.is_valid(array)), to_unscaled(_as_kind(array, Decimal)), 0)
        if np.abs(unscaled).max(initial=0) > MAX_EXACT_INTEGER:
            raise RowFallback("decimals of many digits")
        floats = from_numpy(unscaled / 10.0**array.type.scale)
        return pc.if_else(pc.is_valid(array), floats, null_scalar(floats.type)) if array.null_count else floats
    return _as_kind(array, kind, takes_integers=declared is float)


def _coded_texts(array: Array) -> Array:
    """Return dictionary-encoded texts in the form of `dictionary_encoded`, in which None has a code, too."""
    texts = _as_kind(array.dictionary, str)
    codes = pc.cast(array.indices, pa.int32())
    if codes.null_count:
        codes = pc.coalesce(codes, from_numpy(np.array([len(texts)], np.int32))[0])
        texts = pa.concat_arrays([texts, pa.nulls(1, texts.type)])
    return pa.DictionaryArray.from_arrays(codes, texts)


def _as_kind(array: Array, kind: Any, takes_integers: bool = False) -> Array:
    """Cast an array to the pyarrow type for `kind`. Raises `RowFallback` if it has other values."""
    if not ((takes_integers and pa.types.is_integer(array.type)) or any(has_type(array.type) for has_type in _TYPE_TESTS[kind])):
        raise _OtherType
    type_ = ARROW_TYPES[kind]
    if kind is datetime:
        type_ = pa.timestamp("us", array.type.tz)
    elif kind is Decimal:
        if not 0 <= array.type.scale <= MAX_DIGITS:
            raise _OtherType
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
    except (pa.ArrowInvalid, ValueError) as error:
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
