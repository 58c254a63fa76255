"""Refuses a rule that compares the rows of a query with a number, as in `self.vote(term=t) == 2`. The author has forgotten `len`."""

from __future__ import annotations

import ast
from collections.abc import Iterable
from contextlib import suppress
from itertools import pairwise
from types import FunctionType, NoneType

from bloompy.base.signatures import annotations_of
from bloompy.errors import SourceNotAvailable
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler import support_functions
from bloompy.language.compiler.borrowed_names import MISSING, OwnClass
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.mistakes.wrong_types import type_of
from bloompy.language.compiler.source_lookup import function_syntax
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.value_types import declared_types

_LIST_MAKERS = (list, sorted, support_functions.items_of, support_functions.sorted_by)
_CONTAINER_MAKERS = (*_LIST_MAKERS, tuple, set, frozenset, dict, support_functions.dict_of)
_COLLECTING = ("collect", "collect_set")


def check_compared_queries(names: MethodNames, rules: Iterable[nodes.Rule]) -> None:
    """Refuse each comparison between the items of a query and a value that can never equal them."""
    if not names.subquery_temporaries:
        return
    for node in (node for rule in rules for node in expressions(rule.query) if isinstance(node, nodes.Python)):
        syntax = parsed(node.template)
        if not isinstance(syntax, ast.Compare):
            continue
        holes = pairwise(map(hole, (syntax.left, *syntax.comparators)))
        for operator, (left, right) in zip(syntax.ops, holes, strict=True):
            if left is not None and right is not None and not isinstance(operator, ast.In | ast.NotIn | ast.Is | ast.IsNot):
                _check_sides(names, node, node.parts[left], node.parts[right])
                _check_sides(names, node, node.parts[right], node.parts[left])


def _check_sides(names: MethodNames, comparison: nodes.Python, items: nodes.Expression, other: nodes.Expression) -> None:
    if not _has_items_of_query(names, items):
        return
    if _is_number(names, other):
        refuse_at(names, comparison.span, "this compares the items of a query with a number", "to count them, put len(…) around the query")
    elif _is_call_of(names, items, _LIST_MAKERS) and not _may_be_list(names, other):
        hint = "put len(…) around the query to count its items, or tuple(…) to compare them; `if query` tests whether it has any"
        refuse_at(names, comparison.span, "this compares the result of a query, which is a list, with a value that is not a list", hint)


def _has_items_of_query(names: MethodNames, expression: nodes.Expression) -> bool:
    """Return whether an expression is a list, tuple, set or dict that is made from a query."""
    match expression:
        case nodes.Python("_0 + _1", operands):
            return any(_has_items_of_query(names, operand) for operand in operands)
        case nodes.Python(_, (_, argument, *_)) if _is_call_of(names, expression, _CONTAINER_MAKERS):
            return _has_items_of_query(names, argument)
        case nodes.Python("[*_0]", (argument,)):
            return _has_items_of_query(names, argument)
    return _aggregate_of(names, expression) in _COLLECTING


def _aggregate_of(names: MethodNames, expression: nodes.Expression) -> str:
    """Return the aggregate behind the value of a query, such as "count" for `len(self.c)`. Return "" for any other expression."""
    if isinstance(expression, nodes.Field):
        for subquery in names.subquery_temporaries:
            if subquery.collection.name == expression.row.collection:
                value = subquery.query.head[expression.index]
                return value.function if isinstance(value, nodes.Aggregate) else ""
    return ""


def _is_number(names: MethodNames, expression: nodes.Expression) -> bool:
    """Return whether an expression is a number, going by declared types, the defaults of params and the current values of constants."""
    if (value := _current_value(names, expression)) is not MISSING:
        return type(value) in (int, float)
    if _aggregate_of(names, expression).startswith("count") or _is_call_of(names, expression, (len, abs, round, ord, int, float)):
        return True
    match expression:
        case nodes.Python("_0 + _1" | "_0 - _1" | "_0 / _1" | "_0 // _1", operands):
            return any(_is_number(names, operand) for operand in operands)
        case nodes.Python("_0 * _1" | "_0 % _1" | "-_0", operands):
            return all(_is_number(names, operand) for operand in operands)
        case nodes.Python("_0 if _1 else _2", (then, _, otherwise)):
            return _is_number(names, then) and _is_number(names, otherwise)
        case nodes.Python(template, (function, *_)) if template.startswith("_0("):
            called = names.scope.methods[function.name] if isinstance(function, nodes.Method) else _current_value(names, function)
            return isinstance(called, FunctionType) and annotations_of(called).get("return") in (int, float)
    types = declared_types(type_of(expression, names.collections, {})) - {NoneType}
    return bool(types) and types <= {int, float}


def _may_be_list(names: MethodNames, expression: nodes.Expression) -> bool:
    match expression:
        case nodes.Const() | nodes.Field() | nodes.RowVariable() | nodes.Lookup() | nodes.Get() | nodes.TickValue():
            return False  # The values of columns are hashable.
        case nodes.Python(template) if isinstance(parsed(template), ast.Tuple | ast.Set):
            return False
        case nodes.Python(_, (nodes.Method(name), *_)):
            return not _returns_arithmetic(names.scope.methods.get(name))
    value = _current_value(names, expression)
    return value is MISSING or value is None or isinstance(value, list)


def _returns_arithmetic(helper: object) -> bool:
    """Return whether a helper method ends by returning a number that it computes, as in `return len(self.peers) // 2 + 1`."""

    def is_arithmetic(node: ast.expr | None) -> bool:
        match node:
            case ast.BinOp(left, ast.Add(), right):
                return is_arithmetic(left) or is_arithmetic(right)
            case ast.BinOp(_, ast.Sub() | ast.FloorDiv() | ast.Div()) | ast.Constant(int()) | ast.Call(ast.Name("len")):
                return True
        return False

    if isinstance(helper, FunctionType):
        with suppress(SourceNotAvailable):
            last = function_syntax(helper).body[-1]
            return isinstance(last, ast.Return) and is_arithmetic(last.value)
    return False


def _is_call_of(names: MethodNames, expression: nodes.Expression, functions: Iterable[object]) -> bool:
    if not isinstance(expression, nodes.Python) or not expression.template.startswith("_0("):
        return False
    callee = _current_value(names, expression.parts[0])
    return any(callee is function for function in functions)


def _current_value(names: MethodNames, expression: nodes.Expression) -> object:
    """Return the value of a constant or a global, or the default of a param. Return MISSING for any other expression."""
    match expression:
        case nodes.Const(value):
            return value
        case nodes.Global(name):
            return names.object(name)
        case nodes.Python(template, (nodes.Global(name),)) if isinstance(names.borrowed.get(name), OwnClass):
            return names.scope.members.get(template.removeprefix("_0."), MISSING)
        case nodes.Parameter(name):
            return names.scope.parameters.get(name, MISSING)
    return MISSING
