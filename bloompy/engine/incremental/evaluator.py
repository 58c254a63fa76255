"""The default evaluator. It runs rules as generated Python functions, and updates views (derived relations) incrementally.

A tick evaluates only the components whose input has changed, in the order of their dependencies. (A *component* is a set of
relations that depend on each other. docs/evaluation.md explains the algorithms.) `IncrementalEvaluator.tick` has two ways to run a tick:

- The **general path** takes the steps of the tick from a `TickAgenda`, and runs them one by one. It handles every case, and its errors name
  the rule and the row. It runs the first ticks, and all ticks with `debug` or `profile`.
- The **fast path** calls the *tick function*: one generated function for the whole tick, held by a `TickRunner`. That function
  keeps most transient rows (rows that last for one tick) in local variables. If anything unusual happens, the tick is rolled back and runs
  on the general path.

On both paths, a tick has these phases:

1. Drop the transient rows of the previous tick (`_begin`).
2. Apply the input: staged and pending changes, messages and timers (`_apply_input`, `_apply_input_fast`).
3. Update the components. Then check the invariants, and collect the pending changes and the messages.
4. Check the pending changes for conflicts (`_resolve_pending`).
5. Write the changes of durable tables to the store (`DurableTables`). Up to here, an exception rolls the tick back (`_roll_back`).
6. Build the result (`_finish_tick`).

*Staged* changes come from callers. *Pending* changes come from `<+`, `<-` and `<+-`, and apply in the next tick.
The collection on the left of such an operator is the rule's *target*, and the query is its *right side*.
*Standing* rows persist from tick to tick; *transient* rows last for one tick. An *update* is one step of a tick, such as evaluating a
component. When a relation changes, it *wakes* (schedules) the updates that read it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from bloompy.engine.columnar.lazy_relation import LazyRelation
from bloompy.engine.incremental.durable_tables import DurableTables
from bloompy.engine.incremental.key_conflicts import KeyConflicts
from bloompy.engine.incremental.messages import SendParts, new_messages, standing_messages
from bloompy.engine.incremental.relation_setup import copy_standing_rows, copy_transient_rows, create_relations
from bloompy.engine.incremental.rule_binding import RuleFunctions
from bloompy.engine.incremental.tick_binding import RawPending, SlowPathNeeded, TickRunner, right_sides, rows_by_key
from bloompy.engine.incremental.tick_delta import Emptied, Rows, VariableRows, row_changes
from bloompy.engine.names.change_detection import NameWatch
from bloompy.engine.names.references import classes_in_columns
from bloompy.engine.planning.query_planner import MeasuredSizes
from bloompy.engine.planning.rule_lowering import START, TICK
from bloompy.engine.rows import packed_pages
from bloompy.engine.rows.pending_changes import PendingChanges
from bloompy.engine.rows.relation import Difference, Relation, RelationKind, TransientRelation
from bloompy.engine.rows.rule_tally import RuleCounts, RuleTally
from bloompy.engine.rows.table_change_applier import Moved, apply_changes
from bloompy.engine.rows.tick_agenda import TickAgenda, Update
from bloompy.engine.rows.tick_types import Commit, Environment, KeyChange, PendingKeyChange, PlainRow, Tick, TickBatch
from bloompy.engine.rule_codegen.prepared_program import prepared as prepared_for
from bloompy.engine.rule_codegen.runtime_support import TickConstants
from bloompy.engine.rule_codegen.shared_closure_factories import Workspace
from bloompy.engine.rule_codegen.single_rule_runner import forget_sized_plans, has_rule_note, muted
from bloompy.engine.views.component_update import ComponentFixpoint
from bloompy.engine.views.numpy_threshold import ColumnarBackend
from bloompy.errors import InvariantViolation, UsageError
from bloompy.ir.nodes import Program, Rule
from bloompy.schema import Key

if TYPE_CHECKING:
    from bloompy.engine.explain.explanation_builder import EvaluatorInternals
    from bloompy.engine.explain.profile import Profile


WARM = 20
"""The number of ticks after the first that still run on the general path.

Generating the tick function takes as long as hundreds of ticks, so it is not worthwhile for a program that ticks only a few times.
"""

_NO_ROWS: Moved = {}


class IncrementalEvaluator:
    """The default implementation of `bloompy.engine.evaluator_protocols.Evaluator`.

    Args:
        program: the collections and rules to evaluate.
        environment: the address, params and options of this instance.
        brief: whether the evaluator will run only a few ticks. It then does not store tables in compact form, and does not generate the
            tick function. These two optimizations pay off only over many ticks.

    Attributes:
        on_violation: a callback that gets each `InvariantViolation`, after which the tick goes on. Without a callback, the tick raises the
            violation.
        name_change_ticks: the ticks in which the evaluator noticed that a Python function or constant used by the rules had changed.
        stale_view_retries: how often a tick was repeated because views were stale. Views go stale if a function or constant changes
            unnoticed.
        fallbacks: how many ticks began on the fast path, and had to be repeated on the general path.
    """

    # Python is slower with an object that has more than 30 attributes outside of slots. A new attribute also works without a slot.
    __slots__ = (
        "__dict__", "__weakref__", "_agenda", "_brief", "_conflict", "_constants", "_durable", "_emptied", "_first_updates", "_fixpoints",
        "_functions", "_is_first_tick", "_is_warm", "_lowered", "_mixed_lattice_scratches", "_needs_tick_row", "_new_pending",
        "_next_targets_to_wake", "_no_pending", "_pending", "_pending_moves", "_prepared", "_profile", "_raw_pending", "_rebuilt",
        "_relations", "_runner", "_runs_bootstrap", "_schemas", "_sent", "_sizes", "_staged_views", "_stale_components",
        "_stateful_fixpoints", "_table_components", "_tables", "_tables_among_views", "_takes_over", "_tally", "_target_rules",
        "_target_updates", "_targets_to_wake", "_touch", "_variable_rows", "_views", "_wake_changes", "_warmup_left", "_watch",
        "_with_transient_rows", "_workspace", "environment", "fallbacks", "name_change_ticks", "on_violation", "program",
        "stale_view_retries",
    )  # fmt: skip

    def __init__(self, program: Program, environment: Environment, brief: bool = False) -> None:
        self.program = program
        self.environment = environment
        self._brief = brief
        self.on_violation: Callable[[InvariantViolation], None] | None = None
        self._constants = TickConstants()  # the values of `self.now`, `self.step` and `self.rand` in rules

        # What the last tick has left for the next one.
        self._pending: dict[str, PendingChanges] = {}  # the pending changes, by target
        self._pending_moves: Mapping[str, Moved] = {}  # how the pending changes will change each table; already written to the store

        # The state of the fast path. `_catch_up` converts it for the general path.
        self._runner: TickRunner | None = None  # created after the warm-up
        self._warmup_left = self._warmup_ticks()
        self._is_warm = False  # whether the warm-up is over, so that ticks may take the fast path
        # For each relation that wakes fewer updates after the warm-up: the relation, its `wakes` before then, and its `wakes` afterwards.
        self._wake_changes: list[tuple[Relation, tuple[int, ...], tuple[int, ...]]] = []
        self._variable_rows: VariableRows = {}  # the transient rows that the last tick kept in variables instead of relations
        self._raw_pending: dict[str, RawPending] = {}  # the pending changes that the tick function computed itself, by target
        # Pending changes may come from rows in the tick function's variables. When those rows vanish, no relation changes, so nothing wakes
        # the updates of the targets. These lists name the updates that the next tick must wake explicitly.
        # A running tick fills the second list, which replaces the first when the tick commits.
        self._targets_to_wake: list[int] = []
        self._next_targets_to_wake: list[int] = []

        self._is_first_tick = True
        self._runs_bootstrap = True  # False only during `resume` and `follow`
        self._takes_over = False  # `lead` was called, and no tick has run since
        self._staged_views: frozenset[str] = frozenset()  # the scratches that get rows both from rules and from callers
        self._rebuilt = False  # after `_rebuild` or `resume`, the next tick must collect all pending changes again
        self._profile = _profile() if environment.profile else None
        self._tally: RuleTally | None = None
        self._watch: NameWatch | None = None  # detects changes of the Python functions and constants that rules use
        # the numbers of the components that must be recomputed because a function or constant has changed
        self._stale_components: set[int] = set()
        self.name_change_ticks: list[int] = []
        self.stale_view_retries = 0
        self.fallbacks = 0
        self._build()

    def reset(self) -> bool:
        """Go back to the initial state, which is much faster than creating a new evaluator. Return False if that is not possible.

        Simulations reset evaluators, because they start thousands of instances of one program. The results of earlier reads stay valid.
        """
        if self._staged_views or self._profile or LazyRelation in map(type, self._relations.values()):
            return False
        if self._tally is not None:
            self._tally = self._tally.restarted()
        for relation in self._relations.values():
            if relation.rows or relation.indexes:
                relation.reset()
        for fixpoint in self._stateful_fixpoints:
            fixpoint.reset()
        forget_sized_plans(self._workspace)
        if self._runner is not None:
            self._runner.reset()
        self._end_fast_path()
        self._warmup_left = self._warmup_ticks()
        self._sizes.forget()
        self._pending = {}
        self._pending_moves = {}
        self._is_first_tick = True
        self._takes_over = False
        self._rebuilt = False
        self._variable_rows = {}
        self._raw_pending = {}
        self._targets_to_wake = []
        self._with_transient_rows.clear()
        self._stale_components.clear()
        self.name_change_ticks = []
        self.stale_view_retries = 0
        self.fallbacks = 0
        self.on_violation = None
        self._forget()
        return True

    def skip_warm_up(self) -> None:
        """Take the fast path from the second tick on, until the next `reset`. That pays off if the evaluator is reused many times."""
        if self._warmup_left != math.inf:
            self._warmup_left = 0

    def _build(self) -> None:
        """Create empty relations for the program, and an agenda with all updates that a tick may run."""
        prepared = self._prepared = prepared_for(self.program, self._staged_views, self.environment.debug, self.environment.parameters)
        lowered = self._lowered = prepared.lowered

        self._relations = create_relations(prepared, pack=not self._brief)
        self._mixed_lattice_scratches = [
            relation for relation in self._relations.values() if isinstance(relation, TransientRelation) and relation.base is not None
        ]
        self._views = frozenset(name for name, declared in lowered.relations.items() if declared.kind is RelationKind.STANDING)
        self._schemas = prepared.schemas
        self._sizes = MeasuredSizes(self._relations)
        layouts = prepared.layouts(self.environment.parameters, self._sizes)
        self._tables = frozenset(name for name, declared in lowered.relations.items() if declared.kind is RelationKind.TABLE)
        self._no_pending = {name: PendingChanges(name, self._schemas[name], ()) for name in self._tables}

        # The components come first on the agenda, so the number of a component is also the number of its update.
        self._agenda = TickAgenda()
        self._touch = self._agenda.touch
        self._workspace = Workspace(self._relations, self._schemas, layouts, self.environment, self._constants, self._agenda)
        backend = ColumnarBackend(self._relations, layouts, self.environment)
        component_numbers = {name: i for i, component in enumerate(lowered.components) for name in component.relations}
        self._fixpoints: list[ComponentFixpoint] = []
        conflicts = KeyConflicts(prepared, self._fixpoints)
        self._conflict = conflicts.error
        self._functions = RuleFunctions(prepared, self._workspace, conflicts, self._profile)
        # The updates that the first tick must run even if nothing wakes them. Each other update has nothing to do unless some transient
        # relation has rows. Such rows wake the update, in the first tick as in any other.
        self._first_updates: set[int] = set()
        for component in lowered.components:
            fixpoint = ComponentFixpoint(component, self._workspace, self._functions.function, self._touch, self._conflict, backend)
            number = self._agenda.add(fixpoint.update)
            self._fixpoints.append(fixpoint)
            if not fixpoint.needs_transient_input:
                self._first_updates.add(number)
            _wake_on_change(number, [self._relations[name] for name in fixpoint.woken_by(component_numbers)])
        self._stateful_fixpoints = [fixpoint for fixpoint in self._fixpoints if fixpoint.has_state]
        # The numbers of the components that fill nothing but tables, and the tables that are in a recursion with a view.
        self._table_components = {number for number, fixpoint in enumerate(self._fixpoints) if fixpoint.inside <= self._tables}
        self._tables_among_views = [name for name in self._tables if component_numbers.get(name) not in (None, *self._table_components)]
        self._let_runners_count()
        self._target_updates: dict[str, int] = {}  # for each target, the number of the update that collects its pending changes
        self._target_rules: dict[str, list[Rule]] = {}  # for each target, the rule that fills each relation of right-side rows
        self._targets_to_wake = []
        self._next_targets_to_wake = []
        self._add_final_updates()

        is_durable = any(collection.durable for collection in self.program.collections)
        self._durable = DurableTables(self.program, lowered, self._relations) if is_durable else None
        self._with_transient_rows: list[Relation] = []  # the relations whose transient rows the next tick must drop
        # The next three are filled by the running tick, and cleared by `_forget`.
        self._emptied: list[Emptied] = []  # the relations whose transient rows this tick has dropped
        self._new_pending: dict[str, PendingChanges | None] = {}  # replacements for entries of `_pending`; None removes the entry
        self._sent: dict[str, list[PlainRow]] = {}  # the messages, by channel
        references = (reference for component in lowered.components for rule in component.derivations for reference in rule.references)
        # Rules that must run in every tick read the relation TICK, which gets one row in each tick.
        self._needs_tick_row = any(reference.collection == TICK for reference in references)

    def _add_final_updates(self) -> None:
        """Add the updates that run after all components: check invariants, collect pending changes, and collect messages.

        The tick function refers to updates by number, and relies on this order.
        """
        relations = self._relations
        # The rows of one rule may be in two relations, its "parts": one for standing rows and one for transient rows.
        for rule, parts in self._lowered.invariants:
            for violations in (relations[part] for part in parts):
                self._add_final_update(partial(self._check_invariant, rule, violations), [violations])
        for name, rules in self._lowered.pending.items():
            self._target_rules[name] = [rule for rule, parts in rules for _ in parts]
            sides = [relations[part] for _, parts in rules for part in parts]
            number = len(self._agenda.updates)

            def gather(first: bool, number: int = number, name: str = name, sides: list[Relation] = sides) -> None:
                self._gather_pending(number, name, [part.rows for part in sides], False)

            self._add_final_update(gather, sides)
            self._target_updates[name] = number
            for part in sides:
                part.target = number
        for channel, name_pairs in self._lowered.sends.items():
            pairs = [(relations.get(standing or ""), relations.get(transient or "")) for standing, transient in name_pairs]
            sinks = [part for pair in pairs for part in pair if part is not None]
            self._add_final_update(partial(self._collect_messages, channel, pairs), sinks)

    def _add_final_update(self, update: Update, inputs: list[Relation]) -> None:
        """Append an update to the agenda. It runs in each tick in which one of the relations `inputs` changes."""
        number = self._agenda.add(update)
        _wake_on_change(number, inputs)
        if any(relation.kind is not RelationKind.TRANSIENT for relation in inputs):
            self._first_updates.add(number)

    # -- the evaluator's interface

    def restore(self, tables: Mapping[str, list[PlainRow]]) -> None:
        """Load the stored rows of durable tables. Call this before the first tick."""
        for name, rows in tables.items():
            relation = self._relations[name]
            relation.rows = {relation.key(row): row for row in rows}

    def resume(self, batch: TickBatch) -> None:
        """Rebuild the state that a node had after one of its ticks. This runs the rules of that tick again, except for the bootstrap rules.

        The tables must be as that tick left them. Fill them with `restore`, or through the changes in `batch`. The batch must also have the
        transient input of that tick, and the rows that `<+` put into scratches. The rules then derive all views and pending changes.
        """
        self._catch_up()
        self._pending = {}
        self._pending_moves = {}
        self._rebuilt = True
        self._runs_bootstrap = False
        try:
            self.tick(batch)
        finally:
            self._runs_bootstrap = True

    def follow(self, moves: Mapping[str, Moved], batch: TickBatch) -> Tick:
        """Change the tables as another evaluator has decided, and update the views. A replica does this while it does not lead.

        No rule changes a table, sends a message or checks an invariant. All pending changes are dropped. Call `lead` before the next tick.

        Args:
            moves: the new row of each key that changes, by table.
            batch: has the number and the time that the views see. It has no rows.

        Raises:
            UsageError: a table is in a recursion with a view, and its rules derive rows that the other evaluator does not have.
            Exception: a rule of a view has failed. After any error, the tables and views are as they were.
        """
        self._check_names()
        self._constants.now = batch.now
        self._constants.step = batch.step
        self._constants.rand = batch.rand
        self._prepare_general_path(batch)
        self._pending = {}
        self._pending_moves = moves
        self._takes_over = self._runs_bootstrap = False
        try:
            self._derive(batch, end=len(self._fixpoints), skipped=self._table_components)
            for name in self._tables_among_views:
                _check_only_moved(self._relations[name], moves.get(name, _NO_ROWS))
        except BaseException:
            self._roll_back()
            raise
        finally:
            self._pending_moves = {}
            self._runs_bootstrap = True
        self._is_first_tick = False
        self._targets_to_wake = []
        self._stale_components.clear()
        if self._watch is not None and self._watch.own:
            self._watch.settle()
        return self._finish_tick(batch, {}, moves)

    def lead(self, moves: Mapping[str, Moved], carried: Mapping[str, list[PlainRow]]) -> None:
        """Prepare the first tick after `follow`. The arguments are the result of `carried_over` at the evaluator that ran the last tick.

        That tick must have no input. It runs the bootstrap rules, as after a start. It also runs in full what `follow` has skipped.
        """
        self._pending_moves = moves
        for name, rows in carried.items():
            if name in self._target_updates and name not in self._tables:  # Another version may no longer fill it with `<+`.
                pending = self._pending[name] = PendingChanges(name, self._schemas[name], ())
                pending.places = {self._schemas[name].key_of(row): row for row in rows}
        self._rebuilt = self._takes_over = True

    def carried_over(self) -> tuple[Mapping[str, Moved], dict[str, list[PlainRow]]]:
        """Return what the next tick gets from the last one: the changes of each table, and the rows that `<+` puts into each scratch."""
        carried = {name: list(pending.places.values()) for name, pending in self._pending.items() if name not in self._tables}
        return self._pending_moves, carried

    def transient_rows(self) -> dict[str, Iterable[PlainRow]]:
        """Return the rows that exist only in the last tick, by relation. This copies no rows, and later ticks leave the result alone."""
        rows: dict[str, Iterable[PlainRow]] = {name: rows.values() for name, rows in self._variable_rows.items()}
        for relation in self._with_transient_rows:
            rows[relation.name] = relation.rows.values() if relation.is_all_transient else relation.transient
        return rows

    @property
    def standing_views(self) -> frozenset[str]:
        """The relations that follow from tables alone. Input for one of them makes the evaluator compile the program anew."""
        return self._views

    @property
    def staged_views(self) -> frozenset[str]:
        """The views into which a caller has inserted rows in a committed tick. That decides which rows count as standing."""
        return self._staged_views

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the rows of a collection at the end of the last tick, by key."""
        if collection in self._variable_rows:
            return self._variable_rows[collection]
        relation = self._relations[collection]
        return relation.reading() if isinstance(relation, LazyRelation) else relation.rows

    def indexed(self, collection: str, columns: tuple[int, ...]) -> Mapping[Any, Iterable[PlainRow]] | None:
        """Return an index of a table or standing view on these columns. The evaluator keeps the index up to date afterwards.

        Return None for other collections, and for rows that are stored in packed pages or in columns.
        """
        relation = self._relations[collection]
        is_plain_dict = type(relation) is Relation and type(relation.rows) is dict and collection not in self._variable_rows
        return relation.index(columns) if is_plain_dict and relation.kind in (RelationKind.TABLE, RelationKind.STANDING) else None

    def pending(self) -> bool:
        """Return whether the `<+`, `<-` and `<+-` of the last tick will change something in the next tick."""
        if self._pending_moves:
            return True
        return not self._tables.issuperset(self._pending) if self._pending else False

    def pending_collections(self) -> list[str]:
        """Return the collections that the `<+`, `<-` and `<+-` of the last tick will change in the next tick."""
        return [*self._pending_moves, *(self._pending.keys() - self._tables)]

    def has_no_waiting_changes(self) -> bool:
        """Return whether the `<+`, `<-` and `<+-` of the last tick have requested nothing, not even a change without effect."""
        return not self._pending and not self._raw_pending

    def waiting(self) -> dict[str, dict[Key, PendingKeyChange]]:
        """Return the changes that `<+`, `<-` and `<+-` requested in the last tick, by collection and key."""
        if self.has_no_waiting_changes():
            return {}
        self._catch_up()
        tables = {name: self._relations[name] for name in self._pending if self._relations[name].kind is RelationKind.TABLE}
        return {name: changes.waiting(tables[name].rows if name in tables else {}) for name, changes in self._pending.items()}

    def standing_messages(self) -> dict[str, list[PlainRow]]:
        """Return the standing rows of all `<~` statements, by channel. A node that restarted now would send these rows again."""
        return standing_messages(self._lowered, self._relations)

    def tally(self) -> RuleTally:
        """Return the tally of the new rows that each rule has derived. Counting begins with the first call."""
        if self._tally is None:
            tally = RuleTally(self.program)
            if self._runner is not None:
                self._runner.count(tally.running_counts)
            self._tally = tally
            self._let_runners_count()
        return self._tally

    def tally_preparation(self) -> Callable[[], object] | None:
        """Return a function that does the slow part of the first `tally` call in advance, or None if there is no slow part.

        The slow part is to generate a tick function that counts the rows of each rule. Another thread may call the returned function while
        ticks run.
        """
        prepared = self._prepared
        # `counting_tick_code` is a cached property: reading it generates the function, and stores it in `vars(prepared)`.
        return None if self._runner is None or "counting_tick_code" in vars(prepared) else lambda: prepared.counting_tick_code

    def _let_runners_count(self) -> None:
        """If there is a tally, make every `RuleRunner` count its new rows in it."""
        if self._tally is not None:
            for fixpoint in self._fixpoints:
                for runner in fixpoint.runners:
                    runner.running_counts = self._tally.running_counts

    def tick(self, batch: TickBatch, commit: Commit | None = None) -> Tick:
        """Run one tick as a transaction. If anything raises before the commit, the tick is rolled back.

        Args:
            batch: the input of the tick.
            commit: writes the changes of durable tables to the store. It is called only if there are such changes.
        """
        if self._is_first_tick or (self._watch is not None and not self._watch.is_unchanged()):
            self._check_names()
        constants = self._constants
        constants.now = batch.now
        constants.step = batch.step
        constants.rand = batch.rand

        # Try the fast path first.
        runner = self._runner if self._is_warm and not (self._stale_components or self._rebuilt) else self._runner_if_ready()
        if runner is not None and runner.accepted_inputs.issuperset(batch.events):
            try:
                return self._fast_tick(runner, batch, commit)
            except SlowPathNeeded:
                self.fallbacks += 1

        # The general path.
        before_rebuild = self._prepare_general_path(batch)
        try:
            self._derive(batch)
            pending = self._resolve_pending(batch)
            moves = {name: changes.moved for name, changes in pending.items() if changes.moved}
            if self._durable:
                self._durable.commit(batch, moves, self._pending_moves, commit)
        except _StaleViews:
            # The retry recomputes all views, so it cannot raise `_StaleViews` again.
            self._roll_back(before_rebuild)
            self._distrust_views()
            return self.tick(batch, commit)
        except BaseException:
            self._roll_back(before_rebuild)
            raise

        # The tick has committed.
        applied_moves = self._pending_moves
        self._pending = pending
        self._pending_moves = moves
        self._is_first_tick = self._takes_over = False
        self._rebuilt = False
        self._targets_to_wake = []
        if self._stale_components:
            self._stale_components.clear()
            self.name_change_ticks.append(batch.step)
        # Rules call Python functions, and these may have filled their own caches during the tick. The next tick must not mistake a filled
        # cache for a changed constant.
        if self._watch is not None and self._watch.own:
            self._watch.settle()
        if self._profile is not None:
            self._profile.ticks += 1
        return self._finish_tick(batch, {}, applied_moves)

    def dry_run(self, batch: TickBatch, left_out: Set[int]) -> RuleCounts:
        """Dry-run a tick with some rules disabled, and return the totals that the tally would have.

        `left_out` holds the positions of those rules.

        This evaluates the components as a tick does, and then rolls back. See `bloompy.engine.evaluator_protocols.TallyEvaluator`.
        """
        tally = self.tally()
        self._check_names()
        self._constants.now = batch.now
        self._constants.step = batch.step
        self._constants.rand = batch.rand
        before_rebuild = self._prepare_general_path(batch)
        runners = [runner for fixpoint in self._fixpoints for runner in fixpoint.runners if runner.derivation.number in left_out]
        try:
            with suppress(_StaleViews), muted(runners):
                self._derive(batch, end=len(self._fixpoints))
                return tally.running_counts.copy()
        finally:
            self._roll_back(before_rebuild)
        # We get here only after `_StaleViews`. Try again, now recomputing all views.
        self._distrust_views()
        return self.dry_run(batch, left_out)

    def _check_names(self) -> None:
        """Mark the components that must be recomputed because a Python function or constant in their rules has changed.

        Before the first tick, there is nothing to mark, and this only starts watching the functions and constants.
        """
        if self._watch is not None and not self._watch.is_unchanged():
            self._stale_components.update(self._watch.take_affected_components())
            if self._runner is not None:
                self._runner.forget()
        if self._is_first_tick:  # The first tick computes everything anyway.
            self._stale_components.clear()
            if self._watch is None and self._prepared.names:
                self._watch = NameWatch(self._prepared.names, self.environment, classes_in_columns(self.program))

    def _prepare_general_path(self, batch: TickBatch) -> dict[str, Any] | None:
        """Prepare for a tick on the general path.

        Convert the state that the fast path has left. If the input has rows for a standing view, also recompile the program, and return
        the evaluator's attributes from before that, for `_roll_back`.
        """
        self._catch_up()
        if self._views.isdisjoint(batch.events):
            return None
        before_rebuild = {name: getattr(self, name) for name in (*self.__slots__, *vars(self)) if not name.startswith("__")}
        self._rebuild(self._views.intersection(batch.events))
        return before_rebuild

    def _derive(self, batch: TickBatch, end: int | None = None, skipped: Set[int] = frozenset()) -> None:
        """Apply the input of a tick, and run the updates on the agenda. This is the core of the general path.

        With `end`, run only the updates whose numbers are below it. The updates in `skipped` do not run.
        """
        self._begin()
        for number in self._targets_to_wake:
            self._agenda.wake(number)
        self._apply_input(batch)
        # A target is normally woken by the relations that hold its right sides. After a rebuild, those relations may be gone, so wake all
        # targets.
        if self._rebuilt:
            for number in self._target_updates.values():
                self._agenda.wake(number)
        from_scratch = self._first_updates if self._is_first_tick else self._stale_components
        if self._takes_over:
            from_scratch = from_scratch | self._table_components
        try:
            self._agenda.run(from_scratch, end, skipped)
        except (LookupError, ValueError, AssertionError) as error:
            # An error that does not come from a rule comes from the incremental bookkeeping. For example, it tried to delete a row that is
            # missing from a view. Recomputing the views may help, unless this tick is already recomputing views.
            if self._is_first_tick or self._stale_components or has_rule_note(error):
                raise
            raise _StaleViews from error

    def _distrust_views(self) -> None:
        """Make the next attempt at this tick recompute all views, because some of their rows do not match their rules."""
        self.stale_view_retries += 1
        self._stale_components.update(range(len(self._fixpoints)))

    def _runner_if_ready(self) -> TickRunner | None:
        """Return the runner if this tick may take the fast path, or else None. Each call counts one tick of the warm-up."""
        if self._is_first_tick or self._stale_components or self._rebuilt:
            return None
        if self._warmup_left:
            self._warmup_left -= 1
            return None
        if not self._is_warm:
            self._begin_fast_path()
        return self._runner

    def _begin_fast_path(self) -> None:
        """End the warm-up: create the runner if there is none, and let relations wake only the updates that the tick function needs."""
        if self._runner is None:
            self._create_runner()
        # Set the flag first. If a KeyboardInterrupt ends the loop early, some updates are woken needlessly, which does no harm.
        self._is_warm = True
        for relation, _, fast_wakes in self._wake_changes:
            relation.wakes = fast_wakes

    def _end_fast_path(self) -> None:
        """Undo `_begin_fast_path`, but keep the runner. During the next warm-up, a tick then runs only the updates that have input."""
        if self._is_warm:
            for relation, general_wakes, _ in self._wake_changes:
                relation.wakes = general_wakes
            self._is_warm = False

    def _create_runner(self) -> None:
        """Create the runner for the fast path, and find the relations that must wake fewer updates on that path."""
        # Some components keep their rows in the tick function's variables. The tick function decides by itself when to evaluate them, so
        # relations no longer need to wake them.
        in_variables = self._prepared.variables.variable_components
        self._wake_changes = [
            (relation, relation.wakes, tuple(number for number in relation.wakes if number not in in_variables))
            for relation in self._relations.values()
            if not in_variables.isdisjoint(relation.wakes)
        ]
        counts = None if self._tally is None else self._tally.running_counts
        self._runner = TickRunner(self._prepared, self._workspace, self._fixpoints, self._gather_pending, self._drop_pending, counts)

    def _warmup_ticks(self) -> float:
        """Return how many ticks must run on the general path before the fast path is used. Infinity disables the fast path."""
        return math.inf if self._brief or self.environment.debug or self.environment.profile else WARM

    def _fast_tick(self, runner: TickRunner, batch: TickBatch, commit: Commit | None) -> Tick:
        """Run a tick on the fast path.

        Raises:
            SlowPathNeeded: the tick function failed or gave up. The tick is rolled back, and the caller must run the general path.
        """
        # The tick function fills these three dictionaries.
        raw_pending: dict[str, RawPending] = {}
        moves: dict[str, Moved] = {}
        variable_rows: dict[str, Rows] = {}
        self._next_targets_to_wake = []
        try:
            if self._with_transient_rows:
                self._begin()
            for number in self._targets_to_wake:
                self._agenda.wake(number)
            inputs, causes = self._apply_input_fast(runner, batch)
            runner.run(self._sent, raw_pending, moves, variable_rows, causes, **inputs)
            pending = self._resolve_pending(batch) if self._pending or self._new_pending else {}
            if pending:
                moves |= {name: changes.moved for name, changes in pending.items() if changes.moved}
        except BaseException as error:
            self._roll_back()
            # If the error is real, the general path raises it again, and names the rule and the row.
            if isinstance(error, Exception):
                raise SlowPathNeeded from error
            raise
        # The commit has a `try` of its own, because an error of the store must reach the caller, and not cause a second attempt.
        try:
            if self._durable and (moves or self._agenda.touched or batch.changes):
                self._durable.commit(batch, moves, self._pending_moves, commit)
        except BaseException:
            self._roll_back()
            raise
        previous_rows, self._variable_rows = self._variable_rows, variable_rows
        applied_moves, self._pending_moves = self._pending_moves, moves
        self._pending = pending
        self._raw_pending = raw_pending
        self._targets_to_wake = self._next_targets_to_wake
        if self._watch is not None and self._watch.own:
            self._watch.settle()
        return self._finish_tick(batch, previous_rows, applied_moves)

    def _apply_input_fast(self, runner: TickRunner, batch: TickBatch) -> tuple[dict[str, Rows], int]:
        """Apply the input of a tick on the fast path. Return the keyword arguments for the tick function, and a bit mask of them.

        Changes of tables are applied here. Transient rows become an argument if the tick function has a variable for their collection.
        All other transient rows go into their relations. The tick function uses the mask to skip the rules for all other inputs.
        """
        relations = self._relations
        changes = batch.changes
        variables = runner.variables.names
        inputs: dict[str, dict[Key, PlainRow]] = {}
        if changes or self._pending_moves or self._pending:
            for name, pending in self._change_tables(changes):
                if name in variables:
                    inputs[variables[name]] = dict(pending.places)
                else:
                    self._put_transient(relations[name], pending.places.values())
        for name, rows in batch.events.items():
            if name not in variables:
                self._put_transient(relations[name], rows)
            elif name in self._pending:
                # The collection gets rows both from `<+` and from outside. Only the general path combines the two.
                raise SlowPathNeeded
            else:
                inputs[variables[name]] = rows_by_key(relations[name], rows)
        if self._needs_tick_row:
            inputs[variables[TICK]] = {batch.step: (batch.step,)}
        causes = 0
        for variable in inputs:
            causes |= runner.input_bits[variable]
        return inputs, causes

    def _catch_up(self) -> None:
        """Convert the state that the fast path has left into the state that the general path expects.

        Rows move from the tick function's variables into their relations, and raw pending changes become `PendingChanges`.
        """
        runner = self._runner
        if runner is None or not self._is_warm:
            return
        variable_rows = self._variable_rows
        raw_pending = self._raw_pending
        self._variable_rows = {}
        self._raw_pending = {}
        # `_begin_fast_path` stopped relations from waking the components whose rows are in the tick function's variables.
        # The general path must still evaluate them, so wake them all.
        for number in runner.variables.variable_components:
            self._agenda.wake(number)
        for name, rows in variable_rows.items():
            relation = self._relations[name]
            relation.rows = rows
            relation.inserted = list(rows.values())
            self._with_transient_rows.append(relation)
        for name, raw in raw_pending.items():
            self._pending[name] = runner.pending(name, raw)
            # These changes came from transient rows, so the next tick must collect the changes of this target again.
            self._targets_to_wake.append(self._target_updates[name])

    def internals(self) -> EvaluatorInternals:
        """Return the internal state that `explain` describes."""
        self._catch_up()
        from bloompy.engine.explain.explanation_builder import EvaluatorInternals  # imported late, because few programs need it

        fixpoints = {id(component): fixpoint for component, fixpoint in zip(self._lowered.components, self._fixpoints, strict=True)}
        # After a deletion, the evaluator runs these rules backwards: it starts from a head row, and checks whether the rule still derives
        # it.
        run_backwards = {id(runner.derivation) for fixpoint in self._fixpoints for runner in fixpoint.runners if fixpoint.rederives(runner)}
        return EvaluatorInternals(
            self.program,
            self._lowered,
            self._workspace.layouts.for_inspection(),
            self._relations,
            upkeep=lambda component: fixpoints[id(component)].upkeep,
            rederives=lambda derivation: id(derivation) in run_backwards,
            bulk=lambda component: fixpoints[id(component)].bulk,
            profile=self._profile,
        )

    # -- the phases of a tick

    def _begin(self) -> None:
        """Drop the transient rows of the previous tick."""
        for relation in self._with_transient_rows:
            if relation.is_all_transient:
                # Save the rows first, so that a KeyboardInterrupt between these two lines cannot lose them.
                self._emptied.append((relation, relation.rows))
                relation.empty()
                if relation.target is not None:
                    self._agenda.wake(relation.target)
            else:
                self._emptied.append((relation, None))
                relation.begin()
                self._agenda.touched[relation.name] = relation

    def _change_tables(self, changes: Mapping[str, Mapping[Key, KeyChange]]) -> list[tuple[str, PendingChanges]]:
        """Apply the staged and pending changes to the tables. Return the pending changes of the other collections, with their names."""
        relations = self._relations
        touch = self._touch
        touched = self._agenda.touched
        woken = self._agenda.woken
        # For a table without staged changes, the last tick has already computed the effect of the pending changes.
        for name, moved in self._pending_moves.items():
            if name not in changes:
                # The next three lines are `touch(relation)`, inlined for speed.
                touched[name] = relation = relations[name]
                for number in relation.wakes:
                    woken[number] = 1
                relation.move(moved)
        # For a table with staged changes, both kinds of changes must be combined key by key.
        for name, staged in changes.items():
            if self._runner and name in self._raw_pending:
                pending: PendingChanges | None = self._runner.pending(name, self._raw_pending[name])
            else:
                pending = self._pending.get(name)
            apply_changes(relations[name], staged, pending or self._no_pending[name], touch)
        if not self._pending:
            return []
        return [(name, pending) for name, pending in self._pending.items() if relations[name].kind is not RelationKind.TABLE]

    def _apply_input(self, batch: TickBatch) -> None:
        """Apply the input of a tick on the general path: change the tables, and put the transient rows into their relations."""
        for name, pending in self._change_tables(batch.changes):
            self._put_transient(self._relations[name], pending.places.values())
        for name, rows in batch.events.items():
            self._put_transient(self._relations[name], rows)
        if self._needs_tick_row:
            self._put_transient(self._relations[TICK], ((batch.step,),))
        # Bootstrap rules read the relation START, which has a row only in the first tick.
        if (self._is_first_tick or self._takes_over) and self._runs_bootstrap:
            self._put_transient(self._relations[START], ((batch.step,),))

    def _put_transient(self, relation: Relation, rows: Iterable[PlainRow]) -> None:
        """Put rows that last for this tick into a relation."""
        if relation.kind is RelationKind.OVERLAY:
            # Only record the rows. The relation's component inserts them after it has updated the standing rows.
            relation.transient.update(dict.fromkeys(rows))
            self._touch(relation)
            return
        if relation.lattice_schema is not None:
            relation.merge(rows, self._touch)
            relation.net()
            return
        relation.place(rows, self._touch, self._conflict)

    def _check_invariant(self, rule: Rule, violations: Relation, first: bool) -> None:
        """Raise or report an `InvariantViolation` if the invariant `rule` has found rows. This is an update on the agenda."""
        if violations.rows:
            make = self._schemas[violations.name].row.make
            violation = InvariantViolation(rule.place, [make(row) for row in violations.rows.values()])
            if self.on_violation is None:
                raise violation
            self.on_violation(violation)

    def _gather_pending(self, number: int, name: str, rows: Sequence[Rows], in_variables: object) -> None:
        """Collect the pending changes of one target from the right sides of its rules.

        Args:
            number: the number of the target's update on the agenda.
            name: the name of the target.
            rows: the rows of each right side.
            in_variables: true if some of these rows are in variables of the tick function. The next tick must then collect again.

        Raises:
            KeyConflict: the rules give one key two different rows.
        """
        sides = right_sides(self._target_rules[name], rows)
        self._new_pending[name] = PendingChanges(name, self._schemas[name], sides) if sides else None
        self._agenda.woken[number] = 0
        if in_variables:
            self._next_targets_to_wake.append(number)

    def _drop_pending(self, number: int, name: str) -> None:
        """Drop the old pending changes of a target, and mark its update as done. The tick function computes the new changes itself."""
        self._new_pending[name] = None
        self._agenda.woken[number] = 0

    def _resolve_pending(self, batch: TickBatch) -> dict[str, PendingChanges]:
        """Return the pending changes for the next tick by target, after computing their effect on each table.

        Raises:
            KeyConflict: a pending insert conflicts with a row that stays in its table.
        """
        by_target = {name: changes for name, changes in self._new_pending.items() if changes is not None}
        # If this tick did not collect the changes of a target again, their right sides are unchanged, and the old changes still apply.
        for name, pending in self._pending.items():
            if name not in self._new_pending:
                if self._relations[name].kind is RelationKind.TABLE and (name in self._agenda.touched or name in batch.changes):
                    # The table has changed, so the effect may differ. Resolve a copy, because this tick may still be rolled back.
                    pending = pending.unsettled()
                else:
                    pending.settled = True
                by_target[name] = pending
        for name, pending in by_target.items():
            if not pending.settled and self._relations[name].kind is RelationKind.TABLE:
                pending.resolve(self._relations[name].rows)
        return by_target

    def _collect_messages(self, channel: str, parts: list[SendParts], first: bool) -> None:
        """Collect the messages of one channel. This is an update on the agenda."""
        if rows := new_messages(parts):
            self._sent[channel] = list(rows)

    def _finish_tick(self, batch: TickBatch, previous_rows: VariableRows, applied_moves: Mapping[str, Moved]) -> Tick:
        """End a committed tick: take the deltas out of the relations, and return the `Tick` that reports them.

        Args:
            batch: the input of the tick.
            previous_rows: the transient rows that the previous tick left in variables.
            applied_moves: the pending changes of tables with which this tick began.
        """
        deltas: list[Difference] = []
        agenda = self._agenda
        # The clean-up below replaces these two attributes, so capture them now.
        sent = self._sent
        emptied = self._emptied
        with_transient_rows: list[Relation] = []
        try:
            if self._tally is not None:
                self._tally.commit()
            # If all of these are empty, the tick had only rows in variables, and there is nothing to clean up.
            if agenda.touched or emptied or agenda.undo or self._new_pending:
                # Handle these scratches first. They read the delta of their standing rows, and the next loop resets that delta.
                for scratch in self._mixed_lattice_scratches:
                    if scratch.name in agenda.touched:
                        scratch.report_new_rows(deltas)
                for relation in agenda.touched.values():
                    if relation.transient:
                        with_transient_rows.append(relation)
                    # A packed relation costs nothing extra until it is large enough for `end` to move its rows into pages.
                    if relation.needs_end or (relation.packed and len(relation.rows) >= packed_pages.LEAST):
                        relation.end(deltas, with_transient_rows)
                    else:
                        deltas.append((relation, relation.inserted, relation.deleted))
                        relation.inserted = []
                        relation.deleted = []
                for callback in agenda.done:
                    callback()
                self._forget()
            self._with_transient_rows = with_transient_rows
            self._sent = {}
        except BaseException:
            # A KeyboardInterrupt came after the commit. The tick can no longer be rolled back, so complete the clean-up before raising.
            self._with_transient_rows = [
                relation
                for relation in self._relations.values()
                if (relation.rows if relation.kind is RelationKind.TRANSIENT else relation.transient)
            ]
            self._finish_silently()
            raise
        # The `Tick` computes its changes only when somebody reads them.
        positions = self._prepared.collection_positions
        changes = partial(row_changes, deltas, emptied, previous_rows, self._variable_rows, self._relations, positions)
        return Tick(batch.step, batch.now, sent, changes, applied_moves, deltas, changes, self._variable_rows)

    def _finish_silently(self) -> None:
        """Keep all changes that have been made, and discard their deltas instead of reporting them."""
        for relation in self._agenda.touched.values():
            if relation.kind is not RelationKind.TRANSIENT:
                relation.finish()
        for callback in self._agenda.done:
            callback()
        self._forget()

    def _roll_back(self, before_rebuild: Mapping[str, Any] | None = None) -> None:
        """Undo a failed tick, so that all relations, aggregates and counts are as the previous tick left them.

        `before_rebuild` is the result of `_prepare_general_path`. With it, the views that got rows in this tick are standing again.
        """
        for relation in self._agenda.touched.values():
            if isinstance(relation, TransientRelation):
                relation.empty()
            else:
                relation.roll_back()
        # Restore the transient rows of the previous tick, which `_begin` dropped.
        for emptied, rows in self._emptied:
            if rows is not None:
                emptied.refill(rows)
        self._agenda.roll_back()
        self._forget()
        if self._tally is not None:
            self._tally.roll_back()
        # `_rebuild` replaces the relations and the agenda, and does not change the old ones. The old and the new relations share only
        # the rows of the tables, which we have just restored.
        if before_rebuild is not None:
            for name, value in before_rebuild.items():
                setattr(self, name, value)

    def _forget(self) -> None:
        """Clear the bookkeeping of the current tick."""
        self._emptied = []
        self._new_pending = {}
        self._sent = {}
        self._agenda.forget()

    # -- when a caller inserts rows into a standing view

    def _rebuild(self, staged: frozenset[str]) -> None:
        """Recompile the program, so that the scratches in `staged` accept rows from callers. The current state is kept.

        A scratch that is derived only from tables is compiled as a standing view. When a caller first inserts a row into it, the scratch
        gets transient rows too. That changes how the scratch, and everything that reads it, must be evaluated.
        """
        self._runner = None
        self._is_warm = False
        self._warmup_left = self._warmup_ticks()
        old_relations = self._relations
        is_first_tick = self._is_first_tick
        self._staged_views |= staged
        self._rebuilt = True
        self._build()
        if self._prepared.names:
            self._watch = NameWatch(self._prepared.names, self.environment, classes_in_columns(self.program))
        for collection in self.program.collections:
            if collection.kind == "table":
                self._relations[collection.name].rows = old_relations[collection.name].rows
        if self._stale_components:
            self._stale_components = set(range(len(self._fixpoints)))
            copy_standing_rows(old_relations, self._relations)
        elif not is_first_tick:
            # Recompute the standing views from the tables, as a first tick would. Run only the components, and report nothing.
            self._is_first_tick = True
            self._begin()
            self._agenda.run(range(len(self._agenda.updates)), len(self._fixpoints))
            self._finish_silently()
            self._is_first_tick = False
        self._with_transient_rows += copy_transient_rows(old_relations, self._relations)
        self._forget()
        if self._tally is not None:  # The recomputed rows are not new, so they must not count.
            self._tally.roll_back()

    # -- compiling

    def compile_ahead(self, wanted: Callable[[Rule], bool]) -> None:
        """Compile the wanted rules and the tick function now, and not on first use. Save them in the disk cache.

        This only fills the cache of the prepared program. Each rule is still planned at its first use, with the sizes that its tables
        have then. So the plans, and with them the order of rows, are the same as without this call.
        """
        # The sizes of this instance remember their first measurement, which must not be one of empty tables.
        layouts = self._prepared.layouts(self.environment.parameters, self._sizes.copy())
        runners = [runner for fixpoint in self._fixpoints for runner in fixpoint.runners if wanted(runner.derivation.rule)]
        self._functions.compile_ahead(runners, layouts)
        if self._warmup_left != math.inf:
            self._prepared.compile_tick_function()
        # A server is often killed, and then no exit handler saves the cache.
        self._prepared.save_if_changed()


class _StaleViews(Exception):
    """The rows of a view do not match its rules, so the tick must be repeated, and must recompute all views.

    This happens when a value that the rules use has changed in a way that the `NameWatch` cannot detect.
    """


def _profile() -> Profile:
    """Create the `Profile` of a new evaluator. `bloompy.testing.rule_coverage` replaces this function."""
    from bloompy.engine.explain.profile import Profile  # imported late, because few programs need it

    return Profile()


def _check_only_moved(table: Relation, moved: Moved) -> None:
    """Raise UsageError if a rule has changed a table in this tick, in which only `moved` should have changed it."""
    has_new_rows = any(table.key(row) not in moved for row in table.inserted)
    if has_new_rows or any(table.rows.get(key) != row for key, row in moved.items()):
        raise UsageError(f"the rules of this replica derive rows of {table.name} that its leader does not have")


def _wake_on_change(number: int, relations: Iterable[Relation]) -> None:
    """Make every change of these relations wake the update with this number."""
    for relation in relations:
        if number not in relation.wakes:
            relation.wakes = (*relation.wakes, number)
