"""What a task costs that does nothing: jobs of MapReduce and the executor, beside Ray and multiprocessing.Pool.

Each system has two workers, and runs below a process of its own, so that its CPU time is that of all its processes and of no others.
All are warm, and take turns. The figures are medians. Without Ray, the ratios are left out.
"""

from __future__ import annotations

import multiprocessing
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from importlib import import_module
from importlib.util import find_spec
from itertools import count
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple

import psutil

from benchmarks.measure import Figure, WrongResult, command
from benchmarks.ray_nodes import _environment
from bloompy_mr import Job, LocalCluster

WORKERS = 2
LINE = b"one task\n"
SETTLED_S = 0.1
"""Until the processes of a job have ended, and their time is counted."""
JOB, EXECUTOR, RAY, POOL = "bloompy_mr", "bloompy_mr's executor", "Ray", "multiprocessing.Pool"

Run = Callable[[int], int]
"""Runs so many tasks; returns how many were done."""


class Cost(NamedTuple):
    cpu_s: float
    wall_s: float


def nothing(offset: int, line: str) -> Iterator[tuple[str, int]]:
    """The map of the tasks."""
    yield from ()


def same(number: int) -> int:
    """The function of the others."""
    return number


def right(results: list[int]) -> int:
    return sum(number == result for number, result in enumerate(results))


@contextmanager
def by_job(directory: Path) -> Iterator[Run]:
    """A job with one line for each map task, and one reduce task that fetches from all of them."""
    numbers = count()

    def run(tasks: int) -> int:
        path = directory / f"{tasks} lines"
        path.write_bytes(LINE * tasks)
        job = Job(map=nothing, reduce=lambda key, values: ())
        return cluster.client.run(job, str(path), str(directory / f"output {next(numbers)}"), split_bytes=len(LINE)).maps_done

    with LocalCluster(WORKERS, map_slots=1, reduce_slots=1) as cluster:
        yield run


@contextmanager
def by_executor(directory: Path) -> Iterator[Run]:
    """One call for each task."""
    with LocalCluster(WORKERS, map_slots=1, reduce_slots=1) as cluster, cluster.client.executor() as executor:
        yield lambda tasks: right(list(executor.map(same, range(tasks))))


@contextmanager
def by_ray(directory: Path) -> Iterator[Run]:
    """Ray on loopback only."""
    os.environ.update(_environment(str(directory)))
    import ray

    ray.init(address="local", num_cpus=WORKERS, include_dashboard=False, object_store_memory=100 << 20, logging_level="ERROR")
    try:
        remote = ray.remote(same)
        yield lambda tasks: right(ray.get([remote.remote(number) for number in range(tasks)]))
    finally:
        ray.shutdown()


@contextmanager
def by_pool(directory: Path) -> Iterator[Run]:
    with multiprocessing.get_context("forkserver").Pool(WORKERS) as pool:
        yield lambda tasks: right(list(pool.imap(same, range(tasks))))


SYSTEMS: dict[str, Callable[[Path], AbstractContextManager[Run]]] = {JOB: by_job, EXECUTOR: by_executor, RAY: by_ray, POOL: by_pool}


def cpu_seconds() -> float:
    """Of this process, of those below it, and of theirs that have ended."""
    this = psutil.Process()
    return sum(sum(process.cpu_times()[:4]) for process in (this, *this.children(recursive=True)))


def serve(name: str, pipe: Connection) -> None:
    """Start a system, and run as many tasks as the pipe asks for, until it asks for none."""
    with tempfile.TemporaryDirectory() as directory, SYSTEMS[name](Path(directory)) as run:
        while tasks := pipe.recv():
            cpu_s, began = cpu_seconds(), time.perf_counter()
            done = run(tasks)
            wall_s = time.perf_counter() - began
            time.sleep(SETTLED_S)
            pipe.send((done, Cost(cpu_seconds() - cpu_s, wall_s)))


@contextmanager
def started(name: str) -> Iterator[Callable[[int], Cost]]:
    """A system below a process of its own, as a function that says what some tasks cost."""

    def cost(tasks: int) -> Cost:
        pipe.send(tasks)
        done, found = pipe.recv()
        if done != tasks:
            raise WrongResult(f"{name} did {done} of {tasks} tasks")
        return Cost(*found)

    pipe, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=serve, args=(name, theirs))
    process.start()
    theirs.close()
    try:
        yield cost
    finally:
        if process.is_alive():
            pipe.send(0)
        process.join()


def medians(systems: dict[str, Any], tasks: int, rounds: int) -> dict[str, Cost]:
    costs = [{name: cost(tasks) for name, cost in systems.items()} for _ in range(rounds)]
    return {name: Cost(*map(statistics.median, zip(*(one[name] for one in costs), strict=True))) for name in systems}


def compared(costs: dict[str, Cost], tasks: int) -> Iterator[Figure]:
    for name, cost in costs.items():
        what = f"{tasks:,} empty tasks, {name}"
        yield Figure(what, 1000 * cost.cpu_s / tasks, "ms of CPU a task", 1.5 if name == JOB else None)
        yield Figure(what, tasks / cost.wall_s, "tasks a second")
        if RAY in costs and name in (JOB, EXECUTOR):
            yield Figure(f"{what}, CPU ÷ Ray's", cost.cpu_s / costs[RAY].cpu_s, "", 0.8)
            yield Figure(f"{what}, tasks a second ÷ Ray's", costs[RAY].wall_s / cost.wall_s, "", 1, rate=True)


def figures(small: bool = False) -> list[Figure]:
    with ExitStack() as stack:
        systems = {name: stack.enter_context(started(name)) for name in SYSTEMS if name != RAY or find_spec("ray")}
        medians(systems, 20 if small else 1000, 1)  # a cluster serves many jobs: what the first one loads counts for none
        sizes = [(100, 1)] if small else [(1000, 7), (10_000, 1)]
        return [figure for tasks, rounds in sizes for figure in compared(medians(systems, tasks, rounds), tasks)]


if __name__ == "__main__":
    command(__doc__, import_module("benchmarks.empty_tasks").figures)  # by its name, since Ray's workers import the function
