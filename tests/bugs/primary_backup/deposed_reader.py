"""A primary answers reads from its own copy for as long as its map says that it is the primary.

In epoch 0, "a" is the primary and "b" its replica. If the monitor marks "a" down, "b" goes on alone in epoch 1.

Needs: a partition separates the primary and one client from the rest. After the failover the other client writes, and then the first reads.
The repair: the primary needs a read lease, which ends before the monitor can mark it down.
Source: "Preventing Stale Reads", https://docs.ceph.com/en/squid/dev/osd_internals/stale_read/.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

GRACE_S = 0.6
LEASE_S = 0.8 * GRACE_S


class Wire(Bloom):
    beacon = channel("@to, sender, sent: float")  # the sender is alive, and asks for the map
    osd_map = channel("@to, epoch: int, sent: float")  # the answer to the beacon of that time
    write = channel("@to, client, version: int")  # the object gets this version, unless it has a higher one
    written = channel("@to, version: int")  # the write is complete
    read = channel("@to, client, number: int")  # the client asks for the version of the object
    value = channel("@to, number: int, version: int")  # the answer to that read
    current = table("-> epoch: int", default=0, durable=True)  # the newest map that this node knows


class Monitor(Wire):
    primary = table("-> heard: float")  # the time of the last beacon of "a"

    @bootstrap
    def start(self):
        self.primary <+ (self.now,)

    @rule
    def watch(self):
        self.primary <+- (self.now for _ in self.beacon(sender="a"))
        self.current <+- (1 for _ in self.beacon(sender="b") if not self.beacon(sender="a") and self.now - self.primary.heard > GRACE_S)
        self.osd_map <~ ((b.sender, self.current.epoch, b.sent) for b in self.beacon)


class Subscriber(Wire):
    beat = periodic(0.2)

    @rule
    def follow_the_map(self):
        self.beacon <~ (("monitor", self.me, self.now) for _ in self.beat)
        self.current <+- (m.epoch for m in self.osd_map if m.epoch > self.current.epoch)


class Client(Subscriber):
    put = interface.input("version: int")  # the application writes
    get = interface.input("number: int")  # the application reads

    @rule
    def send(self):
        self.write <~ (("ab"[self.current.epoch], self.me, p.version) for p in self.put)
        self.read <~ (("ab"[self.current.epoch], self.me, g.number) for g in self.get)


class Buggy(Subscriber):
    replicate = channel("@to, client, version: int")  # the primary passes a write to its replica
    replicated = channel("@to, client, version: int")  # the replica has stored it
    stored = table("version: int", durable=True)  # this node has stored the write
    readable = scratch("osd")  # this node answers reads in this tick

    @rule
    def serve(self):
        epoch = self.current.epoch
        self.replicate <~ (("b", w.client, w.version) for w in self.write if self.me == "a" and epoch == 0)
        self.stored <= (r.version for r in self.replicate if epoch == 0)
        self.replicated <~ (("a", r.client, r.version) for r in self.replicate if epoch == 0)
        self.stored <= (r.version for r in self.replicated)
        self.written <~ ((r.client, r.version) for r in self.replicated)
        self.stored <= (w.version for w in self.write if self.me == "b" and epoch == 1)
        self.written <~ ((w.client, w.version) for w in self.write if self.me == "b" and epoch == 1)
        self.value <~ ((r.client, r.number, max((s.version for s in self.stored), default=-1)) for r in self.read if self.readable)

    @rule
    def allow_reads(self):
        self.readable <= (self.me for _ in self.read if self.me == "ab"[self.current.epoch])


class Repaired(Buggy):
    lease = table("-> until: float", default=0.0)  # the monitor will not mark "a" down before this time

    @rule
    def allow_reads(self):
        self.lease <+- (agg.max(m.sent + LEASE_S) for m in self.osd_map if m.epoch == 0 and m.sent + LEASE_S > self.lease.until)
        self.readable <= (self.me for _ in self.read
                          if self.me == "ab"[self.current.epoch] and (self.me == "b" or self.now < self.lease.until))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNi80KgDAMg98l5yJbBX2Y0kP9g4FuMge-vt3NQ0K-hEggEdxWW2qpZJAEdQ0j8cAkMBDWCO-w9MhuV8mplerlYeezax-3aq-feVKKf547q37-XB20"


def scenario(sim, program):
    written = {-1}  # the versions whose writes are complete
    expected = {}  # for each read, the highest of them when it began
    answers = []

    def record(client):
        client.written.on_insert(lambda row: written.add(row.version))
        client.value.on_insert(answers.append)

    def stale_reads():
        return [answer for answer in answers if answer.version < expected[answer.number]]

    sim.add(Monitor, "monitor")
    for name in "ab":
        sim.add(program, name)
    clients = [sim.add(Client, name, setup=record) for name in ("c1", "c2")]
    sim.always(stale_reads)
    for number in spread(sim, 30, 5):
        client, writes = sim.choose(clients), sim.chance(0.5)
        if client.up and writes:
            client.put.insert(number)
        elif client.up:
            expected[number] = max(written)
            client.get.insert(number)
    sim.run(for_s=0.5)
