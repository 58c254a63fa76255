"""`x or 0` puts ints into a column of floats or decimals. Parquet stores them with the declared type."""

from decimal import Decimal

import pytest

from bloompy import agg, interface, rule
from bloompy_mr import Flow, files


class Totals(Flow, records=True):
    sales = files("sales.csv", "shop: str, price: Decimal | None, weight: float | None")
    totals = interface.output("shop: str -> price: Decimal, weight: float")

    @rule
    def add(self):
        self.totals <= ((s.shop, agg.sum(s.price or 0), agg.sum(s.weight or 0)) for s in self.sales)


@pytest.mark.parametrize("options", [{}, {"small": 0}], ids=["small", "large"])
@pytest.mark.parametrize("shops_with_values", [0, 1, 12_000])
def test_a_group_without_values_gets_a_zero_of_the_declared_type(shops_with_values, options, tmp_path, monkeypatch):
    parquet = pytest.importorskip("pyarrow.parquet")
    monkeypatch.chdir(tmp_path)
    lines = ["shop,price,weight", "empty,,", *(f"shop{number},1.50,2.5" for number in range(shops_with_values))]
    (tmp_path / "sales.csv").write_text("\n".join(lines))

    Totals(totals="totals.parquet").run(**options)

    totals = [(row["price"], row["weight"]) for row in parquet.read_table("totals.parquet").to_pylist()]
    assert totals == [(0, 0), *[(1.5, 2.5)] * shops_with_values]
    assert {(type(price), type(weight)) for price, weight in totals} == {(Decimal, float)}
