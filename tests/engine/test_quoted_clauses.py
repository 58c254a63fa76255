"""`why` and `why_not` show clauses as their author wrote them. The judge parses the source by itself, and compares.

    python -m tests.engine.test_quoted_clauses 300      counts the misquoted clauses of our programs, and of 300 random ones
"""

from __future__ import annotations

import ast
import importlib
import inspect
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

import pytest

from bloompy import Bloom, BloomError
from bloompy.base.source_span import written_span
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler.quoting.written_clauses import WrittenClauses, written_name
from bloompy.language.compiler.source_lookup import lines_of
from bloompy.language.ir.nodes import Exists, Program, Rule
from bloompy_paxos import MultiPaxos
from tests.language.compiler.judge.compiled_run import compiled
from tests.language.compiler.judge.drawing import random_program
from tests.language.compiler.judge.outlining import outlined
from tests.layers.test_overrides import our_classes

ADDED_WORDS = re.compile(
    r"if not \((.*)\)|(?:not skipped|no return|a return) in \((.*) …\)|not \((case .*)\)|the alternative (.*) (?:matches|does not match)"
    r"|(?:if not|if|not|the \w+ of) (.*)|(.*)"
)


@lru_cache(maxsize=256)
def squeezed(source: str) -> str:
    """Return code without its comments, spaces and round brackets, which differ when lines are joined."""
    return re.sub(r"[\s()]", "", re.sub(r"\s# .*", "", source))


parsed = lru_cache(maxsize=8)(ast.parse)


def is_quote(shown: str, sources: list[str]) -> bool:
    """Return whether a text is a piece of the sources, apart from the few words that answers put around it."""
    if shown.startswith("nothing "):
        return all(is_quote(clause, sources) for clause in re.split(r" (?=for |if )", re.sub("^nothing (in )?", "", shown)))
    return any(squeezed(next(filter(None, ADDED_WORDS.fullmatch(shown).groups()))) in squeezed(source) for source in sources)


def requirements(test: ast.expr, holds: bool) -> set[tuple[str, bool]]:
    """Take a condition apart into the operands that must be true or false for it to have this truth."""
    if isinstance(test, ast.UnaryOp) and isinstance(test.op, ast.Not):
        return requirements(test.operand, not holds)
    if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And) == holds:
        return {part for operand in test.values for part in requirements(operand, holds)}
    return {(ast.unparse(test), holds)}


def conditions_around(rule: Rule, node: ast.AST) -> Iterator[tuple[str, bool]]:
    """Yield what the `if` statements around a rule require, and those above it that only skip it."""
    for field in ("body", "orelse", "cases"):
        skipping = set()
        for inner in getattr(node, field, ()):
            first, last = (inner.pattern, inner.body[-1]) if field == "cases" else (inner, inner)
            if first.lineno <= rule.span.line <= last.end_lineno:
                yield from skipping | (requirements(node.test, field == "body") if isinstance(node, ast.If) else set())
                yield from conditions_around(rule, inner)
            elif isinstance(inner, ast.If) and isinstance(inner.body[-1], ast.Continue | ast.Return):
                skipping |= requirements(inner.test, False)


def verdicts(rule: Rule, program: Program) -> Iterator[tuple[bool, str]]:
    """Yield for each text that answers can show of a rule, and for each that they must show, whether it is right."""
    written = WrittenClauses(rule, program)
    files = {rule.span.file, program.by_name[rule.head].span.file, *(clause.span.file for clause in written.clauses), *(written_span(node.span).file for node in expressions(rule.query))}
    files |= {written_span(node.body[0].span).file for node in expressions(rule.query) if isinstance(node, Exists)}
    sources = ["".join(lines_of(file)) for file in files]
    texts = [clause.text for clause in written.clauses if clause.text != "only once per store"]  # That is a decorator.
    absences = [written.absence(node) for node in expressions(rule.query) if isinstance(node, Exists)]
    head = program.by_name[rule.head]
    for text in (*texts, *absences, *written.variables.values(), *([written_name(head)] if head.kind == "temporary" else ())):
        yield is_quote(text, sources), f"{rule.place} shows `{text}`"
    if head.kind != "temporary" and not any(program.by_name[clause.collection].form for clause in rule.query.body if hasattr(clause, "collection")):
        shown = {part for text in texts if text.startswith("if ") for part in requirements(ast.parse(f"({text[3:]})").body[0].value, True)}
        for condition in conditions_around(rule, parsed("".join(lines_of(rule.span.file)))):
            # In a helper, the arguments of a call may decide a condition, which is then no clause.
            is_decided = hasattr(rule.span, "call") and (condition[0], not condition[1]) not in shown
            yield condition in shown or is_decided, f"{rule.place} needs {condition}, but shows {texts}"


def judged(classes) -> list[tuple[bool, str]]:
    programs = [cls.program_ir.written for cls in classes]
    rules = {(rule.span, rule.head, rule.query): (rule, program) for program in programs for rule in program.rules}
    own = [(rule, program) for rule, program in rules.values() if rule.head and rule.scope and rule.statement >= 0 and not rule.made]
    return [verdict for rule, program in own for verdict in verdicts(rule, program)]


def judged_random_program(seed: int) -> list[tuple[bool, str]]:
    text = random_program(seed)
    with suppress(BloomError):  # The compiler refuses a few of them.
        return judged([compiled(outlined(text, seed) if seed % 2 else text)[0]])
    return []


def mistakes(all_verdicts: list[tuple[bool, str]]) -> list[str]:
    return [text for is_right, text in all_verdicts if not is_right]


@pytest.mark.slow
def test_the_clauses_of_paxos_are_quoted():
    all_verdicts = judged([MultiPaxos])
    assert not mistakes(all_verdicts)
    assert len(all_verdicts) > 1_000


@pytest.mark.slow
@pytest.mark.campaign(size=20, regressions=[810452077, 652232886])
def test_the_clauses_of_random_methods_are_quoted(seeds):
    for seed in seeds:
        assert not mistakes(judged_random_program(seed)), seed


@pytest.mark.slow
@pytest.mark.parametrize(
    "pattern", ["(0, r) | (r, 1)", "(0, r) | (1, r) | (r, 2)", "[r, *_] | int(r)", "(0, 1) as r", "((0 as r) | (1 as r), _)", "(0, r) | r"]
)
@pytest.mark.parametrize("use", ["r", "len(self.seen(k=r))"])
def test_the_alternative_that_gives_a_name_its_value_is_quoted(pattern, use):
    body = f"match min(((x.k, x.v) for x in self.ask), default=(0, 1)):\n   case {pattern}: self.out <= (1, 2, {use})"
    program, _ = compiled(f"class Rules(Declared):\n @rule\n def derive(self):\n  {body}\n")
    all_verdicts = judged([program])
    assert all_verdicts
    assert not mistakes(all_verdicts)


@pytest.mark.parametrize(("old", "new"), [("if not (", "if ("), ("self.members", "bool(self.members)"), ("for a ", "for some_a ")])
def test_the_judge_finds_a_misquote(old, new, monkeypatch):
    body = "for a in self.ask:\n   if a.k > 1: continue\n   if self.members: self.view <= a"
    program, _ = compiled(f"class Rules(Declared):\n @rule\n def derive(self):\n  {body}\n")
    assert not mistakes(judged([program]))
    quoted = WrittenClauses._quoted
    monkeypatch.setattr(WrittenClauses, "_quoted", lambda *arguments: quoted(*arguments).replace(old, new))
    assert mistakes(judged([program]))


def classes_with_bugs() -> Iterator[type[Bloom]]:
    for file in sorted(Path(__file__).parents[1].glob("bugs/*/*.py")):
        module = importlib.import_module(f"tests.bugs.{file.parent.name}.{file.stem}")
        yield from (cls for _, cls in inspect.getmembers(module, inspect.isclass) if issubclass(cls, Bloom))


if __name__ == "__main__":
    results = judged([*our_classes(), *classes_with_bugs()])
    results += [verdict for seed in range(int(sys.argv[1])) for verdict in judged_random_program(seed)]
    print(*mistakes(results), f"{len(mistakes(results))} of {len(results):,} texts are not as written", sep="\n")
