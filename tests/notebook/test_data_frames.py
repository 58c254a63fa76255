"""A collection becomes a data frame with the names of its columns."""

import asyncio
import sys
from pathlib import Path

import pytest

from bloompy import Node
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from tests.notebook.shop import Price, Shelf, Shop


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


def test_an_empty_table_keeps_its_columns_and_their_types() -> None:
    pytest.importorskip("pandas")
    frame = Shelf().stock.to_pandas()
    assert (list(frame), len(frame), frame["count"].dtype) == (["item", "count"], 0, "int64")


def test_without_pandas_the_error_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(UsageError, match="pip install pandas"):
        Shelf().stock.to_pandas()


def test_codecs_do_not_take_the_class_of_a_row_for_a_named_tuple() -> None:
    assert not hasattr(Shelf.stock.schema.row, "_fields")
