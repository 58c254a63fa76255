"""What is odd about a program."""

from __future__ import annotations

import importlib
import pkgutil

import pytest

import bloompy.std
import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Bloom, agg, exec_source, interface, rule, scratch
from bloompy.language.analysis import unbounded_recursion
from bloompy.language.analysis.lint import lint
from bloompy.std.delivery import Delivery
from bloompy_mr import Flow, files
from tests.language.analysis import carts
from tests.misleading import misleading_rules_accepted


def found(program, level="warning"):
    """Kind and collection of the findings of a level."""
    return [(one.kind, one.collection) for one in lint(program.program_ir) if one.level == level]


def test_a_protocol_without_rules_is_no_mistake():
    assert found(Delivery) == []


def test_findings_know_their_place():
    (one,) = [one for one in lint(carts.Tombstones.program_ir) if one.collection == "gone"]
    assert "gone = table" in one.span.text


LINKS = """
from bloompy import Bloom, rule, scratch, table

class Paths(Bloom):
    link = table("src, dst -> cost: int")
    far = table("src, dst -> cost: int")
    path = {path}

    @rule
    def paths(self):
        self.path <= {first}
        {rules}
"""


def endless(path: str, first: str, rules: str) -> list[str]:
    """What the expressions are that a recursion may add for ever."""
    text = LINKS.format(path=path, first=first, rules=rules)
    program = exec_source(text, {"__name__": "paths"})["Paths"].program_ir
    findings = [one for one in lint(program) if one.kind == "endless"]
    assert all(one.level == "warning" and "never ends" in one.message and "lmin" in one.hint for one in findings)
    return [one.span.text[one.span.column : one.span.end_column] for one in findings]


JOIN = "for l in self.link for p in self.path if l.dst == p.src"


@pytest.mark.parametrize(
    ("path", "first", "rules", "added"),
    [
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN})", ["l.cost + p.cost"]),
        ('table("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN})", ["l.cost + p.cost"]),
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, p.cost - 1) {JOIN})", ["p.cost - 1"]),
        ('scratch("src, dst, cost")', "self.link", "self.path <= ((s, d, 1 + (c + e)) for s, m, c in self.link for n, d, e in self.path if m == n)", ["1 + (c + e)"]),
        ('scratch("src, dst, hops")', "((l.src, l.dst, ()) for l in self.link)", f"self.path <= ((l.src, p.dst, (l.src, *p.hops)) {JOIN})", ["(l.src, *p.hops)"]),
        ('scratch("src, dst, cost")', "self.link", f"more = ((l.src, p.dst, l.cost + p.cost) {JOIN})\n        self.path <= more", ["l.cost + p.cost"]),
    ],
)  # fmt: skip
def test_recursion_that_adds_without_a_bound(path, first, rules, added):
    assert endless(path, first, rules) == added


@pytest.mark.parametrize(
    ("path", "first", "rules"),
    [
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN} and l.cost + p.cost < 100)"),
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN} and short(p))"),
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, c) {JOIN} for c in (l.cost + p.cost,) if c < 100)"),
        ('scratch("src, dst, cost, hops")', "((*l, 1) for l in self.link)", f"self.path <= ((l.src, p.dst, l.cost + p.cost, p.hops + 1) {JOIN} and p.hops < 5)"),
        ('scratch("src, dst, hops")', "((l.src, l.dst, ()) for l in self.link)", f"self.path <= ((l.src, p.dst, (l.src, *p.hops)) {JOIN} and l.src not in p.hops)"),
        ('scratch("src, dst, cost")', "self.link", f"more = ((l.src, p.dst, l.cost + p.cost) {JOIN})\n        self.path <= (m for m in more if m[2] < 100)"),
        ('scratch("src, dst -> cost: lmin")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN})"),
        ('scratch("src, dst -> cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + p.cost) {JOIN})"),
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, l.cost + 1) {JOIN})"),
        ('scratch("src, dst, cost")', "self.link", f"self.path <= ((l.src, p.dst, min(l.cost + p.cost, 9)) {JOIN})"),
        ('scratch("src, dst, name")', "((l.src, l.dst, '/') for l in self.link)", f"self.path <= ((l.src, p.dst, p.name + '/' + l.src) {JOIN})"),
        ('table("src, dst, cost")', "self.link", f"self.path <+ ((l.src, p.dst, l.cost + p.cost) {JOIN})"),
        ('scratch("src, dst, cost")', "self.link", "self.path <= ((f.src, l.dst, l.cost + f.cost) for l in self.link for f in self.far if l.src == f.dst)"),
    ],
)  # fmt: skip
def test_recursion_that_ends(path, first, rules):
    assert endless(path, first, rules) == []


@pytest.mark.slow
def test_the_programs_of_the_project_have_no_recursion_without_a_bound():
    for package in (bloompy.std, bloompy_fs, bloompy_mr, bloompy_paxos):
        for one in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            if not one.name.endswith("__main__"):
                importlib.import_module(one.name)
    programs = [Bloom]
    for program in programs:
        # A class with several bases is a subclass of each of them, but is checked once.
        programs += [subclass for subclass in program.__subclasses__() if subclass not in programs]
    ours = [one for one in programs if one.__module__.startswith("bloompy") and one.program_ir.rules]
    assert len(ours) > 50
    assert [one.__qualname__ for one in ours if any(unbounded_recursion.endless(one.program_ir))] == []


@pytest.mark.usefixtures("misleading_rules")
def test_records_of_a_log_that_are_counted_after_equal_ones_have_become_one():
    class Counted(Flow):
        visits = files("visits.csv", "user, url")
        users = files("users.csv", "name -> country")
        seen, placed, grouped, known = scratch("url"), scratch("url, file, at"), scratch("url -> n"), scratch("country")
        counts = interface.output("what, url -> n")

        @rule
        def fill(self):
            self.seen <= ((v.url,) for v in self.visits)
            self.placed <= ((v.url, v.file, v.at) for v in self.visits)
            self.grouped <= ((v.url, agg.count()) for v in self.visits)
            self.known <= ((u.country,) for u in self.users)

        @rule
        def count(self):
            self.counts <= (("placed", p.url, agg.count()) for p in self.placed)
            self.counts <= (("grouped", "", agg.sum(g.n)) for g in self.grouped)
            self.counts <= (("known", "", agg.count()) for _ in self.known)
            self.counts <= (("different", "", agg.count_distinct(s.url)) for s in self.seen)

        @rule
        def miscount(self):
            self.counts <= (("seen", s.url, agg.count()) for s in self.seen)

    assert [(one.kind, one.collection, one.rule) for one in lint(Counted.program_ir) if one.level == "warning"] == [
        ("counted-once", "seen", "Counted.miscount")
    ]


def test_joins_by_columns_that_may_both_lack_a_value():
    with misleading_rules_accepted() as caught:

        class Joined(Flow):
            a = files("a.csv", "k: str | None, v: str | None, w")
            b = files("b.csv", "k: str | None, v: str | None, w")
            out = interface.output("w, v ->")

            @rule
            def told(self):
                self.out <= ((x.w, y.w) for x in self.a for y in self.b if x.k == y.k)
                self.out <= ((x.w, y.w) for x in self.a for y in self.b(k=x.k) if y.k != "NA")
                self.out <= ((w, u) for k, v, w in self.a for m, n, u in self.b if v == n and k)

            @rule
            def untold(self):
                self.out <= ((x.w, y.w) for x in self.a for y in self.b if x.k == y.k and x.k is not None)
                self.out <= ((x.w, y.w) for x in self.a if x.k for y in self.b if x.k == y.k)
                self.out <= ((x.w, y.w) for x in self.a for y in self.b if x.k == y.k and y.k != None)  # noqa: E711
                self.out <= ((x.w, y.w) for x in self.a for y in self.b if x.w == y.k)
                self.out <= ((x.w, y.w) for x in self.a for y in self.b if (x.k,) == (y.k,))
                self.out <= ((x.w, x.v) for x in self.a if x.k == x.v)

    joins = [one for one in lint(Joined.program_ir) if one.kind == "none-joined"]
    assert [(one.rule, one.hint.partition(";")[0]) for one in joins] == [("Joined.told", f'add "if {column} is not None"') for column in ("x.k", "y.k", "v")]
    assert len(caught) == 3
