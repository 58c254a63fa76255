"""Mutants of telemetry up a tree: the figures of the roots are compared with sums over the graph, in plain Python."""

from __future__ import annotations

from math import fsum
from typing import Any

from bloompy.sim import Faults, Simulation
from bloompy.testing.networks import Network, links
from tests.std.graphs import distances

from .mutant import Subject

BEAT_S, TTL_S = 0.5, 1.75
FAULTS = Faults.mix(drop=0.1, duplicate=0.1, delay=0.2, delay_s=(0.0, 1.0), crashes=2, partitions=1)


def figures(programs: Any, sim: Simulation, most: int = 5) -> None:
    """Links and loads change. At rest, the root of each part of the network has its total and its least loaded nodes."""
    names, ranked = list("abcdefgh"[: sim.integer(2, most)]), sim.choose([2, 5])
    network = Network(sim, programs.Gather, names, beat_s=BEAT_S, ttl_s=TTL_S, ranked=ranked)
    loads = {name: _load(sim) for name in names}
    for name, load in loads.items():
        network.upsert(name, "load", load)
    links("wire", more=0.5, costs=(0, 2), changes=2)(network)
    network.run(2 * BEAT_S)
    for name in names:
        if sim.chance(0.3):
            network.delete(name, "load", loads.pop(name))
        elif sim.chance(0.5):
            loads[name] = _load(sim)
            network.upsert(name, "load", loads[name])
    network.rest()
    sim.run(for_s=len(names) * BEAT_S + TTL_S)
    up = {node.address for node in sim.up}
    graph = {(node.address, wire.to): 1 for node in sim.up for wire in node.wire if wire.to in up}
    for node in sim.up:
        part = distances(graph, node.address)
        _check(node, {name: load for name, load in loads.items() if name in part and node.address == min(part)}, ranked)


def _load(sim: Simulation) -> tuple[float, int, int]:
    return sim.integer(0, 4) / 4, sim.integer(1, 99), sim.integer(100, 999)


def _check(node: Any, loads: dict[str, tuple[float, int, int]], ranked: int) -> None:
    total = [(len(loads), *map(fsum, zip(*loads.values(), strict=True)))] if loads else []
    assert list(node.total) == total, f"total: {node.address} has {list(node.total)}, not {total}"
    least = sorted(loads, key=lambda name: (loads[name][0], name))[:ranked]
    assert sorted(node.least_loaded) == [(rank, name, loads[name][0]) for rank, name in enumerate(least, 1)], "least loaded"


GATHER = Subject(name="gather", modules=("bloompy.std.gather",), test=figures, faults=FAULTS)

SUBJECTS = (GATHER,)
