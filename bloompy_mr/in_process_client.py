"""The client of a cluster whose JobTracker runs in the same process."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Any, Protocol

from bloompy.errors import CallTimeout
from bloompy.runtime.node import Node
from bloompy.runtime.not_running import ended_by
from bloompy.transports.credentials import Credentials
from bloompy_mr.client import Client
from bloompy_mr.credentials import ClusterSecret
from bloompy_mr.errors import ClusterError
from bloompy_mr.jobs.status import JobStatus
from bloompy_mr.jobtracker import FcfsJobTracker


class _Cluster(Protocol):
    """The members of `bloompy_mr.cluster.InProcessCluster` that its client uses."""

    address: str
    secret: ClusterSecret
    jobtracker: FcfsJobTracker
    _jobtracker_node: Node[FcfsJobTracker]

    @property
    def fs_credentials(self) -> Credentials:
        """The credentials for file systems."""

    def until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Wait up to `timeout_s` for a condition, and return whether it holds."""

    def _check_can_run_jobs(self) -> None:
        """Raise ClusterError if no TaskTracker is left."""


class InProcessClient(Client):
    """A client in the same process as its JobTracker. It wakes up as soon as a job ends, instead of at its next poll.

    This JobTracker cannot restart, so the client neither waits for a restart nor warns about a silent server.
    """

    def __init__(self, cluster: _Cluster) -> None:
        super().__init__(cluster.address, secret=cluster.secret, fs_secret=cluster.fs_credentials, quiet_s=inf, restart_s=0.0)
        self._cluster = cluster

    def check_running(self) -> None:
        """Raise NodeStopped as `Client.check_running` does, and ClusterError if an error has ended the JobTracker."""
        super().check_running()
        if (error := self._cluster._jobtracker_node.error) is not None:
            raise ended_by(f"the JobTracker at {self.jobtracker}", error, "mend the cause, and start a new cluster", ClusterError)

    def _ask(self, question: str, *values: Any) -> Any:
        try:
            return super()._ask(question, *values)
        except CallTimeout:
            self.check_running()  # The JobTracker may have ended while the request was in flight.
            raise

    def status(self, jobid: int) -> JobStatus:
        """Return the state of a job, as `Client.status` does.

        Raises:
            ClusterError: the job can never finish, because the cluster has lost its TaskTrackers and cannot start new ones.
        """
        status = super().status(jobid)
        # Both `wait` and executors poll this method, so neither waits for ever.
        if not status.over:
            self._cluster._check_can_run_jobs()
        return status

    def _wait_before_next_poll(self, jobid: int, pause_s: float) -> None:
        """Wait for `pause_s`, but return early when the job ends."""
        self._cluster.until(lambda: jobid in self._cluster.jobtracker.over, pause_s)
