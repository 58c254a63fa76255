"""Converts columns between pyarrow arrays, numpy arrays and lists of Python values. The arrays share their memory where possible.

pyarrow has its own conversion functions, but they import pandas, which takes longer than running a small flow. So this package avoids
`pa.array`, `pa.scalar`, `to_numpy` and `group_by`, and never passes a Python value to an operator of pyarrow.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import Decimal, DecimalException
from functools import cache
from itertools import pairwise
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.base.gc_pause import gc_paused
from bloompy.errors import BloomError
from bloompy_mr.errors import DataError
from bloompy_mr.flows.columns.arrays import decimals, epochs
from bloompy_mr.flows.columns.arrays.mixed_arrays import (
    DECIMAL_TEXTS,
    PACKED,
    Piece,
    assembled,
    is_mixed,
    is_opaque,
    packed,
    unpacked,
    variants_of,
)
from bloompy_mr.flows.formats import arrow_compute as pc

type Array = Any
"""A pyarrow array of one of the `ARROW_TYPES`. It may be dictionary-encoded. Where a docstring says so, it may be mixed."""
type NumpyArray = Any
"""A numpy array of numbers or bools."""

ARROW_TYPES = {int: pa.int64(), float: pa.float64(), str: pa.string(), bool: pa.bool_(), date: pa.date32(), datetime: pa.timestamp("us")}
ARROW_TYPES[Decimal] = decimals.decimal_type(0)
"""The Python types that a column can hold besides None, each with its pyarrow type.

The type of an actual array may be more specific: a timestamp can have a time zone, and a decimal can have decimal places.
"""
KEY_TYPES = (int, str, date)
"""The types that joins and `in` compare without a conversion.

Two equal values of such a type are interchangeable. Floats are excluded, because 0.0 and -0.0 are equal but not interchangeable.
"""
_MICROSECOND = timedelta(microseconds=1)
MAX_EXACT_INTEGER = 2**53
"""A float can represent every integer up to this size exactly."""


class RowFallback(Exception):
    """The current rows must be evaluated row by row, because Python might give a different result or raise an error."""


class ChangedArgument(Exception):
    """A function has changed an object that rows may share. Unlike after a `RowFallback`, no part of these rows may be tried again."""


def warn_if_unexpected(error: Exception) -> None:
    """Warn about an error of columnar evaluation, unless the error is of an expected kind.

    An unexpected error means a bug in bloompy. The caller falls back to row-by-row evaluation, so the result is still right.
    """
    if isinstance(error, OSError) and error.errno is not None:  # It is the disk's or the network's. If it lasts, the rows report it.
        return
    # The caller's decimal context and numpy's error state can make an error of any rounding.
    if not isinstance(error, RowFallback | ChangedArgument | BloomError | MemoryError | DecimalException | FloatingPointError):
        message = (
            f"bloompy failed to go by columns ({type(error).__name__}: {error}) and goes by rows, which takes longer; please report this"
        )
        warnings.warn(message, RuntimeWarning, stacklevel=3)


def as_numpy(array: Array) -> NumpyArray:
    """Return the values of a pyarrow array as a numpy array, with bools as 0 and 1. Raises `RowFallback` if a value is None."""
    array = uniform(array)
    if array.null_count:
        raise RowFallback("None among numbers")
    if array.type == pa.bool_():
        bits = np.frombuffer(array.buffers()[1] or b"", np.uint8)
        return np.unpackbits(bits, count=array.offset + len(array), bitorder="little")[array.offset :]
    return _raw_numbers(array)


def _raw_numbers(array: Array) -> NumpyArray:
    """Return the numbers in the data buffer of an array. A null appears as an arbitrary number.

    Dates are days since 1970, timestamps are microseconds since 1970, and decimals are their digits without the decimal point.
    """
    if array.type.id == ARROW_TYPES[Decimal].id:
        return decimals.to_unscaled(array)
    dtype = _numpy_dtype(array.type)
    return np.frombuffer(array.buffers()[1], dtype, len(array), array.offset * dtype.itemsize) if len(array) else np.empty(0, dtype)


@cache
def _numpy_dtype(type_: Any) -> Any:
    """Return the numpy dtype of the numbers that an array of this pyarrow type stores."""
    return np.dtype(_DATE_DTYPES.get(type_.id) or str(type_).replace("double", "float64"))


_DATE_DTYPES = {pa.date32().id: "int32", pa.timestamp("us").id: "int64", pa.duration("us").id: "int64"}


def from_numpy(values: NumpyArray) -> Array:
    """Return a numpy array as a pyarrow array."""
    values = np.ascontiguousarray(values)
    return pa.Array.from_buffers(pa.from_numpy_dtype(values.dtype), len(values), [None, pa.py_buffer(values)])


def from_mask(mask: NumpyArray) -> Array:
    """Return a numpy array of bools as a pyarrow array."""
    return pa.Array.from_buffers(pa.bool_(), len(mask), [None, pa.py_buffer(np.packbits(mask, bitorder="little"))])


def python_type_of(type_: Any) -> Any:
    """Return the Python type that corresponds to a pyarrow type. For a mixed array, this is the type of its first ordinary variant."""
    if pa.types.is_union(type_):
        return next((python_type_of(variant.type) for variant in type_ if not is_opaque(variant.type)), None)
    return next(kind for kind, arrow_type in ARROW_TYPES.items() if arrow_type.id == type_.id)


def from_python(values: Sequence[Any], kind: Any = None) -> Array:
    """Return Python values as a pyarrow array, in which each None is a null.

    Args:
        kind: the Python type that the values must have. By default, it is inferred from the values.

    Raises:
        RowFallback: a value has the wrong type, the values have several types, or no array can hold them exactly.
    """
    types = set(map(type, values))
    kinds = types - {type(None)}
    if len(kinds) > 1 or not kinds <= (ARROW_TYPES.keys() if kind is None else {kind}):
        raise RowFallback("values of other types")
    kind = kind or (kinds.pop() if kinds else str)
    validity_bitmap = None if types == kinds else pa.py_buffer(np.packbits([value is not None for value in values], bitorder="little"))
    try:
        if kind is str:
            return _string_array(values, validity_bitmap)
        type_ = ARROW_TYPES[kind]
        if validity_bitmap:
            # The data buffer needs a filler value at each null. Use one of the real values, because all values must have the same time zone
            # or number of decimal places.
            filler = next((value for value in values if value is not None), _NULL_FILLERS[kind])
            values = [filler if value is None else value for value in values]
        if kind in (date, datetime):
            data, type_ = epochs.numbers_of(values, kind)
        elif kind is Decimal:
            data, type_ = decimals.numbers_of(values)
        elif kind is bool:
            data = np.packbits(np.array(values, bool), bitorder="little")
        else:
            data = np.array(values, _numpy_dtype(type_))
        return pa.Array.from_buffers(type_, len(values), [validity_bitmap, pa.py_buffer(data)])
    except (ValueError, OverflowError) as error:
        raise RowFallback(str(error)) from None


_NULL_FILLERS = {int: 0, float: 0.0, bool: False, date: date.min, datetime: datetime.min, Decimal: Decimal()}
"""The filler value for an array that has only nulls, by Python type."""


def _string_array(values: Sequence[str | None], validity_bitmap: Any) -> Array:
    """Return strings as a pyarrow array. The bitmap marks the values that are not None; it is None itself if there are no nulls."""
    texts: Any = values if validity_bitmap is None else [value or "" for value in values]
    data = "".join(texts).encode()
    offsets = np.zeros(len(texts) + 1, np.int64)
    np.cumsum(np.fromiter(map(len, texts if data.isascii() else map(str.encode, texts)), np.int64, len(texts)), out=offsets[1:])
    if offsets[-1] >= 2**31:  # A string array has offsets of 32 bits.
        raise RowFallback("texts of many bytes")
    buffers = [validity_bitmap, pa.py_buffer(offsets.astype(np.int32)), pa.py_buffer(data)]
    return pa.Array.from_buffers(pa.string(), len(values), buffers)


def holding(values: Sequence[Any], kind: Any = None) -> Array:
    """Return any Python values as an array, which is mixed if `from_python` rejects them.

    Args:
        kind: the Python type that operators will expect. Values of other types are packed, so that only Python computes with them.

    Raises:
        RowFallback: a value cannot even be packed.
    """
    with suppress(RowFallback):
        return from_python(values, kind)
    rows_by_variant: dict[Any, list[int]] = {}
    for row, value in enumerate(values):
        rows_by_variant.setdefault(_variant_of(value), []).append(row)
    commonest_first = sorted(rows_by_variant.values(), key=len, reverse=True)
    return from_pieces((np.array(rows), _as_variant([values[row] for row in rows], kind)) for rows in commonest_first)


def column_of(values: Sequence[Any], kind: Any) -> Array:
    """Do as `holding` does for the values of an input. Raises `RowFallback` if most of many values are odd: rows are then faster."""
    if len(values) >= _MANY_VALUES:
        sample = holding([values[i * len(values) // _SAMPLE_SIZE] for i in range(_SAMPLE_SIZE)], kind)
        if any(is_opaque(variant.type) and len(variant) > 0.75 * _SAMPLE_SIZE for _, variant in variants_of(sample)):
            raise RowFallback("most values of a column are too long, or have another type")
    return holding(values, kind)


_MANY_VALUES = 500
_SAMPLE_SIZE = 37


def _variant_of(value: Any) -> Any:
    """Return a key that values share if one array is likely to hold them."""
    kind = type(value)
    if kind is Decimal:
        sign, digits, exponent = value.as_tuple()
        return kind, exponent, len(digits) > decimals.MAX_DIGITS or (sign and not value)
    if kind is datetime:
        return kind, type(value.tzinfo), str(value.tzinfo), value.fold
    return kind, is_beyond_arrays(value)


def is_beyond_arrays(value: Any) -> bool:
    """Return whether a value is an integer beyond 64 bits, or a text with half a character."""
    if type(value) is str:
        return not value.isascii() and re.search(r"[\ud800-\udfff]", value) is not None
    return type(value) is int and not -(2**63) <= value < 2**63


def _as_variant(values: Sequence[Any], kind: Any) -> Array:
    try:
        return from_python(values, kind)
    except RowFallback:
        return packed(values)


def from_pieces(pieces: Iterable[Piece]) -> Array:
    """Return one array, which may be mixed, from pieces that together have each row once."""
    try:
        return assembled((rows, dictionary_decoded(array)) for rows, array in pieces)
    except (ValueError, DataError) as error:
        raise RowFallback(str(error)) from None


def uniform(array: Array) -> Array:
    """Return an array that operators can compute with. Raises `RowFallback` if its values need a mixed one."""
    if not is_mixed(array):
        return array
    rows, variant = next(variants_of(array))
    if len(rows) < len(array) or is_opaque(variant.type):
        raise RowFallback("values that fit no single type of column")
    return variant


def has_objects(array: Array) -> bool:
    """Return whether an array has a packed value whose type is none of the `ARROW_TYPES`."""
    variants = [variant for _, variant in variants_of(array) if variant.type == PACKED] if is_mixed(array) else []
    # The first value usually decides, and then the others need not be unpacked.
    return any(type(value) not in ARROW_TYPES for variant in variants for part in (variant[:1], variant[1:]) for value in unpacked(part))


def to_scalar(value: Any) -> Any:
    """Return a Python value as a pyarrow scalar. Raises `RowFallback` if no array can hold the value."""
    return from_python([value])[0]


def null_scalar(type_: Any) -> Any:
    """Return the null scalar of a pyarrow type."""
    return pa.nulls(1, type_)[0]


def to_python(array: Array) -> list[Any]:
    """Return the values of an array as a Python list. For numbers this is faster than `to_pylist`, which creates a scalar for each."""
    if is_mixed(array):
        values = np.empty(len(array), object)
        for rows, variant in variants_of(array):
            values[rows] = np.fromiter(to_python(variant), object, len(rows))
        return list(values)
    if is_dictionary(array) and len(array.dictionary) > len(array):
        return to_python(dictionary_decoded(array))
    if is_dictionary(array):
        return list(map(to_python(array.dictionary).__getitem__, as_numpy(array.indices).tolist()))
    if array.type.id in epochs.NUMPY_DTYPES:
        numbers = _raw_numbers(array)
        if array.null_count:
            # numpy reads the smallest int64 as NaT ("not a time"), and converts NaT to None.
            numbers = np.where(as_numpy(pc.is_valid(array)), numbers.astype(np.int64), np.iinfo(np.int64).min)
        return epochs.values_of(numbers, array.type)
    if is_opaque(array.type):
        return _opaque_values(array)
    if array.null_count or array.type not in (pa.int64(), pa.float64()):
        return array.to_pylist()  # type: ignore[no-any-return]
    return as_numpy(array).tolist()  # type: ignore[no-any-return]


def list_elements(lists: Array) -> Array:
    """Return the elements of a list array without nulls. Its method `flatten` would import `pyarrow.compute`."""
    offsets = as_numpy(lists.offsets)
    return lists.values[int(offsets[0]) : int(offsets[-1])]


def _opaque_values(array: Array) -> list[Any]:
    if array.type == PACKED:
        return unpacked(array)
    if array.type == DECIMAL_TEXTS:
        return list(map(Decimal, array.to_pylist()))
    if pa.types.is_duration(array.type):
        return [None if length is None else _MICROSECOND * length for length in to_python(array.view(pa.int64()))]
    with gc_paused(len(array)):
        if pa.types.is_struct(array.type):
            return list(zip(*map(to_python, array.flatten()), strict=True))
        elements = tuple(to_python(list_elements(array)))
        offsets = as_numpy(array.offsets)
        return [elements[begin:end] for begin, end in pairwise((offsets - offsets[0]).tolist())]


def dictionary_encoded(array: Array) -> Array:
    """Return an array in dictionary encoding: its distinct values, and an index into them for each row. None gets an index, too."""
    return array if is_dictionary(array) else pc.dictionary_encode(uniform(array), "encode")


def dictionary_decoded(array: Array) -> Array:
    """Return an array without dictionary encoding."""
    return pc.take(array.dictionary, array.indices) if is_dictionary(array) else array


def is_dictionary(array: Array) -> bool:
    """Return whether an array is dictionary-encoded."""
    return isinstance(array, pa.DictionaryArray)


def concatenated(arrays: Sequence[Array], *, may_mix: bool = False) -> Array:
    """Concatenate arrays. If their types differ, for example in the time zone, return a mixed array or raise `RowFallback`."""
    if len(arrays) == 1:
        return arrays[0]
    arrays = list(map(dictionary_decoded, arrays))
    if all(array.type == arrays[0].type for array in arrays) and not is_mixed(arrays[0]):
        return pa.concat_arrays(arrays)
    ends = np.cumsum(list(map(len, arrays)))
    joined = from_pieces((np.arange(end - len(array), end), array) for end, array in zip(ends, arrays, strict=True))
    return joined if may_mix else uniform(joined)
