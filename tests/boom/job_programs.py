"""Small JobTrackers for the tests. Processes import them from here."""

from bloompy import invariant, row, rule
from bloompy_mr.boom import BoomJobTracker, LatePolicy


class Jobs(LatePolicy, BoomJobTracker):
    pass


class Watched(BoomJobTracker, LatePolicy):
    @invariant
    def one_attempt_commits_at_a_time(self):
        (g for g in self.grant if g in self.live and self.has_rival(g))

    @invariant
    def no_tracker_is_overbooked(self):
        (c for c in self.capacity if len(self.live(tracker=c.tracker, kind=c.kind)) > c.slots)

    @invariant
    def a_successful_job_has_all_its_tasks(self):
        (t for o in self.over(status="SUCCEEDED") for t in self.task(jobid=o.jobid) if t not in self.done)


class Reckless(Watched):
    """Offers each task to each tracker at all times, so attempts race for everything."""

    @rule
    def offer_everything(self):
        self.option <= (row(t, tracker=tracker.name) for t in self.task for tracker in self.tracker)
