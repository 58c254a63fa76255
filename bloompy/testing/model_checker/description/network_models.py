"""The three models of the network: "set", "bag" and "fifo".

The messages in flight are a part of every state. So each model encodes them as a small immutable value, a `Net`, which is quick
to hash and to compare. The methods of a model take such a value, and return a new value.

A network model never delivers anything by itself. It lists the messages that may arrive, and computes what remains after an
arrival. The state space adds the steps that lose or duplicate a message.

A `Net` can also be taken apart into *slots*. In "set" and "bag", each message has a slot, which holds its number of copies.
In "fifo", each link has a slot, which holds its queue. The packing of states and the symmetry reduction work with slots, so they need
not know the encodings.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Literal, NamedTuple, Protocol

from bloompy.errors import UsageError
from bloompy.testing.model_checker.description.message_numbering import MessageTable
from bloompy.testing.model_checker.description.stimuli import Stimuli

type NetworkKind = Literal["set", "bag", "fifo"]

type Net = Any
"""The messages in flight, in the encoding of one network model."""

type Sent = Any
"""The messages that one tick sends, in the encoding of one network model."""

type Arrival = tuple[Any, Stimuli]
"""A possible arrival: a token to pass to `deliver` or `lose`, and a tuple with the number of the message."""


class SlotInfo(NamedTuple):
    """What a slot of a `Net` holds.

    Attributes:
        receiver: the number of the address to which the slot's messages go.
        message: the number of the message whose copies the slot counts, or None if the slot holds a queue.
        sender: the number of the node that fills the queue, or None if the slot counts copies.
        age: the age of the messages, in a model with `delay_s`.
    """

    receiver: int
    message: int | None = None
    sender: int | None = None
    age: int = 0


class NetworkModel(Protocol):
    """The operations on the messages in flight. Messages and nodes are given by their numbers.

    Attributes:
        empty: the value without any message in flight.
        keeps_delivered: whether a delivered message stays in flight, so that it may arrive again at any time.
    """

    empty: Net
    keeps_delivered: bool

    def encode(self, sender: int, messages: Sequence[int]) -> Sent:
        """Encode the messages that a node sends in one tick, for `add`."""

    def add(self, net: Net, sent: Sent) -> Net:
        """Return the messages in flight after a tick has sent more."""

    def counts_copies(self, no: int) -> bool:
        """Return whether sending a message adds a copy even if the message is already in flight."""

    def deliver(self, net: Net, token: Any) -> Net:
        """Return the messages in flight after one message has arrived. The token comes from `arrivals`."""

    def lose(self, net: Net, token: Any) -> Net:
        """Return the messages in flight after one message is lost. The token comes from `arrivals`."""

    def arrivals(self, net: Net, node: int) -> tuple[Arrival, ...]:
        """Return the messages that may arrive at a node next, in a fixed order."""

    def in_flight(self, net: Net) -> Iterator[int]:
        """Yield the number of every message in flight, once for each copy."""

    def slots(self, net: Net) -> Iterable[tuple[Any, Any]]:
        """Return each slot that is not empty, with its content: a number of copies, or a queue of message numbers."""

    def from_slots(self, contents: Iterable[tuple[Any, Any]]) -> Net:
        """Build the messages in flight from the result of `slots`."""

    def slot_info(self, slot: Any) -> SlotInfo:
        """Describe a slot."""


class BitmaskNetwork:
    """The base of the networks that encode the messages in flight as one integer.

    Each message has a field of `width` bits, which begins at the bit `no * width`. The token of an arrival is the message number `no`.
    """

    empty: Net = 0
    width = 1

    def __init__(self, messages: MessageTable) -> None:
        self._messages = messages
        # For each node, a mask that covers the fields of all messages to this node.
        self._receiver_masks: dict[int, int] = {}
        # How many messages of the table these masks cover. The table grows during the search.
        self._masked_count = 0
        self._arrivals_cache: dict[tuple[int, int], tuple[Arrival, ...]] = {}

    def arrivals(self, net: int, node: int) -> tuple[Arrival, ...]:
        """Return all messages in flight to a node, in the order of their numbers."""
        to_node = self.messages_to(net, node)
        if not to_node:
            return ()
        arrivals = self._arrivals_cache.get((node, to_node))
        if arrivals is None:
            arrivals = self._arrivals_cache[node, to_node] = tuple((no, (no,)) for no in _nonzero_fields(to_node, self.width))
        return arrivals

    def messages_to(self, net: int, node: int) -> int:
        """Return only those messages in flight that go to a node."""
        if self._masked_count != len(self._messages):
            self._extend_masks()
        return net & self._receiver_masks.get(node, 0)

    def _extend_masks(self) -> None:
        """Add each new message of the table to the mask of its receiver."""
        field_mask = (1 << self.width) - 1
        for no in range(self._masked_count, len(self._messages)):
            node = self._messages[no].node
            self._receiver_masks[node] = self._receiver_masks.get(node, 0) | (field_mask << (no * self.width))
        self._masked_count = len(self._messages)

    def slots(self, net: int) -> Iterator[tuple[int, int]]:
        """Yield the number of each message in flight, with its number of copies."""
        field_mask = (1 << self.width) - 1
        return ((no, (net >> (no * self.width)) & field_mask) for no in _nonzero_fields(net, self.width))

    def from_slots(self, contents: Iterable[tuple[int, int]]) -> int:
        """Build the messages in flight from the result of `slots`."""
        return sum([copies << (no * self.width) for no, copies in contents])

    def slot_info(self, slot: int) -> SlotInfo:
        """Describe the slot of a message."""
        return SlotInfo(self._messages[slot].node, message=slot)


class SetNetwork(BitmaskNetwork):
    """A network in which a message may arrive at any time and any number of times, until it is lost. This is usual in TLA+.

    The messages in flight are a set, with one bit for each message.
    """

    keeps_delivered = True

    def encode(self, sender: int, messages: Sequence[int]) -> int:
        """Return a mask with the bit of each message set."""
        mask = 0
        for no in messages:
            mask |= 1 << no
        return mask

    def add(self, net: int, sent: int) -> int:
        """Return the union of the messages in flight and the new messages."""
        return net | sent

    def counts_copies(self, no: int) -> bool:
        """Return False, because a set has each message once."""
        return False

    def deliver(self, net: int, token: int) -> int:
        """Return `net` unchanged, because a delivered message stays in the set."""
        return net

    def lose(self, net: int, token: int) -> int:
        """Return `net` without a message. This message cannot arrive any more, unless a node sends it again."""
        return net & ~(1 << token)

    def in_flight(self, net: int) -> Iterator[int]:
        """Yield the number of every message in the set."""
        return _nonzero_fields(net, 1)


class BagNetwork(BitmaskNetwork):
    """A network in which each sent message arrives once, in any order.

    The messages in flight are a multiset. Each message has a counter of 16 bits for its copies.
    """

    keeps_delivered = False
    width = 16

    def encode(self, sender: int, messages: Sequence[int]) -> int:
        """Return an integer whose counters hold the number of copies of each message."""
        return sum(1 << (no * self.width) for no in messages)

    def add(self, net: int, sent: int) -> int:
        """Return the messages in flight with the new copies. One integer addition adds all counters."""
        return net + sent

    def counts_copies(self, no: int) -> bool:
        """Return True, because each send adds a copy."""
        return True

    def deliver(self, net: int, token: int) -> int:
        """Return `net` with one copy of a message removed."""
        return net - (1 << (token * self.width))

    lose = deliver

    def in_flight(self, net: int) -> Iterator[int]:
        """Yield the number of every message in flight, once for each copy."""
        return (no for no, copies in self.slots(net) for _ in range(copies))


class MergingBagNetwork(BagNetwork):
    """A "bag" in which a message that is in flight gets no second copy, on some channels. `search/merged_copies.py` says why.

    Args:
        messages: all messages.
        channels: the channels whose copies merge.
        repeats: whether the messages of these channels stay in flight after they have arrived, as in a "set".
    """

    def __init__(self, messages: MessageTable, channels: frozenset[str], repeats: bool) -> None:
        super().__init__(messages)
        self._channels = channels
        self._repeats = repeats

    def add(self, net: int, sent: int) -> int:
        """Return the messages in flight with the new copies, but with only one of each message that merges."""
        net += sent
        for no in _nonzero_fields(sent, self.width):
            if not self.counts_copies(no):
                position = no * self.width
                net = net & ~(((1 << self.width) - 1) << position) | (1 << position)
        return net

    def counts_copies(self, no: int) -> bool:
        """Return whether the channel of a message keeps its copies apart."""
        return self._messages[no].channel not in self._channels

    def deliver(self, net: int, token: int) -> int:
        """Return `net` with one copy of a message removed, unless the message may repeat."""
        return net if self._repeats and not self.counts_copies(token) else super().deliver(net, token)


type Queues = tuple[tuple[int, tuple[int, ...]], ...]
"""Pairs of a link and its queue of message numbers, oldest first. The pairs are sorted by link, and no queue is empty."""


class FifoNetwork:
    """A network in which the messages from one node to another arrive once, in the order in which they were sent.

    Each pair of a sender and a receiver is a *link*, with the number `sender * address_count + receiver`. Each link has a queue.
    The token of an arrival is the number of its link.
    """

    empty: Net = ()
    keeps_delivered = False

    def __init__(self, messages: MessageTable, address_count: int) -> None:
        self._messages = messages
        self._address_count = address_count

    def encode(self, sender: int, messages: Sequence[int]) -> Queues:
        """Group the messages that a node sends in one tick by their link."""
        queues: dict[int, list[int]] = {}
        for no in messages:
            link = sender * self._address_count + self._messages[no].node
            queues.setdefault(link, []).append(no)
        return tuple((link, tuple(queue)) for link, queue in sorted(queues.items()))

    def add(self, net: Queues, sent: Queues) -> Queues:
        """Return the queues with the new messages appended."""
        if not sent:
            return net
        queues = dict(net)
        for link, queue in sent:
            queues[link] = queues.get(link, ()) + queue
        return tuple(sorted(queues.items()))

    def counts_copies(self, no: int) -> bool:
        """Return True, because each send makes a queue longer."""
        return True

    def deliver(self, net: Queues, token: int) -> Queues:
        """Return the queues without the first message of the token's link. If its queue becomes empty, the link is left out."""
        return tuple((link, queue[1:] if link == token else queue) for link, queue in net if link != token or len(queue) > 1)

    lose = deliver

    def arrivals(self, net: Queues, node: int) -> tuple[Arrival, ...]:
        """Return the first message of each link that leads to a node."""
        return tuple((link, (queue[0],)) for link, queue in net if link % self._address_count == node)

    def in_flight(self, net: Queues) -> Iterator[int]:
        """Yield the number of every message in the queues."""
        return (no for _, queue in net for no in queue)

    def slots(self, net: Queues) -> Queues:
        """Return each link that has messages, with its queue."""
        return net

    def from_slots(self, contents: Iterable[tuple[int, tuple[int, ...]]]) -> Queues:
        """Build the messages in flight from the result of `slots`."""
        return tuple(sorted(contents))

    def slot_info(self, slot: int) -> SlotInfo:
        """Describe the slot of a link."""
        sender, receiver = divmod(slot, self._address_count)
        return SlotInfo(receiver, sender=sender)


def network_of(kind: str, messages: MessageTable, address_count: int) -> NetworkModel:
    """Create the network model with the name `kind`. `address_count` counts the nodes and the addresses outside the model.

    Raises:
        UsageError: the name is not "set", "bag" or "fifo".
    """
    if kind == "set":
        return SetNetwork(messages)
    if kind == "bag":
        return BagNetwork(messages)
    if kind == "fifo":
        return FifoNetwork(messages, address_count)
    raise UsageError(f"there is no network {kind!r}", hint='"set", "bag" or "fifo"')


def _nonzero_fields(bits: int, width: int) -> Iterator[int]:
    """Split an integer into fields of `width` bits, and yield the index of each field that is not 0, from the lowest upwards."""
    field_mask = (1 << width) - 1
    while bits:
        # `bits & -bits` keeps only the lowest bit that is set.
        index = ((bits & -bits).bit_length() - 1) // width
        yield index
        bits &= ~(field_mask << (index * width))
