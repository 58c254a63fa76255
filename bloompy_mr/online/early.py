"""Lets a client collect partial results while it waits for a job (MapReduce Online, NSDI'10 §4).

The splits are processed in random order, so the map tasks that finish first are a sample of the input.
A running reduce task fetches the output of each map task as soon as that task is done.
When it has the output of 25, 50 and 75 % of the map tasks, it writes a partial result to the job's working directory (see
`partial_result_writer`). The client polls that directory, and passes new results to the user's callback.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from math import ceil
from random import Random
from typing import Any

from attrs import frozen

from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors import BloomError
from bloompy_mr.errors import JobError
from bloompy_mr.io.output_commit import JobOutput
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs.job import Job
from bloompy_mr.online.partial_result_writer import read_basis

_log = traceback_logger("bloompy.client")

SHARES = (0.25, 0.5, 0.75)
"""The fractions of the map tasks after which there are partial results."""


@frozen
class EarlyOutput:
    """A partial result of a job: the output for the input that has been read so far. Counts are not scaled up.

    Attributes:
        share: the fraction of the input's bytes that has been read, from 0 to 1.
        lines: the lines of all output files, in order.
    """

    share: float
    lines: list[str]


@frozen
class ReduceGroup:
    """A set of reduce tasks whose partial results together form one result.

    A plain job has one group. A job that is part of a flow has one group for each collection that it fills.

    Attributes:
        reduces: the numbers of the reduce tasks.
        splits: the numbers of the splits that feed these tasks, in the original order of the splits.
    """

    reduces: Collection[int]
    splits: Collection[int]


@frozen
class GroupAnswers:
    """The partial results of the reduce tasks of one group.

    Attributes:
        share: the fraction of the group's input bytes that every one of its tasks has seen.
        parts: for each task, the byte range of its result file, without the trailer. The files are deleted when the job ends.
    """

    share: float
    parts: list[Split]


class EarlyOutputWatcher:
    """Polls for the partial results of a job, and passes them to the user.

    The client reads the attributes `placed` and `after`, submits the job with them, and sets the attribute `output`.
    It then calls `poll` repeatedly, and `end` if the job succeeds.

    Args:
        placed: the splits of the job, in their original order.
        groups: the groups of reduce tasks, by name.
        read: builds the user's result from the partial results of the groups, or returns None if there is nothing to show.
            It is called whenever the groups have newer partial results.
        tell: the user's callback, which gets the result of `read`.

    Attributes:
        order: for each map task, the original number of its split.
        placed: the splits in the order of the map tasks. This order is random, but the same in every run.
        after: the thresholds for partial results. A reduce task writes a result each time it has the output of that many map tasks.
        output: the job's output.
        silent: whether the job has succeeded without any partial result.
    """

    output: JobOutput
    silent = False

    def __init__(
        self,
        placed: Sequence[PlacedSplit],
        groups: Mapping[str, ReduceGroup],
        read: Callable[[Mapping[str, GroupAnswers]], Any],
        tell: Callable[[Any], object],
    ) -> None:
        order = list(range(len(placed)))
        Random(0).shuffle(order)
        self.order = tuple(order)
        self.placed = [placed[number] for number in order]
        self.after = tuple(dict.fromkeys(maps for share in SHARES if (maps := ceil(share * len(placed))) < len(placed)))
        self._groups = groups
        self._read = read
        self._callback = tell
        self._split_sizes = [sum(piece.length for piece in placed_split.split.pieces) for placed_split in placed]
        # For each group, how many map tasks are covered by the latest partial result of its slowest reduce task.
        self._newest = dict.fromkeys(groups, 0)
        self._reported_level = 0

    def poll(self) -> None:
        """Check for new partial results, and pass them to the user. Errors are only logged, so that the job continues."""
        paths = self._list_result_files()
        newest = dict[str, int]()
        for name, group in self._groups.items():
            newest[name] = min(max(paths.get(number, {0: ""})) for number in group.reduces)
        if any(newest[name] < before for name, before in self._newest.items()):
            return  # Files have disappeared, so the job has ended.
        self._newest = newest
        if (level := self._level()) <= self._reported_level:
            return
        try:
            result = self._read({name: self._answers_of(self._groups[name], paths, maps) for name, maps in newest.items() if maps})
        except Exception:
            # If the files are gone, the job has just ended, and the error needs no warning.
            if self._list_result_files():
                self._reported_level = level
                _log.warning("there is no partial result for this part of the input; the job continues:", exc_info=True)
            return
        self._reported_level = level
        try:
            if result is not None:
                self._callback(result)
        except Exception:
            _log.warning("the function that gets partial results has failed; the job continues:", exc_info=True)

    def _list_result_files(self) -> dict[int, dict[int, str]]:
        """Return the files with partial results, as `JobOutput.early` does, or an empty dict if they cannot be listed."""
        try:
            return self.output.early()
        except OSError, BloomError:
            return {}

    def end(self) -> None:
        """Note that the job has succeeded. If it had no partial results, log why."""
        self.silent = not self._reported_level
        if self.silent:
            why = (
                "its reduce tasks had no free slots before the maps were done, or no time"
                if self.after
                else "a single map task read all input"
            )
            _log.warning("there were no partial results: %s", why)

    def _level(self) -> int:
        """Return how many of the thresholds in `after` all groups have reached.

        There is one exception: a group that is more than one threshold behind probably has no free slots.
        We do not wait for it, so the result is at least the highest group's count minus one.
        """
        levels = [sum(after <= maps for after in self.after) for maps in self._newest.values()]
        return max(min(levels), max(levels) - 1)

    def _answers_of(self, group: ReduceGroup, paths: Mapping[int, Mapping[int, str]], min_maps: int) -> GroupAnswers:
        """Return, for each task of a group, its earliest partial result that covers at least `min_maps` map tasks."""
        shares = list[float]()
        parts = list[Split]()
        files = self.output.files
        for number in group.reduces:
            path = paths[number][min(maps for maps in paths[number] if maps >= min_maps)]
            with files.open(path) as source:
                maps, length = read_basis(source, sum(block.length for block in files.blocks(path)))
            shares.append(self._share(group, maps))
            parts.append(Split(path, 0, length))
        return GroupAnswers(min(shares), parts)

    def _share(self, group: ReduceGroup, maps: Collection[int]) -> float:
        """Return the fraction of a group's input bytes that the given map tasks have read."""
        splits = set(group.splits)
        read_splits = (self.order[taskid] for taskid in maps)
        read_bytes = sum(self._split_sizes[number] for number in read_splits if number in splits)
        return read_bytes / max(sum(self._split_sizes[number] for number in splits), 1)


def watcher_for(job: Job, placed: Sequence[PlacedSplit], callback: Callable[[EarlyOutput], object]) -> EarlyOutputWatcher:
    """Return a watcher that passes each partial result of a job to a callback, as an `EarlyOutput`.

    Raises:
        JobError: the job has no reduce tasks, or it has begin or end hooks. A job with hooks may keep state, so its reduce function cannot
            run twice.
    """
    if not job.reduce_tasks:
        raise JobError(
            "a job without reduce tasks has no partial results", hint="leave out early=…, and read the output when the job is done"
        )
    if job.keeps_state:
        raise JobError("a job with begin_map, end_map, begin_reduce or end_reduce has no partial results", hint="leave out early=…")

    def read(answers: Mapping[str, GroupAnswers]) -> EarlyOutput:
        # A plain job has a single group, whose name is "".
        lines = list[str]()
        for part in answers[""].parts:
            with watch.output.files.open(part.path) as source:
                lines += source.read(part.length).decode("utf-8", "surrogatepass").split("\n")[:-1]
        return EarlyOutput(answers[""].share, lines)

    watch = EarlyOutputWatcher(placed, {"": ReduceGroup(range(job.reduce_tasks), range(len(placed)))}, read, callback)
    return watch
