"""`HomeThread`: the one real thread that can run a simulation with machines, because a greenlet cannot move to another."""

from __future__ import annotations

import signal
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from types import FrameType

from bloompy.errors import UsageError

_LOOK_INTERVAL_S = 0.2
_ONLY_ONE = "only one real thread can run a simulation that has a LocalCluster"


class HomeThread:
    """Stands for the thread that creates it. While that thread is in `serve`, it does the work of others, such as a page's server."""

    def __init__(self) -> None:
        self._ident = threading.get_ident()
        self._changed = threading.Condition()
        self._requests: deque[tuple[Callable[[], object], Future[object]]] = deque()
        self._is_serving = False
        self._is_deferring = False
        self._interrupt: Callable[[], object] | None = None  # handles the deferred Ctrl-C

    @property
    def is_calling(self) -> bool:
        """Whether the caller is the home thread."""
        return threading.get_ident() == self._ident

    def check(self) -> None:
        """Raise UsageError in any other thread."""
        if not self.is_calling:
            raise UsageError(
                _ONLY_ONE, hint="run it in the thread that started the cluster; for clients that work at once, use sim.spawn(…)"
            )

    @contextmanager
    def deferring_interrupts(self) -> Iterator[None]:
        """Defer Ctrl-C until `handle_interrupt`, or the end of the block. In the middle of an event, it would ruin a server or client.

        A second Ctrl-C takes effect at once, because the user's code may be in an endless loop.
        """
        handler = signal.getsignal(signal.SIGINT)
        if self._is_deferring or not callable(handler) or threading.current_thread() is not threading.main_thread():
            yield
            return

        def defer(number: int, frame: FrameType | None) -> None:
            if self._interrupt is None:
                self._interrupt = partial(handler, number, frame)
            else:
                self.handle_interrupt()

        try:
            signal.signal(signal.SIGINT, defer)
            self._is_deferring = True
            yield
        finally:
            self._is_deferring = False
            signal.signal(signal.SIGINT, handler)
            self.handle_interrupt()

    def handle_interrupt(self) -> None:
        """Handle a deferred Ctrl-C, usually by raising KeyboardInterrupt."""
        if (interrupt := self._interrupt) is not None:
            self._interrupt = None
            interrupt()

    def call(self, work: Callable[[], object]) -> object:
        """Run a function in the home thread, and return its result. Raise UsageError if that thread does not serve."""
        if self.is_calling:
            return work()
        outcome: Future[object] = Future()
        with self._changed:
            if not self._is_serving:
                raise _not_serving_error()
            self._requests.append((work, outcome))
            self._changed.notify()
        return outcome.result()

    def serve(self, is_over: Callable[[], bool]) -> None:
        """Do the work of other threads until a condition is true, or Ctrl-C."""
        try:
            self._is_serving = True
            while not is_over():
                with self._changed:
                    has_request = self._changed.wait_for(lambda: bool(self._requests), _LOOK_INTERVAL_S)
                if has_request:
                    self._answer_request()
        finally:
            with self._changed:
                self._is_serving = False
                for _, outcome in self._requests:
                    if not outcome.done():
                        outcome.set_exception(_not_serving_error())
                self._requests.clear()

    def _answer_request(self) -> None:
        work, outcome = self._requests[0]  # It stays in the queue meanwhile, so that it also gets an answer after Ctrl-C.
        try:
            outcome.set_result(work())
        except Exception as error:  # The thread that has asked raises it.
            outcome.set_exception(error)
        self._requests.popleft()


def _not_serving_error() -> UsageError:
    return UsageError(_ONLY_ONE, hint="call sim.ui().wait(), which lends that thread to the page; or use sim.step() and sim.run(…)")
