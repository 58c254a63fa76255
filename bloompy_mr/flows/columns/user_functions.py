"""Applies a user's Python function to columns. It calls the function once per distinct combination of arguments, not once per row."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import repeat
from threading import Lock
from typing import TYPE_CHECKING, Any

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.array_conversion import (
    Array,
    RowFallback,
    as_numpy,
    dictionary_encoded,
    from_mask,
    from_numpy,
    from_python,
    to_python,
)
from bloompy_mr.flows.columns.key_numbering import encode_keys, has_nan_or_negative_zero
from bloompy_mr.flows.columns.tables import ColumnBindings
from bloompy_mr.flows.formats import arrow_compute as pc

if TYPE_CHECKING:
    from bloompy_mr.flows.columns.expressions import ColumnExpression

_MIN_ROWS_PER_CALL = 8
"""One call must serve at least this many rows on average, or row-by-row evaluation is faster.

Row-by-row evaluation calls the function in parallel processes, while this module makes one call at a time.
"""
_CALLS_ALWAYS_ALLOWED = 1000
"""Up to this many calls for one table are always allowed, regardless of `_MIN_ROWS_PER_CALL`."""
_CALL_LOCK = Lock()
"""Lets only one thread at a time call users' functions.

Users expect their functions to run in single-threaded processes, so the functions may not be thread-safe.
"""


def call_per_distinct_value(
    function: Callable[..., Any], kind: type, arguments: Sequence[ColumnExpression], bindings: ColumnBindings
) -> Array:
    """Return the function's result for each bound row, as a dictionary-encoded array.

    Args:
        kind: the declared return type of the function.

    Raises:
        RowFallback: the function raises an error or returns another type, an argument is NaN or -0.0, or too many calls are needed.
    """
    varying_arguments = [argument.codes(bindings) for argument in arguments if not argument.known]
    distinct_columns, call_of_row, call_count = encode_keys(varying_arguments, bindings.count)
    if call_count > max(bindings.count // _MIN_ROWS_PER_CALL, _CALLS_ALWAYS_ALLOWED):
        raise RowFallback("a function of too many values")
    if any(column.type == pa.float64() and has_nan_or_negative_zero(as_numpy(pc.drop_null(column))) for column in distinct_columns):
        raise RowFallback("a function of NaN or -0.0")
    # Put the constant arguments back between the varying ones.
    varying_values = map(to_python, distinct_columns)
    argument_values = [repeat(argument.known[0], call_count) if argument.known else next(varying_values) for argument in arguments]
    with _CALL_LOCK:
        try:
            results = list(map(function, *argument_values))
        except Exception as error:
            # Row-by-row evaluation might not hit this error: for `a and f(x)`, Python would not call `f` on the rows where `a` is false.
            raise RowFallback(f"{type(error).__name__}: {error}") from None
    encoded = dictionary_encoded(_result_array(results, kind))
    return pa.DictionaryArray.from_arrays(from_numpy(as_numpy(encoded.indices)[call_of_row]), encoded.dictionary)


def _result_array(values: list[Any], kind: type) -> Array:
    """Return a function's results as an array.

    Raises `RowFallback` if a result does not have the type `kind`. A result may also be None, unless `kind` is bool.
    """
    if kind is not bool:
        return from_python(values, kind)
    # None is not allowed here, because a null in a computed bool stands for a TypeError.
    if set(map(type, values)) - {bool}:
        raise RowFallback("values of other types")
    return from_mask(np.array(values, bool))
