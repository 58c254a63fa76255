"""Rules that are printed in the place of those that were written."""

from __future__ import annotations

import ast
import re
from typing import Any

from attrs import evolve

from bloompy import exec_source
from bloompy.language.ir.inlined_subqueries import with_lookups
from bloompy.language.ir.nodes import Program, Rule
from bloompy.language.ir.printer import rule_text
from bloompy.language.ir.rewrite import rebuild


def written(program: Program) -> list[Rule]:
    """The rules of a class without those of inner modules."""
    parts = {one.name for one in program.collections if one.form}  # of a rule that has a value such as `len(…)`
    return [one for one in program.rules if not one.module and one.statement >= 0 and one.head not in parts]


def _numbered(program: Program) -> list[Rule]:
    """The same without numbers of statements, and with some for the collections that values such as `len(…)` stand for: they are named as these were written."""
    numbers = {one.name: f"{number}" for number, one in enumerate(one for one in program.collections if one.form)}

    def change(node: Any) -> Any:
        return evolve(node, collection=numbers[node.collection]) if getattr(node, "collection", "") in numbers else node

    return [evolve(rebuild(with_lookups(one, "", program), change), scope="", statement=0) for one in written(program)]


def check_printed(text: str, name: str = "P") -> None:
    """Hold what the printed rules of a class mean against what was written."""
    program = exec_source(text)[name].program_ir
    statements: dict[tuple[int, int], list[str]] = {}
    for one in written(program):
        statements.setdefault((one.span.line, one.span.end_line), []).append(rule_text(one, program))
    lines = text.splitlines()
    known = {line for first, last in statements for line in range(first, last + 1)}
    [definition] = [node for node in ast.parse(text).body if isinstance(node, ast.ClassDef) and node.name == name]
    for number in range(definition.lineno, definition.end_lineno + 1):
        # A name that is only read as a value is no rule: rules have the value in its place.
        if re.match(r" {8}\w+ = ", lines[number - 1]) and number not in known:
            lines[number - 1] = ""
    for (first, last), printed in sorted(statements.items(), reverse=True):
        if len(printed) > 1:  # a list of rows, each of which is a rule
            printed = [f"{printed[0].split(' (')[0]} [{', '.join('(' + one.split(' (', 1)[1] for one in printed)}]"]
        indent = lines[first - 1][: -len(lines[first - 1].lstrip())]
        lines[first - 1 : last] = [indent + printed[0]]
    again = exec_source("\n".join(lines))[name].program_ir
    for one, first, second in zip(written(program), _numbered(program), _numbered(again), strict=True):
        assert first == second, rule_text(one, program)
