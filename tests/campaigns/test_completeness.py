"""Two runs of pytest, as `.ci/full` makes them, run every test once, and no skip goes unnoticed."""

from __future__ import annotations

import pytest

from tests.campaigns.small_project import project, run, tried

pytestmark = pytest.mark.slow


def test_the_second_run_has_all_other_tests_and_fails_for_each_skip(tmp_path, monkeypatch):
    folder = project(tmp_path, """
def test_quick(): note(1)
def test_left_out(): note(2)
def test_client(): raise ImportError(name="pandas.core")
@pytest.mark.skipif(True, reason="no browser")
def test_marked(): pass
""")
    (folder / "test_file.py").write_text("import pytest\npytest.importorskip('no_such_module')")
    monkeypatch.setenv("BLOOMPY_PASSED", "passed")
    code, output = run(folder, "python -m pytest -p tests.completeness -p tests.passed_tests -k 'not left_out'")
    assert (code, tried(folder)) == (0, [1])
    assert "1 passed, 3 skipped" in output

    monkeypatch.delenv("BLOOMPY_PASSED")
    code, output = run(folder, "python -m pytest -p tests.completeness -p tests.passed_tests --except=passed --no-skips --continue-on-collection-errors")
    assert (code, tried(folder)) == (1, [2])
    assert "skipped" not in output.splitlines()[-1]
    for reason in ("pandas is not installed", "no browser", "no_such_module"):
        assert reason in output


SKIPS_OF_EACH_KIND = """
import sys
def test_client(): raise ImportError(name="pandas.core")
def test_loop(monkeypatch):
    monkeypatch.setattr(sys, "path", [])
    pytest.importorskip("uvloop")
@pytest.mark.parametrize("disk", [1, 2])
def test_disk(disk): pytest.skip("only root can mount")
def test_program(): pytest.skip("chromium is not installed")
"""


def test_a_run_ends_with_its_failures_and_one_line_about_missing_extras(tmp_path):
    folder = project(tmp_path, SKIPS_OF_EACH_KIND + "def test_wrong(): assert False")
    _, output = run(folder, "python -m pytest -p tests.completeness")
    assert output.splitlines()[-4:-1] == [
        "FAILED test_it.py::test_wrong - assert False",
        "3 skipped on this machine: chromium is not installed; only root can mount",
        "2 skipped for missing extras: pip install -e '.[clients,fast]' (-rs lists all skips)",
    ]


def test_without_root_the_second_run_lists_what_the_machine_lacks_but_fails_for_a_missing_extra(tmp_path):
    folder = project(tmp_path, SKIPS_OF_EACH_KIND)
    _, output = run(folder, "python -m pytest -p tests.completeness --list-skips=left-out")
    assert "2 failed, 3 skipped" in output
    assert (folder / "left-out").read_text().splitlines() == [
        "chromium is not installed",
        "    1 in test_it.py",
        "only root can mount",
        "    2 in test_it.py",
    ]
