"""Refuses a sum over a temporary that may have merged equal rows.

After `sales = ((s.shop, s.cents) for s in self.sale)`, two sales of one shop at the same price are one row, so a sum of `cents` would leave
one out. Joins and counts are allowed, because rules use a temporary to remove duplicates before these, as when a quorum counts each voter
once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloompy.language.analysis.dependencies import aggregates
from bloompy.language.compiler.mistakes.determined_rows import Determined
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.symbol_table import MethodNames, shown
from bloompy.language.ir import nodes
from bloompy.language.ir.equality_condition_classes import column
from bloompy.language.ir.walk import parts, walk

type _Origins = dict[tuple[str, int], str]
"""For each column that may lack equal values, by its temporary and position, the temporary in which they were merged."""

_ADDING = ("sum", "avg", "percentile", "approx_percentile")


def check_sums(names: MethodNames, rules: Sequence[nodes.Rule]) -> None:
    """Check the aggregates of a method that weigh each value by how often it occurs."""
    if not names.temporaries or names.scope.keeps_duplicates:
        return
    assigned = {temporary.name for temporary in names.temporaries.values()}
    origins: _Origins = {}
    for rule in rules:
        query = rule.query
        for aggregate in (node for value in query.head for node in walk(value) if isinstance(node, nodes.Aggregate) and not node.user):
            if aggregate.function in _ADDING and (origin := _origin_of(names, aggregate.arguments[0], query, origins)):
                name = shown(origin)
                message = f"the temporary {name} holds equal rows only once, so this {aggregate.function} would leave out the duplicates"
                hint = f"to use every item, assign a list to {name}, [… for …]; to use equal items once, assign a set, {{… for …}}"
                refuse_at(names, aggregate.span, message, f"{hint}. Its items are then plain values or tuples, as in Python")
        if rule.head in assigned and not aggregates(query):
            may_merge = Determined(names.collections, query.body, query.head, rules).free_loops
            for position, value in enumerate(query.head):
                if origin := _origin_of(names, value, query, origins) or (rule.head if may_merge else ""):
                    origins[rule.head, position] = origin


def _origin_of(names: MethodNames, value: nodes.Expression, query: nodes.Select, origins: _Origins) -> str:
    """Return the temporary that may have merged a column from which a value is computed, or "" if there is none."""
    operands = [*_operands(value)]
    for scan in query.body:
        if isinstance(scan, nodes.Scan):
            schema = names.collections[scan.collection].schema
            for position in range(schema.width):
                if (scan.collection, position) in origins and column(scan, position, schema) in operands:
                    return origins[scan.collection, position]
    return ""


def _operands(value: nodes.Expression) -> Iterator[nodes.Expression]:
    """Yield what a value is computed from. The key of a lookup does not count, because a lookup is a join."""
    if isinstance(value, nodes.Python):
        for part in parts(value):
            yield from _operands(part)
    else:
        yield value
