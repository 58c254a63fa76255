"""Keeps the classes of stored values when the annotation of a field is widened, for example from `Refund` to its base `Booking`.

Most stored values don't name their classes, because the annotations imply them. So a store has the note "fields", which records these
annotations for each table, and we rewrite the rows when one of them has become wider. Releases before 0.9.0 didn't write that note, so
we refuse their rows if a field could hold one of several classes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any

from msgspec import Raw
from msgspec.msgpack import Decoder, decode

from bloompy.base.human_readable_text import listed
from bloompy.errors import StoreError
from bloompy.runtime.stores.migration.table_renames import Notes, TableOrigin
from bloompy.runtime.stores.migration.type_parser import stored_type
from bloompy.runtime.stores.migration.type_widening import can_hold
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.schema import Schema
from bloompy.schema.annotations import field_types, type_of_values
from bloompy.schema.sendable_types import declared_classes, field_name, has_classes, is_closed
from bloompy.schema.type_texts import plain_type_text

NOTE = "fields"

_split_rows = Decoder(list[list[Raw]]).decode

_UNRECORDED_HINT = (
    "if you have widened this field, start once with its former annotation, which the store then records; if you haven't, accept the "
    "store once with store=bloompy.runtime.stores.EmbeddedStore(path, adopt=True), or with `bloompy run --adopt`"
)


def with_field_note(notes: Notes, tables: Mapping[str, Schema]) -> Notes:
    """Return the notes of a store after a program with these tables has opened it."""
    of_others = {name: texts for name, texts in notes.get(NOTE, {}).items() if name not in tables}
    declared = {name: _fields_with_classes(schema) for name, schema in tables.items() if schema.has_class_columns}
    note = of_others | {name: {field: plain_type_text(types[field]) for field in types} for name, types in declared.items() if types}
    return notes | {NOTE: note} if note or NOTE in notes else notes


def field_repairs(
    place: str, table: TableOrigin, read_rows: Callable[[], Mapping[bytes, bytes]], notes: Notes, adopt: bool = False
) -> dict[bytes, bytes]:
    """Return the new form of each stored row that today's annotations would misread, by its stored key.

    Call this before the table is renamed or converted, because a conversion reads its rows.

    Args:
        place: the name of the store, for messages.
        table: a declared table that the store has.
        read_rows: returns the encoded rows by their keys. It is called only if they need a look.
        notes: the notes that the store had before it was opened.
        adopt: whether to assume that no annotation has changed, if the store has no record of them.

    Raises:
        StoreError: if the store has no record of the annotations, and a value is ambiguous.
    """
    schema = table.schema if table.migration is None else table.migration.old
    if not schema.has_class_columns:
        return {}
    recorded = notes.get(NOTE, {}).get(table.source)
    if recorded is None:
        if not adopt and (check := ambiguity_check(schema)) is not None:
            for data in read_rows().values():
                if problem := check(data):
                    raise StoreError(f"{place}: a row of {table.name!r} {problem}", hint=_UNRECORDED_HINT)
        return {}
    former_types = _widened_fields(schema, recorded)
    return _rewritten(table.name, schema, read_rows(), former_types) if former_types else {}


def ambiguity_check(schema: Schema, writers_classes: Collection[str] = ()) -> Callable[[bytes], str] | None:
    """Return a function that says why some encoded rows are ambiguous, or "" if they aren't. Return None if no row can be.

    `writers_classes` is as for `AmbiguityCheck`.
    """
    named = [cls for annotation in _fields_with_classes(schema).values() for cls in declared_classes(annotation, with_subclasses=False)]
    if len(named) < 2 and not any(map(type.__subclasses__, named)):
        return None
    # Imported late, because most programs don't need it.
    from bloompy.runtime.transports.classes.former_types import AmbiguityCheck

    checks = {position: AmbiguityCheck(column, writers_classes) for position, column in enumerate(schema.columns) if has_classes(column)}

    def problem_in(data: bytes) -> str:
        for values in decode(data):
            for position, check in checks.items():
                if ambiguity := check.ambiguity_in(values[position]):
                    field, classes = ambiguity
                    return f"doesn't say whether the class of its field {field} is {listed(classes, 'or')}"
        return ""

    return problem_in


def _fields_with_classes(schema: Schema) -> dict[str, Any]:
    """Return the annotation of each field that can occur in an untagged value, and that names a class itself."""
    annotations: dict[str, Any] = {}
    for cls in _classes_in(schema, with_subclasses=False):
        with suppress(NameError):  # The codec reports a type that can't be resolved.
            annotations |= {field_name(cls, name): declared for name, declared in field_types(cls).items() if not is_closed(declared)}
    return annotations


def _classes_in(schema: Schema, *, with_subclasses: bool) -> Iterable[type]:
    return (cls for column in schema.columns for cls in declared_classes(type_of_values(column.type), with_subclasses=with_subclasses))


def _widened_fields(schema: Schema, recorded: Mapping[str, str]) -> dict[str, Any]:
    """Return the recorded annotation of each field that has a wider one now. After any other change, today's annotation applies."""
    former_types = {}
    for field, declared in _fields_with_classes(schema).items():
        if field in recorded and recorded[field] != plain_type_text(declared):
            former = stored_type(recorded[field], _classes_in(schema, with_subclasses=True))
            if former is not None and can_hold(declared, former):
                former_types[field] = former
    return former_types


def _rewritten(name: str, schema: Schema, rows: Mapping[bytes, bytes], former_types: Mapping[str, Any]) -> dict[bytes, bytes]:
    from bloompy.runtime.transports.classes.former_types import ColumnRewriter  # Imported late, as above.

    columns = {position: column for position, column in enumerate(schema.columns) if has_classes(column)}
    rewriters = {position: ColumnRewriter(name, column, position, former_types) for position, column in columns.items()}
    changed = {}
    for key, data in rows.items():
        [values] = _split_rows(data)
        for position, rewriter in rewriters.items():
            values[position] = rewriter.rewritten(decode(values[position]))
        if (new_data := ENCODER.encode([values])) != data:
            changed[key] = new_data
    return changed
