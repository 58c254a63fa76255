"""Both engines read the rows that DuckDB, pandas or pyarrow has written, or refuse the file and name the cause."""

import json
from collections import Counter
from dataclasses import replace
from datetime import datetime, time
from itertools import product
from random import Random

import pytest

from bloompy_mr.errors import InputError
from tests.flows import harness
from tests.flows.formats.engines import ENGINES
from tests.flows.formats.foreign_tables import DELIMITERS, FORMATS, SCOPE, TOOLS, Table, random_fields, random_table, write

pytestmark = pytest.mark.slow

REMEDIES = {"multiline=True": {"multiline": True}, "empty_records=True": {"empty_records": True}}
"""The causes that a declaration can remove, by the words with which the error names them."""


def as_written(tool, table, path):
    """Return the table without the differences that its file does not record, or that the manual says a declaration ignores."""
    rows = [list(row) for row in table.rows]
    fields = list(table.fields)
    for i, field in enumerate(table.fields):
        if path.suffix[1:] in DELIMITERS and field.kind == "str" and field.optional:  # With `| None`, an empty field is None.
            for row in rows:
                row[i] = row[i] or None
        elif (tool, path.suffix, field.kind) == ("pandas", ".jsonl", "float"):  # pandas writes at most 15 places.
            for row, line in zip(rows, path.read_bytes().splitlines(), strict=True):
                row[i] = json.loads(line)[field.name]
        elif (tool, path.suffix, field.kind) == ("pandas", ".jsonl", "date"):  # pandas writes a date as midnight.
            fields[i] = replace(field, kind="datetime")
            for row in rows:
                row[i] = row[i] and datetime.combine(row[i], time())
    return Table(tuple(fields), tuple(map(tuple, rows)))


def ambiguities(parts, file_format):
    """Return the causes for which a file that joins these tables may be refused, by the words with which the error must name them."""
    if file_format == "parquet":
        return {"several Parquet files"} if len(parts) > 1 else set()
    if file_format == "jsonl":
        return set()
    causes = set()
    if any("\n" in text for part in parts for text in part.texts):
        causes.add("multiline=True")
    if any(all(value is None or not str(value).strip(" \t") for value in row) for part in parts for row in part.rows):
        causes.add("empty_records=True")
    if any(part.names != parts[0].names for part in parts):
        causes.add("second header")
    if len(parts) > 1 and len(parts[0].fields) == 1:
        causes.add("repeats the header")
    return causes


def written_files(seed, folder):
    """Yield a path and the tables in it, for each format and tool. Some files join two tables, as `cat` does."""
    random = Random(seed)
    fields = random_fields(random)
    first = random_table(random, fields)
    second = random_table(random, fields)
    if random.random() < 0.3:
        second = second.reordered(random.sample(second.names, len(fields)))
    for file_format, tool in product(FORMATS, TOOLS):
        path = write(tool, first, folder / f"{tool}.{file_format}")
        parts = [as_written(tool, first, path)]
        yield path, parts
        other_tool = random.choice(TOOLS)
        other_path = write(other_tool, second, folder / f"second.{file_format}")
        parts = [*parts, as_written(other_tool, second, other_path)]
        if random.random() < 0.5 and set(parts[0].fields) == set(parts[1].fields):
            yield harness.saved(folder / f"{tool}+{other_tool}.{file_format}", path.read_bytes() + other_path.read_bytes()), parts


def outcome_of(engine, path, parts):
    """Read a file, follow the hints of its errors, and check the rows. Return "read", "read after a hint" or "refused"."""
    causes = ambiguities(parts, path.suffix[1:])
    options = {}
    while True:
        try:
            rows = engine(harness.declared(path, parts[0].schema, SCOPE, **options))
            break
        except InputError as error:
            message = f"{error} {error.hint}"
        cause = next((cause for cause in sorted(causes) if cause in message), None)
        assert cause, f"{message}\n{path.read_bytes()}"
        if cause not in REMEDIES:
            return "refused"
        causes.remove(cause)
        options |= REMEDIES[cause]
    expected = [row for part in parts for row in part.reordered(parts[0].names).rows]
    assert sorted(map(repr, rows)) == sorted(map(repr, expected)), path.read_bytes()
    return "read after a hint" if options else "read"


@pytest.mark.campaign(size=20, regressions=[100])
def test_files_of_other_tools_give_their_rows_or_a_refusal(seeds, tmp_path):
    outcomes = Counter()
    for seed in seeds:
        for path, parts in written_files(seed, tmp_path):
            outcomes.update((len(parts), outcome_of(engine, path, parts)) for engine in ENGINES)
    assert not outcomes[1, "refused"], "a declaration can read every file as its tool has written it"
    if seeds.are_fixed:
        assert outcomes[1, "read"] > 4 * outcomes[1, "read after a hint"] > 0
        assert outcomes[2, "read"] + outcomes[2, "read after a hint"] > outcomes[2, "refused"] > 0
