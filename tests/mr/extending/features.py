"""Features of the JobTracker as users write them, with public names only."""

from dataclasses import dataclass

from bloompy import agg, param, periodic, row, rule, table
from bloompy_mr import ExtensibleJobTracker


class Deadlines(ExtensibleJobTracker, values={"deadline_s": float}):
    """Runs the job with the earliest deadline first, and kills a job that misses its deadline."""

    deadline_check = periodic(1.0)

    @rule
    def meet_deadlines(self):
        deadlines = (row(v, time=self.active[v].submit + v.value) for v in self.job_value(name="deadline_s"))
        self.priority_of <= (row(d, priority=d.time) for d in deadlines)
        self.job_to_kill <= (row(d, reason="too late") for c in self.deadline_check for d in deadlines if c.time > d.time)


class Dependencies(ExtensibleJobTracker, values={"after": tuple[int, ...]}):
    """Starts a job when the jobs in `after` have succeeded."""

    @rule
    def wait_for_other_jobs(self):
        for v in self.job_value(name="after"):
            self.postponed <= (row(v) for other in v.value if other in self.active)
            self.job_to_kill <= (row(v, reason=f"job {other} failed") for other in v.value if self.over[other].status in ("FAILED", "KILLED"))


class Blacklist(ExtensibleJobTracker, requests={"ban": str}, queries={"banned": None}):
    """Gives no tasks to the TaskTrackers that an operator has banned."""

    always_banned = param(())
    banned = table("tracker: str", durable=True)

    @rule
    def ban_trackers(self):
        self.banned <+ (c.argument for c in self.client_call(name="ban") if c.argument in self.tracker)
        self.call_error <= (row(c, reason="no such tracker") for c in self.client_call(name="ban") if c.argument not in self.tracker)
        self.call_result <= (row(c, value=tuple(sorted(b.tracker for b in self.banned))) for c in self.client_call(name="banned"))
        self.barred <= self.banned
        self.barred <= (name for name in self.always_banned)


class Affinity(ExtensibleJobTracker, values={"on": str}):
    """Runs a job only on the TaskTracker that it names."""

    @rule
    def pin_jobs(self):
        self.barred_for <= (row(v, tracker=t.name) for v in self.job_value(name="on") for t in self.tracker if t.name != v.value)


@dataclass(frozen=True)
class Account:
    team: str
    number: int = 0


@dataclass(frozen=True)
class Bill:
    account: Account
    maps: int


class Accounting(ExtensibleJobTracker, values={"account": Account}, queries={"bill": Account}, requests={"charge": Bill}, open_to_users=["bill"]):
    """Counts the successful maps of each account."""

    used = table("account: Account -> maps: int", default=0, durable=True)

    @rule
    def charge_accounts(self):
        maps = (row(account=v.value, maps=agg.count())
                for e in self.attempt_end(kind="map", state="SUCCEEDED") for v in self.job_value((e.jobid, "account")))
        self.used <+- (row(m, maps=self.used[m].maps + m.maps) for m in maps)
        self.used <+- ((c.argument.account, self.used[c.argument.account].maps + c.argument.maps) for c in self.client_call(name="charge"))
        self.call_result <= (row(c, value=Bill(c.argument, self.used[c.argument].maps)) for c in self.client_call(name="bill"))


class Limits(ExtensibleJobTracker):
    """Limits the running jobs of each user, and remembers how jobs have ended."""

    most_jobs = param(2)
    outcome = table("jobid -> user, status")

    @rule
    def limit_jobs(self):
        for a in self.arrival:
            running = sum(1 for j in self.job(user=a.user) if j in self.active)
            if running + sum(1 for b in self.arrival(user=a.user) if b.position < a.position) >= self.most_jobs:
                self.rejection <= row(a, reason=f"{a.user} has too many jobs")
        self.outcome <+ (row(e) for e in self.job_end)


class Impatient(ExtensibleJobTracker):
    """Runs each task a second time after 20 seconds."""

    @rule
    def repeat_old_tasks(self):
        self.second_attempt <= (row(a, tracker=i.tracker) for i in self.idle for a in self.live(kind=i.kind) if self.now - a.start > 20)


class Preemption(ExtensibleJobTracker):
    """Kills the attempts of a job while a more important job is active."""

    @rule
    def preempt(self):
        self.postponed <= (row(j) for j in self.active if any(other.priority < j.priority for other in self.active))
        self.attempt_to_kill <= (row(a, reason="preempted") for a in self.live if a in self.postponed)


class Everything(Deadlines, Dependencies, Blacklist, Affinity, Accounting, Limits, Impatient, Preemption):
    """All features in one class."""
