"""Counts how many new rows each rule of an instance has derived. An evaluator starts counting only when a caller asks for the tally."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping
from itertools import chain, compress, islice, repeat
from operator import gt
from typing import Any

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.ir.nodes import Program, Rule

type RuleCounts = dict[int, int]
"""A number of rows by the position of a rule in its program. The key -1 stands for all rules that the evaluator itself adds.

Most rules of a server wait for a rare input. They have no entry until then, so a tick neither copies nor compares their counts.
"""

_ZEROS = repeat(0)


class RuleTally:
    """The number of new rows that each rule has derived. The counts are committed or rolled back together with the tick.

    No entry is ever removed, so new ones come after all old ones. `grown_rules` relies on that.

    Attributes:
        program: the program whose rules are counted.
        running_counts: the running counts, including the current tick. Generated code holds this dict, so it must never be replaced.
        committed: the counts of all committed ticks. Each commit creates a new dict, so a reader may keep an old one.
    """

    def __init__(self, program: Program) -> None:
        self.program = program
        self.running_counts: RuleCounts = defaultdict(int)
        self.committed: RuleCounts = {}

    @property
    def totals(self) -> list[int]:
        """A new list with the committed count of every rule, by its position. The last item is for the evaluator's own rules."""
        return [*map(self.committed.get, (*range(len(self.program.rules)), -1), _ZEROS, strict=False)]

    def commit(self) -> None:
        """Include the rows of the current tick in `committed`."""
        self.committed = dict.copy(self.running_counts)

    def roll_back(self) -> None:
        """Discard the counts of the current tick."""
        self.running_counts.update(dict.fromkeys(self.running_counts, 0) | self.committed)

    def restarted(self) -> RuleTally:
        """Return a new tally that starts at zero.

        The new tally reuses the dict `running_counts`, which generated code holds. The committed counts of the old tally stay unchanged.
        """
        fresh = RuleTally(self.program)
        self.running_counts.clear()
        fresh.running_counts = self.running_counts
        return fresh

    def clear(self) -> None:
        """Set all counts to zero."""
        self.committed = dict.fromkeys(self.running_counts, 0)
        self.running_counts.update(self.committed)


def grown_rules(before: RuleCounts, after: RuleCounts) -> list[int]:
    """Return the positions of the rules whose counts have grown, in ascending order.

    Args:
        before: the committed counts of a tally.
        after: later counts of the same tally.
    """
    return sorted(compress(after, map(gt, after.values(), chain(before.values(), _ZEROS), strict=False)))


def is_listed(rule: Rule) -> bool:
    """Return whether reports show the count of this rule.

    Reports omit invariants. They also omit the rules that bloompy adds for lattices (`statement` is -1) and for soft tables (the rewrite
    "refreshing"), and to serve clients.
    """
    return rule.kind != "invariant" and rule.statement >= 0 and "refreshing" not in rule.made and not is_served(rule)


def count_new(counts: RuleCounts, old_rows: Mapping[Any, PlainRow], rows: Mapping[Any, PlainRow], ends: Iterable[tuple[int, int]]) -> None:
    """Count the new rows of each rule, after several rules have appended their rows to one dictionary in turn.

    Args:
        counts: the dict to which the counts are added.
        old_rows: the rows that the relation already has, by key. These do not count.
        rows: the dictionary that the rules have filled.
        ends: for each rule, its position in the program and the length of `rows` after it ran.
    """
    items = iter(rows.items())
    start = 0
    for rule_number, end in ends:
        for key, row in islice(items, end - start):
            if old_rows.get(key) != row:
                counts[rule_number] += 1
        start = end


def discount_old(counts: RuleCounts, old_keys: Container[Any], rows: Mapping[Any, PlainRow], ends: Iterable[tuple[int, int]]) -> None:
    """Correct the counts of rules that have counted all of `rows`, although their relation has `old_keys` already.

    `counts`, `rows` and `ends` are as for `count_new`.
    """
    are_old = map(old_keys.__contains__, rows)
    start = 0
    for rule_number, end in ends:
        counts[rule_number] -= sum(islice(are_old, end - start))
        start = end
