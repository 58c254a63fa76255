"""Keeps a slow file system from using up the attempts of a task, and fails a job whose file system is gone.

An attempt is *unserved* if it has failed because its file system did not answer in time. That isn't the task's fault, so the attempt ends
as KILLED.
"""

from __future__ import annotations

from bloompy import row, rule, scratch
from bloompy_mr.jobs.client_protocol import UNSERVED
from bloompy_mr.rules.attempts import Attempts
from bloompy_mr.rules.jobs import Jobs

OUTAGE_S = 600.0
"""A job fails when a task has had `max_attempts` unserved attempts, and this much time has passed since the end of the first."""


class Outages(Jobs, Attempts):
    """Ends the unserved attempts, and the jobs that have waited too long for their file system."""

    # A running attempt that reports in this tick that it is unserved. The first such report about its task came at the time `since`.
    __unserved = scratch("jobid, taskid, n, error -> since")
    # A row of `__unserved` that ends its job.
    __hopeless = scratch("jobid, taskid, n, error -> since")

    @rule
    def __end_unserved_attempts(self) -> None:
        self.__unserved <= (row(r, since=min((u.time for u in self._unserved_attempt(jobid=r.jobid, taskid=r.taskid)), default=self.now))
                            for r in self.report(state="FAILED", phase=UNSERVED) if r in self.live and r in self.active)
        self.__hopeless <= (u for u in self.__unserved if self.now - u.since >= OUTAGE_S
                            and len(self._unserved_attempt(jobid=u.jobid, taskid=u.taskid)) + 1 >= self.max_attempts)
        # This rank wins over the failure that `Attempts.endings` derives from the same report.
        self.ending <= (row(u, rank=0.5, state="KILLED") for u in self.__unserved if u not in self.__hopeless)
        self.job_ending <= (row(h, rank=1, status="FAILED", error=f"task {h.taskid} gave up on its file system after retrying for "
                                f"{(self.now - h.since) / 60:.0f} minutes; the last error was:\n{h.error}") for h in self.__hopeless)
        self._unserved_attempt <+ (row(u, time=self.now) for u in self.__unserved if u not in self.__hopeless)
        self._unserved_attempt <- (u for u in self._unserved_attempt if u not in self.active)

    @rule
    def __retry_elsewhere(self) -> None:
        # Perhaps only this tracker can't reach the file system. So the task moves to another one, as it does after a failure.
        self.failed_on <= (row(a) for u in self._unserved_attempt for a in self.attempt(u))
        self.failures <= (row(u, attempts=0) for u in self._unserved_attempt
                          if not self.ended(jobid=u.jobid, taskid=u.taskid, state="FAILED"))
