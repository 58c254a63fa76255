"""Keeps a topological order of a graph while arcs are added and removed, and finds the cycle if an arc would close one.

Source: D. Pearce, P. Kelly, "A Dynamic Topological Sort Algorithm for Directed Acyclic Graphs", JEA 2006.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from attrs import frozen

from bloompy.base.strongly_connected_components import strongly_connected


@frozen(eq=False)
class Arc[Label]:
    """An arc between two numbered nodes, which says that `source` must come before `target`."""

    source: int
    target: int
    label: Label


class IncrementalOrder[Label]:
    """An acyclic graph with a topological order.

    Args:
        preferred: the nodes 0 to n - 1, in the order to start from. A node moves forward only if an arc requires it.
        arcs: the first arcs, which must not form a cycle.

    Attributes:
        position: the position of each node in the order.
        visits: how many nodes `add` has visited so far, as a measure of its work.
    """

    def __init__(self, preferred: Sequence[int], arcs: Iterable[Arc[Label]]) -> None:
        # The dicts serve as ordered sets.
        self._outgoing: list[dict[Arc[Label], None]] = [{} for _ in preferred]
        self._incoming: list[dict[Arc[Label], None]] = [{} for _ in preferred]
        for arc in arcs:
            self._link(arc)
        components = strongly_connected({node: [arc.source for arc in self._incoming[node]] for node in preferred})
        self.position = [0] * len(preferred)
        for position, (node,) in enumerate(components):
            self.position[node] = position
        self.visits = 0

    def add(self, arc: Arc[Label]) -> list[Arc[Label]]:
        """Add an arc and return []. If the arc would close a cycle, return the shortest such cycle instead, and change nothing."""
        position = self.position
        if position[arc.source] > position[arc.target]:
            descendants = self._descendants(arc)
            if arc.source in descendants:
                cycle = [descendants[arc.source]]
                while cycle[-1] is not arc:
                    cycle.append(descendants[cycle[-1].source])
                return cycle[::-1]
            # The two groups share their positions out again, the ancestors first. Ancestors only move forward and descendants only
            # move back, and each group keeps its inner order, so every older arc still points the right way.
            moved = [*sorted(self._ancestors(arc), key=position.__getitem__), *sorted(descendants, key=position.__getitem__)]
            for node, new in zip(moved, sorted(position[node] for node in moved), strict=True):
                position[node] = new
        self._link(arc)
        return []

    def remove(self, arc: Arc[Label]) -> None:
        """Remove an arc. The order stays valid."""
        del self._outgoing[arc.source][arc], self._incoming[arc.target][arc]

    def _link(self, arc: Arc[Label]) -> None:
        self._outgoing[arc.source][arc] = self._incoming[arc.target][arc] = None

    def _descendants(self, new: Arc[Label]) -> dict[int, Arc[Label]]:
        """Return the nodes that a backward arc reaches, up to the position of its source, each with the arc that led there."""
        reached = {new.target: new}
        queue = [new.target]
        last = self.position[new.source]
        for node in queue:  # The queue grows during the loop.
            self.visits += 1
            for arc in self._outgoing[node]:
                if arc.target not in reached and self.position[arc.target] <= last:
                    reached[arc.target] = arc
                    queue.append(arc.target)
            if new.source in reached:
                break
        return reached

    def _ancestors(self, new: Arc[Label]) -> set[int]:
        """Return the nodes that reach a backward arc, down to the position of its target."""
        reached = {new.source}
        queue = [new.source]
        first = self.position[new.target]
        for node in queue:  # The queue grows during the loop.
            self.visits += 1
            for arc in self._incoming[node]:
                if arc.source not in reached and self.position[arc.source] > first:
                    reached.add(arc.source)
                    queue.append(arc.source)
        return reached
