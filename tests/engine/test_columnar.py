"""The bulk backend against the naive evaluator: the same rows, or a refusal. Then programs whose views it has filled, in later ticks."""

from __future__ import annotations

import random
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy.engine.columnar.lazy_relation import LazyRelation
from bloompy.errors import KeyConflict
from bloompy.program import machine_of
from tests.engine.columnar_programs import CLOSURES, PROGRAMS, filled, look, pairs, program, tables
from tests.random.compare import lowered
from tests.random.user_classes import commands, enums, locks, mappings

pytest.importorskip("numpy")

NODES = {
    "ints": lambda n: list(range(n)),
    "far ints": lambda n: [i * 10**14 for i in range(n)],
    "huge ints": lambda n: [i << 70 for i in range(n)],
    "negative": lambda n: [-7 * i for i in range(n)],
    "strings": lambda n: [f"node {i}" for i in range(n)],
    "tuples": lambda n: [("t", i, None) for i in range(n)],
    "floats": lambda n: [i + 0.5 for i in range(n)],
    "mixed": lambda n: [i if i % 3 else str(i) if i % 2 else (i,) for i in range(n)] + [None],
    "frozensets": lambda n: [frozenset({i}) for i in range(n)],
    "records": lambda n: [*commands("key"), *locks("key")][:n],
    "enums and mappings": lambda n: [*enums("key"), *mappings("key")][-n:],
}


@pytest.fixture
def at_once():
    """Columns are chosen from one row on."""
    with lowered("columns"):
        yield


def is_on_columns(told):
    """Whether columns filled a view, and no view was left to Python."""
    return "filled with numpy: " in told and "row by row" not in told


def relation(instance, name):
    return machine_of(instance).evaluator._state.graph.relations[name]


@pytest.mark.slow
@pytest.mark.parametrize("name", PROGRAMS)
def test_columns_give_the_same(name):
    assert is_on_columns(filled(name, tables(name, range(8), 6 if name == "points to" else 14)))


@pytest.mark.slow
@pytest.mark.parametrize("kind", NODES)
def test_joins_and_conditions_over_values_of_any_type(kind):
    assert is_on_columns(filled("closure with itself", tables("closure with itself", NODES[kind](9), 14)))
    assert is_on_columns(filled("conditions", tables("conditions", [*NODES[kind](6), *[1, 2] * (kind in ("ints", "mixed"))], 16)))


@pytest.mark.parametrize("values", [[True, False, None, "", "x", 0, 3], [0.0, 1.5], [(), (0,)]])
def test_the_truth_of_values(values):
    rows = [(i, value) for i, value in enumerate(values) if not any(value == other for other in values[:i])]
    assert is_on_columns(filled("truth", {"a": [*rows, (None, None)]}))


@pytest.mark.slow
@pytest.mark.parametrize("limits", [{"join_pipeline_interpreter.CHUNK": 1}, {"distinct.MAP_LIMIT": 0, "distinct._SORTED": 0}])
def test_how_much_is_done_at_once_changes_nothing(limits, monkeypatch):
    for name, limit in limits.items():
        monkeypatch.setattr(f"bloompy.engine.columnar.{name}", limit)
    for name in ("points to", *CLOSURES):
        assert is_on_columns(filled(name, tables(name, range(7), 6)))


def test_a_bit_for_each_possible_key():
    drawn = random.Random(2)
    nodes = [drawn.randrange(3000) for _ in range(3000)]
    edges = [(drawn.choice(nodes), drawn.choice(nodes)) for _ in range(9000)]
    edges = list(dict.fromkeys([*edges, *((b, a) for a, b in edges[:2000])]))
    held, after = set(edges), dict[int, list[int]]()
    for a, b in edges:
        after.setdefault(a, []).append(b)
    triangles = program("triangles")()
    triangles.edge.insert(*edges)
    triangles.tick()
    assert type(relation(triangles, "triangle")) is LazyRelation
    assert triangles.triangle.rows() == {(a, b, c) for a, b in edges for c in after.get(b, ()) if (a, c) in held}


# --- refusals ---------------------------------------------------------------------------------------------------

CLOSURE = """
a, path = table("x, y"), scratch("x, y")
self.path <= self.a
self.path <= ((p.x, e.y) for p in self.path for e in self.a if p.y == e.x)
"""
KEYED = "a, out = table('x, y'), scratch('x -> y')\nself.out <= self.a"
EQUAL = "a, out = table('x, y'), scratch('x')\nself.out <= (r.x for r in self.a if r.x == 1.0)"
VALUED = "a, out = table('x -> y'), scratch('x -> y')\nself.out <= self.a"
ADDED = "a, out = table('x'), scratch('y')\nself.out <= (r.x + 1 for r in self.a)"
DIVIDED = "a, out = table('x, y'), scratch('q')\nself.out <= (r.x // r.y for r in self.a)"
COSTS = """
a, best = table("a, b -> cost: int"), scratch("a, b -> cost")
self.best <= self.a
self.best <= ((l.a, p.b, l.cost + p.cost) for l in self.a for p in self.best if l.b == p.a)
"""
REACHED = """
a, reached = table("a, b"), scratch("a")
self.reached <= [(0,)]
self.reached <= (e.b for e in self.a for r in self.reached if e.a == r.a)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "rows", "why"),
    [
        (CLOSURE, [(1, 2), (2.0, 3)], "equal values"),
        (CLOSURE, [(1, True), (0, 3)], "equal values"),
        (CLOSURE, [((1,), 2), ((1.0,), 3)], "equal values"),
        (CLOSURE, [(0.0, 1.5), (-0.0, 2.5)], "equal values"),
        (CLOSURE, [(frozenset({1}), 2), (frozenset({1.0}), 3)], "equal values"),
        (EQUAL, [(1, 0), (2, 0)], "equal values of different types"),
        (VALUED, [(1, float("nan"))], "NaN"),
        (KEYED, [(1, 2), (1, 3)], "two rows of one key"),
        (COSTS, [(1, 2, 1), (2, 1, 1)], "two rows of one key"),  # of a recursion without end
        (DIVIDED, [(1, 0)], "division by zero"),
        (ADDED, [(2**63,)], "other values than ints"),
        (ADDED, [(1.5,)], "other values than ints"),
        (ADDED, [(True,)], "other values than ints"),
        (ADDED, [("a",)], "other values than ints"),
        ("numbers", [(2**61, 2**61)], "more than 62 bits"),
    ],
)
def test_rows_that_are_left_to_python(name, rows, why):
    assert why in filled(name, {"a": rows})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "rows"),
    [
        (CLOSURE, [(1, "a"), (2, "b")]),
        ("a, out = table('k, v'), scratch('k, v')\nself.out <= ((r.k, r.v) for r in self.a if r.k != 5)", [(1, True), (2, False), (3, "1")]),
        (EQUAL, [(3, 0), (2, 0)]),
        (KEYED, [(1, 2), (2, 2)]),
        (DIVIDED, [(7, -2), (6, 4)]),
        (REACHED, [(i, i + 1) for i in range(20)]),
    ],
)
def test_rows_like_them_that_columns_take(name, rows):
    assert is_on_columns(filled(name, {"a": rows}))


@pytest.mark.parametrize("constant", [2**62 + 1, 2**63, -(2**70)])
@pytest.mark.parametrize("query", ["((r.x, r.y) for r in self.a if r.x != {})", "((r.x, {}) for r in self.a)"])
def test_constants_may_be_too_large_for_a_column_of_ints(query, constant):
    text = f"large = param({constant})\na, out = table('x, y'), scratch('x, y')\nself.out <= {query.format('self.large')}"
    assert is_on_columns(filled(text, {"a": [(1, 2), (3, 4)]}))


def test_many_rounds_of_few_rows_are_left_to_python(at_once):
    reached = program(REACHED)()
    reached.a.insert(*((i, i + 1) for i in range(100)))
    reached.tick()
    assert len(reached.reached) == 101
    assert "many rounds of few rows" in str(reached.explain())


@pytest.mark.parametrize(
    ("statement", "why"),
    [
        ("self.out <= (len(r.x) for r in self.a)", "the expression len"),
        ("self.out <= (r.x for r in self.a if r.x.startswith('a'))", "condition"),
        ("self.out <= (c for r in self.a for c in r.x)", "iteration"),
        ("self.out <= (agg.avg(r.x) for r in self.a)", "the aggregate avg"),
        ("self.out <= (self.a.get(r.x, (0,)).x for r in self.a)", "expression"),
    ],
)
def test_expressions_that_are_left_to_python(statement, why):
    [stratum] = program(f"a, out = table('x'), scratch('x')\n{statement}")().explain().strata
    assert why in stratum.bulk


@pytest.mark.slow
def test_whether_columns_can_do_it_is_known_without_importing_numpy():
    code = "import sys; from bloompy.engine.columnar import backend_entry_point; assert backend_entry_point.available() and 'numpy' not in sys.modules"
    subprocess.run([sys.executable, "-c", code], check=True, cwd=Path(__file__).parents[2])


# --- programs whose views columns have filled -------------------------------------------------------------------


def test_rows_are_made_when_one_is_asked_for_and_told_also_later(at_once):
    closure = program("closure")()
    closure.edge.insert((1, 2), (2, 3))
    ticks = [closure.tick()]
    held = relation(closure, "path")
    assert (len(closure.path), sorted(closure.path), type(held)) == (3, [(1, 2), (1, 3), (2, 3)], LazyRelation)
    assert (1, 3) in closure.path
    assert type(held) is not LazyRelation
    other = program("closure")()
    other.edge.insert((1, 2), (2, 3))
    ticks.append(other.tick())
    other.edge.delete((1, 2))
    other.tick()
    assert [sorted(tick.inserted["path"]) for tick in ticks] == [[(1, 2), (1, 3), (2, 3)]] * 2
    assert other.path.rows() == {(2, 3)}


def test_few_rows_are_left_to_python_until_they_are_many():
    for edges, kind in ((2, False), (200, True)):
        growing = program("closure with itself")()
        growing.edge.insert(*((i, i + 1) for i in range(edges)))
        growing.tick()
        assert (type(relation(growing, "path")) is LazyRelation) == kind
        assert len(growing.path) == edges * (edges + 1) // 2


@pytest.mark.slow
def test_a_large_change_of_a_later_tick_is_followed_on_columns():
    both = [program("closure from the right")() for _ in range(2)]
    edges = pairs(list(range(120)), 240, 5)
    for each, parts in zip(both, ((edges[:120], edges[120:]), (edges,)), strict=True):
        for part in parts:
            each.edge.insert(*part)
            each.tick()
        assert "filled with numpy" in str(each.explain())
    assert both[0].path.rows() == both[1].path.rows()
    for each in both:
        each.edge.delete(*edges[:3])
        each.tick()
    assert both[0].path.rows() == both[1].path.rows()


def test_what_columns_refuse_python_does_or_raises(at_once):
    keyed = program(KEYED)()
    keyed.a.insert((1, 2), (1, 3))
    with pytest.raises(KeyConflict, match="two rows|key"):
        keyed.tick()
    keyed.a.insert((1, 2), (2, True))
    keyed.tick()
    assert look(keyed.out) == ["(1, 2)", "(2, True)"]


def test_a_tick_that_fails_after_a_load_leaves_nothing(at_once):
    failing = program("""
        edge, path, bad = table("a, b"), scratch("a, b"), scratch("a -> b")
        self.path <= self.edge
        self.path <= ((e.a, p.b) for e in self.edge for p in self.path if e.b == p.a)
        self.bad <= ((p.a, p.b) for p in self.path if len(str(p.a)) > 1)
    """)()
    failing.edge.insert((10, 2), (2, 3))
    with pytest.raises(KeyConflict, match="two rows|key"):
        failing.tick()
    assert len(failing.path) == 0
    failing.edge.insert((1, 2), (2, 3))
    failing.tick()
    assert failing.path.rows() == {(1, 2), (2, 3), (1, 3)}


def test_without_numpy_everything_is_done_row_by_row(at_once, monkeypatch):
    monkeypatch.setattr("bloompy.engine.columnar.backend_entry_point.available", lambda: False)
    pointers = program("points to")()
    pointers.addr.insert((1, 2))
    pointers.assign.insert((3, 1))
    pointers.tick()
    assert pointers.pt.rows() == {(1, 2), (3, 2)}
