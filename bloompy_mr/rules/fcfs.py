"""First come, first served: which task goes to which tracker (Hadoop's order, EuroSys'10 §3.3).

A candidate is a tracker with room, and tasks that it may run, with their ranks; the least rank wins. All candidates of a tick
are matched at once, greedily (see `matching`). A policy adds candidates of its own (see `late`), or says who is next (see `queues`).
"""

from __future__ import annotations

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.jobs.questions import WAITING
from bloompy_mr.rules.matching import greedy_matching, is_far
from bloompy_mr.rules.queues import Queues
from bloompy_mr.rules.windows import Windows


class Fcfs(Queues, Windows):
    """The FCFS policy."""

    commit_slots = param(4)

    capacity = scratch("tracker, kind -> slots")
    load = scratch("tracker, kind -> attempts", default=0)
    free = scratch("tracker, kind -> slots")
    overfull = scratch("tracker, kind")
    serves = scratch("tracker, host")
    contended = scratch("kind")
    elsewhere = scratch("jobid, taskid")
    candidate = scratch("tracker, kind, rank, tasks -> jobid, free, room")
    matching = scratch("kind -> triples")
    given = scratch("jobid, taskid -> kind, tracker, speculative")
    tried = scratch("jobid, taskid -> attempts", default=0)

    @rule
    def slots(self) -> None:
        # Commits have slots of their own, so that they wait for no other job's tasks.
        self.capacity <= (row(tracker=t.name, kind=kind, slots=slots) for t in self.tracker
                          for kind, slots in [("map", t.map_slots), ("reduce", t.reduce_slots), ("commit", self.commit_slots)])
        self.load <= (row(a, attempts=agg.count()) for a in self.live)
        self.free <= (row(c, slots=c.slots - self.load[c].attempts) for c in self.capacity if c.slots > self.load[c].attempts)
        self.overfull <= (row(c) for c in self.capacity if c.slots < self.load[c].attempts)
        # What waits for a slot is taken back once another tracker has nothing to do, or when it has waited for too long.
        queued = (row(a) for o in self.overfull for a in self.live(tracker=o.tracker, kind=o.kind) if self.progress[a].phase == WAITING)
        self.taken_back <= (row(a) for h in self.heartbeat for f in self.free(tracker=h.tracker) if not self.front(kind=f.kind)
                            for a in queued if a.kind == f.kind)
        self.taken_back <= (row(a) for h in self.heartbeat for a in queued
                            if a.tracker == h.tracker and self.now - a.start > 2 * self.ahead_s)

    @rule
    def policy(self) -> None:
        self.serves <= (row(tracker=t.name, host=host) for t in self.tracker for host in ("", t.host))
        # What all may take goes to free slots, and ahead of them as far as its job's window goes, unless another pool waits, too.
        self.contended <= (row(q) for q in self.queued for other in self.queued(kind=q.kind) if other.pool != q.pool)
        self.candidate <= (row(f, c, free=free, room=room)
                           for f in self.front(failed=False) for ahead in [0 if f.held or f in self.contended else self.window[f].tasks - 1]
                           for s in self.serves(host=f.host)
                           for c in self.capacity(tracker=s.tracker, kind=f.kind) for free in [c.slots - self.load[c].attempts]
                           for room in [free + c.slots * ahead] if room > 0)
        # A task goes to no tracker on which it has failed, unless it has failed on every one.
        self.elsewhere <= (row(f) for f in self.failures for t in self.tracker if (f.jobid, f.taskid, t.name) not in self.failed_on)
        self.candidate <= (row(f, c, tasks=(taskid,), free=c.slots, room=c.slots)
                           for f in self.front(failed=True) for s in self.serves(host=f.host)
                           for c in self.free(tracker=s.tracker, kind=f.kind) for taskid in f.tasks
                           if (f.jobid, taskid, c.tracker) not in self.failed_on or (f.jobid, taskid) not in self.elsewhere)
        self.matching <= (row(c, triples=greedy_matching((pool, (s.running, s.minimum, s.weight, s.most), c.rank, c.jobid, c.tasks,
                                                            c in self.held and is_far(c.rank), c.free, c.room, c.tracker)))
                          for c in self.candidate for pool in [self.pool_of[c].pool] for s in [self.share[c.kind, pool]])
        self.given <= (row(m, jobid=jobid, taskid=taskid, tracker=tracker, speculative=(jobid, taskid) in self.taken)
                       for m in self.matching for jobid, taskid, tracker in m.triples if tracker)
        self.passed_over <= (row(m, jobid=jobid) for m in self.matching for jobid, _, tracker in m.triples if not tracker)

    @rule
    def assignment(self) -> None:
        # All attempts of a waiting task have ended without success; one that runs has one more.
        self.tried <= (row(e, attempts=agg.count()) for e in self.ended if e.state != "SUCCEEDED")
        new = (row(g, n=self.tried[g].attempts + g.speculative, incarnation=self.tracker[g.tracker].incarnation) for g in self.given)
        self.attempt <+ (row(n, start=self.now) for n in new)
        self.launch <~ (row(n, partition=self.task[n].partition, maps=self.job[n].maps) for n in new)
        # Once a life of a tracker and job; later when asked for.
        self.served <= (row(a) for a in self.attempt)
        self.job_file <~ (row(n, c) for n in new if n not in self.served for c in self.job_code(n))
