"""A user's subclass says that a name stands for another path, for example for a symbolic link. Other classes drop these rules.

The NameNode walks down each path of a request until a name is not a directory, and shows that name in `path_step`.
If the subclass answers in `redirect`, the walk continues with the target. A directory is never redirected. So each walk has only one way
to go on, and needs no negation. It also means that a client which lists a tree meets no cycle.

The log has the paths that clients have sent. A write is resolved in the tick that applies it, and `decree` and `ready_read` get the real
paths. So no other rule knows of redirects, and no change can come between the walk and the write. Any two paths may lead to one file,
so each write has a tick of its own (`OperationCatalog.note_unwatched`).
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.log_entry_compatibility import WHOLE_TREES
from bloompy_fs.common.path_walks import DOTS, MISSING, after_dots, checked_pin, entered, first_walks, lease_in, redirected, resolution
from bloompy_fs.common.paths import ROOT, join, name_of, parent_of
from bloompy_fs.common.permissions import EXECUTE
from bloompy_fs.common.pinned_writes import UNPINNED, split_pin
from bloompy_fs.common.session_names import user_of
from bloompy_fs.common.subclassing.openings import opening
from bloompy_fs.common.upload_names import upload_token
from bloompy_fs.rules.wings.extensions import ExtensionPoints
from bloompy_fs.rules.wings.large_subtrees import LargeSubtrees

UNLOGGED = -1
"""Stands in for the index of a write that the leader has yet to propose. A read has the index 0."""
GROWING = frozenset({"addchunk", "append"})
"""The leader must know the file of these writes before it proposes them, to choose DataNodes."""
UNRESOLVED = 1.5
"""The `order` of a failed walk. Only a directory that the user may not enter goes first."""
CLOSED_WAY = "Permission denied at a directory on the way to this path"
"""This sorts before the messages of all other denials, and so replaces them. They could reveal the target of a hidden link."""


class Redirects(LargeSubtrees, ExtensionPoints):
    """Resolves the paths of requests by the rows that a subclass puts into `redirect`."""

    # A request of `user` has reached `name` in the directory `parent`. It is the file `fid`, or is missing and has the `fid` -1.
    # `path` is its real path, and `is_last` says that no name follows.
    path_step = opening(scratch("user, op, path, is_last -> parent, name, fid"))
    # A subclass says that this name stands for `target`. A relative target begins in the name's directory.
    redirect = opening(scratch("user, op, path, is_last -> target"),
                       not_in_partitions="a path may then lead through the files of several partitions")

    # A request whose paths this tick resolves.
    unresolved_request = opening(scratch("session, reqid, index -> op, path, args"))
    # The write of this tick must lead to the id `pin` (`pinned_writes.py`).
    _write_pin = opening(scratch("session, reqid, index -> pin", default=UNPINNED))
    # The unfinished file `fid` has this random token in its temporary name.
    token_of_upload = opening(scratch("token, fid"))
    # A request comes from the writer of a file, which has the path `below` within the inode `fid`.
    writers_ascent = opening(scratch("session, reqid, index, fid, below"))
    # The real path of that file.
    writers_path = opening(scratch("session, reqid, index -> path", default=""))
    # One state of the walk along the path number `place` of a request.
    path_walk_state = opening(scratch("session, reqid, index, place, user, op, walk"))
    # Such a state, if its next name is not a directory, and a subclass may redirect it.
    path_walk_stop = opening(scratch("session, reqid, index, place, user, op, walk, path, is_last, fid"))
    # The last state of a walk.
    path_walk_end = opening(scratch("session, reqid, index, place -> walk"))
    # A request with its real paths. The last four columns are those of a `Resolution`.
    resolved_request = opening(scratch("session, reqid, index -> op, path, args, searched, error"))
    # A write in `GROWING` that an earlier tick has resolved to the file `fid`, or to `MISSING`. `path` is as its client has sent it.
    resolved_growth = opening(scratch("session, reqid -> acked, op, path, args, fid"))

    def _all_redirect(self) -> bool:
        """Return whether the replicas have adopted a class that fills `redirect`."""
        return len([u for u in self.unadopted_feature if u.feature in self._ops.redirecting]) < len(self._ops.redirecting)

    @rule
    def choose_requests_to_resolve(self) -> None:
        if "redirect" in self._ops.filled:
            # A solo entry is due only as the first unblocked one.
            for f in self.first_unblocked_entry:
                for q in self.queue(f.index):
                    if q.op in self._ops.resolved_writes and "entry" not in self.blamed_work:
                        for path, pin in [split_pin(q.op, q.path, WHOLE_TREES not in self.unadopted_feature and self._all_redirect())]:
                            self.unresolved_request <= row(q, path=path, args=self._ops.as_logged(q.op, q.args))
                            self._write_pin <= row(q, pin=pin)
            self.unresolved_request <= (row(r, index=0) for r in self.due_read if "reads" not in self.blamed_work)
            self.unresolved_request <= (row(r, index=0) for r in self.suspect_read for b in self.blamed_work("read") if not b.error)
            self.unresolved_request <= (row(f, index=UNLOGGED) for f in self.fresh if f.op in GROWING and f not in self.resolved_growth)

    @rule
    def keep_writers_at_their_files(self) -> None:
        # A writer sends the path that it has opened, which may lead elsewhere by now. So its lease or its temporary name counts instead.
        # An HDFS client has one negative number for all its leases, but its server already finds each file by its id.
        if "redirect" in self._ops.filled:
            self.token_of_upload <= ((token, u.fid) for u in self.unfinished for i in self.by_id(u)
                                     for token in [upload_token(i.name)] if token)
            for r in self.unresolved_request:
                # Until the adoption, this replica must do the same as those without the class.
                if self._all_redirect():
                    if r.op not in self._ops.making:
                        self.writers_ascent <= (row(r, fid=t.fid, below="") for t in self.token_of_upload(token=upload_token(r.path)))
                    if r.op in self._ops.under_lease:
                        self.writers_ascent <= (row(r, fid=x.fid, below="")
                                                for x in self.lease(number=lease_in(self._ops, r.op, r.args), holder=r.session)
                                                if x.number > 0)
            self.writers_ascent <= (row(a, fid=i.parent, below=f"/{i.name}{a.below}") for a in self.writers_ascent if a.fid != ROOT
                                    for i in self.by_id(a.fid))
            # Clients choose tokens and lease numbers, so two files may have the same. Then the path decides.
            files = (row(session=a.session, reqid=a.reqid, index=a.index, path=agg.min(a.below), n=agg.count())
                     for a in self.writers_ascent(fid=ROOT))
            self.writers_path <= (row(f) for f in files if f.n == 1)

    @rule
    def walk_through_redirects(self) -> None:
        if "redirect" in self._ops.filled:
            self.path_walk_state <= (row(r, place=place, user=user_of(r.session) or self.superuser.user, walk=walk)
                                     for r in self.unresolved_request
                                     for place, walk in enumerate(first_walks(self._ops, r.op, r.path, r.args, self.writers_path[r].path)))
            for w in self.path_walk_state:
                for name in w.walk.names[:1]:
                    path = join(w.walk.directory, name)
                    is_last = len(w.walk.names) == 1
                    if name in DOTS:
                        self.path_walk_state <= row(w, walk=after_dots(w.walk))
                    elif (w.walk.fids[-1], name) not in self.inode:
                        self.path_walk_stop <= row(w, path=path, is_last=is_last, fid=MISSING)
                    for i in self.inode((w.walk.fids[-1], name)):
                        if i.is_dir:
                            self.path_walk_state <= row(w, walk=entered(w.walk, i.fid))
                        elif w.walk.follows_file or not is_last:
                            self.path_walk_stop <= row(w, path=path, is_last=is_last, fid=i.fid)
            self.path_step <= (row(s, parent=s.walk.fids[-1], name=s.walk.names[0]) for s in self.path_walk_stop)
            self.path_walk_state <= (row(s, walk=redirected(s.walk, r.target)) for s in self.path_walk_stop for r in self.redirect(s))
            self.path_walk_end <= (row(w, walk=agg.argmax(w.walk, w.walk.moves)) for w in self.path_walk_state)
            ends = (row(session=e.session, reqid=e.reqid, index=e.index, walks=agg.collect((e.place, walk))) for e in self.path_walk_end
                    for entry in [(e.walk.fids[-1], "/".join(e.walk.names))]
                    for walk in [checked_pin(e.walk, self._write_pin[e].pin, self.inode[entry].fid if entry in self.inode else MISSING)])
            self.resolved_request <= (row(r, path=path, args=args, searched=searched, error=error)
                                      for e in ends for r in self.unresolved_request(e)
                                      for path, args, searched, error in [resolution(self._ops, r.op, r.path, r.args, e.walks)])

    @rule
    def pass_on_resolved_requests(self) -> None:
        if "redirect" in self._ops.filled:
            self.ready_read <= (row(r) for r in self.resolved_request(index=0))
            self.decree <= (row(e, path=r.path, args=r.args) for e in self.due_entry for r in self.resolved_request(e))
            self.subtree_entry <= (row(r) for r in self.resolved_request if r.op in ("rm", "rename") and self.may_delay_entries_of(r.op))

    @rule
    def check_resolved_requests(self) -> None:
        if "redirect" in self._ops.filled:
            for r in self.resolved_request:
                self.lookup <= ((path, parent_of(path), name_of(path)) for path in r.searched if r.index != UNLOGGED)
                for a in self.attempt((r.session, r.reqid), index=r.index):
                    # The user must be allowed to reach each link, as well as the real path.
                    for over in r.searched:
                        if a in self.bound:
                            self.need <= row(a, path=over, access=EXECUTE)
                        if (a.session, a.reqid, over, EXECUTE) in self.denied:
                            self.denial_message <= row(a, code="EACCES", words=CLOSED_WAY)
                    if r.error:
                        self.fault <= row(a, order=UNRESOLVED, code=r.error[0])
                        self.reason <= row(a, code=r.error[0], words=r.error[1])

    @rule
    def prepare_resolved_writes(self) -> None:
        # A single NameNode applies a write in the tick of its proposal, so the walks of a tick depend on its proposals.
        # A proposal that needs a walk must therefore wait for the next tick. The file is only a hint for the choice of DataNodes.
        if "redirect" in self._ops.filled:
            for e in self.path_walk_end(index=UNLOGGED, place=0):
                entry = (e.walk.fids[-1], "/".join(e.walk.names))
                self.resolved_growth <+ (row(f, fid=self.inode[entry].fid if entry in self.inode else MISSING) for f in self.fresh(e))
            self.unprepared <= (f for f in self.fresh if f.op in self._ops.prepared and f.op not in GROWING
                                and not self.waiting(session=f.session, reqid=f.reqid))
            for g in self.resolved_growth:
                # One path may lead two users to different files. `grows` has one file for each path, so they take turns.
                if g.fid > min((o.fid for o in self.resolved_growth(path=g.path)), default=MISSING):
                    self.resolved_growth <+ g
                elif self.leads and g not in self.answered and not self.waiting(session=g.session, reqid=g.reqid):
                    self.unprepared <= row(g)
                    if g.fid in self.by_id:
                        self.grows <= row(g)
