"""The steps for `for` clauses over Python values, such as `for word in words(r.text)`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from bloompy.engine.reference.query import unpacked
from bloompy.engine.rule_codegen.runtime_support import ordered
from bloompy.ir.nodes import Target
from bloompy_mr.flows.columns.array_conversion import NumpyArray, RowFallback
from bloompy_mr.flows.columns.expressions import ColumnExpression
from bloompy_mr.flows.columns.python_operators import require_no_nulls
from bloompy_mr.flows.columns.python_values import PythonValues, as_python, flattened, in_arrays, joined
from bloompy_mr.flows.columns.string_methods import split_words
from bloompy_mr.flows.columns.tables import ColumnBindings, ColumnTable

_FIRST_ROWS = 256
"""A loop begins with so many rows, to learn how many items a row has."""
MAX_ITEMS = 1 << 23
"""A batch with more items would need too much memory."""
_MAX_GROWTH = 16
"""Each batch of a loop has at most this many times the rows of the one before."""


def items_for(target: Target, source: Any) -> list[Any]:
    """Return what a loop binds in each round: a value, or a dict of values by variable if the target takes its item apart."""
    return list(ordered(source)) if isinstance(target, str) else [unpacked(target, item) for item in ordered(source)]


def loop(
    target: Target, tables: Mapping[str, str], lists: ColumnExpression, bindings: ColumnBindings, max_rows: int | None
) -> Iterator[ColumnBindings]:
    """Repeat each row once for each of its items, and bind these. Yield batches of about `max_rows` rows, or with None only one.

    Args:
        tables: the name of the table for each variable of the target.
        lists: gives the result of `items_for`.
    """
    pieces = _lists_in_pieces(lists, bindings, max_rows or MAX_ITEMS // _MAX_GROWTH)
    for positions, some_lists in pieces if max_rows else [(np.arange(bindings.count), _all_lists(pieces))]:
        rows, (items, indices) = flattened(some_lists)
        part = bindings.only(positions[rows])
        for variable, table in tables.items():
            own = items if isinstance(target, str) else [item[variable] for item in items]
            part.bind_values(table, in_arrays(PythonValues(own, indices)))
        yield part


def _lists_in_pieces(lists: ColumnExpression, bindings: ColumnBindings, max_items: int) -> Iterator[tuple[NumpyArray, PythonValues]]:
    """Yield the positions and the lists of some rows at a time, which together have about `max_items` items."""
    begin = 0
    size = _FIRST_ROWS
    while begin < bindings.count:
        positions = np.arange(begin, min(begin + size, bindings.count))
        some_lists = as_python(lists.exact(bindings.only(positions)))
        yield positions, some_lists
        begin += size
        size = min(size * _MAX_GROWTH, size * max_items // (_item_count(some_lists) + 1) + 1)


def _all_lists(pieces: Iterator[tuple[NumpyArray, PythonValues]]) -> PythonValues:
    kept = []
    total = 0
    for positions, some_lists in pieces:
        kept.append((positions, some_lists))
        if (total := total + _item_count(some_lists)) > MAX_ITEMS:
            raise RowFallback("a loop that makes very many records of each row")
    return as_python(joined(kept))


def _item_count(lists: PythonValues) -> int:
    return int(np.fromiter(map(len, lists.items), np.int64, len(lists.items))[lists.indices].sum())


def bind_words(bindings: ColumnBindings, name: str, text: ColumnExpression) -> None:
    """Repeat each row once for each word in its `text`, and bind the words as the table `name`."""
    rows, words = split_words(require_no_nulls(text.array(bindings)))
    bindings.take(rows)
    bindings.bind(name, ColumnTable({0: words}, len(words)))
