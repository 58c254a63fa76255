"""Converts between decimals and their unscaled integers, such as 1250 for 12.50, so that numpy can compute with them.

All decimals of an array have the same number of decimal places, which is part of the array's type.
pyarrow stores each unscaled integer in two words of 64 bits. With at most `MAX_DIGITS` digits, the high word only repeats the sign.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from typing import Any, TypeAlias

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.formats import arrow_compute as pc

MAX_DIGITS = 18
"""A decimal may have up to this many digits, because every such number fits into 64 bits."""
_SAMPLE_SIZE = 100
"""`parse_decimals` looks at this many strings to find the number of decimal places."""
_EXACT = Context(prec=MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX, clamp=0, traps=[])
"""A conversion must not round, even if the caller's context has few digits."""
_Array: TypeAlias = Any
_NumpyArray: TypeAlias = Any


def decimal_type(places: int) -> Any:
    """Return the pyarrow type for decimals with this many decimal places."""
    return pa.decimal128(MAX_DIGITS, places)


def to_unscaled(array: _Array) -> _NumpyArray:
    """Return the unscaled integers of a decimal array. A null appears as an arbitrary number."""
    # Take every second word, which is the low word of each value.
    return np.frombuffer(array.buffers()[1] or b"", np.int64, len(array) * 2, array.offset * 16)[::2].copy()


def from_unscaled(unscaled: _NumpyArray, type_: Any) -> _Array:
    """Return an array of the decimal type `type_` with these unscaled integers."""
    # The shift gives the high word: 0 for a positive number, and -1 for a negative one.
    return pa.Array.from_buffers(type_, len(unscaled), [None, pa.py_buffer(np.column_stack([unscaled, unscaled >> 63]))])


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


def parse_decimals(texts: _Array) -> tuple[_Array, _NumpyArray]:
    """Parse a string array, and return the decimals and a mask of the strings that were parsed.

    A string is parsed only if it is a plain number, and has as many decimal places as the first number in the array.
    A decimal is meaningless where the mask is False.
    """
    matches = (re.fullmatch(r"-?[0-9]+(?:\.([0-9]+))?", text.as_py()) for text in texts.slice(0, _SAMPLE_SIZE))
    first_number = next((match for match in matches if match), None)
    if first_number is None or (places := len(first_number[1] or "")) >= MAX_DIGITS:
        return from_unscaled(np.zeros(len(texts), np.int64), decimal_type(0)), np.zeros(len(texts), bool)
    fraction = rf"\.[0-9]{{{places}}}" if places else ""
    is_valid = pc.match_substring_regex(texts, f"^-?[0-9]{{1,{MAX_DIGITS - places}}}{fraction}$")
    # Reject -0, because Python's `Decimal` keeps its sign, but an unscaled integer cannot.
    is_valid = pc.and_(is_valid, pc.invert(pc.match_substring_regex(texts, "^-[0.]+$")))
    # Invalid strings become nulls, so that the cast cannot fail.
    valid_texts = pc.if_else(is_valid, texts, pa.nulls(1, pa.string())[0])
    integers = pc.cast(pc.replace_substring(valid_texts, ".", ""), pa.int64())
    mask = np.frombuffer(pc.cast(is_valid, pa.uint8()).buffers()[1], np.uint8, len(texts)).view(bool)
    unscaled = np.frombuffer(integers.buffers()[1], np.int64, len(integers), integers.offset * 8)
    return from_unscaled(unscaled, decimal_type(places)), mask
