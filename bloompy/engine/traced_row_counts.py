"""Records in a scratch how many new rows each rule has derived in a tick.

That scratch is added by `traced`, which is a *stage*: a function that transforms a program.

A row of that scratch is `(name of the rule, number of the statement, number of new rows)`. The numbers come from the
evaluator's `RuleTally`. A program has one such scratch for each traced module.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import cast

from bloompy.engine.evaluator_protocols import Evaluator, TallyEvaluator, tally_of
from bloompy.engine.rows.rule_tally import RuleCounts, RuleTally, grown_rules, is_listed
from bloompy.engine.rows.tick_types import Commit, PlainRow, RowChanges, Tick, TickBatch
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.ir.nodes import Program, Rule
from bloompy.schema import Key

type TotalsPair = tuple[RuleCounts, RuleCounts]
"""The totals of the tally before a tick, and after that tick."""


class FiredCounts:
    """Wraps the evaluator of a program with the stage `traced`, and fills the scratches that hold the counts.

    Python code reads the counts of the last tick. Rules read the counts of their own tick.

    However, the evaluator knows the counts only at the end of a tick. So if any rules read the counts, this class first *rehearses* the
    tick: it does a dry run without those rules. It then adds the counts to the input of the real tick.
    A recording of the run includes that input, so a replay does not have to compute the counts again.

    Args:
        evaluator: returns the current evaluator of the instance.

    Attributes:
        batch: the input of the last tick, including the counts that rules read.
    """

    def __init__(self, evaluator: Callable[[], Evaluator]) -> None:
        self._evaluator = evaluator
        self._attached: Evaluator | None = None  # the evaluator for which `_attach` was called
        self._row_keys: dict[str, dict[int, tuple[str, int]]] = {}  # the key of each rule's row, by scratch and rule position
        self._read_by_rules: list[str] = []  # the scratches that rules read
        self._dependent: frozenset[int] = frozenset()  # the positions of the rules that depend on the counts within a tick
        self._last_totals: TotalsPair = {}, {}
        self._cached_rows: dict[str, dict[Key, PlainRow]] = {}  # the results of `read` since the last tick

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the rows of a collection at the end of the last tick, by key."""
        if collection not in self._row_keys:
            return self._evaluator().read(collection)
        if collection not in self._cached_rows:
            self._cached_rows[collection] = {row[:2]: row for row in self._rows(collection, self._last_totals)}
        return self._cached_rows[collection]

    def tick(self, batch: TickBatch, commit: Commit | None = None) -> Tick:
        """Run one tick. If rules read the counts, rehearse the tick first, and add the counts to its input."""
        evaluator = self._evaluator()
        previous_totals = self._last_totals
        if evaluator is not self._attached:
            self._attach(evaluator)
        totals = self._tally.committed
        rehearsed = None
        if self._read_by_rules:
            rehearsed = cast(TallyEvaluator, evaluator).dry_run(batch, self._dependent)
            count_rows = {name: tuple(rows) for name in self._read_by_rules if (rows := self._rows(name, (totals, rehearsed)))}
            batch = TickBatch(batch.step, batch.now, batch.rand, batch.changes, {**batch.events, **count_rows})
        self.batch = batch
        tick = evaluator.tick(batch, commit)
        # The real tick may credit a row to a different rule than the rehearsal did.
        # Prefer the rehearsal, so that Python code gets the same counts as the rules.
        latest_totals = self._last_totals = totals, self._tally.committed if rehearsed is None else rehearsed
        self._cached_rows = {}
        return Tick(
            tick.step, tick.now, tick.sent, lambda: self._row_changes(tick, previous_totals, latest_totals), tick.ahead, tick.relations
        )

    def _attach(self, evaluator: Evaluator) -> None:
        """Turn on counting in a new evaluator, and find out which rules each scratch reports on."""
        self._tally: RuleTally = tally_of(evaluator)
        program = self._tally.program
        reads_by_rule = [{reference.collection for reference in references(rule, program.schemas)} for rule in program.rules]
        scratches = [collection.name for collection in program.collections if collection.counts]
        # A rule that depends on the counts gets no count itself, because that count would depend on itself.
        dependent_collections = _with_dependents(program, reads_by_rule, scratches)
        self._dependent = frozenset(i for i, reads in enumerate(reads_by_rule) if reads & dependent_collections)
        rules = {i: rule for i, rule in enumerate(program.rules) if _is_counted(rule) and i not in self._dependent}
        # A scratch reports on the rules of its own module. The module is the part of its name before the last dot.
        self._row_keys = {name: _keys_of_rules(rules, name.rpartition(".")[0]) for name in scratches}
        self._read_by_rules = [name for name in scratches if any(name in reads for reads in reads_by_rule)]
        self._attached = evaluator

    def _rows(self, scratch: str, totals: TotalsPair) -> list[PlainRow]:
        """Return the rows of a scratch for one tick, given the totals before and after that tick.

        Only rules that derived new rows get a row.
        """
        keys = self._row_keys[scratch]
        counts = dict[tuple[str, int], int]()
        before, after = totals
        for number in grown_rules(before, after):
            if number in keys:
                counts[keys[number]] = counts.get(keys[number], 0) + after[number] - before.get(number, 0)
        return [(*key, new_rows) for key, new_rows in counts.items()]

    def _row_changes(self, tick: Tick, previous_totals: TotalsPair, latest_totals: TotalsPair) -> RowChanges:
        """Return the rows that a tick has inserted and deleted, including the changes of the scratches with the counts."""
        inserted = dict(tick.inserted)
        deleted = dict(tick.deleted)
        for name in self._row_keys:
            inserted[name] = self._rows(name, latest_totals)
            deleted[name] = [row for row in self._rows(name, previous_totals) if row not in inserted[name]]
        return {name: rows for name, rows in inserted.items() if rows}, {name: rows for name, rows in deleted.items() if rows}


def _with_dependents(program: Program, reads_by_rule: list[set[str]], scratches: list[str]) -> set[str]:
    """Return the names of these scratches, and of all collections that depend on them within a tick."""
    rules = [(rule.head, reads) for rule, reads in zip(program.rules, reads_by_rule, strict=True) if rule.operator in ("<=", "=")]
    return closure_of(scratches, lambda reached: (head for head, reads in rules if reads & reached))


def _keys_of_rules(rules: Mapping[int, Rule], module: str) -> dict[int, tuple[str, int]]:
    """Return the key `(name, statement)` of each rule in a module and its inner modules, by the position of the rule.

    A statement with a list of literal rows becomes several rules without a body. These share one key.
    If other rules have the same name and statement, the later ones get the suffixes " #2", " #3" and so on.
    """
    keys = {}
    seen = Counter[tuple[str, int]]()
    for number, rule in rules.items():
        if not module or f"{rule.module}.".startswith(f"{module}."):
            name = _display_name(rule, rule.module.removeprefix(module).lstrip("."))
            seen[name, rule.statement] += bool(rule.query.body)
            occurrence = seen[name, rule.statement] if rule.query.body else 1
            keys[number] = (name if occurrence == 1 else f"{name} #{occurrence}", rule.statement)
    return keys


def _is_counted(rule: Rule) -> bool:
    """Return whether a rule gets a count. Internal rules do not, such as those that only forward rows between nodes."""
    return is_listed(rule) and not _last_stage(rule).startswith("localized ")


def _last_stage(rule: Rule) -> str:
    """Return the name of the last stage that changed a rule, or "" if there is none.

    The stage "localized" does not count, because its result is still the rule that the user wrote. The helper rules that it adds have a
    longer stage name, which begins with "localized ".
    """
    stages = [stage for stage in rule.made if stage != "localized"]
    return stages[-1] if stages else ""


def _display_name(rule: Rule, module: str) -> str:
    """Return the name of a rule as "module.Class.method (stage)". The module and the stage are left out if there are none."""
    label = f"{module}.{rule.label}" if module else rule.label
    return f"{label} ({_last_stage(rule)})" if _last_stage(rule) else label
