"""Tasks that do nothing, as a job of MapReduce and as calls of its executor, beside Ray and multiprocessing.Pool.

Each has two warm workers. Ray starts as it does in the tests, so that it contacts no other machine.
"""

from __future__ import annotations

import multiprocessing
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib.util import find_spec
from pathlib import Path

from benchmarks.figures import Comparison
from benchmarks.measure import Unavailable, WrongResult, command, in_turns
from bloompy_mr import Client, Job, LocalCluster
from bloompy_mr.hosted import on_ray
from tests.mr.hosted.ray_nodes import ray_nodes

WORKERS = 2
LINE = b"one task\n"


def by_job(client: Client, tasks: int) -> int:
    """Run a job with one line for each map task, and one reduce task. Return the number of finished map tasks."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "lines").write_bytes(LINE * tasks)
        job = Job(map=lambda offset, line: (), reduce=lambda key, values: ())
        return client.run(job, f"{directory}/lines", f"{directory}/output", split_bytes=len(LINE)).maps_done


def by_calls(map_calls: Callable[..., Iterable[int]], tasks: int) -> int:
    """Make one call for each task. Return the number of right results."""
    return sum(number == result for number, result in enumerate(map_calls(abs, range(tasks))))


@contextmanager
def running_ray() -> Iterator[Callable[[int], int]]:
    """Start one node of Ray. Yield a function that makes one call for each task, and returns the number of right results."""
    with ray_nodes(WORKERS):
        import ray  # Ray reads some of its settings on import, so `ray_nodes` must come first.

        # Ray sends a function to its workers once, so all rounds use the same one.
        remote = ray.remote(lambda number: number)

        def by_ray(tasks: int) -> int:
            results = ray.get([remote.remote(number) for number in range(tasks)])
            return sum(number == result for number, result in enumerate(results))

        yield by_ray


def rate(run: Callable[[int], int], tasks: int) -> dict[str, float]:
    """Return the tasks a second of one run."""
    began_s = time.perf_counter()
    if (done := run(tasks)) != tasks:
        raise WrongResult(f"{done} of {tasks} tasks were done")
    return {"rate": tasks / (time.perf_counter() - began_s)}


def figures(small: bool = False) -> list[Comparison]:
    if not find_spec("ray"):
        where = "" if on_ray.has_release_for_this_python() else f" with Python {on_ray.NEWEST_PYTHON}, the newest that Ray supports"
        raise Unavailable(f"This benchmark needs Ray. Run `pip install -e '.[ray]'`{where}.")
    tasks, rounds = (20, 1) if small else (1_000, 5)
    with (
        multiprocessing.get_context("spawn").Pool(WORKERS) as pool,
        LocalCluster(WORKERS, map_slots=1, reduce_slots=1) as cluster,
        cluster.client.executor() as executor,
        running_ray() as by_ray,
    ):
        runs = [partial(by_job, cluster.client), partial(by_calls, executor.map), by_ray, partial(by_calls, pool.imap)]
        job, calls, of_ray, of_pool = in_turns([partial(rate, run, tasks) for run in runs], rounds, warm_up=1)
    return [
        Comparison("empty tasks", work, peer, "tasks/s", ours["rate"], theirs["rate"])
        for peer, theirs in {"Ray": of_ray, "multiprocessing.Pool": of_pool}.items()
        for work, ours in {"a job": job, "the executor": calls}.items()
    ]


if __name__ == "__main__":
    command(__doc__, figures)
