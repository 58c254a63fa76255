"""The main loops of the explainer's processes. Each loop ends when its parent process ends, even if the parent is killed.

`serve` answers questions. `keep_program` only forwards questions to a forked child that runs `serve`.
"""

from __future__ import annotations

import gc
import os
import signal
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from time import monotonic

from bloompy.base.os_compat import SIGKILL
from bloompy.base.os_compat.processes import lower_priority, regular_interrupts, socket_from_parent
from bloompy.runtime.explainer.child_process import IDLE_S, ChildProcess, fork_child, timeout_error
from bloompy.runtime.explainer.observer_protocol import answer_or_error, as_error
from bloompy.runtime.explainer.program_pickling import ProgramRecipe
from bloompy.runtime.explainer.socket_protocol import ExplainerRequest, receive, send

_BUSY_CHECK_S = 0.5
"""A process that is working on a question checks its deadline and its parent at this interval."""
_IDLE_CHECK_S = 5.0
"""An idle process checks its parent at this interval.

Usually the socket closes as soon as the parent ends, so no check is needed. But the socket stays open if another child of the parent has
inherited it.
"""
_GC_THRESHOLDS = 200_000, 20, 100
"""Higher thresholds for the garbage collector.

Most new objects are rows that stay in use. With Python's default thresholds, the collector would traverse them again and again.
"""


class _DeadlinePassed(BaseException):
    """Interrupts a question at its deadline.

    This class does not derive from `Exception`. If it did, the prover and the evaluator would catch it and mistake it for an error in a
    rule.
    """


def serve_stdin() -> None:
    """Answer the questions that arrive on the socket that the parent has passed through the standard input."""
    serve(None, socket_from_parent())


def serve(recipe: ProgramRecipe | None, link: socket.socket) -> None:
    """Answer questions until the parent process ends. If `recipe` is None, the program comes with the requests."""
    # This import is late, because every node loads this module, and a node does not need the provers.
    from bloompy.runtime.explainer.request_handler import ExplainerHandler

    gc.freeze()
    gc.set_threshold(*_GC_THRESHOLDS)
    gc.enable()
    handler = ExplainerHandler(recipe)
    parent = os.getppid()
    for request in _requests(link, parent, lambda: None):
        try:
            answer = _run_with_deadline(partial(handler.answer, request), request.patience_s, parent)
        except _DeadlinePassed:
            answer = as_error(timeout_error(request))
            handler.drop_caches()
        with suppress(OSError):
            send(link, answer)


def keep_program(recipe: ProgramRecipe, link: socket.socket) -> None:
    """Hold a program that a new interpreter cannot import, and forward each question to a forked child.

    The node itself cannot fork safely once it has threads and large tables. This process does nothing but wait, so it can always fork a new
    child if the last one hangs or dies.
    """
    child = ChildProcess(lambda: fork_child(partial(serve, recipe), SIGKILL))
    # Both handlers leave through `sys.exit`, so that the `finally` below ends the child.
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    lower_priority(os.getpid())
    parent = os.getppid()
    try:
        for request in _requests(link, parent, child.end):
            with regular_interrupts(lambda: None if os.getppid() == parent else sys.exit(), _BUSY_CHECK_S, _BUSY_CHECK_S):
                send(link, answer_or_error(partial(child.ask, request)))
    finally:
        child.close()


def _requests(link: socket.socket, parent: int, on_idle: Callable[[], None]) -> Iterator[ExplainerRequest]:
    """Yield requests until the parent ends or closes the connection.

    Once no request has arrived for `IDLE_S` seconds, call `on_idle` regularly.
    """
    idle_since = monotonic()
    while os.getppid() == parent:
        try:
            # Only the wait for the first byte has a timeout, so that a timeout never loses half of a request.
            link.settimeout(_IDLE_CHECK_S)
            link.recv(1, socket.MSG_PEEK)
            link.settimeout(None)
            request = receive(link)
        except TimeoutError:
            if monotonic() > idle_since + IDLE_S:
                on_idle()
            continue
        except EOFError, OSError:
            return
        yield request
        idle_since = monotonic()


def _run_with_deadline(work: Callable[[], bytes], patience_s: float, parent: int) -> bytes:
    """Return the result of `work`, or raise `_DeadlinePassed` after `patience_s` seconds.

    A timer signal interrupts `work` regularly. If the parent process has ended by then, this process exits at once.
    """
    deadline = monotonic() + patience_s

    def check() -> None:
        if os.getppid() != parent:
            os._exit(0)
        if monotonic() >= deadline:
            raise _DeadlinePassed

    with regular_interrupts(check, min(_BUSY_CHECK_S, patience_s), _BUSY_CHECK_S):
        return work()
