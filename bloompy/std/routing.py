"""Distance-vector routing, written as three rules over all nodes.

This protocol does not have the count-to-infinity problem when a node is lost. That problem arises when neighbours derive stale routes from
each other in a loop. bloompy rules this out: it never lets a row depend on itself, even through other nodes.

From Loo, Condie, Garofalakis et al., "Declarative Networking" (CACM 2009).
"""

from typing import Any

from bloompy import agg, interface, lattice, rule, scratch
from bloompy.std.links import Links


@lattice.monotone(lattice.lmin, None, to=lattice.lmin)
def beyond(length: Any, cost: float) -> Any:
    """Return the length of a route after adding a link that costs `cost`. A length is (total cost, number of links).

    Counting the links makes a route with a loop longer, even if the loop costs nothing. If there is no route, `length` is the empty `lmin`
    instead of a tuple, and is returned unchanged.
    """
    return (length[0] + cost, length[1] + 1) if isinstance(length, tuple) else length


class Routing(Links):
    """A protocol that finds the cheapest routes from each node to all other nodes.

    The params, `wire` and `link` are inherited from `Links`.

    Views:
        dist: the length of the cheapest route to a node, as (cost, number of links).
        route: the next hop on that route, and the route's cost. A message that follows the next hops reaches its destination.

    To change the cost of a wire, `upsert` it; to remove the wire, `delete` it. Do so at both ends. Each end has the cost of its own
    direction. If you remove only one end, the other keeps its link until `ttl_s` has passed.

    If a link does not come up, compare the wire with the table `heard`, which lists the neighbours that send hellos. Spell the address
    exactly as the other end listens: a node on `127.0.0.1:7000` has no link as `localhost:7000`.

    Guarantees:

    - Once links stay as they are and messages arrive, every live node has the right routes, whatever was lost, cut or crashed before.
    - Routes then have no loops, even where wires cost nothing. Nodes forget a node that they cannot reach; nothing counts to infinity.
    - If a link is new or cheaper, all routes are right after at most `2 * n` message delays. `n` is the number of links in the longest of
      the cheapest routes.
    - After a lost link, the nodes first withdraw the old routes. That adds `pace_s`, and at most one delay for each node. If nobody
      announces a cut, the neighbours notice it after `ttl_s`.

    Limits:

    - Every node knows a route to every other, and gets the routes of its neighbours. That is fine for hundreds of nodes.
    - While the nodes forget a lost node, they try ever longer routes to it. `pace_s` ends most of that early. Still, losing one node can
      cost nearly as much as finding all routes did. `python -m benchmarks.networks` measures it.
    - Wires are not durable: insert them at each start.
    - The rules of your subclass see only the rows of their own node.

    Here four towns form a ring. Then we cut one wire, and then a town disappears:

        from bloompy.sim import Simulation
        from bloompy.std import Routing

        sim = Simulation()
        wires = [("Ulm", "Ravensburg", 80), ("Ravensburg", "Lindau", 30), ("Lindau", "Kempten", 70), ("Kempten", "Ulm", 90)]
        for name in ("Ulm", "Ravensburg", "Lindau", "Kempten"):
            sim.add(Routing, name)
        for one, other, cost in wires:
            sim[one].wire.insert((other, cost))
            sim[other].wire.insert((one, cost))
        sim.run(for_s=1)
        assert sim["Ulm"].route["Ulm", "Lindau"] == ("Ulm", "Lindau", "Ravensburg", 110)
        sim.partition("Ulm", "Ravensburg")
        sim.run(for_s=5)
        assert sim["Ulm"].route["Ulm", "Lindau"] == ("Ulm", "Lindau", "Kempten", 160)
        sim["Lindau"].crash()
        sim.run(for_s=5)
        assert [row.to for row in sim["Ulm"].route] == ["Kempten"]
    """

    dist = scratch("@node: str, to: str -> length: lmin")              # the least (cost, links) of any route from `node` to `to`
    route = interface.output("@node: str, to: str -> hop: str, cost")  # the next hop from `node` to `to`, and the total cost

    @rule
    def distances(self) -> None:
        # Bellman-Ford: a node reaches itself for free, and reaches every destination of a neighbour through their link. `lmin` keeps the
        # shortest length. The join on `d.node == x.to` reads the neighbour's rows, and bloompy turns it into messages.
        self.dist <= ((n.node, n.node, (0, 0)) for n in self.node)
        self.dist <= ((x.node, d.to, beyond(d.length, x.cost)) for x in self.link for d in self.dist if d.node == x.to)
        # The next hop is the neighbour with the shortest route. Each hop leads to a strictly shorter length, so the routes have no loops.
        self.route <= ((x.node, d.to, agg.argmin(x.to, beyond(d.length, x.cost)), agg.min(x.cost + d.length[0]))
                       for x in self.link for d in self.dist if d.node == x.to and d.to != x.node)
