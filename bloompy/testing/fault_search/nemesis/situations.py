"""Records the situations that a run reaches, so that later runs can go on from the rare ones.

A *situation* is a kind of tick together with the standing of one table of its node, such as "a node wins an election while its log is
behind a peer's". So a tick reaches one situation for each table. Pairs keep the number of situations small: with all tables at once,
nearly every tick would be new.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.nemesis.peer_standings import StandingReader
from bloompy.testing.fault_search.nemesis.tick_signatures import TickFeature

type Situation = tuple[TickFeature | None, str, int]
"""The kind of a tick, the name of a table, and the standing of that table. A node without tables has an empty name instead."""

_LOOKS_PER_KIND = 6
"""In an average run, the recorder looks at about this many ticks of each kind. So it skips most heartbeats, and no rare tick."""

_TICKS_PER_LOOK = 10
_BURST_LOOKS = 25
"""The recorder looks at no more than one tick in `_TICKS_PER_LOOK`, but may save up this many looks. That limits its cost."""


class Moment(NamedTuple):
    """A tick at which a run has reached a situation.

    Attributes:
        tick: the number of the tick, counted over all nodes from 1.
        elapsed_s: the virtual seconds since the start of the run.
        begun: the kinds of the planned faults that had begun before this tick.
    """

    tick: int
    elapsed_s: float
    begun: tuple[str, ...]


class SituationRecorder:
    """Looks at a sample of the ticks of one run, and notes when the run first reaches each situation.

    Args:
        hosts: the nodes of the simulation, by address.
        moments: the dict that gets the first moment of each situation.
        now: returns the current moment.

    Attributes:
        standings: must be told when a node starts or ends.
    """

    def __init__(self, hosts: Mapping[str, SimHost], moments: dict[Situation, Moment], now: Callable[[], Moment]) -> None:
        self.standings = StandingReader(hosts)
        self._moments = moments
        self._now = now
        self._ticks_to_skip: dict[TickFeature | None, int] = {}
        self._saved_ticks = _BURST_LOOKS * _TICKS_PER_LOOK

    def on_tick(self, node: SimHost, kind: TickFeature | None, ticks_per_run: float) -> None:
        """Perhaps look at a tick that a node has just computed. An average run has `ticks_per_run` ticks of this kind."""
        self._saved_ticks = min(self._saved_ticks + 1, _BURST_LOOKS * _TICKS_PER_LOOK)
        if self._ticks_to_skip.get(kind):
            self._ticks_to_skip[kind] -= 1
        elif self._saved_ticks >= _TICKS_PER_LOOK:
            self._saved_ticks -= _TICKS_PER_LOOK
            self._ticks_to_skip[kind] = int(ticks_per_run / _LOOKS_PER_KIND)
            moment = self._now()
            for table, standing in self.standings.read(node) or [("", 0)]:
                self._moments.setdefault((kind, table, standing), moment)
