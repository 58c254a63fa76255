"""Pastes what `bloompy mr columns` prints. It must read the files whole and unchanged, or the command must name the cause."""

from __future__ import annotations

import csv
import io
from datetime import date
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy_mr import Flow
from bloompy_mr.commands import mr
from bloompy_mr.flows.formats import schema_inference
from bloompy_mr.flows.input_file_collections import DataSet
from tests.campaigns.seeds import Seeds
from tests.flows.harness import rows_of, saved


def proposed(path: Path) -> Any:
    done = CliRunner().invoke(mr, ["columns", str(path)], catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return done


def read_as_proposed(path: Path) -> list[Any]:
    done = proposed(path)
    assert "would stop" not in done.stderr
    scope: dict[str, Any] = {}
    exec(done.stdout, scope)
    (flow,) = (value for value in scope.values() if isinstance(value, type) and value.__base__ is Flow)
    ((name, data_set),) = ((name, value) for name, value in vars(flow).items() if isinstance(value, DataSet))
    assert not hasattr(Flow, name)
    assert name not in scope
    return rows_of(data_set)


CODES = [["+4930123", "+3312345"], ["+49.301234", "+33.1"], ["+1 555 123", "+1 555 124"], ["601 234 567", "602 345 678"], ["007", "12"]]
CODES += [["-007", "5"], ["01.5", "2.5"], ["Inf", "Infinity"], ["Jo, Doe", 'say "hi"', "a;b"], ["two\nlines", "x"]]
VALUES: list[list[Any]] = [[1, -20, 2**70], [1.5, -0.25, 1250.75], [date(2024, 3, 31), date(2024, 1, 13)], [True, False]]
VALUES += [[Decimal("12345678901234567890"), Decimal("1.5")], [7, None, 12]]
PROGRAMS = {
    "Excel in English": ({"lineterminator": "\r\n"}, ".", "%m/%d/%Y", "", "utf-8-sig"),
    "Excel in German": ({"delimiter": ";", "lineterminator": "\r\n"}, ",", "%d.%m.%Y", "", "utf-8-sig"),
    "Excel as Unicode text": ({"delimiter": "\t", "lineterminator": "\r\n"}, ",", "%d/%m/%Y", "", "utf-16"),
    "LibreOffice in French": ({"lineterminator": "\n"}, ",", "%d/%m/%Y", "", "utf-8"),
    "R": ({"quoting": csv.QUOTE_ALL, "lineterminator": "\n"}, ".", "%Y-%m-%d", "NA", "utf-8"),
    "sqlite": ({"delimiter": "|", "lineterminator": "\n"}, ".", "%Y-%m-%d", "NULL", "utf-8"),
}
"""The dialect, decimal separator, date format, missing value and encoding with which a program saves a table."""


@pytest.mark.slow
@pytest.mark.campaign(size=12)
@pytest.mark.parametrize("program", PROGRAMS)
def test_a_saved_table_comes_back(seeds: Seeds, tmp_path: Path, program: str):
    dialect, decimal, date_format, missing, encoding = PROGRAMS[program]

    def cell(value: Any) -> str:
        if isinstance(value, float | Decimal):
            return str(value).replace(".", decimal)
        if isinstance(value, date):
            return value.strftime(date_format)
        return missing if value is None else str(value)

    for seed in seeds:
        random = Random(f"{program} {seed}")
        columns = random.sample(CODES + VALUES, random.randint(2, 5))
        table = [tuple(column[i % len(column)] for column in columns) for i in range(random.randint(3, 6))]
        out = io.StringIO()
        csv.writer(out, **dialect).writerows([[f"Column {letter}" for letter in "abcde"[: len(columns)]], *(map(cell, row) for row in table)])
        path = saved(tmp_path / "t.csv", out.getvalue().encode(encoding))
        assert sorted(map(repr, read_as_proposed(path))) == sorted(map(repr, table)), out.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(("name", "text", "table"), [
    ("t.csv", "phone,change,share\n4930123,+3,0.10000000000000001\n3312345,-2,0.5\n", [("4930123", 3, 0.1), ("3312345", -2, 0.5)]),
    ("t.csv", "Name,name\na,b\n", [("a", "b")]),
    ("t.csv", "id,name,name\n1,a,b\n", [(1,)]),
    ("t.csv", "a,,,b\n1,x,y,2\n", [(1, 2)]),
    ("t.csv", "land,2023,2024\na,1,2\n", [("a", 1, 2)]),
    ("t.csv", ",0,1\n0,1.5,2.5\n", [(0, 1.5, 2.5)]),
    ("t.csv", "price\n1,5\n2,25\n", [(1.5,), (2.25,)]),
    ("t.csv", "1,5;2,5\n3,5;4,5\n", [(1.5, 2.5), (3.5, 4.5)]),
    ("t.csv", '"a b" "n"\n"x" 1\n', [("x", 1)]),
    ("t.csv", 'id,name\n1,"say \\"hi\\""\n', [(1, 'say "hi"')]),
    ("t.csv", '"a\nb";m²\n"x\ny\nz";1\n', [("x\ny\nz", 1)]),
    ("t.csv", "a,b\n" + "1,2\n" * 10_500 + "007,1.5\n", [("1", 2.0)] * 10_500 + [("007", 1.5)]),
    ("t.jsonl", '{"id": 9007199254740993, "m": 1}\n{"id": 1.5, "m": "x"}\n{"id": 2}\n', [(2**53 + 1, 1), (1.5, "x"), (2, None)]),
    ("2024.csv", "a\n1\n", [(1,)]), ("run.csv", "a\n1\n", [(1,)]), ("none.csv", "a\n1\n", [(1,)]),
    ("files.csv", "a\n1\n", [(1,)]), ("date.csv", "a\n2024-03-31\n", [(date(2024, 3, 31),)]),
    ("t.csv", "id,name\n" + '1,"a \\"b, c\\""\n' * 2, [(1, 'a "b, c"')] * 2),
], ids=lambda value: value[:20] if isinstance(value, str) else "")  # fmt: skip
def test_the_proposal_reads_the_file_whole(tmp_path: Path, name: str, text: str, table: list[Any]):
    assert read_as_proposed(saved(tmp_path / name, text)) == table


def test_files_may_differ_in_their_columns_and_parquet_may_have_nulls(tmp_path: Path):
    saved(tmp_path / "1.csv", "id,old\n1,x\n")
    saved(tmp_path / "2.csv", "ID;size\n2;5\n")
    assert read_as_proposed(tmp_path) == [(1, "x", None), (2, None, 5)]
    import pyarrow
    from pyarrow import parquet

    parquet.write_table(pyarrow.table({"a": [1.5, None], "b": [1, 2]}), tmp_path / "t.parquet")
    assert read_as_proposed(tmp_path / "t.parquet") == [(1.5, 1), (None, 2)]


RECORDS = "1,a,10\n2,b,20\n3,c,40\n4,d,5\n"


@pytest.mark.slow
@pytest.mark.parametrize(("body", "line", "kind"), [
    (f"{RECORDS}Total,,75\n", 6, "totals"), (f"{RECORDS},,75\n,,\n", 6, "totals"), (f"{RECORDS}Yhteensä,x,75\n", 6, "totals"),
    (f"{RECORDS},Subtotal,75\n{RECORDS}", 6, "totals"), (f",,kg\n{RECORDS}", 2, "units"), (f"-,,m2\n{RECORDS}", 2, "units"),
    (f"--,----,--\n{RECORDS}", 2, "units"), (RECORDS, 0, ""), (f"{RECORDS}5,Total,9\n{RECORDS}", 0, ""), ("1,a,1\n2,b,2\n3,c,3\n", 0, ""),
])  # fmt: skip
def test_totals_and_units_are_pointed_out_and_do_not_change_the_types(tmp_path: Path, body: str, line: int, kind: str):
    code = proposed(saved(tmp_path / "t.csv", f"id,name,qty\n{body}")).stdout
    assert '"id: int, name, qty: int"' in code
    assert ("has only empty fields" in code) == ("\n,,\n" in body)
    comments = [text for text in code.splitlines() if text.lstrip().startswith("#") and "has only empty fields" not in text]
    assert [f"line {line} (" in comment and f"a line of {kind}" in comment for comment in comments] == [True] * bool(kind)


@pytest.mark.parametrize(("text", "words"), [
    ("name,name\nann,bob\n", "name (several columns have this name"),
    ("a,b\n1,2\n3,4\n5\n", "hint: remove the line if it is not a record"),
    ("id,name,name\n1,a,b\n", "columns left out, because a Flow cannot declare them: name (several columns have this name"),
    ("\n\n", "has only empty lines"),
    ('id,name\n1,"Jo, Doe\n2,"Bob"\n', "line 2: a quote opens here"),
    ('n,size\na,"5 nails\nb,6\nc,7"\n', "begins one record of 3 lines"),
    ('"id","name"\n"1",1,"a"\n"2",2,"b"\n', "has 2 names, but the records have 3 fields"),
    ("id|name\n1|a\n2|b\n(2 rows)\n", "line 4: has 1 field, not 2"),
    ("a,b\n01/01/2024,1\n", "can be read in several ways"),
    ("a,b\n1,x\n2,x\n3,x\nabout 4,x\n", "stays a text because of 'about 4'"),
])  # fmt: skip
def test_the_command_names_what_keeps_it_from_reading_a_file(tmp_path: Path, text: str, words: str):
    assert words in CliRunner().invoke(mr, ["columns", str(saved(tmp_path / "t.csv", text))], catch_exceptions=False).output


def test_the_command_says_when_it_has_not_seen_all_records(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    path = saved(tmp_path / "t.csv", "a,b\n" + "1,2\n" * 400)
    assert "#" not in proposed(path).stdout
    monkeypatch.setattr(schema_inference, "_SAMPLE_FIELDS", 100)
    assert "Later ones were not examined" in proposed(path).stdout


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize(("ending", "is_total"), [("Total,,9\n", True), (",,20000\n,,\n", True), ("", False), (",,3\n", False)])
def test_totals_beyond_the_sample_are_pointed_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, encoding: str, ending: str, is_total: bool):
    monkeypatch.setattr(schema_inference, "_SAMPLE_FIELDS", 100)
    text = "id,name,qty\n" + "100000,some name,4\n" * 5000 + ending
    assert ("a line of totals" in proposed(saved(tmp_path / "t.csv", text.encode(encoding))).stdout) == is_total


ODD_FIELDS = ["a", "A", "", " ", "1", "2", "007", "+1", "-", "1,5", "1.250", '"x"', '"', '"a\nb"', "Total", "2024", "01/02/2024", "1e999"]
ODD_FIELDS += ["²", "$5", "(5)", '\\"', "\\", "\r", "class", "_", "1 000", "9" * 5000, "# c"]


@pytest.mark.slow
@pytest.mark.campaign(size=200)
def test_any_file_gives_a_valid_class_or_a_message(seeds: Seeds, tmp_path: Path):
    exit_codes = set[int]()
    for seed in seeds:
        random = Random(seed)
        fields = random.sample(ODD_FIELDS, 4)
        width = random.randint(1, 3)
        lines = [",".join(random.choices(fields, k=random.choice([width, width, width, 2]))) for _ in range(random.randint(1, 5))]
        path = saved(tmp_path / "t.csv", "\n".join(lines))
        done = CliRunner().invoke(mr, ["columns", str(path)], catch_exceptions=False)
        exit_codes.add(done.exit_code)
        if done.exit_code:
            assert "t.csv" in done.stderr, lines
        else:
            exec(done.stdout, {})
    assert exit_codes <= {0, 1}
    if seeds.are_fixed:
        assert exit_codes == {0, 1}
