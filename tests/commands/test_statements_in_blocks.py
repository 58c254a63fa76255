"""Tools show a statement in blocks with the lines that it depends on, and without the names that the compiler generates."""

from __future__ import annotations

from pathlib import Path
from textwrap import dedent, indent

import pytest

from bloompy import Bloom, exec_source
from bloompy.commands.rule_count_command import count_file
from bloompy.engine.provenance.wire_json import from_wire, to_wire
from bloompy.inspection.pictures.derivation import derivation_svg
from bloompy.language.analysis.became import became
from bloompy.language.analysis.checking import check
from bloompy.language.compiler.quoting.one_line_source import rule_source_text
from bloompy.testing.rule_coverage import RuleCoverage, merged, summary

HEAD = """
from bloompy import Bloom, interface, rule, scratch, table

def digits(number):
    return [number // 10, number % 10]

class Program(Bloom):
    ask = interface.input("n")
    kv = table("k -> v")
    other = table("n")
    out = table("n")
    view = scratch("n")  # the numbers of this tick

    def last_link(self, k):
        while k in self.kv:
            k = self.kv[k].v
        return k

    @rule
    def answer(self):
"""

# In each method, the lines with "# hidden" do not matter to the statement that fills `out`.
METHODS = {
    "continue": """
        for a in self.ask:
            if a.n < 0:
                self.other <= (0,)  # hidden
                continue
            if a.n > 9:  # hidden
                self.other <= (1,)  # hidden
            for e in self.kv:  # hidden
                if e.k:  # hidden
                    continue  # hidden
                self.other <= (2,)  # hidden
            self.out <= (a.n,)
            self.other <= (3,)  # hidden
    """,
    "names": """
        base = 3
        for a in self.ask:
            unused = a.n - 1  # hidden
            if a.n:
                step: int = base
            else:
                step = 1
            total = a.n + step
            self.other <= (unused,)  # hidden
            self.out <= (total,)
    """,
    "second assignment and raise": """
        for a in self.ask:
            total = a.n
            if total < 0:
                raise ValueError(total)
            if total > 9:
                total += 1
            self.out <= (total,)
    """,
    "return": """
        if not self.ask:
            return
        self.out <= (1,)
    """,
    "temporary": """
        large = (a for a in self.ask if a.n > 9)  # hidden
        for a in large:
            self.out <= a
    """,
    "no blocks": """
        base = 3  # hidden
        self.out <= (a.n + base for a in self.ask)
    """,
}


def source_with(method: str) -> str:
    return HEAD + indent(dedent(method).strip(), " " * 8) + "\n"


def program_with(method: str) -> type[Bloom]:
    return exec_source(source_with(method))["Program"]


def shown_lines(method: str) -> list[str]:
    program = program_with(method).program_ir
    [rule] = [rule for rule in program.rules if rule.head == "out"]
    return rule_source_text(rule, program).splitlines()


def asked(method: str, number: int) -> Bloom:
    program = program_with(method)(provenance=True)
    program.kv.insert(("a", 1))
    program.ask.insert(number)
    program.tick()
    return program


@pytest.mark.parametrize("method", METHODS.values(), ids=METHODS)
def test_a_statement_has_only_the_lines_that_it_depends_on(method):
    assert shown_lines(method) == [line for line in dedent(method).strip().splitlines() if "# hidden" not in line]


def test_earlier_branches_keep_their_heads_and_each_head_takes_one_line():
    method = """
        for a in self.ask:
            match a.n:
                case "é":
                    self.other <= (0,)
                case int(n) if n > 0:
                    if (n > 9  # a comment
                            and n < 99):
                        self.other <= (1,)
                    elif n != "é": self.out <= (n,)
                    else:
                        self.other <= (2,)
    """
    assert shown_lines(method) == [
        "for a in self.ask:",
        "    match a.n:",
        '        case "é": ...',
        "        case int(n) if n > 0:",
        "            if n > 9 and n < 99: ...",
        '            elif n != "é":',
        "                self.out <= (n,)",
    ]


@pytest.mark.parametrize("report", [check, became, lambda program: program().explain()], ids=["check", "became", "explain"])
def test_reports_show_the_blocks(report):
    lines = ["for a in self.ask:", "    if a.n not in self.other:", "        self.out <= a"]
    text = str(report(program_with("\n".join(["self.other <+ self.ask", *lines])))).replace("in: ", "    ")
    assert any(indent("\n".join(lines), " " * width) in text for width in range(12))


@pytest.mark.slow
@pytest.mark.parametrize(
    "condition",
    [
        "max(self.kv, key=lambda kv: kv.v).v == a.n",
        "min((e for e in self.kv if e.v), key=lambda e: e.k).v == a.n",
        "sorted(self.kv, key=lambda kv: kv.v, reverse=True)[0].v == a.n",
        "self.last_link('a') == a.n",
        "{e.k: e.v for e in self.kv}.get('a') == a.n",
    ],
)
def test_why_not_shows_a_condition_as_python(condition):
    program = asked(f"for a in self.ask:\n    if {condition}:\n        self.out <= a", 42)
    assert program.why_not("out", 42).attempts[0].steps[-1].text == f"if {condition}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "steps"),
    [
        ("_, *middle, _ = digits(a.n)\nif middle: OUT", ["if middle"]),
        ("old = self.kv.get(a.n)\nif old is not None: OUT", ["if old is not None"]),
        ("is_small = a.n > 0 and a.n < 9\nif is_small: OUT", ["if is_small"]),
        ("if 0 < a.n < 0x10: OUT", ["if 0 < a.n < 0x10"]),
        ("if self.other or a.n % 9 != 7: continue\nOUT", ["if not self.other", "if not (a.n % 9 != 7)"]),
        ("if a.n:\n    if a.n > 9: continue\nOUT", ["not skipped in (if a.n: …)"]),
        ('for _ in self.kv(k="a", v=a.n + 1): OUT', ['for _ in self.kv(k="a", v=a.n + 1)']),
        ("match digits(a.n):\n    case [x, _] if x > 5: pass\n    case [4, 3]: OUT", ["not (case [x, _] if x > 5)", "case [4, 3]"]),
    ],
)
def test_why_not_has_a_step_for_each_written_clause(lines, steps):
    program = asked("for a in self.ask:\n" + indent(lines.replace("OUT", "self.out <= a"), "    "), 42)
    assert [step.text for step in program.why_not("out", 42).nearest.steps] == ["for a in self.ask", *steps]


@pytest.mark.parametrize(
    ("condition", "values"),
    [
        ("not self.other", ""),
        ("not self.kv(v=a.n)", " with a.n = 42"),
        ("not any(a.v > 1 for a in self.kv)", ""),
        ("all(e.v < a.n for e in self.kv)", " with a.n = 42"),
    ],
)
def test_why_quotes_the_condition_that_needs_an_absence(condition, values):
    answer = asked(f"self.out <= (a for a in self.ask if {condition})", 42).why("out", 42)
    assert f"  └ {condition}{values}" in str(answer).splitlines()


def test_each_form_of_an_answer_has_written_names_columns_and_comments():
    program = asked("large = (a for a in self.ask if a.n > 9)\nself.view <= large", 42)
    why = program.why("view", 42)
    texts = [str(from_wire(to_wire(why)).facts[0]) + from_wire(to_wire(why)).facts[1].label]
    for answer in (why, program.why_not("view", 7)):
        texts += [str(answer), answer._repr_html_(), derivation_svg(answer)]
    for text in texts:
        assert "large(n=" in text
        assert "the numbers of this tick" in text
        assert "answer:large" not in text


UNPACKING = """
    for a in self.ask:
        high, low = digits(a.n)
        if high // low > 5:
            self.out <= a
"""


def test_why_not_shows_an_assignment_and_its_names():
    assert str(asked(UNPACKING, 42).why_not("out", 42)).splitlines()[-4:] == [
        "    │         self.out <= a",
        "    ✓ for a in self.ask:  ask(n=42)",
        "    ✓ high, low = digits(a.n):  (high, low) = (4, 2)",
        "    ✗ if high // low > 5:  false with (high, low) = (4, 2)",
    ]


def test_an_error_has_the_assigned_names_in_its_notes():
    with pytest.raises(ZeroDivisionError) as caught:
        asked(UNPACKING, 40)
    assert caught.value.__notes__[1:] == ["  a = Row(n=40)", "  (high, low) = (4, 0)"]


def test_a_written_name_stays_even_if_it_looks_generated():
    program = asked("self.out <= (some_a for some_a in self.ask if some_a.n < 0)", 42)
    assert program.why_not("out", 42).attempts[0].steps[-1].text == "if some_a.n < 0"


@pytest.mark.parametrize(("condition", "missing", "label"), [("self.other", "other(_)", "other(n=_)"), ("self.kv(v=7)", "kv(_, 7)", "kv(k=_, v=7)")])
def test_why_not_follows_the_row_that_an_if_lacks(condition, missing, label):
    [attempt] = asked(f"if {condition}:\n    self.out <= (1,)", 42).why_not("out", 1).attempts
    assert attempt.steps[-1].said == f"there is no {label}"
    assert attempt.below.pattern == missing


def coverage_of(method: str) -> list[str]:
    coverage = RuleCoverage()
    coverage.begin()
    try:
        asked(method, 1)
    finally:
        coverage.end()
    return list(summary(merged([coverage.data()]), Path.cwd()))


@pytest.mark.slow
def test_coverage_counts_a_view_that_has_only_a_condition():
    assert coverage_of("if self.kv:\n    self.view <= (1,)")[0].endswith("1 of 1 rule fired")


TWO_COLLECTIONS = """
    for c in (self.ask, self.other):
        for x in c:
            self.out <= [(x.n,), (-x.n,)]
"""


@pytest.mark.slow
def test_coverage_names_the_collection_for_which_a_statement_never_fired():
    total, unfired = coverage_of(TWO_COLLECTIONS)
    assert total.endswith("1 of 2 rules fired")
    assert unfired.endswith("self.out <= [(x.n,), (-x.n,)] (with self.other)")


def test_each_statement_in_a_block_counts_as_a_rule(tmp_path):
    (tmp_path / "program.py").write_text(source_with(METHODS["continue"]))
    [program] = count_file(tmp_path / "program.py", "program.py")
    assert program.count.rules == 5
