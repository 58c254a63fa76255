"""Random small tables, and the functions with which DuckDB, pandas and pyarrow write and read them.

Nothing here uses bloompy, so these tools are an independent oracle for our readers and writers. Importing this module skips the test
file if one of them is missing.
"""

import json
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from functools import cache

import pytest

duckdb = pytest.importorskip("duckdb")
pandas = pytest.importorskip("pandas")
pa = pytest.importorskip("pyarrow")
arrow_csv = pytest.importorskip("pyarrow.csv")
arrow_json = pytest.importorskip("pyarrow.json")
parquet = pytest.importorskip("pyarrow.parquet")

TOOLS = ("duckdb", "pandas", "pyarrow")
FORMATS = ("csv", "tsv", "jsonl", "parquet")
DELIMITERS = {"csv": ",", "tsv": "\t"}
SCOPE = {"date": date, "datetime": datetime, "Decimal": Decimal}
"""The names that `Table.schema` uses."""

PLAIN_TEXTS = ["ann", "bob", "Zoë", "東京", "😀", "two words", "007", "1.50", "true", "NA", "NULL", "None", "nan", "#1", "it's"]
BLANK_TEXTS = ["", "", " ", "\t", " padded "]
QUOTED_TEXTS = ['"', '""', 'say "hi"', '"quoted"', '5" disk', "a,b", ",", "a;b", "a|b", "a\tb", "back\\slash", "end\\", '\\"', "\\N"]
BROKEN_TEXTS = ["two\nlines", "two\r\nlines", "a\rb", "\n", "end\n", "a\n\nb", "a\n,\nb", "a\N{LINE SEPARATOR}b", "a\x0cb"]
FORMULAS = ["=1+1", "+1+1", "-1+1", "@SUM(A1)", '=HYPERLINK("x","y")', "-5"]
TEXT_FAMILIES = [BLANK_TEXTS, QUOTED_TEXTS, BROKEN_TEXTS, FORMULAS]

VALUES = {
    "int": [0, 1, -1, 42, 2**31, 2**53 + 1, 2**63 - 1, -(2**63)],
    "float": [0.0, 1.0, -2.5, 0.1, 1 / 3, 1e-7, 1e22, 123456789.125],
    "bool": [True, False],
    "date": [date(2024, 3, 4), date(1969, 12, 31), date(2000, 2, 29)],
    "datetime": [datetime(2024, 3, 4), datetime(2024, 3, 4, 5, 6, 7), datetime(1969, 12, 31, 23, 59, 59, 123456)],
    "Decimal": [Decimal("0.00"), Decimal("19.90"), Decimal("-0.01"), Decimal("12345678901234567.89")],
}
ARROW_TYPES = {
    "str": pa.string(),
    "int": pa.int64(),
    "float": pa.float64(),
    "bool": pa.bool_(),
    "date": pa.date32(),
    "datetime": pa.timestamp("us"),
    "Decimal": pa.decimal128(20, 2),
}
SQL_TYPES = {
    "str": "VARCHAR",
    "int": "BIGINT",
    "float": "DOUBLE",
    "bool": "BOOLEAN",
    "date": "DATE",
    "datetime": "TIMESTAMP",
    "Decimal": "DECIMAL(20, 2)",
}
NAMES = ("name", "city", "score", "amount")


@dataclass(frozen=True)
class Field:
    """A column: its name, the name of its Python type, and whether it allows None."""

    name: str
    kind: str
    optional: bool


@dataclass(frozen=True)
class Table:
    fields: tuple[Field, ...]
    rows: tuple[tuple, ...]

    @property
    def names(self):
        return [field.name for field in self.fields]

    @property
    def schema(self):
        """The declaration of the columns, such as "name: str, score: int | None"."""
        return ", ".join(f"{field.name}: {field.kind}{' | None' * field.optional}" for field in self.fields)

    @property
    def texts(self):
        return [value for row in self.rows for value in row if isinstance(value, str)]

    @property
    def arrow_schema(self):
        return pa.schema([(field.name, ARROW_TYPES[field.kind]) for field in self.fields])

    def to_arrow(self):
        return pa.Table.from_pylist([dict(zip(self.names, row, strict=True)) for row in self.rows], self.arrow_schema)

    def reordered(self, names):
        """Return the same table with its columns in another order."""
        positions = [self.names.index(name) for name in names]
        return Table(tuple(self.fields[i] for i in positions), tuple(tuple(row[i] for i in positions) for row in self.rows))


def random_fields(random):
    """Return one to four columns, about half of which hold texts."""
    names = NAMES[: random.randint(1, len(NAMES))]
    return tuple(Field(name, random.choice(["str", random.choice(list(VALUES))]), random.random() < 0.6) for name in names)


def random_table(random, fields=None):
    """Return a table of one to six rows. Its texts come from only some families, so that one refusal doesn't hide all other cases."""
    fields = fields or random_fields(random)
    texts = PLAIN_TEXTS + [text for family in TEXT_FAMILIES if random.random() < 0.4 for text in family * 2]

    def value(field):
        if field.optional and random.random() < 0.25:
            return None
        return random.choice(texts if field.kind == "str" else VALUES[field.kind])

    return Table(fields, tuple(tuple(map(value, fields)) for _ in range(random.randint(1, 6))))


@cache
def _database():
    return duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})


def write(tool, table, path):
    """Write a table in the format that the suffix of `path` names, with the tool's defaults unless these lose digits."""
    file_format = path.suffix[1:]
    {"duckdb": _write_duckdb, "pandas": _write_pandas, "pyarrow": _write_pyarrow}[tool](table.to_arrow(), str(path), file_format)
    return path


def _write_duckdb(arrow, path, file_format):
    options = {"csv": "format csv", "tsv": "format csv, delimiter '\t'", "jsonl": "format json", "parquet": "format parquet"}
    _database().register("given", arrow)
    _database().execute(f"copy given to '{path}' ({options[file_format]})")


def _write_pandas(arrow, path, file_format):
    # With its default types, pandas would turn the integers of a column with NULLs into floats.
    frame = arrow.to_pandas(types_mapper={pa.int64(): pandas.Int64Dtype(), pa.bool_(): pandas.BooleanDtype()}.get)
    if file_format == "parquet":
        frame.to_parquet(path)
    elif file_format == "jsonl":
        frame.to_json(path, orient="records", lines=True, date_format="iso", date_unit="us", double_precision=15)
    else:
        frame.to_csv(path, sep=DELIMITERS[file_format], index=False)


def _write_pyarrow(arrow, path, file_format):
    if file_format == "parquet":
        parquet.write_table(arrow, path)
    elif file_format == "jsonl":  # pyarrow has no writer for JSON, so its users pass the rows to Python's.
        with open(path, "w", encoding="utf-8", newline="") as file:
            file.writelines(f"{json.dumps(row, default=str, ensure_ascii=False)}\n" for row in arrow.to_pylist())
    else:
        arrow_csv.write_csv(arrow, path, arrow_csv.WriteOptions(delimiter=DELIMITERS[file_format]))


def read(tool, fields, path, quoted_nulls=False):
    """Return the rows of a file as tuples. The tool is told the types, and that only an empty field means NULL.

    With `quoted_nulls`, the field `""` of a CSV or TSV file means NULL, too.
    In CSV and TSV, pandas reads an empty text as NULL, whether it is quoted or not. pandas and pyarrow both skip blank lines, so they
    lose the NULLs of a single column unless these are written as `""`.
    """
    file_format = path.suffix[1:]
    return {"duckdb": _read_duckdb, "pandas": _read_pandas, "pyarrow": _read_pyarrow}[tool](fields, str(path), file_format, quoted_nulls)


def _read_duckdb(fields, path, file_format, quoted_nulls):
    columns = {field.name: SQL_TYPES[field.kind] for field in fields}
    if file_format == "parquet":
        source = f"read_parquet('{path}')"
    elif file_format == "jsonl":
        source = f"read_json('{path}', format='newline_delimited', columns={columns})"
    else:
        dialect = f"""delim='{DELIMITERS[file_format]}', quote='"', escape='"', header=true, allow_quoted_nulls={quoted_nulls}"""
        source = f"read_csv('{path}', auto_detect=false, {dialect}, columns={columns})"
    return _database().execute(f"select * from {source}").fetchall()


def _read_pandas(fields, path, file_format, quoted_nulls):
    if file_format == "parquet":
        frame = pandas.read_parquet(path, dtype_backend="pyarrow")
    elif file_format == "jsonl":
        frame = pandas.read_json(path, lines=True, dtype=False, precise_float=True, dtype_backend="pyarrow")
    else:
        frame = pandas.read_csv(path, sep=DELIMITERS[file_format], dtype=str, keep_default_na=False, na_values=[""])
    return _typed_rows(pa.Table.from_pandas(frame, preserve_index=False), fields)


def _read_pyarrow(fields, path, file_format, quoted_nulls):
    if file_format == "parquet":
        return _typed_rows(parquet.read_table(path), fields)
    if file_format == "jsonl":
        # pyarrow would take texts that look like times for times.
        texts = pa.schema([(field.name, pa.string()) for field in fields if field.kind in ("str", "date", "datetime")])
        return _typed_rows(arrow_json.read_json(path, parse_options=arrow_json.ParseOptions(explicit_schema=texts)), fields)
    parsing = arrow_csv.ParseOptions(delimiter=DELIMITERS[file_format], newlines_in_values=True)
    types = Table(fields, ()).arrow_schema
    conversion = arrow_csv.ConvertOptions(
        column_types=types, null_values=[""], strings_can_be_null=True, quoted_strings_can_be_null=quoted_nulls
    )
    return _typed_rows(arrow_csv.read_csv(path, parse_options=parsing, convert_options=conversion), fields)


def _typed_rows(arrow, fields):
    def values(field):
        column = arrow.column(field.name)
        # pandas gives an arbitrary type to a column that has only NULLs.
        return (column if column.null_count == len(column) else column.cast(ARROW_TYPES[field.kind])).to_pylist()

    columns = map(values, fields)
    return list(zip(*columns, strict=True))
