"""Times with a named zone are instants, however a flow gets them and wherever it evaluates its rules."""

from __future__ import annotations

import copy
import json
import pickle
from collections import Counter
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from bloompy_mr.data.key_order import place
from bloompy_mr.data.named_zones import as_instant
from bloompy_mr.data.serialization import pack, unpack
from tests.flows.harness import imported, written
from tests.flows.harness import rows as rows_in
from tests.flows.inprocess import InProcess

__all__ = ["in_process"]

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

from tests.flows.columns.test_same_as_rows import in_process  # noqa: E402

CHANGES = {
    "Europe/Berlin": ["2024-10-27T01:00Z", "2024-03-31T01:00Z", "1893-03-31T23:06:32Z", "2050-10-30T01:00Z"],
    "Australia/Lord_Howe": ["2024-04-06T15:00Z", "2024-10-05T15:30Z"],
    "America/Sao_Paulo": ["2018-02-18T02:00Z", "2017-10-15T03:00Z"],
}
"""Instants at which clocks change: by an hour, by some seconds, by half an hour, and at midnight."""
BERLIN = ZoneInfo("Europe/Berlin")
SCOPE = {"datetime": datetime}


def instants_of(zone: str) -> list[datetime]:
    """Each half hour around each change, in UTC and in order."""
    return sorted(datetime.fromisoformat(change) + timedelta(minutes=30 * i) for change in CHANGES[zone] for i in range(-3, 4))


def local_texts(zone: str) -> list[str]:
    return [instant.astimezone(ZoneInfo(zone)).isoformat() for instant in instants_of(zone)]


@pytest.mark.parametrize("zone", CHANGES)
def test_times_and_their_copies_compare_as_instants(zone: str) -> None:
    instants = instants_of(zone)
    times = [as_instant(instant.astimezone(ZoneInfo(zone))) for instant in instants]
    for copies in (times, [unpack(pack(time)) for time in times], pickle.loads(pickle.dumps(times)), copy.deepcopy(times)):
        assert [time.isoformat() for time in copies] == local_texts(zone)
        assert [(time, hash(time), place(time)) for time in copies] == [(instant, hash(instant), place(instant)) for instant in instants]
        assert [(a - b, a < b, a == b) for a in copies for b in times] == [(a - b, a < b, a == b) for a in instants for b in instants]
    assert [time.tzname() for time in times] == [instant.astimezone(ZoneInfo(zone)).tzname() for instant in instants]
    assert [instant.astimezone(times[0].tzinfo).isoformat() for instant in instants] == local_texts(zone)


def test_the_rules_of_the_zone_still_hold() -> None:
    assert as_instant(datetime(2024, 3, 31, 2, 30, tzinfo=BERLIN)).isoformat() == "2024-03-31T03:30:00+02:00"
    day = [as_instant(datetime(2024, 10, 27, hour, tzinfo=BERLIN)) for hour in (1, 12)]
    assert {time.replace(hour=0) for time in day} == {datetime(2024, 10, 26, 22, tzinfo=UTC)}


def test_pandas_shows_the_offset_of_each_time() -> None:
    pandas = pytest.importorskip("pandas")
    times = [as_instant(instant.astimezone(BERLIN)) for instant in instants_of(BERLIN.key) if instant.year == 2024]
    for ordered in (times, times[::-1]):
        assert [time.isoformat() for time in pandas.Series(ordered)] == [time.isoformat() for time in ordered]


PROGRAM = """
from datetime import UTC, datetime
from zoneinfo import ZoneInfo
from bloompy import agg, interface, param, rule
from bloompy_mr import Flow, files

ZONE = ZoneInfo({zone!r})
CHANGE = datetime.fromisoformat({change!r})

def local(time):
    return time.astimezone(ZONE)

def declared(time) -> datetime:
    return local(time)

def hidden(time):
    return local(time)

REPEATED = CHANGE.astimezone(ZONE)

class Compared(Flow, records=True):
    readings = files("none", "time: datetime, meter: int")
    moment = param(REPEATED)
    by_global = interface.output("meter: int")
    by_param = interface.output("meter: int")

    @rule
    def fill(self):
        self.by_global <= (r.meter for r in self.readings if r.time == REPEATED)
        self.by_param <= (r.meter for r in self.readings if r.time == self.moment)

class Grouped(Flow, records=True):
    readings = files("none", "time: datetime, meter: int")
    counts = interface.output("time: datetime -> n: int")
    hours = interface.output("day, hour: int -> first: datetime, last: datetime, n: int")
    later = interface.output("time: datetime, meter: int")

    @rule
    def fill(self):
        self.counts <= ((r.time, agg.count()) for r in self.readings)
        self.hours <= ((r.time.date(), r.time.hour, agg.min(r.time), agg.max(r.time), agg.count_distinct(r.time)) for r in self.readings)
        self.later <= ((r.time, r.meter) for r in self.readings if r.time >= CHANGE)

class Joined(Flow, records=True):
    readings = files("none", "time: datetime, meter: int")
    prices = files("none", "time: datetime -> price: int")
    out = interface.output("meter: int, price: int")

    @rule
    def fill(self):
        self.out <= ((r.meter, p.price) for r in self.readings for p in self.prices if p.time == r.time)

class Converted(Flow, records=True):
    readings = files("none", "time: datetime, meter: int")
    method = interface.output("time -> n")
    seconds = interface.output("time -> n")
    function = interface.output("time -> n")
    helper = interface.output("time -> n")
    declared_function = interface.output("time -> n")
    declared_column = interface.output("time: datetime -> n")

    def from_seconds(self, seconds):
        return datetime.fromtimestamp(seconds, tz=ZONE)

    @rule
    def fill(self):
        self.method <= ((r.time.astimezone(ZONE), agg.count()) for r in self.readings)
        self.seconds <= ((datetime.fromtimestamp(r.time.timestamp(), tz=ZONE), agg.count()) for r in self.readings)
        self.function <= ((local(r.time), agg.count()) for r in self.readings)
        self.helper <= ((self.from_seconds(r.time.timestamp()), agg.count()) for r in self.readings)
        self.declared_function <= ((declared(r.time), agg.count()) for r in self.readings)
        self.declared_column <= ((hidden(r.time), agg.count()) for r in self.readings)
"""


def program_for(zone: str, directory: Path) -> Any:
    (directory / "zoned.py").write_text(PROGRAM.format(zone=zone, change=CHANGES[zone][0]))
    return imported(directory / "zoned.py")


def readings_in(zone: str, stored_zone: str, path: Path) -> Path:
    """Write two readings for each instant of a zone. The meter is the number of the instant."""
    instants = instants_of(zone)
    times = pyarrow.array(instants * 2, pyarrow.timestamp("us", stored_zone))
    parquet.write_table(pyarrow.table({"time": times, "meter": [*range(len(instants))] * 2}), path, row_group_size=9)
    return path


def options_for(way: str, directory: Path) -> dict[str, Any]:
    """Return the arguments of `run` for one way to evaluate rules."""
    if way == "here":
        return {}
    return {"small": 0, "split_bytes": 300, "on": None if way == "threads" else InProcess(directory / "tasks")}


@pytest.mark.parametrize("way", ["here", "threads", "tasks", "tasks by rows"])
@pytest.mark.parametrize("zone", CHANGES)
def test_keys_order_and_outputs(zone: str, way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if way == "tasks by rows":
        monkeypatch.setattr("bloompy_mr.flows.work.LEAST_BYTES", 1 << 30)
    readings = readings_in(zone, zone, tmp_path / "readings.parquet")
    flow = program_for(zone, tmp_path).Grouped(readings=readings, counts=tmp_path / "counts.csv", later=tmp_path / "later.csv")
    report = flow.run(**options_for(way, tmp_path))
    assert [step.by_columns for step in report.steps] == [way == "threads"]
    texts = local_texts(zone)
    assert (tmp_path / "counts.csv").read_text().split()[1:] == [f"{text},2" for text in texts]
    first_later = instants_of(zone).index(datetime.fromisoformat(CHANGES[zone][0]))
    assert (tmp_path / "later.csv").read_text().split()[1:] == [f"{text},{i}" for i, text in enumerate(texts) if i >= first_later] * 2
    by_hour = dict[str, list[str]]()
    for text in texts:
        by_hour.setdefault(text[:13], []).append(text)
    hours = {f"{row.day}T{row.hour:02}": (row.first.isoformat(), row.last.isoformat(), row.n) for row in flow.hours}
    assert hours == {hour: (times[0], times[-1], len(times)) for hour, times in by_hour.items()}
    # pandas needs `fold` to tell the repeated hour from the first.
    assert [row.time.fold for row in sorted(flow.counts)] == [instant.astimezone(ZoneInfo(zone)).fold for instant in instants_of(zone)]


@pytest.mark.parametrize("way", ["here", "tasks"])
@pytest.mark.parametrize("source", ["rows", "prices.rows", "prices.csv"])
def test_joins_match_instants(source: str, way: str, tmp_path: Path) -> None:
    instants = instants_of(BERLIN.key)
    prices: Any = [(instant.astimezone(UTC if source == "prices.csv" else BERLIN), i) for i, instant in enumerate(instants)]
    if source != "rows":
        prices = written(tmp_path / source, "time: datetime -> price: int", prices, SCOPE)
    flow = program_for(BERLIN.key, tmp_path).Joined(readings=readings_in(BERLIN.key, BERLIN.key, tmp_path / "r.parquet"), prices=prices)
    flow.run(**options_for(way, tmp_path))
    assert Counter(map(tuple, flow.out)) == {(i, i): 2 for i in range(len(instants))}


@pytest.mark.parametrize("way", ["tick", "here", "tasks"])
def test_times_that_rules_put_into_a_zone(way: str, tmp_path: Path) -> None:
    flow = program_for(BERLIN.key, tmp_path).Converted(readings=readings_in(BERLIN.key, "UTC", tmp_path / "r.parquet"), provenance=True)
    if way == "tick":
        flow.tick()
        assert "by Converted.fill" in str(flow.why("method", next(iter(flow.method))))
    else:
        flow.run(**options_for(way, tmp_path))
    for output in (flow.method, flow.seconds, flow.function, flow.helper, flow.declared_function, flow.declared_column):
        assert [(row.time.isoformat(), row.n) for row in sorted(output)] == [(text, 2) for text in local_texts(BERLIN.key)]


@pytest.mark.parametrize("way", ["here", "threads", "tasks"])
@pytest.mark.parametrize("stored_zone", ["UTC", BERLIN.key])
def test_a_global_or_param_in_the_repeated_hour_matches_its_instant(stored_zone: str, way: str, tmp_path: Path) -> None:
    program = program_for(BERLIN.key, tmp_path)
    readings = readings_in(BERLIN.key, stored_zone, tmp_path / "r.parquet")
    meter = instants_of(BERLIN.key).index(program.CHANGE)
    # The clock shows the same at both moments, which are two readings apart.
    for given, param_meter in [({}, meter), ({"moment": program.REPEATED.replace(fold=0)}, meter - 2)]:
        flow = program.Compared(readings=readings, **given)
        report = flow.run(**options_for(way, tmp_path))
        assert [step.by_columns for step in report.steps] == [way == "threads"]
        assert (list(flow.by_global), list(flow.by_param)) == ([(meter,)] * 2, [(param_meter,)] * 2)


def test_files_keep_the_instants_and_parquet_keeps_the_zone(tmp_path: Path) -> None:
    instants = instants_of(BERLIN.key)
    times = [(as_instant(instant.astimezone(BERLIN)),) for instant in instants]
    lines = written(tmp_path / "o.jsonl", "time ->", times).read_text().splitlines()
    assert [datetime.fromisoformat(json.loads(line)["time"]) for line in lines] == instants
    path = written(tmp_path / "o.parquet", "time: datetime ->", times, SCOPE)
    assert parquet.read_schema(path).field("time").type.tz == BERLIN.key
    assert [row[0].isoformat() for row in rows_in(path, "time: datetime ->", scope=SCOPE)] == local_texts(BERLIN.key)
    path = written(tmp_path / "lists.parquet", "times: tuple ->", [(tuple(time for (time,) in times),)])
    assert rows_in(path, "times: tuple ->")[0][0] == tuple(instants)


def test_a_large_parquet_output_may_have_several_offsets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.flows.formats.parquet_writer._WRITE_BATCH_ROWS", 1)
    times = [None, *(datetime(2024, 1, 1, tzinfo=timezone(timedelta(hours=hours))) for hours in (1, 2))]
    path = written(tmp_path / "o.parquet", "time: datetime | None ->", [(time,) for time in times], SCOPE)
    assert parquet.read_table(path)["time"].to_pylist() == times
