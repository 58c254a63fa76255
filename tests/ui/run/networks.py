"""The network of the tour, for tests that change it."""

from __future__ import annotations

from bloompy.sim import Simulation
from bloompy.tools.tour.protocols.network import WIRES, Network


def five_nodes() -> Simulation:
    """As the tour shows it at first."""
    sim = Simulation()
    for name in "abcde":
        sim.add(Network, name, beat_s=0.25, ttl_s=0.9)
    for (one, other), cost in WIRES.items():
        sim[one].wire.insert((other, cost))
        sim[other].wire.insert((one, cost))
    sim.run(for_s=1)
    return sim
