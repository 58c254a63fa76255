"""When the primary of a shard is out, the master promotes the other copy, even if that copy has missed acknowledged writes.

Needs: one copy is out while the other takes writes alone. Then the other is out, and the first returns before it can catch up.
The repair: the master promotes only a copy that is in sync, and otherwise waits.
Source: Elasticsearch issue 14671, https://github.com/elastic/elasticsearch/issues/14671
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def other(name):
    return "b" if name == "a" else "a"


class Wire(Bloom):
    alive = channel("@to, sender, version: int")  # a copy reports which routing it has
    announce = channel("@to, version: int, primary, replica")  # the master sends a newer routing
    recovered = channel("@to, version: int")  # under this routing, the replica has caught up
    # The replica is "out", "recovering" or "in sync". The primary waits for it unless it is out.
    routing = table("-> version: int, primary, replica", default=(0, "a", "in sync"), durable=True)


class Copy(Wire):
    put = interface.input("item")  # a client writes an item
    replicate = channel("@to, version: int, log: tuple")  # the primary sends all its items
    replicated = channel("@to, version: int, size: int")  # the replica has stored so many of them
    beat = periodic(0.2)
    data = table("-> version: int, log: tuple", default=(0, ()), durable=True)  # the items, and the routing when they last changed
    acked = table("item", durable=True)  # this node has acknowledged the write

    @rule
    def follow_master(self):
        self.alive <~ (("master", self.me, self.routing.version) for _ in self.beat)
        self.routing <+- ((a.version, a.primary, a.replica) for a in self.announce
                          if a.version > self.routing.version and a.version == max(o.version for o in self.announce))

    @rule
    def lead(self):
        version = self.routing.version
        leads = self.routing.primary == self.me
        self.data <+- ((version, self.data.log + tuple(sorted(p.item for p in self.put))) for _ in self.put if leads)
        self.replicate <~ ((other(self.me), version, self.data.log) for _ in self.beat if leads and self.routing.replica != "out")
        confirmed = (r for r in self.replicated if r.version == version)
        self.acked <= (item for r in confirmed for item in self.data.log[: r.size])
        self.acked <= (p.item for p in self.put if leads and self.routing.replica == "out")
        self.recovered <~ (("master", version) for _ in confirmed if self.routing.replica == "recovering")

    @rule
    def follow_primary(self):
        valid = (r for r in self.replicate if r.version == self.routing.version)
        self.data <+- ((r.version, agg.max(r.log)) for r in valid if (r.version, len(r.log)) > (self.data.version, len(self.data.log)))
        self.replicated <~ ((other(self.me), r.version, len(r.log)) for r in valid)

    @invariant(scope="cluster")
    def the_newest_primary_has_what_was_acknowledged(self):
        ((a.item, r.at_node) for a in self.acked for r in self.routing
         if r.at_node == r.primary and a.at_node != r.at_node and not any(o.version > r.version for o in self.routing)
         and not any(a.item in d.log for d in self.data(at_node=r.at_node)))


class Buggy(Wire):
    timeout_s = param(0.6)
    heard = table("name -> at: float")  # when the master last heard from a copy
    silent = scratch("name")  # this copy is not responding, although the other one is
    promotable = scratch("name")  # this copy may become the primary

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def watch(self):
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.silent <= (h.name for _ in self.alive for h in self.heard
                        if not self.alive(sender=h.name) and self.now - h.at > self.timeout_s)
        self.announce <~ ((a.sender, self.routing.version, self.routing.primary, self.routing.replica)
                          for a in self.alive if a.version < self.routing.version)

    @rule
    def route(self):
        version = self.routing.version
        primary = self.routing.primary
        replica = self.routing.replica
        self.routing <+- ((version + 1, p.name, "out") for p in self.promotable if primary in self.silent)
        self.routing <+- ((version + 1, primary, "out") for s in self.silent if s.name != primary and replica != "out")
        self.routing <+- ((version + 1, primary, "recovering") for a in self.alive
                          if a.sender != primary and replica == "out" and not self.silent)
        self.routing <+- ((version + 1, primary, "in sync") for r in self.recovered if r.version == version and not self.silent)

    @rule
    def choose(self):
        self.promotable <= (a.sender for a in self.alive if a.sender != self.routing.primary)


class Repaired(Buggy):
    @rule
    def choose(self):
        self.promotable <= (a.sender for a in self.alive if a.sender != self.routing.primary and self.routing.replica == "in sync")


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)
WITNESS = "bloompy1:eNqLNrTQiY5WKkgsLU5V0olWSlTSMYjViTbQM9Ax1DOIBTKVkosSizNAcklKOkqZefHFlXnJSjqGYFWWOlDpWCAAACxuFbE"


def scenario(sim, program):
    sim.add(program, "master")
    copies = [sim.add(Copy, name) for name in "ab"]
    for number in spread(sim, 20, 7):
        for copy in copies:  # each request goes to both; only a primary takes it
            if copy.up:
                copy.put.insert(f"{copy.address}{number}")
    sim.run(for_s=0.5)
