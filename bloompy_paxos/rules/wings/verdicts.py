"""Turns a log entry on which the user's rules fail into a verdict, which has the error for its client. Only a user's class has this log.

The node reports such an entry (`bloompy/runtime/ticks/blame.py`). The leader is always the first to apply a slot, and amends it then:

- A slot with one command gets the verdict. So every replica fails that command without running it, even one whose class is mended.
- A slot with several commands becomes empty, and each command is proposed again in a slot of its own.

A replica that may not amend the slot waits there, but keeps voting. A follower then asks for a snapshot, because the leader's code has
applied the entry. A leader makes way for another replica. `amendments.py` and `inquests.py` explain why all this is safe.
"""

from bloompy import agg, channel, interface, row, rule, scratch, table
from bloompy.language.ir.nodes import Program
from bloompy_paxos.common.batches import amended_value, commands_of, failed_commands
from bloompy_paxos.common.timeouts_and_size_limits import PATIENCE_S, SELDOM
from bloompy_paxos.rules.wings.inquests import Inquests
from bloompy_paxos.subclassing.redirected_rules import redirected

RETRY_TIMEOUTS = 4
"""After this many election timeouts, a replica tries a failed entry again."""


def with_blame(program: Program) -> Program:
    """Pass the batches and the work on snapshots of the inherited rules through the rules of `Verdicts`."""
    program = redirected(program, __name__, "batch", "largest_batch")
    program = redirected(program, __name__, "installation_step", "possible_installation_step")
    return redirected(program, __name__, "complete", "restorable_snapshot")


class Verdicts(Inquests, stages=[with_blame]):
    """Implements the collections `failed_decree`, `propose_alone`, `apply_later` and `verdicts_barred` of `MultiPaxos`."""

    # The node's orders after a failed tick.
    blamed_work = interface.input("what: str -> error: str")

    # The follower `asker` cannot apply `slot`, and needs a snapshot that includes it.
    stuck_notice = channel("@leader: str, asker: str, slot: int")

    # This value has failed here at the time `since`. `error` is "" if other replicas may not get the error.
    failed_entry = table("slot: int -> value: tuple, error: str, since: float")
    # This node has stopped leading at this time, because of a failed entry.
    stood_aside = table("-> since: float")
    # A command that needs a slot of its own, and that this leader has queued or proposed.
    lone_command = table("session: str, number: int")
    # How many verdicts this replica has applied since its start.
    verdict_count = table("-> total: int", default=0)

    # The row that the inherited rules would put into `batch`.
    largest_batch = scratch("-> slot, commands")
    # The row that the inherited rules would put into `complete`.
    restorable_snapshot = scratch("-> stamp")
    # The row that the inherited rules would put into `installation_step`.
    possible_installation_step = scratch("stamp")
    # The commands of the entry that has failed, for the node's dead letter. The row "snapshot" says that one is waiting.
    suspect_work = scratch("what -> request")
    # A command of the slot that the leader has emptied in the previous tick.
    evicted_command = scratch("session, number, command")

    def may_stand(self) -> bool:
        """Let the other members go first after this one has given up at an entry."""
        return super().may_stand() and not self.stood_aside

    @rule
    def holding_entries(self) -> None:
        self.entry_on_hold <= ("the program is busy" for x in self.apply_later)
        self.entry_on_hold <= ("a tick has failed" for b in self.blamed_work("entry"))
        self.entry_on_hold <= ("it has failed" for f in self.failed_entry if self.next_entry(f.slot, value=f.value))
        # The user's views may also fail on the rows of a snapshot. So a snapshot waits like an entry, and is dropped if it fails.
        self.complete <= (s for s in self.restorable_snapshot if "entry" not in self.blamed_work)
        self.installation_step <= (s for s in self.possible_installation_step if "entry" not in self.blamed_work)
        self.finished <+ (f for b in self.blamed_work("entry", error="") if "trouble" not in self.blamed_work for f in self.finished)

    @rule
    def noting_failed_entries(self) -> None:
        for b in self.blamed_work("entry"):
            if b.error or "trouble" in self.blamed_work:
                if self.restorable_snapshot or self.snapshot_in_work:
                    self.suspect_work <= ("entry", ("a snapshot",))
                    self.snapshot_comparison <- self.snapshot_comparison
                    self.patched_snapshot <- self.patched_snapshot
                elif not self.apply_later:
                    self.failed_entry <+- (row(e, error=b.error, since=self.now) for e in self.next_entry)
                    self.suspect_work <= (("entry", commands_of(e.value)) for e in self.next_entry)
        self.failed_entry <- (f for f in self.failed_entry if f.slot <= self.applied.slot)
        self.suspect_work <= (("snapshot", ()) for b in self.blamed_work("entry") if self.restorable_snapshot or self.snapshot_in_work)

    @rule
    def keeping_acknowledged_entries(self) -> None:
        self.unbearable_slot <+ (e.slot for b in self.blamed_work("later") for e in self.next_entry)
        self.unbearable_slot <- (u for u in self.unbearable_slot if u.slot <= self.applied.slot)
        # Only mended rules can go on without losing that write. So the entry runs once more, and its error then ends the node.
        self.failed_entry <- (a.slot for a in self.acknowledged_slot)
        self.suspect_work <= (("acknowledged", ()) for b in self.blamed_work("later") if self.acknowledged_slot)

    @rule
    def amending_failed_entries(self) -> None:
        # A ballot can amend a slot only once. If even the verdict fails, the next ballot empties the slot.
        self.to_amend <= (t for f in self.failed_entry if f.error and f.value[1] for b in self.leads(ballot=self.promised.ballot)
                          for t in self.tentative((b.ballot, f.slot), value=f.value)
                          if f.slot > max(self.applied.slot, self.behind[b].slot, self.amended_slots[b.ballot].last)
                          and not (self.next_decided or self.verdicts_barred or self.begins))
        for a in self.amendable:
            self.amendment <= row(a, value=amended_value(a.value, self.failed_entry[a.slot].error))
            self.failed_entry <- a.slot
            self.lone_command <- ((session, number) for session, number, _ in commands_of(a.value) if number)
            self.undecided <- ((session, number) for session, number, _ in commands_of(a.value) if a.value[2] > 1)
            # The first command of a slot with a membership change asks for that change. Its client retries.
            self.evicted_command <+ ((session, number, command) for _, _, count, change in [a.value] if count > 1
                                     for session, number, command in commands_of(a.value)[bool(change):])
        self.propose <= self.evicted_command
        self.propose_alone <= (row(c) for c in self.evicted_command)

    @rule
    def applying_verdicts(self) -> None:
        self.failed_decree <= ((session, number, command, t.value[0], error) for t in self.turn if not t.value[2]
                               for session, number, command, error in failed_commands(t.value))
        self.undecided <- (row(d) for d in self.failed_decree)
        self.verdict_count <+- (self.verdict_count.total + agg.count() for d in self.failed_decree)

    @rule
    def separating_commands(self) -> None:
        # The adoption of a feature changes the rules for all later commands.
        self.propose_alone <= (row(p) for p in self.propose if p.command is None)
        # A batch ends before the first command that must be alone, or consists of that command. A membership change is a command, too.
        self.batch <= (b for b in self.largest_batch if not (self.lone_command or self.propose_alone))
        self.batch <= (row(b, commands=b.commands[:min((max(place, 0 if self.change else 1)
                                                        for place, (session, number, _) in enumerate(b.commands)
                                                        if (session, number) in self.lone_command
                                                        or (session, number) in self.propose_alone), default=len(b.commands))])
                       for b in self.largest_batch if self.lone_command or self.propose_alone)
        self.lone_command <+ (a for a in self.propose_alone if self.leads and not self.begins and a not in self.undecided
                              and self.propose(session=a.session, number=a.number))
        self.lone_command <- ((session, number) for e in self.entry if self.lone_command for session, number, _ in e.commands if number)
        self.lone_command <- (c for b in self.begins for c in self.lone_command)

    @rule
    def retrying_failed_entries(self) -> None:
        retry = (row(wait_s=RETRY_TIMEOUTS * x.silence_s) for p in self.pulse for x in self.limit)
        for w in retry:
            self.stood_aside <- (s for s in self.stood_aside if not 0 <= self.now - s.since < w.wait_s)
            for f in self.failed_entry:
                is_overdue = not 0 <= self.now - f.since < w.wait_s
                if is_overdue:
                    self.failed_entry <- f
                # Another replica may have other code, or no local error.
                if (is_overdue or not f.error) and self.leads and self.next_entry(f.slot, value=f.value) and not self.amendable:
                    self.deposed <= self.leads
                    self.stood_aside <+- self.now

    @rule
    def skipping_by_snapshot(self) -> None:
        self.stuck_notice <~ ((x.leader, self.me, f.slot) for p in self.pulse for f in self.failed_entry for x in self.following
                              if x.leader not in ("", self.me) and self.decided(f.slot, value=f.value) and not self.arriving)
        # A snapshot has failed halfway. Ask for a newer one, before `installation.py` asks for any.
        self.stuck_notice <~ ((x.leader, self.me, m.slot + 1) for p in self.pulse for m in self.patch_progress for x in self.following
                              if x.leader not in ("", self.me) and not self.snapshot_in_work
                              and all(abs(p.time - s.time) > PATIENCE_S / 2 for s in self.arriving))
        for m in self.stuck_notice:
            if m.slot <= self.applied.slot:
                if not any(k.slot < m.slot for k in self.kept):
                    self.outdated <= m.asker
                # An older snapshot does not help, but another replica may still be receiving it.
                self.kept <- (k for k in self.kept if k.slot < m.slot and abs(self.now - self.needed.time) > SELDOM * self.pulse_s)
