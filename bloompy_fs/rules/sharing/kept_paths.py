"""Shows a subclass what a write would destroy, and checks the paths that the subclass wants to keep or remove along with that write.

The log entry does not name these paths. That is safe, because a write that a user's rules read has a tick of its own (`wings/turns.py`).
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.paths import ROOT, ancestors, lineage, parent_of, path_fault, steps
from bloompy_fs.common.session_names import user_of
from bloompy_fs.rules.sharing.shared_chunks import SharedChunks
from bloompy_paxos.subclassing.request_collections import RequestCollections


def checked_path(collection: str, path: object, index: int) -> str:
    """Return a path that a subclass has put into a collection, for the request with this log index. Raise an error for a mistake."""
    if not index:
        raise ValueError(f"{collection} has a row for a read; fill it only for writes")
    if not isinstance(path, str):
        raise TypeError(f"{collection} needs each path as a str, but has got a value of the type {type(path).__name__}")
    return path


class KeptPaths(SharedChunks):
    """Fills `endangered`, and refuses a write whose rows in `keep_as` and `remove_too` are impossible."""

    # If this write succeeds, it replaces, shortens or removes the file at `path`, or removes the directory there with its contents.
    endangered = scratch("session, reqid, path -> fid, is_dir, parent, name, index, op, user, time")
    # A subclass wants `target` to get what `path` has before this write.
    keep_as = scratch("session, reqid, path, target")
    # A subclass wants this write to remove `path`, too.
    remove_too = scratch("session, reqid, path")

    # The operation of a write removes or replaces what is at this path.
    path_lost_by_write = scratch("session, reqid, path")
    # That, or the operation shortens the file there.
    path_harmed_by_write = scratch("session, reqid, path")
    # A built-in operation works on this path.
    path_used_by_write = scratch("session, reqid, path")
    # A row of `keep_as` with the right types, for a write of this tick.
    keeping_wish = scratch("session, reqid, path, target -> index")
    # Likewise, a row of `remove_too`.
    removal_wish = scratch("session, reqid, path")
    # A path in one of these wishes.
    wished_path = scratch("session, reqid, path")
    # One step on the way to such a path. `Namespace.walk` cannot take it, because the wishes depend on `found`.
    wished_step = scratch("path -> above, name")
    # Such a step leads to this inode, which is not an unfinished file.
    wished_inode = scratch("path -> fid, is_dir")
    # A row of `removal_wish` whose path exists, and which the operation itself does not take away.
    further_removal = scratch("session, reqid, path -> fid")
    # The write takes away what is at this path, by its operation or for the subclass.
    vacated_path = scratch("session, reqid, path")
    # A row of `keeping_wish` whose `path` has the inode `fid`. If `moves`, the inode itself goes to `target`, and otherwise a clone.
    keeping_plan = scratch("session, reqid, path, target -> index, fid, is_dir, moves")
    # A row of `keeping_wish` is impossible, for the reason `why`.
    keeping_obstacle = scratch("session, reqid, path, target, code, why")
    # A write fails because of one of its wishes.
    impossible_wish = scratch("session, reqid, code, words")

    @classmethod
    def __request_collections__(cls) -> RequestCollections:
        """Tell the checks of a subclass that only writes fill our views, and that its wishes decide their outcome."""
        inherited = super().__request_collections__()
        views = {"endangered": frozenset({"create", "rename", "truncate", "rm", "concat"}), "kept_file": cls._ops.writes}
        return inherited._replace(operations={**inherited.operations, **views}, outcomes=(*inherited.outcomes, "keep_as", "remove_too"))

    @rule
    def find_endangered_paths(self) -> None:
        self.path_lost_by_write <= (row(a) for a in self.attempt(op="create") if self._ops.argument("replace", a.op, a.args))
        self.path_lost_by_write <= (row(g) for g in self.goal if g.replace and g.path != g.origin)
        self.path_lost_by_write <= (row(r) for r in self.to_rm)
        self.path_lost_by_write <= (row(s) for s in self.concat_source)
        self.path_harmed_by_write <= self.path_lost_by_write
        self.path_harmed_by_write <= (row(t) for t in self.to_truncate for p in self.found(t.path) if t.size < self.fsize[p.fid].size)
        self.endangered <= (row(h, i, index=a.index, op=a.op, time=a.time, user=user_of(a.session) or self.superuser.user)
                            for h in self.path_harmed_by_write if h.path != "/" for a in self.attempt(h) for p in self.found(h.path)
                            if p.fid not in self.unfinished and (not p.is_dir or p.fid in self.children) for i in self.by_id(p.fid))

    @rule
    def look_up_wished_paths(self) -> None:
        self.keeping_wish <= (row(k, path=checked_path("keep_as", k.path, a.index), target=checked_path("keep_as", k.target, a.index),
                                  index=a.index) for k in self.keep_as for a in self.attempt(k))
        self.removal_wish <= (row(r, path=checked_path("remove_too", r.path, a.index)) for r in self.remove_too for a in self.attempt(r))
        self.wished_path <= (row(k, path=path) for k in self.keeping_wish for path in (k.path, k.target))
        self.wished_path <= self.removal_wish
        self.wished_step <= ((path, above, name) for w in self.wished_path if not path_fault(w.path) for path, above, name in steps(w.path))
        self.wished_inode <= (("/", ROOT, True) for w in self.wished_path)
        self.wished_inode <= (row(i, path=s.path) for d in self.wished_inode for s in self.wished_step(above=d.path)
                              for i in self.inode((d.fid, s.name)) if i.fid not in self.unfinished)

    @rule
    def plan_wishes(self) -> None:
        self.path_used_by_write <= (row(a) for w in self.wished_path for a in self.attempt(w)
                                    if a.op not in self._ops.of_users or a.op in self._ops.making)
        self.path_used_by_write <= (row(g) for g in self.goal)
        self.path_used_by_write <= self.path_lost_by_write
        self.further_removal <= (row(r, fid=p.fid) for r in self.removal_wish for p in self.wished_inode(r.path)
                                 if r not in self.path_lost_by_write and not self.goal(r, origin=r.path))
        self.vacated_path <= self.path_lost_by_write
        self.vacated_path <= (row(r) for r in self.further_removal)
        self.keeping_plan <= (row(k, p, moves=(k.session, k.reqid, k.path) in self.vacated_path)
                              for k in self.keeping_wish for p in self.wished_inode(k.path))

    def is_in_departing_directory(self, session: str, reqid: int, path: str) -> bool:
        """Return whether a write removes or renames a directory above a path."""
        return any((session, reqid, over) in self.vacated_path or self.goal((session, reqid), origin=over) for over in ancestors(path))

    @rule
    def check_kept_contents(self) -> None:
        self.keeping_obstacle <= (row(k, code="ENOENT", why="it does not exist") for k in self.keeping_wish if k not in self.keeping_plan)
        for k in self.keeping_plan:
            self.keeping_obstacle <= (row(k, code="EINVAL", why=f"another rule keeps it as {o.target}")
                                      for o in self.keeping_wish(session=k.session, reqid=k.reqid, path=k.path) if o.target > k.target)
        for k in self.keeping_plan(moves=False):
            if k.is_dir:
                self.keeping_obstacle <= row(k, code="EISDIR", why="a directory can only be kept by the write that removes it")
            # The writer may be continuing the last chunk.
            if k.fid in self.open_file:
                self.keeping_obstacle <= row(k, code="ETXTBSY", why="it is open for writing")
            # A clone gets the index of the write as its id.
            if (any(a.op in self._ops.making for a in self.attempt(k))
                    or k.path != min(o.path for o in self.keeping_plan(session=k.session, reqid=k.reqid, moves=False))):
                self.keeping_obstacle <= row(k, code="EINVAL", why="a write can create or clone only one file")

    @rule
    def check_kept_targets(self) -> None:
        for k in self.keeping_wish:
            if not self.wished_inode(parent_of(k.target), is_dir=True):
                self.keeping_obstacle <= row(k, code="ENOENT", why=f"there is no directory {parent_of(k.target)}")
            if self.is_in_departing_directory(k.session, k.reqid, k.target):
                self.keeping_obstacle <= row(k, code="EINVAL", why="this write removes or renames a directory above the target")
            if ((k.session, k.reqid, k.target) in self.path_used_by_write
                    or any(o.path != k.path for o in self.keeping_wish(session=k.session, reqid=k.reqid, target=k.target))):
                self.keeping_obstacle <= row(k, code="EEXIST", why="this write uses the target for another file")
            self.keeping_obstacle <= (row(k, code="EEXIST", why="the target exists") for s in self.wished_step(k.target)
                                      for d in self.wished_inode(s.above) if (d.fid, s.name) in self.inode
                                      and (k.session, k.reqid, k.target) not in self.further_removal)

    @rule
    def refuse_impossible_wishes(self) -> None:
        # `ascii` lets the message be stored and sent, whatever the path contains.
        self.impossible_wish <= (row(w, code=code, words=f"the NameNode cannot keep or remove {w.path!a:.300}: it is not a valid path "
                                                         "below /, or is too long")
                                 for w in self.wished_path for code in ["EINVAL" if w.path == "/" else path_fault(w.path)] if code)
        self.impossible_wish <= (row(o, words=f"the NameNode cannot keep {o.path} as {o.target}: {o.why}") for o in self.keeping_obstacle
                                 if not any(path_fault(w.path) for w in self.wished_path(session=o.session, reqid=o.reqid)))
        self.impossible_wish <= (row(r, code="EINVAL", words=f"the NameNode cannot also remove {r.path}: this write needs or moves it")
                                 for r in self.further_removal if self.is_in_departing_directory(r.session, r.reqid, r.path)
                                 or any(r.path in lineage(u.path) for u in self.path_used_by_write(session=r.session, reqid=r.reqid)))
        # The client of a built-in operation would take ENOENT or EEXIST for a statement about its own path.
        self.refused_request <= (row(w, code=w.code if a.op in self._ops.of_users else "EPERM", words=agg.min(w.words))
                                 for w in self.impossible_wish for a in self.attempt(w))
