"""Changes the tree as `kept_paths.py` has planned, in the tick of the write.

An inode that the write would remove moves to its target instead. That changes one row, however long the file or large the directory is.
Any other file gets a *clone*: a new inode with the same chunks.
"""

from stat import S_IRWXG, S_IRWXO, S_IXGRP, S_IXOTH

from bloompy import row, rule, scratch
from bloompy_fs.common.paths import ancestors, is_under, name_of, parent_of
from bloompy_fs.common.permissions import permission_of
from bloompy_fs.common.subclassing.sharing_stages import cloning_per_file_rows, diverting
from bloompy_fs.rules.sharing.kept_paths import KeptPaths

_DETOURS = diverting("KeptFiles.spare_kept_inodes", removed="removable_inode", discarded="discardable_inode")


def is_open_to_all(permission: int) -> bool:
    """Return whether everybody may enter a directory that has this stored permission."""
    return permission_of(permission, True) & (S_IXGRP | S_IXOTH) == S_IXGRP | S_IXOTH


class KeptFiles(KeptPaths, stages=[_DETOURS, classmethod(cloning_per_file_rows)]):
    """Moves, clones and removes files for the allowed writes."""

    # A write that succeeds has kept the contents of `path` at `target`, in the inode `fid`.
    kept_file = scratch("session, reqid, path -> target, fid")

    # A write would delete this inode. The inherited rules for `removed` fill it.
    removable_inode = scratch("fid")
    # A write would take this inode out of the tree. The inherited rules for `discarded` fill it.
    discardable_inode = scratch("fid")
    # Such an inode moves to another path instead.
    spared_inode = scratch("fid")
    # The new file `clone` gets the chunks and the per-file rows of `original`.
    cloned_file = scratch("clone -> original")
    # An inode in `kept_file` has left a directory that not everybody may enter.
    exposed_inode = scratch("fid")

    @rule
    def spare_kept_inodes(self) -> None:
        self.spared_inode <= (row(k) for k in self.keeping_plan(moves=True) if k in self.allowed)
        self.removed <= (r for r in self.removable_inode if r not in self.spared_inode)
        self.discarded <= (d for d in self.discardable_inode if d not in self.spared_inode)
        self.inode <- (row(self.by_id[s]) for s in self.spared_inode)
        # To its writer, the file is gone.
        self._closing <= (row(k, takes_lease=False) for k in self.keeping_plan(moves=True) if k in self.allowed)
        # A kept source of `concat` shares its chunks with the target.
        self.begins_to_share <= ((fid, self.allowed[j].index) for j in self.joining if j.fid in self.spared_inode
                                 for fid in (j.fid, j.goal))

    @rule
    def clone_files(self) -> None:
        self.cloned_file <= ((k.index, k.fid) for k in self.keeping_plan(moves=False) if k in self.allowed)
        self.fchunk <+ (row(c, fid=x.clone) for x in self.cloned_file for c in self.fchunk(fid=x.original))
        self.begins_to_share <= ((fid, x.clone) for x in self.cloned_file for fid in (x.original, x.clone))

    @rule
    def name_kept_files(self) -> None:
        self.kept_file <= (row(k, fid=k.fid if k.moves else k.index) for k in self.keeping_plan if k in self.allowed)
        for k in self.kept_file:
            for d in self.wished_inode(parent_of(k.target)):
                self.inode <+- (row(i, parent=d.fid, name=name_of(k.target), fid=k.fid)
                                for p in self.wished_inode(k.path) for i in self.by_id(p.fid))
                self.renamed_in <= ((d.fid, a.time) for a in self.allowed(k))

    @rule
    def keep_private_files_private(self) -> None:
        # Many private files have the usual mode, and only their directory protects them.
        self.exposed_inode <= (row(k) for k in self.kept_file for over in ancestors(k.path) if not is_under(k.target, over)
                               for d in self.wished_inode(over) if not is_open_to_all(self.rights[d.fid].permission))
        # The mode does not show whom a subclass keeps out of a directory.
        if "forbidden_access" in self._ops.filled:
            self.exposed_inode <= (row(k) for k in self.kept_file if not is_under(k.target, parent_of(k.path)))
        for k in self.kept_file:
            for p in self.wished_inode(k.path):
                if k.fid in self.exposed_inode:
                    self.rights <+- row(self.rights[p.fid], fid=k.fid,
                                        permission=permission_of(self.rights[p.fid].permission, p.is_dir) & ~(S_IRWXG | S_IRWXO))
                else:
                    self.rights <+- (row(r, fid=k.fid) for r in self.rights(p.fid))

    @rule
    def remove_further_paths(self) -> None:
        for r in self.further_removal:
            for a in self.allowed(r):
                self.discardable_inode <= row(r)
                self.renamed_in <= (self.by_id[r.fid].parent, a.time)
                self.quota <- (row(w) for w in self.quota_within(over=r.path))
