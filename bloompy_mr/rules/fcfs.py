"""The scheduler, which assigns waiting tasks to TaskTrackers ("trackers"). By itself, it serves jobs first come, first served.

The rules take four steps:

1. `slots` counts how full each tracker is.
2. `reaching` selects the trackers that are offered each page. A page is a group of waiting tasks of one job (see `queues.py`).
3. `policy` pairs the pages at the front of the queues with those trackers. `greedy_matching` then decides all offers of the tick at once,
   lowest rank first.
4. `assignment` records and launches the new attempts.

The order of tasks is Hadoop's, as described in Alvaro et al., "BOOM Analytics" (EuroSys 2010), section 3.3.
Other policies are subclasses. They choose which jobs are next (see `queues.py`), or add speculative attempts (see `late.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.jobs.job_signing import runs_once
from bloompy_mr.rules.matching import PAGE, greedy_matching
from bloompy_mr.rules.queues import Queues
from bloompy_mr.rules.scheduling import Scheduling
from bloompy_mr.rules.windows import Windows


class Fcfs(Queues, Windows, Scheduling):
    """The scheduling policy "fcfs": first come, first served. It is also the base class of all other policies.

    Jobs are ordered by priority, and then by age. The first job gets all slots that it can use. Map tasks go to trackers near their input
    first.

    A policy fills some of these collections:

    - `pool_of(jobid -> pool)` says which jobs share. A pool is a text; the default is "".
    - `share(kind, pool -> running, minimum, weight, most)` says who is next. Pools below their `minimum` go first, by `running / minimum`.
      The others follow by `running / weight`; the weight must be above 0. A pool gets no slot while `running` is `most` or more.
    - `held(jobid, kind)` has the jobs that take only slots near their input. `bloompy_mr/rules/delay.py` is an example.
    - `candidate` says which running tasks get a speculative attempt, and where. `bloompy_mr/rules/native.py` is an example.

    It can read these:

    - `job(jobid -> name, user, priority, submit, maps, reduces)` has all jobs, and `active` those that have not ended.
    - `live(jobid, taskid, n -> kind, tracker, incarnation, start, speculative)` has the running attempts. `kind` is "map", "reduce" or
      "commit"; a job's one commit task publishes its output.
    - `queued(kind, pool)` has the pools in which tasks wait.
    - `finished(jobid, kind -> tasks)` counts finished tasks, and `capacity(tracker, kind -> slots)` the slots of each TaskTracker.
    - `passed_over(jobid, kind)` has the held jobs that declined a slot in this tick.

    Do not read `self.now` in rules for `pool_of`, `share` or `held`: the JobTracker would order all waiting tasks again in each tick. Keep
    the time in a table instead. To share fairly among something other than users, subclass `Fair` and replace its method `pools`.
    """

    # How many commit tasks a tracker can run at once.
    commit_slots = param(4)
    # The maximum number of trackers that are offered a general page. A general page holds tasks that may run on any host.
    offer_to = param(PAGE)

    # How many attempts of this kind a tracker has, whether they run or wait for a slot.
    load = scratch("tracker, kind -> attempts", default=0)
    # A tracker's slots, and its `excess`: attempts minus slots. The excess is negative while slots are free.
    usage = scratch("tracker, kind -> slots, excess")
    # A tracker that has more attempts than slots, so that some attempts wait there.
    overfull = scratch("tracker, kind")
    # A task of this job gets another attempt only after a failure.
    __runs_once = scratch("jobid")

    # A cluster is crowded if it has more than `offer_to` trackers. This collection then has a row for each kind of task.
    crowded = scratch("kind")
    # The trackers of a crowded cluster, ranked by excess. The emptiest has `place` 0. `state` is (excess, tracker, slots).
    emptiest = scratch("tracker, kind -> state, place")
    # This tracker can take the pages for `host`. Each tracker has two rows: one for its own host, and one with "" for general pages.
    serves = scratch("tracker, host")
    # This host stores input for a page at the front of a queue.
    has_input = scratch("kind, host")
    # The trackers that are offered the pages for this host, each as (excess, tracker, slots).
    reach = scratch("kind, host -> trackers")

    # A page to offer. Each slot may get `ahead` extra tasks, which wait at the tracker. The trackers in `shunned` must not get the tasks.
    on_offer = scratch("kind, host, rank, tasks -> jobid, held, ahead, shunned")
    # A task that has failed fewer than `offer_to` times.
    __choosy = scratch("jobid, taskid -> kind")
    # A failed task that can be retried on a different tracker.
    elsewhere = scratch("jobid, taskid")
    # For a task in `elsewhere`, the trackers on which it has failed.
    shunned = scratch("jobid, taskid -> trackers", default=())
    # Some tasks of one job, and the trackers that can take them, each as (excess, tracker, maximum excess).
    offer = scratch("kind, rank, jobid, tasks, held, trackers")
    # The result of `greedy_matching`: (jobid, taskid, tracker) triples. The tracker is "" where a job has declined a slot.
    matching = scratch("kind -> triples")
    # A task that this tracker gets in this tick. `speculative` is true if the task is already running.
    given = scratch("jobid, taskid -> kind, tracker, speculative")
    # How many attempts of this task have ended without success.
    tried = scratch("jobid, taskid -> attempts", default=0)

    def _offers_to_match(self) -> Iterable[Any]:
        """Return the offers among which the matching chooses. `extensible/steering.py` overrides this."""
        return self.offer

    @rule
    def slots(self) -> None:
        # Commit tasks have slots of their own, so that a finished job never waits for the tasks of other jobs.
        self.capacity <= (row(tracker=t.name, kind=kind, slots=0 if kind != "commit" and t.name in self._cut_off_tracker else slots)
                          for t in self.tracker
                          for kind, slots in [("map", t.map_slots), ("reduce", t.reduce_slots), ("commit", self.commit_slots)])
        self.load <= (row(a, attempts=agg.count()) for a in self.live)
        self.usage <= (row(c, excess=self.load[c].attempts - c.slots) for c in self.capacity)
        self.free <= (row(u, slots=-u.excess) for u in self.usage if u.excess < 0)
        self.overfull <= (row(u) for u in self.usage if u.excess > 0)

        # Some attempts were sent ahead, and wait at their tracker for a slot (see `windows.py`).
        # Take them back if another tracker could run them. That is the case if a tracker with a free slot sends a heartbeat while the queue
        # is empty. An attempt may have started since its last report, so those that must run only once stay where they are.
        self.__runs_once <= (row(c) for c in self.job_code if runs_once(c.settings))
        queued = (row(a) for o in self.overfull for a in self.live(tracker=o.tracker, kind=o.kind)
                  if self.reported_attempt[a].waits and a not in self.__runs_once)
        self.taken_back <= (row(a) for h in self.heartbeat for f in self.free(tracker=h.tracker) if not self.front(kind=f.kind)
                            for a in queued if a.kind == f.kind)
        # Also take back an attempt that has waited for more than twice `ahead_s`.
        self.taken_back <= (row(a) for h in self.heartbeat for a in queued
                            if a.tracker == h.tracker and self.now - a.start > 2 * self.ahead_s)

    @rule
    def reaching(self) -> None:
        # Offer general pages (host "") only to the `offer_to` emptiest trackers. That is enough, because by default a page has at most
        # `offer_to` tasks. The limit keeps ticks from slowing down in a larger cluster.
        self.crowded <= (kind for kind in ("map", "reduce", "commit") if len(self.tracker) > self.offer_to)
        self.emptiest <= (row(u, state=(u.excess, u.tracker, u.slots), place=agg.rank((u.excess, u.tracker), per=u.kind))
                          for u in self.usage if u.slots and u in self.crowded)
        self.reach <= (row(e, host="", trackers=agg.collect(e.state)) for e in self.emptiest if e.place < self.offer_to)
        # In a small cluster, offer general pages to all trackers.
        self.reach <= (row(u, host="", trackers=agg.collect((u.excess, u.tracker, u.slots))) for u in self.usage if u not in self.crowded)
        # Offer the pages for a host to the trackers on that host.
        self.serves <= (row(tracker=t.name, host=host) for t in self.tracker for host in ("", t.host))
        self.has_input <= (row(f) for f in self.front if f.host)
        self.reach <= (row(x, trackers=agg.collect((u.excess, u.tracker, u.slots)))
                       for s in self.serves for x in self.has_input(host=s.host) for u in self.usage(tracker=s.tracker, kind=x.kind))

    @rule
    def policy(self) -> None:
        # Offer the first pages of the queues (`front`). The job's `window` limits how many tasks are sent ahead, to wait at a busy tracker.
        # No tasks are sent ahead in two cases. Either the job is `held`, which means that it waits for slots near its input.
        # Or another pool (group of jobs) is waiting, and would lose slots to these tasks.
        self.on_offer <= (row(f, ahead=0 if f.held or len(self.queued(kind=f.kind)) > 1 else self.window[f].tasks - 1, shunned=())
                          for f in self.front(failed=False))

        # A failed task avoids the trackers on which it has failed. But it may run anywhere once it has failed on all trackers that have
        # slots for it, or `offer_to` times. Otherwise no tracker might be left for it.
        # Each failed task avoids different trackers, so it is offered alone.
        self.__choosy <= (row(t) for f in self.failures for t in self.task(f)
                          if f.attempts + len(self._unserved_attempt(jobid=f.jobid, taskid=f.taskid)) < self.offer_to)
        self.elsewhere <= (row(t) for t in self.__choosy
                           if any(c.slots and (t.jobid, t.taskid, c.tracker) not in self.failed_on for c in self.capacity(kind=t.kind)))
        self.shunned <= (row(x, trackers=agg.collect(x.tracker)) for x in self.failed_on if x in self.elsewhere)
        self.on_offer <= (row(f, tasks=(taskid,), ahead=0, shunned=self.shunned[f.jobid, taskid].trackers)
                          for f in self.front(failed=True) for taskid in f.tasks)

        # Pair each page with the trackers that have room for it. If no tasks may be sent ahead, the limit for the excess is 0, so a tracker
        # needs a free slot.
        self.offer <= (row(f, trackers=trackers) for f in self.on_offer for r in self.reach(f)
                       for trackers in [tuple((excess, tracker, slots * f.ahead) for excess, tracker, slots in r.trackers
                                              if excess < slots * f.ahead and tracker not in f.shunned)] if trackers)
        # A candidate for speculation is an offer to a single tracker.
        self.offer <= (row(c, held=False, trackers=((-c.free, c.tracker, c.room - c.free),))
                       for c in self.candidate if c not in self.__runs_once)

        # Match all offers of a kind at once, so that no slot and no task is given twice.
        # The slice `[2:]` is the pool's (running, minimum, weight, most).
        self.matching <= (row(o, triples=greedy_matching((pool, share, o.rank, o.jobid, o.tasks, o.held, o.trackers)))
                          for o in self._offers_to_match()
                          for pool in [self.pool_of[o].pool] for share in [self.share[o.kind, pool][2:]])
        self.given <= (row(m, jobid=jobid, taskid=taskid, tracker=tracker, speculative=(jobid, taskid) in self.taken)
                       for m in self.matching for jobid, taskid, tracker in m.triples if tracker)
        self.passed_over <= (row(m, jobid=jobid) for m in self.matching for jobid, _, tracker in m.triples if not tracker)

    @rule
    def assignment(self) -> None:
        # Number the new attempt. All earlier attempts of a waiting task have ended without success, so their count is the next number.
        # A speculative attempt adds 1 for the attempt that still runs.
        self.tried <= (row(e, attempts=agg.count()) for e in self.ended if e.state != "SUCCEEDED")
        new = (row(g, n=self.tried[g].attempts + g.speculative, incarnation=self.tracker[g.tracker].incarnation) for g in self.given)
        # `attempt` is durable, so the row is on disk before the `launch` message is sent.
        # After a restart, the JobTracker thus knows every attempt that it has launched.
        self.attempt <+ (row(n, start=self.now) for n in new)
        self.launch <~ (row(n, partition=self.task[n].partition, maps=self.job[n].maps) for n in new)
        # Send the job's code with its first attempt on each tracker, and again if the tracker has restarted.
        # If that message gets lost, the tracker asks for the code.
        self.served <= (row(a) for a in self.attempt)
        self.job_file <~ (row(n, c) for n in new if n not in self.served for c in self.job_code(n))
