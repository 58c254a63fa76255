"""Keeps the results of the numpy backend in columns until the rows are needed as tuples. Each result is a view (a derived relation).

`load` turns a `Relation` into a `LazyRelation` by changing the object's class. To *materialize* the view means to build the tuples and
change the class back. This happens when a row is changed, or is read by key or by index. Until then, the view takes only the memory of its
columns. A reader that wants all rows gets them straight from the columns, which does not materialize the view.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, ValuesView
from itertools import chain, count, islice
from typing import TYPE_CHECKING, Any, cast, overload

from bloompy.base.human_readable_text import counted
from bloompy.engine.rows.relation import Relation, RelationKind
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key

if TYPE_CHECKING:
    from bloompy.engine.columnar.columns import Columns

# These are the slot descriptors of `Relation`. `LazyRelation` hides the slots behind properties, so it needs the descriptors to reach the
# slots themselves.
_ROWS, _INSERTED, _RANKS = (vars(Relation)[name] for name in ("rows", "inserted", "ranks"))


class LazyRelation(Relation):
    """A relation whose rows are still in columns. The method `materialize` turns it into an ordinary `Relation`.

    Until then, three slots of `Relation` have a different meaning:

    - The slot `rows` holds the `Columns`.
    - The slot `inserted` holds a bool that says whether the rows were derived in the current tick.
    - The slot `ranks` holds the rank of the first row, or None if the view has no ranks. Only recursive views have ranks.
      A row's rank is a number that is higher than the ranks of the rows that it was derived from.
    """

    __slots__ = ()

    @property
    def columns(self) -> Columns:
        """All rows, as columns."""
        return cast("Columns", _ROWS.__get__(self))

    @property
    def size(self) -> int:
        """The number of rows."""
        return len(self.columns)

    def rows_at(self, positions: Sequence[int]) -> list[PlainRow]:
        """Return the rows at the given positions, without materializing the relation."""
        return self.columns.rows_at(positions)

    @property
    def changed(self) -> bool:
        """Whether the relation gained rows in this tick. A lazy relation never has deleted rows."""
        return bool(_INSERTED.__get__(self)) and self.size > 0

    # Type checkers must not see these properties, because they override writable attributes of `Relation`.
    if not TYPE_CHECKING:

        @property
        def rows(self) -> dict[Key, PlainRow]:
            """All rows by key. Reading this property materializes the relation."""
            return self.materialize().rows

        @property
        def ranks(self) -> dict[PlainRow, float] | None:
            """The rank of each row, or None if the view has no ranks. If the view has ranks, reading them materializes the relation."""
            return None if _RANKS.__get__(self) is None else self.materialize().ranks

        @property
        def inserted(self) -> Sequence[PlainRow]:
            """The rows that this tick inserted: all rows in the tick that filled the view, and none in later ticks."""
            return _LazyInsertedRows(self, self.columns) if self.changed else []

    def materialize(self) -> Relation:
        """Materialize the rows as tuples, and turn this object into an ordinary `Relation`. Return the same object.

        The time is linear in the number of rows.
        """
        columns = self.columns
        is_new = _INSERTED.__get__(self)
        first_rank = _RANKS.__get__(self)
        rows = columns.rows()
        # If the key is the whole row, there is no need to call the key function for each row.
        keys = rows if rows and self.key(rows[0]) is rows[0] else map(self.key, rows)
        rows_by_key = dict(zip(keys, rows, strict=True))
        ranks: dict[PlainRow, float] | None = None
        if first_rank is not None:
            # The rows of round n get evenly spaced ranks between `first_rank + n` and the next round's first rank.
            # After a deletion, a row is kept if it can still be derived from rows of lower rank. Distinct ranks within a round let a row
            # also rely on rows of its own round.
            ranks_by_round = (
                islice(count(first_rank + round_number, 1 / (row_count + 1)), row_count)
                for round_number, row_count in enumerate(columns.rounds)
            )
            ranks = dict(zip(rows, chain.from_iterable(ranks_by_round), strict=True))
        # No call may come between the change of the class and that of the slots, because Ctrl-C could then separate them.
        relation = _as_relation(self)
        relation.rows = rows_by_key
        relation.inserted = rows if is_new else []
        relation.ranks = ranks
        return relation

    def reading(self) -> LazyRowMapping:
        """Return a mapping that code outside the engine reads instead of `rows`. Creating it does not materialize the relation."""
        return LazyRowMapping(self)

    # -- changes, which materialize the relation first

    def added(self, rows: list[PlainRow]) -> None:
        """Materialize the relation, and then record `rows` as inserted and add them to the indexes."""
        self.materialize().added(rows)

    def clear(self) -> None:
        """Materialize the relation, and then remove all rows."""
        self.materialize().clear()

    # -- ticks

    def net(self) -> None:
        """Do nothing. `Relation.net` cancels deletions against insertions, but a lazy relation has no deleted rows."""

    def finish(self) -> None:
        """Forget the changes of this tick, because the tick has ended."""
        _INSERTED.__set__(self, False)
        self._before = self._saved_rows = None

    def roll_back(self) -> None:
        """Drop the columns and restore the earlier rows, because the tick is rolled back. `_saved_rows` has the earlier rows."""
        relation = _as_relation(self)
        relation.rows = {}
        relation.inserted = []
        relation.ranks = None
        relation.roll_back()

    def __repr__(self) -> str:
        return f"<{self.kind.value} {self.name}: {counted(self.size, 'row')} as columns>"


def load(relation: Relation, columns: Columns, first: float | None) -> None:
    """Give a view its rows as columns, and turn the view into a `LazyRelation`. All rows count as inserted in this tick.

    Args:
        relation: a standing view (one that persists between ticks), which was cleared in this tick.
        columns: all rows of the view.
        first: the rank of the first row, or None if the view has no ranks.
    """
    assert relation.kind is RelationKind.STANDING
    relation.deleted = []
    relation.indexes = {}
    relation.extra_derivations = {}
    _ROWS.__set__(relation, columns)
    _INSERTED.__set__(relation, True)
    _RANKS.__set__(relation, first)
    relation.__class__ = LazyRelation


def _as_relation(lazy: Relation) -> Relation:
    """Change the class of a `LazyRelation` back to `Relation`. The caller must then refill `rows`, `inserted` and `ranks`."""
    lazy.__class__ = Relation
    return lazy


class _LazyInsertedRows(Sequence[PlainRow]):
    """The inserted rows of a `LazyRelation`. `len` is answered from the columns; any other access builds the rows."""

    def __init__(self, relation: LazyRelation, columns: Columns) -> None:
        self._relation = relation
        self._columns = columns

    def __len__(self) -> int:
        return len(self._columns)

    def __iter__(self) -> Iterator[PlainRow]:
        return iter(self._rows())

    @overload
    def __getitem__(self, at: int) -> PlainRow: ...
    @overload
    def __getitem__(self, at: slice) -> list[PlainRow]: ...
    def __getitem__(self, at: Any) -> Any:
        return self._rows()[at]

    def __eq__(self, other: object) -> bool:
        return self._rows() == other

    def _rows(self) -> list[PlainRow]:
        """Return the rows as a list, and share the list with the relation if possible."""
        if type(self._relation) is LazyRelation and self._relation.changed:
            self._relation.materialize()
        if len(self._relation.inserted) == len(self):
            return self._relation.inserted
        # The tick has ended or the relation has changed, so its `inserted` no longer holds these rows.
        return self._columns.rows()


class LazyRowMapping(Mapping[Key, PlainRow]):
    """The rows of a `LazyRelation` by key, for readers outside the engine.

    `len`, `values` and `rows_of` read the columns directly. Looking up a key or iterating over the keys materializes the relation.
    """

    def __init__(self, relation: LazyRelation) -> None:
        self._relation = relation
        self._columns = relation.columns

    def __len__(self) -> int:
        return len(self._columns)

    def __getitem__(self, key: Key) -> PlainRow:
        return self._relation.rows[key]

    def __iter__(self) -> Iterator[Key]:
        return iter(self._relation.rows)

    def rows_of(self, row: type[PlainRow]) -> list[Any]:
        """Return all rows as instances of the tuple subclass `row`."""
        return self._columns.rows_of(row)

    def values(self) -> ValuesView[PlainRow]:
        """Return all rows. The result is really a list, because a real `ValuesView` would need the keys."""
        return cast("ValuesView[PlainRow]", self._columns.rows())
