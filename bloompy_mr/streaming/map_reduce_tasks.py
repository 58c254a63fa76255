"""The map and reduce tasks of a streaming job.

The mapper, combiner and reducer are each a pipeline of stages, and each stage turns lines into lines. A map task pipes its input through
the mapper and the combiner, and then partitions and sorts the lines by key. A reduce task pipes the sorted lines through the reducer.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from itertools import chain, islice, repeat
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO, ClassVar, Literal

from attrs import evolve, field, frozen

from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.job import Job
from bloompy_mr.jobs.work_interface import RenamedSideFile, TaskContext, Work
from bloompy_mr.streaming.hadoop_properties import INPUT_FILE, MAPS, variables_of
from bloompy_mr.streaming.key_fields import KeyFields, StreamingKeys
from bloompy_mr.streaming.line_input import lines_in, local_path, uri_of
from bloompy_mr.streaming.task_environment import task_environment
from bloompy_mr.worker.map_task import MapOutputBuffer

if TYPE_CHECKING:
    from bloompy_mr.jobs.fetched_runs import FetchedRuns

type Lines = Generator[bytes]
type Stage = Callable[[Iterator[bytes]], Lines]
"""A `StreamingCommand`, or Python code that turns lines into lines. Lines do not include their newline."""

LINES_AT_ONCE = 1024
# A combiner's input is sorted in memory. To limit that memory, the combiner runs once for each batch of lines.
# A batch ends when it reaches either of these two limits.
COMBINED_BYTES = 32 << 20
COMBINED_LINES = 1_000_000


@frozen(kw_only=True)
class StreamingWork(Work):
    """Describes a streaming job to the workers, and implements its tasks.

    Attributes:
        mapper, combiner, reducer: pipelines of stages. An empty pipeline passes its lines through unchanged.
        reduces: the number of reduce tasks. With 0, the mappers write the output.
        reads: the kind of input. "text" means the user's files; byte-order marks are dropped, and CRLF line endings become LF.
            "lines" means the output of an earlier step, which is read unchanged. With "paths", the mapper gets one line: the path of a
            file.
        keys: how the mappers' output lines are split, sorted and partitioned.
        reduced: which fields of a reducer's output line form the key.
        joint: the separator between key and value in the job's output.
        variables: environment variables for tasks.
        search_paths: directories that tasks put in front of variables such as PATH.
        as_hadoop: whether to follow Hadoop where mrjob's local runners differ from it. A CR alone then ends a line of the input.
            A reducer gets a separator after every key, and its output is dropped if it has no input. Each task has its own TMPDIR.
        classes: the user's classes that the stages need. Their modules are sent with the job.
    """

    needs_real_process: ClassVar[bool] = True

    name: str
    mapper: Sequence[Stage] = ()
    combiner: Sequence[Stage] = ()
    reducer: Sequence[Stage] = ()
    reduces: int = 1
    reads: Literal["text", "lines", "paths"] = "text"
    keys: StreamingKeys = StreamingKeys()
    reduced: KeyFields = KeyFields()
    joint: bytes = b"\t"
    variables: Mapping[str, str] = field(factory=dict)
    search_paths: Mapping[str, str] = field(factory=dict)
    as_hadoop: bool = False
    side_files: Sequence[RenamedSideFile] = ()
    classes: Sequence[type] = ()
    keeps_state: bool = True

    @property
    def reduce_tasks(self) -> int:
        """The number of reduce tasks, or 0 if the map tasks write the output."""
        return self.reduces

    @property
    def written(self) -> Sequence[Any]:
        """The user's classes, whose modules are sent with the job."""
        return self.classes

    def map(self, split: Split, path: Path, task: TaskContext) -> None:
        """Run a map task: pipe `split` through the mapper and combiner, and write the partitioned, sorted lines to `path`."""
        keys = evolve(self.keys, fields=self._mapped_fields)
        # `MapOutputBuffer` needs a `Job`. This one only splits each line into key and value; its reduce function is a placeholder.
        job = Job(map=lambda _, line: (keys.pair(line),), reduce=lambda *_: (), partition=keys.partition, sort_values=keys.sort_values)
        output = MapOutputBuffer(job, task.reduces, path)
        total_bytes = 0
        with self._task_environment(task, "m"), closing(self._map_and_combine(split, task)) as lines:
            for batch in _batches(lines):
                output.add(repeat(None), batch)
                total_bytes += len(batch) + sum(map(len, batch))  # Each line also counts one byte for its newline.
                output.tidy(total_bytes)
        output.finish()

    def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
        """Run a map task of a job without reducers: write the output of the mapper and combiner directly to `out`."""
        with self._task_environment(task, "m"), closing(self._map_and_combine(split, task)) as lines:
            _write_lines(self._mapped_fields.rejoined(lines, self.joint), out)

    def reduce(self, shuffled: FetchedRuns, out: BinaryIO, task: TaskContext) -> None:
        """Run a reduce task: pipe the sorted lines through the reducer, and write its output to `out`."""
        task_context.reads("")  # A reduce task has no input file.
        keys = evolve(self.keys, always_joined=self.as_hadoop and bool(self.reducer))
        sorted_lines = keys.lines(shuffled.groups(in_order=keys.sort_values))
        first_line = list(islice(sorted_lines, 1))
        with self._task_environment(task, "r"), closing(_run_pipeline(self.reducer, chain(first_line, sorted_lines))) as lines:
            if first_line or not self.as_hadoop:
                _write_lines(self.reduced.rejoined(lines, self.joint), out)
            else:
                # Many reducers print their last group without checking that there was one. Hadoop runs them, but drops that line.
                deque(lines, maxlen=0)

    @property
    def _mapped_fields(self) -> KeyFields:
        """The fields that form the key in a map task's output lines.

        These are normally the key fields of the mapper's output. But a combiner receives its lines with the reducer's input separator.
        If that separator differs from the mapper's output separator, we split the combiner's output like a reducer's output.
        """
        return self.reduced if self.combiner and self.keys.joint != self.keys.fields.separator else self.keys.fields

    def _map_and_combine(self, split: Split, task: TaskContext) -> Lines:
        """Yield the mapper's output lines. If there is a combiner, sort them in batches and pipe each batch through the combiner first."""
        with closing(self._run_mapper(split, task)) as lines:
            if not self.combiner:
                yield from lines
                return
            keys = evolve(self.keys, always_joined=self.as_hadoop)
            while batch := _next_combiner_batch(lines):
                yield from _run_pipeline(self.combiner, keys.in_order(batch))

    def _run_mapper(self, split: Split, task: TaskContext) -> Lines:
        """Yield the mapper's output lines for `split`.

        The mapper restarts for each file, because it gets the file's name from an environment variable, which cannot change while it runs.
        """
        total_bytes = max(sum(piece.length for piece in split.pieces), 1)
        bytes_done = 0
        for piece in split.pieces:
            task_context.reads(piece.path)
            input_properties = {
                INPUT_FILE: uri_of(piece.path),
                "mapreduce.map.input.start": piece.start,
                "mapreduce.map.input.length": piece.length,
            }
            os.environ.update(variables_of(input_properties))
            try:
                yield from _run_pipeline(self.mapper, self._read_piece(piece, task, bytes_done / total_bytes, piece.length / total_bytes))
            except Exception as error:
                # The path of an earlier step's output would not help the user, so only the user's own files are named.
                if self.reads != "lines" and piece.path:
                    error.add_note(f"input: {piece.path}")
                raise
            bytes_done += piece.length

    def _read_piece(self, piece: Split, task: TaskContext, fraction_before: float, piece_fraction: float) -> Iterator[bytes]:
        """Return the mapper's input lines for one piece of a split. Reading them updates the task's progress.

        `fraction_before` is the fraction of the task's input that precedes this piece, and `piece_fraction` is this piece's share of the
        task's input.
        """
        files = task.files(piece.path)
        if self.reads == "paths":
            task_context.alive()
            return iter([os.fsencode(local_path(files, piece.path))])

        def report_progress(fraction_read: float) -> None:
            # Reading the input counts as the first 90 % of a map task.
            task.progress.set(0.9 * (fraction_before + fraction_read * piece_fraction), "MAP")

        return lines_in(files, piece, report_progress, unchanged=self.reads == "lines", cr_ends_line=self.as_hadoop)

    def _task_environment(self, task: TaskContext, kind: str) -> AbstractContextManager[None]:
        """Return the context in which a task's stages run. `kind` is "m" for a map task and "r" for a reduce task."""
        variables = {**self.variables, **variables_of({MAPS: task.maps})}
        return task_environment(task, kind, variables, self.search_paths, self.side_files, own_tmpdir=self.as_hadoop)


def _run_pipeline(stages: Sequence[Stage], lines: Iterator[bytes]) -> Lines:
    """Pipe `lines` through the stages, and yield the output. Closing this generator closes all stages, which kills their processes."""
    with ExitStack() as stack:
        for stage in stages:
            lines = stack.enter_context(closing(stage(lines)))
        yield from lines


def _batches(lines: Iterator[bytes]) -> Iterable[list[bytes]]:
    """Group lines into lists of at most `LINES_AT_ONCE`."""
    return iter(lambda: list(islice(lines, LINES_AT_ONCE)), [])


def _next_combiner_batch(lines: Iterator[bytes]) -> list[bytes]:
    """Take the lines for one run of the combiner, until a size limit is reached. Return an empty list if no lines are left."""
    collected = list[bytes]()
    size = 0
    for batch in _batches(lines):
        collected += batch
        size += sum(map(len, batch))
        if size >= COMBINED_BYTES or len(collected) >= COMBINED_LINES:
            break
    return collected


def _write_lines(lines: Iterator[bytes], out: BinaryIO) -> None:
    """Write the lines to `out`, each followed by a newline."""
    for batch in _batches(lines):
        out.write(b"\n".join([*batch, b""]))
