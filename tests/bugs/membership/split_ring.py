"""The nodes of a Chord ring forget a neighbour that does not answer. After a partition, each side is a ring, and they never merge.

Needs: a partition that lasts until each node has timed out on its neighbours on the other side, one after another.
The repair keeps the lost neighbours in a passive list, and goes on contacting them.
Source: "Dealing with network partitions in structured overlay networks" (a summary of the paper, for the passive lists), and Amft and
Graffi, "A Tale of Many Networks: Splitting and Merging of Chord-like Overlays in Partitioned Networks", Future Internet 17(6), 2025.
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

RING = "abcd"
FOUNDER = "a"


def distance(start, end):
    """The number of steps from one node to another, clockwise."""
    return (RING.index(end) - RING.index(start)) % len(RING)


class Buggy(Bloom):
    timeout_s = param(0.6)
    join = interface.input("node")  # an operator adds this node to the ring
    stabilize = channel("@to, sender")  # the sender introduces itself, and asks for the neighbours of the receiver
    answer = channel("@to, sender, neighbours: tuple")  # the successor and the predecessor of the sender
    beat = periodic(0.25)
    member = table("node", durable=True)  # this node was told to join
    welcomed = table("node", durable=True)  # this node has had an answer from the ring
    peer = table("node", durable=True)  # a node that this one knows and takes to be alive
    asked = table("node -> since: float")  # a neighbour has not answered since this time
    successor = scratch("node")  # the nearest peer, clockwise
    neighbour = scratch("node")  # the successor or the predecessor
    heard = scratch("node")  # a message of this node arrives in this tick
    lost = scratch("node")  # a neighbour that times out in this tick

    @rule
    def enter(self):
        self.member <= self.join
        self.stabilize <~ ((FOUNDER, self.me) for _ in self.beat if self.member and not self.welcomed and self.me != FOUNDER)
        self.welcomed <+ (self.me for _ in self.answer)

    @rule
    def keep_ring(self):
        self.successor <= (agg.argmin(p.node, distance(self.me, p.node)) for p in self.peer)
        self.neighbour <= self.successor
        self.neighbour <= (agg.argmax(p.node, distance(self.me, p.node)) for p in self.peer)
        self.stabilize <~ ((n.node, self.me) for _ in self.beat for n in self.neighbour)
        self.answer <~ ((s.sender, self.me, tuple(sorted(n.node for n in self.neighbour))) for s in self.stabilize)
        self.heard <= (s.sender for s in self.stabilize)
        self.heard <= (a.sender for a in self.answer)
        self.peer <+ self.heard
        self.peer <+ (node for a in self.answer for node in a.neighbours if node != self.me)

    @rule
    def detect_failures(self):
        self.asked <+ ((n.node, self.now) for _ in self.beat for n in self.neighbour if n.node not in self.asked)
        self.asked <- (a for a in self.asked if a.node in self.heard or a.node not in self.neighbour)
        self.lost <= (a.node for _ in self.beat for a in self.asked if self.now - a.since > self.timeout_s and a.node not in self.heard)
        self.peer <- self.lost


class Repaired(Buggy):
    passive = table("node", durable=True)  # a neighbour that once timed out

    @rule
    def look_for_lost_nodes(self):
        self.passive <+ self.lost
        self.stabilize <~ ((p.node, self.me) for _ in self.beat for p in self.passive if p.node not in self.peer)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpdj8sKwyAQRf9l1oP4fnyLuDCmpZKQBJPS36-mgdouRrieuXDGC8opeg9bLEc-8roAehrQc2IU01KiIFopaiV6iICQ6oxQF2Co7z3O-y20NJb4qlUW0MqWU4n7AxqohSOnCbD9U2K5EVritdB3eUDWRRFQmC7LX6wC8jPPeZng9MFqGJASZqx1rmfNfDgZpcxx_d9LF-PuYz-WdfsyrBpHedZDwxtaXlJN"


def scenario(sim, program):
    nodes = [sim.add(program, name) for name in RING]
    newcomers = [node for node in nodes if node.address != FOUNDER]
    for _ in spread(sim, len(newcomers), 3):
        node = sim.choose(newcomers)
        newcomers.remove(node)
        if node.up:
            node.join.insert(node.address)
    sim.run(for_s=3)

    def the_members_form_one_ring():
        members = [node for node in nodes if node.address == FOUNDER or len(node.member)]
        pairs = zip(members, members[1:] + members[:1], strict=True)
        return all(node is following or following.address in node.successor for node, following in pairs)

    sim.must(the_members_form_one_ring, within_s=30)
