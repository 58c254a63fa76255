"""The channels with which a sender finds the right member of a group, and numbers its calls. Every node knows them; no rule sees them."""

from __future__ import annotations

from typing import Annotated, Any, NamedTuple

import msgspec

from bloompy.runtime.groups.call_channels import CALL_CHANNELS
from bloompy.schema import parse_schema

WHERE = "group:where"
"""A sender asks a member where to send. `asked` is the address under which the sender knows the group."""
ROUTE = "group:route"
"""The member answers, with a `Route`."""
TICKET = "group:ticket"
"""A client numbers the requests in the same frame, with a `Ticket`."""
RECEIPT = "group:receipt"
"""A replica says what has become of such requests, with a `Receipt`."""
ADDRESS = "group:address"
"""The name of an item of `Route.keys`, and not a channel."""


class Route(NamedTuple):
    """A member's answer to `WHERE`.

    Attributes:
        sender: the node that has asked.
        asked: the address under which that node knows the group.
        member: the member that answers.
        partition: the index of the member's partition.
        partitions: the number of partitions.
        leader: the leader of that partition, or "" if the member knows none.
        members: the current members of that partition.
        keys: (name, column names, position of the partition key, indexes into that column) for each partitioned collection.
            A replica adds (`TICKET`, (), `step`, ()). A client skips an unknown item, but would reject another column.
            If `asked` has another number of partitions than the group, it also adds (`ADDRESS`, (the group's address,), 0, ()).
        is_replica: whether the program is replicated.
        started: the replicas of that partition that have ever had an entry in its log.
            A replica whose new store the group has not admitted yet adds the item "not admitted".
            A partition without replicas lists the stores that it knows instead, as "store NUMBER:NAME".
        version: the `ProgramVersion.summary` of the member.
    """

    sender: str
    asked: str
    member: str
    partition: int
    partitions: int
    leader: str
    members: tuple[str, ...]
    keys: tuple[tuple[str, tuple[str, ...], int, tuple[int, ...]], ...]
    is_replica: bool
    started: tuple[str, ...]
    version: tuple[int, ...]

    @property
    def step(self) -> int | None:
        """The last tick that the replica knows to be committed, or None if the member takes no tickets."""
        return next((step for name, _, step, _ in self.keys if name == TICKET), None)

    @property
    def current_address(self) -> str:
        """The address of the group, if `asked` is out of date and the member says so. Otherwise ""."""
        return next((names[0] for name, names, _, _ in self.keys if name == ADDRESS and names), "")


type Number = Annotated[int, msgspec.Meta(ge=0, lt=2**62)]


class CallForm(NamedTuple):
    """Says which row is the reply to a request, in the client's own columns. The group may declare them in another order.

    Attributes:
        request, reply: the names of the two collections.
        request_columns, reply_columns: the names of their columns.
        matched: (position in the request, position in the reply) for each pair of columns whose values must be equal.
    """

    request: str
    request_columns: tuple[str, ...]
    reply: str
    reply_columns: tuple[str, ...]
    matched: tuple[tuple[int, int], ...]


class Ticket(msgspec.Struct, array_like=True):
    """Identifies the calls in one frame, which has one row of `form.request` for each.

    Attributes:
        since: a tick that the partition had committed before any of these calls was first sent.
        is_repeated: whether the calls have been sent before.
        callers: the caller of each call. A caller is a random number, and has one call at a time.
        numbers: the number of each call. A caller's numbers grow.
        share_reply: True if the calls share their reply with the client's other calls that wait for it, and otherwise None.
            Only recordings have False. Never send it, because a leader of release 0.8.0 would take it for a veto.
        settled: (caller, number) of earlier calls whose replies have come from elsewhere, such as a worker. The group stops waiting
            for those.
    """

    form: CallForm
    since: Number
    is_repeated: bool
    callers: list[Number]
    numbers: list[Number]
    share_reply: bool | None = None
    settled: tuple[tuple[Number, Number], ...] = ()

    def encoded(self) -> bytes:
        """Return the bytes for `TICKET`. Few tickets need the last two fields, and the others keep the size that saved runs depend on."""
        if self.share_reply is None and not self.settled:
            return msgspec.msgpack.encode((self.form, self.since, self.is_repeated, self.callers, self.numbers))
        return msgspec.msgpack.encode(self)


class Receipt(msgspec.Struct, array_like=True):
    """What has become of some calls.

    Attributes:
        step: the last committed tick of the partition.
        outcome: `ANSWERED`, `FAILED`, `AMBIGUOUS`, `SEALED`, `UNFIT` or `BUSY`.
        detail: for `ANSWERED`, the channel whose first rows in this frame are the replies. Otherwise the reason, for people.
        numbers: the numbers of the calls.
    """

    step: int
    outcome: str
    detail: str
    numbers: list[int]


class BusyReceipt(Receipt):
    """Tells a client to wait, because many calls are queued. Its `numbers` are empty, because it ends no call.

    Attributes:
        arrived: the numbers of the calls that have just arrived.
        refused: those of them that the member has dropped for lack of room.
    """

    arrived: list[int]
    refused: list[int]


BUSY = "busy"
ANSWERED = "answered"
FAILED = "failed"
CALLER_FORGOTTEN = "the group has forgotten this client, or was restored, so it cannot tell whether the request has taken effect"
REPLY_ERASED = (
    "the request has run, but the group has erased the outcome, "
    "because it needed the room for later replies or has not heard from this client for `keep_s`"
)
"""With one of these two reasons, a call has failed only because the group lacks the record of its ticket."""
AMBIGUOUS = "ambiguous"
"""A reply has come, but it may be that of another call."""
SEALED = "sealed"
UNFIT = "unfit"
"""The member has rejected some rows of the frame, so it cannot tell to which calls the others belong."""


_TYPES: dict[str, Any] = {
    "str": str,
    "int": int,
    "bool": bool,
    "bytes": bytes,
    "Texts": tuple[str, ...],
    "Numbers": tuple[int, ...],
    "Keys": tuple[tuple[str, tuple[str, ...], int, tuple[int, ...]], ...],
}
_ROUTE_COLUMNS = (
    "@sender: str, asked: str, member: str, partition: int, partitions: int, leader: str, members: Texts, "
    "keys: Keys, is_replica: bool, started: Texts, version: Numbers"
)

ROUTING_CHANNELS = {
    WHERE: parse_schema("@member: str, sender: str, asked: str", _TYPES.__getitem__),
    ROUTE: parse_schema(_ROUTE_COLUMNS, _TYPES.__getitem__),
    TICKET: parse_schema("@member: str, client: str, ticket: bytes", _TYPES.__getitem__),
    RECEIPT: parse_schema("@client: str, receipt: bytes", _TYPES.__getitem__),
    **CALL_CHANNELS,
}
"""The schemas of the channels, by name."""
