"""Holds the results of an expression exactly, whatever their types are.

Such *values* are an array if possible, which may be mixed or dictionary-encoded. Otherwise they are `PythonValues`.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import chain
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    dictionary_decoded,
    dictionary_encoded,
    from_numpy,
    from_pieces,
    from_python,
    holding,
    is_dictionary,
    to_python,
    uniform,
)
from bloompy_mr.flows.columns.arrays.key_numbering import compact_codes
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed, is_opaque, taken, variants_of
from bloompy_mr.flows.formats import arrow_compute as pc

type Values = Any
"""An array or `PythonValues`, with a value for each row."""
_SAMPLE_ROWS = 2_048
"""So many rows tell whether nearly all values of a column differ."""
_TRIED_ITEMS = 32
"""So many objects usually show that no array can hold them."""
_KINDS_BY_ID = {type_.id: kind for kind, type_ in ARROW_TYPES.items()}


class PythonValues(NamedTuple):
    """Python objects for some rows. Row `i` has the value `items[indices[i]]`, and each item belongs to at least one row."""

    items: list[Any]
    indices: NumpyArray

    def of_rows(self) -> list[Any]:
        """Return the value of each row."""
        return picked(self.items, self.indices)


def picked(items: Sequence[Any], positions: NumpyArray) -> list[Any]:
    """Return the items at some positions."""
    return list(map(items.__getitem__, positions.tolist()))


def kind_of(values: Values) -> Any:
    """Return the Python type of the values that are not None, or `object` if no ordinary array holds them."""
    if isinstance(values, PythonValues):
        return object
    return _KINDS_BY_ID.get((values.dictionary if is_dictionary(values) else values).type.id, object)


def as_python(values: Values) -> PythonValues:
    """Return values as Python objects. Rows share an object only if nothing can tell their values apart."""
    if isinstance(values, PythonValues):
        return values
    if is_mixed(values) and len(values):
        # Values such as 1 and True, or 1.5 and 1.50, are in different variants.
        return _joined_objects(
            [
                (rows, PythonValues(to_python(variant), np.arange(len(rows))) if is_opaque(variant.type) else variant)
                for rows, variant in variants_of(values)
            ]
        )
    if not len(values):
        return PythonValues([], np.arange(0))
    is_float = values.type == pa.float64()
    encoded = dictionary_encoded(values.view(pa.int64()) if is_float else values)  # The bits tell 0.0 from -0.0.
    used, indices = compact_codes(as_numpy(encoded.indices), len(encoded.dictionary))
    distinct = pc.take(encoded.dictionary, from_numpy(used))
    return PythonValues(to_python(distinct.view(pa.float64()) if is_float else distinct), indices)


def are_mostly_distinct(values: Values) -> bool:
    """Guess whether finding the equal values of a long array would cost more time than it saves."""
    if kind_of(values) is object or is_dictionary(values) or len(values) <= _SAMPLE_ROWS:
        return False
    return len(dictionary_encoded(values.slice(0, _SAMPLE_ROWS)).dictionary) > 0.995 * _SAMPLE_ROWS


def may_fit_arrays(items: list[Any]) -> bool:
    """Return False if some of the first objects already need packing, as most quotients of decimals do."""
    first = items[:_TRIED_ITEMS]
    return not isinstance(in_arrays(PythonValues(first, np.arange(len(first)))), PythonValues)


def in_arrays(values: PythonValues) -> Values:
    """Return Python objects as an array, if ordinary variants can hold them all. Otherwise return them unchanged."""
    if len(values.items) > _TRIED_ITEMS and not may_fit_arrays(values.items):
        return values
    if not set(map(type, values.items)) - {type(None)} <= ARROW_TYPES.keys():
        return values
    with suppress(RowFallback):
        return spread(from_python(values.items), values.indices)
    positions: dict[Any, list[int]] = {}
    for position, item in enumerate(values.items):
        positions.setdefault(item.as_tuple().exponent if type(item) is Decimal else type(item), []).append(position)
    with suppress(RowFallback):
        variants = [(np.array(own), from_python([values.items[position] for position in own])) for own in positions.values()]
        return taken(from_pieces(variants), values.indices)
    return values


def spread(results: Array, indices: NumpyArray) -> Array:
    """Return `results[index]` for each index. Texts are dictionary-encoded, so that they need not be copied."""
    if results.type != pa.string():
        return pc.take(results, from_numpy(indices))
    encoded = dictionary_encoded(results)
    return pa.DictionaryArray.from_arrays(from_numpy(as_numpy(encoded.indices).take(indices)), encoded.dictionary, safe=False)


def as_array(values: Values, kind: Any) -> Array:
    """Return values as an array of one type, which is any type if `kind` is `object`. Raises `RowFallback` if they do not fit."""
    if isinstance(values, PythonValues):
        from_python(values.items[:_TRIED_ITEMS])  # This fails early if it can.
    elif kind in (object, kind_of(values := uniform(values))):
        return values
    items, indices = as_python(values)
    return spread(from_python(items, None if kind is object else kind), indices)


def as_stored(values: Values, kind: Any) -> Array:
    """Return values as an array that a file can hold. It may be mixed. Values of other types than `kind` are packed."""
    if has_kind(values, kind):
        return dictionary_decoded(values)
    items, indices = as_python(values)
    return taken(holding(items, None if kind is object else kind), indices)


def has_kind(values: Values, kind: Any) -> bool:
    """Return whether the values are an array in which kernels for this type can meet no other type."""
    if isinstance(values, PythonValues):
        return False
    if not is_mixed(values):
        return kind in (object, kind_of(values)) or is_opaque(values.type)
    return kind is object or all(kind_of(variant) is kind or is_opaque(variant.type) for _, variant in variants_of(values))


def selection(values: Values, rows: NumpyArray) -> Values:
    """Return the values of some rows."""
    if not isinstance(values, PythonValues):
        return taken(values, rows)
    used, indices = compact_codes(values.indices[rows], len(values.items))
    return in_arrays(PythonValues(picked(values.items, used), indices))


def joined(pieces: Sequence[tuple[NumpyArray, Values]]) -> Values:
    """Join pieces, each of which has some row numbers in ascending order and their values. Together they have each row once."""
    if len(pieces) == 1:
        return pieces[0][1]
    if not pieces or any(isinstance(values, PythonValues) for _, values in pieces):
        return _joined_objects(pieces)
    return from_pieces(pieces)


def _joined_objects(pieces: Sequence[tuple[NumpyArray, Values]]) -> PythonValues:
    items: list[Any] = []
    indices = np.empty(sum(len(rows) for rows, _ in pieces), np.int64)
    for rows, values in pieces:
        own = as_python(values)
        indices[rows] = own.indices.astype(np.int64) + len(items)
        items += own.items
    return PythonValues(items, indices)


def flattened(lists: PythonValues) -> tuple[NumpyArray, PythonValues]:
    """Given a list for each row, return the row of each element, and the elements."""
    lengths = np.fromiter(map(len, lists.items), np.int64, len(lists.items))
    counts = lengths[lists.indices]
    rows = np.repeat(np.arange(len(counts)), counts)
    # The elements of a row are as far from the end of that row as from the end of their list.
    shifts = np.cumsum(lengths)[lists.indices] - np.cumsum(counts)
    return rows, PythonValues(list(chain.from_iterable(lists.items)), np.arange(len(rows)) + shifts[rows])
