"""Launches the servers of a local cluster, as child processes or as threads, and finds free ports for them."""

from __future__ import annotations

import asyncio
import errno
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from bloompy.base.limits import MAX_CONNECTIONS, RECORDED_BYTES, RECORDED_SHARE
from bloompy.commands.serving.private_directories import private_directory
from bloompy.errors import UsageError
from bloompy.runtime.clients.blocking_client import LoopThread
from bloompy.runtime.deferred_signals import let_interrupts_through
from bloompy.runtime.machine import REAL_MACHINE, Machine, current_machine
from bloompy.runtime.transports.addresses import join_address, split_address
from bloompy.runtime.transports.credentials import Secret, credentials_of

_LISTENING = re.compile(r'(?:\blistening on|^\w+|"message": "\w+) (\S+:\d+)\b', re.MULTILINE)
"""Matches the line in which a server announces its address, in a text log or a JSON log."""
_HOST = "127.0.0.1"
_PORTS = (20_000, 32_000)
"""The range of ports for `free_addresses`. It is below the ephemeral range, from which the operating system assigns ports to clients."""
_RANDOM = random.SystemRandom()
"""The random generator for ports.

Tests seed the module `random`. If we used that module's generator, parallel test processes would all choose the same ports.
"""
_START_S = 60.0
_STOP_S = 10.0
_TAIL_LINES = 15
_ACCEPT_TURNS = 6
"""How many event loop iterations to wait before a server stops.

The loop needs several iterations to hand a new connection to its server. If the server stops earlier, the connection leaks.
"""
_INHERITED_VARIABLES = ("BLOOMPY_LOG_FORMAT", "BLOOMPY_LOG_LEVEL", "BLOOMPY_CACHE_DIR", MAX_CONNECTIONS, RECORDED_BYTES, RECORDED_SHARE)
"""The only BLOOMPY_ variables that child servers inherit."""


class ThreadServer:
    """A server that runs in a thread of this process.

    `make` creates the server, which must be a context manager. The attribute `served` holds the result of entering that context.
    """

    def __init__(self, make: Callable[[], Any]) -> None:
        let_interrupts_through()
        self._thread = LoopThread(LazyContextManager(make), "bloompy server")
        self.served = self._thread.entered

    def wait_until_listening(self) -> str:
        """Return the address of the server's node. The constructor has already waited for the start."""
        return str(self.served.address)

    def stop(self) -> None:
        """Stop the server. It closes its ports and connections, so its clients notice at once."""
        self._thread.end()

    kill = stop


class LazyContextManager:
    """Creates a context manager inside the event loop that runs it. A synchronous manager is entered and exited in a worker thread."""

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = make

    async def __aenter__(self) -> Any:
        self._context = self._make()
        if not hasattr(self._context, "__aenter__"):
            return await current_machine().run_in_thread(self._context.__enter__)
        return await self._context.__aenter__()

    async def __aexit__(self, *exception: Any) -> Any:
        for _ in range(_ACCEPT_TURNS):
            await asyncio.sleep(0)
        if not hasattr(self._context, "__aexit__"):
            return await current_machine().run_in_thread(self._context.__exit__, *exception)
        return await self._context.__aexit__(*exception)


class ProcessServer:
    """A server that runs as a child process. Once it listens, it must print "listening on ADDRESS", or its name followed by ADDRESS.

    The server has its own process group, so Ctrl-C reaches only the parent, which then stops the server cleanly.
    The server's children exit with the server. The server exits with its parent, even after kill -9 (see `parent_watchdog.py`).

    Args:
        module: the module to run, as `python -m MODULE …`.
        arguments: the module's command-line arguments.
        secret: the cluster's secret, "" for none, or `Credentials`. It is passed in the environment.
        name: the name of the server and of its log file.
        directory: the directory of the log file.
        keeps: file descriptors that the server inherits, such as a lock that must be held until all servers have exited.
    """

    def __init__(self, module: str, arguments: list[str], secret: Secret, name: str, directory: Path, *, keeps: Sequence[int] = ()) -> None:
        let_interrupts_through()
        private_directory(directory)
        self.name = name
        self.log = directory / f"{name}.log"
        with open(self.log, "ab", opener=partial(os.open, mode=0o600)) as log:
            # The log names files and users, so it must be private, even if the file already exists with another mode.
            os.fchmod(log.fileno(), 0o600)
            self._log_offset = log.tell()
            self.process = subprocess.Popen(
                [sys.executable, "-m", "bloompy.commands.serving.parent_watchdog", module, *arguments],
                stdin=subprocess.PIPE,  # The watchdog waits for this pipe to close.
                stdout=log,
                stderr=subprocess.STDOUT,
                env=_environment() | _variables_of(secret) | {"PYTHONUNBUFFERED": "1"},
                start_new_session=True,
                pass_fds=keeps,
            )

    def wait_until_listening(self, timeout_s: float = _START_S) -> str:
        """Wait until the server's log announces its address, and return the address.

        Raises:
            RuntimeError: if the server exits. The message ends with the last lines of its log.
            TimeoutError: if the server does not listen in time. The server is then killed.
        """
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            if match := _LISTENING.search(self._read_log()):
                return match[1]
            self.check()
            let_interrupts_through()
            time.sleep(0.02)
        self.kill()
        raise TimeoutError(f"{self.name} did not start within {timeout_s:g} s\n{self.tail()}")

    def ended(self) -> int | None:
        """Return the exit status, or None if the process is still running."""
        status = self.process.poll()
        if status is not None and self.process.stdin is not None:
            self.process.stdin.close()
        return status

    def check(self) -> None:
        """Raise RuntimeError, with the last lines of the log, if the process has exited."""
        if (status := self.ended()) is not None:
            raise RuntimeError(f"{self.name} ended with exit status {status}\n{self.tail()}")

    def tail(self) -> str:
        """Return the last lines that the server has logged since this launch."""
        return "\n".join(f"  {self.name}: {line}" for line in self._read_log().splitlines()[-_TAIL_LINES:])

    def _read_log(self) -> str:
        return self.log.read_bytes()[self._log_offset :].decode(errors="replace")

    def terminate(self) -> None:
        """Send SIGTERM, without waiting for the process to exit."""
        self.process.send_signal(signal.SIGTERM)

    def stop(self) -> None:
        """Send SIGTERM, wait up to `_STOP_S` seconds, and then kill whatever is left of the process group."""
        self.terminate()
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(_STOP_S)
        self.kill()

    def kill(self) -> None:
        """Kill the server and its children with SIGKILL, and wait for the server to exit."""
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.ended()


def _environment() -> dict[str, str]:
    """Return the environment for a child, without the user's bloompy settings.

    If the children inherited those settings, all servers could end up with the same port or directory.
    """
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("BLOOMPY_") or name in _INHERITED_VARIABLES}
    return inherited | {"BLOOMPY_CONFIG": os.devnull}


def _variables_of(secret: Secret) -> dict[str, str]:
    """Return the environment variables that give a server these credentials."""
    credentials = credentials_of(secret or None)
    variables = dict(zip(("BLOOMPY_SECRET", "BLOOMPY_SECOND_SECRET"), map(os.fsdecode, credentials.secrets), strict=False))
    if credentials.tls is not None:
        if credentials.tls.directory is None:
            raise UsageError("another process cannot use TLS with contexts of your own", hint="give a directory with certificates")
        variables["BLOOMPY_TLS"] = str(credentials.tls.directory)
    return variables


class Server(Protocol):
    """A running server of a local cluster: a `ThreadServer`, a `ProcessServer`, or a `SimulatedServer`."""

    def wait_until_listening(self) -> str:
        """Wait until the server has started, and return the address of its node."""

    def stop(self) -> None:
        """Shut the server down."""

    def kill(self) -> None:
        """End the server without notice, as far as its kind allows that."""


def listener_at(address: str) -> socket.socket:
    """Return a socket that listens at `address`. Raise OSError if that is impossible."""
    host, port = split_address(address)
    return socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)


def free_addresses(count: int, but: Iterable[str] = (), host: str = _HOST) -> list[str]:
    """Return `count` addresses whose ports are free, excluding the addresses in `but`.

    The ports are outside the ephemeral range, so no client can take the port of a server that is restarting.
    """
    addresses: list[str] = []
    while len(addresses) < count:
        address = join_address(host, _RANDOM.randrange(*_PORTS))
        with suppress(OSError), listener_at(address):
            if address not in addresses and address not in but:
                addresses.append(address)
    return addresses


def are_free(addresses: Iterable[str]) -> bool:
    """Return whether none of the addresses is in use."""
    for address in addresses:
        try:
            listener_at(address).close()
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return False
    return True


@contextmanager
def temporary_directory(prefix: str) -> Iterator[str]:
    """Create a temporary directory, and remove it after the block.

    Errors during the removal are ignored, because servers may still be writing there.
    """
    path = tempfile.mkdtemp(prefix=prefix)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def wait_for(condition: Callable[[], bool], what: str, timeout_s: float = 60.0, machine: Machine = REAL_MACHINE) -> None:
    """Poll until `condition` holds. After `timeout_s`, raise a TimeoutError that names `what`."""
    deadline = machine.monotonic() + timeout_s
    while not condition():
        if machine.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s:g} s for {what}")
        let_interrupts_through()
        machine.sleep(0.02)
