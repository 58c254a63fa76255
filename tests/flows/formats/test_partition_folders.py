"""Folders such as `shop=north/` as columns, the folders that a run skips, and tables with a log."""

import os
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from pathlib import Path

import pytest

from bloompy import agg, interface, invariant, param, rule
from bloompy.errors import InvariantViolation, KeyConflict
from bloompy_mr import Flow, files
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.formats.schema_inference import infer_schema
from tests.flows.harness import rows
from tests.flows.inprocess import InProcess

MISSING = "__HIVE_DEFAULT_PARTITION__"
UNREADABLE = "PK\x03\x04\0"


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def save(texts):
    """Write files below the folder `t`."""
    for name, text in texts.items():
        Path("t", name).parent.mkdir(parents=True, exist_ok=True)
        Path("t", name).write_text(text)


def result(flow, **options):
    flow.run(**options)
    return sorted(map(tuple, flow.out), key=repr)


# -- values


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "text", "schema", "options", "expected"),
    [
        ("a.log", "x y\n", "day: int, text", {}, [(1, "x y")]),
        ("a.log", "x y\n", "day", {}, [("x y",)]),
        ("a.csv", "x;y\n", "a, day: int, b", {"header": False}, [("x", 1, "y")]),
        ("a.csv", "x;5;y\n", "a, day: int, b", {"header": False}, [("x", 5, "y")]),
        ("a.csv", "x,a|b|c|d\n", "a, day: int, b", {"header": False}, [("x", 1, "a|b|c|d")]),
        ("a.csv", "a,,\n1,,\n", "day: int", {}, [(1,)]),
        ("a.csv", "a;b\n1,5;2\n3;4\n", "day: int", {}, [(1,), (1,)]),
        ("a.csv", 'a,b\n"x\ny",2\n', "a, day: int", {"multiline": True}, [("x\ny", 1)]),
        ("a.csv", "Title\na;Day\nx;5\n", "a, day: int", {}, [("x", 5)]),
        ("a.csv", "", "a, day: int", {}, []),
        ("a.jsonl", '{"a": 1}\n{}\n', "day", {}, [("1",), ("1",)]),
        ("a.jsonl", '{"day": 5}\n', "day", {}, [(5,)]),
    ],
)
def test_a_folder_gives_the_columns_that_a_file_lacks(name, text, schema, options, expected):
    save({f"day=1/{name}": text})
    assert rows("t", schema, **options) == expected


@pytest.mark.parametrize(
    ("texts", "kind", "expected"),
    [
        (["", "%5F" + MISSING[1:], "NULL", MISSING], "str | None", {"", MISSING, "NULL", None}),
        (["NULL", "a"], "str | None", {None, "a"}),
        (["NULL", ""], "str", {"NULL", ""}),
        (["NULL", "", MISSING, "01"], "int | None", {None, 1}),
    ],
)
def test_names_for_missing_values(texts, kind, expected):
    save({f"k={text}/a.csv": "n\n1\n" for text in texts})
    if "a" in texts:
        with pytest.raises(InputError, match="or is the text 'NULL'"):
            rows("t", f"k: {kind}, n")
    assert {k for k, _ in rows("t", f"k: {kind}, n", null="NULL" if "a" in texts else ())} == expected


def test_a_missing_value_must_be_declared_or_skipped():
    save({f"k={MISSING}/a.csv": "n\n1\n2\n", "k=1/a.csv": "n\n3\n"})
    with pytest.raises(InputError, match="its folder says that k is missing"):
        rows("t", "k: int, n: int")
    bad = Bad()
    assert rows("t", "k: int, n: int", bad=0.9, bad_found=bad) == [(1, 3)]
    assert (bad.good, bad.count) == (1, 2)


def test_a_file_counts_once_for_each_partition_that_links_to_it():
    save({"day=1/a.csv": "n\n7\n"})
    for link, target in {"t/latest": "day=1", "t/day=2": "day=1", "t/day=1/up": ".."}.items():
        os.symlink(target, link)
    assert rows("t", "day: int, n: int") == rows("t/day=2/../*", "day: int, n: int") == [(1, 7), (2, 7)]
    assert rows("t/latest", "day: int, n: int") == [(1, 7)]
    assert rows("t", "n: int") == [(7,)]


def test_the_outputs_of_jobs_are_read_if_they_are_complete():
    save({"day=1/a.csv": "n\n7\n", "day=1/more/a.csv": "n\n1\n", "day=2/a.csv": "n\n8\n"})
    save(dict.fromkeys(["_SUCCESS", "day=1/more/_SUCCESS", "day=2/_SUCCESS"], ""))
    assert sorted(rows("t", "day: int, n: int")) == [(1, 1), (1, 7), (2, 8)]
    save({"day=3/_moving/b.csv": ""})
    with pytest.raises(InputError, match="day=3 is incomplete"):
        rows("t", "day: int, n: int")


@pytest.mark.parametrize("file_format", ["csv", "parquet"])
@pytest.mark.parametrize("writer", ["pyarrow", "duckdb"])
def test_the_folders_of_other_programs_give_back_their_values(writer, file_format):
    pa = pytest.importorskip("pyarrow")
    expected = [(1, "a+b/ü=%", datetime(2024, 1, 1, 2, 3), True, Decimal("1.50"), -0.5), (2, None, None, False, Decimal("2.00"), 1e20)]
    keys = ["shop", "moment", "paid", "price", "rate"]
    table = pa.table([*map(list, zip(*expected, strict=True))], ["n", *keys])
    if writer == "pyarrow":
        pytest.importorskip("pyarrow.dataset").write_dataset(table, "t", format=file_format, partitioning=keys, partitioning_flavor="hive")
    else:
        pytest.importorskip("duckdb").from_arrow(table).query("v", f"copy v to 't' (format {file_format}, partition_by ({', '.join(keys)}))")
    schema = "n: int, shop: str | None, moment: datetime | None, paid: bool, price: Decimal, rate: float"

    class Copy(Flow, records=True):
        given = files("t", schema)
        out = interface.output(schema)

        @rule
        def copy(self):
            self.out <= self.given

    flow = Copy()
    assert flow.run(small=0).steps[0].by_columns
    assert repr(sorted(map(tuple, flow.out))) == repr(result(Copy())) == repr(expected)


@pytest.mark.parametrize(("name", "text"), [("a.csv", "n,m\n1,2\n"), ("a.jsonl", '{"n": 1, "m": 2}\n')])
def test_the_suggested_declaration_has_the_folders(name, text):
    save({f"Sale%20Day=2024-01-31/zip=007/year={year}/m=x/{name}": text for year in (2024, MISSING)})
    schema = infer_schema("t")
    assert dict(schema.columns) == {"n": "int", "m": "int", "sale_day": "date", "zip": "str", "year": "int | None"}
    assert schema.first_error("t") is None


def test_the_manuals_mean_is_none_for_a_partition_without_values():
    class Means(Flow, records=True):
        sales = files("t", "day: int, price: float | None")
        out = interface.output("day: int -> mean: float | None")

        @rule
        def average(self):
            self.out <= (
                (s.day, agg.sum(s.price or 0) / agg.sum(s.price is not None) if agg.sum(s.price is not None) else None) for s in self.sales
            )

    save({"day=1/a.csv": "n,price\n1,1.5\n2,\n", "day=2/a.csv": "n,price\n3,\n"})
    assert result(Means()) == result(Means(), small=0, on=InProcess(Path("jobs"))) == [(1, 1.5), (2, None)]


# -- skipping folders


class OneDay(Flow, records=True):
    day = param(2)
    events = files("t", "n: int, day: int")
    out = interface.output("n: int")

    @rule
    def choose(self):
        self.out <= ((n,) for n, day in self.events if n > 0 and 4 // day == 4 // self.day)


class Shop(Enum):
    NORTH = "north"
    SOUTH = "south"


def test_conditions_may_use_the_classes_and_helpers_of_the_user():
    class North(Flow, records=True):
        events = files("t", "n: int, shop: Shop, day: date")
        out = interface.output("shop: Shop -> n: int")

        def is_wanted(self, shop):
            return any(shop is other for other in [Shop.NORTH])

        @rule
        def add(self):
            self.out <= ((e.shop, agg.sum(e.n)) for e in self.events if self.is_wanted(e.shop) and e.day > date.min)

    save({"shop=north/day=2024-01-31/a.csv": "n\n1\n2\n", "shop=south/day=2024-01-31/a.csv": UNREADABLE})
    assert result(North()) == result(North(), small=0, on=InProcess(Path("jobs"), pickled=True)) == [(Shop.NORTH, 3)]


def test_explain_shows_only_the_needed_files():
    save({"day=1/a.csv": UNREADABLE, "day=2/a.csv": "n\n7\n"})
    assert "1 file, 4 B" in str(OneDay().explain(small=0))


@pytest.mark.parametrize(("day", "error"), [(0, ZeroDivisionError), ("x", InputError), (MISSING, InputError)])
def test_a_folder_whose_value_causes_an_error_is_not_skipped(day, error):
    save({f"day={day}/a.csv": "n\n1\n", "day=2/a.csv": "n\n7\n"})
    with pytest.raises(error):
        OneDay().run()


@pytest.mark.parametrize("others", [{}, {"day=2/a.csv": "n,day\n8,1\n"}, {"day=2/a.csv": ""}])
def test_a_column_that_the_files_hold_skips_no_folder(others):
    save({"day=1/a.csv": "n,day\n7,2\n", **others})
    assert result(OneDay()) == [(7,)]


def test_an_invariant_of_a_subclass_sees_all_folders():
    class Checked(OneDay):
        @invariant
        def is_positive(self):
            return (e for e in self.events if e.n < 0)

    save({"day=1/a.csv": "n\n-1\n", "day=2/a.csv": "n\n7\n"})
    with pytest.raises(InvariantViolation):
        Checked().run()


def test_lookups_and_keys_see_all_folders():
    class Growth(Flow, records=True):
        events = files("t", "day: int -> n: int")
        out = interface.output("n: int")

        @rule
        def compare(self):
            self.out <= ((e.n - self.events[e.day - 1].n,) for e in self.events if e.day == 2)

    class Keyed(Flow, records=True):
        events = files("t", "n: int -> day: int")
        out = interface.output("n: int")

        @rule
        def choose(self):
            self.out <= ((e.n,) for e in self.events if e.day == 2)

    save({"day=1/a.csv": "n\n7\n", "day=2/a.csv": "n\n7\n"})
    assert result(Growth()) == [(0,)]
    with pytest.raises(KeyConflict):
        Keyed().run()


def has_marker(day):
    return os.path.exists(f"marker{day}")


def test_a_condition_that_depends_on_its_machine_skips_no_folder():
    class Marked(OneDay):
        @rule
        def choose(self):
            self.out <= ((e.n,) for e in self.events if has_marker(e.day))

    save({"day=1/a.csv": "n\n7\n", "day=2/a.csv": UNREADABLE})
    with pytest.raises(InputError, match="day=2"):
        Marked().run()


def test_a_step_runs_again_if_a_link_gets_another_name():
    class Days(OneDay):
        @rule
        def choose(self):
            self.out <= ((e.day,) for e in self.events)

    save({"_disk/a.csv": "n\n7\n"})
    cluster = InProcess(Path("jobs"))
    for day in (1, 2):
        os.symlink("_disk", f"t/day={day}")
        assert result(Days(), small=0, on=cluster, work="work") == [(day,)]
        os.unlink(f"t/day={day}")


# -- tables with a log


@pytest.mark.slow
@pytest.mark.parametrize("path", ["t", "t/sales", "t/sales/data/day=1", "t/**/*.parquet", "t/sales/*", "link"])
@pytest.mark.parametrize(("kind", "log"), [("Delta", "_delta_log/0.json"), ("Iceberg", "metadata/v1.metadata.json"), ("Hudi", ".hoodie/1.commit")])
def test_a_table_with_a_log_is_rejected(kind, log, path):
    save({"sales/data/day=1/a.parquet": "", f"sales/{log}": "{}"})
    os.symlink("t/sales/data", "link")
    with pytest.raises(InputError, match=f"{kind} table: .* deleted and replaced rows would come back") as caught:
        rows(path, "n: int")
    assert "export the current rows" in caught.value.hint


def test_a_single_file_a_log_and_other_metadata_can_be_read():
    pa = pytest.importorskip("pyarrow")
    save({"metadata/notes.json": "{}", "sales/_delta_log/0.json": '{"n": 1}'})
    for path in ("t/a.parquet", "t/sales/a.parquet", "t/sales/_delta_log/0.checkpoint.parquet"):
        pytest.importorskip("pyarrow.parquet").write_table(pa.table({"n": [1]}), path)
    for path in ("t/*.parquet", "t/sales/a.parquet", "t/sales/_delta_log/*.parquet"):
        assert rows(path, "n: int") == [(1,)]
    assert rows("t/sales/_delta_log/*.json", "n: int", format="jsonl") == [(1,)]
