"""Turns anything that `show` accepts into a `RunOutcome` for the "Run" view. This includes the results of searches for failing runs."""

from __future__ import annotations

from typing import Any

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.inspection.ui.run.run_outcome import DescribesOwnRun, RunOutcome, live_case, simulated_case
from bloompy.program import Bloom
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.schedule import is_change
from bloompy.testing.fault_search.passing_twin import diagnosis_of
from bloompy.testing.fault_search.running import Outcome, Test, traced
from bloompy.testing.fault_search.shrinking import Shrunk


def case_of(run: Any, test: Test | None = None, **fields: Any) -> RunOutcome:
    """Describe a run for the Run view.

    Args:
        run: an `Outcome`, the result of shrinking, a counterexample of a model, a simulation, or an instance of a program.
        test: the test of the run. If it is given and the outcome has no trace, the test is run again to get a trace.
        **fields: values for the fields `title`, `again`, `note`, `supposed` and `alike` of the `RunOutcome`.

    Raises:
        UsageError: `run` has another type.
    """
    if isinstance(run, DescribesOwnRun):
        return evolve(run._run_outcome(), **fields)
    if isinstance(run, Shrunk):
        return case_of(run.outcome, test, **{"note": _shrinking_note(run), **fields})
    if isinstance(run, Outcome):
        outcome = run if test is None else traced(test, run)
        title = f"{getattr(test, '__name__', 'a run')}, seed {outcome.plan.seed}"
        fields = {"title": title, "again": outcome.word, "diagnosis": diagnosis_of(outcome, test), **fields}
        return simulated_case(outcome.sim, outcome.error, None, fields)
    if isinstance(run, SimulationCore | Bloom):
        return live_case(run, **fields)
    hint = "pass a simulation, the outcome of a test, an instance of a program, or Incident.read(path)"
    raise UsageError(f"a {type(run).__name__} cannot be shown", hint=hint)


def _shrinking_note(shrunk: Shrunk) -> str:
    """Return a sentence that says how many faults shrinking removed, or "" if it removed none."""
    before = sum(map(is_change, shrunk.before.schedule.decisions))
    after = sum(map(is_change, shrunk.outcome.schedule.decisions))
    return f"Shrunk from {before} faults to {after}." if before > after else ""
