"""What scheduling policies gain, in simulated time: the figures are the same on any machine. It takes about two minutes of CPU time.

Speculation: one job of 600 maps and 50 reduces, each of a minute, on 100 trackers of which six run at a quarter of their speed. Its time
is divided by that of the same job and seed on healthy trackers.

Fair sharing: the 60 jobs of `mixed_jobs.csv` on the same trackers. They keep the map slots busy nearly all the time.
"""

from __future__ import annotations

from pathlib import Path
from statistics import fmean

from attrs import evolve

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command
from bloompy_mr.policies import jobtracker_class
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, compare, read_jobs, simulate

MIXED = Path(__file__).with_name("mixed_jobs.csv")


def took_s(speculation: str, job: SimulatedJob, cluster: SimulatedCluster, seed: int) -> float:
    """How long a job takes alone."""
    (result,) = simulate(jobtracker_class(speculation=speculation), [job], cluster, seed=seed)
    if result.status != "SUCCEEDED":
        raise WrongResult(f"with speculation {speculation} and seed {seed}, the job ended as {result.status}")
    return result.took_s


def of_speculation(cluster: SimulatedCluster, seeds: range) -> list[Figure]:
    """The time with slow trackers divided by that without, for each kind of speculation."""
    job = SimulatedJob(maps=6 * cluster.trackers, map_s=60, reduces=cluster.trackers // 2, reduce_s=60)
    healthy_s = [took_s("none", job, evolve(cluster, slow=0), seed) for seed in seeds]
    found = []
    for speculation, name in [("late", "LATE"), ("native", "Hadoop's native speculation"), ("none", "no speculation")]:
        ratios = [took_s(speculation, job, cluster, seed) / healthy_s[seed] for seed in seeds]
        what = f"{cluster.slow} of {cluster.trackers} trackers slow / none slow, {name}"
        found.append(Figure(f"{what}: mean of {len(seeds)} seeds", fmean(ratios), "times"))
        found.append(Figure(f"{what}: worst seed", max(ratios), "times", 1.15 if speculation == "late" else None))
    return found


def of_sharing(cluster: SimulatedCluster, seeds: range) -> list[Figure]:
    """What small jobs gain by fair sharing, and what large ones pay."""
    jobs = [evolve(job, maps=max(job.maps * cluster.trackers // 100, 1)) for job in read_jobs(MIXED)]
    policies = {name: jobtracker_class(name) for name in ("fcfs", "fair")}
    found = compare(policies, jobs, evolve(cluster, far_cost=1.5), seeds=seeds).summaries()
    if any(one.failed for one in found):
        raise WrongResult("some jobs did not succeed")
    mean_s = {(one.group, one.policy): fmean(one.seed_means_s) for one in found}
    what = f"mixed jobs, {len(seeds)} seeds: mean time of"
    return [
        Figure(f"{what} small jobs, first come / fair", mean_s["reports", "fcfs"] / mean_s["reports", "fair"], "times", 3, rate=True),
        Figure(f"{what} large jobs, fair / first come", mean_s["nightly", "fair"] / mean_s["nightly", "fcfs"], "times", 1.15),
    ]


def figures(small: bool = False) -> list[Figure]:
    cluster = SimulatedCluster(trackers=10, slow=1, tick_s=3.0) if small else SimulatedCluster(trackers=100, slow=6, tick_s=1.0)
    return [*of_speculation(cluster, range(1 if small else 10)), *of_sharing(cluster, range(1 if small else 3))]


if __name__ == "__main__":
    command(__doc__, figures)
