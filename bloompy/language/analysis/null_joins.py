"""Finds joins on columns that may both be None.

In bloompy None equals None, as in Python, so two rows with None match. In SQL, two NULLs would not match.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import NoneType
from typing import get_args

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.language.ir.nodes import Condition, Const, Expression, Field, Program, Python, RowVariable, Rule, Scan, Variable
from bloompy.language.ir.walk import walk

_KEEPS_NONE = frozenset({"_0 != _1", "_0 not in _1"})
"""The templates of conditions that are true for None, unless the other operand is None itself."""


@frozen
class NullJoin:
    """A join condition `left == right` in which both columns may be None.

    Attributes:
        left, right: the two columns as the rule writes them, such as "x.owner".
        rule: the rule that has the condition.
        span: where the condition is in the source.
    """

    left: str
    right: str
    rule: Rule
    span: Span

    @property
    def message(self) -> str:
        """The text of the finding."""
        return f"None equals None: {self.left} == {self.right} also joins rows in which both are None"

    @property
    def hint(self) -> str:
        """The fix to suggest."""
        return f'add "if {self.left} is not None"; if you mean that they match, compare tuples: ({self.left},) == ({self.right},)'


def find_null_joins(program: Program) -> Iterator[NullJoin]:
    """Yield each join on two columns that may both be None.

    A join is skipped if another condition of its rule may exclude None. Inner modules are skipped too.
    """
    for rule in program.rules:
        if rule.module:
            continue
        scans = {i: clause for i, clause in enumerate(rule.query.body) if isinstance(clause, Scan)}
        # Maps each column that may be None to the position of its scan.
        optional = {column: i for i, scan in scans.items() for column in _optional(scan, program)}
        tests = [(clause, _compared(clause.test)) for clause in rule.query.body if isinstance(clause, Condition)]
        # We assume that a condition other than a join filters out None, unless we know that the condition is true for None.
        checked = {name for clause, sides in tests if not sides and not _keeps_none(clause.test) for name in _columns(clause.test)}
        for clause, sides in tests:
            if len(sides) == 2 and optional.keys() >= set(sides):
                left, right = sides
                if optional[left] != optional[right] and not checked & set(sides):
                    yield NullJoin(left, right, rule, clause.span)


def _optional(scan: Scan, program: Program) -> Iterator[str]:
    """Yield the columns of a scan whose type allows None.

    Each column is spelled as in the rule: as "x.name", or as a plain variable if the rule unpacks the row.
    """
    for i, column in enumerate(program.schemas[scan.collection].columns):
        if NoneType in get_args(column.type):
            yield f"{scan.target}.{column.name}" if isinstance(scan.target, str) else str(scan.target[i])


def _compared(test: Expression) -> tuple[str, ...]:
    """Return the two columns of a condition `column == column`, or () for any other condition."""
    if isinstance(test, Python) and test.template == "_0 == _1":
        names = [name for part in test.parts if isinstance(part, Field | Variable) for name in _columns(part)]
        return tuple(names) if len(names) == 2 else ()
    return ()


def _keeps_none(test: Expression) -> bool:
    """Return whether we know that this condition is true for None, as `x != 3` is."""
    return isinstance(test, Python) and test.template in _KEEPS_NONE and Const(None) not in test.parts


def _columns(expression: Expression) -> Iterator[str]:
    """Yield each column and variable that an expression uses, as the rule writes it."""
    for node in walk(expression):
        match node:
            case Field(RowVariable(row), name):
                yield f"{row}.{name}"
            case Variable(name):
                yield name
