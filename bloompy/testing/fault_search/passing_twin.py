"""Diagnoses a failing run with the help of its *twin*: the same run without its last fault. After shrinking, the twin passes."""

from __future__ import annotations

import warnings
from weakref import WeakKeyDictionary

from attrs import evolve

from bloompy.base.runner_signals import is_timeout
from bloompy.inspection.failures.diagnosis import Diagnosis, diagnose
from bloompy.inspection.failures.run_steps import MAX_EVENTS
from bloompy.sim.schedule import is_change
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search.pages.step_limit import limit_steps
from bloompy.testing.fault_search.running import DECORATED, Outcome, Test, run_once

_DIAGNOSES: WeakKeyDictionary[Outcome, Diagnosis] = WeakKeyDictionary()
"""The diagnoses for which the test has run again. The page of a run gets the one that its report had."""


def diagnosis_of(outcome: Outcome, test: Test | None = None) -> Diagnosis:
    """Return what to show of a run. Without its `test`, the run gets no twin."""
    if test is not None and outcome not in _DIAGNOSES:
        _DIAGNOSES[outcome] = diagnose(outcome.sim, outcome.error, _passing_twin(test, outcome))
    return _DIAGNOSES.get(outcome) or diagnose(outcome.sim, outcome.error)


def _passing_twin(test: Test, outcome: Outcome) -> Simulation | None:
    """Run a test without the last fault of a failing run. Return None if there is no fault, or if the test fails again."""
    faults = list(filter(is_change, outcome.schedule.decisions))
    if not outcome.failed or not faults or not 0 < len(outcome.sim.trace) <= MAX_EVENTS:
        return None

    def limited_test(sim: Simulation) -> None:
        with limit_steps(sim, outcome.sim):
            getattr(test, DECORATED, test)(sim)

    schedule = outcome.schedule.of(decision for decision in outcome.schedule.decisions if decision is not faults[-1])
    try:
        with warnings.catch_warnings(action="ignore"):
            twin = run_once(limited_test, evolve(outcome.plan, schedule=schedule, untraced=False))
    except BaseException as error:  # A skip in the twin, or a complaint that it has checked nothing, must not replace the failure.
        if isinstance(error, KeyboardInterrupt | SystemExit) or is_timeout(error):
            raise
        return None
    return None if twin.failed or twin.sim._is_given_up else twin.sim
