"""Counts the directories, files and bytes at and below a path. The NameNode walks the subtree for each request, and keeps no totals."""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.declarations import read
from bloompy_fs.common.operations import FIELDS, SOMETHING, merged_summaries
from bloompy_fs.common.permissions import ANYONE, READ_EXECUTE
from bloompy_fs.rules.wings.permissions import Permissions


class Summaries(Permissions):
    """The operation `summary`."""

    # A request to count the directories, files and bytes at and below a path.
    to_summary = read(SOMETHING, needs=ANYONE, below=READ_EXECUTE, returns=FIELDS, merge=merged_summaries)

    # A request needs the totals for this path. `Quotas` adds renames here.
    measured = scratch("session, reqid -> path")
    # All files of that subtree, including unfinished ones: their number, their bytes, and their bytes with all replicas.
    files_in = scratch("session, reqid -> n, length, space", default=(0, 0, 0))
    # The number and the bytes of the unfinished files among them.
    begun_below = scratch("session, reqid -> n, length", default=(0, 0))
    # The totals for a request. Unfinished files count for `space`, but not for `files` and `length`.
    weight = scratch("session, reqid -> directories, files, length, space")
    # The quotas of the measured directory, or -1 for no limit. `Quotas` fills it.
    limits = scratch("session, reqid -> names, space", default=(-1, -1))

    @rule
    def weigh(self) -> None:
        # Put each measured directory into `within`. A rule of `Permissions` then adds all directories below it.
        self.measured <= (row(a) for a in self.attempt(op="summary"))
        self.within <= (row(w, p) for w in self.measured for p in self.found(w.path, is_dir=True))
        self.files_in <= (row(x, n=agg.count(), length=agg.sum(self.fsize[i].size), space=agg.sum(self.fsize[i].size * i.replication))
                          for x in self.measured for w in self.within(session=x.session, reqid=x.reqid)
                          for i in self.inode(parent=w.fid) if not i.is_dir)
        # Unfinished files are hidden from users, but they already take names and space. So they are counted separately.
        self.begun_below <= (row(x, n=agg.count(), length=agg.sum(self.fsize[u].size)) for x in self.measured for u in self.unfinished
                             for w in self.within(session=x.session, reqid=x.reqid, fid=self.by_id[u].parent))
        self.weight <= (row(x, directories=agg.count(), files=self.files_in[x].n - self.begun_below[x].n, space=self.files_in[x].space,
                            length=self.files_in[x].length - self.begun_below[x].length)
                        for x in self.measured for w in self.within(session=x.session, reqid=x.reqid))
        # The path may also be a single file.
        self.weight <= (row(x, directories=0, files=1, length=self.fsize[i].size, space=self.fsize[i].size * i.replication)
                        for x in self.measured for p in self.found(x.path, is_dir=False) for i in self.by_id(p))
        # The result has the fields of `bloompy_fs.files.Summary`, in their order.
        self.result <= (row(a, value=(w.directories, w.files, w.length, w.space, self.limits[a].names, self.limits[a].space,
                                      self.begun_below[a].n))
                        for a in self.allowed(op="summary") for w in self.weight(a))
