"""How a TaskTracker keeps apart two jobs with the same number.

A JobTracker reuses numbers if it has lost its store, or has an older copy. The settings of two jobs always differ, since they hold a nonce.
"""

from __future__ import annotations

from bloompy import interface, row, rule, scratch, table
from bloompy_mr.rules.cleaning_slots import CleaningSlots

SUPERSEDED = "the TaskTracker still had an earlier job with this number"


class ReusedNumberSlots(CleaningSlots):
    """Drops all that a TaskTracker has of a job, once the file of another job arrives with its number."""

    # Input: this JobTracker has a new connection, so it may have restarted.
    connected = interface.input("jobtracker: str")
    # The file of this job is older than the latest connection.
    unconfirmed = table("jobid: int")
    # The file of another job replaces that of this job in this tick. The pool kills the job's workers when this row appears.
    superseded = scratch("jobid")
    # This attempt had the file of a job that was superseded in the last tick.
    abandoned = scratch("jobid, taskid, n")

    @rule
    def confirmations(self) -> None:
        # The JobTracker sends a job's file only with the first launch. If that gets lost, we would never miss the new file.
        self.unconfirmed <+ (row(f) for c in self.connected for f in self.held_file
                             if not self.job_file(jobid=f.jobid) and not self.forget_job(jobid=f.jobid))
        self.ask_job_file <~ (row(x, jobtracker=self.jobtracker) for x in self.launch if x not in self.job_file
                              if x in self.unconfirmed or (self.connected and x in self.held_file))
        self.unconfirmed <- (row(f) for f in self.job_file)
        self.unconfirmed <- (row(f) for f in self.forget_job)

    @rule
    def superseded_jobs(self) -> None:
        self.superseded <= (row(f) for f in self.job_file for h in self.held_file(f) if h.settings != f.settings)
        self.known_output <- (k for s in self.superseded for k in self.known_output(jobid=s.jobid))
        outdated = (a for s in self.superseded for a in self.assigned(jobid=s.jobid))
        self.assigned <- outdated
        # The JobTracker may take such an attempt for one of the new job. So the heartbeats report its failure, until it is released.
        # That begins a tick later, when no report of a worker can change `said` any more.
        self.abandoned <+ (row(a) for a in outdated)
        self.said <+- (row(s, state="FAILED", phase="", error=SUPERSEDED) for a in self.abandoned for s in self.said(a))
