"""Recording and replay of the ticks of one program instance.

A tick's result depends only on the previous state and on the tick's input, which is called its batch. So `BatchRecorder` keeps
only the batches while the program runs. When somebody asks about the past, `Replay` runs the batches again on a new default
evaluator. The replay records the ticks in which each row appeared and disappeared.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from typing import TYPE_CHECKING, Protocol, cast

from attrs import evolve

from bloompy.base.interrupts import InterruptHold
from bloompy.engine.evaluator_protocols import Evaluator, LookaheadEvaluator, TallyEvaluator, set_look_ahead, tally_of
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.provenance.timeline import CollectionTimeline, RowsAtTick
from bloompy.engine.rows.missing_rows import Excuses
from bloompy.engine.rows.rule_tally import RuleCounts, RuleTally
from bloompy.engine.rows.tick_types import AFTER_COMMIT, Commit, DurableChanges, Environment, PendingKeyChange, PlainRow, Tick, TickBatch
from bloompy.errors import InvariantViolation
from bloompy.language.ir.nodes import Program

if TYPE_CHECKING:
    from bloompy.engine.explain.explanation_builder import EvaluatorInternals
    from bloompy.engine.provenance.why_graph_builder import SingleNodeWorld
    from bloompy.schema import Key


class BatchRecorder:
    """A wrapper around an evaluator that keeps the batch of each committed tick. It delegates all other work to that evaluator.

    Attributes:
        restored: the rows that were loaded into the durable tables before the first tick.
        batches: the input of each committed tick, in order.
        world: the replay and the prover that answer questions. `why_graph_builder.prover_of` creates it when the first question is asked.
    """

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._tick = evaluator.tick
        self.environment = evaluator.environment
        self.restored: Mapping[str, list[PlainRow]] = {}
        self.batches: list[TickBatch] = []
        self.world: SingleNodeWorld | None = None

    @classmethod
    def of(cls, make: Callable[[Program, Environment], Evaluator]) -> Callable[[Program, Environment], Evaluator]:
        """Wrap an evaluator factory, so that every new evaluator records its batches."""
        return lambda program, environment: cls(make(program, environment))

    @property
    def on_violation(self) -> Callable[[InvariantViolation], None] | None:
        """The callback that receives violated invariants, or None if the evaluator raises them."""
        return self._evaluator.on_violation

    @on_violation.setter
    def on_violation(self, callback: Callable[[InvariantViolation], None] | None) -> None:
        self._evaluator.on_violation = callback

    def look_ahead(self, is_on: bool) -> None:
        """Say whether a tick also fails if a rule of the user would fail on the state that it leaves."""
        set_look_ahead(self._evaluator, is_on)

    def restore(self, tables: Mapping[str, list[PlainRow]]) -> None:
        """Fill the durable tables before the first tick, and keep a copy of the rows for the replay."""
        self.restored = {name: list(rows) for name, rows in tables.items()}
        self._evaluator.restore(tables)

    def tick(self, batch: TickBatch, commit: Commit | None = None) -> Tick:
        """Run one tick, and record its batch. A tick that raises has been rolled back, so it is not recorded."""
        try:
            tick = self._tick(batch, commit)
        except KeyboardInterrupt as interrupt:
            if hasattr(interrupt, AFTER_COMMIT):
                self.batches.append(batch)
            raise
        self.batches.append(batch)
        return tick

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the rows of a collection at the end of the last tick, by key."""
        return self._evaluator.read(collection)

    @property
    def name_change_ticks(self) -> Sequence[int]:
        """The ticks in which the evaluator detected a change to a global name that the rules use."""
        return self._evaluator.name_change_ticks if isinstance(self._evaluator, IncrementalEvaluator) else ()

    @property
    def missed_old_rows(self) -> bool:
        """Whether the evaluator has failed to find an old row in a view. It takes that for a changed name, which is only a guess."""
        return isinstance(self._evaluator, IncrementalEvaluator) and self._evaluator.stale_view_retries > 0

    def pending(self) -> bool:
        """Return whether the last tick's pending changes (`<+`, `<-`, `<+-`) would change anything in the next tick."""
        return self._evaluator.pending()

    def pending_collections(self) -> list[str]:
        """Return the collections that the last tick's pending changes will change in the next tick."""
        return cast(LookaheadEvaluator, self._evaluator).pending_collections()

    def waiting(self) -> Mapping[str, Mapping[Key, PendingKeyChange]]:
        """Return the last tick's pending changes (`<+`, `<-`, `<+-`), by collection and key."""
        return cast(LookaheadEvaluator, self._evaluator).waiting()

    def tally(self) -> RuleTally:
        """Return the counters of how many new rows each rule has derived."""
        return tally_of(self._evaluator)

    def dry_run(self, batch: TickBatch, left_out: Set[int]) -> RuleCounts:
        """Return the totals that `tally` would show after a tick, if some rules were disabled.

        `left_out` holds the positions of those rules. The tick does not take effect.
        """
        return cast(TallyEvaluator, self._evaluator).dry_run(batch, left_out)

    def internals(self) -> EvaluatorInternals:
        """Return the evaluator's internals, for `explain()`."""
        return self._evaluator.internals()


class TickHistory(Protocol):
    """The past of one instance, as far as a `Prover` needs it: the input of each tick, and the rows that existed at its end.

    `Replay` gets the rows by running every tick again. The explainer's `LazyReplay` reads them from a recording.

    Attributes:
        program: the instance's program.
        environment: the instance's address and params, with which a prover evaluates rules.
    """

    program: Program
    environment: Environment

    @property
    def first(self) -> int:
        """The number of the tick at which the history begins.

        The rows at the end of that tick are known, but their derivations are not. Tick 0 stands for the restored tables.
        """

    @property
    def last(self) -> int:
        """The number of the last tick."""

    def batch(self, number: int) -> TickBatch:
        """Return the input of a tick."""

    def at(self, tick: int) -> Mapping[str, RowsAtTick]:
        """Return the rows that existed at the end of a tick, by collection."""

    def timeline(self, collection: str) -> CollectionTimeline:
        """Return the timeline of a collection, which lists the ticks in which each row existed."""


class Replay:
    """The history of one instance, rebuilt by running its recorded ticks again. A tick is replayed only when somebody needs it.

    Args:
        program: the instance's program.
        environment: the instance's address, params and global names.
        restored: the rows that were loaded into its durable tables before the first tick.
        batches: the input of each tick. The caller may append to this sequence later.
        resumed: whether the history begins in the middle of a run. If so, `restored` holds the contents of all tables after the first batch
            ran. That batch is used only to rebuild the views (`IncrementalEvaluator.resume`).

    Attributes:
        first: the tick at which the history begins. Only the result of that tick is known. `first` is 0 unless the replay is resumed.
            Ticks always keep their original numbers.
        ticks: the results of the ticks replayed so far.
        timelines: for each collection, the ticks in which each row existed. Only the ticks replayed so far are covered.
        stored: the rows that the store has for each durable table, after the ticks replayed so far.
    """

    def __init__(
        self,
        program: Program,
        environment: Environment,
        restored: Mapping[str, Sequence[PlainRow]],
        batches: Sequence[TickBatch],
        resumed: bool = False,
    ) -> None:
        self.program = program
        self.batches = batches
        self.first = batches[0].step if resumed else 0
        self._ticks_before_first_batch = self.first - 1 if resumed else 0
        # These ticks have committed, perhaps with an excuse for a missing row that has since been withdrawn.
        self.environment = evolve(environment, debug=False, profile=False, excuses=Excuses("all"))
        self.restored = {name: [tuple(row) for row in rows] for name, rows in restored.items()}
        self.ticks: list[Tick] = []
        self.timelines = {collection.name: CollectionTimeline(collection.schema.key_of) for collection in program.collections}
        for name, rows in self.restored.items():
            self.timelines[name].record_changes(self.first, rows, ())
        self.stored = {name: {self.timelines[name].key_of(row): row for row in rows} for name, rows in self.restored.items()}
        # A row that lasts for one tick can raise a lattice value in a view. In the next tick, the value drops back, but that tick does not
        # report the drop as a change. So these views are read in full after each tick.
        self._lattice_views = [
            collection.name for collection in program.collections if collection.schema.lattices and collection.kind != "table"
        ]
        self._evaluator: IncrementalEvaluator | None = None

    @property
    def last(self) -> int:
        """The number of the last recorded tick."""
        return self._ticks_before_first_batch + len(self.batches)

    def batch(self, number: int) -> TickBatch:
        """Return the input of a tick."""
        return self.batches[number - self._ticks_before_first_batch - 1]

    def tick(self, number: int) -> Tick:
        """Return the result of a tick, which lists its changes and messages. Tick numbers begin at 1."""
        self._replay_up_to(number)
        return self.ticks[number - self._ticks_before_first_batch - 1]

    def at(self, tick: int) -> ReplayedFacts:
        """Return the rows that existed at the end of a tick, by collection. Tick 0 has the restored rows."""
        self._replay_up_to(tick)
        return ReplayedFacts(self, tick)

    def timeline(self, collection: str) -> CollectionTimeline:
        """Return the complete timeline of a collection. This replays all ticks."""
        self._replay_up_to(self.last)
        return self.timelines[collection]

    def _replay_up_to(self, number: int) -> None:
        """Replay the remaining ticks up to and including tick `number`, and add their changes to the timelines."""
        if self._evaluator is None or self._ticks_before_first_batch + len(self.ticks) < number:
            # Later questions use this replay, so Ctrl-C must not come between a tick and its entries in the timelines.
            with InterruptHold() as hold:
                self._replay_missing_ticks(number, hold)

    def _replay_missing_ticks(self, number: int, hold: InterruptHold) -> None:
        if self._evaluator is None:
            self._evaluator = IncrementalEvaluator(self.program, self.environment, explains=True)
            self._evaluator.on_violation = _ignore_violation
            if self.restored:
                self._evaluator.restore(self.restored)
            if self.first:
                self._resume(self._evaluator)
        while (step := self._ticks_before_first_batch + len(self.ticks) + 1) <= number:
            hold.stop_if_pressed()
            tick = self._evaluator.tick(self.batches[len(self.ticks)], self._apply_to_store)
            self.ticks.append(tick)
            for name in dict.fromkeys((*tick.inserted, *tick.deleted)):
                if name not in self._lattice_views:
                    self.timelines[name].record_changes(step, tick.inserted.get(name, ()), tick.deleted.get(name, ()))
            for name in self._lattice_views:
                self.timelines[name].record_snapshot(step, self._evaluator.read(name))

    def _resume(self, evaluator: IncrementalEvaluator) -> None:
        """Rebuild the state at the end of tick `first`, for a history that begins in the middle of a run."""
        evaluator.resume(self.batches[0])
        self.stored = store_contents(self.program, evaluator)
        # The changes and messages of this tick are not known. An empty tick keeps `ticks` aligned with `batches`.
        self.ticks.append(Tick(self.first, self.batches[0].now, {}, lambda: ({}, {})))
        for name, timeline in self.timelines.items():
            if name not in self.restored:
                timeline.record_changes(self.first, evaluator.read(name).values(), ())

    def _apply_to_store(self, change: DurableChanges) -> None:
        """Apply a tick's durable changes to `stored`. The replay uses this callback in place of a real store's commit."""
        for name, keys in change.deleted.items():
            for key in keys:
                self.stored.get(name, {}).pop(key, None)
        for name, rows in change.upserted.items():
            key_of = self.timelines[name].key_of
            self.stored.setdefault(name, {}).update((key_of(row), row) for row in rows)


def store_contents(program: Program, evaluator: LookaheadEvaluator) -> dict[str, dict[Key, PlainRow]]:
    """Return the contents of the store after an evaluator's last tick: the durable tables, with the pending changes applied."""
    tables = {collection.name: dict(evaluator.read(collection.name)) for collection in program.collections if collection.durable}
    for name, pending in evaluator.waiting().items():
        if name not in tables:
            continue
        for key, change in pending.items():
            tables[name].pop(key, None)
            if change.after is not None:
                tables[name][key] = change.after
    return tables


class ReplayedFacts(Mapping[str, RowsAtTick]):
    """The rows that existed at the end of one replayed tick, by collection. Each collection is looked up in its timeline on demand."""

    def __init__(self, replay: Replay, tick: int) -> None:
        self.replay = replay
        self.tick = tick

    def __getitem__(self, collection: str) -> RowsAtTick:
        return self.replay.timelines[collection].at(self.tick)

    def __iter__(self) -> Iterator[str]:
        return iter(self.replay.timelines)

    def __len__(self) -> int:
        return len(self.replay.timelines)


def _ignore_violation(violation: InvariantViolation) -> None:
    """Ignore a violated invariant. The original tick was committed, so its replay must not be rolled back either."""
