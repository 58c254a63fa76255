"""A function that keeps state, changes its argument or has an effect gives the same result as it does by rows."""

from itertools import count
from pathlib import Path

import pytest

from bloompy.errors import MisleadingRule
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

pytest.importorskip("pyarrow")

PROGRAM = """
import bisect, collections, functools, heapq, operator, sqlite3, threading
from dataclasses import dataclass
from bloompy import interface, rule
from bloompy_mr import Flow, files

CALLS = 0
LOG = []
SEEN = set()
COUNTS = collections.Counter()
NUMBERS = dict()
TICKETS = iter(range(1000))
SETTINGS = threading.local()
SETTINGS.rate = 3
DATABASE = sqlite3.connect(":memory:")
WEIGHTS = dict(a=2)

@dataclass
class Total:
    sum: int

    def plus(self, n):
        self.sum += n
        return self.sum

    def __call__(self, n):
        return self.plus(n)

TOTAL = Total(0)

def serial(value):
    global CALLS
    CALLS += 1
    return CALLS

def is_new(value):
    return value not in SEEN and not SEEN.add(value)

def occurrence(value):
    COUNTS[value] += 1
    return COUNTS[value]

def number(value):
    return NUMBERS.setdefault(value, len(NUMBERS))

def position(value, earlier=[]):
    earlier.append(value)
    return len(earlier)

HEAP, HEAPS, SORTED, ALIASED = [], dict(a=[]), [], []

def pushed(value):
    heapq.heappush(HEAP, value)
    return len(HEAP)

def pushed_inside(value):
    heapq.heappush(HEAPS["a"], value)
    return len(HEAPS["a"])

def ranked(value):
    bisect.insort(SORTED, value)
    return bisect.bisect(SORTED, value)

def aliased(value):
    values = ALIASED
    values += [value]
    return len(values)

def rated(n):
    return n * getattr(SETTINGS, "rate", 1)

def queried(n):
    try:
        return DATABASE.execute("select ? + 1", (n,)).fetchone()[0]
    except sqlite3.Error:
        return None

def ticket(value):
    return next(TICKETS)

def logged(value):
    LOG.append(value)
    return value

def saved(text):
    with open("saved.txt", "a") as out:
        return out.write(text)

def extended(lists, n):
    lists[0].append(n)
    return len(lists[0])

@functools.cache
def weight(text):
    weights = dict()
    for letter in text:
        weights[letter] = operator.add(WEIGHTS.get(letter, 0), 1)
    return Total(0).plus(sum(weights.values()))

class Query(Flow, records=True):
    data = files("data", "day: int, n: int, text")
    out = interface.output("a, b")

    @rule
    def fill(self):
        self.out <= ({query})
"""
ROWS = 30
MODULE_NUMBERS = count()


@pytest.fixture
def program(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(FlowJobRunner, "_connected", lambda self, reduces: InProcess(tmp_path / "tasks"))
    monkeypatch.setattr("bloompy_mr.flows.work.RuleWork.try_out", lambda *_: None)
    monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_FILE_BYTES", 0)
    Path("data/day=1").mkdir(parents=True)
    Path("data/day=1/a.csv").write_text("n,text\n" + "".join(f"{i % 3},a/{i % 2}\n" for i in range(ROWS)))
    modules = []

    def load(query):
        path = tmp_path / f"with_state_{next(MODULE_NUMBERS)}.py"
        path.write_text(PROGRAM.format(query=query))
        modules.append(imported(path))
        return modules[-1]

    yield load
    for module in modules:
        module.DATABASE.close()


def steps_with_the_result_of_a_tick(program, query, **options):
    expected = program(query).Query()
    expected.tick()
    flow = program(query).Query()
    steps = flow.run(**options).steps
    assert list(map(tuple, flow.out)) == list(map(tuple, expected.out))
    return steps


@pytest.mark.parametrize("function", ["serial", "is_new", "occurrence", "number", "position", "TOTAL.plus", "TOTAL", "rated", "queried"])
def test_a_function_with_state_goes_by_rows(program, function):
    query = f"({function}(r.n), {function}(r.n + 5)) for r in self.data"
    steps_with_the_result_of_a_tick(program, query)
    assert "keeps state" in steps_with_the_result_of_a_tick(program, query, small=0)[-1].why_by_rows


@pytest.mark.parametrize(("function", "variable"), [("pushed", "HEAP"), ("pushed_inside", "HEAPS"), ("ranked", "SORTED"), ("aliased", "ALIASED")])
@pytest.mark.parametrize("options", [{}, {"small": 0}])
def test_state_that_the_code_does_not_show_is_refused_by_columns(program, function, variable, options):
    query = f"(r.n, {function}(r.n)) for r in self.data"
    with pytest.raises(MisleadingRule, match=f"keeps state in {variable}"):
        program(query).Query().run(**options)
    flow = program(query).Query()
    flow.tick()
    assert len(set(flow.out)) == ROWS


def test_a_function_that_changes_only_its_own_objects_goes_by_columns(program):
    assert steps_with_the_result_of_a_tick(program, "(r.n, weight(r.text)) for r in self.data")[-1].by_columns


@pytest.mark.parametrize("query", [
    "(r.n, total.plus(r.n)) for r in self.data for total in [Total(len(r.text))]",
    "(r.n, extended(lists, r.n)) for r in self.data for lists in [[r.text.split('/')]]",
    "(parts.pop(), len(parts)) for r in self.data for parts in [r.text.split('/')]",
    "(r.n, ticket(r.n)) for r in self.data",
])
def test_rows_share_no_changed_object(program, query):
    steps_with_the_result_of_a_tick(program, query, small=0)


@pytest.mark.parametrize("condition", ["is_new(r.day)", "ticket(r.day) % 2"])
def test_a_condition_with_state_skips_no_folder(program, condition):
    steps_with_the_result_of_a_tick(program, f"(r.n, r.text) for r in self.data if {condition}")


def test_a_log_gets_each_row_of_a_small_input(program):
    module = program("(logged(r.n), r.text) for r in self.data")
    module.Query().run()
    assert [i % 3 for i in range(ROWS)] == module.LOG


def test_a_file_gets_each_row_of_a_large_input(program):
    program("(r.n, saved(r.text)) for r in self.data").Query().run(small=0)
    assert Path("saved.txt").read_text().count("a") == ROWS


def test_a_changed_argument_fails_no_task_of_a_cluster(program, monkeypatch, tmp_path):
    monkeypatch.setattr("bloompy_mr.flows.evaluation.LEAST_TASK_BYTES", 0)
    query = "(parts.pop(), len(parts)) for r in self.data for parts in [r.text.split('/')]"
    assert "changes its argument" in steps_with_the_result_of_a_tick(program, query, small=0, work=tmp_path / "work")[-1].why_by_rows
