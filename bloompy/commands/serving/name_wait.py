"""Lets the command of a DataNode or TaskTracker wait until its master's name resolves.

Without `--listen`, such a server needs its master's IP address to choose an interface. But with Docker Compose or Kubernetes, a name
resolves only once its container runs, and containers start in any order. Only commands wait, whereas a library call fails at once.
"""

from __future__ import annotations

import logging
import socket
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, wait

import click

from bloompy.commands.serving.stop_signals import StopSignal
from bloompy.errors import TransportError

PATIENCE_S = 300.0
"""How long a server waits. A misspelled name looks just like one that doesn't exist yet, so the wait must end."""
RETRY_S = 1.0
"""The pause between two lookups."""
_SIGNAL_CHECK_S = 0.1
"""How often to check for a signal while a lookup is in progress."""

_LOG = logging.getLogger("bloompy.server")


def once_resolved(choose_address: Callable[[], str], master: str) -> str:
    """Return the result of `choose_address`, and retry it while it fails because a name doesn't resolve. Call this in the main thread.

    Args:
        choose_address: returns where the server should listen.
        master: describes the master in the log, as in "the NameNode at h1:8001".

    Raises:
        TransportError: the name hasn't resolved within `PATIENCE_S`, or the master is unreachable for another reason.
        click.exceptions.Exit: Ctrl-C or SIGTERM has arrived. The status is 0, as for a server that is already running.
    """
    deadline = time.monotonic() + PATIENCE_S
    has_warned = False
    with StopSignal() as stop:
        while True:
            try:
                return _call_unless_stopped(choose_address, stop)
            except TransportError as error:
                if not isinstance(error.__cause__, socket.gaierror) or time.monotonic() >= deadline:
                    raise
                if not has_warned:
                    reason = error.__cause__.strerror
                    _LOG.warning("the name of %s doesn't resolve (%s); waiting up to %g s for it to appear", master, reason, PATIENCE_S)
                    has_warned = True
            if stop.wait(RETRY_S):
                raise click.exceptions.Exit(0)


def _call_unless_stopped(function: Callable[[], str], stop: StopSignal) -> str:
    """Call a function in another thread, because no signal can interrupt a lookup that waits for an unresponsive name server."""
    result: Future[str] = Future()

    def run() -> None:
        try:
            result.set_result(function())
        except Exception as error:  # The caller gets it from the future.
            result.set_exception(error)

    threading.Thread(target=run, name="lookup of the master", daemon=True).start()
    while True:
        wait([result], _SIGNAL_CHECK_S)
        if stop.wait(0):
            raise click.exceptions.Exit(0)
        if result.done():
            return result.result()
