"""The policies as plain Python: who gets a free slot under fcfs, fair, capacity and delay scheduling, and what Hadoop runs twice.

This reads only the tables of the JobTracker, none of its views, and keeps the clocks of delay scheduling itself.
"""

from __future__ import annotations

from collections import Counter
from fractions import Fraction
from math import fsum, inf
from typing import Any

from attrs import define, field

Given = tuple[int, int, str]
"""Job, task, tracker."""
LAG_S = 3.0


class State:
    """The tasks of one kind, and the slots for them."""

    def __init__(self, jt: Any, kind: str) -> None:
        ended = {one[:3]: one.state for one in jt.ended}
        self.users, self.hosts = {j.jobid: j.user for j in jt.job}, {t.name: t.host for t in jt.tracker}
        self.jobs = sorted((j for j in jt.job if j.jobid not in jt.over), key=lambda j: (j.priority, j.submit, j.jobid))
        self.tasks, self.places = {t[:2] for t in jt.task if t.kind == kind}, {tuple(one) for one in jt.task_loc}
        self.attempts = [a for a in jt.attempt if a.kind == kind]
        self.live = [a for a in self.attempts if a[:3] not in ended]
        self.done = {key[:2] for key, state in ended.items() if state == "SUCCEEDED"}
        self.failed = [(a.jobid, a.taskid, a.tracker) for a in self.attempts if ended.get(a[:3]) == "FAILED"]
        self.slots = {t.name: {"map": t.map_slots, "reduce": t.reduce_slots, "commit": 4}[kind] for t in jt.tracker}
        self.free = Counter(self.slots) - Counter(a.tracker for a in self.live)
        self.progress = {one[:3]: one.progress for one in jt.progress}
        self.running = [a.jobid for a in self.live]
        due = {j.jobid for j in self.jobs if self._is_due(j, kind)}
        self.waiting = {task for task in self.tasks - self.done - {a[:2] for a in self.live} if task[0] in due}

    def _is_due(self, job: Any, kind: str) -> bool:
        done = [taskid for jobid, taskid in self.done if jobid == job.jobid]
        if kind == "commit":
            return len(done) == job.maps + job.reduces
        return kind == "map" or sum(taskid < job.maps for taskid in done) >= 0.05 * job.maps

    def give(self, jobid: int, taskid: int, tracker: str) -> None:
        self.waiting.discard((jobid, taskid))
        self.free -= Counter([tracker])
        self.running.append(jobid)

    def behind(self, now: float) -> list[tuple[int, int]]:
        """The tasks with one attempt that has run for long enough, and is 0.2 behind the average of its job."""
        found = list[tuple[int, int]]()
        for job in self.jobs:
            live = {task: [a for a in self.live if a[:2] == task] for task in sorted(self.tasks) if task[0] == job.jobid}
            score = {task: 1.0 if task in self.done else max((self.progress.get(a[:3], 0.0) for a in live[task]), default=0.0) for task in live}
            found += [task for task in live if len(live[task]) == 1 and now - live[task][0].start >= LAG_S
                      and score[task] < fsum(score.values()) / len(score) - 0.2]
        return found

    def may_retry(self, jobid: int, taskid: int, tracker: str) -> bool:
        """A task avoids the trackers on which it has failed, until it has failed on all."""
        return (jobid, taskid, tracker) not in self.failed or all((jobid, taskid, other) in self.failed for other in self.hosts)


@define
class Statement:
    """Takes the arguments of `make_jobtracker`."""

    policy: str = "fcfs"
    locality_wait_s: float = 0.0
    shares: dict[str, tuple[int, float]] = field(factory=dict)
    queues: dict[str, tuple[float, float, tuple[str, ...]]] = field(factory=dict)
    since: dict[int, float] = field(factory=dict)

    def pool(self, user: str) -> str:
        queue = next((name for name, (_, _, users) in self.queues.items() if user in users), "default")
        return {"fcfs": "", "fair": user, "capacity": queue}[self.policy]

    def terms(self, pool: str, slots: int) -> tuple[Any, Any, Any]:
        """Minimum, weight, limit."""
        if self.policy != "capacity":
            return *self.shares.get(pool, (0, 1)), inf
        parts = {name: (Fraction(str(guarantee)), Fraction(str(limit))) for name, (guarantee, limit, _) in self.queues.items()}
        guarantee, limit = parts.get(pool, (1 - sum(part for part, _ in parts.values()), 1))
        return float(guarantee * slots), float(guarantee) or 0.001, limit * slots

    def pools(self, state: State) -> list[str]:
        """The pools that are below their limit: first those below their minimum, then the others by tasks for their weight."""
        found = []
        for pool in {self.pool(job.user) for job in state.jobs}:
            running = sum(self.pool(state.users[jobid]) == pool for jobid in state.running)
            minimum, weight, limit = self.terms(pool, sum(state.slots.values()))
            if running < limit:
                found.append((running >= minimum, running / (minimum if running < minimum else weight), pool))
        return [pool for *_, pool in sorted(found)]

    def is_patient(self, state: State, job: Any, taskid: int, now: float) -> bool:
        has_places = taskid < job.maps and any(jobid == job.jobid for jobid, _, _ in state.places)
        return has_places and self.locality_wait_s > 0 and now - self.since.get(job.jobid, now) < self.locality_wait_s

    def choice(self, state: State, now: float) -> tuple[Given | None, set[int]]:
        """The next task to start, and the jobs that let it go first: of each pool the first one."""
        passed = dict[str, int]()
        for pool in self.pools(state):
            for job in (job for job in state.jobs if self.pool(job.user) == pool):
                for fresh, far, taskid, _, tracker in self.options(state, job.jobid):
                    if not (fresh and far and self.is_patient(state, job, taskid, now)):
                        return (job.jobid, taskid, tracker), set(passed.values())
                    passed.setdefault(pool, job.jobid)
        return None, set(passed.values())

    def options(self, state: State, jobid: int) -> list[tuple[bool, bool, int, int, str]]:
        """Failed tasks go first, then those near their input, then the least task, on the tracker with most free slots."""
        failed = {taskid for job, taskid, _ in state.failed if job == jobid}
        return sorted((taskid not in failed, (jobid, taskid, state.hosts[tracker]) not in state.places, taskid, -free, tracker)
                      for job, taskid in state.waiting if job == jobid
                      for tracker, free in state.free.items() if state.may_retry(jobid, taskid, tracker))

    def remember(self, state: State, given: list[Given], passed: set[int], now: float) -> None:
        """A job's clock starts when it is passed over, and is cleared when the job gets a task near its input."""
        self.since = dict.fromkeys(passed, now) | self.since
        for jobid, taskid, tracker in given:
            if (jobid, taskid, state.hosts[tracker]) in state.places:
                self.since.pop(jobid, None)

    def has_work(self, state: State) -> bool:
        """Whether a task waits in a pool that is below its limit."""
        return any(self.pool(state.users[jobid]) in self.pools(state) for jobid, _ in state.waiting)

    def stragglers(self, jt: Any, kind: str, asking: set[str], now: float) -> list[Given]:
        """The second attempts that Hadoop starts in a tick in which these trackers send a heartbeat (OSDI'08 §2.2)."""
        state, found = State(jt, kind), list[Given]()
        asking, behind = asking & state.free.keys(), state.behind(now) if kind != "commit" else []
        while True:
            options = [(*task, tracker) for pool in self.pools(state) for task in behind if self.pool(state.users[task[0]]) == pool
                       for tracker in sorted(asking, key=lambda name: (-state.free[name], name))
                       if not any(a[:2] == task and a.tracker == tracker for a in state.attempts)]
            if not options:
                return found
            found.append(options[0])
            state.give(*options[0])
            behind.remove(options[0][:2])
            asking.remove(options[0][2])
