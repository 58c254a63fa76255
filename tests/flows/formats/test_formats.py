"""Rows of files: the same however a file is written and cut, and an error that names place and remedy for what is none."""

from __future__ import annotations

import csv
import gzip
import io
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from operator import itemgetter
from pathlib import Path
from random import Random
from typing import Any
from uuid import UUID

import pytest
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st

from bloompy_mr.errors import DataError, InputError, JobError
from bloompy_mr.flows.formats import number_date_normalization
from bloompy_mr.flows.formats.reader import Bad
from tests.campaigns.seeds import Seeds
from tests.flows.harness import rows, saved, written

VISITS = "user, url, time: int"
FOUND = [("ann", "/a", 3), ("bob", "/b;c", 4)]
CELLS = st.text(st.sampled_from("ab ,;\"'\t\r\\é€😀#"), max_size=4)


# -- written in many ways, and cut anywhere


@pytest.mark.slow
@pytest.mark.parametrize("text", [
    "user,url,time\nann,/a,3\nbob,/b;c,4\n",
    "time,none,url,user\n3,x,/a,ann\n4,,/b;c,bob",
    "user;url;time\nann;/a;3\nbob;\"/b;c\";4\n",
    "user\turl\ttime\nann\t/a\t3\nbob\t/b;c\t4\n",
    "user, url, time\nann, \"/a\", 3\nbob, /b;c, 4\n",
    "\"User\",\"URL\",\"Time\"\n\"ann\",\"/a\",\"3\"\n\"bob\",\"/b;c\",\"4\"\n",
    "March\n\nuser,url,time\nann,/a,3\n\nbob,/b;c,4\n,,\n\n",
    "user,url,time\nann,/a,3\nuser,url,time\nbob,/b;c,4.0\n",
], ids=["plain", "other-columns", "semicolons", "tabs", "spaces", "quoted", "title", "joined"])  # fmt: skip
@pytest.mark.parametrize("how", ["utf-8", "utf-8-sig", "utf-16", "crlf", "cr", "gzip"])
def test_a_table_is_read_however_it_was_saved(tmp_path: Path, text: str, how: str):
    text = text.replace("\n", {"crlf": "\r\n", "cr": "\r"}.get(how, "\n"))
    data = text.encode(how if how.startswith("utf") else "utf-8")
    path = saved(tmp_path / "visits.csv", gzip.compress(data) if how == "gzip" else data)
    for split_bytes in (7, 30, 1 << 20):
        assert rows(path, VISITS, split_bytes=split_bytes) == FOUND
    assert [user for user, *_ in rows(path, VISITS, wanted={"user"})] == ["ann", "bob"]  # whatever is read, the records are the same
    assert len(rows(path, VISITS, wanted=set())) == 2


@pytest.mark.slow
@settings(max_examples=20)
@given(table=st.lists(st.tuples(CELLS, CELLS), max_size=8), split_bytes=st.integers(1, 60), seed=st.randoms(use_true_random=False))
def test_records_are_those_of_csv_wherever_a_file_is_cut(tmp_path_factory: Any, table: list[tuple[str, str]], split_bytes: int, seed: Any):
    lines = [line_of(record, seed.choice([csv.QUOTE_ALL, csv.QUOTE_MINIMAL])) for record in [("a", "b"), *table]]
    if any("\r" in line.replace('"', "") for line in lines):
        lines = [line.replace("\r", "") for line in lines]
    text = "".join(line + seed.choice(["\n", "\n", "\n\n"]) for line in lines)
    path = saved(tmp_path_factory.mktemp("cut") / "t.csv", text)
    records = [(line, tuple(*csv.reader([line]))) for line in lines[1:]]
    names = [[field.strip(" \t") for field in fields] for _, fields in records]
    assume(["b", "a"] not in names)
    # The header is no record, and neither are blank fields, unless they have quotes in a file that doesn't quote every field.
    keeps_quoted = not lines[0].startswith('"')
    expected = [
        fields
        for (line, fields), stripped in zip(records, names, strict=True)
        if stripped != ["a", "b"] and (any(stripped) or ('"' in line and (keeps_quoted or line.count('"') < 4)))
    ]
    options = {"delimiter": ",", "empty_records": False}
    assert sorted(rows(path, "a, b", split_bytes=split_bytes, **options)) == sorted(expected)
    wanted = rows(path, "a, b", wanted={"a", "b", "at"}, split_bytes=split_bytes, **options)
    assert sorted(wanted, key=itemgetter(3)) == rows(path, "a, b", wanted={"a", "b", "at"}, multiline=True, **options)
    for *_, at in wanted:
        assert text.encode()[at - 1 : at] == b"\n"


def line_of(record: tuple[str, ...], quoting: Any) -> str:
    out = io.StringIO(newline="")
    csv.writer(out, lineterminator="", quoting=quoting).writerow(record)
    return out.getvalue()


QUOTED = st.lists(st.text(st.sampled_from('aa,"'), max_size=3).map('"{}"'.format), min_size=1, max_size=3).map(",".join)


def strict_fields_of(line: str) -> list[str] | None:
    """Return the fields of a line, or None if it leaves a quote open or has text after a closing one."""
    try:
        return next(csv.reader([line], strict=True))
    except csv.Error:
        return None


@pytest.mark.slow
@settings(max_examples=40)
@given(lines=st.lists(QUOTED | st.text(st.sampled_from('aa,"'), min_size=1, max_size=4), min_size=1, max_size=3), width=st.integers(1, 3))
@example(lines=['"', 'aa"'], width=1)
@example(lines=['""a"'], width=1)
def test_quotes_mean_what_they_mean_to_csv(tmp_path_factory: Any, lines: list[str], width: int):
    lines = [line for line in lines if line.strip(",")] or ["a"]  # separators alone are no record
    found = list(map(strict_fields_of, lines))
    path = saved(tmp_path_factory.getbasetemp() / "quotes.csv", "\n".join(lines) + "\n")
    schema = ", ".join("abc"[:width])
    fitting = [tuple(fields) for fields in found if fields and len(fields) == width]
    others = [fields for fields in found if fields and len(fields) != width]
    if None not in found and not any(map(any, others)):  # what holds nothing is no record
        assert sorted(rows(path, schema, header=False, delimiter=",")) == sorted(fitting)
    else:
        with pytest.raises(InputError):
            rows(path, schema, header=False, delimiter=",")


# -- written and read back

TEXT = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=5)
LINE = TEXT.filter(lambda text: "\n" not in text and not text.endswith("\r") and not text.startswith("\ufeff"))
LONG = st.integers(-(2**63), 2**63 - 1)
@dataclass(frozen=True)
class Person:
    name: str
    seen: tuple[int, ...] = ()


class Color(Enum):
    RED, BLUE = "red", "blue"


COLUMNS: dict[str, Any] = {
    "str": TEXT,
    "int | None": st.none() | LONG,
    "float": st.floats(allow_nan=False, allow_infinity=False),
    "bool": st.booleans(),
    "date": st.dates(),
    "datetime": st.datetimes(),
    "Decimal | None": st.none() | st.decimals(-999, 999, places=3),
    "tuple[date, ...]": st.lists(st.dates(), max_size=2).map(tuple),
    "frozenset[str]": st.frozensets(TEXT, max_size=3),
    "tuple": st.lists(st.tuples(TEXT), max_size=2).map(tuple),
    "Person": st.builds(Person, TEXT, st.tuples(LONG)),
    "Color | None": st.sampled_from([None, *Color]),
    "UUID": st.uuids(),
}
MORE: dict[str, Any] = {
    "int": st.sampled_from([2**63, -(10**30)]),
    "datetime": st.datetimes(timezones=st.just(UTC)),
    "time": st.times(timezones=st.just(UTC)),
    "tuple": st.lists(TEXT | st.booleans() | st.none() | st.tuples(TEXT, LONG), max_size=3).map(tuple),
}
"""What Arrow has no types for, or has under another name."""
NAMED = {"date": date, "datetime": datetime, "time": time, "Decimal": Decimal, "Person": Person, "Color": Color, "UUID": UUID}


@pytest.mark.slow
@pytest.mark.parametrize(("columns", "names"), [
    (COLUMNS, ["o.csv", "o.tsv", "o.jsonl", "o.rows", "o.parquet", "o.csv.gz", "o.rows.gz"]),
    (MORE, ["o.csv", "o.jsonl", "o.rows", "o.jsonl.xz", "o.rows.xz"]),
], ids=["plain", "more"])  # fmt: skip
@settings(max_examples=8)
@given(data=st.data())
def test_what_is_written_is_read_again(tmp_path_factory: Any, columns: dict[str, Any], names: list[str], data: st.DataObject):
    if "o.parquet" in names:
        pytest.importorskip("pyarrow")  # Otherwise Hypothesis would take the missing package for a failure, and shrink it.
    schema = "key: int -> " + ", ".join(f"c{i}: {kind}" for i, kind in enumerate(columns))
    table = data.draw(st.lists(st.tuples(st.integers(0, 99), *columns.values()), max_size=4))
    directory = tmp_path_factory.mktemp("written")
    for name in names:
        path = written(directory / name, schema, table, NAMED, escape_formulas=False)
        read = rows(path, schema, scope=NAMED, **({"multiline": True} if "sv" in name else {}))
        assert read == table, name
        assert [list(map(type, row)) for row in read] == [list(map(type, row)) for row in table]


@pytest.mark.parametrize("name", ["o.csv", "o.tsv"])
def test_rows_that_look_like_none_are_read_again(tmp_path: Path, name: str):
    table = [("", ""), ("a", "c"), (" ", "\t"), ("x", "y")]
    for schema, some in (("a, b ->", table), ("a: int | None, b: str | None ->", [(None, None)]), ("a ->", [("",), ("b",), (" ",)])):
        assert rows(written(tmp_path / name, schema, some), schema) == some


@pytest.mark.slow
@settings(max_examples=15)
@given(st.lists(LINE))
def test_lines_are_read_again(tmp_path_factory: Any, lines: list[str]):
    path = written(tmp_path_factory.mktemp("lines") / "o.txt", "text: str ->", [(line,) for line in lines])
    assert [text for (text,) in rows(path)] == lines


@pytest.mark.parametrize(("name", "schema", "value"), [
    ("o.csv", "a: str | None ->", ""),
    ("o.csv", "a: tuple ->", (date(2024, 1, 1),)),
    ("o.csv", "a: int ->", 1.5),
    ("o.csv", "a ->", "half \ud83d"),
    ("o.jsonl", "a: float ->", float("inf")),
    ("o.jsonl", "a ->", (float("nan"),)),
    ("o.jsonl", "a ->", "half \ud83d"),
    ("o.txt", "a ->", "two\nlines"),
    ("o.txt", "a, b ->", "two columns"),
    ("o.parquet", "a ->", (1, "mixed")),
    ("o.parquet", "a: int ->", 2**64),
    ("o.parquet", "a: tuple ->", (frozenset([1]),)),
    ("o.parquet", "a ->", time(1, tzinfo=UTC)),
    ("o.parquet", "a: tuple[time, ...] ->", (time(1, tzinfo=UTC),)),
], ids=str)  # fmt: skip
def test_what_would_be_read_as_something_else_is_refused(tmp_path: Path, name: str, schema: str, value: Any):
    with pytest.raises((DataError, JobError)):
        written(tmp_path / name, schema, [(value,) * (schema.partition("[")[0].count(",") + 1)], NAMED)


# -- values


@pytest.mark.slow
@pytest.mark.parametrize("columns", ["a, b", "a, b: int", "a, b: int | None", "b: int"])
@pytest.mark.parametrize("text", [
    "a,b\nx,1\n,\n , \n\t,\na,b\n,\ny,2\n,\n",
    '"a","b"\n"x","1"\n"",""\n,\n"a","b"\n"y","2"\n"",""\n',
    'a,b\nx,1\n,\n"y",2\na,b\n\n',
], ids=["plain", "all-quoted", "some-quoted"])  # fmt: skip
def test_what_is_no_record_does_not_hang_on_types(tmp_path: Path, columns: str, text: str):
    path = saved(tmp_path / "t.csv", text)
    declared = {} if columns.endswith("int") else {"empty_records": False}  # Without a required number, these lines could be records.
    for more in ({}, {"split_bytes": 8}, {"multiline": True}, {"bad": 0.1}):
        options = declared | more
        assert [row[-1] for row in rows(path, columns, **options)] == ([1, 2] if "int" in columns else ["1", "2"])  # type: ignore[arg-type]
        assert len(rows(path, columns, wanted=set(), **options)) == 2  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "text", "value"), [
    ("int", "007", 7), ("int", " 12 ", 12), ("int", "12.0", 12), ("int", "9007199254740993.0", 9007199254740993), ("int | None", " ", None),
    ("int", "-0.00", 0), ("date", " 2024-03-31", date(2024, 3, 31)), ("bool | None", " yes ", True), ("str | None", " ", " "), ("float", "1e3", 1000.0), ("float", ".5", 0.5), ("int", "−5", -5), ("Decimal", "−5.1", Decimal("-5.1")), ("float", "-0", -0.0), ("bool", "TRUE", True),
    ("bool", "no", False), ("date", "2024-03-31", date(2024, 3, 31)), ("datetime", "2024-03-31 12:00", datetime(2024, 3, 31, 12)),
    ("datetime", "20240331", datetime(2024, 3, 31)), ("Decimal", "1.10", Decimal("1.10")), ("int | None", "", None), ("str", "", ""),
    ("str | None", "", None), ("tuple[int, ...]", "[1, 2]", (1, 2)),
])  # fmt: skip
def test_texts_become_values(tmp_path: Path, kind: str, text: str, value: Any):
    (found,) = rows(saved(tmp_path / "t.csv", f'a;b\n{text};1\n'), f"a: {kind}, b", scope=NAMED)
    assert repr(found) == repr((value, "1"))


@pytest.mark.slow
@pytest.mark.parametrize(("options", "kind", "texts", "found"), [
    ({"null": "NA"}, "int | None", ["NA", " NA", "", "7"], [None, None, None, 7]),
    ({"null": ("-999", "n/a")}, "int | None", ["-999 ", "n/a", "-99"], [None, None, -99]),
    ({"null": ["NA"]}, "str | None", ["NA", " NA", "na"], [None, " NA", "na"]),
    ({"null": "NA"}, "str", ["NA", ""], ["NA", ""]),
    ({"decimal": ","}, "float", ["1,5", "-2", "1,5e3", " ,5"], [1.5, -2.0, 1500.0, 0.5]),
    ({"decimal": ",", "thousands": "."}, "float", ["1.250.000,5", "-1.250", "1250,25"], [1250000.5, -1250.0, 1250.25]),
    ({"thousands": ","}, "int | None", ["1,250", "12,000.0", "", "999"], [1250, 12000, None, 999]),
    ({"thousands": " "}, "Decimal", ["1 250.10", "1\xa0250", "1\u202f250"], [Decimal("1250.10"), Decimal(1250), Decimal(1250)]),
    ({"thousands": "'"}, "int", ["1'250", "1’250"], [1250, 1250]),
    ({"dates": "%d.%m.%Y"}, "date | None", ["31.03.2024", "1.4.2024 ", "2024-04-02", ""], [date(2024, 3, 31), date(2024, 4, 1), date(2024, 4, 2), None]),
    ({"dates": ("%d.%m.%Y", "%d.%m.%Y %H:%M")}, "datetime", ["31.03.2024", "31.03.2024 14:05"], [datetime(2024, 3, 31), datetime(2024, 3, 31, 14, 5)]),
], ids=str)  # fmt: skip
def test_files_may_write_values_otherwise(tmp_path: Path, options: dict[str, Any], kind: str, texts: list[str], found: list[Any]):
    path = saved(tmp_path / "t.csv", "a|b\n" + "".join(f"{text}|x\n" for text in texts))
    assert [value for value, _ in rows(path, f"a: {kind}, b", scope=NAMED, **options)] == found
    path = saved(tmp_path / "t.txt", texts[0])
    assert rows(path, f"a: {kind}", scope=NAMED, **options) == [(found[0],)]


@pytest.mark.slow
@pytest.mark.parametrize(("options", "kind", "text"), [
    ({"decimal": ",", "thousands": "."}, "int", "1.25"), ({"thousands": ","}, "float", "0,125"), ({"thousands": ","}, "int", "1250,000"),
    ({"thousands": ","}, "float", "1.5,000"), ({"thousands": ","}, "float", "1,25"), ({"decimal": ","}, "float", "1.5"),
    ({"decimal": ",", "thousands": "."}, "float", "1,250.5"), ({"decimal": ","}, "int", "1.250"), ({"null": "NA"}, "int", "NA"),
    ({"dates": "%Y-%d-%m"}, "date", "2024-03-31"), ({"dates": "%d.%m.%Y %H:%M"}, "date", "31.03.2024 10:00"),
], ids=str)  # fmt: skip
def test_what_is_written_otherwise_than_declared_is_never_guessed(tmp_path: Path, options: dict[str, Any], kind: str, text: str):
    with pytest.raises(InputError, match=f"line 1: a is '{text}'"):
        rows(saved(tmp_path / "t.txt", text), f"a: {kind}", scope=NAMED, **options)


@pytest.mark.campaign(size=50)
def test_orders_by_day_need_no_strptime_for_each(seeds: Seeds):
    """A sum of 5 million orders by day, written as 31.03.2024, would take ten times as long."""
    before = number_date_normalization._plain_date.cache_info().misses
    for seed in seeds:
        random = Random(seed)
        how = random.choice("./- ").join(random.sample(["%d", "%m", "%Y"], 3)) + random.choice(["", " %H:%M", "T%H:%M:%S"])
        days = [datetime(1000, 1, 1) + timedelta(minutes=random.randrange(5 * 10**8)) for _ in range(9)]
        texts = [day.strftime(how) for day in days]
        assert [datetime.fromisoformat(one) for one in number_date_normalization.plain_dates(texts, (how,), False, True)] == [datetime.strptime(one, how) for one in texts]
    assert number_date_normalization._plain_date.cache_info().misses == before
    with pytest.raises(ValueError, match="not a date"):  # 0 is itself there, and no digit of the day
        number_date_normalization.plain_dates(["31.03.2024 10:00"], ("%d.%m.%Y 00:00",), True, True)


# -- what is wrong


def test_errors_of_lines_and_bytes_say_what_helps(tmp_path: Path):
    for name, text, schema, hint in (
        ("t.tsv", "a\tb\nGrüße aus\tKöln\n".encode("cp1252"), "a", "--encoding cp1252 reads 'Grüße aus\\tKöln'"),
        ("t.jsonl", b'{"a": 1}\n{"a": 2,}\n', "a", "correct the line"),
        ("t.jsonl", b'{"a": 1}\n// two\n', "a", "remove the line if it is not a record"),
        ("t.jsonl", b'{"a":\n1}\n', "a: str | None", "jq -c ."),
    ):
        with pytest.raises(InputError) as caught:
            rows(saved(tmp_path / name, text), schema)
        assert hint in (caught.value.hint or "")


@pytest.mark.slow
@pytest.mark.parametrize(("text", "schema", "options", "message", "hint"), [
    ("user,url\na,b\n", "usr", {}, "no column 'usr': its header, line 1, is 'user', 'url'", "did you mean 'user'?"),
    ("ann,3\nbob,4\n", "user, time: int", {}, "no column 'user'", "header=False"),
    ("a,b\n1,2\nx,3\n", "a: int", {}, "line 3: a is 'x', but must be int: 'x,3'", "bad=0.01"),
    ("a;b\n3,14;2\n", "a: float", {}, "line 2: a is '3,14', but must be float", 'declare decimal=","'),
    ("a,b\n31.03.2024,2\n", "a: date", {}, "line 2: a is '31.03.2024', but must be date", 'declare dates="%d.%m.%Y"'),
    ("a,b\n,2\n", "a: int", {}, "line 2: a is '', but must be int", '"a: int | None"'),
    ("a,b\n1,2,3\n", "a", {}, "line 2: has 3 fields, not 2", "put quotes around fields"),
    ("a,b\n1\n", "a", {}, "line 2: has 1 field, not 2", "write empty fields"),
    ("1,2,3\n", "a, b", {"header": False}, "line 1: has 3 fields, not 2", "declare all columns"),
    ("a,b,b\n1,2,3\n", "a, b", {}, "several columns 'b': its header, line 1, is 'a', 'b', 'b'", "its own name"),
    ("a,bb,bb\n1,2,3\n", "a, b: int", {}, "no column 'b'", 'declare it "b: int | None"'),
    ("a,user\n1,2\n", "a, usr: int | None", {}, "no column 'usr'", "did you mean 'user'?"),
    ("a,b\n1,\"2\n3,4\n", "a", {"bad": 0.9}, "line 2: a quote is still open", "multiline=True"),
    ("a,b\n1,2\n3,\"4\n", "a", {"bad": 0.9}, "line 3: a quote is still open", "multiline=True"),
    ("a,b\n1,\"2\n3,4\n", "a", {"multiline": True}, "line 2: a quote opens here, and never closes", "QUOTE_NONE"),
    ("a,b\n1,2\n,,3\n", "a", {"multiline": True}, "line 3: has 3 fields, not 2", "put quotes around fields"),
    ("a,b\n1,2\r3,4\n", "a", {"multiline": True}, "line 2: is not a valid record (new-line character seen in unquoted field", "bad=0.01"),
])  # fmt: skip
def test_errors_name_place_and_remedy(tmp_path: Path, text: str, schema: str, options: dict[str, Any], message: str, hint: str):
    with pytest.raises(InputError) as caught:
        rows(saved(tmp_path / "t.csv", text), schema, scope=NAMED, **options)
    assert message in caught.value.message
    assert hint in (caught.value.hint or "")


def written_by_arrow(path: Path, columns: dict[str, Any], **options: Any) -> None:
    import pyarrow
    from pyarrow import parquet

    parquet.write_table(pyarrow.table(columns), path, **options)


@pytest.mark.parametrize("kind", ["csv", "parquet"])
def test_older_files_lack_columns_that_may_be_none(tmp_path: Path, caplog: pytest.LogCaptureFixture, kind: str):
    for name, table in (("1", {"a": [1]}), ("2", {"b": ["x"], "a": [2]}), ("3", {"a": [3]})):
        path = tmp_path / f"{name}.{kind}"
        if kind == "csv":
            saved(path, "".join(",".join(map(str, one)) + "\n" for one in (table, *zip(*table.values(), strict=True))))
        else:
            written_by_arrow(path, table)
    assert rows(tmp_path, "b: str | None, a: int") == [(None, 1), ("x", 2), (None, 3)]
    assert [one[0] for one in rows(tmp_path, "b: str | None, a: int", wanted={"b"})] == [None, "x", None]
    assert not caplog.records
    assert rows(tmp_path / f"1.{kind}", "other: str | None, a: int", may_lack="other") == [(None, 1)]
    with pytest.raises(InputError, match="has no column 'other'"):
        rows(tmp_path, "other: str | None, a: int")
    with pytest.raises(InputError, match=f"1.{kind}.* has no column 'b'") as caught:
        rows(tmp_path, "a: int, b")
    assert 'declare it "b: str | None"' in (caught.value.hint or "")


def test_an_encoding_may_say_what_becomes_of_other_bytes(tmp_path: Path):
    path = saved(tmp_path / "t.txt", b"x\xff\n")
    assert rows(path, encoding="utf-8:replace") == rows(path, encoding="utf-8", errors="replace") == [("x\ufffd",)]


def test_bad_records_are_skipped_counted_and_kept(tmp_path: Path):
    good = "".join(f"{i},x\n" for i in range(50))
    path = saved(tmp_path / "t.csv", b"a,b\n" + good.encode() + b"1\n2,\xff\n\nx,y\n,\n" + good.encode())
    for split_bytes in (1 << 20, 64):
        bad = Bad()
        found = rows(path, "a: int, b", bad=0.1, wanted={"b"}, bad_found=bad, split_bytes=split_bytes)
        assert found == [(None, "x")] * 100 or [row[1] for row in found] == ["x"] * 100
        assert (bad.count, bad.good) == (3, 100)
        assert [(one.line, one.why) for one in bad.first] == [
            (52, "has 1 field, not 2"), (53, "has bytes that are not valid in the encoding"), (55, "a is 'x', but must be int")
        ]  # fmt: skip
    bad.check("t", 0.03)
    with pytest.raises(InputError, match="3 of 103 records of t are bad, more than bad=0.01 allows"):
        bad.check("t", 0.01)


def test_fields_of_objects_are_found_by_name(tmp_path: Path):
    text = '{"b": "x", "c": {"d": 1}, "a": 1}\n\n{"a": 2, "b": null}\n'
    path = saved(tmp_path / "t.jsonl", text)
    for split_bytes in (5, 1 << 20):
        assert rows(path, "a: int, b: str | None", split_bytes=split_bytes) == [(1, "x"), (2, None)]
    path = saved(tmp_path / "n.jsonl", '{"a": 3.0, "b": "1.5"}\n{"a": "4", "b": 2}\n')
    assert rows(path, "a: int, b: float") == [(3, 1.5), (4, 2.0)]
    with pytest.raises(InputError, match="line 1: a is 3.5"):
        rows(saved(tmp_path / "n.jsonl", '{"a": 3.5}\n'), "a: int")
    path = saved(tmp_path / "t.jsonl", '{"@at": 1, "b": "x"}\n{"@at": 2}\n')
    assert rows(path, "at, b: str | None") == [(1, "x"), (2, None)]
    saved(tmp_path / "u.jsonl", '{"b": null, "At": 3}\n{"b": "y", "At": 4}\n{"At": 5, "B": "not b"}\n')
    for split_bytes in (5, 1 << 20):  # each file is asked for its own names
        found = rows(tmp_path / "[tu].jsonl", "at: int | None, b: str | None", split_bytes=split_bytes)
        assert found == [(1, "x"), (2, None), (3, None), (4, "y"), (5, None)]
    with pytest.raises(InputError, match="no column 'bb': the first objects have '@at', 'b'"):
        rows(path, "bb")
    with pytest.raises(InputError, match="line 2: b is missing"):
        rows(path, "b")
    path = saved(tmp_path / "t.jsonl", text)
    with pytest.raises(InputError, match="line 3: b is missing"):
        rows(path, "a: int, b: str")
    for number in ("NaN", "-Infinity"):
        with pytest.raises(InputError, match=f"line 2: a is {number}, which is not valid JSON") as caught:
            rows(saved(tmp_path / "t.jsonl", f'{{"a": 1}}\n{{"a": {number}}}\n'), "a: float")
        assert "a: float | None" in (caught.value.hint or "")
    with pytest.raises(InputError, match="line 1: is not a JSON object"):
        rows(saved(tmp_path / "t.jsonl", '{"a":\n1}\n'), "a: str | None")


def test_no_number_is_rounded_or_made_of_a_name(tmp_path: Path):
    exact = Decimal("0.12345678901234567890123")
    text = f'{{"a": {exact}, "b": {exact}}}\n{{"a": "{exact}"}}\n{{"a": 2}}\n'
    path = saved(tmp_path / "t.jsonl", text)
    assert rows(path, "a: Decimal, b: float | None", scope=NAMED) == [(exact, float(exact)), (exact, None), (2, None)]
    assert rows(saved(tmp_path / "t.jsonl", f'{{"a": [{exact}]}}'), "a: tuple[Decimal, ...]", scope=NAMED) == [((exact,),)]
    for number in ("12345678901234567.0", "9007199254740993.0"):
        with pytest.raises(InputError, match="a is [0-9.e+]* .float., but must be int"):
            rows(saved(tmp_path / "t.jsonl", f'{{"a": {number}}}'), "a: int")
    for text in ("1e3", "1E3", "12.5", "1.0e1"):
        with pytest.raises(InputError, match=f"a is '{text}', but must be int"):
            rows(saved(tmp_path / "t.csv", f"a,b\n{text},x\n7,y\n"), "a: int")
        with pytest.raises(InputError, match=f"a is '{text}', but must be int"):
            rows(saved(tmp_path / "t.jsonl", f'{{"a": "{text}"}}'), "a: int")
    for kind in ("int", "float", "Decimal"):
        with pytest.raises(InputError, match=f"a is '12_34', but must be {kind}"):
            rows(saved(tmp_path / "t.csv", "a,b\n12_34,x\n"), f"a: {kind}", scope=NAMED)


def test_row_groups_are_pieces(tmp_path: Path):
    import pyarrow

    at = pyarrow.array([1_700_000_000_000_000_001] * 100, pyarrow.timestamp("ns"))
    written_by_arrow(tmp_path / "t.parquet", {"n": range(100), "First Name": ["x"] * 100, "at": at}, row_group_size=7)
    for split_bytes in (1, 2000, 1 << 20):
        found = rows(tmp_path / "t.parquet", "first_name, n: int", wanted={"n", "first_name", "at"}, split_bytes=split_bytes)
        assert [(row[0], row[1], row[3]) for row in found] == [("x", i, i) for i in range(100)]
    assert rows(tmp_path / "t.parquet", "at")[0] == (datetime(2023, 11, 14, 22, 13, 20),)
    assert len(rows(tmp_path / "t.parquet", "n", wanted=set())) == 100
    with pytest.raises(InputError, match="no column 'm': its columns are 'n'"):
        rows(tmp_path / "t.parquet", "m")
