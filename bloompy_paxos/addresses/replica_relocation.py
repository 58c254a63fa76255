"""Moves the replicas of a stopped group, or of a copy of a group, to new addresses.

`bloompy.runtime.stores.members.address_change` has the general procedure, and `log_relocation.py` computes the changes to the log.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from pathlib import Path

from attrs import evolve

from bloompy.base.file_errors import exists
from bloompy.commands.serving.launchers import free_addresses
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import UsageError
from bloompy.runtime.stores.durable_table_schemas import ProgramTables
from bloompy.runtime.stores.members.address_change import UNKNOWN_IDENTITY, AddressChange, MovableStore, check_places, finished_move
from bloompy_paxos.addresses.log_relocation import founded_by, founded_text, moved_log
from bloompy_paxos.addresses.replica_address_file import GroupAddresses, load, replica_directory
from bloompy_paxos.server import IDENTITY, STORE, ReplicaIdentity, has_lost_store, identity_of, lost_store
from bloompy_paxos.state import ReplicatedState


class _MovableReplica(MovableStore[ReplicaIdentity]):
    """The store and identity file of one replica, adapted to `MovableStore`. The founding time of the log identifies the group."""

    GROUP = "group"

    def known(self, move: AddressChange | None = None) -> str:
        return repr(founded_by(move)) if move else founded_text(self.tables)

    def changes(self, move: AddressChange) -> Iterable[DurableChanges]:
        return [moved_log(self.tables, move)]

    def moved(self, move: AddressChange) -> ReplicaIdentity:
        return evolve(self.owner, address=move.address(self.owner.address), members=tuple(map(move.address, self.owner.members)))

    def save(self, owner: ReplicaIdentity) -> None:
        owner.save(self.path)


def move_replica(directory: Path, places: Mapping[str, str], token: str | None = None) -> AddressChange:
    """Move the stopped replica in a directory. `places` maps the old address of every member to its new address.

    `token` is None for the first replica. For all other replicas, pass the `token` of the `AddressChange` that the first call returned.
    This function can also raise the errors of `MovableStore.move`.

    Raises:
        UsageError: if the directory has no replica.
        LostStore: if the replica has lost its store.
        StoreError: if the replica is running.
    """
    identity = _identity(directory)
    return finished_move(identity, places, token) or _replica(directory, identity).move(places, token)


def _identity(directory: Path) -> ReplicaIdentity:
    identity = identity_of(directory)
    if identity is None:
        raise UsageError(f"{directory} has no {IDENTITY}, so it is not the directory of a replica")
    return identity


def _replica(directory: Path, identity: ReplicaIdentity) -> _MovableReplica:
    if has_lost_store(directory):
        raise lost_store(directory, identity.address)
    store = directory / STORE if identity.started else None
    # Every program has these tables, and the store keeps all others as they are. Without a name, it also keeps that of its program.
    tables = ProgramTables(ReplicatedState)
    tables.program = ()
    return _MovableReplica(directory, identity, store, tables)


def move_group(directory: Path) -> GroupAddresses:
    """Move all replicas of a stopped local group to free ports. If the group has a secret, it gets a new one.

    Raises:
        UsageError: if the directory has no group.
        StoreError: if one of the replicas is running.
    """
    group = load(directory)
    if group is None:
        raise UsageError(f"{directory} is not the directory of a local group", hint="name the directory that you gave to `serve --local`")
    if not group.moving:
        new_addresses = free_addresses(len(group.replicas), but=group.replicas)
        group = evolve(group, moving=(_token(directory, group, dict(zip(group.replicas, new_addresses, strict=True))), *new_addresses))
        # The plan is saved before any replica changes, so an interrupted move resumes with the same token and addresses.
        group.save(directory)
    token, *new_addresses = group.moving
    places = dict(zip(group.replicas, new_addresses, strict=True))
    for old, address in places.items():
        replica_path = replica_directory(directory, old)
        if exists(replica_path):
            # A replica without its store cannot be moved. The next start of the group replaces it.
            if not has_lost_store(replica_path):
                move_replica(replica_path, places, token)
            replica_path.rename(replica_directory(directory, address))
    moved = GroupAddresses(tuple(new_addresses), secrets.token_hex(16) if group.secret else None)
    moved.save(directory)
    return moved


def _token(directory: Path, group: GroupAddresses, places: Mapping[str, str]) -> str:
    """Return the token for a new move. The token includes the group's identity, which we take from the first replica that knows it.

    The move is also checked against every replica, so that errors are raised before anything changes.
    """
    check_places(places, len(places))
    directories = [replica_directory(directory, address) for address in group.replicas]
    replicas = [_replica(replica_path, _identity(replica_path)) for replica_path in directories if not has_lost_store(replica_path)]
    group_identity = next(filter(None, (replica.known() for replica in replicas)), UNKNOWN_IDENTITY)
    token = AddressChange.begin(places, group_identity).token
    for replica in replicas:
        replica.planned(places, token)
    return token
