"""CSV for spreadsheets: cells stay as they are, unless the run is asked to escape formulas."""

from __future__ import annotations

import csv
import gzip
import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.flows.harness import imported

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
    written = []
    for small in (1 << 20, 0):
        path = tmp_path / f"{small}.{suffix}"
        report = flow(rows=tmp_path / "rows.jsonl", out=path).run(small=small, **({"escape_formulas": True} if escapes else {}))
        assert [step.by_columns for step in report.steps] == [not small]
        written.append(gzip.decompress(path.read_bytes()) if rare else path.read_bytes())
    assert written[0] == written[1]
    _, *cells = csv.reader(written[0].decode().splitlines(keepends=True), delimiter="\t" if suffix == "tsv" else ",")
    expected = ["'" * escapes + text for text in formulas] + [text or "" for text in HARMLESS]
    assert cells == [[text, "-1", "-0.5", "-1.50", "-1"] for text in expected]


def test_the_command_has_the_option_and_other_formats_ignore_it(tmp_path: Path) -> None:
    prepare(tmp_path, ["=1"])
    for name in ("out.csv", "out.jsonl"):
        command = [sys.executable, "-m", "bloompy", "mr", "flow", "sheet.py:P", f"out={name}", "--escape-formulas", "--quiet"]
        subprocess.run(command, cwd=tmp_path, check=True)
    assert (tmp_path / "out.csv").read_text().splitlines()[1] == "'=1,-1,-0.5,-1.50,-1"
    assert json.loads((tmp_path / "out.jsonl").read_text())["text"] == "=1"
