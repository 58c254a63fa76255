"""What a view over all nodes of a network costs: routes, when a link of a random network is cut or gets cheaper, or a node is lost.

Time is counted in message delays, so neither timers nor this machine have a part in it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from random import Random
from statistics import mean
from typing import Any

from attrs import Factory, define, frozen

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command
from bloompy.sim import Simulation
from bloompy.std import Routing
from bloompy.testing.networks import Network

LATENCY_S = 0.001
REST_S = 2.0
NEVER_S = 1e6


@frozen
class Cost:
    """What a change took until all was at rest again.

    Attributes:
        delays: message delays from the last change of a link until the last of a route.
        longest: the most links of a cheapest way, before and after.
        rows: that nodes told each other, those taken back included.
        bytes: on the wire, all frames.
        ticks: of all nodes.
    """

    delays: float
    longest: int
    rows: int
    bytes: int
    ticks: int


@define
class Meter:
    """Counts what a simulation does."""

    sim: Simulation
    changed_s: dict[str, float] = Factory(dict)
    rows: int = 0
    bytes: int = 0
    ticks: int = 0

    def __attrs_post_init__(self) -> None:
        send, ticked = self.sim.network.send, self.sim.ticked

        def count_bytes(source: str, destination: str, data: bytes, *more: Any) -> None:
            self.bytes += len(data)
            send(source, destination, data, *more)

        def count_tick(node: Any, batch: Any, tick: Any) -> None:
            self.ticks += 1
            self.rows += sum(len(rows) for news in tick.sent.get("mirror.news", ()) for _, _, rows in news[-1])
            self.changed_s |= {view: self.sim.now for view in ("link", "route") if view in tick.inserted or view in tick.deleted}
            ticked(node, batch, tick)

        self.sim.network.send, self.sim.ticked = count_bytes, count_tick  # type: ignore[method-assign]

    def of(self, change: Callable[[], object], longest: Callable[[], int]) -> Cost:
        """What a change takes."""
        before = longest()
        rows, sent, ticks = self.rows, self.bytes, self.ticks
        self.changed_s = dict.fromkeys(("link", "route"), self.sim.now)
        change()
        self.sim.run(for_s=REST_S)
        took_s = max(0.0, self.changed_s["route"] - self.changed_s["link"])
        return Cost(round(took_s / LATENCY_S, 1), max(before, longest()), self.rows - rows, self.bytes - sent, self.ticks - ticks)


@define
class Town:
    """A random network that hangs together."""

    nodes: int
    degree: int
    random: Random
    links: dict[tuple[str, str], int] = Factory(dict)
    network: Network = Factory(
        lambda self: Network(
            Simulation(trace=False, latency_s=LATENCY_S), Routing, [f"n{i}" for i in range(self.nodes)], beat_s=NEVER_S, ttl_s=10 * NEVER_S
        ),
        takes_self=True,
    )

    def __attrs_post_init__(self) -> None:
        names = self.network.nodes
        for i in range(1, self.nodes):
            self.set(names[self.random.randrange(i)], names[i], self.random.randint(1, 9))
        while len(self.links) < self.nodes * self.degree // 2:
            one, other = sorted(self.random.sample(range(self.nodes), 2))
            self.set(names[one], names[other], self.random.randint(1, 9))

    def set(self, one: str, other: str, cost: int) -> None:
        """Make a link, or give it another cost."""
        self.links[one, other] = cost
        self.network.upsert(one, "wire", (other, cost))
        self.network.upsert(other, "wire", (one, cost))

    def cut(self, one: str, other: str) -> None:
        """Take a link away."""
        cost = self.links.pop((one, other))
        self.network.delete(one, "wire", (other, cost))
        self.network.delete(other, "wire", (one, cost))

    def longest(self) -> int:
        """The most links of a cheapest way."""
        return max((row.length[1] for node in self.network.sim for row in node.dist), default=0)


def changes(nodes: int, degree: int, times: int) -> dict[str, list[Cost]]:
    """The costs of each kind of change in one network."""
    town = Town(nodes, degree, Random(f"{nodes} {degree}"))
    meter = Meter(town.network.sim)
    found = defaultdict[str, list[Cost]](list)

    def note(kind: str, change: Callable[[], object]) -> None:
        found[kind].append(meter.of(change, town.longest))
        if town.network.differences():
            raise WrongResult(f"{nodes} nodes, {degree} links each, {kind}: routes are not those of one place")

    note("start", lambda: None)
    for _ in range(times):
        one, other = town.random.choice(sorted(town.links))
        cost = town.links[one, other]
        note("cheaper", partial(town.set, one, other, 0))
        note("dearer", partial(town.set, one, other, cost))
        note("cut", partial(town.cut, one, other))
        note("new", partial(town.set, one, other, cost))
    lost = town.network.nodes[-1]
    note("lost", lambda: [town.cut(*ends) for ends in list(town.links) if lost in ends])
    return found


def figures(small: bool = False) -> list[Figure]:
    found = []
    for nodes, degree in [(10, 2)] if small else [(nodes, degree) for nodes in (10, 100) for degree in (2, 8)]:
        costs, what = changes(nodes, degree, 1 if small or nodes > 30 else 4), f"{nodes} nodes, {degree} links each"
        better, worse = [*costs["new"], *costs["cheaper"]], [*costs["cut"], *costs["lost"]]
        found += [
            Figure(
                f"{what}: right after a link is new or cheaper",
                max(one.delays for one in better),
                "delays",
                2 * max(one.longest for one in better),
            ),
            Figure(f"{what}: right after links are cut", max(one.delays for one in worse), "delays", nodes),
        ]
        for kind, change in {"start": "to begin with", "cut": "a link cut", "lost": "a node's links all cut"}.items():
            found += [
                Figure(f"{what}, {change}: rows told", mean(one.rows for one in costs[kind]), "rows"),
                Figure(f"{what}, {change}: sent", mean(one.bytes for one in costs[kind]) / 1000, "kB"),
                Figure(f"{what}, {change}: ticks of all nodes", mean(one.ticks for one in costs[kind]), "ticks"),
            ]
    return found


if __name__ == "__main__":
    command(__doc__, figures)
