"""Random walks beyond the `until_s` of a model that has passed. The model checks nothing after that time, so it may hide a bug there."""

from __future__ import annotations

import math

from bloompy.errors import UsageError
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.description.model import SHORT_HORIZON
from bloompy.testing.model_checker.search.model_search import ModelSearch, SearchOptions
from bloompy.testing.model_checker.search.random_walks import SHORT_WALK_STEPS, RandomWalker
from bloompy.testing.model_checker.search.second_search import Finding
from bloompy.testing.model_checker.semantics.assumptions import relaxed
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_HORIZON_STEPS = 1_500
"""These walks take about this many steps in all."""

_MIN_HORIZON_WALKS = 4


def failure_after_horizon(search: ModelSearch, options: SearchOptions) -> Finding | None:
    """Look for a failure after the `until_s` of a model that has passed."""
    model = search.space.model
    timing = search.space.timing
    if timing is None or timing.until is None or SHORT_HORIZON in model.allow or options.walks == 0:
        return None
    longer = relaxed(model, [SHORT_HORIZON])
    longer.properties = [prop for prop in model.properties if prop.kind != "sometimes"]
    space = StateSpace(longer)
    # A walk must be long enough to reach the old horizon first.
    depth = search.breadth_first.depth_of(len(search.breadth_first.codes) - 1)
    walker = RandomWalker(space, PropertyChecker(space), options.seed, max(SHORT_WALK_STEPS // 2, 2 * depth))
    while walker.walk_count < _MIN_HORIZON_WALKS or walker.step_count < _HORIZON_STEPS:
        try:
            failure = walker.walk(deadline=math.inf)
        except UsageError:  # The model need not describe what happens after its horizon, such as a message to a further address.
            return None
        if failure is not None:
            end_s = timing.seconds(max(failure.run.states[-1].clocks))
            origin = f"the model itself passes, because it ends at until_s={model.until_s:g}. A second search went on, until {end_s:g} s"
            return Finding.of(space, failure, origin, [SHORT_HORIZON])
    return None
