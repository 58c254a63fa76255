"""Maintains the groups of a rule with aggregates, so that a change recomputes only the groups that it affects.

For each group, the module keeps the *arguments*: the values that the rule passes to its aggregates. For `(i.kind, agg.min(i.price))`, a
group is `("tea",)`, and its arguments are the prices of all teas. A change removes some arguments and adds others.

For a rule with `agg.rank`, each partition is one group. A changed partition is ranked again in full, because one new row shifts the
ranks of all rows after it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from bloompy.engine.rows import packed_pages
from bloompy.engine.rows.aggregate_bag import SMALL, AggregateBag
from bloompy.engine.rows.packed_pages import PackedPages
from bloompy.engine.rows.stale_views import StaleViews
from bloompy.engine.rows.summing_bag import SUMMING_AGGREGATES, SummingBag
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rows.value_removal import take_out
from bloompy.engine.rule_codegen.single_rule_runner import Groups, RuleRunner
from bloompy.language.analysis.dependencies import expressions, ranks_rows
from bloompy.language.ir.nodes import Aggregate

FEW = 4
"""A group's result rows are cached only if the group has more than this many arguments. For smaller groups, recomputing is cheaper."""
LARGE = 1_000
"""In a packed view, a new group with this many arguments gets its bags at once. Otherwise its next small change would pay for them."""

type Lists = tuple[Any, ...]
"""The arguments of one group: a list or an `AggregateBag` for each distinct argument expression. All have the same length."""


def _only_sums(runner: RuleRunner) -> bool:
    """Return whether a `SummingBag` can compute all aggregates of a rule."""
    aggregates = (node for node in expressions(runner.derivation.query) if isinstance(node, Aggregate))
    return all(node.function in SUMMING_AGGREGATES and not node.user for node in aggregates)


class AggregateGroups:
    """The groups of one rule with aggregates, and the rows that result from them.

    Call `fill` first, and then `change` for each later change. The effects of both methods are undone if the tick fails.

    Args:
        runner: the rule.
    """

    def __init__(self, runner: RuleRunner) -> None:
        self._runner = runner
        agenda = runner.workspace.agenda
        self._undo = agenda.undo
        self._after_tick = agenda.done
        self._is_ranking = ranks_rows(runner.derivation.query)
        # If the view is stored in packed pages to save memory, we pack its groups too.
        self._packs = bool(runner.head.packed) and not self._is_ranking
        self._bag_class = SummingBag if self._packs and _only_sums(runner) else AggregateBag
        self.reset()

    def reset(self) -> None:
        """Forget all groups."""
        self._groups: dict[PlainRow, Lists] | PackedGroups = {}
        self._cached_rows: dict[PlainRow, list[PlainRow]] = {}  # the result rows of groups with more than `FEW` arguments

    def fill(self, groups: Groups) -> list[PlainRow]:
        """Replace all groups, and return their result rows."""
        self._pack_later()
        self._undo.append((self._put_back, self._groups, self._cached_rows))
        self._groups = {}
        self._cached_rows = {}
        rows: list[PlainRow] = []
        for group, arguments in groups.items():
            lists = tuple(map(self._bag_class, arguments)) if self._packs and len(arguments[0]) >= LARGE else arguments
            self._groups[group] = lists
            rows += self._compute_and_cache(group, lists)
        return rows

    def change(self, lost: Groups, gained: Groups) -> tuple[list[PlainRow], list[PlainRow]]:
        """Remove the arguments in `lost` and add those in `gained`. Return the old and the new result rows of the changed groups."""
        if self._packs:
            self._pack_later()
        old: list[PlainRow] = []
        new: list[PlainRow] = []
        changed_groups = {**lost, **gained} if lost and gained else lost or gained
        for group in changed_groups:
            removed = lost.get(group)
            added = gained.get(group)
            cached = self._cached_rows.get(group)
            lists = self._groups.get(group)
            if lists is not None:
                old += cached or self._compute_rows(group, lists)
            lists = self._move(group, lists, removed, added)
            # Only a complete move can be undone. If the move raises StaleViews, `fill` replaces all groups before their next use.
            self._undo.append((self._move_back, group, removed, added, cached))
            if lists is None:
                self._cached_rows.pop(group, None)
            else:
                new += self._compute_and_cache(group, lists)
        return old, new

    def rows(self) -> Iterable[PlainRow]:
        """Return the result rows of all groups."""
        return (row for group, lists in self._groups.items() for row in self._cached_rows.get(group) or self._compute_rows(group, lists))

    def _put_back(self, groups: dict[PlainRow, Lists] | PackedGroups, rows: dict[PlainRow, list[PlainRow]]) -> None:
        """Undo `fill`."""
        self._groups = groups
        self._cached_rows = rows

    def _move_back(self, group: PlainRow, removed: Lists | None, added: Lists | None, cached: list[PlainRow] | None) -> None:
        """Undo `change` for one group: remove what was added, add what was removed, and restore the cached rows."""
        self._move(group, self._groups.get(group), added, removed)
        if cached is None:
            self._cached_rows.pop(group, None)
        else:
            self._cached_rows[group] = cached

    def _pack_later(self) -> None:
        """If this view is packed, schedule `_pack` to run after the tick has succeeded."""
        if self._packs and self._pack not in self._after_tick:
            self._after_tick.append(self._pack)

    def _pack(self) -> None:
        """Move the groups into packed pages once there are many.

        If the groups are already in pages, allow the pages that this tick changed to be packed again.
        """
        groups = self._groups
        if isinstance(groups, PackedGroups):
            groups.settle()
        # Pages are sorted by the columns of the group, so there must be at least one such column.
        elif len(groups) >= packed_pages.LEAST and all(map(len, groups)):
            self._groups = PackedGroups(groups)

    def _compute_and_cache(self, group: Any, lists: tuple[Any, ...]) -> list[PlainRow]:
        """Return the result rows of a group, and cache them if the group is large."""
        rows = self._compute_rows(group, lists)
        if lists and len(lists[0]) > FEW:
            self._cached_rows[group] = rows
        elif self._cached_rows:
            self._cached_rows.pop(group, None)
        return rows

    def _compute_rows(self, group: PlainRow, lists: Lists) -> list[PlainRow]:
        """Aggregate a group. The result is one row, or all rows of the partition if the rule uses `agg.rank`."""
        rows: list[PlainRow] = []
        self._runner.finish(group, lists, rows)
        return rows

    def _move(self, group: PlainRow, lists: Lists | None, removed: Lists | None, added: Lists | None) -> Lists | None:
        """Add and remove arguments of a group.

        `lists` holds its current arguments. Return the updated arguments, or None if none are left.
        """
        if lists is None:
            if added is None:
                raise StaleViews("a rule has lost a value of a group that does not exist")
            lists = tuple([[] for _ in added])  # A list is faster than a generator.
            if self._packs and added and len(added[0]) >= LARGE:
                lists = tuple(map(self._bag_class, lists))
        elif type(lists[0]) is list and len(lists[0]) > SMALL and not self._is_ranking:
            # A large group switches to bags, which update common aggregates without reading all values again.
            lists = tuple(map(self._bag_class, lists))
        if added:
            for position, container in enumerate(lists):
                if type(container) is list:
                    container += added[position]
                else:
                    for argument in added[position]:
                        container.add(argument)
        if removed:
            for position, container in enumerate(lists):
                for argument in removed[position]:
                    if type(container) is list:
                        take_out(container, argument)
                    else:
                        container.remove(argument)
        if lists and len(lists[0]):
            self._groups[group] = lists
            return lists
        self._groups.pop(group, None)
        return None


class PackedGroups:
    """A replacement for the dict of groups that needs less memory, for views with very many groups.

    Each group is stored in `PackedPages` as one row: the columns of the group, followed by its arguments.

    Args:
        groups: the initial groups. There must be at least one.
    """

    def __init__(self, groups: dict[PlainRow, Lists]) -> None:
        self._width = len(next(iter(groups)))
        self._pages = PackedPages(((*group, lists) for group, lists in groups.items()), self._width)

    def get(self, group: PlainRow) -> Lists | None:
        """Return the arguments of a group, or None. The result may be a copy, so a caller that changes it must store it again."""
        row = self._pages.get(group if self._width > 1 else group[0])
        return None if row is None else row[-1]

    def __setitem__(self, group: PlainRow, lists: Lists) -> None:
        self._pages[group if self._width > 1 else group[0]] = (*group, lists)

    def pop(self, group: PlainRow, default: None) -> None:
        """Remove a group if it exists. Unlike `dict.pop`, this returns nothing."""
        self._pages.pop(group if self._width > 1 else group[0], default)

    def items(self) -> Iterator[tuple[PlainRow, Lists]]:
        """Return an iterator over all groups with their arguments."""
        return ((row[:-1], row[-1]) for row in self._pages.values())

    def settle(self) -> None:
        """Allow the pages that this tick has changed to be packed. Call this when the tick has succeeded."""
        self._pages.settle()
