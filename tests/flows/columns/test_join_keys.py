"""Joins by keys of every type, and several left joins in one rule, go by columns and give the rows of `tick()`."""

from collections import Counter
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from random import Random

import pytest

from bloompy import agg, interface, rule
from bloompy_mr import Flow, files
from bloompy_mr.flows import evaluation
from bloompy_mr.flows.columnar_steps import steps
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

from bloompy_mr.flows.columns.arrays.array_conversion import RowFallback, holding  # noqa: E402
from bloompy_mr.flows.columns.joins.value_indexes import index_of  # noqa: E402

NOON = datetime(2024, 3, 1, 12)
EAST = timezone(timedelta(hours=2))
KEYS = {
    "bools": ([True, False], [True]),
    "floats": ([0.0, -0.0, 1.5, 2.5, float("inf"), float("nan")], [-0.0, 1.5, -2.5, float("inf")]),
    "decimals": ([*map(Decimal, ["0.00", "1.50", "-1.50", "0.15", "10.00"])], [*map(Decimal, ["0.0", "-1.5", "15.0", "10.0", "1.0"])]),
    "times": ([NOON, NOON + timedelta(microseconds=1)], [NOON]),
    "two zones": ([NOON.replace(tzinfo=UTC), NOON.replace(hour=10, tzinfo=UTC)], [NOON.replace(tzinfo=EAST)]),
    "with and without a zone": ([NOON], [NOON.replace(tzinfo=UTC)]),
    "texts": (["a", "", "é"], ["é", "b"]),
}
"""The keys of the left and of the right side."""

with misleading_rules_accepted():  # These rules join None with None on purpose.

    class Joins(Flow, records=True):
        left = files("left.parquet", "key, n: int")
        right = files("right.parquet", "key -> rank: int")
        labels = files("labels.parquet", "n: int -> label: str | None")
        inner = interface.output("n, rank")
        anti = interface.output("n")
        two_left = interface.output("rank, label -> count")
        by_coded_text = interface.output("label -> count")

        @rule
        def rules(self):
            self.inner <= ((a.n, b.rank) for a in self.left for b in self.right if a.key == b.key)
            self.anti <= (a.n for a in self.left if a.key not in self.right)
            self.two_left <= (
                (self.right[a.key].rank if a.key in self.right else None, self.labels[a.n].label if a.n in self.labels else "?", agg.count())
                for a in self.left
            )
            self.by_coded_text <= ((a.label, agg.count()) for a in self.labels for b in self.labels if a.label == b.label and b.n > 9)


@pytest.mark.parametrize("way", ["in memory", "in partitions", "in tasks"])
@pytest.mark.parametrize("keys", KEYS)
def test_joins_give_the_rows_of_a_tick(keys, way, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(evaluation, "LEAST_TASK_BYTES", 0)
    monkeypatch.setattr(evaluation, "SMALL_BYTES", 0)
    monkeypatch.setattr(steps, "ROW_BYTES", 0)
    monkeypatch.setattr(steps, "COLUMN_FACTOR", 100_000 if way == "in memory" else 0)
    monkeypatch.setattr(steps, "_CLIENT_FACTOR", 100_000)
    left_keys, right_keys = KEYS[keys]
    pq.write_table(pa.table({"key": Random(0).choices([*left_keys, None], k=400), "n": range(400)}), "left.parquet")
    pq.write_table(pa.table({"key": [*right_keys, None], "rank": range(len(right_keys) + 1)}), "right.parquet")
    labels = ["x", None] * 40 + ["y", "x"] * 40
    pq.write_table(pa.table({"n": range(0, 320, 2), "label": labels}), "labels.parquet", row_group_size=80)
    expected, flow = Joins(), Joins()
    expected.tick()
    run = flow.run(small=1, on=InProcess(tmp_path / "tasks") if way == "in tasks" else None)
    for name in ("inner", "anti", "two_left", "by_coded_text"):
        assert Counter(map(repr, getattr(flow, name))) == Counter(map(repr, getattr(expected, name)))
    assert [step for step in run.steps if not step.by_columns] == []


def test_an_index_finds_decimals_with_any_number_of_places():
    find = index_of(holding([Decimal("1.5"), Decimal("2.25"), None, Decimal(30)], Decimal), is_reused=True)
    assert find(holding([Decimal("30.0"), Decimal("1.500"), Decimal(3), None], Decimal)).tolist() == [3, 0, -1, 2]


@pytest.mark.parametrize("key", [float("nan"), Decimal("9" * 18)])
def test_an_index_rejects_keys_that_only_python_can_compare(key):
    with pytest.raises(RowFallback):
        index_of(holding([key]), is_reused=True)


def test_an_index_finds_few_integers_in_a_wide_span():
    keys = [5_000_000, *range(300, -300, -1), *range(1_000, 4_000_000, 9_973)]
    wanted = [*keys, *(key + 1 for key in keys), -300, -(2**63), 2**63 - 1]
    rows = {key: row for row, key in enumerate(keys)}
    assert index_of(holding(keys), is_reused=True)(holding(wanted)).tolist() == [rows.get(key, -1) for key in wanted]
