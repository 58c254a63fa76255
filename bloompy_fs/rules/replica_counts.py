"""How many replicas each chunk has, and how many it should have.

These views follow each change of a table. But two small changes concern very many chunks: a DataNode begins or ceases to drain, or a
long file gets another replication factor. They reach the views piece by piece, through a table each.
"""

from bloompy import agg, loopback, param, row, rule, scratch, table
from bloompy_fs.common.operations import REPLICATION_LIMIT, WRITING
from bloompy_fs.common.subclassing.openings import opening
from bloompy_fs.rules.chunks import Chunks
from bloompy_fs.rules.purging import REPLICA_PIECE


def checked_replicas(replicas: object, most: int) -> int:
    """Return a number from `needed_replicas`, brought into the range from 1 to `most`. Raise `TypeError` for anything but an int."""
    if not isinstance(replicas, int):
        raise TypeError(f"needed_replicas needs each number as an int, but has got a value of the type {type(replicas).__name__}")
    return max(1, min(replicas, most))


class ReplicaCounts(Chunks):
    """Finds the under-replicated and the missing chunks."""

    # No chunk gets more replicas than this, even if its file asks for more.
    most_replicas = param(REPLICATION_LIMIT)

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
    # The number of committed chunks.
    chunk_count = scratch("-> n", default=0)
    # The number of committed chunks without any good replica.
    missing_count = scratch("-> n", default=0)
    # Has a row while a change has reached only some of its chunks. A replica that seems to be surplus may then be needed.
    recounting_replicas = scratch("why")

    # -- what a subclass asks for

    # For now, repair should copy this chunk until it has this many live replicas. A subclass fills this scratch.
    needed_replicas = opening(scratch("chunk, replicas"))
    # The highest of these numbers, or 0 if a chunk has none. Below `wanted`, it only holds back copies. The chunk then stays in `short`,
    # so no number makes the NameNode delete a replica that a file asks for, or release a DataNode that is being decommissioned.
    most_needed_replicas = opening(scratch("chunk -> n", default=0))

    # -- draining DataNodes

    # A reported replica that is marked as lying on a draining DataNode.
    drain_mark = table("node: str, chunk: int", packed=True)
    # The rows that `draining` had in the last tick.
    was_draining = table("node: str")
    # A DataNode has just begun or ceased to drain.
    drain_change = scratch("node")
    # The marks of this DataNode are right up to the chunk `after`.
    drain_cursor = table("node: str -> after: int")
    # Starts the next piece of marks.
    drain_goes_on = loopback("step")
    # The DataNode whose marks this tick corrects.
    drain_turn = scratch("node")
    # The chunks of these marks, as a tuple.
    drain_piece = scratch("node -> chunks")

    # -- long files

    # A file with more than `REPLICA_PIECE` chunks. A *span* is a run of that many chunks.
    spanned_file = scratch("fid")
    # How many replicas the chunks of such a file should have in the end.
    spanned_factor = scratch("fid -> replication")
    # A committed chunk of such a file.
    span_chunk = scratch("fid, span, chunk")
    # A span with a committed chunk.
    chunk_span = scratch("fid, span")
    # The replication factor that has last reached this span.
    span_factor = table("fid: int, span: int -> replication: int")
    # A span whose file has another replication factor by now.
    outdated_span = scratch("fid, span")
    # The first of them, as (fid, span).
    first_outdated_span = scratch("-> place")
    # The factor that counts for a span: that of `span_factor`, or for a new span that of its file.
    span_wanted = scratch("fid, span -> replication")

    @rule
    def replica_views(self) -> None:
        # Compare how many replicas each committed chunk should have with how many it has.
        self.wanted <= (row(c, replication=min(i.replication, self.most_replicas)) for i in self.by_id if i not in self.spanned_file
                        for c in self.fchunk(fid=i.fid) if c.length != WRITING)
        self.wanted <= (row(c, w) for w in self.span_wanted for c in self.span_chunk(fid=w.fid, span=w.span))
        self.copies <= (row(h, n=len(h.nodes)) for h in self.holders)
        # Replicas on draining DataNodes can be read and copied, but do not count.
        self.leaving_replica <= (row(h) for h in self.drain_mark if (h.chunk, h.node) in self.hold)
        self.leaving_replica <= (row(c) for x in self.draining for c in self.claim(node=x.node) if c in self.hold)
        self.leaving_replicas <= (row(p, n=agg.count()) for p in self.leaving_replica)
        # A restart changes `copies` once for each replica. A join follows such a change much faster than a lookup with a default.
        if "needed_replicas" in self._ops.filled:
            self.most_needed_replicas <= (row(x, n=agg.max(checked_replicas(x.replicas, self.most_replicas))) for x in self.needed_replicas)
            self.short <= ((c.chunk, n, goal) for c in self.copies for w in self.wanted(c) for n in [c.n - self.leaving_replicas[c].n]
                           for goal in [max(w.replication, self.most_needed_replicas[c].n)] if n < goal)
        else:
            self.short <= (row(w, n=c.n - self.leaving_replicas[c].n) for c in self.copies for w in self.wanted(c)
                           if c.n - self.leaving_replicas[c].n < w.replication)
        self.short <= (row(w, n=0) for x in self.lost for w in self.wanted(x) if w.replication > 0)
        # The chunks in the greatest danger, and the totals for safe mode and for health reports.
        self.last_copy <= (row(s) for s in self.short if s.n + self.leaving_replicas[s].n == 1)
        self.lost <= (row(w) for w in self.wanted if w not in self.copies)
        self.chunk_count <= (agg.count() for w in self.wanted)
        self.missing_count <= (agg.count() for x in self.lost)

    @rule
    def notice_recounts(self) -> None:
        self.recounting_replicas <= ("purge" for p in self.purging_node)
        self.recounting_replicas <= ("purge" for d in self.deferred_reports)
        self.recounting_replicas <= ("drain" for c in self.drain_change)
        self.recounting_replicas <= ("drain" for c in self.drain_cursor)
        self.recounting_replicas <= ("setrep" for s in self.first_outdated_span)

    @rule
    def mark_draining_replicas(self) -> None:
        # Each change starts a walk over the replicas of its DataNode, from the beginning.
        self.drain_change <= (x for x in self.draining if x not in self.was_draining)
        self.drain_change <= (x for x in self.was_draining if x not in self.draining)
        for c in self.drain_change:
            self.was_draining <- c
            self.was_draining <+ self.draining(c)
            self.drain_cursor <+- row(c, after=-1)
            self.drain_goes_on <~ (0,)
        # The timer only helps if a message is lost.
        self.drain_goes_on <~ ((self.step,) for s in self.sweep if self.drain_cursor)
        self.drain_goes_on <~ ((self.step,) for t in self.drain_turn)
        self.drain_turn <= (agg.min(c.node) for m in self.drain_goes_on for c in self.drain_cursor)
        self.drain_piece <= (row(c, chunks=tuple(sorted(h.chunk for h in self.hb_chunk(node=c.node) if h.chunk > c.after)[:REPLICA_PIECE]))
                             for t in self.drain_turn if t not in self.drain_change for c in self.drain_cursor(t))
        for p in self.drain_piece:
            if p in self.draining:
                self.drain_mark <+ ((p.node, chunk) for chunk in p.chunks)
            else:
                self.drain_mark <- ((p.node, chunk) for chunk in p.chunks)
            if len(p.chunks) == REPLICA_PIECE:
                self.drain_cursor <+- row(p, after=p.chunks[-1])
            else:
                self.drain_cursor <- row(p)
        # A replica that is reported later gets its mark at once. A mark ends with its replica.
        self.drain_mark <+ (row(t) for t in self.told if t in self.draining)
        self.drain_mark <+ (row(r) for r in self.resumed_report if r in self.draining)
        self.drain_mark <- (m for m in self.drain_mark if m not in self.hb_chunk)

    @rule
    def spread_factors_over_spans(self) -> None:
        self.spanned_file <= (row(x) for x in self.last_seq if x.seq >= REPLICA_PIECE)
        self.spanned_factor <= (row(i, replication=min(i.replication, self.most_replicas))
                                for f in self.spanned_file for i in self.by_id(f))
        self.span_chunk <= (row(c, span=c.seq // REPLICA_PIECE)
                            for f in self.spanned_file for c in self.fchunk(fid=f.fid) if c.length != WRITING)
        self.chunk_span <= (row(c) for c in self.span_chunk)
        new = (row(s, f) for s in self.chunk_span if s not in self.span_factor for f in self.spanned_factor(s))
        self.span_wanted <= (row(n) for n in new)
        self.span_wanted <= self.span_factor
        # A user's write may read `wanted`, which must then be the same at all replicas. So for such a class, all spans stay new.
        if not self._ops.users_read_chunks:
            self.span_factor <+ (row(n) for n in new)
        self.span_factor <- (s for s in self.span_factor if s not in self.chunk_span)
        # After `setrep`, each tick brings one span up to date.
        self.outdated_span <= (row(s) for s in self.span_factor for f in self.spanned_factor(s) if s.replication != f.replication)
        self.first_outdated_span <= (agg.min((s.fid, s.span)) for s in self.outdated_span)
        self.span_factor <+- (row(self.spanned_factor[fid], span=span) for s in self.first_outdated_span for fid, span in [s.place])
