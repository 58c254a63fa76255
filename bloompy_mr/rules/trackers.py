"""TaskTrackers: registration by heartbeat, expiry, and the time after a restart of the JobTracker."""

from __future__ import annotations

from bloompy import agg, bootstrap, param, periodic, row, rule, scratch, table
from bloompy_mr.rules.relations import Relations


class Trackers(Relations):
    """A tracker is known while it is heard of; time is the JobTracker's own, never the tracker's."""

    expiry_s = param(10.0)
    check_s = param(1.0)
    remember_s = param(600.0)

    last_seen = table("tracker: str -> time: float")
    silent = table("tracker: str -> seen: float")
    check = periodic(check_s)
    latest = scratch("tracker -> seq")
    lost = scratch("tracker")

    @rule
    def heartbeats(self) -> None:
        self.latest <= (row(h, seq=agg.max(h.seq)) for h in self.heartbeat)
        # A new incarnation replaces the old one.
        self.tracker <+- (row(h, name=h.tracker) for h in self.heartbeat if self.latest[h].seq == h.seq)
        self.last_seen <+- (row(x, time=self.now) for x in self.latest)

    @rule
    def expiry(self) -> None:
        self.lost <= (row(s) for c in self.check for s in self.last_seen if c.time - s.time > self.expiry_s)
        self.tracker <- self.lost
        self.last_seen <- self.lost

    @bootstrap
    def restart(self) -> None:
        self.recovering <= ((self.now,) for t in self.tracker)

    @rule
    def recovery(self) -> None:
        # Trackers from the store have expiry_s to report again. Until then, no attempt counts as slow, or as not started.
        self.last_seen <+ (row(tracker=t.name, time=self.now) for c in self.check for t in self.tracker if t.name not in self.last_seen)
        self.recovering <- (r for c in self.check for r in self.recovering if c.time - r.since > self.expiry_s)

    @rule
    def missing(self) -> None:
        # Who looks at the cluster sees whom it has lost.
        self.silent <+ (row(x, seen=self.last_seen[x].time) for x in self.lost if x not in self.latest)
        self.silent <- (g for x in self.latest for g in self.silent(x))
        self.silent <- (g for c in self.check for g in self.silent if c.time - g.seen > self.remember_s)

    @rule
    def listing(self) -> None:
        self.tracker_list <~ (row(q, trackers=agg.collect((t.name, t.host, t.map_slots, t.reduce_slots)))
                              for q in self.ask_trackers for t in self.tracker)
        self.tracker_list <~ (row(q, trackers=()) for q in self.ask_trackers if not self.tracker)
