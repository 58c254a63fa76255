"""Finds the goals of a test that take its inputs for granted, so that runs which leave out unmarked inputs need not wait for them.

In a model, an input may never come. Yet many tests say "eventually b has the row", and mean "once the input has come".
We recognize such a goal because it fails in a run without any input or fault. It is then checked only in runs that give every input.
A test that marks inputs as optional needs none of this, because all its goals must be reached without them.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from bloompy.errors import NoProgress
from bloompy.sim.schedule import Decision, Schedule
from bloompy.testing.fault_search.running import Plan, run_once


def goals_that_assume_inputs(play: Callable[..., None], options: Mapping[str, Any], input_count: int) -> frozenset[str] | None:
    """Return the names of the goals that fail without inputs, or None if anything else does, so that no input may be left out.

    The runs have no faults and a fixed seed, so every process and every replay gets the same answer.

    Args:
        play: plays the test in a simulation, and leaves out the goals that its argument `unchecked_goals` names.
        options: the test's arguments for its simulations.
        input_count: how many steps to leave out. The inputs of the test are the first, and the operations of its clients follow.
    """
    no_inputs = Schedule(tuple(Decision("skip", (number,), True) for number in range(1, input_count + 1)))
    plan = Plan(schedule=no_inputs, options=options, untraced=True)
    goals = frozenset[str]()
    while True:
        with warnings.catch_warnings(action="ignore"):
            error = run_once(partial(play, unchecked_goals=goals), plan).error
        if error is None:
            return goals
        if not isinstance(error, NoProgress) or error.name in goals:
            return None
        goals |= {error.name}
