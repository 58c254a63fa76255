"""A row where the value of a column is meant: an error where it can never be right, a warning where it hardly can."""

from __future__ import annotations

import re
import warnings
from functools import cache
from typing import Any

import pytest

from bloompy import exec_source
from bloompy.errors import MisleadingRule, RowForValue

pytestmark = pytest.mark.slow

KNOWN = """\
import enum
from bloompy import *
class Color(enum.Enum):
    RED = 1
LIMIT, NAMES, PAIRS = 5, ("a", "b"), ((1,), (2,))
def f(x):
    return x
class Known(Bloom):
    peer = table("address")
    port = table("number: int")
    flag = table("on: bool")
    many = table("a: int, b: str")
    keyed = table("k -> on: bool")
    g = table("x, s: str, n: int, t: tuple, hosts: tuple[str, ...], names: frozenset, color: Color")
    limit = param(3)
    hosts = param(())
    one = scratch("v")
    number = scratch("v: int")
    pair = scratch("v, w")
    held = scratch("v: tuple, w: int")
    sent = channel("@to, w")
"""
PROGRAM = "class P(Known):\n    @rule\n    def r(self):\n        "


@cache
def names() -> dict[str, Any]:
    """What the program finds around it."""
    return exec_source(KNOWN)


def created(rule: str) -> list[warnings.WarningMessage]:
    """The warnings that a program with one rule gives."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        exec_source(PROGRAM + rule.replace("\n", "\n        "), {**names()}, "rules.py")
    return caught


def conditions(*found: str) -> list[str]:
    """Rules with these conditions over rows p (one column without type), q (an int), m (two columns), and g (many)."""
    return [f"self.one <= (1 for p in self.peer for q in self.port for m in self.many for g in self.g if {one})" for one in found]


NEVER = [
    *((rule, "p.address") for rule in conditions("p == 5", "p != 'a'", "'a' == p", "p is None", "p < 5", "1 < p < 5", "p == g.s", "g.n == p", "p == g.color")),
    *((rule, "p.address") for rule in conditions("p == self.me", "p == self.limit", "p == self.now", "p == (1, 2)", "p == m", "p == [1]")),
    *((rule, "p.address") for rule in conditions("p in (1, 2)", "p in {'a', 'b'}", "p not in [self.me]", "p in 'abc'", "p in g.s", "p in g.hosts")),
    *((rule, "p.address") for rule in conditions("p + 1 == (2,)", "p - g.x > 0", "1 + p", "2 * p == g.t", "p * g.n == g.t", "-p == 3", "~p", "p % 2 == 1")),
    *((rule, "p.address") for rule in conditions("p['a'] == 1", "p == g.n + 1", "any(p == 5 for s in self.peer)", "f(p == 5)", "3 % p == 1")),
    *((rule, "q.number") for rule in conditions("q == 5", "q + 1 > 3", "q > g.n")),
    *((rule, "m.a or m.b") for rule in conditions("m == 5", "m + 1 > 3", "m == (1,)", "m > g.n", "m in (1, 2)", "self.me == m")),
    *((rule, "self.peer[1].address") for rule in conditions("self.peer[1] == 1", "self.peer[1] + 1 == g.x")),
    *((rule, "self.peer.get(1, None).address") for rule in conditions("self.peer.get(1, None) is None", "self.peer.get(1, None) == 0")),
    ("self.number <= (agg.sum(p) for p in self.port)", "p.number"),
    ("self.pair <= ((1, agg.avg(p)) for p in self.peer)", "p.address"),
    ("self.pair <= ((1, agg.sum(m)) for m in self.many)", "m.a or m.b"),
    ("self.held <= ((m.t, q) for q in self.port for m in self.g)", "q.number"),
    ("self.held <= ((m.t, agg.min(q)) for q in self.port for m in self.g)", "q.number"),
    ("self.held <= ((m.t, agg.argmax(by=q.number, what=q)) for q in self.port for m in self.g)", "q.number"),
    ("self.sent <~ ((p, 1) for p in self.peer)", "p.address"),
    ("self.one <= (1 for p in self.peer for q in self.port if (q, p.address) in self.many)", "q.number"),
]


@pytest.mark.parametrize(("rule", "meant"), NEVER)
def test_where_it_can_never_be_right_the_error_says_what_to_write(rule, meant):
    with pytest.raises(RowForValue, match=f"is a row( of \\w+)?, not the value {re.escape(meant)}") as caught:
        created(rule)
    assert caught.value.hint == f"write {meant}"
    assert caught.value.text[caught.value.offset - 1 :].startswith(meant.split(".")[0])


BINARY_OPERATORS = ["+", "-", "*", "/", "//", "%", "**", "<<", ">>", "|", "&", "^", "@"]

DOUBTFUL = [
    *((rule, "p.address") for rule in conditions("p == g.x", "g.x != p", "p == LIMIT", "p < g.x", "any(p == n for n in g.names for s in self.peer)")),
    *((rule, "p.address") for rule in conditions("p in g.names", "p in NAMES", "p in self.hosts", "p not in g.t", "'a' in p", "p in (g.x, 1)")),
    *((rule, "p.address") for rule in conditions("p", "not p", "p or g.n", "g.n == (1 if p else 2)", "g.n == (p if g.n else 2)", "g.n == (g.x if g.n else p)", "g.n == (g.n and p)", "p == f(5)", "p in f(5)", "p == g.t[0]", "p + g.x == g.t", "p + q == g.t", "p[:3] == g.t")),
    *((rule, "p.address") for operator in BINARY_OPERATORS for rule in conditions(f"p == g.x {operator} g.x", f"(g.x + g.x) {operator} 4 >= p")),
    *((rule, "p.address") for rule in conditions("p == 'a%s' % m", "p == (g.x + g.x if g.n else 1)")),
    *((rule, "self.keyed[1].k or self.keyed[1].on") for rule in conditions("self.keyed[1]", "not self.keyed[1]")),
    *((rule, "p.on") for rule in conditions("any(p for p in self.flag)", "all(p for p in self.flag)")),
    ("self.pair <= ((p, 1) for p in self.peer)", "p.address"),
    ("self.pair <= ((agg.max(p), 1) for p in self.peer)", "p.address"),
    ("t = ((p, 1) for p in self.peer)", "p.address"),
    ("self.one <= (v for p in self.peer for v in (p, 1))", "p.address"),
    ("self.one <= (agg.collect((1, p)) for p in self.peer)", "p.address"),
    ("self.pair <= ((1, agg.any(p)) for p in self.flag)", "p.on"),
]


@pytest.mark.parametrize(("rule", "meant"), DOUBTFUL)
def test_where_it_hardly_is_right_the_error_says_what_to_write(rule, meant):
    rule = rule.replace("for p in self.peer for q", "for q") if "for p in self.flag" in rule else rule
    with pytest.raises(MisleadingRule, match=" is a row") as caught:
        created(rule)
    assert (caught.value.filename, caught.value.lineno, caught.value.others) == ("rules.py", 4, ())
    assert caught.value.hint.startswith(f"write {meant}")


RIGHT = [
    *conditions("p == q", "p != q", "p < q", "p == (1,)", "p in ((1,), (2,))", "p in PAIRS", "p == g.t", "m == (1, 'a')", "m == g.x", "m in (g.x, 1)"),
    *conditions("p == tuple(q)", "p[0] == 5", "f(p) == 5", "len(p) == 1", "f'{p}' == 'a'", "'%s' % p == 'a'", "'%s %s' % m == 'a'"),
    *conditions("p + (1,) == (2, 1)", "p + m == (1, 1, 'a')", "m + g.x == g.t", "1 in m", "any(s for s in self.peer)", "not any(s for s in self.many)"),
    *conditions("p in {s for s in self.peer}", "p in {(s.address,) for s in self.peer}"),
    *conditions("p in self.port", "m.a == 5", "p.address == 5", "any(s == p for s in self.peer)", "p == (g.x,)"),
    *conditions("p == g.t + g.x", "p == g.x + g.x + g.t", "p == g.t * 1", "m == g.x + g.x", "(g.x + g.x + '%s') % p == 'a'"),
    "self.one <= (agg.count_distinct(p) for p in self.peer)",
    "self.one <= (agg.collect(p) for p in self.peer)",
    "self.one <= (agg.collect_set(p) for p in self.peer)",
    "self.one <= (agg.argmin(p.address, p) for p in self.peer)",
    "self.pair <= ((p.address, agg.rank(p, per=p)) for p in self.peer)",
    "self.pair <= ((m, 1) for m in self.many)",
    "self.held <= ((p, 1) for p in self.peer)",
    "self.one <= (p for p in self.peer)",
    "self.one <= self.peer",
    "self.pair <= ((*p, 1) for p in self.peer)",
    "self.one <= (self.peer[1] for g in self.g)",
]


@pytest.mark.parametrize("rule", RIGHT)
def test_rows_that_are_compared_with_rows_counted_collected_or_given_to_functions_go_on(rule):
    assert [str(one.message) for one in created(rule)] == []
