"""Puts guards into an expression of a rule, wherever a set could show its order, or a method of a tuple could pass for a column.

    [*v.members]       [*sorted_if_set(v.members)]
    list(v.members)    with_sorted_sets(list)(v.members)
    f"{v.members}"     f"{printable(v.members)}"
    e.index + 1        field_value(e.index, "raft.py:12") + 1

A guard is a `Const` that holds its function. If a value is only a column or a name, an inline test of its type skips the guard.
"""

from __future__ import annotations

import ast
import os
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache, partial
from operator import is_
from typing import Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.base.user_code.ownership import is_core_file, is_our_file
from bloompy.language.compiler.support_functions import dict_of, is_sequence, items_of, key_in, numbered
from bloompy.language.compiler.value_guards.calls import with_sorted_sets
from bloompy.language.compiler.value_guards.sorted_sets import (
    SCALAR_TYPES,
    Pattern,
    is_flat,
    printable,
    remainder,
    sorted_if_set,
    unpackable_items,
)
from bloompy.language.compiler.value_guards.tuple_fields import call_with_fields, field_value
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import (
    Const,
    Expression,
    Field,
    Global,
    Iterate,
    Method,
    Parameter,
    Python,
    RowVariable,
    Select,
    TickValue,
    Variable,
)
from bloompy.language.ir.query_cache import cached_per_query
from bloompy.language.ir.walk import expressions_of_clauses, target_names, walk

# These names only spare common calls their guards. That of a method begins with a dot.
_GIVING_SCALARS = frozenset({"len", "int", "float", "bool", "abs", "round", "isinstance", "any", "all", ".startswith", ".endswith"})
_BLIND_TO_ORDER = _GIVING_SCALARS | {"set", "frozenset", "range", "type", "keyed"}
_BLIND_TO_ORDER |= {".get", ".split", ".strip", ".replace", ".count", ".index"}
_ONLY_LOOPING = frozenset({"list", "tuple", "iter", "next", "enumerate", "zip", "sum", "sorted", "min", "max", ".join"})
_GIVING_TUPLES = frozenset({"enumerate", "zip", "numbered", ".items"})
_GIVING_SEQUENCES = _GIVING_TUPLES | {"list", "tuple", "iter", "sorted", "range", "items_of", ".split"}

_UNGUARDED_FUNCTIONS = {function.__name__: function for function in (dict_of, is_sequence, items_of, key_in, numbered)}
"""Frequent calls that the compiler adds. These functions need no guard, but a function of the user may have the same name."""

_ORDERED_TYPES = SCALAR_TYPES | {tuple, list}
_TUPLE_METHODS = ("_0.index", "_0.count")
_SERVICES_FOLDER = os.path.join("bloompy", "runtime", "services", "")


def needs_guards(span: Span) -> bool:
    """Return whether the code at this place gets guards.

    The rules of our three servers sort their sets themselves, and pay nothing. So do those that serve the clients of a class.
    """
    return (is_core_file(span.file) and _SERVICES_FOLDER not in span.file) or not is_our_file(span.file)


def with_guards(expression: Expression, is_function: bool = False) -> Expression:
    """Return an expression with guards. The keys of its lookups and its subqueries get none, because they are translated separately.

    Args:
        is_function: whether the rule may call the value, or an item of it. Then that may be a method of a tuple.
    """
    if type(expression) is not Python:
        return expression
    if not needs_guards(expression.span):
        # A helper method of a user's subclass may be inlined here.
        return _with_parts(expression, [with_guards(part, is_function=True) for part in expression.parts])
    syntax = parsed(expression.template)
    if isinstance(syntax, ast.Call):
        return _guarded_call(expression, syntax)
    functions = _holes_of_functions(expression, syntax, is_function)
    parts = [with_guards(part, number in functions) for number, part in enumerate(expression.parts)]
    guarded = _with_parts(expression, _with_sorted_operands(expression, parts))
    if expression.template in _TUPLE_METHODS and not is_function:
        return _call(field_value, guarded, Const(str(expression.span), expression.span))
    if expression.template == "_0 % _1" and not _is_scalar(expression.parts[1]):
        return _unless_of_types(SCALAR_TYPES, parts[1:], guarded, _call(remainder, *parts))
    return guarded


def may_unpack_sets(pattern: Pattern, source: Expression) -> bool:
    """Return whether `for pattern in source` could take a set apart."""
    return not isinstance(pattern, str) and not (is_flat(pattern) and _called_name(source) in _GIVING_TUPLES)


def binds_function(query: Select, expression: Expression) -> bool:
    """Return whether an expression is the source of a loop whose variable the query calls, as in `for rank in [order.index]`."""
    return expression in _sources_of_functions(query)


@cached_per_query
def _sources_of_functions(query: Select) -> tuple[Expression, ...]:
    loops = [clause for clause in query.body if isinstance(clause, Iterate) and _names_tuple_method(clause.source)]
    called = _called_variables([*query.head, *expressions_of_clauses(query.body)] if loops else [])
    return tuple(loop.source for loop in loops if not called.isdisjoint(target_names(loop.target)))


def _called_variables(expressions: Iterable[Expression]) -> set[str]:
    """Return the variables that some expressions call, or give to `map`, `filter` or `key=`."""
    functions: list[Expression] = []
    for node in (node for expression in expressions for node in walk(expression)):
        if isinstance(node, Python) and isinstance(call := parsed(node.template), ast.Call):
            keys = [keyword.value for keyword in call.keywords if keyword.arg == "key"]
            mapped = call.args[:1] if _called_name(node) in ("map", "filter") else []
            functions += [node.parts[number] for number in _holes([call.func, *keys, *mapped])]
    return {function.name for function in functions if isinstance(function, Variable)}


def _holes_of_functions(expression: Python, syntax: ast.expr, is_function: bool) -> list[int]:
    """Return the numbers of the parts that may give a function, in an expression that is not a call."""
    match syntax:
        case ast.Lambda(arguments):
            return _holes(arguments.defaults)
        case ast.GeneratorExp() | ast.ListComp() | ast.SetComp() | ast.DictComp() if _names_tuple_method(expression):
            called = _called_variables(expression.parts)
            return _holes(loop.iter for loop in syntax.generators if not called.isdisjoint(target_names(_pattern_of(loop.target))))
        case ast.IfExp(_, then, otherwise) if is_function:
            return _holes([then, otherwise])
        case ast.BoolOp(_, items) | ast.Tuple(items) | ast.List(items) | ast.Dict(_, items) if is_function:
            return _holes(items)
        case ast.Subscript(container) if is_function:
            return _holes([container])
    return []


def _guarded_call(call: Python, syntax: ast.Call) -> Expression:
    if not call.template.startswith("_0("):  # A stage can write any template.
        return _with_parts(call, _with_sorted_operands(call, [*map(with_guards, call.parts)]))
    name = _called_name(call)
    may_be_methods = [name not in _BLIND_TO_ORDER and _may_be_tuple_method(argument) for argument in call.parts[1:]]
    function, *arguments = _with_sorted_operands(call, [*map(with_guards, call.parts, [True, *may_be_methods], strict=True)])
    function = _guarded_function(function, call, syntax)
    if any(may_be_methods):
        bound = _call(partial, Const(call_with_fields, call.span), Const(str(call.span), call.span), function)
        return _with_parts(call, [bound, *arguments])
    return _with_parts(call, [function, *arguments])


def _guarded_function(function: Expression, call: Python, syntax: ast.Call) -> Expression:
    """Return the function of a call, with a guard unless the call shows that no order of a set can matter."""
    name = _called_name(call)
    arguments = call.parts[1:]
    only_loops = name in _ONLY_LOOPING and "*" not in call.template and "key=" not in call.template
    if name in _BLIND_TO_ORDER or (only_loops and name in ("min", "max") and len(syntax.args) > 1):
        return function
    guarded = _call(with_sorted_sets, function)
    if name in _UNGUARDED_FUNCTIONS:
        return Python("_0 if _0 is _1 else _2", (function, Const(_UNGUARDED_FUNCTIONS[name], call.span), guarded), call.span)
    if name == ".pop" or _called_name(call.parts[0]) in ("partial", ".partial"):  # The function itself may hold the set.
        return guarded
    suspects = [argument for argument in arguments if not (_is_ordered if only_loops else _is_scalar)(argument)]
    return _unless_of_types(_ORDERED_TYPES if only_loops else SCALAR_TYPES, suspects, function, guarded)


def _with_sorted_operands(expression: Python, parts: list[Expression]) -> list[Expression]:
    """Add a guard to each of the new parts that the expression's own syntax loops over or prints."""
    for number, pattern in _reading_holes(expression.template):
        written = expression.parts[number]
        part = parts[number]
        if pattern is None:
            if not _is_scalar(written):
                part = _unless_of_types(SCALAR_TYPES, [part], part, _call(printable, part))
        else:
            if not _is_ordered(written):
                part = _unless_of_types(_ORDERED_TYPES, [part], part, _call(sorted_if_set, part))
            if may_unpack_sets(pattern, written):
                part = _call(unpackable_items, part, Const(pattern, part.span))
        parts[number] = part
    return parts


@lru_cache(maxsize=4096)
def _reading_holes(template: str) -> tuple[tuple[int, Pattern | None], ...]:
    """Return the holes that a template loops over, each with the target of that loop, and those that it prints, each with None."""
    operands: list[tuple[ast.expr, Pattern | None]] = []
    for node in ast.walk(parsed(template)):
        match node:
            case ast.Starred(source) if not isinstance(parsed(template), ast.Set):
                operands.append((source, "_"))
            case ast.comprehension(target, source):
                operands.append((source, _pattern_of(target)))
            case ast.FormattedValue(value):
                operands.append((value, None))
    return tuple((number, pattern) for operand, pattern in operands for number in _holes([operand]))


def _pattern_of(target: ast.expr) -> Pattern:
    if isinstance(target, ast.Tuple | ast.List):
        return tuple(map(_pattern_of, target.elts))
    return "*" if isinstance(target, ast.Starred) else ast.unparse(target)


# -- what the syntax tells about a value


def _called_name(expression: Expression) -> str:
    """Return "f" for a call `f(…)`, ".f" for `x.f(…)`, and "" for any other expression."""
    if isinstance(expression, Python) and expression.template.startswith("_0("):
        match expression.parts[0]:
            case Global(name):
                return name
            case Python(template) if template.startswith("_0."):
                return template.removeprefix("_0")
    return ""


def _is_scalar(expression: Expression) -> bool:
    """Return True if the value can neither be nor hold a set."""
    match expression:
        case Const(value):
            return type(value) in SCALAR_TYPES
        case Python("_0 + _1" | "_0 - _1", parts):
            return any(map(_is_scalar, parts))
        case Python(template):
            return isinstance(parsed(template), ast.Compare | ast.JoinedStr) or _called_name(expression) in _GIVING_SCALARS
    return isinstance(expression, TickValue)


def _is_ordered(expression: Expression) -> bool:
    """Return True if the value cannot be a set, although it may hold one."""
    if isinstance(expression, Python) and isinstance(parsed(expression.template), ast.Tuple | ast.List | ast.ListComp | ast.GeneratorExp):
        return True
    if isinstance(expression, Python) and expression.template == "_0 + _1":  # Sets have no `+`.
        return any(map(_is_ordered, expression.parts))
    return isinstance(expression, RowVariable) or _called_name(expression) in _GIVING_SEQUENCES or _is_scalar(expression)


def _is_name_or_column(expression: Expression) -> bool:
    """Return whether reading the value twice costs little and changes nothing."""
    if isinstance(expression, Field):
        return isinstance(expression.row, RowVariable)
    return isinstance(expression, Variable | Global | Parameter | Method | Const)


def _may_be_tuple_method(expression: Expression) -> bool:
    if not isinstance(expression, Python):
        return False
    is_choice = isinstance(parsed(expression.template), ast.IfExp | ast.BoolOp)
    return any(map(_may_be_tuple_method, expression.parts)) if is_choice else expression.template in _TUPLE_METHODS


def _names_tuple_method(expression: Expression) -> bool:
    return any(isinstance(node, Python) and node.template in _TUPLE_METHODS for node in walk(expression))


# -- building expressions


def _unless_of_types(types: frozenset[type], values: Sequence[Expression], plain: Expression, guarded: Expression) -> Expression:
    """Return an expression that means `guarded`, but runs the faster `plain` if it can see that all values have one of these types."""
    if not values:
        return plain
    # Both branches have the operands. If these could have guards of their own, each level would double the code.
    operands = plain.parts if isinstance(plain, Python) else [plain]
    if not all(map(_is_name_or_column, [*values, *operands])):
        return guarded
    test = " and ".join(f"_2(_{number}) in _3" for number in range(4, 4 + len(values)))
    span = plain.span
    return Python(f"_0 if {test} else _1", (plain, guarded, Const(type, span), Const(types, span), *values), span)


def _call(function: Callable[..., Any], *arguments: Expression) -> Python:
    span = arguments[0].span
    holes = ", ".join(f"_{number + 1}" for number in range(len(arguments)))
    return Python(f"_0({holes})", (Const(function, span), *arguments), span)


def _with_parts(expression: Python, parts: Sequence[Expression]) -> Python:
    return expression if all(map(is_, parts, expression.parts, strict=True)) else evolve(expression, parts=tuple(parts))


def _holes(nodes: Iterable[ast.expr]) -> list[int]:
    return [number for number in map(hole, nodes) if number is not None]
