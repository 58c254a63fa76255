"""Random streams of events for a JobTracker; after each tick, its choices are compared with those of `policy_statement`."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any

from tests.mr.rules.policy_statement import LAG_S, Given, State, Statement
from tests.mr.rules.story_runner import Stage, called

USERS = ("ann", "bob", "cy")


def random_terms(policy: str, random: Random) -> dict[str, Any]:
    """Shares or queues."""
    if policy == "fair":
        return {"shares": {user: (random.randint(0, 4), random.choice([0.5, 1.0, 3.0])) for user in random.sample(USERS, 2)}}
    if policy == "capacity":
        first, second = random.choice([(0.5, 0.5), (0.2, 0.3), (0.7, 0.1), (0.0, 0.4)])
        return {"queues": {"p": (first, random.choice([max(first, 0.3), 1.0]), ("ann",)), "q": (second, random.choice([0.5, 0.8]), ("bob",))}}
    return {}


class Stream:
    """Jobs come, attempts advance, end and fail, and trackers join, restart and fall silent. `seen` counts what was compared.

    In each pool only one job has failing tasks. The rules look only at a pool's first job with failed tasks; the statement looks at all.
    """

    def __init__(self, seed: int, policy: str, wait_s: float, speculation: str, **options: Any) -> None:
        self.random, self.native = Random(seed), speculation == "native"
        chosen = {"policy": policy, "locality_wait_s": wait_s, **random_terms(policy, self.random)}
        options |= {"speculative_lag_s": LAG_S} if self.native else {}
        self.stage = Stage("made", **chosen, speculation=speculation, max_attempts=1000, **options)
        self.jt, self.statement = self.stage.jt, Statement(**chosen)
        self.trackers, self.asking, self.flaky = dict[str, tuple[str, tuple[int, int]]](), set[str](), dict[str, int]()
        self.seen = Counter[str]()

    def play(self, steps: int) -> Counter[str]:
        events = {self.submit: 2, self.join: 1, self.finish: 8, self.fail: 2, self.restart: 0.4, self.die: 0.4, self.wait: 6 if self.native else 3}
        begin = [self.join, self.submit] * 3 + [self.join] * 2 * self.native
        for event in [*begin, *self.random.choices(list(events), list(events.values()), k=steps)]:
            event()
            while self.tick(0.0):
                pass
        return self.seen

    # -- events

    def submit(self) -> None:
        if len(self.jt.active) < (2 if self.native else 5):
            random, maps = self.random, self.random.randint(1, 4 if self.native else 9)
            hosts = "/".join(",".join(random.sample(["h1", "h2", "h3", "h4", "h5"], random.randint(1, 2))) for _ in range(maps))
            more = [f"user={random.choice(USERS)}", f"priority={random.randint(0, 1)}", *[f"hosts={hosts}"] * (random.random() < 0.8)]
            self.stage.job(str(maps), str(random.randint(0, 3)), *more)

    def join(self) -> None:
        name = f"t{self.random.randint(1, 6)}"
        self.trackers.setdefault(name, (f"life {self.stage.seq}", (self.random.randint(1, 3), self.random.randint(1, 2))))
        self.beat(name)

    def beat(self, name: str) -> None:
        incarnation, self.stage.slots = self.trackers[name]
        self.stage.beat(name, incarnation=incarnation)
        self.asking.add(name)

    def die(self) -> None:
        if len(self.trackers) > 1:
            del self.trackers[self.random.choice(sorted(self.trackers))]

    def restart(self) -> None:
        name = self.random.choice(sorted(self.trackers))
        self.trackers[name] = f"life {self.stage.seq}", self.trackers[name][1]
        self.beat(name)

    def live(self) -> list[Any]:
        return sorted(a for a in self.jt.live if a.tracker in self.trackers)

    def finish(self) -> None:
        for a in self.random.sample(self.live(), min(len(self.live()), self.random.choice([1, 1, 1, 3]))):
            granted = self.jt.grant.get(a[:2])
            self.stage.report(a.tracker, called(*a[:3]), "COMMITTED" if granted and granted.n == a.n else "DONE", 1.0)
        if self.native:  # heartbeats arrive while the JobTracker has not yet killed the attempts that lost
            self.tick(0.0)
            self.beat(self.random.choice(sorted(self.trackers)))

    def fail(self) -> None:
        for a in self.random.sample(self.live(), len(self.live())):
            pool = self.statement.pool(self.jt.job[a.jobid].user)
            if self.flaky.get(pool, 0) not in self.jt.active or self.flaky[pool] == a.jobid:
                self.flaky[pool] = a.jobid
                self.stage.report(a.tracker, called(*a[:3]), "FAILED")
                return

    def wait(self) -> None:
        for a in self.live():
            speed = Random(f"{a[:3]}").choice([0.003, 0.023, 0.071, 0.113])
            self.stage.report(a.tracker, called(*a[:3]), "RUNNING", min(0.987, speed * (self.stage.now - a.start)))
        for name in self.trackers:
            self.beat(name)
        self.tick(self.random.choice([0.5, 1.0, 2.0, 4.0]))

    # -- comparing

    def tick(self, seconds: float) -> bool:
        """Returns whether another tick must follow."""
        before = self.stage.now  # a job stops waiting one tick after its time is up
        self.stage.tick(seconds)
        self.compare_clocks()
        for kind in ("map", "reduce", "commit"):
            given = [triple for m in self.jt.matching if m.kind == kind for triple in m.triples if triple[2]]
            assert {g[:2] for g in given} == {g[:2] for g in self.jt.given if g.kind == kind}
            state = State(self.jt, kind)
            if self.native and not self.statement.has_work(state):
                expected = self.statement.stragglers(self.jt, kind, self.asking, self.stage.now)
                # Once a pool has no straggler left, the other pools wait for the next heartbeat.
                assert given == (expected if len(self.statement.pools(state)) < 2 else expected[: max(1, len(given))])
                self.seen["speculative"] += len(given)
                # A speculative attempt near its input resets the job's wait, as any other attempt does.
                self.statement.remember(state, given, set(), self.stage.now)
            else:
                self.compare(state, given, {p.jobid for p in self.jt.passed_over if p.kind == kind}, before)
        self.asking = set()
        self.seen["lost"] += len(self.jt.lost)
        return bool(self.jt._machine.pending())

    def compare_clocks(self) -> None:
        """Both must agree since when each job waits. A wrong clock changes a choice only rarely, and much later."""
        if self.statement.locality_wait_s:
            expected = {jobid: since for jobid, since in self.statement.since.items() if jobid in self.jt.active}
            assert {s.jobid: s.since for s in self.jt.skipped if s.jobid in self.jt.active} == expected

    def compare(self, state: State, given: list[Given], passed: set[int], now: float) -> None:
        """The first task of a tick must be the statement's. Further ones must be of its pool: within a pool, a tick sees only first pages."""
        expected, skipped = self.statement.choice(state, now)
        assert (given[0] if given else None) == expected
        assert passed == skipped if not given or state.free.total() == 1 else passed >= skipped
        self.seen.update({"given": len(given), "passed over": len(passed), "at limit": len(self.jt.at_limit) * bool(state.free)})
        for jobid, taskid, tracker in given:
            expected, _ = self.statement.choice(state, now)
            assert expected
            assert self.statement.pool(state.users[expected[0]]) == self.statement.pool(state.users[jobid])
            self.seen.update({"retried": any(one[:2] == (jobid, taskid) for one in state.failed), "waited": jobid in self.statement.since})
            state.give(jobid, taskid, tracker)
        self.statement.remember(state, given, passed, self.stage.now)
