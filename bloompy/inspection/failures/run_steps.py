"""Reads a trace as a list of steps. A step is one input of a node, together with the changes and messages that follow from it.

A step may have several ticks, because `<+`, `<-` and `<+-` take effect in the next tick. Faults, restarts and client calls are steps too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache, partial
from typing import Literal

from attrs import Factory, define, evolve

from bloompy.base.human_readable_text import time_text
from bloompy.base.user_code.ownership import is_our_file
from bloompy.engine.provenance.answers import Fact, Message
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.rows.tick_types import Expiry, KeyChange, PlainRow
from bloompy.inspection.failures.lost_rows import LostRows
from bloompy.inspection.failures.traced_calls import TracedCalls
from bloompy.inspection.pictures.tables import of_interest
from bloompy.inspection.pictures.time_stamps import TimeStamps
from bloompy.language.analysis.generated_collections import belongs_to_mirror
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event, shown
from bloompy.schema import Key
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import cluster_of

MAX_EVENTS = 20_000
"""Of a longer trace, only this many events at its end become steps."""

LATE_S = 0.05
"""A message that is older than this when a tick reads it is shown with the time at which it was sent."""

_CLOCK_TOLERANCE = 0.2
"""A time stamp is merely refreshed if it grows as fast as the clock, give or take this share."""

_MANY_REPEATS = 4
"""A step that changes tables is a repeated round if it occurs this often."""

_NODE_EVENTS = {"crash": "crashes", "restart": "restarts", "stop": "ends"}

type Action = Literal["input", "timer", "receive", "insert", "delete", "expire", "refresh", "output", "send", "forget"]
"""What happens to a row. A "refresh" changes only a time stamp. A node "forgets" the rows that it no longer has after a restart."""

CAUSES = ("input", "receive", "timer")
CHANGES = ("insert", "delete", "expire", "output", "forget")


@define(eq=False)
class RowEvent:
    """One thing that happens to a row in a step.

    Attributes:
        action: what happens.
        fact: the row, and the tick in which the change is visible.
        message: how a received row arrived, if that is known.
        is_lost: whether the network lost a sent row, or its node went down before it had left.
        is_pending: whether the node went down, or the run ended, before the tick in which the change would have been visible.
        replaced: for an inserted row, the different row that had its key before.
    """

    action: Action
    fact: Fact
    message: Message | None = None
    is_lost: bool = False
    is_pending: bool = False
    replaced: PlainRow | None = None

    @property
    def kind(self) -> tuple[str, str, str]:
        """The node, the action and the collection."""
        return self.fact.node, self.action, self.fact.collection

    @property
    def late_since(self) -> float | None:
        """When a received row was sent, if that was long before. Otherwise None."""
        return self.message.sent if self.message is not None and self.fact.time - self.message.sent > LATE_S else None


@define(eq=False)
class RunStep:
    """One step of a run.

    Attributes:
        time, node: when and where the step happens. A fault of the network has no node.
        events: the step's events in the trace.
        text: the description of a fault, a restart or a client's call.
        is_fault: whether a fault begins or ends here.
        rows: what happens to rows.
        awaited: what the step does to Python code that waits for its rows, in words.
        repeats: the later steps that do just the same, apart from time stamps.
        is_repeat: whether this step is among the `repeats` of another.
    """

    time: float
    node: str
    events: list[Event] = Factory(list)
    text: str = ""
    is_fault: bool = False
    rows: list[RowEvent] = Factory(list)
    awaited: str = ""
    repeats: list[RunStep] = Factory(list)
    is_repeat: bool = False

    def having(self, *actions: str) -> list[RowEvent]:
        """Return the row events with one of these actions."""
        return [row for row in self.rows if row.action in actions]

    @property
    def is_news(self) -> bool:
        """Whether something happens in this step that is not a repetition."""
        return not self.is_repeat and bool(self.text or self.having("input", "receive", "send", *CHANGES))


class SteppedRun:
    """The steps of a simulation that has a trace.

    Attributes:
        sim, cluster: the simulation, and its provenance.
        stamps, calls: the columns that hold time stamps, and the calls.
        steps: the steps, in order of time.
        by_tick: the step of each tick, by (node, incarnation, tick).
    """

    def __init__(self, sim: SimulationCore) -> None:
        self.sim = sim
        self.cluster = cluster_of(sim)
        self.stamps = TimeStamps(sim.trace.programs.values())
        self.calls = TracedCalls(sim.trace)
        self.steps: list[RunStep] = list(_timed_faults(sim))
        self.by_tick: dict[tuple[str, int, int], RunStep] = {}
        self._inserted_at: dict[tuple[str, str, PlainRow], float] = {}  # by (node, collection, row)
        self._receivers: dict[tuple[str, float, str], RunStep] = {}  # the first step with a message, by (node, time, text of the row)
        self._lost = LostRows(has_groups=bool(sim.groups))
        self._lasting: dict[int, set[str]] = {}
        self._last_ticks: dict[str, Event] = {}
        for event in sim.trace.events[-MAX_EVENTS:]:
            if event.kind == "fault" and "failure" in event.rows and event.time == sim.now:
                break
            # More ticks may follow the failing one, if they share its fsync.
            if event.kind != "tick" or event.no not in sim.notes.after_violation or event.time != sim.now:
                self._take(event)
        self._note_cut_off_steps()
        for sent in (row for step in self.steps for row in step.having("send")):
            sent.is_lost = sent.fact in self._lost
        self.steps.sort(key=lambda step: step.time)
        self._fold_repeats()

    def content(self, event: RowEvent) -> tuple[object, ...]:
        """Return a value that is equal for events that differ only in time stamps. As texts, 1, 1.0 and True are not equal."""
        return *event.kind, event.is_lost, "" if event.action == "timer" else shown(self.stamps.blanked(event.fact))

    def prover(self, place: Fact | Event) -> Prover:
        """Return the prover for the node and incarnation of a fact or event."""
        return self.cluster.prover(place.node, place.incarnation)

    def abbreviated(self, text: str) -> str:
        """Return a text with names for addresses, and with labels for the random ids of a cluster's clients and sessions."""
        return self.sim.trace.names.text(text)

    def users_events(self, events: list[RowEvent]) -> list[RowEvent]:
        """Return the events without those of the collections that bloompy declares for the servers of a `LocalCluster`."""
        return [event for event in events if not self._is_built_in(event.fact)]

    def _is_built_in(self, fact: Fact) -> bool:
        if not self.sim.is_server(fact.node):
            return False
        span = self.prover(fact).program.by_name[fact.collection].span
        return not span.line or is_our_file(span.file)

    def ticks(self) -> Iterator[Event]:
        """Yield the tick events of all steps."""
        return (event for step in self.steps for event in step.events if event.kind == "tick")

    def facts(self, node: str, collection: str, time: float | None = None) -> list[Fact]:
        """Return the rows of a collection at a time, by default at the end of the run."""
        last = self._last_ticks.get(node)
        if last is None or time is not None:
            life, tick = self.cluster.moment(node, time, None)
            prover = self.cluster.prover(node, life.incarnation)
        else:
            tick = last.step
            prover = self.prover(last)
        return [prover.fact(tick, collection, row) for row in prover.replay.at(tick)[collection].values()]

    def _take(self, event: Event) -> None:
        if event.kind == "tick":
            self._take_tick(event)
        elif event.frame:
            self._lost.take_frame_event(event)
        elif event.kind in _NODE_EVENTS:
            text = _NODE_EVENTS[event.kind] + (f" ({event.text})" if event.text else "")
            step = RunStep(event.time, event.node, [event], text, is_fault=True)
            self.steps.append(step)
            if event.kind == "restart":
                step.rows += self._forgotten_rows(event)
            elif (last := self._last_ticks.get(event.node)) and last.incarnation == event.incarnation:
                self._note_unfinished_work(last)
        elif event.kind in ("fault", "operation") and "failure" not in event.rows:
            text = (event.label or event.text).removeprefix(f"{event.node} ")
            if text == "the faults end" and next((step.text for step in reversed(self.steps) if step.is_fault), "") == text:
                return  # Each `must` ends the faults again.
            if answering := self._receivers.get((event.node, event.time, self.calls.results.get(event.no, ""))):
                answering.awaited = "answers a call"
            self.steps.append(RunStep(event.time, event.node, [event], text, is_fault=event.kind == "fault"))

    def _note_unfinished_work(self, last_tick: Event) -> None:
        """Mark the changes and messages that a node had not completed when it went down."""
        prover = self.prover(last_tick)
        step = self.by_tick[last_tick.node, last_tick.incarnation, last_tick.step]
        step.rows += _pending_changes(prover, prover.replay.last)
        self._lost.went_down(last_tick)

    def _note_cut_off_steps(self) -> None:
        """Add the pending changes to each step that only seems to have no effect, because the run has ended before its next tick."""
        for last_tick in self._last_ticks.values():
            step = self.by_tick[last_tick.node, last_tick.incarnation, last_tick.step]
            if not step.having("refresh", "send", *CHANGES):
                step.rows += _pending_changes(self.prover(last_tick), last_tick.step)

    def _take_tick(self, event: Event) -> None:
        """Begin a step. If the tick has no input, continue the node's last step."""
        assert event.batch is not None
        assert event.tick is not None
        prover = self.prover(event)
        previous = self.by_tick.get((event.node, event.incarnation, event.step - 1))
        if previous is not None and event.batch.empty and previous.time == event.time:
            step = previous
        else:
            step = RunStep(event.time, event.node, rows=list(self.causes(event)))
            self.steps.append(step)
            for received in step.having("receive"):
                self._lost.received(received.fact)
                if self.calls.results:
                    self._receivers.setdefault((event.node, event.time, shown(received.fact.row)), step)
        if (event.node, event.incarnation, event.step) in self.sim.notes.ticks_with_callbacks:
            step.awaited = step.awaited or "runs a callback"
        step.events.append(event)
        self._last_ticks[event.node] = event
        self.by_tick[event.node, event.incarnation, event.step] = step
        pending = cache(partial(_pending_rows, prover, tick=event.step - 1))
        for change in self._changes(event):
            cause = previous if previous is not None and previous is not step and _was_deferred(prover, change, pending) else step
            cause.rows.append(change)
        for channel, rows in event.tick.sent.items():
            for row in () if belongs_to_mirror(prover.program.by_name[channel]) else rows:
                fact = prover.fact(event.step, channel, row)
                step.rows.append(RowEvent("send", fact))
                if prover.program.by_name[channel].kind == "channel":
                    self._lost.sent(fact)

    def causes(self, event: Event) -> Iterator[RowEvent]:
        """Yield the inputs, messages and timers of a tick."""
        prover = self.prover(event)
        for name, rows in prover.batch(event.step).events.items():
            collection = prover.program.by_name[name]
            for row in () if belongs_to_mirror(collection) else rows:
                fact = prover.fact(event.step, name, row)
                if collection.kind in ("channel", "loopback"):
                    yield RowEvent("receive", fact, next(iter(self.cluster.messages(prover, fact)), None))
                elif collection.kind != "expired":
                    yield RowEvent("timer" if collection.kind == "periodic" else "input", fact)
        for name, changes in prover.batch(event.step).changes.items():
            for change in changes.values():
                yield from (RowEvent("input", prover.fact(event.step, name, row)) for row in _given_rows(change))

    def _changes(self, event: Event) -> Iterator[RowEvent]:
        """Yield the changes of tables that become visible in a tick, and its outputs. A replaced row does not count as deleted."""
        assert event.tick is not None
        prover = self.prover(event)
        program = prover.program
        for name in sorted({*event.tick.inserted, *event.tick.deleted}):
            inserted = [prover.fact(event.step, name, row) for row in event.tick.inserted.get(name, ())]
            if name not in self._lasting_names(program):
                if program.by_name[name].kind == "output" and "." not in name:
                    yield from (RowEvent("output", fact) for fact in inserted)
                continue
            key_of = program.schemas[name].key_of
            staged = prover.batch(event.step).changes.get(name, {})
            deleted = {key_of(row): row for row in event.tick.deleted.get(name, ())}
            for fact in inserted:
                key = key_of(fact.row)
                old_row = deleted.pop(key, None)
                if key not in staged or fact.row not in _given_rows(staged[key]):  # Otherwise, the row is among the causes.
                    is_refresh = old_row is not None and self._is_refresh(old_row, fact)
                    yield RowEvent("refresh" if is_refresh else "insert", fact, replaced=None if old_row == fact.row else old_row)
                self._inserted_at[fact.node, name, fact.row] = fact.time
            for key, row in deleted.items():
                yield RowEvent("expire" if isinstance(staged.get(key), Expiry) else "delete", prover.fact(event.step, name, row))

    def _lasting_names(self, program: Program) -> set[str]:
        if id(program) not in self._lasting:
            self._lasting[id(program)] = {collection.name for collection in of_interest(program)}
        return self._lasting[id(program)]

    def _is_refresh(self, old_row: PlainRow, new: Fact) -> bool:
        """Return whether a row differs from the one that it replaces only in time stamps that have followed the clock."""
        if self.stamps.blanked(evolve(new, row=old_row)) != self.stamps.blanked(new):
            return False
        passed_s = new.time - self._inserted_at.get((new.node, new.collection, old_row), 0.0)
        advances_s = (new.row[i] - old_row[i] for i in self.stamps.positions(new))
        return all(not advance_s or abs(advance_s - passed_s) <= _CLOCK_TOLERANCE * passed_s for advance_s in advances_s)

    def _forgotten_rows(self, restart: Event) -> Iterator[RowEvent]:
        """Yield the rows that a node had or was about to insert when it went down, and does not find on its disk."""
        life = self.cluster.incarnations.get((restart.node, restart.incarnation - 1))
        if life is None or not life.batches:
            return
        before = self.cluster.prover(life.node, life.incarnation)
        restored = self.prover(restart).replay.restored
        pending = list(_pending_changes(before, before.replay.last))
        for table in sorted(of_interest(before.program), key=lambda table: not table.durable):
            if self.prover(restart).program.schemas.get(table.name, table.schema).names != table.schema.names:
                continue  # Another version has converted the rows, so we cannot compare them.
            kept = set(restored.get(table.name, ()))
            rows: dict[object, PlainRow | None] = dict(before.replay.at(life.last)[table.name].items())
            for change in pending:
                if change.fact.collection == table.name:
                    rows[table.schema.key_of(change.fact.row)] = change.fact.row if change.action == "insert" else None
            for row in rows.values():
                if row is not None and row not in kept:
                    yield RowEvent("forget", before.fact(life.last, table.name, row))

    def _all_said(self, event: RowEvent) -> tuple[object, ...]:
        """Return all that the line of a step says about a row, apart from time stamps."""
        replaced = event.replaced and shown(self.stamps.blanked(evolve(event.fact, row=event.replaced)))
        return self.content(event), replaced, event.message and event.message.source, event.late_since, event.is_pending

    def _fold_repeats(self) -> None:
        """Mark the steps that repeat an earlier one. If they change tables, the last of them stays, since it decides what these hold."""
        alike: dict[object, list[RunStep]] = {}
        for step in self.steps:
            if not step.text and not step.having("input"):
                # The line of the first step will stand for all. So they must agree in everything that a line says about rows.
                said = Counter(map(self._all_said, step.rows))
                alike.setdefault((step.node, step.awaited, frozenset(said.items())), []).append(step)
        for first, *later in alike.values():
            if not first.having(*CHANGES):
                first.repeats = later
            elif len(later) >= _MANY_REPEATS:
                first.repeats = later[:-1]
            for step in first.repeats:
                step.is_repeat = True


def _given_rows(change: KeyChange) -> list[PlainRow]:
    """Return the rows that callers have inserted or upserted for one key of a table."""
    return [row for operation, row in change.operations if row is not None and operation != "delete"]


def _was_deferred(prover: Prover, change: RowEvent, pending: Callable[[str], dict[Key, PlainRow]]) -> bool:
    """Return whether a rule of the tick before has caused a change. `pending` returns the rows that this tick has left for a table."""
    fact = change.fact
    if change.action == "delete":
        return next(prover.deletions(fact.tick, fact.collection, fact.row), None) is not None
    if change.action not in ("insert", "refresh"):
        return False
    schema = prover.program.schemas[fact.collection]
    if schema.lattices:  # No single rule need have asked for the merged row.
        return pending(fact.collection).get(schema.key_of(fact.row)) == fact.row
    return next(prover.asked_for(fact, fact.tick - 1), None) is not None


def _pending_rows(prover: Prover, table: str, tick: int) -> dict[Key, PlainRow]:
    """Return the rows that the `<+` and `<+-` of a tick put into a table, by key. Lattice values are merged as the next tick does it."""
    rows = prover.replay.at(tick)
    schema = prover.program.schemas[table]
    is_table = prover.program.by_name[table].kind == "table"
    pending: dict[Key, PlainRow] = {}
    # Upserts come first, because their keys do not merge with the old rows.
    for operator in ("<+-", "<+"):
        for rule in prover.active_rules(table, (operator,), tick):
            for match in prover.query(rule).matches(rows, prover.batch(tick), None, ()):
                row = schema.lifted(table, match.row) if schema.lattices else match.row
                key = schema.key_of(row)
                held = pending.get(key, rows[table].get(key) if is_table and operator == "<+" else None)
                pending[key] = schema.merged(table, held, row) if schema.lattices and held is not None else row
    return pending


def _pending_changes(prover: Prover, last: int) -> Iterator[RowEvent]:
    """Yield the changes that the tick `last` has left for the next tick. Their facts are of the tick `last`."""
    rows = prover.replay.at(last)
    for table in of_interest(prover.program):
        new_rows = _pending_rows(prover, table.name, last)
        for key, row in new_rows.items():
            if rows[table.name].get(key) != row:
                yield RowEvent("insert", prover.fact(last, table.name, row), is_pending=True, replaced=rows[table.name].get(key))
        for key, row in rows[table.name].items():
            if key not in new_rows and next(prover.deletions(last + 1, table.name, row), None):
                yield RowEvent("delete", prover.fact(last, table.name, row), is_pending=True)


def _timed_faults(sim: SimulationCore) -> Iterator[RunStep]:
    """Yield a step for each partition of the schedule. The trace has no events for them."""
    starts = {decision.value[0] for decision in sim.schedule.decisions if decision.kind == "partition"}
    for cut in sim.trace.partitions:
        if cut.start in starts and cut.start <= sim.now and (cut.end is None or cut.start <= cut.end):
            sides = (" cannot reach " if cut.one_way else " | ").join(", ".join(sorted(side)) for side in (cut.group, cut.other))
            end = "" if cut.end is None else f", until {time_text(cut.end)}"
            yield RunStep(cut.start, "", text=f"partition: {sides}{end}", is_fault=True)
