"""Finds the changes in an operation that would not add up as they do in Python, where each line sees those before it.

Whether two of them concern the same row usually depends on the arguments. So we build a test, and only the calls for which it holds fail.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from itertools import combinations, takewhile
from typing import NamedTuple

from bloompy.base.source_span import line_text
from bloompy.language.compiler.compiled_method import ImmediateInsert
from bloompy.language.compiler.desugaring.known_conditions import EQUAL, Facts, text_of
from bloompy.language.compiler.desugaring.paths import Path, clauses_of
from bloompy.language.compiler.desugaring.query_lists import as_items
from bloompy.language.compiler.desugaring.shapes import is_query
from bloompy.language.compiler.desugaring.stale_reads import Line, exclude_each_other
from bloompy.language.compiler.desugaring.statement_queries import parts_of
from bloompy.language.compiler.desugaring.table_accesses import Change, uses_in
from bloompy.language.compiler.desugaring.templates import Query, built, opened, placed, query_of, tuple_of
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.nodes import Collection

_COMBINE = "combine the rounds first, as with `for item, n in Counter(items).items():` or `sum(…)`, and then change each row once"


class Clash(NamedTuple):
    """A test that must be false at the end of a path, and the error for a call in which it is true."""

    statement: ast.stmt
    path: Path
    test: ast.expr
    problem: str
    hint: str


class _Access(NamedTuple):
    """A read or a change of one row at the end of a path. `key` is None if we can't see it, or if it concerns several rows."""

    line: int  # It counts the lines that we have seen, so it differs between two calls of a helper.
    statement: ast.stmt
    table: Collection
    operator: str  # "" for a read
    key: ast.Tuple | None
    path: Path
    column: str = ""  # as in `Read`
    kept_columns: frozenset[str] = frozenset()  # as in `Change`


class Accesses:
    """The reads and changes of one operation, in the order of their lines. Each path begins with the loop over the calls."""

    def __init__(self, names: MethodNames) -> None:
        self._names = names
        self._all: list[_Access] = []
        self._line = 0

    def note_line(self, line: Line) -> None:
        """Note the reads of a line."""
        names = self._names
        self._line += 1
        uses = [pair for part in line.parts for pair in uses_in(names, part, line.reads)]
        for read in {*line.reads} - {read for read, _ in uses}:
            self._all.append(_Access(self._line, line.statement, names.collections[read.collection], "", None, line.path))
        for read, use in uses:
            table = names.collections[read.collection]
            values = {limit.column: limit.value for limit in use.rows if limit.order == EQUAL}
            queries = [node for node in use.around if isinstance(node, Query | ast.DictComp | ast.Lambda)]
            # Inside a query, a key may have that query's variables.
            key = None if queries and table.schema.key_names else _key_of(table, values, line.statement)
            self._all.append(_Access(self._line, line.statement, table, "", key, line.path, use.column))

    def note_change(self, statement: ast.stmt, change: Change) -> None:
        """Note a statement that fills a collection, after its reads. Its own loops become a part of its path."""
        names = self._names
        for part, path in parts_of(names, change.right_side, change.path):
            if isinstance(part, Query):
                head, path = part.elt, (*path, *part.generators)
            elif is_query(names, part):
                head, loops = opened(names, part)
                path = (*path, *loops)
            else:
                head = part
            for row in part.elts if isinstance(part, ast.List | ast.Set) else [head]:
                one = Change(names, change.table, change.operator, row, change.span, path)
                key = _key_of(change.table, one.values, statement)
                self._all.append(_Access(self._line, statement, change.table, change.operator, key, path, "", one.kept_columns))

    def immediate_inserts(self) -> Iterator[ImmediateInsert]:
        """Yield each `<=`, with what Python would have read before it."""
        for position, insert in enumerate(self._all):
            if insert.operator == "<=":
                rounds = _rounds_of(insert.path)
                earlier = [other for other in self._all[:position] if not exclude_each_other(self._names, other.path, insert.path)]
                earlier += [other for other in self._all if rounds is not None and rounds in other.path]
                reads = {other.table.name: self._names.span(other.statement) for other in reversed(earlier) if not other.operator}
                yield ImmediateInsert(self._names.span(insert.statement), insert.table.name, reads)

    def clashes(self) -> Iterator[Clash]:
        """Yield the tests for the changes that may clash. If we can't build such a test, refuse the operation."""
        changes = [access for access in self._all if access.operator and access.table.kind == "table" and not access.table.schema.lattices]
        for first, second in combinations(changes, 2):
            if first.table is second.table and first.line != second.line:
                yield from self._of_two_lines(first, second)
        for loop, table in dict.fromkeys((_rounds_of(change.path), change.table.name) for change in changes):
            if loop is not None:
                yield from self._of_rounds(loop, [access for access in self._all if access.table.name == table])

    def _of_two_lines(self, first: _Access, second: _Access) -> Iterator[Clash]:
        """Yield the test for a change that would ignore an earlier change of its row."""
        names = self._names
        # A tick ends by deleting and then inserting, whereas `<=` has inserted before both.
        is_reversed = (second.operator == "<-" and first.operator in ("<+", "<+-")) or (second.operator == "<=" and first.operator != "<=")
        reads = (other for other in self._all if other.line == second.line and other.table is second.table)
        is_update = first.operator != "<-" and second.operator != "<-" and any(not other.operator for other in reads)
        if not (is_reversed or (is_update and first.operator != "<=")) or exclude_each_other(names, first.path, second.path):
            return
        place = line_text(names.span(first.statement), names.span(second.statement).file)
        problem = f"this {second.operator} ignores the {first.operator} in {place}, whose change of the same row waits for the next tick"
        hint = "decide first what the row should be, and then change it once, as with `if …: … else: …`"
        is_same_row = self._text(first.key) == self._text(second.key) and not _loops_in(second.path)
        if first.key is None or second.key is None or (is_reversed and is_same_row):
            refuse_at(names, second.statement, problem, hint)
        elif all(Facts(names).order(a, b) >= EQUAL for a, b in zip(first.key.elts, second.key.elts, strict=True)):
            start = _common_start([first.path, second.path], stops_at_loop=True)
            keys = (self._keys(access.key, access.path[len(start) :]) for access in (first, second) if access.key)
            yield Clash(second.statement, start, built(names, "overlap(_0, _1)", second.statement, *keys), problem, hint)

    def _of_rounds(self, loop: ast.comprehension, accesses: list[_Access]) -> Iterator[Clash]:
        """Yield the test for two rounds of a loop that concern one row of a table, unless their order makes no difference."""
        names = self._names
        changes = [access for access in accesses if access.operator and loop in access.path]
        last = changes[-1]
        # The loop may be that of a statement's own query. Its reads then have the path of the statement.
        own_reads = [access for access in accesses if not access.operator and loop not in access.path and access.line == last.line]
        reads = [access for access in accesses if not access.operator and loop in access.path]
        reads = [read for read in reads if not all(read.column in change.kept_columns for change in changes)]
        deletes = {change.operator == "<-" for change in changes}
        if not reads and len(deletes) == 1 and not (own_reads and last.operator != "<-" and not is_query(names, loop.iter)):
            return
        table = last.table.name
        written = {self._text(change.key) for change in changes}
        if unclear := [access for access in (*reads, *changes) if access.key is None or self._text(access.key) not in written]:
            problem = f"each round of this loop sees the old rows of self.{table}, without the changes of the earlier rounds"
            refuse_at(names, unclear[0].statement, problem, f"read self.{table} before the loop; or {_COMBINE}")
            return
        start = last.path[: last.path.index(loop)]
        rows: dict[tuple[object, ...], list[_Access]] = {}
        for access in (*reads, *changes):
            rows.setdefault((self._text(access.key), *_loops_in(access.path)), []).append(access)
        # A round concerns a row as soon as it has passed the steps that lead to all its accesses.
        ways = ((same[0].key, _common_start([access.path for access in same])) for same in rows.values())
        lists = [self._keys(key, path[len(start) :]) for key, path in ways if key]
        test = built(names, "repeats(_0)", last.statement, tuple_of(lists, last.statement))
        problem = f"two rounds of a loop concern the same row of {table}, and both see its old value"
        yield Clash(last.statement, start, test, problem, _COMBINE)

    def _text(self, key: ast.Tuple | None) -> str:
        return "" if key is None else text_of(self._names, key)

    def _keys(self, key: ast.Tuple, path: Path) -> ast.expr:
        """Return the list with a key for each way along a path."""
        keys: ast.expr = placed(ast.List([key], ast.Load()), key)
        clauses = clauses_of(path)
        conditions = [*takewhile(lambda clause: isinstance(clause, ast.expr), clauses)]
        if loops := clauses[len(conditions) :]:
            keys = as_items(self._names, query_of(key, loops, key, ast.ListComp))
        for condition in reversed(conditions):
            assert isinstance(condition, ast.expr)
            keys = built(self._names, "_0 if _1 else []", key, keys, condition)
        return keys


def _key_of(table: Collection, values: dict[str, ast.expr], at: ast.AST) -> ast.Tuple | None:
    if not values.keys() >= {*table.schema.key_names}:
        return None
    return ast.fix_missing_locations(tuple_of([values[column] for column in table.schema.key_names], at))


def _loops_in(path: Path) -> list[ast.comprehension]:
    """Return the loops of a path, except the one over the calls."""
    return [step for step in path[1:] if isinstance(step, ast.comprehension)]


def _rounds_of(path: Path) -> ast.comprehension | None:
    return next(iter(_loops_in(path)), None)


def _common_start(paths: Sequence[Path], stops_at_loop: bool = False) -> Path:
    """Return the steps with which all paths begin. With `stops_at_loop`, these include only the loop over the calls."""
    first = paths[0]
    length = 1
    while all(len(path) > length and path[length] == first[length] for path in paths):
        if stops_at_loop and isinstance(first[length], ast.comprehension):
            break
        length += 1
    return first[:length]
