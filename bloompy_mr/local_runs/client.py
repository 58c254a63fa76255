"""`LocalRunClient`, which runs one job on this machine, without a cluster if the job is small."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from typing import TYPE_CHECKING, Any, Self

from attrs import evolve

from bloompy.base.os_compat import cores
from bloompy.errors import BloomError
from bloompy_mr.client import Client, log_text_after
from bloompy_mr.credentials import ClusterSecret, fs_secret_of
from bloompy_mr.io.file_systems import FS_SCHEME
from bloompy_mr.io.output_checks import process_mark
from bloompy_mr.io.output_commit import JobOutput
from bloompy_mr.jobs.jobfile import JobFile, settings_of
from bloompy_mr.jobs.status import JobStatus, ListedTracker, TaskLog
from bloompy_mr.local_runs.first_attempts import HERE, JOBID, FirstAttemptsPool
from bloompy_mr.tracker.fork_server_launcher import ForkServerProcess
from bloompy_mr.tracker.work_directories import create_work_directory
from bloompy_mr.tracker.worker_pool import Limits, WorkerPool

if TYPE_CHECKING:
    from bloompy_mr.cluster import LocalCluster

SMALL_BYTES = 1 << 20
"""A job is small if its input and its code together have at most this size, and its input and output are local files."""


class LocalRunClient(Client):
    """A client for a single job, inside a `with` block. It supports only `run`, the methods that `run` calls, and `logs`.

    Args:
        fork_servers: a running fork server, or none if it could not be started. The client ends it.
        workers: how many tasks of each kind run at once, or None for all cores.
        memory_mb, task_timeout_s, fs_secret: as for `LocalCluster`.
        user: the owner of the job.
    """

    def __init__(
        self,
        fork_servers: list[ForkServerProcess],
        workers: int | None,
        memory_mb: int,
        task_timeout_s: float,
        fs_secret: ClusterSecret | None,
        user: str | None,
    ) -> None:
        super().__init__("127.0.0.1:0", secret=os.urandom(32), user=user)  # Nothing connects to this address.
        self.fs_secret = fs_secret_of(fs_secret, b"")  # File systems don't know the random secret.
        self._fork_servers = fork_servers
        self._slots = workers or cores()
        self._memory_mb = memory_mb
        self._task_timeout_s = task_timeout_s
        self._stack = ExitStack()
        self._first_pool: FirstAttemptsPool | None = None
        self._cluster: LocalCluster | None = None

    def __enter__(self) -> Self:
        self._stack.callback(lambda: [fork_server.end() for fork_server in self._fork_servers])
        return self

    def __exit__(self, *error: Any) -> None:
        self._stack.__exit__(*error)

    @property
    def pools(self) -> Sequence[WorkerPool]:
        """The pool that runs the job, once it has been submitted."""
        return [tracker.pool for tracker in self._cluster.trackers] if self._cluster else [self._pool]

    @property
    def _pool(self) -> FirstAttemptsPool:
        assert self._first_pool is not None
        return self._first_pool

    # -- before the job starts

    def check_running(self) -> None:
        """Do nothing, because this client has no connection of its own."""

    def trackers(self) -> list[ListedTracker]:
        """Return the slots of this machine, for which the input is split."""
        return [ListedTracker(HERE, self._machine.host_name(), self._slots, self._slots)]

    def _takes_late_inputs(self) -> bool:
        return False

    def _workplace_mark(self, output: str) -> str:
        # Other commands use the same `jobtracker`, so its mark would let them remove this job's workplace.
        return f"{process_mark()}-local"

    def submit_file(self, name: str, file: JobFile, hosts: tuple[tuple[str, ...], ...], reduces: int, priority: int, user: str = "") -> int:
        """Start the job, and return its number."""
        self._name = name
        self._submission = (name, file, hosts, reduces, priority, user)
        settings = settings_of(file.settings)
        output = settings.output_with(self.fs_secret)
        self._stack.callback(_discard, output)
        pieces = [piece for split in settings.splits for piece in split.pieces]
        is_local = not any(path.startswith(FS_SCHEME) for path in (settings.output, *(piece.path for piece in pieces)))
        if is_local and len(file.code) + sum(piece.length for piece in pieces) <= SMALL_BYTES:
            self._start_pool(output)
            self._submit_time = time.time()
            self._pool.begin(file, len(hosts), reduces)
        else:
            self._submit_to_new_cluster()
        return JOBID

    def _start_pool(self, output: JobOutput) -> None:
        with suppress(OSError):  # If the output is not writable, an attempt will report the error.
            self._stack.enter_context(output.own() or nullcontext())
        directory = create_work_directory(None, self._stack)
        limits = Limits(self._memory_mb << 20, self._task_timeout_s, idle_workers=2 * self._slots)
        fork_server = self._fork_servers.pop() if self._fork_servers else None
        self._first_pool = FirstAttemptsPool(directory, self.secret, HERE, (self._slots, self._slots), limits, self.fs_secret, fork_server)
        self._stack.callback(self._first_pool.close)

    def _submit_to_new_cluster(self) -> None:
        from bloompy.runtime.transports.credentials import credentials_of
        from bloompy_mr.cluster import LocalCluster
        from bloompy_mr.local_runs.takeover import AdoptingCluster

        options: dict[str, Any] = {
            "map_slots": self._slots,
            "reduce_slots": self._slots,
            "secret": self.secret,
            "fs_secret": credentials_of(self.fs_secret or None),
            "memory_mb": self._memory_mb,
            "task_timeout_s": self._task_timeout_s,
        }
        cluster = AdoptingCluster(self._first_pool, **options) if self._first_pool else LocalCluster(1, **options)
        cluster.launched, self._fork_servers = self._fork_servers, []
        self._cluster = self._stack.enter_context(cluster)
        cluster.client.submit_file(*self._submission)

    # -- while the job runs

    def patiently(self, timeout_s: float | None = None) -> AbstractContextManager[None]:
        """Change nothing, because a JobTracker in this process never restarts."""
        return nullcontext()

    def status(self, jobid: int) -> JobStatus:
        """Return the state of the job. If an attempt has failed, first hand the job over to a cluster."""
        if self._cluster is None:
            self._pool.check_running()
            if not self._pool.has_failure:
                return self._pool.status(self._name, self._submit_time)
            self._submit_to_new_cluster()
        assert self._cluster is not None
        status = self._cluster.client.status(jobid)
        return evolve(status, submit=self._submit_time) if self._first_pool else status

    def _wait_before_next_poll(self, jobid: int, pause_s: float) -> None:
        if self._cluster:
            self._cluster.client._wait_before_next_poll(jobid, pause_s)
        else:
            self._pool.has_stopped.wait(pause_s)

    def kill(self, jobid: int) -> None:
        """Stop the job's tasks."""
        if self._cluster:
            self._cluster.client.kill(jobid)
        else:
            self._pool.forget(jobid)

    def logs(self, jobid: int, *, task: int | None = None, follow: bool = False) -> Iterator[TaskLog]:
        """Yield what the tasks have printed and logged so far."""
        if self._cluster:
            yield from self._cluster.client.logs(jobid, task=task)
            return
        for start in self._pool.starts:
            text, _ = log_text_after(0, self._pool.logs.read((jobid, start.taskid, start.n)))
            if text and task in (None, start.taskid):
                yield TaskLog(start.taskid, start.n, start.kind, HERE, text)


def _discard(output: JobOutput) -> None:
    with suppress(BloomError, OSError):  # This must not hide how the job has ended, and the next job for this output tries again.
        output.discard()
