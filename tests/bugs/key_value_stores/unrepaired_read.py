"""A quorum read returns the newest version that it sees, without writing it to a majority first. A later read can return an older one.

Needs: a write reaches only one of three replicas. One read includes that replica, and a later read misses it, before the next write.
The repair is a blocking read repair: a read returns only when a majority has its version.
Source: "Read repair" in the manual of Cassandra, on monotonic quorum reads
(https://cassandra.apache.org/doc/latest/operating/read_repair.html).
"""

from bloompy import Bloom, agg, channel, interface, invariant, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

REPLICAS = ("r1", "r2", "r3")


class Wire(Bloom):
    store = channel("@to, version: int")  # the replica must keep this version, unless it has a newer one
    query = channel("@to, no: int, at_least: int")  # a read asks for the replica's version, after raising it to `at_least`
    answer = channel("@to, no: int, replica, version: int")  # the replica has this version on disk


class Replica(Wire):
    kept = table("-> version: int", default=0, durable=True)  # the newest version of the register
    offered = scratch("version: int")  # a version that arrives now

    @rule
    def serve(self):
        self.offered <= (s.version for s in self.store)
        self.offered <= (q.at_least for q in self.query)
        self.kept <+- (agg.max(o.version) for o in self.offered if o.version > self.kept.version)
        self.answer <~ (("coordinator", q.no, self.me, max(self.kept.version, q.at_least)) for q in self.query)


class Buggy(Wire):
    write = interface.input("version: int")  # a client writes a version; the coordinator does not retry
    read = interface.input("no: int")  # a client reads
    reading = table("no: int -> began: float")  # this read has not returned yet
    answered = table("no: int, replica, version: int")  # a replica's answer to a read
    newest = table("no: int -> version: int")  # the newest version among the first majority of answers
    returned = table("no: int -> version: int, began: float, ended: float", durable=True)  # a client got this; only for the invariant
    ready = scratch("no: int -> version: int")  # this read returns now

    @rule
    def coordinate(self):
        self.store <~ ((to, w.version) for w in self.write for to in REPLICAS)
        self.reading <+ ((r.no, self.now) for r in self.read)
        self.query <~ ((to, r.no, 0) for r in self.read for to in REPLICAS)
        self.answered <= ((a.no, a.replica, a.version) for a in self.answer)
        self.newest <+ ((r.no, max(a.version for a in self.answered(no=r.no))) for r in self.reading
                        if r.no not in self.newest and len({a.replica for a in self.answered(no=r.no)}) >= 2)
        self.returned <+ ((r.no, r.version, self.reading[r.no].began, self.now) for r in self.ready)
        self.reading <- (r.no for r in self.ready)

    @rule
    def finish(self):
        self.ready <= (n for n in self.newest if n.no in self.reading)

    @invariant
    def reads_never_go_back(self):
        ((x.no, y.no) for x in self.returned for y in self.returned if x.ended < y.began and x.version > y.version)


class Repaired(Buggy):
    repairing = table("no: int")  # this read has sent its version to the replicas

    @rule
    def finish(self):
        waiting = (n for n in self.newest if n.no in self.reading)
        self.ready <= (w for w in waiting if len({a.replica for a in self.answered(no=w.no) if a.version >= w.version}) >= 2)
        short = (w for w in waiting if w.no not in self.ready and w.no not in self.repairing)
        self.query <~ ((to, s.no, s.version) for s in short for to in REPLICAS)
        self.repairing <+ (s.no for s in short)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNp9i0EKgDAQxP4y50GsVT-z7KFUwSJYWSt-3yqePYYk0lME0cKxgAJzIEqKK-iU4pqWn9SKmCxcNRv1tRXz_lwxZ5vSFkq2ulsHemWxc_6JPDh8keoNklgpdQ"


def scenario(sim, program):
    coordinator = sim.add(program, "coordinator")
    for name in REPLICAS:
        sim.add(Replica, name)
    for number in spread(sim, 24, 6):
        writes = sim.chance(0.3)
        if coordinator.up:
            (coordinator.write if writes else coordinator.read).insert(number + 1)
    sim.run(for_s=1)
