"""Infers the kind of a named value, such as a number, a string or a list, from its expression and from declared types.

After `name = value`, the name can mean the value, or a temporary collection that holds the value as rows.
The module `value_or_rows_disambiguation` uses the kind to choose between the two.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from enum import Enum, auto
from typing import Any

from bloompy.base.signatures import annotations_of
from bloompy.language import declarations
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.mistakes.wrong_types import type_of
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.value_types import declared_types
from bloompy.lattices import is_lattice, lbag, lbool, lmap, lset
from bloompy.schema import Row
from bloompy.values.type_aliases import spelled_out

_METHODS_RETURNING_ITEMS = ("split", "rsplit", "splitlines", "partition", "rpartition", "keys", "values", "items")
"""The methods of Python's strings and dicts that return several items."""


class NameKind(Enum):
    """The kinds of values that a name can stand for."""

    SCALAR = auto()  # a number, or any other value without items
    TEXT = auto()  # a str or bytes
    CONTAINER = auto()  # a tuple, set or dict that comes from a column, a param or a function
    UNKNOWN = auto()  # could be any of the three kinds above
    ROW = auto()  # a whole row, such as `self.c[k]` or `Link(…)`
    TUPLE = auto()  # a tuple literal `(a, b)`, which can also be read as one row
    SET = auto()  # `{a, b}`, `{… for …}`, or a generator over Python values; each item can also be read as a row
    LIST = auto()  # `[a, b]`, or `[… for …]` over Python values; like SET, but the items are ordered and may repeat


def kind_of(names: MethodNames, node: ast.expr, first_column: nodes.Expression) -> NameKind:
    """Return the kind of a named value that also has a temporary.

    Args:
        names: the names of the method.
        node: the syntax of the value.
        first_column: the compiled first column of the temporary. This column holds the whole value, unless the value is a row, tuple, list
            or set.
    """
    match node:
        case ast.Tuple():
            return NameKind.TUPLE
        case ast.Set() | ast.SetComp() | ast.GeneratorExp():
            return NameKind.SET
        case ast.List() | ast.ListComp():
            return NameKind.LIST
    return NameKind.ROW if is_row(names, node) else kind_of_expression(names, first_column)


def is_row(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a whole row: `self.c[k]`, `self.c.get(…)`, `row(…)`, or a call of a `Row` class."""
    match node:
        case ast.Subscript(source) | ast.Call(ast.Attribute(source, "get")) if names.collection(source) is not None:
            return True
        case ast.Call(function):
            called = names.object_of(function)
            return called is declarations.row or (isinstance(called, type) and issubclass(called, Row))
    return False


def of_type(annotation: Any) -> NameKind:
    """Return the kind of the values of a declared type. `int | None` has the same kind as `int`."""
    if is_lattice(annotation):
        if issubclass(annotation, lset | lbag | lmap):
            return NameKind.CONTAINER
        return NameKind.SCALAR if annotation is lbool else NameKind.UNKNOWN
    return _common(_of_class(cls) for cls in declared_types(annotation) if cls is not type(None))


def _of_class(cls: type) -> NameKind:
    """Return the kind of the instances of a class."""
    if cls is object:
        return NameKind.UNKNOWN
    if issubclass(cls, str | bytes):
        return NameKind.TEXT
    has_items = any(hasattr(cls, method) for method in ("__iter__", "__contains__", "__getitem__"))
    return NameKind.CONTAINER if has_items else NameKind.SCALAR


def _common(kinds: Iterable[NameKind]) -> NameKind:
    """Return the kind that all the given kinds share, or UNKNOWN if they differ."""
    different = set(kinds)
    return different.pop() if len(different) == 1 else NameKind.UNKNOWN


def kind_of_expression(names: MethodNames, expression: nodes.Expression) -> NameKind:
    """Return the kind of a compiled expression.

    The kind of a param is that of its default. The kind of a global is that of its current value.
    """
    match expression:
        case nodes.Parameter(name):
            return of_type(type(names.scope.parameters[name]))
        case nodes.Global(name):
            return of_type(type(names.object(name)))
        case nodes.Python(template):
            return _of_template(names, parsed(template), expression.parts)
    return of_type(type_of(expression, names.collections, {}))


def _of_template(names: MethodNames, node: ast.expr, parts: tuple[nodes.Expression, ...]) -> NameKind:
    """Return the kind of one node in a template such as "_0 + _1". The holes `_0`, `_1`, … stand for the expressions in `parts`."""
    if (number := hole(node)) is not None:
        return kind_of_expression(names, parts[number])
    match node:
        case ast.Tuple() | ast.List() | ast.Set() | ast.Dict() | ast.ListComp() | ast.SetComp() | ast.DictComp():
            return NameKind.CONTAINER
        case ast.JoinedStr():
            return NameKind.TEXT
        case ast.Compare() | ast.UnaryOp():
            return NameKind.SCALAR
        case ast.Subscript(sequence, ast.Slice()):
            return _of_template(names, sequence, parts)
        case ast.IfExp(_, then, otherwise):
            return _common(_of_template(names, branch, parts) for branch in (then, otherwise))
        case ast.BoolOp(_, values):
            return _common(_of_template(names, operand, parts) for operand in values)
        case ast.BinOp(left, operator, right):
            return _of_operation(operator, _of_template(names, left, parts), _of_template(names, right, parts))
        case ast.Call():
            return _of_call(names, parts[0])
    return NameKind.UNKNOWN


def _of_operation(operator: ast.operator, left: NameKind, right: NameKind) -> NameKind:
    """Return the kind of the result of a binary operator, given the kinds of its operands."""
    if isinstance(operator, ast.Mod):
        # Both `number % number` and `text % values` have the kind of their left operand.
        return left
    if isinstance(operator, ast.Mult) and NameKind.SCALAR in (left, right):
        # Multiplying by a number keeps the kind of the other operand, as in `items * 2`.
        return right if left is NameKind.SCALAR else left
    # All other operators take two values of one kind, and return that kind. So one known operand is enough.
    return _common({left, right} - {NameKind.UNKNOWN})


def _of_call(names: MethodNames, function: nodes.Expression) -> NameKind:
    """Return the kind of a call's result.

    A few builtins and methods are special-cased. For any other call, the kind comes from the called class or from the function's return
    annotation.
    """
    match function:
        case nodes.Python(template) if template.removeprefix("_0.") in _METHODS_RETURNING_ITEMS:
            return NameKind.CONTAINER
        case nodes.Global(name):
            called = names.object(name)
        case nodes.Method(name):
            called = names.scope.methods[name]
        case _:
            called = MISSING
    if isinstance(called, type):
        return of_type(called)
    if any(called is builtin for builtin in (len, abs, round, ord, any, all)):
        return NameKind.SCALAR
    try:
        return of_type(spelled_out(annotations_of(called).get("return", Any)))
    except NameError:  # An alias may use a name that only type checkers import.
        return NameKind.UNKNOWN
