"""A simulated TaskTracker.

It sends the JobTracker the same messages as a real TaskTracker (see `rules/slots.py`). But its attempts do no real work: they only take
simulated time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import count
from typing import Any

from bloompy_mr.jobs.client_protocol import WAITING
from bloompy_mr.simulation.event_queue import SimulatedEventQueue
from bloompy_mr.simulation.job_tasks import Key, SimulatedAttempt, SimulatedTasks
from bloompy_mr.simulation.simulation_inputs import SimulatedCluster

JOBTRACKER = "jobtracker"
"""The address of the JobTracker."""
_LEAST_S = 1e-6
"""The minimum duration of an attempt. It is above zero because progress is computed by dividing by the duration."""


class SimulatedTracker:
    """A simulated TaskTracker. Its name doubles as its host name.

    Attributes:
        slowdown: attempts that start from now on take this many times as long.
        alive: False between `die` and `restart`.
    """

    def __init__(
        self, name: str, cluster: SimulatedCluster, agenda: SimulatedEventQueue, send: Callable[[str, tuple[Any, ...]], None]
    ) -> None:
        self.name = name
        self.slowdown = 1.0
        self.alive = True
        self._cluster = cluster
        self._agenda = agenda
        self._send = send
        self._seq = count(1)
        self._incarnation = 0
        self._reset()

    def _reset(self) -> None:
        """Drop all attempts and map output, and free all slots."""
        self._attempts: dict[Key, SimulatedAttempt] = {}
        self._free = {"map": self._cluster.map_slots, "reduce": self._cluster.reduce_slots}
        self._waiting: dict[str, deque[SimulatedAttempt]] = {"map": deque(), "reduce": deque()}
        # For each job id: the job's tasks, and the ids of the maps whose output is stored here.
        self._outputs: dict[int, tuple[SimulatedTasks, set[int]]] = {}

    @property
    def working(self) -> bool:
        """Whether any attempt is computing, as opposed to waiting for a slot or for map output."""
        return any(attempt.works_since is not None and attempt.end is None for attempt in self._attempts.values())

    def die(self) -> None:
        """Stop at once. Attempts and map output are lost."""
        for attempt in self._attempts.values():
            if attempt.end is None:
                attempt.end = self._agenda.now
        for work, taskids in self._outputs.values():
            work.output_lost(taskids)
        self.alive = False
        self._reset()

    def restart(self) -> None:
        """Restart as a new incarnation, without attempts or map output."""
        self.die()
        self.alive = True
        self._incarnation += 1
        self.heartbeat()

    def heartbeat(self) -> None:
        """Send a heartbeat, and the state of all attempts.

        A finished attempt is reported until it is released. The JobTracker ignores it while another attempt of the task may commit, and
        needs it if that one is lost.
        """
        if not self.alive:
            return
        slots = self._cluster.map_slots, self._cluster.reduce_slots
        self._send("heartbeat", (JOBTRACKER, self.name, next(self._seq), str(self._incarnation), self.name, self.name, *slots))
        for attempt in self._attempts.values():
            if attempt.end is None:
                self._report(attempt, "RUNNING", WAITING if attempt.start is None else "", attempt.progress(self._agenda.now))
            else:
                self._report(attempt, attempt.state)

    # -- messages from the JobTracker

    def launch(self, key: Key, kind: str, work: SimulatedTasks) -> None:
        """Start an attempt, or queue it until a slot is free. Ignore duplicates. A "commit" attempt needs no slot and ends at once."""
        if key in self._attempts:
            return
        attempt = self._attempts[key] = SimulatedAttempt(key, kind, self.name, work)
        if kind == "commit":
            attempt.end = self._agenda.now
            self._report(attempt, "DONE")
        else:
            self._waiting[kind].append(attempt)
            self._fill(kind)

    def commit(self, key: Key) -> None:
        """Report the attempt's output as committed. In a simulation, committing takes no time."""
        if attempt := self._attempts.get(key):
            self._report(attempt, "COMMITTED")

    def release(self, key: Key, state: str) -> None:
        """Drop an attempt that the JobTracker has accepted or aborted.

        An unfinished attempt is stopped. The output of a successful map is kept.
        """
        attempt = self._attempts.pop(key, None)
        if attempt is None:
            return
        attempt.succeeded = state == "SUCCEEDED"
        if attempt.end is None:
            self._stop(attempt)
        elif attempt.succeeded and attempt.kind == "map":
            jobid, taskid, _ = key
            _, stored_taskids = self._outputs.setdefault(jobid, (attempt.work, set()))
            stored_taskids.add(taskid)
            attempt.work.output_ready(taskid)

    def forget(self, jobid: int) -> None:
        """Drop the map output of a job that has ended."""
        self._outputs.pop(jobid, None)

    # -- attempts

    def _fill(self, kind: str) -> None:
        """Start queued attempts of this kind while slots are free."""
        while self._waiting[kind] and self._free[kind]:
            self._free[kind] -= 1
            self._start(self._waiting[kind].popleft())

    def _start(self, attempt: SimulatedAttempt) -> None:
        """Start an attempt that has been given a slot. A reduce first waits for the map output."""
        attempt.start = self._agenda.now
        attempt.work.attempts.append(attempt)
        if attempt.kind == "reduce":
            attempt.shuffle = attempt.work.fetch(lambda: self._work(attempt))
        else:
            self._work(attempt)

    def _work(self, attempt: SimulatedAttempt) -> None:
        """Begin the attempt's computation, and schedule its end."""
        attempt.works_since = self._agenda.now
        attempt.takes_s = max(self.slowdown * attempt.work.takes_s(attempt), _LEAST_S)
        self._agenda.at(self._agenda.now + attempt.takes_s, self._finish, attempt)

    def _finish(self, attempt: SimulatedAttempt) -> None:
        """Report the attempt as done and free its slot, unless it was killed or died in the meantime."""
        if attempt.end is None:
            self._report(attempt, "DONE")
            self._stop(attempt)

    def _stop(self, attempt: SimulatedAttempt) -> None:
        """End an attempt. Remove it from the queue if it never started; otherwise give its slot to the next attempt."""
        attempt.end = self._agenda.now
        if attempt.start is None:
            self._waiting[attempt.kind].remove(attempt)
        else:
            self._free[attempt.kind] += 1
            self._fill(attempt.kind)

    def _report(self, attempt: SimulatedAttempt, state: str, phase: str = "", progress: float = 1.0) -> None:
        """Send the attempt's state and progress to the JobTracker."""
        attempt.state = state
        self._send("report", (JOBTRACKER, self.name, *attempt.key, next(self._seq), state, phase, progress, (), ""))
