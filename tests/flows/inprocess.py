"""Jobs of rules without a cluster: the same tasks, one after the other, in this process."""

from __future__ import annotations

from contextvars import Context
from functools import partial
from pathlib import Path
from typing import Any

import cloudpickle

from bloompy_mr.data import class_registry
from bloompy_mr.io.input_listing import SUCCESS
from bloompy_mr.io.output_commit import JobOutput, part_name
from bloompy_mr.io.splits import PlacedSplit
from bloompy_mr.jobs.caller_state import CallerState
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.jobs.work_interface import TaskContext
from bloompy_mr.online.early import EarlyOutputWatcher
from bloompy_mr.online.partial_result_writer import EarlyReducer


class InProcess:
    """Stands in the place of a `Client`.

    Args:
        directory: for what maps leave.
        pickled: whether jobs travel as to a worker, which costs most of the time.

    Attributes:
        jobs: how many there were.
    """

    fs_secret, jobtracker = b"", "127.0.0.1:0"

    def __init__(self, directory: Path, pickled: bool = False) -> None:
        self.directory, self.pickled, self.jobs = directory, pickled, 0
        directory.mkdir(exist_ok=True)

    def submit_work(
        self, work: Any, placed: list[PlacedSplit], output: str, caller: CallerState, watch: EarlyOutputWatcher | None = None, **_: Any
    ) -> int:
        """Run a job. Like a worker, it gets no context variable from its caller."""
        with_classes = class_registry.using(class_registry.JobClassRegistry(class_registry.current().classes_to_send()))
        return Context().run(with_classes(caller.run), partial(self._run, work, placed, output, watch))

    def _run(self, work: Any, placed: list[PlacedSplit], output: str, watch: EarlyOutputWatcher | None) -> int:
        self.jobs += 1
        if self.pickled:
            work = cloudpickle.loads(cloudpickle.dumps(work))
        if not work.reduce_tasks:
            Path(output).mkdir(parents=True)
            for number, one in enumerate(placed):
                with (Path(output) / part_name(number)).open("wb") as out:
                    work.write(one.split, out, self._task(number, work))
            (Path(output) / SUCCESS).touch()
            return self.jobs
        reduces, missing = range(work.reduce_tasks), set(range(len(placed)))
        shuffled = [FetchedRuns(self.directory / f"reduce-{self.jobs}-{number}") for number in reduces]
        early = list[EarlyReducer]()
        if watch:
            watch.output = JobOutput(output, str(self.directory / f"workplace-{self.jobs}"))
            early = [EarlyReducer(watch.after, work, self._task(number, work), watch.output, f"reduce-{number}") for number in reduces]
        for number, one in reversed(list(enumerate(placed))):  # they end in any order
            path = self.directory / f"map-{self.jobs}-{number}"
            work.map(one.split, path, self._task(number, work))
            missing.discard(number)
            for reduce, runs in enumerate(shuffled):
                runs.add_local(path, reduce)
            for each, runs in zip(early, shuffled, strict=False):
                each.answer(runs, len(placed), missing)
            if watch:
                watch.poll()
        Path(output).mkdir(parents=True)
        for number, runs in enumerate(shuffled):
            with (Path(output) / part_name(number)).open("wb") as out:
                work.reduce(runs, out, self._task(number, work))
        return self.jobs

    def _task(self, number: int, work: Any) -> TaskContext:
        return TaskContext(number, work.reduce_tasks, self.directory, TaskProgress())

    def attempts(self, jobid: int) -> list[Any]:
        """None are noted."""
        return []

    def wait(self, jobid: int, *_: Any, **__: Any) -> None:
        """It has ended."""
