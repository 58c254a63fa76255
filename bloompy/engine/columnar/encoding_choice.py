"""Chooses how each attribute (a column of a relation) is represented as integers during one evaluation.

If a rule compares two attributes, or copies one into the other, they belong to the same class (`attribute_classes.py`). Each class gets
one encoding. Ints represent themselves, and other values are represented by their dictionary codes (`ValueCodes` gives each value a small
integer). If these integers are spread thinly over a wide range, they are renumbered from 0 without gaps.
This saves bits when a whole row is packed into one integer.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

import numpy as np
from attrs import frozen

from bloompy.engine.columnar.attribute_classes import AttributeClass, AttributeClasses
from bloompy.engine.columnar.columns import EncodedColumn
from bloompy.engine.columnar.dictionary_encoding import LARGEST, Array, ValueCodes
from bloompy.engine.columnar.key_packing import covering_range, value_range
from bloompy.engine.columnar.pipeline_steps import Attribute, Literal
from bloompy.engine.columnar.unsupported import ColumnarUnsupported

_TABLE_LIMIT = 1 << 24
"""Renumbering uses a lookup table if the range of the integers is smaller than this, and a binary search otherwise."""


class ColumnSource(Protocol):
    """The rows of an input relation, which the backend reads column by column."""

    def __len__(self) -> int: ...

    def column(self, i: int) -> EncodedColumn:
        """Return column `i`. Raise `ColumnarUnsupported` if its values cannot be encoded."""


@frozen(eq=False)
class AttributeEncoding:
    """How the values of one attribute class are represented during an evaluation.

    A value first becomes a raw integer, which is either the int itself or its dictionary code. If there are `labels`, the raw integer
    is then replaced by its position in `labels`. Pipelines work on the resulting integers, which are called the encoded values.

    Attributes:
        codes: the dictionary encoding of the values, or None if all values are ints.
        labels: the sorted array of all raw integers, or None if they are not renumbered.
        range: the least and the greatest encoded value, or None if the range is unknown because rules calculate new values.
        types: the Python types of the values.
        _table: an optional lookup table that maps `raw - labels[0]` to the position of `raw` in `labels`.
    """

    codes: ValueCodes | None
    labels: Array | None
    range: tuple[int, int] | None
    types: frozenset[type]
    _table: Array | None = None

    def from_column(self, column: EncodedColumn) -> Array:
        """Return the encoded values of an input column."""
        values = _with_codes(column, self.codes).values if self.codes is not None else column.values
        if self.labels is None or not len(values):
            return values
        if self._table is not None:
            positions: Array = self._table[values - self.labels[0]]
            return positions
        return np.searchsorted(self.labels, values)

    def to_column(self, encoded: Array) -> EncodedColumn:
        """Turn encoded values back into a column that can be used outside this evaluation."""
        return EncodedColumn(encoded if self.labels is None else self.labels[encoded], self.codes, self.types)

    def literal(self, value: Any) -> int:
        """Return the encoded value of a constant. The constant must be one of the class's literals."""
        raw = int(self.codes.encode([value])[0]) if self.codes is not None else int(value)
        return raw if self.labels is None else int(np.searchsorted(self.labels, raw))


class AttributeEncodings:
    """The encodings of all attributes. Index it with an attribute to get the encoding of the attribute's class."""

    def __init__(self, classes: AttributeClasses, by_class_id: Mapping[int, AttributeEncoding]) -> None:
        self._classes = classes
        self._by_class_id = by_class_id

    def __getitem__(self, attribute: Attribute) -> AttributeEncoding:
        return self._by_class_id[id(self._classes[attribute])]


def choose_encodings(
    classes: AttributeClasses,
    sources: Mapping[str, ColumnSource],
    needed: Mapping[str, Sequence[int]],
    literal_value: Callable[[Literal], Any],
    codes: ValueCodes,
) -> AttributeEncodings:
    """Choose an encoding for each attribute class, based on the values in the input relations.

    Args:
        classes: the attribute classes that the compiler found.
        sources: the rows of the input relations, by name.
        needed: for each input relation, the positions of the columns that the rules read.
        literal_value: a callback that returns the Python value of a literal.
        codes: the dictionary encoding of the program instance.

    Raises:
        ColumnarUnsupported: if the values of some class cannot be encoded.
    """
    by_class_id = {}
    for attribute_class in classes:
        columns = [
            sources[relation].column(i)
            for relation, i in attribute_class.members
            if relation in sources and len(sources[relation]) and i in needed[relation]
        ]
        literals = [literal_value(literal) for literal in attribute_class.literals]
        by_class_id[id(attribute_class)] = _choose_encoding(attribute_class, columns, literals, codes)
    return AttributeEncodings(classes, by_class_id)


def _choose_encoding(
    attribute_class: AttributeClass, columns: list[EncodedColumn], literals: list[Any], codes: ValueCodes
) -> AttributeEncoding:
    """Choose the encoding of one class, given the input columns and the constants that supply its values."""
    all_ints = all(column.codes is None for column in columns) and all(type(value) is int and abs(value) <= LARGEST for value in literals)
    if all_ints:
        types: frozenset[type] = frozenset({int})
        raw_columns = [column.values for column in columns]
        raw_literals = np.array(literals, np.int64)
    elif attribute_class.numbers:
        raise ColumnarUnsupported("arithmetic with other values than ints")
    else:
        types = frozenset(map(type, literals)).union(*(column.types for column in columns))
        raw_columns = [_with_codes(column, codes).values for column in columns]
        raw_literals = codes.encode(literals) if literals else np.empty(0, np.int64)
        if len(types) > 1:
            codes.check_distinct(_union([*raw_columns, raw_literals]))
    if attribute_class.open:
        return AttributeEncoding(None, None, None, types)
    low, high = covering_range([value_range(array) for array in (*raw_columns, raw_literals) if len(array)])
    class_codes = None if all_ints else codes
    # Arithmetic needs the real numbers, so they are never renumbered. A range that is already dense gains little from renumbering.
    if attribute_class.numbers or high - low <= 4 * sum(map(len, raw_columns)) + 1024:
        return AttributeEncoding(class_codes, None, (low, high), types)
    labels = _union([*raw_columns, raw_literals])
    table = None
    if high - low < _TABLE_LIMIT:
        table = np.zeros(high - low + 1, np.int64)
        table[labels - low] = np.arange(len(labels))
    return AttributeEncoding(class_codes, labels, (0, len(labels) - 1), types, table)


def _with_codes(column: EncodedColumn, codes: ValueCodes) -> EncodedColumn:
    """Convert a column of ints into a column of dictionary codes. A column that already has codes is returned unchanged."""
    if column.codes is not None:
        return column
    numbers, inverse = np.unique(column.values, return_inverse=True)
    coded: Array = codes.encode(numbers.tolist())[inverse] if len(numbers) else numbers
    return EncodedColumn(coded, codes, column.types)


def _union(arrays: Sequence[Array]) -> Array:
    """Return the distinct integers of all arrays, sorted."""
    return np.unique(np.concatenate([np.unique(array) for array in arrays]))
