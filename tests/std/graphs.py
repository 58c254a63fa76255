"""Random graphs, and what is known of them without any rules."""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from random import Random

type Graph = dict[tuple[str, str], int]
"""The cost of each link, in both directions."""

NAMES = ["a", "b", "Ä b", "", "'", "10.0.0.1:7", "z\n", "n?", "x<"]
"""An address is any text."""


def random_graph(random: Random, names: list[str], links: int, most: int = 5) -> Graph:
    """Some links, in parts that need not hang together."""
    graph: Graph = {}
    for _ in range(links if len(names) > 1 else 0):
        one, other = random.sample(names, 2)
        graph[one, other] = graph[other, one] = random.randint(0, most)
    return graph


def distances(graph: Mapping[tuple[str, str], float], source: str) -> dict[str, float]:
    """Dijkstra's."""
    near = defaultdict(list)
    for (one, other), cost in graph.items():
        near[one].append((cost, other))
    found: dict[str, float] = {}
    heap = [(0.0, source)]
    while heap:
        far, node = heapq.heappop(heap)
        if node not in found:
            found[node] = far
            for cost, other in near[node]:
                heapq.heappush(heap, (far + cost, other))
    return found


def arrives(hops: Mapping[tuple[str, str], str], node: str, to: str) -> bool:
    """Whether who follows the next hops comes to a node."""
    for _ in hops:
        node = hops.get((node, to), node)
        if node == to:
            return True
    return False


def is_tree(edges: Collection[tuple[str, str]], graph: Mapping[tuple[str, str], float], names: Iterable[str]) -> bool:
    """Whether edges, in both directions, span each part of a graph with a tree."""
    tree = dict.fromkeys(edges, 1)
    parts = {name: distances(graph, name).keys() for name in names}
    return all(
        distances(tree, name).keys() == part and sum(one in part for one, _ in tree) == 2 * (len(part) - 1) for name, part in parts.items()
    )


def longest(graph: Mapping[tuple[str, str], int], names: Iterable[str]) -> int:
    """The most links of a cheapest way."""
    counted = {ends: cost * 1000 + 1 for ends, cost in graph.items()}
    return max(int(far) % 1000 for name in names for far in distances(counted, name).values())
