"""What mypy --strict and pyright say of rule files: they accept the right ones and flag just the marked lines of the wrong ones."""

from __future__ import annotations

import json
import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

SAMPLES = Path(__file__).parent / "samples"
SERVICES = SAMPLES.with_name("services")
ALL = {path.name: path for folder in (SAMPLES, SERVICES) for path in sorted(folder.glob("*.py"))}
WITH_PLUGIN = [*(path.name for path in sorted(SERVICES.glob("*.py"))), "right.py", "wrong_heads.py", "wrong_under_header.py"]
ROOT = Path(__file__).parents[3]


def run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-m", *command], cwd=ROOT, capture_output=True, text=True, timeout=180)


@pytest.fixture(scope="module")
def mypy_lines(tmp_path_factory: pytest.TempPathFactory) -> dict[str, set[int]]:
    return flagged_by_mypy("mypy.ini", tmp_path_factory.mktemp("cache"), SAMPLES)


@pytest.fixture(scope="module")
def plugin_lines(tmp_path_factory: pytest.TempPathFactory) -> dict[str, set[int]]:
    return flagged_by_mypy("mypy_with_plugin.ini", tmp_path_factory.mktemp("cache"), *(ALL[name] for name in WITH_PLUGIN))


def flagged_by_mypy(configuration: str, cache: Path, *paths: Path) -> dict[str, set[int]]:
    """Lines that mypy flags, by sample."""
    done = run("mypy", "--config-file", str(SAMPLES.with_name(configuration)), "--cache-dir", str(cache), *map(str, paths))
    assert done.returncode in (0, 1), done.stdout + done.stderr
    found: dict[str, set[int]] = {}
    for name, line in re.findall(r"(\w+\.py):(\d+): error:", done.stdout):
        found.setdefault(name, set()).add(int(line))
    return found


@pytest.fixture(scope="module")
def pyright_lines() -> dict[str, set[int]]:
    """Lines that pyright flags, by sample."""
    try:
        report = json.loads(run("pyright", "--outputjson", "--pythonpath", sys.executable, str(SAMPLES), str(SERVICES)).stdout)
    except (json.JSONDecodeError, subprocess.TimeoutExpired):
        pytest.skip("pyright cannot be started here: it fetches itself, and Node.js where there is none, at its first run")
    found: dict[str, set[int]] = {}
    for each in report["generalDiagnostics"]:
        found.setdefault(Path(each["file"]).name, set()).add(each["range"]["start"]["line"] + 1)
    return found


def marked(sample: str, checker: str) -> set[int]:
    lines = ALL[sample].read_text().splitlines()
    return {number for number, line in enumerate(lines, 1) if f"# error in {checker}:" in line or "# error:" in line}


@pytest.mark.slow
@pytest.mark.parametrize("sample", [path.name for path in sorted(SAMPLES.glob("*.py"))])
def test_mypy_flags_just_the_marked_lines(sample: str, mypy_lines: dict[str, set[int]]) -> None:
    assert mypy_lines.get(sample, set()) == marked(sample, "mypy")


@pytest.mark.slow
@pytest.mark.parametrize("sample", WITH_PLUGIN)
def test_mypy_with_the_plugin_flags_just_the_marked_lines(sample: str, plugin_lines: dict[str, set[int]]) -> None:
    assert plugin_lines.get(sample, set()) == marked(sample, "mypy")


@pytest.mark.slow
def test_bloompy_accepts_the_services_that_the_checkers_accept() -> None:
    outlet = runpy.run_path(str(SERVICES / "offices.py"))["Outlet"]()
    outlet.stock("tea", 1)
    assert (outlet.audit(), outlet.sell("tea", 0), outlet.audit()) == (1, ("tea", 1), 0)


@pytest.mark.slow
@pytest.mark.parametrize("sample", ALL)
def test_pyright_flags_just_the_marked_lines(sample: str, pyright_lines: dict[str, set[int]]) -> None:
    assert pyright_lines.get(sample, set()) == marked(sample, "pyright")


def test_the_samples_mark_something() -> None:
    assert marked("wrong_heads.py", "pyright")
    assert marked("wrong_under_header.py", "mypy")
    assert not marked("right.py", "mypy")
