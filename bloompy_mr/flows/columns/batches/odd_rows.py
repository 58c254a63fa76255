"""Narrows a `RowFallback` down to the few rows that cause it, so that all other rows of their batch stay by columns."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress

import numpy as np

from bloompy_mr.flows.columns.arrays.array_conversion import NumpyArray, RowFallback
from bloompy_mr.flows.columns.batches.tables import ColumnBindings

FEW_ROWS = 256
"""Python computes so many rows in about the time of some more attempts by columns."""
_PARTS = 8
"""Rows that have failed together are cut into so many parts."""
_MAX_CUTS = 24
"""If a batch needs more cuts, odd values are common in it. Python then computes the parts that still fail."""


def in_parts[T](
    bindings: ColumnBindings,
    by_columns: Callable[[ColumnBindings], T],
    by_python: Callable[[ColumnBindings], T],
    variants: Callable[[ColumnBindings], NumpyArray | None] = ColumnBindings.variant_numbers,
) -> Iterator[tuple[NumpyArray, T]]:
    """Apply `by_columns` to as many rows as possible, and `by_python` to the others. Yield the positions and the result of each part.

    Args:
        by_columns: may see a row several times, so it must have no effect if it raises `RowFallback`.
        by_python: is called at most once, with the rows in their order.
        variants: numbers rows that have failed together, so that those with one number may succeed. It returns None if it cannot tell,
            and raises `RowFallback` if no part can succeed.
    """
    waiting = deque([np.arange(bindings.count)])
    odd = []
    cuts = 0
    while waiting:
        rows = waiting.popleft()
        part = bindings if len(rows) == bindings.count else bindings.only(rows)
        try:
            result = by_columns(part)
        except RowFallback:
            smaller = []
            if len(rows) > FEW_ROWS and cuts < _MAX_CUTS:
                cuts += 1
                with suppress(RowFallback):
                    smaller = _smaller_parts(rows, variants(part))
            waiting += smaller
            if not smaller:
                odd.append(rows)
        else:
            yield rows, result
    if odd:
        rows = np.sort(np.concatenate(odd))
        yield rows, by_python(bindings.only(rows))


def _smaller_parts(rows: NumpyArray, variants: NumpyArray | None) -> list[NumpyArray]:
    """Divide rows by their variants if they have several, and otherwise into equal parts."""
    if variants is None:
        return list(np.array_split(rows, min(_PARTS, len(rows))))
    return [rows[variants == number] for number in np.flatnonzero(np.bincount(variants))]
