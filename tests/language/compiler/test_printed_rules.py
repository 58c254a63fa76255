"""Printed rules read again are the same rules."""

from __future__ import annotations

from typing import Any

import pytest
from attrs import evolve
from hypothesis import given
from hypothesis import strategies as st

from bloompy import exec_source, lattice
from bloompy.language.ir import nodes
from bloompy.language.ir.printer import rule_text
from tests.language.compiler.corpus import HEADER, RULES, program_of
from tests.language.compiler.printing import check_printed, written
from tests.misleading import misleading_rules_accepted


@pytest.mark.slow
def test_every_form_printed_and_read_again_is_the_same() -> None:
    with misleading_rules_accepted():  # One form stores a whole row in a column.
        check_printed(program_of(RULES))


def test_a_rule_is_printed_in_the_words_of_its_class() -> None:
    program = exec_source(program_of(["self.s <= ((l.src, l.dst) for l in self.link if l.cost < self.horizon and l.src in self.one)"]))["P"].program_ir
    assert rule_text(next(one for one in program.rules if one.label == "P.r0"), program) == (
        "self.s <= ((l.src, l.dst) for l in self.link if l.cost < self.horizon if l.src in self.one)"
    )
    texts = [rule_text(one, program) for one in program.rules if one.module == "kvs"]
    assert texts == ["self.store <+- ((p.key, p.value) for p in self.put if self.wait)", "self.got <= self.store"]


# --- random expressions -----------------------------------------------------------------------------------------

ROW = nodes.RowVariable("l", "link")
LEAVES: list[nodes.Expression] = [
    nodes.Field(ROW, "src", 0),
    nodes.Field(ROW, "cost", 2),
    nodes.Variable("v"),
    nodes.Parameter("horizon"),
    nodes.TickValue("step"),
    nodes.Global("f"),
    ROW,
]
values = st.one_of(st.booleans(), st.none(), st.integers(-9, 9), st.floats(-1e9, 1e9), st.text("ab {}", max_size=3))
leaves = st.one_of(st.sampled_from(LEAVES), st.builds(nodes.Const, values))
TWO = ["+", "-", "*", "/", "//", "%", "**", "<<", ">>", "&", "|", "^", "@", "==", "!=", "<", "<=", ">", ">=", "is", "in", "and", "or"]


def composed(below: st.SearchStrategy[nodes.Expression]) -> st.SearchStrategy[nodes.Expression]:
    def python(template: str, *parts: st.SearchStrategy[nodes.Expression]) -> st.SearchStrategy[nodes.Expression]:
        return st.tuples(*parts).map(lambda found: nodes.Python(template, found))

    no_number = below.filter(lambda e: not isinstance(e, nodes.Const))
    no_flag = below.filter(lambda e: not isinstance(e, nodes.Member | nodes.Exists))
    no_row = below.filter(lambda e: not isinstance(e, nodes.RowVariable | nodes.Lookup | nodes.Get))
    return st.one_of(
        *(python(f"_0 {sign} _1", no_row, no_row) for sign in TWO),
        python("_0 == _1", st.just(ROW), st.just(ROW)),
        python("_0 < _1 != _2", no_row, no_row, no_row),
        python("_0 if _1 else _2", below, below, below),
        python("(_0, _1)", below, below),
        python("(_0,)", below),
        python("{_0: _1}", below, below),
        python("-_0", no_number.filter(lambda e: not isinstance(e, nodes.RowVariable))),
        python("~_0", no_row),
        python("not _0", no_flag),
        python("_0.upper", no_row),
        python("_0[_1]", no_row, below),
        python("_0[_1:_2]", below, below, below),
        python("_0(_1, *_2, k=_3)", st.just(nodes.Global("f")), below, below, below),
        python("[_2 for w in _0 if _1]", below, below, st.one_of(below, st.just(nodes.Variable("w")))),
        python("_0(_1)", st.just(nodes.Global("f")), python("lambda w, n=_0: _1", below, st.one_of(below, st.just(nodes.Variable("w"))))),
        st.builds(nodes.Member, st.just("one"), no_row, st.booleans()),
        st.builds(lambda key: nodes.Field(nodes.Get("one", key, nodes.Python("(_0,)", (key,))), "x", 0), no_row),
        st.builds(
            lambda test, negated: nodes.Exists(
                (nodes.Scan("t", "one"), nodes.Condition(test), nodes.Condition(nodes.Field(nodes.RowVariable("t", "one"), "x", 0))), negated
            ),
            below.filter(lambda e: not (isinstance(e, nodes.Python) and (" and " in e.template or "_0 < _1 !=" in e.template))),
            st.booleans(),
        ),
    )


expressions = st.recursive(leaves, composed, max_leaves=12)
SMALL = """
from bloompy import *
from tests.language.compiler.corpus import f
class P(Bloom):
    horizon = param(7)
    link = table("src, dst -> cost: int")
    one = scratch("x")
    out = scratch("x")
    @rule
    def r(self):
        self.out <= (1 for l in self.link for v in l.src)
"""
BASE = exec_source(SMALL)["P"].program_ir


def inside_python(expression: Any, seen: bool = False) -> bool:
    """Whether a query over a collection stands inside a Python comprehension or lambda, which the language refuses."""
    if expression is None:
        return False
    if isinstance(expression, nodes.Exists):
        return seen or any(inside_python(getattr(c, "test", None), seen) for c in expression.body)
    if isinstance(expression, nodes.Python):
        seen = seen or "for w" in expression.template or "lambda" in expression.template
        return any(inside_python(part, seen) for part in expression.parts)
    return any(inside_python(getattr(expression, name, None), seen) for name in ("key", "default", "row"))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::SyntaxWarning")
@misleading_rules_accepted()
@given(expressions)
def test_a_random_expression_printed_and_read_again_is_the_same(expression: nodes.Expression) -> None:
    if inside_python(expression):
        return
    [rule] = written(BASE)
    wrapped = nodes.Python("_0(_1)", (nodes.Global("f"), expression))
    rule = evolve(rule, query=evolve(rule.query, head=(wrapped,)))
    printed = rule_text(rule, BASE)
    [again] = written(exec_source(SMALL.replace("self.out <= (1 for l in self.link for v in l.src)", printed))["P"].program_ir)
    assert again.query == rule.query, printed


class lpair(lattice.Lattice):
    """A lattice that the text names."""

    bottom = (0, 0)

    @staticmethod
    def merge(a, b):
        return max(a, b)


@lattice.monotone(lattice.lset, to=lattice.lmax)
def width(values):
    """A function that keeps growth."""
    return max(values, default=0)


GROWING = """
class Inner(Bloom):
    a = lattice.lset()
    given = interface.input("x")
    made = interface.output("-> v: lset")
    @rule
    def copy(self):
        self.a <= (g.x for g in self.given)
        self.made <= self.a
class P(Bloom):
    link = table("src, dst -> cost: int")
    path = scratch("src, dst -> cost: lmin")
    most = lattice.lmax(durable=True)
    costs = lattice.lmap(lattice.lmin)
    other = lattice.lmap()
    pair = lpair()
    pairs = table("k -> v: lpair, w: lmap[lset]")
    inner = module(Inner)
    @rule
    def grow(self):
        self.path <= ((l.src, l.dst, l.cost) for l in self.link)
        self.path <= ((l.src, p.dst, l.cost + p.cost) for l in self.link for p in self.path if l.dst == p.src)
        self.most <= (p.cost for p in self.path if self.most.value > 9)
        self.most <+ width(frozenset([3]))
        self.costs <= (lattice.Map({p.src: p.cost}) for p in self.path)
        self.other <= self.costs.value
        self.inner.given <= ((l.src,) for l in self.link if self.costs.value.at(l.src) < 3)
"""


def test_lattices_printed_and_read_again_are_the_same() -> None:
    text = HEADER + "from tests.language.compiler.test_printed_rules import lpair, width\n" + GROWING
    check_printed(text)
    assert any("Growth" in repr(one) for one in exec_source(text)["P"].program_ir.rules)
