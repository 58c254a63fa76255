"""If a rule of a user's subclass fails for a request, only that request fails. Its client gets the error, and nothing changes.

A tick that fails is rolled back. The node then looks for the cause by filling `blamed_work` (see `bloompy.runtime.ticks.blame`):

1. It runs the same input while all entries and reads wait. If that fails too, a message is at fault, and becomes a dead letter.
2. It tries the reads one by one.
3. It tries the next entry alone.

If one of the last two steps fails, the node repeats it with the error. These rules then answer the request without attempting it, so
no rule of the user sees it. Replicas must agree that an entry has failed, so their log decides that (`several/replicated.py`).
"""

from bloompy import agg, interface, row, rule, scratch, table
from bloompy_fs.common.extension_checks import FAILED_EARLIER, RULE_FAILED, failure_words, request_in
from bloompy_fs.common.internal_proposals import FAILED, OWN_SESSIONS
from bloompy_fs.rules.wings.turns import Turns


class Mistakes(Turns):
    """Holds back, tries and fails requests as the node asks. bloompy's own classes drop these rules."""

    # The "read" that this tick tries or fails, or the "entry" that it fails. The node makes the dead letter from it.
    suspect_work = interface.output("what -> request: tuple")
    # A read that could have been answered, but waits while the node looks for the cause of a failure.
    postponed_read = table("session: str, reqid: int -> op: str, path: str, args: tuple")
    # The reads in `answerable_read` and in `postponed_read`.
    due_read = scratch("session, reqid -> op, path, args")
    # The one of them that this tick tries alone.
    suspect_read = scratch("session, reqid -> op, path, args")
    # A log entry that ends with this error. All replicas store the text `stored_error`.
    failed_entry = scratch("index -> session, reqid, acked, op, path, args, time, error, stored_error")
    # Such an entry, if it is a client's write that has no answer yet.
    blamed_write = scratch("session, reqid -> error, stored_error")
    # The number of the last dead letter that these rules have seen.
    last_dead_letter = table("-> no: int", default=0)
    # A later dead letter.
    new_dead_letter = scratch("no -> channel, row, error")
    # The request in such a letter. It has failed on arrival, for example in the method `rewritten`.
    dead_request = scratch("client, session, reqid, error")

    @rule
    def apply_or_fail_entries(self) -> None:
        if self._ops.takes_turns:
            # If a subclass redirects paths, `redirects.py` passes on the writes and the reads.
            self.decree <= (row(e, args=self._ops.as_logged(e.op, e.args)) for e in self.due_entry if "entry" not in self.blamed_work
                            if e.op not in self._ops.resolved_writes)
            # Only an entry that is alone in its tick can be blamed. Step 1 has put it into `waiting`.
            self.solo_entry <= (q.index for b in self.blamed_work("reads") for q in self.queue if q.index in self.waiting)
            # "trouble" is an error that other replicas may not have, such as an OSError. Even the text of any other error may differ.
            for b in self.blamed_work:
                if b.error and (b.what == "entry" or (b.what == "trouble" and not self.has_members())):
                    for e in self.due_entry:
                        if e.index in self.waiting:
                            self.failed_entry <= row(e, error=b.error, stored_error=FAILED_EARLIER if self.has_members() else b.error)
                            self.suspect_work <= ("entry", (e.session, e.reqid, e.op, e.path, e.args))

    @rule
    def answer_failed_entries(self) -> None:
        if self._ops.takes_turns:
            # No rule knows this operation. So the decree only leaves the queue, and updates its session.
            self.decree <= (row(f, op=FAILED, args=()) for f in self.failed_entry)
            self.blamed_write <= (row(f) for f in self.failed_entry
                                  if f.session not in OWN_SESSIONS and f not in self.answered and f not in self.stale)
            self.verdict <= (row(f, code=RULE_FAILED, result=(failure_words(f.error),)) for f in self.blamed_write)
            self.answered <+ (row(f, code=RULE_FAILED, result=(failure_words(f.stored_error),)) for f in self.blamed_write)

    @rule
    def answer_or_fail_reads(self) -> None:
        if self._ops.takes_turns:
            self.due_read <= self.answerable_read
            self.due_read <= (p for p in self.postponed_read if p not in self.answerable_read)
            if "redirect" not in self._ops.filled:
                self.ready_read <= (r for r in self.due_read if "reads" not in self.blamed_work)
            self.postponed_read <- (p for p in self.postponed_read if p in self.ready_read or p in self.suspect_read)
            self.postponed_read <+- (r for b in self.blamed_work("reads") for r in self.answerable_read if r not in self.suspect_read)
            first = (row(request=agg.min((r.session, r.reqid))) for b in self.blamed_work("read") for r in self.due_read)
            self.suspect_read <= (r for f in first for session, reqid in [f.request] for r in self.due_read((session, reqid)))
            for r in self.suspect_read:
                self.suspect_work <= ("read", (r.session, r.reqid, r.op, r.path, r.args))
                for b in self.blamed_work("read"):
                    if b.error:
                        self.verdict <= row(r, code=RULE_FAILED, result=(failure_words(b.error),))
                    elif "redirect" not in self._ops.filled:
                        self.ready_read <= r

    @rule
    def answer_dead_requests(self) -> None:
        if self._ops.takes_turns:
            self.new_dead_letter <= (row(d) for d in self.dead_letter if d.no > self.last_dead_letter.no)
            self.last_dead_letter <+- (agg.max(d.no) for d in self.new_dead_letter)
            # If only a retry has failed, the client must get the outcome of the first try.
            self.dead_request <= ((client, session, reqid, d.error) for d in self.new_dead_letter
                                  for client, session, reqid in request_in(d.channel, d.row)
                                  if (session, reqid) not in self.answered and not self.waiting(session=session, reqid=reqid))
            self.owed <= (row(d, since=self.now) for d in self.dead_request if d not in self.held)
            self.unfit <= (row(d, order=1, code=RULE_FAILED) for d in self.dead_request)
            self.reason <= (row(d, code=RULE_FAILED, words=agg.min(failure_words(d.error))) for d in self.dead_request)
