"""The states of one node's program, and machines that are in these states.

A *program state* is what an evaluator carries from one tick to the next: its tables and its pending changes. A *machine* is a running
instance of the program. To try a tick in a program state, the search needs a machine in that state. There are two ways to get one:

- *Moving* takes any spare machine, changes its tables to the wanted rows, and repeats the one tick that led to the wanted state.
  That tick derives the views and the pending changes again. We then check that the machine really is in the wanted state.
- *Replaying* creates a new machine, and runs all ticks since the node's start. This is always right, but many times slower.
  It is the fallback.

A moved machine has the right rows, but may list them in another order. That changes only the order of the messages that one tick sends.
A "fifo" network keeps this order, so there we move machines only as long as no tick sends several rows of a channel to one receiver.

Equal values can have different forms (`value_forms.py`). These keep states apart, and a machine must be emptied to change them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from functools import partial
from itertools import zip_longest
from typing import Any, cast

from attrs import define

from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import MAX_FOLLOW_UPS, OneInputMachine
from bloompy.engine.rows.tick_types import KeyChange, PendingKeyChange, PlainRow, TickBatch
from bloompy.errors import InvariantViolation
from bloompy.language.analysis.transient_collections import reads, transient
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom, machine_of
from bloompy.runtime.transports.round_trips import RoundTrip
from bloompy.runtime.transports.value_forms import form_of
from bloompy.schema import Key
from bloompy.testing.model_checker.description.collection_view import sorted_rows
from bloompy.testing.model_checker.semantics.cached_look_ahead import CachedNextStateCheck, LookAheadCache
from bloompy.testing.model_checker.semantics.row_forms import NO_FORMS, Forms, RowForms

MAX_SPARE_MACHINES = 64
"""The most spare machines that are kept for one node."""

_NO_ROWS: frozenset[PlainRow] = frozenset()
_DELETION = KeyChange([("delete", None)])

_WARM_FROM_STATES = 30
"""With so many states, compiling the fast path pays. A search has many short-lived machines, which would never get there alone."""


@define(eq=False)
class StateOrigin:
    """The ticks that first led to a program state.

    Attributes:
        parent: the previous state. If the node is down in that state, the ticks begin with the node's start.
        batches: the input of each tick since the previous state.
    """

    parent: ProgramState
    batches: tuple[TickBatch, ...]


@define(eq=False)
class ProgramState:
    """The tables and pending changes of a node's program. `ProgramStates` creates each state once, so compare them by identity.

    Attributes:
        tables: the rows of each table. A node that is down has only its durable tables.
        beside_tables: everything else that identifies the state, such as the pending changes.
        rows: the rows of every collection that is visible between ticks, by name.
        durable: the rows on disk, by table.
        origin: the ticks that first led to this state, or None if the node is down.
        pending: those pending changes that can affect the next tick.
        has_pending: whether the pending changes need a further tick.
        filled_scratches: the scratches that an input has filled so far. Only scratches that rules also fill are tracked.
        table_forms, forms: the forms of `tables`, and those of `rows` and of the temporaries.
        step: the number of ticks so far, or 0 if no rule reads `self.step`.
        follow_ups: if the pending changes can set off a rule that needs no input, how many follow-up ticks have run. Otherwise None.
    """

    tables: tuple[frozenset[PlainRow], ...]
    beside_tables: Hashable
    rows: Mapping[str, frozenset[PlainRow]]
    durable: Mapping[str, tuple[PlainRow, ...]]
    origin: StateOrigin | None = None
    pending: frozenset[Any] = frozenset()
    has_pending: bool = False
    filled_scratches: frozenset[str] = frozenset()
    table_forms: Forms = NO_FORMS
    forms: Forms = NO_FORMS
    step: int = 0
    follow_ups: int | None = None

    @property
    def needs_follow_up(self) -> bool:
        """Whether the next tick takes no input, because the node must finish what an earlier one has started."""
        return self.follow_ups is not None and self.follow_ups < MAX_FOLLOW_UPS

    def settled_rows(self, table: str, key_of: Callable[[PlainRow], Key]) -> frozenset[PlainRow]:
        """Return the rows that a table has after its pending changes."""
        if not self.has_pending:
            return self.rows.get(table, _NO_ROWS)
        rows = {key_of(row): row for row in self.rows[table]}
        for _, key, row, *operations in (change for change in self.pending if change[0] == table):
            deleted = operations[-1] if operations else None
            if row is not None:
                rows[key] = row
            elif deleted is None or rows.get(key) in deleted:
                rows.pop(key, None)
        return frozenset(rows.values())


class ProgramStates:
    """All program states of one node so far, and its spare machines.

    Borrow a machine with `machine_in`, and run ticks. Then call `state_after`, which takes the machine back.

    Args:
        make: a function that creates a new instance of the node's program.
        program: the rules and collections of the node.
        staged: the collections that inputs and timers fill from outside.
        observe: the collections whose rows last only for one tick, but still count as a part of the state.
        may_move: whether machines may be moved. It must be False if the order of a tick's messages matters.
        keeps_row_order: whether two states differ if they have the same rows in another order.
        lets_invariants_refuse: whether a tick fails if the next one would violate an invariant. Otherwise that next tick fails.

    Attributes:
        visible: the collections whose rows can be read between ticks.
        replayed_count: how many ticks have run again so far, to bring new machines into old states.
    """

    def __init__(
        self,
        make: Callable[[], Bloom],
        program: Program,
        staged: frozenset[str],
        observe: Collection[str],
        may_move: bool,
        keeps_row_order: bool,
        lets_invariants_refuse: bool,
    ) -> None:
        self._make = make
        self._lets_invariants_refuse = lets_invariants_refuse
        self._schemas = program.schemas
        self._keeps_row_order = keeps_row_order
        collections = program.collections
        self._tables = [collection.name for collection in collections if collection.kind == "table"]
        self._key_functions = [program.by_name[name].schema.key_of for name in self._tables]
        self._staged_tables = staged.intersection(self._tables)
        self._durable_tables = [collection.name for collection in collections if collection.durable]
        self._round_trips = {name: RoundTrip(name, self._schemas[name]) for name in self._durable_tables}
        self._forms = RowForms()
        self._look_ahead_cache = LookAheadCache(self._forms)
        self._changes_in_place = any(program.by_name[name].schema.lattices or program.by_name[name].counts for name in self._tables)
        self._reads_step = reads(program, "step")
        filled_by_rules = {rule.head for rule in program.rules if rule.operator in ("<=", "=")}
        # Both rules and inputs fill these scratches, so their rows do not follow from the tables alone.
        self._mixed_scratches = staged.intersection(filled_by_rules) - self._staged_tables
        transient_names = transient(program, self._mixed_scratches)
        self.visible = [
            collection.name
            for collection in collections
            if collection.kind != "temporary" and (collection.name not in transient_names or collection.name in observe)
        ]
        self._views = [name for name in self.visible if name not in self._tables]
        # Nothing outside the rules reads a temporary, but a moved machine could keep one of its values in another form.
        temporaries = [collection.name for collection in collections if collection.kind == "temporary"]
        self._derived = self._views + [name for name in temporaries if name not in transient_names]
        self._observed = [name for name in self.visible if name in observe]
        # An evaluator compiles the program again when an input first fills a mixed scratch, and moving cannot undo that.
        # The stage `traced` keeps its counts outside the evaluator.
        self._can_move = may_move and not self._mixed_scratches and not any(collection.counts for collection in collections)
        self.replayed_count = 0
        self._states: dict[Hashable, ProgramState] = {}
        self._spare_machines: dict[ProgramState, Machine] = {}  # The least recently used machine comes first.
        self._dropped_machines = deque[Machine](maxlen=MAX_SPARE_MACHINES)  # New machines take over their evaluators.

    # -- states

    def down(self, durable: Mapping[str, tuple[PlainRow, ...]], variant: Hashable = None) -> ProgramState:
        """Return the state of a node that is down, and has stored these rows. States with different variants are never merged."""
        durable = {name: tuple(map(self._round_trips[name], table_rows)) for name, table_rows in durable.items()}
        rows = {name: frozenset(table_rows) for name, table_rows in durable.items()}
        tables = tuple(rows.values())
        if self._keeps_row_order:
            durable = {name: self._in_store_order(name, table_rows) for name, table_rows in durable.items()}
        forms = self._forms.of([*rows], tables)
        state = ProgramState(tables, "down", rows, durable, table_forms=forms, forms=forms)
        return self._states.setdefault((tables, "down", variant, *forms.items()), state)

    def durable_rows(self) -> dict[str, list[PlainRow]]:
        """Return the rows that are on disk in any state so far, by table. A row comes once for each of its forms."""
        rows_by_table = {}
        for name in self._durable_tables:
            objects = {id(row): row for state in self._states.values() for row in state.durable.get(name, ())}
            rows_by_table[name] = list({(row, form_of(row)): row for row in objects.values()}.values())
        return rows_by_table

    def _in_store_order(self, table: str, rows: Sequence[PlainRow]) -> tuple[PlainRow, ...]:
        """Return the rows of a durable table in the order in which a store loads them: by their encoded keys."""
        # Few searches get here, so we import this on first use.
        from bloompy.runtime.stores.canonical_key_bytes import key_bytes

        schema = self._schemas[table]
        return tuple(sorted(rows, key=lambda row: key_bytes(table, schema, schema.key_of(row))))

    def state_after(
        self, machine: Machine, before: ProgramState, batches: Sequence[TickBatch], inbox: Hashable, variant: Hashable
    ) -> ProgramState:
        """Return the state of a machine that has run some ticks since the state `before`. The machine becomes a spare one.

        States with different variants are never merged, so each keeps the ticks that first led to it.
        `inbox` has the rows that the node has sent to itself. It counts only if the order of rows does.
        """
        evaluator = cast(LookaheadEvaluator, machine.evaluator)
        tables, table_forms = self._tables_after(evaluator, before, batches)
        changes_by_name = evaluator.waiting()
        pending = self._relevant_changes(changes_by_name) if changes_by_name else frozenset()
        filled = before.filled_scratches
        if self._mixed_scratches:
            filled = filled.union(name for batch in batches for name in batch.events if name in self._mixed_scratches)
        observed = tuple([frozenset(evaluator.read(name).values()) for name in self._observed]) if self._observed else ()
        # If no rule reads the tick number, it stays out of the state. Otherwise every tick would lead to a new state.
        step = machine.step if self._reads_step else 0
        beside_tables: tuple[Hashable, ...] = pending, filled, step, observed
        follow_ups = None
        if pending and isinstance(machine, OneInputMachine) and machine.rules.watched and machine.has_unfinished_work():
            follow_ups = machine.follow_ups
        if follow_ups:
            beside_tables += (follow_ups,)
        if self._keeps_row_order:
            row_order = tuple([tuple(evaluator.read(name).values()) for name in self.visible])
            beside_tables += row_order, tuple([(name, tuple(changes)) for name, changes in changes_by_name.items()]), inbox
        if pending and (form := form_of(pending)):
            beside_tables += (form,)
        if observed and (form := form_of(observed)):
            beside_tables += (form,)
        state = self._states.get((tables, beside_tables, variant, *table_forms.items()))
        if state is None:
            tables = self._shared_tables(tables, table_forms, before)
            views = {name: frozenset(evaluator.read(name).values()) for name in self._views}
            rows = dict(zip(self._tables, tables, strict=True)) | views
            view_forms = self._derived_forms(evaluator) if self._derived else NO_FORMS
            forms = {**table_forms, **view_forms} if view_forms else table_forms
            durable = {name: _rows_on_disk(evaluator.read(name), changes_by_name.get(name, {})) for name in self._durable_tables}
            origin = StateOrigin(before, tuple(batches))
            state = ProgramState(
                tables, beside_tables, rows, durable, origin, pending, machine.pending(), filled, table_forms, forms, step, follow_ups
            )
            self._states[tables, beside_tables, variant, *table_forms.items()] = state
        self.take_back(machine, state)
        return state

    def with_tables(self, before: ProgramState, tables: tuple[frozenset[PlainRow], ...], batches: tuple[TickBatch, ...]) -> ProgramState:
        """Return the state to which some ticks lead, if they change nothing but tables. There may be no views, forms or durable rows."""
        rows = dict(zip(self._tables, tables, strict=True))
        state = ProgramState(tables, before.beside_tables, rows, before.durable, StateOrigin(before, batches))
        return self._states.setdefault((tables, before.beside_tables, None), state)

    def _tables_after(
        self, evaluator: LookaheadEvaluator, before: ProgramState, batches: Sequence[TickBatch]
    ) -> tuple[tuple[frozenset[PlainRow], ...], Forms]:
        """Return the tables of an evaluator that has run some ticks since the state `before`, and their forms."""
        contents = [*map(evaluator.read, self._tables)]
        # A single tick without pending or staged changes can only add rows. Most ticks are of this kind, and add none.
        only_adds = len(batches) == 1 and not (before.origin is None or before.has_pending or batches[0].changes or self._changes_in_place)
        if only_adds and sum(map(len, contents)) == sum(map(len, before.tables)):
            return before.tables, before.table_forms
        tables = _row_sets(contents)
        return tables, self._forms.of(self._tables, tables)

    def _shared_tables(self, tables: Sequence[frozenset[PlainRow]], forms: Forms, before: ProgramState) -> tuple[frozenset[PlainRow], ...]:
        """Return the tables of a new state. It shares the unchanged ones with the previous state, which saves memory and comparisons."""
        shared = []
        for name, new, old in zip_longest(self._tables, tables, () if before.origin is None else before.tables):
            if (old is new or old == new) and (forms is before.table_forms or forms.get(name) == before.table_forms.get(name)):
                shared.append(old)
            else:
                shared.append(new)
        return tuple(shared)

    def _derived_forms(self, evaluator: LookaheadEvaluator) -> Forms:
        return self._forms.of(self._derived, [rows.values() for rows in map(evaluator.read, self._derived)])

    def _read_tables(self, evaluator: LookaheadEvaluator) -> tuple[frozenset[PlainRow], ...]:
        return _row_sets(map(evaluator.read, self._tables))

    def _relevant_changes(self, changes_by_name: Mapping[str, Mapping[Key, PendingKeyChange]]) -> frozenset[Any]:
        """Reduce the pending changes of all collections to the parts that can affect the next tick."""
        relevant: list[tuple[Any, ...]] = []
        for name, changes in changes_by_name.items():
            for key, change in changes.items():
                if name in self._staged_tables:
                    # An input may change the same key in the next tick. The result then depends on the exact operations.
                    relevant.append((name, key, change.row, change.upsert, change.deleted))
                elif change.after != change.held:
                    relevant.append((name, key, change.after))
        return frozenset(relevant)

    def has_same_tables(self, machine: Machine, state: ProgramState) -> bool:
        """Return whether the tables of a machine have the rows of a state."""
        return self._read_tables(cast(LookaheadEvaluator, machine.evaluator)) == state.tables

    # -- machines

    def machine_in(self, state: ProgramState) -> Machine:
        """Return a machine in a state. If the node is down in this state, the machine has its durable tables, and has not ticked yet."""
        if state.origin is None:
            return self.new_machine(state)
        return self._spare_machines.pop(state, None) or self._moved_machine(state) or self._replayed_machine(state)

    def take_back(self, machine: Machine, state: ProgramState) -> None:
        """Keep a machine for later use. `state` is the state in which the machine is now."""
        if state in self._spare_machines:  # Without the old key, the new one goes to the end.
            self._dropped_machines.append(self._spare_machines.pop(state))
        self._spare_machines[state] = machine
        if len(self._spare_machines) > MAX_SPARE_MACHINES:
            self._dropped_machines.append(self._spare_machines.pop(next(iter(self._spare_machines))))

    def take_back_stray(self, machine: Machine) -> None:
        """Keep a machine for moving it later. It is in a state that the model does not have."""
        evaluator = cast(LookaheadEvaluator, machine.evaluator)
        tables = self._read_tables(evaluator)
        forms = {**self._forms.of(self._tables, tables), **self._derived_forms(evaluator)}
        self.take_back(machine, ProgramState(tables, "stray", {}, {}, forms=forms))

    def new_machine(self, state: ProgramState) -> Machine:
        """Return a new machine that has the durable tables of a state, and has not ticked yet."""
        machine = machine_of(self._make())
        if self._dropped_machines:
            # Each restart and each replay needs a new machine. Resetting an evaluator is much faster than creating one.
            evaluator = self._dropped_machines.pop().evaluator
            if type(evaluator) is IncrementalEvaluator and evaluator.reset():
                machine.evaluator_slot.make_with(lambda *_: evaluator)
        self._set_checks(machine)
        if state.durable:
            machine.restore({name: list(rows) for name, rows in state.durable.items()})
        return machine

    def _set_checks(self, machine: Machine) -> None:
        """Let a new or reset machine look ahead, as a node does."""
        evaluator = machine.evaluator
        if isinstance(evaluator, IncrementalEvaluator):
            evaluator.new_next_state_check = partial(CachedNextStateCheck, self._look_ahead_cache)
            if len(self._states) > _WARM_FROM_STATES:
                evaluator.skip_warm_up()
        machine.look_ahead()
        if not self._lets_invariants_refuse:
            # With a callback, no invariant is checked ahead. So a counterexample ends in the state that has the violating rows.
            evaluator.on_violation = _raise_violation

    def _moved_machine(self, wanted: ProgramState) -> Machine | None:
        """Bring a spare machine into a state without a replay. Return None if that is not possible."""
        if not self._can_move or not self._spare_machines:
            return None
        current, machine = self._spare_machines.popitem()
        evaluator = machine.evaluator
        if not isinstance(evaluator, IncrementalEvaluator):  # The reference evaluator cannot resume.
            self._can_move = False
            return None
        begins_anew = current.forms != wanted.forms and self._forms.is_mixed()
        if begins_anew:
            if not evaluator.reset():
                return None
            self._set_checks(machine)
            evaluator.restore(dict(zip(self._tables, map(sorted_rows, wanted.tables), strict=True)))
            current = wanted
        assert wanted.origin is not None
        last_batch = wanted.origin.batches[-1]
        batch = TickBatch(last_batch.step, last_batch.now, last_batch.rand, self._table_changes(current, wanted), last_batch.events)
        self._look_ahead_cache.is_repeating = True
        # The repeated tick can differ from the original one. It runs no bootstrap rules, and it lacks the rows that `<+` had put into
        # scratches. So it may raise an error, or lead to another state. We then drop the machine.
        try:
            # `resume` drops the machine's pending changes. If there are none, an ordinary tick does the same, and is quicker.
            if evaluator.has_no_waiting_changes() and not begins_anew:
                evaluator.tick(batch)
            else:
                evaluator.resume(batch)
        except Exception:
            return None
        finally:
            self._look_ahead_cache.is_repeating = False
        if self._read_tables(evaluator) != wanted.tables or self._relevant_changes(evaluator.waiting()) != wanted.pending:
            return None
        machine.step = last_batch.step
        return machine

    def _table_changes(self, current: ProgramState, wanted: ProgramState) -> dict[str, dict[Key, KeyChange]]:
        """Return the staged changes that turn the tables of one state into the tables of another."""
        changes = {}
        for name, key_of, old_rows, new_rows in zip(self._tables, self._key_functions, current.tables, wanted.tables, strict=True):
            if old_rows is not new_rows and old_rows != new_rows:
                # The order of a set depends on the hash seed, and the order of a tick's messages must not.
                by_key = dict.fromkeys(map(key_of, sorted_rows(old_rows - new_rows)), _DELETION)
                for row in sorted_rows(new_rows - old_rows):
                    by_key[key_of(row)] = KeyChange([("upsert", row)])
                changes[name] = by_key
        return changes

    def _replayed_machine(self, state: ProgramState) -> Machine:
        """Build a machine in a state: follow the origins back to a start of the node, and run their ticks from there."""
        origins = []
        while state.origin is not None:
            origins.append(state.origin)
            state = state.origin.parent
        machine = self.new_machine(state)
        for origin in reversed(origins):
            for batch in origin.batches:
                machine.run(batch)
                self.replayed_count += 1
        return machine


def _row_sets(tables: Iterable[Mapping[Key, PlainRow]]) -> tuple[frozenset[PlainRow], ...]:
    return tuple([frozenset(rows.values()) if rows else _NO_ROWS for rows in tables])


def _raise_violation(violation: InvariantViolation) -> None:
    raise violation


def _rows_on_disk(table: Mapping[Key, PlainRow], changes: Mapping[Key, PendingKeyChange]) -> tuple[PlainRow, ...]:
    """Return the rows that a durable table has on disk: its current rows, with the pending changes applied."""
    rows = dict(table)
    for key, change in changes.items():
        if change.after is None:
            rows.pop(key, None)
        else:
            rows[key] = change.after
    return tuple(rows.values())
