"""`TaskSources`: the time and the random numbers that the tasks of one simulated event loop get from the standard library."""

from __future__ import annotations

import asyncio
import gc
import threading
from collections.abc import Callable
from functools import cached_property
from random import Random
from types import FrameType

from bloompy.base.user_code.ownership import is_core_file, is_standard_file

_FREE_READINGS = 10_000
"""After this many readings of the clock at one virtual time, a task counts as busy waiting."""
_READING_S = 1e-6
"""How far each further reading advances the clock."""


class TaskSources:
    """The clocks and the random generator of one start of a node, or of all clients.

    No virtual time passes while a task blocks. Code that waits for a deadline without `await` would therefore never end. So these clocks
    run ahead while a task blocks, and then stand still until the virtual time has caught up.

    Args:
        wall_clock: returns the time of day, which may jump.
        loop_clock: returns the time of the event loop, which never goes back.
        seed: determines the random numbers.
    """

    def __init__(self, wall_clock: Callable[[], float], loop_clock: Callable[[], float], seed: str) -> None:
        self._wall_clock = wall_clock
        self._loop_clock = loop_clock
        self._seed = seed
        self._blocked_until_s = float("-inf")
        self._last_reading_s: float | None = None
        self._equal_readings = 0
        self._last_stamps: dict[str, int] = {}

    @cached_property
    def random(self) -> Random:
        """The generator behind the functions of the module `random`."""
        return Random(self._seed)

    @cached_property
    def uuid_random(self) -> Random:
        """The generator behind `uuid4` and its relatives. It is separate, because `random.seed` must not make ids repeat."""
        return Random(f"{self._seed} uuid")

    def increasing(self, series: str, stamp: int) -> int:
        """Return the time stamp for a new id. It is raised above the last one of its series, as `uuid` does if the clock stands still."""
        stamp = self._last_stamps[series] = max(stamp, self._last_stamps.get(series, -1) + 1)
        return stamp

    def time(self) -> float:
        """Return what `time.time` shows."""
        return self._wall_clock() + (self.monotonic() - self._loop_clock())

    def monotonic(self) -> float:
        """Return what `time.monotonic` shows."""
        now_s = self._loop_clock()
        self._equal_readings = self._equal_readings + 1 if now_s == self._last_reading_s else 1
        self._last_reading_s = now_s
        if self._equal_readings > _FREE_READINGS:
            self.block(_READING_S)
        return max(now_s, self._blocked_until_s)

    def sleep(self, seconds: float, real_sleep: Callable[[float], None]) -> None:
        """Block the real thread, because the caller may wait for something real, and then let its clock show that."""
        real_sleep(seconds)
        self.block(seconds)

    def block(self, seconds: float) -> None:
        """Advance the clocks by the time for which a task has blocked."""
        self._blocked_until_s = max(self._loop_clock(), self._blocked_until_s) + seconds


class _Collector:
    """Knows in which thread the garbage collector runs. It never runs in two at once."""

    thread: int | None = None

    def before_callbacks(self, phase: str, info: object) -> None:
        if phase == "start":
            self.thread = threading.get_ident()

    def after_callbacks(self, phase: str, info: object) -> None:
        if phase == "stop":
            self.thread = None


_COLLECTOR = _Collector()


def running_sources() -> TaskSources | None:
    """Return the sources of the simulated loop that runs in this thread. Return None if there is none.

    The garbage collector interrupts a task at a moment that does not repeat. So what it calls does not belong to the task.
    """
    sources: TaskSources | None = getattr(asyncio._get_running_loop(), "task_sources", None)
    return None if sources is None or _COLLECTOR.thread == threading.get_ident() else sources


def watch_garbage_collector() -> None:
    """Make sure that `running_sources` knows of each collection before the other callbacks of the collector, and until they are done."""
    callbacks = gc.callbacks
    first = _COLLECTOR.before_callbacks
    last = _COLLECTOR.after_callbacks
    if callbacks[:1] != [first] or callbacks[-1] != last:
        callbacks[:] = [first, *[callback for callback in callbacks if callback not in (first, last)], last]


def sources_for(caller: FrameType) -> TaskSources | None:
    """Return the sources for a call from this frame, or None if the call must get the real time or randomness.

    bloompy and the standard library use the clock to limit real waits, such as that for a lock or a process.
    """
    sources = running_sources()
    if sources is None or is_core_file(caller.f_code.co_filename) or is_standard_file(caller.f_code.co_filename):
        return None
    return sources
