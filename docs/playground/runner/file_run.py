"""Runs the visitor's file, and then its tests up to the first that fails."""

from __future__ import annotations

import inspect
import sys
import warnings
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

from bloompy import exec_source
from bloompy.base.signatures import signature_of
from bloompy.commands.tour import narration
from bloompy.commands.tour.fault_trial import PROTOCOL_FAILURES, TrialPassed, failure_result
from bloompy.errors import CounterexampleFound, NeverReached, UsageError
from bloompy.inspection.ui.request_routing import PageSite
from bloompy.sim.schedule import decode_token
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search.campaign import Campaign
from bloompy.testing.fault_search.failure_report import Report
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from bloompy.testing.fault_search.pages.what_if import WhatIfRuns
from bloompy.testing.fault_search.running import REPORT, Outcome, Test
from bloompy.testing.fault_search.shrinking import Shrunk
from bloompy.testing.runner_session import Session, install_session
from docs.playground.runner.drawn_run import DrawnRun
from docs.playground.runner.messages import Request, Result
from docs.playground.runner.mistakes import clipped, line_of, mistake_result, short_traceback

if TYPE_CHECKING:
    from bloompy.testing.model_checker import Counterexample

_TOUR = ("order.py", "test_order")
"""The file and the test whose results come with the tour's advice. The file alone is not enough: visitors paste their own code into it."""

_MODULE = "playground_file"
_LINK_FAILS = "The run of the link fails here, too."
_TOKEN_IS_DAMAGED = "The playground cannot read the replay token of this link. Press Run again to search for a failing run."


class FileRun:
    """One press of the button Run.

    Args:
        request: the file, and which of its tests to run.
        on_progress: called often, with the name of the running test and an object whose `str` says how far its search is.

    Attributes:
        drawn: after `run`, the failing run, if there is one to draw.
    """

    def __init__(self, request: Request, on_progress: Callable[[str, object], object] = lambda test, progress: None) -> None:
        self._request = request
        self._file_name = request.file_name
        self._on_progress = on_progress
        self.drawn: DrawnRun | None = None
        self._live_simulation: Simulation | None = None
        self._test_name = ""
        # The decorator of the running test reports these to the session.
        self._campaign: Campaign | None = None
        self._search_summary = ""
        self._failing_run: tuple[Test | None, Outcome, Shrunk | None] | None = None

    def run(self) -> Result:
        """Run the file. Whatever it raises becomes a part of the result."""
        if self._request.replay:
            try:
                decode_token(self._request.replay)
            except UsageError as error:
                return Result(verdict="mistake", summary=_TOKEN_IS_DAMAGED, details=error.message)
        module = sys.modules[_MODULE] = ModuleType(_MODULE)
        session = Session(
            replay=self._request.replay or None,
            progress=self._note_progress,
            on_search_end=self._note_summary,
            covered=lambda sentence: None,
            show=self._note_failing_run,
        )
        previous_session = install_session(session)
        try:
            with warnings.catch_warnings(action="default"):  # Each run shows its warnings again.
                result = self._run_module(vars(module))
        finally:
            install_session(previous_session)
        result.details = clipped(result.details)
        result.has_page = self.drawn is not None or self._live_simulation is not None
        return result

    def site(self) -> PageSite | None:
        """Return the object that answers the questions of the page, or None if there is nothing to draw."""
        if self._live_simulation is not None:
            from bloompy.inspection.ui.run_page_serving import live_site  # Imported here, because it is slow, and tests do not need it.

            return live_site(self._live_simulation)
        return None if self.drawn is None else self.drawn.site()

    def _run_module(self, names: dict[str, Any]) -> Result:
        """Execute the file with these global variables. Then run its tests, or show what it has left in its variables."""
        try:
            exec_source(self._request.source, names, self._file_name)
            tests = _tests_in(names, self._request.test)
        except BaseException as error:  # `sys.exit()` must not end the Python of the playground.
            return self._error_result(error, names)
        return self._run_tests(tests) if tests else self._script_result(names)

    def _run_tests(self, tests: dict[str, Callable[[], object]]) -> Result:
        """Run the tests that the request asks for, in the order of the file, and stop at the first that does not pass."""
        chosen = [self._request.test] if self._request.test else list(tests)
        passed: dict[str, Result] = {}
        for name in chosen:
            result = self._run_test(name, tests[name])
            if result.verdict != "passed":
                result.failed_test = name
                break
            passed[name] = result
        if len(passed) == len(chosen) > 1:
            result.summary = f"All {len(passed)} tests pass."
            result.details = "\n".join(f"{name}: {passed[name].summary}" for name in passed)
        result.tests = dict.fromkeys(tests, "not run")
        for name in passed:
            result.tests[name] = "passed"
        if result.failed_test:
            result.tests[result.failed_test] = "failed"
        result.command = f"python -m pytest {self._file_name}"
        return result

    def _run_test(self, name: str, test: Callable[[], object]) -> Result:
        self._test_name = name
        self._campaign = None
        self._search_summary = ""
        self._on_progress(name, "")
        try:
            _check_is_runnable(name, test)
            test()
        except BaseException as error:
            return self._error_result(error, {})
        return self._passed_result()

    def _passed_result(self) -> Result:
        if self._request.replay:
            return Result(verdict="passed", summary="The run of the link does not fail here. Press Run again to search for one that does.")
        if self._campaign is None:
            return Result(verdict="passed", summary="The test passes.", details=self._search_summary)
        passed = TrialPassed(self._campaign.runs, self._campaign.counts)
        summary, _, advice = narration.passed_text(passed, Path(self._file_name)).removeprefix("✓ ").partition("\n")
        return Result(verdict="passed", summary=summary, advice=advice.strip() if self._is_tour() else "")

    def _error_result(self, error: BaseException, names: dict[str, Any]) -> Result:
        """Return the result for an error of the file or of a test. `names` are global variables, which may hold the failed simulation."""
        report = getattr(error, REPORT, None)
        if isinstance(error, CounterexampleFound):
            return self._counterexample_result(error.counterexample, report.origin if report else "The search found a failing run.")
        if report is not None and self._failing_run is not None:
            return self._failing_run_result(error, report, *self._failing_run)
        for value in names.values():
            if isinstance(value, Simulation) and value.failure is error:
                self.drawn = DrawnRun(case_of(value))
                return Result(verdict="failed", summary="The simulation fails.", line=line_of(error, self._file_name))
        if isinstance(error, NeverReached):
            return Result(verdict="failed", summary="Nothing failed, but the protocol did not work either.", details=error.message)
        result = mistake_result(error, self._file_name)
        if isinstance(error, PROTOCOL_FAILURES):
            result.verdict = "failed"
            result.summary = "A check fails."
        return result

    def _failing_run_result(self, error: BaseException, report: Report, test: Test | None, run: Outcome, shrunk: Shrunk | None) -> Result:
        """Return the result for a run that a search has found, and prepare its drawing."""
        summary = _LINK_FAILS if self._request.replay else f"The search found a bug. {report.origin}"
        result = Result(verdict="failed", summary=summary, token=report.word, line=line_of(error, self._file_name))
        if len(run.sim.trace):
            self.drawn = DrawnRun(case_of(shrunk or run, test), None if test is None else WhatIfRuns.of(test, run))
        if self.drawn is None or not isinstance(error, PROTOCOL_FAILURES):
            result.details = short_traceback(error, self._file_name)
        elif test is not None:
            failure = failure_result(test, run, report)
            culprit_file, _, culprit_line = failure.culprit.place.rpartition(":") if failure.culprit else ("", "", "")
            if culprit_file == self._file_name:
                result.line = int(culprit_line)
                result.summary += f" The last row of the conflict comes from line {culprit_line}."
            if self._is_tour():
                result.advice = narration.repair_text(failure, Path(self._file_name)).strip()
        return result

    def _counterexample_result(self, counterexample: Any, origin: str) -> Result:
        """Return the result for a failed exploration, and prepare its drawing."""
        result = Result(verdict="failed", summary=_LINK_FAILS if self._request.replay else origin, token=counterexample.token)
        try:
            self.drawn = DrawnRun(case_of(counterexample))
        except Exception:  # Drawing runs the visitor's rules and predicates again. Their errors must not hide the failure.
            result.details = str(counterexample)
        return result

    def _script_result(self, names: dict[str, Any]) -> Result:
        """Return the result for a file without tests. Show the last counterexample or simulation among its global variables."""
        result = Result(verdict="ran", summary="The file ran. It has no test, and no simulation to show.")
        result.command = f"python {self._file_name}"
        for name, value in reversed(names.items()):
            if (counterexample := _counterexample_in(value)) is not None:
                failure = self._counterexample_result(counterexample, "The search found a failing run.")
                failure.command = result.command
                return failure
            if isinstance(value, Simulation):
                self._live_simulation = value
                result.summary = "You can step this simulation, cut its links, and crash its nodes."
                result.command = f"bloompy ui {self._file_name}:{name}"
                break
        return result

    def _is_tour(self) -> bool:
        return (self._file_name, self._test_name) == _TOUR

    def _note_progress(self, progress: object) -> None:
        if isinstance(progress, Campaign):
            self._campaign = progress
        self._on_progress(self._test_name, progress)

    def _note_summary(self, text: str, is_interrupted: bool, is_out_of_time: bool) -> None:
        self._search_summary = text

    def _note_failing_run(self, test: Test | None, run: Outcome, report: Report, shrunk: Shrunk | None) -> str:
        self._failing_run = test, run, shrunk
        return ""  # The report names no saved page.


def _tests_in(names: dict[str, Any], wanted: str) -> dict[str, Callable[[], object]]:
    """Return the test functions among the global variables of a file.

    Raises:
        UsageError: the file has a class of tests, or lacks the test `wanted`.
    """
    for name, value in names.items():
        if name.startswith("Test") and isinstance(value, type) and any(member.startswith("test") for member in dir(value)):
            raise UsageError(f"the playground cannot run the tests in class {name}", hint="write them as functions, or download the file")
    tests = {name: value for name, value in names.items() if name.startswith("test") and inspect.isfunction(value)}
    if wanted and wanted not in tests:
        raise UsageError(f"the file has no test {wanted!r:.80}", hint="press Run to run the tests that it has")
    return dict(tests)


def _check_is_runnable(name: str, test: Callable[[], object]) -> None:
    """Raise UsageError for a test that needs pytest, and for one that would pass only because a call does not run its code."""
    if inspect.iscoroutinefunction(test) or inspect.isgeneratorfunction(test) or inspect.isasyncgenfunction(test):
        raise UsageError(f"{name} is `async` or has a `yield`, so its code would never run", hint="write a plain function")
    for parameter in signature_of(test).parameters.values():
        if parameter.default is parameter.empty and parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            hint = "@random_faults gives a test its `sim`, and @exhaustive its `model`; for fixtures of pytest, download the file"
            raise UsageError(f"nothing gives {name} its argument `{parameter.name}`", hint=hint)


def _counterexample_in(value: object) -> Counterexample | None:
    """Return `value` if it is a counterexample, or the counterexample of an exploration. Otherwise return None."""
    if "bloompy.testing.model_checker" not in sys.modules:  # Then the file has explored nothing, and need not wait for this slow import.
        return None
    from bloompy.testing.model_checker import Counterexample, Exploration

    if isinstance(value, Exploration):
        return value.counterexample
    return value if isinstance(value, Counterexample) else None
