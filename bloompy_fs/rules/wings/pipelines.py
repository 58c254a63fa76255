"""The open chunks of HDFS clients, and the DataNodes that have them (HDFS-265: a block under construction, and its expected locations).

The bloompy client commits each flush, so the NameNode knows how many bytes the DataNodes have acknowledged to that client.
An HDFS client commits a chunk only when the chunk is complete. Until then the DataNodes of its *pipeline* acknowledge each packet, and only
they know the length. Reads (`flushes.py`) and lease recovery (`recovery.py`) must ask these DataNodes.

So the pipeline is part of the replicated state. Block reports are not enough. If a DataNode of the pipeline sent no report, the NameNode
would not know that it must ask this DataNode.

The lease of an HDFS client has a negative number. A file system with several partitions serves no HDFS clients.
"""

from bloompy import agg, param, row, rule, scratch, table
from bloompy_fs.common.argument_types import ChunkLength
from bloompy_fs.common.declarations import write
from bloompy_fs.common.internal_proposals import OWN
from bloompy_fs.common.open_chunk_queries import PipelineMessages
from bloompy_fs.common.operations import FILE, LEASED
from bloompy_fs.common.permissions import LEASE
from bloompy_fs.rules.wings.generations import Generations
from bloompy_fs.rules.wings.listings import Listings
from bloompy_fs.rules.wings.members import Members


def names_of(chain: tuple[tuple[str, str], ...], replication: int) -> tuple[str, ...]:
    """Return the names of the first `replication` DataNodes of a chain. The writer gets only these."""
    return tuple(node for node, _ in chain[:replication])


class Pipelines(Generations, Listings, Members, PipelineMessages):
    """Records the pipeline of each open chunk, and implements the operation `announce`."""

    # A writer says that the DataNodes have acknowledged `length` bytes of its open chunk.
    to_announce = write(FILE, needs=LEASE, length=ChunkLength, optional=LEASED, returns=None, columns="path, length")

    # How long a read or a recovery waits for the silent DataNodes of a pipeline.
    pipeline_patience_s = param(1.0)

    # The DataNodes that acknowledge the open chunk of a file, and the length that the writer has last announced for that chunk.
    pipeline = table("fid: int -> nodes: tuple, announced: int", durable=True, default=((), 0))

    # Has a row during an upgrade from a version without pipelines (`several/upgrading.py`). No pipeline is recorded meanwhile.
    before_pipelines = scratch("feature: str")
    # An HDFS client is writing this file, or the NameNode has taken over its lease for a recovery.
    piped = scratch("fid")
    # The highest id among the uncommitted chunks of a file in `piped`.
    newest = scratch("fid -> chunk")
    # The chunk that a pipeline is filling, its position in the file, and how many bytes are committed at that position.
    open_chunk = scratch("fid -> seq, chunk, committed")
    # All DataNodes that may have acknowledged bytes of the open chunk.
    open_chunk_nodes = scratch("fid -> nodes", default=())

    @rule
    def find_open_chunks(self) -> None:
        # The open chunk is the newest uncommitted chunk. If it continues an older chunk (`seq < 0`), the bytes of the older chunk are
        # already committed.
        self.piped <= (row(x) for x in self.lease if (x.number < 0 or x.holder == OWN) and len(self.partitions) == 1)
        self.newest <= (row(u, chunk=agg.max(u.chunk)) for u in self.unwritten if u in self.piped)
        self.open_chunk <= (row(o, committed=0) for n in self.newest for o in self.owner(n.chunk) if o.seq >= 0)
        self.open_chunk <= (row(o, seq=c.seq, committed=c.length) for n in self.newest for o in self.owner(n.chunk) if o.seq < 0
                            for c in self.fchunk((o.fid, ~o.seq)))
        self.open_chunk_nodes <= (row(p) for c in self.open_chunk for p in self.pipeline(c))
        # A DataNode cannot finish decommissioning while it is in a pipeline.
        self.still_writing <= (row(x) for x in self.retiring for c in self.open_chunk_nodes if x.node in c.nodes)
        self._located_chunk <= (row(c) for c in self.open_chunk if c in self.pipeline)
        self._awaited_chunk <= (row(self.open_chunk[c]) for x in self.still_writing if x in self.datanode
                                for c in self.open_chunk_nodes if x.node in c.nodes)

    @rule
    def find_open_chunks_of_earlier_versions(self) -> None:
        # Earlier versions recorded no pipelines, and committed part of an open chunk whenever its writer paused.
        # So the last chunk of a file without a pipeline may be open although it is committed, and any DataNode may have more of it.
        # Truncated files are left out, because their replicas have bytes that must not come back.
        self.open_chunk <= (row(c, committed=c.length) for x in self.piped for s in self.last_seq(x) for c in self.fchunk((x.fid, s.seq))
                            if x not in self.pipeline and x not in self.newest and x not in self.truncated)
        self.open_chunk_nodes <= (row(c, nodes=agg.collect(d.node)) for c in self.open_chunk if c not in self.pipeline
                                  for d in self.datanode)

    @rule
    def note_pipelines(self) -> None:
        # Record the chain whenever an HDFS client gets a chunk, by `addchunk` or by `append`.
        self.pipeline <+- (row(p, nodes=names_of(a.chain, self.by_id[p].replication), announced=0)
                           for a in self.to_addchunk if a in self.allowed for p in self.found(a)
                           if p in self.piped and not self.before_pipelines)
        self.pipeline <+- (row(a, nodes=names_of(a.chain, self.by_id[a].replication), announced=0) for a in self.appended
                           if a.lease < 0 and not self.before_pipelines)
        # `renumber` brings the new pipeline. The writer sends no data under the new id before this entry is applied.
        self.pipeline <+- (row(p, nodes=r.nodes) for r in self.to_renumber if r in self.allowed and r.nodes
                           for o in self.owner(r) for p in self.pipeline(o))
        # A leader may not know yet that the upgrade is over. It then proposes `renumber` without DataNodes.
        # The new pipeline is unknown, so delete the old one.
        self.pipeline <- (row(o) for r in self.to_renumber if r in self.allowed and not r.nodes for o in self.owner(r))
        self.pipeline <- self.closed
        self.pipeline <- self.removed

    @rule
    def announce(self) -> None:
        # An announced length is not a commit. `hflush` does not sync, so a power cut may leave all replicas shorter than the announced
        # length, and the chunk must not count as missing then.
        self.pipeline <+- (row(p, announced=a.length) for a in self.to_announce if a in self.allowed
                           for c in self.open_chunk(self.found[a].fid) for p in self.pipeline(c) if a.length > p.announced)
        # Listings include the announced bytes in the size of the file.
        self.uncommitted <= (row(c, size=p.announced - c.committed) for c in self.open_chunk for p in self.pipeline(c)
                             if p.announced > c.committed)
