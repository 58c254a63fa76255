"""The event loops of a simulated process. Unlike a plain `SimulatedLoop`, they work with the process's threads and sockets."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextvars import Context
from functools import partial
from typing import Any, Self

from bloompy.sim.coroutines.asyncio_loop import SimulatedLoop
from bloompy.sim.machines.locks import Event
from bloompy.sim.machines.process import Process, ProcessClock
from bloompy.sim.machines.sockets import SimulatedSocket
from bloompy.sim.machines.threads import Signal


class ProcessLoop(SimulatedLoop):
    """An event loop that pauses and dies with a process. It runs its callbacks from the start; `run_forever` only blocks its caller.

    Args:
        process: its process.
        closed: is notified when the loop closes.
    """

    def __init__(self, process: Process, closed: Signal) -> None:
        self._process = process
        super().__init__(ProcessClock(process, self), lambda error: process.sim.fail(error, process.host))
        self._closed_signal = closed
        self._stopped = Event(process)
        self._watches: dict[Callable[[], bool], _SocketWatch] = {}  # by the socket's `is_readable` or `is_writable`
        process.on_kill[self.freeze] = None
        process.on_unwind[self.close] = None
        if not process.is_alive:
            self.freeze()

    def call_soon_threadsafe[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None) -> asyncio.Handle:
        """Schedule a callback from any simulated thread. Raise RuntimeError if the loop is closed."""
        if self.is_closed():
            raise RuntimeError("Event loop is closed")
        return self.call_soon(callback, *args, context=context)

    def run_forever(self) -> None:
        """Block until `stop`."""
        self._stopped.wait()
        self._stopped.clear()

    def stop(self) -> None:
        """Let `run_forever` return."""
        self._stopped.set()

    def run_until_complete(self, future: Any) -> Any:
        """Block until a coroutine or future of this loop is done, and return its result."""
        task = asyncio.ensure_future(future, loop=self)
        is_done = Event(self._process)
        task.add_done_callback(lambda task: is_done.set())
        is_done.wait()
        return task.result()

    def cancel_tasks(self) -> None:
        """Cancel all tasks, and block until they have ended."""
        if tasks := list(self._tasks):
            for task in tasks:
                task.cancel()
            self.run_until_complete(asyncio.wait(tasks))

    def close(self) -> None:
        """Close the loop and its coroutines."""
        super().close()
        for task in self._failed_tasks:
            task.exception()  # Otherwise the garbage collector would report it, at no fixed moment.
        self._process.on_kill.pop(self.freeze, None)
        self._process.on_unwind.pop(self.close, None)
        self._closed_signal.notify()

    def close_if_forgotten(self) -> None:
        """End the whole process, so that the `finally` blocks of this loop have no effect."""
        if not self._was_closed and not self.is_in_callback:
            self._process.unwind()

    # -- sockets

    def add_reader[*Ts](self, fd: Any, callback: Callable[[*Ts], Any], *args: *Ts) -> None:
        """Call a function again and again while a simulated socket is readable."""
        self.remove_reader(fd)
        self._watches[fd.is_readable] = _SocketWatch(self, fd.changed, fd.is_readable, partial(callback, *args))

    def add_writer[*Ts](self, fd: Any, callback: Callable[[*Ts], Any], *args: *Ts) -> None:
        """Call a function again and again while a simulated socket is writable."""
        self.remove_writer(fd)
        self._watches[fd.is_writable] = _SocketWatch(self, fd.changed, fd.is_writable, partial(callback, *args))

    def remove_reader(self, fd: Any) -> bool:
        """Undo `add_reader`, and return whether there was one."""
        return self._end_watch(self._simulated(fd).is_readable)

    def remove_writer(self, fd: Any) -> bool:
        """Undo `add_writer`, and return whether there was one."""
        return self._end_watch(self._simulated(fd).is_writable)

    def _simulated(self, connection: object) -> SimulatedSocket:
        if not isinstance(connection, SimulatedSocket):
            self.refuse("sockets")
        return connection

    def _end_watch(self, is_ready: Callable[[], bool]) -> bool:
        watch = self._watches.pop(is_ready, None)
        if watch is not None:
            watch.end()
        return watch is not None


class _SocketWatch:
    """Runs a callback in a loop for as long as a socket is ready, as a selector does."""

    def __init__(self, loop: ProcessLoop, changed: Signal, is_ready: Callable[[], bool], callback: Callable[[], object]) -> None:
        self._loop = loop
        self._changed = changed
        self._is_ready = is_ready
        self._callback = callback
        self._next_look: asyncio.Handle | None = None
        changed.listeners[self._look_soon] = None
        self._look_soon()

    def end(self) -> None:
        del self._changed.listeners[self._look_soon]
        if self._next_look is not None:
            self._next_look.cancel()

    def _look_soon(self) -> None:
        self._next_look = self._next_look or self._loop.call_soon(self._look)

    def _look(self) -> None:
        self._next_look = None
        if self._is_ready():
            self._look_soon()  # The callback may leave bytes behind.
            self._callback()


class Runner:
    """Imitates `asyncio.Runner`, with a new loop of a process."""

    def __init__(self, loop: ProcessLoop) -> None:
        self._loop = loop

    def __enter__(self) -> Self:
        return self

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Block until a coroutine has ended, and return its result."""
        result: T = self._loop.run_until_complete(work)
        return result

    def __exit__(self, *exception: object) -> None:
        try:
            if not self._loop.is_closed():
                self._loop.cancel_tasks()
        finally:
            self._loop.close()
