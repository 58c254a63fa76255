"""A plugin of pytest for the processes of the long form. It runs the campaigns of one turn, and reports how each of them ends."""

from __future__ import annotations

import time
from collections.abc import Generator
from pathlib import Path

import msgspec
import pytest

from tests.campaigns.plugin import SEEDS, command_to_repeat
from tests.campaigns.progress import Assignment, Outcome
from tests.campaigns.seeds import Seeds


class Turn(msgspec.Struct):
    """The orders for one process.

    Attributes:
        assignments: the seeds of each campaign, by its name.
        deadline: no campaign begins after this time.
        outcomes: the file to which the process appends an `Outcome` when a campaign begins, and another when it ends.
    """

    assignments: dict[str, Assignment]
    deadline: float
    outcomes: str


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--turn", type=Path, help="the file with the orders of the long form")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(TurnRunner(msgspec.json.decode(config.getoption("--turn").read_bytes(), type=Turn)))


class TurnRunner:
    """The hooks that carry out a `Turn`."""

    def __init__(self, turn: Turn) -> None:
        self._turn = turn
        self._reports: list[pytest.TestReport] = []  # of the set-up, the call and the tear-down of the running campaign

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if item.nodeid in self._turn.assignments]
        for item in items:
            assignment = self._turn.assignments[item.nodeid]
            item.stash[SEEDS] = Seeds(assignment.first, assignment.size or item.stash[SEEDS].size, are_fixed=False)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._reports.append(report)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        seeds = item.stash[SEEDS]
        outcome = Outcome(item.nodeid, "running", seeds.size, command_to_repeat(item.nodeid, seeds))
        self._append(outcome)
        self._reports = []
        result = yield
        outcome.verdict = "passed"
        outcome.took_s = sum(report.duration for report in self._reports)
        outcome.cases = seeds.limit
        if unusual := [report for report in self._reports if not report.passed]:
            outcome.verdict = unusual[0].outcome
            outcome.message = message_of(unusual[0])
            outcome.command = command_to_repeat(item.nodeid, seeds)
        if seeds.current is not None:
            outcome.size = seeds.current + 1 - seeds.first  # The loop has ended early. The next turn tries the remaining seeds.
        self._append(outcome)
        if time.time() > self._turn.deadline:
            item.session.shouldstop = "the time is over"
        return result

    def _append(self, outcome: Outcome) -> None:
        with open(self._turn.outcomes, "ab") as file:
            file.write(msgspec.json.encode(outcome) + b"\n")


def message_of(report: pytest.TestReport) -> str:
    """Return the reason for a skip, or the first lines of an error."""
    if isinstance(report.longrepr, tuple):
        return report.longrepr[2].removeprefix("Skipped: ")
    crash = getattr(report.longrepr, "reprcrash", None)
    text = report.longreprtext if crash is None else crash.message
    return "\n".join(line[:300] for line in text.splitlines()[:8])
