"""LATE: run again, on a fast node, the task that will finish last (Zaharia et al., OSDI'08 §4), as published.

When a tracker asks for work of a kind, no task of that kind waits, and fewer speculative attempts than the cap run: if
the tracker is not slow, the slow task with the longest time to its end gets a second attempt there. Percentiles are by
nearest rank. Choices the paper leaves open: a tracker asks with its heartbeat; when several ask in one tick the one of
least name that can be given a task is served; among jobs FCFS order decides; of equal times left the least task.
"""

from __future__ import annotations

from math import inf

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.rules.idle import Idle
from bloompy_mr.rules.matching import speculative_rank

LEAST_CAP = 2
"""So many speculative attempts of a kind may run however small the cluster is: a slow tracker has more than one slot."""


def time_left_s(progress: float, rate: float) -> float:
    """Estimated seconds until an attempt ends, at the rate it had so far."""
    return (1.0 - progress) / rate if rate > 0 else inf


class Late(Idle):
    """The LATE policy, added to FCFS, with the paper's parameters."""

    speculative_lag_s: float | None = param(60.0)
    slow_task_percentile = param(25)
    slow_node_percentile = param(25)
    speculative_cap = param(0.1)

    asks = scratch("tracker, kind")
    rate = scratch("jobid, taskid, n -> kind, tracker, speculative, rate, time_left")
    slow_task_threshold = scratch("jobid, kind -> rate")
    part = scratch("tracker, jobid, kind, taskid, n -> progress")
    node_score = scratch("tracker, jobid, kind -> score", default=0.0)
    slow_node_threshold = scratch("jobid, kind -> score")
    slow = scratch("tracker, jobid, kind, taskid -> time_left")
    pick = scratch("tracker, jobid, kind -> choice")
    chosen = scratch("kind -> tracker")

    @rule
    def requests(self) -> None:
        self.asks <= (f for f in self.idle if len(self.live(kind=f.kind, speculative=True))
                      < max(LEAST_CAP, int(self.speculative_cap * sum(c.slots for c in self.capacity(kind=f.kind)))))

    @rule
    def slow_tasks(self) -> None:
        self.rate <= (row(a, rate=progress / seconds, time_left=time_left_s(progress, progress / seconds))
                      for q in self.asks for a in self.live(kind=q.kind) if a in self.active
                      for seconds, progress in [(self.now - a.start, self.progress[a].progress)] if seconds >= self.speculative_lag_s)
        self.slow_task_threshold <= (row(r, rate=agg.percentile(r.rate, self.slow_task_percentile)) for r in self.rate)

    @rule
    def slow_nodes(self) -> None:
        self.part <= (row(a, progress=1.0 if self.ended[a].state == "SUCCEEDED" else self.progress[a].progress if a in self.live else 0.0)
                      for q in self.asks for a in self.attempt(kind=q.kind) if a in self.active and a.tracker in self.tracker)
        self.node_score <= (row(p, score=agg.sum(p.progress)) for p in self.part)
        self.slow_node_threshold <= (row(s, score=agg.percentile(s.score, self.slow_node_percentile)) for s in self.node_score)

    @rule
    def speculation(self) -> None:
        self.slow <= (row(r, tracker=q.tracker) for q in self.asks for r in self.rate(kind=q.kind, speculative=False)
                      if r.tracker != q.tracker and not self.live(jobid=r.jobid, taskid=r.taskid, speculative=True)
                      and r.rate < self.slow_task_threshold[r].rate
                      and self.node_score[q.tracker, r.jobid, r.kind].score >= self.slow_node_threshold[r].score)
        self.pick <= (row(s, choice=agg.argmax(s.taskid, s.time_left)) for s in self.slow if s not in self.done)
        self.chosen <= (row(p, tracker=agg.min(p.tracker)) for p in self.pick)
        self.candidate <= (row(f, j, rank=speculative_rank(j.priority, j.submit, j.jobid), tasks=(p.choice,), free=f.slots, room=f.slots)
                           for s in self.chosen for f in self.free(tracker=s.tracker, kind=s.kind)
                           for p in self.pick(tracker=s.tracker, kind=s.kind) for j in self.active(p))


class Reasons(Late):
    """Rates are gone after their tick; who sees a second attempt later asks how the first one stood."""

    @rule
    def remembering(self) -> None:
        self.slowness <+- (row(r, start=self.now, progress=self.progress[r].progress) for g in self.given(speculative=True)
                           for r in self.rate(jobid=g.jobid, taskid=g.taskid, speculative=False))
