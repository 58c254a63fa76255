"""Each mistake of a class and its hint are shown exactly once, wherever the error is printed."""

from __future__ import annotations

import os
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy.base.source_span import Span
from bloompy.commands.output import as_click_error
from bloompy.commands.tour.fault_trial import run_trial
from bloompy.errors import RuleError, UnknownColumn, UnknownName
from bloompy.errors.base import all_at_once
from docs.playground.runner.mistakes import mistake_result
from tests.inspection.notebook.cells import run_cells

ROOT = Path(__file__).parents[2]

SOURCE = """\
from bloompy import Bloom, rule, table
from bloompy.errors.base import RuleError, all_at_once

mistakes = []
try:
    table("no: itn")
except RuleError as error:
    mistakes.append(error)
try:
    class Log(Bloom):
        entry = table("no -> term")

        @rule
        def drop(self):
            self.entry <- (é for é in self.entry if é.terms < 2)
except RuleError as error:
    mistakes.append(error)

def fail():
    raise all_at_once(mistakes)
"""
SECOND_MISTAKE = """\
    self.entry <- (é for é in self.entry if é.terms < 2)
                                            ^^^^^^^
UnknownColumn: [BLM202] entry has no column 'terms'
hint: did you mean term?"""


def assert_shows_each_once(text: str) -> None:
    assert text.count("hint: use a Python type") == 1, text
    assert text.count(f"line 15\n{SECOND_MISTAKE}") == 1, text


def output_of(folder: Path, ending: str, *command: str) -> str:
    """Write `SOURCE` and an ending to log.py, and return all that a command prints."""
    (folder / "log.py").write_text(SOURCE + ending, encoding="utf-8")
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, encoding="utf-8", timeout=120)
    return done.stdout + done.stderr


def test_the_first_error_carries_the_others_without_duplicates() -> None:
    here = Span(1, 0, 1, 1)
    first = UnknownName("a", here, hint="define a")
    second = UnknownColumn("b", here)
    third = UnknownName("a")
    assert first.others == ()
    assert all_at_once([first, UnknownName("a", here), all_at_once([second, third]), third]) is first
    assert all_at_once([first, second]).others == (second, third)
    assert (first.message, first.hint, first.span) == ("a", "define a", here)
    assert "\n".join(first.__notes__).count("[BLM") == 2


@pytest.mark.slow
def test_a_script_a_thread_and_a_log_show_each_once(tmp_path: Path) -> None:
    ending = """
import inspect, logging, sys, threading
thread = threading.Thread(target=fail)
thread.start()
thread.join()
print("=====", file=sys.stderr)
inspect.getmembers(mistakes[0])
logging.error("failed", exc_info=mistakes[0])
print("=====", file=sys.stderr)
fail()
"""
    in_thread, in_log, at_exit = output_of(tmp_path, ending, sys.executable, "log.py").split("=====")
    assert_shows_each_once(in_thread)
    assert_shows_each_once(in_log)
    assert_shows_each_once(at_exit)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["pytest -rN log.py", "bloompy check log.py:Log"])
def test_a_command_shows_each_once(command: str, tmp_path: Path) -> None:
    output = output_of(tmp_path, "fail()", sys.executable, "-m", *command.split())
    assert_shows_each_once(output.replace("\nE   ", "\n"))


@pytest.mark.slow
def test_a_cell_shows_each_once() -> None:
    shown = run_cells({"mistakes": SOURCE + "fail()"})["mistakes"].error
    assert_shows_each_once(shown)
    assert "cell [2], line 15" in shown


def test_running_commands_the_playground_and_the_tour_show_each_once(tmp_path: Path) -> None:
    file = tmp_path / "log.py"
    file.write_text(SOURCE, encoding="utf-8")
    fail = runpy.run_path(str(file))["fail"]
    with pytest.raises(RuleError) as caught:
        fail()
    assert_shows_each_once(as_click_error(caught.value).message)
    assert_shows_each_once(mistake_result(caught.value, str(file)).details)
    assert_shows_each_once(run_trial(fail).traceback)
