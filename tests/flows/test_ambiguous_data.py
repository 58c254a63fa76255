"""A run refuses inputs and functions that would give an unintended result, and accepts their harmless relatives."""

from __future__ import annotations

import gzip
import json
from itertools import count, product
from pathlib import Path
from random import Random

import pytest

from bloompy.errors import BloomError
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

pytestmark = pytest.mark.slow

PROGRAM = """
import csv, functools, itertools, random
from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files

SEEN, NUMBERS, TICKETS, DICE = set(), dict(), itertools.count(1), random.Random(1)

def is_new(item):
    return item not in SEEN and not SEEN.add(item)

def number(item):
    return NUMBERS.setdefault(item, len(NUMBERS) + 1)

def ticket(item):
    return next(TICKETS)

def thrown(item):
    return DICE.random()

@functools.cache
def cached(item):
    return item.upper()

class Query(Flow, records=True):
    sales = files({path!r}, {declaration})
    copy = scratch("item, price")
    out = interface.output("value")

    @rule
    def fill(self):
        self.copy <= ((s.item, s.price) for s in self.sales)
        self.out <= ({query})
"""
TYPED, UNTYPED, SUM = '"item, price: int"', '"item, price"', "agg.sum(s.price) for s in self.sales"
MODULE_NUMBERS = count()


@pytest.fixture(params=["tick", "rows", "columns"])
def outcome(request, tmp_path, monkeypatch):
    """A function that saves a file, evaluates a query over it, and returns the values or the text of the error."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("bloompy_mr.flows.job_runner.FlowJobRunner._connected", lambda *_: InProcess(tmp_path / "tasks"))
    if request.param == "columns":
        monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_FILE_BYTES", 0)
        monkeypatch.setattr("bloompy_mr.flows.work.RuleWork.try_out", lambda *_: None)

    def evaluate(text, declaration=TYPED, query=SUM, name="sales.csv", **options):
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_bytes(gzip.compress(text.encode()) if name.endswith(".gz") else text.encode())
        module = tmp_path / f"ambiguous_{next(MODULE_NUMBERS)}.py"
        module.write_text(PROGRAM.format(path=name.partition("/")[0], declaration=declaration, query=query))
        try:
            flow = imported(module).Query()
            flow.tick() if request.param == "tick" else flow.run(**{"small": 0} if request.param == "columns" else {}, **options)
        except BloomError as error:
            return f"{error} {error.hint}"
        return sorted(row.value for row in flow.out)

    return evaluate


def table(records):
    return "\n".join(["item,price", *records.split(), ""])


def is_like(found, expected):
    return expected in found if isinstance(expected, str) else found == expected


@pytest.mark.parametrize(
    ("records", "options", "expected"),
    [
        ("a,9 b,10 Total,19", {}, "sales.csv has a line of totals"),
        ("Total,19 a,9 b,10", {}, "line of totals"),
        ("a,1 b,2 Subtotal,3 c,4 d,5", {}, "line of totals"),
        ("a,9 b,10 Total,19 , Average,9", {}, "line of totals"),
        ("a,9 b,10 c,1 ,20", {}, "line of totals"),
        ("a,9 b,10 Total,19", {"name": "sales.csv.gz"}, "line of totals"),
        ("a,9 b,10 Total,19", {"name": "sales/year=2024/a.csv", "declaration": '"year: int, item, price: int"'}, "line of totals"),
        pytest.param("a,1 " * 3000 + "Sum:,3000", {}, "line of totals", id="long"),
        pytest.param("Sum:,3000 " + "a,1 " * 3000, {}, "line of totals", id="long, at the top"),
        pytest.param("a,1 " * 3000 + ",3000", {}, "line of totals", id="long, without a label"),
        ("a,9 b,10 Total,19", {"declaration": f"{TYPED}, check_totals=False"}, [38]),
        ("a,9 b,10 Total,19", {"query": f"{SUM} if s.item != 'Total'"}, [19]),
        ("a,9 b,10 Sum,19", {"query": f"{SUM} if s.item != 'summer'"}, "line of totals"),
        ("1,9 2,10 Total,19", {"declaration": '"item: int, price: int", bad=0.5'}, [19]),
        ("Shell,9 BP,10 Total,12", {}, [31]),
        ("a,9 b,10 c,19", {}, [38]),
    ],
)
def test_lines_of_totals(outcome, records, options, expected):
    assert is_like(outcome(table(records), **options), expected)


@pytest.mark.parametrize("name", ["sales.jsonl", "sales.jsonl.gz"])
def test_lines_of_totals_in_json(outcome, name):
    def lines(*records):
        return "".join(json.dumps({"item": item, "price": price, "tags": ["x"]}) + "\n" for item, price in records)

    plain = [("a", 9), ("b", 10), ("c", 1)]
    for records in ([*plain, ("Total", 20)], [("Итого", 20), *plain], [*plain, (None, 20)], [("a", 1)] * 4000 + [("Sum:", 4000)]):
        assert "line of totals" in outcome(lines(*records), '"item: str | None, price: int"', name=name)
    assert outcome(lines(*plain, ("Total", 12)), name=name) == [32]
    assert outcome(lines(*plain, ("Total", 20)), query=f"{SUM} if s.item != 'Total'", name=name) == [20]
    assert outcome(lines(*plain, (None, 20)), '"item: str, price: int", bad=0.5', name=name) == [20]


@pytest.mark.parametrize("outcome", ["rows"], indirect=True)
def test_a_line_of_totals_in_a_large_compressed_file(outcome):
    random = Random(0)
    records = "".join(f"{random.randbytes(500).hex()},1 " for _ in range(9000))
    assert "line of totals" in outcome(table(f"{records} Total,9000"), name="sales.csv.gz")


@pytest.mark.parametrize("name", ["sales.csv.gz", "sales/year=2024/a.csv.gz"])
@pytest.mark.parametrize(("before", "after"), [("Sum:,70000", ""), ("", "Sum:,70000"), ("", "")])
def test_the_task_that_reads_a_compressed_file_checks_its_ends(outcome, name, before, after):
    declaration = '"year: int, item, price: int"' if "year" in name else TYPED
    found = outcome(table(f"{before} {'apple,1 ' * 70000} {after}"), declaration, name=name)
    assert "line of totals" in found if before or after else found == [70000]


def test_a_line_of_totals_in_any_of_many_files(outcome):
    Path("sales").mkdir()
    for day in range(30):
        Path(f"sales/{day:02}.csv").write_text(table("a,1"))
    assert "last.csv has a line of totals" in outcome(table("a,9 b,10 Total,19"), name="sales/last.csv")


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("sales.csv", table("a,9"), "compares a text with an int"),
        ("sales.jsonl", '{"item": "a", "price": "9"}\n', "compares a text with an int"),
        ("sales/price=9/a.jsonl", '{"item": "a"}\n', "compares a text with an int"),
        ("sales.jsonl", '{"item": "a", "price": 9}\n', ["a"]),
    ],
)
def test_texts_are_not_compared_with_numbers(outcome, name, text, expected):
    assert is_like(outcome(text, UNTYPED, "s.item for s in self.sales if s.price == 9", name), expected)


@pytest.mark.parametrize(("name", "text"), [("sales.csv", table("a,9")), ("sales.jsonl", '{"item": "a", "price": 9}\n')])
def test_some_file_must_have_an_optional_column(outcome, name, text):
    declaration = '"item, price: int, coupon: str | None"'
    assert 'may_lack="coupon"' in outcome(text, declaration, name=name)
    assert outcome(text, f'{declaration}, may_lack="coupon"', name=name) == [9]


def test_a_join_must_say_whether_none_matches_none(outcome):
    declaration, pairs = '"item: str | None, price: int"', "agg.count() for s in self.sales for t in self.sales"
    assert "None equals None" in outcome(table(",1 ,2 a,7"), declaration, f"{pairs} if s.item == t.item")
    assert outcome(table(",1 ,2 a,7"), declaration, f"{pairs} if s.item == t.item and s.item is not None") == [1]
    assert outcome(table(",1 ,2 a,7"), declaration, f"{pairs} if (s.item,) == (t.item,)") == [5]


def test_a_field_of_json_may_first_appear_late(outcome):
    text = '{"item": "a", "price": 1}\n' * 4000 + '{"item": "a", "price": 1, "coupon": "x"}\n'
    assert outcome(text, '"item, price: int, coupon: str | None"', f"{SUM} if s.coupon", "sales.jsonl") == [1]


@pytest.mark.parametrize("options", ["", ", multiline=True", ", doublequote=False"])
def test_text_after_a_closing_quote(outcome, options):
    items = "s.item for s in self.sales"
    for before, field in product(["a", '"a"', '5" disk'], ['"Lucky" Luke', '"a,"b', '""x']):
        assert "text after a closing quote" in outcome(f"item,price\n{before},1\n{field},2\n", TYPED + options, items)
    assert outcome('item,price\n5" disk,1\n"a,",2\n"",3\n', TYPED + options, items) == ["", '5" disk', "a,"]
    assert outcome('item,price\n"Lucky" Luke,1\n', f"{TYPED}{options}, quoting=csv.QUOTE_NONE", items) == ['"Lucky" Luke']
    assert outcome('item,price,title\na,1,"Lucky" Luke\n', TYPED + options, items) == ["a"]


@pytest.mark.parametrize("half", [chr(0xD83D), chr(0xDE00), "\ude00\ud83d", "\\\ud83d"], ids=ascii)
def test_half_a_character_matters_only_in_a_field_that_is_read(outcome, half):
    query = "s.item for s in self.sales"
    assert outcome(json.dumps({"item": "😀\\ud83d", "price": 1, "text": half}), query=query, name="sales.jsonl") == ["😀\\ud83d"]
    assert "half a character" in outcome(json.dumps({"item": half, "price": 1}), query=query, name="sales.jsonl")


@pytest.mark.parametrize("outcome", ["rows"], indirect=True)
@pytest.mark.parametrize(
    ("function", "expected"),
    [
        ("is_new", "keeps state in SEEN"),
        ("number", "keeps state in NUMBERS"),
        ("ticket", "keeps state in TICKETS"),
        ("thrown", "keeps state in DICE"),
        ("cached", [20]),
    ],
)
def test_the_tasks_of_a_job_share_no_state(outcome, function, expected):
    assert is_like(outcome(table("a,1 " * 20), query=f"{SUM} if {function}(s.item)", small=0, split_bytes=30, work="work"), expected)
