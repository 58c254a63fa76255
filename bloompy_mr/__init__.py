"""Run MapReduce jobs on this machine or on a cluster. The package can also evaluate Bloom rules on data in files.

    from bloompy_mr import Job, LocalCluster

    def words(offset, line):
        for word in line.split():
            yield word, 1

    def add(word, counts):
        yield word, sum(counts)

    with LocalCluster() as cluster:
        cluster.client.run(Job(map=words, combine=add, reduce=add), "books/*.txt", "counts")

The `JobTracker` is a Bloom program: jobs, tasks, attempts and TaskTrackers are relations, and its scheduling policies (`policies`)
are rules (MapReduce, OSDI 2004; BOOM-MR, EuroSys 2010, section 3.3). On a `Node` with a store, its jobs survive a crash. Each
`TaskTracker` runs map, combine and reduce functions in its own worker processes.

A job passes through these parts of the package, in this order:

- `client` and `jobs` pack the user's functions and submit them. Begin here.
- `io` finds the input files and publishes the output. `text` recognizes the format of the input.
- `rules` has the JobTracker, which assigns tasks to TaskTrackers.
- `tracker` has the TaskTracker, and `worker` has the processes in which it runs tasks.
- `data` moves keys and values from map to reduce.

Other parts build on these:

- `flows` compiles rules that read files into MapReduce jobs.
- `online` provides partial results, and `executor` runs function calls on the cluster.
- `streaming` runs other programs as tasks, and `mrjob` uses it to run classes written for mrjob.
- `cluster` starts a cluster on this machine, which `local_runs` spares a small job. `hosted` starts TaskTrackers on Ray and Dask.
- `extending` has the base class for your own features of the JobTracker, and `supervision` limits the harm of their mistakes.
- `boom` has a small JobTracker for study, and `boom_options` refuses what it lacks.
- `simulation` tries scheduling policies on simulated clusters.
- `credentials` holds the secrets and the TLS settings of a process, and `node` runs a JobTracker with them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy_mr.client import Client
    from bloompy_mr.cluster import LocalCluster
    from bloompy_mr.extending import ExtensibleJobTracker
    from bloompy_mr.flows.flow import Flow
    from bloompy_mr.flows.input_file_collections import files
    from bloompy_mr.hosted.on_dask import DaskCluster
    from bloompy_mr.hosted.on_ray import RayCluster
    from bloompy_mr.jobs.job import Job
    from bloompy_mr.jobs.status import JobStatus
    from bloompy_mr.jobs.task_context import alive, count, input_file
    from bloompy_mr.jobtracker import JobTracker
    from bloompy_mr.tracker.tasktracker import TaskTracker
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import a public name on first use. Worker processes and `--help` import this package, and must not wait for all of it to load.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy_mr.client": ["Client"],
            "bloompy_mr.cluster": ["LocalCluster"],
            "bloompy_mr.extending": ["ExtensibleJobTracker"],
            "bloompy_mr.flows.flow": ["Flow"],
            "bloompy_mr.flows.input_file_collections": ["files"],
            "bloompy_mr.hosted.on_dask": ["DaskCluster"],
            "bloompy_mr.hosted.on_ray": ["RayCluster"],
            "bloompy_mr.jobs.job": ["Job"],
            "bloompy_mr.jobs.status": ["JobStatus"],
            "bloompy_mr.jobs.task_context": ["alive", "count", "input_file"],
            "bloompy_mr.jobtracker": ["JobTracker"],
            "bloompy_mr.tracker.tasktracker": ["TaskTracker"],
        },
    )

__all__ = [
    "Client",
    "DaskCluster",
    "ExtensibleJobTracker",
    "Flow",
    "Job",
    "JobStatus",
    "JobTracker",
    "LocalCluster",
    "RayCluster",
    "TaskTracker",
    "alive",
    "count",
    "files",
    "input_file",
]
