"""Caches the steps of each actor as *moves*: arithmetic that turns the code of a state into the code of its successor.

A move is a pair of integers `(add, put)`, and leads from `code` to `(code + add) | put`. Neither depends on the fields outside the actor's
mask. So a search needs the moves only once for each value of `code & mask`. It puts them together from the steps of `lanes.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from operator import itemgetter
from typing import NamedTuple

from bloompy.base.interrupts import stopping_point
from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.search.lanes import Lanes
from bloompy.testing.model_checker.search.state_packing import SPECIAL, StatePacking
from bloompy.testing.model_checker.semantics.state import FAULTS, Action

_MAX_CACHED_KEYS = 200_000
"""The steps of an actor can depend on much of the state. Its table would then grow with the search, so its size is limited."""

type LabelledMove = tuple[Action, int, int]
"""The action of a step, and the `add` and `put` of its move."""


class ActorMoves(NamedTuple):
    """The steps of one actor from all states with the same key.

    Attributes:
        moves: the different moves, in the order of the steps. Steps that never change a state are left out.
            A tick that raises an error ends the list with the move `(0, SPECIAL)`.
        step_count: the number of steps, including those that were left out.
        progress_bits: a state is final only if it has all these bits already. They are the messages that steps without a fault
            would add to a "set". If such a step changes every state, they include `SPECIAL`, which no state has.
    """

    moves: tuple[tuple[int, int], ...]
    step_count: int
    progress_bits: int


class MoveTables:
    """The moves of all actors. They are computed on first use.

    Attributes:
        packing: the packing to which the moves belong.
        lanes: the steps from which the moves come, or None if a subclass has moves of its own.
        by_actor: for each actor, its moves by key. The key of a state is `code & packing.masks[actor]`.
        labelled_by_actor: the same for all steps with their actions.
    """

    def __init__(self, packing: StatePacking) -> None:
        self.packing = packing
        self._actors = range(packing.space.actor_count)
        self._lanes = Lanes(packing)
        self.lanes: Lanes | None = self._lanes
        self.by_actor: list[Memo[int, ActorMoves]] = [Memo(partial(self._moves, actor), _MAX_CACHED_KEYS) for actor in self._actors]
        self.labelled_by_actor = [Memo(partial(self._steps, actor), _MAX_CACHED_KEYS) for actor in self._actors]

    @property
    def key_count(self) -> int:
        """For how many keys of lanes the nodes' steps have been computed so far. It does not depend on whether numpy runs the search."""
        return self._lanes.key_count

    def _steps(self, actor: int, key: int) -> list[LabelledMove]:
        """Return the action and the move of each step of an actor."""
        lanes = self._lanes
        by_key = lanes.steps[actor]
        steps = [step for lane_key in lanes.keys_of(actor, key) for step in by_key[lane_key]]
        steps.sort(key=itemgetter(0))
        moves = []
        for _, add, put, edits, action in steps:
            edited = lanes.edits.difference(edits, key) if edits else 0
            if edited is not None:
                moves.append((action, add + edited, put))
        return moves

    def _moves(self, actor: int, key: int) -> ActorMoves:
        stopping_point()  # New keys need ticks, so a slice of the search can take seconds.
        steps = self._steps(actor, key)
        return ActorMoves(tuple(_distinct_moves(steps)), len(steps), progress_bits_of(steps))

    def step_count(self, code: int) -> int:
        """Return the number of steps from a state."""
        return sum(table[code & mask].step_count for table, mask in zip(self.by_actor, self.packing.masks, strict=False))

    def successors(self, code: int) -> list[tuple[Action, int]]:
        """Return the action of every step from a state, with the code of the state after it. No tick may raise an error."""
        tables = zip(self.labelled_by_actor, self.packing.masks, strict=False)
        return [(action, (code + add) | put) for table, mask in tables for action, add, put in table[code & mask]]

    def successor_codes(self, code: int) -> list[int]:
        """Return the codes to which the steps from a state lead. Steps that change nothing may be missing."""
        tables = zip(self.by_actor, self.packing.masks, strict=False)
        return [(code + add) | put for table, mask in tables for add, put in table[code & mask].moves]


def _distinct_moves(steps: Iterable[LabelledMove]) -> Iterable[tuple[int, int]]:
    """Return the moves of some steps, as `ActorMoves` holds them."""
    moves: dict[tuple[int, int], None] = {}
    for _, add, put in steps:
        if add or put:
            moves[add, put] = None
            if put == SPECIAL:
                break
    return moves


def progress_bits_of(steps: Iterable[LabelledMove]) -> int:
    """Return the `progress_bits` of some steps, which `ActorMoves` explains."""
    progress_bits = 0
    for action, add, put in steps:
        if put != SPECIAL and action.kind not in FAULTS:
            progress_bits |= SPECIAL if add else put
    return progress_bits
