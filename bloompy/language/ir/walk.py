"""Traverses IR expressions, finds the variables that they use, and names the columns of a query's result."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from operator import itemgetter

from bloompy.language.ir.ast_templates import own_variables
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Iterate,
    Lookup,
    Member,
    Method,
    Parameter,
    Python,
    RowVariable,
    Scan,
    Select,
    Target,
    TickValue,
    Variable,
)
from bloompy.language.ir.rules import Page
from bloompy.schema import Column, Schema, schema_of

LEAVES = frozenset({Const, Variable, RowVariable, Parameter, TickValue, Global, Method})
"""The classes of the expressions that contain no other nodes."""


def parts(expression: Expression) -> tuple[Expression, ...]:
    """Return the direct subexpressions of an expression. The body of an `Exists` does not count."""
    # Every analysis calls this for every node, and a `match` would take several times as long.
    if type(expression) is Python:
        return expression.parts
    if type(expression) is Field:
        return (expression.row,)
    if type(expression) is Member or type(expression) is Lookup:
        return (expression.key,)
    if type(expression) is Get:
        return (expression.key, expression.default)
    if type(expression) is Page:
        return (expression.arguments, expression.length)
    return expression.arguments if type(expression) is Aggregate else ()


def expressions_of_clauses(body: tuple[Clause, ...]) -> list[Expression]:
    """Return the conditions of a body, and the Python values that it loops over."""
    return [clause.test if isinstance(clause, Condition) else clause.source for clause in body if not isinstance(clause, Scan)]


def walk(expression: Expression) -> Iterator[Expression]:
    """Yield an expression and all its subexpressions, parents first. The body of an `Exists` is not visited."""
    nodes: list[Expression] = []
    _append_tree(expression, nodes)
    return iter(nodes)


def _append_tree(expression: Expression, nodes: list[Expression]) -> None:
    nodes.append(expression)
    for part in parts(expression):
        if type(part) in LEAVES:
            nodes.append(part)
        else:
            _append_tree(part, nodes)


def has_aggregate(expression: Expression) -> bool:
    """Return whether the expression contains an aggregate."""
    if type(expression) in LEAVES or (type(expression) is Field and type(expression.row) is RowVariable):
        return False
    return type(expression) is Aggregate or any(map(has_aggregate, parts(expression)))


def head_names(query: Select) -> list[str]:
    """Return the column names of a query's result.

    Explicit names are used if the query has them. Otherwise a column is named after the field or variable that it copies.
    If there is no such name, or it is not unique, the column is named after its position: "_0", "_1" and so on.
    """
    if query.names:
        return list(query.names)
    names = [expression.name if isinstance(expression, Field | Variable) else "" for expression in query.head]
    return [name if name and names.count(name) == 1 else f"_{i}" for i, name in enumerate(names)]


def shown_names(query: Select) -> list[str]:
    """Return the column names to show to users.

    The names come from `head_names`. A positional name such as "_0" is replaced by a qualified name, if the qualified name is unique.
    For example, the head `(a.id, b.id)` gets the names "a_id" and "b_id".
    """
    names = head_names(query)
    columns = enumerate(zip(names, query.head, strict=True))
    qualified = [_qualified_name(expression) if name == f"_{i}" else name for i, (name, expression) in columns]
    return [longer if longer and qualified.count(longer) == 1 else name for longer, name in zip(qualified, names, strict=True)]


def shown_schema(query: Select) -> Schema:
    """Return a schema with the names of `shown_names`. The names from `head_names` also work, as aliases on the rows."""
    schema = schema_of([Column(name) for name in shown_names(query)])
    for i, name in enumerate(head_names(query)):
        if name not in schema.names:
            setattr(schema.row, name, property(itemgetter(i)))
    return schema


def _qualified_name(expression: Expression) -> str:
    """Return "row_column" for a column of a row, the variable's name for a whole row, and "" for any other expression."""
    match expression:
        case Field(RowVariable(row), name) | Field(Lookup(row) | Get(row), name):
            # The pattern removes the module or method prefix from the name of a collection.
            return f"{re.sub(r'.*[.:]', '', row)}_{name}"
        case RowVariable(row):
            return re.sub(r".*[.:]", "", row)
    return ""


def target_names(target: Target) -> Iterator[str]:
    """Yield the variable names that the target of a `for` binds."""
    if isinstance(target, tuple):
        for part in target:
            yield from target_names(part)
    elif target != "_":
        yield target


def bound_names(body: Iterable[Clause]) -> frozenset[str]:
    """Return the variables that the `for` clauses of a body bind."""
    return frozenset(name for clause in body if not isinstance(clause, Condition) for name in target_names(clause.target))


def free_names(expression: Expression, outer_only: bool = False) -> dict[str, None]:
    """Return the variables that an expression uses, in order of first use. The dict serves as an ordered set.

    Variables of Python comprehensions and lambdas inside the expression are included, unless `outer_only` is true.
    Variables that an `Exists` binds are left out.
    """
    if type(expression) is Field:
        expression = expression.row
    if type(expression) is RowVariable or type(expression) is Variable:
        return {expression.name: None}
    if type(expression) is Exists:
        return _free_in_body(expression.body, outer_only)
    children = parts(expression)
    if outer_only and type(expression) is Python and (hidden := own_variables(expression.template)):
        # The defaults of a lambda, and the first source of a comprehension, see the outer variables.
        outside = len(children) - 1 if expression.template.startswith("lambda") else 1
        return {name: None for i, part in enumerate(children) for name in free_names(part, True) if i < outside or name not in hidden}
    names: dict[str, None] = {}
    for part in children:
        names |= free_names(part, outer_only)
    return names


def _free_in_body(body: tuple[Clause, ...], outer_only: bool) -> dict[str, None]:
    """Return the free variables of the clauses: the variables that a clause uses but no earlier clause binds."""
    free: dict[str, None] = {}
    bound: dict[str, None] = {}
    for clause in body:
        match clause:
            case Iterate(_, used) | Condition(used):
                free |= {name: None for name in free_names(used, outer_only) if name not in bound}
        if not isinstance(clause, Condition):
            bound |= dict.fromkeys(target_names(clause.target))
    return free
