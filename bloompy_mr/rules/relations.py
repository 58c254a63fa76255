"""The state of the JobTracker (EuroSys'10 Table 3), and the views of it that several rule files share.

Facts are kept apart by how they change: an attempt is written once when it starts and once when it ends, so that no two
rules ever update one row; what the paper keeps in status columns follows from these facts by views.
A fact is durable unless the trackers repeat it with their heartbeats.
"""

from __future__ import annotations

from bloompy import agg, param, row, rule, scratch, table
from bloompy_mr.rules.messages import Messages


class Relations(Messages):
    """Tables of the JobTracker and the views that say how things stand."""

    job = table("jobid: int -> name: str, user: str, priority: int, submit: float, maps: int, reduces: int", durable=True)
    job_code = table("jobid: int -> code: bytes, settings: bytes, signature: bytes", durable=True)
    destination = table("jobid: int -> output: str", durable=True)
    eager = table("jobid: int", durable=True)                                                            # answers before all maps are done
    flow = table("jobid: int -> run: str, fills: tuple", durable=True)                                   # whose step it is
    over = table("jobid: int -> status: str, finish: float, error: str", default=("RUNNING", 0.0, ""), durable=True)
    task = table("jobid: int, taskid: int -> kind: str, partition: int", durable=True)                   # map | reduce | commit
    task_loc = table("jobid: int, taskid: int, host: str", durable=True)
    attempt = table("jobid: int, taskid: int, n: int -> kind: str, tracker: str, incarnation: str, start: float, speculative: bool",
                    durable=True)
    ended = table("jobid: int, taskid: int, n: int -> state: str, finish: float, error: str",            # SUCCEEDED | FAILED | KILLED
                  default=("RUNNING", 0.0, ""), durable=True)
    progress = table("jobid: int, taskid: int, n: int -> seq: int, phase: str, progress: float", default=(-1, "", 0.0))
    waited = table("jobid: int, taskid: int, n: int -> until: float", default=0.0)                       # for a slot
    slowness = table("jobid: int, taskid: int, start: float -> n: int, progress: float, time_left: float",   # why one was begun then
                     default=(-1, 0.0, 0.0), durable=True)
    answered = table("jobid: int, taskid: int, n: int, phase: str -> time: float", durable=True)         # early
    counter = table("jobid: int, taskid: int, n: int, name: str -> value: int", durable=True)
    tracker = table("name: str -> incarnation: str, host: str, data_address: str, map_slots: int, reduce_slots: int", durable=True)
    recovering = table("-> since: float")                                                                # from a restart; see `trackers`

    active = scratch("jobid -> priority, submit, maps, reduces")
    live = scratch("jobid, taskid, n -> kind, tracker, incarnation, start, speculative")
    done = scratch("jobid, taskid -> n, kind, tracker, incarnation")
    taken = scratch("jobid, taskid")
    finished = scratch("jobid, kind -> tasks", default=0)
    failed_on = scratch("jobid, taskid, tracker")
    failures = scratch("jobid, taskid -> attempts", default=0)

    success = scratch("jobid, taskid, n")   # in this tick
    retired = scratch("jobid")              # in this tick: what is known of it goes

    max_attempts = param(4)

    @rule
    def standing(self) -> None:
        self.active <= (row(j) for j in self.job if j not in self.over)
        self.live <= (a for a in self.attempt if a not in self.ended)
        self.done <= (row(self.attempt[e]) for e in self.ended(state="SUCCEEDED"))
        self.taken <= (row(a) for a in self.live)
        self.taken <= (row(d) for d in self.done)
        self.finished <= (row(d, tasks=agg.count()) for d in self.done)
        self.failed_on <= (row(self.attempt[e]) for e in self.ended(state="FAILED"))
        self.failures <= (row(e, attempts=agg.count()) for e in self.ended(state="FAILED"))
