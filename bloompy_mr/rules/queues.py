"""The queues of waiting tasks, one for each pool of jobs, and what a policy can say about them.

A queue has pages. The scheduler looks only at its first page, and for each host at the first page of the tasks near it. So a tick costs
the same however long the queue is. Tasks that have failed have pages of their own, since not every tracker may take them.
"""

from __future__ import annotations

from math import inf

from bloompy import agg, param, row, rule, scratch, table
from bloompy_mr.rules.matching import rank
from bloompy_mr.rules.relations import Relations


class Queues(Relations):
    """A policy fills `pool_of`, `share` and `held` from tables. If it reads the clock or a message, each tick orders the queues again."""

    slow_start = param(0.05)
    pool_of = scratch("jobid -> pool", default="")
    share = scratch("kind, pool -> running, minimum, weight, most", default=(0, 0, 1.0, inf))
    held = scratch("jobid, kind")          # takes a slot only near its input just now
    passed_over = scratch("jobid, kind")   # there was a free slot, far from its input
    no_job = table("jobid: int")           # stays empty
    served = scratch("tracker, incarnation, jobid")
    due = scratch("jobid, kind -> priority, submit")
    waiting = scratch("jobid, taskid -> kind, priority, submit, failed")
    page = scratch("kind, host, failed, rank -> jobid, tasks")
    next_page = scratch("kind, pool, host, failed, held -> rank")
    queued = scratch("kind, pool")         # has tasks that wait
    at_limit = scratch("kind, pool")
    front = scratch("kind, pool, host, failed, held -> rank, jobid, tasks")

    @rule
    def no_policy(self) -> None:
        # These yield nothing. A scratch without any rule would count as an input, and each tick would build the queues again.
        self.pool_of <= (row(j, pool="") for j in self.no_job)
        self.share <= (("", "", 0, 0, 1.0, inf) for _ in self.no_job)
        self.held <= (row(j, kind="") for j in self.no_job)

    @rule
    def queue(self) -> None:
        self.due <= (row(j, kind="map") for j in self.active)
        self.due <= (row(j, kind="reduce") for j in self.active if self.finished[j.jobid, "map"].tasks >= self.slow_start * j.maps)
        # To answer early, they run from the first map on (NSDI'10 §3.1).
        self.due <= (row(j, kind="reduce") for j in self.active if j in self.eager and self.served(jobid=j.jobid))
        self.due <= (row(j, kind="commit") for j in self.active
                     if self.finished[j.jobid, "map"].tasks == j.maps and self.finished[j.jobid, "reduce"].tasks == j.reduces)
        self.waiting <= (row(t, d, failed=t in self.failures) for d in self.due for t in self.task(jobid=d.jobid, kind=d.kind)
                         if t not in self.taken and self.failures[t].attempts < self.max_attempts)
        # The pages of the queue for all, and of those for each host.
        self.page <= (row(w, host="", rank=rank(w.priority, w.submit, w.jobid, w.taskid, w.kind, w.failed, False),
                          tasks=agg.collect(w.taskid)) for w in self.waiting)
        self.page <= (row(w, host=x.host, rank=rank(w.priority, w.submit, w.jobid, w.taskid, w.kind, w.failed, True),
                          tasks=agg.collect(w.taskid)) for w in self.waiting for x in self.task_loc(jobid=w.jobid, taskid=w.taskid))
        # A job that is held does not hide the jobs behind it.
        self.next_page <= (row(p, self.pool_of[p], held=not p.host and not p.failed and p in self.held, rank=agg.min(p.rank))
                           for p in self.page)
        self.queued <= (row(f) for f in self.next_page)
        self.at_limit <= (row(s) for s in self.share if s.running >= s.most)
        self.front <= (row(f, p) for f in self.next_page if f not in self.at_limit for p in self.page(f))
