"""How a writer adds chunks to a file, and how a reader finds them (BOOM Analytics, section 3.2).

As in the paper, the bytes never pass through rules. `addchunk` gives a writer an id and some DataNodes, and it sends the bytes there.
Unlike in the paper, the writer then sends `commit` with their number. Only an unfinished file takes chunks, so a visible one never changes.
"""

from bloompy import row, rule, scratch
from bloompy.std.hashing import stable_hash
from bloompy_fs.common.argument_types import ChunkLength, Holders, Name, PageSize
from bloompy_fs.common.argument_types import Names as NodeNames
from bloompy_fs.common.boom.operations import NeverEnds
from bloompy_fs.common.declarations import read, write
from bloompy_fs.common.operations import FIELDS, FILE
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.boom.names import Names

NEVER_TRUNCATED = 0
"""A reader wants to know when its file was last truncated. This NameNode truncates none."""


class Chunks(Names):
    """The operations `addchunk`, `commit`, `abandon` and `chunks`."""

    # A writer on the machine `host` asks for a new chunk. It has failed to write to the DataNodes in `excluded`.
    to_addchunk = write(FILE, needs=ANYONE, host=Name, excluded=NodeNames, lease=int, returns=FIELDS)
    # A writer says that `length` bytes of a chunk are durable at the DataNodes in `stored`.
    to_commit = write(FILE, needs=ANYONE, chunk=int, length=ChunkLength, stored=Holders, lease=int, ends=NeverEnds, returns=None)
    # A writer gives up a chunk that it could not store.
    to_abandon = write(FILE, needs=ANYONE, chunk=int, lease=int, returns=None)
    # A request for one page of a file's chunks: at most `limit` of them, from the id `first` on.
    to_chunks = read(FILE, needs=ANYONE, first=int, limit=PageSize, returns=FIELDS)

    # This live DataNode has a good replica of the chunk.
    hold = scratch("chunk, node -> data, host")
    # This chunk is on the page that a reader asks for. `holders` has the name, data address and machine of each DataNode that holds it.
    listed_chunk = scratch("chunk -> length, holders")

    def rank(self, chunk: int, node: str) -> int:
        """Return the rank of a DataNode for a chunk. The lowest ranks get the replicas, so a hash spreads the chunks evenly."""
        return stable_hash((chunk, node))

    def choose_sites(self, chunk: int, sites: tuple[tuple[str, str], ...], excluded: tuple[str, ...]) -> tuple[tuple[str, str], ...]:
        """Return the sites that are not excluded, the best one for this chunk first. A site is a DataNode's name and data address."""
        ranked = sorted((self.rank(chunk, node), node, data) for node, data in sites if node not in excluded)
        return tuple((node, data) for _, node, data in ranked)

    @rule
    def protect_finished_files(self) -> None:
        for r in self.checked_request:
            if r.op in ("addchunk", "commit", "abandon") and self.found[r.path].fid not in self.unfinished:
                self.refuse(r, "EBADF", "this file is finished; only the full NameNode can append to it")

    @rule
    def add_chunk(self) -> None:
        for r in self.to_addchunk:
            # The sites come with the turn, and not from `datanode`: each replica of the NameNode hears other heartbeats.
            for turn in self.turn(r):
                sites = self.choose_sites(r.index, turn.sites, r.excluded)
                if not sites:
                    self.refuse(r, "EAGAIN", "no live DataNode can store it")
                if r in self.allowed:
                    file = self.file[self.found[r.path].fid]
                    self.fchunk <+ row(chunk=r.index, fid=file.fid, length=0)
                    self.result <= row(r, value=(r.index, sites[:file.replication]))

    @rule
    def commit_chunk(self) -> None:
        # The lease is the id of the file, or `look_up_paths` would not find it. Each flush is a commit, so a chunk may grow again.
        for r in self.to_commit:
            if not any(c.length <= r.length for c in self.fchunk(chunk=r.chunk, fid=r.lease)):
                self.refuse(r, "EINVAL", "the file has no such chunk, or the chunk would shrink")
            if r in self.allowed:
                self.fchunk <+- row(self.fchunk[r.chunk], length=r.length)

    @rule
    def abandon_chunk(self) -> None:
        for r in self.to_abandon:
            if not self.fchunk(chunk=r.chunk, fid=r.lease, length=0):
                self.refuse(r, "EINVAL", "the file has no such chunk, or the chunk is committed")
            if r in self.allowed:
                self.fchunk <- row(chunk=r.chunk)

    @rule
    def find_good_replicas(self) -> None:
        # A replica is too short if its DataNode dropped out while the chunk was written.
        for c in self.fchunk:
            for replica in self.hb_chunk(chunk=c.chunk, state="ok"):
                if replica.length >= c.length:
                    self.hold <= (row(d, chunk=c.chunk) for d in self.datanode(node=replica.node, registration=replica.registration))

    @rule
    def locate_chunks(self) -> None:
        for r in self.to_chunks:
            for file in self.found(r.path):
                chunks = sorted(c.chunk for c in self.fchunk(fid=file.fid) if c.chunk >= r.first and c.length > 0)
                for chunk in chunks[:r.limit]:
                    holders = sorted((h.node, h.data, h.host) for h in self.hold(chunk=chunk))
                    self.listed_chunk <= row(self.fchunk[chunk], holders=tuple(holders))

    @rule
    def list_chunks(self) -> None:
        for r in self.to_chunks:
            # A report may still be on its way. After EAGAIN, the client asks again until its timeout.
            if self.listed_chunk(holders=()):
                self.refuse(r, "EAGAIN", "no live DataNode has a good replica of one of its chunks")
            if r in self.allowed:
                fid = self.found[r.path].fid
                # The client wants a position and an id for each chunk. Ids grow along the file, so they serve as both.
                page = sorted((c.chunk, c.chunk, c.length, c.holders) for c in self.listed_chunk)
                self.result <= row(r, value=(fid, NEVER_TRUNCATED, self.fsize[fid].size, tuple(page)))
