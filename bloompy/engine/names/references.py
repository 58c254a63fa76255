"""Finds the Python names that a rule uses, with the attributes that it reads from them. A walk of the user's code begins at these.

For `x.price < settings.limit`, the result contains the path `("settings", "limit")`.
"""

from __future__ import annotations

import ast
import typing
from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from bloompy.base.syntax_trees import children
from bloompy.base.user_code.names import Names, Use
from bloompy.base.user_code.objects import SCALARS
from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy.base.user_code.walk import Walk
from bloompy.engine.rows.tick_types import Environment, Scope
from bloompy.language.compiler.value_guards.tuple_fields import LOST_NAMES_HINT
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import (
    Aggregate,
    Const,
    Exists,
    Expression,
    Field,
    Global,
    Method,
    Parameter,
    Program,
    Python,
    RowVariable,
    Select,
)
from bloompy.language.ir.query_cache import cached_per_query
from bloompy.language.ir.walk import expressions_of_clauses, parts
from bloompy.schema import Row

_COMMON_MODULES = ("builtins", "typing", Row.__module__)
"""Most classes of columns and rows come from these modules, so we need not ask who owns them."""
_NO_NAMES = Scope({}, {})
_PLAIN_USE = Use("global", ())
_TYPE_TEST = Use("global", (), is_type_test=True)


@cached_per_query
def named_by_query(query: Select) -> Names:
    """Return the names that the expressions of a rule's query use."""
    return named_by_expressions((*query.head, *expressions_of_clauses(query.body)))


def named_by_expressions(expressions: Iterable[Expression]) -> Names:
    """Return the names that some expressions use. The paths of params and methods begin with "self"."""
    collector = _NameCollector()
    for expression in expressions:
        collector.visit(expression, _PLAIN_USE)
    return Names(tuple(collector.uses), tuple(dict.fromkeys(collector.attributes)), tuple(collector.texts))


def add_rule(walk: Walk, scope_key: str, names: Names, environment: Environment) -> None:
    """Let a walk begin at the names of a rule. `scope_key` is its `Rule.scope`."""
    scope = environment.scopes.get(scope_key, _NO_NAMES)
    walk.add_rule(names, scope.globals, scope.closure, environment.parameters, environment.methods)


def classes_in_columns(program: Program) -> list[type]:
    """Return the user's classes of a program's rows and columns, with their subclasses. Rules may call their methods."""
    classes: dict[type, None] = {}
    waiting: list[Any] = [column.type for collection in program.collections for column in collection.schema.columns]
    waiting += [collection.schema.row for collection in program.collections]
    while waiting:
        annotation = waiting.pop()
        if not isinstance(annotation, type):
            waiting += typing.get_args(annotation)
        elif annotation.__module__ not in _COMMON_MODULES and annotation not in classes and owner_of(annotation) is Owner.USER:
            classes[annotation] = None
            waiting += type.__subclasses__(annotation)
    return list(classes)


def hint_for(error: Exception, query: Select) -> str | None:
    """Return a hint for the user if the error is about an unknown name in the query, or about a column of a plain tuple. Else None."""
    if type(error) is AttributeError and type(error.obj) is tuple and not hasattr(list, error.name or ""):
        return f"hint: {LOST_NAMES_HINT}"
    if type(error) is not NameError or not any(use.path[0] == error.name for use in named_by_query(query).uses):
        return None
    return f"hint: bind {error.name} with a `for`, as in (… for {error.name} in self.collection), or define it in the module"


@lru_cache(maxsize=4096)
def _operands_of(template: str) -> tuple[int, ...] | None:
    """Return the holes of a template that only combines them, as `_0 == _1` does. Return None for any other template."""
    node = parsed(template)
    operands = children(node)
    numbers = tuple(number for number in map(hole, operands) if number is not None)
    return None if isinstance(node, ast.Name | ast.Attribute | ast.Call | ast.Subscript) or len(numbers) < len(operands) else numbers


def _use_of_operands(node: ast.AST, use: Use) -> Use:
    """Return what a node of a template does with the nodes directly below it."""
    # The classes in `(A, B)` and `A | B` are only tested for if the whole is.
    return _TYPE_TEST if isinstance(node, ast.Compare) or (use.is_type_test and isinstance(node, ast.Tuple | ast.BinOp)) else _PLAIN_USE


class _NameCollector:
    """Collects the parts of `Names` from expressions.

    The argument `use` of its methods says what the surrounding code does with a value. Its path has only the attributes.
    """

    def __init__(self) -> None:
        self.uses: dict[Use, None] = {}
        self.attributes: list[str] = []
        self.texts: dict[str, None] = {}

    def visit(self, expression: Expression, use: Use) -> None:
        match expression:
            case Field() if type(expression.row) is RowVariable:
                self.attributes += use.path
            case Python():
                self._visit_python(expression, use)
            case Global(name):
                self.uses[use._replace(path=(name, *use.path))] = None
            case Method(name) | Parameter(name):
                self.uses[use._replace(origin="self", path=("self", name, *use.path))] = None
            case Const(str(text)):
                self.texts[text] = None
            case _:
                self.attributes += use.path
                if isinstance(expression, Aggregate) and expression.user:
                    self.uses[Use("global", tuple(expression.function.split(".")))] = None
                for part in expressions_of_clauses(expression.body) if isinstance(expression, Exists) else parts(expression):
                    self.visit(part, _PLAIN_USE)

    def _visit_python(self, expression: Python, use: Use) -> None:
        template = parsed(expression.template)
        operands = _operands_of(expression.template)
        if operands is None:
            self._visit_template(template, expression.parts, use)
            return
        self.attributes += use.path
        for number in operands:
            self.visit(expression.parts[number], _use_of_operands(template, use))

    def _visit_template(self, node: ast.AST, template_parts: tuple[Expression, ...], use: Use) -> None:
        """Visit one node of a template such as `_0.limit + _1`, whose placeholders stand for `template_parts`."""
        if (number := hole(node)) is not None:
            self.visit(template_parts[number], use)
            return
        if isinstance(node, ast.Attribute):
            self._visit_template(node.value, template_parts, use._replace(path=(node.attr, *use.path)))
            return
        self.attributes += use.path
        below = children(node)
        uses = [_use_of_operands(node, use)] * len(below)
        if isinstance(node, ast.Call | ast.Subscript):
            callee, *arguments = (None if (number := hole(child)) is None else template_parts[number] for child in below)
            constants = tuple(argument.value for argument in arguments if isinstance(argument, Const) and type(argument.value) in SCALARS)
            if len(constants) == len(arguments):
                uses[0] = _PLAIN_USE._replace(arguments=constants)
            if isinstance(callee, Global) and callee.name == "isinstance":
                uses[-1] = _TYPE_TEST
        for child, child_use in zip(below, uses, strict=True):
            self._visit_template(child, template_parts, child_use)
