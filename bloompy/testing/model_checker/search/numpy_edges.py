"""The edges of a large graph in numpy arrays, with the algorithms that the check of goals needs. The vertices are numbered from 0."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from bloompy.testing.model_checker.search.numpy_code_table import Positions

type Booleans = NDArray[np.bool_]

type Vertices = NDArray[np.int32]

NO_COMPONENT = -1


class Edges:
    """Directed edges, sorted by their sources.

    Args:
        counts: for each vertex, the number of edges from it.
        targets: the target of each edge.
    """

    def __init__(self, counts: NDArray[np.integer], targets: Vertices) -> None:
        self.counts = counts
        self.targets = targets
        self._ends = counts.cumsum()
        self._owners = np.empty(len(counts), np.int32)  # The scratch space of `distinct`.

    def sources(self) -> Vertices:
        """Return the source of each edge."""
        return np.arange(len(self.counts), dtype=np.int32).repeat(self.counts)

    def targets_of(self, vertex: int) -> list[int]:
        """Return the targets of the edges from one vertex."""
        end = self._ends.item(vertex)
        targets: list[int] = self.targets[end - self.counts.item(vertex) : end].tolist()
        return targets

    def positions_from(self, vertices: NDArray[np.integer]) -> Positions:
        """Return the positions of the edges from some vertices, in the order of these vertices."""
        counts = self.counts.take(vertices)
        # The edges of a vertex are consecutive. So the position of an edge is its position here, plus an offset for its vertex.
        positions: Positions = (self._ends.take(vertices) - counts.cumsum()).repeat(counts)
        positions += np.arange(len(positions))
        return positions

    def reversed(self) -> Edges:
        """Return the same edges in the opposite direction. The targets of each vertex are in ascending order."""
        return Edges(np.bincount(self.targets, minlength=len(self.counts)), self.sources().take(self.targets.argsort(kind="stable")))

    def only(self, is_kept: Booleans) -> Edges:
        """Return the edges at whose positions `is_kept` is true."""
        kept = np.flatnonzero(is_kept)
        return Edges(np.bincount(self.sources().take(kept), minlength=len(self.counts)), self.targets.take(kept))

    def among(self, vertices: Booleans) -> Edges:
        """Return the edges between some vertices."""
        return self.only(vertices.repeat(self.counts) & vertices.take(self.targets))

    def distinct(self, vertices: Vertices) -> Vertices:
        """Return each of some vertices once. Unlike `np.unique`, this does not sort."""
        positions = np.arange(len(vertices), dtype=np.int32)
        self._owners[vertices] = positions
        return vertices.compress(self._owners.take(vertices) == positions)

    def reached(self, starts: Booleans, among: Booleans) -> Booleans:
        """Return the vertices to which a path leads from `starts` without leaving `among`. The starts must be in `among`."""
        is_open = among & ~starts
        frontier = np.flatnonzero(starts).astype(np.int32)
        while len(frontier):
            targets = self.targets.take(self.positions_from(frontier))
            frontier = self.distinct(targets.compress(is_open.take(targets)))
            is_open[frontier] = False
        return among & ~is_open

    def peel(self, remaining: Booleans) -> Iterator[tuple[Vertices, Positions]]:
        """Remove from `remaining` all vertices that are neither on a cycle nor behind one. Only edges among `remaining` count.

        Yields:
            the vertices that are removed together, and the positions of their edges. All edges to a vertex come before that vertex.
        """
        edges_to = np.bincount(self.targets.compress(remaining.repeat(self.counts)), minlength=len(remaining))
        frontier = np.flatnonzero(remaining & (edges_to == 0)).astype(np.int32)
        while len(frontier):
            remaining[frontier] = False
            positions = self.positions_from(frontier)
            yield frontier, positions
            targets = self.targets.take(positions)
            targets = targets.compress(remaining.take(targets))
            np.subtract.at(edges_to, targets, 1)
            frontier = self.distinct(targets.compress(edges_to.take(targets) == 0))

    def split_off_components(self, remaining: Booleans) -> Vertices:
        """Remove some strongly connected components from `remaining`, which must have all edges' sources and targets.

        Each vertex gets as its colour the least vertex that it can reach. A vertex that keeps its own colour is a root. The vertices of
        this colour that the root can reach are its component. This is the colouring algorithm in Orzan's thesis (2004).

        Returns:
            for each removed vertex the root of its component, and `NO_COMPONENT` for all others.
        """
        vertices = np.arange(len(remaining), dtype=np.int32)
        colours = vertices.copy()
        sources = self.sources()
        while True:
            source_colours = colours.take(sources)
            target_colours = colours.take(self.targets)
            lowering = np.flatnonzero(target_colours < source_colours)
            if not len(lowering):
                break
            np.minimum.at(colours, sources.take(lowering), target_colours.take(lowering))
            colours = colours.take(colours)  # A vertex can reach all that its colour can reach. This shortcut saves many rounds.
        is_found = self.only(source_colours == target_colours).reached(remaining & (colours == vertices), remaining)
        remaining &= ~is_found
        return np.where(is_found, colours, np.int32(NO_COMPONENT))

    def has_heavier_path(self, among: Booleans, is_heavy: Booleans, max_weight: int) -> bool:
        """Return whether a path has more than `max_weight` heavy edges. All its vertices, except the last, must be in `among`."""
        weights = np.zeros(len(among), np.int32)  # The greatest weight so far of a path to each vertex.

        def weights_after(vertices: Vertices, positions: Positions) -> Vertices:
            return weights.take(vertices).repeat(self.counts.take(vertices)) + is_heavy.take(positions)

        remaining = among.copy()
        for vertices, positions in self.peel(remaining):
            np.maximum.at(weights, self.targets.take(positions), weights_after(vertices, positions))
        # The remaining vertices have no order in which one visit is enough. So we visit each again whenever its weight has grown.
        frontier = np.flatnonzero(remaining).astype(np.int32)
        while len(frontier):
            positions = self.positions_from(frontier)
            new_weights = weights_after(frontier, positions)
            if new_weights.max(initial=0) > max_weight:
                return True
            targets = self.targets.take(positions)
            grown = targets.compress((new_weights > weights.take(targets)) & among.take(targets))
            np.maximum.at(weights, targets, new_weights)
            frontier = self.distinct(grown)
        return bool(weights.max() > max_weight)
