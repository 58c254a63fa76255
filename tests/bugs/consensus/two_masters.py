"""A master needs the support of one of the two other nodes. But a node supports a second master while it still supports the first.

Needs: a node stops hearing the master and asks for support. It reaches the third node, which still follows the master. A partial
partition does that, and so does the end of an outage, if the node asks before it hears the master again.
The repair lets a node support one master at a time, until its lease has expired.
Source: Elasticsearch, "minimum_master_nodes does not prevent split-brain if splits are intersecting",
https://github.com/elastic/elasticsearch/issues/2488. The leases are not from there: they keep the repaired protocol short.
"""

from bloompy import Bloom, agg, channel, interface, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

LEASE_S = 0.9


class Repaired(Bloom):
    create = interface.input("index: int")  # a client creates this index; only a master takes the request
    ask = channel("@to, sender, is_master: bool, at: float, indices: tuple")  # the sender wants support, and publishes its indices
    support = channel("@to, at: float")  # the sender supports the receiver for a lease from the time of that request
    beat = periodic(0.2)
    promise = table("-> node, until: float", default=("a", LEASE_S), durable=True)  # the node supports this node, which may be itself
    office = table("-> until: float", default=0.0)  # the node is the master until this time
    created = table("index: int", durable=True)  # the cluster state has this index
    eligible = scratch("node")  # the node may support this one
    chosen = scratch("node")  # it does so in this tick

    @rule
    def campaign(self):
        is_candidate = self.promise.node == self.me or self.promise.until < self.now
        asking = (self.now for _ in self.beat if is_candidate and not self.chosen)
        self.promise <+- ((self.me, 0.0) for _ in asking if self.promise.node != self.me)
        self.ask <~ ((to, self.me, self.office.until > self.now, self.now, tuple(sorted(c.index for c in self.created)))
                     for _ in asking for to in "abc" if to != self.me)
        # A node that has yielded asks again only after a whole lease, so late support for its earlier requests has expired by then.
        self.office <+- (agg.max(s.at + LEASE_S) for s in self.support
                         if self.promise.node == self.me and not self.chosen and s.at + LEASE_S > self.office.until)
        self.created <+ (c for c in self.create if self.office.until > self.now)

    @rule
    def vote(self):
        self.eligible <= (a.sender for a in self.ask
                          if self.promise.node != self.me and (a.sender == self.promise.node or self.promise.until < self.now))
        # A candidate yields to a master, and to a candidate with a lower name.
        self.eligible <= (a.sender for a in self.ask if self.promise.node == self.me and (a.is_master or a.sender < self.me))
        self.chosen <= (agg.min(e.node) for e in self.eligible if self.office.until <= self.now)
        self.promise <+- ((c.node, self.now + LEASE_S) for c in self.chosen)
        self.support <~ ((a.sender, a.at) for a in self.ask if a.sender in self.chosen)
        self.created <+ (index for a in self.ask if a.sender in self.chosen for index in a.indices)


class Buggy(Repaired):
    @rule
    def support_everyone(self):
        self.support <~ ((a.sender, a.at) for a in self.ask if self.promise.node != self.me)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNzEsKhEAQA9C7ZB2arm6Z8S5FLcrPgCCjqCDe3lZcuMsLIRqpitmXbdiG6Q9qNKoEYQqZigaFcBBtST8f196uplt8L2Mxps_LyfitXs5GqW_"
    "3ox94rhpQyjKGmM3sBKxyJJk"
)


def scenario(sim, program):
    for name in "abc":
        sim.add(program, name)

    @sim.always
    def at_most_one_master():
        return len([node for node in sim.up if any(office.until > sim.now for office in node.office)]) <= 1

    for number in spread(sim, 6, 7):
        for node in sim.up:
            node.create.insert(number)
    sim.run(for_s=0.5)
