"""Repair: the NameNode keeps as many good replicas of each chunk as its file asks for.

It spreads them over at least two racks, if the cluster has that many.

A timer starts each round of repair. A round does two things:

- It copies chunks that have been under-replicated for `propagation_s`. For each missing replica, it sends one copy order to a DataNode.
  The order counts as a replica until the copy is done or times out. Copies go to the racks and machines with the fewest replicas of the
  chunk.
- It *condemns* surplus replicas, corrupt replicas, and replicas that belong to no file. A condemned replica no longer counts, and its
  DataNode is ordered to delete it. The order is repeated until the DataNode reports the deletion. A surplus replica is taken from the rack
  with the most replicas, so the chunk stays on two racks. A corrupt replica is only deleted if a good one exists.

Between two rounds, each finished copy lets its source begin the next one. So repair is as fast as the disks and the network allow.

Replicas on a DataNode that is being decommissioned, or whose disk has failed, do not count. So they are copied elsewhere, and are never
deleted as surplus.

No repair happens in safe mode. After a start, safe mode lasts until nearly all chunks are reported, or for `safe_timeout_s`. An
administrator can also switch it on (`safemode.py`).

With several NameNodes, only the leader repairs. A leader does no harm if it lags behind the log, or has been replaced without knowing it.
There are two reasons. It treats a chunk as garbage only after it has applied the log entry that created the chunk.
And it condemns nothing until all DataNodes have confirmed its ballot, which identifies its term as leader (`heartbeats.py`).

With partitions, a chunk may belong to a file on another partition. The *home* of a chunk is the partition that assigned its id. Only the
home may delete the chunk as garbage (`several/lending.py`). Without partitions, the NameNode is the home of all chunks.
"""

from math import inf

from bloompy import agg, bootstrap, interface, param, periodic, row, rule, scratch, table
from bloompy_fs.common.operations import REPLICATION_LIMIT, WRITING
from bloompy_fs.placement import fullness, home_of, index_of, spread
from bloompy_fs.rules.chunks import Chunks

QUEUED_COPIES = 5_000
"""A round plans at most this many copies for one source."""


class Replication(Chunks):
    """Copies under-replicated chunks, and deletes surplus, corrupt and unused replicas."""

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
    # No chunk gets more replicas than this, even if its file asks for more.
    most_replicas = param(REPLICATION_LIMIT)
    # The index of this NameNode's partition, counted from 0.
    partition = param(0)
    # The addresses of the NameNodes of each partition. The default stands for a single partition.
    partitions: tuple[tuple[str, ...], ...] = param((("",),))
    # Safe mode ends when this share of all chunks has a replica.
    safe_share = param(0.999)
    # Safe mode ends after this time at the latest.
    safe_timeout_s = param(60.0)

    # -- when the NameNode repairs

    # Has a row while this NameNode waits for block reports after its start.
    safe_mode = table("-> since: float")
    # The number of committed chunks.
    chunk_count = scratch("-> n", default=0)
    # The number of committed chunks without any good replica.
    missing_count = scratch("-> n", default=0)
    # This NameNode runs a round of repair in this tick.
    acting = scratch("time")
    # In this round, the NameNode may also delete replicas, because all DataNodes have confirmed its ballot.
    condemning = scratch("ballot")

    # -- how many replicas each chunk has

    # The last chunk of a file whose writer is alive. This scratch has rows only in a tick that runs a round of repair.
    being_written = scratch("chunk")
    # A committed chunk should have this many replicas.
    wanted = scratch("chunk -> replication")
    # A chunk has this many good replicas.
    copies = scratch("chunk -> n", default=0)
    # A good replica on a DataNode in `draining`, or outside the zone of its file (`zones.py`).
    leaving_replica = scratch("chunk, node")
    # A chunk has this many replicas in `leaving_replica`.
    leaving_replicas = scratch("chunk -> n", default=0)
    # An under-replicated chunk. It has `n` good replicas, not counting those in `leaving_replica`, but should have `replication`.
    short = scratch("chunk -> n, replication")
    # An under-replicated chunk with exactly one good replica.
    last_copy = scratch("chunk")
    # A missing chunk: it has no good replica.
    lost = scratch("chunk")
    # When a round first found this chunk under-replicated.
    short_since = table("chunk: int -> since: float")

    # -- copying

    # The leader has ordered a copy of this chunk to this DataNode.
    inflight = table("chunk: int, node: str -> since: float")
    # This many copies of a chunk are on their way.
    inflight_count = scratch("chunk -> n", default=0)
    # No DataNode may take a further replica of this chunk in this round. `ZonedNameNode` fills this scratch.
    without_target = scratch("chunk")
    # A chunk that should be copied now. It has `n` replicas, and needs `missing` more orders.
    due = scratch("chunk -> n, missing")
    # The DataNode that will send the copies of a due chunk.
    source = scratch("chunk -> node")
    # The rank of a due chunk among all chunks that its source must copy, counted from 0.
    turn = scratch("chunk -> turn")
    # A due chunk whose source may start copying it in this round.
    at_hand = scratch("chunk -> n, missing")
    # A chunk whose replicas are counted per rack and per machine in this tick (see `beside`).
    weighed = scratch("chunk")
    # A chunk in `weighed` has `n` replicas in this `place`, which is a rack or a machine.
    beside = scratch("chunk, place -> n", default=0)
    # A chunk in `weighed` must not be copied to this DataNode. `ZonedNameNode` fills this scratch.
    barred_from_copy = scratch("chunk, node")
    # A DataNode that could receive a copy. `turn` is its rank; 0 is the best.
    candidate = scratch("chunk, node -> data, turn")
    # In this tick, `source` is ordered to copy a chunk to `node`, whose data port is `data`.
    copy_order = scratch("chunk, node -> source, data")
    # An order to copy this chunk to this DataNode has timed out at this time.
    timed_out = table("chunk: int, node: str -> time: float", default=-inf)
    # `source` is sending this chunk to `node`.
    copy_stream = table("chunk: int, node: str -> source: str")
    # The last round has planned that this DataNode copies this chunk, with this rank.
    copy_queue = table("node: str, turn: int -> chunk: int")
    # The rank of the next chunk in the queue of a source.
    copy_cursor = table("node: str -> turn: int")
    # A source has finished a copy in this tick, and goes on with the ranks from `first` to before `end`.
    copy_window = scratch("node -> first, end")

    # -- deleting

    # This partition is the home of the chunk, but its file has moved to another partition. `Lending` fills this table.
    lent = table("chunk: int", durable=True)
    # This chunk has just come from another partition, whose orders to delete replicas may still be in flight.
    unsettled = table("chunk: int -> since: float")
    # A replica that must be kept for now, even if no file has its chunk.
    spared = scratch("node, chunk")
    # A replica that belongs to no file, and is neither lent nor spared. This partition is the home of its chunk.
    garbage = scratch("node, chunk")
    # Garbage that was written after the backup from which this NameNode was restored. It may be the only copy of a file's data.
    # `Histories` fills this scratch.
    orphaned = scratch("node, chunk")
    # Garbage that a file on another partition may still use. `Lending` fills this input.
    doubtful = interface.input("chunk")
    # A replica that is corrupt, or shorter than its chunk.
    damaged = scratch("node, chunk")
    # A damaged replica that can be deleted, because its chunk has a good replica.
    broken = scratch("node, chunk")
    # A chunk with more good replicas than it should have.
    over_replicated = scratch("chunk")
    # An over-replicated chunk that loses one replica in this round.
    trimmed = scratch("chunk")
    # The replica on this DataNode is being moved elsewhere, so it should be deleted once its copy exists. `Patrol` fills this table.
    moving = table("chunk: int, node: str -> since: float")
    # A replica whose DataNode is ordered to delete it in this round.
    doomed = scratch("node, chunk")

    @bootstrap
    def enter_safe_mode(self) -> None:
        # After a start the NameNode knows no replicas, so every chunk looks missing. It must wait for the reports.
        self.safe_mode <= [(self.now,)]

    @rule
    def replica_views(self) -> None:
        # Compare how many replicas each committed chunk should have with how many it has.
        self.wanted <= (row(o, replication=min(self.by_id[o].replication, self.most_replicas)) for o in self.owner if o.length != WRITING)
        self.copies <= (row(h, n=agg.count()) for h in self.hold)
        # Replicas on draining DataNodes can be read and copied, but do not count.
        self.leaving_replica <= (row(h) for x in self.draining for h in self.hb_chunk(node=x.node) if h in self.hold)
        self.leaving_replica <= (row(c) for x in self.draining for c in self.claim(node=x.node) if c in self.hold)
        self.leaving_replicas <= (row(p, n=agg.count()) for p in self.leaving_replica)
        self.short <= (row(w, n=self.copies[w].n - self.leaving_replicas[w].n)
                       for w in self.wanted if self.copies[w].n - self.leaving_replicas[w].n < w.replication)
        # The chunks in the greatest danger, and the totals for safe mode and for health reports.
        self.last_copy <= (row(s) for s in self.short for c in self.copies(s) if c.n == 1)
        self.lost <= (row(w) for w in self.wanted if w not in self.copies)
        self.chunk_count <= (agg.count() for w in self.wanted)
        self.missing_count <= (agg.count() for x in self.lost)

    @rule
    def leave_safe_mode(self) -> None:
        # The leader leaves safe mode when enough chunks have a replica, or when it has waited long enough.
        self.safe_mode <- (m for r in self.repair for m in self.safe_mode if self.leads
                           and (self.missing_count.n <= (1 - self.safe_share) * self.chunk_count.n
                                or r.time - m.since > self.safe_timeout_s))
        # Only the leader repairs. It does not repair in the safe mode that follows a start, nor in the safe mode that an administrator
        # switches on. It deletes replicas only after all DataNodes have confirmed its ballot.
        self.acting <= (row(r) for r in self.repair if self.leads and not self.safe_mode and not self.readonly)
        self.condemning <= (row(o) for t in self.acting for o in self.obeyed)

    @rule
    def spare_writers(self) -> None:
        # A chunk that may still grow is not copied, and its surplus replicas are not deleted. This protection ends when its writer has not
        # responded for `soft_limit_s`.
        self.being_written <= (row(c) for t in self.repair for h in self.holding if h not in self.recoverable
                         for c in self.fchunk((h.fid, self.last_seq[h].seq)))

    @rule
    def watch_short(self) -> None:
        # Record when each chunk was first seen to be under-replicated.
        self.short_since <+ (row(s, since=t.time) for t in self.acting for s in self.short if s not in self.short_since)
        self.short_since <- (s for t in self.acting for s in self.short_since if s not in self.short)
        # Forget an order when the new replica is reported, the order times out, its target is dead or failing, or the chunk is removed.
        self.inflight <- (i for t in self.repair for i in self.inflight if i in self.hb_chunk or t.time - i.since > self.order_timeout_s
                          or i not in self.datanode or i in self.failing or i not in self.owner)
        # A target may fail without knowing it. So after a timeout, the other targets come first.
        self.timed_out <+- (row(i, time=t.time) for t in self.repair for i in self.inflight if t.time - i.since > self.order_timeout_s)
        self.timed_out <- (x for t in self.repair for x in self.timed_out if x not in self.short)

    @rule
    def order_copies(self) -> None:
        # A chunk is due if it has been under-replicated long enough, and has a replica to copy from. Copies in flight count as replicas, so
        # no copy is ordered twice.
        self.inflight_count <= (row(i, n=agg.count()) for i in self.inflight if i in self.datanode and i not in self.hb_chunk)
        self.due <= (row(s, missing=s.replication - s.n - self.inflight_count[s].n)
                     for t in self.acting for x in self.short_since for s in self.short(x)
                     if s in self.copies and t.time - x.since >= self.propagation_s
                     and s.n + self.inflight_count[s].n < s.replication and s not in self.being_written and s not in self.without_target)
        # Choose one holder as the source, if possible with a good disk. `spread` picks different holders for different chunks.
        self.source <= (row(d, node=agg.argmin(h.node, (h in self.failing, spread(d.chunk, h.node))))
                        for d in self.due for h in self.hold(chunk=d.chunk))
        # Each source begins with only a few chunks. Chunks with the fewest replicas come first.
        self.turn <= (row(d, turn=agg.rank((d.n, d.chunk), per=(s.node,))) for d in self.due for s in self.source(d))
        self.at_hand <= (row(d) for d in self.due if self.turn[d].turn < self.streams_per_source)
        # Rank the possible targets: DataNodes with free space that neither have the chunk nor are about to get it.
        # Prefer the rack with the fewest replicas of the chunk, and then the machine with the fewest.
        self.weighed <= (row(d) for d in self.at_hand)
        self.candidate <= (row(d, n, turn=agg.rank((self.timed_out[d.chunk, n.node].time,
                                                    self.beside[d.chunk, n.rack].n, self.beside[d.chunk, n.host].n,
                                                    spread(d.chunk, n.node), n.node), per=(d.chunk,)))
                           for d in self.at_hand for n in self.located
                           if n in self.roomy and (n.node, d.chunk) not in self.hb_chunk and (n.node, d.chunk) not in self.claim
                           and (d.chunk, n.node) not in self.inflight and (d.chunk, n.node) not in self.barred_from_copy)
        # Order one copy for each missing replica.
        self.copy_order <= (row(c, source=self.source[d].node) for d in self.at_hand for c in self.candidate(chunk=d.chunk)
                            if c.turn < d.missing)
        self.inflight <+ (row(c, since=self.now) for c in self.copy_order)
        self.command <~ ((self.datanode[c.source].address, self.me, "copy", c.chunk, c.data, self.leads.ballot) for c in self.copy_order)

    @rule
    def keep_copying(self) -> None:
        # A round ranks all due chunks, which would be too slow after each copy. So it leaves a queue for each source that it has started.
        self.copy_queue <- (q for t in self.repair for q in self.copy_queue)
        self.copy_queue <+- (row(s, t) for t in self.turn if self.streams_per_source <= t.turn < QUEUED_COPIES for s in self.source(t)
                             if self.copy_order(source=s.node))
        self.copy_cursor <- (c for t in self.repair for c in self.copy_cursor)
        self.copy_cursor <+- ((c.source, self.streams_per_source) for t in self.acting for c in self.copy_order)
        # A stream ends with the target's report, or when its order is forgotten.
        self.copy_stream <+- (row(c) for c in self.copy_order)
        self.copy_stream <- (c for t in self.told for c in self.copy_stream(t))
        self.copy_stream <- (c for t in self.repair for c in self.copy_stream if c not in self.inflight)
        # Its source then takes chunks from its queue, until it has `streams_per_source` streams again.
        self.copy_window <= ((x.node, x.turn, x.turn + self.streams_per_source
                              - len([o for o in self.copy_stream(source=x.node) if o not in self.told]))
                             for t in self.told for c in self.copy_stream(t) for x in self.copy_cursor(c.source)
                             if self.leads and not (self.repair or self.safe_mode or self.readonly))
        self.copy_cursor <+- ((w.node, w.end) for w in self.copy_window if w.end > w.first)
        # Much may have changed since the round, so check each chunk again. `order_copies` chooses the targets.
        taken = (row(q) for w in self.copy_window for turn in range(w.first, w.end) for q in self.copy_queue((w.node, turn))
                 if q in self.hold and q in self.datanode)
        self.source <= (row(q) for q in taken)
        self.at_hand <= (row(s, missing=s.replication - s.n - self.inflight_count[s].n) for q in taken for s in self.short(q)
                         if s.n + self.inflight_count[s].n < s.replication and self.owner[s].fid not in self.open_file)

    @rule
    def weigh_places(self) -> None:
        # Count the replicas of a chunk in each rack and on each machine. Draining DataNodes do not count.
        self.beside <= (row(x, place=place, n=agg.count()) for x in self.weighed for h in self.hold(chunk=x.chunk)
                      if h.node not in self.draining for d in self.located(h.node) for place in (d.rack, d.host))

    @rule
    def condemn(self) -> None:
        # First, find the surplus replicas.
        self.over_replicated <= (row(c) for c in self.copies for w in self.wanted(c)
                        if c.n - self.leaving_replicas[c].n > w.replication and c not in self.unsettled)
        # Do not trim a chunk while a replica is only claimed by a writer, and not yet reported. That replica may not exist, and then there
        # is no surplus.
        self.trimmed <= (row(e) for t in self.condemning for e in self.over_replicated
                         if e not in self.being_written and not self.claim(chunk=e.chunk))
        # Delete one replica of each chunk per round. Prefer a replica that was being moved away. Then prefer the rack with the most
        # replicas, the machine with the most, and the fullest disk.
        self.weighed <= self.trimmed
        rivals = (row(h, rack=d.rack, full=fullness(self.heard[d].used, self.heard[d].free)) for e in self.trimmed
                  for h in self.hold(chunk=e.chunk) if h.node not in self.draining for d in self.located(h.node))
        self.doomed <= (row(r, node=agg.argmin(r.node, (r not in self.moving, -self.beside[r.chunk, r.rack].n,
                                                        -self.beside[r.chunk, r.host].n, -r.full, spread(r.chunk, r.node), r.node)))
                        for r in rivals)
        # Second, find the damaged replicas. If a chunk has no good replica, its damaged replicas are kept, because they are all that is
        # left. Claimed replicas and replicas that are being written are kept, too. They may look too short only because their report is
        # old.
        self.damaged <= (row(h) for h in self.hb_chunk for o in self.owner(h) if o.length != WRITING
                         and (h.state != "ok" or h.length < o.length))
        self.broken <= (b for b in self.damaged if b in self.copies and b not in self.unsettled)
        self.doomed <= (b for t in self.condemning for b in self.broken if b not in self.being_written and b not in self.claim)
        # Third, find the replicas that belong to no file. An append replaces a chunk by a *successor* with a new id.
        # While the successor is under-replicated, keep the old chunk on the DataNodes that lack the successor.
        # Replicas that a client may still be reading are kept, too.
        self.spared <= (row(h) for x in self.outgrown if x.successor in self.short for h in self.hb_chunk(chunk=x.chunk)
                        if (h.node, x.successor) not in self.hb_chunk)
        self.spared <= (row(h) for s in self.still_read for h in self.hb_chunk(chunk=s.chunk))
        self.garbage <= (row(h) for h in self.hb_chunk if h not in self.owner and h not in self.lent and h not in self.spared
                         and home_of(h.chunk, len(self.partitions)) == self.partition)
        # Delete garbage only if the entry that created the chunk has been applied. From then on, no file can get this chunk, because ids
        # are not reused. This check keeps a lagging leader from deleting new chunks.
        self.doomed <= (g for t in self.condemning for g in self.garbage if index_of(g.chunk, len(self.partitions)) <= self.reached.index
                        and index_of(g.chunk, len(self.partitions)) not in self.waiting
                        and g not in self.orphaned and g not in self.doubtful)
        # An order may be lost, so repeat it in each round until the replica is reported gone.
        self.doomed <= (row(c) for t in self.condemning for c in self.condemned(ballot=t.ballot)
                        if c in self.hb_chunk and (c in self.owner or c in self.garbage))
        # Remember each order, so that the replica no longer counts. Forget it when the replica is gone, or the ballot has ended. Also
        # forget it if the chunk has no file here and is no longer garbage.
        self.condemned <+- (row(d, t) for t in self.condemning for d in self.doomed if not self.condemned(d, ballot=t.ballot))
        self.condemned <- (c for t in self.repair for c in self.condemned if c not in self.hb_chunk
                           or not self.leads(ballot=c.ballot) or not (c in self.owner or c in self.garbage))
        # The order carries the ballot, so DataNodes ignore a leader that has been replaced.
        self.command <~ ((self.datanode[d].address, self.me, "delete", d.chunk, "", t.ballot) for t in self.condemning for d in self.doomed)
