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

_WORK_PER_STEP = 60

_STEPS_PER_STATE_AT_LIMIT = 3
_STATES_WITHOUT_STEPS = 50_000
"""A search that stops at `max_states` can no longer pass. The walks then get that many steps for each state beyond this many."""

_MAX_STEPS_AT_LIMIT = 500_000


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

    def take_turn(self, large: SearchWork, can_pass: bool, may_go_on: Callable[[], bool]) -> Failure | None:
        """Walk for a share of the least work that a pass will need, but never for more than the large search has done so far."""
        if large.done < FIRST_WORK:
            return None

        def has_work_left() -> bool:
            step_work = _WORK_PER_STEP * self.walker.step_count
            all_work = step_work + WORK_PER_TICK * self.tick_count
            # A pass has to evaluate our ticks anyway, unless symmetry lets it skip them.
            added_work = all_work if self._space.model.groups else step_work
            return all_work < large.done and (not can_pass or added_work < SHARE * large.least)

        return self._walk_while(lambda: has_work_left() and may_go_on())

    def walk_at_limit(self, state_count: int, may_go_on: Callable[[], bool]) -> Failure | None:
        """Walk after the large search has stopped at this number of states."""
        steps = min(_STEPS_PER_STATE_AT_LIMIT * (state_count - _STATES_WITHOUT_STEPS), _MAX_STEPS_AT_LIMIT)
        return self.walk_steps(steps, may_go_on)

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
