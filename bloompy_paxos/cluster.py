"""Runs all replicas of a key-value store on this machine, in threads or as processes. It is meant for demos, notebooks and tests."""

from __future__ import annotations

import logging
import os
import secrets as random_secrets
from contextlib import suppress
from pathlib import Path
from typing import Any

from bloompy.tools.serving.launchers import Server, are_free, free_addresses, wait_for
from bloompy.tools.serving.local_cluster import LocalServers, settings_options
from bloompy.transports.authentication_handshake import secret_bytes
from bloompy.transports.credentials import GivenTLS, credentials_of
from bloompy_paxos.client import Client
from bloompy_paxos.errors import WrongMember
from bloompy_paxos.replica_address_file import GroupAddresses, load, replica_directory
from bloompy_paxos.replica_relocation import move_group
from bloompy_paxos.server import LostStore, ReplicaIdentity, has_lost_store, replica_server

log = logging.getLogger(__name__)

_STATUS_TIMEOUT_S = 0.5


class LocalCluster(LocalServers):
    """A group of replicas on this machine. Use it in a `with` statement.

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
        **parameters: passed to `ReplicatedKeyValueStore`.

    Attributes:
        addresses: the addresses of all replicas, in the order in which they joined.
        servers: the running replicas, by address.
        secret: the secret that the replicas share.
    """

    MODULE = "bloompy_paxos"
    secret: str

    def __init__(
        self,
        replicas: int = 3,
        directory: str | os.PathLike[str] | None = None,
        *,
        processes: bool = False,
        secret: str | bytes | None = None,
        tls: GivenTLS = None,
        **parameters: Any,
    ) -> None:
        self.addresses: list[str] = []
        self.servers: dict[str, Server] = {}
        super().__init__(self.servers, directory=directory, processes=processes)
        self.secret = os.fsdecode(secret_bytes(secret) or b"")
        self._tls = credentials_of(None, tls).tls
        self._count = replicas
        self._parameters = parameters

    def _start(self) -> None:
        """Load or create the group, start its replicas, and replace any replica that has lost its store."""
        self._make_directory()
        group = load(self.directory) or self._new_group()
        # The ports may be taken, for example if this directory is a copy of a group that is running.
        if group.moving or not are_free(group.replicas):
            group = move_group(self.directory)
        self.addresses = list(group.replicas)
        if self.secret not in ("", group.secret):
            self._save()
        self.secret = self.secret or group.secret or ""
        lost = [address for address in self.addresses if has_lost_store(self._directory_of(address))]
        if 2 * len(lost) >= len(self.addresses):
            message = f"{self.directory} has lost the stores of {', '.join(lost)}, so no majority of the group is left"
            raise LostStore(message, hint="make a new group with `bloompy paxos restore`, from a backup or a replica that is left")
        for address in self.addresses:
            if address not in lost:
                self._begin(address)
        for server in self.servers.values():
            server.wait_until_listening()
        for address in lost:
            self._replace(address)

    def client(self, **options: Any) -> Client:
        """Return a client of this cluster."""
        self._check_running()
        return Client(self.addresses, self.secret or None, **{"tls": self._tls, **options})

    # -- replicas

    def start(self, address: str) -> None:
        """Restart a replica that was stopped or killed, with its data."""
        self._check_running()
        self._begin(address)
        self.servers[address].wait_until_listening()

    def stop(self, address: str) -> None:
        """Shut a replica down cleanly."""
        self._take_server(self.servers, address).stop()

    def kill(self, address: str) -> None:
        """Stop a replica without notice (kill -9, if it is a process)."""
        self._take_server(self.servers, address).kill()

    def add(self) -> str:
        """Start another replica, add it to the members, and return its address."""
        self._check_running()
        (address,) = free_addresses(1)
        ReplicaIdentity(address, ()).save(self._directory_of(address))
        self.start(address)
        with self.client() as client:
            client.add_member(address)
        self.addresses.append(address)
        self._save()
        return address

    def remove(self, address: str) -> None:
        """Remove a replica from the members, and stop it."""
        with self.client() as client:
            client.remove_member(address)
        self.addresses.remove(address)
        self._save()
        if address in self.servers:
            self.stop(address)

    def leader(self, timeout_s: float = 30.0) -> str:
        """Return the address of the leader. Wait until a majority of the replicas follows the same leader."""
        elected: list[str] = []

        def has_leader() -> bool:
            statuses = client.status(_STATUS_TIMEOUT_S, list(self.servers))
            following = [status.leader for status in statuses if status.leader in self.servers]
            elected[:] = [leader for leader in set(following) if 2 * following.count(leader) > len(self.addresses)]
            return bool(elected)

        with self.client() as client:
            wait_for(has_leader, "a leader", timeout_s)
        return elected[0]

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
        secret = self.secret or (random_secrets.token_hex(16) if self._tls is None else None)
        group = GroupAddresses(tuple(free_addresses(self._count)), secret)
        for address in group.replicas:
            ReplicaIdentity(address, group.replicas).save(self._directory_of(address))
        group.save(self.directory)
        return group

    def _directory_of(self, address: str) -> Path:
        return replica_directory(self.directory, address)

    def _begin(self, address: str) -> None:
        """Launch the replica at this address, without waiting until it listens."""
        directory = self._directory_of(address)
        tls_options = [] if self._tls is None else ["--tls", str(self._tls.directory)]
        self.servers[address] = self._launch(
            lambda: replica_server(directory, secret=self.secret or None, tls=self._tls, **self._parameters),
            ["serve", str(directory), *tls_options, *settings_options(self._parameters)],
            directory.name,
        )

    def _save(self) -> None:
        """Write the current addresses and the secret to the group file."""
        GroupAddresses(tuple(self.addresses), self.secret or None).save(self.directory)
