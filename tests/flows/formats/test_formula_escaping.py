"""CSV for spreadsheets: a formula is refused, unless the run is told to escape it or to leave it as it is."""

from __future__ import annotations

import csv
import gzip
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy_mr.errors import DataError
from tests.flows.harness import imported, written

pytest.importorskip("pyarrow")

from tests.flows.columns.test_same_as_rows import in_process  # noqa: E402

__all__ = ["in_process"]

FORMULAS = ["=1+1", "+4930123", "-5", "@SUM(A1)", '=A("x",1)', "\t=1", "\n=1", "  =1", "\uff1d1", "\uff0b1", "\uff0d1", "\uff20a"]
HARMLESS = ["a=1", "'=1", " a", "a\n=1", "1-2", ",", "<", None]
PROGRAM = """
from decimal import Decimal
from bloompy import interface, rule
from bloompy_mr import Flow, files

class P(Flow, records=True):
    rows = files("rows.jsonl", "text: str | None, i: int, x: float, m: Decimal")
    out = interface.output("text: str | None, i: int, x: float, m: Decimal, untyped")

    @rule
    def fill(self):
        self.out <= ((r.text, r.i, r.x, r.m, r.i) for r in self.rows)
"""


def prepare(directory: Path, texts: list[str | None]) -> Path:
    """Write the input, and return the path of the program."""
    (directory / "rows.jsonl").write_text("".join(json.dumps({"text": text, "i": -1, "x": -0.5, "m": "-1.50"}) + "\n" for text in texts))
    (directory / "sheet.py").write_text(PROGRAM)
    return directory / "sheet.py"


@pytest.mark.parametrize("escapes", [False, True])
@pytest.mark.parametrize(("suffix", "rare"), [("csv", []), ("tsv", []), ("csv.gz", ["\r=1"])])
def test_only_the_option_marks_formulas_by_rows_and_by_columns(tmp_path: Path, suffix: str, rare: list[str], escapes: bool) -> None:
    formulas = FORMULAS + rare
    flow = imported(prepare(tmp_path, [*formulas, *HARMLESS])).P
    contents = []
    for small in (1 << 20, 0):
        path = tmp_path / f"{small}.{suffix}"
        report = flow(rows=tmp_path / "rows.jsonl", out=path).run(small=small, escape_formulas=escapes)
        assert [step.by_columns for step in report.steps] == [not small]
        contents.append(gzip.decompress(path.read_bytes()) if rare else path.read_bytes())
    assert contents[0] == contents[1]
    _, *cells = csv.reader(contents[0].decode().splitlines(keepends=True), delimiter="\t" if suffix == "tsv" else ",")
    expected = ["'" * escapes + text for text in formulas] + [text or "" for text in HARMLESS]
    assert cells == [[text, "-1", "-0.5", "-1.50", "-1"] for text in expected]


@pytest.mark.slow
@pytest.mark.parametrize("small", [1 << 20, 0])
@pytest.mark.parametrize("name", ["out.csv", "out.tsv.gz", "parts/*.csv"])
def test_formulas_are_refused_by_default_but_numbers_are_not(tmp_path: Path, name: str, small: int) -> None:
    numbers = ["-5", "+4930123", "-1,250.5", " -1e-3 ", "-5%", "-"]
    harmless = [*HARMLESS, *numbers, "\ta", "\n", "\uff21"]
    flow = imported(prepare(tmp_path, harmless)).P
    for formula in sorted({*FORMULAS, "\r=1", " \t@a", "-1+1", "-5\n", "-e", "--1", "-inf", "="} - {*numbers}):
        prepare(tmp_path, [*harmless, formula, None])
        with pytest.raises(DataError, match=re.escape(f"text is {formula!r}, which a spreadsheet would evaluate")) as refused:
            flow(rows=tmp_path / "rows.jsonl", out=tmp_path / name).run(small=small)
        assert not list(tmp_path.glob(name))
    assert re.findall(r"escape_formulas=(\w+)", refused.value.hint) == ["True", "False"]
    prepare(tmp_path, harmless)
    report = flow(rows=tmp_path / "rows.jsonl", out=tmp_path / name).run(small=small)
    assert [step.by_columns for step in report.steps] == [not small]
    assert list(tmp_path.glob(name))


def test_an_untyped_column_may_have_any_number_but_no_formula(tmp_path: Path) -> None:
    path = written(tmp_path / "numbers.csv", "key -> value", [(1, float("-inf")), (2, "-5"), (3, ("=1",))])
    assert path.read_text() == 'key,value\n1,-inf\n2,-5\n3,"[""=1""]"\n'
    with pytest.raises(DataError, match="value is '=1', which a spreadsheet"):
        written(tmp_path / "mixed.csv", "key -> value", [(1, float("-inf")), (2, "=1")])


def test_the_command_has_the_option_and_other_formats_ignore_it(tmp_path: Path) -> None:
    prepare(tmp_path, ["=1"])
    for name in ("out.csv", "out.jsonl"):
        command = [sys.executable, "-m", "bloompy", "mr", "flow", "sheet.py:P", f"out={name}", "--escape-formulas", "--quiet"]
        subprocess.run(command, cwd=tmp_path, check=True)
    assert (tmp_path / "out.csv").read_text().splitlines()[1] == "'=1,-1,-0.5,-1.50,-1"
    assert json.loads((tmp_path / "out.jsonl").read_text())["text"] == "=1"
