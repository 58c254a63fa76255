"""The choice of the gate follows its rules, and the judge tells the gate's finds from those of the full run."""

from __future__ import annotations

import ast
import random
import shutil
import zlib

import pytest

from tests.planted import startup
from tests.planted.choice import choose_limits, limits_text
from tests.planted.judging import Finder, Judge
from tests.planted.measurement import ROOT, Measurement, Record
from tests.planted.mistakes import draw_mistakes, mistakes_in, with_mistakes


def record(name, cpu_s, lines, *, is_slow=True, seeds=0):
    marks = bytes(line in lines for line in range(100))
    return Record(name, cpu_s, cpu_s, is_slow, seeds, 0, zlib.compress(marks))


def test_the_gate_keeps_what_is_cheap_or_promised_and_then_buys_the_most_rare_lines_per_second():
    tests = [
        record("t.py::quick", 9, range(50), is_slow=False),
        record("t.py::cheap", 0.5, range(50)),
        record("tests/compat/test_kept_it.py::promised", 50, range(50)),
        record("t.py::repeats", 10, range(50)),
        record("t.py::cases[new]", 10, range(60)),
        record("t.py::cases[the same]", 11, range(60)),
        record("t.py::campaign", 30, range(60, 70), seeds=9),
    ]
    limits = choose_limits(tests, budget_s=71)
    assert limits_text(tests, limits).splitlines()[1:] == ["3 t.py::campaign", "0 t.py::cases[the same]", "0 t.py::repeats"]


@pytest.mark.slow
def test_each_mistake_changes_the_code_and_keeps_its_lines():
    source = (ROOT / "bloompy_mr/io/input_listing.py").read_text(encoding="utf-8")
    mistakes = list(mistakes_in("it.py", source))
    edited = [with_mistakes(source, [mistake]) for mistake in mistakes]
    assert len(mistakes) > 30
    assert {text.count("\n") for text in edited} == {source.count("\n")}
    assert ast.dump(ast.parse(source)) not in {ast.dump(ast.parse(text)) for text in edited}


SOURCE = """\
def fill(rows):
    rows.append("for the gate")
    rows.append("for the full run")
    rows.append("for nobody")
    return rows
"""
TESTS = """
import subprocess, sys
from product import fill
def test_broken(): assert False
def test_in_gate(): assert "for the gate" in fill([])
def test_beyond(): subprocess.run([sys.executable, "-c", "from product import fill; assert 'for the full run' in fill([])"], check=True)
"""


@pytest.mark.slow
def test_each_mistake_is_traced_to_the_run_that_finds_it(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    clone = tmp_path / "clone"
    (clone / "product").mkdir(parents=True)
    (clone / "product/__init__.py").write_text(SOURCE)
    (clone / "checks").mkdir()
    (clone / "checks/test_it.py").write_text(TESTS)
    (clone / "tests").symlink_to(ROOT / "tests")
    shutil.copy(startup.__file__, clone / "sitecustomize.py")
    tests = [record(f"checks/test_it.py::test_{name}", 0.1, range(6)) for name in ("broken", "in_gate", "beyond")]
    measurement = Measurement(clone, {str(clone / "product/__init__.py"): 0}, tests)

    mistakes = sorted(draw_mistakes(measurement, "product", 9, random.Random(0)))
    verdicts = Judge(measurement, {"checks/test_it.py::test_beyond": 0}, tmp_path / "log").verdicts(mistakes)
    assert [verdicts[mistake].finder for mistake in mistakes] == [Finder.GATE, Finder.FULL_RUN, Finder.NOTHING]
