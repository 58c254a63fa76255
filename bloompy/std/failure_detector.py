"""Failure detectors based on heartbeats: one with growing timeouts, and one with a level of suspicion (φ accrual).

Chandra and Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996), section 2, define two properties:

- *Strong completeness*: if a node crashes for good, every node that watches it eventually suspects it permanently.
- *Eventual strong accuracy*: there is a time after which no live node is suspected.

A detector with both properties is *eventually perfect*.
"""

from math import erfc, inf, log10, sqrt

from bloompy import Bloom, bootstrap, channel, interface, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook


class Heartbeats(Bloom):
    """The base class of the failure detectors. It sends heartbeats to the watched peers, and keeps the set of suspected peers.

    A subclass decides when to suspect a peer, by deriving a row of `silent`.

    Params:
        peers: the addresses to watch from the start.
        interval_s: how often this node sends heartbeats, and checks for missing ones.

    Interface:
        watch, unwatch: start or stop watching an address. Two nodes must watch each other, because a node sends heartbeats only to the
            peers that it watches.
        heard: the senders of the heartbeats that arrive in this tick, whether watched or not.
        suspect: this node begins to suspect a peer.
        trust: this node stops suspecting a peer.
        suspects: all suspected peers, in every tick.
    """

    peers: tuple[str, ...] = param(())
    interval_s = param(1.0)
    beat = periodic(interval_s)  # time to send heartbeats, and to check for missing ones

    heartbeat = channel("@to: str, sender: str")  # a message that says that the sender is up

    watch = interface.input("peer: str")      # a peer to start watching
    unwatch = interface.input("peer: str")    # a peer to stop watching
    heard = interface.output("peer: str")     # a node whose heartbeat arrives in this tick
    suspect = interface.output("peer: str")   # a peer that becomes suspected in this tick
    trust = interface.output("peer: str")     # a peer that stops being suspected in this tick
    suspects = interface.output("peer: str")  # a peer that is suspected now

    peer = table("peer: str")       # a peer that this node watches
    suspected = table("peer: str")  # a peer that was suspected at the start of this tick

    fresh = scratch("peer")    # a node whose heartbeat arrives in this tick
    watched = scratch("peer")  # a peer that this node starts to watch in this tick
    silent = scratch("peer")   # a peer whose heartbeat is overdue at this check; subclasses fill it
    cleared = scratch("peer")  # a suspected peer whose heartbeat arrives in this tick

    @bootstrap
    def first_peers(self) -> None:
        # At each start, watch the nodes of the param `peers`. The list may include this node, so that all nodes can share one list.
        self.watched <= ((each,) for each in self.peers if each != self.me)

    @rule
    def beating(self) -> None:
        # Watching a peer twice changes nothing, so it does not reset the peer's timeout.
        self.watched <= (w for w in self.watch if w not in self.peer and w.peer != self.me)
        self.peer <+ self.watched
        # Suspected peers get heartbeats too. Otherwise two nodes that suspect each other would never recover.
        self.heartbeat <~ ((p.peer, self.me) for b in self.beat for p in self.peer)
        self.fresh <= (h.sender for h in self.heartbeat)
        self.heard <= self.fresh
        self.peer <- self.unwatch
        self.suspected <- self.unwatch

    @rule
    def suspecting(self) -> None:
        # An overdue peer becomes suspected. `suspect` reports only the beginning of a suspicion.
        self.suspected <+ (s for s in self.silent if s not in self.unwatch)
        self.suspect <= (s for s in self.silent if s not in self.suspected)
        # One heartbeat ends the suspicion.
        self.cleared <= (f for f in self.fresh if f in self.suspected)
        self.suspected <- self.cleared
        self.trust <= self.cleared
        # The table `suspected` changes only in the next tick, so the output adds the changes of this tick.
        self.suspects <= (s for s in self.suspected if s not in self.cleared)
        self.suspects <= self.silent


class FailureDetector(Heartbeats):
    """An eventually perfect failure detector that suspects a peer after a timeout. The timeout grows with every false suspicion.

    Params:
        timeout_s: the initial timeout of every peer.
        increment_s: how much a peer's timeout grows when the peer was suspected, but turns out to be alive.

    Completeness always holds. Accuracy holds once the network loses no more messages and delays have a bound. Timeouts then grow beyond
    that bound, so each peer is wrongly suspected only a finite number of times.

    Completeness means that every watcher eventually suspects a crashed peer for good. `Heartbeats` describes the inputs and outputs.

    To choose `timeout_s`, suppose that a message takes at most `delay_s`, at most `loss` heartbeats are lost, and clocks differ by at most
    `skew_s`. With a timeout of `(1 + loss) * interval_s + delay_s + 2 * skew_s`, no live node is suspected. A crashed node is then
    suspected within `delay_s + timeout_s + interval_s + skew_s`.

    Limits:

    - A suspicion is never certain, because a slow node looks like a crashed one. Do not let safety depend on it.
    - Each node sends heartbeats to all others. That is fine for tens of nodes; thousands need a protocol such as SWIM.
    - After a restart, a node begins with the initial timeout again.

    Here `b` pauses twelve times. `a` suspects it wrongly three times, and then has learned to wait longer. Finally `c` really crashes:

        from bloompy.sim import Simulation
        from bloompy.std import FailureDetector

        sim = Simulation()
        params = dict(peers=("a", "b", "c"), interval_s=0.5, timeout_s=1.0, increment_s=0.5)
        a, b, c = (sim.add(FailureDetector, name, **params) for name in "abc")
        suspected = []
        a.suspect.on_insert(lambda row: suspected.append(row.peer))
        for number in range(12):
            sim.at(1.0 + 5 * number, lambda: b.pause(2.0))
        sim.run(until=60)
        c.crash()
        sim.run(for_s=2)
        assert suspected == ["b", "b", "b", "c"]
        assert [row.peer for row in a.suspects] == ["c"]
    """

    timeout_s = param(3.0)
    increment_s = param(1.0)

    last = table("peer: str -> time: float, timeout_s: float")  # when a peer's last heartbeat arrived, and the peer's timeout

    @rule
    def timing(self) -> None:
        # The timeout starts when we begin to watch a peer, so a peer that never sends a heartbeat is suspected too.
        self.last <+- (row(w, time=self.now, timeout_s=self.timeout_s) for w in self.watched)
        # Each heartbeat restarts the timeout. A heartbeat from a suspected peer shows that the timeout was too short, so it grows.
        self.last <+- (row(x, time=self.now) for f in self.fresh for x in self.last(f) if x in self.peer and x not in self.suspected)
        self.last <+- (row(x, time=self.now, timeout_s=x.timeout_s + self.increment_s) for c in self.cleared for x in self.last(c))
        # `last` does not show the heartbeats of this tick yet, so exclude their senders, which are in `fresh`.
        self.silent <= (row(x) for b in self.beat for x in self.last
                        if b.time - x.time > x.timeout_s and x in self.peer and x not in self.fresh)
        self.last <- self.unwatch


def phi(silence_s: float, mean_s: float, deviation_s: float) -> float:
    """Return the level of suspicion after `silence_s` without a heartbeat.

    The level is -log10 of the probability that a gap between two heartbeats is longer than `silence_s`.

    A suspicion at level 1 is wrong in one of ten cases, and at level 3 in one of a thousand. The gaps between heartbeats are assumed to be
    normally distributed, with the given mean and standard deviation (Hayashibara, Défago, Yared, Katayama, "The φ accrual failure
    detector", SRDS 2004, section IV).
    """
    probability_of_longer_gap = 0.5 * erfc((silence_s - mean_s) / (deviation_s * sqrt(2)))
    return -log10(probability_of_longer_gap) if probability_of_longer_gap > 0 else inf


class AccrualFailureDetector(Heartbeats):
    """A failure detector that computes a level of suspicion, phi, from the past gaps between a peer's heartbeats.

    Phi grows with the time since the last heartbeat.

    Params:
        threshold: a peer is suspected when its phi is above this value.
        weight: the weight of the newest gap in the running mean and variance. The paper uses the last 1,000 gaps instead.
        least_deviation_s: the smallest standard deviation to assume. Without it, perfectly regular heartbeats would make every delay
            suspicious.
        first_gap_s: the gap to expect before any gap has been measured.

    Interface:
        level: the phi of every watched peer, at every check.

    Phi is -log10 of the probability that a heartbeat is still to come. Use this class like a `FailureDetector`. It also suspects every
    crashed peer in the end, but does not promise that false suspicions end.
    """

    threshold = param(8.0)
    weight = param(0.05)
    least_deviation_s = param(0.2)
    first_gap_s = param(1.0)

    level = interface.output("peer -> phi: float")  # a peer's level of suspicion at this check
    # When a peer's last heartbeat arrived, and the running mean and variance of the gaps between its heartbeats.
    gaps = table("peer: str -> time: float, mean_s: float, variance: float")
    estimate = scratch("peer -> phi")  # the phi of a watched peer that has no heartbeat in this tick

    @hook
    def deviation_s(self, variance: float) -> float:
        """Return the standard deviation to assume for gaps with this variance. It is at least `least_deviation_s`."""
        return float(max(self.least_deviation_s, sqrt(variance)))

    @rule
    def estimating(self) -> None:
        # Start with a guess: a mean of `first_gap_s`, and a standard deviation of a quarter of that. Each heartbeat updates both.
        self.gaps <+- (row(w, time=self.now, mean_s=self.first_gap_s, variance=(self.first_gap_s / 4) ** 2) for w in self.watched)
        self.gaps <+- (row(g, time=self.now, mean_s=averaged(g.mean_s, self.now - g.time, self.weight),
                           variance=averaged(g.variance, (self.now - g.time - g.mean_s) ** 2, self.weight))
                       for f in self.fresh for g in self.gaps(f))
        # At each check, compute phi from the time since the last heartbeat. A peer whose heartbeat arrives in this tick is not overdue.
        self.estimate <= (row(g, phi=phi(b.time - g.time, g.mean_s, self.deviation_s(g.variance))) for b in self.beat for g in self.gaps
                          if g in self.peer and g not in self.fresh)
        self.level <= self.estimate
        self.silent <= (row(e) for e in self.estimate if e.phi > self.threshold)
        self.gaps <- self.unwatch


def averaged(mean: float, value: float, weight: float) -> float:
    """Update an exponentially weighted moving average with one more value. `weight` is the weight of the new value."""
    return mean + weight * (value - mean)
