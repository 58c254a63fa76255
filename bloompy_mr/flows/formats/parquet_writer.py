"""Writes Parquet files. The declaration decides the type of a column, so that other programs can read several outputs together."""

from __future__ import annotations

import json
import typing
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from enum import Enum
from importlib.util import find_spec
from itertools import chain, groupby
from pathlib import PurePosixPath
from typing import Any, BinaryIO

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.language.collection_options.arrow import needed, settled, table_of
from bloompy.schema import Column, PlainRow, Schema
from bloompy_mr.data.block_header_format import COLUMNS
from bloompy_mr.errors import DataError, JobError
from bloompy_mr.flows.formats.intermediate_rows import rows_in
from bloompy_mr.flows.formats.object_warnings import object_class_in, warn_of_objects
from bloompy_mr.flows.formats.parquet_values import PLACES_KEY, python_values, with_leaf_types
from bloompy_mr.flows.formats.type_conversion import from_values, without_none
from bloompy_mr.flows.formats.writer import FormatWriter, check_round_trip, columns_of
from bloompy_mr.text.input_warnings import LOG

_WRITE_BATCH_ROWS = 1 << 16
_DECIMAL_DIGITS = 38
_DECIMAL_PLACES = 18
"""With `_DECIMAL_DIGITS`, this is the type that Spark gives to Python's decimals."""
_CODECS = {".gz": "gzip", ".gzip": "gzip", ".zst": "zstd", ".zstd": "zstd", ".lz4": "lz4", ".br": "brotli"}


def codec_of(path: str) -> str:
    """Return the compression that a name such as `a.parquet.gz` or `a.zstd.parquet` asks for. Raise JobError if Parquet lacks it."""
    for suffix in PurePosixPath(path.lower()).suffixes[-2:]:
        if suffix in (".bz2", ".xz"):
            raise JobError(f"bloompy cannot write {path}, because Parquet has no compression {suffix}", hint="use .gz or .zst, or neither")
        if suffix in _CODECS:
            return _CODECS[suffix]
    return "snappy"


@frozen
class ParquetWriter(FormatWriter):
    """Writes a Parquet file with typed columns. None is written as null. `codec` is the compression of its pages."""

    codec: str = "snappy"

    def check(self, schema: Schema) -> None:
        needed()  # This raises UsageError if pyarrow is not installed.

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        """Write a complete Parquet file. Raises DataError if Parquet cannot store the rows unchanged."""
        self._write_tables(out, schema, _tables_of_rows(schema, rows))

    def write_records(self, out: BinaryIO, schema: Schema, blocks: Iterable[bytes]) -> None:
        self._write_tables(out, schema, _tables_of_blocks(schema, blocks))

    def _write_tables(self, out: BinaryIO, schema: Schema, pieces: Iterable[Any]) -> None:
        pyarrow = needed()
        from pyarrow import parquet

        # All rows are collected before any is written, because the type of an untyped column is known only at the end.
        try:
            tables = list(pieces) or [_table(schema, [_checked_array(column, ()) for column in schema.columns])]
            table = _with_fixed_types(schema, pyarrow.concat_tables(_in_first_zones(tables), promote_options="permissive"))
        except (UsageError, pyarrow.ArrowException) as error:
            why = error.message if isinstance(error, UsageError) else str(error)
            hint = "declare the type of the column, or use .jsonl or .rows instead"
            raise DataError(f"Parquet cannot store these rows: {why}", hint=hint) from None
        parquet.write_table(table, out, row_group_size=_ROW_GROUP_ROWS, compression=self.codec, write_page_checksum=True)


_ROW_GROUP_ROWS = 1 << 20


def _in_first_zones(tables: Sequence[Any]) -> Iterator[Any]:
    """Yield the tables, with the times of each column converted to the zone of the column's first time.

    A column of Parquet has one zone. Within a table, pyarrow chooses that of the first time, but it refuses to join tables that differ.
    """
    first_types = dict[int, Any]()
    for table in tables:
        schema = table.schema
        for i, field in enumerate(table.schema):
            if "tz=" in str(field.type):
                schema = schema.set(i, field.with_type(first_types.setdefault(i, field.type)))
        yield table if schema == table.schema else table.cast(schema)


def _table(schema: Schema, arrays: list[Any]) -> Any:
    return needed().Table.from_arrays(arrays, list(schema.names))


def _tables_of_rows(schema: Schema, rows: Iterable[PlainRow]) -> Iterator[Any]:
    for columns in columns_of(schema, rows, _WRITE_BATCH_ROWS):
        yield _table(schema, list(map(_checked_array, schema.columns, columns, strict=True)))


def _tables_of_blocks(schema: Schema, blocks: Iterable[bytes]) -> Iterator[Any]:
    for is_columnar, run in groupby(blocks, lambda block: block.startswith(COLUMNS)):
        if is_columnar:
            yield from _tables_of_columns(schema, run)
        else:
            yield from _tables_of_rows(schema, chain.from_iterable(map(rows_in, run)))


def _tables_of_columns(schema: Schema, blocks: Iterable[bytes]) -> Iterator[Any]:
    """Convert columnar blocks. Only unusual columns become Python values."""
    from bloompy_mr.flows.columns.arrays.array_conversion import to_python
    from bloompy_mr.flows.columns.files.block_codec import columns_in
    from bloompy_mr.flows.columns.files.parquet_columns import from_array

    has_warned = False

    def converted(column: Column, array: Any) -> Any:
        nonlocal has_warned
        if (ready := from_array(column, array)) is not None:
            return ready
        values = to_python(array)
        has_warned = has_warned or warn_of_objects(column, values)
        return _checked_array(column, values)

    return (_table(schema, list(map(converted, schema.columns, columns_in(block), strict=False))) for block in blocks)


def _checked_array(column: Column, values: Sequence[Any]) -> Any:
    """Convert Python values into a pyarrow array.

    Raises DataError if a tuple, set or object would not survive a round trip through Parquet.
    """
    declared, _ = without_none(column.type)
    if declared is Decimal:  # `price or 0` gives an int for a missing price.
        values = [Decimal(value) if type(value) is int else value for value in values]
    if find_spec("numpy"):  # pyarrow itself does not need it.
        from bloompy_mr.flows.columns.files.parquet_columns import from_plain_values

        if (array := from_plain_values(column, values)) is not None:
            return array
    array = table_of([column], [values]).column(0)
    if column.type in (tuple, frozenset) or (column.type not in (Any, object) and _has_objects(values)):
        check_round_trip(column, values, from_values, python_values(array, lambda *_: None))
    return array


def _has_objects(values: Sequence[Any]) -> bool:
    """Return whether a reader must rebuild some values from the type of their column: records, enums, named tuples or mappings."""
    kinds = set(map(type, values)) - {tuple}
    return any(issubclass(kind, tuple | Mapping | Enum) for kind in kinds) or object_class_in(values) is not None


def _with_fixed_types(schema: Schema, table: Any) -> Any:
    """Replace the types that pyarrow has inferred from the values of decimals, and of columns that have only None."""
    from bloompy_mr.flows.formats import arrow_compute as pc

    pyarrow = needed()
    places: dict[str, int] = {}
    for i, column in enumerate(schema.columns):
        values = table.column(i)
        if "null" in str(values.type) and (declared := _type_without_values(column.type)):
            values = pyarrow.array(values.to_pylist(), declared)
        scales: set[int] = set()

        def fixed(leaf: Any, scales: set[int] = scales) -> Any:
            if not pyarrow.types.is_decimal(leaf):
                return leaf
            scales.add(leaf.scale)
            return pyarrow.decimal128(_DECIMAL_DIGITS, _DECIMAL_PLACES)

        try:
            values = pc.cast(values, with_leaf_types(values.type, fixed))
        except pyarrow.ArrowInvalid:
            LOG.warning(
                "the column %s has decimals with more than %d places or %d whole digits, so it gets the Parquet type %s; "
                "round them if other programs must read several such files together",
                *(column.name, _DECIMAL_PLACES, _DECIMAL_DIGITS - _DECIMAL_PLACES, values.type),
            )
        else:
            places |= {column.name: max(scales)} if scales else {}
        table = table.set_column(i, column.name, values)
    if any("null" in str(field.type) for field in table.schema):
        table = settled(table)
    return table.replace_schema_metadata({PLACES_KEY: json.dumps(places)} if places else None)


def _type_without_values(annotation: Any) -> Any:
    """Return the Arrow type for a declaration with times or decimals, or None for any other."""
    pyarrow = needed()
    kind, _ = without_none(annotation)
    if typing.get_origin(kind) in (tuple, frozenset) and typing.get_args(kind):
        item = _type_without_values(typing.get_args(kind)[0])
        return item and pyarrow.list_(item)
    return {datetime: pyarrow.timestamp("us"), Decimal: pyarrow.decimal128(1, 0)}.get(kind)
