"""Caches the steps that partial-order reduction may choose as moves, like those of `move_tables.py`.

The choice depends on the numbers of the messages, and these follow the order in which the search evaluates ticks. To keep counts the same
everywhere, that order must not depend on numpy. So a search has two phases:

- At first it is *lazy*. It evaluates one step after the other, and stops at the first that leads to a new state. numpy cannot do that.
- A large search becomes *eager*. It evaluates all steps of each state before it chooses, with numpy or without.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from bloompy.base.memo_dict import Memo
from bloompy.sim.exploring.reductions.order_evidence import Source
from bloompy.sim.exploring.reductions.partial_order_reduction import Delivery, PartialOrderReduction
from bloompy.sim.exploring.search.move_tables import ActorMoves, MoveTables
from bloompy.sim.exploring.search.state_packing import StatePacking


class _LazyMove:
    """The move of a delivery from all states with the same key. `add` and `put` are valid once `is_known` is true."""

    __slots__ = ("add", "delivery", "is_known", "put")

    def __init__(self, delivery: Delivery) -> None:
        self.delivery = delivery
        self.is_known = False
        self.add = 0
        self.put = 0


class SingleSteps(MoveTables):
    """The moves of which a single one is enough to take from a state. `by_actor` has only these moves, and serves the eager phase.

    Args:
        packing: converts between states and codes.
        reduction: says which steps these are.

    Attributes:
        is_eager: whether the search is in its second phase.
        taken_count: from how many states the lazy phase has taken a single step.
    """

    def __init__(self, packing: StatePacking, reduction: PartialOrderReduction) -> None:
        super().__init__(packing)
        self.lanes = None
        self._reduction = reduction
        self._lazy_moves = {node: Memo(partial(self._lazy_moves_of, node)) for node in reduction.nodes}
        self.is_eager = False
        self.taken_count = 0

    def successors_of(self, code: int) -> Iterator[tuple[int, Source]]:
        """Yield the state after each such move, in the order of preference, with the channel or input that the move delivers."""
        masks = self.packing.masks
        if self.is_eager:
            for node in self._lazy_moves:
                self.by_actor[node][code & masks[node]]
        for node, lazy_moves in self._lazy_moves.items():
            key = code & masks[node]
            for move in lazy_moves[key]:
                if not move.is_known:
                    self._compute(move, key)
                if move.add or move.put:
                    yield (code + move.add) | move.put, move.delivery.source

    def take(self, source: Source) -> None:
        """Record that the search has taken a move of `successors_of`, and no other step from that state."""
        self._reduction.used.add(source)
        self.taken_count += 1

    def _lazy_moves_of(self, node: int, key: int) -> tuple[_LazyMove, ...]:
        return tuple(map(_LazyMove, self._reduction.deliveries(self.packing.unpack(key), node)))

    def _compute(self, move: _LazyMove, key: int) -> None:
        """Evaluate the tick of a move. If the reduction cannot use the tick, the move changes nothing."""
        after = self._reduction.state_after(self.packing.unpack(key), move.delivery)
        if after is not None:
            code = self.packing.pack(after)
            move.put = code & self.packing.set_bits & ~key
            move.add = code - move.put - key
        move.is_known = True

    def _moves(self, actor: int, key: int) -> ActorMoves:
        moves = []
        for move in self._lazy_moves[actor][key] if actor in self._lazy_moves else ():
            if not move.is_known:
                self._compute(move, key)
            if move.add or move.put:
                moves.append((move.add, move.put))
                # numpy does not tell which move it takes. So in the eager phase, every move that is on offer counts as taken.
                self._reduction.used.add(move.delivery.source)
        return ActorMoves(tuple(moves), len(moves), 0)
