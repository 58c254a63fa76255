"""Joins of large inputs go by columns, partition by partition, and give the rows that `tick()` gives."""

from __future__ import annotations

import csv
import os
import subprocess
import sys
import tracemalloc
from collections import Counter
from datetime import date, timedelta
from pathlib import Path
from random import Random

import pytest

from bloompy import agg, interface, rule
from bloompy.errors import KeyConflict
from bloompy_fs.cluster import LocalCluster as LocalFileSystem
from bloompy_mr import Flow, LocalCluster, files
from bloompy_mr.flows import evaluation, report
from bloompy_mr.flows.job_runner import FlowJobRunner
from bloompy_mr.jobs import task_context
from tests.campaigns.seeds import Seeds
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pytest.importorskip("pyarrow")

from bloompy_mr.flows.columns.arrays.array_conversion import from_python  # noqa: E402
from bloompy_mr.flows.columns.execution import partitioned_joins
from bloompy_mr.flows.columns.joins import hash_partitions
from bloompy_mr.flows.columns.plans import rule_plans


class Shop(Flow, records=True):
    orders = files("orders.csv", "customer: int | None, product, day: date, pieces: int")
    customers = files("customers.csv", "id: int | None -> segment, score: float")
    products = files("products.csv", "name, kind, price: int")
    offers = files("offers.csv", "product, day: date -> percent: int")


with misleading_rules_accepted():  # These rules join None with None on purpose.

    class Joins(Shop, records=True):
        by_segment = interface.output("segment -> n: int, score: float")
        many_to_many = interface.output("kind -> n: int, total: int")
        two_columns = interface.output("day: date -> percent: int")
        chained = interface.output("segment, kind -> n: int")
        strangers = interface.output("customer: int | None -> n: int")
        offered_or_many = interface.output("product -> n: int")
        listed = interface.output("segment, product, pieces: int")
        with_itself = interface.output("kind -> n: int")
        computed_key = interface.output("segment -> pieces: int")
        distinct = interface.output("segment -> again")
        two_rules = interface.output("name")

        @rule
        def rules(self):
            self.by_segment <= ((c.segment, agg.count(), agg.sum(c.score)) for o in self.orders for c in self.customers if c.id == o.customer)
            self.many_to_many <= ((p.kind, agg.count(), agg.sum(o.pieces * p.price))
                                  for o in self.orders for p in self.products if p.name == o.product and p.price > o.pieces)
            self.two_columns <= ((o.day, agg.sum(self.offers[o.product, o.day].percent))
                                 for o in self.orders if (o.product, o.day) in self.offers)
            self.chained <= ((c.segment, p.kind, agg.count()) for o in self.orders for c in self.customers for p in self.products
                             if o.pieces > 1 and c.id == o.customer and o.product == p.name and c.segment != p.kind)
            self.strangers <= ((o.customer, agg.count()) for o in self.orders if o.customer not in self.customers)
            self.offered_or_many <= ((o.product, agg.count()) for o in self.orders if (o.product, o.day) in self.offers or o.pieces > 7)
            self.listed <= ((self.customers[o.customer].segment, o.product, o.pieces) for o in self.orders if o.customer in self.customers)
            self.with_itself <= ((a.kind, agg.count()) for a in self.products for b in self.products if a.name == b.name and a.kind == b.kind)
            self.computed_key <= ((c.segment, agg.max(o.pieces)) for o in self.orders for c in self.customers if c.id == o.pieces * 2 - 3)
            self.distinct <= ((c.segment, c.segment) for o in self.orders for c in self.customers if c.id == o.customer)
            self.two_rules <= (p.kind for o in self.orders for p in self.products if p.name == o.product)
            self.two_rules <= (p.name for p in self.products)

    class Listed(Shop, records=True):
        out = interface.output("segment, product, pieces: int")

        @rule
        def rules(self):
            self.out <= ((c.segment, o.product, o.pieces) for o in self.orders for c in self.customers if c.id == o.customer)


class ListedByText(Shop, records=True):
    out = interface.output("kind, product, pieces: int")

    @rule
    def rules(self):
        self.out <= ((p.kind, o.product, o.pieces) for o in self.orders for p in self.products if p.name == o.product)


OUTPUTS = [collection.name for collection in Joins.program_ir.collections if collection.kind == "output"]


def save(name: str, header: str, rows) -> None:
    with open(name, "w", newline="", encoding="utf-8") as out:
        csv.writer(out).writerows([header.split(), *rows])


def random_shop(random: Random) -> None:
    """Save files with a few frequent keys, missing keys, None, repeated rows, and texts that differ only far from their beginning."""
    stem = random.choice(["", "é", "a long beginning that all share " * 10])
    names = [f"{stem}{'x' * random.randrange(10)}{number}" for number in range(random.choice([1, 5, 40]))]
    days = [date(1969, 12, 29) + timedelta(number) for number in range(6)]
    ids = [None, -(2**62), *range(-3, random.choice([0, 30]))]

    def skewed(values):
        return values[int(random.random() ** 3 * len(values))]

    orders = [(skewed(ids[::-1]), skewed(names), skewed(days), random.randrange(10)) for _ in range(random.choice([300, 600]))]
    save("orders.csv", "customer product day pieces", orders)
    customers = [(number, random.choice("abc"), random.random()) for number in ids if random.random() < 0.7 or number == -3]
    save("customers.csv", "id segment score", customers + random.choices(customers, k=random.choice([0, 30])))
    save("products.csv", "name kind price", [(skewed(names), random.choice("abd"), random.randrange(9)) for _ in range(60)])
    offers = [(name, day, random.randrange(50)) for name in names for day in days if random.random() < 0.5 or day == days[0]]
    save("offers.csv", "product day percent", offers)


def rows_of(flow: Flow) -> dict[str, Counter]:
    return {name: Counter(map(tuple, getattr(flow, name))) for name in OUTPUTS}


@pytest.fixture(autouse=True)
def in_own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Work in an empty directory, and let jobs by rows run in this process."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: InProcess(tmp_path / f"tasks-{self._number}"))


def shrink_limits(monkeypatch: pytest.MonkeyPatch, held_bytes: int, batch_bytes: int, max_pairs: int) -> None:
    monkeypatch.setattr(hash_partitions, "HELD_BYTES", held_bytes)
    monkeypatch.setattr(hash_partitions, "BATCH_BYTES", batch_bytes)
    for module in (partitioned_joins, rule_plans):
        monkeypatch.setattr(module, "MAX_PAIRS", max_pairs)


@pytest.mark.campaign(size=4)
def test_large_joins_give_the_rows_of_a_tick(seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    for seed in seeds:
        with monkeypatch.context() as patch:
            compare_with_a_tick(seed, patch)


def compare_with_a_tick(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    random = Random(seed)
    random_shop(random)
    if seed % 2:  # Then rows wait in files, and a frequent key comes in several batches on both sides.
        shrink_limits(monkeypatch, random.choice([0, 3_000]), 300, 97)
    expected = Joins()
    expected.tick()
    flow = Joins()
    # With the last limit, some of the inputs are small, so that small and large joins meet in one rule.
    steps = flow.run(small=0 if seed % 4 < 3 else 1_200, split_bytes=random.choice([700, 1 << 20]), workers=2).steps
    assert rows_of(flow) == rows_of(expected)
    assert [step.why_by_rows for step in steps if step.by_job] == []


def test_joined_records_have_the_same_order_in_each_run(monkeypatch: pytest.MonkeyPatch) -> None:
    random_shop(Random(5))
    shrink_limits(monkeypatch, 2_000, 300, 97)
    for workers in (1, 2):
        Listed(out=f"{workers}.csv").run(small=0, split_bytes=700, workers=workers)
    assert Path("1.csv").read_text().count("\n") > 100
    assert Path("1.csv").read_text() == Path("2.csv").read_text()


def test_a_join_on_texts_gives_the_same_file_with_another_hash_seed() -> None:
    random_shop(Random(0))
    script = """if True:
        from tests.flows.columns.test_large_joins import ListedByText, hash_partitions
        hash_partitions.HELD_BYTES = 2_000
        ListedByText(out="joined.csv").run(small=0, split_bytes=700, workers=2)
    """
    texts = set()
    for hash_seed in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(Path(__file__).parents[3])}
        subprocess.run([sys.executable, "-c", script], env=environment, check=True)
        texts.add(Path("joined.csv").read_text())
        Path("joined.csv").unlink()
    [text] = texts
    assert text.count("\n") > 100


def test_two_rows_with_one_key_are_an_error_in_a_large_data_set() -> None:
    random_shop(Random(1))
    save("customers.csv", "id segment score", [*((number, "a", 1.5) for number in range(500)), (7, "a", 2.5)])
    with pytest.raises(KeyConflict, match="2.5"):
        Listed().run(small=0)


class Lenient(Flow, records=True):
    orders = files("orders.csv", "customer: int", bad=0.5)
    visits = files("visits.csv", "customer: int, seconds: int", bad=0.5)
    out = interface.output("-> n: int")

    @rule
    def rules(self):
        self.out <= (agg.count() for o in self.orders for v in self.visits if v.customer == o.customer)


def test_bad_records_of_both_sides_are_skipped_and_counted() -> None:
    save("orders.csv", "customer", [[number % 5] for number in range(200)] + [["x"]])
    save("visits.csv", "customer seconds", [(1, 1), (2, "many"), ("y", 3), (3, 4), (3, 5)])
    small, large = Lenient(), Lenient()
    runs = [small.run(), large.run(small=0)]
    assert list(large.out) == list(small.out) == [(120,)]
    assert [{name: bad.count for name, bad in run.bad.items()} for run in runs] == [{"orders": 1, "visits": 2}] * 2
    assert runs[1].steps[0].by_columns


class Keyed(Flow, records=True):
    left = files("left.csv", "key: int -> x: int", bad=0.5)
    right = files("right.csv", "key: int -> y: int", bad=0.5)
    third = files("third.csv", "key: int -> z: int", bad=0.5)
    out = interface.output("-> n: int")

    @rule
    def rules(self):
        self.out <= (agg.count() for a in self.left for b in self.right for c in self.third if a.key == b.key and a.key == c.key)


@pytest.mark.parametrize("way", ["threads", "tasks"])
@pytest.mark.parametrize("small", [0, 700, 1_000, 1_500], ids=["each", "one", "any two", "all three"])
def test_repeated_rows_count_once_if_small_inputs_are_large_together(small: int, way: str, tmp_path: Path) -> None:
    for name, header, count in [("left", "key x", 160), ("right", "key y", 130), ("third", "key z", 120)]:
        save(f"{name}.csv", header, [*((number % 3, 1) for number in range(count)), ("x", 1)])
    flow = Keyed()
    run = flow.run(small=small, on=InProcess(tmp_path / "tasks") if way == "tasks" else None)
    assert list(flow.out) == [(3,)]
    assert {name: bad.count for name, bad in run.bad.items()} == {"left": 1, "right": 1, "third": 1}


class Pairs(Flow, records=True):
    left = files("left.csv", "key: int, x: int")
    right = files("right.csv", "key: int, y: int")
    out = interface.output("-> n: int, total: int")

    @rule
    def rules(self):
        self.out <= ((agg.count(), agg.sum(a.x * b.y)) for a in self.left for b in self.right if a.key == b.key)


@pytest.mark.parametrize("small", [0, 15_000], ids=["both sides large", "one side small"])
def test_one_frequent_key_needs_little_memory(small: int, monkeypatch: pytest.MonkeyPatch) -> None:
    save("left.csv", "key x", [(1, number) for number in range(4_000)])
    save("right.csv", "key y", [(1, number) for number in range(2_000)])
    Pairs(left=[(1, 1)], right=[(1, 1)]).run(small=0)  # This imports what the run needs.
    shrink_limits(monkeypatch, 1 << 20, 1 << 20, 50_000)
    flow = Pairs()
    tracemalloc.start()
    try:
        run = flow.run(small=small, workers=1)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert list(flow.out) == [(8_000_000, sum(range(4_000)) * sum(range(2_000)))]
    assert run.steps[0].by_columns
    assert peak_bytes < 20_000_000  # The row numbers of all pairs would take 128 MB.


def test_equal_texts_have_equal_hashes_wherever_they_are() -> None:
    texts = ["", "a", "é" * 4, "12345678", "123456789", "x" * 255, "x" * 256, "x" * 300 + "a", "x" * 300 + "b", None]
    alone = [int(hash_partitions.hashes_of([from_python([text], str)])[0]) for text in texts]
    sliced = from_python(["before", *texts, "after"]).slice(1, len(texts))
    assert hash_partitions.hashes_of([sliced]).tolist() == alone
    assert len(set(alone)) == len(texts) - 1  # None has the hash of the empty text.


@pytest.mark.parametrize("make", [lambda n: n * 1024, lambda n: f"https://example.org/customers/{n:012}"], ids=["integers", "texts"])
def test_regular_keys_fill_all_partitions_evenly(make) -> None:
    hashes = hash_partitions.hashes_of([from_python([make(number) for number in range(16_000)])])
    sizes = Counter((hashes % 16).tolist())
    assert len(sizes) == 16
    assert max(sizes.values()) < 1_200


def doubled(number):
    task_context.count("doubled")
    return 2 * number


class ByRows(Flow, records=True):
    left = files("left.csv", "key: int, x: int")
    right = files("right.csv", "key: int, y: int")
    out = interface.output("-> total: int")

    @rule
    def rules(self):
        self.out <= (agg.sum(doubled(a.x) + b.y) for a in self.left for b in self.right if a.key == b.key)


def test_the_report_says_why_much_input_went_by_rows(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    save("left.csv", "key x", [(number, 1) for number in range(300)])
    save("right.csv", "key y", [(number, 1) for number in range(200)])
    assert "out is joined by rows, which is much slower than by columns: calls a function that increments" in str(ByRows().explain(small=0))
    assert "joined partition by partition" in str(Pairs().explain(small=0))
    assert ByRows().run(small=0).advice == []
    monkeypatch.setattr(report, "COSTLY_BYTES", 1_000)
    flow = ByRows()
    run = flow.run(small=0)
    [advice] = run.advice
    assert advice.startswith("out: ")
    assert "by rows, which is much slower than by columns, because a rule calls a function that increments a counter" in advice
    assert "Count with agg.count()" in advice
    assert advice in str(run)
    assert advice in str(flow.explain())
    assert Pairs().run(small=0).advice == []
    [with_early] = Pairs().run(small=0, early=lambda _: None).advice
    assert "leave out early=" in with_early


@pytest.mark.parametrize("small", [0, 1_000], ids=["in partitions", "in memory"])
def test_tasks_join_by_columns_and_later_runs_reuse_that(small: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(evaluation, "LEAST_TASK_BYTES", 0)
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.steps.ROW_BYTES", 0)
    save("left.csv", "key x", [(number, 1) for number in range(300)])
    for y in (1, 2):
        save("right.csv", "key y", [(number, y) for number in range(200)])
        for is_reused in (False, True):
            flow = Pairs()
            [step] = flow.run(small=small, work="work").steps
            assert (list(flow.out), step.by_job, step.by_columns, step.reused) == ([(200, 200 * y)], True, True, is_reused)


def test_a_join_by_rows_gets_more_partitions_for_more_input(monkeypatch: pytest.MonkeyPatch) -> None:
    save("left.csv", "key x", [(number % 900, 1) for number in range(1_800)])
    save("right.csv", "key y", [(number, 1) for number in range(1_000)])
    monkeypatch.setattr(evaluation, "SMALL_BYTES", 1_000)
    flow = ByRows()
    _, joining = flow.run(small=0).steps
    assert joining.maps == 8  # `right` has 6.9 KB.
    assert list(flow.out) == [(5_400,)]


@pytest.mark.slow
def test_a_real_cluster_joins_by_columns_through_a_file_system(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.undo()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(evaluation, "LEAST_TASK_BYTES", 0)
    random_shop(Random(5))
    expected, flow = ListedByText(), ListedByText()
    expected.tick()
    with LocalFileSystem() as storage, LocalCluster(1, fs_secret=storage.secret) as cluster:
        [step] = flow.run(small=0, on=cluster.client, work=f"fs://{storage.namenode}/work").steps
    assert step.by_job
    assert step.by_columns
    assert Counter(map(tuple, flow.out)) == Counter(map(tuple, expected.out))


def test_the_plan_quotes_the_rule() -> None:
    class Labelled(Flow, records=True):
        left = files("left.csv", "key: int, x: int")
        right = files("right.csv", "key: int, y: int")
        out = interface.output("label")

        @rule
        def rules(self):
            self.out <= (hex(a.x + len(self.right(key=a.key))) for a in self.left)

    save("left.csv", "key x", [(number, 1) for number in range(300)])
    save("right.csv", "key y", [(1, 1), (1, 2)])
    reason = "Python computes hex(a.x + len(…))"
    flow = Labelled()
    assert reason in str(flow.explain(small=100))
    flow.run(small=100)
    assert reason in str(flow.explain())
