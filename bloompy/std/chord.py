"""Chord: a distributed hash table that finds the owner of a key in about ½ log₂ n hops, while nodes join, crash and restart.

The hash of a node or a key gives its position on a ring. The code calls this position its *place*. Each node knows its next few successors,
and has *fingers*: shortcuts to nodes at distances that double. For this purpose, distances are divided into ranges called *octaves*, with
one finger for each. Octave k runs from `2**(k-1)` up to `2**k`. Lookups are iterative: the asking node contacts one node after another, and
each names a node closer to the key.

The soft-state table `contact` lists the nodes that have recently answered or pinged this node. Successors, predecessor and fingers are
views of this table. A crashed node expires from the table, and so disappears from all views.

From Stoica, Morris, Karger, Kaashoek, Balakrishnan, "Chord: A Scalable Peer-to-peer Lookup Service for Internet Applications" (SIGCOMM
2001).
"""

from typing import Any

from bloompy import Bloom, agg, bootstrap, channel, expired, interface, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy.values.hashing import BITS, stable_hash

TURN = 1 << BITS
"""The length of the ring. Places are the integers from 0 to `TURN - 1`."""


class Chord(Bloom):
    """A ring of nodes, ordered by the stable hashes of their addresses. A key belongs to the first node at or after the key's hash.

    Params:
        landmark: the addresses of the well-known nodes through which other nodes join. All nodes must have the same landmarks.
            Only a landmark can start a ring. If there are no landmarks, any node can.
        keep: how many successors a node knows. The ring breaks only if this many neighbours crash within `ttl_s`.
        beat_s: seconds between heartbeats. At each heartbeat, a node pings its successors and fingers.
        ttl_s: a node that does not respond for this long is dropped, and its successor takes over its keys.
        patience_s: how long a lookup waits for one node before it tries another route.
        timeout_s: how long a lookup may take before its answer is None. Make it much longer than `ttl_s`.
        seek: every `seek` heartbeats, a node asks a landmark again for its successor.
            If a network partition has split the ring, this merges the parts.

    Inputs:
        ask: ask which node owns a key. The key can be any value that has a stable hash. Use each request name once.

    Outputs:
        answer: the owner of the key, and how many nodes were asked on the way. The owner itself has replied to the lookup. `node` is None
            if the lookup timed out. Each request gets one answer, unless this node crashes.
        succ: this node's successors on the ring, the nearest first, in every tick.
        pred: this node's predecessor, in every tick.

    Nothing is durable. A node that restarts joins again.

    Guarantees:

    - A lookup that gets lost starts again, and avoids the nodes that did not respond. So you need no timeout of your own.
    - If an owner crashes, the next node gets its keys after `ttl_s`. Lookups of these keys wait until then.
    - When the faults end, all nodes that reach a common landmark form one sorted ring, even if a partition had split it.

    Limits:

    - While nodes come and go, two nodes that ask at the same time may get different owners. If something must not happen twice, use a lease
      or a replicated log.
    - The address of a node decides its place, so nodes own shares of different sizes. `HashRing` evens them out.
    - A node that lies about its neighbours can mislead lookups.

    Chord only says where a key belongs. This phone book uses it to send each entry to the owner of the name:

        from bloompy import Bloom, channel, interface, module, param, row, rule, table
        from bloompy.sim import Simulation
        from bloompy.std import Chord

        class Phonebook(Bloom):
            landmark = param(())
            ring = module(Chord, landmark=landmark)
            enter = interface.input("name -> number")
            waiting = table("name -> number")
            keep = channel("@to, name -> number")
            kept = table("name -> number")

            @rule
            def store(self):
                self.waiting <+- self.enter
                self.ring.ask <= ((e.name, e.name) for e in self.enter)
                self.keep <~ (row(w, to=a.node) for a in self.ring.answer for w in self.waiting(a.request) if a.node is not None)
                self.waiting <- ((a.request,) for a in self.ring.answer)
                self.kept <+- (row(k) for k in self.keep)

        sim = Simulation()
        for name in ("ann", "ben", "cleo", "dan"):
            sim.add(Phonebook, name, landmark=("ann", "ben"))
        sim.run(for_s=10)
        sim["dan"].enter.insert(*((f"friend {i}", 100 + i) for i in range(5)))
        sim.run(for_s=1)
        kept = {node.address: sorted(row.number for row in node.kept) for node in sim}
        assert kept == {"ann": [104], "ben": [102], "cleo": [100, 101, 103], "dan": []}
    """

    landmark: tuple[str, ...] = param(())
    keep = param(4)
    beat_s = param(5.0)
    ttl_s = param(16.0)
    patience_s = param(0.5)
    timeout_s = param(30.0)
    seek = param(12)
    beat = periodic(beat_s)  # time to ping successors and fingers, and to look for missing ones

    ask = interface.input("request -> key")                              # a key whose owner the caller wants to know
    answer = interface.output("request -> node: str | None, hops: int")  # the owner, or None after a timeout
    succ = interface.output("rank: int -> node: str")                    # a successor; rank 0 is the nearest
    pred = interface.output("-> node: str")                              # the predecessor

    # A node that has recently sent a ping or a pong to this node. `away` is the clockwise distance to that node.
    contact = table("node: str -> away: int", ttl_s=ttl_s)
    # The nearest `keep` successors and the nearest two predecessors, each as a tuple with the nearest node first.
    near = scratch("-> after, before", default=((), ()))
    # The nearest contact in an octave: its distance is at least 2 ** (octave - 1) and less than 2 ** octave.
    finger = scratch("octave -> node")

    # A check that the receiver is up. `alone` is true if the sender is joining and has no contacts yet.
    ping = channel("@to: str, sender: str, alone: bool")
    # The reply to a ping, with the successors and predecessors of the node that replies.
    pong = channel("@to: str, sender: str, after: tuple, before: tuple")

    # A lookup of `place` that starts in this tick, at node `at`. For a caller's lookup, `request` is the caller's name for it, wrapped in
    # a tuple. For the node's internal lookups, `request` is an int: 0 to find the successor, or an octave to find that finger.
    question = scratch("request -> place, at")
    # A lookup in flight, which waits for node `at`. `last` is true if `at` should be the owner. `silent` holds the nodes to avoid: this
    # node, and the nodes that did not reply. The lookup times out at `until`.
    search = table("request -> place: int, at: str, last: bool, silent: frozenset, hops: int, until: float", ttl_s=patience_s)
    # A lookup whose node `at` has not replied within `patience_s`.
    late = expired(search)
    # One step of a lookup: the asker wants to know which node is closer to `place`.
    lookup = channel("@to: str, asker: str, request, place: int, last: bool, silent: frozenset")
    # The reply: ask `node` next. A sender that names itself is the owner.
    closer = channel("@asker: str, sender: str, request, node: str, last: bool")
    # A lookup whose owner has replied in this tick.
    found = scratch("request -> node, hops")

    @hook
    def begins(self, me: str) -> bool:
        """Return whether node `me` may start a ring on its own. It may if it is a landmark, or if there are no landmarks."""
        return not self.landmark or me in self.landmark

    def guide(self, me: str, draw: float, silent: frozenset[str] = frozenset()) -> str:
        """Return a random landmark other than `me` and the `silent` nodes, or `me` if there is none. `draw` is in [0, 1)."""
        candidates = [landmark for landmark in self.landmark if landmark != me and landmark not in silent] or [me]
        return candidates[int(draw * len(candidates))]

    def nearer(self, me: str, node: str, after: tuple[str, ...], before: tuple[str, ...]) -> bool:
        """Return whether `node` would become a successor or the predecessor of `me`.

        `after` and `before` are the current neighbours of `me`.
        """
        return len(after) < self.keep or ahead(me, node) < ahead(me, after[-1]) or ahead(me, node) > ahead(me, before[0])

    @rule
    def neighbours(self) -> None:
        # The contacts at the smallest clockwise distances are the successors. The contacts at the greatest distances are the predecessors.
        self.near <= ((agg.top(c.node, -c.away, self.keep), agg.top(c.node, c.away, 2)) for c in self.contact)
        self.finger <= ((c.away.bit_length(), agg.argmin(c.node, c.away)) for c in self.contact)
        self.succ <= ((rank, node) for n in self.near for rank, node in enumerate(n.after))
        self.pred <= (n.before[0] for n in self.near)

    @rule
    def stabilise(self) -> None:
        # Ping the successors and fingers at each heartbeat. Their pongs keep them in `contact`. Other contacts expire unless they ping.
        self.ping <~ ((c.node, self.me, False) for b in self.beat for c in self.contact
                      if c.node in self.near.after or c.node == self.finger[c.away.bit_length()].node)
        self.pong <~ (row(n, to=p.sender, sender=self.me) for p in self.ping for n in self.near)
        # A restarted node still gets pings from nodes that may not be its neighbours. It must ignore them until it has looked up its
        # successor. A node without contacts therefore accepts a ping only if the sender has no contacts either. The two then form a ring.
        self.contact <= ((p.sender, ahead(self.me, p.sender)) for p in self.ping if self.contact or p.alone)
        self.contact <= ((p.sender, ahead(self.me, p.sender)) for p in self.pong)
        # A neighbour's pong lists other nodes. Ping each of them that would be a nearer neighbour. It becomes a contact only when it
        # replies, so second-hand news cannot keep a crashed node on the ring.
        self.ping <~ ((node, self.me, False)
                      for p in self.pong for n in self.near if p.sender in n.after + n.before for node in p.after + p.before
                      if node != self.me and node not in self.contact and self.nearer(self.me, node, n.after, n.before))

    @bootstrap
    def begin(self) -> None:
        # At each start, look up this node's successor through a landmark. The successor owns the place just after this node.
        self.question <= (0, stable_hash(self.me) + 1, self.guide(self.me, self.rand))

    @rule
    def join(self) -> None:
        # Look up the successor again at each heartbeat until this node has contacts. After that, repeat the lookup every `seek` heartbeats.
        self.question <= ((0, stable_hash(self.me) + 1, self.guide(self.me, self.rand)) for b in self.beat
                          if not self.contact or b.no % self.seek == 0)
        # Look up the missing fingers. Skip the octaves up to the last successor, because the successors already cover those distances.
        self.question <= ((octave, stable_hash(self.me) + 2 ** (octave - 1), self.me) for b in self.beat for n in self.near
                          for octave in range(ahead(self.me, n.after[-1]).bit_length() + 1, BITS + 1) if octave not in self.finger)
        # Ping the node that one of these lookups has found. Its pong makes it a contact.
        self.ping <~ ((f.node, self.me, not self.contact) for f in self.found
                      if type(f.request) is int and f.node != self.me and f.node not in self.contact)

    @rule
    def look_up(self) -> None:
        # The asker sends a message each time that a search moves on to another node.
        self.lookup <~ (row(s, to=s.at, asker=self.me) for s in self.search)
        # The receiver replies with its closest contact before the place. If there is none, it names the first contact at or after the
        # place, and sets `last`, because that contact should be the owner. `far` is the distance to the place.
        self.closer <~ ((x.asker, self.me, x.request, agg.argmin(c.node, (c.away >= far, abs(far - c.away))), agg.min(c.away >= far))
                        for x in self.lookup for far in (way(self.me, x.place),) for c in self.contact
                        if not x.last and open_to(x, c, far))
        # The receiver names itself as the owner if the previous node has set `last`, or if the lookup must avoid all its contacts.
        self.closer <~ ((x.asker, self.me, x.request, self.me, True) for x in self.lookup for far in (way(self.me, x.place),)
                        if x.last or self.contact and not any(open_to(x, c, far) for c in self.contact))
        # Suppose that a node has no contacts, and may start a ring. It then names itself as the owner when a joining node asks.
        # It answers its own caller in the same way, but only after the lookup of its successor (request 0) has ended.
        # That lookup may still find an existing ring.
        self.closer <~ ((x.asker, self.me, x.request, self.me, True) for x in self.lookup if not self.contact and self.begins(self.me)
                        and (type(x.request) is int or x.asker == self.me and 0 not in self.search))

    @rule
    def answers(self) -> None:
        # Start a search for each new question. The tuple around a caller's request distinguishes it from this node's internal lookups.
        self.question <= (((a.request,), stable_hash(a.key), self.me) for a in self.ask)
        self.search <+- (row(q, place=q.place % TURN, last=False, silent=frozenset((self.me,)), hops=0,
                             until=self.now + self.timeout_s) for q in self.question)
        # A search ends when the node that was asked names itself. Otherwise it moves on. Replies from any other node are stale.
        self.found <= ((c.request, c.node, s.hops) for c in self.closer for s in self.search(c.request) if c.node == c.sender == s.at)
        self.search <+- (row(s, at=agg.min(c.node), last=agg.min(c.last), hops=s.hops + 1)
                         for c in self.closer for s in self.search(c.request) if c.sender == s.at and c.request not in self.found)
        self.search <- (row(f) for f in self.found)
        # If a node did not reply, restart the search and avoid that node. Start here, or at a landmark if this node has no contacts.
        self.search <+- (row(s, at=self.me if self.contact else self.guide(self.me, self.rand, s.silent | {s.at}), last=False,
                             silent=s.silent | {s.at}, hops=0) for s in self.late if self.now < s.until)
        # Only the requests of callers get an answer: the owner, or None after the timeout.
        self.answer <= ((f.request[0], f.node, f.hops) for f in self.found if type(f.request) is tuple)
        self.answer <= ((s.request[0], None, s.hops) for s in self.late if self.now >= s.until and type(s.request) is tuple)


def way(node: str, place: int) -> int:
    """Return the clockwise distance from a node to a place. It is at least 1: the node's own place is a whole `TURN` away."""
    return (place - stable_hash(node) - 1) % TURN + 1


def ahead(node: str, other: str) -> int:
    """Return the clockwise distance from `node` to `other`."""
    return way(node, stable_hash(other))


def open_to(lookup: Any, contact: Any, far: int) -> bool:
    """Return whether a lookup may go on to a contact. `far` is the distance from the current node to the place that is looked up.

    A lookup avoids the nodes that did not reply to it. But a caller's lookup (its request is a tuple) may retry a node at or after the
    place. That node may be the owner, and stays the owner until it expires from `contact`.
    """
    return contact.node not in lookup.silent or (contact.away >= far and type(lookup.request) is tuple)
