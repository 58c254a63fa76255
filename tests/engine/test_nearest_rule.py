"""`why_not` begins with the rule that came nearest, and never with one that cannot give the row.

The judge takes a derived row of a random program, removes one of its premises, and asks for the row. The statement that had derived it
must come first. `python -m tests.engine.test_nearest_rule 1000 1200` counts how often it does.
"""

from __future__ import annotations

import sys
from collections import Counter
from random import Random

import pytest

from bloompy import exec_source
from tests.language.compiler.judge.compiled_run import compiled, compiled_ticks
from tests.language.compiler.judge.declarations import random_ticks
from tests.language.compiler.judge.drawing import random_program
from tests.language.compiler.judge.verdicts import Verdict, judge

pytestmark = pytest.mark.usefixtures("misleading_rules")  # Not every case calls the helper `become`.

PROGRAM = """
import enum, math
from dataclasses import dataclass
from bloompy import Bloom, param, row, rule, scratch, table

Role = enum.Enum("Role", "FOLLOWER LEADER")
CLOSED = "closed"
WORDS = dict([(1, "one"), (2, "two")])

@dataclass(frozen=True)
class Put:
    n: int

class Program(Bloom):
    IDLE = "idle"
    mode = param("slow")
    heard = table("n")
    wish = table("value")
    out = scratch("value")

    def become(self, value):
        self.out <= (value,)

    @rule
    def far(self):
        {far}

    @rule
    def near(self):
        {near}
"""

HEADS = [
    *("'closed'", "-1", "None", "Role.FOLLOWER", "Role['FOLLOWER'].name", "CLOSED", "CLOSED.upper()", "math.pi", "self.IDLE", "self.mode", "self.me"),
    *("CLOSED if h.n else self.IDLE", "h.n if self.mode == 'fast' else 0", "(CLOSED, h.n)", "Put(h.n)", "f'no. {h.n}'", "WORDS[h.n]"),
]
STATEMENTS = [
    *(f"self.out <= (row(value={head}) for h in self.heard if h.n > 0)" for head in HEADS),
    "for h in self.heard: self.become(Role.FOLLOWER)",
    "state = CLOSED; self.out <= (state for h in self.heard)",
    "self.out <= (v for h in self.heard for v in (CLOSED, self.mode))",
    "self.out <= (g.n for h in self.heard for g in self.heard(n=1))",
    "states = (row(value=CLOSED) for h in self.heard); self.out <= (s for h in self.heard for s in states)",
]


def ticked(far: str, near: str = "self.out <= self.wish"):
    program = exec_source(PROGRAM.format(far=far, near=near))["Program"](provenance=True)
    program.heard.insert(1, 2)
    program.tick()
    return program


@pytest.mark.slow
@pytest.mark.parametrize("statement", STATEMENTS)
def test_a_rule_comes_last_only_for_the_rows_that_it_can_never_give(statement):
    program = ticked(statement)
    answer = program.why_not("out", "open")
    assert [(attempt.rule.label, attempt.is_possible) for attempt in answer.attempts] == [("Program.near", True), ("Program.far", False)]
    derived = [*map(tuple, program.out)]
    program.heard.delete(1, 2)
    program.tick()
    assert derived
    assert all(attempt.is_possible for row in derived for attempt in program.why_not("out", row).attempts)


def test_no_rule_is_the_closest_if_none_can_give_the_row():
    text = str(ticked("self.out <= (CLOSED,)", "self.out <= (self.mode,)").why_not("out", "open"))
    assert "closest" not in text
    assert "value is always 'closed' in this rule" in text


def test_the_binding_that_computes_the_row_is_nearer_than_one_that_derives_another():
    program = ticked("self.out <= (h.n * 7 for h in self.heard if h.n > 0)", "self.out <= (h.n * 10 for h in self.heard if h.n > 0 if h.n < 2)")
    nearest = program.why_not("out", 20).nearest
    assert (nearest.rule.label, nearest.steps[-1].text, nearest.steps[-1].said) == ("Program.near", "if h.n < 2", "false with h.n = 2")


def test_a_row_that_cannot_join_with_the_wanted_one_is_no_progress():
    program = ticked("self.out <= (w.value for h in self.heard for w in self.wish(value=h.n))")
    assert [attempt.missing for attempt in program.why_not("out", 3).attempts] == ["wish(3)", "heard(3)"]


def test_a_rule_that_needs_the_wanted_row_itself_is_not_the_nearest():
    program = ticked("self.out <= (o for h in self.heard for o in self.out)")
    assert program.why_not("out", 3).nearest.rule.label == "Program.near"


def places_of_the_right_rule(seed: int) -> Counter[str]:
    """Count where the answers put the statement that lacks only one row. Those for `view` may have other statements that are as near."""
    text = random_program(seed)
    places: Counter[str] = Counter()
    if judge(text, seed).verdict is not Verdict.SAME:
        return places
    cls, _ = compiled(text)
    given = random_ticks(seed)[0]

    def after(rows):
        program = cls(provenance=True)
        try:
            next(compiled_ticks(program, [rows]))
        except Exception:  # Random methods raise on purpose, and when a row is gone.
            return None
        return program

    whole = after(given)
    questions = [(name, row) for name in ("out", "log", "view") for row in sorted(map(tuple, getattr(whole, name, ())), key=repr)]
    for name, row in Random(seed).sample(questions, min(6, len(questions))):
        why = whole.why(name, row)
        derivations = why.derivations[why.root]
        premise = next((premise for premise in reversed(derivations[0].premises) if premise.collection in given), None)
        reduced = premise and after(given | {premise.collection: given[premise.collection] - {premise.row}})
        if reduced is not None and row not in map(tuple, getattr(reduced, name)):
            attempts = reduced.why_not(name, row).attempts
            is_right = [attempt.rule in [derivation.rule for derivation in derivations] for attempt in attempts if attempt.is_possible]
            assert any(is_right), f"seed {seed}: the rule that has derived {name}{row} is said to be unable to"
            if len(attempts) > 1:
                places["first" if is_right[0] else "later"] += 1
    return places


@pytest.mark.slow
@pytest.mark.campaign(size=20)
def test_the_statement_that_lacks_one_row_comes_first(seeds):
    places = sum(map(places_of_the_right_rule, seeds), Counter())
    if seeds.are_fixed:
        assert places["first"] > 0.9 * places.total()


if __name__ == "__main__":
    print(dict(sum(map(places_of_the_right_rule, range(*map(int, sys.argv[1:]))), Counter())))
