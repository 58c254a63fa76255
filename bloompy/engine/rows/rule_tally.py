"""Counts how many new rows each rule of an instance has derived. An evaluator starts counting only when a caller asks for the tally."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from itertools import islice
from typing import Any, TypeAlias

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.ir.nodes import Program, Rule

RuleCounts: TypeAlias = list[int]
"""A number of rows for each rule, indexed by the rule's position in its program.

The list has one extra entry, at index -1, for all rules that the evaluator itself adds.
"""


class RuleTally:
    """The number of new rows that each rule has derived. The counts are committed or rolled back together with the tick.

    Attributes:
        program: the program whose rules are counted.
        running_counts: the running counts, including the current tick. Generated code holds this list, so it must never be replaced.
        totals: the counts of all committed ticks. Each commit creates a new list, so a reader may keep an old one.
    """

    def __init__(self, program: Program) -> None:
        self.program = program
        self.running_counts: RuleCounts = [0] * (len(program.rules) + 1)
        self.totals = self.running_counts.copy()

    def commit(self) -> None:
        """Include the rows of the current tick in `totals`."""
        self.totals = self.running_counts.copy()

    def roll_back(self) -> None:
        """Discard the counts of the current tick."""
        self.running_counts[:] = self.totals

    def restarted(self) -> RuleTally:
        """Return a new tally that starts at zero.

        The new tally reuses the list `running_counts`, which generated code holds. The `totals` of the old tally stay unchanged.
        """
        fresh = RuleTally(self.program)
        self.running_counts[:] = fresh.running_counts
        fresh.running_counts = self.running_counts
        return fresh

    def clear(self) -> None:
        """Set all counts to zero."""
        self.totals = [0] * len(self.running_counts)
        self.roll_back()


def is_listed(rule: Rule) -> bool:
    """Return whether reports show the count of this rule.

    Reports omit invariants. They also omit the rules that bloompy adds for lattices (`statement` is -1) and for soft tables (the rewrite
    "refreshing").
    """
    return rule.kind != "invariant" and rule.statement >= 0 and "refreshing" not in rule.made


def count_new(counts: RuleCounts, old_rows: Mapping[Any, PlainRow], rows: Mapping[Any, PlainRow], ends: Iterable[tuple[int, int]]) -> None:
    """Count the new rows of each rule, after several rules have appended their rows to one dictionary in turn.

    Args:
        counts: the list to which the counts are added.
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
