"""Gives guided walks their share of the work of a large search."""

from __future__ import annotations

from collections.abc import Callable

from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.search.guided_walks import GuidedWalker
from bloompy.testing.model_checker.search.search_work import WORK_PER_TICK, SearchWork
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace

FIRST_WORK = 1_000_000
"""The walks begin once the large search has done this much work. A smaller model keeps its shortest counterexample."""

SHARE = 0.08
"""They may add this share to the work of a search that passes."""

EARLY_PART = 0.1
"""The walks get this part of their work before the other searches have their turns, because they find many bugs almost at once."""

_WORK_PER_STEP = 45
_WORK_PER_TRY = 6

_WORK_PER_STATE_AT_LIMIT = 100
_STATES_WITHOUT_WORK = 50_000
"""A search that stops at `max_states` can no longer pass. The walks may then do that much work for each state beyond this many."""

MAX_WORK_AT_LIMIT = 10_000_000
"""However large that search is, they end when they have done this much work in all."""


class GuidedTurns:
    """The guided walks beside one search. They share its ticks and the answers of its properties.

    Attributes:
        walker: makes the walks, and counts them.
        tick_count: the ticks that the walks have evaluated.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, seed: int) -> None:
        self._space = space
        self._checker = checker
        self.walker = GuidedWalker(space, checker, seed)
        self.tick_count = 0

    @property
    def work(self) -> int:
        """The work of the walks so far, with their ticks."""
        return self._work_without_ticks() + WORK_PER_TICK * self.tick_count

    def _work_without_ticks(self) -> int:
        return _WORK_PER_STEP * self.walker.step_count + _WORK_PER_TRY * self.walker.tried_count

    def take_turn(self, large: SearchWork, can_pass: bool, may_go_on: Callable[[], bool], part: float = 1.0) -> Failure | None:
        """Walk for a share of the least work that a pass will need, but for at most a `part` of what the large search has done so far."""
        if large.done < FIRST_WORK:
            return None

        def has_work_left() -> bool:
            # A pass has to evaluate our ticks anyway, unless symmetry lets it skip them.
            added_work = self.work if self._space.model.groups else self._work_without_ticks()
            return self.work < part * large.done and (not can_pass or added_work < SHARE * large.least)

        return self._walk_while(lambda: has_work_left() and may_go_on())

    def take_last_turn(self, large: SearchWork, state_count: int, may_go_on: Callable[[], bool]) -> Failure | None:
        """Walk after the large search has stopped at this number of states."""
        equal_work = large.done if large.done >= FIRST_WORK else 0
        work_for_states = _WORK_PER_STATE_AT_LIMIT * (state_count - _STATES_WITHOUT_WORK)
        max_work = min(max(equal_work, work_for_states), MAX_WORK_AT_LIMIT)
        return self._walk_while(lambda: self.work < max_work and may_go_on())

    def walk_steps(self, steps: int, may_go_on: Callable[[], bool]) -> Failure | None:
        """Walk for about this many further steps."""
        end = self.walker.step_count + steps
        return self._walk_while(lambda: self.walker.step_count < end and may_go_on())

    def _walk_while(self, condition: Callable[[], bool]) -> Failure | None:
        """Walk while a condition is true, and return the first failure."""
        failure = None
        while failure is None and condition():
            ticks_before = self._space.tick_count()
            failure = self.walker.walk()
            self.tick_count += self._space.tick_count() - ticks_before
        return failure
