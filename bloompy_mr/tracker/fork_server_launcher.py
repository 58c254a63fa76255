"""Starts the fork server, a child process that creates worker processes by forking itself.

This module is separate so that a caller can start the server early, before it imports the other modules.
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from bloompy.base.os_compat import portable_os
from bloompy.runtime.machine.unix_only import REAL_JOBS, require_unix


class ForkServerProcess:
    """A fork server process. It starts at once, and exits when its socket is closed.

    Attributes:
        socket: the connection to the server. `worker.fork_server` describes the protocol.

    Raises:
        OSError: the process cannot be started.
    """

    def __init__(self) -> None:
        require_unix(REAL_JOBS)
        self._output_file = tempfile.TemporaryFile()  # noqa: SIM115 - `end` closes the file
        self.socket, server_socket = socket.socketpair()
        with server_socket:
            try:
                self._process = subprocess.Popen(
                    # With -P, Python does not import modules from the current directory.
                    [sys.executable, "-P", "-m", "bloompy_mr.worker.fork_server"],
                    stdin=server_socket.fileno(),
                    stdout=self._output_file,
                    stderr=self._output_file,
                    env=_environment(),
                    start_new_session=True,
                )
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


def start_fork_servers(count: int) -> list[ForkServerProcess]:
    """Start up to `count` fork servers.

    Stop silently at the first failure. A worker pool reports the problem later, when it needs a server.
    """
    servers = list[ForkServerProcess]()
    with suppress(OSError):
        while len(servers) < count:
            servers.append(ForkServerProcess())
    return servers


def _environment() -> dict[str, str]:
    """Return the workers' environment, in which this package is importable and output is unbuffered."""
    root = str(Path(__file__).resolve().parents[2])
    python_path = os.environ.get("PYTHONPATH")
    return {**os.environ, "PYTHONPATH": f"{root}{os.pathsep}{python_path}" if python_path else root, "PYTHONUNBUFFERED": "1"}
