"""An attempt runs, and succeeds, fails or is killed: the relation `taskAttempt` of BOOM-MR (EuroSys 2010, section 3.3).

A task may have several attempts at once, but only one may count. The rules of BOOM-MR do not handle lost TaskTrackers ("trackers") or
lost map output. For those, we follow Dean and Ghemawat, "MapReduce" (OSDI 2004, section 3.3).

Any message may get lost. So with each heartbeat, a tracker repeats its reports, and the JobTracker repeats its orders.
"""

from __future__ import annotations

from typing import Any

from bloompy import param, row, rule, scratch, table
from bloompy_mr.jobs.client_protocol import WAITING
from bloompy_mr.rules.boom.scheduler import BoomScheduler
from bloompy_mr.rules.boom.trackers import BoomTrackers


class BoomAttempts(BoomScheduler, BoomTrackers):
    """Launches attempts, follows their reports, and decides how each one ends."""

    # An attempt fails if its tracker has not reported it after this many seconds.
    launch_s = param(300.0)
    # A map runs again after this many failed fetches of its output.
    fetch_notices = param(3)

    # This attempt has got the permission to commit: to make its file a part of the job's output.
    grant = table("jobid: int, taskid: int, n: int", durable=True)
    # A reduce attempt could not fetch the output of the map attempt (`taskid`, `n`). `seq` tells its tries apart.
    notice = table("jobid: int, taskid: int, n: int, reduce_taskid: int, reduce_n: int, seq: int")

    # The tracker of this attempt gets the orders for it in this tick.
    ordered = scratch("jobid, taskid, n -> kind, tracker")
    # The report of this tick, if its attempt still matters.
    news = scratch("jobid, taskid, n -> tracker, seq, state, phase, progress, counters, error")
    # This running attempt is killed in this tick.
    doomed = scratch("jobid, taskid, n -> reason")

    def is_lost(self, attempt: Any) -> bool:
        """Return whether the tracker of an attempt has expired or restarted."""
        return not self.tracker(name=attempt.tracker, incarnation=attempt.incarnation)

    @rule
    def send_orders(self) -> None:
        self.ordered <= self.new_attempt
        self.ordered <= (row(a) for h in self.heartbeat for a in self.live(tracker=h.tracker) if a not in self.doomed)
        for a in self.ordered:
            # An attempt that has not begun may lack its launch or its code. A tracker ignores copies.
            if a not in self.progress or self.progress[a].phase == WAITING:
                self.launch <~ row(a, partition=self.task[a].partition, maps=self.job[a].maps)
                self.job_file <~ row(a, self.job_code[a])
            if a.kind == "reduce":
                for m in self.done(jobid=a.jobid, kind="map"):
                    self.map_output <~ row(m, tracker=a.tracker, data_address=self.tracker[m.tracker].data_address)

    @rule
    def follow_reports(self) -> None:
        # Once a task is done, its other attempts are doomed. We ignore their reports, so no task succeeds twice.
        self.news <= (row(r) for r in self.report if r in self.live and r not in self.doomed)
        # Reports can overtake each other.
        self.progress <+- (row(r) for r in self.news if r.seq > self.progress[r].seq)

    def must_commit(self, task: Any) -> bool:
        """Return whether a task writes to the job's output. A map whose output goes to reduces keeps that at its tracker."""
        feeds_reduces = self.task(task, kind="map") and self.task(jobid=task.jobid, kind="reduce")
        return not feeds_reduces and not self.destination(task, output="")

    def has_rival(self, attempt: Any) -> bool:
        """Return whether another running attempt of the same task has the permission to commit."""
        return any(g.n != attempt.n and g in self.live for g in self.grant(jobid=attempt.jobid, taskid=attempt.taskid))

    @rule
    def let_one_attempt_commit(self) -> None:
        # The first attempt that finishes its work gets the permission. Another one can get it only after that attempt has ended.
        for r in self.news(state="DONE"):
            if self.must_commit(r) and not self.has_rival(r):
                self.grant <+ row(r)
                self.commit <~ row(r)

    @rule
    def record_outcome(self) -> None:
        for r in self.news:
            if r.state == "COMMITTED" or (r.state == "DONE" and not self.must_commit(r)):
                self.ended <+ row(r, state="SUCCEEDED", finish=self.now)
                self.counter <+ (row(r, name=name, value=value) for name, value in r.counters)
            elif r.state == "FAILED":
                self.ended <+ row(r, finish=self.now)

    @rule
    def fail_unreported_attempts(self) -> None:
        # A tracker may be able to send heartbeats, but not to receive orders. A crash empties `progress`, so the wait begins again.
        if self.check:
            for a in self.live:
                if a not in self.progress and a not in self.doomed and self.now - max(a.start, self.uptime.since) > self.launch_s:
                    self.ended <+ row(a, state="FAILED", finish=self.now, error=f"the JobTracker cannot reach {a.tracker}")

    @rule
    def kill_useless_attempts(self) -> None:
        # A kill is not the task's fault, so it does not count as a failure.
        for a in self.live:
            if a in self.over or a in self.done:
                self.doomed <= row(a, reason="its job has ended, or another attempt finished first")
            elif self.is_lost(a):
                self.doomed <= row(a, reason=f"lost with tracker {a.tracker}")
        self.ended <+ (row(d, state="KILLED", finish=self.now, error=d.reason) for d in self.doomed)

    @rule
    def rerun_lost_maps(self) -> None:
        # If reduces need the output of a map and cannot get it, we take its success back. The task then waits again.
        self.notice <+ (row(f) for f in self.fetch_failure)
        for j in self.active:
            if self.finished[j.jobid, "reduce"].tasks < j.reduces:
                for m in self.done(jobid=j.jobid, kind="map"):
                    if self.is_lost(m):
                        self.ended <+- row(m, state="KILLED", finish=self.now, error=f"its output was lost with tracker {m.tracker}")
                    elif len(self.notice(jobid=m.jobid, taskid=m.taskid, n=m.n)) >= self.fetch_notices:
                        self.ended <+- row(m, state="FAILED", finish=self.now, error="its output could not be fetched")

    @rule
    def release_ended_attempts(self) -> None:
        self.release <~ (row(a, state=e.state) for e in self.ended for a in self.attempt(e) if not self.is_lost(a))
        # A tracker that still reports an attempt has missed its release. An unknown attempt comes from a JobTracker without a store.
        for r in self.report:
            if r not in self.live:
                self.release <~ row(r, state=self.ended[r].state if r in self.ended else "KILLED")
