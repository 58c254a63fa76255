"""Starts the fork server, a child process that creates worker processes by forking itself.

This module is separate so that a caller can start the server early, before it imports the other modules.
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import tempfile
import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from bloompy.base.os_compat import portable_os
from bloompy.runtime.machine.unix_only import REAL_JOBS, require_unix

if TYPE_CHECKING:
    from bloompy_mr.worker.fork_server import ServerCopy


class ForkServerProcess:
    """A fork server process. It starts at once, and exits when its socket is closed.

    Args:
        may_be_copy: whether this process has run only our own code, so that the server can be a fork of it, which saves its imports.

    Attributes:
        socket: the connection to the server. `worker.fork_server` describes the protocol.

    Raises:
        OSError: the process cannot be started.
    """

    def __init__(self, may_be_copy: bool = False) -> None:
        require_unix(REAL_JOBS)
        self._output_file = tempfile.TemporaryFile()  # noqa: SIM115 - `end` closes the file
        self.socket, server_socket = socket.socketpair()
        with server_socket:
            try:
                start = _start_copy if may_be_copy and _can_be_copied() else _start_interpreter
                self._process = start(server_socket.fileno(), self._output_file.fileno())
            except BaseException:
                self.socket.close()
                self._output_file.close()
                raise

    def end(self) -> str:
        """Kill the server if it still runs, and return its output. Call this only once."""
        self.socket.close()
        self._process.kill()
        self._process.wait()
        try:
            with self._output_file:
                return portable_os.pread(self._output_file.fileno(), 1 << 16, 0).decode(errors="replace").strip()
        except OSError as error:
            return f"(its output can't be read from {tempfile.gettempdir()}: {error.strerror})"


def start_fork_servers(count: int, may_be_copies: bool = False) -> list[ForkServerProcess]:
    """Start up to `count` fork servers. `ForkServerProcess` explains the second argument.

    Stop silently at the first failure. A worker pool reports the problem later, when it needs a server.
    """
    servers = list[ForkServerProcess]()
    with suppress(OSError):
        while len(servers) < count:
            servers.append(ForkServerProcess(may_be_copies))
    return servers


def _start_interpreter(requests: int, output: int) -> subprocess.Popen[bytes]:
    # With -P, Python does not import modules from the current directory.
    command = [sys.executable, "-P", "-m", "bloompy_mr.worker.fork_server"]
    return subprocess.Popen(command, stdin=requests, stdout=output, stderr=output, env=_environment(), start_new_session=True)


def _can_be_copied() -> bool:
    """Return whether a fork of this process is safe: no other thread can hold a lock, and no host such as a test has our streams."""
    streams = (sys.stdin, sys.stdout, sys.stderr)
    has_own_streams = None not in streams and streams == (sys.__stdin__, sys.__stdout__, sys.__stderr__)
    return sys.platform != "darwin" and threading.active_count() == 1 and has_own_streams


def _start_copy(requests: int, output: int) -> ServerCopy:
    from bloompy_mr.worker.fork_server import ServerCopy

    return ServerCopy(requests, output, _environment())


def _environment() -> dict[str, str]:
    """Return the workers' environment, in which this package is importable and output is unbuffered."""
    root = str(Path(__file__).resolve().parents[2])
    python_path = os.environ.get("PYTHONPATH")
    return {**os.environ, "PYTHONPATH": f"{root}{os.pathsep}{python_path}" if python_path else root, "PYTHONUNBUFFERED": "1"}
