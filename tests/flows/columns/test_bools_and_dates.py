"""Truths and dates by columns: the same as by rows, however a file writes them.

By rows it takes five times as much CPU time to clean a log with a time in each line, and to save it.
"""

from __future__ import annotations

import json
import warnings
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tests.campaigns.seeds import Seeds
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

# Without pyarrow these two modules stop half way, so they come after the check.
from tests.flows.columns.test_same_as_rows import in_process, rows  # noqa: E402
from tests.flows.columns.test_ungrouped_output import records_in  # noqa: E402
from tests.misleading import misleading_rules_accepted  # noqa: E402

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

__all__ = ["in_process"]

KINDS = {"t": "datetime", "u": "datetime", "d": "date", "e": "date", "ok": "bool", "on": "bool", "s": "str", "i": "int", "x": "float", "m": "Decimal"}
DAYS = ["2024-02-29", "2024-03-01", "1969-12-31", "0001-01-01", "9999-12-31", "2000-02-29"]
CLOCK = ["00:00:00", "23:59:59", "10:30:00", "10:30:01"]
TRUTHS = ["true", "false", "True", "1", "0", "no", "Y"]
ODD = {
    "datetime": ["2024-02-30 10:00:00", "2023-02-29", "24:00", "2024-01-01 24:00", "2024-01-01T23:59:60", "0000-01-01", "2024-00-10 10:00", "2024-13-01", " 2024-01-01", "2024-W10-1", "20240101", "2024-01-01T10", "2024-01-01x10:00", "2024-01-01 10:00:00,5", "2024-01-01 10:00:00.1234567890", "2024-01-01 10:00:00+01:00", "2024-01-01 10:00:00+24:00", "2024-01-01 10:00z", "1.3.2024", "٢٠٢٤-01-01", "", "x", "NA"],
    "date": ["2024-02-30", "2024-01-01 10:00", "20240101", "2024-W10-1", " 2024-01-01", "1.3.2024", "0000-01-01", "", "x", "NA"],
    "bool": [" true", "TRUE", "2", "", "x", "1.0", "on", "NA"],
    "str": ["", " a", "NA"],
    "int": ["1.0", "", "x", "NA"],
    "Decimal": ["-0.00", "1.5", "1.505", "1e3", "99999999999999999999.00", "NaN", "", "NA", " 1.00", "1_0.00"],
    "float": ["-0", "nan", "inf", "", "NA"],
}  # fmt: skip


class Text:
    """A random program over a random file."""

    def __init__(self, random: Random) -> None:
        self.random, self.odd = random, random.choice([0, 0, 0.002, 0.05])
        self.optional = {name: random.random() < 0.3 for name in KINDS}
        self.sign, self.zone = random.choice(" T"), random.choice(["", "", "Z", "+00:00", "-05:30", "+01:00"])
        self.fraction, self.days = random.choice([0, 0, 1, 3, 6, 9]), random.choice(["%Y-%m-%d", "%Y-%m-%d", "%d.%m.%Y", "%m/%d/%Y"])

    def cell(self, name: str) -> str:
        random, kind = self.random, KINDS[name]
        if random.random() < self.odd:
            return random.choice(ODD[kind])
        if self.optional[name] and random.random() < 0.2:
            return random.choice(["", "NA"])
        if kind in ("str", "int"):
            return random.choice(["a", "b", "c"] if kind == "str" else ["1", "2", "30"])
        if kind == "Decimal":
            return random.choice(["1.50", "-1.50", "0.00", "12.05", "0012.05", "9999999999.99"])
        if kind == "float":
            return random.choice(["0.5", "-0.0", "3", "1e16", "0.1"])
        if kind == "bool":
            return random.choice(TRUTHS)
        year, month, day = random.choice(DAYS).split("-")
        shown = self.days.replace("%Y", year).replace("%m", month).replace("%d", day)
        if kind == "date":
            return shown
        fraction = f".{random.randrange(10**self.fraction):0{self.fraction}}" if self.fraction and random.random() < 0.9 else ""
        return f"{shown}{self.sign}{random.choice(CLOCK)}{fraction}{self.zone}"

    def file(self) -> str:
        lines = [",".join(KINDS), *(",".join(map(self.cell, KINDS)) for _ in range(self.random.choice([0, 3, 60, 200])))]
        return "\n".join(lines) + "\n"

    def json(self) -> str:
        """Objects in lines with the same columns, and some with others."""
        random, lines = self.random, list[str]()
        for _ in range(random.choice([0, 3, 60, 200])):
            members = list[str]()
            for name, kind in KINDS.items():
                text = self.cell(name) if random.random() >= self.odd else random.choice(["-0", "1.0", "1e3", "99999999999999999999", "NaN", "true", "[1]", '{"a": 1}', '"\\ud800"', "01"])
                missing = text in ("", "NA") and self.optional[name]
                plain = kind in ("int", "float", "Decimal") or text[:1] in '["{' or text in ("true", "NaN")
                value = "null" if missing else {"1": "true", "0": "false"}.get(text, "true") if kind == "bool" else text if plain else json.dumps(text, ensure_ascii=random.random() < 0.5)
                members += [f'"{name}": {value}'] * (not missing or random.random() < 0.5) * (2 if random.random() < self.odd / 4 else 1)
            members += random.choices(['"more": {"t": [1, {"d": null}]}', '"more": NaN', '"more": "é\\n"'], [9, self.odd, 3])
            lines.append("{" + ", ".join(members) + "}")
            if random.random() < self.odd / 2:
                lines.append(random.choice(["", " ", "{}", "[1]", lines[0] * 2, lines[0] + " ", "x", lines[0][:-1]]))
        return "\n".join(lines) + random.choice(["\n", ""])

    def parquet(self, path: Path) -> None:
        """A file with the same columns, mostly of the types that the program declares."""
        random, count = self.random, self.random.choice([0, 3, 60, 200])
        zone = {"": None, "Z": "UTC"}.get(self.zone, self.zone)
        unit = random.choice(["us", "us", "ms", "ns", "s"])
        moments = [datetime(2024, 2, 29, 12), datetime(1969, 12, 31, 23, 59, 59), datetime(2024, 2, 29, 11, 59, 59), datetime(2000, 1, 1)]
        days = [date(2024, 2, 29), date(1, 1, 1), date(9999, 12, 31)]
        fraction = timedelta(microseconds=250_001) if unit in ("us", "ns") and self.fraction else timedelta()
        types: dict[str, tuple[Any, list[Any]]] = {
            "datetime": (
                pyarrow.timestamp(unit, random.choice([zone] * 4 + ["Europe/Berlin"])),
                [one + fraction for one in moments] + moments[:2],
            ),
            "date": (random.choice([pyarrow.date32(), pyarrow.date64()]), days),
            "bool": (pyarrow.bool_(), [True, False]),
            "str": (
                random.choice([pyarrow.string(), pyarrow.large_string(), pyarrow.dictionary(pyarrow.int8(), pyarrow.string())]),
                ["a", "b", ""],
            ),
            "Decimal": (pyarrow.decimal128(random.choice([9, 25]), 2), [Decimal("1.50"), Decimal("-3.00"), Decimal("0.00")]),
            "float": (random.choice([pyarrow.float64(), pyarrow.float64(), pyarrow.float32(), pyarrow.int16()]), [2, 3, 4]),
            "int": (random.choice([pyarrow.int64(), pyarrow.int8(), pyarrow.uint64(), pyarrow.float64()]), [1, 2, 30]),
        }
        columns = {}
        for name, kind in KINDS.items():
            type_, values = types[kind if random.random() > self.odd else random.choice(list(types))]
            gaps: list[Any] = [None] if self.optional[name] or random.random() < self.odd else []
            columns[name] = pyarrow.array([random.choice([*values, *values, *gaps]) for _ in range(count)], type_)
        parquet.write_table(pyarrow.table(columns), path, row_group_size=random.choice([30, 500]))

    def of(self, *kinds: str) -> str:
        if not kinds and self.random.random() < 0.2:
            part = self.random.choice(["date()", "hour", "minute", "second", "microsecond", "year", "month", "day", "weekday()", "isoweekday()", "toordinal()"])
            return f"{self.of('datetime' if part in ('date()', 'hour', 'minute', 'second', 'microsecond') else 'date')}.{part}"
        return "r." + self.random.choice([name for name, kind in KINDS.items() if kind in kinds or not kinds])

    def test(self) -> str:
        random, kind = self.random, self.random.choice(["datetime", "date", "Decimal"])
        sign = random.choice(["<", "<=", ">", ">=", "==", "!="])
        compared = [
            f"{self.of(kind)} {sign} {self.of(kind)}",
            f"{self.of('datetime')} {sign} NOON",
            f"DAY {sign} {self.of('date')}", f"{self.of('date')} {sign} date(2000, 2, 29)",
            f"{self.of('date')} in (DAY, date(2000, 2, 29))",
        ]
        return random.choice(
            [*compared, self.of("bool"), f"not {self.of('bool')}", f"{self.of()} is not None", f"({self.of('bool')} or {self.of('bool')})"]
        )

    def rule(self) -> tuple[str, str]:
        """The columns of an output, and the rule that fills it."""
        random, tests = self.random, "".join(f" if {self.test()}" for _ in range(self.random.choice([0, 0, 1, 2])))
        if random.random() < 0.3:
            return "a, b, c", f"(({self.of()}, {self.of()}, {self.of()}) for r in self.rows{tests})"
        keys = [self.of() for _ in range(random.choice([0, 1, 1, 2]))]
        functions = random.sample(
            ["min", "max", "count_distinct", "collect_set", "approx_distinct", "argmin", "argmax", "top", "sample", "sum", "avg"], 3
        )
        given = {"argmin": "{}, {}", "argmax": "({}, r.s), {}", "top": "{}, {}, 2", "sample": "{}, {}, 3"}
        values = [f"agg.{one}({given.get(one, '{}').format(self.of(*(['bool', 'Decimal'] if one in ('sum', 'avg') else [])), self.of())})" for one in functions]
        names = ", ".join(f"k{i}" for i in range(len(keys))), ", ".join(f"v{i}" for i in range(len(values)))
        return " -> ".join(names), f"(({', '.join([*keys, *values])},) for r in self.rows{tests})"

    def program(self, path: Path) -> str:
        plain = path.suffix != ".csv" and self.random.random() < 0.3  # types are those of the file
        schema = ", ".join(name if plain else f"{name}: {kind}{' | None' if self.optional[name] else ''}" for name, kind in KINDS.items())
        more = self.random.choice(["", "", ", bad=0.9"]) + ', null="NA"' * self.random.choice([0, 1, 1])
        if path.suffix != ".csv":
            more = more.partition(", null")[0]
        elif self.days != "%Y-%m-%d":
            more += f", dates=({self.days!r}, '{self.days}{self.sign}%H:%M:%S')"
        more += "" if plain else f", may_lack={[name for name in KINDS if self.optional[name]]}"
        rule = self.rule()
        return f"""
from datetime import date, datetime
from decimal import Decimal
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

DAY, NOON = date(2024, 2, 29), datetime(2024, 2, 29, 12)

class P(Flow, records={self.random.random() < 0.5}):
    rows = files({str(path)!r}, "{schema}"{more})
    out = interface.output("{rule[0]}")

    @rule
    def fill(self):
        self.out <= {rule[1]}
"""


def made(seed: int, directory: Path) -> tuple[Any, Path]:
    """A random flow, and its program."""
    text, suffix, program = Text(Random(seed)), ["csv", "jsonl", "parquet"][seed % 3], directory / f"kinds_{seed}.py"
    path = directory / f"{seed}.{suffix}"
    text.days = text.days if suffix == "csv" else "%Y-%m-%d"
    if suffix == "parquet":
        text.parquet(path)
    else:
        path.write_text(text.file() if suffix == "csv" else text.json())
    program.write_text(text.program(path))
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore")
        return imported(program).P, program


@pytest.mark.campaign(size=16)
def test_truths_and_dates_are_those_of_python(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    went = 0
    for seed in seeds:
        flow, program = made(seed, tmp_path)
        expected, _ = rows(flow(), lambda one: one.tick())
        files = [tmp_path / f"{seed}-{i}.tsv" for i in range(2)]
        found, by_columns = rows(flow(out=files[0]), lambda one: one.run(small=200, workers=2, split_bytes=3000))
        by_tasks, _ = rows(flow(out=files[1]), lambda one: one.run(small=200, on=InProcess(tmp_path / "tasks"), split_bytes=3000))
        if found != expected:  # `tick()` may look at a later condition first, and so miss an error
            with monkeypatch.context() as patch:
                patch.setattr("bloompy_mr.flows.columnar_steps.steps.in_threads", lambda *_: "is told to")
                expected, _ = rows(flow(), lambda one: one.run(small=200, workers=2, split_bytes=3000))
        assert (found, by_tasks) == (expected, expected), f"seed {seed}\n{program.read_text()}"
        assert not found or records_in(files[0]) == records_in(files[1]), f"seed {seed}\n{program.read_text()}"
        went += by_columns
    if seeds.are_fixed:
        assert went >= seeds.size // 3
