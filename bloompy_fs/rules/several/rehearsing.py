"""For a user's subclass, a transaction commits only after each partition has found that the user's rules can apply it.

A vote only checks a share (`transactions.py`). But a user's rule may fail when it applies the share, and a view on the stored rows.
The outcome may also depend on rows that no lock protects, such as a counter. So if the user's rules watch its operation, a transaction
takes three more steps after all partitions have voted yes:

1. It takes the *turn* at the coordinator, with a log entry. Only one transaction has the turn. Until its decision, all entries wait that
   could change a table which the user's rules use. The entry also checks the share again if such tables may have changed.
2. It takes the turn at the other participants. Each leader then *rehearses* the commit, with the real time and cargo, in a tick that
   the node rolls back (`bloompy.runtime.ticks.rehearsals`). Any error aborts the transaction, and goes to the client.
3. The coordinator needs no rehearsal, because it is the first to apply the decision. If that fails, it aborts instead.

The outcome of a rehearsal needs no log entry. Only the decision counts, and the turn keeps the state as it is for a later leader.

Turns cannot deadlock. The transaction with the coordinator's turn has all its locks. At a participant, it can wait only for the turn of
a transaction that is already decided. A partition that is down does not vote, so nobody takes a turn to wait for it.

The entry for a turn has the number of the step `END`, which is free until the decision.
"""

from bloompy import agg, interface, loopback, row, rule, scratch, table
from bloompy_fs.common.extension_checks import RULE_FAILED, failure_words
from bloompy_fs.common.internal_proposals import TRANSACTIONS, TURN
from bloompy_fs.common.operations import paths_sought
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.paths import name_of, parent_of
from bloompy_fs.common.two_phase_messages import DECIDE, END, STEPS, UNREACHED, rehearsal_number, share_fault, with_words
from bloompy_fs.placement import COORDINATOR
from bloompy_fs.rules.several.transactions import Transactions
from bloompy_paxos.common.class_features import VERDICTS


class Rehearsing(Transactions):
    """Takes turns, rehearses commits, and handles the steps of transactions that fail. bloompy's own classes drop these rules."""

    # The transaction that has taken the turn, and the operations that must wait for its decision.
    # The leader names them in the log entry, so they are the same at a replica whose class is mended.
    taken_turn = table("-> tx: int, held_ops: tuple", durable=True)
    # The same row, unless a restore has dropped its transaction.
    current_turn = scratch("-> tx, held_ops")
    # A transaction that takes the turn in this tick.
    starting_turn = scratch("tx -> index, session, reqid, held_ops, time")
    # Its share, if another entry has come since the vote.
    rechecked_share = scratch("tx -> index, op, path, args")
    # An entry in `waiting` that also waits for a cue. Only replicas fill it (`cues.py`), but any partition may restore their backup.
    parked_entry = table("index: int", durable=True)
    # A transaction whose decision needs a tick of its own.
    watched_transaction = scratch("tx")

    # At the coordinator: a transaction in `needs_rehearsal` for which all partitions have voted yes.
    agreed_transaction = scratch("tx")
    # What the leader must do next: "take" the turn, "ask" for rehearsals, or "decide". `code` is the reason for an abort, or "".
    rehearsal_phase = scratch("-> tx, phase, code")
    # The leader has first done that at the time `since`.
    begun_rehearsal_phase = table("-> tx: int, phase: str, since: float")
    # The leader does it in this tick.
    due_rehearsal_phase = scratch("-> tx, phase, code")
    # A participant has rehearsed the transaction that has the turn. `code` is the reason for an abort, or "".
    rehearsal_vote = table("tx: int, partition: int -> code: str")
    # A participant that has not answered yet.
    missing_rehearsal = scratch("tx, partition")

    # At a participant: the coordinator asks in this tick for a rehearsal of the decision with these arguments.
    asked_rehearsal = scratch("tx -> decision")
    # Such a request, until the transaction has the turn.
    pending_rehearsal = table("tx: int -> decision: tuple")
    # Asks the node for a rehearsal. The dead letter of a failed one shows this row.
    wanted_rehearsal = loopback("tx -> op, path, args, decision")
    # This tick is that rehearsal.
    running_rehearsal = interface.input("tx -> op, path, args, decision")
    # The rehearsal has failed. This row arrives together with the one in `wanted_rehearsal`.
    failed_rehearsal = interface.input("tx -> error")
    # The answer that the coordinator gets in this tick.
    rehearsal_outcome = scratch("tx, code")

    # A user's rule has failed for this step of an undecided transaction. `words` is the message for the client.
    failed_step = scratch("tx -> session, reqid, op, time, words")

    @rule
    def take_the_turn(self) -> None:
        if self._ops.takes_turns:
            # An entry that comes twice, or after the decision, has no effect.
            self.starting_turn <= (row(d, tx=tx, held_ops=d.args) for d in self.decree(session=TRANSACTIONS, op=TURN)
                                   for tx in [d.reqid // STEPS]
                                   if d not in self.answered and (tx in self.prepared or tx in self.transaction))
            self.taken_turn <- (t for r in self.ruling for t in self.taken_turn(tx=r.tx))
            self.answered <- ((TRANSACTIONS, STEPS * r.tx + END) for r in self.ruling)
            self.rechecked_share <= (p for s in self.starting_turn for p in self.prepared(s.tx) if s.index > p.index + 1)
            for s in self.starting_turn:
                self.taken_turn <+- row(s)
                if s.tx not in self.rechecked_share:
                    self.answered <+ row(s, code="", result=())
                # `Transactions.vote` stores the outcome of this second check.
                for p in self.rechecked_share(s.tx):
                    self.lookup <= ((path, parent_of(path), name_of(path)) for path in paths_sought(p.op, p.path, p.args))
                    self.trial <= row(s, index=p.index, op=p.op, path=p.path, args=self._ops.as_logged(p.op, p.args))
                    # The vote stores the share again, perhaps with the defaults of newer arguments.
                    if not self.fault(session=s.session, reqid=s.reqid):
                        self.prepared <- row(p)

    @rule
    def wait_for_the_turn(self) -> None:
        if self._ops.takes_turns:
            self.current_turn <= (t for t in self.taken_turn if t.tx in self.prepared or t.tx in self.transaction)
            self.awaited_commit <= (t.tx for t in self.current_turn if self.partition != COORDINATOR)
            for t in self.current_turn:
                self.blocked <= (row(q) for q in self.queue if q.op in t.held_ops and not self.step_queued((q.index, t.tx)))
                # The decision of another transaction counts as its operation.
                for q in self.queue(session=TRANSACTIONS, op="decide"):
                    if q.reqid // STEPS != t.tx:
                        self.blocked <= (row(q) for p in self.prepared(q.reqid // STEPS) if p.op in t.held_ops)
                        self.blocked <= (row(q) for o in self.transaction(q.reqid // STEPS) if o.op in t.held_ops)

    @rule
    def give_decisions_their_own_ticks(self) -> None:
        if self._ops.takes_turns:
            self.before_rehearsals <= self.unadopted_feature(VERDICTS)
            self.needs_rehearsal <= (t.tx for t in self.transaction if t.op in self._ops.rehearsed and not self.before_rehearsals)
            self.watched_transaction <= self.needs_rehearsal
            self.watched_transaction <= (p.tx for p in self.prepared if p.op in self._ops.rehearsed and not self.before_rehearsals)
            self.watched_transaction <= (t.tx for t in self.current_turn)
            self.solo_entry <= (q.index for q in self.queue(session=TRANSACTIONS)
                                if q.op == TURN or q.reqid // STEPS in self.watched_transaction)

    # -- the coordinator

    @rule
    def choose_the_phase_of_rehearsals(self) -> None:
        if self._ops.takes_turns:
            self.agreed_transaction <= (n for n in self.needs_rehearsal
                                        if self.leads and not self.missing(tx=n.tx) and n.tx not in self.objection)
            self.rehearsal_phase <= ((agg.min(a.tx), "take", "") for a in self.agreed_transaction if not self.current_turn)
            self.missing_rehearsal <= (row(s) for t in self.current_turn for s in self.share(tx=t.tx)
                                       if s.partition != self.partition and s not in self.rehearsal_vote)
            own_checks = (row(a, tx=t.tx) for t in self.current_turn if t.tx in self.agreed_transaction
                          for a in self.answered((TRANSACTIONS, STEPS * t.tx + END)))
            for c in own_checks:
                if c.code:
                    self.rehearsal_phase <= (c.tx, "decide", with_words(c.code, c.result))
                elif self.missing_rehearsal:
                    self.rehearsal_phase <= (c.tx, "ask", "")
                else:
                    self.rehearsal_phase <= (c.tx, "decide", max((v.code for v in self.rehearsal_vote(tx=c.tx)), default=""))
            # Act when a phase begins, and again at each retry.
            for p in self.rehearsal_phase:
                if not self.begun_rehearsal_phase(tx=p.tx, phase=p.phase):
                    self.begun_rehearsal_phase <+- row(p, since=self.now)
                    self.due_rehearsal_phase <= p
                self.due_rehearsal_phase <= (p for r in self.retry)

    @rule
    def direct_rehearsals(self) -> None:
        if self._ops.takes_turns:
            for p in self.due_rehearsal_phase:
                for t in self.transaction(p.tx):
                    if p.phase == "take":
                        self.proposal <= (TRANSACTIONS, STEPS * t.tx + END, 0, TURN, "/", self._ops.held_by_turns)
                    if p.phase == "ask":
                        self.instruct <~ ((address, rehearsal_number(t.tx), self.oldest.tx, TURN, "/",
                                           (True, float(t.time), self.freight[t.tx].cargo if self.share(m, op="take") else (), ""))
                                          for m in self.missing_rehearsal for address in self.partition_members[m.partition].members)
                        # A transaction that has waited long for its turn still gets the time for some retries.
                        self.resolved <= (row(t, commit=False, cargo=(), code=UNREACHED)
                                          for b in self.begun_rehearsal_phase(tx=t.tx, phase="ask")
                                          if running_s(self._own_stalls[()], t.time, self.now) > self.transaction_timeout_s
                                          and running_s(self._own_stalls[()], b.since, self.now) > 3 * self.retry_s)
                    if p.phase == "decide":
                        self.resolved <= row(t, commit=not p.code, cargo=() if p.code else self.freight[t.tx].cargo, code=p.code)

    @rule
    def count_rehearsals(self) -> None:
        if self._ops.takes_turns:
            self.rehearsal_vote <- (v for v in self.rehearsal_vote if v.tx not in self.transaction)
            # A partition that cannot rehearse answers ENOSYS, without a result. Its first vote stands.
            self.rehearsal_vote <+ (row(m, code=agg.max("".join(i.result))) for i in self.instructed
                                    for m in self.missing_rehearsal(partition=i.partition) if i.number == rehearsal_number(m.tx))

    # -- participants

    @rule
    def rehearse_commits(self) -> None:
        if self._ops.takes_turns:
            self.asked_rehearsal <= ((p.tx, i.args) for i in self.instruct(op=TURN) if self.leads and not self.before_rehearsals
                                     for p in self.prepared if i.number == rehearsal_number(p.tx)
                                     and not share_fault(self._ops, DECIDE, "decide", i.path, i.args))
            self.proposal <= ((TRANSACTIONS, number, 0, TURN, "/", self._ops.held_by_turns) for a in self.asked_rehearsal
                              for number in [STEPS * a.tx + END]
                              if (TRANSACTIONS, number) not in self.answered and not self.waiting(session=TRANSACTIONS, reqid=number))
            for r in self.pending_rehearsal:
                for a in self.answered((TRANSACTIONS, STEPS * r.tx + END)):
                    if a.code:
                        self.rehearsal_outcome <= (r.tx, with_words(a.code, a.result))
                    else:
                        self.wanted_rehearsal <~ (row(p, decision=r.decision) for p in self.prepared(r.tx))
            self.pending_rehearsal <- (r for r in self.pending_rehearsal
                                       if r.tx not in self.prepared or (TRANSACTIONS, STEPS * r.tx + END) in self.answered)
            self.pending_rehearsal <+- self.asked_rehearsal
            for r in self.running_rehearsal:
                if self.current_turn(tx=r.tx):
                    self.decree <= (0, TRANSACTIONS, STEPS * r.tx + DECIDE, 0, "decide", "/", r.decision, self.now)
                # The node needs a durable change to roll back, even if the real decision has come first.
                self.taken_turn <+- (-1, ())

    @rule
    def report_rehearsals(self) -> None:
        if self._ops.takes_turns:
            self.rehearsal_outcome <= ((f.tx, f"{RULE_FAILED} {failure_words(f.error)}") for f in self.failed_rehearsal)
            self.rehearsal_outcome <= ((w.tx, "") for w in self.wanted_rehearsal
                                       if w.tx not in self.failed_rehearsal and self.current_turn(tx=w.tx))
            self.instructed <~ ((address, rehearsal_number(o.tx), self.partition, "", (o.code,)) for o in self.rehearsal_outcome
                                for address in self.partition_members[COORDINATOR].members)

    # -- steps that fail

    @rule
    def answer_failed_steps(self) -> None:
        if self._ops.takes_turns:
            self.failed_step <= (row(f, tx=tx, words=failure_words(f.stored_error)) for f in self.failed_entry(session=TRANSACTIONS)
                                 for tx in [f.reqid // STEPS]
                                 if f not in self.answered and (TRANSACTIONS, STEPS * tx + DECIDE) not in self.answered
                                 and (tx in self.transaction if self.partition == COORDINATOR else tx >= self.horizon.tx))
            for f in self.failed_step:
                # A check that fails is a vote against the transaction.
                if f.op != "decide":
                    self.verdict <= row(f, code=RULE_FAILED, result=(f.words,))
                    self.answered <+ row(f, code=RULE_FAILED, result=(f.words,))
                # The coordinator looks for its second vote only while the transaction has the turn.
                if f.op == TURN:
                    self.taken_turn <+- (f.tx, (TURN,))
                # Only the coordinator can still abort. A participant can fail here if its class has changed since the rehearsal.
                # It then keeps its locks and stores no answer, so the coordinator repeats the decision until the class is mended.
                if f.op == "decide" and self.partition == COORDINATOR:
                    self.ruling <= row(f, commit=False, cargo=(), code=f"{RULE_FAILED} {f.words}")
