"""Tests the user's copy of the tour's protocol under faults, and classifies the result.

The playground uses this module in a browser, so it must import neither click nor a server.
"""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from attrs import frozen

from bloompy.base.markup.row_format import row_text
from bloompy.engine.provenance.answers import Fact, RuleText
from bloompy.errors import BloomError, InvariantViolation, NeverReached, NoProgress, OutcomeMissing
from bloompy.inspection.pictures.spacetime import SpaceTime
from bloompy.sim.simulation import Simulation
from bloompy.sim.violation_witnesses import witnesses_of
from bloompy.testing.fault_search.campaign import Campaign
from bloompy.testing.fault_search.failure_report import Report, shorten_tracebacks
from bloompy.testing.fault_search.running import REPORT, Outcome, Test, replay
from bloompy.testing.runner_session import Session, install_session

PROTOCOL_FAILURES = (InvariantViolation, NoProgress, OutcomeMissing, AssertionError)
"""These errors mean that the protocol is wrong. Any other error is a programming mistake in the file."""
_DOES_NOT_HOLD = " does not hold"


@frozen
class TrialPassed:
    """The result when the protocol passed every run.

    Attributes:
        runs: the number of runs.
        counts: the number of faults in these runs, by kind.
    """

    runs: int
    counts: Counter[str]


@frozen
class TrialWithoutProgress:
    """The result when no run failed, but the protocol never did its work.

    Attributes:
        runs: the number of runs.
        names: the expected events that never happened.
    """

    runs: int
    names: tuple[str, ...]


@frozen
class TrialWithMistake:
    """The result when the file has a programming mistake.

    Attributes:
        traceback: the error as Python prints it, without bloompy's own frames.
    """

    traceback: str


@frozen
class TrialFailed:
    """The result when a run failed.

    Attributes:
        test: the test function.
        outcome: the failing run, after shrinking.
        report: the failure report of that run.
        facts: the conflicting rows, which together violate an invariant, oldest first. Empty for other kinds of failure.
        rules: for each of these rows, the rule that derived it, or None.
    """

    test: Test
    outcome: Outcome
    report: Report
    facts: tuple[Fact, ...]
    rules: tuple[RuleText | None, ...]

    @property
    def culprit(self) -> RuleText | None:
        """The rule that derived the newest of the conflicting rows."""
        return self.rules[-1] if self.rules else None

    def rule_into(self, collection: str) -> RuleText | None:
        """Return the rule that derived the conflicting row in `collection`, or None if there is no such row."""
        return next((rule for fact, rule in zip(self.facts, self.rules, strict=True) if fact.collection == collection), None)

    @property
    def what(self) -> str:
        """A short description of the failure."""
        error = self.outcome.error
        if isinstance(error, InvariantViolation):
            return error.rule.split(" ")[0].rpartition(".")[2] + _DOES_NOT_HOLD
        return error.message if isinstance(error, BloomError) else f"{type(error).__name__}: {error}"

    def picture(self, *, rows: bool = False) -> SpaceTime:
        """Return the space-time diagram of the failing run.

        Args:
            rows: also list the conflicting rows in the label that marks the failure. This needs more space.
        """
        diagram = SpaceTime(self.outcome.sim.trace, failure=self.what)
        conflicting_rows = ", ".join(f"{row_text(fact.collection, fact.columns, fact.row)} at {fact.node}" for fact in self.facts)
        for moment in diagram.story.failures:
            moment.text = self.what.removesuffix(_DOES_NOT_HOLD) + (f": {conflicting_rows}" if conflicting_rows and rows else "")
        return diagram

    def save(self, page: Path) -> None:
        """Write the interactive HTML page of the failing run."""
        from bloompy.inspection.ui import save  # Imported here, because it loads all views, and the playground needs only one of them.

        shrunk = self.report.shrunk.partition(" in ")[0]
        save(self.outcome, page, test=self.test, note=f"{shrunk.capitalize()}." if shrunk else "")


def run_trial(function: Callable[..., object]) -> TrialPassed | TrialWithoutProgress | TrialFailed | TrialWithMistake:
    """Run a test that has the decorator `random_faults`, and return the result."""
    latest = Campaign()

    def progress(status: object) -> None:
        nonlocal latest
        if isinstance(status, Campaign):  # Shrinking reports its progress as text.
            latest = status

    previous_session = install_session(Session(progress=progress))
    try:
        function()
    except PROTOCOL_FAILURES as error:
        report = getattr(error, REPORT)
        return failure_result(function, replay(function, report.word), report)
    except NeverReached as error:
        return TrialWithoutProgress(latest.runs, error.names)
    except Exception as error:  # The user edits this file, so it can raise anything.
        shorten_tracebacks(error)
        # One note is the failure report, whose diagram does not help with a programming mistake.
        report_text = str(getattr(error, REPORT, None))
        error.__notes__ = [note for note in getattr(error, "__notes__", ()) if note != report_text]
        return TrialWithMistake("".join(traceback.format_exception(error)).rstrip())
    finally:
        install_session(previous_session)
    return TrialPassed(latest.runs, latest.counts)


def failure_result(test: Test, outcome: Outcome, report: Report) -> TrialFailed:
    """Build the result for a failing run. For a violated invariant, find the conflicting rows and their rules."""
    sim = outcome.sim
    error = outcome.error
    facts = sorted(witnesses_of(sim, error) if isinstance(error, InvariantViolation) else (), key=lambda fact: fact.time)
    return TrialFailed(test, outcome, report, tuple(facts), tuple(_deriving_rule(sim, fact) for fact in facts))


def _deriving_rule(sim: Simulation, fact: Fact) -> RuleText | None:
    """Return the first rule in the explanation of a row, or None if no rule was involved."""
    derivations = sim.why(fact.node, fact.collection, fact.row).derivations.values()
    rules = (derivation.rule for alternatives in derivations for derivation in alternatives if derivation.rule is not None)
    return next(rules, None)
