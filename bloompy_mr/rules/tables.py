"""The tables of jobs, tasks, attempts and trackers, and the views that give their status. The small and the full JobTracker share them.

The tables follow Table 3 of Alvaro et al., "BOOM Analytics" (EuroSys 2010), but have no status columns. Each table holds one kind of
event instead: an attempt gets a row in `attempt` when it starts, and a row in `ended` when it ends. So no two rules update the same row.
Views such as `live` and `done` derive the status from these rows.

Most tables are durable. The others hold data that the TaskTrackers ("trackers") resend with their heartbeats.
An attempt is one run of a task, and `n` numbers the attempts of a task from 0.
"""

from __future__ import annotations

from bloompy import agg, param, row, rule, scratch, table
from bloompy_mr.rules.messages import Messages


class Tables(Messages):
    """The tables of every JobTracker, and the views that give the status of jobs, tasks and attempts."""

    # A job, submitted at the time `submit`, with its numbers of map and reduce tasks. Jobs with a lower `priority` run first.
    job = table("jobid: int -> name: str, user: str, priority: int, submit: float, maps: int, reduces: int", durable=True)
    # The pickled functions and the settings of a job, with their signature. The JobTracker never loads the code.
    job_code = table("jobid: int -> code: bytes, settings: bytes, signature: bytes", durable=True)
    # The output directory of a job; "" if the job writes no output.
    destination = table("jobid: int -> output: str", durable=True)
    # A job has ended at the time `finish`, as SUCCEEDED, FAILED or KILLED.
    over = table("jobid: int -> status: str, finish: float, error: str", default=("RUNNING", 0.0, ""), durable=True)
    # A task. `kind` is "map", "reduce" or "commit", and `partition` is its number among the job's tasks of that kind.
    task = table("jobid: int, taskid: int -> kind: str, partition: int", durable=True)
    # This host stores input of this map task.
    task_loc = table("jobid: int, taskid: int, host: str", durable=True)
    # An attempt was launched at the time `start`, on this `incarnation` of a tracker. A tracker gets a new incarnation at each start.
    # A speculative attempt is a second one for a task that is still running.
    attempt = table("jobid: int, taskid: int, n: int -> kind: str, tracker: str, incarnation: str, start: float, speculative: bool",
                    durable=True)
    # An attempt has ended at the time `finish`, as SUCCEEDED, FAILED or KILLED.
    ended = table("jobid: int, taskid: int, n: int -> state: str, finish: float, error: str",
                  default=("RUNNING", 0.0, ""), durable=True)
    # The latest report of an attempt, which had the number `seq`. `progress` goes from 0 to 1.
    progress = table("jobid: int, taskid: int, n: int -> seq: int, phase: str, progress: float", default=(-1, "", 0.0))
    # The final value of a counter of a successful attempt.
    counter = table("jobid: int, taskid: int, n: int, name: str -> value: int", durable=True)
    # A live tracker, as its latest heartbeat describes it. `name` is its address.
    tracker = table("name: str -> incarnation: str, host: str, data_address: str, map_slots: int, reduce_slots: int", durable=True)
    # When the last heartbeat of a live tracker arrived.
    last_seen = table("tracker: str -> time: float")

    # A job that has not ended.
    active = scratch("jobid -> priority, submit, maps, reduces")
    # An attempt that has not ended.
    live = scratch("jobid, taskid, n -> kind, tracker, incarnation, start, speculative")
    # A task that has succeeded, and its successful attempt.
    done = scratch("jobid, taskid -> n, kind, tracker, incarnation")
    # A task that is running or has succeeded, and so does not wait for a slot.
    taken = scratch("jobid, taskid")
    # How many tasks of this kind have succeeded in this job.
    finished = scratch("jobid, kind -> tasks", default=0)
    # An attempt of this task has failed on this tracker.
    failed_on = scratch("jobid, taskid, tracker")
    # How many attempts of this task have failed. Killed attempts do not count.
    failures = scratch("jobid, taskid -> attempts", default=0)

    # A job fails when this many attempts of one of its tasks have failed.
    max_attempts = param(4)

    @rule
    def standing(self) -> None:
        # Jobs and attempts are running as long as no row records their end.
        self.active <= (row(j) for j in self.job if j not in self.over)
        self.live <= (a for a in self.attempt if a not in self.ended)
        # The status of a task follows from its attempts.
        # A successful map attempt is killed later if its output is lost.
        # Its task then leaves `done` and `taken`, and so waits for a slot again.
        self.done <= (row(self.attempt[e]) for e in self.ended(state="SUCCEEDED"))
        self.taken <= (row(a) for a in self.live)
        self.taken <= (row(d) for d in self.done)
        self.finished <= (row(d, tasks=agg.count()) for d in self.done)
        self.failed_on <= (row(self.attempt[e]) for e in self.ended(state="FAILED"))
        self.failures <= (row(e, attempts=agg.count()) for e in self.ended(state="FAILED"))
