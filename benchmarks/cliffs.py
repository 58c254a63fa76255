"""What odd inputs cost a flow: the CPU time of all its processes ÷ that for a clean input of the same size.

The flow sums a column of a million rows by a key; each partition folder has 100,000.
All libraries are imported already, so their start hides nothing.
"""

from __future__ import annotations

import math
import resource
import shutil
import tempfile
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.figures import Figure
from benchmarks.measure import Contestant, command, compare, require_packages
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

_SHOPS = 100
_DAYS = 40


class FloatSums(Flow, records=True):
    sales = files("sales.parquet", "shop: int, price: float")
    totals = interface.output("shop: int -> total")

    @rule
    def add(self) -> None:
        self.totals <= ((sale.shop, agg.sum(sale.price)) for sale in self.sales)


class DecimalSums(Flow, records=True):
    sales = files("sales.csv", "shop: int, price: Decimal")
    totals = interface.output("shop: int -> total: Decimal")

    @rule
    def add(self) -> None:
        self.totals <= ((sale.shop, agg.sum(sale.price)) for sale in self.sales)


class SumsOfOneDay(Flow, records=True):
    sales = files("sales", "day: int, shop: int, price: float")
    totals = interface.output("shop: int -> total")

    @rule
    def add(self) -> None:
        self.totals <= ((sale.shop, agg.sum(sale.price)) for sale in self.sales if sale.day == 7)


def cpu_s() -> float:
    """Return the CPU time of this process and of its finished children."""
    return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


def summing(flow_class: Callable[..., Any], path: Path, prices: list[Any]) -> Contestant:
    """Write a file with these prices, and return a contestant that sums them."""
    write_sales(path, prices)
    return running(flow_class, path)


def write_sales(path: Path, prices: list[Any]) -> None:
    """Write a file with one sale for each price."""
    import pyarrow
    from pyarrow import parquet

    shops = [row % _SHOPS for row in range(len(prices))]
    if path.suffix == ".parquet":
        parquet.write_table(pyarrow.table({"shop": shops, "price": prices}), path)
    else:
        path.write_text("shop,price\n" + "".join(map("{},{}\n".format, shops, prices, strict=True)))


def running(flow_class: Callable[..., Any], path: Path) -> Contestant:
    """Return a contestant that runs a flow on the sales at a path."""

    def run() -> tuple[float, int]:
        began_s = cpu_s()
        flow = flow_class(sales=path)
        flow.run(workers=2, small=1_000)
        return cpu_s() - began_s, len(flow.totals)

    return run


def median_seconds(contestants: dict[str, Contestant], rounds: int) -> dict[str, float]:
    """Return the median time of each contestant, which must give one row for each shop."""
    return {name: median(seconds) for name, seconds in compare(contestants, rounds, _SHOPS).items()}


def with_odd(prices: list[Any], value: Any, count: int = 1) -> list[Any]:
    """Return a copy in which `value` replaces so many prices, at even distances."""
    distance = len(prices) // count
    changed = prices.copy()
    changed[distance // 2 :: distance] = [value] * count
    return changed


def value_figures(small: bool) -> list[Figure]:
    """Measure files with one odd value, and with many."""
    count = 2_000 if small else 1_000_000
    floats = [row * 7_919 % 100_003 / 100 for row in range(count)]
    cents = [f"{price:.2f}" for price in floats]
    nans = {"one NaN": with_odd(floats, math.nan), "1 % NaN": with_odd(floats, math.nan, count // 100)}
    decimals: dict[str, list[Any]] = {
        "one decimal with more places": with_odd(cents, Decimal("1.125")),
        "one decimal of 25 digits": with_odd(cents, Decimal("1" * 25)),
        "decimals such as 1.5 and 1.25": floats,
    }
    cases: list[tuple[Any, str, list[Any], dict[str, list[Any]]]] = [
        (FloatSums, "Parquet", floats, nans),
        (FloatSums, "CSV", floats, nans),
        (DecimalSums, "CSV", cents, decimals),
    ]
    results = []
    for flow_class, form, clean, odd in cases:
        with tempfile.TemporaryDirectory() as directory:
            inputs = enumerate({"clean": clean, **odd}.items())
            contestants = {name: summing(flow_class, Path(directory, f"{i}.{form.lower()}"), prices) for i, (name, prices) in inputs}
            seconds = median_seconds(contestants, 1 if small else 5)
        for name in odd:
            limit = 1.5 if name.startswith("one") else None
            results.append(Figure(f"{form} with {name} ÷ the clean file", seconds[name] / seconds["clean"], "", limit))
    return results


def folder_figures(small: bool) -> list[Figure]:
    """Measure a condition that chooses one of many partitions."""
    prices = [row * 7_919 % 100_003 / 100 for row in range(1_000 if small else 100_000)]
    results = []
    for form in ("Parquet", "CSV"):
        with tempfile.TemporaryDirectory() as directory:
            one_day = Path(directory, "day")
            one_day.mkdir()
            write_sales(one_day / f"0.{form.lower()}", prices)
            table = Path(directory, "sales")
            for day in range(_DAYS):
                shutil.copytree(one_day, table / f"day={day}")
            contestants = {"all": running(SumsOfOneDay, table), "one": running(SumsOfOneDay, table / "day=7")}
            seconds = median_seconds(contestants, 1 if small else 9)
        results.append(Figure(f"{form} with a condition on 1 of {_DAYS} folders ÷ that folder", seconds["all"] / seconds["one"], "", 1.5))
    return results


def figures(small: bool = False) -> list[Figure]:
    require_packages("pyarrow")
    return value_figures(small) + folder_figures(small)


if __name__ == "__main__":
    command(__doc__, figures)
