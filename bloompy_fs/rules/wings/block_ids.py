"""Stable block ids for HDFS clients. An append or a recovery gives a chunk a new id, but HDFS clients must still see the same block id.

In HDFS, a block has an id and a generation stamp. An HDFS reader may ask again for the blocks of its file, and it gives up if their ids
have changed. So the block id is the id of the first chunk that was at this position of the file. The generation stamp is the id of the
chunk that is there now.

A truncated block gets a new block id. The block may grow again with different bytes, and a reader from before the truncation must not mix
old and new bytes.
"""

from bloompy import row, rule, scratch, table
from bloompy_fs.rules.wings.open_chunks import OpenChunks


class BlockIds(OpenChunks):
    """Remembers the block id for a position in a file, if the chunk there has been replaced or truncated."""

    # The id of the block at a position of a file. Without a row, the block id is the id of the chunk there.
    block_id = table("fid: int, seq: int -> id: int", durable=True)

    # The chunk at this position gets a successor in this tick: it is continued under a new chunk id.
    succeeded = scratch("fid, seq -> chunk")

    @rule
    def keep_ids(self) -> None:
        # A chunk gets a successor through an append, through `renumber`, or through a recovery that adds bytes.
        self.succeeded <= (row(c, chunk=c.base) for c in self.continued)
        self.succeeded <= (row(o) for r in self.to_renumber if r in self.allowed for o in self.owner(r) if o.seq >= 0)
        self.succeeded <= (row(r) for r in self.recovered if r.length > r.committed)
        # Only the first chunk of a position is recorded. Nothing is recorded before the adoption of `PIPELINES`, because the log of
        # version 0.1.0 must replay as it was written.
        self.block_id <+ (row(s, id=s.chunk) for s in self.succeeded if s not in self.block_id and not self.before_pipelines)

    @rule
    def forget_ids(self) -> None:
        # A truncated block gets the log index of the truncation as its new id.
        self.block_id <+- (row(s, id=self.to_truncate[s].index) for s in self.shortened if s.length and not self.before_pipelines)
        # Delete the id in three cases: a truncation removes the whole block, an uncommitted chunk is dropped without a successor, or the
        # file is removed.
        self.block_id <- (row(s) for s in self.shortened if not s.length)
        self.block_id <- (row(u) for u in self.undone if u not in self.succeeded)
        self.block_id <- (b for r in self.removed for b in self.block_id(fid=r.fid))
