"""How a writer adds chunks to a file, and how a reader finds them (BOOM Analytics, section 3.2).

As in the paper, the bytes never pass through rules. `addchunk` gives a writer an id and some DataNodes, and it sends the bytes there.
Unlike in the paper, the writer then sends `commit` with their number. Only an unfinished file takes chunks, so a visible one never changes.
"""

from bloompy import row, rule, scratch
from bloompy.language.declarations.hooks import hook
from bloompy.values.hashing import stable_hash
from bloompy_fs.common.argument_types import ChunkLength, Holders, Name, PageSize
from bloompy_fs.common.argument_types import Names as NodeNames
from bloompy_fs.common.boom.operations import NeverEnds
from bloompy_fs.common.boom.placement import Placement, Sites
from bloompy_fs.common.declarations import read, write
from bloompy_fs.common.operations import FIELDS, FILE
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.boom.names import Names

NEVER_TRUNCATED = 0
"""A reader wants to know when its file was last truncated. This NameNode truncates none."""


class Chunks(Names, Placement):
    """The operations `addchunk`, `commit`, `abandon`, `tend` and `chunks`."""

    # A writer on the machine `host` asks for a new chunk. It has failed to write to the DataNodes in `excluded`.
    to_addchunk = write(FILE, needs=ANYONE, host=Name, excluded=NodeNames, lease=int, returns=FIELDS)
    # A writer says that `length` bytes of a chunk are durable at the DataNodes in `stored`.
    to_commit = write(FILE, needs=ANYONE, chunk=int, length=ChunkLength, stored=Holders, lease=int, ends=NeverEnds, returns=None)
    # A writer gives up a chunk that it could not store.
    to_abandon = write(FILE, needs=ANYONE, chunk=int, lease=int, returns=None)
    # An idle writer asks whether its file is still there. The check of the path is the whole answer.
    to_tend = read(FILE, needs=ANYONE, lease=int, returns=None)
    # A request for one page of a file's chunks: at most `limit` of them, from the id `first` on.
    to_chunks = read(FILE, needs=ANYONE, first=int, limit=PageSize, returns=FIELDS)

    # This live DataNode has a good replica of the chunk.
    hold = scratch("chunk, node -> data, host")
    # This chunk is on the page that a reader asks for, and these DataNodes hold it.
    listed_chunk = scratch("chunk -> length, holders")

    def rank(self, chunk: int, node: str) -> int:
        """Return the rank of a DataNode for a chunk. The lowest ranks get the replicas, so a hash spreads the chunks evenly."""
        return stable_hash((chunk, node))

    @hook
    def choose_sites(self, chunk: int, sites: Sites, excluded: tuple[str, ...], writer_host: str = "") -> Sites:
        """Return the sites that are not excluded, the best one for this chunk first.

        An override can use `writer_host` to place a chunk near its writer, or omit that parameter. It is "" for a repair.
        """
        ranked = sorted((self.rank(chunk, node), node, data) for node, data in sites if node not in excluded)
        return tuple((node, data) for _, node, data in ranked)

    @rule
    def protect_finished_files(self) -> None:
        # A request finds an unfinished file only with the right lease. So in an allowed request, `lease` is the id of the file.
        for r in self.checked_request:
            if r.op in ("addchunk", "commit", "abandon") and self.found[r.path].fid not in self.unfinished:
                self.refuse(r, "EBADF", "this file is finished; only the full NameNode can append to it")

    @rule
    def add_chunk(self) -> None:
        for r in self.to_addchunk:
            # The sites come with the turn, and not from `datanode`: each replica of the NameNode hears other heartbeats.
            for turn in self.turn(r):
                sites = self._choose_sites_for(r.host, r.index, turn.sites, r.excluded)
                if not sites:
                    self.refuse(r, "EAGAIN", "no live DataNode can store it")
                if r in self.allowed:
                    self.fchunk <+ row(chunk=r.index, fid=r.lease, length=0)
                    self.result <= row(r, value=(r.index, sites[:self.file[r.lease].replication]))

    @rule
    def commit_chunk(self) -> None:
        # A writer commits after each flush, so a chunk may grow several times.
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

    def page_of_chunks(self, fid: int, first: int, limit: int) -> list[int]:
        """Return the ids of at most `limit` committed chunks of a file, from `first` on."""
        return sorted(c.chunk for c in self.fchunk(fid=fid) if c.chunk >= first and c.length > 0)[:limit]

    def holders_of(self, chunk: int) -> tuple[tuple[str, str, str], ...]:
        """Return the name, the data address and the machine of each DataNode with a good replica."""
        return tuple(sorted((h.node, h.data, h.host) for h in self.hold(chunk=chunk)))

    @rule
    def locate_chunks(self) -> None:
        for r in self.to_chunks:
            for file in self.found(r.path):
                for chunk in self.page_of_chunks(file.fid, r.first, r.limit):
                    self.listed_chunk <= row(self.fchunk[chunk], holders=self.holders_of(chunk))

    @rule
    def list_chunks(self) -> None:
        for r in self.to_chunks:
            # A report may still be on its way. After EAGAIN, the client asks again until its timeout.
            if self.listed_chunk(holders=()):
                self.refuse(r, "EAGAIN", "no live DataNode has a good replica of one of its chunks")
            if r in self.allowed:
                # The client wants a position and an id for each chunk. Ids grow along the file, so they serve as both.
                page = tuple(sorted((c.chunk, c.chunk, c.length, c.holders) for c in self.listed_chunk))
                self.result <= (row(r, value=(file.fid, NEVER_TRUNCATED, self.fsize[file.fid].size, page)) for file in self.found(r.path))
