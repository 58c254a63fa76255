"""Dictionary encoding, which gives each Python value a small integer code. All relations of a program instance share the codes.

Two values get the same code only if they are indistinguishable. They must be equal and have the same type.
For tuples, this also applies to each element. So `1`, `1.0` and `True` get three codes, although Python finds them equal.
A join on the codes would then fail to match `1` with `1.0`. If rules might compare such values, `ValueCodes.check_distinct` raises, and the
engine falls back to plain Python.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from bloompy.engine.columnar.unsupported import ColumnarUnsupported

type Array = npt.NDArray[Any]

_PLAIN = frozenset({int, str, bytes, bool, type(None)})
"""For these types, two equal values are always indistinguishable. `float` is not listed, because `0.0` and `-0.0` are equal but differ."""
_NEVER_EQUAL_ACROSS_TYPES = frozenset({str, bytes, type(None), tuple})
"""A value of one of these types never equals a number. Values of two different types in this set are never equal either."""
_NUMBERS = frozenset({int, float, bool})


class _Coder(dict[Any, int]):
    """A dict from the values of one type to their codes. Looking up an unknown value gives it the next free code.

    Args:
        values: the list of all values by code, which the coders of all types share.
    """

    def __init__(self, values: list[Any]) -> None:
        # The underscore avoids a clash with `dict.values`.
        self.values_ = values

    def __missing__(self, value: Any) -> int:
        code = self[value] = len(self.values_)
        self.values_.append(value)
        return code


class ValueCodes:
    """The dictionary encoding of one program instance. A code never changes its meaning.

    Attributes:
        values: all encoded values. The position of a value in this list is its code.
    """

    def __init__(self) -> None:
        self.values: list[Any] = []
        # Each type has its own dict, because a single dict would treat 1, 1.0 and True as the same key.
        self._coders: dict[type, _Coder] = {}
        # `decode` caches `values` here as a numpy array.
        self._objects = np.empty(0, object)

    def __len__(self) -> int:
        return len(self.values)

    def encode(self, values: Sequence[Any]) -> Array:
        """Return the codes of `values` as an array of int64, and assign codes to new values. The time is linear in the number of values.

        Raises:
            ColumnarUnsupported: for a NaN, or for two equal values of one type that can still be distinguished.
                Examples are `0.0` and `-0.0`, or `(1,)` and `(1.0,)`.
        """
        types = set(map(type, values))
        if len(types) == 1:
            [only_type] = types
            codes = np.fromiter(map(self._coder(only_type).__getitem__, values), np.int64, len(values))
        else:
            coders = {value_type: self._coder(value_type) for value_type in types}
            codes = np.fromiter((coders[type(value)][value] for value in values), np.int64, len(values))
        # For types outside `_PLAIN`, the dict may have given one code to two values that are equal but distinguishable.
        if not types <= _PLAIN:
            by_code = self.values
            for value, code in zip(values, codes.tolist(), strict=True):
                if by_code[code] is not value and not _indistinguishable(by_code[code], value):
                    raise ColumnarUnsupported(f"equal values that differ, {by_code[code]!r} and {value!r}")
                if value != value:
                    raise ColumnarUnsupported("NaN")
        return codes

    def decode(self, codes: Array) -> Array:
        """Return the values of `codes` as an array of objects."""
        if len(self._objects) < len(self.values):
            self._objects = np.fromiter(self.values, object, len(self.values))
        decoded: Array = self._objects[codes]
        return decoded

    def truths(self) -> Array:
        """Return an array, indexed by code, that says whether each value counts as true.

        Raises:
            ColumnarUnsupported: if some value has a class that may define its own `__bool__`.
        """
        if not {type(value) for value in self.values} <= _PLAIN | {float, tuple}:
            raise ColumnarUnsupported("the truth value of an object")
        return np.fromiter(map(bool, self.values), bool, len(self.values))

    def check_distinct(self, codes: Array) -> None:
        """Check that no two of these codes stand for equal values. `codes` must not contain duplicates.

        Raises:
            ColumnarUnsupported: if two of the values are equal, such as `1` and `1.0`.
        """
        values = [self.values[code] for code in codes.tolist()]
        types = set(map(type, values))
        doubtful = types - _NEVER_EQUAL_ACROSS_TYPES
        # The types alone often rule out equal values, which saves hashing all values.
        one_number_type = len(doubtful) == 1 and doubtful <= _NUMBERS
        may_be_equal = len(types) > 1 and doubtful and not one_number_type
        if may_be_equal and len(set(values)) < len(values):
            raise ColumnarUnsupported("equal values of different types")

    def _coder(self, value_type: type) -> _Coder:
        coder = self._coders.get(value_type)
        if coder is None:
            coder = self._coders[value_type] = _Coder(self.values)
        return coder


def _indistinguishable(first: Any, second: Any) -> bool:
    """Return whether two equal values are indistinguishable. For an unknown type, they must be the same object."""
    if type(first) is not type(second):
        return False
    if type(first) is tuple:
        return all(map(_indistinguishable, first, second, strict=True))
    if type(first) is float:
        return math.copysign(1.0, first) == math.copysign(1.0, second)
    return first is second or type(first) in _PLAIN


def whole_numbers(values: Sequence[Any]) -> Array | None:
    """Return `values` as an array of int64. Return None unless every value is an int (not a bool) that fits in 62 bits."""
    if set(map(type, values)) != {int}:
        return None
    try:
        numbers = np.fromiter(values, np.int64, len(values))
    except OverflowError:
        return None
    if len(numbers) and (int(numbers.max()) > LARGEST or int(numbers.min()) < -LARGEST):
        return None
    return numbers


LARGEST = 2**62
"""The greatest absolute value that the backend calculates with. It is half of the limit of int64, to leave room for sums."""
