"""Runs one replica of the key-value store, or of a user's `ReplicatedState`, as a server.

Each replica has a directory with two parts: its store, and an identity file with its address and the initial members.
The identity file also records that the store was created. So a replica that has lost its votes is never mistaken for a new replica.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from attrs import asdict, evolve, frozen

from bloompy.commands.serving.connection_limit import connection_limits, pop_max_connections
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.commands.serving.private_directories import private_directory
from bloompy.commands.serving.program_option import checked_program
from bloompy.errors import BloomError, UsageError
from bloompy.program.param_values import param_defaults
from bloompy.program.user_params import chosen_defaults
from bloompy.runtime.node import Node
from bloompy.runtime.oversized_replies import report_oversized_replies
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.runtime.stores.members.owner_file import OwnedStore, StoreOwner, tokens_in
from bloompy.runtime.transports.addresses import check_listen_type, split_address
from bloompy.runtime.transports.credentials import GivenTLS, Secret
from bloompy.runtime.transports.side_ports import told_host
from bloompy_paxos.common.parameter_checks import check_parameters
from bloompy_paxos.common.program_checks import WrongProgram, added_params, adopted_in, check_has_classes, check_same_members, log_of
from bloompy_paxos.common.timeouts_and_size_limits import RHYTHM
from bloompy_paxos.errors import LostStore as LostStore
from bloompy_paxos.errors import replacing
from bloompy_paxos.extensions import deployed
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.multipaxos import MultiPaxos
from bloompy_paxos.node import replica_node
from bloompy_paxos.state import ReplicatedState

_LOG = logging.getLogger("bloompy.node")

STORE = "replica.db"
IDENTITY = "replica.json"


class WrongIdentity(BloomError):
    """The directory belongs to a replica with a different address.

    A replica must keep its address, because its votes are stored under that address.

    Start the replica at its old address, or move the whole group with `bloompy paxos move`.
    """

    code = "BLM603"


def replica_server(
    directory: str | os.PathLike[str],
    listen: str | None = None,
    members: Sequence[str] | None = None,
    secret: Secret = None,
    *,
    tls: GivenTLS = None,
    address: str | None = None,
    program: type[ReplicatedState] | None = None,
    **parameters: Any,
) -> Node[Any]:
    """Return a node that runs one replica of the key-value store. Call the node's `run()`, or use it in a `with` statement.

    Args:
        directory: where the replica stores its data. The directory is created if it does not exist.
            It belongs permanently to one replica at one address. If you lose the directory, remove the replica from the members, and add a
            new one.
        listen: the "host:port" at which the others reach this replica. It is needed only at the first start.
        members: the founding members of the group. Give all of them the same list. Pass () for a replica that you will add to an existing
            group. This argument is needed only at the first start.
        secret: the secret of the group. While you change the secret, pass a list of the old and the new secret.
        tls: a directory with the certificate of this server. You need `tls` or `secret`, unless the replica listens on a loopback address.
        address: where the others reach this replica, if `listen` is 0.0.0.0 or a forwarded port. Then give both at each start.
        program: your subclass of the key-value store, or of `ReplicatedState`. Give it at each start. A running store takes a subclass
            if you restart its replicas with it, one by one.
        **parameters: the params of the program. All replicas need the same values.
            `max_connections` says how many peers may be connected, by default 1,000.
            `deploy=True` starts the replica although others have other values for private params that don't affect the state.

    Raises:
        UsageError: if `listen` or `members` is missing at the first start.
        ParameterError: for an unknown parameter, or a value with which a group cannot work.
        WrongIdentity: if the directory belongs to another replica.
        WrongProgram: if the directory holds a key-value store and the program is none, or the other way round.

    Starting the node raises LostStore if the directory has lost the replica's votes, and WrongProgram if the program lacks a class that
    the group uses. It raises ParameterError if the state depends on a param for which the group has recorded another value.
    With an empty directory, the node starts, and ends with LostStore as soon as a member remembers its former store.
    """
    check_listen_type(listen)
    replica_class = replica_class_of(program)
    limits = connection_limits(pop_max_connections(program, parameters))
    deploy = not hasattr(replica_class, "deploy") and bool(parameters.pop("deploy", False))  # A param of that name has precedence.
    parameters = _completed(replica_class, parameters)
    path = Path(directory)
    identity = identify(path, address or listen, members)
    identity.check_kind(replica_class, path)
    if log_of(replica_class) and members is not None:
        check_same_members(identity.members, members, str(path))
    if len(identity.members) == 2 and not identity.started:
        both = " and ".join(identity.members)
        _LOG.warning("the store needs both replicas, %s: if one fails, it stops; with three replicas, one can fail", both)
    listen = listen or identity.address
    if address:
        told_host(listen, address)
    replica = replica_class(address or "local", members=identity.members, **parameters)
    own_params = tuple(name for name, default in added_params(replica_class).items() if parameters.get(name, default) != default)
    running = evolve(identity, started=True, state_machine=state_machine_name(replica_class), own_params=own_params)

    def check() -> None:
        """Raise LostStore if the replica had a store that is now missing or empty. Otherwise write the identity file."""
        if identity.started and not has_data(path / STORE):
            raise lost_store(path, identity.address)
        identity.save(path)

    store = OwnedStore(path / STORE, replacing(running.address), lambda: running.save(path), check)
    store.check_rows = lambda rows: check_has_classes(adopted_in(rows), replica_class, str(path))
    node = replica_node(replica, listen=listen, store=store, secret=secret, tls=tls, limits=limits, deploy=deploy)
    report_oversized_replies(node, "reply")
    return node


def check_replica_params(program: type[ReplicatedState] | None, parameters: dict[str, Any]) -> None:
    """Raise the ParameterError that a replica would raise for these params, without starting one."""
    replica_class = replica_class_of(program)
    parameters = dict(parameters)
    connection_limits(pop_max_connections(program, parameters))
    replica_class("local", **_completed(replica_class, parameters))


def replica_class_of(program: type[ReplicatedState] | None) -> type[ReplicatedState]:
    """Return the class that a replica runs for the argument `program`. Raise ParameterError if that is not a `ReplicatedState`."""
    return ReplicatedKeyValueStore if program is None else deployed(checked_program(program, ReplicatedState))


def state_machine_name(program: type[ReplicatedState]) -> str:
    """Return the name of a program, or "" if it is the key-value store or a subclass of it."""
    return "" if issubclass(program, ReplicatedKeyValueStore) else program.__name__


def _completed(program: type[ReplicatedState], parameters: dict[str, Any]) -> dict[str, Any]:
    """Check the params of the log. Add the timeouts of real servers, unless the caller or the class has chosen others."""
    usual = param_defaults(ReplicatedState)
    chosen = chosen_defaults(program) | parameters
    if log_of(program):  # Such a log has its own timeouts, and its params may mean something else.
        check_parameters({name: value for name, value in chosen.items() if name in usual and name not in param_defaults(MultiPaxos)})
        return parameters
    timeouts = {} if "election_s" in chosen else {name: seconds for name, seconds in RHYTHM.items() if name not in chosen}
    check_parameters({name: value for name, value in (timeouts | chosen).items() if name in usual})
    return timeouts | parameters


def lost_store(directory: Path, address: str) -> LostStore:
    """Return the error for a replica that has lost its store, with a hint on how to replace the replica."""
    return LostStore(f"{directory} has lost its {STORE}, which contains the votes of {address}", hint=replacing(address))


@frozen
class ReplicaIdentity(StoreOwner):
    """The content of a replica's identity file. The address is inherited from `StoreOwner`.

    Attributes:
        members: the initial members of the replica's group. Empty if the replica joins an existing group.
        started: whether the replica's store has been created.
        state_machine: the name of the replica's class if that is not a key-value store, and otherwise "".
        own_params: the params of the user's class that the last start has set. A restore needs their values to apply the log.
    """

    members: tuple[str, ...] = ()
    started: bool = False
    state_machine: str = ""
    own_params: tuple[str, ...] = ()

    def check_kind(self, program: type[ReplicatedState], directory: Path) -> None:
        """Raise WrongProgram if either the replica or the program is a key-value store, but not both."""
        if not self.started or bool(self.state_machine) == bool(state_machine_name(program)):
            return
        if self.state_machine:
            message = f"{directory} holds the state of {self.state_machine}, which is not a key-value store"
            raise WrongProgram(message, hint=f"give --program FILE.py:{self.state_machine}, or in Python program={self.state_machine}")
        message = f"{directory} holds a key-value store, but {program.__name__} is not one"
        raise WrongProgram(message, hint=f"let {program.__name__} inherit from ExtensibleStore, or give it a new directory")

    def save(self, directory: Path) -> None:
        """Write the identity file into a directory. Create the directory if it is missing."""
        private_directory(directory)
        _FILE_FORMAT.write(directory / IDENTITY, asdict(self))


_FILE_FORMAT = MetadataFileFormat("replica", "which replica this is", "restore the file from a backup")


def has_lost_store(directory: Path) -> bool:
    """Return whether a replica has lost its data.

    That is the case if its identity file is missing, or if it once had a store that is now missing or empty.
    """
    identity = identity_of(directory)
    return identity is None or (identity.started and not has_data(directory / STORE))


def identify(directory: Path, listen: str | None, members: Sequence[str] | None) -> ReplicaIdentity:
    """Return the identity stored in the directory. For a new directory, build an identity from `listen` and `members`.

    Raises:
        UsageError: if the store has no identity file, or the arguments for a first start are missing or invalid.
        WrongIdentity: if a restore or move is unfinished, or `listen` differs from the stored address.
    """
    stored = identity_of(directory)
    if stored is None and has_data(directory / STORE):
        message = f"{directory} has a {STORE}, but its {IDENTITY} is missing, which says whose votes these are"
        raise UsageError(message, hint=f"restore the file from a backup, or {replacing(listen or 'HOST:PORT')}")
    if stored is None:
        return _new_identity(listen, members)
    if stored.restoring:
        raise WrongIdentity(f"the restore of {directory} is not finished", hint="repeat the same `bloompy paxos restore` command")
    if stored.moving:
        raise WrongIdentity(
            f"the move of {directory} to another address is not finished", hint="repeat the same `bloompy paxos move` command"
        )
    if listen is not None and listen != stored.address:
        message = f"{directory} belongs to the replica at {stored.address}, not at {listen}"
        raise WrongIdentity(
            message,
            hint="give each replica its own directory, and always the same address; to move the whole group, use `bloompy paxos move`",
        )
    return stored


def identity_of(path: Path) -> ReplicaIdentity | None:
    """Read the identity file in the directory `path`. Return None if the file does not exist."""

    def identity(fields: Any) -> ReplicaIdentity:
        address = str(fields["address"])
        members = tuple(map(str, fields["members"]))
        state_machine = str(fields.get("state_machine", ""))
        own_params = tuple(map(str, fields.get("own_params", ())))
        return ReplicaIdentity(address, members, bool(fields.get("started")), state_machine, own_params, **tokens_in(fields))

    return _FILE_FORMAT.read(path / IDENTITY, identity)


def _new_identity(listen: str | None, members: Sequence[str] | None) -> ReplicaIdentity:
    """Validate the arguments of a replica's first start, and return its identity."""
    if listen is None or members is None:
        raise UsageError(
            "the first start of a replica needs its address and the members of its group",
            hint="give --listen, and either --members or --join; in Python, give listen= and members=",
        )
    for address in (listen, *members):
        split_address(address)
    if split_address(listen)[1] == 0:
        raise UsageError(f"{listen}: a replica always keeps its address, so port 0 does not work", hint="choose a port")
    if members and listen not in members:
        raise UsageError(f"{listen} is not one of the members {', '.join(members)}", hint="name all members, including this one")
    if len(set(members)) != len(members):
        raise UsageError(f"the same member is named twice: {', '.join(members)}")
    return ReplicaIdentity(listen, tuple(members))
