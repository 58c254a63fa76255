"""A job begins and ends: the relations `job` and `task` of BOOM-MR (EuroSys 2010, section 3.3).

Unlike in the paper, jobs are durable, and stay for ever. A job's last task, "commit", makes its whole output appear at once.
"""

from __future__ import annotations

from typing import Any

from bloompy import param, row, rule, scratch, table
from bloompy_mr.jobs.boom_limits import objection_to
from bloompy_mr.jobs.client_protocol import FINAL
from bloompy_mr.jobs.job_signing import terms_of
from bloompy_mr.rules.tables import Tables


def output_of(submit: Any) -> str:
    """Return the output directory that a `submit` message names, or "" for a job without output."""
    return terms_of(submit.settings).output


class BoomJobs(Tables):
    """Accepts jobs, splits them into tasks, and decides when they end."""

    __batch__ = "message"

    # The secret of the cluster, with which clients sign their jobs.
    secret = param(b"", private=True)
    # Job numbers begin after this number.
    first_job = param(0)

    # The request `reqid` of this client has become this job, or was rejected with this error.
    submission = table("client: str, reqid: int -> jobid: int, error: str", durable=True)

    # The same for a request that is new in this tick.
    decision = scratch("client, reqid -> jobid, error")
    # This job cannot succeed, because of this error in one of its tasks.
    hopeless = scratch("jobid, error")

    def next_jobid(self) -> int:
        """Return the number for a new job."""
        return 1 + int(max((j.jobid for j in self.job), default=self.first_job))

    def is_being_written(self, output: str) -> bool:
        """Return whether a running job has this output directory."""
        return output != "" and any(d in self.active for d in self.destination(output=output))

    @rule
    def accept_or_reject(self) -> None:
        for s in self.submit:
            if s in self.submission:
                continue
            objection = objection_to(s, self.secret)
            if objection:
                self.decision <= row(s, jobid=0, error=objection)
            elif self.is_being_written(output_of(s)):
                self.decision <= row(s, jobid=0, error=f"another job is running, and writes to the same directory, {output_of(s)}")
            else:
                self.decision <= row(s, jobid=self.next_jobid(), error="")

    @rule
    def answer_submission(self) -> None:
        # A client resends its request until it gets a reply. Each copy gets the first reply again, so the job runs only once.
        self.submission <+ self.decision
        for s in self.submit:
            self.submitted <~ (row(s, new) for new in self.decision(s))
            self.submitted <~ (row(s, earlier) for earlier in self.submission(s))

    @rule
    def create_job(self) -> None:
        for s in self.submit:
            for d in self.decision(s, error=""):
                self.job <+ row(s, d, submit=self.now)
                self.job_code <+ row(s, d)
                self.destination <+ row(d, output=output_of(s))
                self.task <+ (row(d, taskid=number, kind="map", partition=number) for number in range(s.maps))
                self.task <+ (row(d, taskid=s.maps + number, kind="reduce", partition=number) for number in range(s.reduces))
                if output_of(s):
                    self.task <+ row(d, taskid=s.maps + s.reduces, kind="commit", partition=0)
                self.task_loc <+ (row(d, taskid=taskid, host=host) for taskid, hosts in enumerate(s.hosts) for host in hosts)

    @rule
    def change_priority(self) -> None:
        for p in self.set_priority:
            self.priority_set <~ row(p, known=p in self.active)
            if p in self.active:
                self.job <+- row(self.job[p], priority=p.priority)

    @rule
    def give_up(self) -> None:
        for e in self.ended(state="FAILED"):
            if self.failures[e].attempts >= self.max_attempts:
                self.hopeless <= row(e, error=f"task {e.taskid} failed too often; one error was:\n{e.error}")
            elif self.progress[e].phase == FINAL:  # The tracker knows that a retry would fail, too.
                self.hopeless <= row(e)

    @rule
    def end_job(self) -> None:
        for j in self.active:
            if len(self.done(jobid=j.jobid)) == len(self.task(jobid=j.jobid)):
                self.over <+ row(j, status="SUCCEEDED", finish=self.now, error="")
            elif self.hopeless(jobid=j.jobid):
                self.over <+ row(j, status="FAILED", finish=self.now, error=min(h.error for h in self.hopeless(jobid=j.jobid)))
            else:
                self.over <+ (row(j, status="KILLED", finish=self.now, error=f"killed by {k.client}") for k in self.kill_job(jobid=j.jobid))

    @rule
    def announce_end(self) -> None:
        self.job_killed <~ (row(k, known=k in self.job) for k in self.kill_job)
        # A rule over tables sends each row once, when it appears. So a lost tracker also deletes the job's files, when it returns.
        self.forget_job <~ (row(o, tracker=t.name) for o in self.over for t in self.tracker)
