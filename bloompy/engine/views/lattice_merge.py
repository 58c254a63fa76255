"""Maintains views that have lattice columns and no recursion.

Such a view has one row per key: the merge of all rows that its rules derive for that key. A merge cannot be undone, so the view also stores
the derived rows, which we call *contributions*. A newly derived row is simply merged into the view's row.
When a derived row disappears, the view merges the remaining rows of that key again.
"""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Iterable

from bloompy.engine.rows.relation import Conflict, Relation
from bloompy.engine.rows.stale_views import StaleViews
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner, has_rule_note
from bloompy.engine.views.counting import CountedView, Touch
from bloompy.errors import BloomError
from bloompy.schema import Key, Schema


class LatticeView(CountedView):
    """A `CountedView` in which rows with the same key merge instead of causing a conflict.

    Attributes:
        contributions: for each key, the rows that the rules derive, each with its number of derivations.
    """

    def __init__(self, head: Relation, runners: list[RuleRunner], touch: Touch, conflict: Conflict) -> None:
        super().__init__(head, runners, touch, conflict)
        self.upkeep = "updated incrementally; the values of a key are kept, and merged again when one disappears"
        self.contributions: dict[Key, dict[PlainRow, int]] = {}

    def reset(self) -> None:
        """Forget all contributions, as in a new instance."""
        super().reset()
        self.contributions = {}

    def update(self, first: bool) -> None:
        """Bring the view up to date. If `first` is True, compute it from scratch."""
        try:
            super().update(first)
        except Exception as error:
            if first or has_rule_note(error) or not _comes_from_merge(error):
                raise
            # An incremental update merges the rows of all rules at once. A recomputation goes rule by rule, so its error names the rule.
            raise StaleViews("the values of a lattice do not merge") from error
        # Several rules may have merged values into the same row. Readers must see only one change, from the row's old value to its final
        # value.
        self.head.net()

    def _recompute(self) -> None:
        """Discard all contributions, and compute the view from scratch."""
        self._undo.append((setattr, self, "contributions", self.contributions))
        self.contributions = {}
        super()._recompute()

    def _put(self, runner: RuleRunner, driver: int | None, driven: Iterable[PlainRow]) -> None:
        """Run a rule, and merge its rows into the view.

        The scan at position `driver` gets only the rows `driven`. If `driver` is None, the rule runs in full.
        """
        rows: list[PlainRow] = []
        runner.listed(driver, driven, rows, False)
        derived = Counter(rows)
        runner.call_annotated(lambda: self._apply(derived))
        runner.count(len(derived))

    def _apply(self, delta: dict[PlainRow, int]) -> None:
        """Add `delta[row]` to the number of derivations of each contribution, and update the view's rows for the affected keys."""
        key_of = self.head.key
        gained: dict[Key, list[PlainRow]] = {}
        keys_with_losses: dict[Key, None] = {}
        for row, change in delta.items():
            if change:
                self._undo.append((self._count, row, -change))
                self._count(row, change)
                if change > 0:
                    gained.setdefault(key_of(row), []).append(row)
                elif row not in self.contributions.get(key_of(row), ()):
                    keys_with_losses[key_of(row)] = None
        # A key that has lost a contribution is merged from scratch, which includes its gains.
        self.head.merge((row for key, rows in gained.items() if key not in keys_with_losses for row in rows), self.touch)
        self._merge_again(keys_with_losses)

    def _merge_again(self, keys: Iterable[Key]) -> None:
        """Recompute the view's rows for some keys, by merging all their remaining contributions."""
        head = self.head
        schema = self.head.lattice_schema
        assert schema is not None
        new: list[PlainRow] = []
        try:
            for key in keys:
                existing = head.rows.get(key)
                rows = list(self.contributions.get(key, ()))
                # `name!` holds the persistent rows of the scratch `name`. Error messages must show the user's name, so we remove the "!".
                merged = schema.merged_all(head.name.rstrip("!"), rows) if rows else None
                if merged == existing:
                    continue
                self.touch(head)
                if existing is not None:
                    head.delete(existing)
                if merged is not None:
                    head.rows[key] = merged
                    new.append(merged)
        finally:
            # Even if a merge raises, the inserted rows must be recorded, so that the rollback removes them.
            if new:
                head.inserted += new
                head.index_new(new)

    def _count(self, row: PlainRow, change: int) -> None:
        """Add `change` to the number of derivations of a contribution, and remove the contribution when that number reaches zero."""
        key = self.head.key(row)
        rows = self.contributions.setdefault(key, {})
        derivations = rows.get(row, 0) + change
        if derivations:
            rows[row] = derivations
        else:
            del rows[row]
            if not rows:
                del self.contributions[key]


def _comes_from_merge(error: Exception) -> bool:
    """Return whether the `merge` of a lattice has raised an error that does not name the collection, as a `BloomError` would."""
    is_below_merge = any(frame.f_code is Schema.merged_all.__code__ for frame, _ in traceback.walk_tb(error.__traceback__))
    return is_below_merge and not isinstance(error, BloomError)
