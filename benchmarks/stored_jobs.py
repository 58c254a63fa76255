"""What the JobTracker's store costs: CPU of all processes for jobs of empty tasks, with a store and without, taking turns."""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path

from benchmarks.empty_tasks import LINE, SETTLED_S, WORKERS, cpu_seconds, nothing
from benchmarks.measure import Figure, WrongResult, command
from bloompy import Node
from bloompy_mr import Client, Job, JobTracker, TaskTracker

SECRET = b"secret of the benchmark"


@contextmanager
def cluster(tasks: int, stored: bool) -> Iterator[Callable[[], float]]:
    """Gives a function that runs a job, and returns the milliseconds of CPU a task."""

    def run() -> float:
        before = cpu_seconds()
        done = client.run(job, str(directory / "in"), str(directory / f"output {next(numbers)}"), split_bytes=len(LINE)).maps_done
        if done != tasks:
            raise WrongResult(f"{done} of {tasks} tasks were done")
        time.sleep(SETTLED_S)
        return 1000 * (cpu_seconds() - before) / tasks

    with ExitStack() as stack:
        directory, numbers = Path(stack.enter_context(tempfile.TemporaryDirectory())), count()
        (directory / "in").write_bytes(LINE * tasks)
        job, store = Job(map=nothing, reduce=lambda key, values: ()), directory / "jobs.db" if stored else None
        node = stack.enter_context(Node(JobTracker(secret=SECRET), listen="127.0.0.1:0", secret=SECRET, store=store))
        for _ in range(WORKERS):
            stack.enter_context(TaskTracker(node.address, secret=SECRET, map_slots=1, reduce_slots=1))
        client = stack.enter_context(Client(node.address, secret=SECRET))
        run()  # a cluster serves many jobs: what the first one loads counts for none
        yield run


def figures(small: bool = False) -> list[Figure]:
    tasks, rounds = (20, 1) if small else (1000, 9)
    with cluster(tasks, stored=False) as without, cluster(tasks, stored=True) as stored:
        pairs = [(without(), stored()) for _ in range(rounds)]
    what, (plain_ms, stored_ms) = f"{tasks:,} empty tasks", map(statistics.median, zip(*pairs, strict=True))
    return [
        Figure(f"{what}, without a store", plain_ms, "ms of CPU a task"),
        Figure(f"{what}, with a store", stored_ms, "ms of CPU a task"),
        Figure(f"{what}, CPU with a store ÷ without", statistics.median(second / first for first, second in pairs), "times", 1.15),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
