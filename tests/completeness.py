"""A plugin of pytest with which `.ci/run` and `.ci/foreign` make sure that every test runs.

`.ci/run` runs pytest twice. The first run saves the names of the tests that have passed. The second runs all other tests, and none may skip.
So no marker and no missing program can keep a test from running without anybody noticing.
"""

from __future__ import annotations

import os
from collections.abc import Generator
from pathlib import Path

import pytest

CLIENTS = {"dask", "duckdb", "pandas", "playwright", "pyarrow", "pyright"}
"""Programs that read what bloompy serves, or show it. They are in the extra `clients`, which the README's command does not install."""

SAVE_PASSED = "BLOOMPY_SAVE_PASSED"
"""This variable names the file for the tests that have passed. It is not an option, because CI must not change the README's command."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--except", metavar="FILE", type=Path, help="leave out the tests that this file names, one in each line")
    parser.addoption("--no-skips", action="store_true", help="fail each test that skips, for example because a program is not installed")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out the tests that `--except` names."""
    if (path := config.getoption("--except")) is not None:
        names = set(path.read_text(encoding="utf-8").splitlines())
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in names])
        items[:] = [item for item in items if item.nodeid not in names]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, None, None]:
    """Skip a test that has failed because a client is not installed."""
    try:
        return (yield)
    except Exception as error:
        client = missing_client(error)
        if client is None:
            raise
        pytest.skip(f"{client} is not installed: pip install -e '.[clients]'")


def missing_client(error: BaseException | None) -> str | None:
    """Return the client whose import has caused an error, or None."""
    while error is not None:
        if isinstance(error, ImportError) and (name := (error.name or "").partition(".")[0]) in CLIENTS:
            return name
        error = error.__cause__ or error.__context__
    return None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    fail_if_skipped(report, item.config)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    """A whole file skips if it calls `importorskip` at its top."""
    report = yield
    fail_if_skipped(report, collector.config)
    return report


def fail_if_skipped(report: pytest.TestReport | pytest.CollectReport, config: pytest.Config) -> None:
    """Turn a skip into a failure, if `--no-skips` is given."""
    if report.skipped and config.getoption("--no-skips") and isinstance(report.longrepr, tuple):
        _, _, reason = report.longrepr
        report.outcome = "failed"
        report.longrepr = f"{reason}\nThis run must not skip a test. Install what the test needs, or mark the test as `foreign`."


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Save the names of the tests that have passed, in the process that has the reports of all."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    path = os.environ.get(SAVE_PASSED)
    if path and reporter is not None and not hasattr(session.config, "workerinput"):
        passed = sorted(report.nodeid for report in reporter.stats.get("passed", ()))
        Path(path).write_text("".join(f"{name}\n" for name in passed), encoding="utf-8")
