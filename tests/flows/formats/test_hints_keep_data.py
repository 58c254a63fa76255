"""Damages files, and follows each hint mechanically. The result must be the right records or another error."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.file_discovery import find_files
from bloompy_mr.flows.formats.options import FileOptions
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.io.file_systems import files_of
from tests.campaigns.seeds import Seeds
from tests.flows.harness import rows, saved

SCHEMA = "id: int, name, note, age: int"
TEXTS = ["Al", "Jo, Doe", 'say "hi"', "", ",x", "x,", '"', "a b", "two\nlines", "end\n"]
OPTIONS = {
    "multiline=True": {"multiline": True},
    "quoting=csv.QUOTE_NONE": {"quoting": csv.QUOTE_NONE},
    'escapechar="\\\\"': {"escapechar": "\\"},
}


def error_of(path: Path, schema: str, **options: Any) -> InputError:
    with pytest.raises(InputError) as caught:
        rows(path, schema, scope={"Decimal": Decimal}, **options)
    return caught.value


def outcomes(path: Path, options: dict[str, Any]) -> Iterator[tuple[dict[str, Any], list[Any]]]:
    """Read a file. After an error, declare each option that the hint names, and go on. Yield the options and rows of every success."""
    try:
        yield options, sorted(rows(path, SCHEMA, **options))
    except InputError as error:
        for words, more in OPTIONS.items():
            if words in (error.hint or "") and not more.keys() <= options.keys():
                yield from outcomes(path, options | more)


def random_file(random: Random, texts: list[str], **dialect: Any) -> tuple[list[Any], str]:
    table = [(i, random.choice(texts), random.choice(texts), 20 + i) for i in range(random.randint(2, 5))]
    out = io.StringIO()
    quoting = random.choice([csv.QUOTE_MINIMAL, csv.QUOTE_NONNUMERIC, csv.QUOTE_ALL])
    options: dict[str, Any] = {"delimiter": random.choice(",;\t"), "lineterminator": random.choice(["\n", "\r\n"]), "quoting": quoting}
    csv.writer(out, **options | dialect).writerows([("id", "name", "note", "age"), *table])
    return table, out.getvalue()


def without_quotes(table: list[Any]) -> list[Any]:
    return [(key, name.replace('"', ""), note.replace('"', ""), age) for key, name, note, age in table]


def letters_of(record: Any) -> tuple[int, str, int]:
    key, name, note, age = record
    return key, re.sub(r'[",;\t]', "", name + note), age


@pytest.mark.slow
@pytest.mark.campaign(size=400)
def test_a_missing_or_stray_quote_never_costs_a_record(seeds: Seeds, tmp_path: Path):
    results = {"read": 0, "refused": 0}
    for seed in seeds:
        random = Random(seed)
        table, text = random_file(random, TEXTS)
        path = saved(tmp_path / "t.csv", text)
        assert [found for _, found in outcomes(path, {})] == [table], text  # The hints lead somewhere.
        quotes = [match.start() for match in re.finditer('"', text)]
        field_starts = [match.end() for match in re.finditer(r"[,;\t\n](?=\w)", text)]
        if quotes and random.random() < 0.7:
            at = random.choice(quotes)
            damaged = text[:at] + text[at + 1 :]
        else:
            at = random.choice(field_starts or quotes)
            damaged = f'{text[:at]}"{text[at:]}'
        successes = list(outcomes(saved(path, damaged), {}))
        for options, found in successes:
            # A line such as `2,",",x",22` is valid for `csv`, so the damaged record may have its two texts divided at another place.
            # But all records are there with all their characters, and no other record has changed.
            assert list(map(letters_of, found)) == list(map(letters_of, table)), (damaged, options)
            assert len(set(without_quotes(found)) - set(without_quotes(table))) <= 1, (damaged, options)
        results["read" if successes else "refused"] += 1
    if seeds.are_fixed:
        assert min(results.values()) > 10


def test_skipping_bad_records_does_not_hide_merged_ones(tmp_path: Path):
    path = saved(tmp_path / "t.csv", 'id,name,note,age\n1,"Jo, Doe,x,25\n2,Al,y,30\n3,"Bob",z,35\n')
    bad = Bad()
    error = error_of(path, SCHEMA, multiline=True, bad=0.9, bad_found=bad)
    assert "line 2: a quote opens here" in error.message
    assert "multiline" not in (error.hint or "")


def test_a_record_may_be_longer_than_a_batch(tmp_path: Path):
    text = "a long line of text\n" * 8000
    assert rows(saved(tmp_path / "t.csv", f'a\n"{text}"\n'), "a", multiline=True) == [(text,)]


@pytest.mark.slow
@pytest.mark.campaign(size=60)
def test_quotes_that_a_backslash_escapes_are_not_misread(seeds: Seeds, tmp_path: Path):
    for seed in seeds:
        random = Random(seed)
        table, text = random_file(random, ["Al", 'say "hi"', '5" nail', 'a "b", c'], doublequote=False, escapechar="\\", quoting=csv.QUOTE_ALL)
        assert [found for _, found in outcomes(saved(tmp_path / "t.csv", text), {})] == [table], text
    assert rows(saved(tmp_path / "t.csv", 'a,b\n"C:\\",1\n'), "a, b") == [("C:\\", "1")]


def test_reading_by_columns_notices_such_quotes_too(tmp_path: Path):
    from bloompy_mr.flows.columns.files import reader_dispatch

    path = saved(tmp_path / "t.csv", "a,b\n" + "x,1\n" * 100 + '"say \\"hi\\"",2\n')
    data_set = find_files(str(path), FileOptions(), [Column("a")], b"", 1 << 20)
    with pytest.raises(InputError, match="line 102: has a backslash before a quote"):
        list(reader_dispatch.tables(data_set.reader, files_of(str(path)), data_set.splits[0].split, {0: str}, Bad()))


@pytest.mark.parametrize(("kind", "first", "later", "options"), [
    ("float", "$1,250.50", "$1,25", {}), ("float", "$1,250.50", "$0,125", {}), ("float", "1.250,5 €", "1.5 €", {}),
    ("float", "12,5 %", "1.250 %", {}), ("float", "(12)", "1.250", {"decimal": ",", "thousands": "."}), ("bool", "on", "maybe", {}),
], ids=str)  # fmt: skip
def test_the_code_of_a_hint_refuses_values_that_it_was_not_made_for(tmp_path: Path, kind: str, first: str, later: str, options: Any):
    convert = conversion(error_of(saved(tmp_path / "t.csv", f"x|y\n{first}|\n"), f"x: {kind}", **options))
    convert(first)
    with pytest.raises((TypeError, KeyError)):
        convert(later)


def conversion(error: InputError) -> Any:
    """Return the code in a hint as a function of the value."""
    code = (error.hint or "").partition("convert it in the rule: ")[2].partition("; ")[0]
    return eval(f"lambda value: {code.replace('row.x', 'value')}", {"re": re})


def test_the_code_of_a_hint_keeps_missing_values_fractions_and_truths(tmp_path: Path):
    convert = conversion(error_of(saved(tmp_path / "t.csv", "x,y\n$5,\n"), "x: int | None", null="-999"))
    assert [convert("$5"), convert("-999")] == [5, None]
    path = tmp_path / "t.jsonl"
    convert = conversion(error_of(saved(path, '{"x": "n/a"}\n'), "x: int | None"))
    assert [convert("n/a"), convert(None), convert(3)] == [None, None, 3]
    with pytest.raises(ValueError, match="1.5"):
        convert(1.5)
    convert = conversion(error_of(saved(path, '{"x": "n/a"}\n{"x": "t"}\n{"x": false}\n'), "x: bool"))
    assert [convert("t"), convert(False)] == [True, False]


def test_no_hint_rounds_a_long_number(tmp_path: Path):
    path = saved(tmp_path / "t.jsonl", "".join(json.dumps({"x": x}) + "\n" for x in (2**53 + 1, 1.5)))
    assert '"x: Decimal"' in (error_of(path, "x: int").hint or "")
    assert rows(path, "x: Decimal", scope={"Decimal": Decimal}) == [(2**53 + 1,), (Decimal("1.5"),)]


@pytest.mark.slow
@pytest.mark.parametrize(("text", "schema", "hint"), [
    ("id,n\n1,5\n2,6\nTotal,11\n", "id: int, n: int", "if this is a line of totals, remove it"),
    ("id,n\n1,5\n2,6\n,11\n", "id: int, n: int", "if this is a line of totals, remove it"),
    pytest.param("id,n\n" + "1000000,5\n" * 8000 + ",40000\n", "id: int, n: int", "if this is a line of totals", id="totals of several batches"),
    ('n,size\na,"5 nails\nb,6\nc,7"\n', "n, size", ".*multiline=True, but the next lines look like records"),
    ("id,n\n,kg\n1,5\n2,6\n", "id: int, n: int", "if this is a line of units, remove it"),
    ("id,n\n1,5\n2,6\n,12\n", "id: int, n: int", "if it may be empty"),
    ("1,5\nid,n\n2,6\n", "id: int, n: int", "line 2 is the header: move it to the top"),
    ('a,b,c\n"x,"y",1\n', "a, b, c", "add the quote that is missing"),
    ('"a\nb",c\n1,2\n', "a_b, c", "add the quote that is missing; .* declare multiline=True"),
    ("a b\n1 2\n", "a, b", 'declare delimiter=" "'),
    ("a,b\n+49 301 234,x\n", "a: int", "if that is a phone number"),
    ("n,land\nNA,NA\n", "n: int, land: str | None", ".*null also applies to the texts in land"),
    ("n;x\n1.250.000;1.125\n", "n: int, x: float", ".*1.250 in x then means 1250"),
    ("price1,other\n1,2\n", "price1, price2", "if some files lack it"),
])  # fmt: skip
def test_the_hint_begins_with_the_remedy_that_keeps_the_records(tmp_path: Path, text: str, schema: str, hint: str):
    assert re.match(hint, error_of(saved(tmp_path / "t.csv", text), schema).hint or "")
