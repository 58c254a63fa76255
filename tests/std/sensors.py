"""Random networks of sensors in a plane, and what the nodes of any network should come to believe."""

from __future__ import annotations

import math
import random
from collections.abc import Collection, Iterable, Mapping
from fractions import Fraction
from functools import reduce
from itertools import product
from typing import Any

from attrs import frozen

from bloompy.sim import Simulation
from bloompy.std import Inference
from bloompy.std.factors import factor, shares
from bloompy.testing.networks import Network

type Written = tuple[tuple[str, ...], Any]
"""Variables of a factor, and its weights."""

type Shares = dict[str, tuple[float, ...] | None]
"""By variable; None where all combinations have the weight 0."""


@frozen
class Sensors:
    """A connected network.

    Attributes:
        near: whom each sensor reaches.
        factors: rows of all of them.
    """

    near: Mapping[str, tuple[str, ...]]
    factors: tuple[tuple[Any, ...], ...]

    def start(self, sim: Simulation, **parameters: float) -> Network:
        """All nodes, each told its wires and factors, also after a crash."""
        network = Network(sim, Inference, tuple(self.near), **parameters)
        for node, others in self.near.items():
            network.upsert(node, "wire", *((other, 1) for other in others))
        for each in self.factors:
            network.upsert(each[0], "factor", each)
        return network


def sensors(count: int, seed: int, reached: float = 6.0) -> Sensors:
    """Sensors `s00`, `s01`, …, each with a reading of its own variable `v00`, `v01`, …, and a factor for each two that reach each other.

    Args:
        count: of sensors.
        seed: of places and weights.
        reached: how many others a sensor reaches, in the mean.
    """
    draw = random.Random(seed)
    names = [f"{i:02}" for i in range(count)]
    reach = math.sqrt(reached / (math.pi * count))
    near: dict[str, tuple[str, ...]] = {}
    while not near or len(part(near, names[0], near)) < count:
        at = {name: (draw.random(), draw.random()) for name in names}
        near = {name: tuple(each for each in names if each != name and math.dist(at[name], at[each]) < reach) for name in names}
    readings = [(f"s{name}", "reading", (f"v{name}",), reading(draw)) for name in names]
    bonds = [(f"s{one}", f"s{other}", (f"v{one}", f"v{other}"), ((draw.uniform(1, 4), 1), (1, draw.uniform(1, 4)))) for one in names for other in near[one] if one < other]
    return Sensors({f"s{name}": tuple(f"s{each}" for each in near[name]) for name in names}, (*readings, *bonds))


def reading(draw: random.Random) -> tuple[float, float]:
    """Weights of a variable's two values."""
    return draw.uniform(0.1, 1), draw.uniform(0.1, 1)


# --- what should be believed ------------------------------------------------------------------------------------


def by_brute_force(model: Iterable[Written]) -> Shares:
    """The shares of all variables' values, from the weight of each combination of all of them, in fractions."""
    model = list(model)
    sizes: dict[str, int] = {}
    for scope, weights in model:
        for name in scope:
            sizes[name], weights = len(weights), weights[0]
    totals = {name: [Fraction(0)] * size for name, size in sizes.items()}
    for values in product(*map(range, sizes.values())):
        at = dict(zip(sizes, values, strict=True))
        weight = Fraction(1)
        for scope, weights in model:
            weight *= Fraction(reduce(lambda part, name: part[at[name]], scope, weights))
        for name, value in at.items():
            totals[name][value] += weight
    return {name: tuple(float(each / sum(found)) for each in found) if sum(found) else None for name, found in totals.items()}


def in_one_place(model: Iterable[Written]) -> Shares:
    """The same for many variables, by the function that `by_brute_force` judges."""
    model = list(model)
    factors = [factor(*each) for each in model]
    found = {name: shares(factors, name, most=2**20) for name in {name for scope, _ in model for name in scope}}
    return {name: each if isinstance(each, tuple) else None for name, each in found.items()}


@frozen
class Expected:
    """By node and variable, the shares."""

    shares: Mapping[tuple[str, str], tuple[float, ...] | None]

    def agrees(self, sim: Simulation) -> bool:
        """Whether nodes believe this, and nothing else, and doubt where there are no shares."""
        believed = {(each.node, each.var): each.shares for node in sim.up for each in node.belief}
        doubted = {(each.node, each.var) for node in sim.up for each in node.doubt}
        known = {key: shares for key, shares in self.shares.items() if shares is not None}
        return (
            doubted == self.shares.keys() - known.keys()
            and believed.keys() == known.keys()
            and all(_close(found, known[key]) for key, found in believed.items())
        )


def expected(sim: Simulation, groups: Iterable[Collection[str]] | None = None, judge: Any = by_brute_force) -> Expected:
    """What the nodes that are up should come to believe, from the wires and factors that they have now."""
    up = {node.address: node for node in sim.up}
    near = {address: [wire.to for wire in node.wire] for address, node in up.items()}
    found: dict[tuple[str, str], tuple[float, ...] | None] = {}
    for group in [up] if groups is None else groups:
        among = up.keys() & set(group)
        for nodes in {part(near, address, among) for address in among}:
            known = judge([(each.vars, each.weights) for address in sorted(nodes) for each in up[address].factor])
            found |= {(address, name): known[name] for address in nodes for each in up[address].factor for name in each.vars}
    return Expected(found)


def part(near: Mapping[str, Iterable[str]], start: str, among: Collection[str]) -> frozenset[str]:
    """The nodes that one is connected with by some."""
    found, new = {start}, [start]
    while new:
        new = [*{each for one in new for each in near[one] if each in among and each not in found}]
        found.update(new)
    return frozenset(found)


def _close(one: tuple[float, ...], other: tuple[float, ...]) -> bool:
    return len(one) == len(other) and all(math.isclose(a, b, rel_tol=1e-12, abs_tol=1e-300) for a, b in zip(one, other, strict=True))
