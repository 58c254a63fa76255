"""What all tests share."""

from __future__ import annotations

import compileall
import gc
import importlib
import os
import shutil
import signal
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, settings

from bloompy.base.os_compat import cores
from bloompy_mr.data import class_registry
from tests.random.compare import lowered

pytest_plugins = ["tests.busy_machine", "tests.campaigns.plugin", "tests.completeness", "tests.garbage_collection", "tests.pooled_simulations"]

# No test fails for being slow: the machine may be busy. All draw the same in every run: a rare dear example can take minutes.
settings.register_profile(
    "bloompy", max_examples=40, deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow],
    phases=set(Phase) - {Phase.explain},  # which traces every line, and takes most of the time of tests that find a counterexample
)  # fmt: skip
settings.load_profile("bloompy")

# Tests send these to processes that they start. A shell has what it starts in the background ignore them, as nohup does, and all that that
# starts in turn: it would wait for ever. What has a handler here is ignored by nobody else.
for number, handler in ((signal.SIGINT, signal.default_int_handler), (signal.SIGQUIT, signal.SIG_DFL), (signal.SIGHUP, lambda *_: None)):
    if signal.getsignal(number) is signal.SIG_IGN:
        signal.signal(number, handler)

ROOT = Path(__file__).parents[1]
TIMES = Path(__file__).with_name("times.txt")
"""How many seconds each file of tests took that takes more than a few: a run with BLOOMPY_SAVE_TIMES=1 writes it, as `.ci/nightly` does."""
LONG_S = 4
PAGES = "tests/docs/test_pages.py"


def pytest_configure(config: pytest.Config) -> None:
    """Compile the packages before the tests of a whole run start hundreds of processes with them, each of which would do so in a new clone."""
    if config.getoption("numprocesses", None) and not hasattr(config, "workerinput"):
        for package in ROOT.glob("bloompy*/"):
            compileall.compile_dir(package, quiet=2, workers=0)


def pytest_unconfigure() -> None:
    """Delete the temporary recordings of this process. A node keeps its own if an error ends it, and many tests bring that about."""
    for path in Path(tempfile.gettempdir()).glob(f"bloompy-recording-{os.getpid()}-*"):
        shutil.rmtree(path, ignore_errors=True)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """With `-n auto`: many tests wait for servers, so there is work for more processes than cores."""
    return cores() + 1


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """The tests of a file run in one process, since they share servers; pages of the docs share nothing, and take longest by far.
    As an option in pyproject.toml it would need xdist to be there.

    xdist begins with the files that have most tests. Those that take long come before them, so that at the end no process runs alone.
    """
    from xdist.scheduler import LoadFileScheduling

    ranks = {line.split()[1]: rank for rank, line in enumerate(TIMES.read_text(encoding="utf-8").splitlines())}

    class LongestFirst(LoadFileScheduling):  # type: ignore[misc]
        def _split_scope(self, nodeid: str) -> str:
            return nodeid if nodeid.startswith(PAGES) else str(super()._split_scope(nodeid))

        def _assign_work_unit(self, node: Any) -> None:
            longest = min(self.workqueue, key=lambda scope: ranks.get(scope.partition("::")[0], len(ranks)))
            self.workqueue.move_to_end(longest, last=False)
            super()._assign_work_unit(node)

    return LongestFirst(config, log)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Save the times of the files if `.ci/nightly` asks for them, in the process that has the reports of all."""
    reporter: Any = session.config.pluginmanager.get_plugin("terminalreporter")
    if hasattr(session.config, "workerinput") or reporter is None:
        return
    if os.environ.get("BLOOMPY_SAVE_TIMES"):
        save_times(reporter)


def save_times(reporter: Any) -> None:
    """Write how long each file of tests took."""
    taken = Counter[str]()
    for report in chain.from_iterable(reporter.stats.values()):
        if isinstance(report, pytest.TestReport):
            taken[report.nodeid.partition("::")[0]] += report.duration
    TIMES.write_text("".join(f"{seconds:.0f} {file}\n" for file, seconds in taken.most_common() if seconds >= LONG_S), encoding="utf-8")


def import_a_share(folders: list[str], worker: int, workers: int) -> None:
    """Import some of the files of tests. In a new clone each process would compile all of them; now it finds most of them compiled by others."""
    files = sorted(path for folder in folders for path in Path(folder).resolve().rglob("test_*.py"))
    for path in files[worker::workers]:
        with suppress(Exception, pytest.skip.Exception):  # pytest tells of it when it comes to this file
            importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))


@pytest.hookimpl(wrapper=True)
def pytest_collection(session: pytest.Session) -> Iterator[None]:
    """All that collecting makes stays until the end, so nothing is looked for in it, neither now nor later."""
    gc.disable()
    worker: dict[str, Any] = getattr(session.config, "workerinput", {})
    if worker:
        import_a_share(session.config.args, int(worker["workerid"].removeprefix("gw")), worker["workercount"])
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture(params=["naive", "codegen"])
def evaluator(request: pytest.FixtureRequest) -> str:
    """Each evaluator in turn: they have one meaning."""
    name: str = request.param
    return name


@pytest.fixture(params=["naive", "codegen", "columnar"])
def way(request: pytest.FixtureRequest) -> Iterator[str]:
    """Each evaluator in turn, and the default one with columns for the smallest of tables."""
    if request.param != "columnar":
        yield request.param
        return
    with lowered("columns"):
        yield "codegen"


@pytest.fixture(autouse=True)
def no_loaded_job_stays() -> Iterator[None]:
    """A test that loads a job turns its process into a worker, which refuses the classes of all modules that are imported later."""
    registry = class_registry._of_process
    yield
    class_registry._of_process = registry


@pytest.fixture
def anyio_backend() -> str:
    """Nodes run on asyncio, so tests with the marker `anyio` do not try trio."""
    return "asyncio"
