"""Mirrors: a node replicates rows to other nodes, despite lost messages, crashes and partitions. Rules that span several nodes use mirrors.

The sender *shows* rows to a receiver. It sends all rows once, which begins a *session*, and after that only the changes.
Each message has a number, `no`. Its column `after` is the number of the message that the receiver must already have.
So messages may be lost, repeated or late: the receiver notices a gap, and asks for the missing changes.

The sender keeps its messages for `ttl_s`. If a receiver asks for an older message, the sender begins a new session. The receiver stores
each row with its session, so the rows of a new session replace all old rows in one step.

A session is named (time, random number, message number). The sender picks the first two parts when it first writes to the receiver, and
keeps them until it restarts. The third part is the number of the last message that was sent before the session began.
So later sessions have greater names, unless the sender restarts with its clock set back.
"""

from itertools import groupby
from math import inf
from operator import itemgetter
from typing import Any

from bloompy import Bloom, agg, aggregate, channel, interface, invariant, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy.values.stable_order import in_stable_order

MOST_PACES = 10
"""The longest pause, in multiples of `pace_s`.

After a deletion, the sender pauses its insertions, and each further deletion prolongs the pause.
"""

type Change = tuple[str, bool, tuple[Any, ...]]
"""A change of one row, as (view, is_present, row). `is_present` is True for an insertion, and False for a deletion."""

type GroupedChanges = tuple[tuple[str, bool, tuple[Any, ...]], ...]
"""The changes in a message, as groups of (view, is_present, rows)."""


@aggregate
def by_view(changes: list[Change]) -> GroupedChanges:
    """Group changes for a message, so that it does not repeat the name of the view for every row."""
    ordered = in_stable_order(changes)
    groups = groupby(ordered, itemgetter(0, 1))
    return tuple([(view, is_present, tuple([changed_row for *_, changed_row in group])) for (view, is_present), group in groups])


@aggregate
def merged(messages: list[tuple[int, GroupedChanges]]) -> GroupedChanges:
    """Combine several messages, each given as (no, changes), into the changes of one message. The last change of each row wins."""
    is_present_by_row = {
        (view, changed_row): is_present
        for _, changes in sorted(messages, key=itemgetter(0))
        for view, is_present, rows in changes
        for changed_row in rows
    }
    return by_view([(view, is_present, changed_row) for (view, changed_row), is_present in is_present_by_row.items()])


class Mirror(Bloom):
    """A protocol that shows rows to other nodes, for as long as the rows are in the sender's `show`.

    Once `show` no longer changes and two nodes can reach each other, the receiver's `seen` has exactly the rows shown to it. All changes of
    a tick for one receiver travel in one message, and become visible in one tick. While nothing changes, a node sends only heartbeats, and
    only to the nodes to which it shows rows.

    Params:
        ttl_s: the rows of a sender disappear after this long without an accepted message from it. Choose several times `beat_s`.
        beat_s: seconds between heartbeats, which reveal lost messages. With 0 there are no heartbeats.
        pace_s: after a deletion, new rows wait this long; deletions never wait. While a deletion spreads, views that span several nodes can
            derive short-lived rows from outdated data. The pause keeps most of those rows off the network.
            Choose two or three times the delay of a message, or 0 for no pause.

    Interface:
        show: show a row to node `to`, as part of a view, which is a named set of rows. A node can also show rows to itself.
        seen: the rows that other nodes show to this node.
        came: new rows, in the tick in which their message arrives, before they are in `seen`. If a rule or an invariant raises an error for
            such a row, the whole message is rejected.

    Guarantees:

    - The mirror recovers from lost, repeated and late messages, crashes, partitions, and clocks that are set.
    - A node sees what the sender showed in one of its ticks, or nothing. The newest rows can still be missing, unless `pace_s` is 0. While
      deletions go on, new rows wait for up to ten times `pace_s`.
    - The receiver notices a lost message when the next one arrives, at the latest with the next heartbeat.
    - A change costs only its own rows, however large the view is.

    Limits:

    - If a first view has more than 16 MB, raise `Limits.frame_bytes` on both sides. Otherwise its message moves to the sender's dead
      letters.
    - Rows can hold None, numbers, strings, bytes, and tuples and frozensets of these.
    - A message that was rejected through `came` is resent with each heartbeat, and rejected again. Until the sender stops showing that row,
      the receiver sees nothing new from it.
    - If a node restarts with its clock set back, others see its old rows until `ttl_s` has passed.
    - A sender keeps each message for `ttl_s`, and one row for every node to which it has ever shown something.

    For an exploration, use `Mirror(beat_s=0, pace_s=0, ttl_s=math.inf)`. It has no timers, and notices a loss only with the next message.

    Here a shop shows its stock to the depot, and is cut off for a while:

        from bloompy import Bloom, module, rule, table
        from bloompy.sim import Simulation
        from bloompy.std import Mirror

        class Site(Bloom):
            stock = table("item -> pieces: int")
            mirror = module(Mirror, ttl_s=5)

            @rule
            def report(self):
                self.mirror.show <= (("depot", "stock", (s.item, s.pieces)) for s in self.stock)

        sim = Simulation()
        depot, shop = sim.add(Site, "depot"), sim.add(Site, "shop")
        shop.stock.insert(("tea", 5))
        sim.run(for_s=0.1)
        assert list(depot.mirror.seen) == [("shop", "stock", ("tea", 5))]
        sim.partition("shop", for_s=10)
        shop.stock.upsert(("tea", 1))
        sim.run(for_s=6)
        assert list(depot.mirror.seen) == []
        sim.run(for_s=6)
        assert list(depot.mirror.seen) == [("shop", "stock", ("tea", 1))]
    """

    ttl_s = param(10.0)
    beat_s = param(1.0)
    pace_s = param(0.003)
    beat = periodic(beat_s, optional=True)  # time to send heartbeats

    show = interface.input("to: str, view: str, row: tuple")       # a row that this node shows to `to`
    seen = interface.output("sender: str, view: str, row: tuple")  # a row that `sender` shows to this node
    came = interface.output("sender: str, view: str, row: tuple")  # a shown row that arrives in this tick

    # The changes that take a receiver from message `after` to message `no`. `after` is 0 if they start at the beginning of the session.
    # A heartbeat has no changes, and `after == no`.
    news = channel("@to: str, sender: str, session: tuple, after: int, no: int -> changes: tuple")
    # A receiver has noticed a gap, and asks for all changes of the session since message `after`.
    lack = channel("@to: str, sender: str, session: tuple, after: int")

    # -- The sender's state.

    # A row that this node has sent to `to`, and has not withdrawn since.
    told = table("to: str, view: str, row: tuple")
    # The session and number of the last message to a receiver. `pause` is the (start, end) of the time in which new rows must wait.
    last = table("to: str -> session: tuple, no: int, pause: tuple", default=((), 0, (inf, inf)))
    # A recent message, kept in case the receiver asks for it again.
    sent = table("to: str, session: tuple, after: int -> no: int, changes: tuple", ttl_s=ttl_s)
    # A receiver whose new rows wait for the end of a pause. No rule reads this table: when its row expires, that triggers a tick, which
    # sends the waiting rows.
    waiting = table("to: str", ttl_s=pace_s)
    # A difference between `show` and `told`. `there` is True for a row to insert, and False for a row to delete.
    change = scratch("to, view, there, row")
    # The message of this tick to a receiver. `takes` is True if the message deletes a row.
    message = scratch("to -> session, after, no, changes, takes")

    # -- The receiver's state.

    # This node's position in a sender's stream: `place` is the (session, no) of the latest accepted message.
    source = table("sender: str -> place: tuple", default=((), 0), ttl_s=ttl_s)
    # A received row, with the session that sent it. The session is () if the row was deleted.
    held = table("sender: str, view: str, row: tuple -> session: tuple")
    # A message of this tick that is accepted, because it is not outdated and leaves no gap.
    fit = scratch("sender, session, after, no -> changes")
    # The current session of a sender that has not timed out.
    current = scratch("sender, session")

    def paused(self, now: float, pause: tuple[float, float]) -> bool:
        """Return whether `now` is within a pause, (start, end).

        A pause that starts in the future means that the clock was set back, and does not count.
        """
        return pause[0] <= now < pause[1]

    @hook
    def pause(self, now: float, before: tuple[float, float]) -> tuple[float, float]:
        """Return the (start, end) of the pause that follows a deletion at time `now`. `before` is the previous pause.

        A deletion during a pause prolongs that pause, up to `MOST_PACES * pace_s` in total.
        """
        start = before[0] if self.paused(now, before) else now
        return start, min(now + self.pace_s, start + MOST_PACES * self.pace_s)

    @rule
    def comparing(self) -> None:
        # Compare the rows that are shown now with the rows that were sent. A change that is not sent in this tick stays in `change`.
        self.change <= ((s.to, s.view, True, s.row) for s in self.show if s not in self.told)
        self.change <= ((t.to, t.view, False, t.row) for t in self.told if t not in self.show)

    @rule
    def telling(self) -> None:
        self.waiting <= (c.to for c in self.change if c.there and self.paused(self.now, self.last[c].pause))
        # Send each receiver one message with all its deletions, and with its insertions unless they must wait. If `told` has no rows for
        # the receiver, the changes are the whole view. The message then begins a new session, and its `after` is 0.
        self.message <= ((c.to,
                          self.last[c].session if self.told(to=c.to)
                          else (*(self.last[c].session or (self.now, self.rand))[:2], self.last[c].no),
                          self.last[c].no if self.told(to=c.to) else 0,
                          self.last[c].no + 1, by_view(c.view, c.there, c.row), agg.any(not c.there))
                         for c in self.change if not c.there or not self.paused(self.now, self.last[c].pause))
        self.news <~ (row(m, sender=self.me) for m in self.message)
        # A heartbeat repeats the number of the last message, so the receiver notices if it has missed that message.
        # Heartbeats stop once we show the receiver no rows, and all our messages to it have expired from `sent`.
        self.news <~ (row(x, sender=self.me, after=x.no, changes=())
                      for b in self.beat for x in self.last if self.told(to=x.to) or self.sent(to=x.to))

    @rule
    def remembering(self) -> None:
        # Record each message that is sent. A message that deletes a row starts or prolongs a pause.
        self.last <+- (row(m, pause=self.pause(self.now, self.last[m].pause) if m.takes else self.last[m].pause) for m in self.message)
        self.sent <+ (row(m) for m in self.message)
        # Update `told`, with one exception. If the receiver asks in this tick for an expired message, the rule `repeating` empties `told`
        # to begin a new session. We must not add rows to `told` then, or the new session would leave them out.
        self.told <+ ((m.to, view, one) for m in self.message for view, there, rows in m.changes for one in rows
                      if there and not any((q.sender, q.session, q.after) not in self.sent
                                           for q in self.lack(sender=m.to, session=m.session)))
        self.told <- ((m.to, view, one) for m in self.message for view, there, rows in m.changes for one in rows if not there)

    @rule
    def repeating(self) -> None:
        # Answer a `lack` with one message that merges all changes since the receiver's last message, if they are still in `sent`.
        self.news <~ (row(q, to=q.sender, sender=self.me, no=agg.max(x.no), changes=merged(x.no, x.changes))
                      for q in self.lack for x in self.sent(to=q.sender, session=q.session)
                      if x.after >= q.after and (q.sender, q.session, q.after) in self.sent)
        # If the requested changes have expired, forget which rows the receiver was sent. All shown rows then count as changes, and a new
        # session begins.
        self.told <- (t for q in self.lack for t in self.told(to=q.sender)
                      if q.session == self.last[q.sender].session and (q.sender, q.session, q.after) not in self.sent)

    @rule
    def following(self) -> None:
        # Accept a message that is not older than the current position and leaves no gap. It must begin a session, or continue from the
        # current position, or continue from another message that is accepted in this tick.
        self.fit <= (row(n) for n in self.news
                     if (n.session, n.no) >= self.source[n].place
                     and ((n.after == 0 or (n.session, n.after) <= self.source[n].place)
                          or any(n.after <= f.no for f in self.fit(sender=n.sender, session=n.session))))
        # Advance the position. Heartbeats refresh it too, so it expires only if no message of the sender is accepted for `ttl_s`.
        self.source <+- ((f.sender, agg.max((f.session, f.no))) for f in self.fit)
        # A newer message that is not accepted reveals a gap. Ask for the changes since the current position, or for a whole new session.
        self.lack <~ ((n.sender, self.me, n.session, self.source[n].place[1] if self.source[n].place[0] == n.session else 0)
                      for n in self.news if n not in self.fit and (n.session, n.no) > self.source[n].place)

    @rule
    def holding(self) -> None:
        # Apply the accepted messages. If several of them change the same row, the latest message wins.
        self.came <= ((f.sender, view, one) for f in self.fit for view, there, rows in f.changes for one in rows if there)
        self.held <+- ((f.sender, view, one, agg.argmax(f.session if there else (), (f.session, f.no)))
                       for f in self.fit for view, there, rows in f.changes for one in rows)
        # Only the rows of a sender's current session are visible. This one test removes deleted rows, the rows of older sessions, and the
        # rows of senders that have timed out.
        self.current <= ((s.sender, s.place[0]) for s in self.source)
        self.seen <= (row(h) for h in self.held if (h.sender, h.session) in self.current)
        self.held <- (row(h) for h in self.held if (h.sender, h.session) not in self.current)

    @invariant
    def heartbeats_come_in_time(self) -> None:
        # `beat_s` must be less than `ttl_s`, or rows would expire between two heartbeats.
        ((beat_s, ttl_s) for beat_s, ttl_s in ((self.beat_s, self.ttl_s),) if beat_s >= ttl_s)
