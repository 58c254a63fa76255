"""A new user's first steps: with CRLF in the sources, a space and an accent in the folder's name, and the output in a pipe."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

import pytest

from tests.docs.pages import ROOT, blocks

FAILING_TEST = """
from bloompy.sim import Faults
from bloompy.testing import random_faults
from bloompy.commands.tour.protocols.order import Order

@random_faults(runs=100, faults=Faults(drop=0.2))
def test_order(sim):
    for name in ("shop", "bank", "depot"):
        sim.add(Order, name)
    sim["shop"].buy.insert(("Łódź",))
    sim.run(30)
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "Zoë Ł"
    folder.mkdir()
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)


def run(command: str, status: int = 0) -> str:
    """Run a line in cmd, and return its output."""
    done = subprocess.run(command, shell=True, input="", capture_output=True, text=True, errors="replace")
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout


def save(name: str, source: str) -> None:
    Path(name).write_text(source, encoding="utf-8", newline="\r\n")


def samples(page: str, language: str = "python") -> list[str]:
    return [block.text for block in blocks((ROOT / page).read_text(encoding="utf-8")) if block.language == language]


def test_the_tour_finds_the_bug_and_commands_take_its_file() -> None:
    printed = run("python -m bloompy tour")
    assert "both_or_neither" in printed
    assert "\\u" not in printed
    assert "Order" in run(f'python -m bloompy count "{Path("bloompy-tour/order.py").absolute()}:Order"')


def test_the_samples_of_the_readme() -> None:
    protocol, composition, subclass, test, cell = samples("README.md")
    save("test_todo.py", protocol)
    assert "ben does not" in run("python -m pytest -q test_todo.py", status=1)
    save("composition.py", composition)
    assert "still here" in run("python composition.py")
    save("tags.py", subclass)
    save("test_tags.py", test)
    assert "1 passed" in run("python -m pytest -q test_tags.py")
    save("cell.py", cell)
    assert "Todo.share" in run("python cell.py")


def test_a_model_has_the_counterexample_of_the_manual() -> None:
    model, script, *_ = samples("docs/exploration.md")
    save("lock.py", model)
    save("explore.py", script)
    assert run("python explore.py") == samples("docs/exploration.md", "text")[0]


def test_the_printed_command_repeats_a_failure() -> None:
    save("test_my order.py", FAILING_TEST)
    report = run("python -m pytest -q", status=1)
    assert "\nTo replay this run:\n" in report  # pytest has not escaped the newlines along with the symbols.
    command = re.findall(r"pytest .* --bloompy-replay=\S+", report)[0]
    assert "both_or_neither" in run(f"python -m {command}", status=1)


def test_the_page_of_a_run_is_served() -> None:
    save("test_order.py", FAILING_TEST)
    command = [sys.executable, "-m", "bloompy", "ui", "test_order.py:test_order", "--no-browser"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8") as server:
        try:
            url = next(match[0] for line in server.stdout if (match := re.search(r"http://\S+", line)))
            assert b"<html" in build_opener(ProxyHandler({}), HTTPCookieProcessor()).open(url).read()
        finally:
            server.kill()
