"""`NodeLifecycle`: when a node runs, and in which event loop and thread.

`with`, `start` and `run` all end in `async with`, in an event loop that they create. One task closes the node, whoever asks for that first.
The subclass `Node` says what there is to open and to close.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
import threading
from abc import abstractmethod
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from types import TracebackType
from typing import Any, Self

from bloompy.errors import BloomError, NodeStopped, StoreError, UsageError
from bloompy.program import Bloom, machine_of
from bloompy.runtime import exit_handler
from bloompy.runtime.callback_runner import CallbackRunner
from bloompy.runtime.clients.blocking_client import LoopEnded, LoopThread, await_in_loop, submit_to_loop, wait_for_loop
from bloompy.runtime.counters import Counters
from bloompy.runtime.driver import Driver
from bloompy.runtime.foreground_server import run_until_signal
from bloompy.runtime.not_running import ended_by, warn_caller

_AWAIT_WITHIN_S = 1.0
"""How long callbacks wait for a coroutine that has called `start`, and then blocks its event loop without awaiting the node."""
_START_ANEW = "create a new Node, with a new instance of the program"


class NodeLifecycle:
    """Starts and stops a node, and passes calls from other threads to its event loop. This is the base class of `Node`."""

    def __init__(self, program: Bloom, counters: Counters) -> None:
        self._machine = machine_of(program)
        self._machine.before_stage = None  # An earlier node of this program has stopped, but this one will take the rows.
        self._callbacks = CallbackRunner(counters)
        self._driver: Driver | None = None
        self._error: BaseException | None = None
        self._used = False  # the node has been started; only `start` can start it again

        # Where the node runs.
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread_id: int | None = None
        self._process_id: int | None = None
        self._has_own_thread = False  # `start` or plain `with` has started the node
        self._thread: LoopThread[Self] | None = None
        self._executor_thread = threading.local()  # has the attribute `is_ours` in the executor of the node's own thread
        self._start_lock = threading.Lock()  # held while `start` and `stop` wait for the node's own thread

        # The `async with`.
        self._is_entered = False
        self._body_task: asyncio.Task[Any] | None = None
        self._has_cancelled_body = False

        self._reset_shutdown()

    def _reset_shutdown(self) -> None:
        self._is_told_to_stop = False
        self._shutdown: asyncio.Task[None] | None = None  # closes everything, once the node has been told to stop
        self._has_begun_closing = False
        self._opened = asyncio.Event()  # `_open` has returned or failed
        self._ended = asyncio.Event()  # the node has failed, or is closed
        self._closed = asyncio.Event()  # the transport and the store are closed; callbacks may still run

    @property
    def state(self) -> str:
        """The state of the node: "not started", "running", "stopped", or "ended by" an error."""
        if self._error is not None:
            return f"ended by {type(self._error).__name__}"
        if self._driver is None:
            return "not started"
        return "stopped" if self._driver.stopped else "running"

    @property
    def error(self) -> BaseException | None:
        """The error that ended the node, if one did."""
        return self._error

    # -- async form

    async def __aenter__(self) -> Self:
        """Open the transport and the store, restore the durable tables, and start ticking."""
        self._require_open_files(with_loop=False)
        self._bind_to_loop()
        try:
            try:
                await self._open()
            finally:
                self._opened.set()
        except BaseException:
            await self._shut_down()
            raise
        self._body_task = asyncio.current_task()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> bool | None:
        """Process the staged rows, send the queued messages, and close the transport and the store. Any task may call this."""
        body_task, self._body_task = self._body_task, None
        raised = [] if error is None else [error]
        if self._has_cancelled_body and body_task is not None and body_task is asyncio.current_task():
            # Our cancellation only stands for the node's error, which we raise below.
            body_task.uncancel()
        await self._shut_down()
        if self._error is None:
            return False
        raised = [other for other in raised if not isinstance(other, asyncio.CancelledError)] + [self._error]
        cause = _single_exception(BaseExceptionGroup("the node and the `async with` body have both failed", raised), self._error)
        if cause is error:
            return False
        raise cause from cause.__cause__

    async def wait(self) -> None:
        """Wait until the node has stopped. If an error has stopped it, raise that error. Use this to keep a server running."""
        self._running()
        if self._is_in_own_loop():
            await self._ended.wait()
        else:
            assert self._loop is not None
            self._check_process()
            with suppress(LoopEnded):  # The node's event loop has ended first.
                await await_in_loop(self._loop, self._ended.wait())
        if self._error is not None:
            raise self._error

    # -- plain form

    def __enter__(self) -> Self:
        """Start the node as `async with` does, but in a thread of its own."""
        self._check_unused()
        self._require_open_files(with_loop=True)
        self._begin_explainer()  # the explainer may fork, which is only safe before there is a second thread
        self._has_own_thread = True
        try:
            self._thread = LoopThread(self, f"bloompy node {self._machine.me}", self._fail_if_running)
        except BaseException:
            self._has_own_thread = False
            self._end_explainer()
            raise
        exit_handler.stop_at_exit(self)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        """Stop the node, and wait for its thread. Raise the error that ended the node, unless the `with` body has raised one itself."""
        try:
            with self._start_lock:
                self._end_thread()
        except BaseException:
            if kind is None:
                raise

    def _end_thread(self) -> None:
        thread = self._thread
        if thread is None:
            return
        self._is_told_to_stop = True
        try:
            thread.end()
        finally:
            # After Ctrl-C, the thread is still closing the node. The next `start` or `stop` must wait for it.
            if thread.has_ended:
                self._thread = None
                exit_handler.forget(self)

    def run(self, started: Callable[[Self], object] = lambda node: None) -> None:
        """Run the node until the process receives Ctrl-C or SIGTERM, or until `stop` is called.

        This method blocks, and is meant to be called from the main thread of a server.

        Args:
            started: a function to call with the node once it is listening.

        Raises:
            UsageError: you called this method outside the main thread, or while an event loop is already running, as it is in a notebook.
        """
        self._check_unused()
        self._begin_explainer(serves=True)
        try:
            run_until_signal(self, started, self._closed)  # type: ignore[arg-type]  # `__aenter__` returns the node itself
        finally:
            self._end_explainer()

    # -- start and stop

    def start(self) -> Self:
        """Start the node in a background thread, and return the node.

            node = Node(program, listen="127.0.0.1:0").start()
            node.stop()

        The node keeps running, even between the cells of a notebook, until you call `stop` or Python exits. Starting a node that is already
        running has no effect, and starting one that you have stopped resumes it with the same rows and address.

        Callbacks that you register with `on_insert` normally run in the node's thread. If you write `await node.start()`, they run in your
        event loop instead.

        Even when you await them, `start` and `stop` block your event loop until the node has opened or closed its store and connections. To
        avoid that, use `await asyncio.to_thread(node.start)`, in which case the callbacks run in the node's thread.

        Raises:
            TransportError, AuthenticationError, StoreError, TooFewOpenFiles: the node couldn't start.
            UsageError: the node can't be restarted, because it was stopped by an error, belongs to a group, or uses a transport that you
                passed in, or because its store and its program no longer hold the same rows.
        """
        if self._has_own_thread and (self._is_in_own_loop() or self._is_in_own_executor()):
            # We must not wait for the lock here, because its holder may be waiting for this thread.
            if self._is_meant_to_run():
                return self
            raise UsageError("a callback cannot start its own node again", hint="call start() from outside the node's thread")
        with self._start_lock:
            if self._is_meant_to_run():
                return self
            if self._used:
                self._prepare_to_continue()
            callers_loop = asyncio._get_running_loop()
            if callers_loop is not None and sys._getframe(1).f_code.co_flags & inspect.CO_COROUTINE:
                # The first tick can run before the caller awaits the node. Until then, we do not know where its callbacks belong.
                self._callbacks.hold()
                callers_loop.call_soon(self._call_soon_threadsafe, self._callbacks.release)
            return self.__enter__()

    def stop(self) -> Self:
        """Shut the node down, just as leaving its `with` block would, and return the node.

        You can call this method at any time and from any thread or task, and it is safe to call it more than once. If you call it from the
        node's own event loop, for example in a callback or inside `async with`, it returns immediately and the node stops shortly
        afterwards. To wait until the node has stopped, write `await node.stop()`, which works in any event loop.

        Any `async def` callbacks that are still running get one second to finish before they are cancelled. If they run in your own event
        loop, you must await this method, or they will keep running.

        Raises:
            Exception: the error that had already stopped the node, if it was running in a background thread. This error is raised only
                once.
        """
        # The node's thread waits for its executor when it ends, so the executor must not wait for that thread.
        if not self._is_in_own_loop() and not self._is_in_own_executor():
            with self._start_lock:
                if self._thread is not None:
                    self._end_thread()
                    return self
        if not self._is_entered or self._closed.is_set():
            return self
        assert self._loop is not None
        if self._is_in_own_loop():
            self._begin_shutdown()
        elif threading.get_ident() == self._thread_id and not self._loop.is_running() and not self._loop.is_closed():
            self._loop.run_until_complete(self._close_soon())  # Nobody else would run that loop.
        else:
            with suppress(LoopEnded):
                wait_for_loop(self._loop, submit_to_loop(self._loop, self._close_soon()))
        return self

    def abort(self, error: BaseException) -> None:
        """End a running node with an error, as a failure of its store does. Any thread may call this, and it does not wait.

        Call it when a thread or task has died that the node cannot work without. All waiting and later calls then get that error as
        their cause.
        """
        self._call_soon_threadsafe(partial(self._fail_if_running, error))

    def __await__(self) -> Generator[Any, None, Self]:
        """Finish `await node.start()` or `await node.stop()`."""
        if self._is_in_own_loop():
            # The caller may be a callback, for which the shutdown waits. So we wait only for the part of the shutdown before that.
            if self._is_told_to_stop:
                yield from self._closed.wait().__await__()
        elif self._is_meant_to_run():
            self._callbacks.move_to(asyncio.get_running_loop())
        else:
            yield from self._callbacks.finish().__await__()
        return self

    def _is_meant_to_run(self) -> bool:
        """Return whether the node runs or is opening, and nobody has told it to stop."""
        return self._is_entered and not self._is_told_to_stop and self._error is None

    def _prepare_to_continue(self) -> None:
        """Make a node that has stopped, or that could not start, ready for another start."""
        if self._error is None:
            self._end_thread()  # After a `stop` in a callback, the thread still exists.
        if self._error is not None:
            obstacle = f"{type(self._error).__name__} has ended it"
        elif self._is_entered:
            obstacle = "its `async with` has not ended"
        else:
            obstacle = self._obstacle_to_restart()
        if obstacle:
            raise UsageError(f"the node cannot start again, because {obstacle}", hint=_START_ANEW)
        self._renew()
        self._reset_shutdown()
        self._callbacks.move_to(None)
        self._used = False

    # -- opening

    def _check_unused(self) -> None:
        if self._used:
            hint = "create a new Node with a new instance of the program, or use only start() and stop(), without `with`"
            raise UsageError("a node can run only once", hint=hint)

    def _bind_to_loop(self) -> None:
        """Check that the node can start, and bind it to the current event loop and thread."""
        self._check_unused()
        if self._machine.on_stage is not None:
            raise UsageError("another node already runs this program", hint="create an instance for each node")
        try:
            self._loop = asyncio.get_running_loop()
        except RuntimeError:
            raise UsageError("a node needs an asyncio event loop", hint="run it by asyncio.run(…), or by plain `with`") from None
        self._used = True
        self._is_entered = True
        self._thread_id = threading.get_ident()
        self._process_id = os.getpid()
        self._machine.before_stage = lambda collection: self._check_process()
        if self._has_own_thread:
            self._loop.set_default_executor(ThreadPoolExecutor(initializer=partial(setattr, self._executor_thread, "is_ours", True)))

    def _opening_ends(self) -> None:
        """Limit the time for which `start` holds callbacks back. `_open` calls this before the first tick."""
        assert self._loop is not None
        if self._callbacks.is_holding:
            self._loop.call_later(_AWAIT_WITHIN_S, self._callbacks.release)

    # -- closing

    async def _shut_down(self) -> None:
        """Shut the node down, or wait for the shutdown that has begun already. This ends `async with`.

        A cancellation takes effect only afterwards, because the code after `async with` may open the store or the port again.
        """
        cancellation = None
        with _shield_from_anyio():
            while not (shutdown := self._begin_shutdown()).done():
                try:
                    await asyncio.wait([shutdown])
                except asyncio.CancelledError as error:
                    cancellation = error
        self._is_entered = False
        shutdown.result()
        if cancellation is not None and self._error is None:
            raise cancellation

    async def _close_soon(self) -> None:
        """Begin the shutdown, and wait until the transport and the store are closed."""
        self._begin_shutdown()
        await self._closed.wait()

    def _begin_shutdown(self) -> asyncio.Task[None]:
        """Return the task that closes everything, and start it if necessary. Call this in the node's event loop."""
        self._is_told_to_stop = True
        # The end of `asyncio.run` cancels all tasks, also one that has not begun.
        if self._shutdown is None or (self._shutdown.cancelled() and not self._has_begun_closing):
            assert self._loop is not None
            self._shutdown = self._loop.create_task(self._close_and_finish_callbacks())
        return self._shutdown

    async def _close_and_finish_callbacks(self) -> None:
        await self._opened.wait()  # Otherwise `_open` would go on, and nobody would close what it opens.
        self._has_begun_closing = True
        self._machine.before_stage = None if self._driver is None else self._report_late_rows
        try:
            self._callbacks.release()
            await self._close()
        finally:
            # If the node has lost rows, the script must fail, unless it learns of that from `stop` or from the end of `with`.
            if not (isinstance(self._error, StoreError) or (self._error is not None and self._machine.has_input())):
                exit_handler.forget(self)
            self._ended.set()
            self._closed.set()
        await self._callbacks.finish()

    def _fail_if_running(self, error: BaseException) -> None:
        """End the node with an error, unless it has ended already. Call this in the node's thread."""
        if self._driver is not None and not self._driver.stopped:
            self._fail(error)

    def _announce_failure(self) -> None:
        """Wake up `wait`, and interrupt the body of `async with`, because `_error` has ended the node. `__aexit__` then raises it."""
        self._machine.before_stage = self._report_late_rows
        self._ended.set()
        # The callers that wait for the node get their errors first.
        self._call_soon_threadsafe(self._cancel_body)

    def _cancel_body(self) -> None:
        if self._body_task is not None and not self._has_cancelled_body:
            self._has_cancelled_body = self._body_task.cancel()

    # -- calls while the node is not running

    def _running(self) -> Driver:
        """Return the driver. Raise NodeStopped if the node is not running."""
        if self._driver is None or self._driver.stopped:
            raise self._not_running_error()
        return self._driver

    def _not_running_error(self) -> BloomError:
        """Return the error for a call that the node cannot answer, because it has not started, was stopped, or has failed."""
        if self._error is not None:
            return ended_by("the node", self._error, f"mend the cause at {self._named}; then {_START_ANEW}")
        if self._driver is None:
            hint = "start it with node.start(), `with` or `async with`"
            return NodeStopped(f"the node is not running: {self._named} was never started", hint=hint)
        return NodeStopped(f"the node was stopped, so {self._named} is not running", hint=self._how_to_continue())

    @property
    def _named(self) -> str:
        """The program and its address, for messages."""
        return f"{self._machine.program.name} at {self._machine.member}"

    def _how_to_continue(self) -> str:
        """Return the remedy for the use of a node that was stopped."""
        # The other obstacles are only known when the store is closed, and `start` reports them.
        obstacle = self._lasting_obstacle()
        return f"the node cannot start again, because {obstacle}; {_START_ANEW}" if obstacle else "start it again with node.start()"

    def _report_late_rows(self, collection: str) -> None:
        """Reject rows that no tick will take, and warn of those that must wait for a start. This is `Machine.before_stage`."""
        assert self._driver is not None
        if not self._driver.stopped and threading.get_ident() == self._thread_id:
            return  # These rows come from the last ticks and their callbacks, which could not know that the node stops.
        if self._error is not None or self._is_member:
            raise self._not_running_error()
        # Even if this node cannot start again, a new node or `tick()` can continue with its program. So we keep the rows.
        problem = f"the node of {self._named} has stopped, so this change of {collection!r} waits until the program runs again"
        warn_caller(f"{problem}; make the change before the node stops, or else: {self._how_to_continue()}")

    # -- other threads

    def _is_in_own_loop(self) -> bool:
        """Return whether the caller runs in the node's event loop."""
        return self._loop is not None and self._loop is asyncio._get_running_loop()

    def _is_in_own_executor(self) -> bool:
        """Return whether a callback in the node's own thread has started the caller, as `asyncio.to_thread` does."""
        return hasattr(self._executor_thread, "is_ours")

    async def _in_own_loop[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine in the node's event loop, and await it in the caller's."""
        assert self._loop is not None
        try:
            return await await_in_loop(self._loop, work)
        except LoopEnded:
            raise self._not_running_error() from self._error

    def _wait_for_own_loop[T](self, method: str, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Run `work()` in the node's event loop, and block until it returns. `method` names the public method that `work` calls."""
        self._running()
        self._check_process()
        if threading.get_ident() == self._thread_id:
            hint = f"use `await node.{method}(…)`, or another thread"
            raise UsageError(f"{method}_sync() would block the node that must answer it", hint=hint)
        assert self._loop is not None
        try:
            return wait_for_loop(self._loop, submit_to_loop(self._loop, work()))
        except LoopEnded:
            raise self._not_running_error() from self._error

    def _check_process(self) -> None:
        """Raise NodeStopped in a forked child process. It lacks the node's thread, so a call would hang, and an insert would be lost."""
        if os.getpid() != self._process_id:
            raise NodeStopped(f"the node of {self._named} runs in the parent process", hint="create a new Node after the fork")

    def _call_soon_threadsafe(self, callback: Callable[[], None]) -> None:
        """Schedule a callback in the node's event loop, from any thread. Do nothing if the node has no loop, or the loop has closed."""
        if self._loop is not None:
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(callback)

    # -- what `Node` adds
    # mypy checks that it has them all. With `ABC` as a base, users could not mix `Node` with a class that has another metaclass.

    @abstractmethod
    async def _open(self) -> None:
        """Open everything, and create the driver."""

    @abstractmethod
    async def _close(self) -> None:
        """Close what `_open` has opened, even if it has failed halfway."""

    @abstractmethod
    def _fail(self, error: BaseException) -> None:
        """Record the error that ends the node, and wake up all callers that wait for the node."""

    @property
    @abstractmethod
    def _is_member(self) -> bool:
        """Whether the node is the member of a group."""

    @abstractmethod
    def _lasting_obstacle(self) -> str:
        """Return why a node of this kind can never start a second time, or "" if it can."""

    @abstractmethod
    def _obstacle_to_restart(self) -> str:
        """Return why the stopped node cannot start again, or "" if it can."""

    @abstractmethod
    def _renew(self) -> None:
        """Replace the parts that can be opened only once."""

    @abstractmethod
    def _require_open_files(self, with_loop: bool) -> None:
        """Raise the limit of open files. Raise TooFewOpenFiles if it is still too low. `with_loop` also counts a new event loop."""

    @abstractmethod
    def _begin_explainer(self, serves: bool = False) -> None:
        """Create the explainer, if the node needs one and has none. `serves` means that the process exists only to run this node."""

    @abstractmethod
    def _end_explainer(self) -> None:
        """Close the explainer, if there is one."""


def _shield_from_anyio() -> AbstractContextManager[object]:
    """Return a context in which the caller's cancel scopes have no effect. Such a scope would cancel the task again at each `await`."""
    if "anyio" not in sys.modules:
        return nullcontext()  # No cancel scope can exist. Loading anyio would take longer than the whole shutdown.
    from anyio import CancelScope

    return CancelScope(shield=True)


def _single_exception(group: BaseExceptionGroup[BaseException], node_error: BaseException | None) -> BaseException:
    """Return the only exception inside nested exception groups. If there is not exactly one, return the group itself.

    We ignore exceptions caused by `node_error`, the error that ended the node. An exception that occurs several times counts once.
    """
    leaves: list[BaseException] = []
    queue: list[BaseException] = [group]
    for error in queue:  # the list grows during the loop
        if isinstance(error, BaseExceptionGroup):
            queue += error.exceptions
            continue
        is_repeated = any(error is leaf for leaf in leaves)
        is_consequence = node_error is not None and error.__cause__ is node_error
        if not is_repeated and not is_consequence:
            leaves.append(error)
    return leaves[0] if len(leaves) == 1 else group
