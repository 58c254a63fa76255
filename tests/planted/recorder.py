"""A plugin of pytest that writes a `Record` for each test that passes, in the folder of the file `startup.OFFSETS`."""

from __future__ import annotations

import os
import sys
import time
import zlib
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path

import msgspec
import psutil
import pytest

from tests.campaigns.plugin import SEEDS, is_property
from tests.campaigns.seeds import Seeds
from tests.gate import function_of
from tests.planted import startup
from tests.planted.measurement import Record

CHEAP_S = 0.3
"""The marks aren't cleared between cheap cases of a test, because watching every line again would cost more than the case itself."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--lines", type=int, help="how many lines the source has")


def pytest_collection_finish(session: pytest.Session) -> None:
    session.config.pluginmanager.register(Recorder(Path(os.environ[startup.OFFSETS]).parent, session.config.getoption("--lines")))


def cpu_so_far_s(with_running_children: bool) -> float:
    """Return the CPU time of this process and its ended children. Finding those that still run is too slow for a quick test."""
    ended = os.times()
    total_s = time.process_time() + ended.children_user + ended.children_system
    for child in psutil.Process().children(recursive=True) if with_running_children else ():
        with suppress(psutil.Error):
            total_s += sum(child.cpu_times()[:4])
    return total_s


class Recorder:
    """The hooks that measure the tests of one process."""

    def __init__(self, folder: Path, line_count: int) -> None:
        self._records = folder / f"records-{os.getpid()}"
        marks_path = folder / f"marks-{os.getpid()}"
        marks_path.write_bytes(bytes(line_count))
        os.environ[startup.REACH] = str(marks_path)
        self._marks = startup.mark_lines()
        self._has_passed = False
        self._cheap_function = ""  # The function of the last test, if that was cheap.

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_passed &= report.passed

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        if function_of(item.nodeid) != self._cheap_function:
            self._marks[:] = bytes(len(self._marks))
            sys.monitoring.restart_events()
        is_slow = item.get_closest_marker("slow") is not None
        self._has_passed = True
        cpu_before_s, began = cpu_so_far_s(is_slow), time.monotonic()
        result = yield
        cpu_s, wall_s = max(cpu_so_far_s(is_slow) - cpu_before_s, 0), time.monotonic() - began
        self._cheap_function = function_of(item.nodeid) if cpu_s <= CHEAP_S else ""
        if self._has_passed:
            seeds = Seeds(0, 0) if is_property(item) else item.stash.get(SEEDS, Seeds(0, 0))
            record = Record(item.nodeid, cpu_s, wall_s, is_slow, seeds.size, len(seeds.regressions), zlib.compress(self._marks[:], 1))
            with self._records.open("ab") as file:
                file.write(msgspec.json.encode(record) + b"\n")
        return result
