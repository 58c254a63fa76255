"""The checks for the exercises of 06_scheduling.ipynb."""

from __future__ import annotations

from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, simulate
from exercises.checking import exercise


@exercise
def check_urgent_first(program: type[BoomJobTracker]) -> None:
    """Check that jobs start in the order of their priorities, and then of their sizes."""
    # The first job holds the only slot until all others are waiting.
    jobs = [SimulatedJob(maps=1, map_s=15)]
    jobs += [SimulatedJob(maps=maps, map_s=2, priority=priority, submit_s=6) for priority, maps in [(2, 2), (2, 1), (1, 5), (2, 3)]]
    _, *results = simulate(program, jobs, SimulatedCluster(trackers=1, map_slots=1))
    results.sort(key=lambda result: result.attempts[0].start_s)
    started = [result.job for result in results]
    report = "Four jobs waited for one slot. They started in this order:\n"
    report += "".join(f"  priority={job.priority}, maps={job.maps}\n" for job in started)
    assert started[0].priority == 1, f"{report}The job with the lowest priority number must go first."
    assert [job.maps for job in started[1:]] == [1, 2, 3], f"{report}Among jobs of equal priority, the smallest must go first."


@exercise
def check_limit(program: type[BoomJobTracker]) -> None:
    """Check that each user runs three attempts at a time, whatever the others do."""
    jobs = [SimulatedJob(user=user, maps=4, map_s=15) for user in ("Ann", "Ann", "Bob")]
    results = simulate(program, jobs, SimulatedCluster(trackers=5))
    for users, expected in (["Ann"], 3), (["Bob"], 3), (["Ann", "Bob"], 6):
        attempts = [attempt for result in results if result.job.user in users for attempt in result.attempts]
        most = max(sum(other.start_s <= attempt.start_s < other.end_s for other in attempts) for attempt in attempts)
        assert most == expected, (
            "Ann submitted two jobs and Bob one, each with four maps. The cluster had ten slots for maps.\n"
            f"{' and '.join(users)} ran up to {most} attempts at a time, but it must be {expected}."
        )
