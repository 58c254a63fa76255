"""How long 54 sensors take to come to exact beliefs: at the start, and after each kind of change.

Seconds are those of a simulation in which a message takes 20 ms, as over a slow radio: this machine has no part in them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from random import Random
from statistics import mean

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command
from bloompy.sim import Simulation
from tests.std.sensors import expected, in_one_place, reading, sensors

STEP_S = 0.05
REST_S = 4.0
"""Longer than a silent neighbour is waited for."""


def taken_s(sim: Simulation, change: Callable[[], object], groups: Iterable[Iterable[str]] | None = None, limit_s: float = 60.0) -> float:
    """Seconds from a change until all nodes believe what they should, and no other beliefs come up after that."""
    change()
    start_s = last_s = sim.now
    sim.run(for_s=STEP_S)  # so that what was told is there
    right = expected(sim, groups and [frozenset(group) for group in groups], in_one_place)
    while sim.now - last_s < REST_S:
        if sim.now - start_s > limit_s:
            raise WrongResult(f"other beliefs than exact ones after {limit_s} s")
        if not right.agrees(sim):
            last_s = sim.now
        sim.run(for_s=STEP_S)
    return last_s - start_s


def figures(small: bool = False) -> list[Figure]:
    given, draw = sensors(10 if small else 54, seed=1), Random(1)
    names = sorted(given.near)
    sim = Simulation(latency_s=0.02, trace=False)
    network = given.start(sim)
    start_s = taken_s(sim, lambda: None)
    clique = max(len(node.clique) for node in sim)
    weights = max(sum(len(logs) for *_, logs in row.factors) for node in sim for row in node.known if row.source != node.address)
    root, other, half = names[0], names[len(names) // 2], names[: len(names) // 2]
    near = given.near[other][0]
    changes: dict[str, tuple[Callable[[], object], list[list[str]] | None]] = {
        "another reading": (lambda: network.upsert(other, "factor", (other, "reading", (f"v{other[1:]}",), reading(draw))), None),
        "a link cut": (lambda: (network.delete(other, "wire", (near, 1)), network.delete(near, "wire", (other, 1))), None),
        "the link back": (lambda: (network.upsert(other, "wire", (near, 1)), network.upsert(near, "wire", (other, 1))), None),
        "a sensor killed": (sim[other].crash, None),
        "the sensor back": (sim[other].restart, None),
        "the root killed": (sim[root].crash, None),
        "the root back": (sim[root].restart, None),
        "bisected": (lambda: sim.partition(set(half), set(names) - set(half)), [half, names[len(half) :]]),
        "healed": (sim.heal, None),
    }
    took = {name: taken_s(sim, *each) for name, each in changes.items()}
    lossy = Simulation(latency_s=0.02, trace=False)
    for one, others in given.near.items():
        for each in others:
            lossy.link(one, each).drop = 0.1
    given.start(lossy)
    return [
        Figure("start", start_s, "s", limit=16),
        Figure("start, a tenth of all messages lost", taken_s(lossy, lambda: None), "s", limit=16),
        *(Figure(name, seconds, "s") for name, seconds in took.items()),
        Figure("mean of these changes", mean(took.values()), "s", limit=2),
        Figure("largest clique", clique, "variables"),
        Figure("longest message", weights, "weights"),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
