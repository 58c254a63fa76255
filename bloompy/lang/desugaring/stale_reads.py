"""Warns if a block reads a table below a line that changes it. The lines look sequential, but the change waits for the next tick."""

from __future__ import annotations

import ast
from collections.abc import Iterable
from typing import Any, NamedTuple

from bloompy.declarations import row
from bloompy.ir.nodes import Collection
from bloompy.lang.desugaring.paths import Path, conditions_of
from bloompy.lang.desugaring.shapes import calls, direct_row
from bloompy.lang.desugaring.templates import negated
from bloompy.lang.mistakes.suspicious_code import warn_at
from bloompy.lang.symbol_table import MISSING, MethodNames


class Read(NamedTuple):
    """A read of a collection. `column` is "" unless it takes only that column of one row."""

    collection: str
    column: str = ""


class Change(NamedTuple):
    """A statement in a block that changes a table with `<+`, `<-` or `<+-`. It leaves the values in `kept_columns` as they are."""

    table: str
    operator: str
    line: int
    path: Path
    kept_columns: frozenset[str]

    def concerns(self, read: Read) -> bool:
        return read.collection == self.table and read.column not in self.kept_columns


def kept_columns(names: MethodNames, table: Collection, operator: str, right_side: ast.expr) -> frozenset[str]:
    """Return the columns that an upsert such as `row(old, state="done")` copies from the row that it replaces."""
    match right_side:
        case ast.Call(_, [old], keywords) if operator == "<+-" and calls(names, right_side, row) and direct_row(names, old) is table:
            kept = frozenset(table.schema.names).difference(keyword.arg for keyword in keywords)
            return kept if kept.issuperset(table.schema.key_names) else frozenset()
    return frozenset()


def warn_of_stale_reads(names: MethodNames, reads: list[Read], changes: Iterable[Change], path: Path, at: ast.AST) -> None:
    """Warn for each table that the line `at` reads, if Python could get there after one of the changes."""
    stale = {change.table: change for change in changes if any(map(change.concerns, reads)) and not _exclude(names, change.path, path)}
    for table, change in stale.items():
        message = f"self.{table} still has its old rows here, because the {change.operator} in line {change.line} waits for the next tick"
        hint = "if you mean the old rows, move this line above that one to end this warning; otherwise name the new value above it"
        warn_at(names, at, message, hint)


def _exclude(names: MethodNames, first: Path, second: Path) -> bool:
    """Return whether two paths visibly contradict each other, as `if r.op == "put"` and `if r.op == "get"` do.

    The handlers of two different inputs count as such paths, too.
    """
    first_inputs = _inputs(names, first)
    second_inputs = _inputs(names, second)
    if first_inputs and second_inputs and first_inputs.isdisjoint(second_inputs):
        return True
    return any(_contradict(names, a, b) or _contradict(names, b, a) for a in conditions_of(first) for b in conditions_of(second))


def _inputs(names: MethodNames, path: Path) -> set[str]:
    """Return the channels, timers and inputs that must have a row on this path."""
    sources = map(names.scanned_collection, [*conditions_of(path), *(step.iter for step in path if isinstance(step, ast.comprehension))])
    return {source.name for source in sources if source is not None and source.kind in ("channel", "loopback", "periodic", "input")}


def _contradict(names: MethodNames, first: ast.expr, second: ast.expr) -> bool:
    if ast.dump(negated(first)) == ast.dump(second):
        return True
    match first, second:
        case ast.Compare(left, [ast.Eq() | ast.Is()], [a]), ast.Compare(other_left, [ast.Eq() | ast.Is()], [b]):
            values = [_constant(names, a), _constant(names, b)]
            return ast.dump(left) == ast.dump(other_left) and all(value is not MISSING for value in values) and values[0] != values[1]
        case ast.Call(_, [left, a]), ast.Call(_, [other_left, b]) if calls(names, first, isinstance) and calls(names, second, isinstance):
            classes = [names.object_of(a), names.object_of(b)]
            are_unrelated = all(isinstance(cls, type) for cls in classes) and not (issubclass(*classes) or issubclass(*reversed(classes)))
            return ast.dump(left) == ast.dump(other_left) and are_unrelated
    return False


def _constant(names: MethodNames, node: ast.expr) -> Any:
    return node.value if isinstance(node, ast.Constant) else names.object_of(node)
