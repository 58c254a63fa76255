"""Finds the rules that a limit keeps from firing.

With `in_flight=3`, for example, Paxos may never get to its second phase. A search under that bound is complete and finds nothing, but it
has not seen the protocol run. To tell such rules from those that can't fire at all, we walk through the model without its limits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import copy

from bloompy.base.human_readable_text import listed
from bloompy.base.interrupts import stopping_point
from bloompy.errors import UsageError
from bloompy.testing.model_checker.checks.coverage_summary import shortened, unfired_rules
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.description.model import CUT_RULES
from bloompy.testing.model_checker.search.guided_walks import GuidedWalker
from bloompy.testing.model_checker.search.random_walks import RandomWalker
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MIN_WORK = 10_000
"""The walks may do this much work, as `StateSpace.work` counts it, and a share of that of the search."""

_SHARE_OF_SEARCH = 0.05

_GUIDED_WALKS_PER_RANDOM_WALK = 8


def cut_rule_weaknesses(space: StateSpace, limits: Sequence[str]) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness, as `vacuity.py` takes them, if rules fire only beyond the `limits` that a complete search has reached."""
    if not limits or CUT_RULES in space.model.allow or not (unfired := unfired_rules(space)):
        return
    never_fired = unfired_rules(_walked_without_limits(space))
    if cut := [rule for rule in unfired if rule not in never_fired]:
        names = listed([repr(name) for name in limits])
        message = f"within {names}, no new row comes from {listed(shortened(cut), 'or')}, although one does in runs that go further"
        yield CUT_RULES, f"{message}. So the search has missed a part of the protocol", "raise the limit, or make the model smaller instead"


def _walked_without_limits(searched: StateSpace) -> StateSpace:
    """Return a new state space of the same model, after walks that ignore its limits and its properties."""
    model = copy(searched.model)
    model.properties = []
    model.copies = None
    model.in_flight = None
    space = StateSpace(model)
    checker = PropertyChecker(space)
    random_walker = RandomWalker(space, checker, seed=0)
    guided_walker = GuidedWalker(space, checker, seed=0)
    max_work = _MIN_WORK + _SHARE_OF_SEARCH * searched.work
    # The model says nothing about the runs beyond its limits, so whatever goes wrong there only ends the walks.
    with suppress(UsageError):
        failure = None
        while failure is None and space.work + guided_walker.step_count < max_work:
            stopping_point()
            is_guided = space.timing is None and guided_walker.walk_count < _GUIDED_WALKS_PER_RANDOM_WALK * (random_walker.walk_count + 1)
            failure = guided_walker.walk() if is_guided else random_walker.walk()
    return space
