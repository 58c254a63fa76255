"""The first half of repair: the leader copies under-replicated chunks.

Such a chunk passes through these collections:

    short -> short_since -> (after `propagation_s`) ripe_chunk -> due -> copy_queue -> at_hand -> copy_order -> inflight

Each holder has its own queue, in which the chunks with the fewest replicas come first. A chunk gets one order for each missing replica.
The order counts as a replica until the copy is done or times out. Copies go to the racks and machines with the fewest replicas of the
chunk. A chunk that cannot be copied is *parked*, so that it does not hold up the others.

A timer starts each *round*. The work is done in *steps* of one tick, which move a limited number of chunks on to the next collection.
A step that has moved any starts another, and so does each finished copy. So repair is as fast as the disks and the network allow, and
chunks that only wait cost nothing.

No repair happens in safe mode. After a start, safe mode lasts until nearly all chunks are reported, or for `safe_timeout_s`. An
administrator can also switch it on (`safemode.py`).
"""

from math import inf

from bloompy import agg, bootstrap, loopback, param, periodic, row, rule, scratch, table
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.placement import shortlist, spread
from bloompy_fs.rules.purging import REPLICA_PIECE
from bloompy_fs.rules.replica_counts import ReplicaCounts

SOURCES_PER_STEP = 8
"""A step gives orders to at most this many DataNodes."""


class Copying(ReplicaCounts):
    """Orders DataNodes to copy under-replicated chunks."""

    # The time between two rounds of repair.
    repair_s = param(3.0)
    # The timer that starts a round.
    repair = periodic(repair_s)
    # How long a chunk may be under-replicated before it is copied. The delay gives late block reports time to arrive.
    propagation_s = param(15.0)
    # An order to copy a chunk counts as failed after this time.
    order_timeout_s = param(300.0)
    # How many chunks one DataNode is ordered to copy at once.
    streams_per_source = param(8)
    # Safe mode ends when this share of all chunks has a replica.
    safe_share = param(0.999)
    # Safe mode ends after this time at the latest.
    safe_timeout_s = param(60.0)

    # -- when the NameNode repairs

    # Has a row while this NameNode waits for block reports after its start.
    safe_mode = table("-> since: float")
    # Has a row while this NameNode may give orders for repair.
    may_repair = scratch("ballot")
    # A round of repair begins in this tick.
    acting = scratch("time")
    # When the last round began.
    last_repair_round = table("-> time: float")
    # Starts the next step. `why` says what the last one has done.
    copying_goes_on = loopback("why")
    # This tick is a step of the round that began at `time`.
    copying_step = scratch("time")

    # -- waiting for late reports

    # An under-replicated chunk that has a replica to copy from, and is not in `short_since` yet.
    newly_short = scratch("is_last_copy, chunk")
    # When a step first found this chunk under-replicated.
    short_since = table("chunk: int -> since: float")
    # A chunk in `short_since` that is not ripe yet.
    unripe_chunk = scratch("chunk -> is_last_copy, since")
    # A chunk that has been under-replicated for `propagation_s`.
    ripe_chunk = table("chunk: int")

    # -- the queues

    # A chunk that must be copied now, because it is ripe and not parked. It has `n` replicas, and needs `missing` more copy orders.
    due = scratch("chunk -> n, missing")
    # A due chunk waits for a stream of this holder.
    copy_queue = scratch("chunk -> node, n")
    # A DataNode whose queue is not empty.
    queued_source = scratch("node")
    # `source` has begun in this round to send this chunk to `node`.
    copy_stream = table("chunk: int, node: str -> source: str")
    # How many rows a source has in `copy_stream`.
    copy_streams = scratch("node -> n", default=0)
    # How many of them end in this tick.
    ended_streams = scratch("node -> n", default=0)
    # A source could begin to copy `free` more chunks. `turn` is its rank among these sources, counted from 0.
    copy_window = scratch("node -> free, turn")
    # This step takes so many chunks from the queue of a source.
    copy_intake = scratch("node -> chunks")
    # A due chunk that this step takes from its queue.
    at_hand = scratch("chunk -> n, missing")
    # The rank of such a chunk among those of its queue that have a target, counted from 0.
    turn = scratch("chunk -> turn")
    # The DataNode that begins to copy a chunk in this step.
    source = scratch("chunk -> node")

    # -- targets and orders

    # A chunk whose replicas are counted per rack and per machine in this tick (see `beside`).
    weighed = scratch("chunk")
    # A chunk in `weighed` has `n` replicas in this `place`, which is a rack or a machine.
    beside = scratch("chunk, place -> n", default=0)
    # A chunk in `weighed` must not be copied to this DataNode. `ZonedNameNode` fills this scratch.
    barred_from_copy = scratch("chunk, node")
    # A chunk in `weighed` that is the last of a file whose writer is alive.
    being_written = scratch("chunk")
    # A chunk in `weighed` for which this tick looks for targets.
    seeking_target = scratch("chunk")
    # A DataNode that is considered for such a chunk.
    copy_shortlist = scratch("chunk, node")
    # One of these that may receive the chunk.
    possible_target = scratch("chunk, node -> data, host, rack")
    # A DataNode that could receive a copy. `turn` is its rank; 0 is the best.
    candidate = scratch("chunk, node -> data, turn")
    # In this tick, `source` is ordered to copy a chunk to `node`, whose data port is `data`.
    copy_order = scratch("chunk, node -> source, data")
    # An order to copy this chunk to this DataNode has timed out at this time.
    timed_out = table("chunk: int, node: str -> time: float", default=-inf)
    # The leader has ordered a copy of this chunk to this DataNode.
    inflight = table("chunk: int, node: str -> since: float")
    # The DataNode that has got this order.
    _inflight_source = table("chunk: int, node: str -> source: str")
    # This DataNode has restarted or died in the last tick.
    _reset_node = scratch("node")
    # This many copies of a chunk are on their way.
    inflight_count = scratch("chunk -> n", default=0)
    # A row of `inflight` that is done, or has become pointless.
    ended_copy = scratch("chunk, node")
    # This tick looks for orders that have timed out.
    copy_timeout_check = scratch("time")

    # -- chunks that cannot be copied

    # At the time `since`, a chunk lacked `missing` orders, but had no target, or was being written.
    parked_chunk = table("chunk: int -> missing: int, since: float, is_written: bool")
    # At its last try, this chunk was being written, and another DataNode could have held it.
    _held_by_writer = table("chunk: int")
    # In this round, a DataNode can take chunks of some kind. `ZonedNameNode` adds further kinds.
    target_offer = scratch("node, kind")
    # The offers of the last round.
    last_target_offer = table("node, kind")
    # When a round last found a new offer.
    new_offer_seen = table("-> time: float", default=-inf)

    @bootstrap
    def enter_safe_mode(self) -> None:
        # After a start the NameNode knows no replicas, so every chunk looks missing. It must wait for the reports.
        self.safe_mode <= [(self.now,)]

    @rule
    def leave_safe_mode(self) -> None:
        # The leader leaves safe mode when enough chunks have a replica, or when it has waited long enough.
        self.safe_mode <- (m for r in self.repair for m in self.safe_mode if self.leads
                           and (self.missing_count.n <= (1 - self.safe_share) * self.chunk_count.n
                                or running_s(self._own_stalls[()], m.since, r.time) > self.safe_timeout_s))
        # Only the leader repairs. It does not repair in the safe mode that follows a start, nor in the safe mode that an administrator
        # switches on.
        self.may_repair <= (b for b in self.leads if not self.safe_mode and not self.readonly)
        self.acting <= (row(r) for r in self.repair if self.may_repair)

    @rule
    def keep_copying(self) -> None:
        self.last_repair_round <+- self.acting
        self.copying_step <= self.acting
        self.copying_step <= (r for m in self.copying_goes_on if self.may_repair and not self.repair for r in self.last_repair_round)
        self.copying_step <= (r for e in self.ended_streams if self.may_repair and not self.repair for r in self.last_repair_round)
        # A stream ends with the target's report. A copy may also fail silently, so each round gives all sources new streams.
        self.copy_stream <+- (row(c, source=q.node, node=c.node) for c in self.copy_order for q in self.copy_queue(c))
        self.copy_stream <- (c for t in self.told for c in self.copy_stream(t))
        self.copy_stream <- (c for t in self.repair for c in self.copy_stream)
        self.copy_streams <= ((c.source, agg.count()) for c in self.copy_stream)
        self.ended_streams <= ((c.source, agg.count()) for t in self.told for c in self.copy_stream(t))

    @rule
    def watch_short(self) -> None:
        # Record when each chunk was first seen to be under-replicated. Last copies have pieces of their own, so they overtake the others.
        self.newly_short <= (row(s, is_last_copy=s.n <= 1) for s in self.short
                             if s not in self.short_since and (s.n > 0 or s in self.leaving_replicas))
        lanes = (row(t, is_last_copy=is_last_copy) for t in self.copying_step for is_last_copy in (True, False))
        noticed = (row(chunk=chunk) for x in lanes
                   for chunk in sorted(s.chunk for s in self.newly_short(is_last_copy=x.is_last_copy))[:REPLICA_PIECE])
        self.short_since <+ (row(s, since=self.now) for s in noticed)
        self.copying_goes_on <~ ("noticed" for s in noticed)
        # A chunk ripens in a later round, once it has waited long enough.
        self.unripe_chunk <= (row(x, is_last_copy=s.n <= 1) for x in self.short_since if x not in self.ripe_chunk for s in self.short(x))
        oldest = (row(x, since=since, chunk=chunk) for x in lanes
                  for since, chunk in sorted((u.since, u.chunk) for u in self.unripe_chunk(is_last_copy=x.is_last_copy))[:REPLICA_PIECE])
        for u in oldest:
            if u.since < u.time and running_s(self._own_stalls[()], u.since, u.time) >= self.propagation_s:
                self.ripe_chunk <+ row(u)
                self.copying_goes_on <~ ("ripened",)
        # A chunk that has enough replicas again, or is removed, leaves all these tables.
        recovered = (row(x) for x in self.short_since if x not in self.short)
        for x in recovered:
            self.short_since <- row(x)
            self.ripe_chunk <- row(x)
            self.parked_chunk <- row(x)
        self.timed_out <- (x for x in self.timed_out if x not in self.short_since)

    @rule
    def queue_due_chunks(self) -> None:
        # Copies in flight count as replicas, so no copy is ordered twice. A parked chunk is due again as soon as its need changes.
        self.inflight_count <= (row(i, n=agg.count()) for i in self.inflight if i not in self.ended_copy)
        needs = (row(s, missing=s.replication - s.n - self.inflight_count[s].n) for r in self.ripe_chunk for s in self.short(r))
        if "needed_replicas" in self._ops.filled:
            self.due <= (row(s, missing=missing) for r in self.ripe_chunk for s in self.short(r)
                         for missing in [(self.most_needed_replicas[s].n or s.replication) - s.n - self.inflight_count[s].n]
                         if missing > 0 and not self.parked_chunk(s, missing=missing))
        else:
            self.due <= (row(s) for s in needs if s.missing > 0 and not self.parked_chunk(s, missing=s.missing))
        # `spread` picks different holders for different chunks. A draining DataNode comes last, because it holds all of them.
        self.copy_queue <= (row(d, node=agg.argmin(h.node, (h in self.leaving_replica, spread(d.chunk, h.node))))
                            for d in self.due for h in self.hold(chunk=d.chunk))
        self.queued_source <= (row(q) for q in self.copy_queue)

    @rule
    def take_from_copy_queues(self) -> None:
        sources = (row(q, busy=0 if self.repair else self.copy_streams[q].n - self.ended_streams[q].n)
                   for t in self.copying_step for q in self.queued_source if q not in self.purging_node and q not in self.purge_turn)
        self.copy_window <= (row(s, free=self.streams_per_source - s.busy, turn=agg.rank((s.busy, s.node)))
                             for s in sources if s.busy < self.streams_per_source)
        # Take one chunk for each free stream. If the last step had to park chunks, take a whole piece, to get past such chunks quickly.
        share = REPLICA_PIECE // min(len(self.copy_window), SOURCES_PER_STEP)
        self.copy_intake <= (row(w, chunks=share if "parked" in self.copying_goes_on else min(w.free, share))
                             for w in self.copy_window if w.turn < SOURCES_PER_STEP)
        self.at_hand <= (self.due[chunk] for i in self.copy_intake
                         for n, chunk in sorted((q.n, q.chunk) for q in self.copy_queue(node=i.node))[:i.chunks])
        self.copying_goes_on <~ ("taken" for i in self.copy_intake)
        self.weighed <= (row(d) for d in self.at_hand)
        self.seeking_target <= (row(d) for d in self.at_hand if d not in self.being_written)

    @rule
    def spare_writers(self) -> None:
        # A chunk that may still grow is not copied, and its surplus replicas are not deleted. This protection ends when its writer has not
        # responded for `soft_limit_s`, or has finished the chunk.
        self.being_written <= (row(x) for x in self.weighed for o in self.owner(x)
                               if o in self.holding and o not in self.recoverable and o.seq == self.last_seq[o].seq
                               and not self._finished_chunk(o.fid, chunk=x.chunk))
        # Ask the writer to finish it, but only if that can help. Otherwise a log in a small cluster would crumble into tiny chunks.
        for d in self.at_hand:
            if d in self.being_written and any((d.chunk, r.node) not in self.hold and (d.chunk, r.node) not in self.barred_from_copy
                                               for r in self.roomy):
                self._held_by_writer <+ row(d)
            else:
                self._held_by_writer <- self._held_by_writer(d)
        self._held_by_writer <- (h for h in self._held_by_writer if h not in self.short)
        self._awaited_chunk <= (row(o) for h in self._held_by_writer for o in self.owner(h)
                                if o in self.holding and o.seq == self.last_seq[o].seq and not self._finished_chunk(o.fid, chunk=h.chunk))

    @rule
    def weigh_places(self) -> None:
        # Count the replicas of a chunk in each rack and on each machine. Draining DataNodes do not count.
        self.beside <= (row(x, place=place, n=agg.count()) for x in self.weighed for h in self.hold(chunk=x.chunk)
                      if h.node not in self.draining for d in self.located(h.node) for place in (d.rack, d.host))

    @rule
    def find_copy_targets(self) -> None:
        # In a large cluster, consider only a sample, and another one at each try. If some DataNodes are barred, it could miss the others.
        for x in self.seeking_target:
            if self.barred_from_copy(chunk=x.chunk):
                self.copy_shortlist <= (row(x, d) for d in self.roomy if (x.chunk, d.node) not in self.barred_from_copy)
            else:
                self.copy_shortlist <= (row(x, node=node) for r in self.roomy_sites
                                        for node in shortlist(r.sites, (x.chunk, self.step), self.wanted[x].replication))
        # A target neither has the chunk, nor is about to get it. Nor may an order to delete the chunk still be on its way there.
        self.possible_target <= (row(s, d) for s in self.copy_shortlist for d in self.located(s)
                                 if (s.node, s.chunk) not in self.hb_chunk and (s.node, s.chunk) not in self.deferred_report
                                 and (s.node, s.chunk) not in self.claim and (s.node, s.chunk) not in self.condemned
                                 and s not in self.inflight)

    @rule
    def order_copies(self) -> None:
        # Prefer the rack with the fewest replicas of the chunk, and then the machine with the fewest.
        self.candidate <= (row(d, n, turn=agg.rank((self.timed_out[d.chunk, n.node].time,
                                                    self.beside[d.chunk, n.rack].n, self.beside[d.chunk, n.host].n,
                                                    spread(d.chunk, n.node), n.node), per=(d.chunk,)))
                           for d in self.at_hand for n in self.possible_target(chunk=d.chunk))
        self.turn <= (row(d, turn=agg.rank((d.n, d.chunk), per=(q.node,)))
                      for d in self.at_hand if self.candidate(chunk=d.chunk) for q in self.copy_queue(d))
        # The owner of the queue sends the chunk. If its disk has failed, a holder with a good disk steps in, and uses the owner's stream.
        self.source <= (row(t, node=agg.argmin(h.node, (h in self.failing, h.node != q.node, h.node)))
                        for t in self.turn for q in self.copy_queue(t) if t.turn < self.copy_window[q].free
                        for h in self.hold(chunk=t.chunk) if h not in self.purging_node)
        # Order one copy for each missing replica.
        self.copy_order <= (row(c, source=self.source[d].node) for d in self.at_hand for c in self.candidate(chunk=d.chunk)
                            if c.turn < d.missing)
        self.inflight <+ (row(c, since=self.now) for c in self.copy_order)
        self.command <~ ((self.datanode[c.source].address, self.me, "copy", c.chunk, c.data, self.leads.ballot) for c in self.copy_order)

    @rule
    def end_copy_orders(self) -> None:
        # Forget an order when the new replica is reported, its target is dead or failing, or the chunk is removed.
        self.ended_copy <= (row(i) for i in self.inflight
                            if i in self.hb_chunk or i not in self.datanode or i in self.failing or i not in self.owner)
        self.inflight <- self.ended_copy
        # A target may fail without knowing it. So after a timeout, the other targets come first.
        self.copy_timeout_check <= (row(t) for t in self.repair)
        self.copy_timeout_check <= ((self.now,) for m in self.copying_goes_on("timed out") if not self.repair)
        oldest = (row(t, since=since, chunk=chunk, node=node) for t in self.copy_timeout_check
                  for since, chunk, node in sorted((i.since, i.chunk, i.node) for i in self.inflight)[:REPLICA_PIECE])
        for i in oldest:
            if running_s(self._own_stalls[()], i.since, i.time) > self.order_timeout_s:
                self.inflight <- row(i)
                self.timed_out <+- row(i)
                self.copying_goes_on <~ ("timed out",)

    @rule
    def _forget_interrupted_copies(self) -> None:
        self._inflight_source <+- (row(c) for c in self.copy_order)
        self._inflight_source <- (s for s in self._inflight_source if s not in self.inflight)
        # A copy ends with the process of its source or its target. The delay also catches the orders that were given in that very tick.
        self._reset_node <+ (row(j) for j in self.joins)
        self._reset_node <+ self.dead
        for r in self._reset_node:
            self.inflight <- self.inflight(node=r.node)
            self.inflight <- (row(s) for s in self._inflight_source(source=r.node))

    @rule
    def park_stuck_chunks(self) -> None:
        for d in self.at_hand:
            if d not in self.turn:
                self.parked_chunk <+- row(d, since=self.now, is_written=d in self.being_written)
                self.copying_goes_on <~ ("parked",)
        # Notice if a DataNode is new, or has room again.
        self.target_offer <= (row(d, kind=()) for t in self.acting for d in self.roomy)
        self.last_target_offer <+ (o for o in self.target_offer if o not in self.last_target_offer)
        self.last_target_offer <- (o for t in self.acting for o in self.last_target_offer if o not in self.target_offer)
        self.new_offer_seen <+- ((self.now,) for o in self.target_offer if o not in self.last_target_offer)
        # Each round tries again the piece that has been parked longest. Its steps add all chunks that were parked before a new offer.
        # Chunks that were being written have a piece of their own, because their writers finish soon.
        lanes = (row(is_written=is_written) for t in self.copying_step if self.acting or "unparked" in self.copying_goes_on
                 for is_written in (True, False))
        oldest = (row(since=since, chunk=chunk) for x in lanes
                  for since, chunk in sorted((p.since, p.chunk) for p in self.parked_chunk(is_written=x.is_written))[:REPLICA_PIECE])
        for p in oldest:
            if self.acting or p.since < self.new_offer_seen.time:
                self.parked_chunk <- row(p)
                self.copying_goes_on <~ ("unparked",)
