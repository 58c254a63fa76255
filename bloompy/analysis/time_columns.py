"""Finds the columns of tables that rules compare with the clock, such as a deadline or the time of the last heartbeat."""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.analysis.dependencies import expressions
from bloompy.ir.nodes import Condition, Expression, Field, Get, Lookup, Program, Python, RowVariable, TickValue
from bloompy.ir.walk import walk

_SUMS = ("_0 + _1", "_0 - _1")
_MEASURES = ("_0 < _1", "_0 <= _1", "_0 > _1", "_0 >= _1", "_0 - _1")


def time_columns(program: Program) -> dict[str, list[int]]:
    """Return by table the positions of these columns, as in `r.due <= self.now`, `b.time - r.last` and `r.last + 3 < self.now`."""
    found = {column for rule in program.rules for node in expressions(rule.query) for column in _measured(node, program)}
    columns: dict[str, list[int]] = {}
    for table, index in sorted(found):
        columns.setdefault(table, []).append(index)
    return columns


def other_clock_tests(program: Program) -> list[str]:
    """Return the labels of the rules with a condition that reads the clock, but none of the `time_columns`."""
    tests = [(rule.label, [*walk(clause.test)]) for rule in program.rules for clause in rule.query.body if isinstance(clause, Condition)]
    timed = [(label, nodes) for label, nodes in tests if any(_is_clock(node, program) for node in nodes)]
    return sorted({label for label, nodes in timed if not any(column for node in nodes for column in _measured(node, program))})


def _measured(node: Expression, program: Program) -> Iterator[tuple[str, int]]:
    if isinstance(node, Python) and node.template in _MEASURES:
        for clock, other in (node.parts, node.parts[::-1]):
            while isinstance(other, Python) and other.template in _SUMS:
                other = other.parts[0]
            if _is_clock(clock, program) and isinstance(other, Field) and isinstance(other.row, RowVariable | Get | Lookup):
                if _holds_times(other.row.collection, other.index, program):
                    yield other.row.collection, other.index


def _holds_times(name: str, index: int, program: Program) -> bool:
    """Return whether a rule writes the clock into a column, and none could insert an old value again, which would be a key conflict."""
    table = program.by_name[name]
    if table.kind != "table" or table.schema.lattices or index in table.schema.key_indexes:
        return False
    writers = [rule for rule in program.rules if rule.head == name and rule.operator != "<-"]
    stampers = [rule for rule in writers if any(_is_clock(node, program) for node in walk(rule.query.head[index]))]
    return bool(stampers) and all(rule in stampers or rule.operator == "<+-" or rule.kind == "bootstrap" for rule in writers)


def _is_clock(node: Expression, program: Program) -> bool:
    match node:
        case TickValue("now"):
            return True
        case Field(RowVariable(_, collection), "time"):
            return program.by_name[collection].kind == "periodic"
    return False
