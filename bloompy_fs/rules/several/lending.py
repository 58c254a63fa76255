"""Garbage collection across partitions: which partition may delete the chunks of a file that has moved.

DataNodes report every chunk to all partitions, so each partition sees chunks for which it has no file. Only the *home* of a chunk, the
partition that gave it its id, may delete it as garbage. When the file moves away, the home records the chunk as *lent*, and keeps it.

When the other partition later removes the file, it gives the chunk back with a message to the home.
It repeats that message until the home has recorded, in its log, that the chunk is no longer lent. A chunk that was given back never becomes
part of a file again, so repeated or late messages do no harm.

A partition does not delete excess replicas of a chunk that has just arrived. The previous owner's deletion orders may still be in flight.

An administrator may restore only the home from a backup, although the manual advises against it. The home then does not know which
chunks it has lent since the backup. So it takes extra care with chunks from before its last start. It deletes one of these chunks only
after all other partitions have declared that none of their files has the chunk.
"""

from bloompy import channel, loopback, row, rule, scratch, table
from bloompy_fs.common.internal_proposals import RETURNED
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.placement import home_of, index_of
from bloompy_fs.rules.purging import REPLICA_PIECE
from bloompy_fs.rules.several.dividing import Dividing

SETTLED_PER_ROUND = 1_000
"""At most this many chunks leave `unsettled` in one round of repair."""


class Lending(Dividing):
    """Records which chunks are lent to other partitions, and gives back the chunks of other partitions."""

    # A borrowed chunk that no file here uses any more. Its home has not yet confirmed the return.
    returning = table("chunk: int", durable=True)

    # The partition `partition` gives a chunk back to its home.
    returns = channel("@address: str, partition: int, chunk: int")
    # The home confirms that it has recorded the return.
    returned = channel("@address: str, chunk: int")

    # The home, `partition`, asks another partition whether one of its files has this chunk.
    inquire = channel("@address: str, partition: int, chunk: int")
    # The answer of `partition` to that question.
    declare = channel("@address: str, partition: int, chunk: int -> has: bool")
    # The answers that the home has received.
    declared = table("chunk: int, partition: int -> has: bool")

    # The home needs this partition's answer before it may delete this chunk.
    undeclared = scratch("chunk, partition")
    # Such an answer has not arrived yet.
    open_inquiry = scratch("partition, chunk")
    # This partition gets questions in this tick.
    inquired_partition = scratch("partition")
    # Starts the next piece of the questions for a partition.
    inquiring_goes_on = loopback("partition")
    # A chunk leaves with its file in this tick, and this partition is its home.
    lends = scratch("chunk")
    # A long file that has chunks of another partition.
    long_borrower = scratch("fid")
    # A chunk arrives with its file in this tick.
    comes = scratch("chunk")
    # A log entry of this tick records that the partition `borrower` has given this chunk back.
    taken_back = scratch("chunk -> borrower")

    @rule
    def lend(self) -> None:
        # A chunk is lent from the moment its file leaves the home, in the same tick. So it never looks like garbage.
        self.lends <= (row(c) for g in self.given for c in self.fchunk(fid=g.fid)
                       if home_of(c.chunk, len(self.partitions)) == self.partition and c not in self.dropped)
        self.lent <+ self.lends
        # A chunk that comes back with its file is no longer lent.
        self.comes <= ((chunk,) for c in self.cargo for seq, chunk, length in c.chunks)
        self.lent <- self.comes
        # No replica of an arriving chunk is deleted until the orders of its previous owner have timed out.
        self.unsettled <+- (row(c, since=self.now) for c in self.comes)
        self.unsettled <- (u for u in self.unsettled if u not in self.owner)
        oldest = (row(t, since=since, chunk=chunk) for t in self.repair
                  for since, chunk in sorted((u.since, u.chunk) for u in self.unsettled)[:SETTLED_PER_ROUND])
        self.unsettled <- (row(u) for u in oldest if running_s(self._own_stalls[()], u.since, u.time) > self.order_timeout_s)

    @rule
    def drop(self) -> None:
        # A removed file drops its chunks, unless they live on: on another partition, or in the target of a `concat`.
        self.dropped <= (row(c) for r in self.removed_with_chunks if r not in self.given and r not in self.joined
                         for c in self.fchunk(fid=r.fid))
        # Later log entries may concern chunks that move or must be returned. So all replicas must delete these with the inode.
        self.long_borrower <= (row(c) for c in self.span_chunk if home_of(c.chunk, len(self.partitions)) != self.partition)
        self.removed_at_once <= (r for r in self.removed_long_file if r in self.given or r in self.long_borrower)
        # A dropped chunk of another partition must go back to its home.
        self.returning <+ (d for d in self.dropped if home_of(d.chunk, len(self.partitions)) != self.partition)

    @rule
    def ask_others(self) -> None:
        # The log skips a range of indexes at each start, so the last gap marks the last start. A chunk from before that start may only look
        # like garbage: this store may have been restored from a backup made before the chunk was lent.
        # So the garbage is doubtful until every other partition has declared that it does not have the chunk.
        last_before_start = max(g.after for g in self.gap)
        self.undeclared <= (row(g, partition=other) for g in self.garbage
                            if index_of(g.chunk, len(self.partitions)) <= last_before_start
                            for other in range(len(self.partitions)) if other != self.partition)
        self.doubtful <= (row(u) for u in self.undeclared if not self.declared(u, has=False))
        # Ask in each round of repair until the answer arrives. The leader of the other partition answers from its files.
        # A partition gets one piece of the questions at a time, and the next piece when it has answered.
        self.open_inquiry <= (row(u) for u in self.undeclared if u not in self.declared)
        self.inquired_partition <= (other for t in self.acting for other in range(len(self.partitions)))
        self.inquired_partition <= self.inquiring_goes_on
        self.inquiring_goes_on <~ (row(d) for d in self.declare if d in self.open_inquiry)
        piece = (row(p, chunk=chunk) for p in self.inquired_partition if self.may_condemn
                 for chunk in sorted(u.chunk for u in self.open_inquiry(partition=p.partition))[:REPLICA_PIECE])
        self.inquire <~ (row(u, address=address, partition=self.partition) for u in piece
                         for address in self.partition_members[u.partition].members)
        self.declare <~ (row(i, address=address, partition=self.partition, has=i.chunk in self.owner) for i in self.inquire if self.leads
                         for address in self.partition_members[i.partition].members)
        self.declared <+- (row(d) for d in self.declare if d in self.undeclared)
        self.declared <- (d for d in self.declared if d not in self.undeclared)
        # When a partition gives the chunk back, its earlier answer is out of date. The home will ask that partition again.
        self.declared <- (row(b, partition=b.borrower) for b in self.taken_back)

    @rule
    def give_back(self) -> None:
        # The borrower keeps sending `returns` to the home. It does not send the message while the chunk's replicas must be kept, for
        # example for a reader.
        self.returns <~ (row(r, address=address, partition=self.partition) for t in self.retry for r in self.returning
                         if self.leads and not self.spared(chunk=r.chunk)
                         for address in self.partition_members[home_of(r.chunk, len(self.partitions))].members)
        # The home logs the return. If the home still has the chunk in a file, it has not yet applied the `give` that moves the file away.
        # Then it ignores the message, and the borrower will resend it.
        self.proposal <= ((RETURNED, r.chunk, 0, "returned", "/", (r.partition,)) for r in self.returns
                          if self.leads and r.chunk not in self.owner and home_of(r.chunk, len(self.partitions)) == self.partition
                          and 0 <= r.partition < len(self.partitions))
        # The log entry uses the chunk's id as its request number. Once it is applied, the chunk is ordinary garbage, and the home confirms
        # the return.
        self.taken_back <= ((d.reqid, borrower) for d in self.decree(session=RETURNED, op="returned") for (borrower,) in [d.args]
                            if d.reqid not in self.owner)
        self.lent <- (row(b) for b in self.taken_back)
        self.returned <~ (row(b, address=address) for b in self.taken_back if self.leads
                          for address in self.partition_members[b.borrower].members)
        # The borrower logs the confirmation, and stops repeating.
        self.proposal <= ((RETURNED, r.chunk, 0, "end", "/", ()) for r in self.returned if self.leads and r.chunk in self.returning)
        self.returning <- ((d.reqid,) for d in self.decree(session=RETURNED, op="end"))
