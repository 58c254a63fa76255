"""Random flows under random settings of their caller give the same in memory, in threads, and in tasks by rows and by columns."""

from __future__ import annotations

import decimal
from pathlib import Path
from random import Random

import pytest

from bloompy import agg, interface, rule
from bloompy_mr import Flow, files
from bloompy_mr.errors import InputError
from tests.campaigns.seeds import Seeds
from tests.flows.harness import rows, saved
from tests.flows.test_rare_values import EXPRESSIONS, USUAL, RareCase, compare_ways, in_process

__all__ = ["in_process"]

numpy = pytest.importorskip("numpy")

ROUNDINGS = [name for name in dir(decimal) if name.startswith("ROUND_")]
SIGNALS = [decimal.InvalidOperation, decimal.DivisionByZero, decimal.Overflow, decimal.FloatOperation, decimal.Inexact]
LIMIT = decimal.Decimal("2345.67")


class PricesCase(RareCase):
    """A random rule that mostly calculates with decimals."""

    usual = USUAL | {"Decimal": [decimal.Decimal(text) for text in ("1.25", "-3.45", "1234.65", "98765.05")]}
    expressions = EXPRESSIONS | {
        "Decimal": ["({Decimal} + {Decimal})", "({Decimal} - {Decimal})", "({Decimal} * {int})", "({Decimal} / 3)", "rounded({Decimal})"],
        "int": ["dimes({Decimal})"],
        "bool": ["({Decimal} < 1.5)", "({Decimal} == 1.25)", "({Decimal} > {int})", "({Decimal} / 3 * 3 < {Decimal})", "({int} % 2 == 0)"],
    }

    def __init__(self, random: Random, joins: bool) -> None:
        super().__init__(random, joins)
        self.untyped = False
        self.kinds = ["Decimal", "Decimal", "int", "int", "float"]
        self.summed_kinds = self.kinds
        self.aggregates = [*self.aggregates, *["agg.sum({})", "agg.avg({})"] * 4]


def random_context(random: Random) -> decimal.Context:
    return decimal.Context(
        prec=random.choice([3, 6, 19, 28, 3, 50]),
        rounding=random.choice(ROUNDINGS),
        Emax=random.choice([5, 20, 999_999, 999_999, 999_999]),
        capitals=random.choice([0, 1]),
        clamp=random.choice([0, 0, 1]),
        traps=[signal for signal in SIGNALS if random.random() < 0.25],
    )


@pytest.mark.campaign(size=8, regressions=[12, 20, 58])
@pytest.mark.slow
def test_all_ways_follow_the_callers_settings(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for seed in seeds:
        random = Random(f"settings {seed}")
        with decimal.localcontext(random_context(random)), numpy.errstate(all=random.choice([None, "raise", "ignore"])):
            compare_ways(seed, seed % 5 == 0, tmp_path, monkeypatch, PricesCase)


class Prices(Flow, records=True):
    lines = files("prices.csv", "item: str, price: decimal.Decimal")
    out = interface.output("item -> value")


class Total(Prices):
    @rule
    def add(self):
        self.out <= ((line.item, agg.sum(line.price)) for line in self.lines)


class Highest(Prices):
    @rule
    def choose(self):
        self.out <= ((line.item, agg.max(LIMIT if line.price > 2 else line.price)) for line in self.lines)


@pytest.mark.parametrize(("flow_class", "expected"), [(Total, "1.24E+3"), (Highest, "2345.67")])
def test_columns_round_exactly_where_python_does(flow_class: type[Prices], expected: str, tmp_path: Path) -> None:
    flow = flow_class(lines=saved(tmp_path / "prices.csv", "item,price\na,1234.65\na,1.25\n"))
    with decimal.localcontext(prec=3):
        flow.run(small=0)
    assert [str(row.value) for row in flow.out] == [expected]


def test_a_text_is_not_a_decimal_in_any_context(tmp_path: Path) -> None:
    path = saved(tmp_path / "prices.csv", "item,price\na,1.5\nb,free\n")
    with decimal.localcontext(decimal.ExtendedContext), pytest.raises(InputError, match="free"):
        rows(path, "item, price: Decimal", scope=vars(decimal))
