"""`min` and `max` of rows with a `key=` give Python's result over the sorted rows, and a pop doesn't read the whole queue."""

import math
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from functools import cache
from random import Random

import pytest

from bloompy import exec_source
from bloompy.engine.rows.aggregate_bag import SMALL, AggregateBag
from bloompy.engine.rows.value_removal import take_out
from bloompy.errors import UnorderableValues
from bloompy.sim import Simulation
from bloompy.values.aggregates import AGGREGATES
from tests.counted_lines import lines_run_by

SOURCE = """
from datetime import date
from bloompy import Bloom, interface, rule, table

class Queue(Bloom):
    take = interface.input("no, owner")
    got = table("no -> job")
    ready = table("job -> owner, seq, payload")
    spare = table("job -> owner, seq, payload", default=(0, 0, None))

    @rule
    def pop(self):
        for t in self.take:
            first = {choice}
            if first is not None:
                self.got <= (t.no, first.job)
                self.ready <- (first.job,)
"""

CHOICES = [
    "min(self.ready, key=lambda j: j.seq, default=None)",
    "max(self.ready, key=lambda j: j.seq, default=None)",
    "max(self.ready, key=lambda j: j.owner) if self.ready else None",
    "min(self.ready(owner=t.owner), key=lambda j: (-j.seq, j.job), default=None)",
    "min((j for j in self.ready if j.job % 3), key=lambda j: date.fromordinal(j.seq + 1), default=None)",
    "min(self.ready, key=lambda j: j.seq if j.job % 2 else j.seq / 2, default=self.spare[-1])",
    "min(self.ready, default=None)",
]


@dataclass(frozen=True)
class Unordered:
    number: int


@cache
def queue_class(choice):
    return exec_source(SOURCE.format(choice=choice))["Queue"]


def job(number, seq):
    return number, number % 2, seq, Unordered(number) if number % 5 else None


def chosen_by_python(choice, rows, owner):
    """Evaluate the choice as plain Python, over a sorted list of rows."""
    names = exec_source("""
from collections import namedtuple
from datetime import date
from types import SimpleNamespace
Job = namedtuple("Job", "job owner seq payload")
class Jobs(list):
    def __call__(self, owner):
        return [j for j in self if j.owner == owner]
""")
    state = names["SimpleNamespace"](ready=names["Jobs"](map(names["Job"]._make, sorted(rows))), spare={-1: names["Job"](-1, 0, 0, None)})
    first = eval(choice, {**names, "self": state, "t": names["SimpleNamespace"](owner=owner)})
    return None if first is None else first.job


@pytest.mark.slow
@pytest.mark.parametrize("choice", CHOICES)
def test_both_evaluators_pop_what_python_would(choice, evaluator):
    random = Random(choice)
    queue = queue_class(choice)(evaluator=evaluator)
    rows = {number: job(number, random.randrange(9)) for number in range(2 * SMALL + 12)}
    queue.ready.insert(*rows.values())
    for no in range(10):
        if no == 8:
            queue.ready.delete(*rows)
            rows.clear()
        elif no < 8:
            number = random.randrange(1000, 2000) * 100 + no
            rows[number] = job(number, random.randrange(9))
            queue.ready.insert(rows[number])
        queue.take.insert((no, no % 2))
        queue.tick()
        expected = chosen_by_python(choice, rows.values(), no % 2)
        assert (queue.got[no].job if no in queue.got else None) == expected
        rows.pop(expected, None)
        queue.tick()


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ([(Unordered(1), 0, -2, None), (Unordered(2), 0, -1, None)], Unordered(1)),
        ([(Unordered(1), 0, -1, None), (Unordered(2), 0, -1, None)], UnorderableValues),
        ([(Unordered(1), 0, 999, None), (Unordered(2), 0, 999, None)], 0),
        ([(-1, 0, "late", None)], UnorderableValues),
        ([(-1, 0, math.nan, None)], UnorderableValues),
    ],
    ids=["rows without a tie", "a tie for the best", "a tie further back", "a key of another type", "NaN"],
)
def test_only_the_keys_and_the_best_rows_need_an_order(rows, expected, evaluator):
    queue = queue_class(CHOICES[0])(evaluator=evaluator)
    for numbers in (range(SMALL + 2), [SMALL + 2]):
        queue.ready.insert(*(job(number, number) for number in numbers))
        queue.tick()
    queue.ready.insert(*rows)
    queue.take.insert((0, 0))
    if expected is UnorderableValues:
        with pytest.raises(UnorderableValues):
            queue.tick()
    else:
        queue.tick()
        assert queue.got[0].job == expected


def lines_of_pops(choice, size, *, after_failure=False):
    sim = Simulation(trace=False, dead_letters="allow")
    queue = sim.add(queue_class(choice), "a")
    queue.ready.insert(*(job(number, number * 7 % size) for number in range(size)))

    def pop(*numbers):
        for no in numbers:
            queue.take.insert((no, 0))
            queue.ready.insert(job(size + no, size // 2))
            sim.settle()

    pop(0, 1, 2)
    if after_failure:
        queue.ready.insert(job(-5, None))
        pop(3)
        assert len(queue.dead_letter) == 1
        pop(*range(10, 50))
    return lines_run_by(lambda: pop(4, 5, 6))


@pytest.mark.slow
@pytest.mark.parametrize("choice", CHOICES)
def test_a_pop_costs_the_same_in_a_long_queue(choice):
    assert lines_of_pops(choice, 1600) < 1.2 * lines_of_pops(choice, 200)


@pytest.mark.slow
def test_a_rejected_row_leaves_the_queue_fast():
    assert lines_of_pops(CHOICES[0], 1600, after_failure=True) < 1.2 * lines_of_pops(CHOICES[0], 200)


VALUES = {
    "dates": lambda number: date.fromordinal(number + 1),
    "equal numbers of several types": lambda number: [int, float, Decimal][number % 3](number // 6),
    "zeros": lambda number: [0.0, -0.0, False, 1][number % 4],
    "nested tuples with None": lambda number: (number // 2, (None,) if number % 4 < 2 else (number,)),
    "lists": lambda number: [number % 3, number],
    "a rare None": lambda number: number or None,
    "a rare NaN": lambda number: number or math.nan,
    "a rare NaN in a tuple": lambda number: (number // 2, number or float("nan")),
    "only NaN": lambda number: math.nan,
    "sets that are mostly a chain": lambda number: frozenset(range(number) or [-1]),
    "no order": Unordered,
}


def outcome(function, *arguments):
    try:
        return repr(function(*arguments))
    except UnorderableValues:
        return UnorderableValues


@pytest.mark.slow
@pytest.mark.parametrize("kind", VALUES)
@pytest.mark.parametrize("name", ["min", "max", "argmin", "argmax"])
def test_a_sorted_bag_has_the_results_and_errors_of_a_list(name, kind, monkeypatch):
    monkeypatch.setattr("bloompy.engine.rows.sortable_values._SCANS_BETWEEN_SORTS", 1)
    random = Random(name + kind)

    def draw():
        value = VALUES[kind](random.randrange(12))
        if name in ("min", "max"):
            return value
        return (value, (random.randrange(3),)) if name == "argmin" else (random.choice([(1,), (1.0,), (2,)]), value)

    values = []
    bag = AggregateBag([])
    for _ in range(80):
        if random.random() < len(values) / 10:
            value = random.choice(values)
            take_out(values, value)
            bag.remove(value)
        else:
            values.append(draw())
            bag.add(values[-1])
        assert sorted(map(repr, bag)) == sorted(map(repr, values))
        if values:
            assert outcome(bag.aggregate, name) == outcome(AGGREGATES[name], values), values
