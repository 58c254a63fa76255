"""A collection or a trace becomes a data frame, in which values have the names of their columns."""

import asyncio
import sys
from pathlib import Path

import pytest

from bloompy import Bloom, Node, channel, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from tests.inspection.notebook.shop import Price, Shelf, Shop
from tests.inspection.pictures.rafts import Raft, first_write


def test_the_constructor_of_pandas_finds_the_columns() -> None:
    import pandas

    sim = Simulation()
    node = sim.add(Shop, "a")
    node.stock.insert(("fig", 2))
    node.price.insert((Price(5), frozenset({"fig"})))
    node.most.insert(7)
    sim.settle()
    expected = [
        (node.stock, {"item": "fig", "count": 2}),
        (node.scarce, {"item": "fig"}),
        (node.price, {"tag": Price(5), "items": {"fig"}}),
        (node.most, {"value": 7}),
    ]
    for collection, record in expected:
        assert pandas.DataFrame(collection).to_dict("records") == [record]
        assert collection.to_pandas().to_dict("records") == [record]
    assert list(pandas.DataFrame(node.stock(count=2))) == ["item", "count"]
    assert list(pandas.DataFrame(node.stock, columns=["a", "b"])) == ["a", "b"]


def test_the_rows_of_a_real_node_are_sorted(tmp_path: Path) -> None:
    pytest.importorskip("pandas")

    async def items() -> list[str]:
        async with Node(Shop(), "127.0.0.1:0", store=tmp_path / "shop.db") as node:
            node.program.stock.insert(("pear", 9), ("apple", 9))
            await node.call("stock", ("fig", 1), reply="scarce")
            return list(node.program.stock.to_pandas()["item"])

    assert asyncio.run(items()) == ["apple", "fig", "pear"]


@pytest.mark.slow
@pytest.mark.parametrize("large", [2**53 + 1, -(2**63) + 1, 2**64 - 1, 10**30 + 1])
@pytest.mark.parametrize("other", [None, 0.5, -1])
def test_large_integers_stay_exact(large: int, other: object) -> None:
    class Numbers(Bloom):
        number = table("name -> value")

    sim = Simulation()
    node = sim.add(Numbers, "a")
    node.number.insert(("large", large), ("other", other))
    sim.settle()
    for frame in (node.number.to_pandas(), sim.trace.to_pandas("number")):
        assert set(frame["value"]) == {large, other}


def test_an_empty_table_keeps_its_columns_and_their_types() -> None:
    pytest.importorskip("pandas")
    frame = Shelf().stock.to_pandas()
    assert (list(frame), len(frame), frame["count"].dtype) == (["item", "count"], 0, "int64")


def test_without_pandas_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(UsageError, match="pip install pandas"):
        Shelf().stock.to_pandas()
    with pytest.raises(UsageError, match="pip install pandas"):
        Simulation().trace.to_pandas()


class Supplier(Bloom):
    order = channel("item, @to")  # The sender has these columns in the other order.
    stock = table("node, kind")


@pytest.fixture
def trade() -> Simulation:
    pytest.importorskip("pandas")
    sim = Simulation(latency_s=0.5)
    shop = sim.add(Shop, "a")
    sim.add(Supplier, "b")
    shop.put.insert(("fig", 2))
    sim.run(until=1)
    shop.stock.upsert(("fig", 9))
    shop.most.insert(7)
    sim.run(until=2)
    shop.crash()
    return sim


def test_the_frame_of_a_trace_has_every_event_in_order(trade: Simulation) -> None:
    frame = trade.trace.to_pandas()
    assert list(frame) == ["event", "time_s", "node", "kind", "peer", "collection", "row", "text"]
    assert list(frame.event.unique()) == [event.no for event in trade.trace]
    assert list(frame.query("kind == 'crash'").node) == ["a"]
    assert frame.query("collection == 'stock'")[["time_s", "kind", "row"]].to_numpy().tolist() == [
        [0, "insert", {"item": "fig", "count": 2}],
        [1, "delete", {"item": "fig", "count": 2}],
        [1, "insert", {"item": "fig", "count": 9}],
    ]


def test_the_frame_of_a_channel_names_the_values_at_both_ends(trade: Simulation) -> None:
    assert trade.trace.to_pandas("order")[["time_s", "node", "kind", "peer", "to", "item"]].to_numpy().tolist() == [
        [0, "a", "send", "b", "b", "fig"],
        [0.5, "b", "deliver", "a", "b", "fig"],
        [0.5, "b", "insert", "", "b", "fig"],
    ]


def test_the_columns_of_a_collection_keep_their_names_and_types(trade: Simulation) -> None:
    assert list(trade.trace.to_pandas("stock")) == ["event", "time_s", "event_node", "event_kind", "peer", "item", "count", "node", "kind"]
    assert list(trade.trace.to_pandas("most").value)[-1] == 7
    empty = trade.trace.to_pandas("till.coin")
    assert (len(empty), empty.cents.dtype) == (0, "int64")


def test_the_frame_of_a_trace_has_only_declared_collections() -> None:
    pytest.importorskip("pandas")
    sim, _, _ = first_write("abc", 0)
    assert {"role", "vote"} <= set(sim.trace.to_pandas().collection) <= {"", *dir(Raft)}


def test_a_trace_rejects_what_is_not_the_name_of_a_collection(trade: Simulation) -> None:
    with pytest.raises(UsageError, match="did you mean stock"):
        trade.trace.to_pandas("stok")
    with pytest.raises(UsageError, match="the name of one collection"):
        trade.trace.to_pandas(["stock"])


def test_codecs_do_not_take_the_class_of_a_row_for_a_named_tuple() -> None:
    assert not hasattr(Shelf.stock.schema.row, "_fields")
