# ruff: noqa: B015
# fmt: off
"""The full NameNode with a feature, on another log than MultiPaxos. Processes load these classes from this file."""

from bloompy import agg, module, row, rule
from bloompy_fs import NameNode
from bloompy_fs.extending import FILE, READ, WRITE, per_file, read, write
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos.boom import BoomPaxos


class Shares(NameNode):
    portion = per_file("fid: int, size: int")
    to_share = write(FILE, needs=WRITE, among=int)
    to_shares = read(FILE, needs=READ)

    @rule
    def share_out(self):
        self.portion <+ ((self.found[r.path].fid, 12 // r.among) for r in self.to_share if r in self.allowed)
        self.result <= (row(r, value=agg.collect(s.size)) for r in self.to_shares if r in self.allowed
                        for s in self.portion(fid=self.found[r.path].fid))


class Files(Shares, ReplicatedNameNode):
    log = module(BoomPaxos)
