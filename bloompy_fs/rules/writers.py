"""Leases: each file has at most one writer (GFS, SOSP 2003, section 3.1; HDFS, MSST 2010, section III.A).

A client that opens a file for writing gets a lease number, and sends it with each request for that file. Each such request renews the
lease. An idle writer renews it with the operation `tend`.

If the writer is silent for `soft_limit_s`, another writer may take the file over (lease recovery). After `hard_limit_s`, the NameNode
closes the file. In both cases the file keeps what was committed, and the old writer gets EBADF if it returns.
The bloompy client commits each flush, so it loses no flushed data. An HDFS client does not commit its flushes, so its file may first need a
recovery at the DataNodes (`wings/recovery.py`).

The leader measures silence by counting timer events. It does not compare times, because a clock may be set, or the whole cluster may be
paused. It skips an event if it has stalled for most of the time since the last one, and a new leader counts from zero.
The leader ends a lease through a log entry that names the lease number.
So all replicas end the same lease, and a newer lease on the file is not affected.

The operation `begin` creates an *unfinished* file, which only its writer can see until it renames the file. Such a file has an implicit
lease, whose number is the id of the file. If the writer dies before the rename, the NameNode removes the file.
"""

from bloompy import agg, param, periodic, row, rule, scratch, table
from bloompy_fs.common.argument_types import ChunkSize, Permission, ReplicaCount
from bloompy_fs.common.declarations import per_file, read, write
from bloompy_fs.common.internal_proposals import FORSAKE, LAPSE
from bloompy_fs.common.operations import FIELDS, FILE, LEASED, MADE, NONE, NOTHING, Route
from bloompy_fs.common.own_stalls import running_s, stalled_s
from bloompy_fs.common.permissions import LEASE, WRITE, WRITE_PARENT
from bloompy_fs.rules import pieces
from bloompy_fs.rules.namespace import Namespace
from bloompy_fs.rules.safemode import SafeMode

OF_WRITERS = frozenset({"addchunk", "commit", "abandon", "tend", "close", "rename", "give", "rm"})
"""The operations that work on an unfinished file even if the request does not name its lease."""


class Writers(Namespace, SafeMode):
    """The operations `begin`, `tend`, `close` and `recover`, and the expiry of leases."""

    # A request to create an unfinished file.
    to_begin = write(NOTHING, needs=WRITE_PARENT, replication=ReplicaCount, permission=Permission, chunk_size=ChunkSize, optional=MADE,
                     returns=FIELDS, route=Route.PARENT, columns="index, path, replication, chunk_size, time")
    # A request of a writer to close its file.
    to_close = write(FILE, needs=LEASE, lease=int, returns=None, columns="path")
    # A request to take the lease away from the writer of a file, and to close the file. It returns () if the file is closed
    # now, or else the lease number of its recovery.
    to_recover = write(FILE, needs=WRITE, returns=FIELDS, columns="index, path")
    # A request of a writer to renew its lease. It returns (chunk, is_committed) for each chunk that the writer should give up.
    # With `finished`, the writer promises that this chunk will not grow any more.
    to_tend = read(FILE, needs=LEASE, optional={**LEASED, "finished": NONE}, returns=FIELDS, columns="path, finished")

    # Another writer may take over a file whose writer has been silent for this time.
    soft_limit_s = param(60.0)
    # The NameNode closes a file whose writer has been silent for this time.
    hard_limit_s = param(3_600.0)
    # The NameNode removes an unfinished file whose writer has been silent for this time.
    unfinished_s = param(3_600.0)
    # How often the leader checks these three limits.
    tend_s = param(10.0)
    # The timer for that check.
    tending = periodic(tend_s)

    # The session `holder` may write to this file, under the lease `number`.
    lease = per_file("fid: int -> number: int, holder: str")
    # The leader has heard nothing from the writer of this file for `looks` checks in a row.
    quiet = table("fid: int -> looks: int", default=0)
    # When the last check of the leases was due.
    _last_lease_check = table("-> time: float", default=0.0)

    # A check of the leases is due in this tick.
    __lease_check_due = scratch("time")
    # A check takes a tick for each piece of the open files. This tick takes those with ids above `after`.
    lease_check = scratch("-> after")
    # The ids of these files, in ascending order.
    lease_check_page = scratch("-> fids")
    # One of these files.
    checked_open_file = scratch("fid")
    # The number of the current lease of a file, including the implicit lease of an unfinished file; 0: it has none.
    holding = scratch("fid -> number", default=0)
    # A request acts as the writer of this file, and names this lease; 0: it names none.
    working = scratch("session, reqid -> fid, lease")
    # A request needs this file to have no writer. `silent` is the number of an expired lease that the request may take over, or 0.
    wanting = scratch("session, reqid, fid -> silent")
    # The writer of this file has shown in this tick that it is alive.
    tended = scratch("fid")
    # The lease of this file has passed the soft limit, so another writer may take it over.
    recoverable = scratch("fid")
    # The leader finds in this tick that this lease has passed the hard limit.
    overdue = scratch("fid -> number")
    # DataNodes may have acknowledged bytes of this file that are not committed, so it cannot be closed at once. `Recovery` fills it.
    needs_recovery = scratch("fid")
    # The lease of this file must not expire now, however long its writer is silent. `Upgrading` fills it.
    kept_open = scratch("fid: int")
    # A log entry of this tick ends the writing of this file, because its writer is silent. The file has no row in `lease`.
    forsaken = scratch("fid")
    # The log entry `index` asks to close this file. `index` is 0 if the entry cannot begin a recovery. `takes_lease` says that the entry
    # is meant for a writer that is gone.
    _closing = scratch("fid, index, takes_lease")
    # Such a file cannot be closed yet, because it has an open chunk. `OpenChunks` fills it.
    _left_open = scratch("fid")
    # This file is closed in this tick.
    closed = scratch("fid")

    @rule
    def open(self) -> None:
        # `begin` is a `create` that also marks the file as unfinished.
        self.to_create <= self.to_begin
        self.unfinished <+ ((b.index,) for b in self.to_begin if b in self.allowed)
        # `create` grants a lease if the client asks for one. Its number is the log index, unless the client has chosen a number.
        self.lease <+ ((a.index, self._ops.argument("lease_no", a.op, a.args) or a.index, a.session)
                       for a in self.allowed(op="create") if self._ops.argument("lease", a.op, a.args))
        # A file is open as long as it has a lease, explicit or implicit.
        self.holding <= (row(x) for x in self.lease)
        self.holding <= (row(u, number=u.fid) for u in self.unfinished)
        self.open_file <= (row(h) for h in self.holding)

    @rule
    def faults_of_writers(self) -> None:
        # An `append` without a lease is not a request of the present writer: it asks for a new lease, and appears in `wanting`.
        self.working <= (row(a, fid=self.found[a].fid, lease=lease) for a in self.attempt if a.op in self._ops.under_lease
                         for lease in [self._ops.argument("lease", a.op, a.args)] if lease or a.op != "append")
        # EBADF: the request names a lease that has ended. This shuts out a writer that has lost its file.
        self.fault <= (row(w, order=5, code="EBADF") for w in self.working if w.lease and w.lease != self.holding[w].number)
        # ETXTBSY: the request names no lease, but the file has one. An unfinished file has no row in `lease`, so clients that know nothing
        # of leases can still write it.
        self.fault <= (row(w, order=5, code="ETXTBSY") for w in self.working if not w.lease and w in self.lease)
        # ETXTBSY: the request needs a file without a writer, but the file has a lease. The exception is an expired lease that the request
        # may take over.
        self.fault <= (row(w, order=5, code="ETXTBSY") for w in self.wanting if self.holding[w].number not in (0, w.silent))

    @rule
    def hide(self) -> None:
        # An unfinished file seems not to exist, unless the request names its implicit lease or is in `OF_WRITERS`.
        self.fault <= (row(a, order=3, code="ENOENT") for a in self.attempt if a.op in self._ops.on_existing and a.op not in OF_WRITERS
                       for p in self.found(a.path) if p in self.unfinished and self._ops.argument("lease", a.op, a.args, 0) != p.fid)

    @rule
    def close(self) -> None:
        # The writer or `recover` closes a file at once, unless the DataNodes must first be asked for its length.
        self._closing <= (row(a, self.found[c], takes_lease=False) for c in self.to_close for a in self.allowed(c))
        self._closing <= (row(r, self.found[r], takes_lease=True) for r in self.to_recover if r in self.allowed)
        self.closed <= (row(c) for c in self._closing if c not in self._left_open)
        self.result <= (row(r, value=()) for r in self.to_recover if r in self.allowed and self.found[r] not in self._left_open)
        # Renaming an unfinished file gives it its final name, which closes it. Its writer has committed each flush.
        self.closed <= (u for r in self.to_rename if r in self.allowed for p in self.found(r) for u in self.unfinished(p))
        self.unfinished <- (row(self.found[r]) for r in self.to_rename if r in self.allowed)
        # A lease ends when its file is closed.
        self.lease <- self.closed
        # A file that is removed is no longer unfinished.
        self.unfinished <- self.removed

    @rule
    def move(self) -> None:
        """This method remains for subclasses that name it. `per_file` generates the rules by which a lease follows its file."""

    @rule
    def page_through_open_files(self) -> None:
        # A check counts as `tend_s` of silence. So after a stall, it waits until the NameNode has had the time to read the renewals.
        self.__lease_check_due <= (row(t) for t in self.tending
                                   if not stalled_s(self._own_stalls[()], self._last_lease_check.time, t.time)
                                   or running_s(self._own_stalls[()], self._last_lease_check.time, t.time) >= self.tend_s / 2)
        self._last_lease_check <+- self.__lease_check_due
        # If the timer fires during a check, that check goes on. A skipped check only makes the leases last longer.
        self.lease_check <= (0 for t in self.__lease_check_due if self.open_file and LAPSE not in self.continued_work)
        self.lease_check <= (c.after for c in self.continued_work(LAPSE))
        self.lease_check_page <= ((tuple(sorted(o.fid for o in self.open_file if o.fid > c.after)[:pieces.PIECE]),)
                                  for c in self.lease_check)
        self.checked_open_file <= (fid for p in self.lease_check_page for fid in p.fids)
        self.continued_work <+ ((LAPSE, p.fids[-1]) for p in self.lease_check_page if len(p.fids) == pieces.PIECE)

    @rule
    def tend(self) -> None:
        # Each successful request of a writer shows that the writer is alive.
        self.tended <= (row(w) for w in self.working if w in self.allowed)
        self.tended <= (row(w) for w in self.wanting if w in self.allowed)
        # A renewal counts as soon as it arrives, because a leader whose followers stall can't answer it.
        self.tended <= (row(x) for r in self.fresh(op="tend") for x in self.lease(number=self._ops.argument("lease", r.op, r.args))
                        if x.holder == r.session)
        # At each check, the leader increments the count of every open file whose writer was silent in this tick.
        # A request of the writer resets the count.
        self.quiet <+- (row(o, looks=self.quiet[o].looks + 1) for o in self.checked_open_file if self.leads and o not in self.tended)
        self.quiet <- self.tended
        # The count is also dropped when the file is closed, or when this NameNode no longer leads.
        self.quiet <- (q for q in self.quiet if q not in self.open_file)
        self.quiet <- (q for o in self.checked_open_file if not self.leads for q in self.quiet(o))

    @rule
    def find_recoverable_files(self) -> None:
        # `Upgrading` adds the test of `kept_open`. No rule fills that scratch here, so reading it would recompute this view in every tick.
        self.recoverable <= (row(q) for q in self.quiet if q.looks * self.tend_s > self.soft_limit_s)

    @rule
    def give_up(self) -> None:
        # At the hard limit, the leader proposes to end the leases. Files that need a recovery are left to `wings/recovery.py`.
        self.overdue <= (row(x) for o in self.checked_open_file for q in self.quiet(o) for x in self.lease(q) if q not in self.kept_open
                         if self.leads and not self.readonly and q.looks * self.tend_s > self.hard_limit_s)
        self.proposal <= ((LAPSE, self.step, 0, LAPSE, "/", agg.collect(x.number)) for x in self.overdue if x not in self.needs_recovery)
        # The entry names leases, not files. So if a new writer has opened the file since the proposal, the file stays open.
        self._closing <= (row(x, index=0, takes_lease=True)
                          for d in self.decree(op=LAPSE) for number in d.args for x in self.lease(number=number))
        # After `unfinished_s`, the leader proposes to give up the open files that have no row in `lease`. Unfinished files are removed.
        self.proposal <= ((FORSAKE, self.step, 0, FORSAKE, "/", agg.collect(q.fid)) for o in self.checked_open_file for q in self.quiet(o)
                          if self.leads and not self.readonly and q.looks * self.tend_s >= self.unfinished_s and q not in self.lease)
        self.forsaken <= ((fid,) for d in self.decree(op=FORSAKE) for fid in d.args if fid not in self.lease)
        self.removed <= (f for f in self.forsaken if f in self.unfinished)
        # Any other file in `forsaken` is only closed, which drops its uncommitted chunks.
        self.closed <= (f for f in self.forsaken if f not in self.unfinished)
