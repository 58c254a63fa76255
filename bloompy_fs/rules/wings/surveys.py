"""Finds the *flawed* files for `fsck` and `short`: those with under-replicated chunks or damaged replicas, and those that are open.

A client asks for one page, sorted by path. But the NameNode knows the flaws by chunk, so it must look at all of them first.
That is a *survey*. It handles a piece of the flaws in each tick, and adds them up by path. The request is answered with the last piece.
A survey of several ticks stays for a while, so that the client's further pages need no survey of their own.

The file system may change during a survey. As in HDFS, the result is no snapshot.
"""

from bloompy import agg, loopback, row, rule, scratch, table
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.paths import ROOT, is_under, join
from bloompy_fs.rules.replication import Replication

SURVEY_PIECE = 500
"""How many flaws of each kind a survey handles in a tick."""
SURVEY_KEPT_S = 10.0
"""How long a finished survey waits for the request for its next page."""


class Surveys(Replication):
    """Answers each `flaw_query` with a `flaw_page`, in the same tick or in a later one.

    The column `survey` has the name of a survey. It is made from the request that began it, and from the number of that tick.
    """

    # A request for at most `limit` flawed files at or below the path `below`, starting after the path `after`.
    # `sought` is "all" for any flaw, "short" for under-replicated chunks, "lost" for missing ones, or "awaited" for `_awaited_chunk`.
    flaw_query = scratch("session, reqid -> sought, below, after, limit")
    # The page for such a request, with (path, short, lost, corrupt, writing) for each file.
    flaw_page = scratch("session, reqid -> sought, files")
    # The result that the operation makes of this page.
    flaw_answer = scratch("session, reqid -> value")

    # A survey that needs further ticks. It has got up to these keys of `short`, `damaged` and `open_file`, in the tick `step`.
    running_survey = table("session, reqid -> survey, sought, below, after, limit, last_chunk, last_replica, last_fid, step")
    # A finished survey of the files after the path `after`. It last gave out a page at the time `used`.
    kept_survey = table("survey -> session, sought, below, after, used")
    # A survey whose rows in `surveyed_file` must be deleted.
    spent_survey = table("survey")
    # A kept survey that becomes spent in this tick.
    outdated_survey = scratch("survey")
    # The flaws that a survey has found in a file so far. `is_sought` says whether the file belongs in the answer.
    surveyed_file = table("survey, path -> is_sought, short, lost, corrupt, writing")
    # Starts the next piece.
    survey_goes_on = loopback("step")

    # Has a row while running surveys, and the walks of `summaries.py`, must wait. `grants.py` fills it.
    paused_visits = scratch("why")
    # A survey that handles a piece in this tick.
    survey_step = scratch("session, reqid -> survey, sought, below, after, limit, last_chunk, last_replica, last_fid")
    # That piece, as tuples of the keys of `short`, `damaged` and `open_file`.
    survey_piece = scratch("session, reqid -> chunks, replicas, fids")
    # One problem of a file. `kind` is "short" (under-replicated), "lost" (missing), "corrupt" or "writing".
    flaw = scratch("session, reqid, fid, kind, chunk, node")
    # How many problems of each kind the piece has for a file.
    flawed = scratch("session, reqid, fid -> short, lost, corrupt, writing")
    # An inode whose path a survey needs, or a directory above it.
    up = scratch("fid -> parent, name")
    # The path of an inode in `up`.
    path_of = scratch("fid -> path")
    # The user of this request may not see this inode. `Permissions` fills it.
    veiled = scratch("session, reqid, fid")
    # A row for `surveyed_file` that includes the piece of this tick.
    survey_sum = scratch("survey, path -> is_sought, short, lost, corrupt, writing")
    # A survey whose last piece is in this tick.
    finished_survey = scratch("session, reqid -> survey, sought, below, after, limit")
    # A request for a further page of this kept survey.
    continued_survey = scratch("session, reqid -> survey")
    # A request that gets its page in this tick, from this survey.
    due_flaw_page = scratch("session, reqid -> survey, sought, after, limit")
    # A file that may be on that page.
    finding = scratch("session, reqid, path -> short, lost, corrupt, writing")
    # All these files, sorted by path.
    findings = scratch("session, reqid -> files", default=())

    @rule
    def schedule_surveys(self) -> None:
        # A retry waits for the survey of its first try.
        self.continued_survey <= (row(q, survey=agg.argmax(k.survey, k.used))
                                  for q in self.flaw_query if q.after and q not in self.running_survey
                                  for k in self.kept_survey(session=q.session, sought=q.sought, below=q.below) if k.after < q.after)
        for q in self.flaw_query:
            if q not in self.running_survey and q not in self.continued_survey:
                survey = f"{self.step} {q.reqid} {q.session}"
                if "access_check" not in self._ops.read:
                    self.survey_step <= row(q, survey=survey, last_chunk=-1, last_replica=("", -1), last_fid=-1)
                # If a subclass sees the checks of a survey, they must not depend on `allowed`. So the survey begins in the next tick.
                if "access_check" in self._ops.read:
                    self.running_survey <+ row(q, survey=survey, last_chunk=-1, last_replica=("", -1), last_fid=-1, step=self.step)
                    self.survey_goes_on <~ (self.step,)
        # The running surveys take turns. The timer only helps if a message is lost.
        longest_idle = (row(key=agg.min((s.step, s.session, s.reqid))) for m in self.survey_goes_on if not self.paused_visits
                        for s in self.running_survey)
        self.survey_step <= (row(self.running_survey[session, reqid]) for x in longest_idle for step, session, reqid in [x.key])
        self.survey_goes_on <~ ((self.step,) for m in self.survey_goes_on if self.running_survey or self.spent_survey)
        self.survey_goes_on <~ ((self.step,) for t in self.sweep if self.running_survey or self.spent_survey)

    @rule
    def advance_surveys(self) -> None:
        self.survey_piece <= (row(s, chunks=tuple(sorted(x.chunk for x in self.short if x.chunk > s.last_chunk)[:SURVEY_PIECE]),
                                  replicas=tuple(sorted((b.node, b.chunk) for b in self.damaged
                                                        if (b.node, b.chunk) > s.last_replica)[:SURVEY_PIECE]),
                                  fids=tuple(sorted(f.fid for f in self.open_file if f.fid > s.last_fid)[:SURVEY_PIECE]))
                              for s in self.survey_step)
        for p in self.survey_piece:
            for s in self.survey_step(p):
                if max(len(p.chunks), len(p.replicas), len(p.fids)) < SURVEY_PIECE:
                    self.finished_survey <= row(s)
                    self.running_survey <- row(s)
                else:
                    self.running_survey <+- row(s, step=self.step, last_chunk=max((s.last_chunk, *p.chunks)),
                                                last_replica=max((s.last_replica, *p.replicas)), last_fid=max((s.last_fid, *p.fids)))
                    self.survey_goes_on <~ (self.step,)

    @rule
    def look_for_flaws(self) -> None:
        for p in self.survey_piece:
            if self.survey_step(p, sought="awaited"):
                self.flaw <= (row(p, a, kind="writing", node="") for fid in p.fids for a in self._awaited_chunk(fid=fid))
            else:
                self.flaw <= (row(p, self.owner[chunk], kind="short", node="") for chunk in p.chunks)
                self.flaw <= (row(p, self.owner[chunk], kind="lost", node="") for chunk in p.chunks if chunk in self.lost)
            if self.survey_step(p, sought="all"):
                self.flaw <= (row(p, self.owner[chunk], kind="corrupt", node=node) for node, chunk in p.replicas)
                self.flaw <= (row(p, fid=fid, kind="writing", chunk=0, node="") for fid in p.fids)
        self.flawed <= (row(f, short=agg.sum(f.kind == "short"), lost=agg.sum(f.kind == "lost"), corrupt=agg.sum(f.kind == "corrupt"),
                            writing=agg.any(f.kind == "writing")) for f in self.flaw)
        # Compute the paths of these files alone: collect their ancestors, and then join the names from the root down.
        self.up <= (row(self.by_id[f]) for f in self.flawed)
        self.up <= (row(self.by_id[u.parent]) for u in self.up)
        self.path_of <= (row(u, path="/") for u in self.up(ROOT))
        self.path_of <= (row(u, path=join(d.path, u.name)) for d in self.path_of for u in self.up(parent=d.fid))

    @rule
    def add_up_flaws(self) -> None:
        # Keep the files that the user may see and has asked for. Earlier pieces may have had other chunks of the same file.
        files = (row(f, s, path=p.path)
                 for f in self.flawed if f not in self.veiled for s in self.survey_step(f) for p in self.path_of(f)
                 if p.path > s.after and (p.path == s.below or is_under(p.path, s.below)))
        for f in files:
            if f not in self.surveyed_file:
                self.survey_sum <= row(f, is_sought=f.sought != "lost" or f.lost > 0)
            self.survey_sum <= ((f.survey, f.path, e.is_sought or f.lost > 0, e.short + f.short, e.lost + f.lost, e.corrupt + f.corrupt,
                                 e.writing or f.writing) for e in self.surveyed_file(f))
        # A survey of one tick stores nothing.
        self.surveyed_file <+- (x for s in self.survey_step if s in self.running_survey or s not in self.finished_survey
                                for x in self.survey_sum(survey=s.survey))

    @rule
    def answer_from_surveys(self) -> None:
        self.due_flaw_page <= (row(s) for s in self.finished_survey)
        self.due_flaw_page <= (row(q, c) for c in self.continued_survey for q in self.flaw_query(c))
        stored = (row(d, path=path) for d in self.due_flaw_page
                  for path in sorted(f.path for f in self.surveyed_file(survey=d.survey, is_sought=True) if f.path > d.after)[:d.limit])
        self.finding <= (row(d, f) for d in stored if d not in self.survey_sum for f in self.surveyed_file(d))
        self.finding <= (row(d, f) for d in self.due_flaw_page for f in self.survey_sum(survey=d.survey, is_sought=True))
        self.findings <= (row(f, files=agg.collect((f.path, f.short, f.lost, f.corrupt, f.writing))) for f in self.finding)
        self.flaw_page <= (row(d, files=self.findings[d].files[:d.limit]) for d in self.due_flaw_page)
        self.withheld <= (row(q) for q in self.flaw_query if q not in self.due_flaw_page)
        for a in self.flaw_answer:
            if a in self.flaw_query:
                self.result <= a
            else:
                # A late answer gets no verdict, which could conflict with that of another request with the same number.
                for h in self.held(session=a.session, reqid=a.reqid):
                    self.response <~ row(h, by=self.me, code="", result=a.value)
                    self.held <- h

    @rule
    def keep_and_drop_surveys(self) -> None:
        self.kept_survey <+ (row(s, used=self.now) for s in self.finished_survey if s in self.running_survey)
        self.kept_survey <+- (row(k, used=self.now) for c in self.continued_survey for k in self.kept_survey(survey=c.survey)
                              if k not in self.outdated_survey)
        # A client that begins a new survey must not get further pages from its old one.
        self.outdated_survey <= (row(k) for t in self.sweep for k in self.kept_survey
                                 if running_s(self._own_stalls[()], k.used, t.time) > SURVEY_KEPT_S)
        self.outdated_survey <= (row(k) for s in self.survey_step
                                 for k in self.kept_survey(session=s.session, sought=s.sought, below=s.below))
        self.kept_survey <- self.outdated_survey
        self.spent_survey <+ self.outdated_survey
        first = (row(survey=agg.min(s.survey)) for m in self.survey_goes_on for s in self.spent_survey)
        lanes = (row(s, is_sought=is_sought) for s in first for is_sought in (True, False))
        dropped = (row(x, path=path) for x in lanes
                   for path in sorted(f.path for f in self.surveyed_file(survey=x.survey, is_sought=x.is_sought))[:SURVEY_PIECE])
        self.surveyed_file <- (row(d) for d in dropped)
        self.spent_survey <- (s for s in first if not any(d.survey == s.survey for d in dropped))
