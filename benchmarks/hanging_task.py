"""Twelve tasks of a second on two nodes of Ray; the first attempt of one hangs for a minute. As tasks of Ray, and on a `RayCluster`.

Ray waits for that attempt, since it has no speculation. The time of the job includes the start and the end of the `RayCluster`.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command
from benchmarks.ray_nodes import ray_nodes
from bloompy_mr import Job, RayCluster

TASKS, HANGING = 12, 5
Task = Callable[[int], int]


def task_in(directory: Path, task_s: float, hang_s: float) -> Task:
    def task(number: int) -> int:
        mark = directory / f"begun {number}"
        hangs = number == HANGING and not mark.exists()
        mark.touch()
        time.sleep(hang_s if hangs else task_s)
        return number

    return task


def by_ray(task: Task, directory: Path) -> list[int]:
    import ray

    remote = ray.remote(task)
    return ray.get([remote.remote(number) for number in range(TASKS)])


def by_job(task: Task, directory: Path) -> list[int]:
    (directory / "in").write_text("".join(f"{number:03}\n" for number in range(TASKS)))
    job = Job(map=lambda offset, line: [(task(int(line)), "")], reduces=0)
    with RayCluster() as cluster:
        cluster.client.run(job, str(directory / "in"), str(directory / "out"), split_bytes=4)
    return [int(line) for part in sorted(directory.glob("out/part-*")) for line in part.read_text().split()]


def seconds(contestant: Callable[[Task, Path], list[int]], task_s: float, hang_s: float) -> float:
    with tempfile.TemporaryDirectory() as name:
        began = time.perf_counter()
        if (found := contestant(task_in(Path(name), task_s, hang_s), Path(name))) != list(range(TASKS)):
            raise WrongResult(f"{contestant.__name__} gave {found}")
        return time.perf_counter() - began


def figures(small: bool = False) -> list[Figure]:
    if not find_spec("ray"):
        return []
    times = (0.1, 1.0) if small else (1.0, 60.0)
    with ray_nodes(2, 2):
        seconds(by_ray, 0.1, 0.1)  # Ray starts its workers
        rays, ours = seconds(by_ray, *times), seconds(by_job, *times)
    what = f"{TASKS} tasks, one hangs for {times[1]:g} s"
    return [
        Figure(f"{what}, Ray alone", rays, "s"),
        Figure(f"{what}, RayCluster", ours, "s"),
        Figure(f"{what}, time ÷ Ray's", ours / rays, "times", 0.15),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
