"""Finds the rows that a message can make a program read or write: its *footprint*.

    ```
    for m in self.vote:
        self.got <= (m.value, m.sender)
        if len(self.got(value=m.value)) >= 3: …
    ```

Here the footprint of a vote is the rows of `got` with the same value. We find footprints only for a program that consists of such handlers,
because any other rule may read rows without a message. Whatever this module doesn't know means that the program has no footprints.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.analysis.transient_collections import reads
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import parts

_PURE_EXPRESSIONS = (
    nodes.Const,
    nodes.Variable,
    nodes.RowVariable,
    nodes.Field,
    nodes.Parameter,
    nodes.TickValue,
    nodes.Global,
    nodes.Method,
    nodes.Python,
    nodes.Aggregate,
)
"""These read no collection, except through their parts."""


class _Unknown(Exception):
    """A rule does something whose footprint we don't know."""


class _Match(NamedTuple):
    """A column of a table that must equal a column of the message, or else a constant."""

    column: int
    message_column: int | None
    constant: Any = None


class Pattern(NamedTuple):
    """Some rows of a table. Without matches, these are all its rows."""

    table: str
    matches: tuple[_Match, ...] = ()

    def covers(self, row: PlainRow, message: PlainRow) -> bool:
        """Return whether a row of the table is among these rows, for one message."""
        for match in self.matches:
            value = match.constant if match.message_column is None else message[match.message_column]
            if row[match.column] is not value and row[match.column] != value:  # A lookup finds a NaN by its identity.
                return False
        return True


class _Source(NamedTuple):
    """The table behind a collection, and its column for each key column of that collection."""

    table: str
    key_columns: Sequence[int]


def footprints_of(program: nodes.Program) -> Mapping[str, list[Pattern]] | None:
    """Return the footprint of the messages of each channel, or None if a program has none."""
    if any(reads(program, value) for value in ("now", "step", "rand")) or not all(map(_is_plain, program.collections)):
        return None
    heads = [rule.head for rule in program.rules]
    sources = {table.name: _Source(table.name, table.schema.key_indexes) for table in program.collections if table.kind == "table"}
    footprints: defaultdict[str, list[Pattern]] = defaultdict(list)
    try:
        handlers = []
        for rule in program.rules:
            if rule.kind == "invariant":
                raise _Unknown
            if program.by_name[rule.head].kind == "temporary" and heads.count(rule.head) == 1:
                sources[rule.head] = _counted_table(program, rule)
            elif program.by_name[rule.head].kind not in ("table", "channel"):
                raise _Unknown
            elif rule.kind == "rule":  # A bootstrap runs only in the first tick.
                handlers.append(rule)
        for rule in handlers:
            handler = _Handler(program, rule, sources)
            footprints[handler.channel] += handler.patterns()
    except _Unknown:
        return None
    return footprints


def _is_plain(collection: nodes.Collection) -> bool:
    """Return whether only rules change a collection, and it keeps their rows as they are."""
    is_special = collection.checks_derived_rows or collection.ttl_s is not None or collection.records or collection.counts
    return not (is_special or collection.served or collection.computed_from or collection.lattice or collection.schema.lattices)


def _counted_table(program: nodes.Program, rule: nodes.Rule) -> _Source:
    """Return the source of a temporary that counts the rows of a table by some columns. Unlike other aggregates, a count can't fail."""
    key_indexes = program.by_name[rule.head].schema.key_indexes
    match rule.query.body:
        case [nodes.Scan(target=str(), collection=table)] if program.by_name[table].kind == "table" and rule.kind == "rule":
            keys = [rule.query.head[index] for index in key_indexes]
            columns = [key.index for key in keys if isinstance(key, nodes.Field) and isinstance(key.row, nodes.RowVariable)]
            values = [value for index, value in enumerate(rule.query.head) if index not in key_indexes]
            if len(columns) == len(keys) and values == [nodes.Aggregate("count", ())]:
                return _Source(table, columns)
    raise _Unknown


class _Handler:
    """A rule that begins with a loop over a channel, or over an input."""

    def __init__(self, program: nodes.Program, rule: nodes.Rule, sources: Mapping[str, _Source]) -> None:
        self._rule = rule
        self._sources = sources
        first = rule.query.body[0] if rule.query.body else None
        if not isinstance(first, nodes.Scan) or first.collection in sources or program.by_name[first.collection].kind == "temporary":
            raise _Unknown
        if rule.requirement is not None and any(required.tests or required.waived_if for required in rule.requirement.in_force()):
            raise _Unknown
        self.channel = first.collection

    def patterns(self) -> Iterator[Pattern]:
        """Yield the rows that the rule may read or write."""
        rule = self._rule
        yield from self._read_by_clauses(rule.query.body[1:])
        for expression in rule.query.head:
            yield from self._read_by(expression)
        if (written := self._sources.get(rule.head)) is not None:
            # A write depends on the row that has its key. A group of an aggregate may come from several messages, but each has its key.
            key = rule.query.head if rule.by_key else [rule.query.head[column] for column in written.key_columns]
            yield self._pattern(written, key)

    def _read_by_clauses(self, clauses: Sequence[nodes.Clause]) -> Iterator[Pattern]:
        for clause in clauses:
            if isinstance(clause, nodes.Scan):
                yield Pattern(self._source_of(clause.collection).table)
            else:
                yield from self._read_by(clause.test if isinstance(clause, nodes.Condition) else clause.source)

    def _read_by(self, expression: nodes.Expression) -> Iterator[Pattern]:
        if isinstance(expression, nodes.Exists):
            yield from self._read_by_clauses(expression.body)
        elif isinstance(expression, nodes.Member | nodes.Lookup | nodes.Get):
            source = self._source_of(expression.collection)
            yield self._pattern(source, _parts_of_key(expression.key, len(source.key_columns)))
        elif not isinstance(expression, _PURE_EXPRESSIONS):
            raise _Unknown
        for part in parts(expression):
            yield from self._read_by(part)

    def _source_of(self, collection: str) -> _Source:
        """Return the source of a collection. No channel has one, so the only row of a channel in the rule is that of its first loop."""
        if collection not in self._sources:
            raise _Unknown
        return self._sources[collection]

    def _pattern(self, source: _Source, key: Sequence[nodes.Expression]) -> Pattern:
        """Return a pattern for the rows with a key. A part of the key that is computed may have any value."""
        matches = []
        for column, part in zip(source.key_columns, key, strict=True) if len(key) == len(source.key_columns) else ():
            if isinstance(part, nodes.Const):
                matches.append(_Match(column, None, part.value))
            elif isinstance(part, nodes.Field) and isinstance(part.row, nodes.RowVariable) and part.row.collection == self.channel:
                matches.append(_Match(column, part.index))
        return Pattern(source.table, tuple(matches))


def _parts_of_key(key: nodes.Expression, width: int) -> Sequence[nodes.Expression]:
    """Return an expression for each column of a key that is written as a tuple, or for its only column. Otherwise return none."""
    if width == 1:
        return [key]
    is_tuple = isinstance(key, nodes.Python) and key.template == f"({', '.join(f'_{position}' for position in range(width))})"
    return parts(key) if is_tuple else ()
