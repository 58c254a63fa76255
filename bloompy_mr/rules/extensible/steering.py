"""Lets a subclass postpone and reorder jobs, keep tasks off TaskTrackers ("trackers"), and start speculative attempts.

The collections to fill have no key, so that the rows of several subclasses never conflict.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date, timedelta
from decimal import Decimal
from numbers import Real
from typing import Any

from bloompy import agg, row, rule, scratch, table
from bloompy_mr.rules.idle import Idle
from bloompy_mr.rules.matching import speculative_rank


def checked_priority(jobid: int, priority: Any) -> Any:
    """Return a priority that can order jobs. Any other value would fail only when the scheduler compares it with that of the next job."""
    # Tuples and times also work, if the class gives one to every job.
    if not isinstance(priority, Real | Decimal | tuple | date | timedelta) or priority != priority:
        raise TypeError(f"priority_of has {priority!r:.200} for job {jobid}, but a priority must be a number")
    return priority


def first_launch(triples: tuple[tuple[int, int, str], ...]) -> list[tuple[int, int, str]]:
    """Return a list with the first (jobid, taskid, tracker) that a matching has assigned, if there is one."""
    return [(jobid, taskid, tracker) for jobid, taskid, tracker in triples if tracker][:1]


class Steering(Idle):
    """Filters the jobs that enter the queues (`queues.py`), and the offers that enter the matching (`fcfs.py`)."""

    # To fill: this job starts no attempts at present.
    postponed = scratch("jobid")
    # To fill: the scheduler uses this number in place of the job's priority. Of several numbers, the lowest counts.
    priority_of = scratch("jobid, priority")
    # To fill: this tracker gets no new attempts.
    barred = scratch("tracker")
    # To fill: this tracker gets no new attempts of this job.
    barred_for = scratch("jobid, tracker")
    # To fill: this running task may get a second attempt on this tracker, if a slot is free there.
    second_attempt = scratch("jobid, taskid, tracker")

    # No task gets a slot. The simulator of policies inserts a row while it submits simultaneous jobs, one in each tick.
    matching_pause = table("reason: str")
    # The lowest number in `priority_of`.
    least_priority = scratch("jobid -> priority")
    # An active job that is not postponed, with the priority that counts.
    steered_job = scratch("jobid -> priority, submit, maps, reduces")
    # All trackers that `barred_for` has for this job.
    bars_of_job = scratch("jobid -> bars", default=())
    # The rank of the first page among a pool's jobs with the same `bars`. The other columns are those of `next_page`.
    next_page_by_bars = scratch("kind, pool, host, failed, held, bars -> rank")
    # A row of `offer`, without the barred trackers.
    steered_offer = scratch("kind, rank, jobid, tasks, held, trackers")

    def _jobs_to_queue(self) -> Iterable[Any]:
        return self.steered_job

    def _offers_to_match(self) -> Iterable[Any]:
        return self.steered_offer

    @rule
    def no_steering(self) -> None:
        # These statements yield no rows. They keep the queues incremental, like those of `Queues.no_policy`.
        for j in self.no_job:
            self.postponed <= row(j)
            self.priority_of <= row(j, priority=0)
            self.barred <= row(tracker="")
            self.barred_for <= row(j, tracker="")

    @rule
    def steer_jobs(self) -> None:
        self.least_priority <= (row(p, priority=agg.min(checked_priority(p.jobid, p.priority))) for p in self.priority_of)
        for j in self.active:
            if j not in self.postponed:
                self.steered_job <= row(j, priority=self.least_priority[j].priority if j in self.least_priority else j.priority)

    @rule
    def steer_around_bars(self) -> None:
        # A large job that resumes, or gets another priority, takes its place piece by piece. Until then, the wrong job would get the slots.
        unsorted = (row(kind=d.kind) for o in self.outdated_piece for d in self.due_piece(o)
                    if d in self.entered_piece or not self.page(jobid=d.jobid, kind=d.kind, host=""))
        self.steered_offer <= (row(o, trackers=agg.collect((excess, tracker, limit))) for o in self.offer if o not in self.postponed
                               if not self.matching_pause and o.kind not in unsorted for excess, tracker, limit in o.trackers
                               if tracker not in self.barred and (o.jobid, tracker) not in self.barred_for)
        # A failed task waits for a tracker on which it has not failed. It must not wait for a barred one.
        self.failed_on <= (row(f, b) for f in self.failures for b in self.barred)
        self.failed_on <= (row(f, b) for f in self.failures for b in self.barred_for(jobid=f.jobid))

        # Only the first job of a pool is at the front. The jobs behind it must still get the trackers that it cannot use.
        self.bars_of_job <= (row(b, bars=agg.collect(b.tracker)) for b in self.barred_for if b in self.active)
        self.next_page_by_bars <= (row(p, self.pool_of[p], self.bars_of_job[p], held=not p.host and not p.failed and p in self.held,
                                       rank=agg.min(p.rank)) for p in self.page if self.bars_of_job)
        behind = (row(f, p) for f in self.next_page_by_bars if f.rank != self.front[f].rank for p in self.page(f) if p in self.due)
        self.on_offer <= (row(p, ahead=0, shunned=()) for p in behind if not p.failed)
        self.on_offer <= (row(p, tasks=(taskid,), ahead=0, shunned=self.shunned[p.jobid, taskid].trackers)
                          for p in behind if p.failed for taskid in p.tasks)

    @rule
    def _launch_one_by_one(self) -> None:
        # Only a class whose bars count attempts has these rules (`counting_bars.py`).
        # A reduce that would wait for maps goes last, because it could raise a bar against those maps for ever.
        firsts = (row(turn=(waits, j.priority, j.submit, jobid, m.kind), launch=(jobid, taskid, m.kind, tracker))
                  for m in self.matching for jobid, taskid, tracker in first_launch(m.triples) for j in self.steered_job(jobid)
                  for waits in [m.kind == "reduce" and self.finished[jobid, "map"].tasks < j.maps]
                  if not (waits and self.outdated_piece))
        earliest = (row(launch=agg.argmin(f.launch, f.turn)) for f in firsts)
        self.given <= ((jobid, taskid, kind, tracker, (jobid, taskid) in self.taken)
                       for e in earliest for jobid, taskid, kind, tracker in [e.launch])
        # Each launch may postpone a job, and each end resume it. So its tasks stay in the queues, and the scheduler passes over them.
        self.steered_job <= (row(j, priority=self.least_priority[j].priority if j in self.least_priority else j.priority)
                             for j in self.active if j in self.postponed)

    @rule
    def reach_past_bars(self) -> None:
        # A large cluster offers tasks only to its `offer_to` emptiest trackers, and barred ones soon are the emptiest.
        # So a job reaches one more tracker for each bar. `steered_offer` unites this offer with that of `Fcfs.policy`.
        hindered = (row(f, bars=bars) for c in self.crowded if self.barred or self.bars_of_job for f in self.on_offer(kind=c.kind, host="")
                    for bars in [len(self.barred) + len(self.bars_of_job[f].bars)] if bars)
        self.offer <= (row(f, trackers=agg.collect((excess, tracker, slots * f.ahead))) for f in hindered
                       for e in self.emptiest(kind=f.kind) if self.offer_to <= e.place < self.offer_to + f.bars
                       for excess, tracker, slots in [e.state] if excess < slots * f.ahead and tracker not in f.shunned)

    @rule
    def offer_second_attempts(self) -> None:
        # `Fcfs.assignment` can number a speculative attempt only if exactly one attempt of its task is running.
        self.offer <= (row(a, rank=speculative_rank(j.priority, j.submit, j.jobid), tasks=(s.taskid,), held=False,
                           trackers=((-f.slots, s.tracker, 0),))
                       for s in self.second_attempt if s not in self.done and len(self.live(jobid=s.jobid, taskid=s.taskid)) == 1
                       if not self.attempt(jobid=s.jobid, taskid=s.taskid, tracker=s.tracker)
                       for a in self.live(jobid=s.jobid, taskid=s.taskid) if a.kind != "commit"
                       for f in self.free(tracker=s.tracker, kind=a.kind) for j in self.steered_job(s))
