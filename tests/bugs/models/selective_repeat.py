"""Selective repeat, a sliding window (Kurose and Ross, Computer Networking, 3.4.4).

The sender has at most WINDOW packets outstanding, and resends each until it is acknowledged. The receiver acknowledges each
packet by itself, keeps those that come early, and delivers them in order. Sequence numbers do not wrap.

The bug: the receiver ignores every packet outside its window. It must acknowledge those below the window once more.

The run: packet 0 is delivered, and its acknowledgement is lost. The sender resends it forever, so its window never moves,
and packet WINDOW is never sent. With no more than WINDOW packets, all are delivered nonetheless.
"""
from bloompy import Bloom, channel, interface, periodic, rule, table

WINDOW = 2
OPTIONS = {}


def first_gap(numbers):
    return min(set(range(len(numbers) + 1)) - set(numbers))


class Buggy(Bloom):
    __batch__ = "message"

    write = interface.input("text")                         # the application hands the sender a text
    packet = channel("@to, no, text")                       # a text with its sequence number
    ack = channel("@to, no")                                # the receiver has this one packet
    beat = periodic(0.2)                                    # time to send what is outstanding
    outbox = table("no -> text", durable=True)              # sender: a text that was written
    acked = table("no", durable=True)                       # sender: this packet was acknowledged
    inbox = table("no -> text", durable=True)               # receiver: a packet; those before the first gap are delivered

    def acknowledges(self, no, base):
        return base <= no < base + WINDOW

    @rule
    def send(self):
        base = first_gap([a.no for a in self.acked])
        for w in self.write:
            self.outbox <+ (len(self.outbox), w.text)
        for _ in self.beat:
            self.packet <~ (("receiver", o.no, o.text) for o in self.outbox if o.no < base + WINDOW and o.no not in self.acked)
        self.acked <+ (a.no for a in self.ack)

    @rule
    def receive(self):
        base = first_gap([i.no for i in self.inbox])
        for p in self.packet:
            if base <= p.no < base + WINDOW:
                self.inbox <+ (p.no, p.text)
            if self.acknowledges(p.no, base):
                self.ack <~ ("sender", p.no)


class Repaired(Buggy):
    def acknowledges(self, no, base):
        return no < base + WINDOW


def describe(model, program):
    model.add(program, "sender")
    model.add(program, "receiver")
    model.input("sender", "write", ("text",), times=3, optional=True)
    model.timeouts()
    model.eventually_always("all is delivered", lambda view: set(view["sender"].outbox) == set(view["receiver"].inbox))
