"""Finds the columns that hold time stamps. Reports and pictures fold the steps that differ only in them.

The values cannot tell, because an amount may grow exactly as the clock does. So we look where the rules take each column from.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from bloompy.engine.provenance.answers import Fact
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.ir.aggregate_kinds import CHOOSING
from bloompy.language.ir.nodes import Aggregate, Const, Expression, Field, Global, Program, Python, TickValue

type Column = tuple[str, str]
"""The names of a collection and of one of its columns. The sender and the receiver of a channel agree on both."""

_CONDITIONAL = re.compile(r"_(\d) if _\d else _(\d)")
_PLAIN_CALL = re.compile(r"_0\(_1(, _\d+)+\)")


class TimeStamps:
    """The columns that all rules of some programs fill with the time, or with a deadline. Some rules may give a constant instead."""

    def __init__(self, programs: Iterable[Program]) -> None:
        distinct = {id(program): program for program in programs}.values()
        writes = [write for program in distinct for write in _writes(program)]
        timers = [timer for program in distinct for timer in program.collections if timer.kind == "periodic"]
        # Stamps can go round in a cycle of rules. So we first find all columns that the clock reaches, and then drop the impure ones.
        self._reached: set[Column] = {(timer.name, "time") for timer in timers}
        while further := {column for column, value in writes if column not in self._reached and self._has_clock(value)}:
            self._reached |= further
        self._columns = set(self._reached)
        while impure := {column for column, value in writes if column in self._columns and not self._is_stamp(value)}:
            self._columns -= impure

    def holds(self, collection: str, column: str, value: object) -> bool:
        """Return whether a value in this column is a time stamp."""
        return type(value) is float and (collection, column) in self._columns

    def positions(self, fact: Fact) -> list[int]:
        """Return the positions of the time stamps in a row."""
        return [i for i, name in enumerate(fact.columns) if self.holds(fact.collection, name, fact.row[i])]

    def blanked(self, fact: Fact) -> PlainRow:
        """Return a row with `...` for each time stamp, so that rows are equal if they differ only in those."""
        positions = self.positions(fact)
        return tuple(... if i in positions else value for i, value in enumerate(fact.row))

    def _has_clock(self, value: Expression) -> bool:
        """Return whether an expression may be the time, or a sum or difference with the time."""
        match value:
            case TickValue("now"):
                return True
            case Field(row, name):
                return (row.collection, name) in self._reached
            case Python("_0 + _1" | "_0 - _1", parts):
                return any(map(self._has_clock, parts))
        return any(map(self._has_clock, _choices(value)))

    def _is_stamp(self, value: Expression) -> bool:
        """Return whether an expression always gives a time stamp or a constant. The difference of two stamps is neither."""
        match value:
            case TickValue("now") | Const() | Python("-_0", (Const(),)):
                return True
            case Field(row, name):
                return (row.collection, name) in self._columns
            case Python("_0 + _1" | "_0 - _1", (stamp, offset)) if self._has_clock(stamp):
                return self._is_stamp(stamp) and not self._has_clock(offset)
            case Python("_0 + _1", (_, stamp)):
                return self._has_clock(stamp) and self._is_stamp(stamp)
        choices = _choices(value)
        return bool(choices) and all(map(self._is_stamp, choices))


def _writes(program: Program) -> Iterator[tuple[Column, Expression]]:
    """Yield each column that a rule fills, with the expression for its value."""
    for rule in program.rules:
        if rule.kind != "invariant" and rule.operator != "<-":
            for name, value in zip(program.schemas[rule.head].names, rule.query.head, strict=False):
                yield (rule.head, name), value


def _choices(value: Expression) -> tuple[Expression, ...]:
    """Return the expressions from which a minimum, a maximum or a conditional picks its result. Any other expression has none."""
    match value:
        case Aggregate(function, arguments) if function in CHOOSING:
            return arguments[:1]
        case Python(template, (Global("min" | "max"), *operands)) if _PLAIN_CALL.fullmatch(template):
            return tuple(operands)
        case Python(template, parts) if branches := _CONDITIONAL.fullmatch(template):
            return tuple(parts[int(number)] for number in branches.groups())
    return ()
