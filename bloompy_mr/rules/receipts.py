"""Keeps a resent submission from becoming a second job after the first has been retired, and tells its client how the job ended.

A client resends a submission until it gets a reply, which may take any time. So a retired job leaves a small receipt, and keeps its row in
`submission` for as long. Receipts cannot stay for ever. When the JobTracker drops one, it moves its *horizon* up to the time at which the
client signed that job. An unknown submission from before the horizon may be a copy, so the JobTracker rejects it.
"""

from __future__ import annotations

from bloompy import agg, param, row, rule, scratch, table
from bloompy_mr.jobs.client_protocol import shown
from bloompy_mr.jobs.job_signing import terms_of
from bloompy_mr.rules.jobs import Jobs

KEEP_RECEIPTS_S = 86_400.0
"""How long a receipt stays after its job was retired, or after the last copy of its submission has arrived."""
OUTDATED = (
    "the submission is older than the JobTracker's records, so it may have run already; "
    "check its output and the clock of this machine, and submit it again if needed"
)


class Receipts(Jobs):
    """Remembers the submissions and the outcomes of retired jobs, in bounded memory."""

    # How many receipts stay at most.
    keep_receipts = param(10_000)

    # The receipt of a retired job, which its client signed at `signed_at`. `used` is the time of the retirement, or of the last copy.
    # The other columns are those of the job's final `job_status`.
    job_receipt = table("jobid: int -> signed_at: float, used: float, name: str, status: str, submit: float, finish: float, error: str, "
                        "maps: int, maps_done: int, reduces: int, reduces_done: int, states: tuple, counters: tuple", durable=True)
    # The latest `signed_at` of all dropped receipts.
    receipt_horizon = table("-> signed_at: float", default=0.0, durable=True)

    # A job that gets its receipt in this tick.
    receipt_due = scratch("jobid -> signed_at")
    # The least `used` of all receipts. With it, most sweeps need not read them.
    oldest_receipt = scratch("-> used")
    # How many receipts were used later than this one. It is computed only when there are too many.
    receipt_rank = scratch("jobid -> later")
    # A receipt that is dropped in this tick.
    dropped_receipt = scratch("jobid")

    @rule
    def issue_job_receipts(self) -> None:
        # A job is in `retired` at each sweep while it is listed, but it has its code only the first time.
        self.receipt_due <= (row(c, signed_at=terms_of(c.settings).signed_at or 0.0) for r in self.retired for c in self.job_code(r))
        self.asked <= (row(d) for d in self.receipt_due)
        self.job_receipt <+- (row(d, j, self.over[j], used=self.now, states=self.all_states[j].pairs, counters=shown(self.totals[j].pairs),
                                  maps_done=self.finished[j.jobid, "map"].tasks, reduces_done=self.finished[j.jobid, "reduce"].tasks)
                              for d in self.receipt_due for j in self.job(d))

    @rule
    def answer_from_job_receipts(self) -> None:
        # `jobs.py` answers a copy with the number of its job. The client then asks for the status, and gets the whole final one.
        self.job_receipt <+- (row(r, used=self.now) for s in self.submit for x in self.submission(s) for r in self.job_receipt(x)
                              if r not in self.dropped_receipt)
        self.answered_by_receipt <= (row(q) for q in self.ask_status
                                     if q in self.job_receipt and self.submission(client=q.client, jobid=q.jobid))
        self.job_status <~ (row(q, r, map_progress=r.maps_done / max(r.maps, 1), reduce_progress=r.reduces_done / max(r.reduces, 1))
                            for q in self.ask_status if q in self.answered_by_receipt for r in self.job_receipt(q))

    @rule
    def drop_job_receipts(self) -> None:
        self.oldest_receipt <= (agg.min(r.used) for r in self.job_receipt)
        self.dropped_receipt <= (row(r) for s in self.sweep for o in self.oldest_receipt if s.time - o.used > KEEP_RECEIPTS_S
                                 for r in self.job_receipt if s.time - r.used > KEEP_RECEIPTS_S)
        # Drop a tenth more than needed, so that a busy JobTracker does not sort its receipts at each sweep.
        self.receipt_rank <= (row(r, later=agg.rank((-r.used, -r.jobid))) for s in self.sweep if len(self.job_receipt) > self.keep_receipts
                              for r in self.job_receipt)
        self.dropped_receipt <= (row(r) for r in self.receipt_rank if r.later >= 0.9 * self.keep_receipts)
        self.job_receipt <- self.dropped_receipt
        self.submission <- (s for d in self.dropped_receipt for s in self.submission(jobid=d.jobid))
        # The horizon stays in the past. Otherwise one client whose clock is far ahead could lock out all others.
        self.receipt_horizon <+- (agg.max(max(min(r.signed_at, r.used), self.receipt_horizon.signed_at))
                                  for d in self.dropped_receipt for r in self.job_receipt(d))

    @rule
    def reject_outdated_submissions(self) -> None:
        # Jobs from before 0.4.0 do not say when they were signed, so only receipts keep them from being submitted again.
        self.outdated_submission <= (row(s) for s in self.submit for h in self.receipt_horizon
                                     if s not in self.submission and s not in self.forged
                                     for signed_at in [terms_of(s.settings).signed_at]
                                     if signed_at is not None and signed_at <= h.signed_at)
        self.submitted <~ (row(s, jobid=0, error=OUTDATED) for s in self.submit if s in self.outdated_submission and s not in self.refused)
