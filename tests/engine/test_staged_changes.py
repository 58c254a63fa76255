"""Rows staged many at a time are staged as if one by one; before a node knows its address, they move with it."""

from __future__ import annotations

import pytest

from bloompy import Bloom
from bloompy.errors import KeyConflict, RowError
from bloompy.program import machine_of
from tests.engine.text_programs import after, written

MANY = [(i, str(i)) for i in range(200)]


@pytest.fixture
def store() -> Bloom:
    return written("kept, numbers, any = table('key: int -> value: str'), table('x: float'), table('x, y')")()


def test_operations_on_many_staged_keys_are_folded_in_call_order(store: Bloom) -> None:
    store.kept.insert(*MANY)
    store.kept.delete(3, (4, "4"), (5, "other"))
    store.kept.upsert((6, "new"))
    store.kept.insert((3, "again"), *MANY[10:90])
    tick = store.tick()
    assert 4 not in store.kept
    assert [store.kept[key].value for key in (3, 5, 6)] == ["again", "5", "new"]
    assert len(store.kept) == len(tick.inserted["kept"]) == 199


def test_many_rows_meet_those_that_are_there(store: Bloom) -> None:
    store.kept.insert(*MANY[:100], *MANY[:100])
    store.tick()
    store.kept.insert(*MANY)
    assert store.tick().inserted["kept"] == MANY[100:]
    assert list(store.kept) == MANY
    store.kept.insert(*MANY[:100], (100, "different"))
    with pytest.raises(KeyConflict, match="different") as caught:
        store.tick()
    assert len(caught.value.batch.changes["kept"]) == 101
    store.kept.insert(*((key + 1000, value) for key, value in MANY), (1000, "other"))
    with pytest.raises(KeyConflict, match="1000"):
        store.tick()
    assert list(store.kept) == MANY


@pytest.mark.parametrize(
    ("bad", "why"), [((7.5, "x"), "not of type int"), ((True, "x"), "bool"), ((1, None), "None"), ((1,), "1 value"), ([1, "x"], "not a row")]
)
def test_one_row_that_does_not_fit_refuses_all(store: Bloom, bad: object, why: str) -> None:
    with pytest.raises(RowError) as caught:
        store.kept.insert(*MANY, bad)
    assert why in str(caught.value) + " ".join(getattr(caught.value, "__notes__", [])) + str(caught.value.hint)
    store.tick()
    assert len(store.kept) == 0


def test_values_that_need_a_closer_look_get_it(store: Bloom) -> None:
    after(store, "numbers.insert(*range(100)); any.insert(*((i, (i, 1.5)) for i in range(100)))")
    assert all(type(row.x) is float for row in store.numbers)
    assert len(store.any) == 100
    for value, why in ((float("nan"), "NaN"), ([], "hashable")):
        with pytest.raises(RowError, match=why):
            store.any.insert(*((i, value) for i in range(100)))


# --- rows that live at nodes


@pytest.fixture
def places() -> Bloom:
    return written("node, link, asked = table('@node'), table('@node, to -> cost'), scratch('@node, what')")("local")


def test_what_is_staged_moves_with_the_node(places: Bloom) -> None:
    places.node.insert("local")
    places.link.insert(("local", "b", 1), ("local", "c", 1), ("local", "d", 1))
    places.link.upsert(("local", "c", 2))
    places.link.delete(("local", "b"))
    places.asked.insert(("local", "time"))
    machine_of(places).move("here:1")
    after(places, "")
    assert set(places.node) == {("here:1",)}
    assert set(places.link) == {("here:1", "c", 2), ("here:1", "d", 1)}
    assert set(places.asked) == {("here:1", "time")}


@pytest.mark.parametrize("address", ["local", "here:1"])
def test_a_stored_row_can_be_deleted_before_the_node_starts(places: Bloom, address: str) -> None:
    places.node.delete("local")
    places.link.delete((address, "b"), ("elsewhere", "c"))
    machine = machine_of(places)
    machine.move("here:1")
    machine.restore({"node": [("here:1",)], "link": [("here:1", "b", 1), ("here:1", "c", 1)]})
    after(places, "")
    assert (set(places.node), set(places.link)) == (set(), {("here:1", "c", 1)})
