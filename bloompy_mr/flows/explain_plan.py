"""Builds the explanation that `Flow.explain()` returns.

`explain_after_run` describes the steps in the report of a finished run.

`explain_before_run` evaluates the small inputs as a run would, and stops at the first job.
It estimates that job's shuffle from the first megabyte of each input.
The size of the job's output is unknown. So for each later step, the explanation only gives the condition under which the step needs a job.
A *head* is a collection with the rules that fill it. An *emission* says how a job shuffles and reduces the rows of one collection.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from attrs import define, evolve, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import html_markup
from bloompy.base.markup.value_format import display_width, one_line
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.engine.explain.explanation import duration
from bloompy.engine.planning.row_checks import CHECK
from bloompy.language.ir.nodes import Aggregate
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.walk import walk
from bloompy.schema import PlainRow
from bloompy_fs.commands.byte_sizes import human
from bloompy_mr.data.map_output_files import read_index
from bloompy_mr.errors import TooLarge
from bloompy_mr.flows.collection_data import CollectionData, WorkDirectory
from bloompy_mr.flows.column_planning import PlanOrReason, computed_in_python
from bloompy_mr.flows.columnar_steps.steps import ColumnarStep
from bloompy_mr.flows.evaluation import FlowEvaluation
from bloompy_mr.flows.formats.reader import Bad, Reader, RowBatch
from bloompy_mr.flows.records.order_preserving_shuffle import RecordEmission
from bloompy_mr.flows.report import LITTLE_INPUT, Ran, Run, root
from bloompy_mr.flows.rule_normalization import INVARIANT, NEXT, RANKED, READ, CollectionRules, NormalForm, groups_of
from bloompy_mr.flows.run_context import FlowRunContext
from bloompy_mr.flows.shared_scans import JobBuilder
from bloompy_mr.flows.shuffle import Emission, RepartitionEmission
from bloompy_mr.flows.skipped_record_counts import SKIPPED
from bloompy_mr.flows.work import MapInput, RuleWork, first_rows
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.jobs.work_interface import TaskContext

TRIED_BYTES = 1 << 20
"""The size of the sample from each input that is used to estimate a job's shuffle."""


@frozen
class StepCollection:
    """One line of an explanation: a collection that a step reads or fills.

    Attributes:
        what: how much of the collection is read, or how its rows are computed.
        note: further details, such as sizes and numbers of tasks.
    """

    name: str
    what: str
    note: str = ""


@frozen
class FlowStep:
    """A step of a run.

    Attributes:
        where: "job", or "here" for the process that calls `run()`.
        collections: the collections that the step reads from files, and the collections that it fills.
        seconds: how long the step took, or None before a run.
        times: how often the step ran. Each tick may repeat it.
        in_python: the expressions that Python computes, although the step goes by columns.
    """

    where: str
    collections: tuple[StepCollection, ...]
    seconds: float | None = None
    times: int = 1
    in_python: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """The heading of the step: where it runs, how often, and for how long."""
        often = f" {self.times} times" if self.times > 1 else ""
        return f"{self.where}{often}{'' if self.seconds is None else f', {duration(self.seconds)}'}"


@frozen
class FlowExplanation:
    """The plan of a flow's run, or the report of a finished run.

    Attributes:
        flow: the name of the class.
        remarks: warnings about what could go wrong, or did go wrong.
        seconds: how long the run took, or None before a run.
    """

    flow: str
    steps: tuple[FlowStep, ...]
    remarks: tuple[str, ...] = ()
    seconds: float | None = None

    @property
    def summary(self) -> str:
        """One line that says whether the run needs jobs, or how many jobs and how much time it took."""
        jobs = sum(step.times for step in self.steps if step.where == "job")
        if self.seconds is None:
            return f"{self.flow}: {'needs jobs' if jobs else 'needs no job'}"
        return f"{self.flow}: {counted(jobs, 'job') if jobs else 'no job needed'}, {duration(self.seconds)}"

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join([one_line(self.summary), *_aligned(list(self._lines())), *map(one_line, self.remarks)])

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        """Return the explanation as an HTML table, for notebooks."""
        lines = [
            html_markup.line([f"<td style='white-space:normal'>{html_markup.safe(text)}</td>" for text in cells]) for cells in self._lines()
        ]
        return html_markup.framed(
            html_markup.table(self.summary, ("step", "collection", "", ""), lines), *map(html_markup.bold_paragraph, self.remarks)
        )

    def _lines(self) -> Iterator[tuple[str, ...]]:
        """Yield the cells of each table row. Only the first row of a step has the step's title."""
        for number, step in enumerate(self.steps, 1):
            title = f"{number} {step.title}"
            for collection in step.collections:
                yield title, collection.name, collection.what, collection.note
                title = ""
            for expression in step.in_python:
                yield title, "", "", f"Python computes {expression}"


def _aligned(lines: list[tuple[str, ...]]) -> Iterator[str]:
    """Yield the rows of a table as text, with aligned columns."""
    shown = [tuple(map(one_line, line)) for line in lines]
    widths = [max(map(display_width, column)) for column in zip(*shown, strict=True)]
    for line in shown:
        yield "   ".join(cell + " " * (width - display_width(cell)) for cell, width in zip(line, widths, strict=True)).rstrip()


# -- building an explanation


def explain_before_run(
    written: NormalForm, program: NormalForm, wanted: frozenset[str], held: dict[str, CollectionData], context: FlowRunContext
) -> FlowExplanation:
    """Return the explanation of what a run will do, without submitting a job.

    Args:
        written: the rules of the first tick before inlining. The descriptions are based on them.
        program: the same rules after inlining, as a run evaluates them.
        wanted: the collections that are read at the end.
        held: the data sets.

    Raises:
        any error that the first rows of the inputs would cause in a run.
    """
    planning = _DryRunEvaluation(held, context)
    steps = list[FlowStep]()
    remarks = list[str]()
    describer = _StepDescriber(written)
    try:
        planning.run(program, wanted)
    except _JobReached as job:
        steps += [describer.job(job.step, job.step.held, context), *planning.later(describer, job.step)]
    except TooLarge as error:
        remarks.append(f"{error}; {error.hint}")
    steps[:0] = [describer.ran([step]) for step in context.report.steps]
    if not remarks:
        remarks += [f"{place} {why}, so its inputs must stay small" for place, why in planning.obstacles(program)]
    for name, reason in planning.join_obstacles.items():
        if reason != LITTLE_INPUT:
            remarks.append(f"{_display_name(name)} is joined by rows, which is much slower than by columns: {reason}")
    return FlowExplanation(context.flow.__name__, tuple(steps), tuple(remarks))


def explain_after_run(name: str, program: NormalForm, run: Run) -> FlowExplanation:
    """Return the explanation of a finished run. A step that several ticks repeated appears once."""
    describer = _StepDescriber(program)
    repeats = dict[tuple[object, ...], list[Ran]]()
    for step in run.steps:
        repeats.setdefault((step.by_job, step.fills), []).append(step)
    skipped = [f"{name}: {counted(bad.count, 'bad record')} skipped, such as {bad.first[0]}" for name, bad in run.bad.items() if bad.count]
    return FlowExplanation(name, tuple(map(describer.ran, repeats.values())), (*skipped, *run.advice), run.seconds)


class _JobReached(Exception):
    """Ends a dry run at its first job, which is `step`."""

    def __init__(self, step: JobBuilder) -> None:
        super().__init__()
        self.step = step


class _PredictedStep(NamedTuple):
    """A step that is expected to follow the first job.

    `where` is "job" or "here". `fills` names the collections that the step fills, and `heads` pairs each head with a note.
    """

    where: str
    fills: set[str]
    heads: list[tuple[CollectionRules, str]]


class _DryRunEvaluation(FlowEvaluation):
    """An evaluation that computes the small collections, and stops at the first job."""

    def submit(self, step: JobBuilder, join_obstacle: str = "") -> None:
        """Raise `_JobReached` instead of running the job."""
        if step.emissions:
            raise _JobReached(step)

    def _with_distinct_keys(self, name: str) -> CollectionData:
        """Assume that no key of a data set occurs twice."""
        return evolve(self.held[name], may_repeat=False)

    def _join_by_columns(self, head: CollectionRules) -> str:
        """Raise `_JobReached` if a head with joins can run by columns. Otherwise return the reason why it cannot."""
        context = self._context
        if not self._is_worth_columns(head.inputs):
            return LITTLE_INPUT
        step = ColumnarStep(context, self.held, [head.name])
        if (builder := step.join_job(head, reduces_inputs=False)) is None:
            return step.obstacle
        work, placed = self._work_of(builder)
        mode = _execution_modes(work, _splits_by_input(work, placed), context.work_directory)[0]
        if mode == BY_COLUMNS:
            raise _JobReached(builder)
        return mode.removeprefix(_BY_ROWS)

    def _check_invariant(self, head: CollectionRules, *others: CollectionRules) -> None:
        """Do nothing. Only real runs check invariants."""

    def obstacles(self, program: NormalForm) -> Iterator[tuple[str, str]]:
        """Yield (source location, reason) for the rules that no job could evaluate if their inputs were large."""
        # With `small=0`, a size of one byte makes each collection count as large. One without key columns has at most one row.
        large = _DryRunEvaluation(
            {
                name: CollectionData(collection, 1 if collection.schema.key_indexes else 0)
                for name, collection in program.collections.items()
            },
            evolve(self._context, small=0),
        )
        for part in program.parts:
            if any(head.inputs for head in part) and (why := large._obstacle(part)):
                yield ", ".join(dict.fromkeys(rule.place for head in part for rule in head.rules if rule.span.line)), why

    def later(self, describer: _StepDescriber, step: JobBuilder) -> list[FlowStep]:
        """Predict the steps that follow `step`, which is the first job.

        Some input sizes are still unknown. A step counts as a job if the known sizes alone exceed the limit `small`.
        """
        filled = {emission.collection.name for emission in step.emissions}
        steps = list[_PredictedStep]()
        for part in self._parts:
            names = {head.name for head in part}
            if names & filled:
                continue
            inputs = list(dict.fromkeys(name for head in part for name in head.inputs if name not in names))
            known_bytes = sum(self.held[name].size for name in inputs if name in self.held)
            where = "job" if known_bytes > self._context.small else "here"
            # Consecutive parts share a step, except that a job cannot read what the same job fills.
            if not steps or steps[-1].where != where or (where == "job" and steps[-1].fills & set(inputs)):
                steps.append(_PredictedStep(where, set(), []))
            unknown = [_display_name(name) for name in inputs if name not in self.held]
            steps[-1].fills.update(names)
            steps[-1].heads.extend((head, "" if where == "job" else self._condition(unknown)) for head in part)
        return [FlowStep(predicted.where, tuple(describer.heads(predicted.heads))) for predicted in steps]

    def _condition(self, unknown: list[str]) -> str:
        """Return a note saying that a step needs no job if the `unknown` collections turn out to be small."""
        names = list(dict.fromkeys(unknown))
        have = "has" if len(names) == 1 else "have together"
        return f"if {' and '.join(names)} {have} at most {human(self._context.small)}, otherwise a job"


class _StepDescriber:
    """Describes steps in words, based on the rules of a program."""

    def __init__(self, program: NormalForm) -> None:
        self._heads = {head.name: head for part in program.parts for head in part}

    def heads(self, noted_heads: Iterable[tuple[CollectionRules, str]]) -> Iterator[StepCollection]:
        """Describe each (head, note).

        An internal collection gets no line of its own. It shares the line of the user's collection that it belongs to.
        """
        # For each displayed name: its descriptions, as an ordered set, and its first note.
        lines: dict[str, tuple[dict[str, None], str]] = {}
        for head, note in [(head, note) for head, note in noted_heads if RANKED not in head.name]:
            head = self._heads.get(head.name, head)
            descriptions, _ = lines.setdefault(_display_name(head.name), ({}, note))
            if description := _describe_rules(head):
                descriptions[description] = None
        return (StepCollection(name, "; ".join(descriptions), note) for name, (descriptions, note) in lines.items())

    def ran(self, repeats: list[Ran]) -> FlowStep:
        """Describe a finished step from its reports, one for each tick. The sizes come from the last report, and the times are summed."""
        last = repeats[-1]
        seconds = sum(step.seconds for step in repeats)
        if not last.by_job:
            how = f"{BY_COLUMNS}, " if last.by_columns else ""
            notes = [(self._heads[name], f"{how}{counted(last.rows[name], 'row')}") for name in last.fills if name in self._heads]
            ranked = [self._filled(name, f"{how}{counted(last.rows[name], 'row')}") for name in last.fills if RANKED in name]
            files = [StepCollection(_display_name(name), human(size)) for name, size in last.reads.items()] if last.by_columns else []
            return FlowStep("here", (*files, *ranked, *self.heads(notes)), seconds, len(repeats), last.in_python)
        reads = [StepCollection(_display_name(name), human(size)) for name, size in last.reads.items()]
        tasks = "reused" if last.reused else f"{counted(last.maps, 'map')}, {counted(last.reduces, 'reduce')}"
        # The numbers of tasks go on the first line, if there is one.
        reads[:1] = [evolve(line, note=tasks) for line in reads[:1]]
        how = f"{BY_COLUMNS}, " if last.by_columns else last.why_by_rows and f"{_BY_ROWS}{last.why_by_rows}; "
        fills = [self._filled(name, f"{how}{human(last.rows[name])}{_slowest_note(name, repeats)}") for name in last.fills]
        return FlowStep("job", (*reads, *fills), seconds, len(repeats), last.in_python)

    def _filled(self, name: str, note: str) -> StepCollection:
        """Describe a collection that a job fills.

        If the collection has no rules of its own, it is a table update or one side of a repartition join.
        """
        if name in self._heads:
            return StepCollection(_display_name(name), _describe_rules(self._heads[name]), note)
        if RANKED in name:
            return StepCollection(_display_name(name), "rows to rank", note)
        return StepCollection(
            _display_name(name), "changes for the next tick" if name.endswith(NEXT) else "sent to the rows that they join", note
        )

    def job(self, step: JobBuilder, held: Mapping[str, CollectionData], context: FlowRunContext) -> FlowStep:
        """Describe the first job: its inputs, whether it runs by columns, and how much it will shuffle."""
        work, placed = step.work(context.flow.__name__, context.flow, context.parameters, context.work_directory)
        inputs = _splits_by_input(work, placed)
        in_memory = [f"{_display_name(load.collection.name)}, {human(held[load.collection.name].size)}" for load in work.loads]
        reads = list[StepCollection]()
        modes = _execution_modes(work, inputs, context.work_directory)
        in_python = computed_in_python(_plans_of(work, inputs, context.work_directory))
        by_threads = context.threads and set(modes) == {BY_COLUMNS}
        for map_input, splits in zip(work.inputs, inputs, strict=True):
            name = work.rules[map_input.rules[0]].driver.collection
            files = counted(len({piece.path for part in splits for piece in part.split.pieces}), "file")
            reads.append(StepCollection(_display_name(name), f"{files}, {human(_size(splits))}, {counted(len(splits), 'map')}"))
        reads[:1] = [evolve(line, note=f"in memory: {'; '.join(in_memory)}" if in_memory else "") for line in reads[:1]]
        for load in work.large_loads:
            name = load.collection.name
            reads.append(
                StepCollection(_display_name(name), human(held[name].size), "filtered; if still large, joined partition by partition")
            )
        visible = {i: emission for i, emission in enumerate(work.emissions) if emission.collection != SKIPPED}
        if by_threads or work.large_loads:
            return FlowStep(
                "here" if by_threads else "job",
                (*reads, *[self._filled(emission.collection.name, BY_COLUMNS) for emission in visible.values()]),
                in_python=in_python,
            )
        shuffled = _estimate_shuffle(work, inputs, context.work_directory)
        fills = [
            self._filled(emission.collection.name, f"{modes[i]}; {_describe_shuffle(emission, shuffled)}")
            for i, emission in visible.items()
        ]
        return FlowStep("job", (*reads, *fills), in_python=in_python)


# -- wording


def _display_name(name: str) -> str:
    """Return the name under which the user knows a collection, given its internal name."""
    if name.startswith(INVARIANT):
        return "invariants"
    if name.startswith(CHECK):
        return "missing rows"
    return f"{plain_name(root(name))}, next tick" if NEXT in name else plain_name(root(name))


def _describe_rules(head: CollectionRules) -> str:
    """Describe how the rows of a collection are computed.

    Return "" if its rules only copy rows from the collection's own internal collections.
    """
    if head.groups:
        groups = [head.collection.schema.names[i] for i in groups_of(head.rules[0].query)]
        functions = dict.fromkeys(
            node.function for column in head.rules[0].query.head for node in walk(column) if isinstance(node, Aggregate)
        )
        return f"{', '.join(functions)} " + (f"by {', '.join(groups)}" if groups else "of all")
    if any(name.endswith(READ) for name in head.inputs):
        return f"a row for each {head.collection.schema.key_text}"
    inputs = dict.fromkeys(_display_name(name) for name in head.inputs if root(name) != root(head.name) or name == head.name)
    return f"from {', '.join(inputs)}" if inputs else ""


def _slowest_note(name: str, repeats: list[Ran]) -> str:
    """Return a note on the slowest reduce task of the collection `name`.

    Return "" if the step's slowest task always belonged to another collection.
    """
    slowest = [step.slowest for step in repeats if step.slowest is not None]
    tasks = [(number, seconds) for collection, number, seconds in slowest if collection == name]
    if not tasks:
        return ""
    number, seconds = max(tasks, key=lambda task: task[1])
    return f"; slowest reduce: number {number}, {seconds:.1f} s"


def _describe_shuffle(emission: Emission, shuffled: list[float]) -> str:
    """Describe the expected shuffle of one collection and its skew. `shuffled` has the estimated bytes for each reduce task of the job."""
    sizes = shuffled[emission.first : emission.first + emission.reduces]
    total = sum(sizes)
    if isinstance(emission, RecordEmission):
        return f"records, as they come, ~{human(int(total))}"
    text = f"up to ~{human(int(total))} shuffled to {counted(len(sizes), 'reduce')}"
    if total and len(sizes) > 1:
        text += f"; {max(sizes) / total:.0%} of it to number {sizes.index(max(sizes))}"
    return text if isinstance(emission, RepartitionEmission) else f"combined in maps, {text}"


BY_COLUMNS = "by columns"
_BY_ROWS = "by rows: "


def _execution_modes(work: RuleWork, inputs: list[list[PlacedSplit]], place: WorkDirectory) -> list[str]:
    """Return how each emission is computed.

    The text is "by columns" if all its rules run on pyarrow arrays. Otherwise it is "by rows", with the reason for the first rule that runs
    by rows.
    """
    plans = _plans_of(work, inputs, place)
    modes = list[str]()
    for number in range(len(work.emissions)):
        rule_plans = [plans[i] for i, rule in enumerate(work.rules) if rule.emission == number]
        modes.append(next((_BY_ROWS + plan for plan in rule_plans if isinstance(plan, str)), BY_COLUMNS))
    return modes


def _plans_of(work: RuleWork, inputs: list[list[PlacedSplit]], place: WorkDirectory) -> Mapping[int, PlanOrReason]:
    executor = work.begun()
    task = TaskContext(0, 0, Path(place.directory), TaskProgress(), place.secret)
    executor.load(task, 0)
    first_splits = {map_input.first: splits[0].split for map_input, splits in zip(work.inputs, inputs, strict=True)}

    def sample_rows(map_input: MapInput) -> Sequence[PlainRow]:
        split = first_splits[map_input.first]
        return first_rows(map_input, task.files(split.path), split)

    return executor.fittings(sample_rows)


# -- sampling the input


def _splits_by_input(work: RuleWork, placed: list[PlacedSplit]) -> list[list[PlacedSplit]]:
    ends = [*(map_input.first for map_input in work.inputs[1:]), None]
    return [placed[map_input.first : end] for map_input, end in zip(work.inputs, ends, strict=True)]


def _size(splits: Iterable[PlacedSplit]) -> int:
    return sum(piece.length for part in splits for piece in part.split.pieces)


def _estimate_shuffle(work: RuleWork, inputs: list[list[PlacedSplit]], place: WorkDirectory) -> list[float]:
    """Estimate the bytes that each reduce task will receive. Run a map task on a sample of each input, and scale up its output."""
    readers = [_SampleReader(map_input.reader) for map_input in work.inputs]
    sample_work = evolve(
        work, inputs=tuple(evolve(map_input, reader=reader) for map_input, reader in zip(work.inputs, readers, strict=True))
    )
    estimates = [0.0] * work.reduce_tasks
    with tempfile.TemporaryDirectory(dir=place.directory) as directory:
        for map_input, splits, reader in zip(sample_work.inputs, inputs, readers, strict=True):
            path = Path(directory) / str(map_input.first)
            sample_work.map(
                splits[0].split, path, TaskContext(map_input.first, work.reduce_tasks, Path(directory), TaskProgress(), place.secret)
            )
            for number, (_, length) in enumerate(read_index(path)):
                estimates[number] += length * _size(splits) / max(reader.read_bytes, 1)
    return estimates


@define
class _SampleReader(Reader):
    """Wraps a reader, and stops it after about the first megabyte of a split.

    Attributes:
        read_bytes: how many bytes it has read so far.
    """

    inner: Reader
    read_bytes: float = 0.0

    def read(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield batches of rows until TRIED_BYTES have been read."""
        length = sum(piece.length for piece in split.pieces)
        for rows in self.inner.read(files, split, wanted, bad):
            self.read_bytes = rows.done * length
            yield rows
            if self.read_bytes >= TRIED_BYTES:
                return

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Read a single file, in the same way as `read`."""
        return self.read(files, split, wanted, bad)
