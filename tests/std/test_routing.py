"""Routes: Dijkstra's where all rows lie in one place, and those of one place where they do not."""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import anyio
import pytest

from bloompy import Node
from bloompy.errors import InvariantViolation, ParameterError
from bloompy.sim import Faults, Simulation
from bloompy.std import Routing
from bloompy.testing import together
from bloompy.testing.networks import Network, links
from tests.campaigns.seeds import Seeds
from tests.runtime.waiting import until
from tests.std.under_faults import check_random_networks

from .graphs import NAMES, arrives, distances, longest, random_graph

FAULTS = Faults.mix(drop=0.1, crashes=2, partitions=2)


@pytest.mark.campaign(size=2)
def test_routes_are_those_of_dijkstra_and_arrive(seeds: Seeds) -> None:
    """Also over rings of links without cost."""
    for seed in seeds:
        check_routes_of_growing_graphs(Random(seed))


def check_routes_of_growing_graphs(random: Random) -> None:
    one = together(Routing)()
    for size in (1, 2, 3, 5, 9, 9, 9, 9, 9, 9):
        names = NAMES[:size]
        graph = random_graph(random, names, random.randint(0, 2 * size), most=random.choice([0, 1, 5]))
        one.node.insert(*names)
        if graph:
            one.link.insert(*((*ends, cost) for ends, cost in graph.items()))
        one.tick()
        found = {(row.node, row.to): row for row in one.route}
        expected = {(name, to): far for name in names for to, far in distances(graph, name).items() if to != name}
        assert {key: row.cost for key, row in found.items()} == expected
        assert all(arrives({ends: row.hop for ends, row in found.items()}, *ends) for ends in found)


@pytest.mark.slow
@pytest.mark.campaign(size=8)
def test_nodes_come_to_the_routes_of_one_place(seeds: Seeds) -> None:
    check_random_networks(Routing, links("wire"), FAULTS, seeds, nodes=7)


PACE_DELAYS = 3
"""After a deletion, a node holds back new routes for `pace_s`, which is as long as this many message delays."""


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_a_change_is_known_everywhere_after_few_message_delays(seeds: Seeds) -> None:
    """A new or cheaper link: twice as many as the longest of the cheapest ways has links. After a cut, the old routes must go first."""
    for seed in seeds:
        check_delays_of_changes(Random(seed), delays_after_cut=lambda nodes, most_links: nodes + PACE_DELAYS + 2 * most_links)


@pytest.mark.slow
def test_a_usual_cut_is_known_after_as_many_message_delays_as_there_are_nodes() -> None:
    check_delays_of_changes(Random(3), delays_after_cut=lambda nodes, most_links: nodes)


def check_delays_of_changes(random: Random, delays_after_cut: Callable[[int, int], int]) -> None:
    names = [f"n{i}" for i in range(8)]
    graph = random_graph(random, names, 10, most=9) | {ends: 9 for i in range(7) for ends in ((names[i], names[i + 1]), (names[i + 1], names[i]))}
    sim = Simulation()
    network = Network(sim, Routing, names, beat_s=1e6, ttl_s=1e7)

    def right() -> bool:
        return all({row.to: row.cost for row in sim[name].route} == {to: far for to, far in distances(graph, name).items() if to != name} for name in names)

    def change(one: str, other: str, cost: int | None) -> None:
        for node, to in ((one, other), (other, one)):
            if cost is None:
                network.delete(node, "wire", (to, graph.pop((node, to))))
            else:
                graph[node, to] = cost
                network.upsert(node, "wire", (to, cost))

    for ends, cost in list(graph.items()):
        network.upsert(ends[0], "wire", (ends[1], cost))
    network.run(for_s=0.1)
    assert right()
    for _ in range(2):
        one, other = random.choice(sorted(graph))
        change(one, other, 0)
        network.run(for_s=2 * longest(graph, names) * 0.001 + 0.0005)
        assert right()
        change(one, other, None)
        network.run(for_s=delays_after_cut(len(names), longest(graph, names)) * 0.001 + 0.0005)
        assert right()
        change(one, other, 1)
        network.run(for_s=(2 + 2 * longest(graph, names)) * 0.001 + 0.0005)  # first, the two greet each other
        assert right()
    lost = "n5"
    for other in [to for node, to in graph if node == lost]:
        change(lost, other, None)
    network.run(for_s=delays_after_cut(len(names), longest(graph, names)) * 0.001 + 0.0005)
    assert right()


def test_a_wire_that_pays_is_refused() -> None:
    node = Routing("a")
    node.wire.insert(("b", -1))
    with pytest.raises(InvariantViolation, match="no_wire_costs_less_than_nothing"):
        node.tick()
    assert not len(node.wire)


@pytest.mark.parametrize("times", [{"beat_s": 2, "ttl_s": 0.5}, {"ttl_s": 1}, {"ttl_s": 0}, {"ttl_s": -1}])
def test_neighbours_must_not_be_lost_between_two_beats(times: dict[str, float]) -> None:
    class Roads(Routing):
        pass

    with pytest.raises(ParameterError, match=rf"Roads\(beat_s=.*, ttl_s={times['ttl_s']}\)"):
        Roads(**times)


async def by_another_name() -> None:
    async with Node(Routing(beat_s=0.05), listen="127.0.0.1:0") as a, Node(Routing(beat_s=0.05), listen="127.0.0.1:0") as b:
        for one, other in ((a, b), (b, a)):
            one.program.wire.insert((other.address.replace("127.0.0.1", "localhost"), 1))
        await until(lambda: a.program.heard and b.program.heard and a.program.step > 10)
        assert a.program.heard.rows() == {(b.address, False)}
        assert not a.program.link
        for one in (a, b):
            one.program.wire.insert((next(iter(one.program.heard)).node, 1))
        await until(lambda: (a.address, b.address) in a.program.link and (b.address, a.address) in b.program.link)


def test_who_is_wired_by_another_name_is_heard_by_its_own() -> None:
    anyio.run(by_another_name)


def test_a_link_is_there_while_both_ends_hear_each_other() -> None:
    network = Network(Simulation(), Routing, "ab")
    network.upsert("a", "wire", ("b", 1))
    network.run(for_s=5)
    assert not len(network.sim["a"].link)  # b has no wire to it
    network.upsert("b", "wire", ("a", 1))
    network.run(for_s=0.01)
    assert len(network.sim["a"].link) == len(network.sim["b"].link) == 1
    network.sim.partition("a", "b", one_way=True)  # a still hears b
    network.run(for_s=8)
    assert [len(node.route) for node in network.sim] == [0, 0]
    network.sim.heal()
    network.run(for_s=2)
    assert len(network.sim["a"].route) == len(network.sim["b"].route) == 1
