"""The lifecycle of a job at the JobTracker: submission, end, status reports, and deletion. `tables.py` declares the tables.

A job has one map task for each split of its input, and any number of reduce tasks. A job that writes output also has a final "commit" task,
which publishes the output (see `bloompy_mr.io.output_commit`). Such a job succeeds only when its commit task does.
"""

from __future__ import annotations

from bloompy import agg, param, periodic, row, rule, scratch, table
from bloompy.base.human_readable_text import counted
from bloompy_mr.jobs.client_protocol import FINAL, outpaced, shown
from bloompy_mr.jobs.job_signing import is_forged, refusal, terms_of
from bloompy_mr.rules.relations import TASKS_PER_PIECE, Relations


class Jobs(Relations):
    """Accepts jobs, decides when they end, answers the requests of clients, and deletes jobs some time after their end."""

    # The secret of the cluster. The JobTracker rejects jobs that are not signed with it.
    secret = param(b"", private=True)
    # Another secret that the JobTracker accepts, while the cluster changes its secret.
    second_secret = param(b"", private=True)
    # Job numbers begin after this number.
    first_job = param(0)
    # How many seconds after the end of a job the JobTracker deletes its tasks and attempts.
    retire_s = param(600.0)
    # How many of the newest jobs stay in the job list after their tasks have been deleted.
    keep_jobs = param(100)

    # The highest job number given so far.
    last_job = table("-> jobid: int", default=0, durable=True)
    # The request `reqid` of this client has created this job. A retry of the request gets the same job. `receipts.py` deletes the row.
    submission = table("client: str, reqid: int -> jobid: int", durable=True)
    # The timer for deleting ended jobs.
    sweep = periodic(5.0)

    # A submission of this tick whose signature is wrong.
    forged = scratch("client, reqid")
    # A submission of this tick that is invalid or not permitted, and the reason.
    refused = scratch("client, reqid -> error")
    # A submission of this tick that may be the copy of a forgotten one. `receipts.py` fills this collection, and replies.
    outdated_submission = scratch("client, reqid")
    # A valid submission that is not a retry, with the settings that the JobTracker stores in tables.
    wanted = scratch("client, reqid -> output, early, run, fills")
    # A submission in `wanted` whose output directory belongs to the running job `jobid`.
    contested = scratch("client, reqid -> jobid")
    # A submission that becomes the job `jobid` in this tick.
    new_job = scratch("client, reqid -> jobid")
    # A reason to end a job in this tick. If a job has several, the one with the lowest `rank` counts.
    job_ending = scratch("jobid, rank, status, error")
    # The reason with the lowest rank in `job_ending`, as (rank, status, error).
    job_verdict = scratch("jobid -> ending")
    # How many jobs are newer than this job.
    newer = scratch("jobid -> jobs")
    # How many rows a job has in `task`.
    stored_tasks = scratch("jobid -> tasks", default=0)

    # A client asks for the status of this job in this tick.
    asked = scratch("jobid")
    # This client may not see this job, and gets the same replies as for an unknown job. `users.py` fills this collection.
    foreign = scratch("client, jobid")
    # A client asks for the status of its own retired job. `receipts.py` fills this collection, and replies.
    answered_by_receipt = scratch("client, reqid")
    # A running task that has reported, and the progress of its most advanced attempt.
    underway = scratch("jobid, taskid -> kind, progress")
    # The sum of the progress in `underway`, for the job's tasks of one kind.
    work = scratch("jobid, kind -> progress", default=0.0)
    # How many attempts of a job are in this state. The extra state SPECULATIVE counts all speculative attempts.
    states = scratch("jobid, state -> attempts")
    # For a job in `asked`, its rows of `states` as (state, attempts) pairs.
    all_states = scratch("jobid -> pairs", default=())
    # The sum of one counter over the successful attempts of a job.
    total = scratch("jobid, name -> value")
    # For a job in `asked`, its rows of `total` as (name, value) pairs.
    totals = scratch("jobid -> pairs", default=())

    @rule
    def submission_of_jobs(self) -> None:
        # Check the signature first. `refusal` parses the settings only if they are signed.
        self.forged <= (row(s) for s in self.submit if is_forged(self.secret, s.code, s.settings, s.signature, self.second_secret))
        self.refused <= (row(s, error=error) for s in self.submit
                         for error in [refusal(s in self.forged, s.settings, s.maps, s.reduces, s.hosts)] if error)
        self.wanted <= (row(s, output=x.output, early=x.early, run=x.run, fills=x.fills) for s in self.submit
                        if s not in self.submission and s not in self.refused and s not in self.outdated_submission
                        for x in [terms_of(s.settings)])
        # Reject a job that would write to the output directory of a running job.
        self.contested <= (row(w, jobid=agg.min(d.jobid)) for w in self.wanted for d in self.destination(output=w.output)
                           if w.output and d in self.active)
        # Number the new jobs. `agg.rank` gives different numbers to the submissions of one tick.
        # Of several submissions for one output, only the first counts. The others get their rejection when they are resent.
        self.new_job <= (row(w, jobid=max(self.last_job.jobid, self.first_job) + 1 + agg.rank((w.client, w.reqid)))
                         for w in self.wanted if w not in self.contested
                         if not any(x.output and (x.client, x.reqid) < (w.client, w.reqid) for x in self.wanted(output=w.output)))
        self.last_job <+- (agg.max(n.jobid) for n in self.new_job)

        # Store each new job with its tasks: first the maps, then the reduces, then the commit task.
        new = (row(s, n, self.wanted[n]) for n in self.new_job for s in self.submit(client=n.client, reqid=n.reqid))
        for n in new:
            self.submission <+ row(n)
            self.job <+ row(n, submit=self.now)
            self.job_code <+ row(n)
            self.destination <+ row(n)
            if n.early:
                self.eager <+ row(n)
            if n.run:
                self.flow <+ row(n)
            self.task <+ (row(n, taskid=taskid, kind="map", partition=taskid) for taskid in range(n.maps))
            self.task <+ (row(n, taskid=n.maps + partition, kind="reduce", partition=partition) for partition in range(n.reduces))
            if n.output:
                self.task <+ row(n, taskid=n.maps + n.reduces, kind="commit", partition=0)
            self.task_loc <+ (row(n, taskid=taskid, host=host) for taskid, hosts in enumerate(n.hosts) for host in hosts)

        # Reply to new jobs, to retries, and to rejected submissions. The tables are durable, so a job is on disk before its reply is sent.
        self.submitted <~ (row(n, error="") for n in new)
        self.submitted <~ (row(s, jobid=self.submission[s].jobid, error="") for s in self.submit)
        # An accepted job stays accepted, even if the JobTracker has restarted with other options that would reject its copy.
        self.submitted <~ (row(s, jobid=0, error=self.refused[s].error) for s in self.submit if s not in self.submission)
        self.submitted <~ (row(s, jobid=0, error=f"job {c.jobid} is running, and writes to the same directory, {self.wanted[c].output}")
                             for s in self.submit for c in self.contested(s))

    @rule
    def end_of_jobs(self) -> None:
        # A job succeeds when its commit task is done. A job without output succeeds when all its maps are done.
        self.job_ending <= (row(j, rank=0, status="SUCCEEDED", error="") for j in self.active if (j.jobid, "commit") in self.finished)
        self.job_ending <= (row(j, rank=0, status="SUCCEEDED", error="") for j in self.active
                            if self.destination(jobid=j.jobid, output="") and self.finished[j.jobid, "map"].tasks == j.maps)
        # A job fails when one task has failed `max_attempts` times. It fails at once if an attempt reports that a retry is useless (FINAL).
        self.job_ending <= (row(f, rank=1, status="FAILED",
                                error=f"task {f.taskid} failed {counted(f.attempts, 'time')}; one error was:\n{e.error}")
                            for f in self.failures if f.attempts >= self.max_attempts and f in self.active
                            for e in self.ended(jobid=f.jobid, taskid=f.taskid, state="FAILED"))
        self.job_ending <= (row(r, rank=1, status="FAILED") for r in self.report(state="FAILED", phase=FINAL)
                            if r in self.live and r in self.active)
        self.job_ending <= (row(k, rank=2, status="KILLED", error="killed by " + k.client)
                            for k in self.kill_job if k in self.active and k not in self.foreign)
        # Several reasons can apply in the same tick. The ranks put success before failure, and failure before a kill.
        self.job_verdict <= (row(e, ending=agg.min((e.rank, e.status, e.error))) for e in self.job_ending)
        self.over <+ (row(v, status=status, finish=self.now, error=error) for v in self.job_verdict for rank, status, error in [v.ending])

        # Reply to requests to kill a job, and carry out changes of priority.
        self.job_killed <~ (row(k, known=k in self.job and k not in self.foreign) for k in self.kill_job)
        self.job <+- (row(self.job[p], priority=p.priority) for p in self.set_priority if p in self.active and p not in self.foreign)
        self.priority_set <~ (row(p, known=p in self.active and p not in self.foreign) for p in self.set_priority)

        # When a job ends, tell the trackers that ran its attempts to delete its files.
        involved = (row(tracker=a.tracker, jobid=a.jobid) for a in self.attempt)
        self.forget_job <~ (row(a) for o in self.over for a in involved if a.jobid == o.jobid and a.tracker in self.tracker)
        # If a tracker reports an unknown job, tell it to delete that job's files too. The job may come from an earlier JobTracker at this
        # address.
        self.forget_job <~ (row(r) for r in self.report if r not in self.job)

    @rule
    def status_of_jobs(self) -> None:
        # `states`, `total` and `work` are updated incrementally. So the cost of a status request does not grow with the number of tasks.
        self.states <= (row(e, attempts=agg.count()) for e in self.ended if self.attempt[e].kind != "commit")
        self.states <= (row(a, state="RUNNING", attempts=agg.count()) for a in self.live
                        if a.kind != "commit" and not self.reported_attempt[a].waits)
        self.states <= (row(a, state="SPECULATIVE", attempts=agg.count()) for a in self.attempt(speculative=True))
        # Only the counters of each task's successful attempt count.
        self.total <= (row(c, value=agg.sum(c.value)) for c in self.counter if self.done[c].n == c.n)
        # The progress of a running task is that of its most advanced attempt.
        self.underway <= (row(a, progress=agg.max(p.progress)) for p in self.progress if p.progress > 0
                          for a in self.live(p) if a not in self.done)
        self.work <= (row(u, progress=agg.sum(u.progress)) for u in self.underway)

        # Compute the rest only for the jobs that clients ask about.
        self.asked <= (row(q) for q in self.ask_status)
        self.all_states <= (row(s, pairs=agg.collect((s.state, s.attempts))) for q in self.asked for s in self.states(jobid=q.jobid))
        self.totals <= (row(t, pairs=agg.collect((t.name, t.value))) for q in self.asked for t in self.total(jobid=q.jobid))

        # The progress of a job is the share of its tasks that are done, plus the partial work of the running ones.
        self.job_status <~ (row(q, j, self.over[j], states=self.all_states[j].pairs, counters=shown(self.totals[j].pairs),
                                maps_done=maps, map_progress=(maps + self.work[j.jobid, "map"].progress) / max(j.maps, 1),
                                reduces_done=reduces, reduce_progress=(reduces + self.work[j.jobid, "reduce"].progress) / max(j.reduces, 1))
                            for q in self.ask_status if q not in self.foreign and q not in self.answered_by_receipt for j in self.job(q)
                            for maps, reduces in [(self.finished[j.jobid, "map"].tasks, self.finished[j.jobid, "reduce"].tasks)])
        # A job that does not exist, or that the client may not see, has the status UNKNOWN.
        self.job_status <~ ((q.client, q.jobtracker, q.reqid, q.jobid, "", "UNKNOWN", 0.0, 0.0, "", 0, 0, 0.0, 0, 0, 0.0, (), ())
                            for q in self.ask_status if (q not in self.job or q in self.foreign) and q not in self.answered_by_receipt)

    @rule
    def lists(self) -> None:
        # Each list has two statements. An aggregate over no rows yields no row, so the second statement sends the empty list.
        self.job_list <~ (row(q, jobs=agg.collect((j.jobid, j.name, j.user, j.priority, j.submit, o.status, o.finish)))
                          for q in self.ask_jobs for j in self.job if (q.client, j.jobid) not in self.foreign for o in [self.over[j]])
        self.job_list <~ (row(q, jobs=()) for q in self.ask_jobs if len(self.job) == len(self.foreign(client=q.client)))
        # The requests of one tick share the list of a job. `outpaced` returns a text that explains why a speculative attempt was started.
        listed = (row(jobid=q.jobid) for q in self.ask_attempts if q not in self.foreign)
        attempts = (row(j, attempts=agg.collect((a.taskid, a.n, a.kind, a.tracker, a.start, a.speculative, e.state, e.finish,
                                                 outpaced(s.n, s.progress, s.time_left))))
                    for j in listed for a in self.attempt(jobid=j.jobid) for e in [self.ended[a]] for s in [self.slowness[a]])
        self.attempt_list <~ (row(q, x) for q in self.ask_attempts if q not in self.foreign for x in attempts if x.jobid == q.jobid)
        self.attempt_list <~ (row(q, attempts=()) for q in self.ask_attempts if q in self.foreign or not self.attempt(jobid=q.jobid))
        # The log of an attempt is at its tracker. The address is "" if that tracker is no longer alive.
        logged = (row(jobid=q.jobid) for q in self.ask_logs if q not in self.foreign)
        logs = (row(j, logs=agg.collect((a.taskid, a.n, a.kind, a.tracker, e.state,
                                         self.tracker[a.tracker].data_address if a.tracker in self.tracker else "")))
                for j in logged for a in self.attempt(jobid=j.jobid) for e in [self.ended[a]])
        self.log_list <~ (row(q, x) for q in self.ask_logs if q not in self.foreign for x in logs if x.jobid == q.jobid)
        self.log_list <~ (row(q, logs=()) for q in self.ask_logs if q in self.foreign or not self.attempt(jobid=q.jobid))

    @rule
    def retirement(self) -> None:
        # Delete a job's code, tasks, attempts and counters `retire_s` seconds after the job has ended.
        self.retired <= (row(o) for s in self.sweep for o in self.over if s.time - o.finish > self.retire_s)
        self.job_code <- self.retired
        self.destination <- self.retired
        self.eager <- self.retired

        # Each retired job loses a piece of its tasks at once. The rest follows job by job, also after a restart.
        # The highest numbers go first, so the count of a job's tasks says which are left.
        self.stored_tasks <= (row(t, tasks=agg.count()) for t in self.task)
        leftover = (row(jobid=agg.min(s.jobid)) for s in self.stored_tasks if s in self.over and s not in self.job_code)
        self.retired_task <= ((r.jobid, taskid) for r in self.retired for taskid in range(self.stored_tasks[r].tasks)[-TASKS_PER_PIECE:])
        self.retired_task <= ((r.jobid, taskid) for r in leftover for taskid in range(self.stored_tasks[r].tasks)[-TASKS_PER_PIECE:])
        self.task <- self.retired_task
        for t in self.retired_task:
            self.task_loc <- (x for x in self.task_loc(jobid=t.jobid, taskid=t.taskid))
            self.slowness <- (s for s in self.slowness(jobid=t.jobid, taskid=t.taskid))
            self.answered <- (a for a in self.answered(jobid=t.jobid, taskid=t.taskid))
            self.counter <- (c for c in self.counter(jobid=t.jobid, taskid=t.taskid))
            for a in self.attempt(jobid=t.jobid, taskid=t.taskid):
                self.attempt <- row(a)
                self.ended <- row(a)
                self.progress <- row(a)
                self.waited <- row(a)

        # The newest `keep_jobs` jobs keep their name, status and times.
        # Count the newer jobs instead of subtracting job numbers, because a restart can leave a gap in the numbers.
        self.newer <= (row(j, jobs=agg.rank(-j.jobid)) for j in self.job)
        newest = (row(jobid=n.jobid) for n in self.newer if n.jobs < self.keep_jobs)
        forgotten = (r for r in self.retired if r.jobid not in newest and self.stored_tasks[r].tasks <= TASKS_PER_PIECE)
        self.job <- forgotten
        self.over <- forgotten
        self.flow <- forgotten
