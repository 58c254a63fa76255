"""Maintains the top rows of a ranked view, and computes the whole view only on demand.

One inserted or deleted row shifts the ranks of all rows after it. Often, rules read only the first few ranks. `planning/top_n.py` then
gives those rules a separate relation with just the top rows. `TopNView` keeps each partition sorted, and updates only that relation.

Callers can still read the whole view, or ask what a tick has changed in it. The `LazyRank…` classes compute the whole view and its changes
on demand.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, cast, overload

from bloompy.engine.rows.relation import Conflict, Difference, Relation
from bloompy.engine.rows.sorted_partition import Binding, Ranking
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.single_rule_runner import Groups, RuleRunner
from bloompy.engine.views.counting import Touch
from bloompy.engine.views.rule_delta import changes_of, difference
from bloompy.language.ir.nodes import Aggregate, Const
from bloompy.schema import Key

type Rankings = dict[Any, Ranking]
"""The sorted entries of each partition. Empty partitions are left out."""

_ROWS = vars(Relation)["rows"]
"""The descriptor of the slot `Relation.rows`.

`LazyRankRelation` hides the slot behind a property, and uses the slot to store its `TopNView`.
"""


class TopNView:
    """Keeps the top rows of a ranked view up to date.

    A tick calls `update` if an input has changed. If the view has changed, its `LazyRankRelation` calls either `finish` or `roll_back` at
    the end of the tick.

    Attributes:
        head: the relation that holds the top rows, which other rules read.
        view: the relation of the whole view. The constructor turns it into a `LazyRankRelation`.
        runner: the rule that ranks.
        touch: must be called with each relation that changes.
        conflict: builds the error for two different rows with the same key.
        rank_column: the position of the rank in a row.
        limit: `head` holds the rows whose rank is below this number.
        upkeep: a description of the strategy, for `explain()`.
    """

    upkeep = "only the first rows by rank are kept; the others are computed when a caller reads them"

    def __init__(self, head: Relation, view: Relation, runner: RuleRunner, touch: Touch, conflict: Conflict) -> None:
        self.head = head
        self.view = view
        self.runner = runner
        self.touch = touch
        self.conflict = conflict
        derivation = runner.derivation
        parameters = runner.workspace.environment.parameters
        self.rank_column = next(i for i, column in enumerate(derivation.query.head) if isinstance(column, Aggregate))
        bounds = [(bound.value if isinstance(bound, Const) else parameters[bound.name], extra) for bound, extra in derivation.top_ranks]
        # If a bound is not a number, or is NaN, all rows are kept. The rules that read the view then behave exactly as without this
        # optimisation, including any errors that they raise.
        limits = [value + extra if isinstance(value, int | float) else math.inf for value, extra in bounds]
        self.limit = max(limits) if all(limit == limit for limit in limits) else math.inf
        # Other objects already refer to the relation, so its class is changed in place.
        _ROWS.__set__(view, self)
        view.__class__ = LazyRankRelation
        self.reset()

    def reset(self) -> None:
        """Forget all rows, as in a new instance."""
        self._rankings: Rankings = {}
        # The rows of each partition that are in `head`.
        self._top_rows: dict[Any, dict[PlainRow, None]] = {}
        # For each partition that this tick has changed, its old ranking and its old top rows. A `Ranking` is immutable.
        self._before: dict[Any, tuple[Ranking | None, dict[PlainRow, None] | None]] = {}
        # The cached rows of the whole view, or None if they must be computed.
        self._all_rows: dict[Key, PlainRow] | None = None

    def update(self, first: bool) -> None:
        """Bring the rankings and the top rows up to date. If `first` is True, replace all entries by a full run of the rule."""
        lost = Groups()
        gained = Groups()
        if first:
            if self.runner.possible():
                self.runner.listed(None, (), gained, False)
            partitions = {**self._rankings, **gained}
        else:
            changes = None if self.runner.idle else changes_of(self.runner)
            if changes is None:
                return
            difference(self.runner, changes, lost, gained)
            partitions = {**lost, **gained}
        if partitions:
            self.touch(self.view)
        deleted: list[PlainRow] = []
        inserted: list[PlainRow] = []
        for partition in partitions:
            old_top = self._top_rows.get(partition, {})
            removed = list(self._rankings.get(partition, ())) if first else _ranking_entries(lost.get(partition))
            self._change_partition(partition, removed, gained.get(partition))
            new_top = self._top_rows.get(partition, {})
            deleted += [row for row in old_top if row not in new_top]
            inserted += [row for row in new_top if row not in old_top]
        self._change_head(deleted, inserted)

    def finish(self) -> None:
        """Forget the state from before the tick, because the tick has succeeded."""
        self._before = {}

    def roll_back(self) -> None:
        """Restore the rankings from before the tick, because the tick has failed."""
        for partition, (ranking, top_rows) in self._before.items():
            _set_or_remove(self._rankings, partition, ranking)
            _set_or_remove(self._top_rows, partition, top_rows)
        self._before = {}
        self._all_rows = None

    # -- the whole view

    @property
    def rows(self) -> dict[Key, PlainRow]:
        """All rows of the view, by key. They are computed at the first read after a change."""
        if self._all_rows is None:
            key_of = self.view.key
            self._all_rows = {key_of(row): row for partition, ranking in self._rankings.items() for row in self.ranked(partition, ranking)}
        return self._all_rows

    def changed(self) -> LazyRankDelta:
        """Return this tick's change of the whole view. The result stays valid after later ticks."""
        old_and_new = {partition: (old, self._rankings.get(partition)) for partition, (old, _) in self._before.items()}
        return LazyRankDelta(self, old_and_new)

    def ranked(self, partition: Any, ranking: Ranking, limit: float = math.inf) -> dict[PlainRow, None]:
        """Return the rows of one partition whose ranks are below `limit`, as the keys of a dict."""
        column = self.rank_column
        if ranking.sorted:
            return {(*plain[:column], rank, *plain[column:]): None for plain, rank in ranking.ranked(limit)}
        # `Ranking` cannot sort values of these types. So the rule's generated function ranks the whole partition.
        rows: list[PlainRow] = []
        bindings = [(plain, ((partition, order),)) for plain, order in ranking]
        self.runner.finish(partition, (bindings,), rows)
        return {row: None for row in rows if row[column] < limit}

    # -- changes

    def _change_partition(self, partition: Any, removed: list[Binding], added: tuple[list[Any], ...] | None) -> None:
        """Remove and add entries of one partition, and recompute its top rows.

        `added` has the format that `RuleRunner.listed` produces (see `_ranking_entries`).
        """
        ranking = self._rankings.get(partition)
        self._before.setdefault(partition, (ranking, self._top_rows.get(partition)))
        self._all_rows = None
        if added is not None:
            # The result is discarded. We make the call only so that it raises if values cannot be ordered, or if a key has NaN.
            self.runner.finish(partition, added, [])
        new_ranking = (ranking or Ranking()).moved(removed, _ranking_entries(added))
        _set_or_remove(self._rankings, partition, new_ranking or None)
        _set_or_remove(self._top_rows, partition, self.ranked(partition, new_ranking, self.limit) if new_ranking else None)

    def _change_head(self, deleted: list[PlainRow], inserted: list[PlainRow]) -> None:
        """Apply a change to the relation of the top rows."""
        if not deleted and not inserted:
            return
        head = self.head
        self.touch(head)
        head.delete_all(deleted)
        head.place(inserted, self.touch, self.conflict)
        self.runner.count(len(inserted))


class LazyRankDelta:
    """The change that one tick has made to a whole ranked view. It is computed at the first read of `rows`.

    Args:
        top_n: the maintainer of the view.
        rankings: for each changed partition, its ranking before and after the tick. None stands for an empty partition.
    """

    def __init__(self, top_n: TopNView, rankings: Mapping[Any, tuple[Ranking | None, Ranking | None]]) -> None:
        self._top_n = top_n
        self._rankings = rankings

    @cached_property
    def rows(self) -> tuple[list[PlainRow], list[PlainRow]]:
        """A pair of lists: the inserted rows, and the deleted rows."""
        before: dict[PlainRow, None] = {}
        after: dict[PlainRow, None] = {}
        for partition, rankings in self._rankings.items():
            for rows, ranking in zip((before, after), rankings, strict=True):
                if ranking is not None:
                    rows |= self._top_n.ranked(partition, ranking)
        self._rankings = {}  # The result is cached, so the rankings can be freed.
        return [row for row in after if row not in before], [row for row in before if row not in after]


class LazyRankRows(Sequence[PlainRow]):
    """A lazy list of the rows that a tick has changed in a ranked view.

    It holds the inserted rows if `half` is 0, and the deleted rows if `half` is 1.
    """

    def __init__(self, changed: LazyRankDelta, half: int) -> None:
        self._changed = changed
        self._half = half

    def __len__(self) -> int:
        return len(self._changed.rows[self._half])

    def __iter__(self) -> Iterator[PlainRow]:
        return iter(self._changed.rows[self._half])

    @overload
    def __getitem__(self, at: int) -> PlainRow: ...
    @overload
    def __getitem__(self, at: slice) -> list[PlainRow]: ...
    def __getitem__(self, at: Any) -> Any:
        return self._changed.rows[self._half][at]


class LazyRankRelation(Relation):
    """The relation of a whole ranked view. It stores no rows. It forwards reads, and the calls that end a tick, to its `TopNView`."""

    __slots__ = ()

    @property
    def top_n(self) -> TopNView:
        """The maintainer of the view, which is stored in the slot that normally holds the rows."""
        return cast("TopNView", _ROWS.__get__(self))

    @property
    def size(self) -> int:
        """The number of rows. Reading it computes the whole view."""
        return len(self.rows)

    # Type checkers would reject a read-only property in place of an attribute.
    if not TYPE_CHECKING:

        @property
        def rows(self) -> dict[Key, PlainRow]:
            """All rows by key."""
            return self.top_n.rows

    def end(self, differences: list[Difference], with_transient_rows: list[Relation]) -> None:
        """End a successful tick, and append the view's change to `differences`. The change is only computed if somebody reads it."""
        changed = self.top_n.changed()
        # These are not real lists, which is fine because they are only read.
        differences.append((self, LazyRankRows(changed, 0), LazyRankRows(changed, 1)))  # type: ignore[arg-type]
        self.finish()

    def finish(self) -> None:
        """Forget the state from before the tick, because the tick has succeeded."""
        self.top_n.finish()

    def roll_back(self) -> None:
        """Restore the state from before the tick, because the tick has failed."""
        self.top_n.roll_back()

    def reset(self) -> None:
        """Do nothing. The rows belong to the `TopNView`, which is reset with its component."""


def _ranking_entries(lists: tuple[list[Any], ...] | None) -> list[Binding]:
    """Convert a rule's output for one partition into the entries of a `Ranking`.

    An entry is a pair of the plain columns and the sort value.

    The rule outputs `(plain columns, ((partition, sort value),))` for each binding. The plain columns are all columns except the rank.
    """
    return [(plain, order) for plain, ((_, order),) in lists[0]] if lists is not None else []


def _set_or_remove(mapping: dict[Any, Any], key: Any, value: Any) -> None:
    """Set `mapping[key]` to the value, or remove the key if the value is None."""
    if value is None:
        mapping.pop(key, None)
    else:
        mapping[key] = value
