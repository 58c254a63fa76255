"""The prompt keeps what was typed, so classes can be defined there, over several inputs."""

from textwrap import indent

import pytest

from tests.language.compiler.test_sources import PROGRAM, run

pytestmark = pytest.mark.slow

SCALED = """class Scaled(Base):
    @rule
    def scale(self):
        self.result <= (self.factor() * math.floor(g.x) + 1 for g in self.given)
"""
INPUTS = [
    "import math; from bloompy import *",
    "class Base(Bloom):\n    given = table('x')\n    result = scratch('x')\n    def factor(self): return 10 * len(self.given)\n",
    "def show():\n    p = Scaled(provenance=True)\n    p.given.insert(3)\n    p.tick()\n    print(p.why('result', *p.result))\n",
    SCALED,
    "show()",
    SCALED.replace("+ 1", "+ 2"),
    "show()",
    SCALED.replace("g.x", "g.y"),
    "class Twice(Bloom):\n    given = table('x')\n    given = table('y')\n",
]
NEW_PROMPT = f"""
from _pyrepl.console import InteractiveColoredConsole
console = InteractiveColoredConsole(globals())
for number, text in enumerate({INPUTS!r}):
    name = f"<python-input-{{number}}>"
    console.runsource(text, name)
"""
"""Runs the inputs as the prompt of a terminal does."""


@pytest.mark.parametrize("arguments", [("-q", "-i"), ("-c", NEW_PROMPT)], ids=["basic", "new"])
def test_classes_are_defined_and_redefined_at_the_prompt(arguments):
    done = run(*arguments, given="\n".join(INPUTS) + "\n")
    for shown in ("result(x=31)", "result(x=32)", "len(self.given) = 1"):
        assert shown in done.stdout, done.stderr
    for shown in ("has no column 'y'", "math.floor(g.y)", "Twice.given is declared twice"):
        assert shown in done.stderr


def test_the_text_of_a_command_is_found_as_python_has_compiled_it():
    done = run("-Bc", indent(PROGRAM, "  "))
    assert done.stdout == "[(6,)]\n", done.stderr
