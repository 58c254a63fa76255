"""Generates the rules that read one public collection for clients, and connect it to the tables of `rules/watches.py`."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from bloompy.errors import RowError, WireError
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.news import PAGE_BYTES, UNSENDABLE_ROW
from bloompy.runtime.services.protocol import OK, PARTIAL, TOO_LARGE, Packer, ServedCollection
from bloompy.schema import Column, PlainRow
from bloompy.values.stable_order import in_stable_order

MAX_READ_ROWS = 100_000
"""A read with more rows, or with more than `PAGE_BYTES`, is answered in pages."""


def serve_collection(generated: GeneratedRules, collection: ServedCollection, partitioned_by: str | None) -> None:
    """Add the rules for the reads and watches of a collection. With `partitioned_by`, a selection must have that column."""
    name = collection.name
    rows = f"self.{name}"
    names = [column.name for column in collection.columns]
    generated.add_scratch(f"{name}.found", "caller, no -> rows", default=(frozenset(),))
    selection = [Column(column, key=False) for column in ("call_path", "call_given", *names)]
    generated.add_scratch(f"{name}.selected", [Column("call_caller"), *selection])

    is_local = "" if partitioned_by is None else f" if m.call_given & {1 << names.index(partitioned_by)}"
    values = "".join(f"m.{column.name}, " for column in selection)
    unpacked = "".join(f"values[{index}], " for index in range(len(selection)))
    statements = [
        f"self.bloompy.response <~ ((m.call_client, m.call_caller, m.call_no, NAME, status, data) for m in {rows}.read{is_local} "
        f"for status, data in answer({rows}.found[m.call_caller, m.call_no].rows))",
        "self.bloompy.polled <= ((m.call_caller, m.call_no, m.call_client, m.call_after, m.call_stamp, m.call_position, m.call_closes, "
        f"NAME, packed_selection(({values}))) for m in {rows}.poll{is_local})",
        f"{rows}.selected <= ((s.selection, {unpacked}) for s in self.bloompy.selected(collection=NAME) "
        "for values in unpacked_selection(s.values))",
        f"self.bloompy.understood <= ((s.call_caller,) for s in {rows}.selected)",
    ]
    if is_local:
        statements += [
            f"self.bloompy.response <~ ((m.call_client, m.call_caller, m.call_no, NAME, PARTIAL, BY) for m in self.{channel.name}"
            f"{is_local.replace(' if ', ' if not ')})"
            for channel in collection.channels
        ]

    row = f"({''.join(f'r.{column}, ' for column in collection.schema.names)})"
    for path, indexed in enumerate(collection.paths):
        # The equalities let the engine use an index in both directions: from a selection to its rows, and from a row to its selections.
        tests = [f"m.call_path == {path}", *(f"r.{column} == m.{column}" for column in indexed)]
        tests += [
            f"(not m.call_given & {1 << bit} or r.{column} == m.{column})" for bit, column in enumerate(names) if column not in indexed
        ]
        join = f"if {tests[0]} for r in {rows} if {' and '.join(tests[1:]) or True}"
        found = f"({row},)" if indexed == tuple(collection.schema.key_names) else f"agg.collect_set({row})"
        statements += [
            f"{rows}.found <= ((m.call_caller, m.call_no, {found}) for m in {rows}.read {join})",
            f"self.bloompy.shown <= ((m.call_caller, packed_row({row})) for m in {rows}.selected {join})",
        ]

    functions = {
        "answer": partial(_answer, collection.rows),
        "packed_row": partial(_packed_row, collection.rows),
        "packed_selection": collection.selections.pack,
        "unpacked_selection": collection.selections.unpack_or_nothing,
    }
    generated.add(name, "\n".join(statements), {"NAME": name, "PARTIAL": PARTIAL, "BY": (partitioned_by or "").encode(), **functions})


def _answer(packer: Packer, rows: Collection[PlainRow]) -> list[tuple[str, bytes]]:
    """Return the status and the data of the response to a read, as the only item of a list."""
    # The order of a set differs between processes, but each replica and each replay must derive the same message.
    data = packer.pack_all(in_stable_order(rows) if len(rows) > 1 else [*rows]) if len(rows) <= MAX_READ_ROWS else None
    return [(TOO_LARGE, b"") if data is None or len(data) > PAGE_BYTES else (OK, data)]


def _packed_row(packer: Packer, row: PlainRow) -> bytes:
    """Pack a watched row. If that fails, only its watchers get the error, and not the call that has written the row."""
    try:
        return packer.pack(row)
    except (RowError, WireError) as error:
        return UNSENDABLE_ROW + error.message.encode(errors="backslashreplace")
