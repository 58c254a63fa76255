"""The base class of local clusters. Their servers run on this machine, as threads or processes, or in a simulation."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, nullcontext
from functools import partial, wraps
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Self, cast

from bloompy.base.aliased_paths import WrittenPaths
from bloompy.base.frame_stack import with_large_frame_stack
from bloompy.base.gc_pause import gc_slowed
from bloompy.commands.serving.launchers import (
    LazyContextManager,
    ProcessServer,
    Server,
    ThreadServer,
    are_free,
    free_addresses,
    temporary_directory,
)
from bloompy.commands.serving.private_directories import private_directory
from bloompy.errors import NodeStopped, UsageError
from bloompy.runtime.deferred_signals import held_interrupts
from bloompy.runtime.machine import REAL_MACHINE, Machine, running_on
from bloompy.runtime.machine.unix_only import require_unix
from bloompy.runtime.not_running import set_at_start
from bloompy.runtime.observing.server_info import LONGEST_NAME
from bloompy.runtime.transports.descriptor_budget import BUDGET, LOOP_DESCRIPTORS, NODE_DESCRIPTORS

if TYPE_CHECKING:
    from bloompy.sim import Simulation
    from bloompy.sim.machines.world import SimulatedServers

_CLIENT_DESCRIPTORS = 16
"""The descriptors that a cluster leaves for its first client."""
_LINK_DESCRIPTORS = 4
"""Two servers that talk have a connection in each direction, and both ends of each are in this process."""
_HANDLE_DESCRIPTORS = 2
"""This process holds two descriptors for a worker, for a server that is a process, and for a simulated server."""


def changes_servers[Method: Callable[..., Any]](method: Method) -> Method:
    """Decorate a method that starts or stops servers. In a simulation, Ctrl-C waits for it, so that the cluster's lists stay true."""

    @wraps(method)
    def held(self: LocalServers, /, *arguments: Any, **options: Any) -> Any:
        with self.machine.holding_interrupts(is_atomic=True):
            return method(self, *arguments, **options)

    return cast(Method, held)


class LocalServers(ABC):
    """The base class of local clusters.

    It stops all launched servers when the `with` block ends, and also if the start fails or is interrupted.

    A subclass implements `_start`, which calls `_make_directory` and then `_launch` for each server.
    Its public methods call `_check_running`, unless they begin with a method that does.

    Args:
        kinds: one dict for each kind of server, in starting order. The subclass fills each dict with its running servers, by name.
        directory: the directory for the servers' data, which is created if necessary. None means a temporary directory.
        processes: whether each server is a process. Otherwise each is a thread of this process.
        sim: the simulation in which the servers and clients run, or None.

    Attributes:
        MODULE: the module that a server process runs, as `python -m MODULE …`.
        machine: the real or simulated machine of the caller and its clients. It is the current one while the cluster starts and ends.
        secret: the secret that all servers share.
        directory: the directory that holds the servers' data and logs.
        prefix: a prefix for the names of the processes on the cluster's page in `bloompy ui`. Set it before the cluster starts.
    """

    MODULE: ClassVar[str]
    secret: str | bytes
    directory: Path = set_at_start()
    prefix = ""

    def __init__(
        self,
        *kinds: dict[str, Server],
        directory: str | os.PathLike[str] | None = None,
        processes: bool = False,
        sim: Simulation | None = None,
    ) -> None:
        self._simulated = None if sim is None else _servers_in(sim)
        self.machine: Machine = REAL_MACHINE if self._simulated is None else self._simulated.world.machine
        if processes:
            self.machine.require_real("processes=True", "leave it out: each simulated server is a process of its own")
            require_unix("a cluster with processes=True")
        if directory is not None:
            self.machine.require_real(f"a cluster in the directory {directory}", "leave it out: simulated servers have their own disks")
        self._kinds = kinds
        self._given = directory  # the directory that the caller asked for, or None
        self._processes = processes
        self._stack = ExitStack()
        self._data_paths = WrittenPaths()
        self._is_running = False  # true from the beginning of the start to the end of the `with` block
        self._has_ended = False

    def start(self) -> Self:
        """Start the cluster without a `with` block, and return it. It runs until `stop`, also between the cells of a notebook.

        A cluster that is running stays as it is.
        """
        return self.__enter__()

    def stop(self) -> None:
        """Stop all servers, as the end of a `with` block does. Stopping a cluster that is not running does no harm."""
        if self._is_running:
            self.__exit__()

    def __enter__(self) -> Self:
        if self._is_running:
            return self
        self._is_running = True
        self._has_ended = False
        undisturbed = nullcontext() if self._simulated is None else self._simulated.world.sim.without_new_faults()
        try:
            # The first start imports and compiles the servers, which creates many objects and little garbage.
            with self.machine.holding_interrupts(is_atomic=False), running_on(self.machine), held_interrupts(), undisturbed, gc_slowed():
                with_large_frame_stack(self._start)
        except BaseException:
            with held_interrupts():
                self.__exit__()
            raise
        return self

    @changes_servers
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
        with running_on(self.machine), nullcontext() if self._simulated is None else self._simulated.stopping():
            self._stack.close()

    def _check_running(self) -> None:
        """Raise NodeStopped before and after the `with` block."""
        if not self._is_running:
            reason = "its `with` block has ended, or it was stopped" if self._has_ended else "it was never started"
            kind = type(self).__name__
            raise NodeStopped(
                f"the {kind} is not running: {reason}", hint=f"use it inside `with {kind}(…) as cluster:`, or between start() and stop()"
            )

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

    def _require_open_files(self, servers: int, links: int, workers: int = 0, replicas: int = 0) -> None:
        """Raise the limit of open files. If the cluster still does not fit, raise TooFewOpenFiles before its servers reject each other.

        Args:
            servers: how many servers will start.
            links: how many pairs of them talk to each other.
            workers: how many other child processes may run at once.
            replicas: how many of the servers have a log, and so a thread with a loop and connections for their long ticks.
        """
        are_threads = self._simulated is None and not self._processes
        needed = _CLIENT_DESCRIPTORS + workers * _HANDLE_DESCRIPTORS
        if are_threads:
            needed += servers * (NODE_DESCRIPTORS + LOOP_DESCRIPTORS) + links * _LINK_DESCRIPTORS
            needed += replicas * (LOOP_DESCRIPTORS + _LINK_DESCRIPTORS)
        else:
            needed += servers * _HANDLE_DESCRIPTORS
        BUDGET.require(needed, f"this {type(self).__name__} of {self.MODULE}", with_reserves=are_threads)

    def _make_directory(self) -> None:
        prefix = f"{self.MODULE.replace('_', '-')}-"
        self.directory = Path(self._given or self._stack.enter_context(temporary_directory(prefix)))
        private_directory(self.directory)
        if self._simulated is not None:  # A test need not stop its simulated cluster, whose directory is always temporary.
            self._simulated.world.at_close.callback(REAL_MACHINE.files.remove_tree, self.directory)

    def _free_addresses(self, count: int, but: Iterable[str] = ()) -> list[str]:
        """Return addresses for new servers, other than those in `but`."""
        return free_addresses(count, but) if self._simulated is None else self._simulated.new_addresses(count)

    def _are_free(self, addresses: Iterable[str]) -> bool:
        """Return whether no other program listens at these addresses of the cluster's servers."""
        return self._simulated is not None or are_free(addresses)

    def _launch(self, make: Callable[[], Any], arguments: list[str], name: str, shown: str = "", address: str = "") -> Server:
        """Launch a server. If the server is a process, this method does not wait until it listens.

        Args:
            make: creates the server, if it runs in a thread. A simulation calls it again after each crash.
            arguments: the server's command line, if it runs as a process.
            name: the name of the process's log file in the cluster's directory. The server's data has the same name, or that stem.
            shown: the process's name in `bloompy ui` and in a simulation, if it differs from `name`.
            address: the server's address, if it is from `_free_addresses`.
        """
        if other := self._data_paths.alias_of(str(self.directory / name)):
            raise UsageError(f"on this disk, the server {name!r} would share {other} with another one", hint="give it another name")
        self._data_paths.add(str(self.directory / name))
        shown = f"{self.prefix}-{shown or name}"[-LONGEST_NAME:].strip() if self.prefix else shown or name
        if self._simulated is not None:
            return self._simulated.launch(partial(LazyContextManager, make), shown, address, self.directory / name)
        return self._process([*arguments, f"--name={shown}"], name) if self._processes else ThreadServer(make)

    def _process(self, arguments: list[str], name: str) -> ProcessServer:
        return ProcessServer(self.MODULE, arguments, os.fsdecode(self.secret), name, self.directory)


def _servers_in(sim: Simulation) -> SimulatedServers:
    """Return the launcher for a simulated cluster. Raise UsageError if `greenlet` is missing, or `sim` is not a simulation."""
    if find_spec("greenlet") is None:
        raise UsageError("a cluster with sim= needs the package greenlet", hint="run: pip install 'bloompy[sim]'")
    from bloompy.sim.machines.world import SimulatedServers  # imported late, because real servers must not load the simulator

    return SimulatedServers(sim)


def settings_options(parameters: Mapping[str, Any]) -> list[str]:
    """Convert a program's params into `--set NAME=VALUE` arguments for a server's command line."""
    return [text for name, value in parameters.items() for text in ("--set", f"{name}={value}")]
