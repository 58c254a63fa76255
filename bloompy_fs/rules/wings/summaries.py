"""Counts the directories, files and bytes at and below a path.

A *walk* visits the directories of the subtree, and adds up their totals (`directory_totals.py`). In one tick it visits at most
`pieces.WALK_PIECE` of them. For that, each visit has a budget, which it divides among its subdirectories. If the budget is too small for
them, the directory joins the walk's *frontier*, and later ticks take its subdirectories page by page. Several walks take turns.

A walk that ends in its first tick sees one state. A longer one counts each directory as it is at its visit, as HDFS does. So it counts
everything once that stays in its place, but it may miss what moves meanwhile, or count it twice.

Walks are neither durable nor replicated. After a crash, the client's retry starts a new one.
A walk of the session `OWN` has no client: it checks the `rm -r` in the log entry `reqid` (`large_subtrees.py`).
In a guarded directory (`tree_permissions.py`), its budgets and pages count the files, too.
"""

from operator import add

from bloompy import agg, row, rule, scratch, table
from bloompy_fs.common.declarations import read
from bloompy_fs.common.internal_proposals import OWN
from bloompy_fs.common.operations import FIELDS, SOMETHING, merged_summaries
from bloompy_fs.common.paths import join, name_of, parent_of
from bloompy_fs.common.permissions import ANYONE, OWNER, READ_EXECUTE
from bloompy_fs.common.session_names import is_bound
from bloompy_fs.common.subtree_sums import NO_TOTALS
from bloompy_fs.rules import pieces
from bloompy_fs.rules.pieces import portions
from bloompy_fs.rules.wings.tree_permissions import TreePermissions


def summary_fields(totals: tuple[int, ...], names_quota: int, space_quota: int) -> tuple[int, ...]:
    """Return the fields of `bloompy_fs.files.Summary`, in their order."""
    directories, files, length, space, unfinished = totals
    return directories, files, length, space, names_quota, space_quota, unfinished


def spare_budget(pages: tuple[tuple[str, int], ...]) -> int:
    """Return the budget for each directory on these pages, which are given as (path, size)."""
    return pieces.WALK_PIECE // sum(size for _, size in pages) - 1


class Summaries(TreePermissions):
    """The operation `summary`."""

    # A request to count the directories, files and bytes at and below a path.
    to_summary = read(SOMETHING, needs=ANYONE, below=READ_EXECUTE, returns=FIELDS, merge=merged_summaries)

    # A walk from the directory `fid` that needs more ticks, with its totals so far. `step` is the tick of its last turn.
    summary_walk = table("session: str, reqid: int -> path: str, fid: int, totals: tuple, step: int")
    # The walk has yet to visit those subdirectories of this directory whose names sort after `after`.
    walk_frontier = table("session: str, reqid: int, path: str -> fid: int, after: str")

    # The walk that has waited longest.
    oldest_walk = scratch("-> session, reqid")
    # That walk, which goes on in this tick.
    resumed_walk = scratch("session, reqid -> path, fid, totals")
    # A rule of a subclass has failed for the resumed walk, so it visits nothing more. `grants.py` fills it.
    failed_walk = scratch("session, reqid")
    # A walk that begins or goes on in this tick, with its totals from earlier ticks.
    active_walk = scratch("session, reqid -> path, fid, totals")
    # The first directories of the resumed walk's frontier, as (path, fid). There is one more than a tick can take.
    frontier_page = scratch("session, reqid -> directories")
    # Those that this tick takes, as (path, how many of its subdirectories).
    frontier_portions = scratch("session, reqid -> pages")
    # One of them. Each of its next `size` subdirectories gets this budget.
    frontier_portion = scratch("session, reqid, path -> fid, after, size, budget")
    # These subdirectories as (name, fid), followed by the next one if there is one.
    subdirectory_page = scratch("session, reqid, path -> fid, size, budget, entries")
    # A walk counts this directory in this tick, and may visit `budget` more below it.
    walk_visit = scratch("session, reqid, path -> fid, budget")
    # A row that this tick puts into `walk_frontier`.
    new_frontier = scratch("session, reqid, path -> fid, after")
    # The totals of the directories that a walk visits in this tick.
    visited_totals = scratch("session, reqid -> totals", default=NO_TOTALS)
    # A row of `active_walk` with these totals added.
    advanced_walk = scratch("session, reqid -> path, fid, totals")
    # The walk has directories left after this tick.
    incomplete_walk = scratch("session, reqid")
    # A walk of this tick checks this operation for the user of the session `who`. The superuser's walks have no row.
    _walker = scratch("session, reqid -> op, who, time", default=("", "", 0.0))
    # The user of a walk lacks access to a directory that it visits in this tick.
    walk_denial = scratch("session, reqid, words")
    # The walk fails with this errno name. `result` has the message, if there is one.
    walk_fault = scratch("session, reqid, code, result")
    # A walk ends in this tick, with this answer.
    walk_outcome = scratch("session, reqid -> code, result")
    # The quotas of the directory at which a walk has begun, or -1 for no limit. `Quotas` fills it.
    limits = scratch("session, reqid -> names, space", default=(-1, -1))

    @rule
    def weigh(self) -> None:
        for a in self.allowed(op="summary"):
            # A single file needs no walk.
            self.result <= (row(a, value=summary_fields((0, 1, self.fsize[i].size, self.fsize[i].size * i.replication, 0), -1, -1))
                            for p in self.found(a.path, is_dir=False) for i in self.by_id(p))
            # A retry waits for the walk that the first copy of its request has begun.
            for p in self.found(a.path, is_dir=True):
                if a not in self.summary_walk:
                    self.active_walk <= row(a, fid=p.fid, totals=NO_TOTALS)
                if a in self.summary_walk or a not in self.walk_outcome:
                    self.withheld <= row(a)
        # The first visits do not wait for `allowed`, because a subclass may see their checks (`grants.py`).
        self.walk_visit <= (row(a, fid=p.fid, budget=pieces.WALK_PIECE) for a in self.attempt(op="summary") if a not in self.summary_walk
                            for p in self.found(a.path, is_dir=True))

    @rule
    def resume_a_walk(self) -> None:
        self.oldest_walk <= ((agg.argmin(w.session, (w.step, w.session, w.reqid)), agg.argmin(w.reqid, (w.step, w.session, w.reqid)))
                             for w in self.summary_walk)
        self.resumed_walk <= (row(w) for o in self.oldest_walk for w in self.summary_walk(o)
                              if w.step != self.step and not self.paused_visits)
        self.active_walk <= self.resumed_walk
        # A directory that was removed meanwhile is being cleared, so its totals would mean nothing.
        self.lookup <= ((w.path, parent_of(w.path), name_of(w.path)) for w in self.resumed_walk)
        self.walk_fault <= (row(w, code="ENOENT", result=()) for w in self.resumed_walk if not self.found(w.path, fid=w.fid))
        # Divide this tick's visits among the first directories of the frontier.
        self.frontier_page <= (row(w, directories=tuple(sorted((f.path, f.fid) for f in self.walk_frontier(session=w.session, reqid=w.reqid)
                                                               )[:pieces.WALK_PIECE + 1]))
                               for w in self.resumed_walk if w not in self.failed_walk)
        self.frontier_portions <= (row(p, pages=portions([(path, self._entries_to_visit(fid, u.op, u.who)) for path, fid in p.directories],
                                                         pieces.WALK_PIECE)) for p in self.frontier_page for u in [self._walker[p]])
        self.incomplete_walk <= (row(p) for p in self.frontier_page if len(p.directories) > len(self.frontier_portions[p].pages))
        self.frontier_portion <= (row(f, size=size, budget=budget) for p in self.frontier_portions for budget in [spare_budget(p.pages)]
                                  for path, size in p.pages for f in self.walk_frontier((p.session, p.reqid, path)))
        for f in self.frontier_portion:
            if self._is_guarded(f.fid, self._walker[f].op, self._walker[f].who):
                self.subdirectory_page <= row(f, entries=tuple(sorted((i.name, i.fid) for i in self.inode(parent=f.fid)
                                                                      if i.name > f.after)[:f.size + 1]))
            else:
                self.subdirectory_page <= row(f, entries=tuple(sorted((d.name, d.fid) for d in self.child_directory(parent=f.fid)
                                                                      if d.name > f.after)[:f.size + 1]))
        for p in self.subdirectory_page:
            self.walk_visit <= (row(p, path=join(p.path, name), fid=fid) for name, fid in p.entries[:p.size]
                                if (p.fid, name) in self.child_directory)
            self.walk_frontier <- row(p)
            if len(p.entries) > p.size:
                self.new_frontier <= row(p, after=p.entries[p.size - 1][0])

    @rule
    def visit_directories_of_walks(self) -> None:
        for v in self.walk_visit:
            entries = self._entries_to_visit(v.fid, self._walker[v].op, self._walker[v].who)
            if entries > v.budget:
                self.new_frontier <= row(v, after="")
            elif entries:
                self.walk_visit <= (row(v, path=join(v.path, d.name), fid=d.fid, budget=v.budget // entries - 1)
                                    for d in self.child_directory(parent=v.fid))
        self.visited_totals <= (row(v, totals=(agg.count(), agg.sum(c.n - c.directories - u.n), agg.sum(b.length - u.length),
                                               agg.sum(b.space), agg.sum(u.n)))
                                for v in self.walk_visit for c in [self.children[v.fid]] for b in [self.child_bytes[v.fid]]
                                for u in [self.unfinished_children[v.fid]])
        self.advanced_walk <= (row(w, totals=tuple(map(add, w.totals, self.visited_totals[w].totals))) for w in self.active_walk)

    @rule
    def _check_visits_of_walks(self) -> None:
        self._walker <= (row(b, who=b.session, time=self.now) for b in self.bound(op="summary"))
        self._walker <= (row(w, op="summary", who=w.session, time=self.now) for w in self.resumed_walk
                         if w.session != OWN and is_bound(w.session, self.superuser.user))
        for u in self._walker:
            for v in self.walk_visit(session=u.session, reqid=u.reqid):
                if v.fid in self.children:
                    self._tree_need <= row(u, path=v.path, fid=v.fid, access=self._ops.operations[u.op].below)
                if self._is_guarded(v.fid, u.op, u.who) and v not in self.new_frontier:
                    self._tree_need <= (row(u, path=join(v.path, i.name), fid=i.fid, access=OWNER) for i in self.inode(parent=v.fid))
            for p in self.subdirectory_page(session=u.session, reqid=u.reqid):
                if self._is_guarded(p.fid, u.op, u.who):
                    self._tree_need <= (row(u, path=join(p.path, name), fid=fid, access=OWNER) for name, fid in p.entries[:p.size])
        self.walk_denial <= (row(d) for d in self._tree_denial if self._walker(d, op=d.op) and d in self.active_walk)
        self.walk_fault <= (row(d, code="EACCES", result=(d.words,)) for d in self.walk_denial if d.session != OWN)

    @rule
    def end_or_suspend_walks(self) -> None:
        self.incomplete_walk <= (row(f) for f in self.new_frontier)
        self.walk_outcome <= (row(f, code=agg.min(f.code), result=agg.argmin(f.result, f.code)) for f in self.walk_fault)
        self.walk_outcome <= (row(w, code="", result=summary_fields(w.totals, self.limits[w].names, self.limits[w].space))
                              for w in self.advanced_walk
                              if w not in self.incomplete_walk and not self.walk_fault(session=w.session, reqid=w.reqid))
        self.summary_walk <+- (row(w, step=self.step) for w in self.advanced_walk if w not in self.walk_outcome)
        self.walk_frontier <+- (f for f in self.new_frontier if f in self.active_walk and f not in self.walk_outcome)
        for o in self.walk_outcome:
            if o in self.summary_walk:
                # This answer is no verdict, because a retry in the same tick may get a verdict of its own, such as a fault.
                self.response <~ (row(o, h, by=self.me) for h in self.held(session=o.session, reqid=o.reqid) if o not in self.verdict)
                self.held <- self.held(session=o.session, reqid=o.reqid)
                self.summary_walk <- row(o)
                self.walk_frontier <- self.walk_frontier(session=o.session, reqid=o.reqid)
            elif o.code:
                self.verdict <= o
            else:
                self.result <= row(o, value=o.result)
