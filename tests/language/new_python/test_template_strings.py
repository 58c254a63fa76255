"""t-strings in the places that the idioms do not reach: columns, invariants, explanations and flows."""

import pytest

from bloompy import Bloom, agg, exec_source, interface, invariant, rule, scratch, table
from bloompy.errors import InvariantViolation, UnsupportedStatement
from bloompy_mr import Flow, files
from tests.flows.test_reuse import Committing


class Texts(Bloom):
    given = table("k, v")
    text = scratch("k, template")
    large = scratch("k")

    @rule
    def derive(self):
        self.text <= ((g.k, t"got {g.v}") for g in self.given)
        self.large <= (g.k for g in self.given if t"got {g.v!r:>3}".values > (5,))

    @invariant
    def nothing_is_negative(self):
        return (g for g in self.given if t"{g.v}".values < (0,))


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_view_of_t_strings_follows_its_table(evaluator):
    program = Texts(evaluator=evaluator)
    program.given.insert((1, 2), (3, 4))
    program.tick()
    program.given.delete((1, 2))
    program.tick()
    assert [(row.k, row.template.values) for row in program.text] == [(3, (4,))]
    program.given.insert((0, -1))
    with pytest.raises(InvariantViolation):
        program.tick()


KEEPING = """
from bloompy import Bloom, row, rule, scratch, table
class Keeping(Bloom):
    given = table("k, v")
    between = scratch("k -> v")
    kept = table("k, v")
    @rule
    def keep(self):
        for g in self.given:
            text = t"got {g.v}"
            self.between <= (g.k, text)
            self.kept <= HEAD
"""
HEADS = [
    "(g.k, text)",
    "row(g, v=text)",
    "(g.k, (1, text))",
    '(g.k, t"")',
    "(g.k, text if g.k else None)",
    "self.between",
    "(g.k, self.between[g.k].v)",
    "((v, k) for k, v in self.between)",
]


def test_a_recursive_view_takes_no_t_string():
    with pytest.raises(UnsupportedStatement, match="the recursive view 'between' cannot hold a t-string"):
        exec_source(KEEPING.replace("self.kept <= HEAD", "self.between <= ((-b.k, b.v) for b in self.between)"))


@pytest.mark.parametrize("head", HEADS)
def test_a_table_takes_the_values_of_a_t_string_but_not_itself(head):
    exec_source(KEEPING.replace("HEAD", "(g.k, text.values)"))
    with pytest.raises(UnsupportedStatement, match="the table 'kept' cannot hold a t-string"):
        exec_source(KEEPING.replace("HEAD", head))


def test_an_explanation_shows_a_t_string_as_one():
    program = Texts(provenance=True)
    program.given.insert((1, 2))
    program.tick()
    explanation = str(program.why_not("large", (1,)))
    assert 't"got {g.v!r:>3}"' in explanation
    assert "Interpolation" not in explanation


def test_an_explanation_does_not_blame_only_names_for_a_view_of_t_strings():
    program = Texts(provenance=True)
    program.given.insert((1, 2), (3, 6))
    program.tick()
    program.given.delete((1, 2))
    program.tick()
    with pytest.warns(UserWarning, match="or a view holds a value that equals only itself, such as a t-string"):
        assert "given(k=3, v=6)" in str(program.why("large", (3,)))


class Counts(Flow):
    given = files("given.csv", "x: int")
    result = interface.output("values -> count")

    @rule
    def derive(self):
        self.result <= ((t"{g.x % 2}".values, agg.count()) for g in self.given)


def test_the_tasks_of_a_flow_evaluate_t_strings(tmp_path):
    (tmp_path / "given.csv").write_text("x\n1\n2\n3\n")
    flow = Counts(given=tmp_path / "given.csv")
    flow.run(small=0, work=tmp_path / "work", on=Committing(tmp_path / "jobs"))
    assert flow.result.rows() == {((0,), 1), ((1,), 2)}
