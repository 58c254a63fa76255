"""Converts recorded rows for a program whose collections have changed since the recording. Columns are matched by name.

"Today's program" is the current version of the program.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from attrs import evolve, frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.engine.rows.tick_types import Expiry, KeyChange, TickBatch
from bloompy.errors import UsageError
from bloompy.language.ir.program import Program, suggestible
from bloompy.runtime.recording.header import CollectionShape, RecordingHeader, shapes_of
from bloompy.runtime.recording.records import Rows, TickRecord
from bloompy.runtime.recording.window import Window
from bloompy.schema import Key, PlainRow


@frozen
class SchemaEdits:
    """The user's description of how collections have changed.

    A table can also declare its own changes, with the options `was=` and `added=`. Both kinds of changes are applied.

    Attributes:
        renamed: maps the recorded name of a collection, or of a column as "collection.column", to today's name.
        added: maps a new column, as "collection.column", to the value that recorded rows get in it.
        ignore: the collections whose rows are not compared. Today's program may lack them.
    """

    renamed: Mapping[str, str]
    added: Mapping[str, Any]
    ignore: Collection[str]

    def check(self, headers: Sequence[RecordingHeader], programs: Sequence[Program]) -> None:
        """Raise UsageError if an edit names an unknown collection or column, or if `ignore` leaves nothing to compare."""
        recorded = [header.shapes for header in headers]
        today = [*map(shapes_of, programs)]
        _check_names("renamed", self.renamed, [*_collection_names(recorded), *_column_names(recorded)], "recorded")
        _check_names("added", self.added, _column_names(today), "today's")
        _check_names("ignore", self.ignore, _collection_names([*recorded, *today]), "recorded or today's")
        # A replay compares only the messages that rules send, and the tables that they change.
        compared = {rule.head for program in programs for rule in program.rules if rule.operator == "<~" or _is_table(program, rule.head)}
        if compared and compared.issubset(self.ignore):
            raise UsageError("ignore leaves nothing to compare", hint="keep a table or a channel that the rules fill")


def _is_table(program: Program, name: str) -> bool:
    # The head of an invariant is "".
    return bool(name) and program.by_name[name].kind == "table"


def _collection_names(programs: Iterable[Mapping[str, CollectionShape]]) -> list[str]:
    return [name for shapes in programs for name in shapes]


def _column_names(programs: Iterable[Mapping[str, CollectionShape]]) -> list[str]:
    return [f"{name}.{column}" for shapes in programs for name, shape in shapes.items() for column in shape.columns]


def _check_names(argument: str, names: Iterable[str], valid_names: list[str], whose: str) -> None:
    """Raise UsageError if one of the names that the user passed in `argument` is not valid. `whose` says which programs were searched."""
    for name in names:
        if name not in valid_names:
            hint = did_you_mean(name, suggestible(valid_names), 'write "collection" or "collection.column"')
            raise UsageError(f"{argument} names {name!r}, which is not in the {whose} programs", hint=hint)


def migrate_window(window: Window, program: Program, edits: SchemaEdits, node: str) -> Window:
    """Return a window as today's program would have recorded it. `node` is the name of its server, for error messages.

    Raises:
        UsageError: a collection with recorded rows is missing, has a different key, or has a new column without a value.
    """
    shapes = shapes_of(program)
    if shapes == window.header.shapes and not edits.renamed:
        return window
    migrator = _WindowMigrator(window.header.shapes, program, edits, node)
    given = frozenset(map(migrator.name_of, window.header.given)).intersection(shapes)
    tables = migrator.rows({name: list(rows.values()) for name, rows in window.tables.items()})
    ticks = [
        evolve(tick, batch=migrator.batch(tick.batch), carried=migrator.rows(tick.carried, required=False), sent=migrator.rows(tick.sent))
        for tick in window.ticks
    ]
    return evolve(
        window,
        header=evolve(window.header, shapes=shapes, given=given),
        tables={name: migrator.by_key(name, tables.get(name, ())) for name, shape in shapes.items() if shape.kind == "table"},
        ticks=[_with_net_changes(tick, migrator.rows(tick.inserted), migrator.rows(tick.deleted)) for tick in ticks],
        failures=[evolve(failure, batch=migrator.batch(failure.batch)) for failure in window.failures],
        received=[evolve(frame, rows=migrator.rows(frame.rows, required=False)) for frame in window.received],
        sent=[evolve(frame, rows=migrator.rows(frame.rows, required=False)) for frame in window.sent],
    )


def _with_net_changes(tick: TickRecord, inserted: Rows, deleted: Rows) -> TickRecord:
    """Return the tick with these changes to its tables, leaving out the rows that are both inserted and deleted.

    Such rows appear when a tick changed only a column that today's table no longer has.
    """
    return evolve(tick, inserted=_difference(inserted, deleted), deleted=_difference(deleted, inserted))


def _difference(left: Rows, right: Rows) -> Rows:
    """Return the rows that are in `left` and not in `right`, by collection."""
    difference = {}
    for name, rows in left.items():
        right_rows = set(right.get(name, ()))
        difference[name] = [row for row in rows if row not in right_rows]
    return difference


class _CollectionMapping(NamedTuple):
    """Maps a recorded collection to today's.

    `name` is today's name. The functions `row` and `key` convert a recorded row and a recorded key.
    """

    name: str
    row: Callable[[PlainRow], PlainRow]
    key: Callable[[Key], Key]


class _WindowMigrator:
    """Converts the rows, keys and batches of one window to the collections of today's program.

    The mapping for a collection is built when its first rows appear. A changed collection without rows therefore causes no error.
    """

    def __init__(self, recorded_shapes: Mapping[str, CollectionShape], program: Program, edits: SchemaEdits, node: str) -> None:
        self._recorded_shapes = recorded_shapes
        self._shapes = shapes_of(program)
        self._program = program
        self._edits = edits
        self._node = node
        # The renames that the option `was=` declares, as {old name: today's name}. A rename is skipped if the recording already uses
        # today's name.
        self._declared_renames = {
            old_name: collection.name
            for collection in program.collections
            for old_name in collection.past.names
            if collection.name not in recorded_shapes
        }
        self._mappings: dict[str, _CollectionMapping] = {}  # by recorded name

    def name_of(self, recorded: str) -> str:
        """Return today's name of a recorded collection."""
        return self._edits.renamed.get(recorded) or self._declared_renames.get(recorded, recorded)

    def rows(self, recorded: Rows, required: bool = True) -> dict[str, list[PlainRow]]:
        """Convert rows by collection.

        A collection that does not fit today's program raises UsageError. If it is ignored, or `required` is false, it is dropped instead.
        """
        mapped = ((self._mapping(name, required), rows) for name, rows in recorded.items() if rows)
        return {mapping.name: [*map(mapping.row, rows)] for mapping, rows in mapped if mapping is not None}

    def by_key(self, table: str, rows: Sequence[PlainRow]) -> dict[Key, PlainRow]:
        """Index converted rows by their key in today's table."""
        return {self._shapes[table].key_of(row): row for row in rows}

    def batch(self, batch: TickBatch) -> TickBatch:
        """Convert the input of a tick: its staged changes and its events."""
        changes = {}
        for name, changes_by_key in batch.changes.items():
            if (mapping := self._mapping(name, required=True)) is not None:
                changes[mapping.name] = {mapping.key(key): self._change(mapping, change) for key, change in changes_by_key.items()}
        events = {name: tuple(rows) for name, rows in self.rows(batch.events).items()}
        return evolve(batch, changes=changes, events=events)

    def _change(self, mapping: _CollectionMapping, change: KeyChange) -> KeyChange:
        """Convert the staged operations on one key. A delete by key has None as its row."""
        operations = [(operation, row and mapping.row(row)) for operation, row in change.operations]
        if not isinstance(change, Expiry):
            return KeyChange(operations)
        lost = self.rows({name: [row] for name, row in change.lost.items()})
        return Expiry(operations, {name: row for name, (row,) in lost.items()})

    def _mapping(self, recorded: str, required: bool) -> _CollectionMapping | None:
        """Return the mapping for a recorded collection.

        Raise UsageError if the collection does not fit today's program. If it is ignored, or `required` is false, return None instead.
        """
        if recorded not in self._mappings:
            try:
                self._mappings[recorded] = self._build_mapping(recorded)
            except UsageError:
                if required and not {recorded, self.name_of(recorded)}.intersection(self._edits.ignore):
                    raise
        return self._mappings.get(recorded)

    def _build_mapping(self, recorded: str) -> _CollectionMapping:
        """Work out how to convert the rows and keys of a recorded collection. Raise UsageError if it does not fit today's program."""
        name = self.name_of(recorded)
        old_shape = self._recorded_shapes[recorded]
        new_shape = self._shapes.get(name)
        if new_shape is None or (new_shape.kind == "table") != (old_shape.kind == "table"):
            # The hint guesses that the first new collection of the same kind is the renamed one.
            guesses = [
                other for other, shape in self._shapes.items() if other not in self._recorded_shapes and shape.kind == old_shape.kind
            ]
            problem = f"has no {name!r}" if new_shape is None else f"has a {new_shape.kind} of that name"
            raise self._misfit(recorded, problem, f"if it has a new name, give renamed={{{recorded!r}: {next(iter(guesses), 'new')!r}}}")
        # The recorded columns under today's names. A user may write a new name as "column" or as "collection.column".
        columns = [self._edits.renamed.get(f"{recorded}.{column}", column).removeprefix(f"{name}.") for column in old_shape.columns]
        added = self._added_values(recorded, name, columns)
        # We append the added values to a recorded row. `positions` says where each of today's columns is in that extended row.
        positions = [(*columns, *added).index(column) for column in new_shape.columns]
        old_key = [columns[position] for position in old_shape.keys]
        new_key = [new_shape.columns[position] for position in new_shape.keys]
        # A table's key may gain added columns, because all rows have the same value in an added column.
        # The key must not change in any other way.
        if new_shape.kind == "table" and set(old_key) != set(new_key).difference(added):
            raise self._misfit(recorded, f"has the key ({', '.join(new_key)}) in it, not ({', '.join(old_key)})", "record a new incident")

        def convert_row(row: PlainRow) -> PlainRow:
            extended = (*row, *added.values())
            return tuple(map(extended.__getitem__, positions))

        def convert_key(key: Key) -> Key:
            # A key of one column is a bare value, and not a tuple.
            values = added | dict(zip(old_key, (key,) if len(old_key) == 1 else key, strict=True))
            return values[new_key[0]] if len(new_key) == 1 else tuple(values[column] for column in new_key)

        return _CollectionMapping(name, convert_row, convert_key)

    def _added_values(self, recorded: str, name: str, columns: list[str]) -> dict[str, Any]:
        """Return the value for each column of today's collection `name` that is not among the recorded `columns`.

        The values come from the table's option `added=`, and from the user's edits, which take precedence.
        Raise UsageError if a value is missing.
        """
        declared = {f"{name}.{column}": value for column, value in self._program.by_name[name].past.added}
        values = declared | dict(self._edits.added)
        new_columns = [column for column in self._shapes[name].columns if column not in columns]
        for column in new_columns:
            if f"{name}.{column}" not in values:
                dropped = [old for old in columns if old not in self._shapes[name].columns]
                remedy = f"renamed={{'{recorded}.{dropped[0]}': {column!r}}} or " if dropped else ""
                raise self._misfit(recorded, f"has a new column {column!r} in it", f"give {remedy}added={{'{name}.{column}': VALUE}}")
        return {column: values[f"{name}.{column}"] for column in new_columns}

    def _misfit(self, recorded: str, problem: str, remedy: str) -> UsageError:
        """Return the error for a recorded collection that does not fit today's program."""
        kind = self._recorded_shapes[recorded].kind
        message = f"{self._node} recorded rows of the {kind} {recorded!r}, but today's {self._program.name} {problem}"
        return UsageError(message, hint=f"{remedy}; or leave the rows out: ignore=[{recorded!r}]")
