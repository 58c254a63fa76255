"""Answers a request for which a user's rule has failed, and ends a job for which one has failed later.

`bloompy_mr.supervision` adds rows to the two tables after a failed tick. It also makes all other rules respect these rows.
"""

from __future__ import annotations

from bloompy import channel, row, rule, table
from bloompy_mr.jobs.authorization import ban
from bloompy_mr.jobs.client_protocol import QUESTIONS
from bloompy_mr.rules.users import Users

KEEP_REPLIES_S = 3600.0
"""How long the reply to a request is stored. A client must give up its retries before that."""
MIN_SKIP_S = 5.0
"""How long a row of `statement_skip` stays at least."""


class Containment(Users):
    """Gives each copy of a request the same outcome, and fails the jobs that a user's rule cannot schedule."""

    # The reply to a failed request whose own reply has no column for an error.
    request_rule_error = channel(QUESTIONS["request_rule_error"])

    # A request in the channel `question` that has had its outcome at this time. Only rules that read this table see its copies.
    settled_request = table("question: str, client: str, reqid: int -> time: float, known: bool, error: str", durable=True)
    # A user's statement has failed for this job, and now skips its rows. With the number 0, the statement yields no rows at all.
    # `steers` says that the statement decides when, where or whether jobs run.
    statement_skip = table("statement: str, jobid: int -> time: float, steers: bool, error: str", durable=True)

    @rule
    def settle_client_requests(self) -> None:
        # A user's rules must not count a copy, and must not accept a job whose client has heard of its rejection.
        # `submission` does the same for accepted jobs. Clients that may not submit get no row, so that they cannot fill the disk.
        self.settled_request <+ (row(s, question="submit", time=self.now, known=False, error=self.refused[s].error) for s in self.submit
                                 if s not in self.submission and s not in self.forged and not ban(self.submitters, s.client, s.settings))
        self.settled_request <+ (row(c, question="submit", time=self.now, known=False,
                                     error=f"job {c.jobid} was running, and wrote to the same directory") for c in self.contested)
        self.settled_request <+ (row(k, question="kill_job", time=self.now, known=k in self.job and k not in self.foreign, error="")
                                 for k in self.kill_job)
        self.settled_request <+ (row(p, question="set_priority", time=self.now, known=p in self.active and p not in self.foreign, error="")
                                 for p in self.set_priority)
        self.settled_request <- (r for s in self.sweep for r in self.settled_request if s.time - r.time > KEEP_REPLIES_S)

    @rule
    def answer_settled_requests(self) -> None:
        self.submitted <~ (row(q, jobid=0, error=self.settled_request["submit", q.client, q.reqid].error) for q in self.submit)
        for q in self.kill_job:
            for r in self.settled_request(question="kill_job", client=q.client, reqid=q.reqid):
                if r.error:
                    self.request_rule_error <~ row(q, error=r.error)
                else:
                    self.job_killed <~ row(q, known=r.known)
        for q in self.set_priority:
            for r in self.settled_request(question="set_priority", client=q.client, reqid=q.reqid):
                if r.error:
                    self.request_rule_error <~ row(q, error=r.error)
                else:
                    self.priority_set <~ row(q, known=r.known)

    @rule
    def answer_failed_questions(self) -> None:
        # A request that only reads is settled only if it has failed.
        self.request_rule_error <~ (row(q, error=self.settled_request["ask_status", q.client, q.reqid].error) for q in self.ask_status)
        self.request_rule_error <~ (row(q, error=self.settled_request["ask_jobs", q.client, q.reqid].error) for q in self.ask_jobs)
        self.request_rule_error <~ (row(q, error=self.settled_request["ask_attempts", q.client, q.reqid].error) for q in self.ask_attempts)
        self.request_rule_error <~ (row(q, error=self.settled_request["ask_logs", q.client, q.reqid].error) for q in self.ask_logs)
        self.request_rule_error <~ (row(q, error=self.settled_request["ask_trackers", q.client, q.reqid].error) for q in self.ask_trackers)

    @rule
    def end_skipped_jobs(self) -> None:
        # The job could otherwise run too early, or where it must not. But a job that may have published its output goes on.
        self.job_ending <= (row(x, rank=1, status="FAILED") for x in self.statement_skip
                            if x.steers and x in self.active and not self.live(jobid=x.jobid, kind="commit"))
        # No job has the number 0. So a statement that is skipped as a whole gets another chance here.
        self.statement_skip <- (x for s in self.sweep for x in self.statement_skip if x not in self.job and s.time - x.time > MIN_SKIP_S)
