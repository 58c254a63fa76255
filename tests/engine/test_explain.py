"""What `explain()` says is what happens; `tests/docs/explained_routes.txt` has a whole explanation, which is tested as well."""

from __future__ import annotations

import re
from random import Random

import pytest

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, stdio, table
from bloompy.engine.explain.explanation import Explanation
from bloompy.errors import BloomError, ReservedName, UsageError
from tests.engine.text_programs import after, written
from tests.random.compiling import compiled
from tests.random.programs import random_source, random_views


class Routes(Bloom):
    limit = param(100)
    link = table("src, dst -> cost: int")
    closed = table("node")
    path = scratch("src, dst, cost: int")
    best = scratch("src, dst -> cost")
    ask = interface.input("src, dst")
    answer = scratch("src, dst, cost")

    @rule
    def paths(self):
        self.path <= ((l.src, l.dst, l.cost) for l in self.link if l.src not in self.closed)
        self.path <= ((l.src, p.dst, l.cost + p.cost) for l in self.link for p in self.path if l.dst == p.src and l.cost < self.limit)

    @rule
    def cheapest(self):
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)

    @rule
    def answers(self):
        self.answer <= ((a.src, a.dst, self.best[a.src, a.dst].cost) for a in self.ask)


@pytest.fixture
def routes():
    return after(Routes(profile=True), "link.insert(('a', 'b', 1), ('b', 'c', 2))")


def steps(explanation: Explanation, label: str, driver: str) -> list[str]:
    """The steps of the only plan of a driver in a rule."""
    [plan] = [one for rule in explanation.rules if rule.label.endswith(label) for one in rule.drivers if one.driver == driver]
    return [step.text for step in plan.steps]


# --- structure


@pytest.mark.parametrize(
    ("label", "driver", "expected"),
    [
        ("cheapest", "Δpath", ["drive p of Δpath", "group by p.src, p.dst", "insert (p.src, p.dst, agg.min(p.cost)) into best"]),
        # a lookup is told by the name of its collection
        ("answers", "every tick", ["scan a of ask", "find best by key: src = a.src, dst = a.dst", "insert (a.src, a.dst, best.cost) into answer"]),
    ],
)  # fmt: skip
def test_each_driver_has_its_plan(routes, label, driver, expected):
    assert steps(routes.explain(), label, driver) == expected


def test_a_deletion_asks_what_else_a_row_follows_from():
    copied = written("a, b = table('k'), table('k')\nself.b <= (x.k for x in self.a)")().explain()
    assert steps(copied, "go", "after a deletion") == ["find x of a by key: k = row.k", "put the row back: it still follows"]


def test_indexes_are_told_with_who_reads_them(routes):
    explained = after(routes, "closed.insert('a')", "link.delete(('b', 'c'))").explain()
    shown = [*explained.given, *(one for stratum in explained.strata for one in stratum.relations)]
    told = {(one.name, index.columns) for one in shown for index in one.indexes if index.users}
    evaluator = routes._machine.evaluator
    schemas = {name: one.schema.names for name, one in evaluator._state.graph.prepared.lowered.relations.items()}
    made = {(one.name, tuple(schemas[one.name][i] for i in columns)) for one in evaluator._state.graph.relations.values() for columns in one.indexes}
    assert made
    assert made <= told


class Everything(Bloom):
    a = table("k: int -> v: int", durable=True)
    b = table("k: int -> v: int")
    inbox = channel("@to: str, k: int")
    out = channel("@to: str, k: int")
    screen = stdio()
    clock = periodic(1)
    both = scratch("k")
    event = interface.input("k")

    @rule
    def rules(self):
        """All the operators."""
        known = (x.k for x in self.a if any(y.k == x.k and y.v > 3 for y in self.b))
        self.b <+ ((x.k, w) for x in self.inbox for w in range(x.k))
        self.b <- (k.k for k in known)
        self.a <+- ((t.no, 1) for t in self.clock)
        self.out <~ (("there", x.k) for x in self.a)
        self.screen <~ (f"{x.k}" for x in self.inbox)
        self.both <= (x.k for x in self.a)
        self.both <= self.event

    @bootstrap
    def start(self):
        self.a <+ (1, 2)

    @invariant
    def few(self):
        (x.k for x in self.a if x.v > 100)


def test_what_leaves_and_what_waits_is_told():
    explained = Everything().explain()
    assert [one.title for one in explained.strata if one.title.endswith("at the next tick")] == [
        "b <+ …, at the next tick", "b <- …, at the next tick", "a <+- …, at the next tick", "a <+ …, at the next tick",
    ]  # fmt: skip
    assert {"messages on out", "messages on screen", "invariant Everything.few"} <= {one.title for one in explained.strata}
    assert {
        "out sends rows when they appear",
        "screen sends rows in every tick that derives them",
        "b changes at the next tick: <+, <- in Everything.rules",
        "Everything.few must find no rows: (x.k for x in self.a if x.v > 100)",
    } <= set(explained.notes)
    for told in ("both (its standing rows)", "both (k): scratch, standing and transient rows", "scan the first tick",
                 "unnest w in range(x.k)", "durable table", "drive k of Δknown"):  # fmt: skip
        assert told in str(explained)
    assert "·" not in str(explained)


def test_the_steps_of_an_any_stand_below_its_test():
    [rule] = [one for one in Everything().explain("rules").rules if one.head == "rules:known"]
    [plan] = [one for one in rule.drivers if one.driver == "Δa"]
    [test] = [step for step in plan.steps if step.text.startswith("test")]
    assert [step.text for step in test.inner] == ["find y of b by key: k = x.k", "test y.v > 3"]


def test_a_part_is_a_collection_or_a_rule(routes):
    assert {one.head for one in routes.explain("path").rules} == {"path"}
    assert {one.label for one in routes.explain("Routes.paths").rules} == {"Routes.paths"}
    assert [one.name for one in routes.explain("link").given] == ["link"]
    with pytest.raises(UsageError, match=r"Routes has no collection or rule 'pats'"):
        routes.explain("pats")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("word, part = table('text'), scratch('text')\nself.word <= self.part\nself.part <= (part for w in self.word for part in w.text.split())",
         "word is a table, which keeps its rows"),
        ("e, r = table('a, b'), scratch('x')\nself.r <= (e.b for e in self.e if any(r.x == e.a for r in self.r))", "an expression of P.go reads r"),
        ("e, r = table('a, b'), scratch('x')\nself.r <= (agg.min(e.a) for e in self.e)\nself.r <= (e.b for e in self.e for r in self.r if r.x == e.a)",
         "P.go aggregates into it"),
        ("s, r = table('x: int'), scratch('x: int')\nself.r <= self.s\nself.r <= (r.x + 1 for r in self.r if r.x < 5)",
         "no key or index finds out whether a row still follows from P.go"),
    ],
)  # fmt: skip
def test_why_a_recursive_view_is_computed_anew_is_said(text, why):
    stratum = written(text)().explain().strata[-1]
    assert stratum.upkeep.endswith(f"because {why}")
    assert "after a deletion" not in {one.driver for rule in stratum.rules for one in rule.drivers}


@pytest.mark.slow
def test_whether_columns_fill_a_view_is_told():
    pytest.importorskip("numpy")
    program = written("""
        edge, path, shown = table("a: int, b: int"), scratch("a, b"), scratch("text")
        self.path <= self.edge
        self.path <= ((e.a, p.b) for e in self.edge for p in self.path if e.b == p.a)
        self.shown <= (str(p.a) for p in self.path)
    """)()
    path, shown = program.explain().strata
    assert path.bulk == "filled with numpy if there are at least 250 rows, or 2,000 if numpy must be imported first"
    assert shown.bulk == "filled row by row, because numpy cannot handle the expression str(p.a)"
    path, shown = after(program, "edge.insert(*((i, i + 1) for i in range(0, 6000, 2)))").explain().strata
    assert re.fullmatch(r"filled with numpy: [12] rounds, [\d,]+ candidates, [\d.e-]+ s", path.bulk)
    assert shown.bulk == "filled row by row, because numpy cannot handle the expression str(p.a)"


def test_explaining_changes_nothing(routes):
    assert str(routes.explain()) == str(routes.explain())
    other = Routes()
    other.explain()
    assert after(other, "link.insert(('a', 'b', 1))").path.rows() == {("a", "b", 1)}


def test_the_naive_evaluator_shows_the_plans_of_the_default_one():
    shown = str(after(Routes(evaluator="naive"), "link.insert(('a', 'b', 1))").explain())
    assert "recomputes everything in every tick" in shown
    assert "table, 1 row" in shown
    assert "probe p of path by index: src = l.dst" in shown


def test_an_explanation_shows_itself_and_obeys_nothing(routes):
    explained = routes.explain()
    assert repr(explained) == str(explained)
    html = explained._repr_html_()
    assert html.count("<details") == html.count("</details>") > 10
    assert "probe p of path by index: src = l.dst" in html
    marked = written("a, b = table('k'), scratch('k')\nself.b <= (x.k for x in self.a if x.k != '<script>alert(1)</script>' and x.k < '&amp;')")
    html = marked().explain()._repr_html_()
    assert "<script>" not in html
    assert "&lt;script&gt;" in html
    assert "&amp;amp;" in html


# --- counts


def test_profiling_counts_runs_and_rows(routes):
    after(routes, "link.insert(('c', 'd', 3))")
    [first, second] = [one for one in routes.explain().rules if one.label == "Routes.paths"]
    [link] = [one.counts for one in first.drivers if one.driver == "Δlink"]
    assert (link.runs, link.rows_in, link.rows_out) == (1, 1, 1)
    [path] = [one.counts for one in second.drivers if one.driver == "Δpath"]
    assert path.rows_in >= 2
    assert path.seconds > 0
    before = [one.counts.runs for one in routes.explain().rules]
    assert [one.counts.runs for one in after(routes, "").explain().rules] == before  # nothing below them has changed


def test_without_a_profile_nothing_is_counted():
    without = after(Routes(), "link.insert(('a', 'b', 1))").explain()
    assert without.ticks is None
    assert "profile" not in str(without)
    assert all(one.counts is None for rule in without.rules for one in rule.drivers)


def test_rules_that_pass_rows_on_are_counted_for_each_rule():
    program = written("""
        a, b, c, t = interface.input("x: int"), scratch("x: int"), channel("@to, x: int"), table("x: int")
        self.b <= ((x,) for (x,) in self.a if x > 0)
        self.c <~ (("q", x) for (x,) in self.b)
        self.t <= ((x,) for (x,) in self.b)
    """)(profile=True)
    told = after(program, *(f"a.insert({x}, {x + 10})" for x in range(3))).explain().rules
    assert [one.counts.rows_out for one in told] == [5, 5, 5]
    assert [[(plan.driver, plan.counts.rows_out) for plan in one.drivers] for one in told] == [[("every tick", 5)]] * 3


def test_a_rule_that_raises_is_counted_too_and_raises_the_same():
    program = written("a, b = table('k: int'), scratch('k')\nself.b <= (1 // x.k for x in self.a)")(profile=True)
    with pytest.raises(ZeroDivisionError) as caught:
        after(program, "a.insert(0)")
    assert any(note.startswith("in rule P.go") for note in caught.value.__notes__)
    [told] = program.explain().rules
    assert told.counts.runs == 1


def test_a_condition_on_an_event_costs_nothing_without_the_event():
    program = written("again, held, said = periodic(1), table('text'), scratch('text')\nself.said <= (h for h in self.held if self.again)")(profile=True)
    program.held.insert("x")
    seen = [(program.tick(now=now), len(program.said))[1] for now in (0, 0.5, 1.25, 1.5, 1.75, 2.25)]
    assert seen == [0, 0, 1, 0, 0, 1]
    [told] = program.explain("go").rules
    assert told.counts.runs == 2


def test_a_param_cannot_have_the_name_of_what_programs_take():
    with pytest.raises(ReservedName, match="'profile' is a name that bloompy reserves"):
        written("profile = param(1)")


@pytest.mark.slow
@pytest.mark.campaign(size=6, regressions=[845743957])
@pytest.mark.parametrize("write", [random_source, random_views])
def test_whatever_is_written_is_explained(write, seeds):
    for seed in seeds:
        try:
            program = compiled(write(Random(seed)).text)
        except BloomError:
            assert not seeds.are_fixed  # A few random programs are rejected, but none of these.
            continue
        explained = program(profile=True).explain()
        assert {one.label for one in program.program_ir.rules} <= {one.label for one in explained.rules}
        assert "·" not in str(explained)
        html = explained._repr_html_()
        assert all(html.count(f"<{tag}") == html.count(f"</{tag}>") for tag in ("details", "ul", "ol", "table", "div", "code"))
