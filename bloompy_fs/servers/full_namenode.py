"""Builds the node of a full NameNode: a single one, a replica, a partition, or a replica of a partition."""

from __future__ import annotations

import logging
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from attrs import evolve

from bloompy.base.os_compat.users import user_id
from bloompy.commands.serving.connection_limit import connection_limits, pop_max_connections
from bloompy.commands.serving.program_option import checked_program
from bloompy.errors import UsageError
from bloompy.program.user_params import unless_chosen
from bloompy.runtime.machine import current_machine
from bloompy.runtime.node import Node
from bloompy.runtime.oversized_replies import report_oversized_replies
from bloompy.runtime.param_comparison import ParamComparison, compared_names
from bloompy.runtime.stores.members.owner_file import OwnedStore
from bloompy.runtime.stores.memory import MemoryStore
from bloompy.runtime.transports.addresses import is_unspecified, split_address
from bloompy.runtime.transports.credentials import Credentials
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.partition_labels import JOIN_PARTITION, label_of
from bloompy_fs.common.session_names import is_user_name
from bloompy_fs.common.start_values import FIXED_CLUSTER_ID, new_cluster_id
from bloompy_fs.rules.namenode import NameNode
from bloompy_fs.servers.division_check import check_division
from bloompy_fs.servers.member_addresses import partition_number
from bloompy_fs.servers.metrics import namenode_health
from bloompy_fs.servers.namenode_free_space import watch_disk
from bloompy_fs.servers.older_partitions import OlderPartitionCheck
from bloompy_fs.servers.outdated_store import warn_if_outdated
from bloompy_fs.servers.partition_backups.fencing import fence_partition
from bloompy_fs.servers.partition_handshake import announce_partition
from bloompy_fs.servers.partition_witness import PartitionWitness
from bloompy_fs.servers.pending_writes import check_pending_writes
from bloompy_fs.servers.program_comparison import ProgramComparison
from bloompy_fs.servers.programs import store_extensions
from bloompy_fs.servers.settings_validation import LOG_DEFAULTS
from bloompy_fs.servers.shared_chunks import check_can_share
from bloompy_fs.servers.store_owner import NameNodeStoreOwner, owned_store, owner_of, program_of
from bloompy_fs.servers.user_message_filter import user_may_send
from bloompy_paxos.common.parameter_checks import check_parameters
from bloompy_paxos.common.program_checks import adopted_in, check_has_classes, log_of

log = logging.getLogger("bloompy_fs.servers.namenode")  # Operators filter their logs by this name.
_SHARED_ID = (
    "%s has the cluster id %r, like all stores of plain nodes of early releases, so it would accept their DataNodes; "
    "give the file system an id of its own with `bloompy fs move`"
)
_RETIRE_IN_GROUP = "replicas give a class up only by `bloompy group backup`, and then `bloompy fs restore --retire CLASS` for each member"

_LINGER_S = 0.005
"""How long the node delays the follow-up tick after a write, in the hope that the next request can share that tick.

The follow-up tick applies the write's deferred changes (`<+`, `<-`). The write is already durable and answered before the delay.
"""


def full_node(
    program: type[NameNode] | None,
    listen: str,
    store: str | os.PathLike[str] | None,
    credentials: Credentials,
    *,
    address: str | None,
    partitions: Groups,
    join: bool,
    join_partition: int | None,
    retire: str | Sequence[str],
    deploy: bool,
    parameters: dict[str, Any],
) -> Node[Any]:
    """Return the node of a full NameNode. `namenode_server` explains the arguments, and `partitions` has the members of each partition."""
    if credentials.tls is not None:
        credentials.tls.check_serves()
    if program is not None:
        checked_program(program, NameNode)
    parameters = unless_chosen({"founder": _process_user()}, program) | parameters
    if address is not None:
        split_address(address)
        parameters["me"] = address
    own_address = address or listen
    joined_partition = _partition_to_join(own_address, partitions, join, join_partition)
    owner = NameNodeStoreOwner(own_address if partitions or join else "", partitions, joined_partition)
    # `owner.address` is set only if this NameNode is one of several.
    if owner.address:
        if store is None:
            raise UsageError(
                f"the replica at {own_address} has no store", hint="give it one, so that it remembers its votes after a restart"
            )
        if not (program and log_of(program)):  # The params of another log may mean something else.
            check_parameters(parameters, LOG_DEFAULTS)
    if join:
        _check_reachable(own_address)
        if partitions:
            parameters |= {"partition": joined_partition, "partitions": partitions}
    else:
        parameters = unless_chosen({"cluster_id": new_cluster_id(partitions)}, program) | parameters
        _add_membership_parameters(own_address, partitions, parameters)
    namenode_class = program_of(owner, program)
    limits = connection_limits(pop_max_connections(program, parameters))
    namenode: Any = namenode_class(**parameters)
    warn_if_outdated(namenode, log)
    durable_store = None if store is None else owned_store(store, owner)
    if durable_store is not None:
        _require_classes(durable_store, owner, namenode, program, retire)
        watch_disk(namenode, durable_store)
    deploy = deploy or bool(retire)
    namenodes = [member for members in partitions for member in members]
    if owner.is_replica:
        from bloompy_paxos.node import replica_node

        node: Node[Any] = replica_node(
            namenode,
            listen=listen,
            store=durable_store,
            secret=credentials,
            users=user_may_send,
            limits=limits,
            deploy=deploy,
            partners=namenodes,
        )
    else:
        limits = evolve(limits, linger_s=_LINGER_S)
        node = current_machine().node(
            Node, namenode, listen=listen, store=durable_store or MemoryStore(), secret=credentials, users=user_may_send, limits=limits
        )
        if len(partitions) > 1 and isinstance(node, Node) and (names := compared_names(namenode_class, only_private=True)):
            ParamComparison(node, names, namenodes, lambda address, greeting: False, deploy=deploy)
    if len(partitions) > 1:
        announce_partition(node, label_of(partitions, owner.partition), owner.is_replica)
        assert store is not None
        fence_partition(node, owner_of(Path(store)) or owner)
        if isinstance(node, Node):  # A simulation has its own kind of node, which opens no sockets.
            PartitionWitness(node, Path(store), owner)
            if not owner.is_replica:
                OlderPartitionCheck(node, Path(store), owner)
    if owner.address and isinstance(node, Node):
        ProgramComparison(node, owner, program, deploy)
    report_oversized_replies(node, "response")
    node.about.checks.append(lambda: namenode_health(namenode))
    return node


def _require_classes(
    store: OwnedStore, owner: NameNodeStoreOwner, namenode: NameNode, program: type[NameNode] | None, retire: str | Sequence[str]
) -> None:
    """Make the store refuse to open if the program lacks a class of the user that the store needs, or divides its files otherwise."""
    extensions = store_extensions(program, retire)
    if not owner.is_replica:
        store.extensions = extensions

    def check_rows(rows: dict[str, list[Any]]) -> None:
        if owner.is_replica:
            # A replica refuses even with `retire`: if it gave up a class alone, it would differ from the others.
            check_has_classes(adopted_in(rows), program_of(owner, program), store.path, _RETIRE_IN_GROUP)
        if (FIXED_CLUSTER_ID,) in rows.get("cluster", ()):
            log.warning(_SHARED_ID, store.path, FIXED_CLUSTER_ID)
        check_can_share(program_of(owner, program), rows, store.path)
        check_pending_writes(catalog_of(type(namenode)), rows, store.path)
        if len(owner.groups) > 1:
            check_division(namenode, rows, store.path)

    store.check_rows = check_rows


def _add_membership_parameters(own_address: str, partitions: Groups, parameters: dict[str, Any]) -> None:
    """Add this NameNode's group and partition to `parameters`, if it has them."""
    if partitions:
        number = partition_number(own_address, partitions)
        group = partitions[number]
        if len(group) == 2:
            log.warning(
                "the file system needs both replicas, %s: if one fails, it stops; with three replicas, one can fail", " and ".join(group)
            )
        # A partition with only one NameNode is not replicated, so its program does not take `members`.
        if len(group) > 1 or len(partitions) == 1:
            parameters["members"] = group
        if len(partitions) > 1:
            parameters |= {"partition": number, "partitions": partitions}


def _partition_to_join(own_address: str, partitions: Groups, join: bool, number: int | None) -> int | None:
    """Return the number of the partition that a NameNode joins, or None if it joins none. Raise UsageError if the arguments conflict."""
    if join and len(partitions) == 1:
        message = "members and join exclude each other: a NameNode is either one of the first members, or is added later"
        raise UsageError(message, hint="give only one of them; only a NameNode that joins one of several partitions needs both")
    if not (join and partitions):
        if number is not None:
            raise UsageError("only a NameNode that joins one of several partitions takes their number", hint=f"write `{JOIN_PARTITION}`")
        return None
    former = next((position for position, group in enumerate(partitions) if own_address in group), None)
    number = former if number is None else number
    if type(number) is not int or not 0 <= number < len(partitions):
        problem = "does not know which partition to join" if number is None else f"cannot join partition {number!r}, which does not exist"
        hint = f"give --partition, in Python join_partition=, with a number from 0 to {len(partitions) - 1}"
        raise UsageError(f"the NameNode at {own_address} {problem}", hint=hint)
    if former not in (None, number):
        raise UsageError(f"{own_address} belongs to partition {former}, so it cannot join partition {number}", hint="choose another port")
    if len(partitions[number]) == 1:
        message = f"partition {number} has a single NameNode, and you cannot add more"
        raise UsageError(message, hint="if its store is lost, restore the file system from a backup")
    return number


def _process_user() -> str:
    """Return the name of the user who runs this process, or the numeric user id if there is no valid name."""
    name = current_machine().user_name()
    return name if name and is_user_name(name) else str(user_id() or 0)


def _check_reachable(own_address: str) -> None:
    """Raise UsageError if the address lacks a specific host or port. The group knows a joining NameNode only by this address."""
    host, port = split_address(own_address)
    if is_unspecified(host) or not port:
        raise UsageError(
            f"others could not reach a NameNode at {own_address}", hint="give the host and port that the others use, with --address"
        )
