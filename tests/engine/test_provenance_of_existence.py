"""`why` and `why_not` cost at most as much as reading the tables if a rule only needs some row to exist, and never their product."""

from __future__ import annotations

import random
import sys
from itertools import product

import pytest

from bloompy.engine.provenance import answers, backward_query
from tests.engine.text_programs import written

FORMS = [
    "if self.b",
    "if not self.none",
    "if self.b if self.c",
    "if self.b(g=a.g)",
    "if not self.b(g=a.g + 3)",
    "if self.b(g=0)",
    "if self.b(g=abs(a.g))",
    "if any(b.k > 5 for b in self.b)",
    "if all(b.k >= 0 for b in self.b)",
    "if any(b.g == a.g and b.k > 5 for b in self.b)",
    "if all(b.k >= 0 for b in self.b(g=a.g))",
    "if any(c.k == b.k for b in self.b(g=a.g) for c in self.c)",
    "if all(b.k in self.c for b in self.b(g=a.g))",
    "if all(self.b(g=c.g) for c in self.c(g=a.g))",
    "if all(all(b.k in self.a for b in self.b(g=c.g)) for c in self.c)",
    "if not any(c.k < 0 for _ in self.b for c in self.c)",
    "if not any(b.k < 0 for b in self.b for _ in self.c)",
    "if not any(b.k < -a.k for b in self.b(g=a.g))",
    "if a.g in [b.g for b in self.b]",
    "if a.g in [abs(b.g) for b in self.b]",
    "if a.k < 0 or self.b(g=a.g)",
    "if (a.k if self.b(g=a.g) else -1) >= 0",
    "for _ in self.b",
    "for _ in self.b(g=a.g)",
    "for _ in self.b for _ in self.c",
    "for _ in self.b(g=a.g) for _ in self.c(g=a.g)",
    "for b in self.b for c in self.c if b.g == a.g and c.g == a.g",
    "for b in self.b for _ in self.c(k=b.k)",
    "for b in self.b for _ in self.c(g=b.g)",
    "for b in self.b if b.k > 5 for c in self.c if c.k > 5",
    "for _ in self.b if any(True for _ in self.c for _ in self.b(g=a.g))",
]

# `QUERY` ends with a condition that fails for odd keys and for g=1. The last two items are a row that follows, and one that doesn't.
CONTEXTS = {
    "scratch": ("scratch('k')", "self.out <= (a.k QUERY)", (0,), (1,)),
    "a computed head": ("scratch('k')", "self.out <= (a.k + 1 QUERY)", (1,), (2,)),
    "a head that many rows give": ("scratch('g')", "self.out <= (a.g QUERY)", (0,), (1,)),
    "table": ("table('k')", "self.out <= (a.k QUERY)", (0,), (1,)),
    "<+": ("table('k')", "self.out <+ (a.k QUERY)", (0,), (1,)),
    "aggregate": ("scratch('g -> n')", "self.out <= ((a.g, agg.max(a.k)) QUERY)", (0, ...), (1, ...)),
    "lattice": ("scratch('g -> n: lmax')", "self.out <= ((a.g, a.k) QUERY)", (0, ...), (1, ...)),
    "recursion": (
        "scratch('k, level')",
        "self.out <= ((c.k, 0) for c in self.c)\nself.out <= ((a.k, 1) for o in self.out(level=0) QUERY if a.k == o.k)",
        (0, 1),
        (1, 1),
    ),
}


def is_product_by_nature(form, context):
    """An aggregate has a member for each row of an unused loop, and an inequality needs a scan for each outer row that may take part."""
    needs_all_outer_rows = context in ("a computed head", "a head that many rows give", "aggregate", "lattice")
    return (context == "aggregate" and form.startswith("for ")) or ("-a.k" in form and needs_all_outer_rows)


def program_with(form, context, rows):
    out, statement, *_ = CONTEXTS[context]
    query = f"for a in self.a {form} if a.k % 2 == 0 and a.g != 1"
    tables = "a, b, c, none = table('k -> g'), table('k -> g'), table('k -> g'), table('k')"
    program = written(f"{tables}\nout = {out}\n{statement.replace('QUERY', query)}")(provenance=True)
    for table in program.a, program.b, program.c:
        table.insert(*rows)
    program.tick()
    program.tick()
    return program


def calls_during(work):
    """Count the calls of Python functions and the steps of generators."""
    calls = 0

    def count(frame, event, argument):
        nonlocal calls
        calls += 1

    tracer = sys.gettrace()
    sys.settrace(count)
    try:
        work()
    finally:
        sys.settrace(tracer)
    return calls


def work_of_questions(form, context, size):
    *_, present, missing = CONTEXTS[context]
    program = program_with(form, context, [(k, k % 3) for k in range(size)])
    program.why("a", 0)  # This replays the ticks.
    return calls_during(lambda: program.why("out", present)), calls_during(lambda: program.why_not("out", missing))


CASES = [case for case in product(FORMS, CONTEXTS) if not is_product_by_nature(*case)]


@pytest.mark.slow
@pytest.mark.parametrize(("form", "context"), CASES)
def test_four_times_the_rows_cost_at_most_four_times_as_much(form, context, monkeypatch):
    monkeypatch.setattr(backward_query, "MAX_WAYS", 2)  # Small tables then reach the limit.
    work_of_questions(form, context, 12)  # imports and caches that only the first question pays for
    small, large = (work_of_questions(form, context, size) for size in (18, 72))
    ratios = [round(more / less, 1) for less, more in zip(small, large, strict=True)]
    assert max(ratios) <= 5, f"why and why_not: {small} calls, then {large}"


@pytest.mark.slow
def test_a_lattice_value_does_not_list_the_premises_of_every_contribution():
    """The fixed costs hide this at the sizes above."""
    small, large = (work_of_questions("if all(b.k in self.c for b in self.b(g=a.g))", "lattice", size)[0] for size in (60, 240))
    assert large / small <= 5


@pytest.mark.parametrize(("size", "remark"), [(7, "or in 45 other ways"), (30, "or in at least 60 other ways")])
def test_an_answer_says_that_it_has_left_out_some_ways(size, remark):
    answer = program_with("for _ in self.b for _ in self.c", "scratch", [(k, 0) for k in range(size)]).why("out", 0)
    assert len(answer.derivations[answer.root]) == min(size * size, answers.MAX_WAYS)
    assert remark in str(answer)
    assert remark in answer._repr_html_()


def test_circular_ways_do_not_use_up_the_limit():
    program = written("""
        start, link, b, reach = table("k"), table("src, dst"), table("k"), scratch("k")
        self.reach <= self.start
        self.reach <= (l.dst for l in self.link for _ in self.reach(k=l.src) for _ in self.b)""")(provenance=True)
    program.start.insert(0)
    program.link.insert((1, 1), (2, 1), (1, 2), (0, 1))
    program.b.insert(*range(2 * answers.MAX_WAYS))
    program.tick()
    answer = program.why("reach", 1)
    assert {way.premises[0].row for way in answer.derivations[answer.root]} == {(0, 1)}


def test_equal_values_that_a_rule_can_tell_apart_are_both_tried():
    program = written("""
        a, b, c, out = table("k"), table("k -> v"), table("k"), scratch("k")
        self.out <= (a.k for a in self.a for b in self.b for _ in self.c if str(b.v) == "1.0")
        self.out <= (-b.k for b in self.b if any(str(b.v) == "1.0" for _ in self.c))""")(provenance=True)
    program.a.insert(5)
    program.b.insert((1, 1), (2, 1.0), (3, True))
    program.c.insert(0)
    program.tick()
    for row in 5, -2:
        assert "b(k=2, v=1.0)" in str(program.why("out", row))


@pytest.mark.slow
@pytest.mark.parametrize("form", [form for form in FORMS if form.startswith("for ") and "any" not in form])
def test_small_tables_get_every_way(form):
    """The oracle is the same comprehension in Python, with a name for each row."""
    python = form.replace("_ in self.b", "b in self.b").replace("_ in self.c", "c in self.c")
    for selection, test in ("b(g=a.g)", "b.g == a.g"), ("c(g=a.g)", "c.g == a.g"), ("c(k=b.k)", "c.k == b.k"), ("c(g=b.g)", "c.g == b.g"):
        python = python.replace(selection, f"{selection[0]} if {test}")
    draws = random.Random(form)
    program = program_with(form, "a head that many rows give", [(2 * k + 4, draws.choice([0, 0, 2])) for k in range(4)])
    expected = eval(f"[(a, b{', c' * ('self.c' in form)}) for a in self.a {python} if a.g == 0]", {"self": program})
    answer = program.why("out", 0)
    assert sorted(tuple(fact.row for fact in way.premises) for way in answer.derivations[answer.root]) == sorted(expected)
