"""Checks the permissions below the path of a request, as HDFS does.

An operation with `below=` needs that access to each directory of the subtree that is not empty. `rm -r` also removes each entry there.
So in a sticky directory of somebody else, the user must own all entries. Such a directory is *guarded*.

A request visits its subtree in its own tick (`within`), or in a walk of several ticks (`summaries.py`). Both put what they visit into
`_tree_need`, and one rule judges it. So the answer does not depend on the kind of visit.

Until their group has adopted `WHOLE_TREES`, no directory is guarded, so that the logs of earlier releases replay as they were written.
"""

from bloompy import row, rule, scratch
from bloompy_fs.common.log_entry_compatibility import WHOLE_TREES
from bloompy_fs.common.paths import join
from bloompy_fs.common.permissions import EXECUTE, OWNER, STICKY, acts_as, denial, group_of, is_allowed, is_sticky, permission_of
from bloompy_fs.common.session_names import groups_of, user_of
from bloompy_fs.rules.wings.permissions import Permissions
from bloompy_paxos.common.class_features import VERDICTS


class TreePermissions(Permissions):
    """Fills `within`, and decides what a user may do in a subtree."""

    # A directory at or below the path of a request that walks a whole subtree, such as `rm -r`.
    within = scratch("session, reqid, path -> fid")
    # Earlier ticks have checked what lies below the path of an `rm -r`. `words` has the message of a denial, or is ().
    checked_subtree = scratch("path -> words")
    # A request in `within` that need not check what lies below its path.
    prechecked_request = scratch("session, reqid -> words")
    # Such a request, if `within` gets only its own path.
    _shallow_request = scratch("session, reqid")
    # A request whose subtree this tick checks, for the user of the session `who`.
    _tree_request = scratch("session, reqid -> op, path, who, time")
    # The user of the session `who` needs this access to an inode of a subtree. An entry of a guarded directory needs OWNER.
    _tree_need = scratch("session, reqid, op, who, time, path, fid, access")
    # The user lacks that access, and gets this message.
    _tree_denial = scratch("session, reqid, op, access, words")

    def _is_guarded(self, fid: int, op: str, who: str) -> bool:
        """Return whether an operation of the session `who` must check each entry of this directory."""
        return bool(op == "rm" and is_sticky(permission_of(self.rights[fid].permission, True)) and self.rights[fid].owner != user_of(who)
                    and WHOLE_TREES not in self.unadopted_feature)

    def _entries_to_visit(self, fid: int, op: str, who: str) -> int:
        """Return how many entries of this directory an operation of the session `who` visits."""
        return int(self.children[fid].n if self._is_guarded(fid, op, who) else self.children[fid].directories)

    @rule
    def _visit_subtrees_at_once(self) -> None:
        self.within <= (row(a, p) for a in self.attempt if a.op in self._ops.on_subtrees and a.op not in ("rm", "summary")
                        for p in self.found(a.path, is_dir=True))
        self.within <= (row(r, p) for r in self.to_rm(recursive=True) if r in self.bound for p in self.found(r.path, is_dir=True))
        self.within <= (row(w, path=join(w.path, i.name), fid=i.fid)
                        for w in self.within if w not in self._shallow_request for i in self.child_directory(parent=w.fid))
        # Our own rules need no rows for what a walk visits. Only a subclass that reads `within` pays for them.
        if "within" not in self._ops.read:
            self._shallow_request <= (row(p) for p in self.prechecked_request)
        if "within" in self._ops.read:
            self.within <= (row(a, p) for a in self.attempt(op="summary") for p in self.found(a.path, is_dir=True))
            # The logs of 0.4.0 were applied without these rows. Those of 0.3.0, which lack `VERDICTS`, were applied with them.
            self._shallow_request <= (row(p) for p in self.prechecked_request
                                      if WHOLE_TREES in self.unadopted_feature and VERDICTS not in self.unadopted_feature)

    @rule
    def _list_needs_in_subtrees(self) -> None:
        for b in self.bound(op="rm"):
            if b in self.irrevocable:
                self.prechecked_request <= row(b, words=())
            else:
                self.prechecked_request <= (row(b, c) for c in self.checked_subtree(b.path))
        self._tree_request <= (row(a, who=self.speaker[a].who) for b in self.bound if b.op in self._ops.on_subtrees and b.op != "summary"
                               for a in self.attempt(b))
        for r in self._tree_request:
            for w in self.within(session=r.session, reqid=r.reqid):
                if w.fid in self.children and (r not in self.prechecked_request or w.path == r.path):
                    self._tree_need <= row(r, path=w.path, fid=w.fid, access=self._ops.operations[r.op].below)
                if r not in self.prechecked_request and self._is_guarded(w.fid, r.op, r.who):
                    self._tree_need <= (row(r, path=join(w.path, i.name), fid=i.fid, access=OWNER) for i in self.inode(parent=w.fid))

    @rule
    def _judge_needs_in_subtrees(self) -> None:
        for n in self._tree_need:
            rights = self.rights[n.fid]
            is_dir = any(i.is_dir for i in self.by_id(n.fid))
            user = user_of(n.who)
            group = group_of(rights.group)
            bits = permission_of(rights.permission, is_dir)
            ruling = self.access_ruling[n].ruling
            if not (acts_as(OWNER, rights.owner == user, ruling) if n.access == OWNER
                    else is_allowed(n.access, user, groups_of(n.who), rights.owner, group, bits, ruling)):
                self._tree_denial <= row(n, words=denial(STICKY if n.access == OWNER else n.access, user, n.path, is_dir,
                                                         rights.owner or self.superuser.user, group, bits))

    @rule
    def _refuse_for_subtrees(self) -> None:
        # The orders are those of `Permissions.say_why_not`.
        for d in self._tree_denial:
            if self._tree_request(d, op=d.op):
                self.fault <= row(d, order=1 if d.access == EXECUTE else 4, code="EACCES")
                self.denial_message <= row(d, code="EACCES")
        self.fault <= (row(p, order=4, code="EACCES") for p in self.prechecked_request if p.words)
        self.denial_message <= (row(p, code="EACCES", words=words) for p in self.prechecked_request for words in p.words)
