"""Parquet as other programs write and read it."""

from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import pytest

from bloompy import agg, interface, rule
from bloompy.schema import Column
from bloompy_mr import Flow, files
from bloompy_mr.errors import InputError, JobError
from bloompy_mr.flows.formats.parquet import ParquetReader
from bloompy_mr.flows.formats.reader import Bad, RowShape
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.splits import Split
from tests.flows import harness
from tests.flows.harness import rows

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")
duckdb = pytest.importorskip("duckdb")

TYPES = {"date": date, "datetime": datetime, "Decimal": Decimal}
AS_SPARK = {"use_deprecated_int96_timestamps": True, "store_schema": False}


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def written(path, schema, given, scope=None):
    return harness.written(path, f"{schema} ->", given, scope)


def read(path, schema):
    """Return the rows of some files, which must be the same by rows and by columns."""
    class Copy(Flow, records=True):
        given = files(path, schema)
        out = interface.output(schema)

        @rule
        def take(self):
            self.out <= self.given

    by_rows, by_columns = Copy(), Copy()
    by_rows.run()
    assert by_columns.run(small=0).steps[0].by_columns
    assert sorted(map(repr, by_rows.out)) == sorted(map(repr, by_columns.out))
    return set(map(tuple, by_rows.out))


def test_the_times_of_spark_span_all_years(caplog):
    times = [datetime.min, datetime(1500, 1, 1), datetime(1969, 12, 31, 1, 2, 3, 4), datetime.max]
    pq.write_table(pa.table({"time": times, "times": [[time] for time in times]}), "a.parquet", **AS_SPARK)
    assert read("a.parquet", "time: datetime") == {(time,) for time in times}
    assert rows("a.parquet", "times") == [((time,),) for time in times]
    assert not caplog.records


@pytest.mark.parametrize("options", [{}, AS_SPARK])
@pytest.mark.parametrize("kind", [pa.timestamp("ns"), pa.timestamp("ns", "UTC"), pa.time64("ns"), pa.list_(pa.timestamp("ns"))], ids=str)
def test_nanoseconds_are_cut_off(kind, options):
    def read(name, values):
        values = [[value] if pa.types.is_list(kind) else value for value in values]
        pq.write_table(pa.table({"time": pa.array(values, kind)}), name, row_group_size=2, **options)
        return rows(name, "time")

    early = 0 if pa.types.is_time(kind) else -10**9
    assert read("fine.parquet", [1_999, None, early + 1, early + 999]) == read("coarse.parquet", [1_000, None, early, early])


def test_a_date_that_python_lacks_is_a_bad_record():
    duckdb.sql("copy (select unnest(['2024-01-01', 'infinity']::date[]) as until) to 'a.parquet'")
    with pytest.raises(InputError, match="line 2: until has a value that Python cannot hold"):
        rows("a.parquet", "until: date", scope=TYPES)
    assert rows("a.parquet", "until: date", scope=TYPES, bad=0.5) == [(date(2024, 1, 1),)]


def test_the_end_of_a_day_is_not_read_as_its_beginning():
    duckdb.sql("copy (select time '24:00:00' as until) to 'a.parquet'")
    with pytest.raises(InputError, match="until has a value that Python cannot hold"):
        rows("a.parquet", "until")


def test_our_pages_have_checksums_that_the_reader_checks():
    content = bytearray(written(Path("a.parquet"), "word: str", [("unusual",)]).read_bytes())
    content[content.index(b"unusual")] ^= 1
    Path("a.parquet").write_bytes(content)
    with pytest.raises(InputError, match="a.parquet is damaged"):
        rows("a.parquet", "word: str")


@pytest.mark.parametrize("writer", ["pyarrow", "duckdb"])
def test_folders_give_columns(writer):
    expected = [("de", date(2024, 1, 1), 1), ("a/b=ü %", date(2024, 1, 2), 2), (None, date(2024, 1, 2), 3)]
    table = pa.table([*map(list, zip(*expected, strict=True))], ["country", "day", "n"])
    if writer == "pyarrow":
        pq.write_to_dataset(table, "sales", partition_cols=["country", "day"])
    else:
        duckdb.from_arrow(table).query("t", "copy t to 'sales' (format parquet, partition_by (country, day))")
    assert read("sales", "country: str | None, day: date, n: int") == set(expected)
    with pytest.raises(InputError, match="the name of its folder says that day is '2024-01-0"):
        rows("sales", "day: int")


def test_the_reader_in_a_job_of_an_earlier_release_still_reads_folders():
    Path("day=1/shop=NULL").mkdir(parents=True)
    path = written(Path("day=1/shop=NULL/a.parquet"), "n: int", [(7,)])
    reader = ParquetReader(RowShape((Column("day", int), Column("shop", str | None), Column("n", int))))
    (batch,) = reader.read(LocalFiles(), Split(str(path), 0, path.stat().st_size), frozenset(range(3)), Bad())
    assert batch.rows == [(1, None, 7)]


def test_one_declaration_writes_one_type():
    schema = "price: Decimal | None, time: datetime | None, prices: tuple[Decimal, ...]"
    days = [[], [(None, None, ())], [(Decimal("1.5"), datetime.max, (Decimal(1),))], [(Decimal("123456.250"), None, (Decimal("0.01"),))]]
    for number, day in enumerate(days):
        assert repr(rows(written(Path(f"{number}.parquet"), schema, day, TYPES), schema, scope=TYPES)) == repr(day)
        assert pq.read_schema(f"{number}.parquet").types == pq.read_schema("0.parquet").types
    assert duckdb.sql("select sum(price) from '*.parquet'").fetchall() == [(Decimal("123457.75"),)]


def test_a_decimal_beyond_that_type_is_kept_with_a_warning(caplog):
    third = [(Decimal(1) / 3,)]
    assert rows(written(Path("a.parquet"), "x: Decimal", third, TYPES), "x: Decimal", scope=TYPES) == third
    assert "more than 18 places" in caplog.text


@pytest.mark.parametrize(("name", "codec"), [("a.parquet.gz", "GZIP"), ("a.zstd.parquet", "ZSTD"), ("a.parquet.zst", "ZSTD")])
def test_the_name_chooses_the_compression(name, codec):
    assert rows(written(Path(name), "n: int", [(1,)]), "n: int") == [(1,)]
    assert pq.read_metadata(name).row_group(0).column(0).compression == codec


@pytest.mark.parametrize("name", ["a.parquet.xz", "a.xlsx", "a.orc.gz", "a.csv.zip"])
def test_a_name_that_would_lie_is_refused(name):
    with pytest.raises(JobError, match="cannot write"):
        written(Path(name), "n: int", [(1,)])


@pytest.mark.parametrize("schema", ["n: int", "day: int, n: int"])
def test_row_groups_that_cannot_match_are_not_read(schema, monkeypatch):
    Path("day=1").mkdir()
    monkeypatch.chdir("day=1")

    class Late(Flow, records=True):
        given = files("a.parquet", schema)
        out = interface.output("-> n: int, first: int")

        @rule
        def count(self):
            self.out <= ((agg.count(), agg.min(g.at)) for g in self.given if g.n == 4_999 or g.n >= 10_000)

    pq.write_table(pa.table({"n": range(15_000)}), "a.parquet", row_group_size=5_000, compression="none", write_page_checksum=True)
    Path("a.parquet").write_bytes(Path("a.parquet").read_bytes().replace((7_500).to_bytes(8, "little"), bytes(8)))
    flow = Late()
    flow.run(small=0)
    assert list(flow.out) == [(5_001, 4_999)]
