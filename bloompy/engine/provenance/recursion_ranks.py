"""Finds the recursions of a program, and ranks their rows, so that no row is used to explain itself.

A row's rank is the round in which naive evaluation would first derive the row. A derivation counts only if its premises have a lower rank.
The prover computes ranks only for the rows that can be reached backwards from the row in question.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Mapping
from itertools import count

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.stratification import DependencyEdge, components
from bloompy.language.ir.nodes import Rule
from bloompy.schema import Schema

type Row = tuple[str, PlainRow]
"""A collection's name and one of its rows. The tick is known from the context."""


def recursive_groups(rules: Iterable[Rule], schemas: Mapping[str, Schema]) -> dict[str, frozenset[str]]:
    """Map each recursive collection to all collections of its recursion (its strongly connected component).

    Only dependencies within one tick count.
    """
    edges = [
        DependencyEdge(reference, rule.head, rule)
        for rule in rules
        if rule.head and rule.operator in ("<=", "=")
        for reference in references(rule, schemas)
    ]
    groups: dict[str, frozenset[str]] = {}
    for component in components(list(schemas), edges):
        group = frozenset(component)
        # A single collection is recursive only if one of its rules reads the collection itself.
        if len(group) > 1 or any(edge.head in group and edge.reference.collection in group for edge in edges):
            groups |= dict.fromkeys(component, group)
    return groups


def assign_ranks(ranks: dict[Row, int], bodies_by_row: Mapping[Row, list[list[Row]]]) -> None:
    """Add a rank to `ranks` for each row in `bodies_by_row`.

    Each body lists the premises of one derivation. A body completes one round after its last premise, and a row's rank is the round in
    which its first body completes. As in Dijkstra's algorithm, a heap yields the rows in the order of their ranks.
    Apart from the heap, the time is linear in the total size of the bodies.

    Raises:
        AssertionError: if some row has only circular derivations, or none at all.
    """
    # A body is identified by its row, and by its position among that row's bodies.
    bodies_using: dict[Row, list[tuple[Row, int]]] = {}
    unranked_premises: dict[tuple[Row, int], int] = {}
    # A heap entry is (rank, tie breaker, row). The tie breaker avoids comparing rows, which may not be comparable.
    heap: list[tuple[int, int, Row]] = []
    tie_breaker = count()
    for row, bodies in bodies_by_row.items():
        for i, body in enumerate(bodies):
            premises = dict.fromkeys(body)
            unranked_premises[row, i] = len(premises)
            for premise in premises:
                bodies_using.setdefault(premise, []).append((row, i))
            if not premises:
                heap.append((1, next(tie_breaker), row))
    heap += [(ranks[premise], next(tie_breaker), premise) for premise in bodies_using if premise in ranks]
    heapq.heapify(heap)
    done: set[Row] = set()
    while heap:
        rank, _, row = heapq.heappop(heap)
        if row in done:
            continue
        done.add(row)
        ranks.setdefault(row, rank)
        for dependent, i in bodies_using.get(row, ()):
            unranked_premises[dependent, i] -= 1
            if not unranked_premises[dependent, i]:
                heapq.heappush(heap, (rank + 1, next(tie_breaker), dependent))
    if not done.issuperset(bodies_by_row):
        raise AssertionError(f"rows without a derivation: {[row for row in bodies_by_row if row not in done][:3]}")
