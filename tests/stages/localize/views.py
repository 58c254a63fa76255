"""Views over a network of every form that rules have."""

from __future__ import annotations

from bloompy import Bloom, exec_source
from bloompy.testing.networks import Network, links

SOURCE = '''
from bloompy import Bloom, agg, lattice, rule, scratch, table


@lattice.monotone(lattice.lmin, to=lattice.lmin)
def further(best):
    return (best[0], best[1] + 1) if isinstance(best, tuple) else best


class Views(Bloom):
    node = table("@node -> load: int")
    link = table("@node, to -> cost: int")

    dist = scratch("@node, to -> cost: lmin")
    route = scratch("@node, to -> hop, cost")
    width = scratch("@node, to -> width: lmax")
    reach = scratch("@node, to")
    joined = scratch("@node, to")
    turned = scratch("@node, to")

    @rule
    def paths(self):
        self.dist <= ((n.node, n.node, 0) for n in self.node)
        self.dist <= ((l.node, d.to, l.cost + d.cost) for l in self.link for d in self.dist if d.node == l.to)
        self.route <= ((l.node, d.to, agg.argmin(l.to, l.cost + d.cost), agg.min(l.cost + d.cost))
                       for l in self.link for d in self.dist if d.node == l.to and d.to != l.node)
        self.width <= ((l.node, l.to, l.cost) for l in self.link)
        self.width <= ((l.node, to, min(l.cost, width)) for l in self.link for a, to, width in self.width if a == l.to)
        self.reach <= ((a, b) for a, b, _ in self.link)
        self.reach <= ((r.to, l.to) for r in self.reach for l in self.link if r.node == l.node)
        self.joined <= ((l.node, l.to) for l in self.link)
        self.joined <= ((a.node, b.to) for a in self.joined for b in self.joined if b.node == a.to)
        self.turned <= ((l.node, l.to) for l in self.link)
        self.turned <= ((t.node, t.to[::-1]) for t in self.turned)
        self.turned <= ((l.node, t.to) for l in self.link for t in self.turned if t.node == l.to)

    degree = scratch("@node -> links, cost")
    behind = scratch("@node, hop -> links")
    back = scratch("@node, to")
    oneway = scratch("@node, to")
    least = scratch("@node, to")
    loads = scratch("@node, to, load")
    second = scratch("@node, to, load")
    even = scratch("@node, to, digit")

    @rule
    def neighbours(self):
        self.degree <= ((l.to, agg.count(), agg.sum(l.cost)) for l in self.link)
        self.behind <= ((l.node, l.to, agg.count()) for l in self.link for m in self.link if m.node == l.to)
        self.back <= ((l.to, l.node) for l in self.link)
        self.oneway <= ((l.node, l.to) for l in self.link if (l.to, l.node) not in self.link)
        self.least <= ((l.node, l.to) for l in self.link if not any(m.cost < l.cost for m in self.link if m.node == l.to))
        self.loads <= ((l.node, l.to, self.node.get(l.to, (l.to, -1)).load) for l in self.link)
        self.loads <= ((l.node, "known", self.node[l.to].load) for l in self.link)
        near = ((l.node, m.to) for l in self.link for m in self.link if m.node == l.to)
        self.second <= ((n.node, n.to, x.load) for n in near for x in self.node if x.node == n.to and x.load > 2)
        self.even <= ((l.to, n.node, digit) for l in self.link for n in self.node(l.node) for digit in str(n.load + l.cost) if l.cost % 2 == 0)

    claim = scratch("@node -> best: lmin")
    parent = scratch("@node -> to")
    edge = scratch("@node, to")
    heard = scratch("@node, via, var")
    clique = scratch("@node, var")

    @rule
    def trees(self):
        self.claim <= ((n.node, (n.node, 0)) for n in self.node)
        self.claim <= ((l.node, further(c.best)) for l in self.link for c in self.claim if c.node == l.to)
        self.parent <= ((l.node, agg.min(l.to)) for l in self.link for m in self.claim for c in self.claim
                        if m.node == l.node and c.node == l.to and further(c.best) == m.best)
        self.edge <= ((p.node, p.to) for p in self.parent)
        self.edge <= ((p.to, p.node) for p in self.parent)
        self.heard <= ((e.to, e.node, n.load) for e in self.edge for n in self.node if n.node == e.node)
        self.heard <= ((e.to, e.node, r.var) for e in self.edge for r in self.heard if r.node == e.node and r.via != e.to)
        self.clique <= ((n.node, n.load) for n in self.node)
        self.clique <= ((r.node, r.var) for r in self.heard for q in self.heard
                        if r.node == q.node and r.var == q.var and r.via < q.via)
'''

Views: type[Bloom] = exec_source(SOURCE)["Views"]


def changes(network: Network) -> None:
    """Random loads, links in both directions, and some in one."""
    sim = network.sim
    for node in network.nodes:
        network.upsert(node, "node", (node, sim.integer(0, 4)))
    links("link", costs=(0, 3), changes=4)(network)
    for one in network.nodes[:2]:
        network.upsert(one, "link", (one, sim.choose(network.nodes), sim.integer(0, 3)))
        network.upsert(one, "node", (one, sim.integer(0, 4)))
