"""The metrics and health checks of the JobTracker and the TaskTrackers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from bloompy.inspection.monitoring.metrics import Metric, gauge
from bloompy.runtime.observing.health import HEALTHY, Health
from bloompy_mr.jobtracker import FcfsJobTracker
from bloompy_mr.tracker.tasktracker import TaskTracker


def jobtracker_metrics(program: FcfsJobTracker) -> Iterator[Metric]:
    """Yield gauges for jobs, attempts and slots, read from the JobTracker's collections."""
    jobs = Counter({"running": len(program.active), "succeeded": 0, "failed": 0, "killed": 0})
    jobs.update(job.status.lower() for job in program.over)
    yield gauge("bloompy_mr_jobs", "Jobs by state, including finished jobs that the JobTracker still remembers.", jobs, "state")
    attempts = Counter({"running": 0, "succeeded": 0, "failed": 0, "killed": 0, "speculative": 0})
    for row in program.states:
        attempts[row.state.lower()] += row.attempts
    about = "Attempts by state. A speculative attempt is also counted under the state speculative."
    yield gauge("bloompy_mr_attempts", about, attempts, "state")
    yield gauge("bloompy_mr_tasks_waiting", "Tasks that are waiting for a slot.", len(program.waiting))
    yield gauge("bloompy_mr_trackers", "Live TaskTrackers.", len(program.tracker))
    slots = Counter(map=0, reduce=0)
    assigned = Counter(map=0, reduce=0)
    for tracker in program.tracker:
        slots.update(map=tracker.map_slots, reduce=tracker.reduce_slots)
    assigned.update(attempt.kind for attempt in program.live if attempt.kind != "commit")
    yield gauge("bloompy_mr_slots", "The total number of slots on all TaskTrackers.", slots, "kind")
    about = "Attempts that are running or queued on TaskTrackers. With short tasks, this can exceed the number of slots."
    yield gauge("bloompy_mr_attempts_given", about, assigned, "kind")


def jobtracker_health(program: FcfsJobTracker) -> Health:
    """Return the JobTracker's health. A running JobTracker is always healthy, but the result notes if no TaskTracker is connected."""
    return HEALTHY if program.tracker else Health(True, "no TaskTracker is connected, so jobs wait")


def tasktracker_metrics(tracker: TaskTracker) -> Iterator[Metric]:
    """Yield gauges for a TaskTracker's attempts and slots."""
    about = "Attempts that are running or queued on this TaskTracker."
    yield gauge("bloompy_mr_tasktracker_attempts", about, len(tracker.program.assigned))
    yield gauge("bloompy_mr_tasktracker_processes", "Attempts that are running, each in its own process.", len(tracker.pool.processes))
    yield gauge("bloompy_mr_tasktracker_disk_failed", "1 while this TaskTracker can't write to its disk.", int(bool(tracker.disk.fault)))
    slots = {"map": tracker.map_slots, "reduce": tracker.reduce_slots}
    yield gauge("bloompy_mr_tasktracker_slots", "Attempts that can run at once.", slots, "kind")


def tasktracker_health(tracker: TaskTracker) -> Health:
    """Return a TaskTracker's health. It is healthy if it can write to its disk, and reach its JobTracker."""
    return tracker.health()
