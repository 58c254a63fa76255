"""Idle trackers: those that ask a policy of speculation for a slow task to run again."""

from __future__ import annotations

from zlib import crc32

from bloompy import row, rule, scratch
from bloompy_mr.rules.fcfs import Fcfs


def may_ask(tracker: str, seq: int, trackers: int) -> bool:
    """Whether a heartbeat may ask. Each search for slow tasks reads the whole cluster, so from 317 trackers on only some heartbeats do."""
    return crc32(f"{tracker} {seq}".encode()) % (1 + trackers**2 // 100_000) == 0


class Idle(Fcfs):
    """A tracker asks with its heartbeat, if it has a free slot and no task waits for one."""

    idle = scratch("tracker, kind")

    @rule
    def idling(self) -> None:
        self.idle <= (row(f) for h in self.heartbeat if not self.recovering and may_ask(h.tracker, h.seq, len(self.tracker))
                      for f in self.free(tracker=h.tracker) if f.kind != "commit" and not self.front(kind=f.kind))
