"""Delay scheduling: a job waits a little for a slot near its input (Zaharia et al., EuroSys'10 §3). It goes with every policy.

If a job is next, but has no map task near the free slot, it lets other jobs go first. After `locality_wait_s`, it takes any slot, until
it gets one near its input again. Its clock runs from the first time that it was passed over. In each pool, only the clock of the first
held job starts. Tasks that have failed do not wait.
"""

from __future__ import annotations

from bloompy import param, row, rule, scratch, table
from bloompy_mr.rules.fcfs import Fcfs


class Delay(Fcfs):
    """Waiting for locality."""

    locality_wait_s = param(3.0)

    # `held` does not read the clock: else each tick would order the queues again.
    skipped = table("jobid: int -> since: float, too_long: bool", default=(0.0, False))
    near = scratch("jobid")

    @rule
    def delaying(self) -> None:
        self.held <= (row(j, kind="map") for j in self.active if self.task_loc(jobid=j.jobid) and not self.skipped[j].too_long)
        self.near <= (row(g) for g in self.given if (g.jobid, g.taskid, self.tracker[g.tracker].host) in self.task_loc)
        self.skipped <+ (row(p, since=self.now, too_long=False) for p in self.passed_over if p not in self.skipped and p not in self.near)
        self.skipped <+- (row(s, too_long=True) for s in self.skipped(too_long=False)
                          if self.now - s.since >= self.locality_wait_s and s not in self.near)
        self.skipped <- (s for s in self.skipped if s in self.near or s not in self.active)
