"""Writes a small project with tests, and runs commands in it."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
HEADER = """
import os, time
import pytest
from hypothesis import given, settings, strategies

def note(value):
    with open("tried", "a") as file:
        print(value, file=file)
"""


def project(folder: Path, tests: str) -> Path:
    """Write a project that has these tests."""
    (folder / ".ci").mkdir()
    (folder / "pytest.ini").write_text("[pytest]\nmarkers =\n    campaign\n    foreign\n")
    (folder / "conftest.py").write_text('pytest_plugins = ["tests.campaigns.plugin"]\n')
    (folder / "test_it.py").write_text(HEADER + tests)
    return folder


def start(folder: Path, command: str) -> subprocess.Popen[str]:
    """Start a command that begins with `python`."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    words = [sys.executable, "-u", *shlex.split(command)[1:]]
    return subprocess.Popen(words, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def run(folder: Path, command: str) -> tuple[int, str]:
    process = start(folder, command)
    output, _ = process.communicate()
    return process.returncode, output


def tried(folder: Path) -> list[int]:
    """Return the values that the tests have noted since the last call."""
    values = [int(line) for line in (folder / "tried").read_text().split()]
    (folder / "tried").unlink()
    return values
