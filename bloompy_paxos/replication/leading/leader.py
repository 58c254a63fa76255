"""`Leader`: one term of a replica. It runs the ticks for some input, and describes what they did as one entry of the log.

The log is this machine's store. As a store does, it gets each tick's changes together with its pending ones. But an entry must have the
tables as its last tick left them, and the pending changes apart. Otherwise the next leader would miss the tick in which those rows appear,
and with it their standing messages. So `_finish` takes the last pending changes back, and `_begin` makes them part of the next entry.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property

from attrs import Factory, define

from bloompy.engine.dead_letter_limits import DeadLetterSizes
from bloompy.engine.questions import answers
from bloompy.engine.rows.tick_types import Commit, DurableChanges, Tick, TickBatch
from bloompy.errors import GroupSealed, WireError
from bloompy.errors.private_values import WITHHELD
from bloompy.runtime.calls.reply_verdicts import OwnVerdicts
from bloompy.runtime.failed_starts import add_stored_row_hint
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.groups.routing_channels import FAILED, SEALED
from bloompy.runtime.replica_protocol import ReplicaObserver
from bloompy.runtime.shown_errors import ShownErrors
from bloompy.runtime.ticks.batch_bisection import DEAD_LETTER_TABLE
from bloompy.runtime.ticks.mailbox import mailbox_for
from bloompy.schema import Key, PlainRow
from bloompy_paxos.replication.leading.call_records import CallRecords
from bloompy_paxos.replication.leading.group_clock import GroupClock
from bloompy_paxos.replication.leading.idle_timers import IdleTimers
from bloompy_paxos.replication.leading.inputs import DELETE_KEY, MESSAGE, QUESTION, Arrival, Input, Part
from bloompy_paxos.replication.leading.results import Answer, Failure, Results, Ticked
from bloompy_paxos.replication.leading.shared_ticks import SharedTicks
from bloompy_paxos.replication.leading.ticks import InputTicks, text_of
from bloompy_paxos.replication.state.catalog import CALLS, Catalog
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Answered, Change, Effects, Failed, Shown, Start, Taken, TickState
from bloompy_paxos.replication.state.row_codecs import RowCodecs, Rows
from bloompy_paxos.replication.state.table_codecs import ForeignTable, OwnTable
from bloompy_paxos.replication.state.tables import MachineTables

ENTRY_REPLY_BYTES = 2_000_000
"""Once the replies of an entry have this size, the leader runs no further calls in it, and their clients repeat them."""

_LOG = logging.getLogger("bloompy.node")


@define
class Proposal:
    """An entry that is not committed yet, and all that waits for it.

    Attributes:
        decoded: the entry's changes as rows, by the number of the table.
        rewritten: the tables in which the entry changes a row more than once, by number. It has only the net change of these.
        announced_work_s: how long its ticks took, if the leader has asked the followers to wait for them.
    """

    effects: Effects
    results: Results = Factory(Results)
    decoded: dict[int, dict[Key, PlainRow | None]] = Factory(dict)
    rewritten: dict[int, OwnTable] = Factory(dict)
    announced_work_s: float = 0.0


class Leader(InputTicks):
    """Runs the ticks of one term. Call `propose` only when the previous proposal is committed. `MachineTables.roll_back` ends the term.

    Args:
        membership, codecs, tick_rows: as for `InputTicks`.
        state: the committed state, with `MachineTables`. It has all entries of earlier terms.
        run_tick: runs a tick on the machine.
        shows_all: whether the followers need all new rows, because they run callbacks.
        observer: is told of each tick.
        keep_s: as for `CallRecords`.

    Attributes:
        clock: tells the group's time.
        calls: the calls of clients.
        has_started: whether the leader has run its first tick. It runs none while the group is sealed.
    """

    def __init__(
        self,
        membership: Membership,
        codecs: RowCodecs,
        tick_rows: int,
        state: CommittedState,
        run_tick: Callable[[TickBatch, Commit], Tick],
        shows_all: bool = False,
        observer: ReplicaObserver | None = None,
        keep_s: float = math.inf,
    ) -> None:
        super().__init__(membership, codecs, tick_rows, obeys_class=True)
        self.machine.look_ahead()  # A rehearsal has no driver, and the replay of a log of input has switched this off.
        program = self.machine.program
        assert isinstance(state.tables, MachineTables)
        self.clock = GroupClock(membership.member)
        verdicts = OwnVerdicts(program, self.machine.listeners.watched_collections)
        self._shown_error = ShownErrors.of(self.machine)
        self.calls = CallRecords(state, program, verdicts, codecs, self._shown_error, keep_s, self.machine.clock)
        self.has_started = False
        self._state = state
        self._tables = state.tables
        self._run_on_machine = run_tick
        self._observer = observer
        self._shared_ticks = SharedTicks(type(membership.program), self.machine)
        self._idle_timers = IdleTimers(self.machine)
        self._quiet_until = -math.inf  # no timer needs an entry before this time
        self._table_codecs: dict[str, OwnTable] = {}
        # The collections whose new rows the followers get.
        self._shown = {collection.name for collection in program.collections if shows_all and collection.kind != "temporary"}
        for member, session in state.progress.sessions.items():
            self._show_to(member, session.awaited)
        self._unsendable: set[str] = set()  # those of them that have had a warning
        self._proposal = Proposal(Effects(TickState()))
        self._serves_follower = False  # the current input is that of another member
        self._has_new_calls = False  # calls have been admitted since `_refuse_unread_calls`
        self._questions: dict[str, set[PlainRow]] = {}  # those of the current input, by scratch

    def _show_to(self, member: str, collections: Sequence[str]) -> None:
        if collections and member != self._membership.member:
            self._shown.update(name for name in collections if name in self.machine.program.by_name)

    def next_entry_at(self, reading: float) -> float | None:
        """Return when an entry is needed even without input, or None for never. Both times are by this replica's clock."""
        if self._state.progress.is_sealed:
            return None
        if not self.has_started or self.is_unfinished:
            return reading
        erasure_at = self.calls.erasure_at
        if (due := self.machine.timetable.next_timer()) is None and erasure_at == math.inf:
            return None
        now = self.clock.now(reading, self._state.progress.ticks.now)
        due = math.inf if due is None else max(due, self._quiet_until)
        if due <= now:
            if self._idle_timers.need_entry(now):
                return reading
            due = self._quiet_until = self.machine.timetable.next_timer_after(now) or math.inf
        if erasure_at <= now:
            return reading
        due = min(due, erasure_at)
        # After rounding, the time without the offset may not be ahead of the clock.
        return None if due == math.inf else max(due - self.clock.offset_s, reading + 1e-6)

    def notice_clock(self, reading: float) -> None:
        """Read this replica's clock, which may have jumped."""
        self.clock.now(reading, self._state.progress.ticks.now)
        self._quiet_until = min(self._quiet_until, self.machine.timetable.next_timer_after(reading + self.clock.offset_s) or math.inf)

    # -- an entry

    def propose(self, reading: float, inputs: Sequence[Input], opens: bool = False, seals: bool = False, waited_s: float = 0.0) -> Proposal:
        """Run the ticks for some input, and return their entry.

        Args:
            reading: the time by this replica's clock.
            inputs: at most one new input of each member.
            opens, seals: whether to open a sealed group before that input, and whether to seal the group after it.
            waited_s: for how long the oldest input of an overloaded leader has been waiting. The rows that were due since then stay.

        Raises:
            Exception: a tick has failed without any input. That ends a single node, too.
        """
        progress = self._state.progress
        effects = Effects(progress.ticks, [], [], previous=None if progress.last_term == progress.term else progress.last_term)
        proposal = self._proposal = Proposal(effects)
        self._serves_follower = False
        if progress.is_sealed and not opens:
            for given in inputs:
                self._turn_away(given)
            return proposal
        self._begin(self.clock.now(reading, progress.ticks.now))
        self.machine.timetable.input_waits_since = self.now - waited_s if waited_s else math.inf
        self._fire_timers()
        for given in inputs:
            self._take(given)
        if not inputs:
            self._run_input()
        self._finish()
        effects.seals = seals
        return proposal

    def rehearse(self, reading: float) -> None:
        """Run only the ticks of the takeover, to see whether they fail. No entry may follow."""
        self._begin(max(reading, self._state.progress.ticks.now))
        self._finish()

    def _begin(self, now: float) -> None:
        self._quiet_until = -math.inf
        self._shared_ticks.begin_entry()
        if not self.has_started:
            self._take_over(now)
        elif self._state.progress.ticks.pending:
            self._write(self._tables.evaluator.carried_over()[0])
        self.now = now

    def _finish(self) -> None:
        machine = self.machine
        evaluator = self._tables.evaluator
        effects = self._proposal.effects
        carried, mailbox = self._outlast(self._encode_transient_rows) if self.is_unfinished else ([], [])
        pending, _ = evaluator.carried_over()
        self._write({name: {key: evaluator.read(name).get(key) for key in moved} for name, moved in pending.items()})
        records, effects.forgetting = self.calls.finish(self.now)
        self._write({CALLS: records, **self._tables.renewed_lifetimes()})
        if rewritten := self._proposal.rewritten:
            effects.changes = [change for change in effects.changes if change.table not in rewritten]
            effects.changes += [table.encode_moved(self._proposal.decoded[number]) for number, table in rewritten.items()]
        timers = {name: (timer.due, timer.fired) for name, timer in machine.timetable.timers.items()}
        changes = [self._table_codecs[name].encode_moved(moved) for name, moved in pending.items()]
        effects.ticks = TickState(machine.step, self.now, timers, sorted(evaluator.staged_views), changes, carried, mailbox)

    def _encode_transient_rows(self) -> tuple[list[Rows], list[Rows]]:
        _, carried = self._tables.evaluator.carried_over()
        encode = self._codecs.encode_derived
        return [encode(name, rows) for name, rows in carried.items()], [encode(name, rows) for name, rows in self.mailbox]

    def _write(self, moves: Mapping[str, Mapping[Key, PlainRow | None]]) -> None:
        """Add changes of tables to the entry."""
        for name, moved in moves.items():
            if moved:
                table = self._table_codecs[name]
                self._add_change(table, table.encode_moved(moved), dict(moved))

    def _commit(self, change: DurableChanges) -> None:
        """Add the changes of a tick to the entry. If a value cannot be stored, add nothing, and raise WireError, which undoes the tick."""
        names = {**change.deleted, **change.upserted}
        changes = []
        for name in names:
            table = self._table_codecs[name]
            keys = change.deleted.get(name, ())
            rows = change.upserted.get(name, ())
            moved: dict[Key, PlainRow | None] = dict.fromkeys(keys)
            moved.update(zip(map(table.key_of, rows), rows, strict=True))
            # Even a version that the entry won't have must be encoded, because only its own tick can still be undone.
            changes.append((table, table.encode(keys, rows), moved))
        for table, encoded, moved in changes:
            self._add_change(table, encoded, moved)

    def _add_change(self, table: OwnTable, encoded: Change, moved: dict[Key, PlainRow | None]) -> None:
        """Add a change of one table to the entry, in both of its forms.

        A replica merges the changes of an entry by key before any rule sees them. So it gets the same from the net change of a table.
        """
        proposal = self._proposal
        earlier = proposal.decoded.setdefault(table.number, moved)
        if earlier is not moved:
            if not earlier.keys().isdisjoint(moved.keys()):
                proposal.rewritten[table.number] = table
            earlier.update(moved)
            if table.number in proposal.rewritten:
                return
        proposal.effects.changes.append(encoded)

    # -- the takeover

    def _take_over(self, now: float) -> None:
        """Run the first tick of the term. It runs new migrations, and the `<=` rules of tables, which a follower skips."""
        machine = self.machine
        state = self._state
        progress = state.progress
        version = self._membership.version.summary
        catalog = self._choose_tables()
        is_opening = not progress.version  # The group is new or sealed. As after a restart, timers and lifetimes begin again.
        is_same_version = progress.version == version and catalog is None
        # These ticks finish the work of the old leader, at its time. Otherwise they would see rows whose expiry is overdue.
        self.now = progress.ticks.now if catalog is None and not is_opening else now
        self.seed = progress.seed or machine.batch({}, 0.0).rand
        self._proposal.effects.start = Start(version, self.seed, catalog)
        self.has_started = True
        pending = state.pending_moves()
        carried = dict(self._readable(progress.ticks.carried))
        if self._observer is not None:
            self._observer.taking_over(pending, carried)
        self._tables.lead(pending, carried)
        self._write(pending)
        machine.timetable.resume_timers({} if is_opening else progress.ticks.timers, now)
        for channel, rows in self._readable(progress.ticks.mailbox):
            self.mailbox.put(channel, rows)

        batch = TickBatch(machine.step + 1, self.now, events=self._tables.staged_view_events())
        try:
            self._run(batch, is_start=True)
        except Exception as error:  # The user's rules may raise anything.
            if progress.ticks.step:
                add_stored_row_hint(error, machine.program)
            raise
        if not is_same_version and self._tables.lifetimes is not None:
            self._tables.lifetimes.adopt(now, renews_all=is_opening)
        self._send_standing_rows(to_itself=not is_same_version)
        if is_opening:
            self._run_next()  # A recording cannot be replayed from a tick that has run bootstrap rules, so that is never the last one.
        self._follow_up()

    def _choose_tables(self) -> Catalog | None:
        """Find the number of each table. If the group must switch to this version's tables, write their rows, and return the catalog."""
        state = self._state
        progress = state.progress
        catalog = None
        codecs = state.codecs
        if progress.catalog.signature != state.declared.signature:
            dropped = {number: table for number, table in codecs.items() if isinstance(table, ForeignTable) and not table.name}
            last_changes = [change for change in progress.ticks.pending if change.table in dropped]
            kept = {number for number, table in dropped.items() if table.rows} | {change.table for change in last_changes}
            catalog = state.declared.catalog_after(progress.catalog, kept)
            codecs = state.codecs_for(catalog)
            self._proposal.effects.changes += [change for change in last_changes if change.table in codecs]
        self._table_codecs = {table.name: table for table in codecs.values() if isinstance(table, OwnTable)}
        self._write({name: self._tables.read(name) for name, table in self._table_codecs.items() if table.number not in state.codecs})
        return catalog

    def _readable(self, transient: Sequence[Rows]) -> list[tuple[str, list[PlainRow]]]:
        """Decode the transient rows that the old leader has left. Those that do not fit this version are lost, as in a restart."""
        readable = []
        for rows in transient:
            try:
                decoded = self._codecs.decode(rows)
                if self.machine.program.by_name[rows.collection].kind != "table":
                    readable.append((rows.collection, decoded))
            except WireError as error:
                text = "%s drops the rows that another version has left in %r: %s"
                _LOG.warning(text, self.machine.member, rows.collection, self._shown_error(error))
        return readable

    def _send_standing_rows(self, to_itself: bool) -> None:
        """Send the standing rows that the first tick has not sent. The old leader may have died before it sent them.

        Its messages to the program itself are in the log. But another version may have other standing rows, so it sends them all.
        """
        first = next(event.tick for event in self._proposal.results.events if isinstance(event, Ticked))
        standing = {}
        for channel, rows in self._tables.evaluator.standing_messages().items():
            sent = set(first.sent.get(channel, ()))
            standing[channel] = [row for row in rows if row not in sent]
        self._send(self._deliver_own(standing) if to_itself else self._outgoing(standing))

    # -- input

    def _note_taken(self, given: Input) -> None:
        taken = Taken(given.member, given.session)
        self._proposal.effects.notices.append(taken)
        self._serves_follower = given.member != self._membership.member
        self._show_to(given.member, given.session.awaited)
        if not self._serves_follower:
            self._proposal.results.events.append(taken)

    def _take(self, given: Input) -> None:
        self._note_taken(given)
        for part in given.parts:
            if isinstance(part, Arrival):
                self._receive(part)
                continue
            try:
                self._unpack(part)
            except WireError as error:  # The member runs another version.
                self._reject(part, FAILED, error)
                self._add_dead_letter(part.rows.collection, (part.rows.columns, part.rows.data), error)
        self._run_input()
        self._questions = {}
        while requests := self.calls.admit_postponed(self.machine.step + 1):
            for channel, row in requests:
                self.mailbox.put(channel, [row])
            self._run_input()

    def _unpack(self, part: Part) -> None:
        name = part.rows.collection
        rows = self._codecs.decode_keys(part.rows) if part.operation == DELETE_KEY else self._codecs.decode(part.rows)
        declared = self.machine.program.by_name[name]
        if part.operation == DELETE_KEY and declared.kind == "table":
            self._stage_deletions(name, rows)
        elif part.operation == MESSAGE and declared.kind != "table":
            self._receive(Arrival(name, rows, part.client, part.ticket))
        elif part.operation == QUESTION and declared.of:
            self._questions.setdefault(name, set()).update(rows)
            self._stage(name, "insert", rows)
        elif part.operation in ("insert", "upsert", "delete"):
            self._stage(name, part.operation, rows)
        else:
            raise WireError(f"in the leader's version, {name!r} is a {declared.kind}")

    def _receive(self, arrival: Arrival) -> None:
        rows = arrival.rows
        if arrival.ticket is not None:
            rows = self.calls.admit(arrival, self.machine.step + 1, self._proposal.results.outcomes)
            self._has_new_calls = True
        if rows:
            self.mailbox.put(arrival.channel, rows)

    def _turn_away(self, given: Input) -> None:
        """Take an input of a sealed group, and tell its callers that it has no effect."""
        self._note_taken(given)
        error = GroupSealed(f"the group {self.machine.me} is sealed, and takes no input", hint="restart a member to open it again")
        for part in given.parts:
            self._reject(part, SEALED, error)

    def _reject(self, part: Part | Arrival, outcome: str, error: GroupSealed | WireError) -> None:
        """Tell whoever has given a part that it has no effect. The sender of a plain message is not told."""
        results = self._proposal.results
        reason = WITHHELD if isinstance(error, WireError) and self._shown_error.hides_values else error.message
        if part.ticket is not None:
            # An earlier copy of a call may have run.
            positions = self.calls.unknown_positions(part.client, part.ticket, results.outcomes)
            results.outcomes.refuse(part.client, outcome, reason, [part.ticket.numbers[position] for position in positions])
        elif isinstance(part, Part) and part.operation != MESSAGE:
            _LOG.warning("rows that a member has inserted into %r have no effect: %s", part.rows.collection, reason)
            if part.operation == DELETE_KEY:
                return
            if self._serves_follower:
                self._tell_follower(part.rows, error)
            else:
                with suppress(WireError):
                    results.events += [Failure(part.rows.collection, row, error) for row in self._codecs.decode(part.rows)]

    def _tell_follower(self, rows: Rows, error: Exception) -> None:
        self._proposal.effects.notices.append(Failed(rows, type(error).__module__, type(error).__qualname__, text_of(error)))

    # -- ticks

    def _with_messages(self, events: dict[str, list[PlainRow]]) -> dict[str, list[PlainRow]]:
        if not events and (count := self._shared_ticks.next_count(self.mailbox)) > 1:
            return self.mailbox.take(min(count, self.tick_rows))
        return super()._with_messages(events)

    def _run_tick(self, batch: TickBatch) -> Tick:
        self._tables.prepare_tick(batch)
        return self._run_on_machine(batch, self._commit)

    def _ticked(self, batch: TickBatch, tick: Tick, outgoing: Mapping[str, list[PlainRow]]) -> None:
        self._tables.note_tick(tick)
        self._proposal.results.events.append(Ticked(tick, batch))
        if outgoing:
            self._send(outgoing)
        if self._shown:
            self._show(tick)
        for scratch, questions in self._questions.items():
            self._answer(scratch, [row for row in dict.fromkeys(batch.events.get(scratch, ())) if row in questions])
        if self._observer is not None:
            self._observer.leader_ticked(batch, tick)

    def _send(self, outgoing: Mapping[str, list[PlainRow]]) -> None:
        results = self._proposal.results
        results.messages += self.calls.take_replies(outgoing, results.outcomes).items()
        if results.outcomes.reply_bytes > ENTRY_REPLY_BYTES and self._has_new_calls:
            self._refuse_unread_calls()

    def _refuse_unread_calls(self) -> None:
        """Take the calls that no tick has read yet out of the entry. A few tiny requests could otherwise make it take gigabytes."""
        self._has_new_calls = False
        unread = list(self.mailbox)
        refused = self.calls.withdraw({id(row) for _, rows in unread for row in rows}, self._proposal.results.outcomes)
        if refused:
            self.mailbox = mailbox_for(self.machine)
            for channel, rows in unread:
                if remaining := [row for row in rows if id(row) not in refused]:
                    self.mailbox.put(channel, remaining)

    def _show(self, tick: Tick) -> None:
        """Add the new rows for which followers wait to the entry."""
        shown = []
        for name, rows in tick.changes_of(self._shown)[0].items():
            if name in self._shown:
                try:
                    shown.append(self._codecs.encode_derived(name, rows))
                except WireError as error:
                    if name not in self._unsendable:
                        self._unsendable.add(name)
                        _LOG.warning("the calls and callbacks of followers miss rows of %r: %s", name, self._shown_error(error))
        if shown:
            self._proposal.effects.notices.append(Shown(shown))

    def _answer(self, scratch: str, rows: list[PlainRow]) -> None:
        """Read the answers to questions now, since an on-demand view has them only in their tick."""
        machine = self.machine
        declared = machine.program.by_name[scratch]
        questions = [machine.question(declared.of, dict(zip(declared.schema.names, row, strict=True))) for row in rows]
        for row, answer in zip(rows, answers(machine.program.by_name[declared.of], machine.evaluator, questions), strict=True):
            plain_rows = list(map(tuple, answer))
            if not self._serves_follower:
                self._proposal.results.events.append(Answer(scratch, row, plain_rows))
                continue
            question = self._codecs.encode(scratch, (row,))
            try:
                self._proposal.effects.notices.append(Answered(question, self._codecs.encode_derived(declared.of, plain_rows)))
            except WireError as error:
                self._tell_follower(question, error)

    @cached_property
    def _dead_letter_sizes(self) -> DeadLetterSizes:
        return DeadLetterSizes(self.machine.evaluator.read(DEAD_LETTER_TABLE).values())

    def _letters_displaced_by(self, letter: PlainRow) -> Sequence[int]:
        return self._dead_letter_sizes.add(letter)

    def _set_aside(self, collection: str, row: PlainRow, error: Exception) -> None:
        results = self._proposal.results
        results.events.append(Failure(collection, row, error))
        self.calls.fail(collection, row, error, results.outcomes)
        if self._serves_follower and len(row) == self.machine.program.schemas[collection].width:
            with suppress(WireError):  # A row that cannot be sent has not come from the follower.
                self._tell_follower(self._codecs.encode_derived(collection, (row,)), error)
