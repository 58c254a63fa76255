"""Views with a few rows at most: which they are, and that they are always what they would be from the beginning."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy import Bloom, Row, key, rule, scratch, table
from bloompy.engine.columnar.lazy_relation import LazyRelation
from bloompy.program import machine_of
from tests.engine.text_programs import after, written

BY_KEYS = ("here", "named", "free", "shown", "again", "split")
SMALL = """
place, mode, slot, barred = table("-> at: int"), table("-> name"), table("at: int -> value"), table("value")
here, named, free, shown, again = scratch("-> value"), scratch("name, value"), scratch("value"), scratch("name, value"), scratch("name")
all_of_them, newest, spread, split = scratch("value"), scratch("-> at"), scratch("n: int"), scratch("words")
self.here <= ((s.value,) for p in self.place for s in self.slot if s.at == p.at)
self.named <= ((m.name, h.value) for m in self.mode for h in self.here)
self.free <= ((h.value,) for h in self.here if not any(b for b in self.barred) or h.value not in self.barred)
self.shown <= ((m.name, self.slot.get(p.at + 1, (0, "none")).value) for m in self.mode for p in self.place)
self.shown <= self.named
self.again <= ((s.name,) for s in self.shown)
self.all_of_them <= ((s.value,) for m in self.mode for s in self.slot)
self.newest <= (agg.max(s.at) for s in self.slot)
self.spread <= ((n,) for p in self.place for n in range(p.at))
self.split <= ((tuple(m.name.split()),) for m in self.mode)
"""
"""Tables of one row, and a table by its key; a few lookups by key do not find `all_of_them`, `newest` and `spread`."""


def test_a_view_is_recomputed_where_its_rules_have_a_few_bindings_found_by_keys() -> None:
    program = written(SMALL)()
    evaluator: Any = machine_of(program).evaluator
    anew = {one.relations[0].name for one in evaluator._state.graph.fixpoints if one and one.parts and one.upkeep.startswith("recomputed after every change")}
    assert anew == set(BY_KEYS)
    told = str(program.explain("here"))
    assert "recomputed after every change" in told
    assert "any change" in told
    assert not any(other in told for other in ("Δ", "numpy"))
    assert "recomputed while there are at most 4 rows in slot" in str(program.explain("newest"))


class Flag(Row):
    """A row that is not always true."""

    n: int = key()

    def __bool__(self) -> bool:
        return self.n > 0


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_any_asks_whether_a_row_is_true(evaluator: str) -> None:
    class Flagged(Bloom):
        flag, place, some = table(Flag), table("-> at: int"), scratch("at: int")

        @rule
        def ask(self) -> None:
            self.some <= ((p.at,) for p in self.place if any(f for f in self.flag))  # noqa: B015

    program = Flagged(evaluator=evaluator)
    assert set(after(program, "place.insert(7); flag.insert((0,))").some) == set()
    assert set(after(program, "flag.insert((1,))").some) == {(7,)}


@pytest.mark.slow
def test_nothing_is_looked_for_where_a_relation_is_empty() -> None:
    pytest.importorskip("numpy")  # it has to be there already: 500 rows are too few to import it for
    program = written("""
        link, mode, path, here = table("a, b"), table("-> m"), scratch("a, b"), scratch("-> x")
        self.path <= self.link
        self.path <= ((l.a, p.b) for l in self.link for p in self.path if l.b == p.a)
        self.here <= ((m.m,) for p in self.path for m in self.mode if p.a == m.m and p.b == m.m)
    """)()
    evaluator: Any = machine_of(after(program, "link.insert(*((i, i + 1) for i in range(500)))")).evaluator
    assert type(evaluator._state.graph.relations["path"]) is LazyRelation
