"""Finds the files that need attention, like `hdfs fsck`.

A file is *flawed* if it has missing or under-replicated chunks, has corrupt replicas, or is open for writing.
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.argument_types import OtherPath, PageSize
from bloompy_fs.common.declarations import read
from bloompy_fs.common.operations import EVERYWHERE, FIELDS
from bloompy_fs.common.paths import is_under
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.wings.shortages import Shortages


class Fsck(Shortages):
    """The operation `fsck`."""

    # A request for at most `limit` flawed files at or below the path `below`, starting after the path `after`.
    to_fsck = read(EVERYWHERE, needs=ANYONE, below_=OtherPath, after=str, limit=PageSize, returns=FIELDS, columns="below, after, limit")

    # One problem of a file. `kind` is "short" (under-replicated), "lost" (missing), "corrupt" or "writing".
    flaw = scratch("fid, kind, chunk, node")
    # How many under-replicated chunks, missing chunks and corrupt replicas a file has, and whether it is open.
    flawed = scratch("fid -> short, lost, corrupt, writing")
    # A flawed file for the answer to a request. `turn` is its rank by path, counted from 0.
    finding = scratch("session, reqid, path -> short, lost, corrupt, writing, turn, limit")
    # The page of findings that a request gets.
    findings = scratch("session, reqid -> files", default=())

    @rule
    def look_for_flaws(self) -> None:
        # Each statement joins with the request, so these views cost nothing while nobody asks.
        for a in self.to_fsck:
            if a in self.allowed:
                self.flaw <= (row(self.owner[s], s, kind="short", node="") for s in self.short)
                self.flaw <= (row(self.owner[x], x, kind="lost", node="") for x in self.lost)
                self.flaw <= (row(self.owner[b], b, kind="corrupt") for b in self.damaged)
                self.flaw <= (row(f, kind="writing", chunk=0, node="") for f in self.open_file)
        self.flawed <= (row(f, short=agg.sum(f.kind == "short"), lost=agg.sum(f.kind == "lost"), corrupt=agg.sum(f.kind == "corrupt"),
                            writing=agg.any(f.kind == "writing")) for f in self.flaw)
        # `Shortages` computes the paths of these files, into `path_of`.
        self.up <= (row(self.by_id[f]) for f in self.flawed)

    @rule
    def tell_flaws(self) -> None:
        # Keep the files that the user may see and has asked for, and return one page of them, sorted by path.
        self.finding <= (row(a, f, path=p.path, turn=agg.rank(p.path, per=(a.session, a.reqid))) for a in self.to_fsck if a in self.allowed
                         for f in self.flawed if (a.session, a.reqid, f.fid) not in self.veiled for p in self.path_of(f)
                         if p.path > a.after and (p.path == a.below or is_under(p.path, a.below)))
        self.findings <= (row(f, files=agg.collect((f.path, f.short, f.lost, f.corrupt, f.writing)))
                          for f in self.finding if f.turn < f.limit)
        self.result <= (row(a, value=self.findings[a].files) for a in self.allowed(op="fsck"))
