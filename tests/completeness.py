"""A plugin of pytest with which the scripts in `.ci` make sure that every test runs.

`.ci/full` runs pytest twice. The first run saves which tests have passed (see `passed_tests.py`). The second runs all others, and none may skip.
So no marker and no missing program can keep a test from running without anybody noticing.
Without root, the second run lists the tests that the machine cannot run. Every run ends with a short summary of its skips.
"""

from __future__ import annotations

from collections.abc import Generator
from pathlib import Path

import pytest

from tests.skips import Skip, listing, skip_of, summary

CLIENTS = {"dask", "duckdb", "hdfs_native", "pandas", "playwright", "pyarrow", "pyright"}
"""Programs that read what bloompy serves, or show it. They are in the extra `clients`, which the README's command does not install."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--no-skips", action="store_true", help="fail each test that skips, for example because a program is not installed")
    parser.addoption("--list-skips", metavar="FILE", type=Path, help="append the skips to this file, and fail each test that lacks an extra")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None]:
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
    """Turn a skip into a failure, if the options forbid it. Everybody can install an extra, so `--list-skips` does not excuse its lack."""
    skip = skip_of(report)
    if skip is None:
        return
    if config.getoption("--no-skips") or (config.getoption("--list-skips") and skip.missing_extra):
        report.outcome = "failed"
        report.longrepr = f"{skip.reason}\nThis run must not skip this test. Install what the test needs, or mark the test as `foreign`."


def skips_of_run(reporter: pytest.TerminalReporter) -> list[Skip]:
    """Return the skips of all processes."""
    return [skip for report in reporter.stats.get("skipped", ()) if (skip := skip_of(report))]


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None]:
    """Sum up the skips. As the outermost wrapper, this hook writes below pytest's list of failures."""
    yield
    for line in summary(skips_of_run(terminalreporter)):
        terminalreporter.write_line(line, yellow=True)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Save which tests have skipped, in the process that has the reports of all."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or hasattr(session.config, "workerinput"):
        return
    if skips_path := session.config.getoption("--list-skips"):
        with skips_path.open("a", encoding="utf-8") as file:
            file.writelines(f"{line}\n" for line in listing(skips_of_run(reporter)))
