"""Which TaskTrackers ("trackers") are alive: the relation `taskTracker` of BOOM-MR (EuroSys 2010, section 3.3).

Unlike in the paper, a tracker has no state column. It is alive as long as it has a row.
"""

from __future__ import annotations

from bloompy import bootstrap, param, periodic, row, rule, table
from bloompy_mr.rules.tables import Tables


class BoomTrackers(Tables):
    """Registers a tracker with its first heartbeat, and removes it when its heartbeats stop."""

    # A tracker is lost after this many seconds without a heartbeat.
    expiry_s = param(10.0)
    # How often the JobTracker looks for lost trackers.
    check_s = param(1.0)

    # The JobTracker has been running since this time.
    uptime = table("-> since: float")
    # The timer for finding lost trackers.
    check = periodic(check_s)

    @bootstrap
    def note_start(self) -> None:
        self.uptime <= row(since=self.now)

    @rule
    def register_tracker(self) -> None:
        # If the tracker has restarted, its new incarnation replaces the old one.
        for h in self.heartbeat:
            self.tracker <+- row(h, name=h.tracker)
            self.last_seen <+- row(h, time=self.now)

    def silent_since(self, tracker: str) -> float:
        """Return the time of a tracker's last heartbeat. After a crash of the JobTracker, that is unknown, and the wait begins again."""
        return float(self.last_seen[tracker].time if tracker in self.last_seen else self.uptime.since)

    @rule
    def expire_trackers(self) -> None:
        if self.check:
            self.tracker <- (t for t in self.tracker if self.now - self.silent_since(t.name) > self.expiry_s)
