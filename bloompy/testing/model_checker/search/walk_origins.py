"""Keeps a run to each new situation that guided walks have reached, and chooses where the next walk begins.

A deep bug needs several unlikely things in a row. A walk rarely does them all, but it may well add one to a run that has done the others.
So we divide the states into *cells*, and keep a path to each cell. There are two kinds:

- A *pair* is what the properties can see of two nodes.
- A *census* is what they can see of one node, and the values that a column has at all replicas, no matter which replica has which.
  For example, a client has read 1, and the replicas have the values 0, 0 and 1. Properties seldom read the replicas, but a write that
  has reached only a minority of them is how most bugs of quorum protocols begin.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence
from functools import partial
from random import Random
from typing import NamedTuple

from attrs import define

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.semantics.state import Action, Run, State, Step
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MIN_REPLICAS = 3
"""A table counts as replicated if this many nodes have it. Fewer nodes have no minority."""

_CENSUS_SHARE = 0.5
"""This share of the walks begins at a census. Each column gets an equal part, so one with many values doesn't crowd out the others."""

_CANDIDATES = 8
"""A walk begins at the cheapest of this many random paths."""

_COST_PER_VISIT = 3
"""A path costs as much as it has steps, and this much more for each walk that has begun at its cell or come through it.

So the walks begin at the cells that they seldom reach by chance.
"""

_REPLACING_CHANCE = 0.2
_MAX_DETOUR_STEPS = 15
"""With that chance, a new path to a cell replaces the one that we keep, unless it is this much longer than the first one."""


class Path(NamedTuple):
    """A run, as its last step and the path before that step. `level` counts its faults and timeouts."""

    state: State
    action: Action | None = None
    earlier: Path | None = None
    depth: int = 0
    level: int = 0

    def run(self) -> Run:
        """Return the same steps as a `Run`."""
        backwards: list[Step] = []
        path = self
        while path.action is not None and path.earlier is not None:
            backwards.append((path.action, path.state))
            path = path.earlier
        return Run(path.state, tuple(reversed(backwards)))


@define
class _Origin:
    """A path at whose end walks begin. `cell` is the first cell that it has discovered."""

    path: Path
    cell: Hashable
    first_depth: int
    cost: int


class _Cells:
    """The pairs so far, or the censuses of one column. Each level has cells of its own, and gets an equal share of the walks."""

    def __init__(self, starts: Sequence[State], random: Random) -> None:
        self._random = random
        self._origins_by_level = {0: [_Origin(Path(start), None, 0, 0) for start in starts]}
        self._origins_by_cell: dict[Hashable, _Origin] = {}

    def choose(self) -> Path:
        """Return the path at whose end the next walk begins."""
        origins = self._random.choice([*self._origins_by_level.values()])
        origin = min(self._random.choices(origins, k=_CANDIDATES), key=lambda candidate: candidate.cost)
        origin.cost += _COST_PER_VISIT
        return origin.path

    def enter(self, path: Path, situations: Iterable[Hashable]) -> bool:
        """Record that a path has led to some situations, and return whether one of them is new at its level."""
        origin = None
        for situation in situations:
            cell = situation, path.level
            if (known := self._origins_by_cell.get(cell)) is None:
                if origin is None:
                    origin = _Origin(path, cell, first_depth=path.depth, cost=path.depth)
                    self._origins_by_level.setdefault(path.level, []).append(origin)
                self._origins_by_cell[cell] = origin
            elif cell == known.cell:
                known.cost += _COST_PER_VISIT
                if path.depth < known.first_depth + _MAX_DETOUR_STEPS and self._random.random() < _REPLACING_CHANCE:
                    known.path = path
        return origin is not None


class _ReplicatedColumn:
    """One column of a table that several nodes have.

    Attributes:
        cells: its censuses so far.
        values: for each replica, a number for the values of the column in each local state.
    """

    def __init__(self, space: StateSpace, table: str, position: int, replicas: Sequence[int], cells: _Cells) -> None:
        self._space = space
        self._table = table
        self._position = position
        self._numbers: dict[Hashable, int] = {}
        self.cells = cells
        self.values = {node: Memo[int, int](partial(self._number_of_values, node)) for node in replicas}

    def census(self, state: State) -> tuple[int, ...]:
        """Return the numbers for the values of all replicas, sorted."""
        return tuple(sorted([values[state.locals[node]] for node, values in self.values.items()]))

    def _number_of_values(self, node: int, local_no: int) -> int:
        rows = self._space.automata[node].local_states[local_no].rows.get(self._table, ())
        return self._numbers.setdefault(frozenset([row[self._position] for row in rows]), len(self._numbers))


class WalkOrigins:
    """The paths at whose ends the walks of one walker begin.

    Args:
        space: the state space.
        checker: knows what the properties have read.
        starts: the initial states.
        random: the walker's source of random choices.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, starts: Sequence[State], random: Random) -> None:
        self._space = space
        self._checker = checker
        self._random = random
        self._pairs = _Cells(starts, random)
        self._columns = [
            _ReplicatedColumn(space, table, position, nodes, _Cells(starts, random))
            for (table, position), nodes in _nodes_by_column(space).items()
            if len(nodes) >= _MIN_REPLICAS
        ]
        self._changed_columns: list[_ReplicatedColumn] = []  # The censuses of the other columns tell nothing.
        self._appearance_numbers: dict[Hashable, int] = {}
        self._appearances = [Memo[int, int](partial(self._appearance_number, node)) for node in range(space.node_count)]

    def choose(self) -> Path:
        """Return the path at whose end the next walk begins."""
        if self._changed_columns and self._random.random() < _CENSUS_SHARE:
            return self._random.choice(self._changed_columns).cells.choose()
        return self._pairs.choose()

    def enter(self, node: int, before: State, path: Path) -> bool:
        """Record the cells that a step of a node has entered, and return whether one of them is a new pair."""
        state = path.state
        old = before.locals[node]
        new = state.locals[node]
        own = self._appearances[node][new]
        looks_different = own != self._appearances[node][old]
        for column in self._columns:
            values = column.values.get(node)
            if values is not None and values[old] != values[new]:
                if column not in self._changed_columns:
                    self._changed_columns.append(column)
                census = column.census(state)
                column.cells.enter(path, [(census, appearance) for appearance in self._all_appearances(state)])
            elif looks_different and column in self._changed_columns:
                column.cells.enter(path, [(column.census(state), own)])
        if not looks_different:
            return False
        return self._pairs.enter(path, [(min(own, other), max(own, other)) for other in self._all_appearances(state)])

    def _all_appearances(self, state: State) -> list[int]:
        return [appearances[local_no] for appearances, local_no in zip(self._appearances, state.locals, strict=True)]

    def _appearance_number(self, node: int, local_no: int) -> int:
        local = self._space.automata[node].local_states[local_no]
        reads = ReadSet.union([*self._checker.read_sets(), *self._checker.goal_read_sets()])
        return self._appearance_numbers.setdefault((node, reads.appearance(node, local), local.progress), len(self._appearance_numbers))


def _nodes_by_column(space: StateSpace) -> dict[tuple[str, int], list[int]]:
    """Return the nodes that have each column, by the name of its table and its position."""
    nodes: defaultdict[tuple[str, int], list[int]] = defaultdict(list)
    for automaton in space.automata:
        for collection in automaton.program.collections:
            if collection.kind == "table":
                for position in range(len(collection.schema.columns)):
                    nodes[collection.name, position].append(automaton.number)
    return nodes
