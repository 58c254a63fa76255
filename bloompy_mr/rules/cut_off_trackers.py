"""Finds the TaskTrackers ("trackers") that reach the JobTracker, but are cut off from the other trackers, and works around them.

`attempts.py` reruns a single map whose output can't be fetched. For a tracker behind a firewall, that would cost several timeouts for each
of its maps. These rules blame each failed fetch on one of its two ends instead, and stop using a tracker that gets most of the blame.
"""

from __future__ import annotations

from bloompy import agg, row, rule, scratch, table
from bloompy_mr.rules.attempts import UNRESPONSIVE_S, Attempts
from bloompy_mr.rules.fcfs import Fcfs
from bloompy_mr.rules.trackers import Trackers

SUSPECTED_S = 300.0
"""How long a failed fetch counts. A tracker that is cut off takes part in no fetches, so it gets tasks again after this time."""
SHUFFLED = 1 / 3
"""The progress of a reduce attempt that has fetched all map output."""


class CutOffTrackers(Attempts, Trackers, Fcfs):
    """Keeps `_cut_off_tracker` up to date, and moves work off those trackers. `fcfs.py` gives them no maps and no reduces."""

    # At this `time`, a reduce on the tracker `reader` reported that it could not fetch the output of a map from the tracker `source`.
    _failed_fetch = table("reader: str, seq: int, source: str, jobid: int, taskid: int -> time: float")

    # At a check, a row of `_failed_fetch` whose source has sent a heartbeat since. So the fetch did not fail because the source had died.
    __evidence = scratch("reader, seq, source, jobid, taskid")
    # A fetch between these two trackers has failed, in either direction.
    __broken_link = scratch("tracker, peer")
    # How many rows a tracker has in `__broken_link`.
    __broken_links = scratch("tracker -> count", default=0)
    # A row of `__evidence`, and the end that is to blame for it.
    __blamed = scratch("tracker, reader, seq, jobid, taskid")
    # A tracker that is to blame for several failed fetches.
    __suspect = scratch("tracker")
    # A row of `__suspect`, if the cluster can do without all of them.
    __avoided = scratch("tracker")

    @rule
    def __remember_failed_fetches(self) -> None:
        self._failed_fetch <+- (row(f, reader=f.tracker, source=d.tracker, time=self.now)
                                for f in self.fetch_failure for d in self.done(jobid=f.jobid, taskid=f.taskid, n=f.n)
                                for s in self.last_seen(tracker=d.tracker) if self.now - s.time < UNRESPONSIVE_S and d.tracker != f.tracker)
        self._failed_fetch <- (f for c in self.check for f in self._failed_fetch
                               if c.time - f.time > SUSPECTED_S or f.reader not in self.tracker or f.source not in self.tracker)
        # A tracker that has restarted gets a new chance at once.
        for r in self._Trackers__restarted:  # type: ignore[attr-defined]  # mypy does not know mangled names
            self._failed_fetch <- (f for f in self._failed_fetch if r.tracker in (f.reader, f.source))

    @rule
    def __find_cut_off_trackers(self) -> None:
        self.__evidence <= (row(f) for c in self.check for f in self._failed_fetch
                            for s in self.last_seen(tracker=f.source) if s.time > f.time)
        self.__broken_link <= ((e.reader, e.source) for e in self.__evidence)
        self.__broken_link <= ((e.source, e.reader) for e in self.__evidence)
        self.__broken_links <= (row(b, count=agg.count()) for b in self.__broken_link)
        # Blame the end that has trouble with more peers. In a tie, blame the source: if that is wrong, its maps run elsewhere, and the
        # reader fails there too, which shifts the blame. If both ends are sources, it's enough to give up one of them.
        for e in self.__evidence:
            reader_links, source_links = self.__broken_links[e.reader].count, self.__broken_links[e.source].count
            is_mutual = bool(self.__evidence(reader=e.source, source=e.reader))
            is_reader_worse = reader_links > source_links or (reader_links == source_links and is_mutual and e.reader > e.source)
            self.__blamed <= row(e, tracker=e.reader if is_reader_worse else e.source)
        # If all failures concern the output of one map, that output may just be damaged.
        blame = (row(tracker=b.tracker, fetches=agg.count(), maps=agg.count_distinct((b.jobid, b.taskid))) for b in self.__blamed)
        self.__suspect <= (row(b) for b in blame if b.fetches >= self.fetch_notices and b.maps > 1)
        # If most trackers are suspects, the fault is the network's. And jobs can only finish while some slots of each kind remain.
        self.__avoided <= (s for s in self.__suspect if 2 * len(self.__suspect) <= len(self.tracker)
                           and any(t.map_slots and t.name not in self.__suspect for t in self.tracker)
                           and any(t.reduce_slots and t.name not in self.__suspect for t in self.tracker))
        self._cut_off_tracker <+ (a for a in self.__avoided if a not in self._cut_off_tracker)
        self._cut_off_tracker <- (t for c in self.check for t in self._cut_off_tracker if t not in self.__avoided)

    @rule
    def __move_work_off_cut_off_trackers(self) -> None:
        for t in self._cut_off_tracker:
            error = f"tracker {t.tracker} is cut off from other TaskTrackers; check that they can reach each other's data ports"
            for j in self.active:
                # Only the attempts that still depend on the shuffle have to move.
                if self.finished[j.jobid, "reduce"].tasks < j.reduces:
                    self.ending <= (row(d, rank=7, state="KILLED", error=error)
                                    for d in self.done(jobid=j.jobid, kind="map", tracker=t.tracker))
                    self.ending <= (row(a, rank=7, state="KILLED", error=error) for a in self.live(jobid=j.jobid, tracker=t.tracker)
                                    if a.kind == "map" or self.progress[a].progress < SHUFFLED)
