"""Sends rows to a group: finds the partition of each row, and a live member of that partition.

A sender begins with nothing but the group's address, and sends to its first member. Any member passes on what belongs elsewhere.
Together with its first rows, the sender asks that member for the `Route`. From then on, rows go straight to the leader of their partition.

A sender also keeps the rows that it has sent since it last heard from that member. If the member stays silent, the sender asks it for
the route, and then all other members. When one of them reports another leader, the sender sends the kept rows again. So a dead member
costs a tenth of a second, and a healthy group that answers its requests costs no extra messages.

A member that answers but knows no leader may be cut off from the majority, or removed. The sender then asks the others, and sends its later
rows to their leader. It does not send the kept rows again, because that member still has them.

If the connection of the chosen member ends, the sender turns to the next one at once, which passes the rows on to the coming leader.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress

from bloompy.errors import WireError
from bloompy.runtime.groups.addresses import Layout
from bloompy.runtime.groups.routing_channels import WHERE, Route
from bloompy.runtime.interfaces import Clock, Timer
from bloompy.schema import PlainRow, Schema
from bloompy.schema.column_matching import column_order, marked_names
from bloompy.values.partition_hash import PartitionKey

SILENCE_S = 0.05
"""A sender asks a member for the route if it has not heard from that member for this long after sending."""
LONGEST_PAUSE_S = 0.25
"""While no member answers, the pause between two questions doubles up to this length."""
TRUST_S = 1.0
"""For this long, a sender waits for a silent member that the other members still follow. Then it goes through one of them."""
GIVE_UP_S = 10.0
"""If no member answers for this long, the kept rows count as lost."""
MAX_KEPT_ROWS = 10_000
"""A sender keeps at most about this many rows for one partition."""

type RowsByAddress = dict[str, dict[str, list[PlainRow]]]
"""Rows that are ready to leave, by the address of a node and then by channel."""


class _Destination:
    """What a sender knows about some members that can all take the same rows.

    Attributes:
        members: their addresses.
        chosen: the member to which the sender sends.
        was_asked: whether the sender has asked `chosen` for the route since the last silence or change.
        kept: the (channel, rows) that went to `chosen` since it was last heard from.
        kept_count: the number of these rows.
        silent_since: since when the sender expects to hear from `chosen`, or None.
        asked_all: whether the sender has asked all members during this silence.
        is_stranded: whether `chosen` has ended the last silence with the answer that it knows no leader.
        lost, lost_at: the last chosen member whose connection has ended, and when. The others may still name it as their leader.
    """

    def __init__(self, members: Sequence[str]) -> None:
        self.members = tuple(members)
        self.chosen = self.members[0]
        self.was_asked = False
        self.kept: list[tuple[str, list[PlainRow]]] = []
        self.kept_count = 0
        self.silent_since: float | None = None
        self.asked_all = False
        self.is_stranded = False
        self.lost = ""
        self.lost_at = 0.0
        self.timer: Timer | None = None

    def choose_next(self) -> None:
        """Turn to the member after the chosen one."""
        position = self.members.index(self.chosen) if self.chosen in self.members else -1
        self.chosen = self.members[(position + 1) % len(self.members)]

    def take_kept(self) -> list[tuple[str, list[PlainRow]]]:
        """End the silence, and return the rows that were kept."""
        kept, self.kept = self.kept, []
        self.kept_count = 0
        self.silent_since = None
        self.asked_all = False
        self.is_stranded = False
        return kept


class GroupRouter:
    """Routes the rows of one sender to one group.

    Args:
        address: the address of the group.
        layout: its first members.
        me: the address at which members can answer the sender, or "" if they cannot.
        schemas: the sender's channels.
        clock: runs the timers.
        transmit: sends rows at once.
        is_unreachable: tells whether the transport knows that it cannot reach a member.
        has_port: False if members can answer only over the sender's own connections.

    Attributes:
        address: the address of the group.
        partitions: the number of partitions.
        successor: the router for the group's current address, if ours has another number of partitions. Calls go there.
        may_take_tickets: whether calls to this group should go through `GroupCalls`.
    """

    def __init__(
        self,
        address: str,
        layout: Layout,
        me: str,
        schemas: Mapping[str, Schema],
        clock: Clock,
        transmit: Callable[[RowsByAddress], None],
        is_unreachable: Callable[[str], bool],
        has_port: bool = True,
    ) -> None:
        self.address = address
        self.partitions = len(layout)
        # A group of partitions alone has no replicas. Members cannot answer a sender that has no address.
        self.may_take_tickets = bool(me) and (len(layout) == 1 or any(len(members) > 1 for members in layout))
        self.successor: GroupRouter | None = None
        self._me = me
        self._schemas = schemas
        self._clock = clock
        self._transmit = transmit
        self._is_unreachable = is_unreachable
        self._has_port = has_port
        self._partitions = [_Destination(members) for members in layout]
        # The rows go here until a member has told us the partition keys.
        self._anywhere = self._partitions[0] if len(layout) == 1 else _Destination([member for members in layout for member in members])
        self._keys: dict[str, PartitionKey] | None = None
        self._destinations = {member: destination for destination in self._partitions for member in destination.members}

    @property
    def current(self) -> GroupRouter:
        """The router for the latest address of the group."""
        return self if self.successor is None else self.successor.current

    @property
    def is_waiting(self) -> bool:
        """Whether the router keeps rows that it may have to send again."""
        return any(destination.kept for destination in (self._anywhere, *self._partitions))

    def route(self, rows_by_channel: Iterable[tuple[str, list[PlainRow]]], outgoing: RowsByAddress) -> None:
        """Add each row to `outgoing`, under the member that should get it."""
        for channel, rows in rows_by_channel:
            key = None if self._keys is None else self._keys.get(channel)
            if key is None:
                self._send(self._anywhere, channel, rows, outgoing)
                continue
            by_owner: dict[int, list[PlainRow]] = {}
            for row in rows:
                by_owner.setdefault(key.owner(row, len(self._partitions)), []).append(row)
            for owner, owned in by_owner.items():
                self._send(self._partitions[owner], channel, owned, outgoing)

    def _send(self, destination: _Destination, channel: str, rows: list[PlainRow], outgoing: RowsByAddress) -> None:
        if not self._me:
            # No member can answer us. So only the transport can tell that a member is down.
            if self._is_unreachable(destination.chosen):
                destination.choose_next()
        elif len(destination.members) > 1:
            self._expect_answer(destination, outgoing)
            if destination.kept_count < MAX_KEPT_ROWS:
                destination.kept.append((channel, rows))
                destination.kept_count += len(rows)
        outgoing.setdefault(destination.chosen, {}).setdefault(channel, []).extend(rows)

    def _expect_answer(self, destination: _Destination, outgoing: RowsByAddress) -> None:
        """Begin a silence, which the chosen member must end soon."""
        if not destination.was_asked:
            self._ask(destination, [destination.chosen], outgoing)
        if destination.silent_since is None:
            destination.silent_since = self._clock.now()
        if destination.timer is None:
            self._check_later(destination, SILENCE_S)

    def _ask(self, destination: _Destination, members: Iterable[str], outgoing: RowsByAddress) -> None:
        destination.was_asked = True
        for member in members:
            outgoing.setdefault(member, {})[WHERE] = [(member, self._me, self.address)]

    # -- for `GroupCalls`, which sends its rows itself

    def partition_of(self, channel: str, row: PlainRow) -> int:
        """Return the index of the partition that owns a row. That is 0 while the keys are not known, or if any partition will do."""
        key = self._keys.get(channel) if self._keys else None
        return 0 if key is None else key.owner(row, len(self._partitions))

    def chosen_in(self, partition: int) -> str:
        """Return the member to which the rows of a partition go."""
        return self._partitions[partition].chosen

    def watch(self, partition: int, needs_route: bool) -> None:
        """Expect to hear from a partition soon, and look for another member otherwise. With `needs_route`, ask for the route now."""
        destination = self._anywhere if self._keys is None else self._partitions[partition]
        if needs_route and destination.silent_since is None:
            destination.was_asked = False
        outgoing: RowsByAddress = {}
        self._expect_answer(destination, outgoing)
        if outgoing:
            self._transmit(outgoing)

    # -- silence

    def hung_up(self, member: str) -> None:
        """Take note that the connection of a node has ended. If it is a chosen replica, turn to another one."""
        destination = self._destinations.get(member)
        if destination is None or member != destination.chosen or len(destination.members) == 1:
            return
        destination.lost = member
        destination.lost_at = self._clock.now()
        destination.choose_next()
        destination.was_asked = False
        outgoing: RowsByAddress = {}
        self.route(destination.take_kept(), outgoing)
        if not self._has_port:
            # A client without a port needs a connection to some member, or the next leader cannot even invite it.
            self._expect_answer(destination, outgoing)
        if outgoing:
            self._transmit(outgoing)

    def _check_later(self, destination: _Destination, pause_s: float, has_asked: bool = False) -> None:
        silent_since = destination.silent_since

        def check() -> None:
            destination.timer = None
            if destination.silent_since is None:
                return
            if destination.silent_since == silent_since:
                self._break_silence(destination, pause_s, has_asked)
            else:  # The member has answered, and a new silence has begun since.
                self._check_later(destination, min(max(destination.silent_since + SILENCE_S - self._clock.now(), 0.0), SILENCE_S))

        destination.timer = self._clock.call_at(self._clock.now() + pause_s, check)

    def _break_silence(self, destination: _Destination, pause_s: float, has_asked: bool) -> None:
        """Ask the silent member for the route. If that was tried already, ask all members."""
        if not 0 <= self._silence_s(destination) < GIVE_UP_S:
            destination.take_kept()
            return
        outgoing: RowsByAddress = {}
        destination.asked_all = has_asked
        self._ask(destination, dict.fromkeys([destination.chosen, *destination.members]) if has_asked else [destination.chosen], outgoing)
        self._check_later(destination, min(2 * pause_s, LONGEST_PAUSE_S) if has_asked else SILENCE_S, has_asked=True)
        self._transmit(outgoing)

    def _silence_s(self, destination: _Destination) -> float:
        return 0.0 if destination.silent_since is None else self._clock.now() - destination.silent_since

    # -- answers

    def heard_from(self, peer: str) -> None:
        """Take note that rows of the program have come from a node, which may be a member."""
        destination = self._destinations.get(peer)
        if destination is None:
            return
        if peer == self._anywhere.chosen:
            self._anywhere.take_kept()
        if peer == destination.chosen:
            destination.take_kept()
        else:
            # Only the leader sends, so we have chosen a follower. Our next rows ask for the route.
            destination.was_asked = False

    def learn(self, route: Route) -> None:
        """Use a member's answer: choose its leader, and send the kept rows again if they went to a member that seems to be down."""
        # If our address of the group is out of date, we cannot tell the partitions apart. The members then pass our rows on.
        is_current = route.partitions == len(self._partitions) and 0 <= route.partition < route.partitions
        own = self._partitions[route.partition] if is_current else self._anywhere
        if route.leader == own.lost != route.member and 0 <= self._clock.now() - own.lost_at < LONGEST_PAUSE_S:
            route = route._replace(leader="")  # The member has not noticed yet that its leader is gone.
        lost: list[tuple[str, list[PlainRow]]] = []
        outgoing: RowsByAddress = {}
        for destination in dict.fromkeys([self._anywhere, own]):
            if route.member == destination.chosen:
                # A member that knows no leader at the first question is probably just starting, so that alone is no reason to look further.
                is_stranded = not route.leader and self._silence_s(destination) >= SILENCE_S
                destination.take_kept()
                if is_stranded:
                    destination.is_stranded = True
                    self._ask(destination, [member for member in destination.members if member != route.member], outgoing)
            elif destination.is_stranded and route.leader not in ("", destination.chosen):
                destination.take_kept()
            elif destination.asked_all and (route.leader != destination.chosen or self._silence_s(destination) > TRUST_S):
                lost += destination.take_kept()
                destination.chosen = route.leader if route.leader not in ("", destination.chosen) else route.member
                continue
            elif destination.silent_since is not None or destination is not own:
                continue
            destination.chosen = route.leader or route.member
        if is_current:
            self.learn_keys(route.keys)
            if self.partitions > 1 and not route.is_replica:
                self.may_take_tickets = False
            if route.members:
                own.members = route.members
                self._destinations |= dict.fromkeys(route.members, own)
        self.route(lost, outgoing)
        if outgoing:
            self._transmit(outgoing)

    def learn_keys(self, keys: Iterable[tuple[str, tuple[str, ...], int, tuple[int, ...]]]) -> None:
        """Remember the partition key of each channel. `keys` has the form of `Route.keys`. A deploy may add channels."""
        if self._keys is None:
            self._keys = {}
        for channel, names, column, path in keys:
            # We may declare the columns in another order than the group. If they do not match at all, the group rejects our rows.
            with suppress(KeyError, IndexError, WireError):
                order = column_order(marked_names(self._schemas[channel]), names)
                self._keys[channel] = PartitionKey(order[column], path)

    def stop(self) -> None:
        """Cancel the timers."""
        for destination in (self._anywhere, *self._partitions):
            if destination.timer is not None:
                destination.timer.cancel()
