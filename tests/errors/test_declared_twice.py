"""Nothing that a class body declares is lost in silence to a second binding of its name; what Python people do on purpose goes on."""

from __future__ import annotations

import pytest

from bloompy import Bloom, exec_source, rule, scratch, table
from bloompy.errors import DeclaredTwice

HEAD = "from bloompy import *\nimport bloompy as b, typing, abc\nON = True\ndef made(schema):\n    return table(schema)\n"
CLASS = "class P(Bloom):\n    a = table('x')\n    limit = param(3)\n"

LOST = [
    "@rule\ndef r(self): 'one'\n@rule\ndef r(self): 'two'  # second",
    "@invariant\ndef r(self): 'one'\n@rule\ndef r(self): 'two'  # second",
    "@bootstrap\ndef r(self): 'one'\n@b.bootstrap\ndef r(self): 'two'  # second",
    "@invariant(scope='cluster')\ndef r(self): 'one'\n@invariant\ndef r(self): 'two'  # second",
    "@rule\ndef _(self): 'one'\n@rule\ndef _(self): 'two'  # second",
    "@rule\ndef a(self): 'hides a table'  # second",
    "@rule\ndef limit(self): 'hides a param'  # second",
    "@rule\ndef r(self): 'one'\ndef r(self): 'no rule'  # second",
    "a = table('x, y')  # second",
    "a = None  # second",
    "a: object = scratch('x')  # second",
    "limit = 4  # second",
    "def a(self): 'a method'  # second",
    "class a: 'a class'  # second",
    "import os as a  # second",
    "(a, c) = (1, 2)  # second",
    "c = made('x')\nc = made('y')  # second",
    "def c(self): 'a method'\nc = table('x')  # second",
    "c = b.interface.input('x')\nc = b.interface.output('x')  # second",
    "c = lattice.lset()\nc = lattice.lmax()  # second",
    "c, d = table('x'), table('y')\nd = table('z')  # second",
    "if ON:\n    c = table('x')\n    c = table('y')  # second",
    "if ON:\n    c = table('x')\nc = table('y')  # second",
    "try:\n    c = module(Kvs)\nexcept NameError:\n    c = table('x')\nc = table('y')  # second",
]


@pytest.mark.slow
@pytest.mark.parametrize("body", LOST)
def test_a_declaration_that_would_be_lost_is_an_error_that_names_both_places(body):
    text = HEAD + CLASS + "".join(f"    {line}\n" for line in body.splitlines())
    with pytest.raises(DeclaredTwice, match=r"^\[BLM105\] P\.\w+ is declared twice: the declaration at rules\.py:\d+ would be lost") as caught:
        exec_source(text, name="rules.py")
    lines = text.splitlines()
    assert lines[caught.value.lineno - 1].endswith("# second")
    first = int(str(caught.value).split("rules.py:")[1].split()[0])
    name = str(caught.value).split("P.")[1].split()[0]
    assert name in lines[first - 1]
    assert first < caught.value.lineno


KEPT = [
    "if ON:\n    c = table('x')\nelse:\n    c = table('y')",
    "if ON:\n    a = table('x', durable=True)",
    "try:\n    c = table('x')\nexcept NameError:\n    c = table('y')",
    "if ON:\n    @rule\n    def r(self): 'one'\nelse:\n    @rule\n    def r(self): 'two'",
    "@property\ndef size(self): return 1\n@size.setter\ndef size(self, value): pass",
    "@typing.overload\ndef f(self, x: int) -> int: ...\n@typing.overload\ndef f(self, x: str) -> str: ...\ndef f(self, x): return x",
    "def f(self): return 1\ndef f(self): return 2",
    "top = 5\ntop = param(top)",
    "c = made('x')\nc = (lambda one: one)(c)",
    "c = table('x')\ndel c\nc = table('y')",
    "c: object\nc = table('x')",
    "for name in ('c', 'd'):\n    vars()[name] = table('x')",
    "class Inner(Bloom):\n    a = table('x')\n    @rule\n    def r(self): 'its own'\n@rule\ndef r(self): 'ours'",
    "n = 1\nn = 2",
]


@pytest.mark.parametrize("body", KEPT)
def test_choices_and_what_goes_on_with_the_first_are_no_error(body):
    exec_source(HEAD + CLASS + "".join(f"    {line}\n" for line in body.splitlines()))


def test_a_subclass_overrides_and_a_class_is_made_again():
    def made() -> type[Bloom]:
        class Base(Bloom):
            a = table("x")
            b = scratch("x")

            @rule
            def rules(self):
                self.b <= self.a

        class Sub(Base):
            @rule
            def rules(self):
                self.b <= (x.x + 1 for x in self.a)

        return Sub

    assert made() is not made()


def test_a_class_of_another_metaclass_and_one_without_source_are_read_as_well():
    with pytest.raises(DeclaredTwice, match="would be lost"):
        exec_source("from bloompy import *\nimport abc\nclass P(Bloom, abc.ABC):\n    a = table('x')\n    a = table('y')\n")
    namespace: dict[str, type[Bloom]] = {}
    exec("from bloompy import *\nclass P(Bloom):\n    a = table('x')\n    a = table('y')\n", namespace)
    assert namespace["P"]().a.schema.names == ("y",)
