"""A rule over a column without a type gives the result that the file means, or is refused with the declaration to write.

The oracle is the same flow with the column's type declared.
"""

from __future__ import annotations

import re
from itertools import count

import pytest

from bloompy.errors import MisleadingRule
from tests.flows.harness import imported

pytestmark = pytest.mark.slow

PROGRAM = """
import datetime, json, re, statistics
from decimal import Decimal
from bloompy import agg, aggregate, interface, param, rule, scratch
from bloompy_mr import Flow, files

BY_NUMBER, BY_TEXT = {{9: "nine"}}, {{"9": "nine"}}

def is_nine(value):
    return value == 9

def is_cheap(sale):
    return sale.v == 9

def nine(item):
    return 9

@aggregate
def last(values):
    return sorted(values)[-1]

class Query(Flow, records=True):
    sales = files("sales.csv", "item, v{declared}")
    copy = scratch("item, v")
    second_copy = scratch("v")
    texts = scratch("v: str")
    pairs = scratch("-> pairs: tuple")
    out = interface.output("value")

    @rule
    def fill(self):
        self.out <= ({query})
        self.second_copy <= ((c.v,) for c in self.copy)
        self.copy <= ((s.item, s.v) for s in self.sales)
        self.texts <= ((str(s.v),) for s in self.sales)
        self.pairs <= ((agg.collect((s.v, len(s.item))),) for s in self.sales)

    @staticmethod
    def doubled(value):
        return 2 * value
"""
NUMBERS, FLAGS, DAYS = ["9", "10", "0"], ["True", "False", "False"], ["31.01.2026", "01.02.2026", "15.01.2026"]
MODULE_NUMBERS = count()


@pytest.fixture
def outcome(tmp_path, monkeypatch):
    """A function that evaluates a query over a CSV file with these values, and returns the sorted results or the error."""
    monkeypatch.chdir(tmp_path)

    def evaluate(query, values, declared="", method="run"):
        (tmp_path / "sales.csv").write_text("item,v\n" + "".join(f"item{i},{value}\n" for i, value in enumerate(values)))
        module = tmp_path / f"untyped_{next(MODULE_NUMBERS)}.py"
        query = query if " in self." in query else f"{query} for s in self.sales"
        module.write_text(PROGRAM.format(declared=f": {declared}" if declared else "", query=query))
        try:
            flow = imported(module).Query()
            getattr(flow, method)()
        except MisleadingRule as error:
            return error
        return sorted((row.value for row in flow.out), key=repr)

    return evaluate


@pytest.mark.parametrize(("query", "values", "expected"), [
    # truth
    ("s.item for s in self.sales if s.v", FLAGS, ["item0"]),
    ("s.item for s in self.sales if s.v", NUMBERS, ["item0", "item1"]),
    ("s.item for s in self.sales if not s.v", ["yes", "no"], ["item1"]),
    ("s.item for s in self.sales if s.item == 'x' or s.v", FLAGS, ["item0"]),
    ("s.item for s in self.sales if any(c.v for c in self.copy if c.item == s.item)", FLAGS, ["item0"]),
    ("1 if s.v else 0", FLAGS, [0, 0, 1]),
    ("s.v and 1", NUMBERS, [0, 1, 1]),
    ("bool(s.v)", FLAGS, [False, False, True]),
    ("all([s.v, True])", FLAGS, [False, False, True]),
    ("agg.all(s.v)", FLAGS, [False]),
    ("item for item, v in self.copy if v", FLAGS, ["item0"]),
    ("s.item for s in self.sales if s.v", [""] * 20_000 + ["False"], []),
    # arithmetic
    ("s.v + s.v", NUMBERS, [0, 18, 20]),
    ("s.v + 1", NUMBERS, [1, 10, 11]),
    ("s.v * 2", ["1.5", ".5"], [1.0, 3.0]),
    ("-s.v", NUMBERS, [-10, -9, 0]),
    ("agg.sum(s.v)", NUMBERS, [19]),
    ("c.v * 2 for c in self.second_copy", NUMBERS, [0, 18, 20]),
    ("v * n for p in self.pairs for v, n in p.pairs", NUMBERS, [0, 45, 50]),
    ("(s.v if s.item else s.item) * 2", NUMBERS, [0, 18, 20]),
    # order
    ("agg.max(s.v)", NUMBERS, [10]),
    ("agg.min((s.v, s.item))", ["9", "10"], [(9, "item0")]),
    ("agg.argmax(s.item, s.v)", NUMBERS, ["item1"]),
    ("agg.top(c.item, c.v, 1) for c in self.copy", NUMBERS, [("item1",)]),
    ("agg.percentile(v, 100) for item, v in self.copy", NUMBERS, [10]),
    ("s.item for s in self.sales for c in self.copy if s.v > c.v", ["9", "10"], ["item1"]),
    ("max(s.v, s.v)", ["9"], [9]),
    ("max(pair[0] for pair in p.pairs) for p in self.pairs", NUMBERS, [10]),
    ("sorted(p.pairs)[-1] for p in self.pairs", NUMBERS, [(10, 5)]),
    # functions
    ("s.item for s in self.sales if is_nine(s.v)", NUMBERS, ["item0"]),
    ("s.item for s in self.sales if is_nine(value=s.v)", NUMBERS, ["item0"]),
    ("s.item for s in self.sales if is_cheap(s)", NUMBERS, ["item0"]),
    ("s.item for s in self.sales if s.v == nine(s.item)", NUMBERS, ["item0"]),
    ("self.doubled(s.v)", NUMBERS, [0, 18, 20]),
    ("BY_NUMBER.get(s.v, '')", NUMBERS, ["", "", "nine"]),
    ("last(s.v)", NUMBERS, [10]),
    ("statistics.median([v for v, _ in p.pairs]) for p in self.pairs", NUMBERS, [9]),
])
def test_a_computation_is_refused_with_a_declaration_that_works(outcome, query, values, expected):
    error = outcome(query, values)
    assert isinstance(error, MisleadingRule)
    assert "sales.v" in str(error)
    declared = re.search(r'"v: ([^"]+)"', error.hint)[1]
    assert outcome(query, values, declared) == expected


@pytest.mark.parametrize("query", [
    "s.item for s in self.sales if s.v in BY_NUMBER",
    "s.item for s in self.sales if s.v in range(10)",
    "s.item for s in self.sales if s.v == len(s.item) + 4",
])
def test_a_comparison_with_computed_numbers_is_refused(outcome, query):
    assert "compares a text with an int" in str(outcome(query, ["9", "10"]))
    assert outcome(query, ["9", "10"], "int") == ["item0"]


@pytest.mark.parametrize(("query", "values", "message"), [
    ("agg.max(s.v)", DAYS, "orders the dates in sales.v as texts"),
    ("agg.max(s.v)", ["$9.50", "$10"], "orders the numbers in sales.v as texts"),
    ("agg.max(s.v)", ["9", "10", "NA"], "orders the numbers in sales.v as texts"),
    ("agg.rank(s.v)", NUMBERS, "orders the numbers in sales.v as texts"),
    ("s.item for s in self.sales if s.v", ["Y", "N"], "tests the truth values in sales.v as texts"),
    ("s.item for s in self.sales if s.v", [""] * 120_000 + ["False"], "no value in its first 100,000 records"),
])
def test_other_notations_are_refused_until_the_column_is_declared_as_text(outcome, query, values, message):
    assert message in str(outcome(query, values, method="tick"))
    assert isinstance(outcome(query, values[-3:], "str"), list)


@pytest.mark.parametrize(("query", "values"), [
    # The rule treats the texts as texts.
    ("((s.v[:1], s.v.zfill(3), len(s.v), f'{s.v}', '%s' % s.v, '-'.join([s.item, s.v]), s.item + s.v, s.v + '!', s.v or '?'),)", NUMBERS),
    ("((BY_TEXT.get(s.v), s.v in BY_TEXT, s.v == '9', bool(re.match('9', s.v)), json.loads(s.v), s.item.endswith(s.v)),)", NUMBERS),
    ("((int(s.v) * 2, float(s.v or 0), Decimal(s.v) if s.v else None),)", NUMBERS),
    ("((agg.count_distinct(s.v), agg.collect_set(s.v)),) for s in self.sales for c in self.copy if c.v == s.v", NUMBERS),
    ("n + 1 for p in self.pairs for v, n in p.pairs if p.pairs and n > 1", NUMBERS),
    ("((max(int(v) for v, _ in p.pairs), max(p.pairs, key=lambda pair: int(pair[0]))),) for p in self.pairs", NUMBERS),
    ("agg.max(t.v) for t in self.texts", NUMBERS),
    ("datetime.datetime.strptime(s.v, '%d.%m.%Y') for s in self.sales if s.v and not is_nine(s.v)", DAYS),
    # The texts are ordinary ones.
    ("agg.max(s.v + s.v) for s in self.sales if s.v and not is_nine(s.v)", ["9", "10", "x9", ""]),
    ("agg.max(s.v + s.v) for s in self.sales if s.v and not is_nine(s.v)", ["007", "010"]),
    ("agg.max(s.v) for s in self.sales if s.v", ["2026-01-31", "2026-02-01"]),
    ("agg.count() for s in self.sales if not s.v", ["", ""]),
])
def test_what_is_right_for_texts_is_accepted(outcome, query, values):
    results = outcome(query, values)
    assert isinstance(results, list)
    assert results
    assert results == outcome(query, values, "str")
