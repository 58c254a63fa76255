"""Runs the calls of an executor in batches, with one job for each batch.

If a job ends early, this module decides which calls fail and which are retried.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from bloompy.runtime.clients.defaults import QUIET_S
from bloompy_mr.errors import UnknownJob
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.call_task import ExecutorWork
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile

if TYPE_CHECKING:
    from bloompy_mr.executor.client_interface import JobClient
    from bloompy_mr.jobs.status import JobStatus

_log = logging.getLogger("bloompy.client")
LATE_OUTCOME_S = 60.0
"""After a job has succeeded, its outcomes may take this long to arrive. Then their connections count as dead, and the calls run again."""


class _CallBatch(NamedTuple):
    """The calls of one job, in task order, and the `time.monotonic()` at which the job was submitted."""

    calls: list[CallState]
    submitted: float


class CallBatches:
    """Submits jobs, and watches the jobs that have unfinished calls.

    This class is not thread-safe. Its methods do not catch the errors of the client. A call is *over* when it is cancelled or its outcome
    is decided.
    """

    def __init__(self, client: JobClient, work: ExecutorWork, name: str, priority: int, speculate: bool = False) -> None:
        self._client = client
        self._work = work
        self._name = name
        self._priority = priority
        self._speculate = speculate
        self._jobs: dict[int, _CallBatch] = {}
        self._succeeded_at: dict[int, float] = {}  # for the jobs that have succeeded while outcomes were in flight
        # The last known reason why the oldest job is waiting. It is remembered so that a reason is not logged again and again.
        self._obstacle = ""

    @property
    def has_jobs(self) -> bool:
        """Whether there is a job to watch."""
        return bool(self._jobs)

    def submit(self, calls: list[CallState]) -> None:
        """Submit a job with a task for each call."""
        splits = tuple(Split("", call.number, 0) for call in calls)
        settings = self._client.identity() | self._client.value_settings() | ({"speculate": True} if self._speculate else {})
        file = jobfile.without_output(self._work, splits, self._work.session, self._client.secret, **settings)
        jobid = self._client.submit_file(self._name, file, ((),) * len(calls), 0, self._priority)
        self._jobs[jobid] = _CallBatch(calls, time.monotonic())

    def watch(self) -> list[CallState]:
        """Poll all jobs, and return the calls of the jobs that have ended. The caller must resubmit the calls that are not over."""
        self.tidy()
        self._succeeded_at = {jobid: since for jobid, since in self._succeeded_at.items() if jobid in self._jobs}
        return [call for jobid in list(self._jobs) for call in self._poll(jobid)]

    def tidy(self) -> None:
        """Forget the jobs whose calls are all over.

        If one of the calls got no answer from a worker, its task may still be running, so the job is also killed.
        """
        for jobid, (calls, _) in list(self._jobs.items()):
            if all(call.over for call in calls):
                del self._jobs[jobid]
                if not all(call.answered for call in calls):
                    with suppress(UnknownJob):
                        self._client.kill(jobid)

    def _poll(self, jobid: int) -> list[CallState]:
        """Poll one job.

        If the job has ended, fail the calls that `_blamed` selects. If it has ended or is lost, forget the job and return all its calls.
        """
        try:
            status = self._client.status(jobid)
        except UnknownJob:
            # The JobTracker has restarted, and has forgotten the job.
            return self._jobs.pop(jobid).calls
        if not status.over:
            self._warn(status)
            return []
        if status.status == "SUCCEEDED" and any(call.connections and not call.over for call in self._jobs[jobid].calls):
            # Some outcomes are still in flight, so keep the job and wait for them.
            succeeded_at = self._succeeded_at.setdefault(jobid, time.monotonic())
            if time.monotonic() - succeeded_at < LATE_OUTCOME_S:
                return []
        calls = self._jobs.pop(jobid).calls
        for call in self._blamed(status, calls):
            call.fail(status.failure())
        return calls

    def _blamed(self, status: JobStatus, calls: list[CallState]) -> list[CallState]:
        """Return the calls that must fail because their job has ended with `status`.

        If the job was killed, all its calls fail. If the job failed, only the calls with the most failed attempts fail.
        There is one exception: if one of those calls was never fetched by a worker, its code cannot be the cause.
        Retries would not help then, so all calls fail.
        """
        if status.status != "FAILED":
            return calls if status.status == "KILLED" else []
        failures = Counter(attempt.taskid for attempt in self._client.attempts(status.jobid) if attempt.state == "FAILED")
        max_failures = max(failures.values(), default=0)
        worst = [calls[taskid] for taskid, times in failures.items() if times == max_failures]
        return worst if worst and all(call.asked for call in worst) else calls

    def _warn(self, status: JobStatus) -> None:
        """Log why the oldest job makes no progress.

        The first warning comes when the job is older than QUIET_S. Another follows whenever the reason changes.
        """
        if status.jobid == next(iter(self._jobs)) and time.monotonic() - self._jobs[status.jobid].submitted > QUIET_S:
            before, self._obstacle = self._obstacle, self._client.obstacle(status)
            if self._obstacle and self._obstacle != before:
                _log.warning("job %d is waiting: %s", status.jobid, self._obstacle)
