"""`CallDispatcher`, which does the work of a `ClusterExecutor`, and owns its threads and its port.

`submit` only pickles and queues a call. A background thread submits the queued calls in batches, with one job for each batch.
It also polls these jobs. The threads of a `CallServer` hand the calls to workers, and set the futures.
A `FutureCallbackRunner` runs the callbacks of these futures.
"""

from __future__ import annotations

import itertools
import operator
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors import BloomError
from bloompy.runtime.not_running import ended_by
from bloompy_mr.errors import CallFailed
from bloompy_mr.executor.call_batch_jobs import CallBatches
from bloompy_mr.executor.call_handout_server import CallServer
from bloompy_mr.executor.call_needs import CallNeeds
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.future_callbacks import CallFuture, FutureCallbackRunner
from bloompy_mr.executor.serialization import packed

if TYPE_CHECKING:
    from bloompy_mr.executor.client_interface import JobClient

_log = traceback_logger("bloompy.client")

WATCH_S = 0.25
"""How often the executor polls its jobs for failures. It then also puts the waiting calls into a job."""
MOST_CALLS = 10_000
"""The maximum number of calls in one job."""


class CallDispatcher:
    """Runs the calls of one executor on a cluster. `Client.executor` documents the other arguments.

    Args:
        executor: the object that the user holds. Once it is garbage, the dispatcher finishes the pending calls, and ends.
    """

    def __init__(self, executor: Executor, client: JobClient, listen: str, name: str, priority: int, speculate: bool) -> None:
        # The background thread polls this reference. A finalizer could run in any thread, even in one that holds the lock of a future.
        self._executor = weakref.ref(executor)
        self._client = client
        self._numbers = itertools.count()
        self._needs = CallNeeds()
        # This condition guards the next five attributes, and wakes the background thread.
        self._condition = threading.Condition()
        # The calls whose futures are not done, by number.
        self._open: dict[int, CallState] = {}
        # The calls that are waiting to be put into a job.
        self._unsent: list[CallState] = []
        # The numbers of the calls that are in a job, but that no worker has asked for yet.
        self._queued = set[int]()
        self._shut = False
        # The error that has ended the background thread, if one has.
        self._failure: BaseException | None = None
        # Whether `shutdown(wait=False)` has promised that the pending calls will finish.
        self._finishes_in_background = False
        self._callbacks = FutureCallbackRunner()
        self._server = CallServer(listen, client.jobtracker, client.secret, self._on_asked)
        self._batches = CallBatches(client, self._server.work, name, priority, speculate)
        self._thread = threading.Thread(target=self._run, name="executor", daemon=True)
        self._thread.start()

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Pickle and queue a call, as `ClusterExecutor.submit` describes."""
        self._check_open()
        self._client.check_running()
        try:
            # With `operator.call`, an object that is not callable fails in its future, as with the standard executors.
            pickled_call = packed(partial(operator.call, fn, *args, **kwargs), self._needs.of(fn))
        except CallFailed as error:
            failed = Future[T]()
            failed.set_exception(error)
            return failed
        with self._condition:
            self._check_open()
            number = next(self._numbers)
            call = CallState(number, pickled_call, CallFuture(self._callbacks, partial(self._on_done, number)))
            self._open[call.number] = call
            self._unsent.append(call)
            self._wake()
        return call.future

    def shutdown(self, wait: bool, cancel_futures: bool) -> None:
        """Accept no more calls, as `ClusterExecutor.shutdown` describes."""
        for call in self._shut_down():
            if cancel_futures:
                call.future.cancel()
        self._finishes_in_background = not wait
        if wait:
            self._join()

    def finish_background_calls(self) -> None:
        """Wait for the calls that `shutdown(wait=False)` has left pending. The client calls this before it closes."""
        if self._finishes_in_background:
            self._join()

    def abandon(self) -> int:
        """Shut down at once, because the client is closing. Cancel the waiting calls, fail the running ones, and return their number."""
        calls = self._shut_down()
        unfinished = sum(not call.over for call in calls)
        for call in calls:
            if not call.future.cancel():
                call.fail(CallFailed("the client was closed while the call ran", hint="shut the executor down first, or use it in `with`"))
        self._join()
        return unfinished

    def _join(self) -> None:
        """Wait until all calls are done, the port is closed, and the callbacks have run."""
        self._thread.join()
        self._callbacks.wait()

    def _check_open(self) -> None:
        """Raise an error if the executor accepts no more calls."""
        if self._failure is not None:
            raise self._broken_error(self._failure)
        if self._shut:
            error = RuntimeError("cannot schedule new futures after shutdown")  # The standard executors say the same.
            error.add_note("hint: submit calls inside the `with` blocks of the executor and its client, or create a new executor")
            raise error

    def _broken_error(self, failure: BaseException) -> BloomError:
        thing = f"the background thread of the executor for the JobTracker at {self._client.jobtracker}"
        return ended_by(thing, failure, "create a new executor, and submit the unfinished calls again", CallFailed)

    def _shut_down(self) -> list[CallState]:
        """Stop accepting calls, and return the unfinished calls."""
        with self._condition:
            self._shut = True
            self._wake()
            return list(self._open.values())

    # -- called by the server's threads, and by callers that cancel a future

    def _on_asked(self, request: int) -> CallState | None:
        """Return the call that a worker asks for, or None if there is none."""
        with self._condition:
            if call := self._batches.call_for(request):
                self._queued.discard(call.number)
            self._wake()
            return call

    def _on_done(self, number: int) -> None:
        """Forget a call. The call's future calls this when it is done, and also when it is cancelled."""
        with self._condition:
            # If the future was cancelled, `claim` notifies `concurrent.futures.wait` and `as_completed`.
            self._open[number].claim()
            del self._open[number]
            self._queued.discard(number)
            self._wake()

    def _wake(self) -> None:
        if self._has_work():
            self._condition.notify()

    def _has_work(self) -> bool:
        """Return whether the background thread should submit a job now, or exit.

        If n calls are still queued in the cluster, the next job waits for n new calls, or until the next poll.
        A busy cluster thus gets fewer, larger jobs.
        """
        if self._batches.latest.has_spare_calls:
            return self._batches.latest.needs_another_job or self._has_ended()
        batch_size = min(max(len(self._queued), 1), MOST_CALLS)
        return len(self._unsent) >= batch_size or self._has_ended()

    def _has_ended(self) -> bool:
        return not self._open and (self._shut or self._executor() is None)

    # -- called by the background thread

    def _run(self) -> None:
        """Submit and poll jobs until the executor is shut down or dropped, and all calls are done. Then close the server."""
        try:
            self._serve_calls()
        except BaseException as error:
            self._break(error)
        try:
            # A failure to kill the remaining jobs is harmless: their tasks fail anyway once the port is closed.
            with suppress(BloomError):
                self._batches.tidy(is_final=True)
        finally:
            self._server.close()

    def _serve_calls(self) -> None:
        watch_at = time.monotonic() + WATCH_S
        while self._wait_for_work(watch_at):
            calls, calls_per_task = self._next_batch()
            if calls:
                self._submit(calls, calls_per_task)
            if time.monotonic() >= watch_at:
                self._watch()
                watch_at = time.monotonic() + WATCH_S

    def _break(self, failure: BaseException) -> None:
        """Fail all unfinished calls, and reject later ones, because an error ends the background thread."""
        _log.exception("the background thread of an executor has failed")
        with self._condition:
            self._failure = failure
        for call in self._shut_down():
            call.fail(self._broken_error(failure))

    def _wait_for_work(self, until: float) -> bool:
        """Wait for work until the time `until`. Return False if the executor has ended."""
        with self._condition:
            self._condition.wait_for(self._has_work, until - time.monotonic())
            return not self._has_ended()

    def _next_batch(self) -> tuple[list[CallState], float | None]:
        """Return the calls for the next job, which may be none, and how many of them a task will probably run, if that is known."""
        with self._condition:
            latest = self._batches.latest
            if latest.has_spare_calls and not latest.needs_another_job:  # They may yet move, and later calls must not overtake them.
                return [], None
            released, calls_per_task = self._batches.release_calls()
            self._requeue(released)
            calls = [call for call in self._unsent[:MOST_CALLS] if not call.over]
            del self._unsent[:MOST_CALLS]
            self._queued.update(call.number for call in calls)
            return calls, calls_per_task

    def _submit(self, calls: list[CallState], calls_per_task: float | None) -> None:
        try:
            with self._client.patiently():
                self._batches.submit(calls, calls_per_task)
        except Exception as error:
            for call in calls:
                call.fail(error)

    def _watch(self) -> None:
        """Poll the jobs, and put the calls that need a retry at the front of the queue."""
        if not self._batches.has_jobs:  # The client need not have started yet.
            return
        try:
            with self._client.patiently():
                retries = self._batches.watch()
        except Exception as error:
            # The JobTracker does not answer, so a failed job would go unnoticed, and its futures would hang.
            # Fail all unfinished calls instead.
            for call in list(self._open.values()):
                call.fail(error)
            return
        self._requeue(retries)

    def _requeue(self, calls: list[CallState]) -> None:
        with self._condition:
            self._unsent[:0] = calls
            self._queued.difference_update(call.number for call in calls)
