"""A job queue with leases and fencing tokens. If a worker doesn't finish its job in time, the next worker gets that job."""

from typing import NamedTuple

from bloompy import Bloom, expired, invariant, operation, param, row, rule, table


class Lease(NamedTuple):
    job: str
    payload: str
    token: int


class LeaseLost(Exception):
    """The job has gone back into the queue."""


class Queue(Bloom):
    lease_s = param(5.0)
    # The last place in the queue or token that was issued.
    counter = table("-> last: int", default=0, durable=True)
    # The job waits for a worker.
    ready = table("job: str -> place: int, payload: str", durable=True)
    # A worker has leased the job.
    running = table("job: str -> place: int, payload: str, worker: str, token: int", durable=True, ttl_s=lease_s)
    # Its lease ends in this tick.
    overdue = expired(running)
    # The job is finished.
    done = table("job: str -> token: int, result: str", durable=True, public=True)

    @operation
    def submit(self, job: str, payload: str) -> None:
        """Add a job, unless it is known."""
        if job not in self.ready and job not in self.running and job not in self.done:
            self.ready <+ (job, self.counter.last + 1, payload)
            self.counter <+- (self.counter.last + 1,)

    @operation
    def claim(self, worker: str) -> Lease | None:
        """Lease the oldest job, if there is one."""
        if not self.ready:
            return None
        oldest = min(self.ready, key=lambda r: r.place)
        token = max(self.counter.last + 1, int(self.now * 1e6))
        self.counter <+- (token,)
        self.ready <- oldest
        self.running <+ row(oldest, worker=worker, token=token)
        return Lease(oldest.job, oldest.payload, token)

    @operation
    def finish(self, job: str, token: int, result: str) -> None:
        """Store the result of a leased job."""
        if not self.running(job=job, token=token):
            raise LeaseLost(f"{job} is not leased with token {token}")
        self.running <- (job,)
        self.done <+ (job, token, result)

    @operation
    def look(self, job: str) -> str:
        """Return the state of a job."""
        return "done" if job in self.done else "running" if job in self.running else "ready" if job in self.ready else "unknown"

    @operation
    def count(self) -> tuple[int, int, int]:
        """Return how many jobs are ready, running and done."""
        return len(self.ready), len(self.running), len(self.done)

    @rule
    def take_back(self):
        self.ready <+ (row(o) for o in self.overdue)

    @invariant
    def in_one_place(self):
        (r for r in self.running if r.job in self.ready or r.job in self.done)
