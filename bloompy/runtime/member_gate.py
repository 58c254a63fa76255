"""What the node of a group's member does besides running rules: it passes on foreign rows, answers senders, and checks its peers."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bloompy.base.human_readable_text import counted
from bloompy.engine.input_checks import StagedRow
from bloompy.errors import GroupMismatch
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.groups.addresses import Layout
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.groups.program_version import has_other_address
from bloompy.runtime.groups.routing_channels import ADDRESS, ROUTE, TICKET, WHERE, Route
from bloompy.runtime.groups.store_witness import StoreWitness
from bloompy.schema import PlainRow

PEER_CHECK_S = 0.5
"""A starting member asks other partitions for their routes at this interval, until it has their answers."""


class MemberGate:
    """Stands between the transport and the mailbox of a member.

    Args:
        membership: the member's place in its group.
        outbox: the member's outbox.

    Attributes:
        leader: the leader of the member's partition, or "". The driver of a replica keeps it up to date, and `members` too.
        members: the current members of that partition.
        started: a function that returns the replicas that have ever had an entry in the log.
        step: a function that returns the last tick that a replica knows to be committed.
        is_checking: whether the member still waits for another partition to confirm its keys.
    """

    def __init__(self, membership: Membership, outbox: Outbox) -> None:
        self._membership = membership
        self._outbox = outbox
        self.members: tuple[str, ...] = membership.layout[membership.partition]
        self.leader = membership.member if membership.shape.create_replica is None else ""
        self.started: Callable[[], tuple[str, ...]] = tuple
        self.step: Callable[[], int] = int
        self.is_checking = False
        self._witness: StoreWitness | None = None
        self._unheard: dict[str, int] = {}  # the witness's neighbours that have not answered since the start
        if len(membership.layout) > 1:
            outbox.router_for(membership.address, membership.layout).learn_keys(membership.partition_keys)

    def compare_stores(self, witness: StoreWitness) -> None:
        """Let a partition without replicas exchange the names of stores with its neighbours. Call this before `check_peers`."""
        self._witness = witness
        self._unheard = witness.neighbours
        self.started = witness.testimony

    def own_rows(self, channel: str, rows: list[PlainRow]) -> list[PlainRow]:
        """Return the received rows that belong to this partition, and queue the others for their owners."""
        membership = self._membership
        key = membership.owners.keys.get(channel)
        if key is None:
            return rows
        partitions = len(membership.layout)
        own: list[PlainRow] = []
        foreign: list[PlainRow] = []
        for row in rows:
            (own if key.owner(row, partitions) == membership.partition else foreign).append(row)
        if foreign:
            self._outbox.forward(membership.address, channel, foreign)
        return own

    def own_positions(self, channel: str, rows: list[PlainRow]) -> list[int] | None:
        """Return the positions of the received rows that belong to this partition, or None if all do."""
        if channel not in self._membership.owners.keys:
            return None
        return [position for position, row in enumerate(rows) if self._membership.is_own(channel, row)]

    def check_staged(self, collection: Collection, operation: str, rows: Sequence[StagedRow]) -> bool:
        """Reject rows that a caller inserts at the wrong partition. This is a hook for `Machine.intercept`, and takes no rows."""
        self._membership.check_own(collection, rows)
        return False

    def answer(self, questions: Sequence[PlainRow]) -> None:
        """Queue the answer to each sender that asks for the route."""
        membership = self._membership
        place = (membership.member, membership.partition, len(membership.layout))
        is_replica = membership.shape.create_replica is not None
        keys = (*membership.partition_keys, (TICKET, (), self.step(), ())) if is_replica else membership.partition_keys
        started = self.started()
        for _, sender, asked in questions:
            # A param may be a secret, so a user does not get the checksum of the params. Only a user's address has a name before "@".
            version = () if sender.rpartition("@")[0] else membership.version.summary
            layout = self._outbox.layout_of(asked)
            is_outdated = is_replica and layout is not None and len(layout) != len(membership.layout)
            items = (*keys, (ADDRESS, (membership.address,), 0, ())) if is_outdated else keys
            self._outbox.forward(sender, ROUTE, [(sender, asked, *place, self.leader, self.members, items, is_replica, started, version)])
            if self._witness is not None and asked == membership.address and self._witness.misses(sender):
                self._outbox.forward(sender, WHERE, [(sender, membership.member, membership.address)])

    def check_peers(self, call_later: Callable[[float, Callable[[], None]], object]) -> None:
        """Ask another partition for its keys, and the neighbours for their stores, again and again until `verify` has the answers.

        A member has already asked before it opened its store. This finds the members that started at the same time, or were cut off.
        """
        membership = self._membership
        if len(membership.layout) == 1:
            return
        self.is_checking = True
        references = reference_members(membership.layout, membership.partition)

        def ask() -> None:
            peers = [*references, *self._unheard] if self.is_checking else list(self._unheard)
            if peers and not self._outbox.is_closed:
                self._outbox.transmit({peer: {WHERE: [(peer, membership.member, membership.address)]} for peer in peers})
                call_later(PEER_CHECK_S, ask)

        ask()

    def verify(self, route: Route) -> None:
        """Take the answer of another partition.

        Raises:
            GroupMismatch: it is the first answer of the reference partition, which divides the rows differently.
            StoreError: it shows that this partition has lost its store.
        """
        membership = self._membership
        if route.asked != membership.address:
            return
        # The answer of a mere neighbour does not end the check, because both of us may differ from all other partitions.
        if self.is_checking and (self._witness is None or route.member in reference_members(membership.layout, membership.partition)):
            self.is_checking = False
            check_same_group(membership, route)
        if self._witness is not None:
            self._unheard.pop(route.member, None)
            if not has_other_address(membership.version.summary, route.version):
                self._witness.take(route)


def reference_members(layout: Layout, partition: int) -> tuple[str, ...]:
    """Return the members with which a partition compares its keys. All compare with the first, and the first with the second."""
    return layout[0 if partition else 1] if len(layout) > 1 else ()


def check_same_group(membership: Membership, route: Route) -> None:
    """Raise GroupMismatch if the member that has sent this route cannot be in one group with us. Its rules and params may differ."""
    hint = "start all members with the same group address and partition keys; `bloompy group repartition` changes them"
    is_replica = membership.shape.create_replica is not None
    if route.partitions != len(membership.layout):
        difference = f"has a group of {counted(route.partitions, 'partition')}, and not of {len(membership.layout)}"
    elif has_other_address(membership.version.summary, route.version):
        difference = "has another group address"
    elif is_replica and route.partition == membership.partition and not route.is_replica:
        difference = "runs a program that is not replicated"
        hint = "start all members with the same class"
    elif not (difference := _other_key(membership, route)):
        return
    raise GroupMismatch(f"{membership.member} cannot work with {route.member}, which {difference}", hint=hint)


def _other_key(membership: Membership, route: Route) -> str:
    """Say which collection another member partitions by another column, or return ""."""
    own_keys = {name: (names, column, path) for name, names, column, path in membership.partition_keys}
    for name, names, column, path in route.keys:
        if name in own_keys:
            own_names, own_column, own_path = own_keys[name]
            # A version may move the column, or rename it in its place.
            is_same = names[column] == own_names[own_column] or (column == own_column and names[column] not in own_names)
            if not is_same or path != own_path:
                return f"partitions {name} by another value than {own_names[own_column]}"
    return ""
