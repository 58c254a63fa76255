"""Keeps a new NameNode out of every group but the partition for which it was started.

The rules of a partition depend on its number. A member with another number, or with none, would apply the same log in another way.
Our client checks this before it adds a NameNode, but the NameNodes do not rely on that.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from attrs import evolve

from bloompy.errors import IncompatibleVersion
from bloompy.runtime.node import Node
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_fs.common.log_entry_compatibility import PIPELINES
from bloompy_fs.common.partition_labels import JOIN_PARTITION, PartitionLabel, label_in
from bloompy_paxos.servers.restore_fencing import ANY_GROUP


def announce_partition(node: Node[Any], label: PartitionLabel, is_replica: bool) -> None:
    """Put the label into the greeting of a node that has not started yet. Make a replica check the labels of its peers."""
    transport = node.transport
    assert isinstance(transport, TcpTransport)
    transport.greeting = evolve(transport.greeting, features=(*transport.greeting.features, label.feature))
    if is_replica:
        transport.greeting_checks.append(partial(_check_peer, node.program.log, label))


def _check_peer(log: Any, own: PartitionLabel, address: str, greeting: Greeting) -> None:
    """Raise IncompatibleVersion if this connection could bring the state of a group to a NameNode that waits for another group."""
    label = label_in(greeting.features)
    if greeting.group == ANY_GROUP and label != own and address in log.member:
        message = f"the new NameNode at {address} was not started for partition {own.number} of this file system"
        raise IncompatibleVersion(message, hint=f"start it with a new store: `{JOIN_PARTITION}`")
    # A replica without a label does not make the check above, so the new NameNode must reject it. Only replicas have `PIPELINES`.
    if label is None and PIPELINES in greeting.features and not len(log.config) and not log.members:
        message = f"the NameNode at {address} has no partitions, but its peer waits to join partition {own.number}"
        raise IncompatibleVersion(message, hint="for a file system without partitions, give only --join")
