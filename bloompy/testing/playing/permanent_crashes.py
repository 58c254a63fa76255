"""Ends the faults of a played model, and restarts its nodes, except those that `model.crash(restart=False)` lets stay down.

A node stays down only if the faults and the model agree on that: `Faults.forever` has taken it down, the model never restarts it, and the
model's `times` allows one more such crash. A protocol need not survive more than its model says, so every other node restarts.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from bloompy.errors import StoreError
from bloompy.sim.faults import Faults
from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity.evidence import note_case, note_gap
from bloompy.testing.playing.description import PlayedModel


def end_faults(sim: Simulation, model: PlayedModel) -> list[str]:
    """End the faults, and return the addresses of the nodes that stay down."""
    __tracebackhide__ = True
    staying_down = [] if sim._restarts_all_nodes else _staying_down(sim, model)
    _note_coverage(sim, model, staying_down)
    if not staying_down:
        sim.calm()
        return []
    for address in staying_down:
        sim._decisions.note("stays_down", (address,), True)
    # As by default, a node with a failed disk is left to its own restart.
    hosts = (host for host in sim.hosts.values() if not isinstance(host.ended_by, StoreError))
    sim.calm(restart=[host.address for host in hosts if host.address not in staying_down])
    return staying_down


def describe_crashes(model: PlayedModel, faults: Faults | None) -> str:
    """Return a sentence for the summary if the model and the faults disagree on which nodes may stay down, or else ""."""
    may_stay_down = bool(_may_stay_down(model))
    has_forever = faults is not None and bool(faults.crashes and faults.forever)
    if may_stay_down and not has_forever:
        return "No node stayed down, as model.crash(restart=False) would allow, because faults= has no crashes with forever=."
    if has_forever and not may_stay_down:
        return "Every node restarted when the faults ended, because the model has no model.crash(restart=False)."
    return ""


def _note_coverage(sim: Simulation, model: PlayedModel, staying_down: Collection[str]) -> None:
    """Tell the verdict line which nodes never stay down, although the model or the faults would let them."""
    crashed = sim.schedule._permanently_crashed
    permitted = _may_stay_down(model)
    for address in (member.address for member in model.members):
        if address in permitted or address in crashed:
            note_case(f"{address} staying down", is_covered=address in staying_down)
        if address in permitted and address in crashed and staying_down and address not in staying_down:
            note_gap("more nodes staying down", "than model.crash(times=) allows")


def _may_stay_down(model: PlayedModel) -> set[str]:
    """Return the addresses of the nodes that the model lets crash, but never restart."""
    members = (model.members[number] for budget in model.crashes for number in budget.nodes)
    return {member.address for member in members if not member.restarts}


def _staying_down(sim: Simulation, model: PlayedModel) -> list[str]:
    """Return the nodes that stay down. If the model allows too few crashes for all, those that crashed first have priority."""
    # A group is not among the hosts, and the model says nothing about its members.
    numbers = {member.address: number for number, member in enumerate(model.members) if member.address in sim.hosts and not member.restarts}
    chosen: list[str] = []
    for address in sim.schedule._permanently_crashed:
        if address in numbers and not sim.hosts[address].up:
            nodes = [numbers[other] for other in (*chosen, address)]
            if _fit(nodes, [budget.nodes for budget in model.crashes for _ in range(min(budget.times, len(nodes)))]):
                chosen.append(address)
    return chosen


def _fit(nodes: Sequence[int], allowed_crashes: Sequence[Collection[int]]) -> bool:
    """Return whether each node can have an allowed crash of its own. Each of these is given as the nodes that it may hit."""
    if not nodes:
        return True
    # Equal crashes are interchangeable, so trying the first of them is enough.
    positions = {allowed_crashes.index(victims) for victims in allowed_crashes if nodes[0] in victims}
    return any(_fit(nodes[1:], [*allowed_crashes[:position], *allowed_crashes[position + 1 :]]) for position in positions)
