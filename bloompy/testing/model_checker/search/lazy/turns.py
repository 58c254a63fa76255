"""Decides when a lazy search runs beside the plain one.

Only the plain search has the exact counts and all states of a model, so we leave it alone as long as it may end soon.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.search.lazy.bundles import NoProof
from bloompy.testing.model_checker.search.lazy.search import LazySearch
from bloompy.testing.model_checker.search.search_work import WORK_PER_TICK, SearchWork
from bloompy.testing.model_checker.semantics.state_space import StateSpace

FIRST_WORK = 1_000_000
"""The lazy search begins only after the plain one has done this much work."""

LONG_WORK = 30_000_000
"""It then has turns if the plain search can't pass, or needs at least this much work to pass."""

SHARE = 0.05
"""It may add this share to the work of a plain search that passes."""

MAX_FACTOR = 2
"""With its ticks, a turn never takes it beyond this many times the work of the plain search so far."""

LAST_FACTOR = 8
"""It gets this factor instead when the plain search has stopped at `max_states`, and the walks have found nothing."""

MAX_WORK_AT_LIMIT = 20_000_000
"""However large that search is, the last turn ends when the lazy search has done this much work in all."""


class LazyTurns:
    """The lazy search beside one plain search. The arguments are those of `LazySearch`.

    Attributes:
        proof: the lazy search once it has proved the model, and otherwise None.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, max_states: float) -> None:
        self._space = space
        self._checker = checker
        self._max_states = max_states
        self._search: LazySearch | None = None
        self._has_given_up = False
        self._tick_count = 0
        self.proof: LazySearch | None = None

    def take_turn(self, plain: SearchWork, can_pass: bool, may_go_on: Callable[[], bool]) -> None:
        """Go on for a share of the work of the plain search."""
        self._run(plain, can_pass, MAX_FACTOR * plain.done, may_go_on)

    def take_last_turn(self, plain: SearchWork, may_go_on: Callable[[], bool]) -> None:
        """Go on after the plain search has stopped at `max_states`."""
        self._run(plain, can_pass=False, max_work=min(LAST_FACTOR * plain.done, MAX_WORK_AT_LIMIT), may_go_on=may_go_on)

    def _run(self, plain: SearchWork, can_pass: bool, max_work: int, may_go_on: Callable[[], bool]) -> None:
        if self._has_given_up or self.proof is not None or plain.done < FIRST_WORK:
            return
        space = self._space
        search = self._search = self._search or LazySearch(space, self._checker, self._max_states)
        least = max(plain.least, WORK_PER_TICK * search.relays.saved_ticks)
        if can_pass and least < LONG_WORK:
            return
        other_ticks = space.tick_count() - self._tick_count

        def has_work_left() -> bool:
            all_work = search.work + WORK_PER_TICK * (space.tick_count() - other_ticks)
            # A pass has to evaluate our ticks anyway, unless symmetry lets it skip them.
            added_work = all_work if space.model.groups else search.work
            return all_work < max_work and (not can_pass or added_work < SHARE * least)

        try:
            if search.advance(lambda: has_work_left() and may_go_on()):
                self.proof = search
        except NoProof:
            self._has_given_up = True
            self._search = None
        self._tick_count = space.tick_count() - other_ticks
