"""Whatever we write, DuckDB, pandas, pyarrow and we ourselves read back as the same rows, unless we refuse it and name the cause."""

import json
import re
from collections import Counter
from datetime import date, datetime
from decimal import Decimal
from random import Random

import pytest
from click.testing import CliRunner

from bloompy_mr.commands import mr
from bloompy_mr.errors import DataError
from tests.flows import harness
from tests.flows.formats import foreign_tables
from tests.flows.formats.foreign_tables import DELIMITERS, FORMATS, SCOPE, TOOLS, Field, Table, random_fields, random_table

pytestmark = pytest.mark.slow

PROGRAM = """
from datetime import date, datetime
from decimal import Decimal
from bloompy import interface, rule
from bloompy_mr import Flow, files

class Copy(Flow, records=True):
    given = files({source!r}, {schema!r})
    out = interface.output({schema!r})

    @rule
    def copy(self):
        self.out <= (({values},) for row in self.given)
"""
TABLES_PER_SCHEMA = 3


def copying_program(directory, fields):
    """Write a flow that copies the file given.parquet, which has these fields. Return its path."""
    values = ", ".join(f"row.{field.name}" for field in fields)
    path = directory / f"copy_{directory.name}.py"
    path.write_text(PROGRAM.format(source=str(directory / "given.parquet"), schema=Table(fields, ()).schema, values=values))
    return path


def with_blank_row(random, table):
    """Sometimes add a row that a reader could take for a blank line."""
    if random.random() < 0.5 or not all(field.optional or field.kind == "str" for field in table.fields):
        return table
    rows = list(table.rows)
    rows.insert(random.randint(0, len(rows)), tuple(None if field.optional else random.choice(["", " "]) for field in table.fields))
    return Table(table.fields, tuple(rows))


def is_formula(text):
    return text.lstrip().startswith(("=", "+", "-", "@")) and not text[1:].isdigit()


def causes_of_refusal(table, file_format, escape_formulas):
    """Return the words by which an error may explain that this table is not written."""
    if file_format not in DELIMITERS:
        return []
    has_ambiguous_text = any(field.optional and value == "" for row in table.rows for field, value in zip(table.fields, row, strict=True))
    has_formula = escape_formulas is None and any(map(is_formula, table.texts))
    return ["is '', which would change"] * has_ambiguous_text + ["evaluate as a formula"] * has_formula


def read_by(tool, table, path):
    """Return the rows that a tool reads, and those that it should read."""
    if path.suffix[1:] not in DELIMITERS:
        return foreign_tables.read(tool, table.fields, path), list(table.rows)
    # A row of NULLs is written with quotes, since many readers skip it otherwise. So a tool must accept "" as NULL in such a file, as
    # DuckDB does by default. pandas always does, and so can't tell NULL from an empty text.
    quoted_nulls = tool == "pandas" or any(set(row) == {None} for row in table.rows)
    expected = [tuple(None if quoted_nulls and value == "" else value for value in row) for row in table.rows]
    return foreign_tables.read(tool, table.fields, path, quoted_nulls=quoted_nulls), expected


def has_large_integer_beside_null(table):
    columns = zip(*table.rows, strict=True)
    return any(None in column and any(type(value) is int and abs(value) > 2**53 for value in column) for column in columns)


def check_file(table, path):
    for tool in TOOLS:
        if tool == "pandas" and path.suffix == ".jsonl" and has_large_integer_beside_null(table):
            continue  # pandas parses such a column as floats, whoever has written it.
        rows, expected = read_by(tool, table, path)
        assert rows == expected, tool
    options = {"multiline": True} if path.suffix[1:] in DELIMITERS and re.search("[\r\n]", "".join(table.texts)) else {}
    ours = harness.rows(path, table.schema, wanted={*table.names, "at"}, scope=SCOPE, **options)
    assert [tuple(values) for *values, _, _ in sorted(ours, key=lambda row: row[-1])] == list(table.rows)


@pytest.mark.campaign(size=16)
def test_other_tools_read_what_both_engines_write(seeds, tmp_path):
    outcomes = Counter()
    for seed in seeds:
        random = Random(seed)
        directory = tmp_path / str(seed)
        directory.mkdir()
        fields = random_fields(random)
        flow = harness.imported(copying_program(directory, fields)).Copy
        for number in range(TABLES_PER_SCHEMA):
            table = with_blank_row(random, random_table(random, fields))
            foreign_tables.write("pyarrow", table, directory / "given.parquet")
            for file_format in FORMATS:
                escape_formulas = random.choice([None, False])
                causes = causes_of_refusal(table, file_format, escape_formulas)
                for small in (1 << 20, 0):
                    path = directory / f"{number}-{small}.{file_format}"
                    if causes:
                        with pytest.raises(DataError, match="|".join(causes)):
                            flow(out=path).run(small=small, escape_formulas=escape_formulas)
                        assert not path.exists()
                        outcomes["refused"] += 1
                        continue
                    report = flow(out=path).run(small=small, escape_formulas=escape_formulas)
                    outcomes["columns" if report.steps[0].by_columns else "rows"] += 1
                    by_rows = directory / f"{number}-{1 << 20}.{file_format}"
                    if path == by_rows or path.read_bytes() != by_rows.read_bytes():
                        check_file(table, path)
    if seeds.are_fixed:
        assert min(outcomes[outcome] for outcome in ("refused", "rows", "columns")) > 10


@pytest.mark.parametrize("small", [1 << 20, 0])
def test_a_row_that_would_be_skipped_as_a_header_is_refused(tmp_path, small):
    fields = (Field("first_name", "str", False), Field("city", "str", False))
    flow = harness.imported(copying_program(tmp_path, fields)).Copy
    similar = (("first_name", "Bonn"), ("ann", "city"), ("first_names", "city"), ("", "city"))
    for header in (("first_name", "city"), ("First Name", "CITY"), (" first_name\t", " city")):
        foreign_tables.write("pyarrow", Table(fields, (*similar, header)), tmp_path / "given.parquet")
        with pytest.raises(DataError, match="taken for a repeated header"):
            flow(out=tmp_path / "out.csv").run(small=small)
    foreign_tables.write("pyarrow", Table(fields, similar), tmp_path / "given.parquet")
    flow(out=tmp_path / "out.csv").run(small=small)
    check_file(Table(fields, similar), tmp_path / "out.csv")


def strict_json(text):
    def refuse(word):
        raise AssertionError(f"{word} is not JSON")

    return json.loads(text, parse_constant=refuse)


def printed_rows(directory, table):
    """Return the rows that `bloompy mr flow --json` prints for a table."""
    foreign_tables.write("pyarrow", table, directory / "given.parquet")
    result = CliRunner().invoke(mr, ["flow", f"{copying_program(directory, table.fields)}:Copy", "--quiet", "--json"])
    assert result.exit_code == 0, result.output
    return strict_json(result.stdout)["outputs"]["out"]


@pytest.mark.campaign(size=10)
def test_printed_json_has_the_same_rows(seeds, tmp_path):
    parsers = {"date": date.fromisoformat, "datetime": datetime.fromisoformat, "Decimal": Decimal}
    for seed in seeds:
        random = Random(seed)
        directory = tmp_path / f"printed{seed}"
        directory.mkdir()
        table = with_blank_row(random, random_table(random))
        rows = [
            tuple(
                row[field.name] and parsers[field.kind](row[field.name]) if field.kind in parsers else row[field.name]
                for field in table.fields
            )
            for row in printed_rows(directory, table)
        ]
        assert rows == list(table.rows)


def test_printed_json_is_valid_with_nan_and_infinity(tmp_path):
    table = Table((Field("score", "float", False),), ((float("nan"),), (float("inf"),), (float("-inf"),), (1.5,)))
    assert [row["score"] for row in printed_rows(tmp_path, table)] == ["NaN", "Infinity", "-Infinity", 1.5]
