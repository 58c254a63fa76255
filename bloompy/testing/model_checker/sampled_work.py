"""Searches a model whose work is generated. It has no end of states, so the search takes samples of the work, which grow while it can.

Each sample is a part of the next one. A counterexample therefore has few operations, and the last proof includes all earlier ones.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

from attrs import evolve

from bloompy.testing.model_checker.description.menus import samples_of
from bloompy.testing.model_checker.description.work import WorkDescription
from bloompy.testing.model_checker.exploration_result import Exploration
from bloompy.testing.model_checker.search.model_search import SearchOptions

_SMALL_STATES = 10_000
"""After a proof with more states, we try no larger sample, because each further operation multiplies them."""

_EXTRA_STATES = 100_000
"""Once a sample is proved, the search of a larger one stops after so many states."""


def sampled_models(model: WorkDescription) -> Iterator[WorkDescription]:
    """Yield a copy of a model for each sample of its work, with the smallest first. If it needs no sample, yield the model itself."""
    __tracebackhide__ = True
    if all(entry.make is None for entry in model.menu):
        yield model
    else:
        yield from map(model._with_sample, samples_of(model.menu, model.numbers_used))


def explore_samples(
    model: WorkDescription, explore: Callable[[WorkDescription, SearchOptions], Exploration], options: SearchOptions
) -> Exploration:
    """Return the first counterexample in any sample, or else the result for the largest sample whose search has ended."""
    __tracebackhide__ = True
    started_at = time.monotonic()
    models = sampled_models(model)
    result = explore(next(models), options)
    # A complete search that isn't `ok` has a doubt, or has missed a `sometimes`. More work may cure both, so it gets the full limit.
    while result.complete and result.counterexample is None and not (result.ok and result._states > _SMALL_STATES):
        if (larger := next(models, None)) is None:
            break
        limits = options.remaining(started_at)
        if result.ok:
            limits = evolve(limits, max_states=min(limits.max_states or _EXTRA_STATES, _EXTRA_STATES))
        attempt = explore(larger, limits)
        if result.ok and not attempt.complete and attempt.counterexample is None:
            break
        result = attempt
    return result
