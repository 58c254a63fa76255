"""Lets code without an event loop use asynchronous clients and nodes.

`LoopThread` runs an event loop in a background thread, and enters an asynchronous context manager there. Other threads submit
coroutines to that loop, and block until they finish. `BlockingClient` is the base class of clients that work this way.
"""

from __future__ import annotations

import asyncio
import os
import sys
import warnings
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import CancelledError, Future
from contextlib import AbstractAsyncContextManager, suppress
from types import TracebackType
from typing import Any, Literal, Self

from bloompy.base.caller_context import callers_context
from bloompy.errors import BloomError, ClientClosed, UsageError
from bloompy.runtime.deferred_signals import held_interrupts
from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.machine import REAL_MACHINE, Machine, running_on
from bloompy.runtime.not_running import ended_by

THREAD = "bloompy client"
"""The name of a client's background thread. Code that runs in this thread cannot call the blocking client, which would wait for itself."""
_LOOP_CHECK_INTERVAL_S = 1.0
"""How often, in seconds, a waiting coroutine checks that the event loop is still running."""


class BlockingClient[C: AbstractAsyncContextManager[Any]]:
    """The base class of blocking clients. A client connects when it is first used, and several threads may share it.

    Args:
        client: the asynchronous client that does the work. It must not have been entered yet.
        machine: the machine of that client.
    """

    _if_dropped: Literal["warn and close", "close", "keep running"] = "warn and close"
    """What happens to an open client that is garbage-collected. Like a socket, it closes with a ResourceWarning by default."""

    def __init__(self, client: C, machine: Machine = REAL_MACHINE) -> None:
        self._client = client
        self._machine = machine
        self._lock = machine.lock()
        self._thread: LoopThread[C] | None = None
        self._closed = False

    def __enter__(self) -> Self:
        """Connect."""
        self._opened()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        """Close the client."""
        self.close()

    def close(self) -> None:
        """Close the connection, and stop the background thread. A closed client cannot be used again."""
        with self._machine.holding_interrupts(is_atomic=True):
            with self._lock:
                thread, self._thread = self._thread, None
                self._closed = True
            if thread is not None:
                # We release the lock before we wait for the thread. Otherwise we could deadlock: a finalizer in that thread may take
                # the lock to check whether the client is open.
                thread.end()

    def __del__(self) -> None:
        """Release the thread and the sockets of a client that nobody has closed."""
        thread = getattr(self, "_thread", None)  # The constructor of a subclass may have failed early.
        # A simulation must not depend on when the collector runs, and ends its threads itself.
        if thread is None or self._if_dropped == "keep running" or not self._machine.owns_interpreter or sys.is_finalizing():
            return
        thread.ask_to_end()  # The collector may run in any thread, even the client's own, so we must neither wait nor take a lock.
        if self._if_dropped == "warn and close":
            warnings.warn(f"{type(self).__name__} was not closed; use it in a `with` block", ResourceWarning, stacklevel=2, source=self)

    def _opened(self) -> LoopThread[C]:
        """Return the background thread, and start it if necessary. Raise ClientClosed if the client is closed, or the thread is gone."""
        if (thread := self._thread) is not None:
            thread.check_process()
            if thread.failure is not None:
                raise self._ended_error(thread)
            return thread
        # We defer Ctrl-C here. Otherwise it could leave behind a running thread that `close` does not know about.
        with running_on(self._machine), held_interrupts(), self._machine.holding_interrupts(is_atomic=True), self._lock:
            if self._closed:
                raise self._closed_error()
            if self._thread is None:
                self._thread = LoopThread(self._client, THREAD, machine=self._machine)
            return self._thread

    def _run[T](self, operation: Callable[..., Awaitable[T]], *args: Any) -> T:
        """Run `operation(*args)` in the background thread, and return its result. Raise ClientClosed if the client is closed."""
        thread = self._opened()
        try:
            return thread.do(operation, *args)
        except LoopEnded:
            raise self._ended_error(thread) from thread.failure

    def _ended_error(self, thread: LoopThread[C]) -> BloomError:
        """Return the error for a call that the background thread can no longer serve."""
        if thread.failure is None:
            return self._closed_error()
        kind = type(self).__name__
        return ended_by(f"the background thread of the {kind}", thread.failure, f"create a new {kind}", ClientClosed)

    def _closed_error(self) -> BloomError:
        return ClientClosed("the client is closed", hint="use it only inside its `with` block and before close(), or create a new one")


class LoopEnded(Exception):
    """The event loop ended before it finished the work that was submitted to it."""


def submit_to_loop[T](loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> Future[T]:
    """Submit a coroutine to an event loop in another thread, and return its future. Raise LoopEnded if the loop is closed."""
    try:
        return asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError:
        work.close()  # avoids the warning that the coroutine was never awaited
        if not loop.is_closed():  # the error has another cause, such as a RecursionError in the caller
            raise
        raise LoopEnded from None


def wait_for_loop[T](loop: asyncio.AbstractEventLoop, future: Future[T], machine: Machine = REAL_MACHINE) -> T:
    """Wait for a future from `submit_to_loop`, and return its result. Ctrl-C cancels the work. Raise LoopEnded if the loop ends first."""
    try:
        while not future.done():
            machine.wait_for_future(future)
            # A loop can accept the work and close before starting it. Then the future never completes.
            if loop.is_closed() and not future.done():
                raise LoopEnded
        return future.result()
    except CancelledError:
        raise LoopEnded from None
    except BaseException:
        future.cancel()
        raise


async def await_in_loop[T](loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine in the event loop of another thread, and await its result. Raise LoopEnded if that loop ends first."""
    result = asyncio.wrap_future(submit_to_loop(loop, work))
    try:
        # A loop can accept the work and close before starting it. Then the future never completes.
        while not result.done() and not loop.is_closed():
            await asyncio.wait([result], timeout=_LOOP_CHECK_INTERVAL_S)
        await asyncio.sleep(0)  # A result from just before the loop closed is still on its way.
    finally:
        result.cancel()  # If the caller is cancelled, this cancels the work. It does nothing to a finished future.
    if result.cancelled():
        raise LoopEnded
    return result.result()


class LoopThread[C: AbstractAsyncContextManager[Any]]:
    """A background thread that runs an event loop, and stays inside an asynchronous context manager until `end` is called.

    The constructor waits until the manager has been entered, and raises any error from entering it. The thread has the caller's
    context variables.

    Args:
        manager: the context manager, such as a client or a node.
        name: the name of the thread.
        on_failure: called in the thread with the error that ends the loop. If the loop itself has failed, the manager is still open.
        machine: provides the thread and the loop.

    Attributes:
        entered: the value that the manager's `__aenter__` returned.
        failure: the error that has ended the loop, or None.
    """

    def __init__(
        self, manager: C, name: str, on_failure: Callable[[BaseException], object] = lambda error: None, machine: Machine = REAL_MACHINE
    ) -> None:
        machine.check_may_block()
        self._machine = machine
        entered: Future[Any] = Future()
        self.failure: BaseException | None = None
        self._on_failure = on_failure
        self._in_flight: set[asyncio.Task[Any]] = set()  # the tasks that other threads have submitted
        self._process = os.getpid()  # to detect a fork
        self._leaving = False
        self._accepts_work = True
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ended: Future[None] = Future()  # completes when the loop has ended, with its error if it had one
        self._thread = machine.thread(callers_context().run, self._serve, manager, entered, name=name)
        self._thread.start()
        try:
            self.entered = self._result_of(entered)
        except BaseException:
            self._leave()
            raise

    def do[T](self, operation: Callable[..., Awaitable[T]], *args: Any) -> T:
        """Run `operation(*args)` in the loop, and return its result.

        Raises:
            LoopEnded: if the loop ends first.
            ClientClosed: in a forked child process.
            UsageError: in the loop's own thread.
        """
        if self._machine.current_thread() is self._thread:
            hint = "a callback runs in that thread, so let it use a second client, or make this call afterwards"
            raise UsageError("the client was called in its own background thread, where it would wait for itself", hint=hint)
        self._machine.check_may_block()
        with self._machine.holding_interrupts(is_atomic=False):
            future = self.begin(operation, *args)
            assert self._loop is not None
            return wait_for_loop(self._loop, future, self._machine)

    def begin[T](self, operation: Callable[..., Awaitable[T]], *args: Any) -> Future[T]:
        """Start `operation(*args)` in the loop, and return its future.

        Raises:
            LoopEnded: if the loop has ended.
            ClientClosed: in a forked child process.
        """
        self.check_process()
        assert self._loop is not None
        return submit_to_loop(self._loop, self._run_tracked(operation, args))

    def check_process(self) -> None:
        """Raise ClientClosed in a forked child process. A fork does not copy the thread, so a call would hang."""
        if os.getpid() != self._process:
            raise ClientClosed("this client belongs to the parent process", hint="create a new one after the fork")

    def wait(self) -> None:
        """Wait until the event loop has ended, and raise its error if it had one."""
        self._result_of(self._ended)

    def _result_of[T](self, future: Future[T]) -> T:
        while not future.done():
            self._machine.wait_for_future(future)
        return future.result()

    @property
    def has_ended(self) -> bool:
        """Whether the event loop has ended."""
        return self._ended.done()

    def end(self) -> None:
        """Exit the context manager, and wait for the operations in flight.

        Re-raise any error of the manager. In a forked child process, do nothing.
        """
        if os.getpid() == self._process:
            self._leave()
            if self._ended.done():  # A simulation does not always wait.
                self._ended.result()

    def _leave(self) -> None:
        """Ask the loop to exit the context manager, and wait until the thread has ended."""
        self.ask_to_end()
        self._machine.wait_for_cleanup(self._thread)

    def ask_to_end(self) -> None:
        """Ask the loop to exit the context manager, without waiting for it. In a forked child process, do nothing."""
        # If the loop does not exist yet, it will see this flag and not wait for `_stop`.
        self._leaving = True
        if self._loop is not None and os.getpid() == self._process:
            with suppress(RuntimeError):  # the loop has already closed
                self._loop.call_soon_threadsafe(self._stop.set)

    async def _run_tracked[T](self, operation: Callable[..., Awaitable[T]], args: tuple[Any, ...]) -> T:
        """Run an operation, and keep its task in `_in_flight` meanwhile, so that the shutdown can wait for it."""
        # The loop runs a little longer to close its generators. Work that began now could run inside one, and would never be finished.
        if not self._accepts_work:
            raise asyncio.CancelledError
        task = asyncio.current_task()
        assert task is not None
        self._in_flight.add(task)
        try:
            return await operation(*args)
        except Exception as error:
            if task.cancelling():  # the caller has given up, so nobody would retrieve the error
                raise asyncio.CancelledError from None
            self._machine.show_names_in(error)
            raise
        finally:
            self._in_flight.discard(task)

    def _serve(self, manager: C, entered: Future[Any]) -> None:
        """Run the event loop; this is the thread's main function.

        The future `entered` gets the result of entering the manager: its value or its error.
        """

        async def serve() -> None:
            """Stay inside the context manager until `_stop` is set, and then wait for the operations in flight."""
            self._stop = asyncio.Event()
            self._loop = asyncio.get_running_loop()
            async with manager as value:
                entered.set_result(value)
                if not self._leaving:
                    await self._stop.wait()
                # Cancelled operations may need the open manager for their cleanup, so they finish first.
                while cancelled := [task for task in self._in_flight if task.cancelling()]:
                    await asyncio.wait(cancelled)
            while self._in_flight:
                await asyncio.wait(self._in_flight)
            self._accepts_work = False

        def note_failure(error: BaseException) -> None:
            """Record the error before the tasks are cancelled, so that their callers learn the cause."""
            if not isinstance(error, GeneratorExit):
                self.failure = error
                self._on_failure(error)

        try:
            run(serve(), note_failure, self._machine)
        except GeneratorExit:  # A simulation is over. The client then counts as closed, and not as failed.
            raise
        except BaseException as error:
            outcome = self._ended if entered.done() else entered
            outcome.set_exception(error)
        else:
            self._ended.set_result(None)
