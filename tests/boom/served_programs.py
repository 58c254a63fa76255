"""Small NameNodes for the tests of their servers. Processes import them from here."""

from bloompy import agg, row, rule
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_fs.extending import ANYONE, FILE, per_file, read, write

LACKING = ("append", "truncate")


class Tags(BoomNameNode):
    tag = per_file("fid: int, word: str")
    to_tag = write(FILE, needs=ANYONE, word=str)
    to_tags = read(FILE, needs=ANYONE)

    @rule
    def tagging(self):
        self.tag <+ ((self.found[r.path].fid, r.word) for r in self.to_tag if r in self.allowed)
        self.result <= (row(r, value=agg.collect(t.word)) for r in self.to_tags if r in self.allowed
                        for t in self.tag(fid=self.found[r.path].fid))


class Files(BoomPartitions, BoomReplicas, BoomNameNode):
    pass
