"""Conditions of rules, and the text of a file without one of them."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

from attrs import frozen

RULE_DECORATORS = {"rule", "bootstrap", "migration", "invariant"}


@frozen
class Condition:
    """One `if` of a rule, or one of the sides of its `and`.

    The condition of a block goes for all its statements at once. In `if a or b: continue`, each side of the `or` is a condition.

    Attributes:
        file: from the root of the repository.
        line: where it begins.
        text: it, on one line.
        whole: bytes of the file to take out, from and to.
        rest: what stands there without it.
    """

    file: str
    line: int
    text: str
    whole: tuple[int, int]
    rest: str

    @property
    def name(self) -> str:
        """It without its line, which changes with every edit above."""
        return f"{self.file}: {self.text}"

    def taken_out(self, root: Path) -> None:
        """Write its file without it."""
        source = (root / self.file).read_bytes()
        (root / self.file).write_bytes(source[: self.whole[0]] + self.rest.encode() + source[self.whole[1] :])


def conditions(root: Path, file: str) -> Iterator[Condition]:
    """Those of a file, in its order."""
    source = (root / file).read_bytes()
    starts = [0]
    for line in source.splitlines(keepends=True):
        starts.append(starts[-1] + len(line))

    def span(node: ast.expr) -> tuple[int, int]:
        assert node.end_lineno is not None
        assert node.end_col_offset is not None
        return starts[node.lineno - 1] + node.col_offset, starts[node.end_lineno - 1] + node.end_col_offset

    def text(node: ast.expr) -> str:
        return " ".join(source[slice(*span(node))].decode().split())

    for test, is_exit in _tests(ast.parse(source)):
        operator, joiner, neutral = (ast.Or, " or ", "False") if is_exit else (ast.And, " and ", "True")
        sides = test.values if isinstance(test, ast.BoolOp) and isinstance(test.op, operator) else [test]
        for side in sides:
            others = joiner.join(f"({text(other)})" for other in sides if other is not side)
            yield Condition(file, side.lineno, text(side), span(test), others or neutral)


def _tests(node: ast.AST, is_in_rule: bool = False) -> Iterator[tuple[ast.expr, bool]]:
    """Yield the tests of all comprehensions, and of the blocks in rule methods. Each comes with whether it skips the lines below it."""
    match node:
        case ast.FunctionDef():
            is_in_rule = any(ast.unparse(decorator).partition("(")[0] in RULE_DECORATORS for decorator in node.decorator_list)
        case ast.comprehension():
            yield from ((test, False) for test in node.ifs)
        case ast.If() if is_in_rule:
            yield node.test, isinstance(node.body[-1], ast.Continue | ast.Return)
        case ast.match_case(guard=ast.expr() as guard) if is_in_rule:
            yield guard, False
    for child in ast.iter_child_nodes(node):
        yield from _tests(child, is_in_rule)
