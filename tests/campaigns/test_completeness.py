"""Two runs of pytest, as `.ci/run` makes them, run every test once, and no skip goes unnoticed."""

from __future__ import annotations

import pytest

from tests.campaigns.small_project import project, run, tried


@pytest.mark.slow
def test_the_second_run_has_all_other_tests_and_fails_for_each_skip(tmp_path, monkeypatch):
    folder = project(tmp_path, """
def test_quick(): note(1)
def test_left_out(): note(2)
def test_client(): raise ImportError(name="pandas.core")
@pytest.mark.skipif(True, reason="no browser")
def test_marked(): pass
""")
    (folder / "test_file.py").write_text("import pytest\npytest.importorskip('no_such_module')")
    monkeypatch.setenv("BLOOMPY_SAVE_PASSED", "passed")
    code, output = run(folder, "python -m pytest -p tests.completeness -k 'not left_out'")
    assert (code, tried(folder)) == (0, [1])
    assert "1 passed, 3 skipped" in output

    monkeypatch.delenv("BLOOMPY_SAVE_PASSED")
    code, output = run(folder, "python -m pytest -p tests.completeness --except=passed --no-skips --continue-on-collection-errors")
    assert (code, tried(folder)) == (1, [2])
    assert "skipped" not in output.splitlines()[-1]
    for reason in ("pandas is not installed", "no browser", "no_such_module"):
        assert reason in output
