"""Sums that do not depend on the order of their terms: they are computed exactly, and rounded once at the end.

Such a sum can be computed in pieces. `ExactSummation.addends` reduces a piece to a few numbers with exactly the same sum.
Replacing the piece by these numbers never changes the total, no matter which other numbers are added later.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from decimal import MAX_EMAX, MIN_EMIN, Context, Decimal
from fractions import Fraction
from functools import reduce
from typing import Any

from attrs import frozen


@frozen
class ExactSummation:
    """The functions that sum one family of number types exactly.

    Attributes:
        total: returns the final, rounded sum of a list.
        addends: reduces a list to a few numbers with exactly the same sum. These numbers can replace the list in any larger sum.
    """

    total: Callable[[list[Any]], Any]
    addends: Callable[[list[Any]], list[Any]]


def exact(values: list[Any]) -> ExactSummation | None:
    """Return the exact summation for these values.

    Return None if no exact summation is known for their types. Adding such values may round, or may not be arithmetic at all.
    """
    types = set(map(type, values))
    if types <= _INTEGERS:
        return _OF_INTEGERS
    if types <= _FLOATS:
        return _OF_FLOATS
    if types <= _DECIMALS:
        finite = all(value.is_finite() for value in values if type(value) is Decimal)
        return _OF_DECIMALS if finite and len(values) > 1 else None
    if types <= _FRACTIONS:
        return _OF_INTEGERS  # Python's `sum` is exact for fractions too.
    if len(types) > 1 and all(issubclass(kind, int | float | Fraction) for kind in types):
        return _OF_FLOATS if any(issubclass(kind, float) for kind in types) else _OF_INTEGERS
    return None


_INTEGERS = frozenset({int, bool})
_FLOATS = frozenset({int, bool, float})
_ONLY_FLOATS = frozenset({float})
_DECIMALS = frozenset({int, bool, Decimal})
_FRACTIONS = frozenset({int, bool, Fraction})


# --- floats -----------------------------------------------------------------------------------------------------


def _float_total(values: list[Any]) -> float:
    """Return the exact sum of floats, ints and fractions, rounded once to a float."""
    if _ONLY_FLOATS.issuperset(map(type, values)):
        # `fsum` fails if it adds inf to -inf. It also fails if an intermediate sum overflows, and that depends on the order of the terms.
        # The slower code below handles both cases without depending on the order.
        with suppress(OverflowError, ValueError):
            if math.isfinite(total := math.fsum(values)):
                return total
    non_finite = [value for value in values if not _finite(value)]
    if non_finite:
        return math.fsum(non_finite)
    return float(sum(map(Fraction, values)))


def _finite(value: Any) -> bool:
    return not isinstance(value, float) or math.isfinite(value)


def _float_addends(values: list[Any]) -> list[Any]:
    """Reduce floats, ints and fractions to a few numbers with exactly the same sum.

    The result is a list of floats. If floats cannot hold part of the sum, an int or fraction with that part comes first.
    """
    if _ONLY_FLOATS.issuperset(map(type, values)) and (addends := _float_expansion(values)):
        return addends
    floats = [value for value in values if isinstance(value, float)]
    if not all(map(math.isfinite, floats)):
        # Finite numbers no longer matter. The total depends only on which of inf, -inf and nan occur, so keep one copy of each.
        return list({repr(value): value for value in floats if not math.isfinite(value)}.values())
    others = [value for value in values if not isinstance(value, float)] if len(floats) < len(values) else []
    if others and all(map(_fits_float, others)):
        floats = [*floats, *map(float, others)]
        others = []
    addends = _float_expansion(floats)
    if not addends:
        # The sum overflows a float. Keep its integer part as an int, and only the rest as floats.
        total = sum(map(Fraction, floats), Fraction())
        others.append(int(total))
        addends = _floats_of(total - int(total))
    non_float_sum = sum(others)
    return [non_float_sum, *addends] if non_float_sum else addends


def _float_expansion(floats: list[float]) -> list[float]:
    """Return floats whose exact sum equals that of `floats`: the rounded sum, then its rounding error, and so on.

    There are seldom more than two. Return an empty list if a value is not finite or the sum overflows.
    """
    try:
        parts = [math.fsum(floats)]
        remainder = floats.copy()  # The exact sum of this list is the amount still missing from `parts`.
        if not math.isfinite(parts[0]):
            return []
        remainder.append(-parts[0])
        while error := math.fsum(remainder):
            parts.append(error)
            remainder.append(-error)
    except OverflowError, ValueError:
        return []
    return parts


def _floats_of(fraction: Fraction) -> list[float]:
    """Return floats whose exact sum is `fraction`.

    The fraction must come from a sum of floats. For another fraction, such as 1/3, the loop would never end.
    """
    parts = [float(fraction)]
    while error := fraction - sum(map(Fraction, parts)):
        parts.append(float(error))
    return parts


def _fits_float(value: Any) -> bool:
    """Return whether the value is an int that is small enough to become a float without rounding."""
    return isinstance(value, int) and abs(value) <= _MAX_EXACT_INT


_MAX_EXACT_INT = 2**53
"""Every integer up to this size can be represented exactly as a float."""


# --- decimals ---------------------------------------------------------------------------------------------------


def _decimal_addends(values: list[Any]) -> list[Any]:
    """Reduce decimals to their exact sum and a zero.

    The zero ensures that the list has at least two entries. This matters because the total of a single Decimal is left unrounded, while the
    total of several is rounded to the decimal context.
    """
    total = _decimal_sum(values)
    # This zero has the sign and the exponent of `total`, so adding it changes neither.
    return [total, _WIDE.subtract(total, total).copy_sign(total)]


def _decimal_sum(values: list[Any]) -> Decimal:
    """Return the sum of decimals without rounding it."""
    total: Decimal = reduce(_WIDE.add, values)
    return total


_WIDE = Context(prec=2_100_000, Emin=MIN_EMIN, Emax=MAX_EMAX, traps=[])
"""A decimal context with enough precision for the exact sum of any numbers that Python's default context can produce."""


_OF_INTEGERS = ExactSummation(sum, lambda values: [sum(values)])
_OF_FLOATS = ExactSummation(_float_total, _float_addends)
# The unary plus rounds the exact sum to the current decimal context.
_OF_DECIMALS = ExactSummation(lambda values: +_decimal_sum(values), _decimal_addends)
