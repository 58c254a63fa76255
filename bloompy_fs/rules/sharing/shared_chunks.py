"""Lets a chunk belong to several files. Each has its own row in `fchunk`, with its own length, and the chunk is garbage without any row.

Repair must satisfy all these files. So it goes by the greatest length, and by the greatest replication factor.

A DataNode continues a chunk in place, and first cuts it to the writer's length. So nobody may continue a shared chunk: an append begins a
new one. Whether a chunk is still shared depends on other paths, and so on how a replica groups entries into ticks. Writes therefore ask
only `shared_before`, which belongs to their own file.
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.declarations import per_file
from bloompy_fs.common.operations import WRITING
from bloompy_fs.common.subclassing.sharing_stages import diverting
from bloompy_fs.common.tickets import WANTS_TICKETS, holders_with_tickets
from bloompy_fs.rules.namenode import NameNode

_DETOURS = diverting("SharedChunks.reconcile_files_of_chunks",
                     owner="chunk_use", wanted="wanted_by_a_file", named="named_chunk", continued="continuable_chunk")


class SharedChunks(NameNode, stages=[_DETOURS]):
    """Repairs shared chunks, and keeps writers away from them."""

    __shares_chunks__ = True  # Servers test this, so that they need not import these rules.

    # The committed chunks of this file whose ids are below `index` may belong to other files, too.
    shared_before = per_file("fid: int -> index: int", default=0)
    # The log entry `index` lets this file share its chunks in this tick.
    begins_to_share = scratch("fid -> index")

    # A file has the first `length` bytes of this chunk at the position `seq`. The inherited rule for `owner` fills it.
    chunk_use = scratch("chunk, fid, seq -> length")
    # All uses of a chunk, as sorted (length, fid, seq).
    chunk_uses = scratch("chunk -> uses", default=())
    # One of its files wants this many replicas of a chunk. The inherited rules for `wanted` fill it.
    wanted_by_a_file = scratch("chunk, replication")
    # A request names this chunk of the file at `path`. The inherited rules for `named` fill it.
    named_chunk = scratch("session, reqid -> path, chunk")
    # An append would continue the chunk `base`. The inherited rule for `continued` fills it.
    continuable_chunk = scratch("session, reqid -> fid, seq, chunk, length, base, chain")
    # A chunk in `weighed` belongs to this file. `ZonedNameNode` reads it.
    file_of_weighed_chunk = scratch("chunk, fid")

    def length_in_file(self, chunk: int, fid: int) -> int:
        """Return how many bytes of a chunk a file has, or `WRITING` if it has no committed ones."""
        return int(max([WRITING] + [length for length, user, seq in self.chunk_uses[chunk].uses if user == fid]))

    @rule
    def reconcile_files_of_chunks(self) -> None:
        self.chunk_uses <= (row(u, uses=agg.collect((u.length, u.fid, u.seq))) for u in self.chunk_use)
        self.owner <= ((c.chunk, fid, seq, length) for c in self.chunk_uses for length, fid, seq in c.uses[-1:])
        self.wanted <= (row(w, replication=agg.max(w.replication)) for w in self.wanted_by_a_file)
        # `Chunks` rejects a chunk in `named` unless the file is its owner. Its other files need no such check.
        self.named <= (n for n in self.named_chunk for p in self.found(n.path) if self.length_in_file(n.chunk, p.fid) == WRITING)
        # The last test matters only if the marks are lost, because an earlier release was told to retire the class.
        self.continued <= (c for c in self.continuable_chunk if c.base >= self.shared_before[c.fid].index
                           and c.fid not in self.begins_to_share and len(self.chunk_uses[c.base].uses) == 1)

    @rule
    def mark_files_that_share(self) -> None:
        # The target of `concat` gets the shared chunks of its sources.
        self.begins_to_share <= ((j.goal, self.allowed[j].index) for j in self.joining if j.fid in self.shared_before)
        self.shared_before <+- (b for b in self.begins_to_share if b.fid not in self.removed)

    @rule
    def protect_shared_chunks(self) -> None:
        # No correct writer sends these requests. They would change the length or the id of a chunk that other files have.
        self.fault <= (row(c, order=6, code="EINVAL") for c in self.to_commit for p in self.found(c.path)
                       if c.chunk < self.shared_before[p.fid].index and self.length_in_file(c.chunk, p.fid) != WRITING)
        self.fault <= (row(c, order=5, code="EBADF") for c in self.continuing for o in self.owner(c.chunk)
                       if c.chunk < self.shared_before[o.fid].index)

    @rule
    def tickets_for_locations(self) -> None:
        # This replaces the rule of `Tickets`. A ticket must not cover bytes that only another file has.
        self.verdict <= (row(a, code="", result=holders_with_tickets(r.value, a.chunk, self.length_in_file(a.chunk, p.fid), a.session,
                                                                     self.ticket_keys.keys, self.now))
                         for a in self.to_locations if a.session.startswith(WANTS_TICKETS) and a in self.allowed
                         for p in self.found(a.path) for r in self.result(a))

    @rule
    def show_all_files_to_zones_and_fsck(self) -> None:
        self.file_of_weighed_chunk <= ((x.chunk, fid) for x in self.weighed for length, fid, seq in self.chunk_uses[x.chunk].uses)
        self.flaw <= (row(f, fid=fid) for f in self.flaw if f.kind != "writing" and self.owner(f.chunk, fid=f.fid)
                      for length, fid, seq in self.chunk_uses[f.chunk].uses)
