"""Generated code shows as the user's: tracebacks, breakpoints, coverage."""

from __future__ import annotations

import bdb
import textwrap
import traceback

import coverage
import pytest

from bloompy import exec_source
from tests.engine.text_programs import after, written

PROGRAM = textwrap.dedent(
    """
    from bloompy import Bloom, interface, rule, scratch, table

    class P(Bloom):
        t = table("k -> v: int")
        i = interface.input("k")
        small = scratch("k, q")
        never = scratch("k")

        @rule
        def rules(self):
            self.small <= (
                (x.k, 10 // x.v)
                for x in self.t
                if x.v < 5
            )
            self.never <= (
                y.k
                for y in self.i
            )

    p = P()
    p.t.insert(("a", 2), ("b", 9))
    p.tick()
    """
).lstrip()
LINES = {text.strip(): number for number, text in enumerate(PROGRAM.splitlines(), 1)}


@pytest.fixture
def path(tmp_path):
    file = tmp_path / "prog.py"
    file.write_text(PROGRAM)
    return file


def load(path):
    namespace = {"__name__": "prog", "__file__": str(path)}
    exec(compile(path.read_text(), str(path), "exec"), namespace)
    return namespace


def test_a_traceback_shows_the_expression_with_carets_and_the_rows_at_hand(path):
    p = load(path)["p"]
    p.t.insert(("zero", 0))
    with pytest.raises(ZeroDivisionError) as caught:
        p.tick()
    shown = traceback.format_exception(caught.value)
    place = next(i for i, text in enumerate(shown) if "in rule P.rules" in text and str(path) in text)
    assert shown[place].splitlines()[0] == f'  File "{path}", line {LINES["(x.k, 10 // x.v)"]}, in rule P.rules'
    assert shown[place].splitlines()[1:] == ["    (x.k, 10 // x.v)", "          ~~~^^~~~~"]
    assert caught.value.__notes__ == [f"in rule P.rules at {path}:{LINES['self.small <= (']}", "  x = Row(k='zero', v=0)"]


@pytest.mark.parametrize(
    ("query", "notes"),
    [
        ("((k, 10 // v) for k, v in self.t)", ["  k = 'ab'", "  v = 0"]),
        ("((x.k, 10 // n) for x in self.t for n in [x.v])", ["  x = Row(k='ab', v=0)", "  n = 0"]),
    ],
)
def test_an_error_shows_variables_that_hold_no_row_as_plain_values(query, notes):
    program = written(f"t, out = table('k -> v'), scratch('k, q')\nself.out <= {query}")()
    with pytest.raises(ZeroDivisionError) as caught:
        after(program, "t.insert(('ab', 0))")
    assert caught.value.__notes__[1:] == notes


@pytest.mark.parametrize(("rows", "name"), [("(x.k, 1)", "x"), ("[(x.k, y) for x in self.t]", "y")])
def test_a_rule_without_the_for_of_a_name_says_how_to_write_it(rows, name):
    program = exec_source(PROGRAM.replace("self.never <= (", f"self.small <= {rows}\n        self.never <= (").split("p = P()")[0])["P"]()
    program.t.insert(("a", 2))
    with pytest.raises(NameError, match=f"'{name}' is not defined") as caught:
        program.tick()
    hint = f"hint: bind {name} with a `for`, as in (… for {name} in self.collection), or define it in the module"
    assert hint in caught.value.__notes__


def test_a_breakpoint_inside_a_rule_stops_there_with_the_variables_of_the_rule(path):
    stops = []

    class Debugger(bdb.Bdb):
        def user_line(self, frame):
            if frame.f_code.co_filename == self.canonic(str(path)) and self.break_here(frame):
                stops.append((frame.f_lineno, frame.f_locals["x"]))
            self.set_continue()

    debugger = Debugger()
    debugger.set_break(str(path), LINES["if x.v < 5"])
    debugger.runcall(load, path)
    debugger.clear_all_breaks()  # All debuggers share them, and a later test may get the same path.
    assert stops == [(LINES["if x.v < 5"], ("a", 2)), (LINES["if x.v < 5"], ("b", 9))]


@pytest.mark.slow
def test_coverage_reports_the_lines_of_rules_that_never_fired(path):
    measured = coverage.Coverage(data_file=None, include=[str(path)])
    measured.start()
    try:
        load(path)
    finally:
        measured.stop()
    missing = measured.analysis2(str(path))[3]
    assert missing[0] == LINES["self.never <= ("]
    assert set(missing) <= set(range(LINES["self.never <= ("], LINES["for y in self.i"] + 2))


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_an_error_in_an_aggregate_is_told_where_the_last_key_has_no_row(evaluator: str) -> None:
    program = written("""
        one, other, third = interface.input("k: int"), table("k: int -> v: int"), scratch("k -> v")
        self.third <= ((x.k, agg.collect(y.v)[5]) for x in self.one for y in self.other if y.k == x.k)
    """)(evaluator=evaluator)
    with pytest.raises(IndexError) as caught:
        after(program, "one.insert((1,), (2,)); other.insert((1, 1))")
    assert "in rule P.go" in caught.value.__notes__[0]


BLOCKS = """from bloompy import Bloom, rule, scratch, table

class P(Bloom):
    t = table("k -> v: int")
    small = scratch("k, q")

    def share(self, k):
        return 10 // self.t[k].v

    @rule
    def rules(self):
        for x in self.t:
            if x.v < 5:
                self.small <= (x.k, self.share(x.k))

p = P()
p.t.insert(("a", 2), ("b", 9))
p.tick()
"""


@pytest.mark.slow
@pytest.mark.parametrize(("text", "keys"), [("if x.v < 5", {"a", "b"}), ("self.small <=", {"a"}), ("return 10", {"a"})])
def test_a_breakpoint_stops_in_a_block_and_in_an_inlined_helper(tmp_path, text, keys):
    path = tmp_path / "blocks.py"
    path.write_text(BLOCKS)
    stops = set()

    class Debugger(bdb.Bdb):
        def user_line(self, frame):
            if self.break_here(frame) and "x" in frame.f_locals:
                stops.add(frame.f_locals["x"][0])
            self.set_continue()

    debugger = Debugger()
    debugger.set_break(str(path), BLOCKS[: BLOCKS.index(text)].count("\n") + 1)
    debugger.runcall(load, path)
    debugger.clear_all_breaks()  # All debuggers share them, and a later test may get the same path.
    assert stops == keys
