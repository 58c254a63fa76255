"""The rules by which each call of an operation takes effect at most once.

A call is (since, caller, no): when it began by the client's clock, who makes it, and its number. A caller begins a call only when the one
before has its answer, so the service needs only the last call of each caller. It stores that *record* in the same tick as the call's
effects, and answers each copy of the request from it.

Records can't stay forever. The *horizon* is the latest time of any record that is gone, and a caller without a record must begin after
it (Liskov, Shrira and Wroclawski, "Efficient at-most-once messages based on synchronized clocks", 1991). A wrong clock can therefore get
a call refused, but never repeated. No timer is involved: calls themselves set off the *sweeps* that remove records.

`operation_rules.py` fills the inputs of these classes.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloompy import agg
from bloompy.language.compiler.rule_decorators import rule
from bloompy.language.declarations import channel, interface, scratch, table
from bloompy.program import Bloom
from bloompy.runtime.services.protocol import ERASED, FORGOTTEN, FULL, RESPONSE_SCHEMA, WITHDRAWN

KEEP_S = 1200.0
"""A record stays for at least this long after its call, unless there are too many."""
MAX_RECORDS = 50_000
"""A sweep leaves at most this many records."""
MAX_RESULT_BYTES = 16_000_000
"""A sweep leaves large results of at most this size in all."""
SWEEP_BYTES = 8_000_000
"""A sweep is due when the records have grown by this much."""
ROW_BYTES = 500
"""The size that we assume for a row without large values."""
SMALL_BYTES = 200
"""The name of a caller may have this length, and `ROW_BYTES` also covers a result of this size."""
AHEAD_S = 10.0
"""A record that is further in the future comes from a wrong clock. It stays, since it would move the horizon past all right clocks."""
MAX_AHEAD = 10_000
"""With more such records, a new caller must have a right clock."""
_LONG_AGO = -1e18

WAITING = "waiting"
"""The status in the record of a call that has no answer yet."""
PATIENCE_S = 6.0
"""A call stops waiting if its caller hasn't repeated it for this long."""
MAX_WAITING_BYTES = 8_000_000
"""The calls that wait have at most this size in all."""


def sweep_of(records: Sequence[tuple[float, int, str]], now: float) -> tuple[float, float, bool]:
    """Decide on records, given as (time, size of the result, caller).

    Returns:
        the time up to which records must go, the time up to which large results must go, and whether too many records are ahead.
    """
    newest_first = sorted(records, reverse=True)
    times = [at for at, _, _ in newest_first if at <= now + AHEAD_S]
    forgotten = (at for count, at in enumerate(times) if count >= MAX_RECORDS or at < now - KEEP_S)
    erased_upto = _LONG_AGO
    room_bytes = MAX_RESULT_BYTES
    for at, size_bytes, _ in newest_first:
        room_bytes -= size_bytes if size_bytes > SMALL_BYTES else 0
        if room_bytes < 0:
            erased_upto = at
            break
    return next(forgotten, _LONG_AGO), erased_upto, len(records) - len(times) > MAX_AHEAD


class CallRecords(Bloom):
    """Admits each call once, and repeats its answer."""

    # A request has arrived. Only the operations that can have an effect need records.
    arrived = interface.input("caller, no, client -> since, operation")
    # The call is new, so its operation runs in this tick. `at` is its time, which is never before `since`.
    admitted = interface.output("caller, no -> at")
    # The operation has answered a call in this tick.
    outcome = interface.input("caller, no -> operation, status, data")
    # The answer to a client's request.
    response = channel(RESPONSE_SCHEMA)

    # The last call of a caller, and its answer.
    call_record = table("caller: str -> no: int, at: float, operation: str, status: str, data: bytes", default=(0, 0.0, "", "", b""))
    # A call that began at this time or earlier may have lost its record.
    horizon = table("-> at: float, refuses_ahead: bool", default=(_LONG_AGO, False))
    # The records have grown by at most this much since the last sweep.
    growth = table("-> size_bytes: int, swept_at: float", default=(0, 0.0))

    # This tick stores a record.
    written = scratch(call_record.schema)
    # This tick adds so much to the records.
    grown = scratch("-> size_bytes", default=0)
    # This tick sweeps.
    sweeps = scratch("-> now")
    # The sweep considers all these records, in the form that `sweep_of` takes.
    surveyed = scratch("-> records")
    # The result of `sweep_of`.
    sweep = scratch("-> forgets_upto, erases_upto, refuses_ahead")
    # No sweep may touch this caller's record.
    pinned = scratch("caller")

    @rule
    def admit(self) -> None:
        """Let a call run if it follows its caller's record, or if its caller can't have had one."""
        self.admitted <= (
            (a.caller, a.no, max(a.since, self.now))
            for a in self.arrived
            if a.no > self.call_record[a.caller].no
            if a.caller in self.call_record
            or (
                a.since > self.horizon.at
                and len(a.caller) <= SMALL_BYTES
                and not (self.horizon.refuses_ahead and a.since > self.now + AHEAD_S)
            )
        )
        self.written <= (
            (a.caller, a.no, a.at, o.operation, o.status, o.data) for a in self.admitted for o in self.outcome(caller=a.caller, no=a.no)
        )
        self.call_record <+- self.written

    @rule
    def respond(self) -> None:
        """Send the answer of a new call, or the recorded one. A copy of an earlier call gets none, since its caller has had it."""
        for a in self.arrived:
            for w in self.written(caller=a.caller, no=a.no):
                if w.status != WAITING:
                    self.response <~ (a.client, a.caller, a.no, w.operation, w.status, w.data)
            for r in self.call_record(caller=a.caller, no=a.no):
                if r.status != WAITING:
                    self.response <~ (a.client, a.caller, a.no, r.operation, r.status, r.data)
            if a.caller not in self.call_record and (a.caller, a.no) not in self.admitted:
                self.response <~ (a.client, a.caller, a.no, a.operation, FORGOTTEN, repr(self.horizon.at).encode())

    @rule
    def count_growth(self) -> None:
        """Start a sweep when the records have grown, or the last one was long ago. The usual call changes nothing here."""
        self.grown <= (
            (agg.sum(ROW_BYTES + len(w.data)),) for w in self.written if w.caller not in self.call_record or len(w.data) > SMALL_BYTES
        )
        self.sweeps <= (
            (self.now,) for _ in self.written if self.growth.size_bytes > SWEEP_BYTES or abs(self.now - self.growth.swept_at) > KEEP_S / 2
        )
        self.growth <+- ((self.growth.size_bytes + g.size_bytes, self.growth.swept_at) for g in self.grown if not self.sweeps)
        self.growth <+- ((self.grown.size_bytes, s.now) for s in self.sweeps)

    @rule
    def forget(self) -> None:
        """Remove the oldest records, and move the horizon past them. Of a large result, remove only the data."""
        self.surveyed <= ((agg.collect((r.at, len(r.data), r.caller)),) for _ in self.sweeps for r in self.call_record)
        self.sweep <= ((*sweep_of(s.records, self.now),) for s in self.surveyed)
        for s in self.sweep:
            self.horizon <+- (max(self.horizon.at, s.forgets_upto), s.refuses_ahead)
            for r in self.call_record:
                if r.caller not in self.written and r.caller not in self.pinned:
                    if r.at <= s.forgets_upto:
                        self.call_record <- r
                    elif r.at <= s.erases_upto and len(r.data) > SMALL_BYTES:
                        self.call_record <+- (r.caller, r.no, r.at, r.operation, ERASED, b"")


class WaitingCalls(CallRecords):
    """Also keeps the calls that a rule will answer in a later tick. Their callers repeat them, to show that they are still there."""

    # A request of an operation that waits has arrived. `arguments` has them packed.
    patient = interface.input("caller, no, client -> operation, arguments, withdraws")
    # A rule answers such a call in this tick.
    decided = interface.input("caller, no -> status, data")
    # The call has run, has no answer, and its caller waits.
    waiting = interface.output("caller, no -> at, operation, arguments")

    # The caller has recently repeated this call, from this address.
    waiter = table("caller: str, no: int -> client: str, arguments: bytes", ttl_s=PATIENCE_S)

    # This tick has a request or an answer for a call that has run, and had no answer before.
    unanswered = scratch("caller, no -> at, operation")
    # This tick gives the call its answer.
    ended = scratch("caller, no -> status, data")
    # The size of all calls that wait.
    waiting_size = scratch("-> size_bytes", default=0)

    @rule
    def wait(self) -> None:
        """Keep a call while its caller repeats it. One that comes back after a pause gets its old place, and doesn't run again."""
        for calls in (self.patient, self.decided):
            for c in calls:
                self.unanswered <= ((r.caller, r.no, r.at, r.operation) for r in self.call_record(caller=c.caller, no=c.no, status=WAITING))
        for p in self.patient:
            for a in self.admitted(caller=p.caller, no=p.no):
                self.unanswered <= (a.caller, a.no, a.at, p.operation)
                if (p.caller, p.no) not in self.ended:
                    self.written <= (a.caller, a.no, a.at, p.operation, WAITING, b"")
            if (p.caller, p.no) in self.unanswered and (p.caller, p.no) not in self.ended:
                self.waiter <+- (p.caller, p.no, p.client, p.arguments)
        for w in self.waiter:
            self.pinned <= (w.caller,)
            for r in self.call_record(caller=w.caller, no=w.no, status=WAITING):
                self.waiting <= (w.caller, w.no, r.at, r.operation, w.arguments)

    @rule
    def end_waits(self) -> None:
        """End a call with a rule's answer, or else because its caller withdraws it, or because it has no room to wait."""
        self.waiting_size <= ((agg.sum(2 * ROW_BYTES + len(w.arguments)),) for w in self.waiter)
        self.ended <= (d for d in self.decided if (d.caller, d.no) in self.unanswered)
        for p in self.patient:
            if (p.caller, p.no) in self.unanswered and (p.caller, p.no) not in self.decided:
                if p.withdraws:
                    self.ended <= (p.caller, p.no, WITHDRAWN, b"")
                elif (p.caller, p.no) not in self.waiter and self.waiting_size.size_bytes + len(p.arguments) > MAX_WAITING_BYTES:
                    self.ended <= (p.caller, p.no, FULL, b"")
        for e in self.ended:
            for u in self.unanswered(caller=e.caller, no=e.no):
                self.written <= (e.caller, e.no, max(u.at, self.now), u.operation, e.status, e.data)
                for w in self.waiter(caller=e.caller, no=e.no):
                    self.response <~ (w.client, e.caller, e.no, u.operation, e.status, e.data)
                    self.waiter <- w
