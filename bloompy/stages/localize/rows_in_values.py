"""Gives column names back to the rows in the value of a subquery, such as `max(self.link(node=l.to), key=…)`.

Another node may compute that value. A row inside a message arrives as a plain tuple, but the rule reads its columns by name.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from bloompy.language.ir.aggregate_kinds import CHOOSING
from bloompy.language.ir.lookup_key_expressions import parts_of
from bloompy.language.ir.nodes import Aggregate, Const, Expression, Get, Global, Lookup, Program, Python, RowVariable
from bloompy.schema import Column, Schema, schema_of
from bloompy.stages.generated_rule_helper_calls import calling

type Shape = tuple[str, tuple[Any, ...]] | None
"""Where a value has rows: `("row", column names)`, `("tuple", the shape of each item)`, `("all", (the shape of all items,))`, or None."""


def with_named_rows(value: Expression, aggregate: Expression, program: Program) -> Expression:
    """Return an expression for `value` in which rows have their names. `aggregate` computes the value in the subquery's own rule."""
    shape = _shape_of(aggregate, program)
    return value if shape is None else calling(named_rows, value, Const(shape, value.span), span=value.span)


def _shape_of(expression: Expression, program: Program) -> Shape:
    match expression:
        case RowVariable(_, collection) | Lookup(collection) | Get(collection):
            return "row", program.schemas[collection].names
        case Aggregate(function, (item, *_)) if function in CHOOSING:
            return _shape_of(item, program)
        case Aggregate("collect" | "collect_set", (item,)):
            shape = _shape_of(item, program)
            return shape and ("all", (shape,))
        case Python("_0(_1, _2)", (Global("keyed" | "some_keyed"), *pair)):
            items = tuple(pair)
        case _:
            items = parts_of(expression) or ()
    shapes = tuple(_shape_of(item, program) for item in items)
    return ("tuple", shapes) if any(shapes) else None


def named_rows(value: Any, shape: Shape) -> Any:
    """Return an equal value with rows in place of plain tuples. The `default=` of a subquery may have another shape, and then stays."""
    if shape is None or type(value) not in (tuple, frozenset):
        return value
    kind, parts = shape
    if kind == "all":
        return type(value)(named_rows(item, parts[0]) for item in value)
    if type(value) is not tuple or len(value) != len(parts):
        return value
    return _schema(parts).row.make(value) if kind == "row" else tuple(map(named_rows, value, parts, strict=True))


@cache
def _schema(names: tuple[str, ...]) -> Schema:
    return schema_of([Column(name) for name in names])
