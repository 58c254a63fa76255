"""Speculation as Hadoop had it before LATE (described in Zaharia et al., OSDI'08 §2.2).

A task is a straggler if it has run for a minute, and its progress is 0.2 below the average of its job's tasks of that kind. A tracker
that has nothing else to do gets one straggler with each heartbeat: the first of the first job. That tracker may be slow. There is no cap.
"""

from __future__ import annotations

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.rules.idle import Idle
from bloompy_mr.rules.late import time_left_s
from bloompy_mr.rules.matching import speculative_rank


class Native(Idle):
    """Hadoop's native speculation."""

    speculative_lag_s = param(60.0)
    speculative_gap = param(0.2)

    asks = scratch("tracker, kind")
    score = scratch("jobid, taskid -> kind, progress")
    average = scratch("jobid, kind -> progress")
    straggler = scratch("jobid, taskid -> n, kind, progress, seconds")

    @rule
    def stragglers(self) -> None:
        self.asks <= self.idle
        running = (row(a, self.progress[a]) for kind in ("map", "reduce") if self.asks(kind=kind)
                   for a in self.live(kind=kind) if a in self.active and a not in self.done)
        self.score <= (row(a, progress=agg.max(a.progress)) for a in running)
        self.average <= (row(s, progress=(self.finished[s].tasks + agg.sum(s.progress)) / len(self.task(jobid=s.jobid, kind=s.kind)))
                         for s in self.score)
        self.straggler <= (row(a, seconds=seconds) for a in running for seconds in [self.now - max(a.start, self.waited[a].until)]
                           if seconds >= self.speculative_lag_s and a.progress < self.average[a].progress - self.speculative_gap
                           and len(self.live(jobid=a.jobid, taskid=a.taskid)) == 1)

    @rule
    def speculation(self) -> None:
        self.candidate <= (row(q, j, rank=speculative_rank(j.priority, j.submit, j.jobid), tasks=(s.taskid,), free=f.slots, room=1)
                           for q in self.asks for f in self.free(q) for s in self.straggler(kind=q.kind) for j in self.active(s)
                           if not self.attempt(jobid=s.jobid, taskid=s.taskid, tracker=q.tracker))
        self.slowness <+- (row(s, start=self.now, time_left=time_left_s(s.progress, s.progress / max(s.seconds, 1e-6)))
                           for g in self.given(speculative=True) for s in self.straggler(g))
