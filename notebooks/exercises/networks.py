"""The checks for 05_networks.ipynb."""

from __future__ import annotations

from collections.abc import Iterator

from bloompy import Bloom
from bloompy.sim import Simulation
from exercises.checking import exercise

_NODES = "abcd"
_WIRES = (("a", "b", 1), ("b", "c", 2), ("a", "c", 9), ("c", "d", 1))


@exercise
def check_hops(program: type[Bloom]) -> None:
    """Check the number of links from b to each node."""
    sim = _network(program)
    for when, numbers in zip(_before_and_after_cut(sim), ((1, 0, 1, 2), (1, 0, 2, 3)), strict=True):
        expected = dict(zip(_NODES, numbers, strict=True))
        found = {to: links for _, to, links in sorted(sim["b"].hops)}
        assert found == expected, f"{when}, the numbers of links from b should be {expected}.\nYour rules give {found}."


@exercise
def check_printers(program: type[Bloom]) -> None:
    """Check each node's cost, with one printer and with two."""
    costs_by_printers = {"d": ((4, 3, 1, 0), (10, 11, 1, 0)), "ad": ((0, 1, 1, 0), (0, 1, 1, 0))}
    for printers, all_costs in costs_by_printers.items():
        sim = _network(program)
        for name in printers:
            sim[name].printer.insert(name)
        for when, costs in zip(_before_and_after_cut(sim), all_costs, strict=True):
            expected = dict(zip(_NODES, costs, strict=True))
            found = {name: nearest.cost for name in _NODES for nearest in sim[name].nearest}
            setting = f"There is a printer at {' and at '.join(printers)}."
            assert found == expected, f"{setting} {when}, the costs should be {expected}.\nYour rules give {found}."


@exercise
def check_forwarding(program: type[Bloom]) -> None:
    """Check where a packet goes, and which nodes store it."""
    sim = _network(program)
    for when, route in zip(_before_and_after_cut(sim), ("abcd", "dcab"), strict=True):
        source, *hops = route
        dest = hops[-1]
        text = f"hello {dest}"
        start = len(sim.trace.events)
        sim[source].post.insert((dest, text))
        sim.run(for_s=0.1)
        story = f"{when}, {source} posted a packet for {dest}."
        holders = [name for name in _NODES if text in sim[name].inbox]
        assert holders == [dest], f"{story}\nOnly {dest} should have it, but it is in the inbox of {', '.join(holders) or 'no node'}."
        ticks = [event for event in list(sim.trace.events)[start:] if event.kind == "tick"]
        visited = [to for event in ticks for to, *_ in event.tick.sent.get("packet", ()) if to != event.node]
        assert visited == hops, f"{story}\nThe packet should visit {hops}, but it visited {visited}."


def _network(program: type[Bloom]) -> Simulation:
    """Return the network of the lesson."""
    sim = Simulation()
    for name in _NODES:
        sim.add(program, name)
    for one, other, cost in _WIRES:
        sim[one].wire.insert((other, cost))
        sim[other].wire.insert((one, cost))
    return sim


def _before_and_after_cut(sim: Simulation) -> Iterator[str]:
    """Let the routes settle, first with all links and then without one. Each time, yield the words that describe the network."""
    sim.run(for_s=2)
    yield "With all links working"
    sim.partition("b", "c")
    sim.run(for_s=5)
    yield "After the cut between b and c"
