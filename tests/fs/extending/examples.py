"""Subclasses of the NameNode, written as users write them: with public names only, and without knowing of each other."""

from dataclasses import dataclass
from typing import Annotated
from zlib import crc32

from bloompy import agg, frozendict, param, periodic, row, rule, table
from bloompy_fs import NameNode
from bloompy_fs.extending import (
    DIRECTORY,
    EVERYWHERE,
    FILE,
    OWNER,
    READ,
    READ_EXECUTE,
    SOMETHING,
    SUPERUSER,
    WRITE,
    ancestors,
    join,
    name_of,
    per_file,
    read,
    write,
)


class Tags(NameNode):
    tag = per_file("fid: int, word: str")
    to_tag = write(SOMETHING, needs=WRITE, word=str)
    to_tagged = read(DIRECTORY, needs=READ_EXECUTE, below=READ_EXECUTE, word=str)

    @rule
    def tagging(self):
        self.tag <+ ((self.found[t.path].fid, t.word) for t in self.to_tag if t in self.allowed)
        self.result <= (row(t, value=agg.collect(join(d.path, i.name))) for t in self.to_tagged if t in self.allowed
                        for d in self.within(session=t.session, reqid=t.reqid)
                        for i in self.inode(parent=d.fid) if (i.fid, t.word) in self.tag)


class Trash(NameNode):
    def rewritten(self, op, path, args):
        if op == "rm" and not path.startswith("/trash/") and not path.endswith(".part"):
            free_name = f"{name_of(path)[:50]}.{self.now:.6f}.{crc32(path.encode()):08x}"
            return "rename", (f"/trash/{free_name}", False, False)
        return super().rewritten(op, path, args)


@dataclass(frozen=True)
class Note:
    text: str
    stars: int = 0


class Notes(NameNode):
    """Data classes in arguments, rows and results."""

    file_note = per_file("fid: int, key: str -> note: Note, author: str")
    to_annotate = write(SOMETHING, needs=OWNER, note=Note, key=Annotated[str, str.isidentifier], optional={"key": "main"}, returns=Note)
    to_notes = read(SOMETHING, needs=READ, returns=frozendict[str, tuple[Note, str]])

    @rule
    def annotating(self):
        for a in self.to_annotate:
            if a in self.allowed:
                fid = self.found[a.path].fid
                self.result <= (row(a, value=old.note) for old in self.file_note((fid, a.key)))
                self.file_note <+- (fid, a.key, a.note, a.user)
        self.result <= (row(r, value=frozendict(agg.collect((n.key, (n.note, n.author)))))
                        for r in self.to_notes for n in self.file_note(fid=self.found[r.path].fid))


class WriteOnce(NameNode):
    """Nothing below a sealed directory can be removed or renamed."""

    seal = per_file("fid: int")
    to_seal = write(DIRECTORY, needs=OWNER)

    @rule
    def sealing(self):
        self.seal <+ (self.found[s.path].fid for s in self.to_seal if s in self.allowed)
        self.refused_request <= (row(r, code="EPERM", words=f"{above} is sealed") for r in self.checked_request
                                 if r.op in ("rm", "rename") and self.found[r.path].fid not in self.unfinished
                                 for above in ancestors(r.path) if self.found[above].fid in self.seal)


class NameRules(NameNode):
    forbidden = param("!")

    @rule
    def checking_names(self):
        self.refused_request <= (row(r, code="EPERM", words=f"{r.user} may not use {self.forbidden}")
                                 for r in self.checked_request if self.forbidden in r.target)


class Audit(NameNode):
    trail = table("index: int -> user: str, op: str, path: str, code: str", durable=True)
    to_trail = read(EVERYWHERE, needs=SUPERUSER, of_user=str)

    @rule
    def auditing(self):
        self.trail <+ (row(o) for o in self.write_outcome)
        self.result <= (row(r, value=agg.collect((t.op, t.path, t.code, t.index))) for r in self.to_trail for t in self.trail(user=r.of_user))


class Allowances(NameNode):
    """Limits how many directories a user may create."""

    ONE_WRITE_PER_TICK = True

    allowance = table("user: str -> left: int", durable=True)
    to_allow = write(EVERYWHERE, needs=SUPERUSER, for_user=str, left=int)

    @rule
    def spending_allowances(self):
        self.allowance <+- ((a.for_user, a.left) for a in self.to_allow if a in self.allowed)
        self.refused_request <= (row(m, code="EDQUOT", words="no more") for m in self.to_mkdir if self.allowance[m.user].left <= 0)
        self.allowance <+- ((m.user, self.allowance[m.user].left - 1) for m in self.to_mkdir
                            if m in self.allowed and m.user in self.allowance)


class Expiry(NameNode):
    deadline = per_file("fid: int -> time: float")
    to_keep_for = write(FILE, needs=WRITE, seconds=float)
    expiry_check = periodic(1.0)

    @rule
    def expiring_files(self):
        self.deadline <+- ((self.found[k.path].fid, k.time + k.seconds) for k in self.to_keep_for if k in self.allowed)
        self.own_request <= (("rm", p.path, (False,)) for t in self.expiry_check for d in self.deadline if d.time < t.time
                             for p in self.fqpath(fid=d.fid))


class Everything(Tags, Trash, Notes, WriteOnce, NameRules, Audit, Allowances, Expiry):
    pass
