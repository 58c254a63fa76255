"""Finds the steps that read a whole table or bucket for each changed row because no index can help, and suggests cheaper forms."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.equality_condition_classes import compared_column, is_plain
from bloompy.language.ir.lookup_key_expressions import parts_of
from bloompy.language.ir.nodes import Clause, Condition, Exists, Expression, Get, Lookup, Member, Python, RowVariable, Scan, Select
from bloompy.language.ir.walk import bound_names, expressions_of_clauses, free_names

type Text = Callable[[Expression], str]
"""Returns an expression as the user would write it."""

_MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<=", "==": "=="}
_NEGATED = {"<": ">=", "<=": ">", ">": "<=", ">=": "<", "!=": "=="}


def cheaper_test(test: Exists, text: Text) -> str:
    """Return a cheaper expression for an existence test that makes one comparison which no index answers, or "" if there is none."""
    own_names = bound_names(test.body)
    scans = [clause for clause in test.body if isinstance(clause, Scan)]

    def is_indexed(clause: Clause) -> bool:
        is_own = all(free_names(used).keys() <= own_names for used in expressions_of_clauses((clause,)))
        keys = filter(None, (compared_column(clause, scan) for scan in scans))
        return is_own or any(own_names.isdisjoint(free_names(value)) for _, value in keys)

    match [clause for clause in test.body if not is_indexed(clause)]:
        case [Condition(Python("not _0", (Python(template, (left, right)),))) as comparison]:
            operator = _NEGATED.get(template.removeprefix("_0 ").removesuffix(" _1"), "")
        case [Condition(Python(template, (left, right))) as comparison]:
            operator = template.removeprefix("_0 ").removesuffix(" _1")
        case _:
            return ""
    if operator in _MIRRORED and own_names.isdisjoint(free_names(left)):
        left, right = right, left
        operator = _MIRRORED[operator]
    if operator not in _MIRRORED or not free_names(left).keys() <= own_names or not own_names.isdisjoint(free_names(right)):
        return ""
    others = tuple(clause for clause in test.body if clause is not comparison)
    generator = text(Exists((*others, Condition(left)))).removeprefix("any((").removesuffix("))")
    if operator == "==":
        return f"{text(right)} {'not in' if test.negated else 'in'} {{{generator}}}" if is_plain(right) else ""
    bound = text(right) if is_plain(right) else f"({text(right)})"
    # Without rows, `max` and `min` would drop the binding instead of being false.
    extreme = f"({text(Exists(others))} and {'max' if '>' in operator else 'min'}({generator}) {operator} {bound})"
    return f"not {extreme}" if test.negated else extreme


def computed_keys(query: Select, relation: str, scan: Scan) -> list[Expression]:
    """Return the values by which a query looks up rows of `relation`, and which it computes from the row of `scan`."""
    keys = (key for key in _keys(query, relation) if not is_plain(key) and not isinstance(key, RowVariable))
    return [key for key in keys if free_names(key) and free_names(key).keys() <= bound_names([scan])]


def _keys(query: Select, relation: str) -> Iterator[Expression]:
    """Yield the values by which the joins, lookups and existence tests of a query find rows of a relation."""
    bodies = [query.body]
    for node in expressions(query):
        if isinstance(node, Exists):
            bodies.append(node.body)
        elif isinstance(node, Member | Lookup | Get) and node.collection == relation:
            yield from parts_of(node.key) or (node.key,)
    for body in bodies:
        for scan in (clause for clause in body if isinstance(clause, Scan) and clause.collection == relation):
            yield from (key[1] for clause in body if (key := compared_column(clause, scan)))
