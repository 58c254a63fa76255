"""The views of a packed table take a fraction of the memory, too. They stay right when the table shrinks and grows again."""

from __future__ import annotations

import gc
import tracemalloc
from itertools import product

import pytest

from bloompy import Bloom, agg, rule, scratch, table
from bloompy.engine.rows import packed_pages
from bloompy.program import machine_of
from tests.counted_lines import lines_run_by
from tests.random.compare import compare, lowered
from tests.random.streams import Input

ROW_COUNT = 2_000


@pytest.fixture(autouse=True)
def packs_early(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(packed_pages, "LEAST", 100)
    monkeypatch.setattr(packed_pages, "OPEN", 2)


def new_catalogue(packed: bool) -> Bloom:
    class Catalogue(Bloom):
        part = table("file: int, number: int -> chunk: int", packed=packed)
        owner = scratch("chunk: int -> file: int")
        part_count = scratch("file: int -> count: int")
        siblings = scratch("chunk: int -> count: int")

        @rule
        def views(self):
            self.owner <= ((p.chunk, p.file) for p in self.part)
            self.part_count <= ((p.file, agg.count()) for p in self.part)
            self.siblings <= ((o.chunk, c.count - 1) for o in self.owner for c in self.part_count(file=o.file))

    return Catalogue()


def parts(start: int, stop: int) -> list[tuple[int, int, int]]:
    return [(chunk // 2, chunk % 2, chunk) for chunk in range(start, stop)]


def growth_bytes(packed: bool) -> int:
    """Return the memory that `ROW_COUNT` more parts take. The first parts are not measured, because their ticks compile the rules."""
    catalogue = new_catalogue(packed)

    def add(start: int) -> None:
        for first in range(start, start + ROW_COUNT, 50):
            catalogue.part.insert(*parts(first, first + 50))
            catalogue.tick()
        gc.collect()

    add(0)
    tracemalloc.start()
    try:
        add(ROW_COUNT)
        return tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()


@pytest.mark.slow
def test_a_packed_table_and_its_views_take_a_fraction_of_the_memory() -> None:
    assert growth_bytes(packed=True) < growth_bytes(packed=False) / 3


def test_packed_views_follow_a_table_that_shrinks_to_a_few_rows_and_grows_again() -> None:
    packed = new_catalogue(packed=True)
    plain = new_catalogue(packed=False)
    for size in [500, 3, 2, 400, 0, 500, 501]:
        for catalogue in (packed, plain):
            catalogue.part.delete(*parts(size, len(catalogue.part)))
            catalogue.part.insert(*parts(0, size))
            catalogue.tick()
        assert len(packed.siblings) == size
        for view in ("owner", "part_count", "siblings"):
            assert sorted(map(tuple, getattr(packed, view))) == sorted(map(tuple, getattr(plain, view)))


def test_the_first_changes_of_a_loaded_table_do_not_grow_with_it() -> None:
    """Packing, indexes, groups and counts must all be ready after the first tick."""

    def lines(size: int) -> int:
        catalogue = type(compiled)()
        machine_of(catalogue).restore({"part": parts(0, size)})
        catalogue.tick()
        catalogue.part.delete(*parts(0, 3))
        catalogue.part.insert(*parts(size, size + 3))
        return lines_run_by(catalogue.tick)

    compiled = new_catalogue(packed=True)
    lines(300)
    assert lines(3_000) < 1.5 * lines(300)


READERS_OF_A_TABLE = """\
from bloompy import Bloom, agg, interface, rule, scratch, table
class P(Bloom):
    t = table("a, b -> c", packed=True, durable=True)
    now_in = interface.input("a, b, c")
    later_in = interface.input("a, b, c")
    upsert_in = interface.input("a, b, c")
    drop = interface.input("a")
    ask = interface.input("x")
    by_first = scratch("b, c")
    by_second = scratch("a, c")
    by_value = scratch("a, b")
    by_key = scratch("c")
    by_view = scratch("a")
    view = scratch("c -> a")
    sizes = scratch("a -> size")
    @rule
    def write(self):
        self.t <= self.now_in
        self.t <+ self.later_in
        self.t <+- self.upsert_in
        self.t <- (t for d in self.drop for t in self.t(a=d.a))
    @rule
    def read(self):
        self.view <= ((t.c, t.a) for t in self.t)
        self.sizes <= ((t.a, agg.count()) for t in self.t)
        self.by_first <= ((t.b, t.c) for q in self.ask for t in self.t(a=q.x))
        self.by_second <= ((t.a, t.c) for q in self.ask for t in self.t(b=q.x))
        self.by_value <= ((t.a, t.b) for q in self.ask for t in self.t(c=q.x))
        self.by_key <= ((t.c,) for q in self.ask for t in self.t(a=q.x, b=q.x))
        self.by_view <= ((v.c,) for q in self.ask for v in self.view(a=q.x))
"""
ROWS = tuple((a, b, 3 * a + b) for a in range(3) for b in range(3))
WAYS_TO_FILL = [("insert", name, ROWS) for name in ("t", "now_in", "later_in", "upsert_in")] + [("upsert", "t", ROWS)]
WAYS_TO_EMPTY = [("delete", "t", ROWS), ("insert", "drop", ((0,), (1,), (2,)))]


@pytest.mark.slow
@pytest.mark.parametrize("paths", [(), ("whole ticks", "changes followed", "small groups")], ids=str)
def test_every_index_finds_the_rows_of_a_table_that_was_emptied_and_filled_again(paths: tuple[str, ...]) -> None:
    """The naive evaluator is the oracle. Each change happens twice, because only a familiar kind of tick takes the fast path."""
    ask = ("insert", "ask", ((1,), (2,)))
    for empty, refill, pause, store_fails in product(WAYS_TO_EMPTY, WAYS_TO_FILL, range(3), (False, True)):
        failed_refill = [([refill, ask], True)] if store_fails else []
        cycle = [([empty, ask], False), *[([ask], False)] * pause, *failed_refill, ([refill, ask], False), *[([ask], False)] * 2]
        ticks = [([refill, ask], False), ([ask], False), *cycle, *cycle]
        stream = tuple(Input(float(now), tuple(operations), store_fails=fails) for now, (operations, fails) in enumerate(ticks))
        with lowered("pages", *paths):
            outcome = compare(READERS_OF_A_TABLE, stream)
        assert outcome.difference is None, (empty[:2], refill[:2], pause, store_fails)
        assert outcome.counts["changed"] >= 5
