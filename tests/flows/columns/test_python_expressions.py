"""Python computes the expressions that have no kernel, and the rest of their rules goes by columns."""

import re
import warnings
from collections import Counter
from datetime import datetime, timedelta
from itertools import count
from random import Random

import pytest

from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

pytest.importorskip("pyarrow")

PROGRAM = """
import itertools, math, random, re
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

SEEN = []
TICKETS = itertools.count()
NAMES = dict(ann=1, bob=2.5)

@dataclass(frozen=True, order=True)
class Pair:
    left: object
    right: object

def same(value):
    return value

def seen(value):
    SEEN.append(repr(value))
    return value

def letters(text):
    yield from text

def last(items, other):
    items.append(other)
    return len(items)

def ticket(value):
    return next(TICKETS)

def first(items):
    return next(iter(items))

class Query(Flow, records=True):
    data = files("data.csv", "i: int, n: int | None, x: float | None, s: str, m: Decimal | None, t: datetime, u: datetime")
    names = files("names.csv", "id: int -> name: str")
    out = interface.output("{schema}")

    @rule
    def fill(self):
        self.out <= ({query})
"""
NUMBERS = count()


@pytest.fixture(autouse=True)
def _files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: self._client or InProcess(tmp_path / f"tasks-{next(NUMBERS)}"))
    monkeypatch.setattr("bloompy_mr.flows.work.RuleWork.try_out", lambda *_: None)
    monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_TASK_BYTES", 0)
    monkeypatch.setattr("bloompy_mr.flows.columns.batches.odd_rows.FEW_ROWS", 12)
    monkeypatch.setattr("bloompy_mr.flows.columns.plans.loop_steps._FIRST_ROWS", 7)
    monkeypatch.setattr("bloompy_mr.flows.columns.arrays.python_values._SAMPLE_ROWS", 3)
    random = Random(0)
    times = [datetime(1969, 12, 30) + timedelta(seconds=random.random() * 10**power) for power in range(10)]
    columns = [range(-2, 6), ["", 0, 1, 2], ["", 0.0, -0.0, 1.0, 2.5], ["", "ann", "bob", "3", "Σ é/ß", "a/b/c"], ["", "0.00", "1.50", "-2.25"], times, times]
    lines = [",".join(str(random.choice(column)) for column in columns) for _ in range(80)]
    (tmp_path / "data.csv").write_text("\n".join(["i,n,x,s,m,t,u", *lines]), "utf-8")
    (tmp_path / "names.csv").write_text("id,name\n0,zero\n1,one\n3,three\n")


@pytest.fixture
def program(tmp_path):
    def load(query, schema="a, b"):
        path = tmp_path / f"expressions_{next(NUMBERS)}.py"
        path.write_text(PROGRAM.format(query=query, schema=schema), "utf-8")
        with warnings.catch_warnings(), misleading_rules_accepted():
            warnings.simplefilter("ignore")
            return imported(path)

    return load


def by_columns(module, **options):
    flow = module.Query()
    steps = flow.run(**{"small": 100} | options).steps
    assert [step.why_by_rows for step in steps if step.why_by_rows] == []
    assert any(step.by_columns for step in steps)
    return flow


def assert_same_as_tick(module, **options):
    expected = module.Query()
    expected.tick()
    assert Counter(map(repr, by_columns(module, **options).out)) == Counter(map(repr, expected.out))


@pytest.mark.parametrize("query", [
    "(r.i * 2**62, r.i * 2**62 // 2**61) for r in self.data",
    "(Pair(r.s, r.n), agg.max(r.u - r.t)) for r in self.data",
    "((r.s, r.i % 2), agg.sum((r.m or 0) - (r.n or 0))) for r in self.data",
    "(r.i, agg.sum(same(r.i) * (r.x or 0))) for r in self.data",
    "(f'{r.t:%d %I%p} {r.u:%j} {r.u!s:.16}', r.t.strftime('%H:%M') + r.u.strftime('%-S')) for r in self.data",
    "(same(r).at, repr(o)) for r in self.data for o in self.names if o.id == r.i",
    "(c, agg.count()) for r in self.data for c in letters(r.s)",
    "(place, c) for r in self.data for place, c in enumerate(r.s.split('/')) if c",
    "(r.i, ''.join(g) + str(r.i)) for r in self.data for g in [letters(r.s)]",
    "(r.i, last(r.s.split('/'), r.i)) for r in self.data",
    "(r.i, last(list(parts), r.i) + len(same(parts))) for r in self.data for parts in [r.s.split('/')]",
    "(r.i, found[0]) for r in self.data for found in [re.search('[ab]', r.s)] if found",
    "(r.s, sum(r * 2 for r in range(r.i))) for r in self.data",
    "(r.s, self.names[int(r.s)].name.title() if r.s.isdigit() else None) for r in self.data",
    "(r.s, o.name) for r in self.data for o in self.names if o.id == same(r.n)",
])
def test_any_expression_goes_by_columns(program, query):
    assert_same_as_tick(program(query))


@pytest.mark.parametrize(("query", "expected"), [
    ("(r.i, seen(r.x)) for r in self.data", "None 0.0 -0.0 1.0 2.5"),
    ("(r.i, seen(r.n or r.i > 0)) for r in self.data", "1 2 True False"),
    ("(r.i, seen(Decimal('1.5') if r.n else Decimal('1.50'))) for r in self.data", "Decimal('1.5') Decimal('1.50')"),
    ("(r.s, agg.sum(seen(r.i % 2) * r.i)) for r in self.data", "0 1"),
    ("(r.i, r.n and seen(r.n)) for r in self.data", "1 2"),
    ("(r.i, r.s) for r in self.data if r.i < 4 or seen(r.i) > 4", "4 5"),
    ("(r.i, 3 < r.i < seen(r.i)) for r in self.data", "4 5"),
    ("(r.i, r.i > 3 and seen(r.i) in self.names) for r in self.data", "4 5"),
    ("(r.i, v) for r in self.data for o in self.names if o.id == r.i and o.name != 'one' for v in [seen(r.i)]", "0 3"),
])
def test_a_function_sees_each_distinct_value_that_reaches_it_once(program, query, expected):
    module = program(query)
    assert "Python computes" in str(by_columns(module).explain())
    assert sorted(module.SEEN) == sorted(expected.split())


def test_an_impure_function_sees_each_row_once(program):
    flow = by_columns(program("(agg.collect(ticket(r.s)), agg.sum(r.i * 2**62)) for r in self.data"))
    assert [row.a for row in flow.out] == [tuple(range(80))]


@pytest.mark.parametrize(("value", "error"), [("r.s.split('/')[1]", IndexError), ("first(r.s)", (StopIteration, RuntimeError))])
def test_an_error_is_not_lost(program, value, error):
    with pytest.raises(error):
        program(f"(r.i, {value}) for r in self.data").Query().run(small=100)


@pytest.mark.parametrize(("limits", "reason"), [
    (["expressions.slow_functions.PATIENCE_S", "expressions.slow_functions.SLOW_S_PER_ROW"], "calls slow functions"),
    (["plans.loop_steps.MAX_ITEMS"], "very many records"),
])
def test_too_much_work_for_threads_is_left_to_tasks(program, monkeypatch, limits, reason):
    module = program("(r.i, c) for r in self.data for c in letters(r.s)")
    expected = list(by_columns(module, workers=2).out)
    for limit in limits:
        monkeypatch.setattr(f"bloompy_mr.flows.columns.{limit}", -1)
    flow = module.Query()
    assert reason in flow.run(small=100, workers=2).steps[-1].why_by_rows
    assert list(flow.out) == expected


FORMS = {
    "I": ["r.i", "(r.n or 0)", "len(S)", "(I + I)", "(I * I)", "(I & 3)", "abs(I)", "max(I, I)", "S.count('a')", "S.find('b')", "(T - T).days",
          "same(I)", "(I if B else I)", "T.isocalendar().week", "round(N)", "int(N)", "int(B)", "sum(ord(c) + I for c in S)", "(I * 2**61 % 7)",
          "((T - T) // timedelta(hours=1))", "Pair(I, S).left"],
    "N": ["(r.x or 0)", "I", "(N * N)", "(N - I)", "(N // 2)", "min(N, N)", "NAMES.get(S, 0)", "math.sqrt(abs(N))", "(T - T).total_seconds()",
          "float(M)", "round(N, 1)", "(N and N)", "same(N)"],
    "M": ["(r.m or 0)", "(M * I)", "(M + M)", "round(Decimal(M) / 3, 2)", "max(M, M)", "(M if B else M)", "abs(M)"],
    "S": ["r.s", "f'{r.i:03}-{r.x}'", "f'{r.s}:{r.i}'", "S.title()", "S.lower()", "S.split('/')[-1]", "(S or S)", "(S + S)", "str(N)", "same(S)",
          "T.strftime('%Y-%m')", "(self.names[r.i].name if r.i in self.names else S)", "re.sub('[an]', '', S)", "S[::-1]", "S.partition('/')[2]"],
    "T": ["r.t", "r.u", "T.replace(second=0, microsecond=0)", "T.replace(day=1)", "(T + timedelta(days=I % 9))", "max(T, T)", "same(T)"],
    "B": ["(r.n is None)", "(N < N)", "(M == I)", "(S in S)", "S.isalpha()", "(B and B)", "(B or B)", "(not S)", "(I in self.names)",
          "(T - T > timedelta(minutes=5))", "((I, S) < (I, S))", "(0 < I <= N)", "bool(r.n and 4 // r.n > I)"],
}
"""Expressions by their type: integer, number, money, string, time and bool. Such a letter alone stands for any expression of that type."""
QUERIES = [
    "(A, A) for r in self.data if B",
    "(S, agg.sum(N)) for r in self.data if A",
    "(I, agg.sum(M)) for r in self.data",
    "((B, I), agg.max(T)) for r in self.data",
    "(T, agg.argmax(S, I)) for r in self.data",
    "(v, A) for r in self.data for v in [A] for o in self.names if o.id == I",
    "(w, agg.avg(N)) for r in self.data for w in letters(S)",
]


def expanded(text, random, depth):
    def drawn(letter):
        forms = FORMS.get(letter[0]) or random.choice([*FORMS.values()])
        return expanded(random.choice(forms) if depth > 0 else forms[0], random, depth - random.choice([1, 1, 2]))

    # A lookup inside a comprehension cannot be a join.
    depth = 0 if text.startswith("sum(") else depth
    return re.sub(r"\b[AINMSTB]\b", drawn, text)


@pytest.mark.campaign(size=16)
def test_random_expressions_give_the_rows_of_a_tick(seeds, program, tmp_path, monkeypatch):
    for seed in seeds:
        random = Random(seed)
        query = expanded(random.choice(QUERIES), random, 3)
        print(seed, query)
        client = InProcess(tmp_path / f"cluster-{seed}") if "agg." not in query and random.random() < 0.5 else None
        assert_same_as_tick(program(query), on=client, split_bytes=random.choice([2_000, 1 << 20]))
