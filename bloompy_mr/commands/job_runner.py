"""Connects a command to a remote or a temporary local cluster, and prints the results of its job."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import click
from attrs import define, field

from bloompy.base.human_readable_text import printable
from bloompy.commands.output import data_of, number_of, write_json
from bloompy_mr.commands.command_group import require_secret
from bloompy_mr.commands.jobs import TIMES
from bloompy_mr.commands.logs import first_lines, show_logs
from bloompy_mr.credentials import ClusterSecret

if TYPE_CHECKING:  # Importing these at run time would slow down --help.
    from bloompy_mr.client import Client
    from bloompy_mr.jobs.status import JobStatus
    from bloompy_mr.tracker.fork_server_launcher import ForkServerProcess
    from bloompy_mr.tracker.worker_pool import WorkerPool

LINES_SHOWN = 100
"""After a local job, the command shows at most this many lines of the tasks' logs."""


def local_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options for local jobs to a command: `workers`, `memory_mb` and `task_timeout_s`."""
    workers = click.option(
        "--workers", type=click.IntRange(1), help="Without --jobtracker: number of tasks that run at once.  [default: all cores]"
    )
    memory = click.option(
        "--memory-mb", type=click.IntRange(0), default=0, help="Without --jobtracker: memory limit of a task, in MiB.  [default: no limit]"
    )
    timeout = click.option(
        "--task-timeout-s", type=click.FloatRange(0, min_open=True), default=600.0, show_default=True,
        help="Without --jobtracker: a task fails after this time without progress.",
    )  # fmt: skip
    return workers(memory(timeout(command)))


@define
class JobRunner:
    """Provides the cluster for a command's jobs.

    It connects to the address `jobtracker`, or starts a temporary local cluster if that is None.

    The public attributes hold the command's options of the same names. `_local_pools` returns the worker pools on this machine.
    Call `show_logs` while the client is connected.
    """

    jobtracker: str | None
    secret: ClusterSecret | None = field(repr=False)
    timeout_s: float
    user: str | None
    workers: int | None
    memory_mb: int
    task_timeout_s: float
    values: dict[str, str] = field(factory=dict)
    _local_pools: Callable[[], Sequence[WorkerPool]] = field(default=tuple, init=False)

    @property
    def fs_secret(self) -> ClusterSecret:
        """The secret with which the command authenticates to file systems; empty if the user gave none."""
        return self.secret or b""

    @contextmanager
    def connected(self) -> Iterator[Client]:
        """Yield a client of the cluster. Without a JobTracker address, run a local cluster until the block ends."""
        from bloompy_mr.client import Client

        if self.jobtracker:
            with Client(self.jobtracker, secret=require_secret(self.secret), timeout_s=self.timeout_s, values=self.values) as client:
                client.user = self.user
                yield client
            return
        from bloompy_mr.tracker.fork_server_launcher import start_fork_servers

        # Start the fork server first, so that it imports its modules while this process imports `LocalCluster`.
        begun = start_fork_servers(1)
        from bloompy_mr.cluster import LocalCluster

        slots: dict[str, Any] = {"map_slots": self.workers, "reduce_slots": self.workers}
        cluster = LocalCluster(1, **slots, fs_secret=self.secret, memory_mb=self.memory_mb, task_timeout_s=self.task_timeout_s)
        cluster.launched = begun
        with cluster:
            self._local_pools = lambda: [tracker.pool for tracker in cluster.trackers]
            cluster.client.user = self.user
            yield cluster.client

    @contextmanager
    def connected_for_one_job(self, fork_servers: list[ForkServerProcess]) -> Iterator[Client]:
        """Like `connected`, but for a single `client.run`, which starts no cluster for a small job. It takes over the `fork_servers`."""
        if self.jobtracker:
            with self.connected() as client:
                yield client
            return
        from bloompy_mr.local_runs.client import LocalRunClient

        with LocalRunClient(fork_servers, self.workers, self.memory_mb, self.task_timeout_s, self.secret, self.user) as local_client:
            self._local_pools = lambda: local_client.pools
            yield local_client

    def show_logs(self, client: Client, jobid: int) -> None:
        """Show what the tasks of a local cluster printed.

        This is the last chance, because their logs are deleted when the command ends. For a remote cluster, do nothing.
        """
        if any(pool.logs.printed(jobid) for pool in self._local_pools()):
            show_logs(first_lines(client.logs(jobid), LINES_SHOWN), err=True)


def show_result(status: JobStatus, output: str, as_json: bool) -> None:
    """Show the tasks, attempts and counters of a job that has succeeded."""
    if as_json:
        write_json(data_of(status, **TIMES))
    else:
        click.echo(summary(status, f"; output in {output}"))


def summary(status: JobStatus, remark: str = "") -> str:
    """Return a report of a successful job's tasks, time, unsuccessful attempts and counters. `remark` is appended to the first line."""
    tasks = f"{number_of(status.maps, 'map')}, {number_of(status.reduces, 'reduce')}"
    lines = [f"{printable(status.name)}: {tasks}, {status.finish - status.submit:.1f} s{remark}"]
    if unsuccessful := {state: number for state, number in status.attempts.items() if state not in ("SUCCEEDED", "RUNNING")}:
        lines.append("attempts: " + ", ".join(f"{number} {state.lower()}" for state, number in sorted(unsuccessful.items())))
    return "\n".join([*lines, *(f"  {printable(name)}: {value:,}" for name, value in sorted(status.counters.items()))])
