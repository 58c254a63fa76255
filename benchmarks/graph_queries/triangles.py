"""Triangles of a random digraph of 400,000 edges over 20,000 nodes, from tuples to tuples: 7,967."""
# fmt: off

from __future__ import annotations

from benchmarks.graph_queries.contestants import in_duckdb, in_rules
from benchmarks.inputs import Pair, Triple, digraph
from benchmarks.measure import Contestant, timed_result
from bloompy import Bloom, rule, scratch, table


class Triangles(Bloom):
    """One rule, a join of three."""

    edge = table("src, dst")
    triangle = scratch("a, b, c")

    @rule
    def find(self):
        self.triangle <= ((x.src, x.dst, y.dst) for x in self.edge for y in self.edge(src=x.dst) for z in self.edge(src=x.src, dst=y.dst))


QUERY = """
SELECT x.src, x.dst, y.dst FROM edge x JOIN edge y ON x.dst = y.src JOIN edge z ON z.src = x.src AND z.dst = y.dst"""


def by_hand(edges: list[Pair]) -> list[Triple]:
    """Sets of what comes after each node, met."""
    after: dict[int, set[int]] = {}
    for src, dst in edges:
        after.setdefault(src, set()).add(dst)
    nothing: set[int] = set()
    return [(a, b, c) for a, b in edges for c in after[a] & after.get(b, nothing)]


def contestants(size: int) -> dict[str, Contestant]:
    edges = digraph(size, 20)
    return {
        "bloompy": in_rules(Triangles, {"edge": edges}, "triangle"),
        "DuckDB": in_duckdb({"edge": ("src dst", edges)}, QUERY),
        "plain Python": lambda: timed_result(by_hand, edges),
    }
