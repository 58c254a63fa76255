"""An odd value at a random place gives the result of `tick()`, and its step stays by columns. `benchmarks.cliffs` measures the cost."""

import csv
import json
import warnings
from collections import Counter
from datetime import datetime
from decimal import Decimal
from math import inf, nan
from random import Random

import pytest

from bloompy import agg, interface, rule
from bloompy.errors import BloomError
from bloompy_mr import Flow, files
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

from bloompy_mr.flows.columns.execution.odd_groups import GroupMerger  # noqa: E402
from tests.misleading import misleading_rules_accepted  # noqa: E402

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

REST = "ref: int, n: int, x: float, price: Decimal, maybe: Decimal | None, word: str | None, time: datetime"
USUAL = {
    "ref": list(range(12)),
    "n": [1, 2, -7, 300],
    "x": [0.0, 0.5, -0.1, 3.0],
    "price": [*map(Decimal, ["1.50", "-3.25", "0.00", "12.10"])],
    "maybe": [None, Decimal("0.5"), Decimal("2.0")],
    "word": [None, "ann", "bob", "é"],
    "time": [*map(datetime.fromisoformat, ["2024-01-01T12:00:00+01:00", "2024-02-03T04:05:06+01:00"])],
}
ODD = {
    "ref": [2**63 + 5, 2**64 - 1],
    "n": [2**53 + 1, 2**62, 2**63 - 1, -(2**63), 10**30],
    "x": [nan, inf, -inf, -0.0, -0.0, 1e300, 5e-324],
    "price": [*map(Decimal, ["1.5", "1.5", "7", "0.125", "-0.00", "1E+3", "9999999999999999.99", "12345678901234567890.12"])],
    "maybe": [*map(Decimal, ["2", "0.25", "1" * 22])],
    "word": ["\ufeffa", "a\0"],
    "time": [*map(datetime.fromisoformat, ["2024-07-01T12:00:00+02:00", "2024-07-02T00:00:00Z", "0001-01-02T00:00:00+01:00"])],
}
NUMBERS = ["{}.n", "{}.x", "{}.price", "{}.price", "{}.n * {}.n", "{}.price * {}.n", "{}.x + {}.n", "({}.maybe or 0)", "({}.price if {}.n > 1 else 0)"]
CONDITIONS = ["{}.price > 1", "{}.n < {}.x", "{}.x == 0", "{}.maybe is not None", "{}.time.hour > 5", "{}.price <= {}.price"]
JOINS = [" for s in self.b if s.id == r.ref", " for s in self.b if s.ref == r.ref and s.word == r.word", " if r.ref not in self.b"]
LIMITS = {
    "columnar_steps.steps.ROW_BYTES": [0, 1 << 18],
    "columnar_steps.steps.COLUMN_FACTOR": [0, 10_000],
    "columnar_steps.job_state.MIN_COLUMN_GROUPS": [1, 50_000],
    "evaluation.LEAST_TASK_BYTES": [0],
    "work.LEAST_BYTES": [0],
    "columns.batches.odd_rows.FEW_ROWS": [1, 4, 256],
    "columns.execution.group_accumulator._MIN_MERGE_THRESHOLD": [3, 1 << 20],
    "columns.joins.hash_partitions.HELD_BYTES": [0, 1 << 20],
    "columns.files.csv_parser.PIECE_BYTES": [900, 1 << 20],
    "columns.files.piece_cutting.RETRY_BYTES": [400],
    "columns.files.parquet_reader.BATCH_ROWS": [17, 1 << 17],
    "columns.files.parquet_reader.FEW_ROWS": [6],
}
"""With these values, a few rows take the paths that millions would."""
PROGRAM = """
from datetime import datetime
from decimal import Decimal
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class Odd(Flow, records=True):
    a = files("{a}", "id: int, {rest}", bad={bad}, encoding="utf-8")
    b = files("{b}", "id: int -> {rest}", encoding="utf-8")
    out = interface.output("{schema}")

    @rule
    def fill(self):
        self.out <= ({rule})
"""


def random_rows(random, ids, odd_share):
    return [{"id": key} | {name: random.choice((ODD if random.random() < odd_share else USUAL)[name]) for name in USUAL} for key in ids]


def write(path, rows):
    """Write rows, as far as the format can hold their values."""
    if path.suffix == ".parquet":
        columns = {name: [row[name] for row in rows] for name in rows[0]}
        columns["n"] = [n and min(n, 2**63 - 1) for n in columns["n"]]
        pq.write_table(pa.table(columns | {name: pa.array(columns[name], pa.uint64()) for name in ("id", "ref")}), path, row_group_size=25)
    elif path.suffix == ".jsonl":
        path.write_text("".join(json.dumps(row if abs(row["x"]) < inf else row | {"x": 1e308}, default=str) + "\n" for row in rows))
    else:
        with path.open("w", newline="", encoding="utf-8") as out:
            csv.writer(out).writerows([rows[0], *(row.values() for row in rows)])
    return path


def random_rule(random):
    """Return the schema of an output, and its rule."""
    join = random.choice(["", "", "", *JOINS, JOINS[0]])

    def draw(templates):
        return random.choice(templates).format(*random.choices("rs" if " for s" in join else "r", k=2))

    # Of equal keys such as 1.5 and 1.50, the first stays. A join has no promised order.
    key = draw(["{}.word", "{}.ref", "{}.n", "{}.id", "{}.time", *([] if join else ["{}.x", "{}.price", "{}.maybe"] * 2)])
    value = draw([*NUMBERS, "{}.time"])
    other = random.choice(["count()", "min({})", "max({})", "count_distinct({})", "collect({})", "argmax(r.id, {})", "top({}, r.id, 2)"])
    schema, head = random.choice([
        *[("k -> v, w", f"{key}, agg.{random.choice(['sum', 'avg'])}({draw(NUMBERS)}), agg.{other.format(value)}")] * 3,
        ("-> v, w", f"agg.sum({draw(NUMBERS)}) * 2, agg.count()"),
        ("k, v", f"{key}, {value}"),
        ("k, v ->", f"{key}, r.word") if join or random.random() < 0.5 else ("k -> v", f"r.id, {value}"),
    ])
    return schema, f"({head}) for r in self.a{join}{random.choice(['', f' if {draw(CONDITIONS)}'])}"


def flow_of(path, **parts):
    path.write_text(PROGRAM.format(rest=REST, **parts))
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore", SyntaxWarning)
        return imported(path).Odd


def outcome(flow, method, **options):
    """Return the rows, or None for an error; and what the method has returned."""
    try:
        report = getattr(flow, method)(**options)
    except (BloomError, ValueError, ArithmeticError):
        return None, None
    return Counter(map(repr, flow.out)), report


@pytest.mark.campaign(size=30)
def test_odd_values_give_the_rows_of_a_tick_by_columns(seeds, tmp_path, monkeypatch):
    tasks = InProcess(tmp_path / "tasks")
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: tasks)
    answered = 0
    for seed in seeds:
        random = Random(seed)
        first, second = (random_rows(random, ids, random.choice([0.02, 0.05, 0.3])) for ids in (range(60), [*range(2, 20), *ODD["ref"]]))
        if bad := random.choice([0, 0, 0.5]):
            random.choice(first)["n"] = None
        paths = {name: write(tmp_path / f"{name}{seed}.{random.choice(['csv', 'csv', 'parquet', 'jsonl'])}", rows) for name, rows in [("a", first), ("b", second)]}
        schema, rule = random_rule(random)
        flow = flow_of(tmp_path / f"odd_{seed}.py", schema=schema, rule=rule, bad=bad, **paths)
        expected, _ = outcome(flow(), "tick")
        answered += bool(expected)
        for client in (None, tasks):
            for name, values in LIMITS.items():
                monkeypatch.setattr(f"bloompy_mr.flows.{name}", random.choice(values))
            # The map tasks of a shuffle end in any order, so which of two equal keys stays is certain only with one split.
            split_bytes = 1 << 20 if client and "self.b" not in rule else random.choice([1_500, 1 << 20])
            rows, report = outcome(flow(), "run", small=random.choice([1, 2_000]), split_bytes=split_bytes, on=client)
            assert rows == expected, f"seed {seed}, on {client}: {rule}"
            reasons = {step.why_by_rows for step in report.steps} if report else set()
            assert reasons <= {"", "reads a data set that may repeat a key, on a cluster"}, f"seed {seed}, on {client}: {rule}"
    if seeds.are_fixed:
        assert answered > seeds.size * 0.6


@pytest.mark.parametrize(
    ("form", "column", "value", "most_rows"),
    [("parquet", "x", nan, 0), ("csv", "x", 1e300, 256), ("csv", "price", Decimal("0.125"), 1), ("parquet", "price", Decimal(10**20), 1), ("jsonl", "n", 10**30, 1)],
)
def test_python_groups_only_the_rows_near_an_odd_value(form, column, value, most_rows, tmp_path, monkeypatch):
    rows = random_rows(Random(0), range(1_500), 0)
    rows[1_234][column] = value
    path = write(tmp_path / f"a.{form}", rows)
    flow = flow_of(tmp_path / "one_odd.py", a=path, b=path, bad=0, schema="k -> v", rule=f"(r.ref, agg.sum(r.{column})) for r in self.a")
    counts = []
    in_python = GroupMerger._grouped_in_python
    monkeypatch.setattr(GroupMerger, "_grouped_in_python", lambda self, bindings: counts.append(bindings.count) or in_python(self, bindings))
    result, report = outcome(flow(), "run", small=0)
    assert result == outcome(flow(), "tick")[0]
    assert report.steps[-1].by_columns
    assert sum(counts) <= most_rows


@pytest.mark.parametrize("form", ["csv", "parquet"])
@pytest.mark.parametrize(
    ("schema", "head"),
    [
        ("price: Decimal, maybe, x: float, time", "r.price, r.maybe, r.x, r.time"),
        ("k -> total, least, most, some", "r.id % 70, agg.sum(r.price), agg.min(r.price), agg.max(r.price), agg.sum(r.maybe or Decimal(0))"),
    ],
)
def test_decimals_with_different_places_are_written_as_by_rows(schema, head, form, tmp_path, monkeypatch):
    monkeypatch.setattr("bloompy_mr.flows.columns.batches.odd_rows.FEW_ROWS", 1)
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.job_state.MIN_COLUMN_GROUPS", 1)
    monkeypatch.delattr(GroupMerger, "in_python")  # No group may leave the arrays.
    random = Random(0)
    prices = ["1.5", "1.50", "-2", "-2.0", "0.00", "0"]
    rows = [row | {"price": random.choice(prices), "maybe": random.choice([None, *prices])} for row in random_rows(random, range(200), 0.3)]
    path = write(tmp_path / "a.csv", rows)
    flow = flow_of(tmp_path / "places.py", a=path, b=path, bad=0, schema=schema, rule=f"({head}) for r in self.a")
    flow(out=tmp_path / f"rows.{form}").run()
    assert flow(out=tmp_path / f"columns.{form}").run(small=0).steps[-1].by_columns
    assert (tmp_path / f"columns.{form}").read_bytes() == (tmp_path / f"rows.{form}").read_bytes()


def test_a_column_of_odd_values_alone_is_left_to_rows(tmp_path, monkeypatch):
    """Packing each value would take longer."""
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: InProcess(tmp_path / "tasks"))
    path = write(tmp_path / "a.csv", [row | {"n": 10**30 + row["id"]} for row in random_rows(Random(0), range(600), 0)])
    flow = flow_of(tmp_path / "all_odd.py", a=path, b=path, bad=0, schema="-> v", rule="agg.sum(r.n) for r in self.a")()
    assert "most values of a column are too long" in flow.run(small=0, workers=1).steps[-1].why_by_rows
    assert list(flow.out) == [(600 * 10**30 + sum(range(600)),)]


class Lines(Flow, records=True):
    log = files("log.txt", bad=0.1)
    out = interface.output("text -> n: int")

    @rule
    def count(self):
        self.out <= ((line.text, agg.count()) for line in self.log)


def test_a_line_with_invalid_bytes_is_skipped_by_columns(tmp_path, monkeypatch):
    monkeypatch.setattr("bloompy_mr.flows.columns.files.piece_cutting.RETRY_BYTES", 100)
    (tmp_path / "log.txt").write_bytes("é\n".encode() * 300 + b"\xff\n" + b"b\n" * 200)
    flow = Lines(log=tmp_path / "log.txt")
    report = flow.run(small=0)
    assert sorted(flow.out) == [("b", 200), ("é", 300)]
    assert report.steps[-1].by_columns
    assert [record.line for record in report.bad["log"].first] == [301]
