"""A text is the same time, or no time, in every format and in both engines."""

import json
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from itertools import product

import pytest

from bloompy_mr.errors import InputError
from tests.flows.harness import rows, saved

CLOCKS = {"T23:59": "T23:59:00", " 23:59:59": "T23:59:59", "t23:59:59.5": "T23:59:59.500000", "T23:59:59.1234567": "T23:59:59.123456"}
CLOCKS |= {"T23:59:59.999999999": "T23:59:59.999999", "T23:59:59.9999999999": "T23:59:59.999999"}
ZONES = {"": "", "Z": "+00:00", "-05:00": "-05:00", "+0530": "+05:30"}
DAYS = ["0001-01-02", "1677-09-20", "1969-12-31", "2024-12-31", "2262-04-11", "9999-12-30"]
MEANINGS = {day + clock + zone: day + CLOCKS[clock] + ZONES[zone] for day, clock, zone in product(DAYS, CLOCKS, ZONES)}
MEANINGS |= {"2024-02-29": "2024-02-29T00:00:00", "20240229T050607": "2024-02-29T05:06:07"}
NO_TIMES = ["2024-02-29-05:00", "2024-02-29+05:00", "1701011000123", "2024-02-29x05:00", "2024-02-29T05:06:07xZ", "2024-02-30T00:00"]


@dataclass(frozen=True)
class Period:
    until: datetime | None
    note: str


def read(directory, suffix, kind, values):
    if suffix == "csv":
        cells = [value if isinstance(value, str) else json.dumps(value) for value in values]
        text = "value\n" + "".join('"{}"\n'.format(cell.replace('"', '""')) for cell in cells)
    else:
        text = "".join(json.dumps({"value": value}) + "\n" for value in values)
    scope = {"Period": Period, "date": date, "datetime": datetime, "time": time, "timedelta": timedelta}
    return [row[0] for row in rows(saved(directory / f"a.{suffix}", text), f"value: {kind}", scope=scope)]


@pytest.mark.slow
@pytest.mark.parametrize("suffix", ["csv", "jsonl"])
def test_by_rows(tmp_path, suffix):
    assert [value.isoformat() for value in read(tmp_path, suffix, "datetime", MEANINGS)] == list(MEANINGS.values())
    for kind, text in [*product(["datetime"], NO_TIMES), ("date", "2024022912"), ("time", "05:06:07xZ")]:
        with pytest.raises(InputError, match=f"must be {kind}"):
            read(tmp_path, suffix, kind, [text])


@pytest.mark.parametrize("suffix", ["csv", "jsonl"])
def test_digits_are_cut_off_at_any_depth(tmp_path, suffix):
    text, last = "2024-12-31T23:59:59.9999999", datetime(2024, 12, 31, 23, 59, 59, 999999)
    for kind, value, expected in [
        ("time", text[11:], last.time()),
        ("timedelta", "PT0.9999999S", timedelta(microseconds=999999)),
        ("tuple[datetime, ...]", [text], (last,)),
        ("tuple[str, time, float]", [text, text[11:], 0.5], (text, last.time(), 0.5)),
        ("Period | None", {"until": text, "note": text}, Period(last, text)),
    ]:
        assert read(tmp_path, suffix, kind, [value]) == [expected]


@pytest.mark.slow
def test_by_columns():
    pa = pytest.importorskip("pyarrow")
    from bloompy_mr.flows.columns.arrays.array_conversion import to_python
    from bloompy_mr.flows.columns.files.datetime_parser import parse_datetimes
    from bloompy_mr.flows.formats.value_notation import ValueNotation

    def parsed(texts, *formats):
        pieces = parse_datetimes(pa.array(texts), ValueNotation(dates=formats))
        return {texts[row]: value.isoformat() for places, times in pieces for row, value in zip(places, to_python(times), strict=True)}

    for usual in ["2024-12-31 23:59:59", "2024-12-31T23:59:59.1234567Z", "1969-12-31T23:59:59.999999999-05:00"]:
        for other in [*MEANINGS, *NO_TIMES[:-1]]:
            found = parsed([usual, other])
            assert usual in found
            assert found.items() <= MEANINGS.items()
    texts = ["01.02.2024 03:04", "01/02/2024 03:04", "1.2.2024 3:04", "2024-02-29"]
    assert parsed(texts, "%d.%m.%Y %H:%M") == {texts[0]: "2024-02-01T03:04:00", texts[3]: "2024-02-29T00:00:00"}
    assert parsed(["30.02.2024"], "%d.%m.%Y") == {}
