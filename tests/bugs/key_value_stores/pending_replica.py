"""While a new node replaces one of three replicas, a coordinator writes to all four, but still waits for only two answers (Cassandra).

Two of four nodes need not be a majority of the old replicas, or of the new ones. So a quorum read can miss an acknowledged write.

Needs: during a move, a write is lost or late on its way to two nodes that are both old replicas, or both new ones.
The repair waits for one more answer while a node is joining.
Source: "Number of replicas required does not match the CL being used", https://support.datastax.com/hc/en-us/articles/360000776006
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

NODES = "abcd"


class Wire(Bloom):
    write = channel("@to, version: int, item: int")  # the node must store the item; the version is that of the ring
    written = channel("@to, sender, version: int, item: int")  # the sender has stored the item
    stream = channel("@to, version: int, joining")  # the leaving node must send its data to the joining one
    snapshot = channel("@to, version: int, items: tuple")  # that data
    streamed = channel("@to, version: int")  # the joining node has stored it


class Storage(Wire):
    data = table("item: int", durable=True)  # this node stores the item

    @rule
    def store(self):
        self.data <= (w.item for w in self.write)
        self.written <~ (("coordinator", self.me, w.version, w.item) for w in self.write)
        self.snapshot <~ ((s.joining, s.version, tuple(sorted(d.item for d in self.data))) for s in self.stream)
        self.data <= (item for s in self.snapshot for item in s.items)
        self.streamed <~ (("coordinator", s.version) for s in self.snapshot)


class Buggy(Wire):
    rebuild_s = param(0.8)  # how long a joining node needs to index the streamed data
    put = interface.input("item: int")  # a client writes an item
    replace = interface.input("node")  # an operator moves the replica of this node to the spare node
    beat = periodic(0.2)
    # All nodes but the spare are replicas. During a move, `leaving` names the replica that the spare replaces.
    ring = table("-> version: int, spare, leaving", default=(0, "d", None), durable=True)
    loaded = table("version: int -> at: float")  # when the joining node of this version had the snapshot
    answer = table("version: int, item: int, node")  # the node has stored the write
    acked = table("item: int", durable=True)  # the coordinator told the client that a quorum has the item
    needed = scratch("-> answers: int")  # so many nodes must store a write

    @rule
    def count_quorum(self):
        self.needed <= (2,)

    @rule
    def coordinate(self):
        version = self.ring.version
        self.write <~ ((node, version, p.item) for p in self.put for node in NODES
                       if node != self.ring.spare or self.ring.leaving is not None)
        self.answer <= ((w.version, w.item, w.sender) for w in self.written)
        self.acked <= (w.item for w in self.written
                       if w.version == version and len(self.answer(version=w.version, item=w.item)) >= self.needed.answers)

    @rule
    def move(self):
        version = self.ring.version
        spare = self.ring.spare
        leaving = self.ring.leaving
        self.ring <+- ((version + 1, spare, agg.min(r.node)) for r in self.replace if leaving is None and r.node != spare)
        self.stream <~ ((leaving, version, spare) for _ in self.beat if leaving is not None and version not in self.loaded)
        self.loaded <+ ((s.version, self.now) for s in self.streamed if s.version not in self.loaded)
        self.ring <+- ((version + 1, leaving, None) for _ in self.beat for l in self.loaded
                       if l.version == version and self.now - l.at > self.rebuild_s)


class Repaired(Buggy):
    @rule
    def count_quorum(self):
        self.needed <= (2 if self.ring.leaving is None else 3,)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNp9UV0LwjAM_C99LtImXdf-lpGHue1BECtlIv57U4aSFPHxLpe7fEzoXLDTZNY6P42dPFl0ZL8YyHoBUcNANuUDlztjs5RS18tt3ks11pxNU-_1sYmeQVtEDUeyIwqcddnzbKiINpFs8OwPEsdewJZREuB0BrQbSMx2WVpC6AQcGRTRLQWJ7xTlGZ12aCvhIAnsBBwZ5QzYRSAfLsrHYepexcUQJNG9tm2AcsjQIo7M7Tq_fr-XXd3JOfB--KNcPkqMMOZERG_gFLNW"


def scenario(sim, program):
    coordinator = sim.add(program, "coordinator")
    nodes = [sim.add(Storage, name) for name in NODES]

    @sim.always
    def every_quorum_has_all_acknowledged_writes():
        if not coordinator.up:
            return True
        spare = next((row.spare for row in coordinator.ring), "d")
        stores = [set(node.data) for node in nodes if node.up and node.address != spare]
        return [row for row in coordinator.acked if sum(row not in store for store in stores) >= 2]

    for number in spread(sim, 20, 8):
        wants_a_move = sim.chance(0.2)
        node = sim.choose(NODES)
        if coordinator.up and wants_a_move:
            coordinator.replace.insert(node)
        elif coordinator.up:
            coordinator.put.insert(number)
    sim.run(for_s=1)
