"""Lets Python compute an expression for some rows, once for each distinct combination of its operands."""

from __future__ import annotations

import ast
import pickle
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import islice, repeat, starmap
from threading import RLock
from typing import Any

import numpy as np

from bloompy.engine.planning.expressions_to_python_ast import place, to_ast
from bloompy.language.ir.nodes import Const, Expression, Global
from bloompy.language.ir.walk import walk
from bloompy_mr.flows.columns.arrays.array_conversion import ChangedArgument, NumpyArray, RowFallback
from bloompy_mr.flows.columns.arrays.key_numbering import compact_codes
from bloompy_mr.flows.columns.arrays.python_values import PythonValues, picked
from bloompy_mr.flows.columns.expressions.slow_functions import note_time

_CALL_LOCK = RLock()
"""Lets only one thread at a time compute. Users expect their functions to run in single-threaded processes."""
_CALLS_PER_SIGN = 64
"""A task shows that it is alive after so many calls, since a slow function can take long for a whole batch."""


def function_of(expression: Expression, variables: Sequence[str], value_of: Callable[[Any], Any]) -> Callable[..., Any]:
    """Return a function that computes an expression from its variables. `value_of` looks up a global, a param or a method."""
    namespace = {node.name: value_of(node) for node in walk(expression) if isinstance(node, Global)}

    def named(node: Expression) -> ast.expr:
        name = f"constant {len(namespace)}"  # No name of the user has a space.
        namespace[name] = node.value if isinstance(node, Const) else value_of(node)
        return ast.Name(name, ast.Load())

    arguments = ast.arguments([], [ast.arg(name) for name in variables], None, [], [], None, [])
    tree = ast.Expression(place(ast.Lambda(arguments, to_ast(expression, named)), expression.span))
    # The tree has only the rule's own code. Values enter as arguments and through `namespace`, never as text.
    function: Callable[..., Any] = eval(compile(ast.fix_missing_locations(tree), expression.span.file, "eval"), namespace)
    return function


def call_for_rows(
    function: Callable[..., Any], operands: Sequence[PythonValues], count: int, *, may_vary: bool = False, may_mutate: bool = False
) -> PythonValues:
    """Return the result of a function for each of `count` rows. Raises `RowFallback` if a call fails.

    Args:
        may_vary: whether each row needs a call of its own, as it does if the function draws at random.
        may_mutate: whether the function may change an object that it gets. If it does, the rule must go by rows, which share none.
    """
    examples, call_of_row = (np.arange(count),) * 2 if may_vary else _distinct_rows(operands, count)
    if len(operands) == 1 and not may_vary:
        arguments = [operands[0].items]
    else:
        arguments = [picked(operand.items, operand.indices[examples]) for operand in operands]
    watched = [operand.items for operand in operands if may_mutate and _has_mutable_objects(operand.items)]
    before = list(map(_snapshot, watched))
    results = _results(function, arguments, len(examples), count)
    if list(map(_snapshot, watched)) != before:
        raise ChangedArgument("a function changes its argument")
    if len(results) < count and any(issubclass(kind, Iterator) for kind in set(map(type, results))):
        # The first row would use up an iterator that several share.
        return call_for_rows(function, operands, count, may_vary=True, may_mutate=may_mutate)
    return PythonValues(results, call_of_row)


def _distinct_rows(operands: Sequence[PythonValues], count: int) -> tuple[NumpyArray, NumpyArray]:
    """Number the combinations of operands. Return one row for each number, and the number of each row."""
    numbers = operands[0].indices if operands else np.zeros(count, np.int64)
    size = len(operands[0].items) if operands else min(count, 1)
    for items, indices in operands[1:]:
        if size < count:
            distinct, numbers = compact_codes(numbers.astype(np.int64) * len(items) + indices, size * len(items))
            size = len(distinct)
    examples = np.empty(size, np.int64)
    examples[numbers] = np.arange(count)
    return examples, numbers


def _has_mutable_objects(values: list[Any]) -> bool:
    """Return whether some value has no hash of its contents. Iterators do not count, because rows do not share them."""
    kinds: set[Any] = set(map(type, values)) - {type(None)}
    return any(kind.__hash__ in (None, object.__hash__) and not issubclass(kind, Iterator) for kind in kinds)


def _snapshot(values: list[Any]) -> bytes | None:
    """Return bytes that change if one of the values does, or None if the values cannot be pickled."""
    try:
        return pickle.dumps(values)
    except Exception:  # The user's classes can raise anything.
        return None


def _results(function: Callable[..., Any], arguments: Sequence[list[Any]], count: int, rows: int) -> list[Any]:
    """Make `count` calls, which serve so many rows."""
    from bloompy_mr.jobs import task_context  # Imported late, because jobs are a higher layer.

    calls = map(function, *arguments, strict=True) if arguments else starmap(function, repeat((), count))
    results: list[Any] = []
    with _CALL_LOCK:
        for done in range(0, count, _CALLS_PER_SIGN):
            began = time.monotonic()
            try:
                results += islice(calls, _CALLS_PER_SIGN)
            except Exception as error:  # Evaluation by rows raises it again, and names the row.
                raise RowFallback(f"{type(error).__name__}: {error}") from None
            task_context.alive()
            note_time(time.monotonic() - began, (len(results) - done) * rows / count)
    if len(results) < count:  # `map` takes this error for the end of its input.
        raise RowFallback("StopIteration")
    return results
