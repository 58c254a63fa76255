"""Describes the entries in the log of a `replicated` class, which a trace has as bytes.

`bloompy_paxos/replication/state/entries.py` defines their format. That package is built on this one, so we recognise them by their shapes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from attrs import frozen
from msgspec import DecodeError, msgpack

from bloompy.base.human_readable_text import counted
from bloompy.base.markup.row_format import row_text
from bloompy.base.markup.value_format import cut
from bloompy.errors import WireError
from bloompy.inspection.pictures.log_entries import commands_in
from bloompy.runtime.transports.value_codec import unpack

_LOG_MODULE = "replica_log."
"""The prefix of all collections of a replica's log."""
LOG_LEADING = f"{_LOG_MODULE}leading"
"""This collection has a row while its replica leads."""
_COLUMNS = 80


@frozen
class Described:
    """Stands in for a value that a reader could not decode. Its text appears without quotes."""

    text: str

    def __repr__(self) -> str:
        return f"‹{self.text}›"


class GroupEntries:
    """Replaces the bytes in the rows of a replica's log by descriptions, such as `‹tick 3: +kept(no=1, text=hello)›`.

    An entry names a table by its number, which the first entry of a group explains. So pass the rows in the order of the trace.
    """

    def __init__(self) -> None:
        # The name, the columns and the key columns of each table, by the name of its log and its number.
        self._tables: dict[tuple[str, int], tuple[str, Sequence[str], Sequence[str]]] = {}

    def readable(self, collection: str, rows: Sequence[Any]) -> Sequence[Any]:
        """Return the rows with descriptions if the collection belongs to a log. Otherwise return them as they are."""
        return [tuple(map(self._value, row)) for row in rows] if collection.startswith(_LOG_MODULE) else rows

    def _value(self, value: Any) -> Any:
        if commands := commands_in(value):
            return Described("; ".join(self._text(command) if isinstance(command, bytes) else str(command) for command in commands))
        if isinstance(value, bytes):
            return Described(self._text(value))
        return tuple(map(self._value, value)) if type(value) is tuple else value

    def _text(self, data: bytes) -> str:
        """Describe an entry or the input of a member. Of anything else, such as a part of a snapshot, give the size."""
        with suppress(DecodeError, ValueError, WireError):
            match msgpack.decode(data):
                case [0, [int(), str(leader), int()]]:  # `Begin`
                    return f"{leader} begins to lead"
                case [1, [int(), str(leader), int()], int(), 0, 1, bytes(effects)]:  # the only `Piece` of an entry
                    return cut(self._effects_text(leader[:-1], effects), _COLUMNS)  # The replicas of a log differ in their last letter.
                case [1, [int(), str(), int()], int(number), int(place), int(count), bytes()]:
                    return f"piece {place + 1} of {count} of entry {number}"
                case [str(member), [_, int(), int(), list()], list(parts), int(), bool()]:  # `Input`
                    collections = dict.fromkeys(rows[0] for _, rows, *_ in parts)
                    return cut(f"input of {member}: {', '.join(collections) or 'no rows'}", _COLUMNS)
        return counted(len(data), "byte")

    def _effects_text(self, log: str, data: bytes) -> str:
        """Describe `Effects`: the number of its last tick, and the changes of the user's tables."""
        ticks, changes, _, _, start, *_ = msgpack.decode(data)
        match start:
            case [_, _, {"tables": dict(tables)}]:  # a `Start` with a `Catalog`
                for name, table in tables.items():
                    columns = table["layout"]["columns"]
                    self._tables[log, table["number"]] = name, columns, [columns[i] for i in table["layout"]["key"] or ()]
        texts = [text for change in changes for text in self._change_texts(log, *change[:3])]
        return f"tick {ticks[0]}: {' '.join(texts) or 'no changes'}"

    def _change_texts(self, log: str, table: int, deleted: bytes, written: bytes) -> Iterator[str]:
        """Yield a text for each key that a `Change` deletes, and each row that it writes. bloompy's own tables are left out."""
        name, columns, key_columns = self._tables.get((log, table), (f"table {table}", (), ()))
        if ":" in name or name.startswith("bloompy."):
            return
        # The keys begin with a byte that names their encoding.
        for sign, names, data in (("-", key_columns, deleted[1:]), ("+", columns, written)):
            try:
                rows = unpack(msgpack.decode(data)) if data else ()
            except DecodeError, WireError:  # Only the classes of the columns could decode these rows.
                yield f"{sign}{name}(…)"
            else:
                yield from (sign + row_text(name, names, row) for row in rows)
