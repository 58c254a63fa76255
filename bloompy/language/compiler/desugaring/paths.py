"""The *path* of a statement: the loops, conditions and assignments that Python would pass on its way there."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from attrs import frozen

from bloompy.language.compiler.desugaring.templates import Clause


@frozen
class Test:
    """A rewritten condition. `is_else` marks the opposite of a written one, which leads to an `else` or past a `continue`."""

    condition: ast.expr
    is_else: bool = False


@frozen
class Assignment:
    """A name, and the rewritten expression that a line of a block gives it."""

    name: str
    value: ast.expr
    at: ast.stmt


type Step = ast.comprehension | Test | Assignment
type Path = tuple[Step, ...]


def clauses_of(path: Path) -> list[Clause]:
    """Return the loops and conditions of a path."""
    return [step.condition if isinstance(step, Test) else step for step in path if not isinstance(step, Assignment)]


def conditions_of(path: Path) -> list[ast.expr]:
    """Return the conditions of a path, with each `and` taken apart."""
    return [part for step in path if isinstance(step, Test) for part in conjuncts(step.condition)]


def conjuncts(test: ast.expr) -> Iterator[ast.expr]:
    """Yield `a` and `b` for `a and b`, and any other condition itself."""
    if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And):
        for operand in test.values:
            yield from conjuncts(operand)
    else:
        yield test
