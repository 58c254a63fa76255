"""`LogAdapter` stands between a server and a `Log` other than `MultiPaxos`. `bloompy_paxos/adapted_logs.py` puts it there.

The store and the NameNode rely on more than `Log` promises. The adapter builds that from any log:

- Ballots are (number, address), and grow. A new leader first proposes a *claim*. Each decided claim begins the next *term*.
- Within a term, each proposal takes effect exactly once, and each read gets an answer. The leader resends both, and numbers its proposals.
- Each command has a tick of its own, and the program can put it off. Decided commands wait in a backlog, which is part of each snapshot.
- If the user's rules fail on a command, only that command fails. Each replica finds that out by itself.

Proposals and reads reach the log in a later tick, and so do its answers the program. So their rules never form a cycle.
The names without an underscore are those of `MultiPaxos`, which the servers' rules, metrics and comparisons use.
"""

from bloompy import agg, channel, interface, invariant, loopback, module, param, periodic, row, rule, scratch, table
from bloompy.errors import IncompatibleVersion
from bloompy_paxos.common.batches import ANONYMOUS_SESSIONS
from bloompy_paxos.common.log_names import LOG, SAME_LOG_HINT, SAME_MEMBERS_HINT, other_log_text, other_members_text
from bloompy_paxos.rules.log import Log

PULSE_S = 0.25
"""How often the members tell each other their progress, and how often the leader resends."""
PATIENCE_S = 0.5
"""The leader resends what the log has not answered for this long."""
CLAIM = 0
"""A claim has this in place of the number of a term."""
SHARED_TABLES = ("applied", "_backlog", "_position", "_term", "_applied_proposal", "_last_command")
"""The tables that go into a snapshot, together with the program's state."""


class Backlog(Log):
    """Hands the decided commands to the program, one in each tick."""

    # Stands for the user's log. A stage points the rules to that.
    _inner = module(Log)
    # The timer for reports and retries.
    _pulse = periodic(PULSE_S)

    # The program cannot take a command in this tick.
    apply_later = interface.input("why")
    # The program still works on the last command.
    entry_is_unfinished = interface.input("no: int")
    # The node's orders after a failed tick (`bloompy/runtime/ticks/blame.py`).
    blamed_work = interface.input("what: str -> error: str")
    # A command on which the program's rules have failed. It comes in place of a `decree`.
    failed_decree = interface.output("session: str, number: int -> command, time: float, error: str")

    # A decided entry that waits. It is the proposal number `serial` of `term`, whose proposals below `acked` were applied before.
    # A claim has its name as `session`, and the address of its leader as `command`.
    _backlog = table("position: int -> term: int, serial: int, acked: int, session: str, number: int, command, time: float",
                     durable="delayed")
    # The log's index of the last entry that has left the backlog.
    _position = table("-> position: int", durable="delayed", default=-1)
    # How many entries have left the backlog, and how many of them have become a `decree`.
    applied = table("-> slot: int, index: int", durable="delayed", default=(0, 0))
    # The current term, with the claim that began it. All its proposals below `acked` are applied.
    _term = table("-> term: int, claim: str, leader: str, acked: int", durable="delayed", default=(0, "", "", 0))
    # A further proposal of that term that is applied.
    _applied_proposal = table("serial: int", durable="delayed")
    # The rules have failed on this entry. With `must_wait`, the error may be this replica's own, so it tries again.
    _failure = table("position: int -> error: str, must_wait: bool")
    # How many commands have failed since this replica's start.
    verdict_count = table("-> total: int", default=0)
    # The command of the last entry, for the report of a difference between replicas.
    _last_command = table("-> command", durable="delayed")

    # The position of the oldest entry in the backlog.
    _oldest = scratch("-> position")
    # That entry, if the program is ready for it.
    _due = scratch("-> position, term, serial, acked, session, number, command, time")
    # That entry, if it leaves the backlog in this tick.
    _turn = scratch("-> position, term, serial, acked, session, number, command, time")
    # That entry, if it is a proposal of the current term, and not a copy.
    _effective = scratch("-> position, serial, acked, session, number, command, time")
    # The log has taken a snapshot in the last tick. The row only causes this tick, in which the backlog moves on.
    _after_snapshot = scratch("no")
    # The node reports that the last tick has failed on the entry in `_due`.
    _error = scratch("-> error")
    # The command that has failed, for the node's dead letter.
    suspect_work = scratch("what -> request")

    @rule
    def _queue_decided_entries(self) -> None:
        self._backlog <+- ((d.index, term, d.number, acked, session, number, command, d.time) for d in self._inner.decree
                           for term, acked, session, number, command in [d.command]
                           if d.index > self._position.position or self._inner.restoring)
        self._oldest <= (agg.min(b.position) for b in self._backlog)
        # A log may repeat entries after a restart or a snapshot.
        self._backlog <- (o.position for o in self._oldest if o.position <= self._position.position)

    @rule
    def _take_the_oldest_entry(self) -> None:
        if not (self.apply_later or self.entry_is_unfinished or self._inner.wanted or self._inner.restoring):
            self._due <= (row(b) for o in self._oldest for b in self._backlog(o.position) if b.position > self._position.position)
        self._turn <= (d for d in self._due
                       if "entry" not in self.blamed_work and (self._pulse or not self._failure(d.position, must_wait=True)))
        for t in self._turn:
            self._backlog <- t.position
            self._position <+- t.position
            self._last_command <+- (t.command,)
            self.applied <+- (self.applied.slot + 1, self.applied.index + len(self.decree))

    @rule
    def _begin_terms(self) -> None:
        for t in self._turn(term=CLAIM):
            if t.session != self._term.claim:
                self._term <+- (self._term.term + 1, t.session, t.command, 0)
                self._applied_proposal <- self._applied_proposal

    @rule
    def _apply_each_proposal_once(self) -> None:
        # A proposal of an earlier term counts as lost. No client has got an answer to it.
        self._effective <= (row(t) for t in self._turn for c in self._term(term=t.term)
                            if t.serial >= c.acked and t.serial not in self._applied_proposal)
        for e in self._effective:
            self._term <+- (row(c, acked=e.acked) for c in self._term if e.acked > c.acked)
            self._applied_proposal <- (p for p in self._applied_proposal if p.serial < e.acked)
            self._applied_proposal <+ e.serial
            if self._failure(e.position, must_wait=False):
                self.failed_decree <= row(e, error=self._failure[e.position].error)
                self.verdict_count <+- self.verdict_count.total + 1
            else:
                self.decree <= row(e, index=self.applied.index + 1, slot=self.applied.slot + 1)

    @rule
    def _note_failures(self) -> None:
        self._failure <- (f for f in self._failure if f.position <= self._position.position)
        self._error <= (b.error for b in self.blamed_work if b.error and b.what in ("entry", "trouble"))
        for e in self._error:
            for d in self._due:
                if d.position not in self._failure:
                    self.suspect_work <= ("entry", ((d.session, d.number, d.command),))
                # If the program fails even on the report of the failure, the entry waits, too.
                self._failure <+- (d.position, e.error, "trouble" in self.blamed_work or bool(self._failure(d.position, must_wait=False)))

    @rule
    def _pass_snapshots_on(self) -> None:
        self.wanted <= self._inner.wanted
        self._inner.image <= self.image
        self.restoring <= self._inner.restoring
        self.restored <= self._inner.restored
        self._after_snapshot <+ (w for w in self._inner.wanted if self._backlog)


class Terms(Backlog):
    """The leader's side: it claims a term, and then sees each proposal and each read through the log."""

    # An entry on its way into the log. A user's log gets each of these rows in a tick of its own, unless it says "all".
    _to_propose = loopback("session: str, number: int, command")
    # A read on its way into the log.
    _to_read = loopback("ticket: tuple")

    # This node has claimed a term under this name, as the leader of the log's `ballot`.
    _claim = table("-> ballot: tuple, name: str, since: float")
    # A proposal of this leader that is not applied yet.
    undecided = table("serial: int -> term: int, session: str, number: int, command, since: float")
    # The number for the next proposal.
    _next = table("-> serial: int", default=1)
    # A read that the log has not confirmed yet. Unlike `id`, its `ticket` never occurs again, at any node.
    _open_read = table("ticket: tuple -> id, since: float")
    # A confirmed read, which must see the entries up to this position.
    _waiting_read = table("id, position: int")

    # This node leads the log, and the current term is its own.
    _own_term = scratch("-> term")
    # A proposal of this tick, unless the leader has it already.
    _fresh = scratch("session, number, command")
    # A proposal that goes to the log, for the first time or again.
    _sent = scratch("serial -> term, session, number, command")
    # The log has confirmed this read in the last tick. So the backlog now has all that the read must see, also after a snapshot.
    _confirmed_read = scratch("id")

    def _is_overdue(self, since: float) -> bool:
        return abs(self.now - since) >= PATIENCE_S

    @rule
    def _claim_a_term(self) -> None:
        for b in self._inner.leading:
            if not self._claim(ballot=b.ballot):
                name = f"claim of {self.me} at {self.now} ({self.rand})"
                self._claim <+- (b.ballot, name, self.now)
                self._to_propose <~ (name, 0, (CLAIM, 0, name, 0, self.me))
        self._to_propose <~ ((c.name, p.no, (CLAIM, 0, c.name, 0, self.me)) for p in self._pulse for c in self._claim
                             if not self._own_term and self._is_overdue(c.since))
        self._claim <- (c for c in self._claim if not self._inner.leading)

    @rule
    def _lead(self) -> None:
        self._own_term <= (t.term for b in self._inner.leading for c in self._claim(ballot=b.ballot) for t in self._term(claim=c.name))
        self.leading <= (((t.term, self.me),) for t in self._own_term)
        self.leader <= (x for x in self._inner.leader if x.address)
        if self._inner.leading:
            self._inner.propose <= self._to_propose
            self._inner.read <= ((r.ticket,) for r in self._to_read)

    @rule
    def _number_proposals(self) -> None:
        self._fresh <= (p for p in self.propose for t in self._own_term
                        if p.session in ANONYMOUS_SESSIONS or not self.undecided(term=t.term, session=p.session, number=p.number))
        self._sent <= ((self._next.serial + place, t.term, session, number, command) for t in self._own_term
                       for place, (session, number, command) in enumerate(self._fresh))
        self._next <+- (self._next.serial + agg.count() for f in self._fresh)
        self.undecided <+ (row(s, since=self.now) for s in self._sent if s.serial not in self.undecided)

    @rule
    def _propose_until_applied(self) -> None:
        self._sent <= (row(u) for p in self._pulse for u in self.undecided
                       if self._is_overdue(u.since) and not self._backlog(term=u.term, serial=u.serial))
        for s in self._sent:
            acked = min((u.serial for u in self.undecided), default=self._next.serial)
            self._to_propose <~ (f"term {s.term}", s.serial, (s.term, acked, s.session, s.number, s.command))
        self.undecided <- (u for t in self._turn for u in self.undecided(t.serial, term=t.term))
        self.undecided <- (u for u in self.undecided if not self._own_term(term=u.term))

    @rule
    def _ask_until_confirmed(self) -> None:
        for r in self.read:
            for t in self._own_term:
                ticket = (t.term, self.step, r.id)
                self._open_read <+ (ticket, r.id, self.now)
                self._to_read <~ (ticket,)
        self._to_read <~ ((r.ticket,) for p in self._pulse for r in self._open_read if self._is_overdue(r.since))
        self._confirmed_read <+ ((r.id,) for x in self._inner.readable for r in self._open_read(ticket=x.id))
        self._open_read <- (r for x in self._inner.readable for r in self._open_read(ticket=x.id))
        self._open_read <- (r for r in self._open_read if not self._own_term)

    @rule
    def _let_reads_follow_the_backlog(self) -> None:
        self._waiting_read <= ((r.id, max((b.position for b in self._backlog), default=self._position.position))
                               for r in self._confirmed_read)
        for r in self._waiting_read:
            if r.position <= self._position.position:
                self.readable <= (r.id,)
                self._waiting_read <- r


class LogAdapter(Terms):
    """Adds the members, which never change, and the status."""

    # Pictures show the user's log, and none of what adapts it.
    __noise__ = ("_*", "applied", "config", "peer", "undecided")

    # The addresses of all members.
    members: tuple[str, ...] = param(())
    # The name of the user's log.
    _log_name = param("")
    # The edition of the program around this log (`bloompy_paxos/subclassing/editions.py`).
    code_edition = param("")
    # Each command has a tick of its own.
    batch_commands = param(1)
    # The adapter gives no leases.
    lease_s = param(0.0)

    # A member of the group.
    member = interface.output("node: str")
    # The program has not got any command yet.
    is_new = interface.output("why: str")
    # The program asks for the status of this node.
    inquiry = interface.input("no: int")
    # That status. `first` is 0, because only the log knows which entries it keeps.
    condition = interface.output("-> role: str, leader: str, ballot: tuple, decided: int, applied: int, first: int, "
                                 "members: tuple, peers: tuple")
    # The program asks for a membership change.
    reconfigure = interface.input("session: str, number: int, change: tuple, command")
    # The answer to each such request, in the next tick.
    declined = interface.output("session: str, number: int -> command, code: str")
    # The disk of this node is nearly full.
    room_warning = interface.input("-> since: float")
    # This leader's disk is nearly full, and it cannot hand the lead to another member.
    no_room_elsewhere = interface.output("-> ballot: tuple")
    # The store is new, and the program must note this feature in it (`bloompy_paxos/common/log_names.py`).
    _mark = interface.output("feature: str")

    # Has no effect, since each command is alone.
    propose_alone = interface.input("session: str, number: int")
    # Has no effect, since every release with this adapter knows failed commands.
    verdicts_barred = interface.input("why")
    # Stays empty, since a snapshot takes one tick.
    installing_snapshot = interface.output("no: int")
    # Stays empty for the same reason.
    state_is_mixed = interface.output("-> slot: int")
    # Stays empty: the node itself deals with a full disk, as for any program.
    cramped = interface.output("-> since: float")
    # Stays empty for the same reason.
    full = interface.output("-> since: float")

    # The member `node` has applied so many entries, and was started with these members.
    _progress = channel("@to: str, node: str, applied: int, members: tuple")

    # The members of the first start. A store of `MultiPaxos` has this table, too.
    config = table("-> members: tuple, coming: tuple, since: int", durable="delayed", default=((), (), 0))
    # The name of the log that has begun this store.
    _owner = table("-> name: str", durable=True, default="")
    # The last report of another member, which came at the time `heard`.
    peer = table("node: str -> applied: int, members: tuple, heard: float")

    # The store is not new, and belongs to this log and these members.
    _store = scratch("-> log, members")
    # The ballot of the current term.
    promised = scratch("-> ballot", default=(0, ""))
    # How many entries this node knows to be decided.
    decided = scratch("-> slot")
    # Another member leads, and has last reported at the time `heard`.
    following = scratch("-> leader, ballot, heard", default=("", (0, ""), 0.0))

    def _fits(self, log: str, members: tuple[str, ...]) -> bool:
        """Return True if the store belongs to this replica's log and members. Otherwise stop the replica."""
        if log != self._log_name:
            raise IncompatibleVersion(other_log_text("the store", log, self._log_name), hint=SAME_LOG_HINT)
        if members != self.members:
            raise IncompatibleVersion(other_members_text("the store", members, self.members), hint=SAME_MEMBERS_HINT)
        return True

    @rule
    def _keep_the_members(self) -> None:
        self._store <= ((self._owner.name, c.members) for c in self.config)
        if not self.config:
            self.config <+ (self.members, self.members, 0)
            self._owner <+ (self._log_name,)
            self._mark <= (LOG + self._log_name,)
        self.member <= ((node,) for node in self.members)
        self.declined <+ (row(r, command=agg.choose(r.command), code="ENOSYS") for r in self.reconfigure)
        self.no_room_elsewhere <= (b for b in self.leading if self.room_warning)

    @invariant
    def _the_store_fits(self) -> None:
        """A server checks this before it changes the store. Plain nodes and simulations have only this check."""
        (s for s in self._store if not self._fits(s.log, s.members))

    @rule
    def _exchange_progress(self) -> None:
        self._progress <~ ((node, self.me, self.applied.slot, self.members) for p in self._pulse for node in self.members
                           if node != self.me)
        self.peer <+- ((m.node, agg.max(m.applied), agg.max(m.members), self.now) for m in self._progress)

    @rule
    def _report(self) -> None:
        self.is_new <= ("the group is new" for c in self.config if not self.applied.index)
        self.promised <= (((t.term, t.leader),) for t in self._term)
        self.decided <= (self.applied.slot + len(self._backlog),)
        self.following <= ((p.node, self.promised.ballot, p.heard) for x in self.leader for p in self.peer(x.address))
        if self.inquiry:
            self.condition <= row(role="leader" if self._own_term else "candidate" if self._inner.leading else "follower",
                                  leader=max((x.address for x in self.leader), default=""), ballot=self.promised.ballot,
                                  decided=self.decided.slot, applied=self.applied.slot, first=0, members=self.members,
                                  peers=tuple((p.node, p.applied, self.now - p.heard) for p in self.peer if self._own_term))
