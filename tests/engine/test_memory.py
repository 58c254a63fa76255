"""What rows cost in memory: bounds that a doubling breaks."""

from __future__ import annotations

import gc
import tracemalloc
from collections.abc import Callable

import pytest

from bloompy import Bloom
from tests.engine.text_programs import after, written

pytestmark = pytest.mark.slow

ROWS = 10_000
ROW_BYTES = 64
"""A tuple of three; its values are made before the measurement."""
INDEXED = """
stock, asked, found = table("number -> place, label"), interface.input("place"), interface.output("number, place, label")
self.found <= ((s.number, s.place, s.label) for a in self.asked for s in self.stock if s.place == a.place)
"""
VIEWED = """
stock, view, total = table("number -> place, label"), scratch("number -> label"), scratch("place -> count")
self.view <= ((s.number, s.label) for s in self.stock)
self.total <= ((s.place, agg.count()) for s in self.stock)
"""


def allocated(work: Callable[[], object]) -> float:
    """Bytes a row that are held after some work, which is done once before: what is compiled then does not count."""
    work()
    gc.collect()
    tracemalloc.start()
    try:
        kept = work()
        gc.collect()
        held, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept is not None
    return held / ROWS


def filled(text: str, per_place: int) -> Callable[[], Bloom]:
    """Makes a program with its rows."""
    values = [(number, number // per_place * per_place, "label") for number in range(ROWS)]

    def fill() -> Bloom:
        program = written(text)()
        program.stock.insert(*((number, place, label) for number, place, label in values))  # type: ignore[attr-defined]
        return after(program, "")

    return fill


@pytest.mark.parametrize(("per_place", "expected"), [(1, 173), (10, 134)])
def test_a_row_of_a_table_with_one_index(per_place: int, expected: float) -> None:
    fill = filled(INDEXED, per_place)
    assert ROW_BYTES < allocated(lambda: after(fill(), "asked.insert(0)", "")) < 1.5 * expected


def test_a_row_with_the_row_of_a_view_of_it_and_what_is_left_when_rows_go() -> None:
    fill = filled(VIEWED, 10)
    assert allocated(fill) < 1.5 * 234
    assert allocated(lambda: after(fill(), f"stock.delete(*range({ROWS}))")) < 120  # dicts keep their room


def test_ticks_that_change_a_row_hold_no_memory() -> None:
    program = filled(VIEWED, 10)()

    def changed() -> int:
        """Bytes held after so many ticks more."""
        for i in range(500):
            program.stock.upsert((i, 5, "other"))  # type: ignore[attr-defined]
            program.tick()
        gc.collect()
        return tracemalloc.get_traced_memory()[0]

    changed()
    tracemalloc.start()
    try:
        first = changed()
        assert changed() - first < 200 * 500
    finally:
        tracemalloc.stop()
