"""The tables and views that the full JobTracker adds to those of `tables.py`, and that several of its rule files share."""

from __future__ import annotations

from bloompy import row, rule, scratch, table
from bloompy_mr.jobs.client_protocol import WAITING
from bloompy_mr.rules.tables import Tables

TASKS_PER_PIECE = 256
"""The tasks of a large job enter the queues, leave them, and are deleted in pieces of this size, one piece in each tick."""


class Relations(Tables):
    """The shared tables and views of the full JobTracker."""

    # A job that gives partial results before all its maps are done.
    eager = table("jobid: int", durable=True)
    # A job that is one step of a `Flow`. `run` identifies the run of the flow, and `fills` names the collections that the job computes.
    flow = table("jobid: int -> run: str, fills: tuple", durable=True)
    # When an attempt last reported that it was waiting for a slot at its tracker.
    waited = table("jobid: int, taskid: int, n: int -> until: float", default=0.0)
    # Why a task got a speculative attempt at the time `start`: its attempt `n` had this `progress`, and needed `time_left` more seconds.
    slowness = table("jobid: int, taskid: int, start: float -> n: int, progress: float, time_left: float",
                     default=(-1, 0.0, 0.0), durable=True)
    # A reduce attempt has produced a partial result at this `time`. `phase` says how many maps that result covers.
    answered = table("jobid: int, taskid: int, n: int, phase: str -> time: float", durable=True)
    # The JobTracker restarted at this time, or came back from a long stall. It is still waiting for the trackers that it knew before to
    # report again (see `trackers.py`).
    recovering = table("-> since: float")
    # A tracker that gets no maps and no reduces, because it can't exchange map output with the others (see `cut_off_trackers.py`).
    _cut_off_tracker = table("tracker: str")
    # An attempt of an active job has ended at this `time`, because its file system did not answer (see `outages.py`).
    _unserved_attempt = table("jobid: int, taskid: int, n: int -> time: float")

    # An attempt that has been reported, and whether it `waits` for a slot. Unlike `progress`, this rarely changes with a heartbeat.
    reported_attempt = scratch("jobid, taskid, n -> waits", default=False)

    # This attempt succeeds in this tick. `attempts.py` fills it.
    success = scratch("jobid, taskid, n")
    # An ended job whose code is deleted in this tick. So are its tasks, or the first piece of them. `jobs.py` fills it.
    retired = scratch("jobid")
    # A task of a retired job that is deleted in this tick, with its attempts. `jobs.py` fills it.
    retired_task = scratch("jobid, taskid")

    @rule
    def standing(self) -> None:
        super().standing()
        self.reported_attempt <= (row(p, waits=p.phase == WAITING) for p in self.progress)
