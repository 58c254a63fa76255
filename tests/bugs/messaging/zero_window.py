"""A sender whose window is closed waits for the receiver to open it, but nobody resends the message that opens it (TCP).

Needs: the buffer of the receiver is full, all segments are acknowledged, and the window update after the next read is lost.
The repair is the persist timer: a sender with data and a closed window keeps probing the receiver.
Source: "TCP Persist Timer", lecture slides of Rensselaer Polytechnic Institute, http://www.ecse.rpi.edu/Courses/S98/35696/i09_tcp/tsld003.htm
"""

from bloompy import Bloom, agg, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

BUFFER_SEGMENTS = 4


class Wire(Bloom):
    segment = channel("@to, number: int")  # a piece of the stream; the numbers begin at 0
    ack = channel("@to, received: int, limit: int")  # the receiver has all segments below `received`, and room for those below `limit`


class Receiver(Wire):
    read = periodic(0.7)  # the application empties the buffer
    stream = table("-> received: int", default=0, durable=True)  # how many segments have arrived in order
    application = table("-> consumed: int", default=0, durable=True)  # how many segments the application has read

    @rule
    def receive(self):
        limit = self.application.consumed + BUFFER_SEGMENTS
        accepted = (s.number for s in self.segment if s.number == self.stream.received and s.number < limit)
        self.stream <+- (a.number + 1 for a in accepted)
        self.ack <~ (("sender", self.stream.received + len(accepted), limit) for _ in self.segment)

    @rule
    def open_window(self):
        received = self.stream.received
        self.ack <~ (("sender", received, received + BUFFER_SEGMENTS) for _ in self.read if received > self.application.consumed)
        self.application <+- (received for _ in self.read if received > self.application.consumed)


class Buggy(Wire):
    write = interface.input("number: int")  # the application writes this segment
    retransmit = periodic(0.2)
    stream = table("-> written: int", default=0, durable=True)  # how many segments the application has written
    peer = table("-> received: int, limit: int", default=(0, BUFFER_SEGMENTS), durable=True)  # the greatest numbers of all acks

    @rule
    def send(self):
        self.stream <+- (agg.max(w.number + 1) for w in self.write)
        self.peer <+- ((agg.max(max(a.received, self.peer.received)), agg.max(max(a.limit, self.peer.limit))) for a in self.ack)
        self.segment <~ (("receiver", a.received) for a in self.ack
                         if a.received > self.peer.received and a.received < min(self.stream.written, a.limit))
        self.segment <~ (("receiver", self.peer.received) for _ in self.retransmit
                         if self.peer.received < min(self.stream.written, self.peer.limit))


class Repaired(Buggy):
    @rule
    def probe(self):
        self.segment <~ (("receiver", self.peer.received) for _ in self.retransmit
                         if self.peer.limit <= self.peer.received and self.peer.received < self.stream.written)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqFkDsOAzEIRO_imsL477NYFFHWxTZJ5PyuHyytVrAptvMbwDPQvLUeWjPLuHwNNCQohWBnR-AF8ttv5fuD2Yx-7eunDwPm2W_LfPDIa7y7mAoEKDASBIGJ5siOmRPkE4vyZ1E5WBWMVv-KqE2RN6lKOIREThmzFJI-BXKxRimUQwPnKVbe0uoGx35JCTOU9HRhbkH0A6Xkeng"


def scenario(sim, program):
    sender = sim.add(program, "sender")
    receiver = sim.add(Receiver, "receiver")
    written = 0
    for _ in spread(sim, 12, 8):
        size = sim.integer(1, 4)
        if sender.up:
            sender.write.insert(*range(written, written + size))
            written += size

    def the_application_has_read_everything():
        return sum(row.consumed for row in receiver.application) == sum(row.written for row in sender.stream)

    sim.must(the_application_has_read_everything, within_s=40)
