"""Makes the choices of partial-order reduction for a chunk of states, exactly as the plain loop makes them one by one."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from bloompy.sim.exploring.search.numpy_code_table import Positions


def chosen_offers(targets: Positions, origins: Positions, step_count: int, is_new: NDArray[np.bool_], state_count: int) -> Positions:
    """Return the positions of the steps that their states take alone.

    A state takes its first offer that leads to a new state. If there is none, it takes all its steps. Whether a target is still new
    depends on the choices of all earlier states, so a plain loop goes through the states that have a choice.

    Args:
        targets: for each step, a number for the state after it. All steps come first, and then the *offers* of the reduction again.
        origins: for each step, the position of the state before it. The positions ascend among the steps, and among the offers.
        step_count: the number of steps before the offers.
        is_new: for each number in `targets`, whether the search lacked that state before this chunk.
        state_count: the number of states in the chunk.
    """
    useful = is_new.take(targets).nonzero()[0]
    steps, offers = np.split(useful, [int(useful.searchsorted(step_count))])
    step_origins = origins.take(steps)
    offer_origins = origins.take(offers)
    has_choice = np.zeros(state_count, np.bool_)
    has_choice[offer_origins] = True
    choosers = has_choice.nonzero()[0]
    # For each target, the first state that reaches it. If an index repeats, numpy keeps the last value, so we write backwards.
    certain = steps.compress(~has_choice.take(step_origins))[::-1]
    finders = np.full(len(is_new), state_count)
    finders[targets.take(certain)] = origins.take(certain)

    first_finders = finders.tolist()
    step_targets = targets.take(steps).tolist()
    offer_targets = targets.take(offers).tolist()
    bounds = [ascending.searchsorted(choosers + offset).tolist() for ascending in (offer_origins, step_origins) for offset in (0, 1)]
    chosen = []
    for state, first_offer, end_of_offers, first_step, end_of_steps in zip(choosers.tolist(), *bounds, strict=True):
        for offer in range(first_offer, end_of_offers):
            if first_finders[offer_targets[offer]] > state:
                first_finders[offer_targets[offer]] = state
                chosen.append(offer)
                break
        else:
            for target in step_targets[first_step:end_of_steps]:
                if first_finders[target] > state:
                    first_finders[target] = state
    return offers.take(np.array(chosen, np.intp))
