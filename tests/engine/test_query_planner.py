"""Join orders: chosen by what is bound, never at the expense of a guard; and which expressions cannot raise."""

from __future__ import annotations

from functools import cache
from operator import itemgetter

import pytest

from bloompy import Bloom
from bloompy.engine.columnar.columns import Columns, EncodedColumn
from bloompy.engine.columnar.dictionary_encoding import ValueCodes
from bloompy.engine.columnar.lazy_relation import LazyRelation, load
from bloompy.engine.planning.query_planner import MeasuredSizes, Step, layouts_of, plan
from bloompy.engine.planning.query_planner import Test as FilterStep  # pytest would collect a name that begins with "Test"
from bloompy.engine.planning.rule_lowering import lower
from bloompy.engine.planning.type_inference import ANY, TypeScope, column_types, infer_type
from bloompy.engine.rows.packed_pages import PackedPages
from bloompy.engine.rows.relation import Relation, RelationKind
from bloompy.errors import UnsupportedStatement
from bloompy.language.ir.nodes import Condition, Exists
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from tests.engine.join_orders import Pair, Star, commits, in_orders, questions
from tests.engine.text_programs import after, written


def body_of(program: type[Bloom]):
    """The only rule's body, and the program that it is in."""
    lowered = lower(program.program_ir, frozenset(), False)
    [derivation] = [one for component in lowered.components for one in component.derivations]
    return derivation.query.body, lowered


def steps(text: str, driver: int | None, sizes=None, **parameters) -> list[Step]:
    """The plan of the only rule of a program."""
    body, lowered = body_of(written(text))
    return plan(body, layouts_of(lowered, parameters, sizes), driver)


def shown(found: list[Step]) -> str:
    """The steps, as `drive a, test, find b`."""
    names = {"scanall": "scan"}
    told = [(type(one).__name__.lower(), getattr(getattr(one, "scan", None), "collection", "")) for one in found]
    return ", ".join(f"{names.get(kind, kind)} {collection}".strip() for kind, collection in told)


@pytest.mark.parametrize(("value", "step"), [("p.x", "probe b"), ("1", "scan b"), ("1 // p.x", "scan b")])
def test_a_subquery_does_not_scan_all_events_for_each_row(value: str, step: str) -> None:
    text = f"""
a, b, out = interface.input("x: int"), interface.input("x: int, y"), scratch("x")
self.out <= (p for p in self.a if not any(q.x == {value} for q in self.b))
"""
    body, lowered = body_of(written(text))
    assert shown(plan(body[-1].test.body, layouts_of(lowered, {}, None), bound=frozenset("p"), around=body)[:1]) == step


# --- the order of joins

JOINS = """
a, b, out = table("k -> v"), table("x, y"), scratch("v, y")
self.out <= ((p.v, q.y) for p in self.a for q in self.b if p.v > 0 and p.k == q.x)
"""
CHAIN = """
a, b, c, lone, out = table("x, y"), table("y, z"), table("z, w"), table("u"), scratch("x, w, u")
self.out <= ((p.x, r.w, s.u) for p in self.a for s in self.lone for r in self.c for q in self.b if p.y == q.y and q.z == r.z)
"""
TURNS = """
applied, vote = table("-> slot: int"), table("slot: int -> ballot: int, value")
told, named, asked = interface.input("ballot: int, upto: int"), interface.input("number: int -> by"), interface.input("ballot: int, by")
out = scratch("a, b")
"""
BUCKETS = """
event, other = interface.input("a, b"), interface.input("b, v")
wide, narrow, keyed, out = table("k -> a, b"), table("a, b, c"), table("a -> v"), scratch("x")
"""
TYPED = """
limit = param(3)
a, b, c, out = table("k: str -> v: int"), table("x: str, y: int"), table("k: str -> z: int"), scratch("v, y")
self.out <= ((p.v, q.y) for p in self.a for q in self.b if """


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "driver", "expected"),
    [
        (JOINS, None, "scan b, find a, test"),  # the rest is reached by key
        (JOINS, 0, "drive a, test, probe b"),
        (JOINS, 1, "drive b, find a, test"),
        (CHAIN, None, "scan b, probe a, probe c, scan lone"),  # no cross product before the joins are done
        (CHAIN, 0, "drive a, probe b, probe c, scan lone"),
        (CHAIN, 1, "drive lone, scan b, probe a, probe c"),  # nothing connects it
        # a flat map that leads to a key comes before an index, and before all rows of this tick
        (TURNS + """self.out <= ((v.slot, v.value) for t in self.told for a in self.applied for slot in range(a.slot + 1, t.upto + 1)
                     for v in self.vote if v.slot == slot and v.ballot == t.ballot)""", None, "scan applied, scan told, flatten, find vote, test"),
        (TURNS + "self.out <= ((t.ballot, m.by) for t in self.told for n in range(t.upto) for m in self.named if m.number == n)", None,
         "scan told, flatten, find named"),
        (TURNS + "self.out <= ((t.ballot, m.by) for m in self.named for t in self.told for n in range(t.upto) if m.number == n)", None,
         "scan told, flatten, find named"),
        # a relation of one row comes first and needs no index
        (TURNS + "self.out <= ((m.by, a.slot) for m in self.asked for a in self.applied if m.ballot == a.slot)", None, "scan applied, scan asked, test"),
        # the smallest bucket comes first
        (BUCKETS + "self.out <= (e.a for e in self.event for w in self.wide for k in self.keyed if w.a == e.a and k.a == e.a)", 0,
         "drive event, find keyed, probe wide"),
        (BUCKETS + "self.out <= (e.a for e in self.event for w in self.wide for n in self.narrow if w.a == e.a and n.a == e.a and n.b == e.b)", 0,
         "drive event, probe narrow, probe wide"),
        (BUCKETS + "self.out <= (e.a for e in self.event for w in self.wide for o in self.other if w.a == e.a and o.b == e.b)", 0,
         "drive event, probe other, probe wide"),
        # a condition is tested as soon as its variables are bound, but what could raise waits for the conditions before it
        (TYPED + "p.k == q.x and p.v > 0 and self.limit <= p.v + 1 < 10)", 0, "drive a, test, test, probe b"),
        (TYPED + "p.k == q.x and p.v > 0 and self.limit <= p.v + 1 < 10)", 1, "drive b, find a, test, test"),
        (TYPED + "p.k == q.x and 10 // p.v > 0)", 0, "drive a, probe b, test"),
        (TYPED + "p.k == q.x and p.k > p.v)", 0, "drive a, probe b, test"),
        # a semijoin that cannot raise comes before a join, and after what is reached by key
        (TYPED + "p.k == q.x and not any(r.k == p.k and r.z > p.v for r in self.c))", 0, "drive a, test, probe b"),
        (TYPED + "not any(r.z > q.y for r in self.c) and p.k == q.x)", 1, "drive b, find a, test"),
    ],
)  # fmt: skip
def test_the_order_of_a_plan(text, driver, expected):
    assert shown(steps(text, driver, limit=3)) == expected


def test_conditions_keep_the_place_that_they_have_in_the_text_unless_a_param_could_make_them_raise():
    text = TYPED + "p.k == q.x and p.v > 0 and self.limit <= p.v + 1 < 10)"
    columns = [step.condition.test.span.column for step in steps(text, 0, limit=3) if isinstance(step, FilterStep)]
    assert columns == sorted(set(columns))
    assert shown(steps(text, 0, limit="three")) == "drive a, test, probe b, test"


def test_a_large_bucket_waits():
    text = """
        event, crowded, sparse, out = interface.input("a"), table("k -> a"), table("k -> a"), scratch("x")
        self.out <= (e.a for e in self.event for c in self.crowded for s in self.sparse if c.a == e.a and s.a == e.a)
    """
    assert shown(steps(text, 0)) == "drive event, probe crowded, probe sparse"
    sizes = lambda relation, columns: 10_000.0 if relation == "crowded" else 1.0  # noqa: E731
    assert shown(steps(text, 0, sizes)) == "drive event, probe sparse, probe crowded"


def test_a_semijoin_by_equality_looks_into_the_index_and_tests_the_rest_at_once():
    body, lowered = body_of(written(TYPED + "p.k == q.x and any(r.k == p.k and r.z > p.v for r in self.c))"))
    [inner] = [one.test.body for one in body if isinstance(one, Condition) and isinstance(one.test, Exists)]
    assert shown(plan(inner, layouts_of(lowered, {"limit": 3}), bound=frozenset({"p"}))) == "find c, test"


def ignored(*_):
    """Nobody asks which relations changed."""


def test_sizes_are_those_of_the_first_plan_also_for_who_explains_it():
    rows = Relation("r", RelationKind.TABLE, lambda row: row)
    measured = MeasuredSizes({"r": rows})
    assert measured("r", ()) == 0
    rows.place([(i, i % 2) for i in range(6)], ignored, ignored)
    rows.index((1,))
    looked = measured.copy()
    assert (looked("r", ()), looked("r", (1,)), looked("r", (0,))) == (0, 4, 0)  # powers of two
    rows.place([(7, 7)], ignored, ignored)
    assert measured("r", (1,)) == 2  # who looked has left no trace


@pytest.mark.parametrize("kept", ["as rows", "packed", "in columns"])
def test_a_sample_tells_how_many_rows_a_value_finds(kept):
    """Columns: unique; equal values lie together; values take turns; one value."""
    rows = [(i, i // 128, i % 64, 0) for i in range(8_192)]
    relation = Relation("r", RelationKind.STANDING, itemgetter(0))
    if kept == "in columns":
        load(relation, Columns(tuple(EncodedColumn.of(column, ValueCodes()) for column in zip(*rows, strict=True)), len(rows)), None)
    else:
        relation.rows = PackedPages(rows, 1) if kept == "packed" else {row[0]: row for row in rows}
    measured = MeasuredSizes({"r": relation})
    assert [measured("r", columns) for columns in [(0,), (1,), (2,), (3,), (0, 3), (2, 3)]] == [1, 128, 128, 8_192, 1, 128]
    assert not relation.indexes
    assert isinstance(relation, LazyRelation) == (kept == "in columns")
    assert kept != "packed" or all(type(page) is bytes for page in relation.rows._pages)


def test_a_sample_of_a_packed_table_has_rows_whose_keys_have_no_order():
    pages = PackedPages([(i, "number") for i in range(100)] + [(i + 0.5, "other") for i in range(100)], 1)
    sample = pages.rows_at(range(0, 200, 2))
    assert len(set(sample)) == len(sample) > 80
    assert sum(kind == "other" for _, kind in sample) == 50


@pytest.mark.slow
@pytest.mark.parametrize("program", [Star, Pair])
def test_a_join_takes_as_many_instructions_in_every_order(program):
    counts = [one.total() for one in in_orders(program, questions, (0, 1, 5))]
    assert 0 < max(counts) <= 1.1 * min(counts), counts


@pytest.mark.slow
def test_a_leader_takes_as_many_instructions_with_all_its_joins_reversed():
    counts = [costs.total() for costs in in_orders(ReplicatedKeyValueStore, commits, (0, 5))]
    assert 0 < max(counts) <= 1.1 * min(counts), counts


def path_of(edges: int) -> Bloom:
    loops = "".join(f" for x{i} in self.edge if x{i}.a == x{i - 1}.b" for i in range(1, edges))
    return written(f"edge, path = table('a, b'), scratch('a, b')\nself.path <= ((x0.a, x{edges - 1}.b) for x0 in self.edge{loops})")()


@pytest.mark.slow
def test_a_join_deeper_than_python_nests_loops_says_what_to_do():
    assert after(path_of(12), "edge.insert(*((i, i + 1) for i in range(13)))").path.rows() == {(0, 12), (1, 13)}
    with pytest.raises(UnsupportedStatement, match=r"P\.go: too many statically nested blocks .*\)\nhint: join a part of it in a temporary"):
        after(path_of(25), "edge.insert((1, 2))")


# --- what comes out, whichever relation drives


@pytest.mark.parametrize(
    ("text", "ticks", "expected"),
    [
        # a condition that could raise waits for the guard before it, and an equality is no shortcut past it
        ("a, b, out = table('k -> ok: bool'), table('k -> v: int'), scratch('q')\n"
         "self.out <= (10 // y.v for x in self.a for y in self.b if x.ok if x.k == y.k if 10 // y.v > 1)",
         ["a.insert(('zero', False), ('one', True))", "b.insert(('zero', 0), ('one', 1))"], {(10,)}),
        ("a, b, out = table('d: int'), table('v'), scratch('v')\nself.out <= (y.v for x in self.a for y in self.b if x.d != 0 and y.v == 10 // x.d)",
         ["b.insert(5)", "a.insert(0, 2)"], {(5,)}),
        # an index finds a value that does not equal itself, but the condition does not
        ("a, b, out = table('k -> v'), table('k -> v'), scratch('k, l')\nself.out <= ((x.k, y.k) for x in self.a for y in self.b if x.v == y.v)",
         ["nan = float('nan'); a.insert((1, nan), (2, 2.0)); b.insert((3, nan), (4, 2))"], {(2, 4)}),
        # a wrong row, which nobody checks, behind a guard
        ("source, filled, kind, out = table('k, v'), table('k -> v: int'), table('k -> number: bool'), scratch('v')\n"
         "self.filled <= ((s.k, s.v) for s in self.source)\n"
         "self.out <= (f.v for f in self.filled for t in self.kind if t.k == f.k if t.number if f.v > 0)",
         ["kind.insert(('a', True), ('b', False))", "source.insert(('a', 1), ('b', 'text'))"], {(1,)}),
        (JOINS, ["a.insert((1, 5), (2, -1))", "b.insert((1, 'p'), (2, 'q'), (3, 'r'))"], {(5, "p")}),
        (JOINS, ["b.insert((1, 'p'), (2, 'q'), (3, 'r'))", "a.insert((1, 5), (2, -1))"], {(5, "p")}),
    ],
)  # fmt: skip
def test_the_order_in_which_tables_fill_does_not_matter(text, ticks, expected):
    assert after(written(text)(), *ticks).out.rows() == expected


# --- which types are certain

FLOW = """
entered, filled, untyped = table("k: int -> v: float | None"), table("k: int -> v: int"), table("k -> v")
durable = table("k: int -> v: int", durable=True)
view, total, closure = scratch("k, v"), scratch("-> n, s, m"), scratch("a, b")
message, timer = channel("@to: str, n: int"), periodic(1)
late, cut, growing = table("k: str"), table("k: int"), scratch("k: int -> low: lmin")
self.filled <= ((m.n, u.v) for m in self.message for u in self.untyped)
self.durable <= ((u.k, u.v) for u in self.untyped)
self.view <= ((d.k, d.v + 1) for d in self.durable)
self.view <= ((1, "x") for d in self.durable)
self.total <= ((agg.count(), agg.sum(d.v), agg.max(e.v)) for d in self.durable for e in self.entered if e.v is not None)
self.message <~ (("n", u.v) for u in self.untyped)
self.closure <= ((d.k, d.v) for d in self.durable)
self.closure <= ((x.a, y.b) for x in self.closure for y in self.closure if x.b == y.a)
self.late <+ (u.k for u in self.untyped)
self.cut <- (u.k for u in self.untyped)
self.growing <= ((d.k, d.v) for d in self.durable)
"""


def test_a_type_is_certain_where_rows_are_checked_or_rules_can_yield_nothing_else():
    plain, debug = (column_types(lower(written(FLOW).program_ir, frozenset(), checked), {}) for checked in (False, True))
    assert {name: [set(one) for one in plain[name]] for name in plain if name in written(FLOW).program_ir.by_name} == {
        "dead_letter": [{int}, {str}, set(ANY), {str}, {float}],
        "entered": [{int}, {float, type(None)}],
        "filled": [{int}, set(ANY)],  # a rule fills it with what nobody checks
        "durable": [{int}, {int}],  # rows that rules derive are checked
        "untyped": [set(ANY), set(ANY)],
        "view": [{int}, {int, str}],  # not declared: what its rules yield
        "total": [{int}, {int}, {float, type(None)}],
        "message": [{str}, {int}],  # checked when it is sent and when it arrives
        "timer": [{int}, {float}],
        "closure": [{int}, {int}],
        "late": [set(ANY)],  # what `<+` brings is not checked either
        "cut": [{int}],
        "growing": [{int}, set(ANY)],  # the values of a lattice are those of other classes
    }
    assert [set(one) for one in (*debug["filled"], *debug["late"])] == [{int}, {int}, {str}]


SAFE = {
    "r.i < r.j": {bool}, "r.i < r.f": {bool}, "r.i < r.b": {bool}, "r.s >= r.t": {bool}, "0 < r.i <= r.j": {bool}, "r.i == r.u": {bool},
    "r.u is not None": {bool}, "not r.u": {bool}, "r.i + r.j * 2 - self.one": {int}, "r.b + r.b": {int}, "-r.i": {int}, "-r.f": {float},
    "r.f * r.g": {float}, "r.s + '/'": {str}, "self.now - r.f > 3": {bool}, "r.i if r.u else r.s": {int, str}, "r.i in (1, 2, r.j)": {bool},
    "r.s in r.t": {bool}, "r.u in r.w": {bool}, "r.i in r.z": {bool}, "r.i in self.kv": {bool}, "self.kv.get(r.i, (0, 5)).v < 3": {bool},
    "self.kv.get(r.i, (0, r.u)).v": {object}, "any(x.v > r.i for x in self.kv)": {bool}, "self.step + 1": {int}, "self.me": {str},
}  # fmt: skip
FALLIBLE = [
    "r.i < r.s", "r.i < r.u", "r.o > 0", "r.w < r.w", "r.i // r.j", "r.i / 2", "r.i % r.j", "r.i ** r.j", "r.i << r.j", "r.u[0]", "r.u.x", "len(r.s)",
    "r.i + r.f",  # an int may be too large for a float
    "r.s * r.i",  # and a text too long for the memory
    "r.u in r.z",  # perhaps unhashable
    "r.i in r.s", "r.i + (1 // r.j)", "self.kv.get(r.i, (0, r.u)).v < 3", "self.kv.get(r.i // r.j, (0, 5)).v", "any(x.v > r.u for x in self.kv)",
    "any(w > 0 for x in self.kv for w in r.w)", "[x for x in r.w]", "(lambda x: x)",
]  # fmt: skip


@cache
def known():
    """What is known of each expression over a row `r` of typed columns."""
    columns = "i: int, j: int, f: float, g: float, s: str, t: str, b: bool, o: int | None, u, w: tuple, z: frozenset"
    rules = "\n".join(f"self.out <= (r.i for r in self.r if [{one}])" for one in (*SAFE, *FALLIBLE))
    program = written(f"one = param(1)\nr, kv, out = table('{columns}'), table('k: int -> v: int'), scratch('i')\n{rules}")
    lowered = lower(program.program_ir, frozenset(), False)
    scope = TypeScope(column_types(lowered, {"one": 1}), parameters={"one": 1})
    derivations = [one for component in lowered.components for one in component.derivations]
    tests = {one.rule.span.line: clause.test for one in derivations for clause in one.query.body if isinstance(clause, Condition)}
    return {expression: infer_type(tests[line].parts[0], scope) for expression, line in zip((*SAFE, *FALLIBLE), sorted(tests), strict=True)}


@pytest.mark.slow
@pytest.mark.parametrize("expression", SAFE)
def test_expressions_that_cannot_raise(expression):
    assert (known()[expression].safe, set(known()[expression].types)) == (True, SAFE[expression])


@pytest.mark.slow
@pytest.mark.parametrize("expression", FALLIBLE)
def test_expressions_that_can(expression):
    assert not known()[expression].safe
