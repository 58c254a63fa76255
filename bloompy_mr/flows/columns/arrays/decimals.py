"""Converts between decimals and their unscaled integers, such as 1250 for 12.50, so that numpy can compute with them.

All decimals of an array have the same number of decimal places, which is part of the array's type.
pyarrow stores each unscaled integer in two words of 64 bits. With at most `MAX_DIGITS` digits, the high word only repeats the sign.
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.arrays.mixed_arrays import Piece
from bloompy_mr.flows.formats import arrow_compute as pc

MAX_DIGITS = 18
"""A decimal may have up to this many digits, because every such number fits into 64 bits."""
_EXACT = Context(prec=MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX, clamp=0, traps=[])
"""A conversion must not round, even if the caller's context has few digits."""
type _Array = Any
type _NumpyArray = Any


def decimal_type(places: int) -> Any:
    """Return the pyarrow type for decimals with this many decimal places."""
    return pa.decimal128(MAX_DIGITS, places)


def to_unscaled(array: _Array, rows: _NumpyArray | None = None) -> _NumpyArray:
    """Return the unscaled integers of a decimal array, or of some of its rows. A null appears as an arbitrary number."""
    # Take every second word, which is the low word of each value.
    low_words = np.frombuffer(array.buffers()[1] or b"", np.int64, len(array) * 2, array.offset * 16)[::2]
    return low_words.copy() if rows is None else low_words[rows]


def from_unscaled(unscaled: _NumpyArray, type_: Any) -> _Array:
    """Return an array of the decimal type `type_` with these unscaled integers."""
    words = np.empty(2 * len(unscaled), np.int64)
    words[::2] = unscaled
    # The shift gives the high word: 0 for a positive number, and -1 for a negative one.
    np.right_shift(unscaled, 63, out=words[1::2])
    return pa.Array.from_buffers(type_, len(unscaled), [None, pa.py_buffer(words)])


def numbers_of(values: Sequence[Decimal]) -> tuple[_NumpyArray, Any]:
    """Return the words that pyarrow stores for these decimals, and the pyarrow type of the array.

    Raises:
        ValueError: the values differ in their decimal places, have too many digits, or include -0, NaN or infinity.
    """
    exponents: set[Any] = {value.as_tuple().exponent for value in values}
    exponent = exponents.pop() if exponents else 0
    if (
        exponents  # After the `pop`, the set is empty only if all values have the same exponent.
        or not isinstance(exponent, int)  # The exponent of NaN and infinity is a string.
        or not -MAX_DIGITS <= exponent <= 0
        or any(not value and value.is_signed() for value in values)
    ):
        raise ValueError("decimals with different numbers of places")
    unscaled = np.array([int(value.scaleb(-exponent, _EXACT)) for value in values], np.int64)
    if len(unscaled) and max(abs(int(unscaled.min())), abs(int(unscaled.max()))) >= 10**MAX_DIGITS:
        raise ValueError("decimals of many digits")
    return np.column_stack([unscaled, unscaled >> 63]), decimal_type(-exponent)


def parse_decimals(texts: _Array) -> list[Piece]:
    """Parse the plain numbers in a string array without nulls. Return the rows and the decimals for each number of decimal places."""
    is_plain = pc.match_substring_regex(texts, r"^-?[0-9]+(\.[0-9]+)?$")
    offsets = np.frombuffer(texts.buffers()[1], np.int32, len(texts) + 1, texts.offset * 4)
    lengths = np.diff(offsets)
    is_valid = _numbers_in(pc.cast(is_plain, pa.uint8()), np.uint8).view(bool)
    points = _numbers_in(pc.find_substring(texts, "."), np.int32)
    rows = np.flatnonzero(is_valid & (lengths - (points >= 0) <= MAX_DIGITS))
    if not len(rows):
        return []
    is_negative = np.frombuffer(texts.buffers()[2], np.uint8)[offsets[rows]] == ord("-")
    if len(rows) < len(texts):
        texts = pc.take(texts, pa.Array.from_buffers(pa.int64(), len(rows), [None, pa.py_buffer(rows)]))
    unscaled = _numbers_in(pc.cast(pc.replace_substring(texts, ".", ""), pa.int64()), np.int64)
    places = np.where(points < 0, 0, lengths - points - 1)[rows]
    # Python's `Decimal` keeps the sign of -0, but an unscaled integer cannot.
    is_kept = (unscaled != 0) | ~is_negative
    masks = {int(count): is_kept & (places == count) for count in np.flatnonzero(np.bincount(places[is_kept]))}
    return [(rows[mask], from_unscaled(unscaled[mask], decimal_type(count))) for count, mask in masks.items()]


def _numbers_in(array: _Array, dtype: Any) -> _NumpyArray:
    return np.frombuffer(array.buffers()[1], dtype, array.offset + len(array))[array.offset :]
