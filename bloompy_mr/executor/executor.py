"""A `concurrent.futures.Executor` whose calls run as tasks on a cluster.

A `CallDispatcher` does the work. Its threads don't refer to the executor, so they can end when the user drops it without a shutdown.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Executor, Future
from functools import partial
from typing import TYPE_CHECKING, Any

from bloompy_mr.executor.call_dispatcher import CallDispatcher
from bloompy_mr.jobs.state_watch import StateWatch
from bloompy_mr.jobs.task_state import refuse_draws, refuse_kept_state

if TYPE_CHECKING:
    from bloompy_mr.executor.client_interface import JobClient


class ClusterExecutor(Executor):
    """Runs calls on a cluster. Create it with `Client.executor`, which documents the arguments."""

    def __init__(self, client: JobClient, listen: str, name: str, priority: int, speculate: bool) -> None:
        self._client = client
        self.dispatcher = CallDispatcher(self, client, listen, name, priority, speculate)

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Run `fn(*args, **kwargs)` on the cluster; return its future. The arguments are pickled before this returns.

        Raises:
            RuntimeError: the executor is shut down.
            NodeStopped: the executor's client is not running.
            CallFailed: an error has ended the executor's background thread.
        """
        return self.dispatcher.submit(fn, *args, **kwargs)

    def map[T](
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Like the built-in `map`, but the calls run on the cluster, and start at once.

        Args:
            fn, iterables: the function, and its arguments.
            timeout: seconds from now. The iterator raises TimeoutError if a result is not ready by then.
            chunksize: how many calls one task runs. They share one copy of `fn` and its variables, and fail if they keep state there.
            buffersize: how many tasks may be submitted ahead of the results that you have read. By default, all are.

        Raises:
            ValueError: `chunksize` is below 1.
        """
        if chunksize < 1:
            raise ValueError(f"chunksize must be at least 1, not {chunksize!r}")
        if chunksize == 1:
            return self._kept_alive_by(super().map(fn, *iterables, timeout=timeout, buffersize=buffersize))
        rows = zip(*iterables, strict=False)
        chunks = iter(lambda: list(itertools.islice(rows, chunksize)), [])
        return (
            result for results in self.map(partial(_call_each, fn), chunks, timeout=timeout, buffersize=buffersize) for result in results
        )

    def _kept_alive_by[T](self, results: Iterator[T]) -> Iterator[T]:
        """Yield the results, and meanwhile refer to this executor. With `buffersize`, `map` silently stops if its executor is garbage."""
        yield from results

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Accept no more calls, and close the port when all calls are done.

        Args:
            wait: block until all calls are done, and their callbacks have run. Otherwise the client waits for that when it closes.
            cancel_futures: cancel the calls that have not started.
        """
        self.dispatcher.shutdown(wait, cancel_futures)

    @property
    def _max_workers(self) -> int:
        """The number of map slots in the cluster.

        The standard executors also have this attribute. Dask reads it to decide how many calls to submit at once.
        """
        return max(sum(tracker.map_slots for tracker in self._client.trackers()), 1)


def _call_each[T](function: Callable[..., T], rows: list[tuple[Any, ...]]) -> list[T]:
    """Call `function` with each tuple of arguments in a chunk, and return the results.

    These calls share one copy of the function's variables. Raise SharedState if that could make the results depend on `chunksize`.
    """
    watch = StateWatch([("self", function)])
    results = [function(*row) for row in rows]
    changes = watch.changes()
    refuse_draws(changes, "call")
    refuse_kept_state(changes, "chunk", "to give each call its own copy, leave out chunksize=")
    return results
