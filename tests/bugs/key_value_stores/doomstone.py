"""A store counts the versions of each key from 1, also after it has removed the key's tombstone. An old tombstone then beats a new value.

Needs: a replica misses the removal of a tombstone, and a client writes the key again before the replica has caught up. A copy of the
tombstone that arrives very late does the same.
The repair: the coordinator takes versions from one durable counter, so it never uses a version twice.
Source: Riak KV pull request 1094, https://github.com/basho/riak_kv/pull/1094
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

REPLICAS = ("a", "b")
TOMBSTONE = -1


class Wire(Bloom):
    copy = channel("@to, sender, key, version: int, value: int")  # anti-entropy: the sender has this row
    reap = channel("@to, key, version: int")  # the replica must remove this version
    beat = periodic(0.2)
    data = table("key -> version: int, value: int", default=(0, TOMBSTONE), durable=True)  # the newest version of a key
    newer = scratch("key, version: int, value: int")  # the newest copy of this tick, if it beats the stored row

    @rule
    def compare(self):
        self.newer <= ((c.key, c.version, agg.max(c.value)) for c in self.copy
                       if c.version > self.data[c.key].version and c.version == max(o.version for o in self.copy(key=c.key)))


class Replica(Wire):
    @rule
    def replicate(self):
        self.copy <~ (("coordinator", self.me, d.key, d.version, d.value) for _ in self.beat for d in self.data)
        self.data <+- self.newer
        self.data <- (d for r in self.reap for d in self.data(key=r.key, version=r.version))


class Buggy(Wire):
    grace_s = param(0.5)
    write = interface.input("no: int, key, value: int")  # a client sets a key, or deletes it with the value TOMBSTONE
    last = table("key -> value: int, at: float", durable=True)  # the last write of a key
    confirmed = table("key, replica, version: int")  # this replica has the tombstone
    numbered = scratch("key -> version: int")  # the version that a write of this tick gets

    @rule
    def coordinate(self):
        latest = (w for w in self.write if w.no == max(o.no for o in self.write(key=w.key)))
        self.data <+- ((w.key, self.numbered[w.key].version, w.value) for w in latest)
        self.last <+- ((w.key, w.value, self.now) for w in latest)
        self.copy <~ ((to, self.me, d.key, d.version, d.value) for _ in self.beat for d in self.data for to in REPLICAS)
        self.data <+- (n for n in self.newer if n.key in self.data and not self.write(key=n.key))

    @rule
    def remove_tombstones(self):
        self.confirmed <= ((c.key, c.sender, c.version) for c in self.copy if self.data(key=c.key, version=c.version, value=TOMBSTONE))
        due = (d for c in self.copy for d in self.data(key=c.key, value=TOMBSTONE)
               if len(self.confirmed(key=d.key, version=d.version)) == len(REPLICAS) and self.now - self.last[d.key].at > self.grace_s)
        self.data <- due
        self.confirmed <- (c for d in due for c in self.confirmed(key=d.key))
        self.reap <~ ((to, d.key, d.version) for d in due for to in REPLICAS)
        self.reap <~ ((c.sender, c.key, c.version) for c in self.copy if c.key not in self.data)

    @rule
    def number(self):
        self.numbered <= ((w.key, self.data[w.key].version + 1) for w in self.write)

    @invariant
    def each_key_has_its_last_write(self):
        ((l.key, l.value) for l in self.last if self.data[l.key].value != l.value)


class Repaired(Buggy):
    counter = table("-> version: int", default=0, durable=True)  # the greatest version that any key has had

    @rule
    def number(self):
        self.numbered <= ((w.key, self.counter.version + 1) for w in self.write)
        self.counter <+- (n.version for n in self.numbered)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNi7EKgDAMBf8l86O02n5NyBCsQ5dGQsTft24uB8dxXMBMl3qMGDYJnAW8p4qaMpgOM-9japjTCqSL4fcpn3TXZx1bFZS_N0HLIvICToAcXw"


def scenario(sim, program):
    coordinator = sim.add(program, "coordinator")
    for name in REPLICAS:
        sim.add(Replica, name)
    for number in spread(sim, 20, 8):
        key = sim.choose("xy")
        value = TOMBSTONE if sim.chance(0.4) else number
        if coordinator.up:
            coordinator.write.insert((number, key, value))
    sim.run(for_s=1)
