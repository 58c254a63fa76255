"""Tells a subclass when jobs and attempts end, and lets it end them."""

from __future__ import annotations

from bloompy import row, rule, scratch
from bloompy_mr.rules.attempts import Attempts
from bloompy_mr.rules.jobs import Jobs


class Lifecycle(Jobs, Attempts):
    """Shows each end once, and turns the wishes of a subclass into reasons to end a job or an attempt."""

    # To read: this job ends in this tick, as SUCCEEDED, FAILED or KILLED, this many `seconds` after its submission.
    job_end = scratch("jobid -> user, status, error, seconds")
    # To read: this attempt stops running in this tick, as SUCCEEDED, FAILED or KILLED, this many `seconds` after it got its slot.
    attempt_end = scratch("jobid, taskid, n -> user, kind, tracker, state, error, seconds")
    # To fill: kill this job. Its client gets the reason.
    job_to_kill = scratch("jobid, reason")
    # To fill: kill this attempt. Its task then waits for a slot again.
    attempt_to_kill = scratch("jobid, taskid, n, reason")

    @rule
    def show_ends_to_subclasses(self) -> None:
        self.job_end <= (row(j, status=status, error=error, seconds=self.now - j.submit)
                         for v in self.job_verdict for j in self.job(v) for _, status, error in [v.ending])
        # A successful map gets a second verdict if its output is lost. It is not live then, so it does not appear again.
        self.attempt_end <= (row(a, user=self.job[a].user, state=state, error=error, seconds=self.now - max(a.start, self.waited[a].until))
                             for v in self.verdict for a in self.live(v) for _, state, error in [v.ending])

    @rule
    def kill_for_subclasses(self) -> None:
        # These ranks come after all those of `jobs.py` and `attempts.py`.
        self.job_ending <= (row(k, rank=3, status="KILLED", error=str(k.reason)) for k in self.job_to_kill if k in self.active)
        # An attempt with the permission to commit may have published its output already, so it goes on.
        self.ending <= (row(k, rank=7, state="KILLED", error=str(k.reason)) for k in self.attempt_to_kill
                        if k in self.live and k not in self.holder and k not in self.first)
