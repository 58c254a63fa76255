"""The syntax of newer Pythons means in a rule what it means in Python. Each Python takes the tables of idioms that it can parse."""

import sys
from pathlib import Path

import pytest

from bloompy import Bloom, rule, scratch, table
from bloompy.errors import DeclaredTwice
from bloompy.language.ir.printer import rule_text
from tests.language.compiler.judge.compiled_run import compiled, compiled_ticks
from tests.language.compiler.judge.declarations import random_ticks
from tests.language.compiler.judge.test_idioms import check_idiom, program_of
from tests.language.compiler.printing import written
from tests.stories import stories

TABLES = [path for path in sorted(Path(__file__).parent.glob("idioms_py3*.txt")) if int(path.stem[-2:]) <= sys.version_info.minor]
IDIOMS = {heading: lines for path in TABLES for heading, lines in stories(path).items()}


@pytest.mark.parametrize("heading", IDIOMS)
def test_an_idiom_gets_its_verdict(heading):
    check_idiom(heading, IDIOMS[heading])


@pytest.mark.parametrize("heading", [heading for heading in IDIOMS if heading.endswith("-> same")])
# No two t-strings are equal. So the evaluator cannot find an old one in a view, and explanations warn of that.
@pytest.mark.filterwarnings("ignore:.* a view holds a value that equals only itself")
def test_an_idiom_is_printed_and_explained_and_both_evaluators_agree(heading):
    cls, _ = compiled(program_of(IDIOMS[heading]))
    for compiled_rule in written(cls.program_ir):
        compile(rule_text(compiled_rule, cls.program_ir), "<printed>", "exec")
    ticks = random_ticks(1)[:3]
    program = cls(provenance=True)
    assert list(compiled_ticks(program, ticks)) == list(compiled_ticks(cls(evaluator="naive"), ticks))
    for row in program.out:
        assert "Rules.derive" in str(program.why("out", row))


def test_a_generic_class_with_a_generic_rule_method():
    class Named[T](Bloom):
        given = table("x")
        result = scratch("x, name")

        def __size(self):
            return len(self.given)

        @rule
        def derive[U](self):
            self.result <= ((g.x + self.__size(), f"{T}{U}") for g in self.given)

    class Extended[V](Named[V]):
        @rule
        def derive(self):
            super().derive()
            self.result <= (0, V.__name__)

    program = Extended[int]()
    program.given.insert(1)
    program.tick()
    assert program.result.rows() == {(2, "TU"), (0, "V")}


def test_a_generic_class_cannot_declare_a_name_twice():
    with pytest.raises(DeclaredTwice):

        class Twice[T](Bloom):
            given = table("x")
            given = table("y")  # noqa: PIE794 - this is the mistake
