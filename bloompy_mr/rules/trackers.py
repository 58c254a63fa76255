"""How the JobTracker knows which TaskTrackers ("trackers") are alive: heartbeats, expiry, and recovery after its own restart.

These rules keep the table `tracker` up to date. When a tracker leaves that table or restarts, `attempts.py` ends its attempts.
A slow tracker gets more time, as `bloompy.base.stalls` describes.
"""

from __future__ import annotations

from bloompy import agg, bootstrap, param, periodic, row, rule, scratch, table
from bloompy.base.stalls import judged_until, lengthened_timeout_s
from bloompy_mr.rules.relations import Relations

LONGEST_EXPIRY_S = 600.0
"""The limit of a lengthened timeout."""
FADING = 0.96
"""Each heartbeat multiplies a lengthened timeout by this, until it is back at `expiry_s`."""


def peer_name(tracker: str) -> str:
    """Return the key of a tracker in `_lengthened_timeout`."""
    return "TaskTracker " + tracker


def is_stall(silence_s: float, expiry_s: float) -> bool:
    """Return whether a tracker's silence is too long to be the usual time between its heartbeats, which the JobTracker doesn't know."""
    return silence_s > expiry_s / 2


class Trackers(Relations):
    """Registers a tracker with its first heartbeat, and removes it when its heartbeats stop.

    All times come from the JobTracker's clock, so the clocks of the trackers do not matter.
    """

    # A tracker is lost after this many seconds without a heartbeat, unless it has stalled recently.
    expiry_s = param(10.0)
    # How often the JobTracker looks for lost trackers.
    check_s = param(1.0)
    # How long the cluster page shows a lost tracker.
    remember_s = param(600.0)

    # A lost tracker, and when its last heartbeat arrived. The cluster page shows these rows.
    silent = table("tracker: str -> seen: float")
    # The incarnation that a tracker in `silent` had.
    _silent_incarnation = table("tracker: str -> incarnation: str")
    # An incarnation that a later start of its tracker has replaced.
    _replaced_incarnation = table("tracker: str, incarnation: str")
    # A live tracker that has stalled recently, and how long it may be silent.
    _lengthened_timeout = table("peer: str -> seconds: float")
    # The last time at which the JobTracker is known to have run.
    _last_awake = table("-> time: float")
    # The JobTracker itself has stalled for this long, up to the time `ended`. For a group, the time without a leader is a stall, too.
    _own_stall = table("ended: float -> seconds: float")
    # A test has called this method of the program, so the timeouts keep their usual lengths. The engine fills it (`TICKED_BY_HAND`).
    _ticked_by_hand = table("method: str")
    # The timer for finding lost trackers.
    check = periodic(check_s)
    # A tracker that has sent heartbeats in this tick, and the highest `seq` of these heartbeats.
    latest = scratch("tracker -> seq")
    # A tracker that the JobTracker declares lost in this tick.
    lost = scratch("tracker")
    # The row of `_own_stall` for a stall that ends with this tick.
    __new_stall = scratch("ended -> seconds")
    # At a check, a tracker whose last heartbeat came more than `expiry_s` ago.
    __overdue = scratch("tracker -> time")
    # The heartbeat that `latest` refers to has come from the tracker's known incarnation, after a stall of this length.
    __stalled = scratch("tracker -> seconds")
    # The timeout of a tracker after that heartbeat, if it changes.
    __next_timeout = scratch("peer -> seconds")
    # That heartbeat has come from a new incarnation, which replaces this one.
    __restarted = scratch("tracker -> incarnation")

    @rule
    def heartbeats(self) -> None:
        # The newest heartbeat of a tracker registers it or updates its row.
        # After a restart of the tracker, this replaces the old incarnation.
        self.latest <= (row(h, seq=agg.max(h.seq)) for h in self.heartbeat if h not in self._replaced_incarnation)
        newest = (h for x in self.latest for h in self.heartbeat(tracker=x.tracker, seq=x.seq))
        self.__restarted <= (row(t, tracker=t.name) for h in newest for t in self.tracker(name=h.tracker) if t.incarnation != h.incarnation)
        self.__restarted <= (s for h in newest for s in self._silent_incarnation(tracker=h.tracker) if s.incarnation != h.incarnation)
        self.tracker <+- (row(h, name=h.tracker) for h in newest)
        self.last_seen <+- (row(x, time=self.now) for x in self.latest)

    @rule
    def __ignore_replaced_incarnations(self) -> None:
        # Incarnations have no order, so the one that the JobTracker hears of later counts as the newer one.
        # If that is wrong, it sends no further heartbeats and expires, which lets the other one back in.
        self._replaced_incarnation <+ self.__restarted
        self._replaced_incarnation <- (r for x in self.lost for r in self._replaced_incarnation(tracker=x.tracker))

    @rule
    def expiry(self) -> None:
        # Remove the trackers that have been silent for too long. Such a tracker registers again with its next heartbeat.
        self.__overdue <= (s for c in self.check for s in self.last_seen if self.now - s.time > self.expiry_s)
        self.lost <= (row(s) for s in self.__overdue if s not in self.latest and self.__silence_s(s.time) > self.__timeout_s(s.tracker))
        self.tracker <- self.lost
        self.last_seen <- self.lost

    def __timeout_s(self, tracker: str) -> float:
        """Return how long a tracker may be silent."""
        peer = peer_name(tracker)
        return float(self._lengthened_timeout[peer].seconds if peer in self._lengthened_timeout else self.expiry_s)

    def __previous_heartbeat(self, tracker: str) -> float:
        """Return when a live or lost tracker was last heard before this tick. For an unknown tracker, return the present time."""
        if tracker in self.last_seen:
            return float(self.last_seen[tracker].time)
        return float(self.silent[tracker].seen if tracker in self.silent else self.now)

    def __silence_s(self, seen: float) -> float:
        """Return the time since `seen`, without the JobTracker's own stalls."""
        earlier_s = sum(min(s.seconds, s.ended - seen) for s in self._own_stall if s.ended > seen)
        return float(self.now - seen - earlier_s - sum(s.seconds for s in self.__new_stall))

    @rule
    def __notice_own_stalls(self) -> None:
        # A check records the time only if no heartbeat has done so, because that costs a group an entry in its log.
        self._last_awake <+- ((self.now,) for x in self.latest)
        self._last_awake <+- ((self.now,) for c in self.check
                              if self.last_seen and not any(0 <= self.now - a.time < self.check_s for a in self._last_awake))
        self.__new_stall <= ((self.now, seconds) for c in self.check if self.last_seen and not self._ticked_by_hand
                             for a in self._last_awake
                             for seconds in [self.now - judged_until(self.now, a.time, self.check_s)] if seconds > 0)
        # The trackers may have to connect again, so later checks must not count the stall either.
        self._own_stall <+- self.__new_stall
        self._own_stall <- (s for c in self.check for s in self._own_stall if c.time - s.ended > self.expiry_s + LONGEST_EXPIRY_S)
        # After a long stall, the JobTracker knows as little about the attempts as after a restart.
        self.recovering <+- ((self.now,) for s in self.__new_stall if s.seconds > self.expiry_s)

    @rule
    def __lengthen_timeouts(self) -> None:
        for x in self.latest:
            seen = self.__previous_heartbeat(x.tracker)
            if is_stall(self.now - seen, self.expiry_s) and x not in self.__restarted:
                self.__stalled <= (row(x, seconds=seconds) for seconds in [self.__silence_s(seen)] if is_stall(seconds, self.expiry_s))
        self.__next_timeout <= (row(peer=peer_name(s.tracker), seconds=max(seconds, self.__timeout_s(s.tracker))) for s in self.__stalled
                                for seconds in [lengthened_timeout_s(self.expiry_s, s.seconds, LONGEST_EXPIRY_S)])
        self.__next_timeout <= (row(t, seconds=0.0 if x in self.__restarted else FADING * t.seconds) for x in self.latest
                                if x not in self.__stalled for t in self._lengthened_timeout(peer=peer_name(x.tracker)))
        self._lengthened_timeout <+- (t for t in self.__next_timeout if t.seconds > self.expiry_s and not self._ticked_by_hand)
        self._lengthened_timeout <- (row(peer=t.peer) for t in self.__next_timeout if t.seconds <= self.expiry_s)
        self._lengthened_timeout <- (t for x in self.lost for t in self._lengthened_timeout(peer=peer_name(x.tracker)))

    @bootstrap
    def restart(self) -> None:
        # If the durable table `tracker` has rows at startup, the JobTracker has restarted. It has missed the reports that these trackers
        # sent while it was down.
        self.recovering <= ((self.now,) for t in self.tracker)

    @rule
    def recovery(self) -> None:
        # `last_seen` is not durable, so reset it for the trackers in the store. Each of them then has `expiry_s` seconds to report again.
        # While `recovering` has a row, no attempt counts as slow, and no attempt fails for being unreported.
        self.last_seen <+ (row(tracker=t.name, time=self.now) for c in self.check if self.recovering or not self.last_seen
                           for t in self.tracker if t.name not in self.last_seen)
        self.recovering <- (r for c in self.check for r in self.recovering if c.time - r.since > self.expiry_s)

    @rule
    def missing(self) -> None:
        # Show a lost tracker on the cluster page until it returns, or until `remember_s` has passed.
        self.silent <+ (row(x, seen=self.last_seen[x].time) for x in self.lost)
        self.silent <- (g for x in self.latest for g in self.silent(x))
        self.silent <- (g for c in self.check for g in self.silent if c.time - g.seen > self.remember_s)
        self._silent_incarnation <+ (row(t, tracker=t.name) for x in self.lost for t in self.tracker(name=x.tracker))
        self._silent_incarnation <- (s for s in self._silent_incarnation if s not in self.silent or s.tracker in self.tracker)

    @rule
    def listing(self) -> None:
        # An aggregate over no rows yields no row, so the second statement sends the empty list.
        self.tracker_list <~ (row(q, trackers=agg.collect((t.name, t.host, t.map_slots, t.reduce_slots)))
                              for q in self.ask_trackers for t in self.tracker)
        self.tracker_list <~ (row(q, trackers=()) for q in self.ask_trackers if not self.tracker)
