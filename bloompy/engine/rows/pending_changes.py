"""Holds the changes that `<+`, `<-` and `<+-` request for the next tick, and finds conflicts among them.

These are the *pending* changes. When the next tick begins, `PendingChanges.after` combines them with the *staged* changes,
which come from callers. "Keys and conflicts" in docs/meaning.md defines the result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from bloompy.engine.rows.tick_types import Expiry, KeyChange, PendingKeyChange, PlainRow
from bloompy.errors import KeyConflict
from bloompy.language.analysis.exact_tables import are_alike
from bloompy.language.ir.nodes import Rule
from bloompy.schema import Key, Schema

type RightSide = tuple[Rule, Collection[PlainRow]]
"""A rule with `<+`, `<-` or `<+-`, and the rows that it has derived."""


class PendingChanges:
    """The changes that rules have requested for one table or scratch.

    For a table, call `resolve` at the end of the tick, to compute `moved`.

    Args:
        name: the name of the table or scratch.
        schema: the schema of the table or scratch.
        right_sides: each rule that changes the collection, with its rows. The rows must not change while this object is in use.

    Attributes:
        places: the rows to insert or upsert, by key.
        replacing: the keys of `places` that come from `<+-`, and so may replace an existing row.
        deletes: the keys to delete. Each key maps to a list of rows, and is deleted only if its current row is in that list.
            A key that maps to None is deleted whatever its row is.
        settled: whether the changes have been applied, and nothing has changed since. Applying them again would have no effect.
        moved: the effect on the table, as `resolve` computed it: the new row of each changed key, or None for a deletion.

    Raises:
        KeyConflict: `<+` or `<+-` give one key two different rows, and the rows do not merge as lattices.
    """

    __slots__ = ("_name", "_schema", "_right_sides", "deletes", "moved", "places", "replacing", "settled")

    def __init__(self, name: str, schema: Schema, right_sides: Collection[RightSide]) -> None:
        self._name = name
        self._schema = schema
        self._right_sides = right_sides
        self.places: dict[Key, PlainRow] = {}
        self.replacing: Collection[Key] = ()
        self.deletes: dict[Key, list[PlainRow] | None] = {}
        self.settled = False
        self.moved: dict[Key, PlainRow | None] = {}
        for rule, rows in right_sides:
            if rule.operator == "<-":
                self._delete(rows, rule.by_key)
            elif schema.lattices:
                self._merge(rows, rule.operator == "<+-")
            else:
                self._place(rows, rule.operator == "<+-")

    def _delete(self, rows: Collection[PlainRow], by_key: bool) -> None:
        """Add the rows of a `<-` rule. With `by_key`, each row contains only the key columns."""
        if by_key:
            self.deletes |= dict.fromkeys(row[0] if len(row) == 1 else row for row in rows)
            return
        key_of = self._schema.key_of
        for row in rows:
            rows_to_delete = self.deletes.setdefault(key_of(row), [])
            if rows_to_delete is not None:
                rows_to_delete.append(row)

    def _place(self, rows: Collection[PlainRow], replace: bool) -> None:
        """Add the rows of a `<+` or `<+-` rule. `replace` is True for `<+-`. Raise KeyConflict if a key gets two different rows."""
        placed = dict(zip(map(self._schema.key_of, rows), rows, strict=True))
        # Fast path: this is the first rule that inserts or upserts rows, and its keys are distinct, so nothing can conflict.
        if not self.places and len(placed) == len(rows):
            self.places = placed
            self.replacing = placed if replace else ()
            return
        places = self.places
        replacing = set(self.replacing)
        for row in rows:
            key = self._schema.key_of(row)
            existing = places.setdefault(key, row)
            if existing != row:
                raise self._conflict(existing, row, self._origin_of(existing), self._origin_of(row))
        self.replacing = replacing.union(placed) if replace else replacing

    def _merge(self, rows: Iterable[PlainRow], replace: bool) -> None:
        """Add the rows of a `<+` or `<+-` rule for a collection with lattice columns. Rows with the same key merge."""
        groups: dict[Key, list[PlainRow]] = {}
        for row in rows:
            groups.setdefault(self._schema.key_of(row), []).append(row)
        for key, group in groups.items():
            existing = self.places.get(key)
            self.places[key] = self._schema.merged_all(self._name, group if existing is None else [existing, *group])
        self.replacing = {*self.replacing, *groups} if replace else self.replacing

    def __bool__(self) -> bool:
        return bool(self.places or self.deletes)

    @property
    def merges(self) -> bool:
        """Whether the collection has lattice columns, so that rows with the same key merge."""
        return bool(self._schema.lattices)

    def affected(self) -> Iterator[Key]:
        """Yield the distinct keys that are inserted, upserted or deleted."""
        yield from self.places
        for key in self.deletes:
            if key not in self.places:
                yield key

    def unsettled(self) -> PendingChanges:
        """Return a copy that can be resolved again. The copy has the same changes, but `settled` and `moved` are reset."""
        copy = type(self)(self._name, self._schema, ())
        copy._right_sides = self._right_sides
        copy.places = self.places
        copy.replacing = self.replacing
        copy.deletes = self.deletes
        return copy

    def is_satisfied_at(self, keys: Iterable[Key], rows: Mapping[Key, PlainRow]) -> bool:
        """Return True if these changes certainly leave some keys of a table with these rows as they are."""
        for key in keys:
            held = rows.get(key)
            if key in self.places:
                if self.merges or held != self.places[key]:
                    return False
            elif held is not None and self._is_deleted(key, held):
                return False
        return True

    def resolve(self, rows: Mapping[Key, PlainRow]) -> None:
        """Compute `moved`: how these changes would change a table with these rows. The table itself is not changed.

        Raises:
            KeyConflict: `<+` inserts a row, but the table keeps a different row with the same key.
        """
        if self._schema.lattices:
            outcomes = ((key, rows.get(key), self.after(key, rows.get(key), None)) for key in self.affected())
            self.moved = {key: new_row for key, old_row, new_row in outcomes if new_row != old_row}
            return
        places = self.places
        deletes = self.deletes
        replacing = self.replacing
        moved: dict[Key, PlainRow | None] = {key: row for key, row in places.items() if rows.get(key) != row}
        # If `replacing` is `places` itself, all rows are upserts, and cannot conflict with the table.
        if replacing is not places:
            for key in moved:
                if key in rows and key not in replacing:
                    self.after(key, rows[key], None)  # This raises KeyConflict, unless a delete removes the old row.
        for key in deletes:
            old_row = rows.get(key) if key not in places else None
            if old_row is not None and self._is_deleted(key, old_row):
                moved[key] = None
        self.moved = moved

    def _is_deleted(self, key: Key, held: PlainRow) -> bool:
        """Return whether a pending delete removes the row `held`, which has this key."""
        rows_to_delete = self.deletes.get(key, ())
        return rows_to_delete is None or held in rows_to_delete

    def after(self, key: Key, held: PlainRow | None, change: KeyChange | None) -> PlainRow | None:
        """Return the row that a key has after its staged and pending changes, or None if it then has no row.

        A pending delete applies first, and a pending insert or upsert last. So if a staged change and a pending change meet at one key, an
        insert or upsert always wins over a delete.

        Args:
            key: the key to change.
            held: the row that the key has now, or None.
            change: the staged operations of the key, or None.

        Raises:
            KeyConflict: the key would get two different rows.
        """
        if isinstance(change, Expiry) and change.overrides(held, self.places.get(key)):
            # This row of a soft table is expiring. A pending insert of the same row must not keep it alive, so ignore the pending changes.
            return PendingChanges(self._name, self._schema, ()).after(key, held, KeyChange(change.operations))
        if held is not None and self._is_deleted(key, held):
            held = None
        if self._schema.lattices:
            return self._after_merging(key, held, change)
        is_staged = False
        if change is not None:
            held, is_staged = change.fold(held, lambda old, new: self._conflict(old, new, "already there", "inserted"))
        row = self.places.get(key)
        if row is None or held == row:
            return held
        # A pending upsert may replace an old row, but not a row that a caller has staged for the same tick.
        if held is not None and (is_staged or key not in self.replacing):
            raise self._conflict(held, row, "inserted" if is_staged else "already there", self._origin_of(row))
        return row

    def _after_merging(self, key: Key, held: PlainRow | None, change: KeyChange | None) -> PlainRow | None:
        """Compute the result of `after` for a collection with lattice columns. Its rows merge, so they never conflict.

        A pending upsert drops the old row. The pending row then merges with the result of the staged operations.
        """
        row = self.places.get(key)
        if key in self.replacing:
            held = None
        if change is not None:
            held = change.merge(held, lambda rows: self._schema.merged_all(self._name, rows))
        if row is None or held is None:
            return held if row is None else row
        return self._schema.merged(self._name, held, row)

    def _conflict(self, first: PlainRow, second: PlainRow, *origins: str) -> KeyConflict:
        """Return the error for two different rows with one key. `origins` says where each row came from."""
        make = self._schema.row.make
        return KeyConflict(self._name, (make(first), make(second)), origins)

    def _origin_of(self, row: PlainRow) -> str:
        """Return the name and location of the first rule that inserts or upserts this row."""
        return next(rule.place for rule, rows in self._right_sides if rule.operator != "<-" and row in rows)

    def waiting(self, rows: Mapping[Key, PlainRow]) -> dict[Key, PendingKeyChange]:
        """Describe the pending change of each key, given the current rows of the collection."""
        changes = {}
        for key in self.affected():
            rows_to_delete = self.deletes.get(key, [])
            held = rows.get(key)
            deleted = None if rows_to_delete is None else frozenset(rows_to_delete)
            changes[key] = PendingKeyChange(self.places.get(key), key in self.replacing, deleted, held, self.after(key, held, None))
        return changes


class ExactChanges(PendingChanges):
    """The pending changes of an exact table (`analysis/exact_tables.py`), in which an upsert may replace an equal row."""

    __slots__ = ()

    def resolve(self, rows: Mapping[Key, PlainRow]) -> None:
        """Compute `moved`, including the upserts that only change types."""
        super().resolve(rows)
        for key in self.replacing:
            if key not in self.moved and not are_alike(rows[key], self.places[key]):
                self.moved[key] = self.places[key]

    def after(self, key: Key, held: PlainRow | None, change: KeyChange | None) -> PlainRow | None:
        """Return the row that a key has after its staged and pending changes. Of two equal rows, the upserted one wins."""
        row = super().after(key, held, change)
        return self.places[key] if key in self.replacing and row == self.places[key] else row
