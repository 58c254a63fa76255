"""`ColumnarJob` applies the plans of a job to splits and partitions, and collects the results. Threads and tasks of a cluster share it.

Reading all splits is all the work for most rules. A rule with large joins, and the rule that removes the duplicates of a data set, only
divide their input into partitions at that time. These are worked through afterwards.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from attrs import evolve, frozen

from bloompy.base.caller_context import callers_context
from bloompy.engine.split_evaluation import unique
from bloompy.schema import PlainRow
from bloompy_mr.data.private_files import create_private
from bloompy_mr.flows.collection_data import CollectionData, stored_columns
from bloompy_mr.flows.column_planning import computed_in_python
from bloompy_mr.flows.columns.batches.table_cache import TableCache
from bloompy_mr.flows.formats.column_blocks import ColumnBlockReader
from bloompy_mr.flows.formats.intermediate_rows import END, ROWS_PER_BLOCK, IntermediateReader, read_blocks
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.input_file_collections import DataSetFiles
from bloompy_mr.flows.records.order_preserving_shuffle import ColumnCopyEmission, RecordEmission
from bloompy_mr.flows.rule_normalization import READ
from bloompy_mr.flows.shuffle import Emission, GroupEmission
from bloompy_mr.flows.skipped_record_counts import SKIPPED
from bloompy_mr.flows.work import MAX_PARTITIONS, LargeJoinInput, MapInput, RuleWork, first_rows
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs.work_interface import TaskContext

if TYPE_CHECKING:
    from bloompy_mr.flows.columns.execution.group_accumulator import GroupAccumulator
    from bloompy_mr.flows.columns.execution.key_deduplication import KeyDeduplication
    from bloompy_mr.flows.columns.execution.odd_groups import GroupBatch, GroupMerger, SettledGroups
    from bloompy_mr.flows.columns.execution.partitioned_joins import PartitionedJoin
    from bloompy_mr.flows.columns.execution.result_columns import RuleResult
    from bloompy_mr.flows.columns.execution.ungrouped_output import RecordOutput
    from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan


MOST_BYTES = 1 << 29
"""The memory limit for a job's partial aggregation results, which are held as arrays.

As Python rows, they would take about ten times as much memory.
"""
MIN_COLUMN_GROUPS = 10_000
"""A result with so many groups stays in columns."""
_READING_SHARE = 0.7
"""For the progress: if a job has partitions, reading the splits counts as this much of its work."""
_RECORDS_PER_BLOCK = 1 << 16
"""The maximum number of records in a block of an intermediate file."""


@frozen
class ColumnarResult:
    """The result of a job that ran by columns.

    Attributes:
        filled: the data of each computed collection, with its number of rows.
        bad: the skipped records of each data set that allows skipping.
        scanned_rows: how many rows the drivers have read.
        in_python: the expressions that Python has computed.
    """

    filled: list[tuple[CollectionData, int]]
    bad: Mapping[str, Bad]
    scanned_rows: int
    in_python: tuple[str, ...] = ()


def plans_of(work: RuleWork, splits: Sequence[Split], task: TaskContext) -> dict[int, ColumnPlan] | str:
    """Load the join inputs, and return the plans of a job's rules by number, or the reason why one has none.

    All processes get the same plans, since they look at the same rows.
    """
    executor = work.begun()
    executor.load(task, 0)

    def sample_rows(driving: MapInput) -> Sequence[PlainRow]:
        """Return the first rows of the input's largest split."""
        own = (split for split, owner in zip(splits, _input_of_each_split(work, splits), strict=True) if owner is driving)
        largest = max(own, key=lambda split: split.length)
        return first_rows(driving, task.files(largest.path), largest)

    fittings = executor.fittings(sample_rows)
    for map_input in work.inputs:
        reasons = [plan for number in map_input.rules if isinstance(plan := fittings[number], str)]
        # A rule over an empty intermediate result derives nothing, so it needs no plan.
        if reasons and (type(map_input.reader) is not IntermediateReader or sample_rows(map_input)):
            return reasons[0]
    return {number: plan for number, plan in fittings.items() if not isinstance(plan, str)}


def _input_of_each_split(work: RuleWork, splits: Sequence[object]) -> list[MapInput]:
    """Return, for each split, the input that it belongs to."""
    return [[map_input for map_input in work.inputs if map_input.first <= number][-1] for number in range(len(splits))]


type _Task = Callable[[], None]


def _run_all(pool: ThreadPoolExecutor, tasks: Iterable[_Task]) -> Iterator[float]:
    """Run tasks in a pool. After each, yield the fraction of them that has ended, or raise the task's error."""
    # The tasks call the user's functions, which must see the caller's decimal context and numpy's error state.
    futures = [pool.submit(callers_context().run, task) for task in tasks]
    for done, future in enumerate(as_completed(futures), 1):
        future.result()
        yield done / len(futures)


class _RowCounter:
    """A `TableConsumer` that counts the rows which the others need."""

    def __init__(self) -> None:
        self.used: Mapping[int, Any] = {}
        self.may_match = lambda ranges: False
        self.count = 0

    def add(self, table: Any) -> None:
        self.count += table.count


class ColumnarJob:
    """The state of a job in one process. Exhaust `run`, which does all the work in threads, and then call `result`."""

    def __init__(
        self, work: RuleWork, plans: Mapping[int, ColumnPlan], task: TaskContext, again: TableCache | None, splits: Sequence[Split]
    ) -> None:
        self._work = work
        self._plans = plans
        self._task = task
        self._again = again
        self._splits = splits
        self.scanned_rows: list[int] = []  # for each split that is done
        # The partial groups of all finished splits or partitions, by rule number, and then by their own number.
        self.groups: dict[int, dict[int, list[GroupBatch]]] = {number: {} for number in range(len(work.rules))}
        # Maps (rule number, number of a split or partition) to a file of the rule's rows, and the number of rows in it.
        self.files: dict[tuple[int, int], tuple[Split, int]] = {}
        # The memory that the groups take, by (rule number, number of a split or partition).
        self._held_bytes: dict[tuple[int, int], int] = {}
        self._directory = tempfile.mkdtemp(dir=task.directory)
        self.large_loads = {load.collection.name: load for load in work.large_loads}
        # By rule number: the large joins of a rule, in order; and the rules that only remove the duplicates of a data set.
        self.joins = {number: self._large_joins(plan) for number, plan in plans.items() if plan.large_joins}
        self.deduplications = {number: deduplication for number in plans if (deduplication := self._deduplication(number))}
        self.bad = {map_input.lenient: Bad() for map_input in work.inputs if map_input.lenient}

    def _large_joins(self, plan: ColumnPlan) -> list[PartitionedJoin]:
        from bloompy_mr.flows.columns.execution.partitioned_joins import PartitionedJoin

        sizes = [self.large_loads[join.collection].size_bytes for join in plan.large_joins]
        return [
            PartitionedJoin(plan, join, size, MAX_PARTITIONS, self._directory) for join, size in zip(plan.large_joins, sizes, strict=True)
        ]

    def _deduplication(self, rule: int) -> KeyDeduplication | None:
        """If a rule alone copies a data set with keys from its files, return the object that removes the duplicates."""
        work = self._work
        job_rule = work.rules[rule]
        if isinstance(self._emission(rule), RecordEmission):
            return None
        if not job_rule.driver.collection.endswith(READ) or sum(other.emission == job_rule.emission for other in work.rules) > 1:
            return None
        from bloompy_mr.flows.columns.execution.key_deduplication import KeyDeduplication, can_deduplicate

        key_indexes = self._emission(rule).collection.schema.key_indexes
        if not can_deduplicate(self._plans[rule], key_indexes):
            return None
        owned = zip(_input_of_each_split(work, self._splits), self._splits, strict=True)
        size_bytes = sum(piece.length for owner, split in owned if rule in owner.rules for piece in split.pieces)
        return KeyDeduplication(self._plans[rule], key_indexes, size_bytes, MAX_PARTITIONS, self._directory)

    def run(self, workers: int) -> Iterator[float]:
        """Apply the rules, and yield the progress, from 0 to 1, after each split and partition."""
        pool = ThreadPoolExecutor(workers)
        # Each phase is a list of tasks that can run at once. Its partitions are discarded when all of these have ended.
        later_phases: list[tuple[list[_Task], PartitionedJoin | KeyDeduplication]] = [*self._join_phases(), *self._deduplication_phases()]
        reading_share = _READING_SHARE if later_phases else 1.0
        try:
            for fraction in _run_all(pool, self._reading_tasks()):
                yield fraction * reading_share
            for number, (tasks, partitions) in enumerate(later_phases):
                for fraction in _run_all(pool, tasks):
                    yield reading_share + (1 - reading_share) * (number + fraction) / len(later_phases)
                partitions.discard()
        finally:
            pool.shutdown(cancel_futures=True)
            for _, partitions in later_phases:
                partitions.discard()

    # -- reading the splits

    def _reading_tasks(self) -> Iterator[_Task]:
        for number, (driving, split) in enumerate(zip(_input_of_each_split(self._work, self._splits), self._splits, strict=True)):
            yield partial(self.process_split, driving, split, number - driving.first)
        for rule, joins in self.joins.items():
            for join, planned in zip(joins, self._plans[rule].large_joins, strict=True):
                load = self.large_loads[planned.collection]
                # A data set that is read several times counts its bad records once.
                bad = Bad()
                if load.lenient:
                    self.bad.setdefault(load.lenient, bad)
                yield from (partial(self.read_partner, join, load, part, bad) for part in range(len(load.splits)))

    def process_split(self, driving: MapInput, split: Split, part: int) -> None:
        """Apply the rules of one input to its split number `part`. This runs in a pool thread, as all tasks do."""
        from bloompy_mr.flows.columns.execution.group_accumulator import GroupAccumulator, gather

        numbers = [rule for rule in driving.rules if rule in self._plans]
        bad = Bad()
        counter = _RowCounter()
        partitioning = {rule: self.joins[rule][0].driver_output(part) for rule in numbers if rule in self.joins}
        partitioning |= {rule: self.deduplications[rule].output(part) for rule in numbers if rule in self.deduplications}
        numbers = [rule for rule in numbers if rule not in partitioning]
        groups = {rule: GroupAccumulator(self._merger(rule)) for rule in numbers if not isinstance(self._emission(rule), RecordEmission)}
        reader = driving.reader.joined() if driving.joined else driving.reader
        again = None if driving.joined else self._again
        with ExitStack() as stack:
            records = {rule: stack.enter_context(self._record_output(rule, driving, part)) for rule in numbers if rule not in groups}
            for _ in gather({**groups, **records, **partitioning, -1: counter}, reader, self._task.files(split.path), split, bad, again):
                for rule, accumulator in groups.items():
                    self._check_memory(rule, part, accumulator)
        for output in partitioning.values():
            output.end()
        for rule, accumulator in groups.items():
            self.groups[rule][part] = accumulator.groups
        self.scanned_rows.append(counter.count)
        if driving.lenient:
            self.bad[driving.lenient].add(bad)

    def read_partner(self, join: PartitionedJoin, load: LargeJoinInput, part: int, all_bad: Bad) -> None:
        """Divide one split of a large join input into partitions, and add its counts of good and bad records to `all_bad`."""
        from bloompy_mr.flows.columns.execution.group_accumulator import gather

        split = load.splits[part]
        output = join.partner_output(part)
        bad = Bad()
        for _ in gather({0: output}, load.reader, self._task.files(split.path), split, bad, self._again):
            pass
        output.end()
        all_bad.add(bad)

    # -- working through the partitions

    def _join_phases(self) -> Iterator[tuple[list[_Task], PartitionedJoin]]:
        for rule, joins in self.joins.items():
            for number, join in enumerate(joins):
                yield [partial(self.join_partition, rule, number, part) for part in range(join.partitions)], join

    def join_partition(self, rule: int, number: int, part: int) -> None:
        """Run the large join `number` of a rule on one partition. Pass the result to the next large join, or to the rule's head."""
        from bloompy_mr.flows.columns.execution.group_accumulator import GroupAccumulator

        plan = self._plans[rule]
        joins = self.joins[rule]
        matches = joins[number].matches(part)
        if number + 1 < len(joins):
            joins[number + 1].add_matches(matches, part)
        elif isinstance(self._emission(rule), RecordEmission):
            with self._file_of_rows(rule, part) as keep:
                for bindings in matches:
                    keep([expression.stored(bindings) for expression in plan.groups])
        else:
            accumulator = GroupAccumulator(self._merger(rule))
            for bindings in matches:
                accumulator.add_matches(bindings)
                self._check_memory(rule, part, accumulator)
            self.groups[rule][part] = accumulator.groups

    def _deduplication_phases(self) -> Iterator[tuple[list[_Task], KeyDeduplication]]:
        for rule, deduplication in self.deduplications.items():
            yield [partial(self._deduplicate, rule, part) for part in range(deduplication.partitions)], deduplication

    def _deduplicate(self, rule: int, part: int) -> None:
        columns = self.deduplications[rule].distinct(part)
        with self._file_of_rows(rule, part) as keep:
            if columns:
                keep(columns)

    # -- results

    def _emission(self, rule: int) -> Emission:
        return self._work.emissions[self._work.rules[rule].emission]

    def _merger(self, rule: int) -> GroupMerger:
        from bloompy_mr.flows.columns.execution.odd_groups import GroupMerger

        return GroupMerger(self._plans[rule], partial(self._work.begun().piece, rule))

    def take_groups(self, rule: int, *, in_order: bool = False) -> SettledGroups:
        """Remove the groups of a rule, and return them merged. The order in which the threads have ended does not matter."""
        by_part = self.groups.pop(rule)
        return self._merger(rule).settled([batch for part in sorted(by_part) for batch in by_part[part]], in_order=in_order)

    def _check_memory(self, rule: int, part: int, accumulator: GroupAccumulator) -> None:
        """Raise MemoryError if the groups of all rules have become too large for this process. A cluster keeps them on disk."""
        self._held_bytes[rule, part] = accumulator.size_bytes
        if sum([*self._held_bytes.values()]) > MOST_BYTES:  # The copy is made in one step, so other threads cannot disturb it.
            raise MemoryError(f"its groups need more than {MOST_BYTES >> 20} MB")

    @contextmanager
    def _record_output(self, rule: int, driving: MapInput, part: int) -> Iterator[RecordOutput]:
        """Yield a `RecordOutput` that writes the records of one rule and one split to a file."""
        from bloompy_mr.flows.columns.execution.ungrouped_output import RecordOutput, offset_column_of

        with self._file_of_rows(rule, part) as keep:
            emission = self._emission(rule)
            is_ordered = not isinstance(emission, ColumnCopyEmission) or emission.is_ordered
            offset_column = offset_column_of(driving.reader) if is_ordered else None
            output = RecordOutput(self._plans[rule], offset_column, keep, keeps_codes=isinstance(emission, ColumnCopyEmission))
            yield output
            output.end()

    @contextmanager
    def _file_of_rows(self, rule: int, part: int) -> Iterator[Callable[[Sequence[Any]], None]]:
        """Yield a function that appends columns to the file of one rule and one split or partition. Register the file on success."""
        from bloompy_mr.flows.columns.files.block_codec import block_of

        emission = self._emission(rule)
        path = f"{self._directory}/{rule}-{part}.rows"
        count = 0
        first = emission.first_key(rule, part) * ROWS_PER_BLOCK if isinstance(emission, RecordEmission) else 0
        with create_private(path) as out:

            def keep(columns: Sequence[Any]) -> None:
                nonlocal count
                for begin in range(0, len(columns[0]), _RECORDS_PER_BLOCK):
                    block = [column.slice(begin, _RECORDS_PER_BLOCK) for column in columns]
                    out.write(block_of(block, first + count))
                    count += len(block[0])

            yield keep
            out.write(END)
            self.files[rule, part] = Split(path, 0, out.tell()), count

    def result(self, unordered: Container[str] = ()) -> ColumnarResult:
        """Return the result of the job. `unordered` names the collections whose order of rows nobody can notice."""
        emissions = [(i, emission) for i, emission in enumerate(self._work.emissions) if emission.collection != SKIPPED]
        filled = [self._filled(i, emission, emission.collection.name not in unordered) for i, emission in emissions]
        return ColumnarResult(filled, self.bad, sum(self.scanned_rows), computed_in_python(self._plans))

    def _filled(self, number: int, emission: Emission, in_order: bool) -> tuple[CollectionData, int]:
        """Return the data of the collection that emission `number` fills, and its number of rows."""
        rules = [rule for rule, job_rule in enumerate(self._work.rules) if job_rule.emission == number]
        if isinstance(emission, ColumnCopyEmission):
            kinds = tuple(expression.kind for expression in self._plans[rules[0]].groups) if rules[0] in self._plans else ()
            if not kinds:  # The rule derives nothing.
                return CollectionData.of(emission.collection, []), 0
            return self._in_files(rules, emission, ColumnBlockReader(kinds=kinds, positions=emission.positions))
        if isinstance(emission, RecordEmission):
            return self._in_files(rules, emission, self._reader_of_records(rules))
        if rules[0] in self.deduplications:
            kinds = tuple(expression.kind for expression in self._plans[rules[0]].groups)
            return self._in_files(rules, emission, ColumnBlockReader(kinds=kinds))
        results, rows = self._finished(rules, in_order)
        group_count = sum(result.size for result in results)
        if group_count >= max(MIN_COLUMN_GROUPS, len(rows)) and (columns := self._columns(emission, results, rows, in_order)):
            data = stored_columns(emission.collection, columns, self._directory)
            return evolve(data, is_in_key_order=in_order), len(columns[0])
        rows = [*chain.from_iterable(result.rows() for result in results), *rows]
        if not isinstance(emission, GroupEmission):
            rows = list(unique(emission.collection, rows).values())
        return CollectionData.of(emission.collection, rows), len(rows)

    def _reader_of_records(self, rules: list[int]) -> IntermediateReader:
        """Return the reader for the files of some rules. Later steps expect the types of the first block, and others are odd to them."""
        from bloompy_mr.flows.columns.execution.result_columns import expected_kind
        from bloompy_mr.flows.columns.files.block_codec import columns_in

        for (rule, _), (split, count) in sorted(self.files.items()):
            if rule in rules and count:
                with self._task.files(split.path).open(split.path) as source:
                    kinds = tuple(map(expected_kind, columns_in(next(read_blocks(source, split.path)))))
                return IntermediateReader() if None in kinds else ColumnBlockReader(kinds=kinds)
        return IntermediateReader()

    def _finished(self, rules: list[int], in_order: bool) -> tuple[list[RuleResult], list[PlainRow]]:
        """Merge the partial groups of some rules from all splits. Return the results, and the rows that Python has computed."""
        from bloompy_mr.flows.columns.execution.result_columns import RuleResult

        results = []
        rows: list[PlainRow] = []
        for rule in rules:
            if self.groups[rule]:
                arrays, odd = self.take_groups(rule, in_order=in_order)
                rows += self._merger(rule).rows(odd)
                if arrays is not None:
                    results.append(RuleResult(self._plans[rule], self._work.begun().piece(rule), arrays))
        return results, rows

    @staticmethod
    def _columns(emission: Emission, results: list[RuleResult], rows: list[PlainRow], in_order: bool) -> list[Any] | None:
        """Return the result of `_finished` as the columns of a collection, or None if it must become rows."""
        from bloompy_mr.flows.columns.arrays.array_conversion import RowFallback
        from bloompy_mr.flows.columns.execution.result_columns import checked_keys, united, with_each_key_once

        schema = emission.collection.schema
        grouping = emission.groups if isinstance(emission, GroupEmission) else tuple(range(schema.width))
        try:
            columns = united(results, rows)
            if len(results) > 1 or rows or grouping != schema.key_indexes[: len(grouping)]:
                return with_each_key_once(columns, schema, in_order=in_order)
            checked_keys(columns, schema)  # The key begins with the grouping columns, so merging has done the rest.
        except RowFallback:
            return None
        return columns

    def _in_files(self, rules: list[int], emission: Emission, reader: IntermediateReader) -> tuple[CollectionData, int]:
        """Return a collection that consists of the files of some rules, and its number of rows."""
        files = [self.files[rule, part] for rule, part in sorted(self.files) if rule in rules]
        splits = tuple(PlacedSplit(split) for split, _ in files)
        size = sum(split.length - len(END) for split, _ in files)
        return CollectionData(emission.collection, size, DataSetFiles(reader, splits)), sum(count for _, count in files)
