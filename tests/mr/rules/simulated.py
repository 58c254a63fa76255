"""A whole MapReduce cluster in virtual time: the rules of JobTracker and TaskTrackers, and workers that take as long as a test says."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from attrs import define, evolve, field

from bloompy.search.campaign import campaign
from bloompy.sim import Faults, Simulation
from bloompy_mr.examples.wordcount import make
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.client_protocol import ANSWERED
from bloompy_mr.jobtracker import JobTracker
from bloompy_mr.rules.messages import Messages
from bloompy_mr.rules.slots import Slots
from tests.campaigns.seeds import Seeds
from tests.mr.common import SECRET


@define
class Workers:
    """Stands where `Pool` does, on one tracker. A reduce waits for all maps, then works."""

    sim: Simulation
    node: Any
    map_s: float
    reduce_s: float
    report_s: float
    early: tuple[int, ...]
    calls: dict[tuple[int, int, int], Any] = field(factory=dict)
    fed: dict[tuple[int, int, int], set[int]] = field(factory=dict)
    maps: dict[tuple[int, int, int], int] = field(factory=dict)
    seq: int = 0

    def connect(self) -> None:
        self.node.start.on_insert(self.start)
        self.node.feed.on_insert(self.feed)
        self.node.commit.on_insert(lambda row: self.say((row.jobid, row.taskid, row.n), "COMMITTED", 1.0))
        self.node.release.on_insert(self.release)

    def start(self, row: Any) -> None:
        attempt = (row.jobid, row.taskid, row.n)
        if attempt in self.calls:
            return
        self.calls[attempt] = None
        if row.kind == "commit":
            self.say(attempt, "DONE", 1.0)
        elif row.kind == "map":
            self.work(attempt, self.sim.now, self.map_s, 0.0)
        else:
            self.maps[attempt] = row.maps
            self.say(attempt, "RUNNING", 0.0)
            self.check(attempt)

    def feed(self, row: Any) -> None:
        attempt = (row.jobid, row.taskid, row.n)
        fed = self.fed.setdefault(attempt, set())
        fed.add(row.map_taskid)
        if len(fed) in self.early and attempt in self.calls:
            self.say(attempt, "RUNNING", len(fed) / self.maps[attempt] / 3, f"{ANSWERED} {len(fed)}")
        self.check(attempt)

    def check(self, attempt: tuple[int, int, int]) -> None:
        if self.calls.get(attempt, 0) is None and len(self.fed.get(attempt, ())) == self.maps.get(attempt):
            self.work(attempt, self.sim.now, self.reduce_s, 1 / 3)

    def work(self, attempt: tuple[int, int, int], began: float, takes_s: float, already: float) -> None:
        """Say how far it is, until it is done."""
        part = (self.sim.now - began) / takes_s
        if part > 1 - 1e-9:
            self.say(attempt, "DONE", 1.0)
            return
        self.say(attempt, "RUNNING", already + part * (1 - already))
        later = min(self.sim.now + self.report_s, began + takes_s)
        self.calls[attempt] = self.sim.at(later, lambda: self.work(attempt, began, takes_s, already))

    def say(self, attempt: tuple[int, int, int], state: str, progress: float, phase: str = "") -> None:
        self.seq += 1
        self.node.says.insert((*attempt, self.seq, state, phase, progress, (), ""))

    def release(self, row: Any) -> None:
        if (call := self.calls.pop((row.jobid, row.taskid, row.n), None)) is not None:
            call.cancel()

    def crash(self) -> None:
        """The tracker goes down with all that it runs, and does not come back."""
        for call in filter(None, self.calls.values()):
            call.cancel()
        self.node.crash()


def run_job(
    slowness: dict[str, float], *, maps: int, reduces: int, map_s: float, reduce_s: float, heartbeat_s: float = 0.5,
    early: tuple[int, ...] = (), sim: Simulation | None = None, lost: str = "", **parameters: Any,
) -> tuple[float, Any]:
    """Run a job; returns the seconds that it took, and the JobTracker.

    Args:
        slowness: of each tracker: 50 takes fifty times as long as 1.
        maps, reduces: number of tasks, which take `map_s` and `reduce_s` on a tracker of 1.
        heartbeat_s: between two heartbeats of a tracker, which has two slots of each kind.
        early: after so many maps reduces answer early.
        sim: where; by default one without faults.
        lost: the tracker that goes down after the first early answer.
        parameters: of the JobTracker.
    """
    sim, workers = sim or Simulation(), dict[str, Workers]()
    tracker = sim.add(JobTracker, "jt", secret=SECRET, **parameters)
    for name, slow in slowness.items():
        node = sim.add(Slots, name, jobtracker="jt", incarnation="one", host=name, data_address=name, heartbeat_s=heartbeat_s)
        workers[name] = Workers(sim, node, slow * map_s, slow * reduce_s, 2 * heartbeat_s, early)
        workers[name].connect()
    client = sim.add(Messages, "client")
    sim.run(for_s=2)
    splits = tuple(Split(f"/in/{i}", 0, 10) for i in range(maps))
    flow = {"run": "/run" if early else "", "fills": ("hits", "top")}
    file = jobfile.make(evolve(make(), reduces=reduces), splits, "/out", SECRET, early=early, **flow)
    row = ("jt", "client", 1, "a job", "me", 0, maps, reduces, ((),) * maps, file.code, file.settings, file.signature)
    began = sim.now
    while not tracker.job:  # it may be lost on its way
        client.call("submit", row, reply="submitted")
        sim.run(for_s=1)
    if lost:
        sim.run_until(lambda: len(tracker.answered), limit_s=10_000)
        workers[lost].crash()
    sim.run_until(lambda: len(tracker.over), limit_s=10_000)
    (over,) = tracker.over
    assert over.status == "SUCCEEDED"
    return sim.now - began, tracker


def search_with_faults(test: Callable[[Simulation], None], faults: Faults, seeds: Seeds, *, runs: int, every_kind: bool = False) -> None:
    """Make `runs` runs for the seed that a loop over `seeds` is trying, and raise the error of a failing one.

    The first run has no faults, and each later one depends on those before it. So a seed stands for a whole series, which it repeats.
    """
    assert seeds.current is not None
    result = campaign(test, first_seed=seeds.current * runs, runs=runs, faults=faults)
    # Without a failure, `check` asks which kinds of faults have happened. With fresh seeds, that depends on luck.
    if result.failure is not None or result.interrupted or seeds.are_fixed:
        result.check(every_kind=every_kind)
