"""The task that runs a call in a worker process. It fetches the call from the executor, runs it, and sends the outcome back."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from attrs import frozen

from bloompy.errors import BloomError
from bloompy_mr.credentials import ClusterSecret
from bloompy_mr.errors import ClusterError
from bloompy_mr.executor.executor_link import ExecutorLink
from bloompy_mr.executor.serialization import outcome_of
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs.work_interface import TaskContext, Work

if TYPE_CHECKING:
    from bloompy_mr.jobs.fetched_runs import FetchedRuns


@frozen
class ExecutorWork(Work):
    """Describes what the tasks of an executor's jobs do. Each task runs one call, whose number is the `start` of the task's split.

    Attributes:
        host, port: the address at which the executor listens.
        session: the name of the executor.
        owner: the user that the executor's certificate names, or "" if the executor has a server's certificate or no certificate.
    """

    host: str
    port: int
    session: str
    owner: str = ""

    def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
        """Run a call, unless it was cancelled or another attempt has finished it."""
        with self._explaining_connection_errors():
            link = _link_to(self, task.cluster_secret)
            call = link.fetch(split.start)
        if not call:
            return
        task.progress.set(0.0, "MAP")
        process = os.getpid()
        outcome = outcome_of(call, task.directory)
        if os.getpid() != process:
            # The call has forked, and this is the child. Only the parent may use the connection.
            os._exit(1)
        with self._explaining_connection_errors():
            link.deliver(split.start, outcome)

    def map(self, split: Split, path: Path, task: TaskContext) -> None:
        """Fail. This method is never called, because these jobs have no reduce tasks."""
        raise NotImplementedError

    def reduce(self, shuffled: FetchedRuns, out: BinaryIO, task: TaskContext) -> None:
        """Fail. This method is never called, because these jobs have no reduce tasks."""
        raise NotImplementedError

    @contextmanager
    def _explaining_connection_errors(self) -> Iterator[None]:
        """Turn connection errors in a `with` block into a ClusterError that names both ends."""
        try:
            yield
        except (OSError, BloomError) as error:
            hint = "all TaskTrackers must be able to connect to the program that submits calls: choose its address with executor(listen=…)"
            message = f"a worker on {socket.gethostname()} cannot reach the executor at {self.host}:{self.port}: {error}"
            raise ClusterError(message, hint=hint) from None


@cache
def _link_to(work: ExecutorWork, secret: ClusterSecret) -> ExecutorLink:
    """Return the link that all calls of this worker process share."""
    return ExecutorLink((work.host, work.port), secret, work.session, work.owner)
