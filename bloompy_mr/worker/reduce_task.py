"""Runs a reduce task: collect one sorted run from each map task, merge the runs, and reduce key by key (OSDI'04 §3.1).

A run is a sequence of keys with their values, sorted by key. `TaskWorker` fetches the runs into a `FetchedRuns`.
Then `reduced` calls the job's reduce function on the merged groups.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy_mr.data.run_merge import Group
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.failure_messages import name_line
from bloompy_mr.jobs.job import Job, Pair
from bloompy_mr.worker.map_task import emitted
from bloompy_mr.worker.output_pairs import yielding


def reduced(job: Job, groups: Iterator[Group]) -> Iterator[Pair]:
    """Yield the pairs of the `begin_reduce` hook, of the reduce function for each group, and of the `end_reduce` hook."""
    reduce = job.reduce
    assert reduce is not None
    task_context.reads("")
    yield from emitted(job.begin_reduce)
    for key, values in groups:
        yielded = None
        try:
            yielded = yielding(reduce, reduce(key, values))
            yield from yielded
        except Exception as error:
            error.add_note(f"key: {key!r:.300}")
            name_line(error, reduce, yielded)
            raise
    yield from emitted(job.end_reduce)
