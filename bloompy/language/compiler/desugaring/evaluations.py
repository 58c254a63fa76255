"""Builds the tests by which an operation evaluates a value where Python would, even if no later line needs it.

Such a test, `evaluated(value)`, is true unless it raises. As a condition of the lines below, it makes its error come first.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import NamedTuple

from bloompy.base.syntax_trees import children
from bloompy.language import declarations
from bloompy.language.compiler.desugaring.paths import Path, Test
from bloompy.language.compiler.desugaring.query_lists import as_items
from bloompy.language.compiler.desugaring.shapes import calls, is_query, is_written_row
from bloompy.language.compiler.desugaring.templates import Query, built, placed, query_of
from bloompy.language.compiler.symbol_table import MethodNames


class Check(NamedTuple):
    """An expression that may raise, and the loops and conditions that lead there."""

    path: Path
    test: ast.expr


def evaluation_of(names: MethodNames, value: ast.expr) -> ast.expr | None:
    """Return the test that evaluates a rewritten value. Return None if that can't fail, or if Python puts it off, as for a generator."""
    match value:
        case ast.GeneratorExp() | ast.Lambda():
            return None
        case _ if not _may_fail(names, value):
            return None
        case ast.IfExp(test, then, otherwise):
            first, second = (evaluation_of(names, branch) or placed(ast.Constant(True), branch) for branch in (then, otherwise))
            return built(names, "evaluated(_0 if _1 else _2)", value, first, test, second)
        case ast.ListComp(item, loops) | ast.SetComp(item, loops) if is_query(names, query_of(item, loops, value)):
            test = evaluation_of(names, item) or placed(ast.Constant(True), item)
            return built(names, "evaluated(_0)", value, as_items(names, query_of(test, loops, value, ast.ListComp)))
        # The following forms may contain rows and queries, which not every function call can take. Only their parts can fail.
        case ast.Tuple(parts) | ast.List(parts) | ast.Set(parts):
            return evaluation_of_all(names, parts)
        case ast.Starred(part):
            return evaluation_of(names, part)
        case ast.Call(_, arguments, keywords) if is_written_row(names, value) or is_query(names, value):
            return evaluation_of_all(names, [*arguments, *(keyword.value for keyword in keywords)])
    return built(names, "evaluated(_0)", value, as_items(names, value))


def evaluation_of_all(names: MethodNames, values: Iterable[ast.expr]) -> ast.expr | None:
    """Return one test that evaluates several values in order, or None if none can fail."""
    tests = [test for value in values if (test := evaluation_of(names, value)) is not None]
    return _in_order(tests) if tests else None


def consumed(value: ast.expr) -> ast.expr:
    """Return the list of a generator's items, or any other value as it is."""
    return query_of(value.elt, value.generators, value, ast.ListComp) if isinstance(value, ast.GeneratorExp) else value


def with_evaluated_items(names: MethodNames, value: ast.expr) -> ast.expr:
    """Return the argument of `len` with a condition that evaluates each item, because counting the rows of a query doesn't."""
    if isinstance(value, ast.ListComp) and is_query(names, value) and (test := evaluation_of(names, value.elt)) is not None:
        return query_of(value.elt, [*value.generators, test], value, ast.ListComp)
    return value


def _may_fail(names: MethodNames, node: ast.AST) -> bool:
    """Return whether an expression has a call, a subscript or a division that fails for some values of the right types."""
    match node:
        case ast.Subscript(source) | ast.Attribute(source) if (collection := names.collection(source)) is not None:
            is_lookup = isinstance(node, ast.Subscript) or node.attr in collection.schema.index
            if is_lookup and collection.default is None and not collection.lattice:
                return True
        case ast.Subscript() | ast.BinOp(_, ast.Div() | ast.FloorDiv() | ast.Mod() | ast.Pow()):
            return True
        case ast.Call(ast.Attribute(source, "get") | source) if names.collection(source) is not None:
            pass
        case ast.Call() if not calls(names, node, declarations.row, len, any, all, bool, isinstance):
            return True
    return any(_may_fail(names, child) for child in children(node))


def _in_order(tests: list[ast.expr]) -> ast.expr:
    return tests[0] if len(tests) == 1 else placed(ast.BoolOp(ast.And(), tests), tests[0])


def run_of(names: MethodNames, checks: Sequence[Check]) -> ast.expr:
    """Return one test that makes some checks in the order of Python, which finishes each round of a loop before the next."""
    tests: list[ast.expr] = []
    for step, group in groupby(checks, lambda check: check.path[0] if check.path else None):
        if step is None:
            tests += [check.test for check in group]
            continue
        inner = run_of(names, [Check(check.path[1:], check.test) for check in group])
        if isinstance(step, Test):
            tests.append(built(names, "evaluated(_0 if _1 else True)", inner, inner, step.condition))
        elif isinstance(step, ast.comprehension):
            loop = ast.comprehension(step.target, as_items(names, step.iter), step.ifs, 0)
            rounds: Query = query_of(inner, [loop], inner, ast.ListComp)
            tests.append(built(names, "evaluated(_0)", inner, rounds))
        else:
            tests.append(inner)
    return _in_order(tests)
