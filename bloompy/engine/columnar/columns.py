"""Conversion between the rows of a relation (tuples) and its columns (arrays of integers)."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import repeat
from operator import itemgetter
from typing import Any

import numpy as np
from attrs import define, evolve, frozen

from bloompy.base.gc_pause import gc_paused
from bloompy.engine.columnar.dictionary_encoding import Array, ValueCodes, whole_numbers

type Rows = Sequence[tuple[Any, ...]]


@frozen(eq=False)
class EncodedColumn:
    """One column of a relation, as an array of int64.

    Attributes:
        values: one integer for each row. It is the value itself if `codes` is None, and otherwise the value's code.
        codes: the dictionary encoding that decodes `values`, or None for a column of ints.
        types: the Python types of the values. The set may also contain types that no value in the column has.
    """

    values: Array
    codes: ValueCodes | None
    types: frozenset[type]

    def objects(self) -> Array:
        """Return the Python values as an array of objects. The column must not be empty."""
        if self.codes is not None:
            return self.codes.decode(self.values)
        low = int(self.values.min())
        high = int(self.values.max())
        # If the range is small, create each int once and let all rows with that value share the object.
        if high - low < 4 * len(self.values) + 1024:
            shared_ints: Array = np.fromiter(range(low, high + 1), object, high - low + 1)[self.values - low]
            return shared_ints
        return self.values.astype(object)

    @classmethod
    def of(cls, values: Sequence[Any], codes: ValueCodes) -> EncodedColumn:
        """Encode Python values as a column. A column of ints needs no codes; any other column is encoded with `codes`.

        Raises:
            ColumnarUnsupported: if the values cannot be encoded.
        """
        numbers = whole_numbers(values)
        if numbers is not None:
            return cls(numbers, None, frozenset({int}))
        return cls(codes.encode(values), codes, frozenset(map(type, values)))


@define(eq=False)
class Columns:
    """All rows of a relation, stored column by column. The object never changes after it is created.

    Attributes:
        length: the number of rows.
        rounds: how many rows each round of the evaluation found. The rows are stored in the order of the rounds.
    """

    columns: tuple[EncodedColumn, ...]
    length: int
    rounds: tuple[int, ...] = ()

    def __len__(self) -> int:
        return self.length

    def column(self, i: int) -> EncodedColumn:
        """Return column `i`."""
        return self.columns[i]

    def rows(self) -> list[tuple[Any, ...]]:
        """Return the rows as plain tuples. This takes about 60 ns for a row of two columns."""
        with gc_paused(self.length):
            if not self.columns or not self.length:
                return [()] * self.length
            return list(zip(*self._decoded_columns(), strict=True))

    def rows_at(self, positions: Sequence[int]) -> list[tuple[Any, ...]]:
        """Return the rows at the given positions, without decoding the other rows."""
        selected = tuple(evolve(column, values=column.values[list(positions)]) for column in self.columns)
        return Columns(selected, len(positions)).rows()

    def rows_of(self, row: type[tuple[Any, ...]]) -> list[Any]:
        """Return the rows as instances of the tuple subclass `row`, without building a list of plain tuples first."""
        with gc_paused(self.length):
            if not self.columns or not self.length:
                return [tuple.__new__(row, ()) for _ in range(self.length)]
            return list(map(tuple.__new__, repeat(row), zip(*self._decoded_columns(), strict=True)))

    def _decoded_columns(self) -> list[list[Any]]:
        """Return each column as a list of Python values."""
        return [column.objects().tolist() for column in self.columns]


class LazyColumns:
    """Presents a list of rows as columns. Each column is encoded on first use, and then cached."""

    def __init__(self, rows: Rows, codes: ValueCodes) -> None:
        self._rows = rows
        self._codes = codes
        self._columns: dict[int, EncodedColumn] = {}

    def __len__(self) -> int:
        return len(self._rows)

    def column(self, i: int) -> EncodedColumn:
        """Return column `i`.

        Raises:
            ColumnarUnsupported: if the column's values cannot be encoded.
        """
        column = self._columns.get(i)
        if column is None:
            column = self._columns[i] = EncodedColumn.of(list(map(itemgetter(i), self._rows)), self._codes)
        return column
