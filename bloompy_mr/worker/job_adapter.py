"""Adapts a `Job`, with its map and reduce functions, to the `Work` interface that a worker runs."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, BinaryIO

from attrs import frozen

from bloompy_mr.io.splits import Split
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.jobs.job import Job
from bloompy_mr.jobs.state_watch import Change
from bloompy_mr.jobs.task_state import refuse_kept_state
from bloompy_mr.jobs.work_interface import TaskContext, Work
from bloompy_mr.worker.map_task import pairs_of, run_map
from bloompy_mr.worker.output_pairs import checked_pairs, write_pairs
from bloompy_mr.worker.reduce_task import reduced


@frozen
class FunctionWork(Work):
    """The `Work` that runs the map, combine and reduce functions of a `Job`."""

    job: Job

    @property
    def keeps_state(self) -> bool:  # type: ignore[override]
        """Whether the job keeps state. If so, the worker reloads the job for each attempt."""
        return self.job.keeps_state

    def users_values(self) -> Iterable[tuple[str, Any]]:
        """Return the job's functions."""
        return [("self", function) for function in self.job.functions]

    def check_changes(self, changes: Sequence[Change], kind: str, maps: int) -> None:
        """Raise SharedState if the task has kept state, unless no other task uses that state."""
        if (maps if kind == "map" else self.job.reduce_tasks) == 1:
            changes = [change for change in changes if kind == "map" and self._reduce_mentions(change.name)]
        remedy = "use a key or bloompy_mr.count instead; if each task should have its own state, set that up in begin_map or begin_reduce"
        refuse_kept_state(changes, "task", remedy)

    def _reduce_mentions(self, name: str) -> bool:
        """Return whether the code of the reduce tasks names a variable, or an attribute such as `self.total`."""
        from bloompy.base.user_code.walk import QUICK_ITEMS, Walk

        walk = Walk(QUICK_ITEMS)
        for function in (self.job.reduce, self.job.output_format) if self.job.reduce_tasks else ():
            walk.add(function)
        return any(names.mentions(name.rpartition(".")[2]) for _, names in walk.run().code)

    def map(self, split: Split, path: Path, task: TaskContext) -> None:
        """Map and combine the records of a split, and write the sorted runs to `path`."""
        run_map(self.job, task.files(split.path), split, task.reduces, path, task.progress, task.named, task.breadcrumb)

    def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
        """Map the records of a split, and write the pairs unsorted to `out`. Jobs without reduce tasks use this method."""
        pairs = pairs_of(self.job, task.files(split.path), split, task.progress, task.breadcrumb)
        write_pairs(self.job, checked_pairs(self.job.map, pairs), out, task.named)

    def reduce(self, shuffled: FetchedRuns, out: BinaryIO, task: TaskContext) -> None:
        """Call the reduce function for each key of the fetched runs, and write its pairs to `out`."""
        assert self.job.reduce is not None
        pairs = reduced(self.job, shuffled.groups(in_order=self.job.sort_values))
        write_pairs(self.job, checked_pairs(self.job.reduce, pairs), out, task.named)


def work_of(loaded: Job | Work) -> Work:
    """Return the object loaded from a job file as a `Work`. A `Job` is wrapped in a `FunctionWork`."""
    return FunctionWork(loaded) if isinstance(loaded, Job) else loaded
