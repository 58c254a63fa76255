"""Models the tasks of a simulated job: their durations, the location of their input, and the map output that reduces wait for."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random

from attrs import define, field

from bloompy_mr.simulation.simulation_inputs import SimulatedCluster, SimulatedJob

type Key = tuple[int, int, int]
"""Identifies an attempt: (job id, task id, attempt number)."""


@define(eq=False)
class ShuffleBarrier:
    """Holds back reduce attempts until the output of all maps is available.

    `missing` holds the task ids of the maps whose output is not available yet. The callbacks in `waiting` run once no output is missing.
    """

    missing: set[int]
    waiting: list[Callable[[], None]] = field(factory=list)


@define(eq=False)
class SimulatedAttempt:
    """One attempt of a task on a simulated tracker. Each timestamp is None until the attempt gets that far.

    Attributes:
        kind: "map", "reduce" or "commit".
        work: the tasks of the attempt's job.
        start: when the attempt got a slot.
        shuffle: the barrier at which a reduce waits for map output.
        works_since: when the attempt began to compute. A reduce begins only after the shuffle.
        takes_s: how long the computation takes.
        end: when the attempt finished, was killed, or died with its tracker.
        state: what the tracker reports of the attempt: "RUNNING", then "DONE", and then "COMMITTED".
        succeeded: whether the JobTracker accepted the attempt's result.
    """

    key: Key
    kind: str
    tracker: str
    work: SimulatedTasks
    start: float | None = None
    shuffle: ShuffleBarrier | None = None
    works_since: float | None = None
    takes_s: float = 0.0
    end: float | None = None
    state: str = "RUNNING"
    succeeded: bool = False

    def progress(self, now: float) -> float:
        """Return the progress, from 0 to 1. As in Hadoop, fetching map output is the first third of a reduce."""
        done = 0.0 if self.works_since is None else min((now - self.works_since) / self.takes_s, 1.0)
        if self.shuffle is None:
            return done
        return (1 - len(self.shuffle.missing) / self.work.job.maps + 2 * done) / 3


class SimulatedTasks:
    """The tasks of a job. Their sizes and locations depend only on the seed, so all policies get the same work.

    `hosts` lists the hosts that store each map's input. `attempts` holds the attempts that got a slot, in the order of their start.
    """

    def __init__(self, job: SimulatedJob, cluster: SimulatedCluster, hosts: Sequence[str], seed: str) -> None:
        sizes = Random(f"sizes {seed}")
        places = Random(f"places {seed}")
        replicas = min(cluster.replicas, len(hosts)) if cluster.far_cost > 1 else 0
        self.job = job
        self.hosts = tuple(tuple(places.sample(hosts, replicas)) for _ in range(job.maps))
        self.attempts: list[SimulatedAttempt] = []
        self._far_cost = cluster.far_cost
        self._sizes: list[float] = [cluster.spread ** sizes.uniform(-1, 1) for _ in range(job.maps + job.reduces)]
        # Each loss of map output adds a barrier. A new reduce waits at the last barrier.
        self._shuffles = [ShuffleBarrier(set(range(job.maps)))]

    def takes_s(self, attempt: SimulatedAttempt) -> float:
        """Return how many seconds the attempt computes on a healthy tracker."""
        usual_s = self.job.reduce_s if attempt.kind == "reduce" else self.job.map_s
        return usual_s * self._sizes[attempt.key[1]] * (self._far_cost if self.is_near(attempt) is False else 1.0)

    def is_near(self, attempt: SimulatedAttempt) -> bool | None:
        """Return whether a map attempt's tracker stores its input. Return None for a reduce, and for input without a location."""
        hosts = self.hosts[attempt.key[1]] if attempt.kind == "map" else ()
        return attempt.tracker in hosts if hosts else None

    def fetch(self, then: Callable[[], None]) -> ShuffleBarrier:
        """Call `then` as soon as the output of all maps is available, which may be now. Return the barrier that the reduce waits at."""
        shuffle = self._shuffles[-1]
        if shuffle.missing:
            shuffle.waiting.append(then)
        else:
            then()
        return shuffle

    def output_ready(self, taskid: int) -> None:
        """Record that a map has succeeded, and resume the reduces that were waiting only for this map."""
        for shuffle in self._shuffles:
            shuffle.missing.discard(taskid)
            while shuffle.waiting and not shuffle.missing:
                shuffle.waiting.pop(0)()

    def output_lost(self, taskids: set[int]) -> None:
        """Record that the output of these maps died with a tracker.

        Running reduces have already fetched that output, but reduces that start later must wait for it.
        """
        self._shuffles.append(ShuffleBarrier(self._shuffles[-1].missing | taskids))
