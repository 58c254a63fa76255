"""`SlowdownFaults`: draws or replays when a node is starved, and when its disk is slow. `slowdowns.py` carries out both faults."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial
from random import Random
from typing import Protocol

from bloompy.sim.clock import CallQueue, just_after
from bloompy.sim.faults import Faults, between
from bloompy.sim.host_protocols import Host
from bloompy.sim.schedule import SLOWDOWNS, DecisionLog, slow_disk_text, starvation_text
from bloompy.sim.slowdowns import Slowdowns


class _SlowedHost(Host, Protocol):
    """A `SimHost`, as this module sees it."""

    slowdowns: Slowdowns | None

    def own_slowdowns(self) -> Slowdowns: ...


class SlowdownFaults:
    """The random starvations and slow disks of one run. Each argument `kind` is one of `SLOWDOWNS`.

    Args:
        agenda, decisions, mix, counts: as for `NodeFaults`.
    """

    def __init__(self, agenda: CallQueue, decisions: DecisionLog, mix: Faults, counts: Counter[str]) -> None:
        self._agenda = agenda
        self._decisions = decisions
        self._mix = mix
        self._counts = counts
        # Both dicts are by kind and address.
        self._places: dict[tuple[str, str], int] = {}
        self._starts_s: dict[tuple[str, str], list[float]] = {}

    def set_up(self, node: _SlowedHost) -> None:
        """Prepare the faults of a new node. In a replay, schedule them all now."""
        for kind in filter(self._decisions.may, SLOWDOWNS):
            # A random run draws its faults later. With a sequence number that we reserve now, a fault has the same position among
            # simultaneous calls in both kinds of run.
            self._places[kind, node.address] = self._agenda.reserve()
            for decision in self._decisions.given(kind):
                if decision.at[0] == node.address:
                    self._schedule(kind, node, decision.value)

    def can_hit(self, kind: str, node: _SlowedHost) -> bool:
        """Return whether such a fault would change anything at a node. It must not replace one that is active or about to begin."""
        if any(start_s >= self._agenda.now for start_s in self._starts_s.get((kind, node.address), ())):
            return False
        if kind == "starve":
            return node.slowdowns is None or not node.slowdowns.is_starved
        return node.disk is not None and (node.slowdowns is None or not node.slowdowns.fsync_s)

    def begin(self, kind: str, node: _SlowedHost, for_s: float, random: Random) -> None:
        """Draw a fault that begins just after now, and record it in the schedule."""
        mix = self._mix
        details = [mix.starved_share, between(random, mix.stall_s)] if kind == "starve" else [between(random, mix.fsync_s)]
        value = [just_after(self._agenda.now), for_s, *details]
        number = len(self._starts_s.get((kind, node.address), ()))
        self._decisions.note(kind, (node.address, number), value)
        self._schedule(kind, node, value)

    def _schedule(self, kind: str, node: _SlowedHost, value: Sequence[float]) -> None:
        start_s = value[0]
        starts_s = self._starts_s.setdefault((kind, node.address), [])
        # Two calls with the same time must not share a sequence number. Shrinking can give two faults one time, or a time in the past.
        has_own_time = start_s not in starts_s and start_s > self._agenda.now
        starts_s.append(start_s)
        place = self._places[kind, node.address] if has_own_time else None
        self._agenda.at(start_s, partial(self._apply, kind, node, value), idle=True, place=place)

    def _apply(self, kind: str, node: _SlowedHost, value: Sequence[float]) -> None:
        """Slow the node down, unless the test has ended the faults. A node that was added late gets only the rest of the fault."""
        start_s, for_s, *details = value
        left_s = for_s - (self._agenda.now - start_s)
        if self._decisions.is_calm or left_s <= 0 or (kind == "slow_disk" and node.disk is None):
            return
        if kind == "starve":
            share, stall_s = details
            node.own_slowdowns().starve(share, stall_s, left_s)
            text = starvation_text(node.address, share, stall_s, left_s)
        else:
            [fsync_s] = details
            node.own_slowdowns().slow_disk(fsync_s, left_s)
            text = slow_disk_text(node.address, fsync_s, left_s)
        self._counts[kind] += 1
        node.sim.notes.node("fault", node, text)
