"""Finds collections that silently collapse equal records of a log into one row.

A log is a data set in which equal records count separately. Hidden columns hold each record's position, and so keep equal records distinct.
If a rule copies records into a set without these columns, duplicates are lost, and a later count or sum is too low.
The loss is not reported if the user asked for a set, with `{… for …}` or with a schema that names its key.
"""

from __future__ import annotations

from attrs import frozen

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.language.analysis.dependencies import aggregates, ranks_rows, references
from bloompy.language.ir.nodes import Collection, Field, Program, RowVariable, Rule, Scan


@frozen
class LostDuplicates:
    """A collection in which equal records of a log have become one row.

    Attributes:
        collection: the name of the collection that lost the duplicates.
        log: the name of the log that the records came from.
    """

    collection: str
    log: str


@frozen
class _IntactRecords:
    """Marks a collection that still has every record of a log, including duplicates.

    Attributes:
        log: the name of the log.
        position_columns: the columns that hold a record's position. Empty if the collection keeps duplicates without such columns.
    """

    log: str
    position_columns: tuple[str, ...]


def find_lost_duplicates(program: Program) -> dict[str, LostDuplicates]:
    """Find the collections that have lost duplicates, and map each one to the collection where the loss happened.

    The loss may have happened several rules earlier.
    """
    intact = dict[str, _IntactRecords]()
    merged = dict[str, LostDuplicates]()
    recursive_names = recursive(program)
    for collection in program.collections:
        if places := tuple(column.name for column in collection.schema.columns if column.hidden):
            intact[collection.name] = _IntactRecords(collection.name, places)
    copying_rules = [(rule, program.by_name[rule.head]) for rule in program.rules if rule.head and _passes_on(rule)]
    copying_rules = [
        (rule, head) for rule, head in copying_rules if head.records or _is_implicit_set(head) and head.name not in recursive_names
    ]
    scans = [(rule, head, clause) for rule, head in copying_rules for clause in rule.query.body if isinstance(clause, Scan)]
    # Follow the records through these rules until no further collection is reached.
    previous_count = -1
    while len(intact) + len(merged) > previous_count:
        previous_count = len(intact) + len(merged)
        for rule, head, scan in scans:
            if scan.collection in merged:
                merged.setdefault(head.name, merged[scan.collection])
            elif scan.collection in intact:
                records = intact[scan.collection]
                places = _copied_position_columns(rule, scan, records, head)
                if places or head.records:
                    intact.setdefault(head.name, _IntactRecords(records.log, places))
                else:
                    merged.setdefault(head.name, LostDuplicates(head.name, records.log))
    return merged


def _passes_on(rule: Rule) -> bool:
    """Return whether the rule yields one row for each combination of rows that it matches.

    This is the case if the rule does not group, and is not written as the set `{… for …}`.
    """
    return not rule.query.once and (not aggregates(rule.query) or ranks_rows(rule.query))


def recursive(program: Program) -> set[str]:
    """Return the collections that depend on themselves within one tick. They must drop duplicates, or their recursion would never end."""
    reads: dict[str, set[str]] = {collection.name: set() for collection in program.collections}
    for rule in program.rules:
        if rule.operator in ("<=", "=") and rule.head:
            reads[rule.head].update(reference.collection for reference in references(rule, {}))
    components = strongly_connected({name: sorted(read) for name, read in reads.items()})
    return {name for component in components for name in component if len(component) > 1 or name in reads[name]}


def _is_implicit_set(collection: Collection) -> bool:
    """Return whether the collection is implicitly a set: all its columns form the key, but its declaration does not say so."""
    return (
        collection.kind in ("scratch", "temporary", "table", "output")
        and collection.schema.all_key
        and not collection.schema.says_key
        and not collection.form
    )


def _copied_position_columns(rule: Rule, scan: Scan, records: _IntactRecords, head: Collection) -> tuple[str, ...]:
    """Return the head columns into which the rule copies the scanned record's position. Return () unless it copies the whole position."""
    row = RowVariable(str(scan.target), scan.collection)
    columns = zip(rule.query.head, head.schema.names, strict=False)
    head_name_of = {field.name: name for field, name in columns if isinstance(field, Field) and field.row == row}
    if records.position_columns and head_name_of.keys() >= set(records.position_columns):
        return tuple(head_name_of[name] for name in records.position_columns)
    return ()
