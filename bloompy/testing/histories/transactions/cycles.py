"""Finds cycles in the dependency graph of transactions, and names the anomaly of each cycle.

The name depends on the kinds of edges in the cycle: write-write (ww), write-read (wr) and read-write (rw).

- G0 has only ww edges.
- G1c has a wr edge, and no rw edge.
- G-single has exactly one rw edge.
- G-nonadjacent has several rw edges, but never two in a row. Snapshot isolation forbids such a cycle.
- G2-item has several rw edges. If two of them are in a row, snapshot isolation allows the cycle.

A name with the suffix "-process" or "-realtime" means that the cycle also has a "process" or "realtime" edge (`dependency_graph.py`).

Sources: Adya 1999, section 4; Kingsbury and Alvaro 2020, section 2; for G-nonadjacent, A. Cerone, A. Gotsman, "Analysing Snapshot
Isolation", JACM 2018.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from attrs import frozen

from bloompy.testing.histories.result import Violation
from bloompy.testing.histories.transactions.dependency_graph import PROCESS, REALTIME, RW, WR, WW, TransactionEdge, TransactionGraph
from bloompy.testing.histories.transactions.levels import LEVELS
from bloompy.testing.histories.transactions.transaction_parsing import Transaction


@frozen
class AnomalyPattern:
    """The conditions that a cycle must meet to count as one particular anomaly.

    Attributes:
        name: the name of the anomaly, such as "G1c".
        first: a kind of edge that the cycle must have. The search starts with such an edge.
        rest: the kinds that the other edges may have.
        needs_another_rw: whether the other edges must include an rw edge.
        forbids_adjacent_rw: whether two rw edges in a row are forbidden.
        order: "process" or "realtime" if the cycle must have an edge of that kind, and otherwise "".
    """

    name: str
    first: str
    rest: frozenset[str]
    needs_another_rw: bool = False
    forbids_adjacent_rw: bool = False
    order: str = ""


def _all_patterns() -> Iterator[AnomalyPattern]:
    """Yield the patterns of all anomalies. Patterns without process or real-time edges come first."""
    for order in ("", PROCESS, REALTIME):
        # The order within a process is part of the order of real time, so a real-time cycle may use process edges too.
        orders = frozenset({PROCESS, REALTIME} if order == REALTIME else {order} - {""})
        suffix = f"-{order}" if order else ""
        yield AnomalyPattern(f"G0{suffix}", WW, orders | {WW}, order=order)
        yield AnomalyPattern(f"G1c{suffix}", WR, orders | {WW, WR}, order=order)
        yield AnomalyPattern(f"G-single{suffix}", RW, orders | {WW, WR}, order=order)
        yield AnomalyPattern(
            f"G-nonadjacent{suffix}", RW, orders | {WW, WR, RW}, needs_another_rw=True, forbids_adjacent_rw=True, order=order
        )
        yield AnomalyPattern(f"G2-item{suffix}", RW, orders | {WW, WR, RW}, needs_another_rw=True, order=order)


RULES = tuple(_all_patterns())
"""The patterns of all anomalies, in the order in which they are searched."""
_MAX_REPORTED = 3
"""At most this many cycles are reported for each anomaly."""
_MAX_CANDIDATES = 20
"""The search in one strongly connected component stops after this many cycles, and reports the shortest."""

type _SearchState = tuple[Transaction, bool, bool, bool]
"""A transaction that a path has reached, and three facts about that path.

The first fact is whether the path's last edge is an rw edge. The second is whether the path has enough rw edges for the pattern.
The third is whether it has a process or real-time edge, if the pattern requires one.
"""

type _Predecessors = dict[_SearchState, tuple[_SearchState, TransactionEdge] | None]
"""For each state of a search, the state before it and the edge between the two. The first state has None."""


def cycles(graph: TransactionGraph) -> Iterator[Violation]:
    """Yield a few short cycles for each anomaly, as violations.

    A cycle is left out if an equally or more severe anomaly was already reported for the same transactions.
    """
    reported: dict[frozenset[Transaction], list[str]] = {}
    for pattern in RULES:
        count = 0
        for component in graph.components(pattern.rest | {pattern.first}):
            cycle = _short_cycle(graph, pattern, component)
            earlier_names = reported.setdefault(frozenset(edge.before for edge in cycle), [])
            if cycle and not any(_is_as_severe(name, pattern.name) for name in earlier_names):
                earlier_names.append(pattern.name)
                yield Violation(pattern.name, f"{reasons(cycle)}. {legend(cycle)}", tuple(edge.before.operation for edge in cycle))
                count += 1
                if count == _MAX_REPORTED:
                    break


def _is_as_severe(anomaly: str, other: str) -> bool:
    """Return whether every isolation level that forbids `other` also forbids `anomaly`."""
    return all(anomaly in forbidden for forbidden in LEVELS.values() if other in forbidden)


def _short_cycle(graph: TransactionGraph, pattern: AnomalyPattern, component: list[Transaction]) -> list[TransactionEdge]:
    """Return a short cycle that matches `pattern` in a strongly connected component, or [] if there is none.

    The search finds up to `_MAX_CANDIDATES` matching cycles, and returns the shortest of them.
    """
    members = set(component)
    best = list[TransactionEdge]()
    candidates = 0
    for transaction in component:
        for edge in graph.after(transaction, (pattern.first,)):
            if edge.after in members:
                cycle = _cycle_through(graph, pattern, edge, members)
                if cycle and (not best or len(cycle) < len(best)):
                    best = cycle
                candidates += bool(cycle)
                # No cycle has fewer than two edges.
                if candidates >= _MAX_CANDIDATES or len(best) == 2:
                    return best
    return best


def _cycle_through(
    graph: TransactionGraph, pattern: AnomalyPattern, first: TransactionEdge, members: Collection[Transaction]
) -> list[TransactionEdge]:
    """Return the shortest cycle through the edge `first` that matches `pattern`, or [] if there is none.

    The cycle must stay within `members`. The function searches breadth-first from the end of `first` back to its beginning.
    """
    # We set `ends_with_rw` to True whatever the kind of `first`. That flag matters only for patterns with `apart`, and those always start
    # with an rw edge.
    start = (first.after, True, not pattern.needs_another_rw, not pattern.order)
    predecessors: _Predecessors = {start: None}
    queue = [start]
    for state in queue:
        transaction, ends_with_rw, has_enough_rw, has_order = state
        if transaction is first.before:
            # In the cycle, `first` follows the last edge. So with `apart`, the last edge must not be an rw edge.
            if has_enough_rw and has_order and not (pattern.forbids_adjacent_rw and ends_with_rw):
                return _from_earliest([first, *_path_to(predecessors, state)])
            continue
        for edge in graph.after(transaction, pattern.rest):
            is_rw = edge.kind == RW
            if edge.after in members and not (is_rw and ends_with_rw and pattern.forbids_adjacent_rw):
                next_state = (edge.after, is_rw, has_enough_rw or is_rw, has_order or edge.kind in (PROCESS, REALTIME))
                if next_state not in predecessors:
                    predecessors[next_state] = (state, edge)
                    queue.append(next_state)
    return []


def _path_to(predecessors: _Predecessors, state: _SearchState) -> list[TransactionEdge]:
    """Return the edges on the path from the first state of a search to `state`."""
    edges = []
    while (step := predecessors[state]) is not None:
        state, edge = step
        edges.append(edge)
    return edges[::-1]


def _from_earliest(edges: list[TransactionEdge]) -> list[TransactionEdge]:
    """Rotate a cycle so that it starts at the transaction that began first."""
    start = min(range(len(edges)), key=lambda i: edges[i].before.operation.invoked)
    return edges[start:] + edges[:start]


def reasons(cycle: Sequence[TransactionEdge]) -> str:
    """Give the reason for each edge of a cycle."""
    return "; but ".join(f"{edge.before.name} comes before {edge.after.name}, since {edge.evidence} ({edge.kind})" for edge in cycle)


def legend(edges: Sequence[TransactionEdge]) -> str:
    """Give the operation behind the name of each transaction in some cycles."""
    return "; ".join(f"{transaction.name} is {transaction.operation}" for transaction in dict.fromkeys(edge.before for edge in edges))
