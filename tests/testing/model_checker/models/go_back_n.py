# ruff: noqa: B015
# mypy: ignore-errors
# fmt: off
"""Go-Back-N over links that keep the order, take up to a second, and lose up to six messages.

The sender has up to three packets in flight, and resends all of them every second. So one tick sends several rows to one peer.
"""

import math

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.testing.model_checker import Model, NodeView

WINDOW = 3


class Messages(Bloom):
    __batch__ = "all"  # The benchmark counts the states in which a timeout and a message may share a tick.

    data = channel("@to, number: int")
    ack = channel("@to, count: int")


class Sender(Messages):
    """Numbers its packets from 0 upwards."""

    send = interface.input("now: bool")
    timeout = periodic(1)
    sent = table("-> count: int", default=0)  # So many packets have been sent at least once.
    acked = table("-> count: int", default=0)  # The receiver has confirmed so many packets.

    @rule
    def transmit(self):
        self.data <~ (("receiver", number) for _ in self.timeout for number in range(self.acked.count, self.sent.count))
        # A new packet that meets a timeout waits for the next one. It could otherwise overtake the packets that are resent.
        self.data <~ (("receiver", self.sent.count) for _ in self.send if not self.timeout)
        self.sent <+- (self.sent.count + 1 for _ in self.send)
        self.acked <+- (max(a.count for a in self.ack) for a in self.ack if a.count > self.acked.count)


class Receiver(Messages):
    """Takes only the next packet, and answers every packet with the number of packets that it has."""

    received = table("number: int")  # The receiver has taken this packet.

    @rule
    def receive(self):
        self.received <+ (d.number for d in self.data if d.number == len(self.received))
        self.ack <~ (("sender", len(self.received) + len(self.data(number=len(self.received)))) for _ in self.data)


class AcksGaps(Receiver):
    """A mistake: the receiver also confirms a packet after a gap."""

    @rule
    def receive(self):
        self.received <+ (d.number for d in self.data if d.number == len(self.received))
        self.ack <~ (("sender", d.number + 1) for d in self.data)


def count(node: NodeView, name: str) -> int:
    """Return the value of one of the sender's counters."""
    return max((row.count for row in getattr(node, name)), default=0)


def go_back_n(packets: int, receiver: type[Receiver] = Receiver) -> Model:
    """Return the model in which the sender may send so many packets, each at any time."""
    model = Model("fifo", atomic=True, until_s=math.inf, delay_s=1, loss=6)
    model.add(Sender, "sender")
    model.add(receiver, "receiver")
    model.input("sender", "send", (True,), times=packets, when=lambda node: count(node, "sent") - count(node, "acked") < WINDOW)
    model.always("confirmed packets have arrived", lambda view: count(view["sender"], "acked") <= len(view["receiver"].received))
    model.sometimes("all are confirmed", lambda view: count(view["sender"], "acked") == packets)
    return model
