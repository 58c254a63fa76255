"""The task that runs calls in a worker process. It fetches each call from the executor, runs it, and sends the outcome back."""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from attrs import frozen

from bloompy.errors import BloomError
from bloompy_mr.credentials import ClusterSecret
from bloompy_mr.errors import ClusterError
from bloompy_mr.executor.executor_link import ExecutorLink, request_for
from bloompy_mr.executor.serialization import outcome_of
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.random_streams import reseed_global_generators
from bloompy_mr.jobs.work_interface import TaskContext, Work

if TYPE_CHECKING:
    from bloompy_mr.jobs.fetched_runs import FetchedRuns

SHARING_S = 0.25
"""A task takes a further call only until it is this old, so that other jobs get their turn at its slot."""


@frozen
class ExecutorWork(Work):
    """Describes what the tasks of an executor's jobs do. The `start` of a task's split is the number by which the executor knows it.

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
        """Run the calls that the executor hands out, one after another."""
        _, _, attempt_number = task.attempt
        turn = 1 if attempt_number == 0 else 0
        with self._explaining_connection_errors():
            link = _link_to(self, task.cluster_secret)
            call = link.fetch(request_for(split.start, turn))
            if turn and not call:  # The pool may have restarted this attempt after a crash, or the executor knows no turns.
                turn = 0
                call = link.fetch(request_for(split.start, turn))
        sharing_ends = time.monotonic() + SHARING_S
        while call:
            outcome = _run(call, task)
            # Counters count only if the attempt succeeds, so a later call must not be able to lose them.
            goes_on = turn > 0 and time.monotonic() < sharing_ends and not task_context.counted()
            following = request_for(split.start, turn + 1) if goes_on else None
            with self._explaining_connection_errors():
                call = link.deliver(request_for(split.start, turn), outcome, following)
            if call:
                turn += 1
                reseed_global_generators()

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


def _run(call: bytes, task: TaskContext) -> bytes:
    """Run a pickled call, and return its outcome."""
    task.progress.set(0.0, "MAP")
    task_context.alive()  # Each call has the whole task timeout.
    process = os.getpid()
    outcome = outcome_of(call, task.directory)
    if os.getpid() != process:
        # The call has forked, and this is the child. Only the parent may use the connection.
        os._exit(1)
    return outcome


@cache
def _link_to(work: ExecutorWork, secret: ClusterSecret) -> ExecutorLink:
    """Return the link that all calls of this worker process share."""
    return ExecutorLink((work.host, work.port), secret, work.session, work.owner)
