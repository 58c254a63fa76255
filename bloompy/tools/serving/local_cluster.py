"""The base class of local clusters. Their servers run on this machine, as threads or processes, for the duration of a `with` block."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any, ClassVar, Self

from bloompy.errors import NodeStopped
from bloompy.runtime.deferred_signals import held_interrupts
from bloompy.runtime.not_running import set_at_start
from bloompy.runtime.observing.server_info import LONGEST_NAME
from bloompy.tools.serving.launchers import ProcessServer, Server, ThreadServer, temporary_directory
from bloompy.tools.serving.private_directories import private_directory


class LocalServers(ABC):
    """The base class of local clusters.

    It stops all launched servers when the `with` block ends, and also if the start fails or is interrupted.

    A subclass implements `_start`, which calls `_make_directory` and then `_launch` for each server.
    Its public methods call `_check_running`, unless they begin with a method that does.

    Args:
        kinds: one dict for each kind of server, in starting order. The subclass fills each dict with its running servers, by name.
        directory: the directory for the servers' data, which is created if necessary. None means a temporary directory.
        processes: whether each server is a process. Otherwise each is a thread of this process.

    Attributes:
        MODULE: the module that a server process runs, as `python -m MODULE …`.
        secret: the secret that all servers share.
        directory: the directory that holds the servers' data and logs.
        prefix: a prefix for the names of the processes on the cluster's page in `bloompy ui`. Set it before the cluster starts.
    """

    MODULE: ClassVar[str]
    secret: str | bytes
    directory: Path = set_at_start()
    prefix = ""

    def __init__(self, *kinds: dict[str, Server], directory: str | os.PathLike[str] | None = None, processes: bool = False) -> None:
        self._kinds = kinds
        self._given = directory  # the directory that the caller asked for, or None
        self._processes = processes
        self._stack = ExitStack()
        self._is_running = False  # true from the beginning of the start to the end of the `with` block
        self._has_ended = False

    def __enter__(self) -> Self:
        self._is_running = True
        try:
            with held_interrupts():
                self._start()
        except BaseException:
            with held_interrupts():
                self.__exit__()
            raise
        return self

    def __exit__(self, *exception: object) -> None:
        # Signal all processes first, so that they shut down in parallel. Then wait for each.
        for server in (server for kind in reversed(self._kinds) for server in kind.values()):
            if isinstance(server, ProcessServer):
                server.terminate()
        self._is_running = False
        self._has_ended = True
        # A server that has failed raises its error when we stop it. The stack stops the others all the same, in reverse order of this loop.
        for kind in self._kinds:
            for name in reversed(list(kind)):
                self._stack.callback(kind.pop(name).stop)
        self._stack.close()

    def _check_running(self) -> None:
        """Raise NodeStopped before and after the `with` block."""
        if not self._is_running:
            reason = "its `with` block has ended" if self._has_ended else "it was never started"
            kind = type(self).__name__
            raise NodeStopped(f"the {kind} is not running: {reason}", hint=f"use it inside `with {kind}(…) as cluster:`")

    def _take_server(self, servers: dict[str, Server], name: str) -> Server:
        """Remove a running server from one of the `kinds`, and return it. Raise KeyError if no server of this name is running."""
        self._check_running()
        if name not in servers:
            error = KeyError(name)
            error.add_note(f"hint: no server {name!r} of this kind is running; running are: {', '.join(servers) or 'none'}")
            raise error
        return servers.pop(name)

    @abstractmethod
    def _start(self) -> None:
        """Start all servers. Resources in `self._stack` are released after the servers have stopped."""

    def _make_directory(self) -> None:
        prefix = f"{self.MODULE.replace('_', '-')}-"
        self.directory = Path(self._given or self._stack.enter_context(temporary_directory(prefix)))
        private_directory(self.directory)

    def _launch(self, make: Callable[[], Any], arguments: list[str], name: str, shown: str = "") -> Server:
        """Launch a server. If the server is a process, this method does not wait until it listens.

        Args:
            make: creates the server, if it runs in a thread.
            arguments: the server's command line, if it runs as a process.
            name: the name of the process's log file in the cluster's directory.
            shown: the process's name in `bloompy ui`, if it differs from `name`.
        """
        shown = f"{self.prefix}-{shown or name}"[-LONGEST_NAME:].strip() if self.prefix else shown or name
        return self._process([*arguments, f"--name={shown}"], name) if self._processes else ThreadServer(make)

    def _process(self, arguments: list[str], name: str) -> ProcessServer:
        return ProcessServer(self.MODULE, arguments, os.fsdecode(self.secret), name, self.directory)


def settings_options(parameters: Mapping[str, Any]) -> list[str]:
    """Convert a program's params into `--set NAME=VALUE` arguments for a server's command line."""
    return [text for name, value in parameters.items() for text in ("--set", f"{name}={value}")]
