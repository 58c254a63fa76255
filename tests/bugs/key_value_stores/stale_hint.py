"""A coordinator keeps hints for a replica that it takes to be down. The replica applies a hint without comparing versions.

Needs: a key is written while the replica is out, and again after its return, before the hints are handed over.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    alive = channel("@to, sender")
    write = channel("@to, key, version: int")
    handoff = channel("@to, key, version: int")
    handed = channel("@to, sender, key, version: int")


class Coordinator(Wire):
    suspect_s = param(0.5)
    put = interface.input("key, version: int")
    replay = periodic(0.5)
    heard = table("replica -> at: float")
    hint = table("replica, key, version: int", durable=True)

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def coordinate(self):
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.write <~ ((h.replica, p.key, p.version) for p in self.put for h in self.heard if self.now - h.at <= self.suspect_s)
        self.hint <+ ((h.replica, p.key, p.version) for p in self.put for h in self.heard if self.now - h.at > self.suspect_s)
        self.handoff <~ ((h.replica, h.key, agg.max(h.version)) for _ in self.replay for h in self.hint
                         if self.now - self.heard[h.replica].at <= self.suspect_s)
        self.hint <- (h for d in self.handed for h in self.hint(replica=d.sender, key=d.key) if h.version <= d.version)


class Repaired(Wire):
    beat = periodic(0.2)
    data = table("key -> version: int", default=-1, durable=True)
    ever = table("key, version: int", durable=True)  # only for the invariant
    taken = scratch("key, version: int")

    @rule
    def store(self):
        self.alive <~ (("c", self.me) for _ in self.beat)
        self.taken <= ((w.key, w.version) for w in self.write if w.version > self.data[w.key].version)
        self.data <+- ((t.key, agg.max(t.version)) for t in self.taken)
        self.ever <= self.data
        self.handed <~ (("c", self.me, h.key, h.version) for h in self.handoff)

    @rule
    def take_hints(self):
        self.taken <= ((h.key, h.version) for h in self.handoff if h.version > self.data[h.key].version)

    @invariant
    def no_key_goes_back(self):
        (d for d in self.data for e in self.ever(key=d.key) if e.version > d.version)


class Buggy(Repaired):
    @rule
    def take_hints(self):
        self.taken <= ((h.key, h.version) for h in self.handoff)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()


def scenario(sim, program):
    coordinator = sim.add(Coordinator, "c")
    for name in "ab":
        sim.add(program, name)
    for number in spread(sim, 16, 8):
        key = sim.choose("xyz")
        if coordinator.up:
            coordinator.put.insert((key, number))
    sim.run(for_s=1)
