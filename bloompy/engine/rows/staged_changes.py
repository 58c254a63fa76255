"""Collects the inserts, deletes and upserts that callers have staged for one table, until the next tick applies them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any

from bloompy.engine.rows.tick_types import KeyChange, PlainRow
from bloompy.schema import Key


class StagedChanges(Mapping[Key, KeyChange]):
    """The staged operations of one table, as a mapping from each key to its `KeyChange`.

    Most keys get a single insert. To save time, such an insert is stored as a plain row. Its `KeyChange` is created only when the key is
    read.

    Attributes:
        inserts: the row of each key whose only operation is one insert.
        changes: the operations of all other keys.
    """

    __slots__ = ("changes", "inserts")

    def __init__(self) -> None:
        self.inserts: dict[Key, PlainRow] = {}
        self.changes: dict[Key, KeyChange] = {}

    def stage(self, key: Key, operation: str, row: PlainRow | None) -> None:
        """Stage an "insert", "delete" or "upsert" after the earlier operations of this key. For a delete by key, `row` is None."""
        change = self.changes.get(key)
        if change is None and key in self.inserts:
            change = self.changes[key] = KeyChange([("insert", self.inserts.pop(key))])
        if change is not None:
            change.operations.append((operation, row))
        elif operation == "insert" and row is not None:
            self.inserts[key] = row
        else:
            self.changes[key] = KeyChange([(operation, row)])

    def insert_all(self, rows: dict[Key, PlainRow]) -> None:
        """Stage an insert for each of these rows, which are given by key."""
        if self.inserts.keys().isdisjoint(rows.keys()) and self.changes.keys().isdisjoint(rows.keys()):
            self.inserts.update(rows)
        else:
            for key, row in rows.items():
                self.stage(key, "insert", row)

    def get(self, key: Key, default: Any = None) -> Any:
        """Return the `KeyChange` of a key, or `default` if nothing is staged for it."""
        change = self.changes.get(key)
        if change is None and key in self.inserts:
            change = KeyChange([("insert", self.inserts[key])])
        return default if change is None else change

    def __getitem__(self, key: Key) -> KeyChange:
        change: KeyChange | None = self.get(key)
        if change is None:
            raise KeyError(key)
        return change

    def __iter__(self) -> Iterator[Key]:
        return chain(self.inserts, self.changes)

    def __len__(self) -> int:
        return len(self.inserts) + len(self.changes)

    def __repr__(self) -> str:
        return repr(dict(self.items()))
