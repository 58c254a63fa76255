"""Lets a local cluster wait until its replicated NameNodes apply the rules of a user's class."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import CallTimeout, NodeStopped
from bloompy.runtime.machine import machine_for


def wait_for_adoption(members: Sequence[str], program: type, count_rows: Callable[[str, str, str], int]) -> None:
    """Wait until all members have adopted a class that they all run. Raise TimeoutError after a minute.

    Args:
        members: the addresses of the NameNodes.
        program: the user's class.
        count_rows: takes an address, a table and a text, as `RemoteTables.count` does.
    """
    from bloompy_paxos.common.class_features import CLASS, class_feature, users_classes  # Only a cluster with a user's class needs this.

    features = set(map(class_feature, users_classes(program)))

    def is_adopted() -> bool:
        try:
            return all(count_rows(member, "adoption.adopted", CLASS) >= len(features) for member in members)
        except CallTimeout, NodeStopped:
            return False

    wait_for(is_adopted, f"the NameNodes to adopt {program.__name__}", machine=machine_for(members))
