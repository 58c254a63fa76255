"""Keeps a leader in office while the whole group is starved of processor time, or has slow disks. Only liveness depends on this file.

A fixed timeout takes a slow leader for a dead one, although its successor would be just as slow. So these rules follow
`bloompy/base/stalls.py`:

- A member measures its own stalls by how late its pulses come, and tolerates a few such stalls of the leader. A member that runs smoothly
  keeps the usual timeout, so a healthy majority still replaces a starved leader.
- The leader measures how late the answers to its heartbeats come, and tolerates a few such delays before it steps down.
- Right after a stall of its own, a node judges the others as of the time when that stall began.

Timeouts follow the *second* longest of the recent stalls, so that a single pause doesn't slow down the next failover. They never become
shorter than usual, which leases rely on. Like the hashes of the log, all this is only on at a server, because it would multiply the
states of a model.
"""

from math import inf

from bloompy import rule, table
from bloompy.base.stalls import judged_until, lengthened_timeout_s
from bloompy_paxos.common.timeouts_and_size_limits import IDLE_LINGER_S, LONGEST_TIMEOUT_S, faded, had_recent_ballot, two_longest
from bloompy_paxos.quorums import both_reached
from bloompy_paxos.rules.wings.excuses import Excuses


class Stalls(Excuses):
    """Lengthens the timeouts of elections while this node, or the members that answer it, keep stalling."""

    # The times of this node's last two pulses.
    _recent_pulses = table("-> last: float, before_last: float", default=(inf, inf))
    # The two longest recent times for which this node did not run.
    _own_stalls = table("-> longest_s: float, second_s: float", default=(0.0, 0.0))
    # The two longest recent delays of answers to this node's heartbeats. The last such delay ended at the time `ended`.
    _answer_delays = table("-> longest_s: float, second_s: float, ended: float", default=(0.0, 0.0, -inf))
    # This node waits longer than usual for `peer`. Only operators read this table.
    _lengthened_timeout = table("peer: str -> seconds: float")

    @rule
    def __measuring_stalls(self) -> None:
        self._recent_pulses <+- ((p.time, self._recent_pulses.last) for p in self.pulse if self.keeps_log_hashes())
        # Stalls fade with each pulse instead of with time. So a starved node remembers them, and a node that runs again soon forgets.
        self._own_stalls <+- ((faded(longest_s), faded(second_s)) for p in self.pulse
                              for longest_s, second_s in [self.__stalls_s()] if longest_s)

    @rule
    def __measuring_answers(self) -> None:
        # One stall holds up the answers to many heartbeats. It counts once, because they were all sent before it ended.
        delay_s = max((self.now - m.sent for m in self.alive if not m.sent <= self._answer_delays.ended <= self.now), default=0.0)
        if delay_s > self.election_s and self.keeps_log_hashes():
            self._answer_delays <+- ((longest_s, second_s, self.now) for known in [self._answer_delays[()]]
                                     for longest_s, second_s in [two_longest(known.longest_s, known.second_s, delay_s)])
        else:
            self._answer_delays <+- ((faded(d.longest_s), faded(d.second_s), d.ended) for p in self.pulse
                                     for d in self._answer_delays if d.longest_s)

    @rule
    def __reporting(self) -> None:
        # Each pulse replaces the row. The first condition only saves work in a healthy group.
        self._lengthened_timeout <- (x for p in self.pulse for x in self._lengthened_timeout)
        self._lengthened_timeout <+- (("the leader", seconds) for p in self.pulse if self._own_stalls.second_s and not self.leads
                                      for seconds in [self.__leader_timeout_s()] if seconds > self.election_s)
        self._lengthened_timeout <+- (("its followers", seconds) for p in self.pulse if self._answer_delays.longest_s and self.leads
                                      for seconds in [self.__follower_timeout_s()] if seconds > 2 * self.election_s)

    def __stalls_s(self) -> tuple[float, float]:
        """Return the two longest recent stalls of this node, including one that has ended just now."""
        # An idle node may put off a pulse, which is no stall.
        lateness_s = self.now - self._recent_pulses.last - self.pulse_s - max(self.pulse_s, IDLE_LINGER_S)
        return two_longest(self._own_stalls.longest_s, self._own_stalls.second_s, lateness_s)

    def __leader_timeout_s(self) -> float:
        """Return how long the leader may be silent, given this node's own stalls."""
        return lengthened_timeout_s(self.election_s, self.__stalls_s()[1], LONGEST_TIMEOUT_S)

    def __follower_timeout_s(self) -> float:
        """Return how long a majority may be silent. A single delay counts only if there has just been an election, too."""
        had_election = had_recent_ballot(self.unrest.level, self.now - self.unrest.since)
        delay_s = self._answer_delays.longest_s if had_election else self._answer_delays.second_s
        return lengthened_timeout_s(2 * self.election_s, delay_s, LONGEST_TIMEOUT_S)

    def __judged_until(self) -> float:
        """Return the time up to which silence counts. After a stall, it takes two pulses to ask for an answer and to get it."""
        pulses = self._recent_pulses[()]
        return judged_until(self.now, min(pulses.last, pulses.before_last + self.pulse_s), self.pulse_s)

    def __is_leader_excused(self, heard: float) -> bool:
        """Return whether this node's own stalls can explain why it has heard nothing from the leader since `heard`."""
        return bool(self._recent_pulses) and heard <= self.now and self.__judged_until() < heard + self.__leader_timeout_s()

    def patience_s(self, level: float, since_s: float) -> float:
        """Return how many seconds a leader may be silent. That is also at least a few of this node's own stalls."""
        return lengthened_timeout_s(super().patience_s(level, since_s), self.__stalls_s()[1], LONGEST_TIMEOUT_S)

    def is_leader_silent(self, leader: str, heard: float, now: float) -> bool:
        """Return False while the leader is excused."""
        return super().is_leader_silent(leader, heard, now) and not self.__is_leader_excused(heard)

    def may_stand(self) -> bool:
        """Return False while the leader is excused, unless it has hung up."""
        return super().may_stand() and (self.following.leader in self.gone or not self.__is_leader_excused(self.following.heard))

    def is_silence_excused(self) -> bool:
        """Also return True if the ballot has begun, or a majority has answered, within the lengthened timeout."""
        answered = both_reached(self.peers.times, self.config.members, self.config.coming, self.custom_quorum.size)
        last_contact = max(answered, self.ballot.since if self.ballot.since <= self.now else -inf)
        is_recent = bool(self._recent_pulses) and self.__judged_until() - self.__follower_timeout_s() <= last_contact
        return super().is_silence_excused() or is_recent
