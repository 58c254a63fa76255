"""Two replicas keep data in memory, and one that restarts copies it from the other. The writer counts an ack from before a restart.

Needs: a write has reached only one replica. That replica crashes and recovers from the other before the write arrives there.
The repair: each ack says which start of the other replica its sender knows, and the writer discards acks from earlier starts.
Source: Michael, Ports, Sharma and Szekeres, "Recovering Shared Objects Without Stable Storage" (DISC 2017), on crash vectors.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    write = channel("@to, item: int")  # the writer asks a replica to keep the item
    ack = channel("@to, replica, item: int, start: int, peer_start: int")  # the replica has it; the starts are its crash vector
    beat = periodic(0.2)


class Replica(Wire):
    recover = channel("@to, start: int")  # a replica that has restarted asks for the data
    state = channel("@to, start: int, items: tuple")  # all data, as the answer to that start
    starts = table("number: int", durable=True)  # one start of this replica; nothing else is on disk
    peer = table("-> start: int", default=1)  # the latest known start of the other replica
    serving = table("replica")  # this replica is new, or has recovered
    data = table("item: int")  # this replica has the item

    @bootstrap
    def start(self):
        self.starts <+ (len(self.starts) + 1,)
        self.serving <+ (name for name in "ab" if name == self.me and not self.starts)

    @rule
    def store(self):
        self.data <= (w.item for w in self.write if self.serving)
        self.ack <~ (("writer", self.me, w.item, len(self.starts), self.peer.start) for w in self.write if self.serving)

    @rule
    def recovery(self):
        other = "b" if self.me == "a" else "a"
        self.recover <~ ((other, len(self.starts)) for _ in self.beat if not self.serving)
        self.peer <+- (agg.max(r.start) for r in self.recover if r.start > self.peer.start)
        self.state <~ ((other, r.start, tuple(sorted(d.item for d in self.data))) for r in self.recover if self.serving)
        self.data <+ (item for s in self.state if s.start == len(self.starts) for item in s.items)
        self.serving <+ (self.me for s in self.state if s.start == len(self.starts))


class Buggy(Wire):
    put = interface.input("item: int")  # a client writes the item
    pending = table("item: int", durable=True)  # the write is not complete
    acks = table("item: int, replica, start: int, peer_start: int")  # an ack that has arrived
    counted = scratch("item: int, replica")  # the writer believes that the replica has the item
    complete = table("item: int", durable=True)  # the client was told that both replicas have the item

    @rule
    def replicate(self):
        self.pending <+ self.put
        self.write <~ ((to, p.item) for p in self.put for to in "ab")
        self.write <~ ((to, p.item) for _ in self.beat for p in self.pending for to in "ab" if (p.item, to) not in self.counted)
        self.acks <= ((a.item, a.replica, a.start, a.peer_start) for a in self.ack)
        self.complete <= (p.item for p in self.pending if len(self.counted(item=p.item)) == 2)
        self.pending <- (p for p in self.pending if p.item in self.complete)

    @rule
    def count_acks(self):
        self.counted <= ((a.item, a.replica) for a in self.acks)


class Repaired(Buggy):
    @rule
    def count_acks(self):
        self.counted <= ((a.item, a.replica) for a in self.acks
                         if not any(o.replica != a.replica and o.peer_start > a.start for o in self.acks(item=a.item)))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtCJjlZKKcovUNKJViovyixJLVLSUUpS0jGM1SkpKk2NBQonFyUWZ4DkE4FSJZnJ2Uo6xkBxAz0DUx2oZCxIHTZjjKDGxMYCAM0QIIA"


def scenario(sim, program):
    writer = sim.add(program, "writer")
    replicas = [sim.add(Replica, name) for name in "ab"]

    def missing_writes():
        complete = [row.item for row in writer.complete] if writer.up else []
        serving = [replica for replica in replicas if replica.up and len(replica.serving)]
        return [(replica.address, item) for replica in serving for item in complete if item not in replica.data]

    sim.always(missing_writes)
    for number in spread(sim, 12, 6):
        if writer.up:
            writer.put.insert(number)
    sim.must(lambda: list(writer.pending), within_s=20, name="all writes complete")
