"""What clients can ask. As in BOOM-MR (EuroSys 2010, section 3.3), the state is in relations, so each answer is a query.

The messages are those of our own client, and not Hadoop's. No rule here changes a table.
"""

from __future__ import annotations

from typing import Any

from bloompy import agg, row, rule, scratch
from bloompy_mr.jobs.client_protocol import shown
from bloompy_mr.rules.tables import Tables


class BoomStatus(Tables):
    """Answers questions about jobs, attempts and trackers."""

    # How many map and reduce attempts of a job are in this state. The extra state SPECULATIVE counts all speculative attempts.
    states = scratch("jobid, state -> attempts")
    # The sum of one counter over the tasks of a job.
    total = scratch("jobid, name -> value")

    @rule
    def sum_up_jobs(self) -> None:
        self.states <= (row(a, state=self.ended[a].state, attempts=agg.count()) for a in self.attempt if a.kind != "commit")
        self.states <= (row(a, state="SPECULATIVE", attempts=agg.count()) for a in self.attempt(speculative=True))
        # A map whose output was lost has counted twice. Only the attempt in `done` is valid.
        self.total <= (row(c, value=agg.sum(c.value)) for c in self.counter if self.done[c].n == c.n)

    @rule
    def tell_status(self) -> None:
        for q in self.ask_status:
            for j in self.job(q):
                self.job_status <~ row(q, j, self.over[j],
                                       maps_done=self.finished[j.jobid, "map"].tasks,
                                       map_progress=self.finished[j.jobid, "map"].tasks / max(j.maps, 1),
                                       reduces_done=self.finished[j.jobid, "reduce"].tasks,
                                       reduce_progress=self.finished[j.jobid, "reduce"].tasks / max(j.reduces, 1),
                                       states=tuple((s.state, s.attempts) for s in self.states(jobid=j.jobid)),
                                       counters=shown(tuple((t.name, t.value) for t in self.total(jobid=j.jobid))))
            if q not in self.job:
                self.job_status <~ row(q, status="UNKNOWN", name="", submit=0.0, finish=0.0, error="", states=(), counters=(),
                                       maps=0, maps_done=0, map_progress=0.0, reduces=0, reduces_done=0, reduce_progress=0.0)

    def job_entry(self, job: Any) -> tuple[Any, ...]:
        """Return the fields of a client's `ListedJob`."""
        end = self.over[job]
        return job.jobid, job.name, job.user, job.priority, job.submit, end.status, end.finish

    @rule
    def list_jobs(self) -> None:
        for q in self.ask_jobs:
            self.job_list <~ row(q, jobs=tuple(self.job_entry(j) for j in self.job))

    def attempt_entry(self, attempt: Any) -> tuple[Any, ...]:
        """Return the fields of a client's `ListedAttempt`."""
        end = self.ended[attempt]
        reason = ""  # Only the full JobTracker remembers why it has started a speculative attempt.
        return attempt.taskid, attempt.n, attempt.kind, attempt.tracker, attempt.start, attempt.speculative, end.state, end.finish, reason

    @rule
    def list_attempts(self) -> None:
        # The long list starts from the tick's one question, too. Otherwise bloompy would keep it up to date all the time.
        for q in self.ask_attempts:
            self.attempt_list <~ row(q, attempts=tuple(self.attempt_entry(a)
                                                       for asked in self.ask_attempts for a in self.attempt(jobid=asked.jobid)))

    @rule
    def list_logs(self) -> None:
        # The logs stay at the trackers. The client fetches them from those that are alive.
        for q in self.ask_logs:
            self.log_list <~ row(q, logs=tuple((a.taskid, a.n, a.kind, a.tracker, self.ended[a].state, t.data_address)
                                               for asked in self.ask_logs for a in self.attempt(jobid=asked.jobid)
                                               for t in self.tracker(name=a.tracker)))

    @rule
    def list_trackers(self) -> None:
        for q in self.ask_trackers:
            self.tracker_list <~ row(q, trackers=tuple((t.name, t.host, t.map_slots, t.reduce_slots) for t in self.tracker))
