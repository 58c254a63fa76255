"""A worker pool that runs the first attempt of each task of one job by itself, until a TaskTracker takes it over."""

from __future__ import annotations

import threading
import time
from collections import Counter, deque
from typing import Any

from attrs import define, field

from bloompy_mr.jobs.client_protocol import shown
from bloompy_mr.jobs.jobfile import JobFile
from bloompy_mr.jobs.status import JobStatus
from bloompy_mr.tracker.tasklogs import Key
from bloompy_mr.tracker.worker_pool import PoolAttempt, WorkerPool
from bloompy_mr.worker.tracker_protocol import (
    Commit,
    Committed,
    Done,
    Failed,
    FetchProblem,
    FromWorker,
    MapOutputAt,
    Progress,
    Start,
    ToWorker,
)

JOBID = 1
"""The number that a new JobTracker gives to its first job."""
HERE = "this machine"
"""Stands for the address of a TaskTracker, which doesn't exist yet."""


@define
class _FirstAttempt:
    """What the pool knows about an attempt that it has started by itself.

    Attributes:
        progress: the share of its work that is done, or None while it waits for a slot.
        counters: its counters, or None until it has succeeded.
        unreported: its messages that no TaskTracker has got yet.
        ordered: the same attempt as the TaskTracker has launched it, once that has happened.
        may_commit: whether the JobTracker has permitted it to commit.
    """

    attempt: PoolAttempt
    progress: float | None = None
    counters: dict[str, int] | None = None
    unreported: deque[FromWorker] = field(factory=deque)
    ordered: PoolAttempt | None = None
    may_commit: bool = False

    def may_report(self, message: FromWorker) -> bool:
        """Return whether the JobTracker has got far enough that an ordinary attempt could send this message now."""
        if self.ordered is None:
            return False
        if isinstance(message, Committed):
            return self.may_commit
        # If the reduces ended first, the job could succeed without the counters of its maps.
        return isinstance(message, Progress) or len(self.ordered.locations) == len(self.attempt.locations)


class FirstAttemptsPool(WorkerPool):
    """Runs the maps of a job, then its reduces, and then its commit task. It has the arguments of `WorkerPool`.

    After a failure, it begins no further phase and permits no commit. When a TaskTracker later launches one of these attempts, the pool
    reports what the attempt has done so far instead of running it again.

    Attributes:
        has_failure: whether an attempt has failed, so that the job needs a JobTracker.
        has_stopped: set once the job has succeeded, or an attempt has failed.
    """

    def __init__(self, *arguments: Any) -> None:
        self.has_failure = False
        self.has_stopped = threading.Event()
        self._first_attempts: dict[Key, _FirstAttempt] = {}
        self._phases = deque[list[PoolAttempt]]()
        self._unfinished = 0  # the number of attempts in the current phase that have not succeeded
        self._finish_time = 0.0
        super().__init__(*arguments)

    def begin(self, file: JobFile, maps: int, reduces: int) -> None:
        """Start the job. Its tasks get the numbers that the JobTracker would give them."""
        first_taskid = 0
        for kind, count in {"map": maps, "reduce": reduces, "commit": 1}.items():
            phase = []
            for partition in range(count):
                start = Start(JOBID, first_taskid + partition, 0, kind, partition, maps, file.code, file.settings, file.signature)
                locations = {taskid: MapOutputAt(taskid, 0, HERE) for taskid in range(maps if kind == "reduce" else 0)}
                phase.append(attempt := PoolAttempt(start, locations=locations))
                self._first_attempts[attempt.key] = _FirstAttempt(attempt)
            first_taskid += count
            if phase:
                self._phases.append(phase)
        self._thread.call_and_wait(self._begin_next_phase)

    def check_running(self) -> None:
        """Raise the error that has interrupted the pool's event loop, if there is one. Call this only before a TaskTracker takes over."""
        if not self._events.empty():  # Until then, the pool emits no events.
            next(self.events())

    @property
    def starts(self) -> list[Start]:
        """The descriptions of all first attempts, in the order of their tasks."""
        return [first.attempt.start for first in list(self._first_attempts.values())]

    def status(self, name: str, submit_time: float) -> JobStatus:
        """Return the state of the job, as long as no attempt has failed."""
        finish_time = self._finish_time  # This comes first, so that a job that has succeeded has all its counters.
        by_kind: dict[str, list[_FirstAttempt]] = {"map": [], "reduce": [], "commit": []}
        for first in list(self._first_attempts.values()):
            by_kind[first.attempt.start.kind].append(first)
        states = Counter[str]()
        counters = Counter[str]()
        for first in by_kind["map"] + by_kind["reduce"]:
            if first.counters is not None:
                states["SUCCEEDED"] += 1
                counters.update(first.counters)
            elif first.progress is not None:
                states["RUNNING"] += 1
        return JobStatus(
            JOBID,
            name,
            "SUCCEEDED" if finish_time else "RUNNING",
            submit_time,
            finish_time,
            "",
            *_progress_of(by_kind["map"]),
            *_progress_of(by_kind["reduce"]),
            dict(states),
            dict(shown(tuple(sorted(counters.items())))),
        )

    # -- methods that run in the pool's thread

    def _begin_next_phase(self) -> None:
        if not self._phases:
            self._finish_time = time.time()
            self.has_stopped.set()
            return
        phase = self._phases.popleft()
        self._unfinished = len(phase)
        for attempt in phase:
            self.launch(attempt)

    def _emit(self, key: Key, message: FromWorker) -> None:
        if (first := self._first_attempts.get(key)) is None:
            super()._emit(key, message)
            return
        if first.unreported and isinstance(first.unreported[-1], Progress):
            first.unreported.pop()  # Any later message makes it obsolete.
        first.unreported.append(message)
        if self.has_failure:
            self._report(first)
        else:
            self._react(first, message)

    def _react(self, first: _FirstAttempt, message: FromWorker) -> None:
        """Take the next step of a job in which nothing has failed."""
        match message:
            case Progress():
                first.progress = message.progress
            case Done(commit=True):
                first.attempt.send(Commit())
            case Done() | Committed():
                first.progress = 1.0
                first.counters = message.counters
                self._unfinished -= 1
                if not self._unfinished:
                    self._begin_next_phase()
            case Failed() | FetchProblem():
                for phase in self._phases:  # These have not begun, so they will be ordinary attempts.
                    for attempt in phase:
                        del self._first_attempts[attempt.key]
                self.has_failure = True
                self.has_stopped.set()

    def _launch(self, attempt: PoolAttempt) -> None:
        first = self._first_attempts.get(attempt.key)
        if first is None or attempt is first.attempt:
            super()._launch(attempt)
        else:
            first.ordered = attempt
            self._report(first)

    def _send_to_attempt(self, attempt: PoolAttempt, message: ToWorker) -> None:
        super()._send_to_attempt(attempt, message)
        first = self._first_attempts.get(attempt.key)
        if first is not None and attempt is first.ordered:
            first.may_commit |= isinstance(message, Commit)
            self._report(first)

    def _report(self, first: _FirstAttempt) -> None:
        while first.unreported and first.may_report(first.unreported[0]):
            super()._emit(first.attempt.key, first.unreported.popleft())


def _progress_of(tasks: list[_FirstAttempt]) -> tuple[int, int, float]:
    """Return the number of tasks, how many of them are done, and the share of their work that is done."""
    work = sum(first.progress or 0.0 for first in tasks)
    return len(tasks), sum(first.counters is not None for first in tasks), work / max(len(tasks), 1)
