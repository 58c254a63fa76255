"""For a user's subclass, each log entry that its rules watch is applied in a tick of its own.

`Sessions.order` lets writes to unrelated paths share a tick. But a user's rules may relate any two writes, for example through a counter.
So a *solo entry* waits for all earlier entries, and all later entries wait for it. It then sees the same state at every replica.
The entries between two solo entries still share their ticks. `common/subclassing/watched_operations.py` says which operations are watched.

Many entries may wait for their turn. `queue` gets only those up to the first solo entry, and of the waiting ones only the front
(`backlog.py`). That hides no conflict, because an entry only ever waits for an earlier one.
"""

from math import inf
from typing import ClassVar

from bloompy import agg, rule, scratch
from bloompy.language.declarations.hooks import Hook
from bloompy_fs.rules.wings.backlog import Backlog


class Turns(Backlog):
    """Fills `queue` and `waiting` in place of `Sessions.order`. bloompy's own classes drop these rules."""

    # With None, the writes that a subclass watches get a tick of their own. With True, all writes do. With False, none does.
    ONE_WRITE_PER_TICK: ClassVar[Hook[bool | None]] = None
    # A subclass that only checks bloompy's own rules sets this to False, and so runs the same rules as the plain class.
    __takes_turns__ = True

    # Has a row while other replicas may still let watched writes share a tick, so that this one must do the same.
    before_turns = scratch("feature")
    # Has a row while an entry may have to wait for a later one, such as the decision of a transaction.
    # `Transactions` then adds all entries to `queue` that may be able to go on.
    queue_may_stall = scratch("why")
    # An entry that waits for a later one, even if it is not `blocked` (see `several/cues.py`).
    uncued_entry = scratch("index")
    # The earliest entry in `waiting` whose operation needs a tick of its own.
    first_waiting_solo = scratch("-> index")
    # No entry after this index is applied in this tick.
    queue_bound = scratch("index")
    # The lowest of these bounds.
    least_queue_bound = scratch("-> index", default=inf)
    # An entry that needs a tick of its own. It is in `queue`, or is the first such entry in `waiting`.
    solo_entry = scratch("index")
    # The earliest of them.
    first_solo_entry = scratch("-> index", default=inf)
    # The earliest entry in `queue` that is not blocked.
    first_unblocked_entry = scratch("-> index")
    # An entry whose turn has come. `mistakes.py` makes it a decree.
    due_entry = scratch("index -> session, reqid, acked, op, path, args, time")

    @rule
    def queue_up_to_the_first_solo_entry(self) -> None:
        if self._ops.takes_turns:
            # This view reads only a table, so it follows its changes, and never scans it.
            self.first_waiting_solo <= (agg.min(w.index) for w in self.waiting if w.op not in self._ops.sharing_ticks)
            self.queue_bound <= (s.index for s in self.first_waiting_solo if not self.before_turns)
            self.queue_bound <= (d.index for d in self.decided if d.op not in self._ops.sharing_ticks and not self.before_turns)
            self.least_queue_bound <= (agg.min(b.index) for b in self.queue_bound if not self.queue_may_stall)
            self.queue <= (d for d in self.decided if d.index <= self.least_queue_bound.index)
            self.queue <= (f for f in self.front_entry if f.index <= self.least_queue_bound.index)

    @rule
    def apply_entries_in_turn(self) -> None:
        if self._ops.takes_turns:
            self.solo_entry <= (q.index for q in self.queue if q.op not in self._ops.sharing_ticks and not self.before_turns)
            self.solo_entry <= (s.index for f in self.wanted_front for s in self.first_waiting_solo if not self.before_turns)
            self.first_solo_entry <= (agg.min(s.index) for s in self.solo_entry)
            self.due_entry <= (q for q in self.queue if q.index < self.first_solo_entry.index and q not in self.blocked
                               and q not in self.uncued_entry and q not in self.delayed_entry)
            # If a lock blocks the first solo entry, later entries must pass it. They do so one by one, and so in one order at all replicas.
            self.first_unblocked_entry <= (agg.min(q.index) for s in self.first_solo_entry for q in self.queue
                                           if q not in self.blocked and q not in self.uncued_entry)
            # They do not pass a delayed entry, which another replica may apply at once.
            self.due_entry <= (q for f in self.first_unblocked_entry for q in self.queue(f.index) if q not in self.delayed_entry)
            self.waiting <+ (d for d in self.decided if d.index not in self.decree)
