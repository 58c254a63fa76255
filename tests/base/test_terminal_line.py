"""Progress overwrites one line of a terminal, and leaves the rest of the process alone."""

from __future__ import annotations

import io
import os
import subprocess
import sys
from types import SimpleNamespace

import pytest

from bloompy.base.terminal_line import TerminalLine
from bloompy_fs.commands.file_copy import progress_bar
from bloompy_mr.jobs import progress_bar as job_progress

STATUS = SimpleNamespace(maps=3, maps_done=1, map_progress=2 / 3, reduces=1, reduces_done=0, reduce_progress=0.0, attempts={"RUNNING": 2})


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True

    def fileno(self) -> int:
        return 2

    def line(self) -> str:
        """Return what the user sees."""
        shown = ""
        for text in self.getvalue().split("\r"):
            shown = text + shown[len(text) :]
        return shown.rstrip()


@pytest.fixture(autouse=True)
def terminals_do_not_know_their_size(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "get_terminal_size", lambda fd: os.terminal_size((0, 0)))


def test_a_line_is_cut_overwritten_and_erased() -> None:
    line = TerminalLine(terminal := Terminal())
    line.show("x" * 200)
    assert terminal.line() == "x" * 79
    line.show("{step}", 1.5)
    assert terminal.line() == f"{{step}} |{'#' * 20}| 100%"
    line.erase()
    assert terminal.line() == ""


def test_a_closed_terminal_is_no_error() -> None:
    line = TerminalLine(terminal := Terminal())
    line.show("open")
    assert terminal.line() == "open"
    terminal.close()
    line.show("closed")
    line.erase()


def test_a_job_has_a_bar_in_a_terminal_and_lines_in_a_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(job_progress, "DELAY_S", 0.0)
    monkeypatch.setattr(job_progress, "PAUSE_S", 0.0)
    terminal, file = Terminal(), io.StringIO()
    for stream in (terminal, file):
        monkeypatch.setattr(sys, "stderr", stream)
        bar = job_progress.JobProgressBar(quiet=False)
        bar.show(STATUS)
        bar.show(STATUS)
        bar.end()
    assert "map 1/3  reduce 0/1  running 2 |##########          |  50%" in terminal.getvalue().split("\r")
    assert terminal.line() == ""
    assert file.getvalue() == "map 1/3  reduce 0/1  running 2  50%\n"


@pytest.mark.parametrize(("size", "shown"), [(lambda: 8_000_000, "6.00M/8.00M"), (None, "6.00MB")])
def test_the_bar_of_a_copy_does_not_move_back(size, shown: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stderr", terminal := Terminal())
    with progress_bar("/logs/big.txt", size) as progress:
        progress(6_000_000)
        progress(1_000_000)
    assert terminal.line().startswith("big.txt: ")
    assert shown in terminal.line()


@pytest.mark.slow
def test_a_bar_starts_no_thread_and_does_not_touch_multiprocessing() -> None:
    script = """
import sys, threading
from bloompy.base.terminal_line import new_bar
with new_bar(sys.stderr):
    print(threading.active_count(), "multiprocessing" in sys.modules)
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "1 False\n"
