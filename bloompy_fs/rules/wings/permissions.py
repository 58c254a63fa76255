"""Owners, groups and permission bits as in POSIX, checked as HDFS checks them.

A new file belongs to the user who creates it, and to the group of its directory. To reach a path, a user needs EXECUTE on all directories
above it. To add or remove a name, a user needs WRITE on its directory. In a sticky directory, only the owner of an entry or of the
directory may remove the entry. The declaration of each operation says what else it needs.

The check has three steps. `need` lists the access that a request needs. `denied` lists the access that the user lacks.
The rule `say_why_not` turns each denial into an error. A subclass can add to what the bits grant, or take from it (`grants.py`).
`tree_permissions.py` checks what lies below the path of a request.

A writer's permissions are checked when it gets its lease. It may then continue, even if the permissions change. A lease number is not a
secret, so it counts only for the user who got it.

The session of a request names its user (`bloompy_fs.common.session_names`). Requests of the superuser skip all checks.
"""

from bloompy import agg, param, row, rule, scratch, table
from bloompy_fs.common.argument_types import Actions, Permission, UserName
from bloompy_fs.common.declarations import per_file, read, write
from bloompy_fs.common.operations import AS_EVER, SOMETHING, Route
from bloompy_fs.common.paths import ancestors, parent_of
from bloompy_fs.common.permissions import (
    ANYONE,
    EXECUTE,
    GIVE,
    JOIN,
    NO_RULING,
    OWNER,
    READ,
    READ_EXECUTE,
    STICKY,
    SUPERUSER,
    USUAL,
    WRITE,
    access_for,
    acts_as,
    code_of,
    denial,
    denied_to_all_but_superuser,
    group_of,
    is_allowed,
    is_sticky,
    kept,
    owner_of,
    permission_of,
)
from bloompy_fs.common.session_names import MARK, groups_of, is_bound, user_of
from bloompy_fs.rules.wings.directory_totals import DirectoryTotals
from bloompy_fs.rules.wings.lengths import Lengths
from bloompy_fs.rules.wings.shortages import Shortages


class Permissions(Shortages, Lengths, DirectoryTotals):
    """The operations `chmod`, `chown` and `access`, and the permission checks for all operations."""

    # A request to set the permission bits of a path.
    to_chmod = write(SOMETHING, needs=OWNER, permission=Permission, returns=None, columns="path, permission")
    # A request to set the owner and the group of a path; "" leaves a value as it is.
    to_chown = write(SOMETHING, needs=OWNER, owner=UserName, group=UserName, returns=None, columns="path, owner, group")
    # A user asks whether they may do all `actions` at the path, such as "r" or "wx". "" only asks whether they can reach it.
    to_access = read(SOMETHING, needs=ANYONE, actions=Actions, returns=None, route=Route.PARENT)

    # The name that the superuser gets at the first start.
    founder = param("superuser")
    # The name of the superuser.
    superuser = table("-> user: str", durable=True, default="")
    # The owner, group and permission bits of an inode. An empty owner or group, and the permission `AS_EVER`, stand for the defaults.
    # Most inodes have only defaults, and need no row.
    rights = per_file("fid: int -> owner: str, group: str, permission: int", default=USUAL, packed=True)

    # `who` is the session of the user for whom a request is made. In a transaction it differs from the request's own session.
    speaker = scratch("session, reqid -> who", default="")
    # An attempt that must pass the checks: its user is not the superuser, and not in the supergroup.
    bound = scratch("session, reqid -> user, groups, op, path, args")
    # This replica has the feature, but its group has not adopted it yet. `ReplicatedNameNode` fills it.
    unadopted_feature = scratch("feature")
    # The owner, group and actual permission bits of a path that a check may need.
    mode = scratch("path -> is_dir, owner, group, permission")
    # A request in `bound` acts as the writer of this file, and names this lease number.
    leased = scratch("session, reqid, fid, number")
    # A request in `leased` comes from the user who holds the lease, so it needs no WRITE permission.
    entitled = scratch("session, reqid")
    # A request needs this access to this path.
    need = scratch("session, reqid, path, access")
    # A request removes or replaces the entry at this path, which matters in a sticky directory.
    taken = scratch("session, reqid, path")
    # What a subclass grants and forbids to a request at this path. `grants.py` fills it.
    access_ruling = scratch("session, reqid, path -> ruling", default=NO_RULING)
    # A subclass may grant this operation of the superuser to others. `grants.py` fills it, and checks such requests.
    delegable_operation = scratch("op")
    # The user of a request lacks this access to this path.
    denied = scratch("session, reqid, path, access")
    # The errno name and the message for a denial.
    denial_message = scratch("session, reqid, code, words")

    @rule
    def settle_superuser(self) -> None:
        # The first start fixes the name of the superuser.
        self.superuser <+ ((self.founder,) for s in self.starting if not self.superuser)

    @rule
    def own(self) -> None:
        # A new inode gets its creator as owner, the group of its directory, and the requested bits. Defaults are not stored.
        # The last condition only saves time: without a user, bits or rights to inherit, all three are the defaults.
        made = (row(fid=a.index, owner=owner_of(self.speaker[a].who, self.superuser.user), permission=kept(bits, a.op == "mkdir"),
                    group=self.rights[self.found[parent_of(a.path)]].group) for a in self.allowed if a.op in self._ops.making
                for bits in [self._ops.argument("permission", a.op, a.args, AS_EVER)]
                if a in self.speaker or bits != AS_EVER or self.found[parent_of(a.path)].fid in self.rights)
        self.rights <+ (row(m) for m in made if (m.owner, m.group, m.permission) != USUAL)

    @rule
    def change(self) -> None:
        # Each operation changes its own columns and keeps the others. The rule `what_owners_may` checks who may do this.
        self.rights <+- (row(p, self.rights[p], permission=kept(c.permission, p.is_dir))
                         for c in self.to_chmod if c in self.allowed for p in self.found(c.path))
        self.rights <+- (row(p, permission=self.rights[p].permission, owner=c.owner or self.rights[p].owner,
                             group=c.group or self.rights[p].group)
                         for c in self.to_chown if c in self.allowed for p in self.found(c.path))

    @rule
    def who_asks(self) -> None:
        # A session that names no user is the superuser's. It gets no row in `speaker`, so its requests cost nothing here.
        self.speaker <= (row(a, who=a.session) for a in self.attempt if MARK in a.session)
        self.bound <= (row(a, user=user_of(s.who), groups=groups_of(s.who)) for s in self.speaker
                       if is_bound(s.who, self.superuser.user) for a in self.attempt(s))

    @rule
    def who_writes(self) -> None:
        # A writer may continue if it names the file's current lease, and its user is the one who got that lease.
        self.leased <= (row(b, p, number=self._ops.argument("lease", b.op, b.args))
                        for b in self.bound if b.op in self._ops.under_lease for p in self.found(b.path))
        self.entitled <= (row(w) for w in self.leased for x in self.lease(w, number=w.number) for b in self.bound(w)
                          if user_of(x.holder) == b.user)
        # The implicit lease of an unfinished file belongs to the owner of that file.
        self.entitled <= (row(w) for w in self.leased for u in self.unfinished(w) for b in self.bound(w)
                          if w.number == w.fid and self.rights[w].owner == b.user)
        # Any other writer needs WRITE on the file.
        self.need <= (row(b, access=WRITE) for b in self.bound if b.op in self._ops.under_lease and b not in self.entitled)

    @rule
    def what_they_need(self) -> None:
        # Every request needs EXECUTE on the directories above its path, and whatever its operation needs on the path itself. Adding or
        # removing a name needs WRITE on the parent.
        for b in self.bound:
            self.need <= (row(b, path=over, access=EXECUTE) for over in ancestors(b.path))
            if b.op in self._ops.needing_access:
                self.need <= row(b, access=self._ops.operations[b.op].needs)
            if b.op == "access":
                self.need <= row(b, access=access_for(b.args[0]))
            if b.op == "create" and self._ops.argument("replace", b.op, b.args):
                self.need <= row(b, access=WRITE)
            if b.op in self._ops.naming:
                self.need <= row(b, path=parent_of(b.path), access=WRITE)
        # A rename also needs EXECUTE on the directories above its destination, and WRITE on the destination's parent.
        for g in self.goal:
            if g in self.bound:
                self.need <= (row(g, path=over, access=EXECUTE) for over in ancestors(g.path))
                self.need <= row(g, path=parent_of(g.path), access=WRITE)
                # Renaming an unfinished file over another file overwrites that file, so it needs WRITE there.
                self.need <= (row(g, access=WRITE) for p in self.found(g.origin) for u in self.unfinished(p))
        # `concat` reads and removes its sources.
        for t in self.concat_source:
            if t in self.bound:
                self.need <= row(t, access=READ)
                self.need <= (row(t, path=over, access=EXECUTE) for over in ancestors(t.path))
                self.need <= row(t, path=parent_of(t.path), access=WRITE)

    @rule
    def what_they_may(self) -> None:
        # Get the modes of all paths that this tick has looked up, but only if some request must be checked.
        self.mode <= (row(p, self.rights[p], permission=permission_of(self.rights[p].permission, p.is_dir))
                      for p in self.found if self.bound)
        # Compare each need with the bits. EXECUTE on a file above the path is not checked, because that request fails with ENOTDIR.
        self.denied <= (row(n) for n in self.need for b in self.bound(n) for m in self.mode(n.path)
                        if (m.is_dir or n.access != EXECUTE or (b.op == "access" and n.path == b.path))
                        and not is_allowed(n.access, b.user, b.groups, m.owner, group_of(m.group), m.permission,
                                           self.access_ruling[n].ruling))
        # In a sticky directory, the user must own the entry or the directory.
        self.taken <= (row(b) for b in self.bound if b.op in self._ops.taking_out)
        self.taken <= (row(g) for g in self.goal if g in self.bound)
        self.taken <= (row(t) for t in self.concat_source if t in self.bound)
        self.denied <= (row(t, access=STICKY) for t in self.taken for b in self.bound(t) for m in self.mode(t.path)
                        for d in self.mode(parent_of(t.path)) if is_sticky(d.permission) and b.user != d.owner
                        and not acts_as(OWNER, m.owner == b.user, self.access_ruling[t].ruling))

    @rule
    def what_owners_may(self) -> None:
        # Some operations are only for the owner. The owner cannot give the file away, and can only choose one of their own groups.
        self.denied <= (row(b, access=OWNER) for b in self.bound if b.op in self._ops.for_owner
                        for m in self.mode(b.path) if not acts_as(OWNER, m.owner == b.user, self.access_ruling[b].ruling))
        self.denied <= (row(c, access=GIVE) for c in self.to_chown for b in self.bound(c) if c.owner not in ("", b.user)
                        and not acts_as(SUPERUSER, False, self.access_ruling[c].ruling))
        self.denied <= (row(c, access=JOIN) for c in self.to_chown for b in self.bound(c) if c.group not in ("", *b.groups)
                        and not acts_as(SUPERUSER, False, self.access_ruling[c].ruling))

    @rule
    def what_they_may_see(self) -> None:
        # `fsck` and `short` list paths from the whole file system. If the user may not list a directory, hide everything below it.
        viewers = (row(s, user=user_of(s.session), groups=groups_of(s.session)) for s in self.survey_step
                   if MARK in s.session and is_bound(s.session, self.superuser.user))
        self.veiled <= (row(b, u) for b in viewers for u in self.up for d in [self.rights[u.parent]] for p in self.path_of(u.parent)
                        if not is_allowed(READ_EXECUTE, b.user, b.groups, d.owner, group_of(d.group), permission_of(d.permission, True),
                                          self.access_ruling[b.session, b.reqid, p.path].ruling))
        self.veiled <= (row(v, fid=u.fid) for v in self.veiled for u in self.up(parent=v.fid))

    @rule
    def say_why_not(self) -> None:
        # A missing EXECUTE permission takes priority over errors such as ENOENT, so that a user learns nothing about a directory that is
        # closed to them.
        self.fault <= (row(d, order=1 if d.access == EXECUTE else 4, code=code_of(d.access)) for d in self.denied)
        self.denial_message <= (row(d, code=code_of(d.access),
                                    words=denial(d.access, b.user, d.path, m.is_dir, m.owner or self.superuser.user, group_of(m.group),
                                                 m.permission))
                                for d in self.denied for b in self.bound(d) for m in self.mode(d.path))
        self.reason <= (row(d, words=agg.min(d.words)) for d in self.denial_message)
        # Only the superuser may use administrative operations. Reject other users' requests before they reach the log.
        too_much = (row(r) for r in self.asked if r.op in self._ops.for_superuser and is_bound(r.session, self.superuser.user)
                    and r.op not in self.delegable_operation)
        self.unfit <= (row(r, order=2, code="EACCES") for r in too_much)
        self.reason <= (row(r, code="EACCES", words=denied_to_all_but_superuser(r.session)) for r in too_much)
