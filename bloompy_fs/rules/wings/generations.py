"""Pipeline recovery for HDFS clients: a chunk gets a new id while it is being written (HDFS-265: generation stamps).

When a DataNode of its pipeline fails, the writer takes three steps:

1. The writer calls `reserve` to get a new id for the chunk.
2. It tells the remaining DataNodes to continue the chunk under that id.
3. It calls `renumber`, which makes the file use the new id. Until then the file is unchanged.

HDFS clients name no path in these requests. The id of the chunk and the number of the lease identify the file.
"""

from bloompy import row, rule, scratch, table
from bloompy_fs.common.argument_types import Names
from bloompy_fs.common.declarations import read, write
from bloompy_fs.common.operations import EVERYWHERE, FIELDS, NONE, Route
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.common.session_names import user_of
from bloompy_fs.rules.wings.permissions import Permissions


class Generations(Permissions):
    """The operations `renew`, `reserve` and `renumber`."""

    # A request for a new id for this chunk. The log index of the request becomes that id.
    to_reserve = write(EVERYWHERE, needs=ANYONE, chunk=int, lease=int, returns=FIELDS, route=Route.EACH, columns="index, chunk, lease")
    # A request to replace the id `chunk` by the reserved id `successor`. `nodes` are the DataNodes of the new pipeline.
    to_renumber = write(EVERYWHERE, needs=ANYONE, chunk=int, successor=int, lease=int, nodes=Names, optional={"nodes": ()}, returns=None,
                        route=Route.EACH, columns="chunk, lease, successor, nodes")
    # A request to renew the lease of all files that have this lease number.
    to_renew = read(EVERYWHERE, needs=ANYONE, lease=int, returns=None)

    # This id is reserved for a chunk of the file `fid`.
    reserved = table("chunk: int -> fid: int", durable=True)
    # A `reserve` or `renumber` request, so that the same rules can check both. For `reserve`, `successor` is `NONE`.
    continuing = scratch("session, reqid -> chunk, lease, successor")

    @rule
    def renew(self) -> None:
        # An HDFS client uses one lease number for all its files, so one `renew` keeps all of them alive. It counts on arrival.
        self.tended <= (row(x) for r in self.fresh(op="renew") for (number,) in [r.args] for x in self.lease(number=number))

    @rule
    def check_writers(self) -> None:
        # The chunk's file must have this lease, and the lease must belong to the same user. A successor must be reserved for this file.
        self.continuing <= (row(r, successor=NONE) for r in self.to_reserve)
        self.continuing <= (row(r) for r in self.to_renumber)
        self.fault <= (row(c, order=5, code="EBADF") for c in self.continuing
                       if not any(x.number == c.lease and user_of(x.holder) == user_of(c.session)
                                  for o in self.owner(c) for x in self.lease(o))
                       or (c.successor != NONE and not any(self.reserved(chunk=c.successor, fid=o.fid) for o in self.owner(c))))

    @rule
    def reserve(self) -> None:
        allowed = (row(r) for r in self.to_reserve if r in self.allowed)
        # Return the new id, and the id under which DataNodes may have the bytes. For an uncommitted append, the second id is that of the
        # old chunk.
        self.result <= (row(r, value=(r.index, self.fchunk[o.fid, ~o.seq].chunk if o.seq < 0 else r.chunk))
                        for r in allowed for o in self.owner(r))
        # A reservation lasts until the writer stops, or the file is removed.
        self.reserved <+ (row(o, chunk=r.index) for r in allowed for o in self.owner(r))
        self.reserved <- (r for i in self.interrupted for r in self.reserved(fid=i.fid))
        self.reserved <- (r for x in self.removed for r in self.reserved(fid=x.fid))
        # DataNodes report replicas under the new id before the file uses that id. These replicas must not be deleted as garbage.
        self.spared <= (row(h) for r in self.reserved for h in self.hb_chunk(chunk=r.chunk))

    @rule
    def renumber(self) -> None:
        # The chunk keeps its position and its length. Replicas that still have the old id become garbage.
        self.fchunk <+- (row(o, chunk=r.successor) for r in self.to_renumber if r in self.allowed for o in self.owner(r))
