"""The records in which a client reports on jobs, attempts and TaskTrackers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from attrs import frozen

from bloompy_mr.errors import JobFailed
from bloompy_mr.jobs.failure_messages import with_source

OVER = frozenset({"SUCCEEDED", "FAILED", "KILLED"})
"""The statuses of a job that has ended."""


@frozen
class JobStatus:
    """The state of a job.

    Attributes:
        status: RUNNING, SUCCEEDED, FAILED or KILLED.
        submit, finish: when the job was submitted and when it ended, in seconds by the JobTracker's clock. `finish` is 0 while it runs.
        error: why the job failed.
        maps, maps_done, map_progress: the number of map tasks, how many are done, and the share of the work that is done, from 0 to 1.
        reduces, reduces_done, reduce_progress: the number of reduce tasks, how many are done, and the share of their work that is done.
        attempts: the number of attempts in each state: RUNNING, SUCCEEDED, FAILED and KILLED. SPECULATIVE counts speculative attempts in
            any state.
        counters: the sums of the job's counters, over all successful attempts.
    """

    jobid: int
    name: str
    status: str
    submit: float
    finish: float
    error: str
    maps: int
    maps_done: int
    map_progress: float
    reduces: int
    reduces_done: int
    reduce_progress: float
    attempts: Mapping[str, int]
    counters: Mapping[str, int]

    @property
    def over(self) -> bool:
        """Whether the job has finished, successfully or not."""
        return self.status in OVER

    def failure(self) -> JobFailed:
        """Return the exception for a job that failed or was killed."""
        return JobFailed(f"job {self.jobid} ({self.name}) {self.status}: {with_source(self.error)}", jobid=self.jobid, status=self.status)


class ListedJob(NamedTuple):
    """A job, as `Client.jobs` lists it.

    `status` is RUNNING, SUCCEEDED, FAILED or KILLED. `submit` and `finish` are times in seconds, and `finish` is 0 while the job runs.
    """

    jobid: int
    name: str
    user: str
    priority: int
    submit: float
    status: str
    finish: float


class _AttemptFields(NamedTuple):
    """The tuple fields of `ListedAttempt`. That subclass adds `reason` as a plain attribute, which is not part of the tuple."""

    taskid: int
    n: int
    kind: str
    tracker: str
    start: float
    speculative: bool
    state: str
    finish: float


class ListedAttempt(_AttemptFields):
    """An attempt, that is, one run of a task. `n` numbers the attempts of a task from 0, and `finish` is 0 while the attempt runs.

    Attributes:
        reason: for a speculative attempt, why it was started, such as "attempt 0 was 15 % done and needed 559 s more"; otherwise "".
    """

    reason: str = ""


@frozen
class TaskLog:
    """Lines that a task printed or logged.

    Attributes:
        taskid, n: the number of the task, and of its attempt.
        kind: map or reduce.
        tracker: the TaskTracker that ran the attempt.
        text: the lines.
    """

    taskid: int
    n: int
    kind: str
    tracker: str
    text: str


class ListedTracker(NamedTuple):
    """A live TaskTracker."""

    name: str
    host: str
    map_slots: int
    reduce_slots: int
