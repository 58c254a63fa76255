"""A local cluster whose TaskTracker adopts a worker pool that is already running."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from bloompy_mr.cluster import LocalCluster
from bloompy_mr.tracker.tasktracker import TaskTracker
from bloompy_mr.tracker.worker_pool import WorkerPool


class _AdoptingTaskTracker(TaskTracker):
    def __init__(self, pool: WorkerPool, jobtracker: str, **options: Any) -> None:
        super().__init__(jobtracker, **options)
        self.pool = pool

    def _create_work_directory(self, stack: ExitStack) -> Path:
        return self.pool.directory

    def _create_pool(self, directory: Path, data_address: str) -> WorkerPool:
        return self.pool


class AdoptingCluster(LocalCluster):
    """A cluster with one TaskTracker, which uses `pool` and its directory. The options are those of `LocalCluster`."""

    def __init__(self, pool: WorkerPool, **options: Any) -> None:
        super().__init__(1, **options)
        self._create_tasktracker = partial(_AdoptingTaskTracker, pool)

    def _start_fork_servers(self) -> None:
        """Start none, because the pool has its own."""
