"""The locks, events, conditions and queues of simulated threads. Their methods do what those in `threading` and `queue` do.

Nothing interrupts a simulated thread. So a condition for which it has waited still holds in its next line.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from queue import Empty
from typing import Any

from bloompy.sim.machines.process import Process
from bloompy.sim.machines.threads import Signal


class Semaphore:
    """A bounded semaphore. With a count of 1, it is a lock."""

    def __init__(self, process: Process, count: int = 1) -> None:
        self._count = count
        self._holders = 0
        self._released = Signal(process)

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        limit_s = None if timeout == -1 else timeout
        is_acquired = self._released.wait(lambda: not self.locked(), limit_s if blocking else 0)
        self._holders += is_acquired
        return is_acquired

    def release(self) -> None:
        if not self._holders:
            raise RuntimeError("release unlocked lock")
        self._holders -= 1
        self._released.notify()

    def locked(self) -> bool:
        return self._holders == self._count

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *exception: object) -> None:
        self.release()


class Condition(Semaphore):
    """A condition with its lock."""

    def __init__(self, process: Process) -> None:
        super().__init__(process)
        self._clock = process.clock
        self._notifications = 0
        self._notified = Signal(process)

    def notify_all(self) -> None:
        self._notifications += 1
        self._notified.notify()

    def wait(self, timeout: float | None = None) -> bool:
        seen = self._notifications
        self.release()
        try:
            return self._notified.wait(lambda: self._notifications > seen, timeout)
        finally:
            self.acquire()

    def wait_for(self, predicate: Callable[[], Any], timeout: float | None = None) -> Any:
        began = self._clock.now()
        while not (result := predicate()):
            if not self.wait(None if timeout is None else began + timeout - self._clock.now()):
                return predicate()
        return result


class Event:
    """A flag for which threads can wait."""

    def __init__(self, process: Process) -> None:
        self._is_set = False
        self._times_set = 0
        self._changed = Signal(process)

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._times_set += 1
        self._changed.notify()

    def clear(self) -> None:
        self._is_set = False

    def wait(self, timeout: float | None = None) -> bool:
        seen = self._times_set  # A waiting thread continues even if the flag is cleared before its turn.
        return self._is_set or self._changed.wait(lambda: self._times_set > seen, timeout)


class Queue:
    """A queue without a size limit."""

    def __init__(self, process: Process) -> None:
        self._items: deque[Any] = deque()
        self._grown = Signal(process)

    def put(self, item: Any) -> None:
        self._items.append(item)
        self._grown.notify()

    put_nowait = put

    def get(self, block: bool = True, timeout: float | None = None) -> Any:
        if not self._grown.wait(self.qsize, timeout if block else 0):
            raise Empty
        return self._items.popleft()

    def get_nowait(self) -> Any:
        return self.get(block=False)

    def qsize(self) -> int:
        return len(self._items)

    def empty(self) -> bool:
        return not self._items
