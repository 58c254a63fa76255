"""Finds the idle TaskTrackers ("trackers"), which may get a speculative attempt: a second run of a slow task.

The policies in `late.py` and `native.py` search for slow tasks only in ticks in which some tracker is idle. A search reads all running
attempts. So a large cluster gets no more searches in a second than a small one, and each of its searches serves several trackers.
"""

from __future__ import annotations

from zlib import crc32

from bloompy import agg, row, rule, scratch
from bloompy_mr.rules.fcfs import Fcfs
from bloompy_mr.rules.scheduling import Speculation

TASKS_PER_SEARCH = 16
"""A search considers this many slow tasks of each job. The next search finds the others."""


def search_budget(trackers: int) -> int:
    """Return how many searches for slow tasks of a kind may begin while each of a cluster's `trackers` sends one heartbeat.

    With 16, a slow task hardly waits for its search. From 376 trackers on, the number falls to 6, which leaves most of a core free.
    """
    return max(6, min(16, 6_000 // max(trackers, 1)))


def may_ask(tracker: str, seq: int, free_trackers: int, searches: int) -> bool:
    """Return whether heartbeat number `seq` of a tracker may start one of the `searches` that the trackers with a free slot share.

    A hash picks the heartbeats, so all trackers get their turn.
    """
    return free_trackers <= searches or crc32(f"{tracker} {seq}".encode()) % free_trackers < searches


def most_recent(heartbeats: tuple[tuple[float, str], ...]) -> tuple[str, ...]:
    """Return the trackers of the last quarter of some sorted (time, tracker) pairs, the latest first.

    That usually covers the heartbeats since the last search. It leaves out trackers that have died, but are not lost yet.
    """
    return tuple(tracker for _, tracker in reversed(heartbeats[3 * len(heartbeats) // 4 :]))


class Idle(Fcfs, Speculation):
    """The base class of the speculation policies. It tells them which trackers are idle."""

    # This tracker has sent a heartbeat in this tick, and has a free slot of this kind that no waiting task needs.
    idle = scratch("tracker, kind")
    # There is a search in this tick, but not for every heartbeat. So it also serves these trackers, which have a free slot, too.
    recently_idle = scratch("kind -> trackers")

    @rule
    def idling(self) -> None:
        # `front` has the waiting tasks that can start now; they come before any speculation. Commit tasks get no speculative attempts.
        # After a restart (`recovering`), the JobTracker does not know the progress of attempts yet, so all attempts would look slow.
        self.idle <= (row(f) for h in self.heartbeat if not self.recovering for f in self.free(tracker=h.tracker)
                      if f.kind != "commit" and not self.front(kind=f.kind))

    @rule
    def ration_searches(self) -> None:
        searches = search_budget(len(self.tracker))
        # A subclass may call a tracker idle that has sent no heartbeat. That always starts a search.
        self.search_starter <= (i for i in self.idle if not self.heartbeat(tracker=i.tracker))
        self.search_starter <= (i for h in self.heartbeat for i in self.idle(tracker=h.tracker)
                                if may_ask(h.tracker, h.seq, len(self.free(kind=i.kind)), searches))
        shared = (row(kind=i.kind) for i in self.search_starter if len(self.free(kind=i.kind)) > searches and self.live(kind=i.kind))
        self.recently_idle <= (row(s, trackers=most_recent(agg.collect((self.last_seen[f.tracker].time, f.tracker))))
                               for s in shared for f in self.free(kind=s.kind))
