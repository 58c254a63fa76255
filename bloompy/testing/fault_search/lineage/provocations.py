"""List the faults that may make a program react: outages of links, and crashes.

A timeout does not notice a single lost message, and a failure detector may need to miss several nodes. So these faults are coarse.
They do not come from derivations, because a derivation shows what happened, and not which heartbeats kept a timeout from firing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import permutations, zip_longest
from random import Random

from bloompy.runtime.recording.trace_events import Event
from bloompy.testing.fault_search.lineage.fault_formulas import CrashFault, FaultBounds, Faults, Links, OmissionFault, Outage, crashed_nodes

type Target = Links | str
"""What a fault hits: some links, or the address of a node that crashes."""

type Provocation = Outage | CrashFault


def tick_times(events: Iterable[Event], end_s: float) -> dict[str, list[float]]:
    """Return for each node the times before `end_s` at which it ticked, in order. The node can crash at these times."""
    times: dict[str, dict[float, None]] = {}
    for event in events:
        if event.kind == "tick" and round(event.time, 9) < end_s:
            times.setdefault(event.node, {})[round(event.time, 9)] = None
    return {node: list(node_times) for node, node_times in times.items()}


def provocations(events: Iterable[Event], faults: Faults, bounds: FaultBounds, random: Random) -> dict[Target, Iterator[Provocation]]:
    """Return the faults that can be added to a run, by their target. For each target, the most promising fault comes first.

    Args:
        events: the trace of the run.
        faults: the faults that the run has had.
        bounds: the limits for faults, with the times at which the nodes of this run can crash.
        random: orders the faults that are equally promising.
    """
    by_target: dict[Target, Iterator[Provocation]] = {}
    crashed = crashed_nodes(faults)
    if len(crashed) < bounds.crashes:
        by_target.update((node, _crashes(node, list(times), random)) for node, times in bounds.points.items() if node not in crashed)
    frames = [event for event in events if bounds.omissions and _can_be_lost(event, faults, bounds)]
    times_by_link: dict[tuple[str, str], set[float]] = {}
    for frame in frames:
        times_by_link.setdefault((frame.node, frame.peer), set()).add(round(frame.time, 9))
    for links in _link_sets(frames, list(bounds.points)):
        if times := sorted({time for link in links for time in times_by_link.get(link, ())}):
            by_target.setdefault(links, _outages(links, times, bounds.end_s, random))
    return by_target


def _can_be_lost(event: Event, faults: Faults, bounds: FaultBounds) -> bool:
    """Return whether an event sends a frame that a further fault could lose."""
    if event.kind != "send" or event.node == event.peer:
        return False
    loss = OmissionFault(event.node, event.peer, round(event.time, 9))
    return loss.time < bounds.end_s and loss not in faults


def _link_sets(frames: list[Event], nodes: list[str]) -> Iterator[Links]:
    """Yield the sets of links that may fail together, with repetitions.

    These are each single link, the links on which a node sends or receives one channel, and all links of a node.
    Last come the links on which a node receives one channel, except one of them. The node then believes that only that sender is left.
    """
    links_by_use: dict[tuple[str, str, str], set[tuple[str, str]]] = {}
    for frame in frames:
        link = frame.node, frame.peer
        yield frozenset([link])
        for channel in frame.rows:
            links_by_use.setdefault((frame.node, "sends", channel), set()).add(link)
            links_by_use.setdefault((frame.peer, "receives", channel), set()).add(link)
    yield from map(frozenset, links_by_use.values())
    for node in nodes:
        yield frozenset(link for link in permutations(nodes, 2) if node in link)
    for (_, use, _), links in links_by_use.items():
        if use == "receives":
            yield from (frozenset(links - {link}) for link in sorted(links))


def _outages(links: Links, times: list[float], end_s: float, random: Random) -> Iterator[Outage]:
    """Yield all outages of links that carry frames at these times. The longest is first, because it is the surest to be noticed.

    Then three kinds take turns, although the last has far more members: those that start late, those that end early, and those that do
    both.
    """
    yield Outage(links, times[0], end_s)
    start_late = [(start, end_s) for start in times[1:]]
    end_early = [(times[0], end) for end in times[1:]]
    both = [(start, end) for start in times[1:] for end in times if start < end]
    for periods in (start_late, end_early, both):
        random.shuffle(periods)
    for turn in zip_longest(start_late, both, end_early):
        yield from (Outage(links, *period) for period in turn if period is not None)


def _crashes(node: str, times: list[float], random: Random) -> Iterator[CrashFault]:
    """Yield the crashes of a node at these times. The latest is first, because it lets the node make the most promises."""
    yield CrashFault(node, times.pop())
    random.shuffle(times)
    yield from (CrashFault(node, time) for time in times)
