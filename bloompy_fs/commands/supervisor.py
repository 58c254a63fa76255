"""Runs a whole file system on this machine, for `bloompy fs serve`.

`ServedDirectory` starts each server as a process, with the data and the addresses from the previous start.
`ServerSupervisor` restarts processes that exit, with exponential backoff.
"""

from __future__ import annotations

import errno
import logging
import os
import re
import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import count, islice
from pathlib import Path
from typing import IO, Any

from attrs import evolve, frozen

from bloompy.base.file_errors import exists, paths_in
from bloompy.base.human_readable_text import counted
from bloompy.base.os_compat import file_locks
from bloompy.commands.serving.launchers import ProcessServer, Server
from bloompy.commands.serving.local_cluster import settings_options
from bloompy.errors import UsageError
from bloompy.runtime.transports.addresses import is_loopback, join_address, split_address
from bloompy.runtime.transports.credentials import Secret
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.hdfs.rpc_port_settings import WITHOUT_AUTHENTICATION, HdfsSettings
from bloompy_fs.servers.errors import StoreGone
from bloompy_fs.servers.port_allocation import LOOPBACK as LOOPBACK
from bloompy_fs.servers.port_allocation import check_is_free, fixed_addresses
from bloompy_fs.servers.saved_addresses import SERVED, ServedAddresses, check_is_ours, read_layout, read_served_addresses, store_of
from bloompy_fs.servers.small.programs import is_small, refuse_if_small, warn_of_one_partition, warn_of_study

log = logging.getLogger("bloompy_fs.servers.supervisor")  # Operators filter their logs by this name.

DATANODES = 3
"""The default number of DataNodes in a new file system."""
_DATANODE_NAME = re.compile(r"datanode\d+")
"""The name of a DataNode's directory. A name such as `datanode0.old` is a user's copy, and does not match."""
HEARTBEAT_S = 1.0
_OLD_SERVERS_EXIT_S = 20.0
"""How long to wait for the servers of an earlier start to exit, after their parent process was killed."""
_FIRST_PAUSE_S = 0.5
_MAX_PAUSE_S = 60.0
"""The pause before a restart doubles with each failure, from `_FIRST_PAUSE_S` up to this limit."""
_STEADY_S = 60.0
"""A server that has run for this long counts as healthy, so its next restart begins with the shortest pause again."""
_EMPTIED = (
    "%s had chunks and is now empty, so no DataNode starts there. If its disk is not mounted, mount it and start again; "
    "if its chunks are lost, remove the directory"
)
_NAMENODE_FAILED = (
    "%s\nThe other NameNodes continue without it. If its store is damaged, stop the file system, remove the store, and start again: "
    "a new NameNode will replace it"
)
_SMALL_NAMENODE_FAILED = "%s\nThe other NameNodes continue without it"
_MIN_FREE_BYTES = 1024 * 1024
"""The file system does not start with less free space than this."""
RESERVE_BYTES = 64 * 1024 * 1024
"""The default of `reserve_bytes`. A DataNode with less free space gets no new chunks."""


class ServedDirectory(LocalCluster):
    """A file system whose servers run as processes, and keep all their data in one directory.

    Use it in a `with` block, and call `tend` regularly to restart servers that have exited.

    Args:
        directory: the directory for all data; created if it does not exist.
        datanodes: the minimum number of DataNodes; None: the existing DataNodes, or 3 for a new file system.
        namenodes: the number of NameNode replicas; None: the existing NameNodes, or 1 for a new file system.
        listen: "host:port" of the first or only NameNode; None: its previous address, or else a free port on loopback.
            Port 0 switches to a new free port.
        web: "host:port" for HTTP. None and port 0 have the same meaning as for `listen`.
        hdfs: "host:port" for `hdfs://`; None: do not serve it. Port 0 picks a free port the first time, and reuses that port later.
        secret: the secret or the `Credentials` that all servers share. It is required for any host other than loopback.
        authentication: whether `hdfs://` and WebHDFS check their clients; see `HdfsSettings` and `HttpSettings`.
        options: further command-line options for all processes.
        program, datanode_program: the user's subclasses of `NameNode` and `DataNode`, or None.
        datanode_parameters: values for the params that `datanode_program` adds.
        **parameters: parameters for the NameNodes.

    Entering the block raises UsageError if the directory is in use or holds other data, or if an address is in use.
    """

    def __init__(
        self,
        directory: Path,
        *,
        datanodes: int | None = None,
        namenodes: int | None = None,
        listen: str | None = None,
        web: str | None = None,
        hdfs: str | None = None,
        secret: Secret = "",
        authentication: bool = True,
        options: Sequence[str] = (),
        program: type[Any] | None = None,
        datanode_program: type[Any] | None = None,
        datanode_parameters: Mapping[str, Any] | None = None,
        **parameters: Any,
    ) -> None:
        hdfs_settings = HdfsSettings(hdfs, authentication) if hdfs else None
        super().__init__(
            datanodes or 0,
            directory,
            processes=True,
            namenodes=namenodes or 1,
            hdfs=hdfs_settings,
            secret=secret or "",
            program=program,
            datanode_program=datanode_program,
            datanode_parameters=datanode_parameters,
        )
        if web is not None:
            refuse_if_small(program, "port for HTTP")
        self._parameters = parameters
        self._options = options
        self._authentication = authentication
        self._requested_namenodes = namenodes
        self._listen = listen
        self._web = web
        self._supervisor = ServerSupervisor()

    # -- Choosing addresses and directories

    def _settle(self) -> None:
        """Prepare the start of the servers. Lock the directory, choose and save all addresses, and decide how many DataNodes to start."""
        check_is_ours(self.directory)
        _check_free_space(self.directory)
        # Only this process holds the lock `.serving`, so a second `serve` fails at once. The servers inherit the lock `.servers`, so it
        # stays taken until the last server of an earlier start has exited.
        self._acquire_lock(".serving", 0.0)
        self._servers_lock = self._acquire_lock(".servers", _OLD_SERVERS_EXIT_S)
        saved = read_served_addresses(self.directory)
        self._settle_namenodes(saved)
        self._check_stores()
        addresses = self._addresses()
        self.web = () if is_small(self._program) else self._settle_web(saved, len(addresses))
        self.hdfs = () if self._hdfs is None else self._settle_hdfs(self._hdfs.listen, saved, len(addresses))
        for option, option_addresses in (("--listen", addresses), ("--web", self.web), ("--hdfs", self.hdfs)):
            for address in option_addresses:
                check_is_free(address, f"switch to another port for good with {option} {join_address(split_address(address)[0], 0)}")
        exposed: list[str] = []
        if not self._authentication:
            exposed = [address for address in (*self.web, *self.hdfs) if not is_loopback(split_address(address)[0])]
        if exposed:
            log.warning("anyone who can reach %s can read, change and delete all files, as any user", ", ".join(exposed))
        if not self._authentication and (local := [address for address in self.hdfs if address not in exposed]):
            log.warning(WITHOUT_AUTHENTICATION, ", hdfs://".join(local), "every user of this machine")
        # Even if this start does not serve `hdfs://`, keep the saved `hdfs://` addresses, so that a later start can reuse them.
        self._served = ServedAddresses("" if self._plan else self._alone, self.web, saved.datanodes, self.hdfs or saved.hdfs)
        self._served.save(self.directory)
        self._emptied = self._emptied_datanodes()
        existing_count = len(self._existing_datanodes())
        default_count = 0 if existing_count else DATANODES
        self._count = max(self._count or default_count, existing_count)

    def _namenode_defaults(self) -> dict[str, Any]:
        # Cap the replicas at the number of DataNodes. Otherwise a file that asks for 3 replicas would stay under-replicated forever on a
        # single DataNode.
        return {"most_replicas": self._count}

    def _datanode_defaults(self) -> dict[str, Any]:
        return {"heartbeat_s": HEARTBEAT_S}

    def _acquire_lock(self, name: str, timeout_s: float) -> IO[str]:
        """Lock the file `name` in the directory, and return the open file. Raise UsageError if the lock is not free within `timeout_s`.

        The lock lasts until this process, and every server that inherits the file, has closed it.
        """
        (self.directory / name).touch(0o600)  # private, because any user who can open the file can take the lock
        file = self._stack.enter_context((self.directory / name).open("w", encoding="utf-8"))
        deadline = time.monotonic() + timeout_s
        while True:
            try:
                file_locks.lock(file.fileno())
                return file
            except BlockingIOError:
                if time.monotonic() >= deadline:
                    raise UsageError(
                        f"another `bloompy fs serve` is using {self.directory}", hint="stop it, or use another directory"
                    ) from None
                time.sleep(0.05)

    def _settle_namenodes(self, saved: ServedAddresses) -> None:
        """Choose the NameNodes' addresses: reuse the previous ones, move to new ones, or pick the first ones for a new file system.

        With several NameNodes, the result is in `self._plan`. With a single NameNode, `self._plan` is None, and the only address is in
        `self._alone`.
        """
        self._plan = read_layout(self.directory)
        listen = self._listen
        existing_count = sum(len(group) for group in self._plan.members) if self._plan else 1
        if self._requested_namenodes not in (None, existing_count) and (self._plan or exists(store_of(self.directory, ""))):
            message = f"{self.directory} has {counted(existing_count, 'NameNode')}, not {self._requested_namenodes}"
            raise UsageError(message, hint="leave out --namenodes")
        if self._plan is None and self._requested_namenodes in (None, 1):
            [self._alone] = fixed_addresses(listen or saved.namenode or LOOPBACK, 1)
        elif self._plan is None:
            self._plan = self._new_plan()
        elif self._plan.moving or (listen and not split_address(listen)[1]):
            # Either an earlier move was interrupted, or the user asked for port 0.
            self._move()
        elif listen and listen not in self._plan.everyone:  # `everyone` includes NameNodes that have lost their stores
            hint = "leave out --listen; or use port 0 there, and all NameNodes move to other ports"
            raise UsageError(f"the NameNodes in {self.directory} are at {', '.join(self._addresses())}, not at {listen}", hint=hint)

    def _new_addresses(self, count: int) -> list[str]:
        """Return addresses for `count` new NameNodes, beginning with `listen` if it was given."""
        return [*fixed_addresses(self._listen or LOOPBACK, count)]

    def _settle_web(self, saved: ServedAddresses, count: int) -> tuple[str, ...]:
        """Return an HTTP address for each of `count` NameNodes. Reuse the saved addresses, unless the user asked for a different one."""
        if self._web in (None, *saved.web[:1]) and len(saved.web) == count:
            return saved.web
        return fixed_addresses(self._web or LOOPBACK, count, but=self._addresses())

    def _settle_hdfs(self, listen: str, saved: ServedAddresses, count: int) -> tuple[str, ...]:
        """Return an `hdfs://` address for each NameNode.

        Reuse the saved addresses if `listen` is the first of them, or if it asks for port 0 on their host.
        """
        host, port = split_address(listen)
        if len(saved.hdfs) == count and (listen == saved.hdfs[0] or (not port and split_address(saved.hdfs[0])[0] == host)):
            return saved.hdfs
        return fixed_addresses(listen, count, but=[*self._addresses(), *self.web])

    def _existing_datanodes(self) -> list[str]:
        """Return the sorted names of the DataNode directories that have an identity file."""
        names = (path.name for path in paths_in(self.directory, "datanode*") if exists(path / "identity.json"))
        return sorted(name for name in names if _DATANODE_NAME.fullmatch(name))

    def _emptied_datanodes(self) -> list[str]:
        """Return the DataNode directories that have become empty since the last start. Log a warning for each.

        A likely cause is a disk that is not mounted, so no DataNode will start in these directories.

        Raises:
            StoreGone: if the data of all DataNodes is gone.
        """
        existing = self._existing_datanodes()
        served = self._served.datanodes
        if served and not existing:
            hint = f"mount their disks, or restore them from a backup; to continue without the contents of all files, remove {SERVED}"
            raise StoreGone(f"{self.directory} has lost the chunks of all its DataNodes: {', '.join(served)}", hint=hint)
        emptied = [name for name in served if name not in existing and exists(self.directory / name)]
        for name in emptied:
            log.warning(_EMPTIED, self.directory / name)
        return emptied

    def _datanode_names(self) -> list[str]:
        """Return the names of the DataNodes to start: all existing ones, plus enough new ones to reach the requested number."""
        existing = self._existing_datanodes()
        unused_names = (name for i in count() if (name := f"datanode{i}") not in (*existing, *self._emptied))
        return [*existing, *islice(unused_names, self._count - len(existing))]

    # -- Running the processes

    def _start(self) -> None:
        """Start all servers. Then save the names of the DataNodes, so that the next start notices if their data is gone."""
        super()._start()
        if is_small(self._program):  # The NameNodes say this only in their log files.
            warn_of_study(self._program)
            warn_of_one_partition(self._program)
        evolve(self._served, datanodes=tuple(self.datanodes)).save(self.directory)

    def _wait_until_listening(self) -> None:
        """Wait until the servers listen. If a minority of the NameNodes fails to start, log their errors and continue without them."""
        failures = []
        for server in self.namenodes.values():
            try:
                server.wait_until_listening()
            except RuntimeError as error:
                failures.append(error)
        if 2 * len(failures) >= len(self.namenodes) or len(self.namenodes) - len(failures) < self._quorums().needed:
            raise failures[0]
        for failure in failures:
            log.warning(_SMALL_NAMENODE_FAILED if is_small(self._program) else _NAMENODE_FAILED, failure)
        for server in self.datanodes.values():
            server.wait_until_listening()

    def _process(self, arguments: list[str], name: str) -> ProcessServer:
        """Return a server process that inherits the `.servers` lock."""
        options = [*arguments, *self._options]
        inherited_fds = [self._servers_lock.fileno()]
        return ProcessServer("bloompy_fs", options, self.credentials, name, self.directory, keeps=inherited_fds)

    def _datanode_options(self) -> list[str]:
        """Return a DataNode's command-line options.

        The DataNode listens on the NameNodes' host. Of the NameNodes' parameters, it gets only `profile`.
        """
        listen = join_address(split_address(self._addresses()[0])[0], 0)
        shared = {name: value for name, value in self._parameters.items() if name == "profile"}
        return ["--listen", listen, *settings_options(shared)]

    def _joined(self) -> int:
        """Return how many DataNodes have joined. Suppress the client's warnings meanwhile, because timeouts are normal during startup."""
        client_log = logging.getLogger("bloompy.client")
        level = client_log.level
        client_log.setLevel(logging.ERROR)
        try:
            return super()._joined()
        finally:
            client_log.setLevel(level)

    def tend(self) -> None:
        """Restart the servers that have exited, once their pauses are over. Call this regularly."""
        for name, server in list(self.namenodes.items()):
            self._supervisor.check_for_exits(server, partial(self._launch_namenode, name))
        for name, server in list(self.datanodes.items()):
            self._supervisor.check_for_exits(server, partial(self.start_datanode, name))


@frozen
class _RestartDelay:
    """The pause before the restart of a server that has exited.

    Attributes:
        server: the process that exited. A restart creates a new `Server` with the same name.
        until_s: when the pause ends. After the restart, this is the time of the restart.
        pause_s: the length of the pause.
    """

    server: Server
    until_s: float
    pause_s: float


class ServerSupervisor:
    """Restarts servers that have exited. The pause before a restart doubles if the server keeps failing."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._delays: dict[str, _RestartDelay] = {}  # the latest pause of each server, by name

    def check_for_exits(self, server: Server, start: Callable[[], object]) -> None:
        """Check whether a server has exited. The first call after an exit begins a pause. The first call after the pause runs `start`."""
        if not isinstance(server, ProcessServer) or (status := server.ended()) is None:
            return
        now = self._clock()
        last = self._delays.get(server.name)
        if last is None or last.server is not server:
            # This exit is new. If the server was restarted before, `last.until_s` is the time of that restart.
            pause_s = _FIRST_PAUSE_S
            if last is not None and now - last.until_s < _STEADY_S:
                pause_s = min(2 * last.pause_s, _MAX_PAUSE_S)
            self._delays[server.name] = _RestartDelay(server, now + pause_s, pause_s)
            log.warning("%s ended with exit status %d (%s); it will be restarted in %g s", server.name, status, server.log, pause_s)
        elif now >= last.until_s:
            self._delays[server.name] = evolve(last, until_s=now)
            start()


def _check_free_space(directory: Path) -> None:
    """Raise OSError if the disk is full, and log a warning if it is nearly full.

    A nearly full file system can still be read. The warning is needed because the servers' logs do not explain why writes fail.
    """
    free = shutil.disk_usage(directory).free
    if free < _MIN_FREE_BYTES:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(directory))
    if free < RESERVE_BYTES:
        room = f"{RESERVE_BYTES // 2**20} MiB"
        log.warning("the disk of %s is nearly full: you can read files, but not write any until %s are free", directory, room)
