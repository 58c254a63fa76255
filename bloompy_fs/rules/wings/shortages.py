"""Health reports: how many chunks are under-replicated or missing, and which files they belong to."""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.argument_types import PageSize
from bloompy_fs.common.declarations import read
from bloompy_fs.common.operations import EVERYWHERE, FIELDS
from bloompy_fs.common.paths import ROOT, join
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.wings.fulldisk import FullDisk
from bloompy_fs.rules.wings.histories import Histories


class Shortages(Histories, FullDisk):
    """The operations `health` and `short`."""

    # A request for at most `limit` files with under-replicated chunks. Only paths that sort after `after` are returned.
    # If `lost` is set, only files with a missing chunk are returned.
    to_short = read(EVERYWHERE, needs=ANYONE, after=str, limit=PageSize, lost=bool, returns=FIELDS, columns="after, limit, lost")
    # A request for the numbers of all, under-replicated and missing chunks.
    to_health = read(EVERYWHERE, needs=ANYONE, returns=FIELDS)

    # `few` counts the under-replicated chunks of a file. `none` counts those among them that have no replica at all.
    shortage = scratch("session, reqid, fid -> few, none")
    # An inode whose path a report needs, or a directory above it.
    up = scratch("fid -> parent, name")
    # The path of an inode in `up`.
    path_of = scratch("fid -> path")
    # The user of this request may not see this inode. `Permissions` fills it.
    veiled = scratch("session, reqid, fid")
    # A file for the answer to a request. `turn` is its rank by path, counted from 0.
    short_file = scratch("session, reqid, path -> few, none, turn, limit")

    @rule
    def health(self) -> None:
        # The result has the fields of `bloompy_fs.files.Health`, in their order.
        self.result <= (row(a, value=(self.chunk_count.n, len(self.short), self.missing_count.n, bool(self.safe_mode),
                                      bool(self.readonly), self.orphan_count.n, bool(self.full)))
                        for a in self.allowed(op="health"))

    @rule
    def files_in_danger(self) -> None:
        # Count the under-replicated chunks of each file, but only in a tick with a `short` request.
        self.shortage <= (row(a, fid=self.owner[s].fid, few=agg.count(), none=agg.sum(0 if s in self.copies else 1))
                          for a in self.to_short if a in self.allowed for s in self.short)
        # Compute the paths of these files alone: collect their ancestors, and then join the names from the root down.
        self.up <= (row(self.by_id[s]) for s in self.shortage)
        self.up <= (row(self.by_id[u.parent]) for u in self.up)
        self.path_of <= (row(u, path="/") for u in self.up(ROOT))
        self.path_of <= (row(u, path=join(d.path, u.name)) for d in self.path_of for u in self.up(parent=d.fid))
        # Return one page of the files that the user may see, sorted by path.
        self.short_file <= (row(a, x, path=p.path, turn=agg.rank(p.path, per=(a.session, a.reqid)))
                            for a in self.to_short for x in self.shortage(session=a.session, reqid=a.reqid)
                            if (x.none or not a.lost) and x not in self.veiled
                            for p in self.path_of(x.fid) if p.path > a.after)
        self.result <= (row(a, value=tuple(sorted((f.path, f.few, f.none) for f in self.short_file(session=a.session, reqid=a.reqid)
                                                  if f.turn < f.limit)))
                        for a in self.allowed(op="short"))
