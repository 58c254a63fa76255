"""The reference evaluator: a direct implementation of the semantics in docs/meaning.md. It has no indexes and no incremental updates.

It computes each tick from scratch, using only the tables, the pending changes and the input. It works on copies, so a tick that raises
changes nothing. Tests compare the fast evaluators with this one, so keep it obviously correct, even if that makes it slow.

Begin with `Naive.tick`. These terms are used throughout:

- *Staged* changes come from callers. *Pending* changes come from `<+`, `<-` and `<+-`, and apply in the next tick.
- A row is *standing* if it is in a table or is derived only from tables. Any other row is *transient*, and lasts for one tick.
  The difference matters for `<~` and `Tick.inserted`: a standing row is sent and reported only when it appears.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Set
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from attrs import evolve, field, frozen

from bloompy.engine.reference.query import NestedLoopQuery
from bloompy.engine.reference.required_rows import RequiredRowsCheck
from bloompy.engine.rows import endless_recursion_check
from bloompy.engine.rows.next_state_errors import check_storable, try_idle_ticks
from bloompy.engine.rows.rule_tally import RuleCounts, RuleTally
from bloompy.engine.rows.tick_types import (
    Commit,
    DurableChanges,
    Environment,
    Expiry,
    KeyChange,
    PendingKeyChange,
    PlainRow,
    Tick,
    TickBatch,
)
from bloompy.errors import InvariantViolation, KeyConflict, RowError
from bloompy.language.analysis.dependencies import reads_tick, references
from bloompy.language.analysis.exact_tables import are_alike, exact_tables
from bloompy.language.analysis.guarded_rules import GuardedRules, guarded_rules
from bloompy.language.analysis.stratification import strata
from bloompy.language.ir.nodes import Collection, Program, Rule
from bloompy.language.ir.walk import shown_schema
from bloompy.schema import Key, Schema

if TYPE_CHECKING:
    from bloompy.engine.explain.explanation_builder import EvaluatorInternals

EVENTS = ("channel", "loopback", "periodic", "expired", "stdio")
"""The kinds of collections whose rows can only come from the input of a tick."""

type Rows = dict[PlainRow, None]
"""A set of rows that keeps the order of insertion."""


@frozen
class Facts:
    """The rows of all collections of a program.

    Attributes:
        rows: the rows, by collection and key.
        origins: where each row came from, such as a rule or "inserted". A `KeyConflict` reports this.
    """

    program: Program
    rows: dict[str, dict[Key, PlainRow]]
    origins: dict[str, dict[Key, str]]

    @classmethod
    def empty(cls, program: Program) -> Facts:
        """Return facts in which every collection is empty."""
        names = [collection.name for collection in program.collections]
        return cls(program, {name: {} for name in names}, {name: {} for name in names})

    def tables(self) -> Facts:
        """Return a copy that has the rows of the tables. All other collections are empty in the copy."""
        copy = Facts.empty(self.program)
        for collection in self.program.collections:
            if collection.kind == "table":
                copy.rows[collection.name].update(self.rows[collection.name])
                copy.origins[collection.name].update(self.origins[collection.name])
        return copy

    def insert(self, name: str, row: PlainRow, origin: str) -> bool:
        """Insert a row into a collection, and return whether that changed the collection.

        The key may already have a different row. If the collection has lattice columns, the two rows merge.
        Without lattice columns, this method raises KeyConflict.
        """
        schema = self.program.by_name[name].schema
        key = schema.key_of(row)
        existing = self.rows[name].get(key)
        if existing is not None and schema.lattices:
            merged = schema.merged(name, existing, row)
            self.put(name, key, merged, origin)
            return merged != existing
        if existing is not None and existing != row:
            raise _conflict(schema, name, (existing, row), (self.origins[name][key], origin))
        if existing is None:
            self.put(name, key, row, origin)
        return existing is None

    def put(self, name: str, key: Key, row: PlainRow | None, origin: str) -> None:
        """Set the row of a key, replacing any old row. If `row` is None, delete the key."""
        if row is None:
            self.rows[name].pop(key, None)
            self.origins[name].pop(key, None)
        else:
            self.rows[name][key] = row
            self.origins[name][key] = origin


@frozen
class Pending:
    """The changes that `<+`, `<-` and `<+-` have requested for one collection in the next tick.

    Attributes:
        places: for each key, the row to insert, the rule that derived it, and whether it is an upsert.
        deletes: pairs of a key and the row to delete. If the row is None, any row with that key is deleted.
    """

    places: dict[Key, tuple[PlainRow, str, bool]] = field(factory=dict)
    deletes: list[tuple[Key, PlainRow | None]] = field(factory=list)


@frozen
class State:
    """Everything that one tick leaves for the next.

    Attributes:
        facts: all rows at the end of the tick.
        standing: the part of `facts` that is derived only from the tables.
        sent: for each channel, the standing rows of its `<~` rules. These have been sent, and are not sent again.
        pending: the pending changes, by collection.
        stored: the contents of the durable tables in the store, with the pending changes already applied.
        first: whether the next tick is the first.
    """

    facts: Facts
    standing: Facts
    sent: Mapping[str, Rows]
    pending: Mapping[str, Pending]
    stored: Mapping[str, Mapping[Key, PlainRow]]
    first: bool


class Naive:
    """The reference implementation of the `Evaluator` protocol. A successful tick replaces its `State` with a new one."""

    def __init__(self, program: Program, environment: Environment) -> None:
        self.program = program
        self.environment = environment
        self.on_violation: Callable[[InvariantViolation], None] | None = None
        self._queries = {id(rule): NestedLoopQuery(rule, program, environment) for rule in program.rules}
        self._row_checks = {
            id(rule): [RequiredRowsCheck(rule, requirement, program, environment) for requirement in rule.requirement.in_force()]
            for rule in program.rules
            if rule.requirement
        }
        self._strata = strata(program)
        self._exact_tables = exact_tables(program)
        self._staged: frozenset[str] = frozenset()  # the collections that have received transient rows from outside
        self._tally: RuleTally | None = None
        self._guarded: GuardedRules | None = None  # the rules that each tick runs ahead
        self._standing_rules = self._find_standing_rules()
        no_facts = Facts.empty(program)
        stored: dict[str, dict[Key, PlainRow]] = {collection.name: {} for collection in program.collections if collection.durable}
        self._state = State(no_facts, no_facts, {}, {}, stored, True)

    def look_ahead(self, is_on: bool) -> None:
        """Say whether a tick also fails if a rule of the user would fail on the state that it leaves."""
        self._guarded = guarded_rules(self.program) if is_on else None

    def restore(self, tables: Mapping[str, list[PlainRow]]) -> None:
        """Load the stored rows of durable tables. Call this before the first tick."""
        facts = self._state.facts.tables()
        for name, rows in tables.items():
            for row in rows:
                facts.insert(name, row, "restored")
        self._state = evolve(self._state, facts=facts, stored={name: dict(facts.rows[name]) for name in self._state.stored})

    def read(self, collection: str) -> dict[Key, PlainRow]:
        """Return the rows of a collection at the end of the last tick, by key."""
        return self._state.facts.rows[collection]

    def internals(self) -> EvaluatorInternals:
        """Return the internal state that `explain` describes."""
        from bloompy.engine.explain.explanation_builder import naive_internals  # imported late, because few programs need it

        return naive_internals(self.program, self.environment.parameters, self.environment.debug, self.read)

    def tally(self) -> RuleTally:
        """Return the counters of how many new rows each rule has derived. Counting begins with the first call."""
        self._tally = self._tally or RuleTally(self.program)
        return self._tally

    def pending(self) -> bool:
        """Return whether the `<+`, `<-` and `<+-` of the last tick will change something in the next tick."""
        return any(not self._is_table(name) or self._will_change(name, pending) for name, pending in self._state.pending.items())

    def _will_change(self, table: str, pending: Pending) -> bool:
        """Return whether pending changes will change a table."""
        rows = self.read(table)
        next_rows = self._table_after(table, self._state.facts, pending, {})
        return next_rows != rows or (table in self._exact_tables and not all(are_alike(row, next_rows[key]) for key, row in rows.items()))

    def pending_collections(self) -> list[str]:
        """Return the collections that the `<+`, `<-` and `<+-` of the last tick will change in the next tick."""
        return [name for name, changes in self.waiting().items() if any(change.after != change.held for change in changes.values())]

    def waiting(self) -> dict[str, dict[Key, PendingKeyChange]]:
        """Return the changes that `<+`, `<-` and `<+-` requested in the last tick, by collection and key."""
        return {name: self._describe_pending(name, pending) for name, pending in self._state.pending.items()}

    def _describe_pending(self, name: str, pending: Pending) -> dict[Key, PendingKeyChange]:
        """Describe the pending changes of one collection, key by key."""
        # Only a table keeps its rows for the next tick.
        rows_now = self.read(name) if self._is_table(name) else {}
        if rows_now:
            rows_after = self._table_after(name, self._state.facts, pending, {})
        else:
            rows_after = {key: row for key, (row, _, _) in pending.places.items()}
        changes = {}
        for key in dict.fromkeys([*pending.places, *(key for key, _ in pending.deletes)]):
            row, _, upsert = pending.places.get(key, (None, "", False))
            deletes = [deleted_row for deleted_key, deleted_row in pending.deletes if deleted_key == key]
            # None stands for a delete by key, which makes all other deletes of that key redundant.
            deleted = None if None in deletes else frozenset(deleted_row for deleted_row in deletes if deleted_row is not None)
            changes[key] = PendingKeyChange(row, upsert, deleted, rows_now.get(key), rows_after.get(key))
        return changes

    def tick(self, batch: TickBatch, commit: Commit | None = None) -> Tick:
        """Run one tick as a transaction, and pass the changes of durable tables to `commit`. If anything raises, the tick has no effect."""
        before = self._staged, self._standing_rules, self._state
        try:
            self._note_staged(batch)
            return self._evaluate(batch, commit)
        except BaseException:
            self._staged, self._standing_rules, self._state = before
            raise

    def _evaluate(self, batch: TickBatch, commit: Commit | None) -> Tick:
        """Compute the tick, commit it, and replace the state."""
        # (a) Apply the input to a copy of the tables.
        facts = self._initial_facts(batch)

        # (b) Apply the `<=` rules until they derive no new rows. Only then is it certain that a row is missing.
        self._derive_all(self._active_rules(), facts, batch)
        for rule in self._active_rules():
            for row_check in self._row_checks.get(id(rule), ()):
                row_check.check_statement(facts.rows, batch)

        # (c) Evaluate the invariants, and the right sides of `<+`, `<-`, `<+-` and `<~`.
        right_sides = {id(rule): self._rows(rule, facts, batch) for rule in self._active_rules() if self._is_right_side(rule)}
        self._check_invariants(right_sides)
        pending = self._gather_pending(right_sides)
        # Apply the pending changes to copies now, so that their conflicts are raised in this tick instead of the next.
        next_tables = {name: self._table_after(name, facts, changes, {}) for name, changes in pending.items() if self._is_table(name)}
        standing = self._standing_model(facts, batch)
        standing_sends = {name: self._standing_sends(name, standing, batch) for name in self._channels()}
        messages = {name: self._messages(name, right_sides, standing_sends[name], standing, batch) for name in self._channels()}

        # (d) Compare the new state with the old one, and commit.
        stored = {name: next_tables.get(name, facts.rows[name]) for name in self._state.stored}
        new_state = State(facts, standing, standing_sends, pending, stored, False)
        if self._guarded is not None:
            self._check_next_state(self._guarded, new_state, batch)
        durable = self._durable_changes(new_state)
        tick = self._report(batch, new_state, messages)
        counts = self._count_new_rows(facts, batch) if self._tally else {}
        if commit is not None and not durable.empty:
            commit(durable)
        # The state changes only now, after everything that can fail.
        self._state = new_state
        if self._tally:
            for number, new_rows in counts.items():
                self._tally.running_counts[number] += new_rows
            self._tally.commit()
        return tick

    # -- looking ahead

    def _check_next_state(self, guarded: GuardedRules, new_state: State, batch: TickBatch) -> None:
        """Raise the error of a guarded rule in the ticks without input that would follow, if this tick has changed what they read."""
        tables = self._next_tables(guarded, new_state)
        carried = {name: pending for name, pending in new_state.pending.items() if name in guarded.scratches}
        commit = partial(check_storable, guarded, self.environment)

        def run_ahead(batch: TickBatch, most_ticks: int, pause_s: float) -> None:
            scout = Naive(guarded.program, self.environment)
            scout.on_violation = None if self.on_violation is None else lambda violation: None
            scout.restore({name: list(rows.values()) for name, rows in tables.items()})
            scout._state = evolve(scout._state, pending=carried)
            for ahead in range(1, most_ticks + 1):
                has_scratch_rows = not guarded.tables.issuperset(scout._state.pending)
                scout.tick(TickBatch(batch.step + ahead, batch.now + ahead * pause_s, batch.rand), commit)
                if not (scout.pending() or has_scratch_rows):
                    break

        if carried or tables != self._next_tables(guarded, self._state):
            try_idle_ticks(guarded, batch, run_ahead)

    def _next_tables(self, guarded: GuardedRules, state: State) -> dict[str, dict[Key, PlainRow]]:
        """Return the guarded tables of a state, after its pending changes."""
        return {name: self._table_after(name, state.facts, state.pending.get(name, Pending()), {}) for name in guarded.tables}

    # -- counting the new rows of each rule

    def dry_run(self, batch: TickBatch, left_out: Set[int]) -> RuleCounts:
        """Return the totals that the tally would have after this tick, if some rules were disabled.

        `left_out` holds the positions of those rules.

        The tick is not committed. See `bloompy.engine.evaluator_protocols.TallyEvaluator`.
        """
        before = self._staged, self._standing_rules, self._state
        try:
            self._note_staged(batch)
            facts = self._initial_facts(batch)
            omitted = {id(self.program.rules[number]) for number in left_out}
            self._derive_all([rule for rule in self._active_rules() if id(rule) not in omitted], facts, batch)
            counts = self._count_new_rows(facts, batch, left_out)
        finally:
            self._staged, self._standing_rules, self._state = before
        totals = self.tally().committed
        return totals | {number: totals.get(number, 0) + new_rows for number, new_rows in counts.items()}

    def _count_new_rows(self, facts: Facts, batch: TickBatch, left_out: Set[int] = frozenset()) -> dict[int, int]:
        """Return how many new rows each rule derives from `facts`, by the position of the rule.

        A row is new unless it is part of the tick's input, or was already standing. If several `<=` rules derive the same row,
        only the first of those rules gets the credit.
        """
        old_rows = {name: set(rows.values()) for name, rows in self._initial_facts(batch).rows.items()}
        for name, rows in self._state.standing.rows.items():
            old_rows[name].update(() if self._is_table(name) else rows.values())
        counts = {}
        for number, rule in enumerate(self.program.rules):
            if number not in left_out and (rule.kind != "bootstrap" or self._state.first):
                old = self._previous_right_side(rule, batch) if self._is_right_side(rule) else old_rows[rule.head]
                if new := set(self._rows(rule, facts, batch)) - old:
                    counts[number] = len(new)
                    old |= new  # This changes the set in `old_rows`, so later rules do not count these rows again.
        return counts

    def _previous_right_side(self, rule: Rule, batch: TickBatch) -> set[PlainRow]:
        """Return the standing rows that the right side of a rule had in the previous tick."""
        if not self._state.first and any(rule is standing_rule for standing_rule in self._standing_rules):
            # A function or constant in the rule may have changed since the last tick. The rule may then raise an error on the old rows.
            with suppress(Exception):
                return set(self._rows(rule, self._state.standing, batch))
        return set()

    # -- (a) the input of the tick

    def _initial_facts(self, batch: TickBatch) -> Facts:
        """Return the facts with which a tick starts: the tables after their staged and pending changes, and the transient input."""
        facts = self._state.facts.tables()
        for collection in self.program.collections:
            name = collection.name
            pending = self._state.pending.get(name, Pending())
            if collection.kind == "table":
                rows = self._table_after(name, facts, pending, batch.changes.get(name, {}))
                # Write only the keys that change, so that all other rows keep their origins.
                for key in {**facts.rows[name], **rows}:
                    old_row = facts.rows[name].get(key)
                    if old_row != rows.get(key) or (name in self._exact_tables and not are_alike(old_row, rows[key])):
                        _, origin, _ = pending.places.get(key, (None, "inserted", False))
                        facts.put(name, key, rows.get(key), origin)
            else:
                for row, origin, _ in pending.places.values():
                    facts.insert(name, row, origin)
                for row in batch.events.get(name, ()):
                    facts.insert(name, row, "inserted")
        return facts

    def _table_after(self, name: str, facts: Facts, pending: Pending, changes: Mapping[Key, KeyChange]) -> dict[Key, PlainRow]:
        """Return the rows of a table after its pending changes and the staged `changes`. `facts` stays unchanged.

        Pending deletes apply first, then the staged operations, then pending inserts and upserts.
        So if a staged change and a pending change meet at one key, an insert or upsert always wins over a delete.

        Raises:
            KeyConflict: a key would get two different rows.
        """
        schema = self.program.by_name[name].schema
        pending = _without_expired(pending, facts.rows[name], changes)
        if schema.lattices:
            return _lattice_table_after(schema, name, facts.rows[name], pending, changes)
        rows = dict(facts.rows[name])
        origins = facts.origins[name]
        for key, row in pending.deletes:
            if key in rows and (row is None or row == rows[key]):
                del rows[key]
        is_staged = {}  # for each key with staged operations, whether one of them inserted its row
        for key, change in changes.items():
            old_origin = origins.get(key, "inserted")
            existing, is_staged[key] = change.fold(rows.get(key), partial(_insert_conflict, schema, name, old_origin))
            if existing is None:
                rows.pop(key, None)
            else:
                rows[key] = existing
        for key, (row, origin, upsert) in pending.places.items():
            existing = rows.get(key)
            # A pending upsert may replace an old row, but not a row that a caller has staged for the same tick.
            if existing is not None and existing != row and (is_staged.get(key) or not upsert):
                old_origin = "inserted" if is_staged.get(key) else origins[key]
                raise _conflict(schema, name, (existing, row), (old_origin, origin))
            if existing != row or (upsert and name in self._exact_tables):
                rows[key] = row
        return rows

    # -- (b) the least fixpoint

    def _active_rules(self) -> list[Rule]:
        """Return the rules that apply in this tick. Bootstrap rules apply only in the first tick."""
        return [rule for rule in self.program.rules if rule.kind != "bootstrap" or self._state.first]

    def _derive_all(self, rules: Iterable[Rule], facts: Facts, batch: TickBatch) -> None:
        """Run these rules, and add all derived rows to `facts`. The strata run one after the other, each to its fixpoint.

        Rules that derive nothing within the tick, such as `<+` rules, are in no stratum, and so are ignored here.
        """
        chosen = {id(rule) for rule in rules}
        for stratum in self._strata:
            stratum_rules = [rule for rule in stratum if id(rule) in chosen]
            heads = {rule.head for rule in stratum_rules}
            # Without recursion, one round is enough. More would never end for values that equal only themselves, such as t-strings.
            is_recursive = any(read.collection in heads for rule in stratum_rules for read in references(rule, {}))
            rounds = 0
            next_check = endless_recursion_check.FIRST
            while sum(self._derive(rule, facts, batch) for rule in stratum_rules) > 0 and is_recursive:
                rounds += 1
                # From time to time, check that the recursion can still end. If it cannot, the check raises EndlessRecursion.
                if rounds > next_check:
                    next_check = endless_recursion_check.check_rows_can_end(
                        rounds, stratum_rules, self.program.schemas, facts.rows.__getitem__
                    )

    def _derive(self, rule: Rule, facts: Facts, batch: TickBatch) -> int:
        """Apply a rule once, add its rows to `facts`, and return how many of them changed the facts."""
        rows = self._rows(rule, facts, batch)
        # Merge the rows of each key in one step. Merging them one by one would copy a growing set each time.
        if self.program.schemas[rule.head].lattices:
            rows = _merged_by_key(self.program.schemas[rule.head], rule, rows)
        place = rule.place
        return sum(facts.insert(rule.head, row, place) for row in rows)

    def _rows(self, rule: Rule, facts: Facts, batch: TickBatch) -> list[PlainRow]:
        """Return the distinct rows that a rule derives from `facts`. Raise RowError for a row that its collection rejects."""
        rows = self._queries[id(rule)].rows(facts.rows, batch)
        # The rows of an invariant and the keys of a `<-` are not rows of a collection, so there is no schema to check.
        if rule.kind == "invariant" or rule.by_key:
            return list(dict.fromkeys(rows))
        collection = self.program.by_name[rule.head]
        try:
            return list(dict.fromkeys(self._checked(collection, row) for row in rows))
        except RowError as error:
            error.add_note(f"in rule {rule.place}")
            raise

    def _checked(self, collection: Collection, row: PlainRow) -> PlainRow:
        """Check a derived row, and return it in the form in which its collection holds it.

        Types are checked only for rows that are stored or sent, or may need a dict frozen. With `debug`, they are checked for all rows.
        A NaN in a key is always an error.
        """
        if self.environment.debug or collection.checks_derived_rows or collection.kind in EVENTS:
            row = collection.schema.check(collection.name, row)
            if collection.name in self.environment.message_checks:
                self.environment.message_checks[collection.name](row)
            return row
        if collection.schema.lattices:
            row = collection.schema.lifted(collection.name, row)
        for i in collection.schema.key_indexes:
            if isinstance(row[i], float) and math.isnan(row[i]):
                return collection.schema.check(collection.name, row)  # This raises a detailed error.
        return row

    # -- (c) invariants, and the right sides of `<+`, `<-`, `<+-` and `<~`

    @staticmethod
    def _is_right_side(rule: Rule) -> bool:
        """Return whether a rule is evaluated only after the fixpoint.

        This is true of invariants and of `<+`, `<-`, `<+-` and `<~`, because no rule can read their rows in the same tick.
        """
        return rule.kind == "invariant" or rule.operator in ("<+", "<-", "<+-", "<~")

    def _check_invariants(self, right_sides: Mapping[int, list[PlainRow]]) -> None:
        """Raise or report an `InvariantViolation` for each invariant that has rows. `right_sides` has the rows by the id of the rule."""
        for rule in self.program.rules:
            if rule.kind == "invariant" and right_sides[id(rule)]:
                make = shown_schema(rule.query).row.make
                violation = InvariantViolation(rule.place, [make(row) for row in right_sides[id(rule)]])
                if self.on_violation is None:
                    raise violation
                self.on_violation(violation)

    def _gather_pending(self, right_sides: Mapping[int, list[PlainRow]]) -> dict[str, Pending]:
        """Return the pending changes for the next tick, by collection. Raise KeyConflict if rules give one key two different rows."""
        pending: dict[str, Pending] = {}
        for rule in self._active_rules():
            if rule.kind == "invariant" or rule.operator not in ("<+", "<-", "<+-"):
                continue
            schema = self.program.by_name[rule.head].schema
            changes = pending.setdefault(rule.head, Pending())
            rows = right_sides[id(rule)]
            if schema.lattices and rule.operator != "<-":
                rows = _merged_by_key(schema, rule, rows)
            for row in rows:
                if rule.operator == "<-":
                    if rule.by_key:  # The row has only the key columns. A key of one column is a bare value.
                        changes.deletes.append((row[0] if len(row) == 1 else row, None))
                    else:
                        changes.deletes.append((schema.key_of(row), row))
                    continue
                key = schema.key_of(row)
                placed, origin, upsert = changes.places.get(key, (row, rule.place, False))
                if schema.lattices:
                    placed = schema.merged(rule.head, placed, row)
                elif placed != row:
                    raise _conflict(schema, rule.head, (placed, row), (origin, rule.place))
                changes.places[key] = (placed, origin, upsert or rule.operator == "<+-")
        return {name: changes for name, changes in pending.items() if changes.places or changes.deletes}

    # -- standing and transient rows

    def _note_staged(self, batch: TickBatch) -> None:
        """Decide again which rules are standing, if a collection has just received its first transient rows from outside.

        From then on, that collection may have transient rows, so some rules that read it no longer count as standing.
        """
        new_collections = [name for name in batch.events if name not in self._staged]
        if new_collections:
            can_recompute = not self._state.first and self._standing_is_reproducible(batch)
            self._staged = self._staged.union(new_collections)
            self._standing_rules = self._find_standing_rules()
            # The tick compares its standing rows with those of the previous tick. Both must come from the same classification.
            if can_recompute:
                self._state = self._with_standing_recomputed(batch)

    def _standing_is_reproducible(self, batch: TickBatch) -> bool:
        """Return whether the rules still derive the same standing rows from the last tick's tables.

        If they do not, a function or constant that they use has changed. In that case the old standing rows cannot be recomputed, so the
        caller must keep them.
        """
        try:
            recomputed = self._with_standing_recomputed(batch)
        except Exception:  # If the error persists, the tick itself will raise it.
            return False
        return recomputed.standing.rows == self._state.standing.rows and recomputed.sent == self._state.sent

    def _with_standing_recomputed(self, batch: TickBatch) -> State:
        """Return the state of the last tick, with its standing rows recomputed from its tables."""
        standing = self._standing_model(self._state.facts, batch)
        sent = {name: self._standing_sends(name, standing, batch) for name in self._channels()}
        return evolve(self._state, standing=standing, sent=sent)

    def _find_standing_rules(self) -> list[Rule]:
        """Return the rules that can derive standing rows.

        A collection may have transient rows, standing rows, or both. A rule derives only transient rows if one of these is true:

        - It is a bootstrap rule, or reads `self.now`, `self.step` or `self.rand`.
        - It reads a collection that has only transient rows.
        - It has a non-monotonic read, such as a negation, of a collection that may have transient rows.
        """
        rules = [rule for rule in self.program.rules if rule.operator in ("<=", "=") and rule.head]
        filled_by_rules = {rule.head for rule in rules}
        filled_next_tick = {rule.head for rule in self.program.rules if rule.operator == "<+"}
        tables = {collection.name for collection in self.program.collections if collection.kind == "table"}
        inputs = {
            collection.name
            for collection in self.program.collections
            if collection.kind in EVENTS or collection.name not in filled_by_rules
        }
        # The collections that may have transient rows, and those that may have standing rows. Both sets grow below.
        transient = (inputs | filled_next_tick | self._staged) - tables
        standing = set(tables)

        def depends_on_tick(rule: Rule) -> bool:
            return rule.kind == "bootstrap" or reads_tick(rule)

        def may_be_transient(rule: Rule) -> bool:
            return depends_on_tick(rule) or any(read.collection in transient for read in references(rule, self.program.schemas))

        def may_stand(rule: Rule) -> bool:
            return not depends_on_tick(rule) and all(
                read.collection not in transient or (read.monotone and read.collection in standing)
                for read in references(rule, self.program.schemas)
            )

        # `may_stand` needs the complete set `transient`, so the order of these two calls matters.
        _add_heads_until_fixpoint(transient, rules, may_be_transient, tables)
        _add_heads_until_fixpoint(standing, rules, may_stand, tables)
        return [rule for rule in self.program.rules if may_stand(rule)]

    def _standing_model(self, facts: Facts, batch: TickBatch) -> Facts:
        """Return the facts that can be derived using only the tables in `facts`.

        This computes a second fixpoint, with only the standing rules.
        """
        model = facts.tables()
        self._derive_all(self._standing_rules, model, batch)
        return model

    # -- sending with `<~`

    def _channels(self) -> Iterable[str]:
        """Return the names of the collections on which rules send."""
        return dict.fromkeys(rule.head for rule in self.program.rules if rule.operator == "<~" and rule.kind != "invariant")

    def _senders(self, channel: str) -> list[Rule]:
        """Return the rules that send on a channel in this tick."""
        return [rule for rule in self._active_rules() if rule.operator == "<~" and rule.head == channel]

    def _standing_sends(self, channel: str, standing: Facts, batch: TickBatch) -> Rows:
        """Return the rows that the rules derive for a channel from the `standing` facts alone."""
        standing_ids = {id(rule) for rule in self._standing_rules}
        return {row: None for rule in self._senders(channel) if id(rule) in standing_ids for row in self._rows(rule, standing, batch)}

    def _messages(
        self, channel: str, right_sides: Mapping[int, list[PlainRow]], standing_sends: Rows, standing: Facts, batch: TickBatch
    ) -> Rows:
        """Return the messages that this tick sends on a channel.

        A standing row is sent only if it was not standing in the previous tick. A transient row is sent in every tick that derives it.
        """
        standing_ids = {id(rule) for rule in self._standing_rules}
        rows = {row: None for row in standing_sends if row not in self._state.sent.get(channel, {})}
        for rule in self._senders(channel):
            standing_rows = dict.fromkeys(self._rows(rule, standing, batch)) if id(rule) in standing_ids else {}
            rows.update((row, None) for row in right_sides[id(rule)] if row not in standing_rows)
        return rows

    # -- (d) the changes to store and to report

    def _durable_changes(self, new_state: State) -> DurableChanges:
        """Return the difference between the durable tables in the store and those in the new state."""
        deleted: dict[str, list[Key]] = {}
        upserted: dict[str, list[PlainRow]] = {}
        for name, old in self._state.stored.items():
            new = new_state.stored[name]
            if deleted_keys := [key for key in old if key not in new]:
                deleted[name] = deleted_keys
            is_exact = name in self._exact_tables
            if changed_rows := [row for key, row in new.items() if old.get(key) != row or (is_exact and not are_alike(old[key], row))]:
                upserted[name] = changed_rows
        return DurableChanges(deleted, upserted)

    def _report(self, batch: TickBatch, new_state: State, sends: Mapping[str, Rows]) -> Tick:
        """Return the `Tick` that describes the step from the current state to the new state."""
        inserted: dict[str, list[PlainRow]] = {}
        deleted: dict[str, list[PlainRow]] = {}
        for name, rows in new_state.facts.rows.items():
            old_rows = self._state.facts.rows[name]
            standing_now = new_state.standing.rows[name]
            standing_before = self._previous_standing(name)
            # Every row counts as inserted, unless it is standing both now and in the previous tick.
            if appeared := [row for key, row in rows.items() if standing_now.get(key) != row or standing_before.get(key) != row]:
                inserted[name] = appeared
            if disappeared := [row for key, row in old_rows.items() if rows.get(key) != row]:
                deleted[name] = disappeared
        sent = {name: list(rows) for name, rows in sends.items() if rows}
        return Tick(batch.step, batch.now, sent, lambda: (inserted, deleted))

    def _previous_standing(self, name: str) -> Mapping[Key, PlainRow]:
        """Return the standing rows that a collection had in the previous tick."""
        return (self._state.facts if self._is_table(name) else self._state.standing).rows[name]

    def _is_table(self, name: str) -> bool:
        return self.program.by_name[name].kind == "table"


def _add_heads_until_fixpoint(names: set[str], rules: Iterable[Rule], test: Any, tables: set[str]) -> None:
    """Add the head of each rule that passes `test` to `names`, and repeat until no name is added.

    The test may read `names`, so each round can make more rules pass. Tables are never added: their rows are always standing.
    """
    changed = True
    while changed:
        new_names = {rule.head for rule in rules if rule.head not in names and rule.head not in tables and test(rule)}
        names |= new_names
        changed = bool(new_names)


def _merged_by_key(schema: Schema, rule: Rule, rows: Iterable[PlainRow]) -> list[PlainRow]:
    """Merge the rows that have the same key, and return one row for each key. The schema must have lattice columns."""
    groups: dict[Key, list[PlainRow]] = {}
    for row in rows:
        groups.setdefault(schema.key_of(row), []).append(row)
    return [schema.merged_all(rule.head, group) for group in groups.values()]


def _without_expired(pending: Pending, table: Mapping[Key, PlainRow], changes: Mapping[Key, KeyChange]) -> Pending:
    """Return the pending changes, minus the inserts of expiring rows.

    Rows expire only from soft tables (tables with a `ttl_s`). An insert is dropped if `table` already has the same row, and that row
    expires in this tick.
    """
    if not any(isinstance(change, Expiry) for change in changes.values()):
        return pending
    places = {}
    for key, (row, origin, upsert) in pending.places.items():
        change = changes.get(key)
        if not (isinstance(change, Expiry) and change.overrides(table.get(key), row)):
            places[key] = (row, origin, upsert)
    return Pending(places, pending.deletes)


def _lattice_table_after(
    schema: Schema, name: str, table: Mapping[Key, PlainRow], pending: Pending, changes: Mapping[Key, KeyChange]
) -> dict[Key, PlainRow]:
    """Return the rows of a table with lattice columns after its pending changes and the staged `changes`.

    Nothing conflicts here, because rows with the same key merge. A `<+-` drops the old row, but still merges with staged rows.
    """
    rows = dict(table)
    merge = partial(schema.merged, name)
    for key, row in pending.deletes:
        if key in rows and (row is None or row == rows[key]):
            del rows[key]
    for key, (_, _, upsert) in pending.places.items():
        if upsert:
            rows.pop(key, None)
    for key, change in changes.items():
        staged_row = change.merge(rows.get(key), partial(schema.merged_all, name))
        if staged_row is None:
            rows.pop(key, None)
        else:
            rows[key] = staged_row
    for key, (row, _, _) in pending.places.items():
        rows[key] = merge(rows[key], row) if key in rows else row
    return rows


def _conflict(schema: Schema, name: str, rows: tuple[PlainRow, PlainRow], origins: tuple[str, str]) -> KeyConflict:
    return KeyConflict(name, [schema.row.make(row) for row in rows], origins)


def _insert_conflict(schema: Schema, name: str, origin: str, held: PlainRow, row: PlainRow) -> KeyConflict:
    """Return the error for a staged insert of `row` that conflicts with the existing row `held`. `origin` says where `held` came from."""
    return _conflict(schema, name, (held, row), (origin, "inserted"))
