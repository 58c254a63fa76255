"""A spanning tree of a network, and a junction tree on top of it, written as ten rules over all nodes.

Each node takes the smallest address that it can reach as the root, and the neighbour on the cheapest path to the root as its parent.
The junction tree serves belief propagation (see `inference.py`). It tells each node which random variables its messages must include.

bloompy never lets a row depend on itself, even through other nodes. So neighbours cannot keep each other's rows about a crashed root or a
lost edge alive. Those rows disappear, and the root needs no heartbeats.

From Paskin, Guestrin and McFadden, "A robust architecture for distributed inference in sensor networks" (IPSN 2005).
"""

from typing import Any

from bloompy import agg, lattice, rule, scratch, table
from bloompy.std.links import Links


@lattice.monotone(lattice.lmin, None, to=lattice.lmin)
def below(best: Any, cost: float) -> Any:
    """Extend a neighbour's claim, `best`, by a link that costs `cost`.

    A claim is (root, cost of the path to the root, number of links on that path). If the neighbour has no claim, `best` is the empty `lmin`
    instead of a tuple, and is returned unchanged.
    """
    return (best[0], best[1] + cost, best[2] + 1) if isinstance(best, tuple) else best


class Trees(Links):
    """A protocol that builds a spanning tree, and tells each node which variables it needs for inference along the tree.

    The params, `wire` and `link` are inherited from `Links`.

    Tables and views:
        var: the node's own variables.
        parent, edge: the tree. Its root is the node with the smallest address, and each node's path to the root is a cheapest one. Both
            ends of an edge have a row in `edge`.
        claim: the root, the cost of the path to the root, and the number of links on that path.
        reach: the variables of the nodes behind an edge, that is, in the part of the tree to which the edge leads.
        clique: the variables that a node must know: its own, and those that occur behind several of its edges. So the nodes that know a
            variable are connected in the tree (the running intersection property).
        separator: the variables that both ends of an edge know.

    Once links stay as they are and messages arrive, each connected part of the network has such a tree. No trace is left of a crashed root,
    nor of the variables behind a lost edge. Until then the views lag behind, and there can be several roots.

    Limits:

    - The tree has the cheapest paths to the root, not the smallest cliques.
    - Wires and variables are not durable: insert them at each start. `Routing` says how to change wires.

    Here four sensors form a ring. When the root crashes, `c` must carry "rain" between `b` and `d`:

        from bloompy.sim import Simulation
        from bloompy.std import Trees

        sim = Simulation()
        known = {"a": ("light",), "b": ("heat", "rain"), "c": ("light",), "d": ("rain",)}
        for name, variables in known.items():
            sim.add(Trees, name).var.insert(*((name, variable) for variable in variables))
        for one, other in ("ab", "bc", "cd", "da"):
            sim[one].wire.insert((other, 1))
            sim[other].wire.insert((one, 1))
        sim.run(for_s=1)
        assert {row.node: row.to for node in sim.up for row in node.parent} == {"b": "a", "c": "b", "d": "a"}
        assert {row.var for row in sim["c"].clique} == {"light"}
        sim["a"].crash()
        sim.run(for_s=5)
        assert {row.node: row.to for node in sim.up for row in node.parent} == {"c": "b", "d": "c"}
        assert {row.var for row in sim["c"].clique} == {"light", "rain"}
    """

    var = table("@node: str, var")  # one of a node's own variables

    claim = scratch("@node: str -> best: lmin")      # the least (root, cost, links) that a node knows of
    parent = scratch("@node: str -> to: str")        # a node's next hop towards the root; the root has no row
    edge = scratch("@node: str, to: str")            # a neighbour in the tree: the parent or a child
    reach = scratch("@node: str, via: str, var")     # a variable of some node behind the edge from `node` to `via`
    clique = scratch("@node: str, var")              # a variable that a node must know
    separator = scratch("@node: str, to: str, var")  # a variable in the cliques at both ends of an edge

    @rule
    def tree(self) -> None:
        # Each node claims to be the root, and extends the claims of its neighbours. `lmin` keeps the smallest root and the cheapest path.
        self.claim <= ((n.node, (n.node, 0, 0)) for n in self.node)
        self.claim <= ((x.node, below(c.best, x.cost)) for x in self.link for c in self.claim if c.node == x.to)
        # The parent is a neighbour through which the best claim came. A claim includes the number of links, so the parent's claim is
        # strictly smaller than the child's. This rules out cycles.
        self.parent <= ((x.node, agg.min(x.to)) for x in self.link for m in self.claim for c in self.claim
                        if m.node == x.node and c.node == x.to and below(c.best, x.cost) == m.best)
        self.edge <= ((p.node, p.to) for p in self.parent)
        self.edge <= ((p.to, p.node) for p in self.parent)

    @rule
    def junction(self) -> None:
        # A node sends its own variables to each tree neighbour, along with the variables behind all its other edges.
        self.reach <= ((e.to, e.node, v.var) for e in self.edge for v in self.var if v.node == e.node)
        self.reach <= ((e.to, e.node, r.var) for e in self.edge for r in self.reach if r.node == e.node and r.via != e.to)
        # If a variable occurs behind two edges, this node lies on the path between two nodes that have it, and must carry it too.
        self.clique <= self.var
        self.clique <= ((r.node, r.var) for r in self.reach for q in self.reach if r.node == q.node and r.var == q.var and r.via < q.via)
        self.separator <= ((r.node, r.via, r.var) for r in self.reach if (r.node, r.var) in self.clique)
