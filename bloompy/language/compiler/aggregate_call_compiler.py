"""Compiles calls of aggregates, such as `agg.sum(x.cost)`, and checks their arguments and their position in the query.

An aggregate is either a function of the module `bloompy.agg`, or a user's function that is marked `@aggregate`.
It may appear only in the head of a query.
"""

from __future__ import annotations

import ast
from types import ModuleType
from typing import Any

from bloompy.base.human_readable_text import counted, did_you_mean
from bloompy.errors import AggregateError
from bloompy.language.compiler.mistakes import rows_as_scalars
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import walk

ARGUMENTS: dict[str, tuple[str, ...]] = {
    "count": (),
    "count_distinct": ("x",),
    "sum": ("x",),
    "avg": ("x",),
    "min": ("x",),
    "max": ("x",),
    "any": ("x",),
    "all": ("x",),
    "choose": ("x",),
    "collect": ("x",),
    "collect_set": ("x",),
    "argmin": ("what", "by"),
    "argmax": ("what", "by"),
    "percentile": ("x", "q"),
    "top": ("what", "by", "n"),
    "sample": ("what", "by", "n"),
    "approx_distinct": ("x",),
    "approx_percentile": ("x", "q"),
    "rank": ("order", "per"),
}
"""The parameter names of each built-in aggregate."""

_MODULE = "bloompy.agg"
_STUBS_MODULE = "bloompy.values.aggregate_stubs"


def is_module(value: Any) -> bool:
    """Return whether the value is the module `bloompy.agg`."""
    return isinstance(value, ModuleType) and value.__name__ == _MODULE


def is_builtin(value: Any) -> bool:
    """Return whether the value is a built-in aggregate, such as `agg.sum`."""
    return getattr(value, "__module__", None) == _STUBS_MODULE and getattr(value, "__name__", "") in ARGUMENTS


def is_aggregate(value: Any) -> bool:
    """Return whether the value is a built-in aggregate, or a function that is marked `@aggregate`."""
    return is_builtin(value) or getattr(value, "__bloompy_aggregate__", False) is True


def call(query: QueryBindings, node: ast.Call, callee: Any) -> nodes.Aggregate:
    """Compile a call of any aggregate, which may be named with its module or class, as in `stats.spread(x)`."""
    return builtin(query, node, callee.__name__) if is_builtin(callee) else _user(query, node, ast.unparse(node.func))


def builtin(query: QueryBindings, node: ast.Call, name: str) -> nodes.Aggregate:
    """Compile the call `agg.<name>(…)` of a built-in aggregate.

    Raises:
        AggregateError: the aggregate does not exist, gets wrong arguments, or is not directly in the head of a query.
    """
    if name not in ARGUMENTS:
        raise AggregateError(
            f"there is no aggregate {name!r}",
            query.span(node.func),
            hint=did_you_mean(name, ARGUMENTS, f"there are {', '.join(ARGUMENTS)}", "agg."),
        )
    _check_place(query, node, f"agg.{name}")
    expected = ARGUMENTS[name]
    argument_nodes = dict(zip(expected, node.args, strict=False))
    argument_nodes |= {str(keyword.arg): keyword.value for keyword in node.keywords}
    if name == "rank" and "per" not in argument_nodes:
        argument_nodes["per"] = ast.copy_location(ast.Tuple([], ast.Load()), node)
    if (
        set(argument_nodes) != set(expected)
        or len(node.args) > len(expected)
        or any(isinstance(argument, ast.Starred) for argument in node.args)
    ):
        hint = f"write agg.{name}({', '.join(expected) if name != 'rank' else 'order, per=(…)'})"
        if name == "count":
            hint = "write agg.count() to count all rows, or agg.count_distinct(x) to count distinct values"
        raise AggregateError(
            f"agg.{name} takes {counted(len(expected), 'argument')}, but got {len(node.args) + len(node.keywords)}",
            query.span(node),
            hint=hint,
        )
    arguments = [query.without_aggregates(argument_nodes[parameter]) for parameter in expected]
    if name in ("sum", "avg", "approx_percentile"):
        rows_as_scalars.check_number(query, arguments[0], argument_nodes["x"])
    if name in ("any", "all"):
        rows_as_scalars.check_truth(query, arguments[0], argument_nodes["x"])
    if name == "rank":
        arguments[1] = _as_tuple(arguments[1], argument_nodes["per"])
    if "q" in argument_nodes:
        _check_percentage(query, arguments[1], argument_nodes["q"])
    if "n" in argument_nodes:
        _check_count(query, arguments[2], argument_nodes["n"], name)
    return nodes.Aggregate(name, tuple(arguments), False, query.span(node))


def _user(query: QueryBindings, node: ast.Call, name: str) -> nodes.Aggregate:
    """Compile a call of a user's function that is marked `@aggregate`."""
    _check_place(query, node, name)
    if name.startswith(f"{query.names.self_name}."):
        hint = "define it outside the class, and call it without `self`"
        raise AggregateError(f"the aggregate {name} belongs to the class", query.span(node.func), hint=hint)
    if node.keywords or any(isinstance(argument, ast.Starred) for argument in node.args) or not node.args:
        raise AggregateError(
            f"the aggregate {name} takes one or more positional arguments, without * or keywords",
            query.span(node),
            hint=f"write {name}(x), which calls the function with a list of the group's values of x",
        )
    return nodes.Aggregate(name, tuple(query.without_aggregates(argument) for argument in node.args), True, query.span(node))


def check_head(query: QueryBindings, head: list[tuple[nodes.Expression, ast.expr]]) -> None:
    """Reject a head that has both `agg.rank` and another aggregate.

    The two cannot be combined: `agg.rank` yields a result for each row, while other aggregates yield a result for each group.

    Raises:
        AggregateError: the head has both kinds.
    """
    node_by_is_rank: dict[bool, ast.expr] = {}
    for expression, node in head:
        aggregates = [part for part in walk(expression) if isinstance(part, nodes.Aggregate)]
        for aggregate in aggregates:
            is_rank = aggregate.function == "rank" and not aggregate.user
            node_by_is_rank[is_rank] = node
    if len(node_by_is_rank) == 2:
        raise AggregateError(
            "agg.rank keeps individual rows, so it cannot be combined with an aggregate that groups them",
            query.span(node_by_is_rank[True]),
            hint="store the ranks in a temporary first, and then aggregate in another rule",
        )


def _check_place(query: QueryBindings, node: ast.Call, name: str) -> None:
    """Reject an aggregate that is outside the head, or inside another aggregate, a lambda or a plain Python comprehension."""
    if query.inside:
        raise AggregateError(
            f"a Python {query.inside} cannot contain {name}",
            query.span(node),
            hint="write the aggregate directly in the head of the query",
        )
    if not query.aggregates_allowed:
        raise AggregateError(
            f"{name} works only in the head of a query",
            query.span(node),
            hint="elsewhere, write len(…), sum(…) or max(…) over a query, or store the aggregate in a temporary and read it from there",
        )


def _as_tuple(per: nodes.Expression, node: ast.expr) -> nodes.Expression:
    """Return the `per` argument of `agg.rank` as a tuple: `per=x.team` becomes `(x.team,)`."""
    return per if isinstance(node, ast.Tuple) else nodes.Python("(_0,)", (per,), per.span)


def _check_percentage(query: QueryBindings, q: nodes.Expression, node: ast.expr) -> None:
    """If the percentile `q` is a constant, check that it is a number from 0 to 100."""
    if isinstance(q, nodes.Const) and not (type(q.value) in (int, float) and 0 <= q.value <= 100):
        raise AggregateError(
            f"there is no percentile {q.value!r}", query.span(node), hint="pass a number from 0 to 100, such as 50 for the median"
        )


def _check_count(query: QueryBindings, n: nodes.Expression, node: ast.expr, name: str) -> None:
    """If the argument `n` of `agg.top` or `agg.sample` is a constant, check that it is a positive integer."""
    if isinstance(n, nodes.Const) and not (type(n.value) is int and n.value >= 1):
        raise AggregateError(f"agg.{name} cannot give {n.value!r} values", query.span(node), hint="give a whole number, at least 1")
