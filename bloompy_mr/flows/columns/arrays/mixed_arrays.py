"""Holds the values of a column that fit no single pyarrow type, such as the decimals 1.5 and 1.25, or an integer beyond 64 bits.

A *mixed* array is a dense union. Each of its children is a *variant*: an ordinary array, or an *opaque* one, which only Python can use.
pyarrow can select, slice and store a union, so an odd value passes through joins, partitions and files like any other.
No operator computes with a mixed array. `odd_rows` divides the rows until each part has one variant.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import msgspec
import numpy as np
import pyarrow as pa

from bloompy_mr.data.serialization import encoded, pack, unpack
from bloompy_mr.flows.formats import arrow_compute as pc

type _Array = Any
type _NumpyArray = Any
type Piece = tuple[_NumpyArray, _Array]
"""Some row numbers in ascending order, and an array with the value of each."""

PACKED = pa.large_binary()
"""The type of the variant that holds Python values. Each is encoded like map output."""
DECIMAL_TEXTS = pa.large_string()
"""The type of a variant that holds decimals of any length as their texts, which is much faster than packing them."""
_OPAQUE_IDS = frozenset(type_.id for type_ in (PACKED, DECIMAL_TEXTS, pa.duration("us"), pa.large_list(PACKED), pa.struct([])))
MAX_VARIANTS = 127
"""A union cannot have more children."""


def is_mixed(array: _Array) -> bool:
    """Return whether an array is mixed."""
    return isinstance(array, pa.UnionArray)


def is_opaque(type_: Any) -> bool:
    """Return whether a variant of this type holds packed values, long decimals, timedeltas or tuples (see `tuple_arrays`)."""
    return type_.id in _OPAQUE_IDS


def as_column(array: _Array) -> _Array:
    """Return an array in the form for a table. There, an opaque array must be inside a mixed one, which no kernel accepts."""
    return assembled(variants_of(array)) if is_opaque(array.type) else array


def variant_numbers(array: _Array) -> _NumpyArray:
    """Return the number of each value's variant in a mixed array."""
    return np.frombuffer(array.buffers()[1] or b"", np.int8, len(array), array.offset)


def variants_of(array: _Array) -> Iterator[Piece]:
    """Yield the rows of each variant that occurs in an array. An ordinary array is its only variant."""
    if not is_mixed(array):
        yield np.arange(len(array)), array
    elif not len(array):
        yield np.arange(0), array.field(0).slice(0, 0)
    else:
        numbers = variant_numbers(array)
        offsets = _offsets(array)
        for number in range(array.type.num_fields):
            if len(rows := np.flatnonzero(numbers == number)):
                # `assembled`, `take` and `slice` all leave the values of a variant side by side, in the order of their rows.
                yield rows, array.field(number).slice(int(offsets[rows[0]]), len(rows))


def assembled(pieces: Iterable[Piece]) -> _Array:
    """Return one array with the values of some pieces, which together have each row once. It is mixed only if it must be.

    Raises:
        ValueError: the pieces have more than `MAX_VARIANTS` types.
    """
    flat = [(rows[own], variant) for rows, array in pieces for own, variant in variants_of(array)]
    # None fits any type, so a piece without values must not add a variant.
    plain_types = [array.type for _, array in flat if not is_opaque(array.type) and array.null_count < len(array)]
    by_type: dict[Any, list[Piece]] = {}
    for rows, array in flat:
        typed = pa.nulls(len(array), plain_types[0]) if plain_types and array.null_count == len(array) else array
        by_type.setdefault(typed.type, []).append((rows, typed))
    variants = list(map(_in_order, by_type.values()))
    if len(variants) == 1 and not is_opaque(*by_type):
        return variants[0][1]
    if len(variants) > MAX_VARIANTS:
        raise ValueError("values of very many types or time zones")
    numbers = np.empty(sum(len(rows) for rows, _ in variants), np.int8)
    offsets = np.empty(len(numbers), np.int32)
    for number, (rows, _) in enumerate(variants):
        numbers[rows] = number
        offsets[rows] = np.arange(len(rows))
    return pa.UnionArray.from_dense(_wrapped(numbers), _wrapped(offsets), [array for _, array in variants])


def narrowed(array: _Array) -> _Array:
    """Return an array without the variants that none of its rows has. If one ordinary variant is left, the result is not mixed."""
    return assembled(variants_of(array)) if is_mixed(array) else array


def taken(array: _Array, rows: _NumpyArray) -> _Array:
    """Return the values at these rows. The result is mixed only if it must be."""
    if is_mixed(array) and len(rows):
        numbers = variant_numbers(array)[rows]
        if (numbers == numbers[0]).all() and not is_opaque((variant := array.field(int(numbers[0]))).type):
            return pc.take(variant, _wrapped(_offsets(array)[rows]))
    return narrowed(pc.take(array, _wrapped(np.ascontiguousarray(rows))))


def _offsets(array: _Array) -> _NumpyArray:
    """Return the position of each value in its variant."""
    return np.frombuffer(array.buffers()[2], np.int32, len(array), array.offset * 4)


def _in_order(pieces: Sequence[Piece]) -> Piece:
    """Join pieces of one type."""
    if len(pieces) == 1:
        return pieces[0]
    rows = np.concatenate([rows for rows, _ in pieces])
    values = pa.concat_arrays([array for _, array in pieces])
    if (rows[1:] > rows[:-1]).all():
        return rows, values
    order = np.argsort(rows, kind="stable")
    return rows[order], pc.take(values, _wrapped(order))


def _wrapped(numbers: _NumpyArray) -> _Array:
    return pa.Array.from_buffers(pa.from_numpy_dtype(numbers.dtype), len(numbers), [None, pa.py_buffer(numbers)])


def packed(values: Sequence[Any]) -> _Array:
    """Return Python values as a variant. Raises DataError for a value that could not be restored faithfully."""
    items = [encoded([pack(value)]) for value in values]
    offsets = np.cumsum([0, *map(len, items)], dtype=np.int64)
    return pa.Array.from_buffers(PACKED, len(items), [None, pa.py_buffer(offsets), pa.py_buffer(b"".join(items))])


def unpacked(variant: _Array) -> list[Any]:
    """Return the Python values of a packed variant."""
    return [unpack(msgspec.msgpack.decode(item)[0]) for item in variant.to_pylist()]
