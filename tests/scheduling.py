"""A plugin of pytest that divides the tests among the processes of pytest-xdist.

The tests of a file share servers, so they run in one process. The files of a folder use the same programs, which each process must
compile. So a process stays in its folder while that has work. Long work comes first, so that no process runs alone at the end.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

from bloompy.base.os_compat import cores

TIMES = Path(__file__).with_name("times.txt")
"""The seconds that the long files of tests took. `python -m tests.planted choose` writes them."""
LONG_S = 4
"""A file is long if it takes at least so many seconds."""
SHORT_S = 1
"""We expect this of a file that is not long."""
PAGES = "tests/docs/test_pages.py"
"""The tests of this file share nothing, and take long. So each of them may run in another process."""


def unit_of(test: str) -> str:
    """Return the name of the *unit* of a test: the tests that run together in one process."""
    return test if test.startswith(PAGES) else test.partition("::")[0]


class FolderQueues:
    """The units that no process has taken yet, with one queue for each folder of `tests`."""

    def __init__(self, units: Iterable[str], times_s: Mapping[str, int]) -> None:
        self._times_s = times_s
        self._queues: dict[str, list[str]] = {}  # Each begins with its longest unit. No queue is empty.
        self._folders: dict[Hashable, str] = {}  # The folder in which each process works.
        for unit in sorted(units, key=self._time_s, reverse=True):
            folder = "/".join(unit.split("/")[:2])
            self._queues.setdefault(folder, []).append(unit)

    def take(self, process: Hashable) -> str:
        """Remove and return the unit that a process should run next."""
        if self._folders.get(process) not in self._queues:
            vacant = [folder for folder in self._queues if folder not in self._folders.values()]
            self._folders[process] = max(vacant or self._queues, key=self._time_left_s)
        folder = self._folders[process]
        unit = self._queues[folder].pop(0)
        if not self._queues[folder]:
            del self._queues[folder]
        return unit

    def __len__(self) -> int:
        return sum(map(len, self._queues.values()))

    def _time_s(self, unit: str) -> int:
        return self._times_s.get(unit, SHORT_S)

    def _time_left_s(self, folder: str) -> int:
        return sum(map(self._time_s, self._queues[folder]))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Answer `-n auto`. Each process must import all tests. A spare one is worth that only for the slow tests, which often wait."""
    are_all_quick = "not slow" in config.getoption("markexpr")
    return cores() if are_all_quick else cores() + 1


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """Return a scheduler that follows `FolderQueues`. Its class is in here, because some environments have no xdist."""
    from xdist.scheduler import LoadScopeScheduling

    class FolderScheduling(LoadScopeScheduling):
        queues = FolderQueues((), {})

        def _split_scope(self, nodeid: str) -> str:
            return unit_of(nodeid)

        def _assign_work_unit(self, node: Any) -> None:
            # xdist adds units at the start, and again when a process has crashed.
            if len(self.queues) != len(self.workqueue):
                self.queues = FolderQueues(self.workqueue, saved_times_s())
            self.workqueue.move_to_end(self.queues.take(node), last=False)
            # After each test, xdist counts the open tests in all units of the process. So we drop the finished units.
            assigned = self.assigned_work.get(node, {})
            self.assigned_work[node] = {unit: is_done for unit, is_done in assigned.items() if not all(is_done.values())}
            super()._assign_work_unit(node)

    return FolderScheduling(config, log)


def saved_times_s() -> dict[str, int]:
    """Return the seconds that each long unit took."""
    lines = (line.split(maxsplit=1) for line in TIMES.read_text(encoding="utf-8").splitlines())
    return {unit: int(time_s) for time_s, unit in lines}
