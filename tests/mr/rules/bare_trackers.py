"""The rules of TaskTrackers without their servers, and a client that only submits.

They serve a JobTracker with standbys, which a simulated `LocalCluster` cannot start. All other tests use `timed_jobs`.
"""

from __future__ import annotations

from collections import defaultdict
from itertools import count
from typing import Any

from attrs import evolve

from bloompy.sim import SimNode, Simulation
from bloompy_mr.examples.wordcount import make
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.rules.slots import Slots
from tests.mr.common import SECRET
from tests.mr.rules.test_restart import MAPS, REDUCES, Orders

Attempt = tuple[int, int, int]


class Workers(Orders):
    """Report on the attempts of a TaskTracker that never crashes. A reduce waits for all maps, and then takes two seconds."""

    def __init__(self, sim: Simulation, node: SimNode) -> None:
        super().__init__(node)
        self._sim = sim
        self._node = node
        self._seconds = {"map": sim.integer(1, 3), "reduce": 2, "commit": 0}
        self._running = set[Attempt]()
        self._fetched = defaultdict[Attempt, set[int]](set)
        self._report_numbers = count(1)
        node.start.on_insert(self._start)
        node.feed.on_insert(lambda row: self._fetched[row.jobid, row.taskid, row.n].add(row.map_taskid))
        node.commit.on_insert(lambda row: self._report((row.jobid, row.taskid, row.n), "COMMITTED", 1.0))
        node.release.on_insert(lambda row: self._running.discard((row.jobid, row.taskid, row.n)))

    def _start(self, row: Any) -> None:
        attempt = (row.jobid, row.taskid, row.n)
        if attempt not in self._running:
            self._running.add(attempt)
            self._report(attempt, "RUNNING", 0.0)
            self._advance(attempt, row.kind, worked_s=0)

    def _advance(self, attempt: Attempt, kind: str, worked_s: int) -> None:
        if attempt not in self._running:
            return
        if kind == "reduce" and len(self._fetched[attempt]) < MAPS:
            self._sim.at(self._sim.now + 0.1, lambda: self._advance(attempt, kind, worked_s))
        elif worked_s < self._seconds[kind]:
            self._report(attempt, "RUNNING", worked_s / self._seconds[kind])
            self._sim.at(self._sim.now + 1, lambda: self._advance(attempt, kind, worked_s + 1))
        else:
            self._report(attempt, "DONE", 1.0)

    def _report(self, attempt: Attempt, state: str, progress: float) -> None:
        self._node.says.insert((*attempt, next(self._report_numbers), state, "", progress, (("tasks", 1),), ""))


def add_trackers(sim: Simulation) -> list[Workers]:
    """Add three TaskTrackers for the JobTracker "jt"."""
    params = {"jobtracker": "jt", "incarnation": "one", "heartbeat_s": 0.5}
    return [Workers(sim, sim.add(Slots, name, host=name, data_address=name, **params)) for name in ("t1", "t2", "t3")]


def submitted(sim: Simulation, client: Any, request: int) -> int:
    """The number of a new job. The client repeats its request until it has an answer."""
    splits = tuple(Split(f"/in/{i}", 0, 10) for i in range(MAPS))
    file = jobfile.make(evolve(make(), reduces=REDUCES), splits, f"/out/{request}", SECRET)
    answers = list[Any]()
    client.submitted.on_insert(lambda row: row.reqid == request and answers.append(row))
    while not answers:
        row = ("jt", "client", request, "a job", "me", 0, MAPS, REDUCES, ((),) * MAPS, file.code, file.settings, file.signature)
        client.call("submit", row, reply="submitted")
        sim.run(for_s=1)
    assert not answers[0].error
    return int(answers[0].jobid)
