"""The spanning tree spans, and the junction tree keeps the running intersection property; nodes come to those of one place."""

from __future__ import annotations

from collections import defaultdict
from random import Random

import pytest

from bloompy.sim import Faults
from bloompy.std import Trees
from bloompy.testing import together
from bloompy.testing.networks import Network, links
from tests.campaigns.seeds import Seeds
from tests.std.under_faults import check_random_networks

from .graphs import NAMES, distances, is_tree, random_graph

FAULTS = Faults.mix(drop=0.1, crashes=2, partitions=2)


@pytest.mark.campaign(size=1, regressions=[2])
def test_trees_of_random_graphs(seeds: Seeds) -> None:
    for seed in seeds:
        check_trees_of_growing_graphs(Random(seed))


def check_trees_of_growing_graphs(random: Random) -> None:
    one = together(Trees)()
    for size in (1, 2, 3, 5, 9, 9, 9, 9, 9, 9):
        names = NAMES[:size]
        graph = random_graph(random, names, random.randint(0, 2 * size), most=random.choice([0, 1, 5]))
        known = {(name, random.randint(0, 4)) for name in names for _ in range(random.randint(0, 3))}
        one.node.insert(*names)
        one.var.upsert(*known)
        if graph:
            one.link.insert(*((*ends, cost) for ends, cost in graph.items()))
        one.tick()
        edges = {tuple(row): 1 for row in one.edge}
        assert is_tree(edges, graph, names)
        for name in names:
            part = distances(graph, name)
            root = min(part)
            if name != root:
                parent = one.parent[name].to
                assert part[root] == graph[name, parent] + distances(graph, parent)[root]  # the cheapest way
        cliques = defaultdict(set)
        for node, var in one.clique:
            cliques[var].add(node)
        for var, nodes in cliques.items():
            within = {ends: 1 for ends in edges if nodes.issuperset(ends)}
            for node in nodes:  # those of a part that know a variable are connected
                assert distances(within, node).keys() == nodes & distances(graph, node).keys()
                assert (node, var) in known or sum(one_end == node for one_end, _ in within) > 1  # and no more than connect them
            assert nodes.issuperset(name for name, each in known if each == var)
        assert set(one.separator) == {(one_end, other, var) for one_end, other in edges for var in cliques if cliques[var].issuperset((one_end, other))}
        one.var.delete(*known)


def changes(network: Network) -> None:
    """Random links, and variables that some nodes know of."""
    for node in network.nodes:
        for _ in range(network.sim.integer(0, 2)):
            network.upsert(node, "var", (node, network.sim.integer(0, 3)))
    links("wire", changes=4)(network)


@pytest.mark.slow
@pytest.mark.campaign(size=8)
def test_nodes_come_to_the_trees_of_one_place(seeds: Seeds) -> None:
    check_random_networks(Trees, changes, FAULTS, seeds, nodes=7)
