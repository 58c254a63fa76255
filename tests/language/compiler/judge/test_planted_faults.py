"""The judge can fail: it finds each of several faults that the test plants in the compiler."""

from __future__ import annotations

import ast
from collections.abc import Callable
from typing import Any, NamedTuple

import pytest

from bloompy.language.compiler.desugaring import blocks, branches, builtin_calls, inlining, local_names
from tests.language.compiler.judge.drawing import random_program
from tests.language.compiler.judge.shrinking import shrunk
from tests.language.compiler.judge.test_idioms import program_of
from tests.language.compiler.judge.verdicts import Verdict, judge


class Fault(NamedTuple):
    """A wrong version of one function of the compiler. It gets the right function as its first argument.

    To save time, the test judges only the random programs that contain the text `needs`.
    """

    owner: Any
    name: str
    wrong: Callable[..., Any]
    needs: str

    def plant(self, monkeypatch: pytest.MonkeyPatch) -> None:
        right = getattr(self.owner, self.name)
        monkeypatch.setattr(self.owner, self.name, lambda *arguments: self.wrong(right, *arguments))


def without_reverse(right: Callable[..., ast.expr], calls: Any, call: ast.Call, *more: Any) -> ast.expr:
    keywords = [keyword for keyword in call.keywords if keyword.arg != "reverse"]
    return right(calls, ast.copy_location(ast.Call(call.func, call.args, keywords), call), *more)


FAULTS = {
    "else keeps the condition": Fault(blocks, "negated", lambda right, test: test, "else:"),
    "a nested continue skips nothing": Fault(blocks, "conditions_of", lambda right, path: [], "continue"),
    "a case has only its first test": Fault(branches, "all_of", lambda right, tests, at: right(tests[:1], at), "case (0,"),
    "a name comes from the wrong branch": Fault(
        local_names.LocalNames, "join", lambda right, names, test, then, otherwise: right(names, test, otherwise, then), "elif"
    ),
    "a variable hides a name in a named value": Fault(local_names.LocalNames, "is_needed", lambda right, names, name: False, " * "),
    "a helper ignores assignments in branches": Fault(inlining.Inliner, "_assign_in_branches", lambda *arguments: None, "+= 1"),
    "sorted ignores reverse": Fault(builtin_calls.BuiltinCalls, "_ordered", without_reverse, "reverse=True"),
}
COUNTED_LIST = ["values = [r.v for r in self.pairs]", "self.out <= (1, 0, len(values))"]
BRANCHES = ["for r in self.kv:", "    if r.v:", "        self.out <= row(r, no=2)", "    else:", "        self.out <= row(r, no=3)"]


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
def test_random_programs_show_a_planted_fault(fault: Fault, monkeypatch: pytest.MonkeyPatch) -> None:
    fault.plant(monkeypatch)
    programs = ((random_program(seed), seed) for seed in range(5000))
    failing = next(((text, seed) for text, seed in programs if fault.needs in text and judge(text, seed).verdict is Verdict.SILENT), None)
    assert failing is not None
    monkeypatch.undo()
    assert not judge(*failing).is_failure


def test_a_refusal_as_misleading_excuses_no_difference(monkeypatch: pytest.MonkeyPatch) -> None:
    text = program_of(["self.out <= (row(r, no=1) for r in self.pairs if not self.kv[r].v)", *BRANCHES])
    assert judge(text, seed=0).verdict is Verdict.MISLEADING
    FAULTS["else keeps the condition"].plant(monkeypatch)
    assert judge(text, seed=0).verdict is Verdict.SILENT


def test_a_crash_of_the_compiler_is_not_a_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(blocks, "negated")
    assert judge(program_of(BRANCHES), seed=0).verdict is Verdict.CRASHED


@pytest.mark.slow
def test_shrinking_keeps_only_the_lines_that_show_the_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    FAULTS["else keeps the condition"].plant(monkeypatch)
    body = shrunk(program_of(COUNTED_LIST + BRANCHES), seed=0).partition("def derive(self):\n")[2]
    assert [line.strip() for line in body.splitlines()] == ["for r in self.kv:", "if 1:", "pass", "else:", "self.out <= row(r, no=3)"]
