"""Rewrites a program with collections of records, which keep duplicate rows, into a program over sets.

A collection of records gets a hidden last column, `·from`. This column is the key, and identifies the origin of each record.
Collections that are read from files have similar hidden columns.

A test such as `x in self.c`, or a lookup, does not know the origin of the record that it asks for. So it reads a companion collection,
`name'set`, which holds the distinct rows. The rewrite adds a companion only where a rule needs it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import evolve

from bloompy.language.analysis.dependencies import aggregates, ranks_rows, references
from bloompy.language.analysis.lost_duplicates import recursive
from bloompy.language.ir.lookup_key_expressions import row_of
from bloompy.language.ir.nodes import Collection, Field, Get, Lookup, Member, Program, RowVariable, Rule, Scan, Select
from bloompy.language.ir.rewrite import rebuild
from bloompy.schema import Column, PlainRow, Row, Schema, schema_of

FROM = "·from"
"""The name of the hidden key column."""
SET = "'set"
"""The suffix for a companion collection, which holds each distinct record once."""
ONCE = "'once "
"""The infix in names such as `name'once 3`. That collection is a set, and holds the distinct rows that rule 3 derives for `name`."""


def holds_records(schema: Schema) -> bool:
    """Return whether a schema belongs to a collection of records, which keeps duplicates."""
    return schema.names[-1:] == (FROM,)


def with_record_flags(program: Program) -> Program:
    """Return `program` with the `records` flag set on each collection that must keep duplicates.

    Recursive collections stay sets, because their duplicates could multiply forever. A collection that belongs to a nested module keeps its
    current flag.
    """
    rules: dict[str, list[Rule]] = {collection.name: [] for collection in program.collections}
    for rule in program.rules:
        if rule.head:
            rules[rule.head].append(rule)
    recursive_names = recursive(program)

    def holds(collection: Collection) -> bool:
        if collection.name in recursive_names:
            return False
        if collection.records:
            return True
        is_in_module = "." in collection.name
        return not is_in_module and _can_hold(collection) and _yields_equal(rules[collection.name])

    return evolve(program, collections=tuple(evolve(collection, records=holds(collection)) for collection in program.collections))


def as_set_program(program: Program, explained: bool = False) -> Program:
    """Return the equivalent program over sets.

    Its rules do not compute `·from` yet. Either `hidden_uniqueness_keys.with_origins` or a job fills in that column later.

    Args:
        program: a program whose collections have their `records` flags set.
        explained: whether `why` and `why_not` must work. They need a companion set for each collection of records.
    """
    record_collections = {collection.name: _with_origin(collection) for collection in program.collections if collection.records}
    if not record_collections:
        return program
    rules = list[Rule]()
    added = dict[str, Collection]()
    for number, rule in enumerate(program.rules):
        # `why` runs the rules of inlined subqueries, so they need the hidden column too.
        subqueries = tuple(evolve(taken, query=_adapt_reads(taken.query, record_collections)) for taken in rule.taken)
        rule = evolve(rule, query=_adapt_reads(rule.query, record_collections), taken=subqueries)
        if rule.head in record_collections and _has_each_once(rule):
            # The rule fills a set first, which removes its duplicates. A second rule copies the rows as records.
            distinct = Collection(f"{rule.head}{ONCE}{number}", "scratch", program.schemas[rule.head], span=rule.span)
            added[distinct.name] = distinct
            rules += [
                evolve(rule, head=distinct.name, operator="<="),
                evolve(copy_rule(distinct, rule.head), label=rule.label, kind=rule.kind),
            ]
        else:
            rules.append(rule)
    needed_sets = dict.fromkeys(
        reference.collection for rule in rules for reference in references(rule, {}) if reference.collection.endswith(SET)
    )
    needed_sets |= dict.fromkeys(name + SET for name in record_collections if explained)
    for name, source in [(name, record_collections[name.removesuffix(SET)]) for name in needed_sets]:
        added[name] = Collection(name, "scratch", program.schemas[source.name], span=source.span)
        rules.append(copy_rule(source, name))
    collections = (*(record_collections.get(collection.name, collection) for collection in program.collections), *added.values())
    return evolve(program, collections=collections, rules=tuple(rules))


def copy_rule(source: Collection, head: str) -> Rule:
    """Return a rule that copies all rows of `source` into the collection `head`, without the `·from` column."""
    row = RowVariable("r", source.name)
    columns = tuple(Field(row, column.name, i) for i, column in enumerate(source.schema.columns) if column.name != FROM)
    return Rule(head, 0, "rule", head, "<=", Select(columns, (Scan("r", source.name),)))


def _can_hold(collection: Collection) -> bool:
    """Return whether a collection's declaration allows records: a scratch, temporary or output without a declared key."""
    return (
        collection.kind in ("scratch", "temporary", "output")
        and not collection.form
        and collection.schema.all_key
        and not collection.schema.says_key
    )


def _yields_equal(rules: list[Rule]) -> bool:
    """Return whether these rules can yield equal rows.

    Return False if a rule is deferred, because a collection with a deferred rule stays a set.
    """
    if not rules or any(rule.operator not in ("<=", "=") for rule in rules):
        return False
    return len(rules) > 1 or not _has_each_once(rules[0])


def _has_each_once(rule: Rule) -> bool:
    """Return whether a rule yields each row only once, because it groups or was written as a set."""
    return rule.query.once or aggregates(rule.query) and not ranks_rows(rule.query)


# -- adding the hidden column


def _with_origin(collection: Collection) -> Collection:
    """Return `collection` with the hidden `·from` column as its only key."""
    columns = [evolve(column, key=False) for column in collection.schema.columns]
    return evolve(
        collection,
        schema=schema_of([*columns, Column(FROM, hidden=True)], collection.span, _row_class_without_origin(collection.schema.row)),
    )


def _row_class_without_origin(row: type[Row]) -> type[Row]:
    """Return a subclass of `row` whose `make` drops the hidden last column. Users thus get rows of the class that they declared."""

    def make(cls: type[Row], values: PlainRow) -> Row:
        return row.make(values[:-1])

    return type("Row", (row,), {"__slots__": (), "make": classmethod(make)})


def _adapt_reads(query: Select, records: Mapping[str, Collection]) -> Select:
    """Adapt a query to the hidden column. Tuple patterns ignore that column, and lookups read the companion sets."""

    def change(node: Any) -> Any:
        match node:
            case Scan(tuple() as target, name) if name in records:
                return evolve(node, target=(*target, "_"))
            case Member(name, key) | Lookup(name, key) | Get(name, key):
                key = _visible_key(key, records)
                return evolve(node, key=key, collection=name + SET if name in records else name)
        return node

    return rebuild(query, change)


def _visible_key(key: Any, records: Mapping[str, Collection]) -> Any:
    """If `key` is a whole record, return a tuple of its visible columns. Otherwise return `key` unchanged."""
    if isinstance(key, RowVariable) and key.collection in records:
        names = records[key.collection].schema.names[:-1]
        return row_of([Field(key, name, i, key.span) for i, name in enumerate(names)], key.span)
    return key
