"""A standing `<+`, `<-` or `<+-` notices every change of its target, although the evaluator checks only the keys that have changed."""

from itertools import product

import pytest

from bloompy.errors import KeyConflict
from tests.engine.text_programs import after, written

pytestmark = pytest.mark.slow

STATEMENTS = {
    "insert": "self.target <+ self.wanted",
    "upsert": "self.target <+- self.wanted",
    "delete rows": "self.target <- self.wanted",
    "delete keys": "self.target <- (w.k for w in self.wanted)",
    "delete and insert": "self.target <- (w.k for w in self.wanted)\nself.target <+ (w for w in self.wanted if w.k % 2)",
}

EDITS = [
    "",
    "target.delete(1)",
    "target.upsert((1, 5))",
    "target.upsert((1, 6))",
    "target.upsert((2, 5), (9, 9))",
    "target.delete(1); target.insert((1, 5))",
    "derive.insert((1, 6))",
    "wanted.upsert((1, 6))",
]


def history(program, edits):
    """Return what each tick leaves in the target, or "conflict" if it fails."""
    after(program, "wanted.insert(*((k, 5) for k in range(8)))", "", "")
    states = []
    for edit in (*edits, "", ""):
        try:
            after(program, edit)
            states.append(program.target.rows())
        except KeyConflict:
            states.append("conflict")
    return states


@pytest.mark.parametrize(("statement", "value"), list(product(STATEMENTS, ["int", "lmax"])))
def test_any_two_edits_have_the_effect_that_the_naive_evaluator_computes(statement, value):
    program = written(
        f"wanted, derive, target = table('k -> v'), interface.input('k -> v'), table('k -> v: {value}')\n"
        f"self.target <= self.derive\n{STATEMENTS[statement]}"
    )
    for edits in product(EDITS, repeat=2):
        assert history(program(), edits) == history(program(evaluator="naive"), edits), edits
