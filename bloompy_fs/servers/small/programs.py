"""Tells small NameNodes from full ones, and gives them their shape.

A small NameNode is a class that inherits the messages in `Protocol` and `Reporting`, but no rules of the full `NameNode`.
It has the param `cluster_id`, and rejects the DataNodes of other clusters. Only a `BoomNameNode` can have replicas and partitions.
"""

from __future__ import annotations

import logging
import sys
from typing import Any, TypeGuard

from bloompy.errors import ParameterError, UsageError

log = logging.getLogger("bloompy_fs.servers.namenode")

USE_FULL_SERVER = "use the full server, bloompy_fs.NameNode"


def is_small(program: object) -> TypeGuard[type[Any]]:
    """Return whether this is the class of a small NameNode."""
    if not isinstance(program, type):
        return False
    from bloompy_fs.protocol import Protocol, Reporting

    # All rules of the full server build on `Sessions`. If its module is not loaded, it has no subclasses.
    full_rules = sys.modules.get("bloompy_fs.rules.sessions")
    return (
        issubclass(program, Protocol) and issubclass(program, Reporting) and not (full_rules and issubclass(program, full_rules.Sessions))
    )


def has_log(program: object) -> bool:
    """Return whether this is a small NameNode with `BoomReplicas`. Its log needs a fixed address, even if it is the only member."""
    if not is_small(program):
        return False
    from bloompy_fs.boom import BoomReplicas

    return issubclass(program, BoomReplicas)


def refuse_if_small(program: object, feature: str) -> None:
    """Raise UsageError if the program is a small NameNode. `feature` is what only the full server has, such as "TLS"."""
    if is_small(program):
        raise UsageError(f"{program.__name__} is a small NameNode, which has no {feature}; for that, {USE_FULL_SERVER}")


def warn_of_study(program: type[Any]) -> None:
    """Log the line with which a small server starts."""
    log.warning("%s is a small NameNode, for study, and checks no permissions; for real data, %s", program.__name__, USE_FULL_SERVER)


def warn_of_one_partition(program: type[Any]) -> None:
    """Say that `bloompy fs serve` gives a class with `BoomPartitions` only one partition."""
    from bloompy_fs.boom import BoomPartitions

    if issubclass(program, BoomPartitions):
        log.warning("this command runs %s as one partition; for several, see --members of `bloompy fs namenode`", program.__name__)


def shaped_class(program: type[Any], *, replicated: bool, partitioned: bool) -> type[Any]:
    """Return the class with the mixins that this shape needs. Raise ParameterError if they do not fit it."""
    from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas

    if issubclass(program, BoomReplicas | BoomPartitions) and not issubclass(program, BoomNameNode):
        raise ParameterError(f"{program.__name__} has a mixin, but no NameNode; add BoomNameNode to its base classes")
    lacks_replicas = replicated and not issubclass(program, BoomReplicas)
    lacks_partitions = partitioned and not issubclass(program, BoomPartitions)
    if not (lacks_replicas or lacks_partitions):
        return program
    if not issubclass(program, BoomNameNode):
        raise ParameterError(f"{program.__name__} can only run as a single NameNode; inherit from BoomNameNode, or {USE_FULL_SERVER}")
    for is_lacking, mixin, name in ((lacks_replicas, BoomReplicas, "log"), (lacks_partitions, BoomPartitions, "mounts")):
        if is_lacking and hasattr(program, name):
            remedy = f"to replace that, add {mixin.__name__} to its base classes; otherwise rename yours"
            raise ParameterError(f"{program.__name__} declares {name}, which {mixin.__name__} has, too; {remedy}")
    from bloompy_fs.servers.small.shapes import PartitionedBoomNameNode, ReplicatedBoomNameNode, ReplicatedBoomPartition
    from bloompy_paxos.extensions import combined

    # The user's class comes first, so its methods replace those of the mixins, too.
    if not lacks_partitions:
        return combined(program, ReplicatedBoomNameNode)
    return combined(program, ReplicatedBoomPartition if lacks_replicas else PartitionedBoomNameNode)
