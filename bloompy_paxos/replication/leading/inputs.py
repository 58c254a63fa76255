"""The input of one member on its way to the leader: inserted rows, messages, calls and questions.

A member has one `Input` under way at a time. It numbers that input, and offers it to each new leader until an entry names the number.
So each input takes effect once, and in order.

If the waiting messages would keep the leader busy for long, an input gets a share of each sender's (`overload_policy.py` in
`bloompy.runtime.calls`). Calls that have waited too long go back to their clients, which send them again only if the callers still wait.
A burst of inserts is cut in the same way (`held_inserts.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from math import inf
from typing import NamedTuple

import msgspec
from attrs import Factory, define, evolve

from bloompy.engine.input_checks import StagedRow
from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.errors import TransportError, WireError
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_REQUESTS, FEW_WAITING
from bloompy.runtime.groups.routing_channels import Ticket
from bloompy.schema import PlainRow
from bloompy_paxos.replication.leading.held_inserts import HeldInserts
from bloompy_paxos.replication.leading.input_costs import InputCosts
from bloompy_paxos.replication.leading.queued_calls import FULL_S, INPUT_CALLS, QueuedCalls
from bloompy_paxos.replication.state.entries import Session, encode
from bloompy_paxos.replication.state.row_codecs import RowCodecs, Rows

MESSAGE = "message"
"""The operation of a part with rows that came from another node."""
QUESTION = "question"
"""The operation of a part with questions to an on-demand view."""
DELETE_KEY = "delete key"
"""The operation of a part with keys to delete. The other operations are those of `Machine.stage`."""

INPUT_BYTES = 1_000_000
"""A member puts its waiting rows into one input up to this size."""
MAX_PART_BYTES = 8_000_000
"""The limit for one message, and for the rows of one insert. An input must fit into a frame."""
MAX_QUEUED_BYTES = 64_000_000
"""While this much input waits, a member drops further messages, and an insert raises an error."""
MAX_BULK_CALL_BYTES = 24_000_000
"""While this much input waits, a member already drops the calls that come as bulk data. Their clients repeat them."""
_ITEM_BYTES = 100
"""Each item counts this much more, so that the limit also bounds the memory for many small ones."""


class Part(NamedTuple):
    """Some encoded rows, and what to do with them. If they are the requests of calls, `client` has sent them with `ticket`."""

    operation: str
    rows: Rows
    client: str = ""
    ticket: Ticket | None = None

    @property
    def collection(self) -> str:
        """The collection of the rows."""
        return self.rows.collection


class Arrival(NamedTuple):
    """A part with messages that nobody has encoded yet. Most messages arrive at the leader, which never needs to."""

    channel: str
    rows: list[PlainRow]
    client: str = ""
    ticket: Ticket | None = None

    @property
    def collection(self) -> str:
        """The collection of the rows."""
        return self.channel

    def only(self, positions: Sequence[int]) -> Arrival:
        """Return the messages at these positions."""
        ticket = self.ticket
        if ticket is not None:
            callers = [ticket.callers[position] for position in positions]
            ticket = msgspec.structs.replace(ticket, callers=callers, numbers=[ticket.numbers[position] for position in positions])
        return Arrival(self.channel, [self.rows[position] for position in positions], self.client, ticket)

    def encoded(self, codecs: RowCodecs) -> Part:
        """Encode the messages. Raise WireError if that is impossible."""
        return Part(MESSAGE, codecs.encode(self.channel, self.rows), self.client, self.ticket)


@define
class Input:
    """What one member gives the leader at once.

    Attributes:
        opens: if the member has started while the group was sealed, how often it had been sealed. Otherwise 0.
        was_tried: whether the member has run this input as the leader, and was deposed before the commit.
    """

    member: str
    session: Session
    parts: Sequence[Part | Arrival]
    opens: int = 0
    was_tried: bool = False

    @property
    def is_repeated(self) -> bool:
        """Whether an earlier leader may have run some of this input in vain."""
        return self.was_tried or any(part.ticket is not None and part.ticket.is_repeated for part in self.parts)

    def encoded(self, codecs: RowCodecs) -> bytes:
        """Return the bytes that `input_from` reads."""
        parts = [part.encoded(codecs) if isinstance(part, Arrival) else part for part in self.parts]
        return encode((self.member, self.session, parts, self.opens, self.was_tried))


_decode_input = msgspec.msgpack.Decoder(tuple[str, Session, list[Part], int, bool]).decode


def input_from(data: bytes) -> Input:
    """Decode the input of another member."""
    return Input(*_decode_input(data))


@define
class Item:
    """Some parts that stay together, because they are one transaction.

    Attributes:
        inserted_rows: how many rows a caller has inserted or deleted here, and takes for done.
        on_taken: functions to call when the group has committed these parts, before any of their results.
        calls: how many of the rows are the requests of calls.
        inputs: how many messages and inserts these are, by collection. A change of a table doesn't count, since it needs no tick.
        sender: the address of the node that has sent the messages, or "" for the callers in this process.
        arrived_at: when the oldest of the parts has arrived, by the member's clock.
        is_cleared: whether `HeldInserts` has found that the item needn't wait for any insert.
    """

    parts: list[Part | Arrival] = Factory(list)
    size_bytes: int = 0
    inserted_rows: int = 0
    on_taken: list[Callable[[], None]] = Factory(list)
    calls: int = 0
    inputs: dict[str, int] = Factory(dict)
    sender: str = ""
    arrived_at: float = inf
    is_cleared: bool = False

    def split(self, count: int, codecs: RowCodecs) -> tuple[Item, Item]:
        """Return an item with the first of these messages, and one with the others."""
        [part] = self.parts
        arrival = part if isinstance(part, Arrival) else Arrival(part.rows.collection, codecs.decode(part.rows), part.client, part.ticket)
        positions = range(len(arrival.rows))
        first_bytes = self.size_bytes * count // len(positions)

        def item_with(kept: range, size_bytes: int) -> Item:
            calls = len(kept) if self.calls else 0
            return evolve(self, parts=[arrival.only(kept)], size_bytes=size_bytes, calls=calls, inputs={arrival.channel: len(kept)})

        return item_with(positions[:count], first_bytes), item_with(positions[count:], self.size_bytes - first_bytes)


class InputQueue:
    """The input that has reached one member, and has no number yet.

    Args:
        codecs: encodes rows.
        frame_bytes: the size limit of a frame between the members.
        machine: that of the user's program.
        costs: says how long the ticks for some input take.

    Attributes:
        size_bytes: the size of all waiting items.
        latest: the item that was added last.
        calls: the calls that wait here, or in the input that is under way.
        is_overloaded: whether one of the last two calls of `take` has found too much work for one input. The second takes the rest.
        on_busy: gets a client, the numbers of its calls that were waiting then, and those of them that the queue has dropped.
    """

    def __init__(self, codecs: RowCodecs, frame_bytes: int, machine: Machine, costs: InputCosts) -> None:
        self.calls = QueuedCalls(machine.clock)
        self.is_overloaded = False
        self._had_backlog = False
        self.on_busy: Callable[[str, list[int], list[int]], None] = lambda client, waiting, dropped: None
        self._clock = machine.clock
        self._costs = costs
        self.size_bytes = 0
        self.latest = Item()
        self._codecs = codecs
        self._input_bytes = min(INPUT_BYTES, frame_bytes // 4)
        self._max_part_bytes = min(MAX_PART_BYTES, frame_bytes * 9 // 10)
        self._items: deque[Item] = deque()
        self._held = HeldInserts(machine.rules if isinstance(machine, OneInputMachine) else None, costs)
        self._parked: list[Item] = []
        self._repeats: set[tuple[int, int]] = set()  # (caller, number) for each repeated call that has come since the last `take`

    def __bool__(self) -> bool:
        return bool(self._items or self._held.items)

    @property
    def inserted_rows(self) -> int:
        """How many inserted and deleted rows wait."""
        return sum(item.inserted_rows for item in (*self._items, *self._held.items, *self._parked))

    def _check_room(self) -> None:
        """Raise TransportError if the queue is full."""
        if self.size_bytes > MAX_QUEUED_BYTES:
            hint = "check with `bloompy group status` that a majority is running; if so, wait for a `call` or `ask` before you insert more"
            raise TransportError(f"more than {MAX_QUEUED_BYTES:,} bytes of input wait for the group at this replica", hint=hint)

    def add_staged(self, collection: str, operation: str, staged: Sequence[StagedRow], must_park: bool = False) -> None:
        """Add the rows of one insert, upsert, delete or question. With `must_park`, they wait aside until `unpark`.

        Raises:
            WireError: the rows cannot be sent, or are too large.
            TransportError: the queue is full.
        """
        self._check_room()
        parts = []
        if rows := [row for _, row in staged if row is not None]:
            parts.append(Part(operation, self._codecs.encode(collection, rows)))
        if keys := [key for key, row in staged if row is None]:
            parts.append(Part(DELETE_KEY, self._codecs.encode_keys(collection, keys)))
        if (size_bytes := sum(len(part.rows.data) for part in parts)) > self._max_part_bytes:
            raise self._too_large(f"these rows of {collection} take", size_bytes, "insert them in several calls")
        inserted_rows = 0 if operation == QUESTION else len(staged)
        self._add(Item([*parts], size_bytes, inserted_rows, inputs=self._costs.inputs_in(collection, len(staged))), must_park)

    def add_barrier(self, on_taken: Callable[[], None]) -> None:
        """Call a function when this replica has everything that the group has acknowledged by now, and all its own earlier input."""
        self._check_room()
        self._add(Item(on_taken=[on_taken]))

    def add_messages(self, arrival: Arrival, size_bytes: int | None, sender: str) -> Iterable[tuple[Arrival, WireError]]:
        """Add rows that have come in a frame of this size, or without one. Return each row that is too large, or cannot be encoded.

        Raises:
            TransportError: the queue is full.
        """
        self._check_room()
        if arrival.ticket is not None and arrival.ticket.is_repeated:
            arrival = self._without_waiting_copies(arrival, arrival.ticket)
        if not arrival.rows:
            return ()
        if arrival.ticket is not None and len(arrival.rows) > INPUT_CALLS:
            positions = range(len(arrival.rows))
            pieces = (arrival.only(positions[first : first + INPUT_CALLS]) for first in positions[::INPUT_CALLS])
            return [unfit for piece in pieces for unfit in self._add_encoded(piece, sender)]
        if size_bytes is None or size_bytes > self._input_bytes:
            return list(self._add_encoded(arrival, sender))
        self._add_part(arrival, size_bytes, sender, {arrival.channel: len(arrival.rows)})
        return ()

    def _add_encoded(self, arrival: Arrival, sender: str) -> Iterator[tuple[Arrival, WireError]]:
        count = len(arrival.rows)
        try:
            part = arrival.encoded(self._codecs)
            if (size_bytes := len(part.rows.data)) > (self._input_bytes if count > 1 else self._max_part_bytes):
                raise self._too_large(f"a row of {arrival.channel} takes", size_bytes, "send it in parts")
        except WireError as error:
            if count == 1:
                yield arrival, error
                return
            for half in (range(count // 2), range(count // 2, count)):
                yield from self._add_encoded(arrival.only(half), sender)
        else:
            self._add_part(part, size_bytes, sender, {arrival.channel: count})

    def _add_part(self, part: Part | Arrival, size_bytes: int, sender: str, messages: dict[str, int]) -> None:
        item = Item([part], size_bytes, inputs=messages, sender=sender)
        if part.ticket is not None:
            self.calls.add(part.client, part.ticket)
            item.calls = len(part.ticket.numbers)
        self._add(item)

    def _without_waiting_copies(self, arrival: Arrival, ticket: Ticket) -> Arrival:
        """Return those repeated calls that do not wait here already. Otherwise their copies would fill the queue during an outage."""
        calls = list(zip(ticket.callers, ticket.numbers, strict=True))
        new = arrival.only([position for position, call in enumerate(calls) if call not in self._repeats])
        self._repeats.update(calls)
        return new

    def _too_large(self, subject: str, size_bytes: int, hint: str) -> WireError:
        return WireError(f"{subject} {size_bytes:,} bytes, but a replica takes at most {self._max_part_bytes:,} at once", hint=hint)

    def _add(self, item: Item, must_park: bool = False) -> None:
        item.size_bytes += _ITEM_BYTES
        self.size_bytes += item.size_bytes
        item.arrived_at = self._clock()
        self.latest = item
        (self._parked if must_park else self._items).append(item)

    def unpark(self) -> None:
        """Let the parked items join the queue."""
        self._items += self._parked
        self._parked = []

    @property
    def waiting_since(self) -> float:
        """When the oldest waiting item has arrived, or infinity if there is none."""
        return min((item.arrived_at for item in (*self._items, *islice(self._held.items, 1))), default=inf)

    def take(self) -> Item:
        """Remove the next items, as many as fit into one input, and return them as one."""
        has_backlog = True if self._held.items else self._has_backlog()
        self.is_overloaded = has_backlog or self._had_backlog
        self._had_backlog = has_backlog
        items = self._choose_under_overload() if has_backlog else self._items
        taken = Item()
        while items and (not taken.parts or taken.size_bytes + items[0].size_bytes <= self._input_bytes):
            if taken.calls + items[0].calls > INPUT_CALLS:
                break
            item = items.popleft()
            taken.calls += item.calls
            taken.parts += item.parts
            taken.size_bytes += item.size_bytes
            taken.inserted_rows += item.inserted_rows
            taken.on_taken += item.on_taken
            if item.arrived_at < taken.arrived_at:
                taken.arrived_at = item.arrived_at
            for channel, count in item.inputs.items():
                taken.inputs[channel] = taken.inputs.get(channel, 0) + count
            if item.calls:
                taken.on_taken.append(partial(self.calls.remove, *_client_and_ticket(item)))
        if has_backlog:
            self._items.extendleft(reversed(items))
        self.size_bytes -= taken.size_bytes
        self._repeats.clear()
        return taken

    # -- overload

    def _work_s(self, item: Item) -> float:
        return self._costs.work_s(item.inputs)

    def _has_backlog(self) -> bool:
        rows = 0
        for item in self._items:
            for count in item.inputs.values():
                rows += count
            if rows > FEW_WAITING:
                return sum(map(self._work_s, self._items)) > BACKLOG_S
        return False

    def _choose_under_overload(self) -> deque[Item]:
        """Remove and return the next inserts, and then the next messages. Only the latter may be too many for one input."""
        self._items = self._held.hold(self._items)
        inserts, cleared = self._held.release(self._input_bytes)
        self._items += cleared
        if self._has_backlog():
            return inserts + self._choose_in_turn()
        messages, self._items = self._items, deque()
        return inserts + messages

    def _choose_in_turn(self) -> deque[Item]:
        """Remove and return about `BACKLOG_S` of messages, with an equal share for each sender. Each sender's items keep their order."""
        items = self._without_old_calls()
        # A barrier has no parts, and waits for all earlier items.
        barriers = next((position for position, item in enumerate(items) if item.parts), len(items))
        chosen = deque(items[:barriers])
        remaining = dict(enumerate(items[barriers:]))
        positions: dict[str, list[int]] = {}
        demand_s: dict[str, float] = {}
        for position, item in remaining.items():
            if item.parts:
                positions.setdefault(item.sender, []).append(position)
                demand_s[item.sender] = demand_s.get(item.sender, 0.0) + self._work_s(item)
        left_s = BACKLOG_S
        # The modest senders come first, so that the others get what those leave of their shares.
        for served, sender in enumerate(sorted(positions, key=demand_s.__getitem__)):
            share_s = max(left_s, 0.0) / (len(positions) - served)
            left_s -= share_s
            for position in positions[sender]:
                item = remaining[position]
                rows = sum(item.inputs.values())
                if (work_s := self._work_s(item)) > share_s and (count := int(rows * share_s / work_s) + 1) < rows:
                    item, remaining[position] = item.split(count, self._codecs)
                else:
                    del remaining[position]
                chosen.append(item)
                share_s -= self._work_s(item)
                if share_s < 0 or position in remaining:
                    break
            left_s += share_s
        self._items = deque(remaining.values())
        return chosen

    def _without_old_calls(self) -> list[Item]:
        """Return the items, apart from the calls that have waited for `FULL_S`. Tell the clients that the member is busy."""
        oldest_kept = self._clock() - FULL_S
        items = []
        numbers_by_client: dict[str, tuple[list[int], list[int]]] = {}
        for item in self._items:
            if item.calls:
                client, ticket = _client_and_ticket(item)
                waiting, dropped = numbers_by_client.setdefault(client, ([], []))
                waiting += ticket.numbers
                if item.arrived_at < oldest_kept:
                    dropped += ticket.numbers
                    self.calls.remove(client, ticket)
                    self.size_bytes -= item.size_bytes
                    continue
            items.append(item)
        for client, (waiting, dropped) in numbers_by_client.items():
            if dropped or len(waiting) > FEW_REQUESTS:
                self.on_busy(client, waiting, dropped)
        return items


def _client_and_ticket(item: Item) -> tuple[str, Ticket]:
    [part] = item.parts
    assert part.ticket is not None
    return part.client, part.ticket
