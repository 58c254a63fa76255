"""Gives orders to a running group: change its members, seal it, and download its state. `rules/sequencer.py` answers them.

An order may be lost, and the leader may change. So the client repeats each order until the status of the leader shows its effect.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from itertools import count
from typing import Any

from bloompy.base.human_readable_text import counted
from bloompy.commands.route_query import route_query
from bloompy.errors import AuthenticationError, CallTimeout, GroupMismatch, IncompatibleVersion, UsageError
from bloompy.runtime.clients.route_query import RouteQuery
from bloompy.runtime.groups.addresses import members_of
from bloompy.runtime.groups.program_version import has_other_address
from bloompy.runtime.groups.routing_channels import Route
from bloompy.runtime.transports.credentials import Secret
from bloompy.schema import PlainRow
from bloompy_paxos.clients.snapshot_download import SnapshotDownload
from bloompy_paxos.replication.errors import GroupUnavailable
from bloompy_paxos.replication.fencing import NOT_ADMITTED
from bloompy_paxos.rules.sequencer import LOG, ReplicaLog

_ANSWER_S = 1.0
"""How long the client waits for one answer."""
_PAUSE_S = 0.1
_CHANNELS = ("order", "status", "fetch", "piece", "more")


@asynccontextmanager
async def operator_client(address: str, secret: Secret, timeout_s: float, contacts: Collection[str] = ()) -> AsyncIterator[OperatorClient]:
    """Connect to the group at an address. Each order may take `timeout_s`. `contacts` are members that the address may not list."""
    schemas = ReplicaLog.program_ir.schemas
    async with route_query(address, secret, {f"{LOG}.{name}": str(schemas[f"{LOG}.{name}"]) for name in _CHANNELS}) as query:
        yield OperatorClient(query, address, timeout_s, contacts)


class OperatorClient:
    """The connection of an operator to a group. Get one from `operator_client`. Partitions are given by their index, from 0."""

    def __init__(self, query: RouteQuery, address: str, timeout_s: float, contacts: Collection[str] = ()) -> None:
        self.query = query
        self._peer = query.peer
        self.address = address
        self._timeout_s = timeout_s
        self._numbers = count(1)
        self._known = dict.fromkeys((*members_of(address), *contacts))
        self._pieces: asyncio.Queue[Any] = asyncio.Queue()
        self._peer.listen(f"{LOG}.piece", self._pieces.put_nowait)

    async def routes(self) -> dict[str, Route]:
        """Return what each member that answers says about itself. Raise GroupUnavailable if none answers."""
        routes = await self._first_answers(self._known)
        if not routes:
            troubles = "; ".join(f"{member}: {self.query.trouble(member) or 'no answer'}" for member in self._known)
            hint = "start the members if they have stopped; otherwise check the address and the secret"
            raise GroupUnavailable(f"no member of the group answers ({troubles})", hint=hint)
        partitions = self.address.count("/") + 1
        for route in routes.values():
            if route.partitions != partitions:
                message = f"{route.member} is in a group of {counted(route.partitions, 'partition')}, but {self.address} has {partitions}"
                raise UsageError(message, hint="give the whole address of the group, as its members have it")
        self._known |= dict.fromkeys(routes)
        return routes

    async def _first_answers(self, members: Collection[str]) -> dict[str, Route]:
        """Ask some members until at least one answers, all are unreachable, or the time is over."""
        deadline = time.monotonic() + self._timeout_s
        while True:
            routes = await self.query.routes(members, _ANSWER_S)
            if routes or all(map(self.query.trouble, members)) or time.monotonic() > deadline:
                return routes

    async def partitions_of_replicas(self) -> range:
        """Return the indexes of all partitions. Raise UsageError if the group is not replicated."""
        route = next(iter((await self.routes()).values()))
        if not route.is_replica:
            hint = "each partition has an ordinary store, which `bloompy store backup` copies; stop the members to change anything else"
            raise UsageError(f"the group {self.address} is not replicated", hint=hint)
        return range(route.partitions)

    async def order(self, member: str, operation: str = "status", argument: Any = None) -> Any:
        """Send an order to one replica. Return its status, or None if it does not answer."""
        with suppress(CallTimeout, IncompatibleVersion, AuthenticationError):
            row = (member, self._peer.address, next(self._numbers), operation, argument)
            return await self._peer.call(f"{LOG}.order", row, reply=f"{LOG}.status", timeout_s=_ANSWER_S)
        return None

    async def _insist(self, partition: int, operation: str, argument: Any, is_done: Callable[[Any], bool], failure: str) -> Any:
        """Repeat an order at the leader until its status satisfies `is_done`, and return that status."""
        deadline = time.monotonic() + self._timeout_s
        status = None
        while time.monotonic() < deadline:
            leaders = [member for member, route in (await self.routes()).items() if route.partition == partition and route.leader == member]
            status = await self.order(leaders[0], operation, argument) if leaders else None
            if status is not None and is_done(status):
                return status
            await asyncio.sleep(_PAUSE_S)
        reason = "it has no leader that answers" if status is None else failure
        message = f"partition {partition + 1} did not carry out the order {operation!r} within {self._timeout_s:g} s: {reason}"
        raise GroupUnavailable(message, hint="`bloompy group status` shows which members run; the order may still take effect")

    # -- members

    async def change_members(self, operation: str, member: str) -> tuple[str, ...]:
        """Add a running replica to its partition, or remove a replica. `operation` is "add" or "remove". Return the new members."""
        await self.partitions_of_replicas()
        routes = await self.routes()
        partition = await self._partition_to_join(member, routes) if operation == "add" else self._partition_to_leave(member, routes)

        def is_done(status: Any) -> bool:
            return status.members == status.coming and (member in status.members) == (operation == "add")

        failure = "a majority of the new members must run, and a new member needs a version that can hold the group's tables"
        members: tuple[str, ...] = (await self._insist(partition, operation, member, is_done, failure)).members
        # The group adds a new store only after it has admitted it. So this address was still a member, with its former store.
        if operation == "add" and (route := (await self._first_answers([member])).get(member)) and NOT_ADMITTED in route.started:
            message = f"{member} has a new store, but is still a member with its former one"
            raise UsageError(message, hint=f"run {self.command('remove', member)}, and then repeat this command")
        await self._wait_for_members(members, is_done)
        return members

    async def _wait_for_members(self, members: Collection[str], is_done: Callable[[Any], bool]) -> None:
        """Wait until each member that answers has applied a change, or the time is over.

        Until then, they need a majority of the old members too. So they might elect no leader if the operator stopped this one next.
        """
        deadline = time.monotonic() + self._timeout_s
        while members and time.monotonic() < deadline:
            routes = await self.routes()
            voters = [member for member in members if member in routes and NOT_ADMITTED not in routes[member].started]
            statuses = await asyncio.gather(*map(self.order, voters))
            if members := [member for member, status in zip(voters, statuses, strict=True) if status is None or not is_done(status)]:
                await asyncio.sleep(_PAUSE_S)

    def command(self, operation: str, member: str) -> str:
        """Return the command that adds or removes a member of this group, for a hint."""
        return f"`bloompy group {operation} {member} --group {self.address}`"

    async def _partition_to_join(self, member: str, routes: Mapping[str, Route]) -> int:
        """Return the partition of a new replica. Raise an error unless it runs, with the address of this group."""
        route = routes.get(member) or (await self._first_answers([member])).get(member)
        partitions = [members.split(",") for members in self.address.split("/")]
        listed_in = [number for number, members in enumerate(partitions, 1) if member in members or len(partitions) == 1]
        joins = listed_in[0] if listed_in else "PARTITION"
        command = f"bloompy run FILE:CLASS --group {self.address} --listen {member} --joins {joins} --store FILE"
        if route is None:
            raise GroupUnavailable(f"{member} does not answer", hint=f"start it first, and then repeat this command: {command}")
        if has_other_address(next(iter(routes.values())).version, route.version):
            raise GroupMismatch(f"{member} cannot join, because it has another group address", hint=f"start it like the others: {command}")
        return route.partition

    def _partition_to_leave(self, member: str, routes: Mapping[str, Route]) -> int:
        """Return the partition of a replica. Raise UsageError if the partition could not go on without it."""
        listing = [route for route in routes.values() if member in route.members or route.member == member]
        # A store that waits for its admission has no vote, and may know only the first members.
        voters = {other for other, route in routes.items() if NOT_ADMITTED not in route.started}
        if not listing:
            raise UsageError(f"no member that answers lists {member}", hint="`bloompy group status` shows the members")
        route = max(listing, key=lambda route: (route.leader == route.member, route.member in voters))  # The leader knows best.
        staying = [other for other in route.members if other != member]
        if not staying:
            raise UsageError(f"{member} is the last member of its partition", hint="add another replica first")
        # The change needs a majority of the new members. Without one, it would block the partition, and could not be taken back.
        down = [other for other in staying if other not in voters]
        if 2 * len(down) >= len(staying):
            reason = " and ".join(f"{other} has a new store" if other in routes else f"{other} does not answer" for other in down)
            message = f"without {member}, partition {route.partition + 1} would have no majority, because {reason}"
            raise UsageError(message, hint="first start or remove the members that are down")
        return route.partition

    # -- sealing

    async def seal(self) -> list[str]:
        """End the input of all partitions. Return the members that have not confirmed in time that they have stored the final state."""
        members: list[str] = []
        for partition in await self.partitions_of_replicas():
            members += (await self._insist(partition, "seal", None, lambda status: status.sealed, "it is not sealed")).coming
        deadline = time.monotonic() + self._timeout_s
        while members and time.monotonic() < deadline:
            statuses = await asyncio.gather(*map(self.order, members))
            members = [member for member, status in zip(members, statuses, strict=True) if status is None or not status.sealed]
            if all(map(self.query.trouble, members)):
                break
            await asyncio.sleep(_PAUSE_S)
        return members

    # -- snapshots

    async def snapshot(self, partition: int) -> list[PlainRow]:
        """Return a snapshot with everything that the partition had acknowledged before this call, as chunks (number, name, data)."""
        leader = await self._insist(partition, "read", None, lambda status: True, "")
        # A replica stalls while it takes a snapshot, so we ask the followers first.
        sources = [*(member for member in leader.coming if member != leader.member and not self.query.trouble(member)), leader.member]
        for source in sources:
            if (chunks := await self._download(source, leader.applied)) is not None:
                return chunks
        hint = "check that the members can connect to this machine; for a large state, raise --timeout-s"
        raise GroupUnavailable(f"no member of partition {partition + 1} has sent its whole state in time", hint=hint)

    async def _download(self, source: str, slot: int) -> list[PlainRow] | None:
        """Fetch a snapshot with at least this slot from one replica, as a replica that lags does. Return None if the transfer stalls."""
        download = SnapshotDownload(self._peer, LOG, source)
        deadline = time.monotonic() + self._timeout_s
        while not download.is_complete:
            if time.monotonic() > deadline:
                return None
            has_begun = download.last_piece is not None
            if has_begun or await self._prepare_snapshot(source, slot):
                download.request_piece()
            with suppress(TimeoutError):
                piece = await asyncio.wait_for(self._pieces.get(), _PAUSE_S)
                if piece.source == source and (has_begun or piece.slot >= slot) and download.accept(piece):
                    deadline = time.monotonic() + self._timeout_s
        return [(number, name, data) for name, rows in download.tables.items() for number, data in rows]

    async def _prepare_snapshot(self, source: str, slot: int) -> bool:
        """Order a snapshot with at least this slot from a replica. Return whether the replica has applied the slot."""
        status = await self.order(source, "snapshot", slot)
        return status is not None and status.applied >= slot
