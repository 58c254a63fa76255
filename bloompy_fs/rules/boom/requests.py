"""The way of a request through the NameNode (BOOM Analytics, section 3.2).

A request has `arrived`, gets its `turn`, and becomes the `checked_request`. Any rule may then refuse it. If none does, it is `allowed`:
the rules of its operation change the tables, and derive a `result`. From the turn to the response, all this is one tick.

Unlike the paper's NameNode, this one remembers its answers. So a client can resend a write, and it still happens only once.
"""

from typing import Any

from bloompy import bootstrap, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy_fs.rules.boom.compatibility import Compatibility
from bloompy_fs.rules.boom.heartbeats import Heartbeats
from bloompy_fs.rules.boom.tree import Tree


class Requests(Tree, Heartbeats, Compatibility):
    """Carries out one request at a time. `session` names a client, and `reqid` numbers its requests."""

    # Each tick takes one message, so each request sees the effects of all earlier ones.
    __batch__ = "message"

    # The next write gets this number. If it creates a file or a chunk, that is also its id.
    next_write = table("-> index", durable=True)
    # This write is done, but its client may not have the answer yet.
    answered = table("session, reqid -> code, result", durable=True)
    # This client waits for no request with a number below `acked`.
    session = table("session -> acked", default=0, durable=True)

    # This valid request has reached the right NameNode. If it asks for a new chunk, `sites` has the DataNodes that could store it.
    arrived = scratch("session, reqid -> client, acked, op, path, args, sites")
    # This request has its turn now. A write depends only on this row and on durable tables, so a replica can repeat it.
    turn = scratch("session, reqid -> client, acked, op, path, args, sites, time")
    # The request of this turn, unless it repeats an earlier write. `target` is the path that it would add, or "".
    # `user` is always "", because only the full NameNode has users.
    checked_request = scratch("session, reqid -> index, op, path, target, arguments, user, time")
    # A rule refuses this request. `code` is the name of an errno, and `words` may explain it.
    refused_request = scratch("session, reqid, code, words")
    # No rule refuses this request.
    allowed = scratch("session, reqid -> index, op, path, time")
    # This allowed request returns `value`.
    result = scratch("session, reqid -> value")
    # The checked request ends with this answer. `code` is "" if it has succeeded.
    outcome = scratch("session, reqid -> code, result")

    # From a request to its response, in the order of the steps.

    @rule
    def receive_requests(self) -> None:
        for r in self.well_formed:
            if self.is_responsible(r.op, r.path):
                self.arrived <= row(r, sites=self.sites_with_room() if r.op == "addchunk" else ())

    @rule
    def take_turns(self) -> None:
        # A single NameNode takes requests as they come. `BoomReplicas` puts a log between these two collections.
        self.turn <= (row(r, time=self.now) for r in self.arrived)

    @rule
    def skip_duplicates(self) -> None:
        # A write that is done is either still in `answered`, or its number is below `acked`.
        for r in self.turn:
            if r not in self.answered and r.reqid >= self.session[r.session].acked:
                arguments = self.arguments_by_name(r.op, r.args)
                target = self.target_of(r.op, r.path, arguments)
                self.checked_request <= row(r, index=self.next_write.index, target=target, arguments=arguments, user="")

    @hook
    def refuse(self, request: Any, code: str, words: str = "") -> None:
        """Refuse the request of this turn, so that it changes nothing. `code` is the name of an errno, and `words` may explain it."""
        self.refused_request <= row(request, code=code, words=words)

    @rule
    def allow_unless_refused(self) -> None:
        self.allowed <= (row(r) for r in self.checked_request if not self.refused_request)

    @rule
    def find_outcome(self) -> None:
        for r in self.checked_request:
            if r in self.allowed:
                code, result = self.answer_for_result(r.op, [result.value for result in self.result])
            else:
                code, result = self.answer_for_refusals([(refusal.code, refusal.words) for refusal in self.refused_request])
            self.outcome <= row(r, code=code, result=result)

    @rule
    def respond(self) -> None:
        # A message leaves only when its tick is durable. So a crash cannot undo a write that a client has seen succeed.
        for r in self.turn:
            if self.is_leader():
                self.response <~ (row(r, answer, by=self.me) for answer in self.outcome(r))
                self.response <~ (row(r, answer, by=self.me) for answer in self.answered(r))

    # Each write gets a number, and we keep its answer until the client has it.

    @bootstrap(once=True)
    def start_numbering(self) -> None:
        self.next_write <= row(index=self.first_id())

    @rule
    def remember_writes(self) -> None:
        for r in self.checked_request:
            if self.is_write(r.op):
                self.answered <+ self.outcome(r)
                self.next_write <+- row(index=r.index + 1)

    @rule
    def forget_received_answers(self) -> None:
        for r in self.turn:
            if self.is_write(r.op) and r.acked > self.session[r.session].acked:
                self.session <+- row(r)
                self.answered <- (answer for answer in self.answered(session=r.session) if answer.reqid < r.acked)

    # The two mixins override these methods.

    @hook
    def is_leader(self) -> bool:
        """Return whether this NameNode answers clients and gives orders. `BoomReplicas` overrides this."""
        return True

    @hook
    def is_responsible(self, op: str, path: str) -> bool:
        """Return whether an operation at this path belongs to this NameNode. `BoomPartitions` overrides this."""
        return True

    @hook
    def first_id(self) -> int:
        """Return the lowest id that this NameNode gives to a file or a chunk. `BoomPartitions` overrides this."""
        return 1
