"""Rewrites the methods of a program so that CPython can run them. Scopes, calls, loops and patterns remain CPython's own work.

The five operators become calls. Each other change models one of the intended differences:

- A missing row, or `min` or `max` of nothing, drops the binding of the innermost comprehension, or else the statement. It is also noted in
  `MISSES`, because a request must fail if it lacks a value.
- If a condition misses a row, neither branch applies. The lines after it do, unless a branch could have skipped them.
- If an assignment misses a row, each use of the name misses it.
- A temporary is a set of rows, and can be read many times.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Callable, Iterable, Iterator
from itertools import takewhile
from typing import Any, Literal

from tests.language.compiler.judge.declarations import INPUTS
from tests.language.compiler.judge.stand_ins import MissingRow

_SIGNS = {ast.UAdd: "+", ast.USub: "-", ast.Invert: "~"}

type Failure = Literal["never", "may", "must"]
"""Whether a tick fails if a required row is missing at some place. It must where the text plainly computes a value for a request, and it
never does in the condition of a comprehension. For the other places, the judge doesn't model which statements need a request.
"""

MISSES: set[Failure] = set()
"""The kinds of places at which required rows have been missing. The caller clears the set."""


def _value_of(value: Any) -> Any:
    if isinstance(value, MissingRow):
        raise value
    return value


def _note(miss: MissingRow, failure: Failure) -> None:
    if miss.is_required:
        MISSES.add(failure)


def _or_nothing(compute: Callable[[], Any], failure: Failure) -> Any:
    """Return the computed value. If a row is missing, return a value that is false and has no items."""
    try:
        return compute()
    except MissingRow as miss:
        _note(miss, failure)
        return ()


def _missing_if_empty(extreme: Callable[..., Any]) -> Callable[..., Any]:
    def choose(*arguments: Any, **keywords: Any) -> Any:
        if len(arguments) == 1:
            keywords.setdefault("default", MissingRow(is_required=True))
        return _value_of(extreme(*arguments, **keywords))

    return choose


def _each_once(rows: Iterable[Any]) -> list[Any]:
    return sorted(set(rows))


BUILTINS = vars(builtins) | {
    "min": _missing_if_empty(min),
    "max": _missing_if_empty(max),
    "_MissingRow": MissingRow,
    "_note": _note,
    "_value_of": _value_of,
    "_or_nothing": _or_nothing,
    "_each_once": _each_once,
}
"""The builtins that rewritten code needs."""


def rewritten(source: str) -> ast.Module:
    """Return a module with its methods rewritten."""
    module = ast.parse(source)
    classes = [node for node in ast.walk(module) if isinstance(node, ast.ClassDef)]
    for method in (member for cls in classes for member in cls.body if isinstance(member, ast.FunctionDef)):
        _MethodRewriter(method).generic_visit(method)
    return ast.fix_missing_locations(module)


def _call(function: str, *arguments: ast.expr) -> ast.expr:
    return ast.Call(ast.Name(function, ast.Load()), [*arguments], [])


def _guarded(expression: ast.expr, failure: Failure) -> ast.expr:
    if any(isinstance(node, ast.NamedExpr) for node in ast.walk(expression)):
        return expression  # A lambda would keep the assigned name to itself.
    return _call("_or_nothing", ast.Lambda(ast.arguments([], [], None, [], [], None, []), expression), ast.Constant(failure))


def _parts_of_head(query: ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp) -> list[tuple[ast.AST, str]]:
    """Return the node and the field of each expression in the head of a comprehension. A `*` or `**` before it stays CPython's work."""
    if isinstance(query, ast.DictComp):
        return [(query, part) for part in ("key", "value") if getattr(query, part) is not None]
    return [(query.elt, "value") if isinstance(query.elt, ast.Starred) else (query, "elt")]


def _walk(node: ast.AST, without: type[ast.AST]) -> Iterator[ast.AST]:
    if not isinstance(node, without):
        yield node
        for child in ast.iter_child_nodes(node):
            yield from _walk(child, without)


def _may_return(statement: ast.stmt) -> bool:
    return any(isinstance(node, ast.Return) for node in _walk(statement, ast.expr))


def _assigned_names(statement: ast.stmt) -> set[str]:
    return {node.id for node in _walk(statement, ast.comprehension) if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}


def _is_input(source: ast.expr) -> bool:
    return ast.unparse(source.func if isinstance(source, ast.Call) else source) in [f"self.{name}" for name in INPUTS]


def _values_for_requests(node: ast.AST, has_request: bool = False) -> Iterator[ast.AST]:
    """Yield the statements and comprehensions whose rows or items are plainly values for a request, because a loop around them has one."""
    match node:
        case ast.For(_, source, body):
            for statement in body:
                yield from _values_for_requests(statement, has_request or _is_input(source))
        case ast.Expr(ast.Compare(_, _, [right_side])):
            while isinstance(right_side, ast.UnaryOp):
                right_side = right_side.operand
            if isinstance(right_side, ast.Tuple) and has_request:
                yield from (node, *_subqueries(right_side))
            elif isinstance(right_side, ast.GeneratorExp | ast.ListComp):
                has_request = has_request or any(_is_input(loop.iter) for loop in right_side.generators)
                if has_request and isinstance(right_side.elt, ast.Tuple):
                    yield from (right_side, *_subqueries(right_side.elt))
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _values_for_requests(child, has_request)


def _subqueries(row: ast.Tuple) -> Iterator[ast.AST]:
    """Yield the generators of which a column is the sum, the minimum or the maximum."""
    for column in row.elts:
        match column:
            case ast.Call(ast.Name("sum" | "min" | "max"), [ast.GeneratorExp() as query]):
                yield query


class _MethodRewriter(ast.NodeTransformer):
    """Rewrites one rule method or helper method."""

    def __init__(self, method: ast.FunctionDef) -> None:
        self._is_rule = "rule" in map(ast.unparse, method.decorator_list)
        # The lines after `if …: return` are a block, too.
        self._outside_blocks = list(takewhile(lambda statement: not _may_return(statement), method.body)) if self._is_rule else []
        self._assigned = _assigned_names(method)
        self._for_requests = set(_values_for_requests(method))

    def visit(self, node: ast.AST) -> Any:
        if not isinstance(node, ast.stmt):
            return super().visit(node)
        handler = ast.ExceptHandler(ast.Name("_MissingRow", ast.Load()), "_miss", self._after_missing_row(node))
        reads_target = ast.parse(f"_value_of({ast.unparse(node.target)})").body if isinstance(node, ast.AugAssign) else []
        return ast.Try([*reads_target, super().visit(node)], [handler], [], [])

    def _after_missing_row(self, statement: ast.stmt) -> list[ast.stmt]:
        """Return what happens instead of a statement that misses a row. The statements inside it have their own handlers."""
        # If a condition has missed the row, the statements that use its names may have that condition, or a choice of values.
        miss = "_miss" if isinstance(statement, ast.Assign | ast.AnnAssign) else "_MissingRow(is_required=False)"
        lines = [f"_note(_miss, {self._failure_in(statement)!r})", *(f"{name} = {miss}" for name in _assigned_names(statement))]
        if _may_return(statement):
            lines.append("return" if self._is_rule else "raise")
        elif any(isinstance(node, ast.Continue) for node in _walk(statement, ast.For)):
            lines.append("continue")
        return ast.parse("\n".join(lines)).body

    def _failure_in(self, node: ast.AST) -> Failure:
        return "must" if node in self._for_requests else "may"

    def visit_Name(self, name: ast.Name) -> ast.expr:
        return _call("_value_of", name) if isinstance(name.ctx, ast.Load) and name.id in self._assigned else name

    def visit_Assign(self, assignment: ast.Assign) -> ast.stmt:
        self.generic_visit(assignment)
        match assignment:
            case ast.Assign([ast.Name()], ast.GeneratorExp() as value) if assignment in self._outside_blocks:
                assignment.value = _call("_each_once", value)
        return assignment

    def visit_Expr(self, statement: ast.Expr) -> ast.stmt:
        self.generic_visit(statement)
        match statement.value:
            case ast.Compare(target, [ast.Lt() | ast.LtE() as comparison], [right_side]):
                operator = "<=" if isinstance(comparison, ast.LtE) else "<"
                while operator in ("<", "<+") and isinstance(right_side, ast.UnaryOp):
                    operator += _SIGNS[type(right_side.op)]
                    right_side = right_side.operand
                statement.value = ast.Call(ast.Attribute(target, "write", ast.Load()), [ast.Constant(operator), right_side], [])
        return statement

    def _visit_comprehension(self, query: ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp) -> ast.expr:
        """Guard each part of a comprehension. The head moves into a last `for`, which has no item if the head misses a row."""
        self.generic_visit(query)
        for clause in query.generators:
            clause.iter = _guarded(clause.iter, "may")
            clause.ifs = [_guarded(condition, "never") for condition in clause.ifs]
        for holder, part in _parts_of_head(query):
            head = _guarded(ast.List([getattr(holder, part)], ast.Load()), self._failure_in(query))
            query.generators.append(ast.comprehension(ast.Name(f"_{part}", ast.Store()), head, [], 0))
            setattr(holder, part, ast.Name(f"_{part}", ast.Load()))
        if any(isinstance(node, ast.NamedExpr) for node in ast.walk(query)):
            return query  # Python allows no `:=` in the source of a `for`.
        # CPython inlines comprehensions, and can then confuse a variable in a lambda with another of the same name.
        # It never inlines a generator, so the loops move into one.
        variables = "".join(f"_{part}," for _, part in _parts_of_head(query))
        [outer_loop] = ast.parse(f"[0 for {variables} in (({variables}) for _ in ())]", mode="eval").body.generators
        outer_loop.iter.generators = query.generators
        query.generators = [outer_loop]
        return query

    visit_GeneratorExp = visit_ListComp = visit_SetComp = visit_DictComp = _visit_comprehension
