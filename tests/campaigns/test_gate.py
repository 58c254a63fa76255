"""Every test runs in `.ci/run`, `.ci/full` or `.ci/foreign`, and the full run resumes where it has stopped."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from collections import Counter

import pytest

from tests.campaigns.small_project import HEADER, ROOT, project, run, tried
from tests.gate import LIMITS, function_of, read_limits
from tests.planted.choice import is_always_in_gate

OPTIONS = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["pytest"]["ini_options"]
PLUGINS = ["xdist.plugin", "tests.campaigns.plugin", "tests.completeness", "tests.passed_tests", "tests.gate"]
EACH_KIND = """
def test_quick(): note(1)
@pytest.mark.slow
def test_slow(): note(2)
@pytest.mark.slow
def test_left_out(): note(3)
@pytest.mark.slow
@pytest.mark.parametrize("number", [4, 5])
def test_cases(number): note(number)
@pytest.mark.slow
@pytest.mark.campaign(size=3, regressions=[9])
def test_campaign(seeds):
    for seed in seeds: note(10 + seed)
@pytest.mark.foreign
def test_foreign(): note(6)
"""
LIMITS_OF_EACH_KIND = """\
0 tests/test_it.py::test_left_out
0 tests/test_it.py::test_cases[5]
1 tests/test_it.py::test_campaign
"""
NO_SET_UP = """
install_programs() { :; }
create_environments() { :; }
check_the_code() { :; }
run_with_oldest_python() { :; }
beside() { :; }
version_of() { echo "$newest.0"; }
"""
"""Replaces the stages that install something or check something other than these tests."""


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    """A repository with our scripts, our README and our markers, and one test of each kind."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci", ignore=shutil.ignore_patterns("venv*", "reach", "passed-*", "*.log"))
    for name in ("README.md", "pyproject.toml", ".python-version", ".gitignore", "requirements-dev.lock"):
        shutil.copy(ROOT / name, tmp_path)
    with (tmp_path / ".ci/stages.sh").open("a") as stages, (tmp_path / ".gitignore").open("a") as ignored:
        stages.write(NO_SET_UP)
        ignored.write("tried\nmay_pass\n")
    for environment in (".venv", ".ci/venv-clients"):
        python = tmp_path / environment / "bin/python"
        python.parent.mkdir(parents=True)
        # With -P, the name `tests` means our package, and not the folder of the small project.
        python.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -P "$@" -n 0 -o pythonpath=\n')
        python.chmod(0o755)
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_it.py").write_text(HEADER + EACH_KIND)
    (tmp_path / "tests/gate.txt").write_text(LIMITS_OF_EACH_KIND)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", ",".join(PLUGINS))
    return tmp_path


def run_script(checkout, *command, status=0):
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.slow
def test_the_gate_obeys_its_limits_and_the_other_commands_run_everything_once(checkout):
    run_script(checkout, ".ci/run")
    assert sorted(tried(checkout)) == [1, 2, 4, 10, 19]

    run_script(checkout, ".ci/full")
    foreign = re.search(r'python" (-m pytest .*) "\$@"', (ROOT / ".ci/foreign").read_text(encoding="utf-8"))
    run_script(checkout, ".venv/bin/python", *shlex.split(foreign[1]))
    assert sorted(tried(checkout)) == [1, 2, 3, 4, 5, 6, 10, 11, 12, 19]


@pytest.mark.slow
def test_the_full_run_of_a_folder_resumes_until_a_file_changes(checkout):
    (checkout / "tests/part").mkdir()
    tests = checkout / "tests/part/test_part.py"
    tests.write_text(f"{HEADER}def test_first(): note(21)\ndef test_killed(): note(22); os.path.exists('may_pass') or os._exit(1)\n")
    run_script(checkout, ".ci/full", "tests/part", status=1)
    assert tried(checkout) == [21, 22]

    (checkout / "may_pass").touch()
    run_script(checkout, ".ci/full", "tests/part")
    assert tried(checkout) == [22]
    run_script(checkout, ".ci/full", "tests/part")
    assert not (checkout / "tried").exists()

    (checkout / "any_file.py").touch()
    run_script(checkout, ".ci/full", "tests/part")
    assert tried(checkout) == [21, 22]


@pytest.mark.parametrize("argument", ["tests/missing", "README.md", "--share"])
def test_the_full_run_refuses_what_is_no_folder_of_tests(checkout, argument):
    assert "such as tests/paxos" in run_script(checkout, ".ci/full", argument, status=2)


@pytest.mark.slow
def test_only_a_test_that_has_passed_as_a_whole_is_left_out_next_time(tmp_path, monkeypatch):
    folder = project(tmp_path, """
@pytest.fixture
def failing_teardown():
    yield
    raise OSError
def test_passes(): pass
def test_fails(): assert False
def test_skips(): pytest.skip("not here")
def test_teardown(failing_teardown): pass
def test_subtest(subtests):
    with subtests.test(): assert False
""")
    monkeypatch.setenv("BLOOMPY_PASSED", "passed")
    run(folder, "python -m pytest -p xdist.plugin -p tests.passed_tests -n 1")
    assert (folder / "passed").read_text() == "test_it.py::test_passes\n"


def test_the_limits_name_only_tests_that_exist_and_may_leave_the_gate():
    # A class may inherit its tests, so only its own name is checked.
    named = {tuple(function_of(test).split("::")[:2]) for test in read_limits(LIMITS)}
    sources = {file: (ROOT / file).read_text(encoding="utf-8") for file in dict(named) if (ROOT / file).exists()}
    defined = {(file, name) for file, source in sources.items() for name in re.findall(r"\b(?:def|class) (\w+)", source)}
    assert named - defined == set(), "delete their lines from tests/gate.txt"
    assert list(filter(is_always_in_gate, read_limits(LIMITS))) == []


@pytest.mark.slow
def test_pytest_sees_every_test():
    """A test is lost if it is outside of `testpaths`, or if another of its file has the same name."""
    listed = subprocess.run(["git", "ls-files", "test_*.py", "*/test_*.py"], cwd=ROOT, capture_output=True, text=True, check=True)
    files = [ROOT / name for name in listed.stdout.splitlines() if (ROOT / name).exists()]
    assert len(files) > 500
    # The samples of the manual are run by the tests of their pages.
    assert [file for file in files if file.relative_to(ROOT).parts[0] not in (*OPTIONS["testpaths"], "docs")] == []
    for file in files:
        names = Counter(re.findall(r"^(?:async )?def (test_\w+)\(", re.sub(r'(?s)""".*?"""|\'\'\'.*?\'\'\'', "", file.read_text("utf-8")), re.MULTILINE))
        assert [name for name, count in names.items() if count > 1] == [], file
