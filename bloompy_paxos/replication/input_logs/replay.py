"""Runs a log of input for the last time, and converts the result to a `CommittedState`.

These ticks compute acknowledged rows again, so the replay stops wherever the log shows that they would differ. The log cannot show that a
Python function has changed. So the replay also says how much input it has run, and the replicas compare their results afterwards.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence
from typing import cast

from bloompy.base.human_readable_text import counted, printable
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.machine import MachineState
from bloompy.engine.provenance.replay import store_contents
from bloompy.engine.rows.tick_types import DurableChanges, PlainRow, Tick, TickBatch
from bloompy.engine.timers import PeriodicTimer
from bloompy.errors import GroupMismatch, WireError
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.groups.program_version import ProgramVersion
from bloompy.runtime.shown_errors import ShownErrors
from bloompy.runtime.ticks.mailbox import Mailbox
from bloompy.std.clock_floor import counting_by_one
from bloompy_paxos.replication.input_logs.formats import InputProgress, LoggedInput, LoggedPart, Open, Seal, decode_logged, pending_in
from bloompy_paxos.replication.leading.inputs import DELETE_KEY, MESSAGE
from bloompy_paxos.replication.leading.ticks import InputTicks
from bloompy_paxos.replication.state.catalog import lifetimes_of
from bloompy_paxos.replication.state.checkpoints import Progress
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Session, TickState
from bloompy_paxos.replication.state.row_codecs import RowCodecs
from bloompy_paxos.replication.state.table_codecs import first_tables
from bloompy_paxos.replication.state.tables import lifetime_rows

_LOG = logging.getLogger("bloompy.node")
_SAME_VERSION = "start all members once with the class, params and functions that wrote the log; afterwards you can deploy any version"


class InputReplay(InputTicks):
    """The user's program at a replica whose store has a log of input. Call `load`, then `apply` for each entry, and then `convert`.

    Args:
        membership: the replica's place in its group.
        adopt: whether to accept entries and state that were written for other rules or params.

    Attributes:
        progress: the state beside the tables. Its fields from `given` on are those of the checkpoint.
    """

    def __init__(self, membership: Membership, adopt: bool) -> None:
        program = membership.program.program_ir
        super().__init__(membership, RowCodecs(program), tick_rows=1)
        self.machine.excuses.ignored = "all"  # The release that wrote the log had no `MissingRow`.
        self.progress = InputProgress()
        self._adopt = adopt
        self._is_adopted = False  # the log was written for other rules or params
        self._replayed_entries = 0
        self._last_events: Mapping[str, Sequence[PlainRow]] = {}
        self._tables = [collection.name for collection in program.collections if collection.kind == "table"]
        # The scratches that `<+` fills. Their rows are part of a tick's input, but not of its batch.
        self._carried = sorted({rule.head for rule in program.rules if rule.operator in ("<+", "<+-")}.difference(self._tables))

    def check_version(self, version: ProgramVersion | None) -> None:
        """Raise GroupMismatch if the group is open with other rules or params than this replica has."""
        own = self._membership.version
        self._is_adopted = version not in (None, own)
        if version is not None and self._is_adopted and not self._adopt:
            message = f"{self._membership.member} cannot continue its group's log, which was written with {own.differences(version)}"
            raise GroupMismatch(message, hint=_SAME_VERSION)

    # -- the checkpoint

    def load(self, progress: InputProgress, tables: Mapping[str, list[PlainRow]]) -> None:
        """Replace the whole state."""
        self.check_version(progress.version)
        self.progress = progress
        self.now = progress.now
        self.seed = progress.seed
        self.tick_rows = progress.tick_rows
        self.mailbox = Mailbox()
        self.machine.forget()
        if progress.version is None:
            self.machine.restore(tables)
            self.machine.step = progress.step
            return
        try:
            self._resume(progress, tables)
        except WireError as error:
            raise self._unreadable(error) from None
        self._check_pending()

    def _resume(self, progress: InputProgress, tables: Mapping[str, list[PlainRow]]) -> None:
        """Load the state of an open group. With `adopt`, the program may lack some of its collections, or have new timers."""
        machine = self.machine
        known = machine.program.by_name
        self._last_events = {name: self._transient_rows(name, data) for name, data in progress.events.items() if name in known}
        for channel, data in progress.mailbox:
            if channel in known:
                self.mailbox.put(channel, self._transient_rows(channel, data))
        timers = {
            name: PeriodicTimer(period_s, *progress.timers.get(name, (progress.now + period_s, 0)))
            for name, period_s in machine.timetable.periods().items()
        }
        dues = {
            name: dict(zip(self._codecs.of_keys(name).decode_keys(keys), times, strict=True))
            for name, (keys, times) in progress.expiries.items()
            if name in known
        }
        events = {name: tuple(self._last_events.get(name, ())) for name in sorted({*progress.given, *self._last_events}) if name in known}
        machine.resume(
            MachineState(tables, TickBatch(progress.step, progress.tick_now, self._rand(progress.step), {}, events), timers, dues)
        )
        if dues:
            # `resume` counts the lifetime of a row with a pending insert from the last tick. An entry without a tick may have renewed it.
            machine.timetable.restore_lifetimes(dues, progress.tick_now)

    def _transient_rows(self, collection: str, data: bytes) -> list[PlainRow]:
        codec = self._codecs.of_rows(collection)
        rows = codec.decode(data)
        if any(len(row) != codec.schema.width for row in rows):
            raise WireError(f"the rows of {collection} have another number of columns")
        return rows

    def _check_pending(self) -> None:
        """Raise GroupMismatch if the last tick of the checkpoint, which has just run again, now changes the tables in another way."""
        if self._adopt:
            return  # New rules over tables may well have something to add.
        moves, _ = cast(IncrementalEvaluator, self.machine.evaluator).carried_over()
        for name in {**moves, **self.progress.pending}:
            held = self.machine.evaluator.read(name)
            logged = pending_in(self.progress, name, self._codecs)
            if {key: row for key, row in logged.items() if row != held.get(key)} != moves.get(name, {}):
                message = f"{self._membership.member} computes other rows of {name} from its log than the group has acknowledged"
                raise GroupMismatch(message, hint=_SAME_VERSION)

    # -- entries

    def apply(self, slot: int, time: float, session: str, number: int, command: bytes) -> None:
        """Apply one entry of the log, unless it is a duplicate.

        Raises:
            GroupMismatch: this version cannot run the entry as the group has run it.
            Exception: a tick has failed without any input.
        """
        progress = self.progress
        progress.slot = slot
        if not self._is_new(session, number):
            return
        self.now = progress.now = max(progress.now, time)
        is_open = progress.version is not None
        match entry := decode_logged(command):
            case LoggedInput() if is_open:
                self._take_input(entry)
            case Open() if not is_open and entry.seals == progress.seals:
                self._open(entry)
            case Seal() if is_open:
                self._seal()

    def _is_new(self, session: str, number: int) -> bool:
        """Return whether an entry comes after all that its member has had in the log, and remember it if so."""
        member, created, starts = session.rsplit(" ", 2)
        current = Session(float(created), int(starts), number)
        if not current.follows(self.progress.sessions.get(member)):
            return False
        self.progress.sessions[member] = current
        return True

    def _open(self, entry: Open) -> None:
        if entry.origin != self.progress.origin:
            hint = "start each member with the store that one run of `bloompy group repartition` or `restore` has made for it"
            raise GroupMismatch(f"{self._membership.member} began with other rows than the member that opened the group", hint=hint)
        self.check_version(entry.version)
        self.progress.version = entry.version
        self.seed = entry.seed
        self._replayed_entries += 1
        self._run(self.machine.take_timers(self.now))
        self._run(self.machine.batch({}, self.now))
        self._follow_up()
        self._outlast(self._encode_last_input)

    def _seal(self) -> None:
        """Keep only the tables, with their pending changes."""
        old = self.progress
        contents = store_contents(self.machine.program, cast(IncrementalEvaluator, self.machine.evaluator))
        sealed = InputProgress(old.slot, old.now, seals=old.seals + 1, origin=old.origin, sessions=old.sessions, step=self.machine.step)
        self.load(sealed, {name: list(rows.values()) for name, rows in contents.items()})

    def _take_input(self, entry: LoggedInput) -> None:
        self._replayed_entries += 1
        self.tick_rows = entry.tick_rows
        self._fire_timers()
        for part in entry.parts:
            try:
                self._unpack(part)
            except WireError as error:
                raise self._unreadable(error) from None
        self._run_input()
        self._outlast(self._encode_last_input)

    def _unpack(self, part: LoggedPart) -> None:
        name, operation, data = part
        if operation == DELETE_KEY:
            self._stage_deletions(name, self._codecs.of_keys(name).decode_keys(data))
        elif operation == MESSAGE:
            self.mailbox.put(name, self._codecs.of_rows(name).decode_typed(data))
        else:
            self._stage(name, operation, self._codecs.of_rows(name).decode_typed(data))

    def _unreadable(self, error: WireError) -> GroupMismatch:
        message = f"{self._membership.member} would lose acknowledged rows, because it cannot read the input in its log: {error.message}"
        return GroupMismatch(message, hint=_SAME_VERSION)

    def _encode_last_input(self) -> None:
        """Raise WireError unless a checkpoint of format 1 could hold the mailbox and the input of the last tick."""
        carried = [(name, list(self.machine.evaluator.read(name).values())) for name in self._carried]
        for name, rows in (*self._last_events.items(), *carried, *self.mailbox):
            self._codecs.encode_derived(name, rows)

    # -- ticks. Their messages have left long ago, or count as lost.

    def _run_tick(self, batch: TickBatch) -> Tick:
        self.machine.look_ahead(False)  # The release that wrote the log did not look ahead, and may have acknowledged this input.
        with counting_by_one():
            return self.machine.run(batch, self._check_storable)

    def _check_storable(self, change: DurableChanges) -> None:
        for name, rows in change.upserted.items():
            self._codecs.encode(name, rows)

    def _ticked(self, batch: TickBatch, tick: Tick, outgoing: Mapping[str, list[PlainRow]]) -> None:
        self._last_events = batch.events

    def _set_aside(self, collection: str, row: PlainRow, error: Exception) -> None:
        text = printable(f"{ShownErrors.of(self.machine)(error)!r:.300}")
        problem = f"a row of {collection!r} in the log of {self._membership.member} makes its tick fail: {text}"
        if self._is_adopted:
            raise GroupMismatch(f"{problem}; the rules that wrote the log may have acknowledged it", hint=_SAME_VERSION) from error
        _LOG.warning("%s; if it was no dead letter before, a function has changed, and its effect is lost", problem)

    # -- the end

    def warn(self) -> None:
        """Say how many entries have run since the last call, because other functions or adopted rules may have given other rows."""
        if self._replayed_entries:
            _LOG.warning(
                "%s has computed rows again from %s in the log of an earlier release. They are the acknowledged rows only if %s",
                self._membership.member,
                counted(self._replayed_entries, "input"),
                "the adopted rules give the same results" if self._is_adopted else "no function of the rules has changed",
            )
        self._replayed_entries = 0

    def convert(self, state: CommittedState) -> None:
        """Give the whole state to `state`, and leave the machine empty."""
        self.warn()
        machine = self.machine
        evaluator = cast(IncrementalEvaluator, machine.evaluator)
        catalog, tables = first_tables(state.declared)
        changes = [tables[name].encode_moved(evaluator.read(name)) for name in self._tables]
        for name, dues in machine.timetable.dues().items():
            changes.append(tables[lifetimes_of(name)].encode_moved(lifetime_rows(machine.program.schemas[name].key_indexes, dues)))
        pending, carried = evaluator.carried_over()
        ticks = TickState(
            machine.step,
            self.now,
            {name: (timer.due, timer.fired) for name, timer in machine.timetable.timers.items()},
            sorted(evaluator.staged_views),
            [tables[name].encode_moved(moved) for name, moved in pending.items()],
            [self._codecs.encode_derived(name, rows) for name, rows in carried.items()],
            [self._codecs.encode_derived(name, rows) for name, rows in self.mailbox],
        )
        old = self.progress
        progress = Progress(slot=old.slot, origin=old.origin, catalog=catalog, seals=old.seals, seed=self.seed, ticks=ticks)
        progress.sessions = old.sessions
        progress.version = () if old.version is None else old.version.summary
        self.end()
        state.replace(progress, changes)

    def end(self) -> None:
        """Leave the machine empty, and ready for new input."""
        self.machine.forget()
        self.machine.excuses.ignored = "nothing"
