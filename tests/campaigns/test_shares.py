"""The shares of `.ci/run` together run each test and each check once, and each share ends with a list of its failures."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections import Counter

import pytest

from tests.campaigns.small_project import HEADER, ROOT, project, tried
from tests.scheduling import saved_times_s
from tests.shares import share_of


def run_steps(folder, steps, *arguments):
    """Run some steps as `.ci/run` does."""
    script = f'set -euo pipefail; source "$0"; read_arguments "$@"\n{steps}\nwait_for_checks; print_summary'
    return subprocess.run(["bash", "-c", script, ROOT / ".ci/steps.sh", *arguments], cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.slow
def test_the_shares_together_run_each_test_and_check_once(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    folder = project(tmp_path, "def test_children_have_no_share(): assert 'SHARE_OF_TESTS' not in os.environ")
    for number in range(12):
        (folder / f"test_{number}.py").write_text(f"{HEADER}def test_it(): note({number})")
    steps = f"""
        share_of_tests tests {shlex.quote(sys.executable)} -m pytest -p tests.shares
        for number in 12 13 14 15; do beside sh -c "echo $number >> tried"; done
    """
    for share in ("1/3", "2/3", "3/3"):
        done = run_steps(folder, steps, "--share", share)
        assert done.returncode == 0, done.stdout + done.stderr
    assert sorted(tried(folder)) == list(range(16))


@pytest.mark.parametrize("count", [1, 2, 4, 32])
def test_each_share_has_work_and_they_differ_by_at_most_one_unit(count):
    work_s = Counter()
    for unit, time_s in saved_times_s().items():
        work_s[share_of(unit, count)] += time_s
    assert sorted(work_s) == list(range(1, count + 1))
    assert max(work_s.values()) - min(work_s.values()) <= max(saved_times_s().values())


@pytest.mark.slow
@pytest.mark.parametrize("words", ["--all", "1/2", *(f"--share {text}" for text in ("", "2", "0/2", "3/2", "1/0", "1/33", "a/b", "1/2 x"))])
def test_wrong_arguments_get_an_error_before_any_step(words, tmp_path):
    done = run_steps(tmp_path, "echo begun", *words.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert "such as --share 2/4" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("count", [0, 2, 100])
def test_the_last_lines_name_each_failure_and_the_cpu_time(count, tmp_path):
    folder = project(tmp_path, "")
    tests = [f"tests/test_it.py::test_it[{number}]" for number in range(count)]
    (folder / "output").write_text("".join(f"FAILED {test} - assert False\n" for test in tests))
    done = run_steps(folder, "beside false; share_of_tests 'the tests' sh -c 'cat output; exit 1'; beside seq 50")
    end = "\n".join(done.stdout.splitlines()[-20:])
    assert done.returncode == 1
    assert [test for test in tests if test not in end] == []
    assert re.findall("failed step: (.*)", end) == ["the tests", "false"]
    assert re.search(r"\d+ s in all, and \d+ s of CPU time", end)
