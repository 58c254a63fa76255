"""Files as sequences of chunks, and the DataNodes that hold each chunk (BOOM-FS, EuroSys 2010, section 3.1).

A writer adds a chunk in three steps:

1. `addchunk` returns the id of a new chunk, and a chain of DataNodes.
2. The writer sends the bytes to these DataNodes.
3. `commit` tells the NameNode the length of the chunk, and which DataNodes have stored it.

The writer that holds the file's lease may commit the last chunk again and again, each time with a greater length.
Readers see only committed bytes. A replica may be longer than its chunk, but a replica that lacks committed bytes is ignored.

Because of the commits, the NameNode knows the size of a file without any block report from the DataNodes.
In BOOM-FS, a request for the chunks of a file waited for the reports, and waited forever if a chunk was lost.
Our NameNode trusts the writer's claim that a DataNode has the chunk (`claim`). It drops the claim if the DataNode's report is overdue.

An append continues the last chunk under a new id (`wings/appending.py`). The chunk with the new id is called the *successor*.
Until its first commit, it has the negative position `~seq` in the file, where `seq` is the position of the old chunk.
"""

from bloompy import agg, param, row, rule, scratch, table
from bloompy_fs.common.argument_types import ChunkLength, Holders, Name, Names, PageSize
from bloompy_fs.common.declarations import per_file, read, write
from bloompy_fs.common.operations import FIELDS, FILE, LEASED, NO_ROOM, NONE, WRITING
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.permissions import LEASE, READ
from bloompy_fs.placement import without_nodes
from bloompy_fs.rules.heartbeats import as_peer
from bloompy_fs.rules.racks import Racks
from bloompy_fs.rules.writers import Writers


class Chunks(Writers, Racks):
    """The operations `addchunk`, `commit`, `abandon`, `chunks`, `locations` and `suspect`."""

    # A request for a new chunk at the end of a file. `index` becomes its id, and `chain` has the DataNodes that the leader chose.
    # `host` is the writer's machine, and `excluded` lists DataNodes to avoid. With `full`, the quotas must have room for a full chunk.
    to_addchunk = write(FILE, needs=LEASE, host=Name, excluded=Names, adds=("chain",), optional={**LEASED, "full": False}, returns=FIELDS,
                        columns="index, path, chain")
    # A request to set the length of a chunk. `stored` lists the DataNodes that have the chunk. With `ends`, the request also closes the
    # file.
    to_commit = write(FILE, needs=LEASE, chunk=int, length=ChunkLength, stored=Holders, optional={**LEASED, "ends": False}, returns=None,
                      columns="path, chunk, length, stored, lease, ends")
    # A request to drop a chunk that is not committed.
    to_abandon = write(FILE, needs=LEASE, chunk=int, optional=LEASED, returns=None, columns="path, chunk")
    # A request for at most `limit` chunks of a file, starting at the position `first`.
    to_chunks = read(FILE, needs=READ, first=int, limit=PageSize, returns=FIELDS, columns="path, first, limit")
    # A request for the DataNodes that hold one chunk.
    to_locations = read(FILE, needs=READ, chunk=int, returns=FIELDS, columns="path, chunk")
    # A reader reports that it could not read a chunk from the DataNode `holder`.
    to_suspect = read(FILE, needs=READ, chunk=int, holder=str, returns=None, columns="path, chunk, holder")

    # The file `fid` has this chunk at the position `seq`. `length` is `WRITING` until the first commit.
    fchunk = table("fid: int, seq: int -> chunk: int, length: int", durable=True, packed=True)
    # The index of the log entry that last truncated this file, or 0 if it was never truncated.
    truncated = per_file("fid: int -> index: int", default=0)
    # `successor` has replaced `chunk` in this file, but began with too few replicas. The replicas of `chunk` are kept until `successor` has
    # enough.
    outgrown = table("fid: int -> chunk: int, successor: int", durable=True)
    # The file that a chunk belongs to: `fchunk`, keyed by chunk.
    owner = scratch("chunk -> fid, seq, length")
    # The position of the last chunk of a file, or -1 if it has no chunks.
    last_seq = scratch("fid -> seq", default=-1)
    # A chunk that is not committed yet.
    unwritten = scratch("fid, seq -> chunk")
    # A chunk that is committed in this tick, with its new length.
    written = scratch("chunk -> length")
    # The writer of this file stops in this tick, so its uncommitted chunks are dropped.
    interrupted = scratch("fid")
    # A chunk that leaves its file in this tick. Only a file system with several partitions uses this collection (`several/lending.py`).
    dropped = scratch("chunk")
    # The leader with this ballot has ordered a DataNode to delete its replica. `Replication` fills this table.
    condemned = table("node: str, chunk: int -> ballot: tuple")
    # A DataNode has a good replica of a committed chunk, unless it is in `purging_node`. `data` is the address of its data port.
    hold = scratch("chunk, node -> data, host")
    # All DataNodes with a good replica of a chunk, as (node, data, host) for each.
    holders = scratch("chunk -> nodes", default=())

    # A file in `removed` whose chunks go only in later ticks. `LongFiles` fills it.
    removed_gradually = scratch("fid")
    # Any other file in `removed`.
    removed_with_chunks = scratch("fid")
    # An uncommitted chunk that is dropped in this tick.
    undone = scratch("fid, seq -> chunk")
    # A request names this chunk, which must belong to the file at `path`.
    named = scratch("session, reqid -> path, chunk")
    # A commit of this tick says that a DataNode has stored `length` bytes of a chunk.
    claimed = scratch("node, chunk -> length")
    # The NameNode trusts a writer's claim that this DataNode has the chunk. The DataNode has not reported the replica yet.
    claim = table("node: str, chunk: int -> length: int, since: float")
    # A claim that its DataNode has not confirmed in time.
    unfounded = scratch("node, chunk")
    # An allowed `chunks` request, with the id of its file.
    wanted_chunk_page = scratch("session, reqid -> fid, first, limit")
    # A chunk for the answer to that request.
    listed = scratch("session, reqid, seq -> chunk, length")

    # Repair or a decommissioning waits until the writer of the file `fid` gives up this chunk. `Copying` and `Members` fill it.
    _awaited_chunk = scratch("fid, chunk")
    # The writer with the lease `number` has promised that this chunk of its file will not grow. A new leader asks the writer again.
    _finished_chunk = table("fid: int -> chunk: int, number: int")

    # How long the NameNode believes a claim without a report.
    claim_s = param(15.0)
    # How long a client counts as reading a file after it has asked for the chunks. If the file is removed meanwhile, its chunks are kept
    # for this long, too.
    reading_s = param(60.0)

    # A client has asked for the chunks of this file within the last `reading_s`.
    reading = table("fid: int", ttl_s=reading_s)
    # This chunk belongs to no file any more, but a client may still be reading it.
    still_read = table("chunk: int", ttl_s=reading_s)

    @rule
    def chunk_views(self) -> None:
        # Views of `fchunk`. Only committed chunks count for the size of a file.
        self.owner <= (row(c) for c in self.fchunk)
        self.last_seq <= (row(c, seq=agg.max(c.seq)) for c in self.fchunk)
        self.fsize <= (row(c, size=agg.sum(c.length)) for c in self.fchunk if c.length != WRITING)
        self.unwritten <= (row(c) for c in self.fchunk(length=WRITING))
        self.open_file <= (row(u) for u in self.unwritten)
        # A replica is good if it has all committed bytes, and is not about to be deleted. The NameNode knows of it from a report, or from a
        # claim. With `==`, the test of the state would need two further indexes of `hb_chunk`.
        self.hold <= (row(h, d) for h in self.hb_chunk if h.state in {"ok"} for d in self.replica_site(h)
                      for o in self.owner(h) if 0 <= o.length <= h.length and h not in self.condemned)
        self.hold <= (row(c, d) for c in self.claim for d in self.replica_site(c)
                      for o in self.owner(c) if 0 <= o.length <= c.length and c not in self.condemned)
        self.holders <= (row(h, nodes=agg.collect((h.node, h.data, h.host))) for h in self.hold)

    @rule
    def add_chunk(self) -> None:
        for a in self.to_addchunk:
            # Fail if the leader found no DataNode: with EAGAIN if a retry may help, and with ENOSPC if all disks are full.
            if not a.chain:
                self.fault <= row(a, order=6, code="EAGAIN")
            if a.chain == NO_ROOM:
                self.fault <= row(a, order=6, code="ENOSPC")
                self.reason <= row(a, code="ENOSPC", words="the disks of all live DataNodes are full")
            if a in self.allowed:
                # Add the chunk at the end of the file. The writer gets its id, and one DataNode for each replica that the file needs.
                self.fchunk <+ (row(p, seq=self.last_seq[p].seq + 1, chunk=a.index, length=WRITING) for p in self.found(a))
                self.result <= row(a, value=(a.index, a.chain[:self.by_id[self.found[a]].replication]))
                # A writer that asks for a new chunk will not continue the previous one. So drop an uncommitted successor.
                self.undone <= (u for p in self.found(a) for u in self.unwritten(fid=p.fid) if u.seq < 0)

    @rule
    def faults_of_chunks(self) -> None:
        # A chunk that a request names must belong to the file at its path.
        self.named <= (row(c) for c in self.to_commit)
        self.named <= self.to_abandon
        self.named <= self.to_locations
        self.named <= (row(s) for s in self.to_suspect)
        self.fault <= (row(n, order=6, code="EINVAL") for n in self.named for p in self.found(n) if not self.owner(n, fid=p.fid))
        # The length of a committed chunk may only grow. To grow, the chunk must be the last of its file and have no successor, and the
        # writer must hold the lease.
        self.fault <= (row(c, order=7, code="EINVAL") for c in self.to_commit for o in self.owner(c) if o.length not in (WRITING, c.length)
                       and not (c.lease and o.length < c.length and o.seq == self.last_seq[o].seq and (o.fid, ~o.seq) not in self.fchunk))
        # A successor must be at least as long as the chunk that it replaces.
        self.fault <= (row(c, order=7, code="EINVAL") for c in self.to_commit for o in self.owner(c)
                       if o.seq < 0 and c.length < self.fchunk[o.fid, ~o.seq].length)
        # A committed chunk cannot be abandoned.
        self.fault <= (row(a, order=7, code="EINVAL") for a in self.to_abandon if self.owner[a].length != WRITING)

    @rule
    def commit_chunk(self) -> None:
        # Set the length. A successor's `o.seq` is a negative placeholder, and `max(o.seq, ~o.seq)` is the real position of any chunk.
        # So a successor now overwrites the row of the old chunk.
        self.written <= (row(c) for c in self.to_commit if c in self.allowed)
        self.fchunk <+- (row(o, w, seq=max(o.seq, ~o.seq), length=w.length) for w in self.written for o in self.owner(w))
        # Delete the successor's row at its negative position. The old chunk leaves the file.
        continued = (row(o) for w in self.written for o in self.owner(w) if o.seq < 0)
        self.fchunk <- (row(c) for c in continued)
        self.dropped <= (row(self.fchunk[c.fid, ~c.seq]) for c in continued)
        # If the successor has too few replicas, remember the old chunk. The old chunk's replicas are kept, because if the successor's
        # DataNodes fail, they may be all that is left.
        self.outgrown <- ((c.fid,) for c in continued)
        self.outgrown <+- (row(o, chunk=self.fchunk[o.fid, ~o.seq].chunk, successor=o.chunk) for c in self.to_commit if c in self.allowed
                           for o in self.owner(c) if o.seq < 0 and len(c.stored) < self.by_id[o.fid].replication)
        self.outgrown <- self.removed
        # A commit with `ends` also closes the file, which saves the writer a request.
        self._closing <= (row(a, self.found[c], takes_lease=False) for c in self.to_commit(ends=True) for a in self.allowed(c))

    @rule
    def believe_writers(self) -> None:
        # A commit names the DataNodes that have the chunk. The NameNode trusts this list, so that readers can find the chunk before the
        # reports arrive.
        self.claimed <= (row(c, node=node) for c in self.to_commit if c in self.allowed for node in c.stored if node in self.datanode)
        # No claim is made if the DataNode has already reported that length, or has reported the replica as corrupt or gone.
        # A DataNode that registers in this tick needs no claim either, since it will report everything.
        self.claim <+- (row(c, since=self.now) for c in self.claimed if c not in self.joins
                        and not any(t.length >= c.length or t.state != "ok" for t in self.told(c))
                        and not any(h.length >= c.length or h.state != "ok" for h in self.hb_chunk(c)))

    @rule
    def claims(self) -> None:
        # A claim expires after `claim_s`, when its report is overdue. Without this limit, a false claim could stay forever.
        # For example, the DataNode may have reported the loss of the chunk before the commit arrived, and will not report it again.
        # A slow DataNode gets as long for its report as for its heartbeat.
        self.unfounded <= (row(c) for s in self.sweep for c in self.claim if s.time - c.since > self.claim_s and c not in self.told
                           if running_s(self._own_stalls[()], c.since, s.time)
                           > max(self.claim_s, self._lengthened_timeout[as_peer(c.node)].seconds))
        self.claim <- self.unfounded
        # A claim also ends when a report confirms or refutes it, and when its DataNode registers again or dies.
        self.claim <- (c for t in self.told for c in self.claim(t) if t.length >= c.length or t.state != "ok")
        self.claim <- (c for j in self.joins for c in self.claim(node=j.node))
        self.claim <- (c for d in self.dead for c in self.claim(node=d.node))

    @rule
    def abandon_chunk(self) -> None:
        # An uncommitted chunk is dropped if its writer abandons it, or stops writing. A chunk that is committed in this tick stays.
        self.undone <= (row(self.owner[a]) for a in self.to_abandon if a in self.allowed)
        self.interrupted <= self.closed
        self.undone <= (u for i in self.interrupted for u in self.unwritten(fid=i.fid) if u not in self.written)
        self.fchunk <- (row(g) for g in self.undone)
        self.dropped <= (row(g) for g in self.undone)
        # A removed file loses all its chunks. Their replicas become garbage, which `Replication.condemn` deletes.
        self.removed_with_chunks <= (r for r in self.removed if r not in self.removed_gradually)
        self.fchunk <- (c for r in self.removed_with_chunks for c in self.fchunk(fid=r.fid))

    @rule
    def _ask_writers_for_chunks(self) -> None:
        # A slow log may need days to fill a chunk. So the answer to `tend` asks its writer to go on with a new one.
        tending = (row(t, p) for t in self.to_tend if t in self.allowed for p in self.found(t))
        self.result <= (row(t, value=tuple(sorted((a.chunk, self.owner[a.chunk].length != WRITING)
                                                  for a in self._awaited_chunk(fid=t.fid)))) for t in tending)
        self._finished_chunk <+- (row(h, chunk=agg.max(t.finished)) for t in tending if t.finished != NONE for h in self.holding(t))
        self._finished_chunk <- (f for f in self._finished_chunk if not self.holding(f, number=f.number))

    @rule
    def chunk_lists(self) -> None:
        # List one page of the committed chunks of a file, each with its holders.
        self.wanted_chunk_page <= (row(a, fid=self.found[a].fid) for a in self.to_chunks if a in self.allowed)
        self.listed <= (row(a, seq=seq, chunk=chunk, length=length) for a in self.wanted_chunk_page
                        for seq, chunk, length in sorted((c.seq, c.chunk, c.length) for c in self.fchunk(fid=a.fid)
                                                         if c.seq >= a.first if c.length != WRITING)[:a.limit])
        # The answer begins with the id of the file and its last truncation. If both are the same in two answers, the client knows that the
        # file has at most grown in between.
        self.result <= (row(a, value=(p.fid, self.truncated[p].index, self.fsize[p].size,
                                      tuple(sorted((x.seq, x.chunk, x.length,
                                                    without_nodes(self.holders[x].nodes, self.purging_nodes.names))
                                                   for x in self.listed(session=a.session, reqid=a.reqid)))))
                        for a in self.allowed(op="chunks") for p in self.found(a))
        # `locations` returns the holders of one chunk.
        self.result <= (row(a, value=without_nodes(self.holders[a].nodes, self.purging_nodes.names))
                        for a in self.to_locations if a in self.allowed)

    @rule
    def spare_readers(self) -> None:
        # A client that has asked for the chunks of a file is probably reading it. If the file is removed or replaced meanwhile, keep its
        # replicas for `reading_s`, so that the client can finish.
        self.reading <+- (row(p) for a in self.allowed(op="chunks") for p in self.found(a))
        self.still_read <+- (row(c) for r in self.removed_with_chunks if r in self.reading for c in self.fchunk(fid=r.fid))

    @rule
    def suspects(self) -> None:
        # The reader's complaint alone changes nothing. The DataNode verifies its replica, and reports it if it is corrupt.
        self.command <~ ((self.datanode[s.holder].address, self.me, "verify", s.chunk, "", b.ballot)
                         for s in self.to_suspect if s in self.allowed for b in self.leads)
