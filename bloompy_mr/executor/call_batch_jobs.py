"""Runs the calls of an executor in batches, with one job for each batch.

If a job ends early, this module decides which calls fail and which are retried.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from contextlib import suppress
from math import ceil
from typing import TYPE_CHECKING

from bloompy.runtime.clients.defaults import QUIET_S
from bloompy_mr.errors import UnknownJob
from bloompy_mr.executor.call_batch import CallBatch
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.call_task import ExecutorWork
from bloompy_mr.executor.executor_link import task_and_turn
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile

if TYPE_CHECKING:
    from bloompy_mr.executor.client_interface import JobClient
    from bloompy_mr.jobs.status import JobStatus

_log = logging.getLogger("bloompy.client")
LATE_OUTCOME_S = 60.0
"""After a job has succeeded, its outcomes may take this long to arrive. Then their connections count as dead, and the calls run again."""
TASKS_PER_SLOT = 2
"""A job has at least this many tasks for each map slot of the cluster, unless it has fewer calls."""


class CallBatches:
    """Submits jobs, and watches the jobs that have unfinished calls.

    Only `call_for` is thread-safe. The methods do not catch the errors of the client. A call is *over* when it is cancelled or its outcome
    is decided.

    Attributes:
        latest: the batch that was submitted last, or an empty one once that is forgotten.
    """

    def __init__(self, client: JobClient, work: ExecutorWork, name: str, priority: int, speculate: bool = False) -> None:
        self._client = client
        self._work = work
        self._name = name
        self._priority = priority
        self._speculate = speculate
        self.latest = CallBatch((), range(0))
        self._submitted_tasks = 0
        self._jobs: dict[int, CallBatch] = {}
        self._batches_by_task: dict[int, CallBatch] = {}
        self._succeeded_at: dict[int, float] = {}  # for the jobs that have succeeded while outcomes were in flight
        # The last known reason why the oldest job is waiting. It is remembered so that a reason is not logged again and again.
        self._obstacle = ""

    @property
    def has_jobs(self) -> bool:
        """Whether there is a job to watch."""
        return bool(self._jobs)

    def submit(self, calls: list[CallState], calls_per_task: float | None = None) -> None:
        """Submit a job with enough tasks to fill the cluster, and with enough for all calls if `calls_per_task` is known."""
        first_number = self._submitted_tasks
        self._submitted_tasks += self._count_tasks(len(calls), calls_per_task)
        batch = self.latest = CallBatch(calls, range(first_number, self._submitted_tasks), keeps_calls=calls_per_task == 1)
        self._batches_by_task |= dict.fromkeys(batch.task_numbers, batch)  # A worker may ask before the JobTracker's reply is here.
        try:
            self._jobs[self._submit_job(batch.task_numbers)] = batch
        except Exception:  # Whatever went wrong, no worker may take calls from a batch without a job.
            self._close(batch)
            raise

    def _count_tasks(self, calls: int, calls_per_task: float | None) -> int:
        if calls <= TASKS_PER_SLOT:
            return calls
        slots = max(sum(tracker.map_slots for tracker in self._client.trackers()), 1)
        return min(calls, max(TASKS_PER_SLOT * slots, ceil(calls / (calls_per_task or calls))))

    def _submit_job(self, task_numbers: range) -> int:
        splits = tuple(Split("", number, 0) for number in task_numbers)
        settings = self._client.identity() | self._client.value_settings() | ({"speculate": True} if self._speculate else {})
        file = jobfile.without_output(self._work, splits, self._work.session, self._client.secret, **settings)
        return self._client.submit_file(self._name, file, ((),) * len(splits), 0, self._priority)

    def call_for(self, request: int) -> CallState | None:
        """Return the call that a worker asks for, or None if there is none. `executor_link.request_for` describes the number."""
        task_number, turn = task_and_turn(request)
        batch = self._batches_by_task.get(task_number)
        return batch.call_for(task_number, turn) if batch else None

    def release_calls(self) -> tuple[list[CallState], float | None]:
        """Take the calls that need another job out of their batches. Return them, and how many of them a task will probably run."""
        released = [batch.release_calls() for batch in self._jobs.values() if batch.needs_another_job]
        return [call for calls, _ in released for call in calls], min((per_task for _, per_task in released), default=None)

    def _forget(self, jobid: int) -> CallBatch:
        batch = self._jobs.pop(jobid)
        self._close(batch)
        return batch

    def _close(self, batch: CallBatch) -> None:
        if batch is self.latest:
            self.latest = CallBatch((), range(0))
        for number in batch.task_numbers:
            del self._batches_by_task[number]

    def watch(self) -> list[CallState]:
        """Poll all jobs, and return the calls of the jobs that have ended. The caller must resubmit the calls that are not over."""
        self.tidy()
        self._succeeded_at = {jobid: since for jobid, since in self._succeeded_at.items() if jobid in self._jobs}
        return [call for jobid in list(self._jobs) for call in self._poll(jobid)]

    def tidy(self, is_final: bool = False) -> None:
        """Forget the jobs whose calls are all over.

        If one of the calls got no answer from a worker, its task may still be running, so the job is also killed.
        Tasks whose calls have moved to another job get the time to end by themselves, unless the port is about to close (`is_final`).
        """
        for jobid, batch in list(self._jobs.items()):
            if not all(call.over for call in batch.calls):
                continue
            is_answered = all(call.answered for call in batch.calls)
            if is_answered and not batch.unstarted_tasks:
                self._forget(jobid)
            elif is_final or not is_answered:
                self._forget(jobid)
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
            return self._forget(jobid).calls
        if not status.over:
            self._warn(status)
            return []
        if status.status == "SUCCEEDED" and any(call.connections and not call.over for call in self._jobs[jobid].calls):
            # Some outcomes are still in flight, so keep the job and wait for them.
            succeeded_at = self._succeeded_at.setdefault(jobid, time.monotonic())
            if time.monotonic() - succeeded_at < LATE_OUTCOME_S:
                return []
        batch = self._forget(jobid)
        for call in self._blamed(status, batch):
            call.fail(status.failure())
        return batch.calls

    def _blamed(self, status: JobStatus, batch: CallBatch) -> list[CallState]:
        """Return the calls that must fail because their job has ended with `status`.

        If the job was killed, all its calls fail. If the job failed, only the latest calls of the tasks with the most failures fail.
        There is one exception: if one of those tasks has never fetched a call, no call can be the cause.
        Retries would not help then, so all calls fail.
        """
        if status.status != "FAILED":
            return batch.calls if status.status == "KILLED" else []
        failures = Counter(attempt.taskid for attempt in self._client.attempts(status.jobid) if attempt.state == "FAILED")
        max_failures = max(failures.values(), default=0)
        worst = [batch.latest_call_of(taskid) for taskid, times in failures.items() if times == max_failures]
        return list(filter(None, worst)) if worst and all(worst) else batch.calls

    def _warn(self, status: JobStatus) -> None:
        """Log why the oldest job makes no progress.

        The first warning comes when the job is older than QUIET_S. Another follows whenever the reason changes.
        """
        if status.jobid == next(iter(self._jobs)) and time.monotonic() - self._jobs[status.jobid].created > QUIET_S:
            before, self._obstacle = self._obstacle, self._client.obstacle(status)
            if self._obstacle and self._obstacle != before:
                _log.warning("job %d is waiting: %s", status.jobid, self._obstacle)
