"""Proposes drafts in which one fault does the work of several, such as one partition instead of many lost frames."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import combinations, islice, product

from bloompy.sim.schedule import Decision
from bloompy.testing.fault_search.shrink_drafts import Draft, Fault

type _Sides = tuple[list[str], list[str], bool]
"""The two sides of a partition, and whether it is one-way."""

_FRAME_KINDS = ("drop", "corrupt", "delay")
_NODE_KINDS = ("crash", "disk", "pause")
_MAX_FAULTS_FOR_PAIRS = 4
_MAX_LINKS_OF_PARTITION = 3


def merged_drafts(draft: Draft, members: Collection[str], run_end_s: float) -> Iterator[Draft]:
    """Yield drafts in which a group of faults has become one fault.

    That fault lasts from the group's first start to its last end. If it replaces all faults, it may also fill the run, or its rest.
    """
    for group in _groups(draft.faults):
        start_s = min(fault.start_s or 0.0 for fault in group)
        end_s = max((fault.start_s or 0.0) + (fault.length_s or 0.0) for fault in group) + 1e-6
        replacements = [fault for fault in group if fault.kind not in _FRAME_KINDS]
        replacements += [_new_partition(draft, sides) for sides in _partition_sides(group, members)]
        spans = [(start_s, end_s)]
        if len(group) == len(draft.faults):
            spans += [(0.0, run_end_s), (start_s, run_end_s)]
        for (from_s, until_s), replacement in product(spans, replacements):
            yield draft.replacing(group, replacement.during(from_s, until_s - from_s))


def _new_partition(draft: Draft, sides: _Sides) -> Fault:
    """Return a partition for the whole run. Its point is a number that no other partition has."""
    number = 1 + max((int(fault.decision.at[0]) for fault in draft.faults if fault.kind == "partition"), default=-1)
    return Fault(Decision("partition", (number,), [0.0, None, *sides]))


def _groups(faults: Sequence[Fault]) -> Iterator[Sequence[Fault]]:
    """Yield groups of at least two faults that keep messages from arriving."""
    blocking = [fault for fault in faults if fault.kind in ("partition", *_FRAME_KINDS, *_NODE_KINDS) and fault.start_s is not None]
    if len(blocking) > 1:
        yield blocking
    drops = [fault for fault in blocking if fault.kind == "drop"]
    groupings: list[Callable[[Fault], object]] = [
        lambda drop: 0,  # All drops together.
        lambda drop: drop.decision.at[0],  # By sender.
        lambda drop: drop.decision.at[1],  # By receiver.
        lambda drop: drop.decision.at[:2],  # By link.
    ]
    for group_key in groupings:
        for key in dict.fromkeys(map(group_key, drops)):
            group = [drop for drop in drops if group_key(drop) == key]
            if len(group) > 1:
                yield group
    if len(blocking) <= _MAX_FAULTS_FOR_PAIRS:
        yield from combinations(blocking, 2)


def _partition_sides(group: Sequence[Fault], members: Collection[str]) -> Iterator[_Sides]:
    """Yield the partitions that could replace some faults, the narrowest first."""
    links = [fault.decision.at for fault in group if fault.kind in _FRAME_KINDS]
    senders = {str(sender) for sender, _, _ in links}
    receivers = {str(receiver) for _, receiver, _ in links}
    if links and senders.isdisjoint(receivers):
        yield sorted(senders), sorted(receivers), True
        yield sorted(senders), sorted(receivers), False
    elif len(senders | receivers) == 2:
        first, second = sorted(senders | receivers)
        yield [first], [second], False
    for fault in group:
        if fault.kind == "partition":
            # Cut only one of its links. Messages can then take a detour, for which the other faults may have been a substitute.
            _, _, side, other_side, one_way = fault.decision.value
            if len(side) + len(other_side) > 2:
                yield from (([node], [peer], one_way) for node, peer in islice(product(side, other_side), _MAX_LINKS_OF_PARTITION))
    isolated = {str(fault.decision.at[0]) for fault in group if fault.kind in _NODE_KINDS}
    if len(senders) == 1 or len(receivers) == 1:
        isolated |= senders | receivers
    for node in sorted(isolated):
        if others := sorted(set(members) - {node}):
            yield [node], others, False
