"""Ask all NameNodes for their status: which ones respond, which one is the leader, and how much of the replicated log each has applied."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from attrs import evolve

from bloompy.errors import AuthenticationError, IncompatibleVersion, UsageError
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.machine import machine_for
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.transports.greeting import Greeting
from bloompy_fs.common.client_namenode_schemas import ALL_PARTITIONS, ALONE, MESSAGES, SMALL_NAMENODE
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_paxos.quorums import Quorums
from bloompy_paxos.status import Status, status_of

SILENT_S = 2.0
"""A NameNode that does not answer within this time gets the role "silent"."""
REMOVED = "removed"
"""The role of a silent NameNode that the leader no longer lists as a member."""
_ATTEMPTS = 8
"""A question or its answer may be lost, so the client asks this often within its time. A late answer fits the next question, too."""


async def namenode_statuses(groups: Groups, secret: Secret, timeout_s: float = SILENT_S, *, only: int | None = None) -> list[list[Status]]:
    """Return the status of each NameNode, as one list per partition.

    Each list starts with the NameNodes from `groups`, in the given order. Any further NameNodes that the answers mention come after them.

    Args:
        groups: the addresses of the members of each partition.
        secret: the secret of the cluster, or None.
        timeout_s: how long to wait for each NameNode before it counts as silent.
        only: the number of the only partition to return; None: return all.
    """
    all_addresses = [address for group in groups for address in group]
    transport = machine_for(all_addresses).client_transport(ClientTransport, all_addresses, secret=secret, is_operator=True)
    async with ProtocolPeer(MESSAGES, transport) as peer:

        async def ask(address: str) -> Status:
            row = None
            for _ in range(_ATTEMPTS):
                with suppress(TimeoutError, IncompatibleVersion, AuthenticationError):  # The status names the reason, as `trouble`.
                    row = await peer.call("status_request", (address, peer.address, 0), reply="status", timeout_s=timeout_s / _ATTEMPTS)
                    break
            return status_of(address, row, transport.greeting_of(address), transport.trouble(address))

        async def ask_all(group: Sequence[str]) -> list[Status]:
            """Ask the NameNodes of one partition, and then the members that they mention, until no new address appears."""
            statuses: dict[str, Status] = {}
            while unasked := [address for address in dict.fromkeys((*group, *_members(statuses.values()))) if address not in statuses]:
                statuses |= zip(unasked, await asyncio.gather(*map(ask, unasked)), strict=True)
            return _mark_removed(list(statuses.values()))

        async def find(number: int) -> list[Status]:
            """Ask a partition. If no member answers, all may have been replaced, and the other partitions may know the new ones."""
            group = groups[number]
            statuses = await ask_all(group)
            if len(groups) == 1 or any(status.role != "learner" for status in responding(statuses)):
                return statuses
            others = [address for address in all_addresses if address not in group]
            current = await current_partitions(others, secret, timeout_s)
            if len(current) == len(groups) and set(current[number]) - set(group) and set(current[number]).isdisjoint(others):
                return await ask_all((*group, *current[number]))
            return statuses

        return await asyncio.gather(*map(find, range(len(groups)) if only is None else [only]))


async def current_partitions(addresses: Sequence[str], secret: Secret, timeout_s: float = SILENT_S) -> Groups:
    """Return the members of all partitions, as the first of these NameNodes to answer knows them.

    Return () if none answers in time. Only partitions answer.
    """
    answers: asyncio.Queue[Groups] = asyncio.Queue()
    transport = machine_for(addresses).client_transport(ClientTransport, addresses, secret=secret, is_operator=True)
    peer = ProtocolPeer(MESSAGES, transport)
    peer.listen("roster_reply", lambda row: answers.put_nowait(tuple(members for _, members in row.partitions)))
    async with peer:
        for _ in range(_ATTEMPTS):
            peer.send("status_request", *((address, peer.address, ALL_PARTITIONS) for address in addresses))
            with suppress(TimeoutError):
                return await asyncio.wait_for(answers.get(), timeout_s / _ATTEMPTS)
    return ()


def responding(statuses: Iterable[Status]) -> list[Status]:
    """Return the statuses of the NameNodes that have answered."""
    return [status for status in statuses if status.role not in ("silent", REMOVED)]


def are_small(partitions: Iterable[Iterable[Status | Greeting]]) -> bool:
    """Return whether these are the statuses or greetings of small NameNodes, such as `BoomNameNode`."""
    return any(SMALL_NAMENODE in status.features for statuses in partitions for status in statuses)


def require_full_server(partitions: Iterable[Iterable[Status | Greeting]], feature: str) -> None:
    """Raise UsageError if these are the statuses or greetings of small NameNodes. `feature` is what they lack, such as "backups"."""
    if are_small(partitions):
        raise UsageError(f"a small NameNode has no {feature}; for that, use the full server, bloompy_fs.NameNode")


def _members(statuses: Iterable[Status]) -> Iterator[str]:
    return (member for status in statuses for member in status.members)


def _mark_removed(statuses: list[Status]) -> list[Status]:
    """Return the statuses, with the role REMOVED for each silent NameNode that the leader does not list as a member."""
    members = {member for status in statuses if status.address == leader_among(statuses) for member in status.members}
    return [
        evolve(status, role=REMOVED) if members and status.role == "silent" and status.address not in members else status
        for status in statuses
    ]


def leader_among(statuses: Sequence[Status]) -> str | None:
    """Return the address of a partition's leader, or None if it has no leader.

    An unreplicated NameNode is always the leader. A replica counts as the leader if it claims that role and a write quorum of the members
    follows it.
    """
    for status in statuses:
        members = status.members or [other.address for other in statuses]
        followers = sum(other.leader == status.leader and other.address in members for other in statuses)
        if status.role == ALONE or (status.role == "leader" and followers >= Quorums(len(members), status.custom_quorum).write):
            return status.address
    return None


def status_table_rows(partitions: Sequence[Sequence[Status]]) -> Iterator[tuple[str, ...]]:
    """Yield a table of the statuses: a heading, and one row per NameNode.

    With several partitions, the first column is the partition's number.
    """
    numbered = len(partitions) > 1
    yield (*(["partition"] if numbered else []), "NameNode", "role", "follows", "applied", "lag", "version")
    for number, statuses in enumerate(partitions):
        newest = max(status.decided for status in statuses)
        for status in statuses:
            if status.role in ("silent", REMOVED):
                progress = ("-", "-", "-")
            elif SMALL_NAMENODE in status.features:  # It does not report the progress of its log.
                progress = (status.leader or "-", "-", "-")
            else:
                progress = (status.leader or "-", str(status.applied), str(newest - status.applied))
            yield (*([str(number)] if numbered else []), status.address, status.role, *progress, status.version or "-")
