"""Pairs of one generation in a random recursive tree of 2,900 nodes, from tuples to tuples: 817,974 pairs."""
# fmt: off

from __future__ import annotations

from benchmarks.graph_queries.contestants import in_duckdb, in_rules
from benchmarks.inputs import Pair, tree
from benchmarks.measure import Contestant, timed_result
from bloompy import Bloom, rule, scratch, table


class SameGeneration(Bloom):
    """Siblings, and children of parents of one generation."""

    child = table("node, parent")
    same = scratch("a, b")

    @rule
    def pairs(self):
        self.same <= ((x.node, y.node) for x in self.child for y in self.child(parent=x.parent) if x.node != y.node)
        self.same <= ((x.node, y.node) for x in self.child for s in self.same(a=x.parent) for y in self.child(parent=s.b))


QUERY = """
WITH RECURSIVE same(a, b) AS (
    SELECT x.node, y.node FROM child x JOIN child y ON x.parent = y.parent AND x.node <> y.node
    UNION SELECT x.node, y.node FROM child x JOIN same ON x.parent = same.a JOIN child y ON y.parent = same.b
) SELECT a, b FROM same"""


def by_hand(rows: list[Pair]) -> list[Pair]:
    """Semi-naive over pairs, with the children of each parent at hand."""
    children: dict[int, list[int]] = {}
    for node, parent in rows:
        children.setdefault(parent, []).append(node)
    same = {(a, b) for siblings in children.values() for a in siblings for b in siblings if a != b}
    fresh = same
    while fresh:
        fresh = {(x, y) for a, b in fresh if a in children and b in children for x in children[a] for y in children[b]} - same
        same |= fresh
    return list(same)


def contestants(size: int) -> dict[str, Contestant]:
    rows = tree(size)
    return {
        "bloompy": in_rules(SameGeneration, {"child": rows}, "same"),
        "DuckDB": in_duckdb({"child": ("node parent", rows)}, QUERY),
        "plain Python": lambda: timed_result(by_hand, rows),
    }
