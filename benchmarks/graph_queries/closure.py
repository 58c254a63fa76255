"""Transitive closure of a random digraph, from tuples to tuples: 1,022,069 paths."""
# fmt: off

from __future__ import annotations

from benchmarks.graph_queries.contestants import in_duckdb, in_rules
from benchmarks.inputs import Pair, digraph
from benchmarks.measure import Contestant, timed_result
from bloompy import Bloom, rule, scratch, table


class Closure(Bloom):
    """Two rules."""

    edge = table("src, dst")
    path = scratch("src, dst")

    @rule
    def paths(self):
        self.path <= self.edge
        self.path <= ((p.src, e.dst) for p in self.path for e in self.edge(src=p.dst))


QUERY = """
WITH RECURSIVE path(src, dst) AS (
    SELECT src, dst FROM edge
    UNION SELECT path.src, edge.dst FROM path JOIN edge ON path.dst = edge.src
) SELECT src, dst FROM path"""


def by_hand(edges: list[Pair]) -> list[Pair]:
    """What a programmer would write: the new ends of each start, round by round, as sets."""
    after: dict[int, set[int]] = {}
    for src, dst in edges:
        after.setdefault(src, set()).add(dst)
    found = []
    for start, ends in after.items():
        reached, fresh = set(ends), ends
        while fresh:
            fresh = set().union(*[after[end] for end in fresh if end in after]) - reached
            reached |= fresh
        found += [(start, end) for end in reached]
    return found


def contestants(size: int) -> dict[str, Contestant]:
    edges = digraph(size, 2)
    tables = {"edge": ("src dst", edges)}
    return {
        "bloompy": in_rules(Closure, {"edge": edges}, "path"),
        "DuckDB": in_duckdb(tables, QUERY),
        "plain Python": lambda: timed_result(by_hand, edges),
    }
