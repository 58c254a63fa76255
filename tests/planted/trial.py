"""Runs chosen tests with planted mistakes, until one fails. This module is also the plugin of the pytest that it starts."""

from __future__ import annotations

import hashlib
import marshal
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from bloompy.engine.rule_codegen import installed_sources
from tests.gate import LIMITS
from tests.planted import startup
from tests.planted.measurement import Record, environment_for
from tests.planted.mistakes import Mistake, with_mistakes

AN_IMPORT = "an import"
"""Stands for the failed test if a mistake keeps the tests from being collected."""
_START_S = 60
_HANG_FACTOR = 10
"""A test hangs, and so has found the mistake, if it takes this many times as long as in the measurement, plus `_START_S`."""


def first_failure(clone: Path, mistakes: Sequence[Mistake], tests: Sequence[Record], is_gate: bool) -> str | None:
    """Run the tests in this order, and return the name of the first that fails or hangs, or None if all pass."""
    with tempfile.TemporaryDirectory(prefix="planted-", ignore_cleanup_errors=True) as name:
        folder = Path(name)
        folder.chmod(0o755)  # Some tests look at their files as another user.
        (folder / "sources").write_bytes(marshal.dumps(_edited_sources(clone, mistakes)))
        (folder / "tests").write_text("".join(f"{test.name}\n" for test in tests), encoding="utf-8")
        (folder / "running").write_text(AN_IMPORT, encoding="utf-8")
        files = dict.fromkeys(test.name.partition("::")[0] for test in tests)
        command = [sys.executable, "-m", "pytest", "-x", "-m", "", "--tb=no", "-p", "no:cacheprovider", "-p", __name__, f"--trial={folder}"]
        # Trials with the same mistakes in the engine compile the same rules, which takes long.
        in_engine = _in_rule_sources(mistakes)
        rules = clone.parent / "rules" / hashlib.sha256(repr(in_engine).encode()).hexdigest() if in_engine else folder / "rules"
        command += [f"--rules={rules}"]
        command += ["-p", "tests.gate", f"--gate={LIMITS}"] if is_gate else []
        environment = environment_for(clone) | {startup.PLANTED: str(folder / "sources"), "TMPDIR": name}
        if mistakes:
            environment["PYTHONDONTWRITEBYTECODE"] = "1"  # What faulty code compiles must stay out of the clone's caches.
        silent = subprocess.DEVNULL
        process = subprocess.Popen([*command, *files], cwd=clone, env=environment, stdin=silent, stdout=silent, stderr=silent, process_group=0)
        try:
            has_passed = _wait(process, folder / "running", {test.name: test.wall_s for test in tests})
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        return None if has_passed else (folder / "running").read_text(encoding="utf-8")


def _edited_sources(clone: Path, mistakes: Sequence[Mistake]) -> dict[str, str]:
    sources = {}
    for file in {mistake.file for mistake in mistakes}:
        source = (clone / file).read_text(encoding="utf-8")
        sources[str(clone / file)] = with_mistakes(source, [mistake for mistake in mistakes if mistake.file == file])
    if _in_rule_sources(mistakes):
        # Rules that the right code has compiled would hide the mistake, so we change the hash under which they are cached.
        path = clone / Path(installed_sources.__file__).relative_to(installed_sources.ROOT)
        sources[str(path)] = sources.get(str(path), path.read_text(encoding="utf-8")) + "\nMAGIC_NUMBER += b'planted'\n"
    return sources


def _in_rule_sources(mistakes: Sequence[Mistake]) -> list[Mistake]:
    """Return those mistakes on which compiled rules can depend."""
    return sorted(mistake for mistake in mistakes if installed_sources.is_rule_source(mistake.file.removesuffix(".py").replace("/", ".")))


def _wait(process: subprocess.Popen[bytes], running: Path, walls_s: dict[str, float]) -> bool:
    """Return whether the process has ended well, before any of its tests hung."""
    while True:
        with suppress(subprocess.TimeoutExpired):
            return process.wait(1) == pytest.ExitCode.OK
        limit_s = _START_S + _HANG_FACTOR * walls_s.get(running.read_text(encoding="utf-8"), _START_S)
        if time.time() - running.stat().st_mtime > limit_s:
            return False


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--trial", type=Path, help="a folder whose file `tests` names the tests to run")
    parser.addoption("--rules", help="a folder for the rules that are compiled with these mistakes")


def pytest_configure(config: pytest.Config) -> None:
    """Let the processes of the trials share the rules that they compile. `conftest.py` has just turned that cache off."""
    os.environ["BLOOMPY_CACHE_DIR"] = config.getoption("--rules")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    by_name = {item.nodeid: item for item in items}
    names = (config.getoption("--trial") / "tests").read_text(encoding="utf-8").splitlines()
    items[:] = [by_name[name] for name in names if name in by_name]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    (item.config.getoption("--trial") / "running").write_text(item.nodeid, encoding="utf-8")
