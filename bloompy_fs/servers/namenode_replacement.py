"""Replaces the NameNodes of a local file system that have lost their stores.

A NameNode without its store has forgotten its Paxos promises, so it must not vote again.
Instead, the other members remove it, and a new NameNode at a new address copies the state from them. This takes two steps:

1. Before the servers start, `plan_replacements` gives each replacement an address.
2. Once they run, `replace_lost_namenodes` changes the group's membership.

The saved layout (`plan`) lists the lost NameNodes until step 2 is done. So if a start is interrupted, the next start finishes the job.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from pathlib import Path

from attrs import evolve

from bloompy.base.file_errors import is_directory, paths_in
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.runtime.transports.addresses import split_address
from bloompy_fs.blocking import Client
from bloompy_fs.chunks.store import identity_in
from bloompy_fs.common.client_namenode_schemas import ALONE
from bloompy_fs.errors import FsError
from bloompy_fs.servers.errors import StoreGone
from bloompy_fs.servers.saved_addresses import NameNodeLayout, store_of
from bloompy_fs.servers.small.owner import LOST_STORE
from bloompy_fs.servers.store_owner import is_owned
from bloompy_paxos.errors import NoAnswer, WrongMember

log = logging.getLogger(__name__)


def check_single_store_exists(directory: Path) -> None:
    """Raise StoreGone if a single NameNode's store is missing, although DataNodes have already joined its file system."""
    store = store_of(directory, "")
    if not has_data(store) and is_founded(directory):
        hint = "restore the file from a copy, or with `bloompy fs restore`; or use another directory, to start a new file system"
        raise StoreGone(f"{store} is missing, and with it all names of the file system", hint=hint)


def check_small_store_exists(directory: Path, store: Path) -> None:
    """Raise StoreGone if a small NameNode's store is missing, although DataNodes have joined its file system. Nothing can replace it."""
    if not has_data(store) and is_founded(directory):
        raise StoreGone(f"{store} is missing; {LOST_STORE}")


def plan_replacements(directory: Path, plan: NameNodeLayout, may_change_members: bool = True, log_name: str = "") -> NameNodeLayout:
    """Return the layout to start with, and save it if it changed.

    In this layout, new addresses replace the NameNodes that lost their stores.

    Raises:
        StoreGone: if half or more of the stores of a partition are lost.
            Also if any store is lost, and the group may not change its members, because its quorums are not majorities.
            The same holds for a group with a `log_name`, whose log is not `MultiPaxos`.
    """
    stores = {address: plan.store(directory, address) for group in plan.members for address in group}
    missing = [address for address, store in stores.items() if not has_data(store)]
    # A missing store is lost only if it once existed: either DataNodes have joined, or the owner file that lies beside each store is still
    # there. Otherwise the first start was interrupted before the store was created.
    founded = bool(missing) and is_founded(directory)
    lost = [address for address in missing if founded or is_owned(stores[address])]
    if not lost:
        return plan
    if log_name:
        message = f"{stores[lost[0]]} is missing, and a group on the log {log_name} cannot replace a member"
        raise StoreGone(message, hint="only a group on MultiPaxos can")
    for number, group in enumerate(plan.members):
        lost_paths = [str(stores[address]) for address in group if address in lost]
        if 2 * len(lost_paths) >= len(group):
            needed = f"{len(group) // 2 + 1} stores are needed" if len(group) > 1 else "it has no replica"
            place = f"; NameNodes of partitions cannot be replaced without a majority, here of partition {number}"
            message = f"{', '.join(lost_paths)} is missing, and {needed}{place if len(plan.members) > 1 else ''}"
            raise StoreGone(message, hint="restore all stores and chunks from one backup")
    if not may_change_members:
        message = f"{stores[lost[0]]} is missing, and a group with a write quorum of its own cannot replace a member"
        raise StoreGone(message, hint="make new NameNodes with `bloompy fs restore`, from a backup or from the most recent store")
    host, _ = split_address(lost[0])
    replacements = dict(zip(lost, free_addresses(len(lost), plan.everyone, host), strict=True))
    new_members = tuple(tuple(replacements.get(address, address) for address in group) for group in plan.members)
    plan = evolve(plan, members=new_members, lost=(*plan.lost, *lost))
    plan.save(directory)
    return plan


def replace_lost_namenodes(client: Client, directory: Path, plan: NameNodeLayout) -> NameNodeLayout:
    """Remove the NameNodes that lost their stores from the group, and add their replacements. All members must be running.

    Returns:
        the new layout. If the membership change times out, the layout is unchanged, and the next start tries again.
    """
    members = "; ".join(map(", ".join, plan.members))

    def try_membership_change() -> bool:
        """Make the membership changes that are still needed, and return whether all of them are done."""
        # These errors are temporary: there is no leader yet, or a new NameNode has not caught up yet.
        with suppress(FsError, NoAnswer, WrongMember):
            client.health()
            current = members_by_leaders(client)
            if not all(current):
                return False
            for current_members, planned in zip(current, plan.members, strict=True):
                for address in sorted(current_members.intersection(plan.lost)):
                    client.remove_namenode(address)
                for address in sorted(set(planned) - current_members):
                    client.add_namenode(address)
            return True
        return False

    try:
        wait_for(try_membership_change, "new NameNodes to take part")
    except TimeoutError:
        log.warning("NameNodes lost their stores, and new ones could not replace them yet; the next start tries again")
        return plan
    log.warning("%s lost its store, and a new NameNode replaced it; the NameNodes are now at %s", ", ".join(plan.lost), members)
    plan = evolve(plan, lost=())
    plan.save(directory)
    return plan


def members_by_leaders(client: Client) -> list[set[str]]:
    """Return the members of each partition, according to its leader. The set is empty for a partition without a leader."""
    return [
        {member for status in statuses if status.role in ("leader", ALONE) for member in status.members or (status.address,)}
        for statuses in client.namenodes()
    ]


def is_founded(directory: Path) -> bool:
    """Return whether any DataNode has joined the file system. If so, all NameNodes once had stores."""
    return any((identity := identity_in(path)) and identity.cluster for path in filter(is_directory, paths_in(directory, "datanode*")))
