"""Lets a user's subclass take part in permission checks: it sees each check, and can grant or forbid the access.

Three places check permissions: the paths of a request (`permissions.py`), its subtree (`tree_permissions.py`), and the survey of
`fsck` (`surveys.py`). This file shows their checks in `access_check`, and sums up the answers in `access_ruling`.
All three places then decide with `is_allowed`, which joins what the permission bits grant with that ruling.

`allowed` depends on the grants, so no check may depend on `allowed` in the same tick. bloompy's own classes drop all these rules.
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.extension_checks import RULE_FAILED, failure_words
from bloompy_fs.common.internal_proposals import OWN
from bloompy_fs.common.operations import EVERYWHERE
from bloompy_fs.common.paths import parent_of
from bloompy_fs.common.permissions import (
    OWNER,
    READ_EXECUTE,
    SUPERUSER,
    acts_as,
    denied_to_all_but_superuser,
    group_of,
    is_sticky,
    parts_of,
    permission_of,
    ruling_of,
)
from bloompy_fs.common.session_names import groups_of, is_bound, user_of
from bloompy_fs.common.subclassing.openings import opening
from bloompy_fs.rules.wings.extensions import ExtensionPoints
from bloompy_fs.rules.wings.large_subtrees import LargeSubtrees


class Grants(LargeSubtrees, ExtensionPoints):
    """The collections through which a subclass reads and decides who may do what."""

    # The owner, the group and the permission bits of each file and directory, as `stat` shows them.
    file_rights = opening(scratch("fid -> owner, group, permission"))
    # The user of a request that this tick checks. `is_superuser` also holds for the members of the supergroup.
    request_user = opening(scratch("session, reqid -> user, groups, is_superuser"))
    # A user needs this access to this path: READ, WRITE, EXECUTE, OWNER or SUPERUSER. The superuser's requests have no rows.
    access_check = opening(scratch("session, reqid, path, access -> fid, op, user, groups, time"))
    # A subclass grants this access, even if the permission bits do not.
    granted_access = opening(scratch("session: str, reqid: int, path: str, access: str"))
    # A subclass forbids this access, whoever grants it.
    forbidden_access = opening(scratch("session: str, reqid: int, path: str, access: str"))

    # A row of one of the last two collections.
    access_vote = scratch("session, reqid, path, access, grants")
    # A request in `bound` is only for the superuser, unless a subclass grants that role at this path.
    superuser_need = scratch("session, reqid -> path")
    # A request in `bound` needs this access or role. The access may have several parts, like ALL.
    attempt_need = scratch("session, reqid, path, access")
    # The same for an inode that a request, a walk or a survey visits in this tick, for the user of the session `who`.
    visit_need = scratch("session, reqid, path, access -> fid, op, who, time")
    # The node looks for the cause of a failure, and no read is left to try. So it tries a walk or a survey, or fails it with this error.
    blamed_visit = scratch("-> error")
    # The survey that is tried or failed, if no walk is. It is the one that has waited longest.
    suspect_survey = scratch("session, reqid -> survey, sought, below, after, limit, last_chunk, last_replica, last_fid")

    @rule
    def show_rights_to_subclasses(self) -> None:
        if "file_rights" in self._ops.read:
            self.file_rights <= (row(i, owner=self.rights[i].owner or self.superuser.user, group=group_of(self.rights[i].group),
                                     permission=permission_of(self.rights[i].permission, i.is_dir)) for i in self.by_id)
        if "request_user" in self._ops.read:
            self.request_user <= (row(a, user=user_of(who) or self.superuser.user, groups=groups_of(who), is_superuser=a not in self.bound)
                                  for a in self.attempt for who in [self.speaker[a].who])

    @rule
    def show_checks_of_attempts(self) -> None:
        if "access_check" in self._ops.read:
            self.attempt_need <= self.need
            self.attempt_need <= (row(b, access=OWNER) for b in self.bound if b.op in self._ops.for_owner)
            self.attempt_need <= (row(t, access=OWNER) for t in self.taken for b in self.bound(t) for d in self.mode(parent_of(t.path))
                                  if is_sticky(d.permission) and d.owner != b.user)
            self.attempt_need <= (row(n, access=SUPERUSER) for n in self.superuser_need)
            self.attempt_need <= (row(c, access=SUPERUSER) for c in self.to_chown for b in self.bound(c)
                                  if c.owner not in ("", b.user) or c.group not in ("", *b.groups))
            # Both halves of a move between partitions appear as the rename that the client has asked for.
            needs = (row(n, access=access, op="rename" if b.op in ("give", "take") else b.op, user=b.user, groups=b.groups, time=a.time)
                     for n in self.attempt_need for b in self.bound(n) for a in self.attempt(n) for access in parts_of(n.access))
            self.access_check <= (row(n, fid=p.fid) for n in needs for p in self.found(n.path))

    @rule
    def show_checks_of_visits(self) -> None:
        if "access_check" in self._ops.read:
            self.visit_need <= (row(n) for n in self._tree_need)
            self.visit_need <= (row(s, d, access=READ_EXECUTE, op="fsck", who=s.session, time=self.now)
                                for s in self.survey_step for u in self.up for d in self.path_of(u.parent))
            self.access_check <= (row(n, access=access, user=user_of(n.who), groups=groups_of(n.who)) for n in self.visit_need
                                  if is_bound(n.who, self.superuser.user) for access in parts_of(n.access))

    @rule
    def take_grants_of_subclasses(self) -> None:
        if "granted_access" in self._ops.filled:
            self.access_vote <= (row(g, grants=True) for g in self.granted_access)
        if "forbidden_access" in self._ops.filled:
            self.access_vote <= (row(f, grants=False) for f in self.forbidden_access)
        if self._ops.is_extended:
            self.access_ruling <= (row(v, ruling=ruling_of(agg.collect((v.access, v.grants)))) for v in self.access_vote)

    @rule
    def delegate_operations_of_the_superuser(self) -> None:
        # A replica without the class would apply such an entry unchecked. So the leader rejects them until all replicas have the class.
        # It always rejects the operations that it prepares itself, because it acts on those before any check.
        if "granted_access" in self._ops.filled:
            self.delegable_operation <= (op for op in sorted(self._ops.for_superuser - self._ops.prepared) if not self.unadopted_feature)
        # An entry may outlive the rule that could have granted it, so every subclass has this check.
        if self._ops.is_extended:
            # A grant for one directory must not count for the whole file system, whatever path the client has sent.
            self.superuser_need <= (row(b, path="/" if self._ops.operations[b.op].at == EVERYWHERE else b.path)
                                    for b in self.bound if b.op in self._ops.for_superuser)
            for n in self.superuser_need:
                if not acts_as(SUPERUSER, False, self.access_ruling[n].ruling):
                    self.fault <= row(n, order=1, code="EACCES")
                    self.denial_message <= row(n, code="EACCES", words=denied_to_all_but_superuser(self.speaker[n].who))

    @rule
    def try_or_fail_visits(self) -> None:
        # A user's rule may fail for a walk or a survey, long after the tick of its request. So these count as reads (`mistakes.py`):
        # they wait while the node looks for the cause, and one of them is tried alone after the last read.
        if "access_check" in self._ops.read:
            self.blamed_visit <= (b.error for b in self.blamed_work("read") if not self.due_read)
            self.paused_visits <= (b.what for b in self.blamed_work("reads") if not self.blamed_visit)
            oldest = (row(key=agg.min((s.step, s.session, s.reqid))) for b in self.blamed_visit if not self.resumed_walk
                      for s in self.running_survey)
            self.suspect_survey <= (row(self.running_survey[session, reqid]) for o in oldest for step, session, reqid in [o.key])
            for b in self.blamed_visit:
                for w in self.resumed_walk:
                    if b.error:
                        self.failed_walk <= row(w)
                        self.walk_fault <= row(w, code=RULE_FAILED, result=(failure_words(b.error),))
                        self.suspect_work <= ("read", (w.session, w.reqid, "rm" if w.session == OWN else "summary", w.path, ()))
                        # The rest of the subtree stays unchecked, so the `rm -r` is denied.
                        if w.session == OWN:
                            self.walk_denial <= row(w, words=failure_words(b.error))
                for s in self.suspect_survey:
                    if b.error:
                        self.running_survey <- row(s)
                        self.spent_survey <+ row(s)
                        self.verdict <= row(s, code=RULE_FAILED, result=(failure_words(b.error),))
                        self.suspect_work <= ("read", (s.session, s.reqid, "fsck", s.below, ()))
                    else:
                        self.survey_step <= s
