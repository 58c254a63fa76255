"""Delays a log entry whose outcome depends on a large subtree, until several ticks have visited that subtree.

A delay never changes an outcome, so replicas need not agree on it. The entry stays in `waiting`, and later entries that conflict with it
wait behind it. So its subtree stays as it is. An entry that is not delayed visits the subtree in its own tick.

This file finds the large subtrees, and checks the permissions for `rm -r` with a walk of `summaries.py`. `quotas.py` delays entries, too.
"""

from bloompy import agg, row, rule, scratch, table
from bloompy_fs.common.internal_proposals import OWN, TRANSACTIONS
from bloompy_fs.common.paths import ROOT, steps
from bloompy_fs.common.session_names import is_bound
from bloompy_fs.common.subtree_sums import NO_TOTALS
from bloompy_fs.rules import pieces
from bloompy_fs.rules.wings.summaries import Summaries


class LargeSubtrees(Summaries):
    """Fills `delayed_entry` for an `rm -r` by anybody but the superuser."""

    # A queued `rm` or `rename` that waits for no other entry, and may be delayed.
    subtree_entry = scratch("index -> session, op, path, args")
    # Such an entry is an `rm -r` that must be checked for the user of this session.
    bound_removal = scratch("index -> session, path")
    # The outcome of an entry depends on the subtree at this path.
    probing_entry = scratch("index -> path")
    # One step on the way to that path. `Namespace.walk` cannot take it, because it needs the decrees of this tick.
    probe_step = scratch("path -> above, name")
    # This path on the way leads to the directory `fid`.
    probed_path = scratch("path -> fid")
    # The probe of an entry visits this directory, and may visit `budget` more below it.
    probe_visit = scratch("index, fid -> budget")
    # The subtree of this entry begins at `fid`, and is too large for one tick.
    large_subtree = scratch("index -> path, fid")

    # The walk for this entry begins in the next tick.
    new_removal_check = scratch("index -> session, path, fid")
    # A walk checks the subtree of this entry, or has done so. `words` has the least message of its denials, or is ().
    removal_check = table("index: int -> session: str, words: tuple, is_done: bool")
    # The least message among the denials that this walk finds in this tick.
    removal_denial = scratch("index -> words", default=())

    def may_delay_entries_of(self, op: str) -> bool:
        """Return whether an entry may be applied later than its conflicts require.

        For a user's subclass, replicas must apply a watched entry in the tick of its slot. Partitions must also agree on which ones wait.
        """
        if not self._ops.takes_turns:
            return True
        return len(self.partitions) <= 1 and (op in self._ops.sharing_ticks or not self.has_members())

    @rule
    def probe_subtrees(self) -> None:
        if "redirect" not in self._ops.filled:
            self.subtree_entry <= (row(q) for q in self.queue
                                   if q.op in ("rm", "rename") and q.index not in self.blocked and self.may_delay_entries_of(q.op))
        self.probe_step <= ((path, above, name) for e in self.probing_entry for path, above, name in steps(e.path))
        self.probed_path <= (("/", ROOT) for e in self.probing_entry)
        self.probed_path <= ((s.path, d.fid) for p in self.probed_path for s in self.probe_step(above=p.path)
                             for d in self.child_directory((p.fid, s.name)))
        self.probe_visit <= ((e.index, p.fid, pieces.WALK_PIECE) for e in self.probing_entry for p in self.probed_path(e.path))
        for v in self.probe_visit:
            entries = (self._entries_to_visit(v.fid, "rm", self.bound_removal[v.index].session) if v.index in self.bound_removal
                       else self.children[v.fid].directories)
            if entries > v.budget:
                self.large_subtree <= (row(e, p) for e in self.probing_entry(v.index) for p in self.probed_path(e.path))
            elif entries:
                self.probe_visit <= ((v.index, d.fid, v.budget // entries - 1) for d in self.child_directory(parent=v.fid))

    @rule
    def delay_large_removals(self) -> None:
        # The last argument of a transaction's share is the session of the user who asked.
        self.bound_removal <= (row(e, session=who) for e in self.subtree_entry(op="rm") if e.args[0]
                               for who in [e.args[-1] if e.session == TRANSACTIONS else e.session] if is_bound(who, self.superuser.user))
        for r in self.bound_removal:
            if r.index not in self.removal_check:
                self.probing_entry <= row(r)
            for s in self.large_subtree(r.index):
                self.delayed_entry <= row(r)
                # A walk from before a snapshot must end first.
                if (OWN, r.index) not in self.summary_walk and not self.replacing:
                    self.new_removal_check <= row(r, fid=s.fid)
            for c in self.removal_check(r.index):
                if c.is_done:
                    self.checked_subtree <= row(r, words=c.words)
                else:
                    self.delayed_entry <= row(r)

    @rule
    def begin_removal_checks(self) -> None:
        # The walk begins below the directory. The tick that applies the entry checks the directory itself.
        for n in self.new_removal_check:
            self.removal_check <+ row(n, words=(), is_done=False)
            self.summary_walk <+ row(n, session=OWN, reqid=n.index, totals=NO_TOTALS, step=self.step)
            self.walk_frontier <+ row(n, session=OWN, reqid=n.index, after="")

    @rule
    def follow_removal_checks(self) -> None:
        self._walker <= (row(w, op="rm", who=c.session, time=e.time) for w in self.resumed_walk(session=OWN)
                         for c in self.removal_check(w.reqid) for e in self.waiting(w.reqid))
        # The walk goes on after a denial, because the stored answer must have the same message at all replicas.
        self.removal_denial <= ((d.reqid, (agg.min(d.words),)) for d in self.walk_denial(session=OWN))
        self.removal_check <+- (row(c, words=tuple(sorted(c.words + self.removal_denial[c.index].words)[:1]),
                                    is_done=w in self.walk_outcome)
                                for w in self.resumed_walk(session=OWN) if not self.replacing for c in self.removal_check(w.reqid))
        # While a snapshot is installed, the walk may miss directories. So its result no longer counts.
        self.removal_check <- (c for c in self.removal_check if self.replacing or c.index not in self.waiting)
