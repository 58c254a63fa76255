"""`SimulatedLoop`: an asyncio event loop that runs in the virtual time of a simulation.

The loop has no `run_forever`, and no queue of its own. Each of its callbacks is one event of the simulation. So asyncio's tasks, sleeps,
timeouts, locks, queues and task groups work unchanged, and their order depends only on the simulation.

All clients of `Simulation.spawn` share one loop. Each start of a node gets another, which pauses and crashes with the node.
"""

from __future__ import annotations

import asyncio
import atexit
import sys
import threading
import warnings
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine
from contextvars import Context
from functools import partial
from inspect import isawaitable
from itertools import count
from typing import Any, Protocol
from weakref import WeakSet

from bloompy.base.failed_checks import is_failed_check
from bloompy.base.traceback_logger import traceback_logger
from bloompy.base.user_code.ownership import is_users_file
from bloompy.errors import CallTimeout, NodeStopped, UsageError
from bloompy.runtime.machine.interface import Machine
from bloompy.sim.clock import Call
from bloompy.sim.coroutines.anyio_order import keep_order_of_cancel_scopes
from bloompy.sim.coroutines.as_completed_order import keep_order_of_coroutines
from bloompy.sim.coroutines.nested_loops import allow_nested_loops
from bloompy.sim.coroutines.stdlib.datetime_and_uuid import simulate_datetime_and_uuid
from bloompy.sim.coroutines.stdlib.escape_watch import EscapeWatch
from bloompy.sim.coroutines.stdlib.replacements import REPLACEMENTS
from bloompy.sim.coroutines.stdlib.sources import TaskSources
from bloompy.sim.coroutines.unsimulated_io import LoopWithoutIO

_LOG = traceback_logger("bloompy.sim")

_ERRORS_OF_FAULTS = (CallTimeout, TimeoutError, NodeStopped)
"""Faults cause these errors in correct programs."""
_MAX_CLOSES = 100
"""How many `await`s in its `finally` blocks a coroutine may reach while we close it."""
_LOOPS: WeakSet[SimulatedLoop] = WeakSet()
"""The loops that exist. We close them before Python exits."""


class LoopClock(Protocol):
    """The time of a loop, and its way to schedule events of the simulation."""

    def now(self) -> float:
        """Return the time in seconds. It never goes back."""

    def call_soon(self, callback: Callable[[], None]) -> object:
        """Schedule a callback for now, after those that are due already."""

    def call_at(self, when: float, callback: Callable[[], None]) -> Call:
        """Schedule a callback for a time of this clock."""


class SimulatedLoop(LoopWithoutIO):
    """An event loop whose callbacks are events of a simulation.

    Args:
        clock: schedules the events.
        fail: makes the run fail with an error.

    Attributes:
        is_used: whether a coroutine has used asyncio itself, and not only the answers of the simulation.
        on_task_created: if set, it gets each task that a coroutine starts.
        task_sources: if set, the loop's callbacks get the time and random numbers of the standard library from it.
        machine: if set, it is the `current_machine` of the loop's callbacks.
        escape_watch: if set, it reports tasks that get the real ones nevertheless.
    """

    def __init__(self, clock: LoopClock, fail: Callable[[BaseException], None]) -> None:
        keep_order_of_coroutines()
        allow_nested_loops()
        simulate_datetime_and_uuid()
        self.task_sources: TaskSources | None = None
        self.machine: Machine | None = None
        self.escape_watch: EscapeWatch | None = None
        self.fail = lambda error: fail(_with_hint(error))
        self.is_used = False
        self.on_task_created: Callable[[asyncio.Task[Any]], None] | None = None
        self._clock = clock
        self._is_frozen = False
        self._was_closed = False
        self._is_running = False
        self._interruptions_left: int | None = None  # while we close a coroutine, how many of its `await`s we still interrupt
        self._thread_id = 0  # of the thread that ran the loop last
        self._numbers = count(1)
        self._tasks: dict[asyncio.Task[Any], None] = {}  # all that have not ended, in order; asyncio holds only weak references
        self._failed_tasks: list[asyncio.Task[Any]] = []
        self._escaping: BaseException | None = None
        self._task_factory: Any = None
        self._exception_handler: Any = None
        self._real_loop: asyncio.AbstractEventLoop | None = None  # created by `run_until_complete`
        _LOOPS.add(self)

    def __repr__(self) -> str:
        return f"<SimulatedLoop at {self.time():g} s, {'stopped' if self._is_frozen else 'running'}>"

    def __del__(self) -> None:
        """Close the tasks. Python's garbage collector usually comes here before it reaches them, but does not promise that."""
        self.close_if_forgotten()

    # -- scheduling

    def time(self) -> float:
        """Return the virtual time. A node's time follows the drift of its clock, but not its jumps, as `time.monotonic` does."""
        return self._clock.now()

    def call_soon[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None) -> asyncio.Handle:
        """Schedule a callback as an event of its own."""
        handle = asyncio.Handle(callback, args, self, context)
        if not self._is_frozen:
            self._clock.call_soon(partial(self._run_handle, handle))
        return handle

    def call_soon_threadsafe[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None) -> asyncio.Handle:
        """Do the same as `call_soon`. Another thread may not call this, because its timing would differ from run to run."""
        if threading.get_ident() != self._thread_id:
            self.refuse("threads")
        return self.call_soon(callback, *args, context=context)

    def call_later[*Ts](
        self, delay: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Schedule a callback `delay` seconds from now."""
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at[*Ts](
        self, when: float, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.TimerHandle:
        """Schedule a callback for a time of this loop."""
        if when != when:
            raise UsageError("a timer cannot be set for a time that is not a number", hint="give seconds")
        self.is_used = True
        timer = _Timer(when, callback, args, self, context)
        # `asyncio.sleep(math.inf)` waits for ever. As an event, it would keep `settle` from returning.
        if not self._is_frozen and when != float("inf"):
            timer.call = self._clock.call_at(when, partial(self._run_handle, timer))
        return timer

    def _timer_handle_cancelled(self, timer: _Timer) -> None:
        """Remove the event of a timer. `TimerHandle.cancel` calls this."""
        if timer.call is not None:
            timer.call.cancel()

    # -- running

    def _run_handle(self, handle: asyncio.Handle) -> None:
        if self._is_frozen or handle.cancelled():
            return
        self.run_inside(handle._run)
        if self._escaping is not None:
            error, self._escaping = self._escaping, None
            raise error

    @property
    def is_in_callback(self) -> bool:
        """Whether one of the loop's callbacks has begun, and has not returned."""
        return self._is_running

    def run_inside(self, function: Callable[[], object]) -> None:
        """Call a function while this is the running loop.

        The simulation may itself run in a task of a real loop, as in a notebook. Or a client may run it further, as `group.leader`
        does. That loop and its task step back meanwhile. asyncio documents these functions with underscores for the authors of event loops.
        """
        outer_loop = asyncio._get_running_loop()
        outer_task = None if outer_loop is None else asyncio.current_task(outer_loop)
        if outer_loop is not None and outer_task is not None:
            asyncio._leave_task(outer_loop, outer_task)
        outer_hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(None, self._finalize_generator)
        asyncio._set_running_loop(self)
        was_running, self._is_running = self._is_running, True
        self._thread_id = threading.get_ident()
        try:
            with REPLACEMENTS:
                if self.escape_watch is None:
                    function()
                else:
                    self.escape_watch.run(function)
        finally:
            self._is_running = was_running
            asyncio._set_running_loop(outer_loop)
            sys.set_asyncgen_hooks(*outer_hooks)
            if outer_loop is not None and outer_task is not None:
                asyncio._enter_task(outer_loop, outer_task)

    def run_until_complete(self, future: Any) -> Any:
        """Run a coroutine to its end in a real event loop. Blocking code gets here through `asyncio.get_event_loop()`."""
        if asyncio.isfuture(future):
            hint = "await it, or create it inside a coroutine that you give to asyncio.run(…)"
            raise UsageError("run_until_complete cannot wait for a task or future of a simulation", hint=hint)
        # All calls share one real loop, because a library may keep its connections from one call to the next.
        if self._real_loop is None:
            self._real_loop = asyncio.new_event_loop()
        return self._real_loop.run_until_complete(future)

    def _finalize_generator(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Close an async generator that a coroutine has dropped, so that its `finally` blocks run."""
        if self._is_running and not self._is_frozen:
            self.create_task(generator.aclose())

    def raise_from_event(self, error: BaseException) -> None:
        """Raise an exception such as Ctrl-C or `pytest.skip` out of the current event, after the task that it has ended."""
        self._escaping = error

    # -- futures and tasks

    def create_future(self) -> asyncio.Future[Any]:
        """Return a new future."""
        # A task group waits for its tasks even when its coroutine is being closed, which Python reports as an error.
        if self._interruptions_left:
            self._interruptions_left -= 1
            raise GeneratorExit
        # Python's garbage collector may close a coroutine before it calls `__del__`.
        if not self._is_running and isinstance(sys.exception(), GeneratorExit):
            raise GeneratorExit
        self.is_used = True
        return _NumberedFuture(self, next(self._numbers))

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        """Start a task. It may also be given an `Answer`, because `call` of a real node returns a coroutine."""
        self.is_used = True
        coroutine = _result_of(coro) if isawaitable(coro) and not asyncio.iscoroutine(coro) else coro
        task: asyncio.Task[Any]
        if self._task_factory not in (None, asyncio.eager_task_factory):
            task = self._task_factory(self, coroutine, **options)
        else:
            if self._task_factory is not None:  # asyncio's factory would do the same, but its tasks have no numbers.
                options.setdefault("eager_start", True)
            number = next(self._numbers)
            task = _NumberedTask(coroutine, self, number, **{**options, "name": options.get("name") or f"Task-{number}"})
        self._tasks[task] = None
        task.add_done_callback(self._on_task_done)
        if self.on_task_created is not None and not self._is_frozen:
            self.on_task_created(task)
        return task

    def start(self, coroutine: Coroutine[Any, Any, Any], name: str) -> asyncio.Task[Any]:
        """Start the task of a client or of a node's `main`. The caller reports its errors, and calls `forget` when it ends."""
        keep_order_of_cancel_scopes()
        # The cell of a notebook may have imported a clock since the last task.
        if (frame := getattr(coroutine, "cr_frame", None)) is not None and is_users_file(frame.f_code.co_filename):
            REPLACEMENTS.add_namespace(frame.f_globals)
        task = _NumberedTask(coroutine, self, next(self._numbers), name=name)
        self._tasks[task] = None
        return task

    @property
    def has_tasks(self) -> bool:
        """Whether a task has not ended."""
        return bool(self._tasks)

    def forget(self, task: asyncio.Task[Any]) -> None:
        """Drop the reference to a task that has ended."""
        self._tasks.pop(task, None)

    def _on_task_done(self, task: asyncio.Task[Any]) -> None:
        self.forget(task)
        if task.cancelled() or (error := error_of_task(task)) is None:
            return
        # A failed check fails the run, even if somebody catches it, as `gather(return_exceptions=True)` would.
        if isinstance(error, AssertionError):
            self.fail(error)
        elif not isinstance(error, Exception | BaseExceptionGroup):
            self.raise_from_event(error)
        else:
            self._failed_tasks = [*(failed for failed in self._failed_tasks if _is_unseen(failed)), task]

    def unseen_error(self) -> BaseException | None:
        """Return the first error of a task that nobody has awaited, or None. Call this when the test has ended.

        A task that has not ended might have awaited the failed one later. So while there is one, errors that faults cause do not count.
        A crash of the node does not excuse any other error.
        """
        for task in self._failed_tasks:
            error = error_of_task(task)
            if error is not None and _is_unseen(task) and not (self._tasks and isinstance(error, _ERRORS_OF_FAULTS)):
                task.exception()  # Now it has been seen.
                error.add_note(f"this error ended {task.get_name()}, and nobody had awaited that task when the test ended")
                return _with_hint(error)
        return None

    def log_unseen_errors(self) -> None:
        """Log the errors that `unseen_error` would return. A script has nobody to raise them to."""
        while (error := self.unseen_error()) is not None:
            _LOG.error("a task of the simulation has failed", exc_info=error)

    # -- ending

    def freeze(self) -> None:
        """Run no callback ever again. As after `kill -9`, no `finally` block runs, until `close`."""
        self._is_frozen = True

    def close(self) -> None:
        """Freeze the loop, and close the coroutines of all its tasks. Their `finally` blocks run now, but cannot wait."""
        self.freeze()
        self._was_closed = True
        # The errors that faults have caused stay excused when the tasks that might have awaited them are gone.
        if self._tasks:
            self._failed_tasks = [task for task in self._failed_tasks if not isinstance(error_of_task(task), _ERRORS_OF_FAULTS)]
        while self._tasks:  # A `finally` block may start further tasks.
            tasks, self._tasks = self._tasks, {}
            with warnings.catch_warnings():
                warnings.filterwarnings("ignore", "coroutine .* was never awaited")
                for task in tasks:
                    self._close_quietly(task)
        if self._real_loop is not None and not self._real_loop.is_running():
            self._real_loop.close()

    def close_if_forgotten(self) -> None:
        """End the tasks of a simulation that nobody has closed. Python would close them outside this loop, or even in another one."""
        if not self._was_closed and not self._is_running:  # At Python's exit, another thread may still run the loop.
            self.log_unseen_errors()
            self.close()

    def _close_quietly(self, task: asyncio.Task[Any]) -> None:
        """Close a task, and ignore its errors. The run is over, so the nodes that a `finally` block uses may be gone."""
        try:
            self.close_coroutine(task)
        except KeyboardInterrupt, SystemExit:
            raise
        except BaseException:  # noqa: S110  # This includes the error of `pytest.fail`.
            pass

    def close_coroutine(self, task: asyncio.Task[Any]) -> None:
        """Close the coroutine of a task at its current `await`. If a `finally` block awaits something, close it there again."""
        outer_interruptions, self._interruptions_left = self._interruptions_left, _MAX_CLOSES
        try:
            self.run_inside(partial(_close, self, task))
        finally:
            self._interruptions_left = outer_interruptions

    # -- the rest of asyncio's interface

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Handle an error that asyncio cannot raise anywhere."""
        if "handle" in context and is_failed_check(context.get("exception")):
            self.fail(context["exception"])
        elif self._exception_handler is not None and self._is_running:
            self._exception_handler(self, context)
        else:
            self.default_exception_handler(context)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        """Fail the run if a callback has raised an error. Other reports come from the garbage collector, at no fixed moment."""
        error = context.get("exception")
        if error is None or self._is_frozen:
            return
        if "handle" not in context:
            _LOG.error("%s", context["message"], exc_info=error)
        elif isinstance(error, Exception):
            self.fail(error)
        else:
            self.raise_from_event(error)

    def get_exception_handler(self) -> Any:
        """Return the handler that `set_exception_handler` has set, or None."""
        return self._exception_handler

    def set_exception_handler(self, handler: Any) -> None:
        """Let a function handle the errors of callbacks. Only a failed check then fails the run."""
        self._exception_handler = handler

    def get_task_factory(self) -> Any:
        """Return the function that `set_task_factory` has set, or None."""
        return self._task_factory

    def set_task_factory(self, factory: Any) -> None:
        """Let a function create the tasks. Unless it is `eager_task_factory`, the order of a set of them can differ from run to run."""
        self._task_factory = factory

    def get_debug(self) -> bool:
        """Return False. The debug mode of asyncio measures real time."""
        return False

    def is_running(self) -> bool:
        """Return whether the loop still runs callbacks."""
        return not self._is_frozen

    def is_closed(self) -> bool:
        """Return whether the loop's node has gone down, or the run is over."""
        return self._is_frozen


class _Timer(asyncio.TimerHandle):
    """A timer, with its event of the simulation."""

    call: Call | None = None


class _NumberedFuture(asyncio.Future[Any]):
    """A future whose hash is its number.

    `asyncio.wait`, `as_completed` and `TaskGroup` keep sets. By default, the order of such a set depends on addresses in memory, which
    would make a run differ from its replay.
    """

    def __init__(self, loop: SimulatedLoop, number: int) -> None:
        self._number = number
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._number


class _NumberedTask(asyncio.Task[Any]):
    """A task whose hash is its number, for the same reason as `_NumberedFuture`."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any], loop: SimulatedLoop, number: int, **options: Any) -> None:
        self._number = number
        super().__init__(coroutine, loop=loop, **options)

    def __hash__(self) -> int:
        return self._number


@atexit.register
def _close_forgotten_loops() -> None:
    for loop in list(_LOOPS):
        loop.close_if_forgotten()


def is_closing_coroutine() -> bool:
    """Return whether the caller is a `finally` or `except` block of a coroutine that a simulation is closing."""
    loop = asyncio._get_running_loop()
    return isinstance(loop, SimulatedLoop) and loop._interruptions_left is not None


def node_stopped(message: str, hint: str) -> BaseException:
    """Return the error for the use of a node that is gone: NodeStopped, or GeneratorExit while a simulation closes the caller.

    A retry loop would catch NodeStopped, and try again without end.
    """
    return GeneratorExit() if is_closing_coroutine() else NodeStopped(message, hint=hint)


def error_of_task(task: asyncio.Task[Any]) -> BaseException | None:
    """Return the error that has ended a task. Unlike `exception()`, this does not count as having seen it."""
    return task._exception


def _is_unseen(task: asyncio.Task[Any]) -> bool:
    """Return whether a task has an error that nobody has asked for. asyncio keeps this flag for its own report."""
    return task._log_traceback


def _with_hint(error: BaseException) -> BaseException:
    """Return the error. If it comes from an object of asyncio that two loops share, add a hint first."""
    if isinstance(error, RuntimeError) and "a different" in str(error) and "loop" in str(error):
        error.add_note("hint: each start of a node has its own event loop, as a process has; create locks, events and queues in its `main`")
    return error


async def _result_of(awaitable: Awaitable[Any]) -> Any:
    return await awaitable


def _close(loop: SimulatedLoop, task: asyncio.Task[Any]) -> None:
    """Close the coroutine of a task. Meanwhile it is the current task, because the cancel scopes of anyio check that."""
    coroutine: Any = task.get_coro()
    asyncio._enter_task(loop, task)
    try:
        for _ in range(_MAX_CLOSES):
            try:
                coroutine.close()
            except RuntimeError as error:
                if "ignored GeneratorExit" not in str(error):
                    raise
            else:
                return
    finally:
        asyncio._leave_task(loop, task)
    _LOG.warning("%s cannot be ended, because it catches BaseException in a loop; write `except Exception`", task.get_name())
    keep_for_ever(coroutine)


def keep_for_ever(coroutine: object) -> None:
    """Prevent Python from closing a coroutine, even at its exit. Outside its event loop, this one would spin without end."""
    import ctypes  # imported late, because almost no test needs it

    ctypes.pythonapi.Py_IncRef(ctypes.py_object(coroutine))
