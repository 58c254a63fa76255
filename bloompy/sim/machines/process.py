"""`Process`: the queue of work that is ready in one simulated process, and the two steps in which the process ends.

All threads and event loops of a process take turns in this queue. Its events belong to the host, so a pause stops them all.
`kill` only stops the work, as `kill -9` does. `unwind` frees the stacks much later, when their `finally` blocks can reach nothing.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

from bloompy.sim.clock import Call, MonotonicNodeClock
from bloompy.sim.coroutines.asyncio_loop import SimulatedLoop
from bloompy.sim.machines.host import MachineHost

type Callbacks = dict[Callable[[], object], None]
"""An ordered set of functions."""


class ProcessEnded(GeneratorExit):
    """Unwinds the threads and coroutines of a dead process."""


class Process:
    """One process of a simulated computer.

    Attributes:
        host, sim: its computer, and the simulation.
        clock: its monotonic clock.
        thread_loop: the loop whose callbacks let the threads continue. `SimulatedMachine` sets it.
        surroundings: its threads run inside this context manager.
        on_kill: what the kernel does when the process dies, such as closing its sockets.
        on_unwind: these functions free its threads, loops and children.
    """

    thread_loop: SimulatedLoop

    def __init__(self, host: MachineHost) -> None:
        self.host = host
        self.sim = host.sim
        self.clock = MonotonicNodeClock(host.own_clock)
        self.is_alive = True
        self.is_unwinding = False
        self.surroundings: AbstractContextManager[None] = nullcontext()
        self.on_kill: Callbacks = {}
        self.on_unwind: Callbacks = {}
        self._ready: deque[tuple[SimulatedLoop, Callable[[], None]]] = deque()
        self._has_turn = False

    def call_soon(self, loop: SimulatedLoop, callback: Callable[[], None]) -> None:
        """Queue a callback of one of the process's loops."""
        self._ready.append((loop, callback))
        self._ask_for_turn()

    def _ask_for_turn(self) -> None:
        if self._ready and not self._has_turn:
            self._has_turn = True
            self.clock.call_soon(self._take_turn)

    def _take_turn(self) -> None:
        """Run the work that is ready now. New work waits for the next event, so that the simulation notices an endless loop."""
        try:
            for _ in range(len(self._ready)):
                if self._ready:
                    _, callback = self._ready.popleft()
                    callback()
        finally:
            self._has_turn = False
            self._ask_for_turn()

    def run_at_once(self, is_done: Callable[[], object]) -> bool:
        """Run ready work inside the current event until a condition is true. Return False if that would need time or another process.

        A loop that is in the middle of a callback counts as blocked, so none of its other callbacks run.
        """
        while not is_done():
            work = next(((loop, callback) for loop, callback in self._ready if not loop.is_in_callback), None)
            if work is None:
                return False
            self._ready.remove(work)
            _, callback = work
            callback()
        return True

    def kill(self) -> None:
        """Stop all work for good. No `finally` block runs."""
        self.is_alive = False
        _call_all(self.on_kill)
        self._ready.clear()

    def unwind(self) -> None:
        """Kill the process, and free its threads and coroutines. What they do meanwhile is neither traced nor logged."""
        if self.is_unwinding:
            return
        self.kill()
        notes = self.sim.notes
        was_tracing = notes.is_on
        disabled_level = logging.root.manager.disable
        self.is_unwinding = True
        notes.is_on = False
        logging.disable()
        try:
            _call_all(self.on_unwind)
        finally:
            logging.disable(disabled_level)
            notes.is_on = was_tracing
            self.is_unwinding = False


def _call_all(callbacks: Callbacks) -> None:
    """Remove and call the functions, the newest first. They may add and remove others."""
    while callbacks:
        callback, _ = callbacks.popitem()
        callback()


class ProcessClock:
    """The `LoopClock` of one loop of a process."""

    def __init__(self, process: Process, loop: SimulatedLoop) -> None:
        self._process = process
        self._loop = loop

    def now(self) -> float:
        """Return the monotonic time."""
        return self._process.clock.now()

    def call_soon(self, callback: Callable[[], None]) -> None:
        """Queue a callback in the process."""
        self._process.call_soon(self._loop, callback)

    def call_at(self, when: float, callback: Callable[[], None]) -> Call:
        """Set a timer."""
        return self._process.clock.call_at(when, callback)
