"""Random queries with several joins, subqueries and decimals: every way of running them gives the rows of `tick()`, digit for digit."""

import csv
import warnings
from collections import Counter
from datetime import date, timedelta
from decimal import Decimal
from itertools import count
from random import Random

import pytest

from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

REST = "ref: int, maybe: int | None, word: str, day: date, price: Decimal, rate: Decimal, x: float"
NAMES = ["id", "ref", "maybe", "word", "day", "price", "rate", "x"]
SCHEMAS = {"a": f"id: int, {REST}", "b": f"id: int -> {REST}", "c": f"id: int, {REST}", "d": f"id: int -> {REST}"}
WORDS = ["", "ann", "anna", "bob", "é€x", "12", "7"]
LIMITS = {
    "flows.columnar_steps.steps.ROW_BYTES": [0, 0, 1 << 18],
    "flows.columnar_steps.steps.COLUMN_FACTOR": [0, 8, 10_000, 10_000],
    "flows.columnar_steps.steps._CLIENT_FACTOR": [0, 10_000],
    "flows.columnar_steps.job_state.MIN_COLUMN_GROUPS": [1, 50_000],
    "flows.evaluation.LEAST_TASK_BYTES": [0],
    "flows.formats.parquet._MAX_CODE_BYTES": [0, 1_000],
    "flows.columns.joins.value_indexes.SHORT_ROWS": [0, 1 << 14],
    "flows.columns.joins.value_indexes.MAX_SPAN": [0, 1 << 25, 1 << 25],
    "flows.columns.joins.value_indexes._SHORT_SPAN": [0],
    "flows.columns.joins.value_indexes._MAX_SLOTS_PER_ROW": [0, 6],
    "flows.columns.joins.hash_partitions.BATCH_BYTES": [300, 1 << 24],
    "flows.columns.joins.join_steps.MAX_PAIRS": [97, 1 << 19],
    "flows.columns.plans.rule_plans.MAX_PAIRS": [397, 1 << 19],
}
"""With these values, a few rows take the paths that millions would."""


def write_table(random, directory, name):
    """Write a table in a random format, and return its path."""
    size = random.choice([1, 8, 20, 40, 40])
    has_key = "->" in SCHEMAS[name]
    ids = random.sample(range(size + 3), size) if has_key else random.choices(range(20), k=size)
    least_cents = random.choice([0, 0, -300])
    rows = [
        (key, random.randrange(12), random.choice([None, 0, 1, 2, 3]), random.choice(WORDS), date(1999, 12, 27) + timedelta(random.randrange(9)),
         Decimal(random.randrange(least_cents, 900)).scaleb(-2), Decimal(random.randrange(4)).scaleb(-1), random.randrange(40) / 7)
        for key in sorted(ids)
    ]
    rows += rows[: random.choice([0, 0, 0, 2])]
    if random.random() < 0.6:
        pq.write_table(pa.table([*map(list, zip(*rows, strict=True))], NAMES), path := directory / f"{name}.parquet", row_group_size=13)
    else:
        with open(path := directory / f"{name}.csv", "w", newline="", encoding="utf-8") as out:
            csv.writer(out).writerows([NAMES, *rows])
    return path


class Query:
    """Writes the text of a random flow. Each method takes the row variables that it may use."""

    def __init__(self, random):
        self.random = random
        self.numbers = count()

    def pick(self, *makers):
        return self.random.choice(makers)()

    def money(self, rows, depth=1):
        r, s = self.random.choices(rows, k=2)
        plain = [f"{r}.price", f"{r}.price * (1 - {s}.rate)", f"({r}.price - {s}.rate * {s}.ref)", f"-{r}.price", f"{r}.price * {s}.rate"]
        if not depth or self.random.random() < 0.6:
            return self.random.choice(plain)
        other = self.random.choice(["0", "Decimal(0)", *plain[:2]])
        return self.pick(
            lambda: f"({self.money(rows, 0)} if {self.test(rows, 0)} else {other})",
            lambda: f"({self.money(rows, 0)} if {self.test(rows, 1)} else {other})",
            lambda: f"sum(t.price for t in self.c(ref={r}.id))",
            lambda: f"(self.d[{r}.ref].price if {r}.ref in self.d else {other})",
            lambda: f"self.totals[{r}.ref].total",
        )

    def test(self, rows, depth=2):
        random = self.random
        r, s = random.choices(rows, k=2)
        sign = random.choice(["<", "<=", ">", ">=", "!=", "!=", "=="])
        if not depth or random.random() < 0.5:
            return random.choice([
                f"{r}.id {sign} 9", f"6 {sign} {r}.id", f"{r}.ref {sign} {s}.id", f"{r}.day {sign} date(2000, 1, 1)", f'"n" in {r}.word',
                f'{r}.word[:2] not in ("an", "é€")', f"{r}.word[-1:] {sign} {s}.word[1:]", f"PATTERN.search({r}.word)", f"{r}.maybe",
                f"{self.money(rows, 0)} {sign} {self.money(rows, 0)}", f'{r}.price {sign} Decimal("3.333")', f"{r}.rate {sign} 0.1",
                f"({r}.maybe is not None and {r}.maybe {sign} 2)", f"({r}.ref != 0 and {s}.x / {r}.ref < 1)", f"{r}.price / 3 {sign} 1",
                f"({r}.word.isdigit() and int({r}.word) > {s}.ref)", f"({r}.ref % 2, {s}.maybe) in ((0, 1), (1, 2), (1, 0))",
            ])
        return self.pick(
            lambda: f"({self.test(rows, 0)} and {self.test(rows, 0)} or {self.test(rows, depth - 1)} and {self.test(rows, 0)})",
            lambda: f"not ({self.test(rows, depth - 1)})",
            *[lambda: self.subquery(rows, depth)] * 4,
            lambda: f"not self.c(ref={r}.id)",
            lambda: f"{r}.maybe not in self.b",
            lambda: f"len(self.a(word={r}.word)) {sign} 3",
            lambda: f"{self.money(rows)} {sign} 3",
            lambda: f"{r}.price {sign} self.means[{s}.ref].mean",
            lambda: f"{r}.price {sign} max(t.total for t in self.totals) - 20",
        )

    def subquery(self, rows, depth):
        inner, loops = self.loops(rows, self.random.choice([1, 1, 2]), 0)
        return f"{self.random.choice(['any', 'not any', 'all'])}({self.test([*inner, inner[-1]], depth - 1)}{loops})"

    def loops(self, rows, number, depth):
        """Return the variables after some more `for` clauses, and the text of these with their conditions."""
        random = self.random
        text = ""
        for _ in range(number):
            row = f"r{next(self.numbers)}"
            text += f" for {row} in self.{random.choice('abcd')}"
            for _ in range(random.choice([1, 1, 1, 2]) if rows else 0):
                columns = random.choice([["id", "ref"], ["id", "ref"], ["id", "maybe"], ["word"], ["day"], ["rate", "price"], ["rate"], ["x"]])
                text += f" if {row}.{random.choice(columns)} == {random.choice(rows)}.{random.choice(columns)}"
            rows = [*rows, row]
            if random.random() < 0.55:
                text += f" if {self.test(random.choice([rows, [row]]), depth)}"
        return rows, text

    def flow(self, paths):
        random = self.random
        rows, loops = self.loops([], random.choice([1, 2, 2, 3, 4]), 2)
        r, s = random.choices(rows, k=2)
        key = random.choice([f"{r}.word", f"{r}.day.year", f"{r}.maybe", f"{r}.word[:1]", f"({r}.ref if {self.test(rows, 1)} else None)"])
        value = random.choice([f"agg.avg({s}.price)", f"agg.sum({s}.x if {r}.ref > 5 else 0)", f"agg.count_distinct({s}.word)", "agg.count() * 2"])
        schema, head = random.choice([
            *[("k -> total, other", f"({key}, agg.sum({self.money(rows)}), {value})")] * 3,
            ("-> total", f"agg.sum({self.money(rows)})"),
            ("k, v", f"({key}, {self.money(rows, 0)})"),
            ("k, v ->", f"({key}, {s}.ref)"),
        ])
        data_sets = "\n    ".join(f"{name} = files({str(path)!r}, {SCHEMAS[name]!r})" for name, path in paths.items())
        return f"""
import re
from datetime import date
from decimal import Decimal
from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files

PATTERN = re.compile("n+a|[0-9]|b")

class Query(Flow, records=True):
    {data_sets}
    totals = scratch("ref -> total")
    means = scratch("ref -> mean")
    out = interface.output("{schema}")

    @rule
    def fill(self):
        self.totals <= ((t.ref, agg.sum(t.price)) for t in self.a if {self.test(["t"], 0)})
        self.means <= ((t.ref, agg.avg(t.price)) for t in self.c)
        self.out <= ({head}{loops})
"""


@pytest.mark.campaign(size=40)
def test_queries_give_the_rows_of_a_tick(seeds, tmp_path, monkeypatch, lacking_statements):
    counts = Counter()
    numbers = count()
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: self._client or InProcess(tmp_path / f"tasks-{next(numbers)}"))
    for seed in seeds:
        random = Random(seed)
        (directory := tmp_path / str(seed)).mkdir()
        text = Query(random).flow({name: write_table(random, directory, name) for name in SCHEMAS})
        (directory / "random_query.py").write_text(text, "utf-8")
        with warnings.catch_warnings(), misleading_rules_accepted():
            warnings.simplefilter("ignore", SyntaxWarning)
            query = imported(directory / "random_query.py").Query
        expected = query(evaluator="naive") if seed % 8 == 0 else query()
        lacking_statements.clear()
        expected.tick()
        lacking_in_tick = set(lacking_statements)
        counts["with rows"] += bool(len(expected.out))
        for way, client in [("threads", None), ("tasks", InProcess(directory / "tasks", pickled=seed % 5 == 0))]:
            for name, values in LIMITS.items():
                monkeypatch.setattr(f"bloompy_mr.{name}", random.choice(values))
            flow = query()
            lacking_statements.clear()
            steps = flow.run(small=random.choice([1, 400, 2_500]), split_bytes=random.choice([600, 1 << 20]), on=client).steps
            assert Counter(map(repr, flow.out)) == Counter(map(repr, expected.out)), f"seed {seed}, in {way}\n{text}"
            assert lacking_statements == lacking_in_tick, f"seed {seed}, in {way}\n{text}"
            counts[way] += steps[-1].by_columns
            counts[steps[-1].why_by_rows[:90]] += 1
    print(counts)
    if seeds.are_fixed:
        assert min(counts["with rows"], counts["threads"], counts["tasks"]) > seeds.size * 0.4
