"""`DaskCluster`: each TaskTracker runs in a dask.distributed worker."""

from __future__ import annotations

import asyncio
import time
import uuid
from collections import deque
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

from attrs import evolve

from bloompy_mr.errors import ClusterError
from bloompy_mr.hosted import tracker_launcher
from bloompy_mr.hosted.ray_dask_cluster_base import LOOK_S, HostedCluster, HostedNode

PLACEHOLDER_ROUNDS = 3
"""A placeholder task lasts for this many rounds of the monitor thread, so that it overlaps with the next ones."""


class DaskCluster(HostedCluster):
    """Runs jobs on Dask workers. Use it in a `with` statement. It needs `pip install 'bloompy[dask]'`.

    For example: `with DaskCluster(dask_client) as cluster: cluster.client.run(job, "/shared/logs", "/shared/counts")`.

    The JobTracker is a thread of this process. Each worker gets one TaskTracker, even if it joins later or restarts. While a job runs,
    Dask neither reaches its idle timeout nor scales down. It still runs its own tasks, which compete with those of the jobs.

    - A placeholder task named `bloompy` keeps each worker during a job. Between jobs, Dask may scale down or time out. If an adaptive
      cluster has no worker left, a job makes it start one.
    - Dask's memory limit does not cover the tasks of jobs, so set `memory_mb`.
    - Tasks inherit the worker's environment variables, and write map output to its `local_directory`. They cannot use `get_worker()` or
      `upload_file`.
    - Dead TaskTrackers, input, output and secrets are handled as in a `RayCluster`.

    Args:
        client: a `distributed.Client` that is not asynchronous. The default is Dask's current client.
        options: the same keyword arguments as for `RayCluster`, such as `cpus` and `map_slots`. Each thread of a worker counts as a CPU.

    Attributes:
        client: a connected bloompy `Client`.

    Raises:
        ClusterError: Dask is not installed, its client is not connected, or its workers cannot start TaskTrackers.
        ParameterError: an argument is wrong.
    """

    SYSTEM = "Dask"
    NO_NODES = "add workers, and wait for them with client.wait_for_workers(1)"

    def __init__(self, client: Any = None, **options: Any) -> None:
        super().__init__(**options)
        self._dask = client
        # The futures of the placeholder tasks of the last rounds. Dask forgets a task when its future is dropped.
        self._placeholders = deque[list[Any]](maxlen=PLACEHOLDER_ROUNDS)
        self._newest_jobid: int | None = None

    def _connect(self) -> None:
        """Use Dask's current client if none was given, and check that the client is a synchronous `distributed.Client`."""
        distributed = self._import_dependency("distributed")
        hint = "write DaskCluster(distributed.Client(…))"
        try:
            self._dask = distributed.default_client() if self._dask is None else self._dask
        except ValueError:
            raise ClusterError("there is no client of Dask in this process", hint=hint) from None
        if not isinstance(self._dask, distributed.Client):
            raise ClusterError(f"{self._dask!r:.80} is not a client of Dask", hint=hint)
        if self._dask.asynchronous:
            raise ClusterError("the client of Dask is asynchronous", hint="make another one, without asynchronous=True")

    def _hosts(self) -> list[HostedNode]:
        if self._dask.status != "running":
            raise ClusterError(f"the client of Dask is {self._dask.status}", hint="keep it connected until the with block ends")
        return [HostedNode(name, _host_of(name), cpus) for name, cpus in self._dask.nthreads().items()]

    def _start_on(self, host: HostedNode, spec: tracker_launcher.TrackerLaunchSpec) -> str:
        # We use `run` instead of a worker plugin. Dask's scheduler would store a plugin, and the secret with it, but it only forwards a
        # `run` call.
        address: str = self._dask.run(_start_tracker, spec, workers=[host.name])[host.name]
        return address

    def _stop_on(self, host: HostedNode) -> None:
        # Dask would try for a long time to reach a worker that is gone.
        if host.name in self._dask.nthreads():
            self._dask.run(_stop_tracker, self._name(host), workers=[host.name])

    def _keep_nodes(self, hosts: list[HostedNode]) -> None:
        """Give each worker a placeholder task, if a job has run since the last round.

        Dask sees only its own tasks. Without any, its scheduler closes after `idle-timeout`, and adaptive scaling retires the workers.
        Placeholders end by themselves, so they do not keep a cluster alive after this program was killed.
        """
        jobs = self.client.jobs()
        newest_jobid = max((job.jobid for job in jobs), default=None)
        is_busy = newest_jobid != self._newest_jobid or any(job.status == "RUNNING" for job in jobs)
        self._newest_jobid = newest_jobid
        # If Dask has scaled down to no workers between two jobs, a placeholder for any worker makes it start one.
        placements: list[list[str] | None] = [[host.name] for host in hosts] or [None]
        self._placeholders.append([self._submit_placeholder(workers) for workers in placements] if is_busy else [])

    def _submit_placeholder(self, workers: list[str] | None) -> Any:
        """Start a placeholder task on one of these workers, or on any worker for None. Return Dask's future for it."""
        key = f"bloompy-{uuid.uuid4().hex}"
        return self._dask.submit(_placeholder, PLACEHOLDER_ROUNDS * LOOK_S, key=key, workers=workers)

    def _stop_trackers(self) -> None:
        self._placeholders.clear()
        super()._stop_trackers()


def _placeholder(duration_s: float) -> None:
    """Count as a running task of a Dask worker for some time, without taking one of its threads."""
    import_module("distributed").secede()
    time.sleep(duration_s)


def _host_of(address: str) -> str:
    """Return the host part of a worker's address. A worker in this process counts as being on loopback."""
    return "127.0.0.1" if address.startswith("inproc://") else urlsplit(address).hostname or "127.0.0.1"


# Dask runs the next two coroutines in the worker's event loop, which must not block. So they do their work in a thread.


async def _start_tracker(spec: tracker_launcher.TrackerLaunchSpec, dask_worker: Any) -> str:
    """Start a TaskTracker that keeps its files in the worker's scratch directory, and return its address. Dask passes `dask_worker`."""
    return await asyncio.to_thread(tracker_launcher.start, evolve(spec, directory=dask_worker.local_directory))


async def _stop_tracker(name: str) -> None:
    await asyncio.to_thread(tracker_launcher.stop, name)
