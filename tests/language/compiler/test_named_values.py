"""A name for a value works wherever the value does. The oracle is Python, which runs the same two statements."""

from __future__ import annotations

import itertools
import re
from random import Random
from textwrap import indent
from types import SimpleNamespace

import pytest

from bloompy import BloomError, exec_source
from bloompy.errors import MisleadingRule
from tests.errors.case_files import made, read, source

PROGRAM = """
from bloompy import *

PRIMES = (2, 3, 5)
LIMITS = {0: 5, 1: 6, 2: 7}

def same(value):
    return value

def pair_of(value) -> tuple:
    return (value, value + 1)

class P(Bloom):
    state = table("-> log: tuple, members: frozenset, text: str, n: int, pairs: tuple, maybe: tuple | None")
    loose = table("-> log, members, text, n, pairs")
    item = table("k: int -> v: int")
    edge = table("a, b")
    seen = lattice.lset()
    best = lattice.lmap(lattice.lmax)
    peers = param((1, 2, 2))
    weights = param({0: 1, 1: 2, 2: 0})
    anything = param(None)
"""

STATE = ((2, 1, 1, 7), frozenset({1, 2}), "a1b", 2, ((0, 1), (1, 2), (5, 5)))

VALUES = [
    *(f"self.{table}.{column}" for table in ("state", "loose") for column in ("log", "members", "text", "n", "pairs")),
    "self.state.maybe",
    "self.state.log[1:]",
    "self.loose.log + (0,)",
    "self.state.text.split('1')",
    "self.item[1]",
    "self.seen.value",
    "self.best.value",
    "self.peers",
    "self.weights",
    "self.anything",
    "PRIMES",
    "LIMITS",
    "pair_of(1)",
    "same(self.state.log)",
    "range(3)",
    "'a1b'",
    "(1, 2)",
    "(1, 2, 2)",
    "(self.state.n, 1)",
    "((0, 1), (1, 2), (5, 5))",
    "[2, 1, 1]",
    "[(0, 1), (1, 2)]",
    "{1, 2}",
    "{0: 'a', 1: 'b', 2: 'c'}",
    "[n % 2 for n in self.state.log]",
    "{c.v for c in self.item}",
    "{(c.k, c.v) for c in self.item}",
    "{c.v for c in self.item} | {9}",
    "{c[0]: c[1] for c in (self.item[0], self.item[1])}",
    "sorted(c.v for c in self.item)",
    "tuple(sorted(c.v for c in self.item))",
    "frozenset(c.v for c in self.item)",
    "len(self.item)",
    "max(c.v for c in self.item)",
    "any(c.v > 1 for c in self.item)",
    "sum(c for c in PRIMES)",
    "lambda c: c + 1",
    "same",
]

EXPRESSIONS = [
    "name[1]",
    "name[-1]",
    "name[c.k]",
    "name[0][1]",
    "tuple(name[:c.k])",
    "tuple(name[::-1])",
    "self.state.log[name:]",
    "name.get(c.k, 9)",
    "name.count(1)",
    "name.upper()",
    "name(c.k)",
    "c.k in name",
    "c.k not in name",
    "'1' in name",
    "(c.k, c.v) in name",
    "0 < c.k in name",
    "name in self.edge",
    "len(name)",
    "sum(name)",
    "max(name)",
    "min(name, default=0)",
    "tuple(sorted(name))",
    "frozenset(name)",
    "max(*name)",
    "1 if name else 0",
    "not name",
    "name == (1, 2)",
    "name + 1",
    "f'{name[0]}'",
    "sum(x for x in name)",
    "len([x for x in name if x != c.k])",
    "any(x == c.k for x in name)",
    "tuple(sorted(x * 2 for x in name))",
    "frozenset({same(x) for x in name})",
    "tuple(name[i] for i in range(2))",
    "tuple(map(lambda name: name[0], self.state.pairs))",
    "len([y for y in self.item if y.k == c.k and name])",
    "len([y for y in self.item if y.v in name and y.k <= c.k])",
]

QUERIES = [
    *(f"((c.k, {one}) for c in self.item)" for one in EXPRESSIONS),
    "((x, 0) for x in name)",
    "((x + 1, 0) for x in name)",
    "((x[0], 0) for x in name)",
    "((x.real, 0) for x in name)",
    "((same(x), 0) for x in name)",
    "((a, b) for a, b in name)",
    "((c.k, 0) for c in self.item for x in name if x == c.k)",
    "((c.k, 0) for c in self.item for x in name if x in self.item)",
    "((c.k, name) for c in self.item for name in name)",
    "((name[0], name[1]) for name in self.state.pairs)",
    "((x, 0) for name in self.state.pairs for x in name if x in name)",
    "(name for c in self.item)",
]

# Python runs these, but they look for a pair among numbers, so they are refused.
NEVER_MATCHING = set(itertools.product(["self.item[1]", "(1, 2)", "(self.state.n, 1)"], ["((c.k, (c.k, c.v) in name) for c in self.item)"]))


class Table(list):
    """A collection as Python sees it."""

    def __init__(self, rows, keys):
        super().__init__(rows)
        self.by_key = {row[0] if keys == 1 else tuple(row): row for row in rows}

    def __getitem__(self, key):
        return self.by_key[key]

    def __contains__(self, key):
        return key in self.by_key


def filled(program):
    program.state.insert((*STATE, (1, 0)))
    program.loose.insert(STATE)
    program.item.insert((0, 1), (1, 2), (2, 2))
    program.edge.insert((1, 2), (2, 1))
    program.seen.insert(frozenset({1, 5}))
    program.best.insert({0: 3, 1: 4, 2: 5})
    program.tick()
    return program


@pytest.fixture(scope="module")
def python_names():
    """The module of the program, in which `self` is a plain Python object with the same rows."""
    names = exec_source(PROGRAM)
    p = filled(names["P"](anything=(2, 0)))
    tables = {"state": p.state[()], "loose": p.loose[()], "item": Table(list(p.item), 1), "edge": Table(list(p.edge), 2)}
    others = {name: getattr(p, name) for name in ("seen", "best", "peers", "weights", "anything")}
    return {**names, "self": SimpleNamespace(**tables, **others)}


def by_python(value, query, names):
    """The rows of a query; None if Python raises an error, or they are no rows of two columns."""
    try:
        rows = {tuple(row) for row in eval(query, {**names, "name": eval(value, names)}) if isinstance(row, tuple)}
    except Exception:
        return None
    return rows if rows and all(len(row) == 2 for row in rows) else None


def by_bloompy(statements, names, evaluator="naive"):
    """The rows that some statements derive, or the error of their class."""
    text = "class Q(P):\n    out = scratch('a, b')\n    @rule\n    def rules(self):\n" + indent("\n".join(statements), " " * 8)
    try:
        program = exec_source(text, dict(names))["Q"]
    except BloomError as error:
        return error
    return {tuple(row) for row in filled(program(evaluator=evaluator, anything=(2, 0))).out}


def check(value, query, names, evaluator):
    """Compare a use of a name with Python. Returns False if Python cannot run it."""
    expected = by_python(value, query, names)
    if expected is None:
        return False
    statements = [f"name = {value}", f"self.out <= {query}"]
    found = by_bloompy(statements, names, evaluator)
    if not isinstance(found, BloomError):
        assert found == expected, statements
    elif (value, query) not in NEVER_MATCHING:  # bloompy rejects more than Python does, but then also without the name.
        direct = by_bloompy([f"self.out <= {re.sub(r'(?<!for )name', f'({value})', query)}"], names, evaluator)
        assert isinstance(direct, BloomError), (statements, found)
    return True


@pytest.mark.slow
def test_some_values_in_some_places(python_names):
    pairs = Random(0).sample(list(itertools.product(VALUES, QUERIES)), 120)
    assert sum(check(value, query, python_names, "naive") for value, query in pairs) > 50


@pytest.mark.slow
@pytest.mark.campaign(size=8)
def test_every_value_in_every_place(python_names, seeds):
    for value in seeds.cases(list(VALUES)):
        assert sum(check(value, query, python_names, "codegen") for query in QUERIES) > 5, value


SAME = [
    ("log = self.vote.ballot", "self.s <= ((log[1], log[:l.cost]) for l in self.link if l.src in log)"),
    ("log = self.vote.ballot", "self.one <= (x for x in log)"),
    ("log = self.vote.ballot", "self.s <= ((a, b) for a, b in log[1:])"),
    ("first = self.vote.ballot; log = first", "self.s <= ((x, log[0]) for x in log)"),
    ("pair = (self.me, 2)", "self.s <= (pair for l in self.link)"),
    ("pair = (self.me, 2)", "self.link <= ((*pair, l.cost) for l in self.link)"),
    ("pair = (self.me, 2)", "self.one <= (self.kept[pair].v for l in self.link)"),
    ("table = {1: 2}", "self.one <= (table[l.cost] for l in self.link if l.cost in table)"),
]


@pytest.mark.parametrize("kind", ["rule", "bootstrap", "migration"])
@pytest.mark.parametrize(("assignments", "rule"), SAME)
def test_a_rule_with_a_name_is_the_rule_with_the_value(assignments, rule, kind):
    written_out = rule
    for name, value in (one.split(" = ") for one in reversed(assignments.split("; "))):
        written_out = re.sub(rf"\b{name}\b", value, written_out)
    named, plain = (read(text.replace("; ", "\n"), kind).program_ir for text in (f"{assignments}; {rule}", written_out))
    assert [one.query for one in named.rules] == [one.query for one in plain.rules]


@pytest.mark.parametrize("kind", ["invariant", 'invariant(scope="cluster")'])
def test_an_invariant_takes_names(kind):
    queries = ("costs = (3, 4, 5)\n(l for l in self.link if l.cost in costs[1:])", "(l for l in self.link if l.cost in (3, 4, 5)[1:])")
    named, plain = (read(text, kind) for text in queries)
    assert [one.query for one in (*named.program_ir.rules, *named.cluster_ir.rules)] == [
        one.query for one in (*plain.program_ir.rules, *plain.cluster_ir.rules)
    ]


# Each takes a value for a temporary. The hint has one phrase for each meaning, and the statements that follow it give these rows.
AS_TEMPORARIES = {
    "r = self.item[1]; self.out <= (c for c in self.item if c in r)": {
        "c == r": ("r = self.item[1]; self.out <= (c for c in self.item if c == r)", {(1, 2)}),
    },
    "r = (self.state.n, 1); self.out <= (c for c in self.item if (c.k, c.v) in r)": {
        "(c.k, c.v) == r": ("r = (1, 2); self.out <= (c for c in self.item if (c.k, c.v) == r)", {(1, 2)}),
        "in list(r)": ("r = (self.state.pairs[0], self.state.pairs[2]); self.out <= (c for c in self.item if (c.k, c.v) in list(r))", {(0, 1)}),
    },
    "r = (1, 2); self.out <= ((b, a) for a, b in r)": {
        "a, b = r": ("r = (1, 2); a, b = r; self.out <= (b, a)", {(2, 1)}),
        "assign a list": ("r = [self.state.pairs[0], self.state.pairs[1]]; self.out <= ((b, a) for a, b in r)", {(1, 0), (2, 1)}),
    },
    "vs = {c.v for c in self.item}; self.out <= ((v, 0) for v, in vs)": {
        "for v in vs": ("vs = {c.v for c in self.item}; self.out <= ((v, 0) for v in vs)", {(1, 0), (2, 0)}),
    },
    "vs = {c.v for c in self.item}; self.out <= ((x.v, 0) for x in vs)": {
        "write x for": ("vs = {c.v for c in self.item}; self.out <= ((x, 0) for x in vs)", {(1, 0), (2, 0)}),
    },
    "ps = [(k, v) for k, v in self.item]; self.out <= ((p.v, 0) for p in ps)": {
        "unpack": ("ps = [(k, v) for k, v in self.item]; self.out <= ((v, 0) for _, v in ps)", {(1, 0), (2, 0)}),
        "in parentheses": ("ps = ((k, v) for k, v in self.item); self.out <= ((p.v, 0) for p in ps)", {(1, 0), (2, 0)}),
    },
    "vs = [c.v for c in self.item]; self.out <= ((x[0], 0) for x in vs)": {
        "write x for": ("vs = [c.v for c in self.item]; self.out <= ((x, 0) for x in vs)", {(1, 0), (2, 0)}),
    },
    "ts = [s.text for s in self.state]; self.out <= ((0, t == ('a1b',)) for t in ts)": {
        "write t for": ("ts = [s.text for s in self.state]; self.out <= ((0, t == 'a1b') for t in ts)", {(0, True)}),
    },
    "vs = [c.v for c in self.item]; self.out <= ((0, x == (1,)) for x in vs)": {
        "write x for": ("vs = [c.v for c in self.item]; self.out <= ((0, x == 1) for x in vs)", {(0, True), (0, False)}),
    },
    "ps = [(c.v, c.k) for c in self.item]; self.out <= (p for p in ps if p in self.item)": {
        "pass the key itself": ("ps = [(c.v, c.k) for c in self.item]; self.out <= ((v, k) for v, k in ps if k in self.item)", {(1, 0), (2, 1), (2, 2)}),
    },
    "ks = {c.k for c in self.item(v=2)}; self.out <= (c for c in self.item if c in ks)": {
        "the same form": ("ks = {c.k for c in self.item(v=2)}; self.out <= (c for c in self.item if c.k in ks)", {(1, 2), (2, 2)}),
        "a temporary": ("ks = (c.k for c in self.item(v=2)); self.out <= (c for c in self.item if c in ks)", {(1, 2), (2, 2)}),
    },
    "vs = (c.v for c in self.item); self.out <= ((0, agg.sum(x.v)) for x in vs)": {
        "assign a list": ("vs = [c.v for c in self.item]; self.out <= ((0, agg.sum(x)) for x in vs)", {(0, 5)}),
        "assign a set": ("vs = {c.v for c in self.item}; self.out <= ((0, agg.sum(x)) for x in vs)", {(0, 3)}),
    },
}


@pytest.mark.parametrize("statements", AS_TEMPORARIES)
def test_a_value_that_is_taken_for_a_temporary_is_refused_with_a_hint_for_each_meaning(statements, python_names):
    error = by_bloompy([statements], python_names)
    assert isinstance(error, MisleadingRule), error
    for phrase, (remedy, rows) in AS_TEMPORARIES[statements].items():
        assert phrase in error.hint
        assert by_bloompy([remedy], python_names) == rows


AS_IN_PYTHON = {
    "r = self.item[1]; self.out <= r": {(1, 2)},
    "r = self.item[1]; self.out <= ((x, 0) for x in tuple(r))": {(1, 0), (2, 0)},
    "r = (self.state.pairs[0], self.state.pairs[1]); self.out <= ((b, a) for a, b in r)": {(1, 0), (2, 1)},
    "r = (self.state.pairs[0], self.state.pairs[2]); self.out <= (c for c in self.item if (c.k, c.v) in r)": {(0, 1)},
    "ts = [s.text for s in self.state]; self.out <= ((t[0], 0) for t in ts)": {("a", 0)},
    "heads = [s.log[:1] for s in self.state]; self.out <= ((n, 0) for n, in heads)": {(2, 0)},
    "vs = [c.v.real for c in self.item]; self.out <= ((x.real, 0) for x in vs)": {(1, 0), (2, 0)},
    "vs = [c.v for c in self.item]; self.out <= ((x, 0) for x in vs if x in (1,))": {(1, 0)},
    "ps = [(c.v,) for c in self.item]; self.out <= ((p[0], self.item[p].v) for p in ps)": {(1, 2), (2, 2)},
    "ps = [(e.b, e.a) for e in self.edge]; self.out <= (p for p in ps if p in self.edge)": {(1, 2), (2, 1)},
    "vs = [c.v for c in self.item]; self.out <= (len(vs), sum(v for v in vs))": {(3, 5)},
    "vs = [self.state.n, 2]; self.out <= ((0, agg.count()) for _ in vs)": {(0, 2)},
    "odd = (n % 2 for n in self.state.log); self.out <= ((n, agg.count()) for n in odd)": {(0, 1), (1, 3)},
    "text = self.loose.text; self.out <= ((x, 0) for x in ('a', 'a1b', 'c') if x in text)": {("a", 0), ("a1b", 0)},
    "vs = {c.v for c in self.item}; self.out <= ((self.item[x].v, 0) for x in vs)": {(2, 0)},
    "rows = [(1, 2), (3, 4)]; self.out <= ((x[1], len(rows)) for x in rows)": {(2, 2), (4, 2)},
    "rows = {c for c in self.item}; self.out <= (row(x, a=1, b=2) for x in rows)": {(1, 2)},
    "rows = ((1, 2), (3, 4)); self.out <= (x for x in rows)": {(1, 2), (3, 4)},
    "item = self.item; self.out <= (e for e in self.edge if e.a + 1 in item)": {(1, 2)},
    "item = self.item; self.out <= ((item, v) for e in self.edge for item, v in item if item == e.a)": {(1, 2), (2, 2)},
}


@pytest.mark.parametrize("statements", AS_IN_PYTHON)
def test_a_name_means_the_same_inside_and_outside_blocks(statements, python_names):
    assignment, rule = statements.split("; ")
    for lines in ([assignment, rule], [assignment, "if self.item:", f"    {rule}"], ["if self.item:", f"    {statements}"]):
        assert by_bloompy(lines, python_names) == AS_IN_PYTHON[statements], lines


HIDING = {
    "t = self.edge; self.out <= ((t[0], t[1]) for t in self.state.pairs if 5 in t)": {(5, 5)},
    "t = self.edge; self.out <= ((x, len(t)) for t in self.state.pairs[2:] for x in t)": {(5, 2)},
    "t = (e for e in self.edge); self.out <= ((t.a, t.b) for t in t)": {(1, 2), (2, 1)},
    "n = 1; m = n + 1; self.out <= ((n, m) for n in (7,))": {(7, 2)},
    "big = any(c.v > 1 for c in self.item); self.out <= ((c.k, len([e for e in self.edge if big and e.a > c.k])) for c in self.item(0))": {(0, 2)},
}


@pytest.mark.parametrize("statements", HIDING)
def test_a_variable_hides_a_name_but_nothing_in_its_value(statements, python_names):
    assert by_bloompy([statements], python_names) == HIDING[statements]


SLICED = ["self.q", "self.link", "self.load", "self.vote", "self.link(src=1)", "self.kvs.got", "rows", "l", "l.src", "self.q[l.src]", "log", "f"]
SLICES = ["1:", ":", "::2", "l.cost:, 1", "..., :2", ":1, *log"]


@pytest.mark.parametrize("sliced", SLICED)
def test_a_slice_works_or_gives_an_error_of_bloompy(sliced):
    for piece in SLICES:
        rule = f"rows = self.link\nlog = self.vote.ballot\nself.one <= (f({sliced}[{piece}]) for l in self.link)"
        found, _ = made(source(rule, collections="", base="Known"))
        assert found is None or isinstance(found, BloomError | SyntaxWarning), (rule, found)


def test_several_slices_reach_the_value_as_one_key(python_names, evaluator):
    class Grid:
        def __getitem__(self, key):
            return repr(key)

    found = by_bloompy(["self.out <= ((c.k, GRID[c.k:, ..., :c.v]) for c in self.item(1))"], {**python_names, "GRID": Grid()}, evaluator)
    assert found == {(1, "(slice(1, None, None), Ellipsis, slice(None, 2, None))")}
