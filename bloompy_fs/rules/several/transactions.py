"""Two-phase commit between partitions: a change happens on all affected partitions, or on none.

The protocol is from Gray, "Notes on Data Base Operating Systems" (1978). The coordinator and each participant are state machines that apply
the entries of a log, as in Gray and Lamport, "Consensus on Transaction Commit" (2006), section 3. So a transaction is in doubt only as long
as a log has no leader. (BOOM-FS broadcast `mkdir`, and reported success as soon as one partition had made the directory.)

Each step is an entry in the log of its partition:

1. The client's request is applied at partition 0, the coordinator. The coordinator records the transaction and the *share* of each
   participant. A share is the operation that one participant must apply. The coordinator then sends each participant its share.
2. Prepare: a participant checks its share without applying it. The outcome is its vote. If the participant votes yes, it locks the paths.
3. Decide, at the coordinator: after all votes have arrived, or after a timeout, this entry commits or aborts the transaction for good.
   The client gets its answer.
4. Decide, at each participant: after a commit, it applies its share by the ordinary rules of that operation. It unlocks the paths.
   It cannot refuse any more, so all checks belong to the steps before. `rehearsing.py` adds such steps for a user's subclass.
5. End: when all participants have confirmed, the coordinator deletes its records.

The steps prepare, decide and end of transaction number T are the requests 3T, 3T + 1 and 3T + 2 of the session `TRANSACTIONS`.
So a resent message counts only once, like the retry of a client (`sessions.py`). The protocol uses neither the "presumed abort" nor the
"presumed commit" optimization. The coordinator keeps its records and resends its messages until all participants have answered, even across
a change of leader. So a participant never has to ask for the outcome.

Writes and reads wait while their path is locked. This cannot deadlock. A transaction first locks all its paths at the coordinator, which
puts conflicting transactions into one order. At a participant, a transaction can then wait only for transactions that are already decided.
"""

from bloompy import agg, channel, invariant, param, periodic, row, rule, scratch, table
from bloompy_fs.common.extension_checks import RULE_FAILED, failure_words
from bloompy_fs.common.internal_proposals import FAILED, FORGET, OWN_BARRIERS, RETURNED, TRANSACTIONS, TURN, UNPLACED
from bloompy_fs.common.log_entry_compatibility import EARLIER_WRITES
from bloompy_fs.common.operations import paths_sought
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.paths import ROOT, TRASH, lineage, name_of, parent_of
from bloompy_fs.common.session_names import user_of
from bloompy_fs.common.two_phase_messages import (
    CANCELLED,
    DECIDE,
    END,
    PREPARE,
    STEPS,
    UNREACHED,
    arrival_fault,
    cargoes_overlap,
    share_fault,
    unpacked,
    with_words,
)
from bloompy_fs.placement import COORDINATOR
from bloompy_fs.rules.several.moving import Moving
from bloompy_fs.rules.wings.extensions import added_path, not_adopted
from bloompy_paxos.rules.wings.adoption import stop_at


class Transactions(Moving):
    """The rules of the coordinator and of the participants. They are in one class, because partition 0 has both roles.

    Params:
        retry_s: how often to resend a message that has no answer yet.
        transaction_timeout_s: abort a transaction if votes are still missing after this time.
    """

    # How often the coordinator resends its messages.
    retry_s = param(0.5)
    # The timer for resending.
    retry = periodic(retry_s)
    # How long the coordinator waits for votes.
    transaction_timeout_s = param(10.0)

    # The coordinator sends a participant either its share to prepare, or the decision. `number` is the request number of that step.
    # All transactions before `oldest` have ended.
    instruct = channel("@address: str, number: int, oldest: int, op: str, path: str, args: tuple")
    # A participant answers the step `number`: with its vote, or to confirm the decision. `code` is "" for a yes.
    instructed = channel("@address: str, number: int, partition: int, code: str, result: tuple")

    # -- state

    # At the coordinator: an undecided transaction, with the client's request and the log index of that request.
    transaction = table("tx: int -> index: int, session: str, reqid: int, op: str, path: str, args: tuple, time: float", durable=True)
    # At the coordinator: the operation that a partition must apply for a transaction.
    share = table("tx: int, partition: int -> op: str, path: str, args: tuple", durable=True)
    # At the coordinator: a decided transaction that has not ended yet. `cargo` is the file that moves, or ().
    decision = table("tx: int -> commit: bool, time: float, cargo: tuple", durable=True)
    # At a participant: a share for which it has voted yes, in the log entry `index`. The share's paths are locked.
    prepared = table("tx: int -> index: int, op: str, path: str, args: tuple", durable=True)
    # At the coordinator: the vote of another partition. (This is not a Paxos ballot.) It is not durable, because the coordinator can ask
    # for the vote again.
    ballot = table("tx: int, partition: int -> code: str, cargo: tuple")
    # At the coordinator: this partition has applied the decision.
    done = table("tx: int, partition: int")
    # At a participant: it has forgotten all transactions before `tx`, and ignores messages about them.
    horizon = table("-> tx: int", durable=True, default=0)
    # At a participant: the coordinator has said that all transactions before `tx` have ended.
    still = table("-> tx: int", default=0)

    # -- beginning a transaction

    # This path is locked, or is a directory above a locked path. `index` is the log entry that took the lock.
    lock_need = scratch("path, index")
    # A waiting entry that writes no path.
    waiting_without_path = scratch("index")
    # The earliest waiting entry that is not about a returned chunk.
    first_waiting_change = scratch("-> index")
    # The queued log entry `index` is a step of the transaction `tx`.
    step_queued = scratch("index, tx")
    # A client's request needs a transaction, and is applied at the coordinator in this tick.
    begins = scratch("tx -> index, session, reqid, op, path, args, time")
    # The share of a partition in a transaction from `begins`.
    part = scratch("tx, partition -> op, path, args")
    # The coordinator's own share has this fault, so the request fails without a transaction.
    hopeless = scratch("tx, order, code")
    # A transaction from `begins` that is not `hopeless`, and so begins in this tick.
    begun = scratch("tx -> index, session, reqid, op, path, args, time")
    # A transaction that has not ended, or that a queued entry may still begin.
    under_way = scratch("tx")
    # The lowest number in `under_way`.
    oldest = scratch("-> tx")
    # A share that the coordinator sends to its partition in this tick.
    asking = scratch("tx, partition -> op, path, args")
    # At a participant: the leader cannot put the share with this request number into its log. `result` has the message for the client.
    # With the code "", it does not vote yet.
    unloggable_share = scratch("number, code, result")
    # What a yes to a `mkdir` or `rename` says about the partitions of the new paths. `Dividing` fills it.
    voted_division = scratch("session, reqid -> result", default=())

    # -- deciding and ending it

    # A vote that the coordinator has, including its own.
    counted = scratch("tx, partition -> code, cargo")
    # This partition has not voted yet, or its vote does not count yet.
    missing = scratch("tx, partition")
    # The coordinator checks in this tick whether it can decide this transaction.
    prompted = scratch("tx")
    # The transaction must abort with this error code, usually because a partition has voted no.
    objection = scratch("tx -> code", default="")
    # The votes do not suffice to commit this transaction, because a user's rules watch it. `Rehearsing` fills it.
    needs_rehearsal = scratch("tx")
    # Has a row while a replica of this partition may know no rehearsals.
    before_rehearsals = scratch("feature")
    # The file that this transaction moves. The file's old partition has sent the file's metadata with its vote.
    freight = scratch("tx -> cargo", default=())
    # The decision that the coordinator proposes in this tick.
    resolved = scratch("tx -> commit, time, cargo, code")
    # A decision that this partition applies in this tick. `session, reqid` name its log entry.
    ruling = scratch("tx -> session, reqid, commit, time, cargo, code")
    # A log entry of this tick makes this participant forget all transactions before `tx`.
    forgotten = scratch("tx")
    # A transaction whose records the coordinator deletes in this tick.
    ended = scratch("tx")
    # A file that this partition has promised to give away. Only an invariant reads it.
    outgoing = scratch("fid")
    # This partition has not confirmed the decision yet.
    owing = scratch("tx, partition")
    # A decision that the coordinator sends to the participants in this tick.
    announced = scratch("tx -> commit, time, cargo")

    @rule
    def locks(self) -> None:
        # Locks follow from durable tables, so they survive a crash. A participant locks the paths of its share, and the coordinator locks
        # the paths of the whole request.
        self.lock <= ((path, p.index) for p in self.prepared for path in self._ops.paths_written(p.op, p.path, p.args))
        self.lock <= ((path, t.index) for t in self.transaction for path in self._ops.paths_written(t.op, t.path, t.args))
        self.lock_need <= (row(k, path=over) for k in self.lock for over in lineage(k.path))
        # While there are locks, even an entry that is alone in the queue must be checked.
        self.rivals <= (q for q in self.queue if self.lock)
        # A write waits for an earlier lock on its path, or on a directory above it.
        self.blocked <= (row(w) for w in self.writes if self.lock for path in lineage(w.path) for k in self.lock(path=path)
                         if k.index < w.index)
        # A write also waits for an earlier lock below its path. Entries of the internal sessions in `OWN_BARRIERS` do not wait, although
        # their path "/" is above every lock.
        self.blocked <= (row(w) for k in self.lock_need for w in self.writes(path=k.path)
                         if k.index < w.index and self.queue[w].session not in OWN_BARRIERS)

    @rule
    def look_beyond_the_front(self) -> None:
        # A lock may block the whole front of `waiting` (see `wings/backlog.py`), and only a later entry can release it.
        # So the queue then lacks only entries that are certain to wait, because an earlier one writes the same path.
        self.queue_may_stall <= ("a lock" for k in self.lock)
        self.waiting_without_path <= (w.index for w in self.waiting if w.op in UNPLACED)
        for f in self.wanted_front:
            for s in self.queue_may_stall:
                self.queue <= (w for x in self.first_waiting_at for w in self.waiting(x.index))
                self.queue <= (w for x in self.waiting_without_path for w in self.waiting(x.index))
            # The rule `in_turn` compares entries with all steps, and with the first entry that is not about a returned chunk.
            self.queue <= self.waiting(session=TRANSACTIONS)
            self.queue <= (w for x in self.first_waiting_change for w in self.waiting(x.index))
        self.first_waiting_change <= (agg.min(w.index) for w in self.waiting if w.session != RETURNED)

    @rule
    def in_turn(self) -> None:
        # Only one step of a transaction is applied per tick. A repeated prepare that is already answered has no effect, so it does not
        # count as a step.
        self.step_queued <= (row(q, tx=q.reqid // STEPS) for q in self.queue(session=TRANSACTIONS)
                             if not (q.reqid % STEPS == PREPARE and q in self.answered))
        self.blocked <= (row(later) for later in self.step_queued for s in self.step_queued(tx=later.tx) if s.index < later.index)
        # At the coordinator, a step waits for the request that begins its transaction. `tx // partitions` is the index of that request.
        self.blocked <= (row(s) for s in self.step_queued if self.partition == COORDINATOR
                         for index in [s.tx // len(self.partitions)] if index in self.queue or index in self.waiting)
        # An entry that forgets transactions waits for all earlier steps.
        self.blocked <= (row(q) for q in self.queue(session=FORGET) for s in self.step_queued if s.index < q.index)
        # An entry about a returned chunk waits for all earlier entries of other sessions, because they may change which file has the chunk.
        self.blocked <= (row(q) for q in self.queue(session=RETURNED)
                         if q.index > min(o.index for o in self.queue if o.session != RETURNED))

    # -- the coordinator begins

    @rule
    def begin_transaction(self) -> None:
        # The number of a transaction is the global id of its request (see `Partitioning.come`). Dividing that id by the number of
        # partitions gives the local log index.
        self.begins <= (row(c, tx=c.index, index=c.index // len(self.partitions)) for c in self.coming
                        if self.partition == COORDINATOR and c in self.joint)
        # For a change to a directory, each partition gets the request itself as its share. The share names the user who asked.
        self.part <= (row(b, partition=number, args=self._ops.said_for(b.op, b.args, b.session))
                      for b in self.begins if b in self.whole for number in range(len(self.partitions)))
        # For a file that moves, the old partition gets a `give`, and the new one a `take`.
        moves = (row(b, goal=a.path, replace=a.replace) for b in self.begins if b in self.crossing for a in self.aim(b))
        self.part <= (row(m, partition=self.nearest[m.path].partition, op="give", args=self._ops.said_for("give", (m.goal, ""), m.session))
                      for m in moves)
        self.part <= (row(m, partition=self.nearest[m.goal].partition, op="take", path=m.goal,
                          args=self._ops.said_for("take", (m.path, m.replace, ""), m.session)) for m in moves)
        # The coordinator checks its own share at once, without a further log entry.
        self.trial <= (row(p, session=TRANSACTIONS, reqid=STEPS * p.tx + PREPARE, index=b.index, time=b.time)
                       for b in self.begins for p in self.part((b.tx, self.partition)))
        # If that share has a fault, the client gets this fault now. A `take` is the exception. If both the `give` and the `take` fail, the
        # client must get the error of the `give`. So the coordinator needs the other partition's vote first.
        self.hopeless <= (row(t, f) for t in self.trial if t in self.begins and t.op != "take"
                          for f in self.fault(session=t.session, reqid=t.reqid))
        self.fault <= (row(b, h) for h in self.hopeless for b in self.begins(h))
        self.reason <= (row(b, code=w.code, words=w.words) for h in self.hopeless for b in self.begins(h)
                        for w in self.reason((TRANSACTIONS, STEPS * h.tx + PREPARE, h.code)))
        self.refusal_words <= (row(b, words=w.words) for h in self.hopeless for b in self.begins(h)
                               for w in self.refusal_words((TRANSACTIONS, STEPS * h.tx + PREPARE)))

    @rule
    def write_down(self) -> None:
        # Record the transaction and its shares durably, before any message about it leaves.
        self.begun <= (b for b in self.begins if not self.hopeless(tx=b.tx))
        self.transaction <+ self.begun
        self.share <+ (p for p in self.part if p in self.begun)
        # A request that has failed at once gets a stored answer, like any other write.
        self.answered <+ (v for b in self.begins if b not in self.begun for v in self.verdict(b))

    @rule
    def say_prepare(self) -> None:
        # A participant may forget all transactions before `oldest`. So `oldest` must also account for the transactions that a queued entry
        # may still begin.
        self.under_way <= ((q.index * len(self.partitions) + self.partition,) for q in self.queue)
        self.under_way <= (row(t) for t in self.transaction)
        self.under_way <= (row(d) for d in self.decision)
        self.oldest <= (agg.min(u.tx) for u in self.under_way)
        # Send each share when its transaction begins, and again while its vote is missing. It goes to all replicas of the partition, since
        # any of them may be the leader.
        self.asking <= (p for p in self.part if p in self.begun)
        self.asking <= (s for t in self.retry for m in self.missing for s in self.share(m))
        self.instruct <~ (row(a, address=address, number=STEPS * a.tx + PREPARE, oldest=self.oldest.tx) for a in self.asking
                          if self.leads and a.partition != self.partition for address in self.partition_members[a.partition].members)

    # -- participants

    @rule
    def obey(self) -> None:
        # The leader proposes each well-formed instruction, unless it is answered, forgotten, or already waiting in the log.
        # It also skips a prepare if the transaction's decision has already been applied. The decision has the next request number.
        self.proposal <= (row(i, session=TRANSACTIONS, reqid=i.number, acked=0) for i in self.instruct
                          if self.leads and not share_fault(self._ops, i.number, i.op, i.path, i.args)
                          and not self.unloggable_share(number=i.number)
                          and (TRANSACTIONS, i.number) not in self.answered and i.number >= STEPS * self.horizon.tx
                          and not self.waiting(session=TRANSACTIONS, reqid=i.number)
                          and (i.op == "decide" or (TRANSACTIONS, i.number + 1) not in self.answered))
        # Check this again when the entry is applied. A prepare may reach the log twice, or after the abort, or after the transaction is
        # forgotten. It must not take locks then, because no later entry would release them.
        self.trial <= (row(d, tx=d.reqid // STEPS) for d in self.decree(session=TRANSACTIONS)
                       if d.reqid % STEPS == PREPARE and d.op != FAILED and d not in self.answered
                       and (TRANSACTIONS, d.reqid + 1) not in self.answered and d.reqid >= STEPS * self.horizon.tx)

    @rule
    def vote_against_unknown_shares(self) -> None:
        # A partition votes no if it lacks the operation, declares other arguments, or has replicas that may lack it.
        for i in self.instruct:
            if i.op not in EARLIER_WRITES and i.number % STEPS == PREPARE and self.leads and (TRANSACTIONS, i.number) not in self.answered:
                if i.op not in self._ops.shares or len(i.args) != len(self._ops.operations[i.op].sent):
                    if not (i.op == TURN and self._ops.takes_turns and not self.before_rehearsals):
                        self.unloggable_share <= row(i, code="ENOSYS", result=())
                else:
                    self.unloggable_share <= (row(i, code=code, result=())
                                              for code in [share_fault(self._ops, i.number, i.op, i.path, i.args)] if code)
                    self.unloggable_share <= (row(i, code="EAGAIN", result=(not_adopted(i.op),))
                                              for feature in self._ops.features_of(i.op) if feature in self.unadopted_feature)
        # This vote is not in the log, so the partition may still vote yes later. That is safe: an abort goes to all participants.
        self.instructed <~ (row(u, address=address, partition=self.partition) for u in self.unloggable_share if u.code
                            for address in self.partition_members[COORDINATOR].members)

    @rule
    def speak_for_others(self) -> None:
        # The last argument of a share is the session of the user who asked. Permissions are checked for that user.
        self.speaker <= (row(a, who=by) for a in self.attempt(session=TRANSACTIONS) for by in a.args[-1:] if by)

    @rule
    def vote(self) -> None:
        # Run the share through the ordinary checks of its operation. A trial creates nothing, so it needs no id.
        self.attempt <= (row(t, index=0) for t in self.trial)
        # The outcome is the vote. It is stored as an answer, so a repeated prepare gets the same vote. A yes also takes the locks.
        self.answered <+ (v for t in self.trial if not self.hopeless(tx=t.tx) for v in self.verdict(t))
        possible = (t for t in self.trial if not self.fault(session=t.session, reqid=t.reqid))
        for t in possible:
            self.prepared <+ row(t)
            # A yes to a `give` has the file that moves (`Moving.pack`). A yes to a `take` names the added tables that the file may bring.
            if t.op not in ("give", "take"):
                self.verdict <= row(t, code="", result=self.voted_division[t].result)
            if t.op == "take":
                self.result <= row(t, value=tuple(sorted({a.table for a in self.added_table if a.feature not in self.unadopted_feature})))
        # Send each outcome to the coordinator, for a prepare and for a decision alike. A repeated instruction gets the stored answer.
        self.instructed <~ (row(v, address=address, number=v.reqid, partition=self.partition) for v in self.verdict(session=TRANSACTIONS)
                            if self.leads and self.partition != COORDINATOR for address in self.partition_members[COORDINATOR].members)
        self.instructed <~ (row(a, address=address, number=a.reqid, partition=self.partition) for i in self.instruct if self.leads
                            for a in self.answered((TRANSACTIONS, i.number)) for address in self.partition_members[COORDINATOR].members)

    # -- the coordinator decides

    @rule
    def count(self) -> None:
        # Collect the votes: those from earlier ticks, those that arrive now, and the coordinator's own.
        self.counted <= self.ballot
        # If a partition's no and its later yes arrive together, the no counts.
        self.counted <= (row(s, code=agg.max(i.code), cargo=agg.argmax(i.result, i.code))
                         for i in self.instructed if i.number % STEPS == PREPARE
                         for s in self.share((i.number // STEPS, i.partition)) if s in self.transaction and s not in self.ballot)
        self.counted <= (row(t, partition=self.partition, code=a.code, cargo=a.result)
                         for t in self.transaction for a in self.answered((TRANSACTIONS, STEPS * t.tx + PREPARE)))
        self.ballot <+ (c for c in self.counted if c not in self.ballot and c.partition != self.partition)
        self.ballot <- (b for b in self.ballot if b not in self.transaction)
        self.missing <= (row(s) for s in self.share if s in self.transaction and s not in self.counted)
        # If several partitions object, prefer the error of a `give` to that of a `take`. After that, prefer the lowest partition.
        # A subclass's message must reach the client. A decision has one only after the group has adopted the class.
        self.objection <= (row(c, code=agg.argmin(code, (self.share[c].op == "take", c.partition))) for c in self.counted if c.code
                           for code in [with_words(c.code, c.cargo) if self._ops.is_extended and not self.unadopted_feature else c.code])
        self.freight <= (row(c) for c in self.counted(code="") if self.share[c].op == "give")
        # Both partitions of a move have voted yes, but the new one has not seen the cargo. So the coordinator checks that it can take it.
        self.objection <= (row(f, code=code) for f in self.freight for c in self.counted(tx=f.tx, code="") if self.share[c].op == "take"
                           for code in [arrival_fault(self._ops, f.cargo, c.cargo)] if code)

    @rule
    def keep_moves_of_a_file_in_order(self) -> None:
        # A file may return under another name to a partition that has missed the decision to give it away. No lock orders these two moves,
        # and the partition would have the file twice. So its vote for the `take` counts only once it has confirmed the `give`.
        self.missing <= (row(s) for f in self.freight for s in self.share(tx=f.tx, op="take") for o in self.owing(partition=s.partition)
                         for d in self.decision(o.tx, commit=True) if d.cargo and cargoes_overlap(d.cargo, f.cargo)
                         and not self.instructed(number=STEPS * d.tx + DECIDE, partition=s.partition))

    @rule
    def decide(self) -> None:
        # Check a transaction when a vote arrives, and at each retry.
        self.prompted <= ((i.number // STEPS,) for i in self.instructed if i.number % STEPS == PREPARE)
        self.prompted <= (row(t) for r in self.retry for t in self.transaction)
        # Once all votes have arrived, commit unless a partition objects. If votes are still missing after the timeout, abort.
        self.resolved <= (row(t, commit=t not in self.objection, cargo=() if t in self.objection else self.freight[t].cargo,
                              code=self.objection[t].code)
                          for p in self.prompted for t in self.transaction(p) if not self.missing(tx=t.tx)
                          and (t not in self.needs_rehearsal or t in self.objection))
        self.resolved <= (row(t, commit=False, cargo=(), code=UNREACHED) for r in self.retry for t in self.transaction
                          if running_s(self._own_stalls[()], t.time, r.time) > self.transaction_timeout_s and self.missing(tx=t.tx))
        # This is only a proposal. Conflicting decisions may reach the log, and the first one to be applied wins.
        self.proposal <= ((TRANSACTIONS, STEPS * r.tx + DECIDE, 0, "decide", "/", (r.commit, r.time, r.cargo, r.code))
                          for r in self.resolved if self.leads)

    # -- all partitions apply the decision

    @rule
    def rule_on(self) -> None:
        # Only the first decision of a transaction counts. A later decision is ignored, because it finds a stored answer, or because the
        # transaction's records are gone.
        self.ruling <= (row(d, tx=d.reqid // STEPS, commit=commit, time=time, cargo=cargo, code=code)
                        for d in self.decree(session=TRANSACTIONS, op="decide") for commit, time, cargo, code in [d.args]
                        if d not in self.answered and d.reqid >= STEPS * self.horizon.tx
                        and (self.partition != COORDINATOR or d.reqid // STEPS in self.transaction))
        # On commit, attempt the prepared share, this time for real. Its locks have kept it valid. A new directory gets the number of the
        # transaction as its id, so all partitions agree on it.
        for r in self.ruling(commit=True):
            for p in self.prepared(r):
                self.lookup <= ((path, parent_of(path), name_of(path)) for path in paths_sought(p.op, p.path, p.args))
                self.attempt <= row(r, index=r.tx, op=p.op, path=p.path, args=self._ops.as_logged(p.op, p.args))
            # A subclass may have checks that no lock keeps true, such as a limit on all files. The other partitions commit regardless.
            self.irrevocable <= row(r)
            if self.prepared(r, op="take"):
                self.cargo <= (row(r, fid=fid, replication=replication, time=time, chunks=chunks, belongings=belongings)
                               for fid, replication, time, chunks, belongings in [unpacked(r.cargo)])
            # The coordinator may have no share of its own. Its decision then succeeds without an attempt.
            if r not in self.prepared:
                self.result <= row(r, value=())
        self.fault <= (row(r, order=0, code=CANCELLED) for r in self.ruling(commit=False))

    @rule
    def settle(self) -> None:
        # Store the outcome of the decision, delete the vote, and release the locks.
        for r in self.ruling:
            self.answered <+ (v for v in self.verdict(r))
            self.answered <- row(r, reqid=STEPS * r.tx + PREPARE)
            self.prepared <- row(r)

    @rule
    def conclude(self) -> None:
        # The coordinator answers the client. After an abort, the client gets the error that caused the abort.
        concluded = (row(t, commit=r.commit, code=r.code, step=r.reqid) for r in self.ruling for t in self.transaction(r))
        for c in concluded:
            self.transaction <- row(c)
            if not c.commit:
                code, _, words = c.code.partition(" ")
                self.fault <= row(c, order=0, code=code)
                if words:
                    self.reason <= row(c, code=code, words=words)
            if c.commit:
                # A move returns the new path of the file. Any other request returns the result of the coordinator's own share.
                self.result <= (row(c, value=(s.path,)) for s in self.share(tx=c.tx, op="take"))
                if c.op in self._ops.with_checked_result:
                    self.verdict <= (row(c, code=r.code, result=r.result) for r in self.checked_result((TRANSACTIONS, c.step)))
                elif not self.share(tx=c.tx, op="take"):
                    self.result <= row(c, value=self.result[TRANSACTIONS, c.step].value)
            self.answered <+ (v for v in self.verdict(c))

    @rule
    def show_transactions_to_subclasses(self) -> None:
        # A write that needs a transaction ends at the coordinator: at once if it is hopeless, or else with the decision.
        # If a user's rule has failed for it, no rule sees it again.
        self.write_outcome <= (row(b, index=b.tx, code=v.code, arguments=self._ops.named_arguments(b.op, b.args),
                                   target=added_path(b.op, b.path, v.code, v.result), user=user_of(b.session) or self.superuser.user)
                               for b in self.begins if b not in self.begun for v in self.verdict(b))
        self.write_outcome <= (row(t, index=t.tx, code=v.code, arguments=self._ops.named_arguments(t.op, self._ops.as_logged(t.op, t.args)),
                                   target=added_path(t.op, t.path, v.code, v.result), user=user_of(t.session) or self.superuser.user)
                               for r in self.ruling if not r.code.startswith(f"{RULE_FAILED} {failure_words('')}")
                               for t in self.transaction(r) for v in self.verdict(t))

    @rule
    def say_decide(self) -> None:
        # Record the decision durably. Send it at once, and again at each retry, to each participant that has not confirmed it.
        for r in self.ruling:
            if r in self.transaction:
                self.decision <+ row(r)
                self.announced <= row(r)
        self.announced <= (d for t in self.retry for d in self.decision)
        self.owing <= (row(s) for s in self.share if s.partition != self.partition and s not in self.done)
        # Only the partition that takes a file needs the cargo.
        self.instruct <~ ((address, STEPS * d.tx + DECIDE, self.oldest.tx, "decide", "/",
                           (d.commit, float(d.time), d.cargo if s.op == "take" else (), ""))
                          for d in self.announced if self.leads for s in self.share(tx=d.tx) if s in self.owing
                          for address in self.partition_members[s.partition].members)

    @rule
    def end_transaction(self) -> None:
        # Collect the confirmations. They are not durable: a new leader sends the decision again, and gets them again.
        self.done <+ (row(i, tx=d.tx) for i in self.instructed if i.number % STEPS == DECIDE for d in self.decision(i.number // STEPS))
        self.done <- (x for x in self.done if x not in self.decision)
        # When all participants have confirmed, a log entry deletes the records of the transaction.
        self.proposal <= ((TRANSACTIONS, STEPS * d.tx + END, 0, "end", "/", ()) for t in self.retry for d in self.decision
                          if self.leads and not self.owing(tx=d.tx))
        self.ended <= ((d.reqid // STEPS,) for d in self.decree(session=TRANSACTIONS, op="end"))
        self.decision <- self.ended
        self.share <- (s for e in self.ended for s in self.share(tx=e.tx))
        self.answered <- ((TRANSACTIONS, STEPS * e.tx + DECIDE) for e in self.ended)

    @rule
    def forget_transactions(self) -> None:
        # A participant keeps its answers until it knows that their transactions have ended. It learns that from `oldest`, and then proposes
        # to delete the answers.
        self.still <+- ((max(agg.max(i.oldest), self.still.tx),) for i in self.instruct)
        self.proposal <= ((FORGET, x.tx, 0, FORGET, "/", ()) for t in self.session_sweep for x in self.still
                          if self.leads and any(a.reqid < STEPS * x.tx for a in self.answered(session=TRANSACTIONS)))
        self.forgotten <= ((d.reqid,) for d in self.decree(op=FORGET))
        # `horizon` takes the place of the deleted answers: late messages about earlier transactions are ignored. A `FORGET` entry is
        # applied alone, so `forgotten` has at most one row.
        self.horizon <+- ((max(f.tx, self.horizon.tx),) for f in self.forgotten)
        self.answered <- (a for f in self.forgotten for a in self.answered(session=TRANSACTIONS) if a.reqid < STEPS * f.tx)

    # -- invariants

    @rule
    def depart(self) -> None:
        # The stored vote for a `give` is the cargo, which begins with the id of the file.
        self.outgoing <= ((a.result[0],) for p in self.prepared(op="give")
                          for a in self.answered((TRANSACTIONS, STEPS * p.tx + PREPARE), code=""))

    @invariant
    def it_can_apply_what_it_has_prepared(self) -> None:
        """Stop a partition that has voted for an operation, and was then started without its class. It would skip a committed write."""
        (p for p in self.prepared if p.op not in self._ops.shares and stop_at(f"a transaction with the operation {p.op}"))

    @invariant
    def what_is_committed_was_prepared(self) -> None:
        """A participant is told to commit only a share that it has voted for, and the paths of that share are still there."""
        (r for r in self.ruling(commit=True) if r not in self.prepared and self.partition != COORDINATOR)
        (f for f in self.fault(session=TRANSACTIONS) if f.reqid % STEPS == DECIDE and f.code in ("ENOENT", "ENOTDIR"))

    @invariant(scope="cluster")
    def what_is_decided_is_decided_alike(self) -> None:
        """All nodes that apply the decision of a transaction reach the same outcome."""
        ((one.reqid, one.at_node, other.at_node) for one in self.answered(session=TRANSACTIONS) if one.reqid % STEPS == DECIDE
         for other in self.answered(session=TRANSACTIONS, reqid=one.reqid) if one.code < other.code)

    @invariant(scope="cluster")
    def a_file_is_in_one_place(self) -> None:
        """No file is on two partitions, unless one of them is about to give it away.

        Only partitions with a single NameNode are compared, because a replica may lag behind its group.
        """
        ((one.fid, one.at_node, other.at_node) for one in self.inode(is_dir=False) for other in self.inode(fid=one.fid)
         for x in self.here(at_node=one.at_node, alone=True) for y in self.here(at_node=other.at_node, alone=True)
         if x.partition < y.partition and not self.outgoing(fid=one.fid))

    @invariant(scope="cluster")
    def a_name_means_one_thing(self) -> None:
        """Each name has the same id on all partitions, and each directory exists on all of them. Locked names are exempt.

        Each partition clears a removed directory at its own pace, so the contents of removed directories are not checked.
        """
        ((p.parent, p.name, x.at_node, y.at_node) for x in self.here(alone=True) for y in self.here(alone=True)
         for p in self.inode(at_node=x.at_node) for q in self.inode(at_node=y.at_node, parent=p.parent, name=p.name) if p.fid < q.fid
         and not any(k.at_node in (x.at_node, y.at_node) and name_of(k.path) in ("", p.name) for k in self.lock))
        ((p.parent, p.name, x.at_node, y.at_node) for x in self.here(alone=True) for y in self.here(alone=True)
         for p in self.inode(at_node=x.at_node, is_dir=True) if not self.inode(at_node=y.at_node, parent=p.parent, name=p.name, fid=p.fid)
         and (p.parent == ROOT or any(q.parent != TRASH for q in self.inode(at_node=y.at_node, fid=p.parent)))
         and not any(k.at_node in (x.at_node, y.at_node) and name_of(k.path) in ("", p.name) for k in self.lock))
