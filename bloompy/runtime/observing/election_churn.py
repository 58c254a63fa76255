"""Detects that a group keeps electing new leaders, and guesses the cause from what this node has observed.

The guess is a correlation. The node remembers its own problems, such as slow fsyncs, and names the kind of problem that coincided with the
most elections.
"""

from __future__ import annotations

import logging
from collections import Counter, deque
from typing import Literal, NamedTuple

from bloompy.runtime.observing.event_log import EventLog, Note

MANY = 5
"""This many elections within `WITHIN_S` seconds count as churn. A failover, or a rolling restart of three servers, needs fewer."""
WITHIN_S = 300.0
CALM_S = 120.0
"""The churn is over after this many seconds without an election."""

_ONE_ELECTION_S = 1.0
"""Leader changes within this time count as one election, because a node may follow several candidates during an election."""
_NEAR_S = 3.0
"""A problem is a possible cause of an election if it ended within this many seconds before or after the election."""
_LOG_EVERY_S = 600.0
"""While the churn lasts, the warning is logged again after this many seconds."""
_HISTORY_LENGTH = 200
"""How many elections, and how many problems, the detector remembers."""

_LOG = logging.getLogger("bloompy.node")

type Cause = Literal["disk", "ticks", "processor", "hung up"]

_CAUSES: dict[Cause, str] = {
    "disk": "waited up to {:.1f} s for its disk (fsync)",
    "ticks": "had ticks that took up to {:.1f} s (make the rules faster, or set the param election_s well above that)",
    "processor": "did not run for up to {:.1f} s (a busy machine, or a stopped or blocked process)",
    "hung up": "lost its connection from the leader again and again: leaders end, or the network fails",
}
"""The text for each cause. It follows the words "this server", and its placeholder gets the longest duration."""


class _ElectionCause(NamedTuple):
    """A problem of this node that could cause an election: when it ended, its kind, and how many seconds it lasted."""

    until: float
    cause: Cause
    lasted_s: float


class ElectionChurnDetector:
    """Counts the elections that a node sees. If there are too many, it adds one note to the event log and logs a warning.

    Report the current leader with `sees`, and the node's own problems with `had`.

    Args:
        me: the node's address.
        event_log: the node's event log.
    """

    def __init__(self, me: str, event_log: EventLog) -> None:
        self._me = me
        self._event_log = event_log
        self._leader = ""  # the last known leader; kept while there is none
        self._leads = False  # whether this node was the leader at the last report
        self._election_times: deque[float] = deque(maxlen=_HISTORY_LENGTH)
        self._problems: deque[_ElectionCause] = deque(maxlen=_HISTORY_LENGTH)
        self._note: Note | None = None  # the note about the latest churn
        self._logged_at = 0.0

    def sees(self, leader: str, leads: bool, now: float) -> None:
        """Record the current leader, and count an election if it has changed.

        Args:
            leader: the address of the leader, as far as this node knows; "" if it does not know of a leader.
            leads: whether this node is the leader.
            now: the time.
        """
        # The first leader that we see does not count as a change. The same leader may also return after a period without a leader.
        # A follower does not count that, because perhaps only the follower had lost contact. If there really was an election, the leader
        # counts it (`is_reelected`).
        is_reelected = leads and not self._leads
        is_change = bool(self._leader and leader) and (leader != self._leader or is_reelected)
        self._leader = leader or self._leader
        self._leads = leads
        if is_change and not (self._election_times and 0 <= now - self._election_times[-1] < _ONE_ELECTION_S):
            self._count_election(now)

    def had(self, cause: Cause, lasted_s: float, now: float) -> None:
        """Record a problem of this node that has just ended, and that could cause an election."""
        self._problems.append(_ElectionCause(now, cause, lasted_s))

    def remark(self, now: float) -> str:
        """Return a sentence that describes the current churn and its likely cause. Return "" if there is no churn."""
        if self._note is None or not 0 <= now - self._note["until"] < CALM_S:
            return ""
        seconds = self._note["until"] - self._note["at"]
        cause = self._note["cause"]
        unknown = "This server knows no cause: look at the disks and the load of the others, and at the network"
        explanation = f"The likely cause is that this server {cause}" if cause else unknown
        return f"the leader keeps changing: {self._note['count']} elections in {seconds:.0f} s. {explanation}"

    def _count_election(self, now: float) -> None:
        """Count an election. Start or update the note about churn, and log a warning if one is due."""
        # If the previous churn is over, counting starts again.
        if self._note is not None and not self.remark(now):
            self._note = None
            self._election_times.clear()
        self._election_times.append(now)
        recent = [time for time in self._election_times if 0 <= now - time <= WITHIN_S]
        if self._note is not None:
            self._event_log.change(self._note, until=now, count=self._note["count"] + 1, cause=self._likely_cause(recent))
        elif len(recent) >= MANY:
            self._note = self._event_log.add("elections", recent[0], now, count=len(recent), cause=self._likely_cause(recent))
            self._logged_at = now - _LOG_EVERY_S  # makes the first warning due at once
        if self._note is not None and now - self._logged_at >= _LOG_EVERY_S:
            self._logged_at = now
            _LOG.warning("%s sees that %s", self._me, self.remark(now))

    def _likely_cause(self, election_times: list[float]) -> str:
        """Describe the kind of problem that coincided with the most elections. Return "" if no kind coincided with at least two."""
        problems_by_cause: dict[Cause, list[_ElectionCause]] = {cause: [] for cause in _CAUSES}
        election_counts = Counter[Cause]()
        for time in election_times:
            nearby = [problem for problem in self._problems if abs(problem.until - time) <= _NEAR_S]
            election_counts.update({problem.cause for problem in nearby})
            for problem in nearby:
                problems_by_cause[problem.cause].append(problem)
        repeated = [cause for cause in _CAUSES if election_counts[cause] > 1]
        if not repeated:
            return ""
        # The total duration breaks ties. A lost connection has the duration 0, so it loses a tie against any other problem.
        cause = max(repeated, key=lambda kind: (election_counts[kind], sum(problem.lasted_s for problem in problems_by_cause[kind])))
        return _CAUSES[cause].format(max(problem.lasted_s for problem in problems_by_cause[cause]))
