"""What existence tests cost and remember, in the cases that neither the sweep in `costs/` nor the random programs cover."""

from __future__ import annotations

import marshal
import math
import tracemalloc
from contextlib import ExitStack
from random import Random
from unittest.mock import patch

import pytest

from benchmarks.counting import Count
from bloompy import exec_source
from bloompy.program import machine_of
from tests.random.changing import change
from tests.random.compare import lowered
from tests.random.compiling import compiled
from tests.random.existence import existence_case

PROGRAM = """
from bloompy import Bloom, interface, param, rule, scratch, table

LIMIT = 0
BANNED = dict.fromkeys(range(20_000), False)

def f(value):
    return value

def is_fine(k):
    return not BANNED[k]

class P(Bloom):
    limits = param([0])
    a = {a}("k -> g")
    b = table("k -> g", packed={packed})
    c = table("k -> g")
    out = scratch("k")

    @rule
    def go(self):
        self.out <= (a.k for a in self.a {clauses})
"""


def names_of(clauses, is_request=False, packed=False):
    """Return the globals of a program whose rule continues with `clauses`."""
    return exec_source(PROGRAM.format(clauses=clauses, a="interface.input" if is_request else "table", packed=packed))


def rows(size, groups=2):
    return [(k, k % groups) for k in range(size)]


def loaded(clauses, a, b, c=(), **options):
    program = names_of(clauses, **options)["P"]()
    program.tick()
    for table, some in ((program.a, a), (program.b, b), (program.c, c)):
        table.insert(*some)
    program.tick()
    return program


def cost(program, table, operation, *changed):
    """Return the bytecodes of the tick that applies a change."""
    getattr(getattr(program, table), operation)(*changed)
    count = Count()
    count.of(program.tick)()
    return count.bytecodes


# -- costs


@pytest.mark.slow
@pytest.mark.parametrize(
    "clauses", ["if all(b.k < 1000 for b in self.b(g=a.g))", "if all(b.k in self.c for b in self.b(g=a.g))", "if any(b.k >= 1000 for b in self.b)"]
)
def test_the_rows_that_decide_a_test_can_be_deleted_one_by_one(clauses):
    """They come last, so a scan from the start would pass all other rows each time."""

    def later_deletions(size):
        program = loaded(clauses, rows(size), [*rows(size), *((k, 0) for k in range(1000, 1010))], rows(size))
        return [cost(program, "b", "delete", k) for k in range(1000, 1006)][-1]

    assert later_deletions(400) <= 1.1 * later_deletions(100)


@pytest.mark.slow
def test_an_inequality_stays_linear_when_all_bindings_lose_the_same_row():
    def last_deletion(size):
        program = loaded("if any(b.k > a.k for b in self.b)", rows(size), [(-k, 0) for k in range(size)])
        for k in (1000, 1001):
            cost(program, "b", "insert", (k, 0))
            bytecodes = cost(program, "b", "delete", k)
        assert not program.out
        return bytecodes

    assert last_deletion(160) <= 4.4 * last_deletion(40)


@pytest.mark.slow
@pytest.mark.parametrize("is_request", [False, True])
@pytest.mark.parametrize(
    "clauses",
    ["if self.b", "if self.b(g=a.g)", "for _ in self.b(g=a.g)", "if all(b.k >= 0 for b in self.b)", "if all(b.k >= 0 for b in self.b(g=a.g))"],
)
def test_a_packed_table_is_neither_read_nor_kept_unpacked(clauses, is_request):
    def measured(size):
        program = loaded(clauses, [], rows(size), is_request=is_request, packed=True)
        assert type(machine_of(program).evaluator.read("b")) is not dict
        tracemalloc.start()
        try:
            for k in range(20):
                program.a.insert((k, 0))
                program.b.insert((size + k, 0))
                program.tick()
            kept_bytes = tracemalloc.get_traced_memory()[0]
        finally:
            tracemalloc.stop()
        with patch("bloompy.engine.rows.packed_pages.marshal", wraps=marshal) as unpacking:
            program.a.insert((20, 0))
            program.b.insert((size + 20, 0))
            program.tick()
        assert (20,) in program.out.rows()
        return unpacking.loads.call_count, kept_bytes

    with patch("bloompy.engine.rows.packed_pages.LEAST", 100), patch("bloompy.engine.rows.packed_pages.OPEN", 4):
        measured(200)  # compiles the rules
        (_, small_bytes), (pages, large_bytes) = measured(2_000), measured(8_000)
    assert pages < 20  # of 250
    assert large_bytes - small_bytes < 30 * 6_000  # An index may have been built, but an unpacked row takes over 100 bytes.


@pytest.mark.slow
@pytest.mark.parametrize("clauses", ["if self.b(g=a.g)", "if all(b.k >= 0 for b in self.b(g=a.g))", "if len(self.b(g=a.g)) >= 1"])
def test_keys_that_only_one_row_asks_for_are_not_checked(clauses):
    program = loaded(clauses, rows(100, groups=100), [])
    with patch("bloompy.engine.rule_codegen.single_rule_runner.RuleRunner.answers") as answers:
        cost(program, "b", "insert", *rows(100, groups=100))
    assert len(program.out) == 100
    assert not answers.called


@pytest.mark.slow
def test_a_test_forgets_the_questions_that_nobody_asks_any_longer():
    program = loaded("if any(b.k > a.k for b in self.b)", [], [(-k, 0) for k in range(40)])
    for k in range(3_000):
        program.a.insert((k, 0))
        program.a.delete(k - 1)
        program.tick()
    [progress] = machine_of(program).evaluator._state.graph.relations["b"].indexes.values()
    assert 0 < len(progress.cursors[()]) < 1_500


# -- results and errors


@pytest.mark.parametrize("test", ["any(6 // b.k > 9 for b in self.b(g=a.g))", "6 // (len(self.b(g=a.g)) - 1) > 9"])
def test_a_key_that_raises_only_fails_the_tick_in_which_somebody_asks_for_it(test):
    program = loaded(f"if {test}", rows(50), rows(100)[1:])
    program.b.insert((0, 7))
    program.tick()
    program.a.insert((50, 7))
    with pytest.raises(ZeroDivisionError) as raised:
        program.tick()
    assert "  a = Row(k=50, g=7)" in raised.value.__notes__


CHANGES = {
    "b.k >= LIMIT": lambda names, program: names.update(LIMIT=1),
    "abs(b.k) >= 0": lambda names, program: names.update(abs=lambda value: -1),
    "f(b.k) >= 0": lambda names, program: names.update(f=lambda value: -1),
    "is_fine(b.k)": lambda names, program: names["BANNED"].update({0: True}),
    "b.k >= self.limits[0]": lambda names, program: program.limits.insert(0, 1),
    "b.k >= self.step - 3": lambda names, program: None,
}
"""Conditions, each with a change after which the first row of `b` fails it."""


@pytest.mark.slow
@pytest.mark.parametrize("condition", CHANGES)
def test_a_request_sees_every_change_of_what_its_condition_uses(condition):
    """No name of a transient rule is watched, and `BANNED` would be too large for that."""
    names = names_of(f"if all({condition} for b in self.b)", is_request=True)
    program = names["P"](limits=[0])
    program.b.insert(*rows(100))
    for _ in range(3):
        program.a.insert((1, 1))
        program.tick()
        assert program.out
    CHANGES[condition](names, program)
    program.a.insert((1, 1))
    program.tick()
    assert not program.out


def errors_and_rows(program, stream):
    machine = machine_of(program("n1", seed=1))
    module = next(scope.globals for scope in machine.environment.scopes.values() if "P" in scope.globals)
    for given in stream:
        change(module, given.names)
        for operation, collection, changed in given.operations:
            machine.stage(collection, operation, changed)
        try:
            machine.run(machine.take(given.now))
        except Exception as error:
            yield repr(error)
        yield {collection.name: set(machine.rows(collection.name)) for collection in machine.program.collections}


@pytest.mark.slow
@pytest.mark.campaign(size=6)
def test_the_shortcuts_raise_the_same_errors_as_full_scans(seeds):
    """Whether `any` reaches a row that raises depends on the order of the rows, so the naive evaluator can't decide this."""
    errors = 0
    for seed in seeds:
        source, stream = existence_case(Random(seed), is_large=False, depends_on_order=True)
        with lowered("existence tests"):
            with_shortcuts = list(errors_and_rows(compiled(source.text), stream))
        with ExitStack() as stack:
            for constant in ("views.flipped_keys.MANY", "rule_codegen.resumed_scans.FEW"):
                stack.enter_context(patch(f"bloompy.engine.{constant}", math.inf))
            assert list(errors_and_rows(compiled(source.text), stream)) == with_shortcuts, source.text
        errors += sum(isinstance(seen, str) and "ZeroDivisionError" in seen for seen in with_shortcuts)
    assert errors or not seeds.are_fixed


# -- explain


def plans(clauses, **options):
    """Return the steps of each plan of the rule, with their inner steps."""

    def flat(steps):
        return [inner for step in steps for inner in (step, *flat(step.inner))]

    return {plan.driver: flat(plan.steps) for rule in names_of(clauses, **options)["P"]().explain("go").rules for plan in rule.drivers}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clauses", "driver", "beginning"),
    [
        ("if not self.b", "Δb in an expression", ["drive Δb", "skip unless the answer has flipped: not self.b", "test not self.b"]),
        ("if len(self.b) > 2", "Δlen(self.b) in an expression", ["drive value of Δlen(self.b)", "skip unless the answer has flipped: len(self.b) > 2"]),
        ("if self.b[a.g].g > 2", "Δb", ["drive Δb", "skip an upsert that changes neither the joined columns nor the result of a test"]),
        ("if all(b.g in self.c for b in self.b)", "Δc in an expression, once many rows ask",
         ["drive Δc", "skip unless the answer has flipped: b.g not in self.c", "probe b by index: g"]),
        ("for b in self.b(g=a.g)", "Δb", ["drive Δb", "test that b.g isn't NaN", "insert (b.g) into b's keys"]),
        ("for b in self.b(g=a.g)", "Δa", ["drive Δa", "find b of b's keys by key: g = a.g"]),
        ("if a.k not in self.b", "Δb in an expression", ["drive Δb", "find a by key: k = b.k"]),
    ],
)  # fmt: skip
def test_explain_shows_the_checks_that_run(clauses, driver, beginning):
    assert [step.text for step in plans(clauses)[driver]][: len(beginning)] == beginning


def test_explain_shows_the_unused_loop_of_a_request_as_a_test():
    assert [step.text for step in plans("for _ in self.b", is_request=True)["every tick"]][:3] == ["scan a", "test bool(self.b)", "scan b"]


def test_the_profile_counts_the_checked_rows():
    program = names_of("if self.b(g=a.g)")["P"](profile=True)
    for table, some in ((program.a, rows(50)), (program.b, rows(2)), (program.b, [(2, 0)])):
        table.insert(*some)
        program.tick()
    [rule] = program.explain("go").rules
    counts = {plan.driver: plan.counts for plan in rule.drivers}
    # Each of the three rows is checked in both states, but only the first two are joined, in the new state.
    assert counts["changed rows that were checked for a flipped answer"].rows_in == 6
    assert counts["Δb in an expression"].rows_in == 2


@pytest.mark.parametrize("test", ["not self.b(g=a.g)", "all(b.k > 0 for b in self.b(g=a.g))", "a.g in {b.g for b in self.b}", "a.k in self.b"])
def test_explain_has_no_warning_for_a_cheap_test(test):
    assert not [step for steps in plans(f"if {test}").values() for step in steps if step.warning or step.cheaper]


@pytest.mark.slow
@pytest.mark.parametrize(
    "test",
    [
        *(f"any(b.k {operator} a.k for b in self.b)" for operator in ("<", "<=", ">", ">=")),
        *(f"all(a.k + 1 {operator} b.k for b in self.b(g=a.g))" for operator in ("<", "<=", ">", ">=")),
        "not any(b.k > a.k for b in self.b if b.g == 0)",
        "a.k in [f(b.k) for b in self.b]",
        "all(f(b.k) != a.k for b in self.b(g=a.g))",
    ],
)
def test_the_cheaper_form_that_explain_suggests_is_equivalent_and_cheaper(test):
    [(warning, cheaper)] = {(step.warning, step.cheaper) for step in plans(f"if {test}")["Δa"] if step.warning}
    assert warning.endswith("for each different a.k")
    assert f"! a cheaper form is {cheaper}\n" in str(names_of(f"if {test}")["P"]().explain())
    assert not [step for steps in plans(f"if {cheaper}").values() for step in steps if step.warning]
    costs = []
    results = []
    for form in (test, cheaper):
        program = loaded(f"if {form}", rows(200, groups=3), rows(198)[2:])
        for k in (50, 52):  # The first round compiles the rules.
            changes = [("b", "delete", k), ("b", "insert", (k, 0)), ("a", "insert", (-k, 0)), ("a", "insert", (1000 + k, 0))]
            bytecodes = sum(cost(program, *change) for change in changes)
        costs.append(bytecodes)
        results.append(program.out.rows())
    assert results[0] == results[1]
    assert costs[1] < costs[0] / 3


@pytest.mark.parametrize("clauses", ["if f(a.k) not in self.b", "if self.b(g=f(a.k))", "for b in self.b(f(a.k)) if b.g"])
def test_explain_marks_the_scan_that_a_computed_key_needs(clauses):
    [step] = [step for steps in plans(clauses).values() for step in steps if step.warning]
    assert (step.text, step.cheaper) == ("scan a", "")
    assert "no index on f(a.k)" in step.warning


@pytest.mark.slow
def test_a_scratch_for_a_computed_key_is_cheaper_as_explain_says():
    def insertion(query):
        source = PROGRAM.format(clauses="", a="table", packed=False).replace("(a.k for a in self.a )", query)
        program = exec_source(f"{source}        self.keyed <= ((a.k, f(a.k)) for a in self.a)\n    keyed = scratch('k -> key')\n")["P"]()
        program.a.insert(*rows(200))
        return [cost(program, "b", "insert", (k, 0)) for k in range(3)][-1]

    assert insertion("(a.k for a in self.keyed if a.key not in self.b)") < insertion("(a.k for a in self.a if f(a.k) not in self.b)") / 3
