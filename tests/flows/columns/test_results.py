"""Results that stay in columns have the rows of `tick()`, and give the files that their rows would give."""

import warnings
from collections import Counter
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from itertools import count
from random import Random

import pytest

pytest.importorskip("pyarrow")

import pyarrow as pa
import pyarrow.parquet as pq

from bloompy.errors import KeyConflict, UnorderableValues
from bloompy_mr.data.key_order import place
from bloompy_mr.flows.columns.arrays.array_conversion import dictionary_encoded, from_python
from bloompy_mr.flows.columns.arrays.key_numbering import numbered
from bloompy_mr.flows.columns.execution.odd_groups import GroupMerger
from bloompy_mr.flows.columns.execution.result_columns import RuleResult
from bloompy_mr.flows.columns.files import parquet_columns
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported, written
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.usefixtures("misleading_rules", "lacking_statements")  # A run checks the generated comparisons again.

VALUES = {
    "small: int": list(range(1, 7)),
    "wide: int": [-(2**63), -(2**63) + 1, -1, 0, 1, 2**40, 2**63 - 2, 2**63 - 1],
    "maybe: int | None": [None, None, -3, 0, 2**50],
    "word: str": ["", "a", "ab", "B", "é", "\uffff", "😀", 'x,"y"'],
    "note: str | None": [None, "a", "b", "東京"],
    "x: float": [-1e9, -0.1, 0.0, 0.1, 0.3, 0.1 + 0.2, 7.0],
    "gap: float | None": [None, None, 0.1, -2.5],
    "price: Decimal": list(map(Decimal, ["-7.50", "0.00", "0.05", "1234.10"])),
    "day: date": [date(1969, 12, 30) + timedelta(days) for days in (0, 1, 2, 30_000)],
    "time: datetime": [datetime(2024, 3, 1, tzinfo=UTC) + timedelta(seconds=seconds) for seconds in (0, 1e-6, 60, -2e9)],
    "flag: bool": [False, True],
}
COLUMNS = [f"r.{declaration.partition(':')[0]}" for declaration in VALUES]
ORDERED = [column for column, values in zip(COLUMNS, VALUES.values(), strict=True) if None not in values]
PROGRAM = """
import math
from datetime import date, datetime
from decimal import Decimal
from bloompy import agg, aggregate, interface, rule, scratch
from bloompy_mr import Flow, files

@aggregate
def spelled(values):
    return " ".join(sorted(map(repr, values)))

class Texts:
    spelled = staticmethod(spelled)

class Query(Flow, records=True):
    data = files({path!r}, {columns!r})
    middle = scratch("key, other -> value")
    out = interface.output({schema!r})

    @rule
    def fill(self):
        self.middle <= ((r.note, r.wide, {middle}) for r in self.data)
        {rules}
"""


@pytest.fixture(autouse=True)
def few_rows_count_as_many(monkeypatch, tmp_path):
    numbers = count()
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: self._client or InProcess(tmp_path / f"tasks-{next(numbers)}"))
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.job_state.MIN_COLUMN_GROUPS", 1)
    monkeypatch.setattr("bloompy_mr.flows.evaluation.SMALL_BYTES", 0)
    monkeypatch.setattr("bloompy_mr.flows.collection_data._BLOCK_ROWS", 50)
    monkeypatch.setattr("bloompy_mr.flows.columns.execution.group_rows._CONVERTED_VALUES", 9)
    monkeypatch.setattr("bloompy_mr.flows.columns.files.parquet_reader.BATCH_ROWS", 60)
    monkeypatch.setattr("bloompy_mr.flows.work.LEAST_BYTES", 0)


def flow_class(directory, schema, *queries, seed=0, middle="agg.sum(r.small)"):
    """Return a flow whose output these queries fill, over a random table with the distinct numbers `id`."""
    random = Random(seed)
    columns = {name[2:]: random.choices(values, k=150) for name, values in zip(COLUMNS, VALUES.values(), strict=True)}
    pq.write_table(pa.table({"id": random.sample(range(999), 150), **columns}), directory / "data.parquet", row_group_size=100)
    rules = "; ".join(f"self.out <= ({query})" for query in queries)
    text = PROGRAM.format(
        path=str(directory / "data.parquet"), columns=", ".join(["id: int", *VALUES]), schema=schema, rules=rules, middle=middle
    )
    (directory / "results_query.py").write_text(text, "utf-8")
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore", SyntaxWarning)
        return imported(directory / "results_query.py").Query


def rows_of_tick(query):
    expected = query()
    expected.tick()
    return list(expected.out)


def random_aggregate(random):
    a, b, c = random.choices(ORDERED, k=3)
    anything = random.choice(COLUMNS)
    q = random.choice([0, 33.3, 50, 100])
    return random.choice([
        f"agg.percentile({a}, {q})", f"agg.approx_percentile(r.id * r.x + r.id, {q})", f"agg.count_distinct(({a}, {anything}))", f"agg.choose({a})",
        f"agg.count_distinct({anything})", f"agg.argmax({a}, {b})", f"agg.argmin({a}, ({b}, {c}))", f"agg.argmax({anything}, r.id)",
        f"agg.top({a}, ({b}, {c}), 3)", f"repr(agg.top((r.id, {anything}), {b}, 2))", f"repr(agg.max(({a}, {b})))", f"agg.any({anything})",
        "agg.all(r.small > 1)", f"spelled({anything})", f"spelled(({a},), {anything})", "agg.sum(r.x) / agg.count()", "agg.avg(r.price)",
        "agg.max(r.small) - agg.min(r.x)", "agg.sum(r.gap if r.gap is not None else 0) * 2", "agg.sum(r.price) * 2", "round(agg.avg(r.x), 1)",
        "agg.sum(r.gap or 0) / agg.count()", "agg.count() if agg.min(r.flag) else None", f"agg.percentile(r.id / 7, {q})",
        f"agg.approx_distinct(({a}, {anything}))", "agg.min(r.word + str(r.id))", "agg.max(r.word + r.word)",
        "agg.sum(r.price / r.small)", "agg.sum(round(r.price / r.small, 1))", "agg.max(float(r.price / r.small))", "agg.avg(r.gap or 0)",
        "agg.sum(r.price / r.small > r.id)", "agg.min((r.price / 4).quantize(Decimal('0.01'), rounding='ROUND_HALF_UP'))",
        "agg.max(r.day - date(2000, 1, 1)).days", f"agg.collect({a})",
    ])  # fmt: skip


def random_rank(random):
    order = ", ".join(random.choices([*ORDERED, "-r.x"], k=random.choice([1, 1, 3])))
    per = "".join(f"{column}, " for column in random.sample(COLUMNS, random.randrange(3)))
    return f"agg.rank(({order}), per=({per}))"


def random_output(random):
    """Return the schema of an output, followed by its queries."""
    a, b = random.sample(COLUMNS, 2)
    value, other = random_aggregate(random), random_aggregate(random)
    return random.choice([
        *[("a, b -> v, w", f"({a}, {b}, {value}, {other}) for r in self.data")] * 3,
        ("a -> v, w", f"({a}, {value}, {other}) for r in self.data"),
        ("-> v, w", f"({value}, {other}) for r in self.data"),
        ("n, a, b ->", f"(agg.count() + r.small, r.small, {b}) for r in self.data"),
        ("a, b ->", f"({a}, {b}) for r in self.data"),
        ("id -> a, b", f"(r.id, {a}, {b}) for r in self.data if r.flag", f"(r.id, {a}, {b}) for r in self.data if r.small > 3"),
        ("a, b -> v", "(m.other, m.key, m.value / 2) for m in self.middle if m.value > 9"),
        ("id -> a, v, w", f"(r.id, {a}, {random_rank(random)} + r.id, {random_rank(random)}) for r in self.data"),
        ("v, a ->", f"({random_rank(random)}, {a}) for r in self.data if r.small > 1"),
    ])  # fmt: skip


def test_an_aggregate_may_be_named_with_its_class_or_module(tmp_path):
    query = flow_class(tmp_path, "a -> v", "(r.flag, Texts.spelled(r.small)) for r in self.data")
    expected = sorted(rows_of_tick(query))
    for client in (None, InProcess(tmp_path / "tasks", pickled=True)):
        flow = query()
        flow.run(small=0, workers=2, split_bytes=2_000, on=client)
        assert list(flow.out) == expected


def contents(path):
    if path.suffix != ".parquet":
        return path.read_bytes()
    table = pq.ParquetFile(path).read()
    return table.schema, table.schema.metadata, repr(table.to_pylist())


@pytest.mark.campaign(size=30)
def test_results_have_the_rows_and_files_of_a_tick(seeds, tmp_path, monkeypatch):
    counts = Counter()
    for seed in seeds:
        random = Random(seed)
        (directory := tmp_path / str(seed)).mkdir()
        schema, *queries = random_output(random)
        query = flow_class(directory, schema, *queries, seed=seed)
        expected = sorted(map(tuple, rows_of_tick(query)), key=place)
        suffix = random.choice(["parquet", "csv"])
        with monkeypatch.context() as patch:
            patch.setattr(parquet_columns, "from_plain_values", lambda *_: None)  # pyarrow itself infers the expected types.
            expected_file = written(directory / f"expected.{suffix}", schema, expected)
        monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_TASK_BYTES", random.choice([0, 1 << 22]))
        for way, client in [("threads", None), ("tasks", InProcess(directory / "tasks", pickled=seed % 5 == 0))]:
            flow = query(out=directory / f"{way}.{suffix}")
            steps = flow.run(small=0, workers=2, split_bytes=2_000, on=client).steps
            case = f"seed {seed}, in {way}: {queries}"
            assert [repr(tuple(row)) for row in flow.out] == list(map(repr, expected)), case
            assert contents(directory / f"{way}.{suffix}") == contents(expected_file), case
            counts[way] += all(step.by_columns for step in steps)
            counts.update(step.why_by_rows for step in steps if not client)
    if seeds.are_fixed:
        assert counts["threads"] >= 0.9 * seeds.size, counts
        assert counts["tasks"] >= 0.2 * seeds.size, counts


@pytest.mark.campaign(size=100)
def test_keys_are_numbered_in_their_order(seeds):
    for seed in seeds:
        random = Random(seed)
        size = random.choice([1, 2, 9, 300])
        columns = [random.choices(values, k=size) for values in random.choices([*VALUES.values()], k=random.randint(1, 6))]
        arrays = [dictionary_encoded(array) if random.random() < 0.3 else array for array in map(from_python, columns)]
        rows = list(zip(*columns, strict=True))
        for in_order in (True, False):
            numbers, examples = numbered(arrays, size, in_order=in_order)
            keys = [rows[example] for example in examples]
            assert [keys[number] for number in numbers] == rows, seed
            assert (keys if in_order else sorted(keys, key=place)) == sorted(set(rows), key=place), seed


@pytest.mark.parametrize(
    "call", ["collect(_)", "collect_set(_)", "min(_)", "argmax(_, _)", "top(_, _, 2)", "sample(_, _, 2)", "percentile(_, 50)"]
)
def test_a_tuple_of_one_element_stays_a_tuple(tmp_path, call):
    query = flow_class(
        tmp_path, "key -> value", f"(r.flag, agg.{call.replace('(_', '((r.id,)').replace(' _', ' (r.id,)')}) for r in self.data"
    )
    for client in (None, InProcess(tmp_path / "tasks")):
        flow = query()
        assert flow.run(small=0, on=client).steps[0].by_columns == (client is None)
        assert set(flow.out) == set(rows_of_tick(query))


@pytest.mark.parametrize(
    "text",
    [
        "(r.id, round(agg.sum(r.gap or 0) / agg.count(), 1)) for r in self.data",
        "(m.other, agg.max(m.value)) for m in self.middle if m.value > 9",
        "(r.id, agg.rank(r.word.title(), per=r.note) + 1) for r in self.data",
    ],
)
def test_many_rows_of_small_files_never_become_python_rows(tmp_path, monkeypatch, text):
    monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_FILE_BYTES", 0)
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.steps.ROW_BYTES", 0)
    monkeypatch.delattr(RuleResult, "rows")
    monkeypatch.delattr("bloompy_mr.flows.formats.parquet_writer._tables_of_rows")
    query = flow_class(tmp_path, "key -> value", text)
    flow = query(out=tmp_path / "out.parquet")
    assert all(step.by_columns for step in flow.run().steps)
    assert list(flow.out) == sorted(rows_of_tick(query))


def test_sketches_of_large_groups_are_those_of_python(tmp_path):
    number = "r.id * 1000 + s.id"
    head = f"r.small, agg.approx_distinct({number}), agg.approx_percentile({number}, 90)"
    query = flow_class(tmp_path, "key -> n, high", f"({head}) for r in self.data for s in self.data if r.small == s.small")
    flow = query()
    assert flow.run(small=0).steps[-1].by_columns
    assert list(flow.out) == sorted(rows_of_tick(query))
    assert max(row.n for row in flow.out) > 600  # Up to 511, the count is exact.


@pytest.mark.parametrize("most_bytes", [0, 1 << 29])
def test_ranked_records_keep_their_duplicates(tmp_path, monkeypatch, most_bytes):
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.job_state.MOST_BYTES", most_bytes)
    query = flow_class(tmp_path, "word, rank", "(r.word, agg.rank(r.small, per=r.flag)) for r in self.data")
    flow = query()
    assert "rows to rank" in str(flow.explain(small=0))
    flow.run(small=0)
    assert Counter(flow.out) == Counter(rows_of_tick(query))
    assert ("by rows: ranks more than 0 MB" in str(flow.explain())) == (not most_bytes)
    assert not most_bytes or [row.word for row in flow.out] == pq.ParquetFile(tmp_path / "data.parquet").read()["word"].to_pylist()


@pytest.mark.parametrize(
    ("head", "error"),
    [
        ("r.small, r.word", KeyConflict),
        ("r.small, agg.rank(r.id)", KeyConflict),
        ("r.id, agg.rank(r.maybe, per=r.flag)", UnorderableValues),
        ("r.small, agg.percentile(r.maybe, 50)", UnorderableValues),
        ("r.small, agg.argmax(r.note, r.flag)", UnorderableValues),
        ("r.id, 1 / agg.sum(r.x)", ZeroDivisionError),
    ],
)
def test_mistakes_raise_the_error_of_a_tick(tmp_path, head, error):
    query = flow_class(tmp_path, "key -> value", f"({head}) for r in self.data")
    with pytest.raises(error):
        query().tick()
    with pytest.raises(error):
        query().run(small=0)


@pytest.mark.parametrize(
    "queries",
    [
        ["(r.id, agg.rank(r.x)) for r in self.data if r.id < 0"],
        ["(r.id, agg.rank((r.x,), per=r.day - date.min)) for r in self.data"],
        ["(r.id, agg.rank(r.price / 3 if r.flag else r.small)) for r in self.data"],
        ["(r.id, agg.rank(self.middle[r.note, r.small].value)) for r in self.data"],
        ["(r.small, agg.rank(r.id) + self.middle[None, r.small].value) for r in self.data"],
        ["(m.value, agg.rank(m, per=m.key)) for m in self.middle"],
        ["(r.id, agg.rank(r.x)) for r in self.data", "(r.id, agg.rank(r.day)) for r in self.data"],
        ["(r.small, agg.count() + self.middle[None, r.small].value) for r in self.data"],
        ["(n, sum(n for n in agg.collect(r.id)) + n) for r in self.data for n in [r.small]"],
        ["(r.id, agg.sum(r.price if r.flag else 0)) for r in self.data"],
        ["(r.small, spelled(r.day - date.min)) for r in self.data"],
    ],
)
def test_unusual_heads_give_the_rows_of_a_tick(tmp_path, queries):
    query = flow_class(tmp_path, "key, value ->", *queries)
    expected = list(map(repr, sorted(rows_of_tick(query))))
    for options in ({}, {"on": InProcess(tmp_path / "tasks"), "early": lambda snapshot: None}):
        flow = query()
        flow.run(small=1_000, **options)
        assert list(map(repr, flow.out)) == expected


@pytest.mark.parametrize(
    "texts", ["0 -0.00 10", "1.5 -0.250", "1E+3 2", "1E-9", f"0.0{'3' * 28} 12.5", "9" * 21, f"{'9' * 30} 0.{'1' * 20}"]
)
def test_decimals_get_the_parquet_type_that_pyarrow_infers(tmp_path, monkeypatch, texts):
    rows = [(None,), *((Decimal(text),) for text in texts.split())]
    fast = written(tmp_path / "fast.parquet", "price: Decimal | None ->", rows, {"Decimal": Decimal})
    monkeypatch.setattr(parquet_columns, "from_plain_values", lambda *_: None)
    assert contents(fast) == contents(written(tmp_path / "inferred.parquet", "price: Decimal | None ->", rows, {"Decimal": Decimal}))


def assert_same_by_columns(query, directory, small=0):
    expected = sorted(map(repr, rows_of_tick(query)))
    assert expected
    for client in (None, InProcess(directory / "tasks")):
        flow = query()
        steps = flow.run(small=small, split_bytes=2_000, on=client).steps
        assert sorted(map(repr, flow.out)) == expected
        assert client or [step.why_by_rows for step in steps if not step.by_columns] == []


@pytest.mark.parametrize(
    "head",
    [
        "(r.note, r.small), agg.count()",
        "(r.word,), agg.max(r.day - date(2000, 1, 1))",
        "r.word, (agg.sum(r.day - date(2000, 1, 1)), agg.avg(r.day - date(2000, 1, 1)), agg.percentile(r.day - date(2000, 1, 1), 50))",
        "r.id // 20, (agg.avg(r.gap or 0), agg.sum((r.gap or 1) * r.small) * 2)",
        "r.id // 20, agg.sum((r.price or 1) * r.small)",
        "r.id // 20, (agg.sum(r.price / r.small), agg.avg(r.id / (r.price + 8)))",
        "r.id // 20, (agg.max(r.price / r.small), agg.min(r.id / (r.price + 8)), agg.sum(math.exp(r.x)))",
    ],
)
def test_python_groups_no_rows_of_tuples_timedeltas_or_mixed_numbers(tmp_path, monkeypatch, head):
    monkeypatch.setattr("bloompy_mr.flows.columns.batches.odd_rows.FEW_ROWS", 1)
    monkeypatch.setattr(GroupMerger, "_grouped_in_python", None)
    monkeypatch.setattr(GroupMerger, "in_python", None)
    assert_same_by_columns(flow_class(tmp_path, "key -> value", f"({head}) for r in self.data"), tmp_path)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("agg.collect(r.day)", "(m.key, day.year) for m in self.middle for day in m.value"),
        ("agg.top((r.id, r.note), r.x, 2)", "(note, n + 1) for m in self.middle if m.key for n, note in m.value"),
        ("agg.top((r.id, r.note), r.x, 2)", "(m.key, pair[0]) for m in self.middle for pair in m.value"),
        ("agg.collect(r.id)", "(m.key, b - a) for m in self.middle for a, b in zip(m.value, m.value[1:])"),
        ("agg.collect(r.id)", "(r.id, len(self.middle[r.note, r.wide].value)) for r in self.data"),
        ("agg.argmax((r.id, r.word), r.x)", "(m.key, m.value) for m in self.middle"),
        ("agg.avg(r.price)", "(r.id, r.price) for r in self.data if r.price > self.middle[r.note, r.wide].value"),
    ],
)
def test_tuples_and_means_reach_the_next_rule_in_columns(tmp_path, monkeypatch, value, text):
    monkeypatch.delattr(RuleResult, "rows")
    assert_same_by_columns(flow_class(tmp_path, "key, value", text, middle=value), tmp_path)


@pytest.mark.parametrize(
    "text",
    [
        "(r.id, self.middle[r.note, r.small].value if r.flag else 0) for r in self.data",
        "(r.word, agg.sum(r.flag or 1 + self.middle[r.note, r.small].value)) for r in self.data",
        "(r.id, 0) for r in self.data if r.flag or not (r.gap and self.middle[r.note, r.small].value > 9)",
        "(r.id, all(s.flag or self.middle[s.note, s.small].value > 9 for s in self.data if s.id == r.id)) for r in self.data",
        "((r.x * 0, r.flag), agg.count()) for r in self.data if r.x >= 0 or r.small == 1",
        "(r.id, m.value) for r in self.data for m in self.middle if m.other == r.x",
        "(r.id, m.value) for r in self.data for m in self.middle if m.other == r.small * 1.0",
        "(r.id, agg.count()) for r in self.data for s in self.data if s.gap == r.maybe",
        "(r.id, agg.count()) for r in self.data for s in self.data if s.x == r.wide",
    ],
)
def test_missing_rows_and_unusual_keys_go_by_columns(tmp_path, text):
    # A lookup inside a subquery needs its collection in memory.
    assert_same_by_columns(flow_class(tmp_path, "key, value ->", text), tmp_path, small=2_000 if "all(" in text else 0)
