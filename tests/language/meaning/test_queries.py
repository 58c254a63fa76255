"""Every form of query: `queries.txt` has them with their rows."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloompy import Bloom, exec_source, rule, scratch, table
from tests.language.meaning.story_runner import rows, same
from tests.misleading import misleading_rules_accepted

PROGRAM = """
from statistics import median
from bloompy import *

FLOOR = 35
median = aggregate(median)

@aggregate
def weighted(pairs):
    return sum(value * weight for value, weight in pairs)

def double(n):
    return 2 * n

class P(Bloom):
    person = table("name -> team, pay")
    team = table("id -> floor")
    tag = table("a, b")
    empty = table("k -> v")
    worker = table("name -> team, pay, age")
    limit = param(35)

    @staticmethod
    def half(n):
        return n // 2

    def above(self, n):
        return n > self.limit
"""
TEXT = Path(__file__).with_name("queries.txt").read_text().replace("\n    =>", "  =>")
QUERIES = {query.strip(): found for query, arrow, found in (line.partition("  =>") for line in TEXT.splitlines()) if arrow}


@pytest.mark.slow
def test_queries_yield_exactly_their_rows():
    """All in one program, which is made once."""
    text = PROGRAM
    for i, (query, found) in enumerate(QUERIES.items()):
        width = len((rows(found) or [0])[0]) if found.strip().startswith("(") else 1
        text += f"    out{i} = scratch({', '.join('abcd'[:width])!r})\n    @rule\n    def query{i}(self): self.out{i} <= {query}\n"
    # One query shows what a lookup before `or` means, and bloompy rightly refuses it.
    with misleading_rules_accepted() as errors:
        program = exec_source(text)["P"]
    assert [error.message.endswith("even if the part after `or` is true") for error in errors] == [True]
    for evaluator in ("naive", "codegen"):
        p = answered(program(evaluator=evaluator))
        found = {query: getattr(p, f"out{i}") for i, query in enumerate(QUERIES)}
        assert {query: rows for query, rows in found.items() if not same(rows, QUERIES[query])} == {}, evaluator


def answered(p):
    """The program after a tick with the rows that all queries are about."""
    p.person.insert(("ann", "dev", 30), ("bob", "dev", 40), ("cid", "ops", 50), ("dee", None, 20))
    p.worker.insert(("ann", "dev", 30, 2.5), ("bob", "dev", 40, 0.25), ("cid", "ops", 50, 1.5), ("dee", "dev", 30, 7.0))
    p.team.insert(("dev", "x"), ("ops", "y"), ("law", "z"))
    p.tag.insert((1, 2), (2, 3), (2, 2))
    p.tick()
    return p


def test_a_pattern_takes_a_set_apart_in_sorted_order(evaluator):
    class P(Bloom):
        given = table("sets")
        flat = scratch("first, second")
        nested = scratch("first, second")
        starred = scratch("first, second")

        @rule
        def unpacking(self):
            self.flat <= ((a, b) for g in self.given for a, b in g.sets)
            self.nested <= ((a, b) for g in self.given for _, (a, b) in enumerate(g.sets))
            self.starred <= ((a, rest[0]) for g in self.given for a, *rest in g.sets)

    p = P(evaluator=evaluator)
    p.given.insert(((frozenset({1, 8}),),))  # Python iterates over this set as 8, 1.
    p.tick()
    assert p.flat.rows() == p.nested.rows() == p.starred.rows() == {(1, 8)}


def test_constants_of_the_tick_and_chance_that_a_seed_decides(evaluator):
    class P(Bloom):
        seen = table("me, now, step, rand")
        again = scratch("rand")

        @rule
        def rules(self):
            self.seen <= [(self.me, self.now, self.step, self.rand)]
            self.again <= [(self.rand,)]

    def run(seed):
        p = P("n7", evaluator=evaluator, seed=seed)
        p.tick(now=10)
        p.tick(now=20.5)
        first, second = sorted(p.seen, key=lambda row: row.step)
        assert [tuple(row)[:3] for row in (first, second)] == [("n7", 10, 1), ("n7", 20.5, 2)]
        assert p.again.rows() == {(second.rand,)}
        assert 0 <= first.rand < 1
        assert first.rand != second.rand
        return first.rand, second.rand

    assert run(1) == run(1)
    assert run(1) != run(2)


SHADOWS = '''
from bloompy import Bloom, agg, rule, scratch, table

def NAME(x):
    return x + 100

class P(Bloom):
    item = table("k -> v")
    other = table("k -> v")
    out = scratch("k, v")
    used = scratch("k, v")
    groups = scratch("k -> n, most")
    ranks = scratch("k, place")

    @rule
    def bound(self):
        self.out <= ((NAME.k, NAME.v) for NAME in self.item if self.other[NAME.k].v > 0 or NAME.k in self.other)
        self.out <= ((a, NAME) for a, NAME in self.item for z in [a, NAME] if any(NAME == o.v for o in self.other))
        self.groups <= ((NAME.k, agg.count(), agg.max(self.other[NAME.k].v if NAME.v else 0))
                        for NAME in self.item if not NAME.v or NAME.k in self.other)
        self.ranks <= ((NAME, agg.rank(a)) for a, NAME in self.item)

    @rule
    def called(self):
        self.used <= ((i.k, NAME(i.v)) for i in self.item if any(NAME(o.v) > 5 for o in self.other))
'''


@pytest.mark.slow
@pytest.mark.parametrize("name", ["row", "_row", "_rows", "_new", "_key", "_find", "_group", "_lists", "_ordered", "_context", "_Missing", "_0"])
def test_no_name_of_the_user_meets_one_of_the_evaluator(evaluator, name):
    p = exec_source(SHADOWS.replace("NAME", name))["P"](evaluator=evaluator)
    p.item.insert(("a", 0), ("b", 1))
    p.other.insert(("a", 1), ("b", 2))
    p.tick()
    p.item.insert(("c", 2))
    p.tick()
    assert p.out.rows() == {("a", 0), ("b", 1), ("c", 2)}
    assert p.used.rows() == {("a", 100), ("b", 101), ("c", 102)}
    assert p.groups.rows() == {("a", 1, 0), ("b", 1, 2)}
    assert p.ranks.rows() == {(0, 0), (1, 1), (2, 2)}
