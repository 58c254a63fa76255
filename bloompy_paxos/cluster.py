"""Runs all replicas of a key-value store in threads, as processes, or in a simulation. It is meant for demos, notebooks and tests."""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping
from contextlib import suppress
from math import comb
from operator import attrgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Self, overload

from bloompy.commands.serving.launchers import Server, wait_for
from bloompy.commands.serving.local_cluster import changes_servers
from bloompy.commands.serving.member_web_ports import MemberWebPorts
from bloompy.commands.serving.program_option import own_defaults, program_arguments
from bloompy.commands.serving.restartable_cluster import RestartableCluster, RunningServers, ServerControl
from bloompy.errors import UsageError
from bloompy.runtime.machine import running_on
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.runtime.transports.connections.authentication_handshake import secret_bytes
from bloompy.runtime.transports.credentials import GivenTLS, credentials_of
from bloompy_paxos.addresses.replica_address_file import GroupAddresses, load, replica_directory
from bloompy_paxos.addresses.replica_relocation import move_group
from bloompy_paxos.client import Client
from bloompy_paxos.command_classes import classes_of
from bloompy_paxos.common.log_names import CHANGE_MEMBERS, require_multipaxos
from bloompy_paxos.common.program_checks import log_of
from bloompy_paxos.errors import WrongMember
from bloompy_paxos.server import (
    STORE,
    LostStore,
    ReplicaIdentity,
    has_lost_store,
    identity_of,
    lost_store,
    replica_class_of,
    replica_server,
)
from bloompy_paxos.servers.quorum_handshake import quorums_of
from bloompy_paxos.state import ReplicatedState

if TYPE_CHECKING:
    from bloompy.sim import Simulation

log = logging.getLogger(__name__)

_WHOLE_CLUSTER = "all"
"""The default address of `start` and `stop`. It is not None, so that a lookup without a result cannot stop the whole cluster."""


def _status_timeout_s(waited_s: float) -> float:
    """Return how long a poll waits for the replicas. A hung one should cost little time, but busy ones must be heard in the end."""
    return min(max(waited_s / 2, 0.5), 5.0)


class _Setup(NamedTuple):
    """What a replica runs: the user's class or None, and the values of params."""

    program: type[ReplicatedState] | None
    parameters: dict[str, Any]

    def changed(self, program: type[ReplicatedState] | None, parameters: dict[str, Any]) -> _Setup:
        """Return this setup with another class, if one is given, and with more params. Drop the params that only the old class has."""
        program = program or self.program
        dropped = own_defaults(self.program).keys() - own_defaults(replica_class_of(program)).keys()
        return _Setup(program, {name: value for name, value in self.parameters.items() if name not in dropped} | parameters)


class LocalCluster(RestartableCluster):
    """A group of replicas on this machine. Use it in a `with` statement, or call `start()` and `stop()`.

        with LocalCluster(3) as cluster, cluster.client() as store:
            store.put("x", 1)
            cluster.kill(cluster.leader())
            assert store.get("x") == 1

    Args:
        replicas: how many replicas to start. If the directory already has a group, that group is restarted instead.
        directory: where the replicas store their data. The default is a temporary directory, which is removed at the end.
        processes: run each replica as a process. By default, each is a Node in a thread of this process.
        secret: the group's secret, which replaces any earlier secret. By default, an existing group keeps its secret, and a new group gets
            a random one.
        tls: a directory with a server's certificate for 127.0.0.1. A new group then gets no secret, unless you give one.
        program: your subclass of the key-value store, or of `ReplicatedState`. With `processes`, it must be at the top level of a file.
        sim: a simulation, in which the replicas and the clients then run. A blocking call runs it until the answer comes.
            The replicas are its nodes "replica1", "replica2" and so on. You cannot also give `directory`, `processes` or `tls`.
        **parameters: the params of the program, and `max_connections` of `replica_server`.

    Attributes:
        addresses: the addresses of all replicas, in the order in which they joined.
        servers: the running replicas, by address.
        secret: the secret that the replicas share.
    """

    MODULE = "bloompy_paxos"
    secret: str
    _web: MemberWebPorts | None = None  # `bloompy paxos serve --local` sets it for --web

    def __init__(
        self,
        replicas: int = 3,
        directory: str | os.PathLike[str] | None = None,
        *,
        processes: bool = False,
        secret: str | bytes | None = None,
        tls: GivenTLS = None,
        program: type[ReplicatedState] | None = None,
        sim: Simulation | None = None,
        **parameters: Any,
    ) -> None:
        self.addresses: list[str] = []
        self.servers: dict[str, Server] = RunningServers()
        super().__init__(self.servers, directory=directory, processes=processes, sim=sim)
        if tls is not None:
            self.machine.require_real("TLS", "leave out tls=; the cluster then uses a secret")
        self.secret = os.fsdecode(secret_bytes(secret) or b"")
        self._tls = credentials_of(None, tls).tls
        self._count = replicas
        self._newest_setup = _Setup(None, {}).changed(program, parameters)  # for new replicas and clients
        self._setups: dict[str, _Setup] = {}  # what each replica ran last, by address
        self._names: dict[str, str] = {}  # the name of each replica, by address

    def _start(self) -> None:
        """Load or create the group, start its replicas, and replace any replica that has lost its store."""
        self._make_directory()
        if self._simulated is None:  # In a simulation, the replicas of an earlier start keep their names.
            self._names.clear()
        group = load(self.directory) or self._new_group()
        self._require_open_files(len(group.replicas), links=comb(len(group.replicas), 2), replicas=len(group.replicas))
        # The ports may be taken, for example if this directory is a copy of a group that is running.
        if group.moving or not self._are_free(group.replicas):
            group = move_group(self.directory)
        self.addresses = list(group.replicas)
        if self.secret not in ("", group.secret):
            self._save()
        self.secret = self.secret or group.secret or ""
        lost = [address for address in self.addresses if has_lost_store(self._directory_of(address))]
        if lost:
            self._check_can_replace(lost)
        self._setups = dict.fromkeys(self.addresses, self._newest_setup)
        for address in self.addresses:
            if address not in lost:
                self.servers[address] = self._begin(address, self._newest_setup)
        for server in self.servers.values():
            server.wait_until_listening()
        for address in lost:
            self._replace(address)

    def client(self, **options: Any) -> Client:
        """Return a client of this cluster. It knows the `classes` of the newest program. The options are those of `Client`."""
        self._check_running()
        defaults: dict[str, Any] = {"tls": self._tls, "classes": classes_of(self._newest_setup.program)}
        with running_on(self.machine):
            return Client(self.addresses, self.secret or None, **(defaults | options))

    # -- replicas

    @overload
    def start(self) -> Self: ...

    @overload
    def start(self, address: str, program: type[ReplicatedState] | None = None, **parameters: Any) -> None: ...

    def start(self, address: str = _WHOLE_CLUSTER, program: type[ReplicatedState] | None = None, **parameters: Any) -> Self | None:
        """Restart a replica that was stopped or killed, with its data. Without arguments, start the whole cluster, and return it.

        Args:
            address: one of `addresses`, or a name such as "replica1".
            program: the class that this replica runs from now on, as do the replicas that you add later. By default, it keeps its class.
                Once you have restarted all replicas with a class, the group uses it.
            **parameters: new values for params.

        Raises:
            LostStore: if the replica's directory is empty. Replace the replica with `remove` and `add`.
            WrongProgram: if the program lacks a class that the group uses. For a process, you get a RuntimeError with the same text.
        """
        if address != _WHOLE_CLUSTER:
            self._start_replica(self._address_of(address), program, parameters)
            return None
        if program is not None or parameters:
            raise UsageError("start() got a program or params, but no address", hint="name a replica, or give them to LocalCluster(…)")
        return super().start()

    @changes_servers
    def _start_replica(self, address: str, program: type[ReplicatedState] | None, parameters: dict[str, Any]) -> None:
        self._check_running()
        if address in self.addresses and identity_of(directory := self._directory_of(address)) is None and not has_data(directory / STORE):
            raise lost_store(directory, address)
        setup = self._setups.get(address, self._newest_setup).changed(program, parameters)
        server = self._begin(address, setup, is_deploy=bool(parameters) and not hasattr(setup.program, "deploy"))
        try:
            server.wait_until_listening()
        except BaseException:
            server.kill()
            raise
        self.servers[address] = server
        self._setups[address] = setup
        if program is not None or parameters:
            self._newest_setup = setup
        if program is not None and all(member in self.servers and self._setups[member].program is program for member in self.addresses):
            self._wait_until_all_are_heard()

    def _wait_until_all_are_heard(self) -> None:
        """Wait until the leader has a new message from each replica. It then knows their classes, and accepts the requests of those."""
        began_s = self.machine.monotonic()

        def are_heard() -> bool:
            waited_s = self.machine.monotonic() - began_s
            for status in client.status(_status_timeout_s(waited_s), self.addresses):
                heard = {status.address, *(peer.address for peer in status.peers if peer.heard_s < waited_s)}
                if status.role == "leader" and heard.issuperset(status.members):
                    return True
            return False

        with self.client() as client:
            wait_for(are_heard, "a leader that hears all replicas", machine=self.machine)

    @changes_servers
    def stop(self, address: str = _WHOLE_CLUSTER) -> None:
        """Shut a replica down cleanly. Without an address, stop the whole cluster."""
        if address == _WHOLE_CLUSTER:
            super().stop()
        else:
            self._take_server(self.servers, self._address_of(address)).stop()

    # Programs may call the first argument `address`. Every call of the inherited method works too, although mypy cannot see that.
    @changes_servers
    def kill(self, address: str = "", *, name: str = "") -> None:  # type: ignore[override]
        """Stop a replica without notice, with `kill -9` if it is a process. It keeps its disk, and stays down until `restart`.

        Args:
            address, name: the replica's address, or a name such as "replica1". Give one of the two.

        Raises:
            UnknownServer: the cluster has no such replica, or has already stopped or killed it.
        """
        super().kill(address or name)

    def _running_servers(self) -> Mapping[str, Server]:
        return self.servers

    def _controls(self) -> list[ServerControl]:
        def kill(address: str) -> None:
            self.servers.pop(address).kill()

        addresses = dict.fromkeys([*self.addresses, *self.servers])  # A new replica runs before it is a member.
        return [ServerControl(self._name_of(address), address, kill, self.start) for address in addresses]

    def _name_of(self, address: str) -> str:
        return self._names.setdefault(address, f"replica{len(self._names) + 1}")

    def _address_of(self, name: str) -> str:
        """Return the address of the replica with this name. An address stays as it is."""
        return next((address for address, known in self._names.items() if known == name), name)

    @changes_servers
    def add(self) -> str:
        """Start another replica, add it to the members, and return its address."""
        self._check_running()
        require_multipaxos(log_of(replica_class_of(self._newest_setup.program)), CHANGE_MEMBERS)
        (address,) = self._free_addresses(1)
        ReplicaIdentity(address, ()).save(self._directory_of(address))
        self.start(address)
        with self.client() as client:
            client.add_member(address)
        self.addresses.append(address)
        self._save()
        return address

    @changes_servers
    def remove(self, address: str) -> None:
        """Remove a replica from the members, and stop it."""
        address = self._address_of(address)
        with self.client() as client:
            client.remove_member(address)
        self.addresses.remove(address)
        self._save()
        if address in self.servers:
            self.stop(address)

    def leader(self, timeout_s: float = 30.0) -> str:
        """Return the address of the leader. Wait until a write quorum follows the same leader. That is usually a majority."""
        elected: list[str] = []
        began_s = self.machine.monotonic()

        def has_leader() -> bool:
            statuses = client.status(_status_timeout_s(self.machine.monotonic() - began_s), list(self.servers))
            following = [status.leader for status in statuses if status.leader in self.servers]
            newest_first = sorted((status for status in statuses if status.role == "leader"), key=attrgetter("ballot"), reverse=True)
            elected[:] = [status.address for status in newest_first if following.count(status.address) >= status.quorums.write]
            return bool(elected)

        with self.client() as client:
            wait_for(has_leader, "a leader", timeout_s, self.machine)
        return elected[0]

    def _check_can_replace(self, lost: list[str]) -> None:
        """Raise LostStore unless the other replicas can replace those that have lost their stores."""
        program, parameters = self._newest_setup
        quorums = quorums_of(replica_class_of(program)(**parameters), len(self.addresses))
        loss = f"{self.directory} has lost the stores of {', '.join(lost)}"
        if name := log_of(replica_class_of(program)):
            raise LostStore(f"{loss}, and a group on the log {name} cannot replace members", hint="only a group on MultiPaxos can")
        hint = "use `bloompy paxos restore` to create a new group from a backup or a surviving replica"
        if not quorums.are_majorities:
            raise LostStore(f"{loss}, and a group with its own write quorum cannot replace members", hint=hint)
        if len(self.addresses) - len(lost) < quorums.needed:
            raise LostStore(f"{loss}, so no majority of the group is left", hint=hint)

    def _replace(self, lost: str) -> None:
        """Replace a replica that has lost its store. The old replica has forgotten its votes, so it must not vote again."""
        self.leader()
        # An earlier, interrupted start may have removed the replica already.
        with suppress(WrongMember):
            self.remove(lost)
        if lost in self.addresses:
            self.addresses.remove(lost)
        log.warning("the replica at %s lost its store and was removed; a new one at %s replaces it", lost, self.add())

    # -- starting

    def _new_group(self) -> GroupAddresses:
        """Create the file that lists the group's addresses, and an identity file for each replica.

        The identity files are written now, before any replica starts. So a replica whose directory is missing later cannot be a new
        replica: it must have lost its store.
        """
        secret = self.secret or (self.machine.token_hex(16) if self._tls is None else None)
        group = GroupAddresses(tuple(self._free_addresses(self._count)), secret)
        for address in group.replicas:
            ReplicaIdentity(address, group.replicas).save(self._directory_of(address))
        group.save(self.directory)
        return group

    def _directory_of(self, address: str) -> Path:
        return replica_directory(self.directory, address)

    def _begin(self, address: str, setup: _Setup, is_deploy: bool = False) -> Server:
        """Launch the replica at this address, without waiting until it listens. With `is_deploy`, its params may be new."""
        parameters: dict[str, Any] = setup.parameters | ({"deploy": True} if is_deploy else {})
        name = self._name_of(address)
        directory = self._directory_of(address)
        # A simulation repeats this start after each crash, even if the disk is then empty. So does the supervisor of a real server.
        members = identity.members if (identity := identity_of(directory)) else None
        tls_options = [] if self._tls is None else ["--tls", str(self._tls.directory)]
        program_options = program_arguments(setup.program, setup.parameters) if self._processes else []
        web_options = self._web.options(address, self.addresses) if self._web else []
        return self._launch(
            lambda: replica_server(directory, address, members, self.secret or None, tls=self._tls, program=setup.program, **parameters),
            ["serve", str(directory), *tls_options, *program_options, *web_options, *["--deploy"] * is_deploy],
            directory.name,
            "" if self._processes else name,
            address,
        )

    def _save(self) -> None:
        """Write the current addresses and the secret to the group file."""
        GroupAddresses(tuple(self.addresses), self.secret or None).save(self.directory)
