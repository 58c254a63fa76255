"""A run over small files keeps the order of its records, even if a file has enough rows for columns."""

from pathlib import Path

import pytest

from bloompy import interface, rule
from bloompy_mr import Flow, files
from bloompy_mr.flows import evaluation

pytestmark = pytest.mark.slow


class Shop(Flow, records=True):
    sales = files("sales.csv", "item: int")
    items = files("items.csv", "id: int -> name")
    sold = interface.output("name")


class ByLookup(Shop):
    @rule
    def naming(self):
        self.sold <= (self.items[s.item].name for s in self.sales)


class SalesFirst(Shop):
    @rule
    def naming(self):
        self.sold <= (i.name for s in self.sales for i in self.items if i.id == s.item)


class ItemsFirst(Shop):
    @rule
    def naming(self):
        self.sold <= (i.name for i in self.items for s in self.sales if i.id == s.item)


@pytest.mark.parametrize("flow", [ByLookup, SalesFirst, ItemsFirst])
def test_a_join_with_a_larger_table_keeps_the_order_of_the_records(flow, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(evaluation, "LEAST_FILE_BYTES", 1000)
    sold_items = range(30_000, 0, -2)
    Path("sales.csv").write_text("item\n" + "".join(f"{item}\n" for item in sold_items))
    Path("items.csv").write_text("id,name\n" + "".join(f"{item},item{item}\n" for item in range(30_001)))

    flow(sold="sold.csv").run()

    assert Path("sold.csv").read_text().split() == ["name", *(f"item{item}" for item in sold_items)]
