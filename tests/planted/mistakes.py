"""Finds the places where a small mistake can be planted, and edits the source."""

from __future__ import annotations

import ast
import random
from collections.abc import Iterable, Iterator

import attrs

from tests.planted.measurement import Measurement

_WRONG_COMPARISONS = {
    ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt, ast.Eq: ast.NotEq, ast.NotEq: ast.Eq, ast.In: ast.NotIn, ast.NotIn: ast.In,
}  # fmt: skip
_RULE_DECORATORS = ("rule", "bootstrap", "migration", "invariant")


@attrs.frozen(order=True)
class Mistake:
    """An edit that replaces one expression in a function.

    Attributes:
        start, end: the lines and columns of the expression, as `ast` counts them.
        needed_line: a test can only notice the mistake if it runs this line.
    """

    file: str
    start: tuple[int, int]
    end: tuple[int, int]
    right: str
    wrong: str
    needed_line: int

    def __str__(self) -> str:
        return f"{self.file}:{self.start[0]}:{self.start[1]}: {self.right} => {self.wrong}"


def mistakes_in(file: str, source: str) -> Iterator[Mistake]:
    """Yield each possible mistake: a wrong comparison, a forgotten condition, a branch that is never taken, or a forgotten call."""

    def replacing(right: ast.expr, wrong: ast.expr | bool | None, needed_line: int) -> Mistake:
        wrong_text = ast.unparse(wrong) if isinstance(wrong, ast.expr) else repr(wrong)
        start, end = (right.lineno, right.col_offset), (right.end_lineno, right.end_col_offset)
        return Mistake(file, start, end, ast.unparse(right), wrong_text, needed_line)

    for node in (node for function in _plain_functions(ast.parse(source).body) for node in ast.walk(function)):
        match node:
            case ast.Compare(left, [operator, *others], operands) if type(operator) in _WRONG_COMPARISONS:
                yield replacing(node, ast.Compare(left, [_WRONG_COMPARISONS[type(operator)](), *others], operands), node.lineno)
            case ast.BoolOp(operator, [*_, last]):
                yield replacing(last, isinstance(operator, ast.And), last.lineno)
            case ast.If(test, [first, *_]):
                yield replacing(test, False, first.lineno)
            case ast.Expr(ast.Call() as call):
                yield replacing(call, None, call.lineno)


def _plain_functions(block: list[ast.stmt]) -> Iterator[ast.stmt]:
    """Yield the functions and methods in a block, except in classes with rules. Those are compiled from the file, which we don't edit."""
    for statement in block:
        if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
            yield statement
        elif isinstance(statement, ast.ClassDef):
            decorators = [ast.unparse(decorator) for member in statement.body for decorator in getattr(member, "decorator_list", ())]
            if not any(decorator.startswith(_RULE_DECORATORS) for decorator in decorators):
                yield from _plain_functions(statement.body)


def draw_mistakes(measurement: Measurement, area: str, count: int, chance: random.Random) -> list[Mistake]:
    """Draw mistakes in a folder of the source, among those that any test reaches."""
    files = {path.relative_to(measurement.clone).as_posix(): path for path in sorted((measurement.clone / area).rglob("*.py"))}
    possible = [
        mistake
        for file, path in files.items() if str(path) in measurement.offsets
        for mistake in mistakes_in(file, path.read_text(encoding="utf-8"))
        if measurement.marks[measurement.number_of(file, mistake.needed_line)]
    ]  # fmt: skip
    chance.shuffle(possible)
    drawn = list[Mistake]()
    for mistake in possible:
        # Two edits of one expression couldn't be planted together.
        if len(drawn) < count and not any(_overlap(mistake, other) for other in drawn):
            drawn.append(mistake)
    return drawn


def _overlap(one: Mistake, other: Mistake) -> bool:
    return one.file == other.file and one.start < other.end and other.start < one.end


def with_mistakes(source: str, mistakes: Iterable[Mistake]) -> str:
    """Return the source of a file with some mistakes. All lines keep their numbers."""
    lines = source.encode().split(b"\n")  # `ast` counts columns in bytes.
    for mistake in sorted(mistakes, reverse=True):
        (first, start_column), (last, end_column) = mistake.start, mistake.end
        edited = lines[first - 1][:start_column] + f"({mistake.wrong}{'\n' * (last - first)})".encode() + lines[last - 1][end_column:]
        lines[first - 1 : last] = edited.split(b"\n")
    return b"\n".join(lines).decode()
