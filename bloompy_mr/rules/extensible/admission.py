"""Shows submissions and the values of jobs to a subclass, and lets it reject submissions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from bloompy import agg, row, rule, scratch
from bloompy_mr.jobs.authorization import ban
from bloompy_mr.jobs.job_signing import refusal
from bloompy_mr.jobs.user_values import TypedValues, values_in
from bloompy_mr.rules.users import Users


class Admission(Users):
    """Converts the values of each job to their declared types, and rejects the submissions in `rejection`."""

    __job_values__: ClassVar[Mapping[str, Any]] = {}
    """The type of each value that a job may carry, by name."""

    # To read: a valid, new submission of this tick. `position` numbers these submissions from 0, in the order in which they become jobs.
    arrival = scratch("client, reqid -> position, name, user, priority, maps, reduces")
    # To read: a value of a submission in `arrival`.
    arrival_value = scratch("client, reqid, name -> value")
    # To read: a value of a job. It stays until the job is retired.
    job_value = scratch("jobid, name -> value")
    # To fill: this submission must not become a job. The client gets the reason.
    rejection = scratch("client, reqid, reason")

    # A signed and permitted submission that is not a retry, with its values as (name, value) pairs, and what is wrong with them.
    screened_submission = scratch("client, reqid -> pairs, faults")

    def typed_job_values(self, settings: bytes) -> TypedValues:
        """Return the values in the settings of a job."""
        return values_in(settings, self.__job_values__)

    @rule
    def screen_submissions(self) -> None:
        # These are the submissions that `jobs.py` and `users.py` do not refuse. Reading `refused` instead would make a cycle.
        self.screened_submission <= (row(s, pairs=pairs, faults=faults) for s in self.submit if s not in self.submission
                                     if s not in self.outdated_submission
                                     if not refusal(s in self.forged, s.settings, s.maps, s.reduces, s.hosts)
                                     if not ban(self.submitters, s.client, s.settings)
                                     for pairs, faults in [self.typed_job_values(s.settings)])
        self.arrival <= (row(s, position=agg.rank((s.client, s.reqid))) for s in self.submit if self.screened_submission[s].faults == ())
        self.arrival_value <= (row(a, name=name, value=value) for a in self.arrival for name, value in self.screened_submission[a].pairs)
        self.rejection <= (row(s, reason=fault) for s in self.screened_submission for fault in s.faults)
        self.refused <= (row(r, error="; ".join(agg.collect(str(r.reason)))) for r in self.rejection if r in self.screened_submission)

    @rule
    def read_values_of_jobs(self) -> None:
        # Every JobTracker stores the settings. So a job has its values even if a JobTracker without the subclass has accepted it.
        self.job_value <= (row(c, name=name, value=value) for c in self.job_code for name, value in self.typed_job_values(c.settings).pairs)
