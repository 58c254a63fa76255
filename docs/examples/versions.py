"""Old versions of files. Whatever a write replaces, truncates or removes stays in its directory, under a hidden name.

`fs.call(Versions.to_versions, path)` lists the paths of the last versions, the oldest first. Each is an ordinary file or directory.
To restore one, move it back: the contents that it replaces become a version, too. To free one, remove it.
Versions count for quotas, and a directory that has some is not empty.
In a sticky directory, each owner's versions count separately, and a write prunes only those that its user may remove.
"""

import re
from stat import S_ISVTX

from bloompy import param, row, rule, scratch
from bloompy_fs import SharingNameNode
from bloompy_fs.extending import ANYONE, ANYTHING, join, name_of, parent_of, per_file, read


class Versions(SharingNameNode):
    most_versions = param(3)
    # In the directory `fid`, the write `index` has kept the contents of `name` as `hidden`.
    version = per_file("fid: int, name: str, index: int -> hidden: str")
    # If a write succeeds, it adds this version.
    new_version = scratch("session, reqid, path -> fid, name, index, hidden")
    # This older version competes with the new one for the `most_versions` places.
    rival_version = scratch("session, reqid, path, index")
    to_versions = read(ANYTHING, needs=ANYONE)

    @rule
    def keep_versions(self):
        self.new_version <= (row(e, fid=e.parent, hidden=f".{e.name[:50]}.~{e.index}.{e.fid}~") for e in self.endangered
                             if not re.search(r"\.~\d+\.\d+~", e.path))  # A version gets no versions.
        for n in self.new_version:
            self.keep_as <= row(n, target=join(parent_of(n.path), n.hidden))
            if n in self.allowed:
                self.version <+ row(n)

    @rule
    def find_rival_versions(self):
        for n in self.new_version:
            for directory in self.file_rights(n.fid):
                for v in self.version(fid=n.fid, name=n.name):
                    if not directory.permission & S_ISVTX:
                        self.rival_version <= row(n, index=v.index)
                    elif (v.fid, v.hidden) in self.inode:
                        self.rival_version <= (row(n, index=v.index) for old in self.file_rights(self.inode[v.fid, v.hidden].fid)
                                               for new in self.file_rights(self.endangered[n].fid) if new.owner == old.owner
                                               for u in self.request_user(n) if u.is_superuser or u.user in (old.owner, directory.owner))
                    elif n in self.allowed:
                        self.version <- v

    @rule
    def prune_versions(self):
        for n in self.new_version:
            for index in sorted((v.index for v in self.rival_version(session=n.session, reqid=n.reqid, path=n.path)),
                                reverse=True)[self.most_versions - 1:]:
                self.remove_too <= row(n, path=join(parent_of(n.path), self.version[n.fid, n.name, index].hidden))
                if n in self.allowed:
                    self.version <- row(n, index=index)

    @rule
    def list_versions(self):
        self.result <= (row(r, value=tuple(join(d.path, v.hidden) for v in self.version(fid=d.fid, name=name_of(r.path))
                                           if (v.fid, v.hidden) in self.inode))
                        for r in self.to_versions for d in self.found(parent_of(r.path)))
