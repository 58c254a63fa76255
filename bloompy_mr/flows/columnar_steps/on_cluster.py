"""Runs a columnar job on a cluster, with the same plans as in threads.

Each rule gets one *stage* that reads all splits, and one more for each of its large joins. A stage is a job without reduce tasks.
A task writes its rows, divided into the partitions of the next join, to one file of the work directory. The tasks of the next stage each
read one partition from all of these files. The last stage writes records, or partial groups, which the caller's process merges.

A task's file has *sections*, each of which is a `.rows` file of columnar blocks. A `_Footer` and its length follow them.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, BinaryIO, ClassVar

import msgspec
from attrs import define, evolve, frozen

from bloompy.runtime.machine import current_machine
from bloompy_mr.data.block_header_format import framed
from bloompy_mr.errors import DataError, InputError, JobFailed
from bloompy_mr.flows.column_planning import COUNTS
from bloompy_mr.flows.columnar_steps import job_state
from bloompy_mr.flows.columnar_steps.in_threads import reason_for
from bloompy_mr.flows.columnar_steps.job_state import ColumnarJob, ColumnarResult, plans_of
from bloompy_mr.flows.columns.aggregates.partial_aggregates import PartialAggregate
from bloompy_mr.flows.columns.arrays.array_conversion import Array, ChangedArgument, RowFallback, as_numpy, from_numpy, holding, to_python
from bloompy_mr.flows.columns.execution.group_by import GroupArrays
from bloompy_mr.flows.columns.execution.odd_groups import GroupBatch, OddGroups
from bloompy_mr.flows.columns.files.block_codec import block_of, columns_in
from bloompy_mr.flows.columns.joins.hash_partitions import HashPartitions, in_batches
from bloompy_mr.flows.formats.csv_layout import long_fields
from bloompy_mr.flows.formats.intermediate_rows import END, read_blocks
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.records.order_preserving_shuffle import RecordEmission
from bloompy_mr.flows.work import RuleWork
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.state_watch import Change
from bloompy_mr.jobs.work_interface import TaskContext, Work

_LENGTH_BYTES = 4


class _Footer(msgspec.Struct):
    """What a task reports at the end of its file.

    Attributes:
        starts: the offset of each section, and the end of the last.
        count: the number of records, or of the groups in the first section. A second section has the `OddGroups`, if there are any.
        obstacle: why the rule must go by rows after all, or "". That is no failure of the job.
    """

    starts: list[int] = []
    count: int = 0
    scanned_rows: int = 0
    bad: Bad = msgspec.field(default_factory=Bad)
    obstacle: str = ""


@frozen
class _StoredPartitions:
    """One side of a large join, in the files of an earlier stage."""

    files: Sequence[Split]
    task: TaskContext

    def batches(self, number: int) -> Iterator[list[Array]]:
        """Do as `HashPartitions.batches` does."""
        return in_batches(columns for file in self.files for columns in _section(file, number, self.task))


@define(eq=False)
class ColumnarStage(Work):
    """One stage of one rule.

    Attributes:
        job, splits: the whole job, and the splits of its drivers.
        rule: the number of the rule.
        readings: in the first stage, for each task, the number of the large join whose partner it reads, or -1 for the driver, and the
            number of its split in that input.
        join: in a later stage, the number of its large join.
        sides: in a later stage, the files of the probe side and of the partner side.
    """

    pure: ClassVar[bool] = True

    name: str
    job: RuleWork
    splits: tuple[Split, ...]
    rule: int
    readings: tuple[tuple[int, int], ...] = ()
    join: int = -1
    sides: tuple[tuple[Split, ...], ...] = ()

    @property
    def written(self) -> Sequence[Any]:
        """The user's code that the job runs."""
        return self.job.written

    def users_values(self) -> Iterable[tuple[str, Any]]:
        """Return the values of the whole job."""
        return self.job.users_values()

    def check_changes(self, changes: Sequence[Change], kind: str, maps: int) -> None:
        """Apply the check of the whole job."""
        self.job.check_changes(changes, kind, maps)

    def map(self, split: Split, path: Path, task: TaskContext) -> None:
        """Fail, since a stage has no reduce tasks."""
        raise AssertionError(self)

    def reduce(self, shuffled: Any, out: BinaryIO, task: TaskContext) -> None:
        """Fail, since a stage has no reduce tasks."""
        raise AssertionError(self)

    def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
        """Run one task."""
        footer = _Footer([0])
        counts = task_context.counted()
        try:
            with long_fields():
                for blocks in self._sections(split, task, footer):
                    size = 0
                    for block in blocks:
                        out.write(block)
                        size += len(block)
                    out.write(END)
                    footer.starts.append(footer.starts[-1] + size + len(END))
        except (RowFallback, ChangedArgument, InputError, MemoryError) as error:
            footer.obstacle = reason_for(error)
        if task_context.uncounted(counts):
            footer.obstacle = COUNTS
        encoded = framed(msgspec.msgpack.encode(footer))
        out.write(encoded + len(encoded).to_bytes(_LENGTH_BYTES))

    def _sections(self, split: Split, task: TaskContext, footer: _Footer) -> Iterable[Iterable[bytes]]:
        """Do the work of a task, fill in its footer, and return the blocks of each section."""
        if isinstance(plans := plans_of(self.job, self.splits, task), str):
            raise RowFallback(plans)
        plan = plans[self.rule]
        current_machine().files.ensure_directory(task.directory)
        state = ColumnarJob(self.job, {self.rule: plan}, task, None, self.splits)
        joins = state.joins.get(self.rule, [])
        partner, part = self.readings[task.partition] if self.readings else (-1, task.partition)
        if partner >= 0:
            state.read_partner(joins[partner], state.large_loads[plan.large_joins[partner].collection], part, footer.bad)
            return _partitions(joins[partner].partner_side)
        if self.readings:
            driving = next(map_input for map_input in self.job.inputs if self.rule in map_input.rules)
            state.process_split(driving, split, part)
            footer.bad = state.bad.get(driving.lenient, footer.bad)
            footer.scanned_rows = sum(state.scanned_rows)
        else:
            joins[self.join].read_from(*(_StoredPartitions(files, task).batches for files in self.sides))
            state.join_partition(self.rule, self.join, part)
        if self.join + 1 < len(joins):
            return _partitions(joins[self.join + 1].probe_side)
        if (self.rule, part) in state.files:
            file, footer.count = state.files[self.rule, part]
            return [_blocks_of(file.path)]
        groups, odd = state.take_groups(self.rule)
        odd_sections = [[block_of([holding(list(odd.items()))], 0)]] if odd else []
        if groups is None:
            return [[], *odd_sections]
        footer.count = groups.size
        tables = (groups.keys, *([from_numpy(part.groups), *part.columns] for part in groups.parts))
        return [[block_of(columns, 0) for columns in tables], *odd_sections]


def _partitions(side: HashPartitions) -> Iterator[Iterable[bytes]]:
    return ((block_of(batch, 0) for batch in side.batches(number)) for number in range(side.count))


def _blocks_of(path: str) -> Iterator[bytes]:
    with open(path, "rb") as source:
        yield from map(framed, read_blocks(source, path))


def _read_footer(source: BinaryIO, file: Split) -> _Footer:
    source.seek(max(file.length - _LENGTH_BYTES, 0))
    source.seek(max(file.length - _LENGTH_BYTES - int.from_bytes(source.read(_LENGTH_BYTES)), 0))
    try:
        return msgspec.msgpack.decode(next(read_blocks(source, file.path), b""), type=_Footer)
    except msgspec.DecodeError:
        raise DataError(f"{file.path} is truncated or damaged", hint="remove its directory, and repeat the run") from None


def _section(file: Split, number: int, task: TaskContext) -> Iterator[list[Array]]:
    """Yield the columns of each block of a section."""
    with task.files(file.path).open(file.path) as source:
        source.seek(_read_footer(source, file).starts[number])
        yield from (columns_in(payload)[:-1] for payload in read_blocks(source, file.path))


class _Obstacle(Exception):
    """A task has found that its rule must go by rows. The message is the reason."""


def on_cluster(
    work: RuleWork,
    placed: Sequence[PlacedSplit],
    task: TaskContext,
    submit: Callable[[ColumnarStage, list[PlacedSplit]], list[PlacedSplit]],
    unordered: Container[str],
) -> ColumnarResult | str:
    """Do as `in_threads` does, but let `submit` run the stages. It returns the file of each task."""
    splits = tuple(part.split for part in placed)

    def run(stage: ColumnarStage, inputs: list[PlacedSplit]) -> list[tuple[Split, _Footer]]:
        outputs = []
        for part in submit(stage, inputs):
            with task.files(part.split.path).open(part.split.path) as source:
                outputs.append((part.split, footer := _read_footer(source, part.split)))
            if footer.obstacle:
                raise _Obstacle(footer.obstacle)
        return outputs

    try:
        if isinstance(plans := plans_of(work, splits, task), str):
            return plans
        state = ColumnarJob(work, plans, task, None, splits)
        if state.deduplications:
            return "reads a data set that may repeat a key, on a cluster"
        for driving, end in zip(work.inputs, [*(later.first for later in work.inputs[1:]), None], strict=True):
            for rule in sorted(plans.keys() & driving.rules):
                # The copy of the job leaves behind what this process has compiled and loaded.
                stage = ColumnarStage(work.name, evolve(work), splits, rule)
                loads = [state.large_loads[join.collection] for join in plans[rule].large_joins]
                inputs = [(driving.lenient, placed[driving.first : end])]
                inputs += [(load.lenient, [*map(PlacedSplit, load.splits)]) for load in loads]
                outputs = _run_stages(stage, state, inputs, run)
                if isinstance(work.emissions[work.rules[rule].emission], RecordEmission):
                    for part, (file, footer) in enumerate(outputs):
                        state.files[rule, part] = Split(file.path, 0, footer.starts[-1]), footer.count
                else:
                    state.groups[rule] = {0: _groups_in(outputs, task)}
        return state.result(unordered)
    except JobFailed as failure:
        if failure.status != "FAILED":
            raise
        # The trackers may lack pyarrow. If a function has crashed its process, the way by rows finds out at which row.
        return f"has failed by columns in job {failure.jobid}"
    except _Obstacle as obstacle:
        return str(obstacle)
    except (RowFallback, MemoryError) as error:
        return reason_for(error)


def _run_stages(
    stage: ColumnarStage,
    state: ColumnarJob,
    inputs: list[tuple[str, Sequence[PlacedSplit]]],
    run: Callable[[ColumnarStage, list[PlacedSplit]], list[tuple[Split, _Footer]]],
) -> list[tuple[Split, _Footer]]:
    """Run all stages of one rule, and return the files of the last.

    Args:
        inputs: the driver, and then the partner of each large join. Each has its name if it may have bad records, and its splits.
    """
    readings = tuple((number, part) for number, (_, parts) in enumerate(inputs, -1) for part in range(len(parts)))
    written = iter(run(evolve(stage, readings=readings), [part for _, parts in inputs for part in parts]))
    by_input = [[next(written) for _ in parts] for _, parts in inputs]
    for (lenient, _), outputs in zip(inputs, by_input, strict=True):
        if lenient:
            state.bad[lenient] = Bad()
            for _, footer in outputs:
                state.bad[lenient].add(footer.bad)
    outputs, *partners = by_input
    state.scanned_rows += [footer.scanned_rows for _, footer in outputs]
    for number, partner in enumerate(partners):
        sides = tuple(tuple(file for file, _ in side) for side in (outputs, partner))
        # A task knows its partition by its own number, so its split only fills the place.
        outputs = run(evolve(stage, join=number, sides=sides), [PlacedSplit(sides[0][0])] * state.joins[stage.rule][number].partitions)
    return outputs


def _groups_in(outputs: list[tuple[Split, _Footer]], task: TaskContext) -> list[GroupBatch]:
    if sum(file.length for file, _ in outputs) > job_state.MOST_BYTES:
        raise MemoryError(f"its groups need more than {job_state.MOST_BYTES >> 20} MB")
    batches: list[GroupBatch] = []
    for file, footer in outputs:
        if footer.count:
            keys, *parts = _section(file, 0, task)
            reductions = tuple(PartialAggregate(as_numpy(groups), tuple(columns)) for groups, *columns in parts)
            batches.append(GroupArrays(tuple(keys), footer.count, reductions))
        if len(footer.starts) > 2:
            batches += [OddGroups(to_python(pairs)) for (pairs,) in _section(file, 1, task)]
    return batches
