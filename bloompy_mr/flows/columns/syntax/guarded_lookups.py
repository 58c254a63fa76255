"""Keeps the key of a lookup from being computed for the rows in which Python would skip it.

A lookup is a join, which all rows pass before the expression around it is computed. In `self.t[int(s)].x if s.isdigit() else 0`, that would
call `int` with each text. So the key gets the same guard, and becomes `int(s) if s.isdigit() else None`.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from typing import Any

from attrs import evolve

from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.lookup_key_expressions import parts_of, row_of
from bloompy.language.ir.nodes import Aggregate, Const, Exists, Expression, Field, Get, Lookup, Member, Python, Select
from bloompy.language.ir.rewrite import rebuild, replaced
from bloompy.language.ir.walk import walk

type Guards = tuple[tuple[Expression, bool], ...]
"""The tests that Python evaluates on its way to a part of an expression, each with the truth that it must have."""
_IN_ORDER = (ast.BoolOp, ast.BinOp, ast.UnaryOp, ast.Call, ast.Attribute, ast.Subscript, ast.Tuple, ast.JoinedStr)
"""These evaluate each part at most once. Only `and` and `or` skip any."""


def with_guarded_keys(query: Select, may_vary: Callable[[Expression], bool]) -> Select:
    """Return a query in which computed keys have their guards. A guard is then evaluated twice, so `may_vary` must be false for it."""

    def guarded_key(key: Expression, test: Expression, needs_truth: bool) -> Expression:
        if (columns := parts_of(key)) is not None:
            return row_of([guarded_key(column, test, needs_truth) for column in columns], key.span)
        if not any(isinstance(node, Python | Lookup) for node in walk(key)) or may_vary(test):
            return key
        return Python("_0 if _1 else _2", (key, test, Const(None)) if needs_truth else (Const(None), test, key), key.span)

    def guarded(part: Expression, test: Expression, needs_truth: bool) -> Expression:
        def change(node: Any) -> Any:
            if isinstance(node, Lookup | Get | Member):
                return evolve(node, key=guarded_key(guarded(node.key, test, needs_truth), test, needs_truth))
            return node if isinstance(node, Exists) else None  # Its own variables might hide those of the guard.

        return replaced(part, change)

    def with_guards(node: Any) -> Any:
        if not isinstance(node, Python) or not any(isinstance(inner, Lookup | Get | Member) for inner in walk(node)):
            return node
        if node.template == "_0 if _1 else _2":
            if_true, test, if_false = node.parts
            return evolve(node, parts=(guarded(if_true, test, True), test, guarded(if_false, test, False)))
        if isinstance(tree := parsed(node.template), ast.BoolOp):
            parts: list[Expression] = []
            for part in node.parts:
                for test in reversed(parts):  # The first test ends up outermost.
                    part = guarded(part, test, isinstance(tree.op, ast.And))
                parts.append(part)
            return evolve(node, parts=tuple(parts))
        return node

    return rebuild(query, with_guards)


def lookups_in_branches(node: Expression, guards: Guards = ()) -> Iterator[tuple[Lookup, Guards]]:
    """Yield the lookups that Python may skip, in the order of evaluation. Leave out those whose guard is a test with `in` of their key."""
    match node:
        case Field(Lookup() as lookup) | (Lookup() as lookup):
            tested = [(test.collection, test.key) for test, truth in guards if isinstance(test, Member) and truth != test.negated]
            if guards and (lookup.collection, lookup.key) not in tested:
                yield lookup, guards
        case Python("_0 if _1 else _2", (if_true, test, if_false)):
            yield from lookups_in_branches(test, guards)
            yield from lookups_in_branches(if_true, (*guards, (test, True)))
            yield from lookups_in_branches(if_false, (*guards, (test, False)))
        case Python(template, parts) if isinstance(tree := parsed(template), (*_IN_ORDER, ast.Compare)):
            for part in parts[:2] if isinstance(tree, ast.Compare) else parts:  # A chain of comparisons may skip the others.
                yield from lookups_in_branches(part, guards)
                if isinstance(tree, ast.BoolOp):
                    guards = (*guards, (part, isinstance(tree.op, ast.And)))
        case Aggregate():
            for argument in node.arguments:
                yield from lookups_in_branches(argument)
