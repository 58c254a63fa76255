"""The errors and warnings of blocks, named lists and flags point at their lines, and their hints work. `blocks.txt` has the cases."""

import warnings
from pathlib import Path

import pytest

from bloompy import exec_source
from bloompy.errors import RuleError, UnsupportedStatement
from tests.errors.case_files import check_said

CLASS_HEAD = """\
from bloompy import *

class Shop(Bloom):
    __batch__ = "all"
    request = channel("@shop, client, key -> amount")
    reply = channel("@client, key")
    timer = periodic(1)
    stock = table("key -> amount")
    spent = table("client, key -> amount", default=0)
    count = table("-> value", default=0)
    role = table("-> name, term")
    paused = table("-> on", default=False)
    view = scratch("-> value")
    item = scratch("key")
    out = scratch("a, b")

    def is_full(self):
        return self.count.value > 9

    @rule
    def serve(self):
"""
CASES = dict(case.strip().split("\n", 1) for case in Path(__file__).with_name("blocks.txt").read_text(encoding="utf-8").split("\n== ")[1:])
COUNTER = ["for r in self.request:", "    self.count <+- (self.count.value + 1,)"]


def complaints(body, rest=""):
    """Define the class with these lines in its method. Return each error and warning, with the index of its line."""
    first_line = CLASS_HEAD.count("\n") + 1
    with warnings.catch_warnings(record=True, action="always", category=SyntaxWarning) as caught:
        try:
            exec_source(CLASS_HEAD + "".join(f"        {line}\n" for line in body) + rest)
        except RuleError as first:
            return [(error.lineno - first_line, error) for error in (first, *first.others)]
    return [(warning.lineno - first_line, warning.message) for warning in caught if warning.category is SyntaxWarning]


@pytest.mark.slow
@pytest.mark.parametrize("title", CASES)
def test_a_method_gets_exactly_the_marked_complaints(title):
    for version in CASES[title].split("\nfixed:\n"):
        lines = [line.partition("  => ") for line in version.splitlines()]
        expected = {index: text for index, (_, _, text) in enumerate(lines) if text}
        actual = complaints([code for code, _, _ in lines])
        assert [index for index, _ in actual] == [*expected], actual
        for index, complaint in actual:
            check_said(complaint, expected[index])


def test_a_class_reports_the_mistakes_of_all_its_methods():
    rest = "    @rule\n    def second(self):\n        self.out <= self.stok\n"
    rest += "    def third(self):\n        if self.timer:\n            self.out <= (1, 2)\n"
    actual = complaints(["self.out <= (1, 2, 3)", "while True: pass"], rest)
    assert [index for index, _ in actual] == [0, 1, 4, 7]


def test_one_input_in_each_tick_ends_the_warning_until_a_subclass_takes_all_again():
    declaration = '    __batch__ = "message"\n'
    assert complaints(COUNTER, declaration) == []
    [(_, warning)] = complaints(COUNTER, declaration + 'class Busy(Shop):\n    __batch__ = "all"\n')
    assert "both see the old count" in str(warning)


def test_a_subclass_does_not_repeat_a_warning():
    assert len(complaints(COUNTER, "class Branch(Shop):\n    pass\n")) == 1


def test_a_subclass_that_turns_a_flag_off_is_refused():
    subclass = "class Branch(Shop):\n    @rule\n    def off(self):\n        self.view <= (None,)\n"
    [(_, error)] = complaints(["if self.view:", "    self.out <= (1, 2)"], subclass)
    check_said(error, "MisleadingRule: whatever its value")


@pytest.mark.slow
def test_names_that_double_their_size_are_refused():
    doubling = [f"    n{i + 1} = n{i} + n{i}" for i in range(60)]
    [(_, error)] = complaints(["for r in self.request:", "    n0 = r.amount", *doubling, "    self.out <= (0, n60)"])
    assert isinstance(error, UnsupportedStatement)
    assert "more than 10,000 parts" in error.message
