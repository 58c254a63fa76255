"""Random flows over files whose first rows are harmless. Far down come a None, another type, a huge number, or a rare branch.

A run tries its rules on the first rows, and guesses the types of untyped columns from them. So only later rows show whether columns
raise the errors, and write the bytes, that rows do.
"""

from __future__ import annotations

import json
import warnings
from datetime import date, datetime
from decimal import Decimal
from math import inf, nan
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy.errors import BloomError
from tests.campaigns.seeds import Seeds
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

__all__ = ["in_process"]

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")

from tests.flows.columns.test_same_as_rows import in_process  # noqa: E402
from tests.misleading import misleading_rules_accepted  # noqa: E402

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

KINDS = {"i": "int", "j": "int", "x": "float", "y": "float", "s": "str", "ok": "bool", "m": "Decimal", "t": "datetime", "d": "date"}
USUAL: dict[str, list[Any]] = {
    "int": [1, 2, -7, 1_729_989_000],
    "float": [0.5, -0.1, 3.0, 0.0001],
    "str": ["1", "22", "-3"],
    "bool": [True, False],
    "Decimal": [Decimal("1.50"), Decimal("-3.25")],
    "datetime": [datetime.fromisoformat(text) for text in ("2024-10-27T00:30Z", "2024-10-27T01:30Z", "2024-03-31T01:00:00.5Z")],
    "date": [date(2024, 2, 29), date(1969, 12, 31)],
}
RARE: dict[str, list[Any]] = {
    "int": [0, -1, 2**53 + 1, 2**62, 2**63 - 1, -(2**63), 2**63, 10**30],
    "float": [0.0, -0.0, 0.00001, 0.0000999, 1e-7, 5e-324, 1e15, 9999999999999998.0, 1e16, 1e22, 1.7e308, -1.7e308, inf, -inf, nan],
    "str": ["", " ", "ß", "1e-5", "9" * 19, "a,b", "a\r", "\ufeff", "=1", "s"],
    "bool": [],
    "Decimal": [Decimal("0.00"), Decimal("9999999999999999.99"), Decimal("99999999999999999999.99")],
    "datetime": [datetime.fromisoformat(text) for text in ("1890-01-01T00:00Z", "2050-10-30T01:30Z", "0001-01-03T00:00Z")],
    "date": [date.min, date.max],
}
EXPRESSIONS = {
    "int": [
        *(f"({{int}} {sign} {{int}})" for sign in ("+", "-", "*", "//", "%")),
        *("(-{int})", "({int} ** 2)", "({int} ** 0)", "int({int})", "int({str})", "len({str})", "{datetime}.hour", "{date}.year"),
        *("same({int})", "self.big"),
    ],
    "float": [
        *(f"({{float}} {sign} {{{kind}}})" for sign in "+-*/" for kind in ("float", "int")),
        *("({int} / {int})", "(-{float})", "({float} ** 2)", "float({float})", "float({str})", "halved({float})"),
    ],
    "str": ["({str} + {str})", "{str}.upper()", "{str}.strip()", '{str}.replace("1", "")'],
    "bool": [
        *(f"({{{kind}}} {sign} {{{kind}}})" for sign in ("<", ">=", "==", "!=") for kind in USUAL if kind != "bool"),
        *(f"({{int}} {sign} self.nothing)" for sign in ("<", "<=", ">", ">=", "==", "!=", "is", "is not")),
        *("({int} < {float})", "({int} == {float})", "({float} is None)", "(self.nothing < {int})", "(0 < {int} < {int})"),
        *("({bool} and {bool})", "({bool} or {bool})", "(not {bool})", "({bool} is None)", "({bool} == self.nothing)") * 2,
        *("({int} in (1, 2))", "({int} not in HUGE)", "({int} in (1, None))", '({str} not in ("1", ""))', '{str}.startswith("1")'),
    ],
    "date": ["{datetime}.date()"],
}
AGGREGATES = [
    *(f"agg.{name}({{}})" for name in ("sum", "avg", "min", "max", "count_distinct", "collect", "collect_set", "approx_distinct")),
    *("agg.argmin({}, {})", "agg.argmax({}, {})", "agg.top({}, {}, 2)", "agg.top({}, {}, 99)", "agg.sample({}, {}, 99)"),
]
PROGRAM = """
from datetime import date, datetime
from decimal import Decimal
from bloompy import agg, interface, param, rule
from bloompy_mr import Flow, files

HUGE = (1, 2**70)

def same(value) -> int:
    return value

def halved(value) -> float | None:
    return value and value / 2

def rounded(price) -> Decimal:
    return round(price, 1)

def dimes(price) -> int:
    return int((price * 10).to_integral_value())

class P(Flow, records={records}):
    nothing = param(None)
    big = param(2**62)
    rows = files({path!r}, "{schema}")
    others = files({others_path!r}, "{others_schema}")
    out = interface.output("{head}")

    @rule
    def fill(self):
        self.out <= (({values},) for r in self.rows{join}{tests})
"""


class RareCase:
    """A random rule, and a file that has rare values in the columns which the rule reads.

    Args:
        joins: whether the rule joins with a second such file.
    """

    usual = USUAL
    expressions = EXPRESSIONS
    aggregates = AGGREGATES
    summed_kinds = ("int", "float", "bool", "Decimal")

    def __init__(self, random: Random, joins: bool) -> None:
        self.random = random
        self.joins = joins
        # The expressions that stand for a row, and the column by which the second file is joined.
        self.owners = ["r"]
        self.key = "i"
        self.has_unique_keys = False
        self.format = random.choice(["csv", "jsonl", "parquet"])
        self.untyped = self.format == "jsonl" and random.random() < 0.5
        self.kinds = ["int", "float", "str", "bool"] if self.untyped else ["int", "float", "bool", *USUAL]
        self.read = list[str]()
        self.multiplies = False

    def value(self, kind: str = "", depth: int = 2) -> str:
        """Return an expression of this type, or of any type."""
        kind = kind or self.random.choice(self.kinds)
        if not depth or kind not in self.expressions or self.random.random() < 0.4:
            self.read.append(self.random.choice([name for name in KINDS if KINDS[name] == kind]))
            return f"{self.random.choice(self.owners)}.{self.read[-1]}"
        first, *holes = self.random.choice(self.expressions[kind]).split("{")
        self.multiplies |= any(" * " in hole for hole in holes)
        return first + "".join(self.value(inner, depth - 1) + rest for inner, rest in (hole.split("}") for hole in holes))

    def join(self) -> str:
        """Return the clauses that join the second file: a further `for`, a test with `in`, or nothing for a lookup."""
        random = self.random
        kind = random.choice([kind for kind in ("int", "int", "str", "date") if kind in self.kinds] * 3 + self.kinds)
        probe = self.value(kind, random.choice([0, 0, 1]))
        self.key = random.choice([name for name in KINDS if KINDS[name] == kind])
        form = random.choice(["for", "for", "keyed for", "lookup", "in", "not in"])
        self.has_unique_keys = form != "for"
        if form == "lookup":
            self.owners.append(f"self.others[{probe}]")
            return ""
        if form.endswith("in"):
            return f" if {probe} {form} self.others"
        self.owners.append("o")
        return f" for o in self.others if o.{self.key} == {probe}"

    def program(self, path: Path, others_path: Path) -> str:
        random = self.random
        join = self.join() if self.joins else ""
        tests = random.choice(["", " if r.rare", " if r.rare"])
        tests += f" if {self.value('bool')}" if random.random() < 0.4 else ""
        kinds = random.choices(self.kinds, k=random.choice([1, 2]))
        values = [self.value(kind) for kind in kinds]
        head = ", ".join(f"k{i}{random.choice(['', '', f': {kind}', f': {kind} | None', ': float' * (kind == 'int')])}" for i, kind in enumerate(kinds))
        if random.random() < 0.5:
            aggregate = random.choice(self.aggregates)
            kind = random.choice(self.summed_kinds) if aggregate[4:7] in ("sum", "avg") else ""
            values = [random.choice([values[0], "r.rare"]), aggregate.format(self.value(kind, 1), self.value("", 1))]
            head = "k -> v"
        columns = {name: name if self.untyped else f"{name}: {kind} | None" for name, kind in KINDS.items()}
        schema = ", ".join([*columns.values(), "rare: bool"])
        keyed_schema = f"{columns.pop(self.key)} -> {', '.join(columns.values())}"
        return PROGRAM.format(
            records=random.random() < 0.7,
            path=str(path),
            schema=schema,
            others_path=str(others_path),
            others_schema=keyed_schema if self.has_unique_keys else schema,
            head=head,
            values=", ".join(values),
            join=join,
            tests=tests,
        )

    def rows(self) -> list[dict[str, Any]]:
        """Return the rows of a file. Call `program` first, which notes the columns that the rule reads."""
        random = self.random
        rows = [{name: random.choice(self.usual[kind]) for name, kind in KINDS.items()} | {"rare": False} for _ in range(30)]
        other_types: list[Any] = [1, 1.0, True] if self.untyped else []
        if self.untyped and not self.multiplies:  # A text times a large number would fill the memory.
            other_types.append("1")
        for row in random.sample(rows[20:], random.choice([1, 2, 3])):
            row["rare"] = True
            for name in random.sample(self.read, min(len(self.read), random.choice([0, 1, 1, 2]))):
                row[name] = random.choice([None, *random.choices([None, *RARE[KINDS[name]], *other_types], k=3)])
        return rows

    def other_rows(self, rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return the rows of the second file. Its last keys are rare ones, among them those of `rows`."""
        others = self.rows()
        kind = KINDS[self.key]
        keys = [row[name] for row in rows if row["rare"] for name in self.read if KINDS[name] == kind]
        keys += self.random.choices([None, *RARE[kind]], k=2)
        others += [self.random.choice(others) | {self.key: key} for key in keys]
        if not self.has_unique_keys:
            return others
        # Each key keeps one row, which the file may repeat. Rarely, a last row contradicts an earlier one.
        by_key = {row[self.key]: row for row in others}
        return [by_key[row[self.key]] for row in others] + others[: self.random.random() < 0.1]

    def write(self, path: Path, rows: list[dict[str, Any]]) -> None:
        if self.format == "parquet":
            parquet.write_table(pyarrow.table({name: _array_of(name, rows) for name in rows[0]}), path, row_group_size=10)
        elif self.format == "jsonl":
            path.write_text("".join(json.dumps(row, default=str) + "\n" for row in rows))
        else:
            path.write_text("".join(",".join(map(_cell_of, cells)) + "\n" for cells in [rows[0], *(row.values() for row in rows)]), newline="")


def _array_of(name: str, rows: list[dict[str, Any]]) -> Any:
    values = [row[name] for row in rows]
    if KINDS.get(name) == "int":
        values = [value and min(value, 2**63 - 1) for value in values]
    return pyarrow.array(values, pyarrow.timestamp("us", "Europe/Berlin") if name == "t" else None)


def _cell_of(value: Any) -> str:
    text = "" if value is None else str(value)
    return f'"{text}"' if "," in text or "\r" in text else text


def outcome(flow: Any, path: Path, **options: Any) -> tuple[Any, bool]:
    """Return the lines of the output, or None for an error; and whether the last step went by columns."""
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always", RuntimeWarning)
        try:
            report = flow(out=path).run(split_bytes=1200, **options)
        except (BloomError, TypeError, ValueError, ArithmeticError, AttributeError):
            report = None
    assert [str(warning.message) for warning in warned if warning.category is RuntimeWarning] == []
    if report is None:
        return None, False
    return path.read_bytes().split(b"\n"), report.steps[-1].by_columns


@pytest.mark.campaign(size=16)
def test_later_rows_give_the_same_errors_and_bytes(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    by_columns = sum(compare_ways(seed, False, tmp_path, monkeypatch) for seed in seeds)
    if seeds.are_fixed:
        assert by_columns >= seeds.size // 4


@pytest.mark.campaign(size=12)
def test_large_joins_give_the_same_errors_and_lines(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    by_columns = sum(compare_ways(seed, True, tmp_path, monkeypatch) for seed in seeds)
    if seeds.are_fixed:
        assert by_columns >= seeds.size // 8


def compare_ways(seed: int, joins: bool, directory: Path, monkeypatch: pytest.MonkeyPatch, make_case: type[RareCase] = RareCase) -> bool:
    """Assert that a random flow gives the same in memory, in threads, and in tasks by rows and by columns.

    Return whether the threads finished it.
    """
    monkeypatch.setattr("bloompy_mr.flows.work._MAX_TRIED_ROWS", 1)
    monkeypatch.setattr("bloompy_mr.flows.columns.joins.hash_partitions.HELD_BYTES", 0 if seed % 2 else 1 << 20)  # With 0, partitions wait in files.
    case = make_case(Random(seed), joins)
    path = directory / f"{seed}.{case.format}"
    others_path = directory / f"{seed}.others.{case.format}"
    program = directory / f"rare_{seed}.py"
    program.write_text(case.program(path, others_path))
    rows = case.rows()
    case.write(path, rows)
    case.write(others_path, case.other_rows(rows))
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore")
        flow = imported(program).P
    suffix = case.random.choice(["csv", "csv", "csv", "jsonl", "csv" if joins else "parquet"])
    results = {}
    results["memory"], _ = outcome(flow, directory / f"{seed}-memory.{suffix}")
    with monkeypatch.context() as patch:
        patch.setattr("bloompy_mr.flows.columnar_steps.steps.in_threads", lambda *_: "is told to")
        patch.setattr("bloompy_mr.flows.work.LEAST_BYTES", 1 << 30)
        results["rows"], _ = outcome(flow, directory / f"{seed}-rows.{suffix}", small=0, workers=2)
    results["threads"], by_columns = outcome(flow, directory / f"{seed}-threads.{suffix}", small=0, workers=2)
    results["tasks"], _ = outcome(flow, directory / f"{seed}-tasks.{suffix}", small=0, on=InProcess(directory / "tasks"))
    if joins:  # The records of a large join have no promised order.
        results = {way: lines and sorted(lines) for way, lines in results.items()}
    assert results == dict.fromkeys(results, results["rows"]), f"seed {seed}\n{program.read_text()}"
    return by_columns
