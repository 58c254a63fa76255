"""What is told of files and directories, singly and by directory: all that `bloompy_fs.files.Status` has."""

from bloompy import agg, aggregate, row, rule, scratch, table
from bloompy_fs.rules.wings.permissions import Permissions
from bloompy_fs.rules.wings.times import Times
from bloompy_fs.terms.operations import CHUNK_BYTES
from bloompy_fs.terms.permissions import group_of, permission_of


@aggregate
def by_name(entries: list[tuple[str, int]]) -> tuple[tuple[str, int], ...]:
    """Names, each with its inode, in order."""
    return tuple(sorted(entries))


class Listings(Permissions, Times):
    """ls, stat."""

    to_ls = scratch("session, reqid -> path, after, limit")

    chunk_bytes = table("fid: int -> size: int", durable=True, default=CHUNK_BYTES)
    children = scratch("fid -> n", default=0)
    page = scratch("session, reqid -> limit, entries", default=(0, ()))
    asked_about = scratch("fid")
    about = scratch("fid -> told")

    @rule
    def count_children(self) -> None:
        self.children <= (row(fid=i.parent, n=agg.count()) for i in self.inode)

    @rule
    def sizes_of_chunks(self) -> None:
        self.chunk_bytes <+ ((c.index, c.chunk_size) for c in self.to_create if c.chunk_size not in (0, CHUNK_BYTES) and c in self.allowed)
        self.chunk_bytes <- self.removed
        self.belonging <= (row(c, table="chunk_bytes", values=(c.size,)) for x in self.leaving for c in self.chunk_bytes(x))
        self.chunk_bytes <+ ((x.fid, size) for x in self.arriving(table="chunk_bytes") for (size,) in [x.values])

    @rule
    def tell(self) -> None:
        self.about <= ((i.fid, (i.fid, i.is_dir, self.fsize[i].size, i.replication, i.time,
                                self.rights[i].owner or self.superuser.user, group_of(self.rights[i].group),
                                permission_of(self.rights[i].permission, i.is_dir),
                                self.modified[i].time if i in self.modified else i.time,
                                self.accessed[i].time if i in self.accessed else i.time,
                                0 if i.is_dir else self.chunk_bytes[i].size,
                                self.children[i].n - len([u for u in self.unfinished if self.by_id[u].parent == i.fid]),
                                i in self.open_file))
                       for x in self.asked_about for i in self.by_id(x))

    @rule
    def look(self) -> None:
        self.page <= (row(a, entries=by_name(i.name, i.fid)) for a in self.to_ls if a in self.allowed
                      for i in self.inode(parent=self.found[a].fid) if i.name > a.after and i not in self.unfinished)
        self.asked_about <= (fid for p in self.page for name, fid in p.entries[: p.limit])
        self.asked_about <= (row(self.found[a]) for a in self.allowed(op="stat"))
        self.result <= (row(a, value=(self.found[a].fid, tuple([(name, *self.about[fid].told)
                                                                 for name, fid in self.page[a].entries[: a.limit]])))
                        for a in self.to_ls if a in self.allowed)
        self.result <= (row(a, value=self.about[self.found[a]].told) for a in self.allowed(op="stat"))
