"""A plugin of pytest that keeps a file of the tests that have passed, and leaves those out. `.ci/full` resumes by it."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

PASSED = "BLOOMPY_PASSED"
"""This variable names the file, which has one test in each line. It is not an option, because CI must not change the README's command."""
_LEFT_OUT = pytest.StashKey[set[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--except", metavar="FILE", type=Path, help="leave out the tests that this file names, one in each line")


def pytest_configure(config: pytest.Config) -> None:
    """Read the files. Only the main process does so, because they grow, and all workers of xdist must collect the same tests."""
    if hasattr(config, "workerinput"):
        config.stash[_LEFT_OUT] = config.workerinput["left_out"]
        return
    left_out = config.stash[_LEFT_OUT] = set()
    if (path := config.getoption("--except")) is not None:
        left_out.update(path.read_text(encoding="utf-8").splitlines())
    # Some tests start a pytest of their own, which must not inherit the variable.
    if name := os.environ.pop(PASSED, ""):
        path = Path(name).absolute()
        path.touch()
        left_out.update(path.read_text(encoding="utf-8").splitlines())
        config.pluginmanager.register(PassedFile(path))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    node.workerinput["left_out"] = node.config.stash[_LEFT_OUT]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    leave_out(config, items, config.stash[_LEFT_OUT])


def leave_out(config: pytest.Config, items: list[pytest.Item], names: set[str]) -> None:
    """Deselect the tests that have these names."""
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid in names])
    items[:] = [item for item in items if item.nodeid not in names]


class PassedFile:
    """The hooks that append each test to the file as soon as it has passed, so that even a run that is killed loses nothing."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._awaiting_teardown = set[str]()
        self._failed = set[str]()  # A test whose subtest has failed may itself be reported as passed.

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._failed.add(report.nodeid)
        elif report.when == "call" and report.passed:
            self._awaiting_teardown.add(report.nodeid)
        elif report.when == "teardown" and report.nodeid in self._awaiting_teardown:
            self._awaiting_teardown.remove(report.nodeid)
            if report.nodeid not in self._failed:
                with self._path.open("a", encoding="utf-8") as file:
                    file.write(f"{report.nodeid}\n")

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """A run that has no tests left is a success, although pytest counts it as a failure."""
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and session.config.stash[_LEFT_OUT]:
            session.exitstatus = pytest.ExitCode.OK
