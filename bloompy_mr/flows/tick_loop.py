"""Runs the ticks of a flow, and applies `<+`, `<-` and `<+-` between them.

Collections that cannot change from tick to tick are computed only once.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from attrs import evolve, frozen

from bloompy.engine.planning.row_checks import RowCheck
from bloompy.engine.rows.pending_changes import PendingChanges
from bloompy.language.analysis.dependencies import references
from bloompy.language.ir.nodes import Program, Rule
from bloompy_mr.flows.collection_data import CollectionData
from bloompy_mr.flows.columns.batches.table_cache import TableCache
from bloompy_mr.flows.evaluation import FlowEvaluation
from bloompy_mr.flows.formats.file_discovery import IsNeeded
from bloompy_mr.flows.partition_pruning import PartitionFilter
from bloompy_mr.flows.records.rule_inlining import inline_records
from bloompy_mr.flows.rule_normalization import BEFORE, NEXT, READ, NormalForm, normalize
from bloompy_mr.flows.run_context import FlowRunContext
from bloompy_mr.flows.shared_scans import JobBuilder


@frozen
class FlowTickLoop:
    """Runs a `FlowEvaluation` for each tick, and carries the tables from one tick to the next.

    Attributes:
        program: all rules of the flow.
        wanted: the collections that are read after the last tick.
        keyed: the data sets that have no hidden position column. Their files may contain a row twice, so duplicates must be removed.
        data_sets: the names of all data sets.
        checks: the views of `program` that have the rows which its statements lack.
    """

    program: Program
    wanted: frozenset[str]
    keyed: frozenset[str]
    data_sets: Collection[str]
    setting: FlowRunContext
    checks: Sequence[RowCheck]

    def run(self, held: dict[str, CollectionData], ticks: int) -> dict[str, CollectionData]:
        """Run the flow on the data sets in `held`, for `ticks` ticks (at least one).

        Return the data of the collections after the last tick.
        """
        held = self.begun(held)
        small = self.small(held)
        rows = {name: CollectionData.of(self.program.by_name[name], []) for name in self.tables}
        changing = self._changing()
        evaluation = FlowEvaluation(held, evolve(self.setting, input_cache=TableCache()) if ticks > 1 else self.setting)
        for tick in range(1, ticks + 1):
            last = tick == ticks
            wanted = (self.wanted if last else frozenset()) | self.wanted_in_each_tick
            part = self.short(normalize(self.program, wanted, self.keyed, first=tick == 1, changes=not last), wanted, small)
            # If `<=` rules also fill a table, its old rows are stored under `name + BEFORE`. A generated rule copies them to the table.
            initial = {name + BEFORE if name + BEFORE in part.collections else name: data for name, data in rows.items()}
            evaluation = evaluation.following(changing, initial)
            evaluation.run(part, wanted)
            self._check_rows(evaluation)
            rows = {name: evaluation.held[name] for name in self.tables}
            if not last:
                for name, rules in self._changes(first=tick == 1).items():
                    # `name` may be a scratch that `<+` fills. A scratch keeps no rows from this tick, so it is not in `rows` and starts
                    # empty.
                    now = rows.get(name) or CollectionData.of(self.program.by_name[name], [])
                    rows[name] = self._next(name, now, rules, evaluation)
        return evaluation.held

    def _check_rows(self, evaluation: FlowEvaluation) -> None:
        """Raise MissingRow if a statement has lacked a row in this tick."""
        for check in self.checks:
            misses = evaluation.held[check.name].rows(self.setting.work_directory)
            self.setting.environment.excuses.check(check.statement, check.requirement, map(check.miss, misses))

    @property
    def wanted_in_each_tick(self) -> frozenset[str]:
        """The names of the tables, and of the views with missing rows."""
        return self.tables | {check.name for check in self.checks}

    def begun(self, held: dict[str, CollectionData]) -> dict[str, CollectionData]:
        """Return `held` with the suffix `READ` added to the name of each large data set in `keyed`.

        A job then copies the rows to the original name, which removes their duplicates. This process removes those of the small ones.
        A job may scan even a small data set, because it is the sum of a rule's inputs that must be small.
        """
        large = {name for name in self.keyed if held[name].weight > self.setting.small}
        small = {name: evolve(held[name], may_repeat=True) for name in self.keyed - large if held[name].found is not None}
        return {name + READ if name in large else name: data for name, data in held.items()} | small

    def small(self, held: dict[str, CollectionData]) -> frozenset[str]:
        """Return the names of the data sets that are small enough for each task to load whole."""
        return frozenset(name for name, data in held.items() if data.weight <= self.setting.small)

    def short(self, program: NormalForm, wanted: frozenset[str], small: frozenset[str]) -> NormalForm:
        """Return `program` after inlining the collections that only pass records on to other rules."""
        return inline_records(program, wanted, small, self.setting.environment.scopes)

    @property
    def first(self) -> NormalForm:
        """The normal form of the first tick, including its changes for the next tick. `explain` describes this form."""
        return normalize(self.program, self.wanted | self.wanted_in_each_tick, self.keyed, changes=True)

    def partition_filter(self, name: str) -> IsNeeded:
        """Return a function that says which partitions of a data set the rules need."""
        return PartitionFilter(self.program.by_name[name], self._all_rules, self.setting.environment).is_needed

    def _all_rules(self) -> list[Rule]:
        """Return the rules that any tick may evaluate. Inlining has brought the conditions of later rules to the scans of data sets."""
        program = self.short(self.first, self.wanted | self.wanted_in_each_tick, frozenset())
        return [rule for part in program.parts for head in part for rule in head.rules]

    @property
    def tables(self) -> frozenset[str]:
        """The names of the tables that keep their rows from tick to tick."""
        others = {*self.data_sets, "dead_letter"}
        return frozenset(
            collection.name for collection in self.program.collections if collection.kind == "table" and collection.name not in others
        )

    def _changes(self, first: bool = True) -> dict[str, list[tuple[int, Rule]]]:
        """Return the deferred rules with their numbers, grouped by head. Include bootstrap rules if `first` is true."""
        rules_by_head: dict[str, list[tuple[int, Rule]]] = {}
        for number, rule in enumerate(self.program.rules):
            if rule.operator in ("<+", "<-", "<+-") and (first or rule.kind == "rule"):
                rules_by_head.setdefault(rule.head, []).append((number, rule))
        return rules_by_head

    def _changing(self) -> frozenset[str]:
        """Return the collections that may change between ticks.

        These are the tables, the heads of deferred and bootstrap rules, and all collections that depend on them.
        """
        changing = {*self.tables, *self._changes(), *(rule.head for rule in self.program.rules if rule.kind == "bootstrap")}
        before = 0
        while len(changing) > before:
            before = len(changing)
            changing |= {
                rule.head for rule in self.program.rules if any(reference.collection in changing for reference in references(rule, {}))
            }
        return frozenset(changing)

    def _next(self, name: str, rows: CollectionData, rules: list[tuple[int, Rule]], evaluation: FlowEvaluation) -> CollectionData:
        """Apply the changes that `rules` request to a table's `rows`, and return the result. Large tables are updated by a job."""
        sides = [(rule, evaluation.held[f"{name}{NEXT}{number}"]) for number, rule in rules]
        place = self.setting.work_directory
        collection = rows.collection
        if sum(data.weight for data in (rows, *(held for _, held in sides))) > self.setting.small:
            return self._next_by_job(rows, sides, evaluation)
        pending = PendingChanges(name, collection.schema, [(rule, data.rows(place)) for rule, data in sides if data.size])
        held = {collection.schema.key_of(row): row for row in rows.rows(place)}
        pending.resolve(held)
        return CollectionData.of(collection, [row for row in (held | pending.moved).values() if row is not None])

    def _next_by_job(self, rows: CollectionData, sides: list[tuple[Rule, CollectionData]], evaluation: FlowEvaluation) -> CollectionData:
        """Apply the changes in `sides` to a table's `rows` in a job, and return the result."""
        from bloompy_mr.flows.table_updates import add_table_update  # Imported late, because most runs have only one tick.

        builder = JobBuilder(evaluation.held, self.setting.reduces)
        name = add_table_update(builder, rows, sides)
        evaluation.submit(builder)
        updated = evaluation.held.pop(name)
        return evolve(updated, collection=rows.collection)
