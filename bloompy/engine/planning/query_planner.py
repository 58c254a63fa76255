"""The query planner: chooses the join order, the index for each relation, and the point at which each condition is tested.

A plan is a list of steps, and each step runs inside the loops of the steps before it. A *binding* is one combination of rows that the
steps have chosen so far. A plan may begin with a *driver*: a scan that gets only the rows that have changed. Take this query:

    (… for i in self.item for o in self.owner if o.group == i.group if i.price > 10)

Suppose that `item` is the driver, and that `price` is known to be a number. Then the plan is:

    ```
    Drive(i in item), Test(i.price > 10), Find(o in owner, key=i.group)
    ```

The planner is greedy: it always takes the step that should find the fewest rows. It uses equalities for lookups by key or by index.

A condition is tested as soon as its variables are bound, with one exception. A condition that could raise waits for all conditions that
the user wrote before it. So in `if x.n != 0 if 10 / x.n > 1`, the first condition protects the second in every join order.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, NamedTuple

from attrs import evolve, field, frozen

from bloompy.engine.planning.rule_lowering import DeclaredRelation, LoweredProgram
from bloompy.engine.planning.timeout_conditions import Deadline, deadline_of, of_row
from bloompy.engine.planning.type_inference import TypeScope, column_types, equals_itself, infer_type
from bloompy.engine.rows.relation import Relation, RelationKind
from bloompy.engine.rows.selectivity_estimate import positions, rows_per_value
from bloompy.language.ir.equality_condition_classes import column_of, compared_column
from bloompy.language.ir.nodes import Clause, Condition, Exists, Expression, Iterate, Lookup, Python, Scan
from bloompy.language.ir.walk import free_names, target_names, walk

type Sizes = Callable[[str, tuple[int, ...]], float]
"""Takes a relation and some of its columns, and estimates how many rows a lookup by these columns finds.

With no columns, it estimates the size of the whole relation.
"""


@frozen
class Drive:
    """A step that loops over the driver's rows, which the caller supplies."""

    scan: Scan


@frozen
class ScanAll:
    """A step that loops over all rows of a relation.

    `deadline` describes a timeout condition, which lets the step skip rows that have not timed out.
    """

    scan: Scan
    deadline: Deadline | None = None


@frozen
class Find:
    """A step that looks up one row by its key, and continues if the row exists. `key` has one expression for each key column."""

    scan: Scan
    key: tuple[Expression, ...]


@frozen
class Probe:
    """A step that uses an index to loop over the rows whose `columns` equal `values`."""

    scan: Scan
    columns: tuple[int, ...]
    values: tuple[Expression, ...]


@frozen
class Flatten:
    """A step that loops over the items of a Python value: a flat map."""

    iterate: Iterate


@frozen
class Test:
    """A step that continues only if a condition holds."""

    condition: Condition


Step = Drive | ScanAll | Find | Probe | Flatten | Test


def clause_of(step: Step) -> Clause:
    """Return the clause that a step carries out."""
    if isinstance(step, Flatten):
        return step.iterate
    return step.condition if isinstance(step, Test) else step.scan


def repeats_probe(step: Step, loop: Probe | ScanAll) -> bool:
    """Return whether a step only repeats an equality of a probe, in case of NaN. Its result is the same for all rows of a bucket."""
    return isinstance(loop, Probe) and compared_column(clause_of(step), loop.scan) in [*zip(loop.columns, loop.values, strict=True)]


def expressions_of_step(step: Step) -> tuple[Expression, ...]:
    """Return the expressions that a step evaluates."""
    match step:
        case Find(_, key):
            return key
        case Probe(_, _, values):
            return values
        case Flatten(iterate):
            return (iterate.source,)
        case Test(condition):
            return (condition.test,)
    return ()


class MeasuredSizes:
    """An implementation of `Sizes` that measures the relations of an instance.

    Each size is measured at the first request and then cached, so planning a query again gives the same plan.
    Sizes are rounded to powers of two. The rounded size is precise enough for a plan, and lets instances of similar size share their plans.

    Args:
        relations: the relations to measure, by name.
        known: sizes that were measured earlier, by relation and columns.
    """

    def __init__(self, relations: Mapping[str, Relation], known: Mapping[tuple[str, tuple[int, ...]], float] | None = None) -> None:
        self._relations = relations
        self._cache = dict(known or {})

    def __call__(self, relation: str, columns: tuple[int, ...]) -> float:
        size = self._cache.get((relation, columns))
        if size is None:
            size = self._cache[relation, columns] = _power_of_two(_rows_per_lookup(self._relations[relation], columns))
        return size

    def forget(self) -> None:
        """Clear the cache, so that the next request measures again."""
        self._cache.clear()

    def copy(self) -> MeasuredSizes:
        """Return a copy with its own cache. Requests to the copy do not affect later plans."""
        return MeasuredSizes(self._relations, self._cache)


_MIN_SAMPLED_ROWS = 32
"""The planner does not sample a relation with fewer rows than this. A smaller sample would be a poor predictor of future rows."""


def _rows_per_lookup(relation: Relation, columns: tuple[int, ...]) -> float:
    """Estimate how many rows a lookup by `columns` finds: from the index if it exists, otherwise from a sample.

    Without columns, return the size of the relation. Return 0 if the relation is too small to sample.
    """
    size = relation.size
    if not columns:
        return size
    if index := relation.indexes.get(columns):
        return size / len(index)
    return rows_per_value(relation.rows_at(positions(size)), columns, size) if size >= _MIN_SAMPLED_ROWS else 0.0


def _power_of_two(size: float) -> float:
    """Round a size to the nearest power of two. Zero stays zero."""
    return 2.0 ** round(math.log2(size)) if size else 0.0


@frozen
class Layouts:
    """Everything that the planner knows about a program.

    Attributes:
        relations: the schema and the kind of each relation, by name.
        scope: the types of the columns, and the values of the params.
        sizes: estimates the sizes of relations. By default, all relations of the same kind count as equally large.
    """

    relations: Mapping[str, DeclaredRelation]
    scope: TypeScope
    sizes: Sizes = field(default=lambda relation, columns: 0.0)

    def is_loop(self, step: Step) -> bool:
        """Return whether a step reads a relation in which it can find several rows."""
        return isinstance(step, Probe | ScanAll) and bool(self.relations[step.scan.collection].schema.key_indexes)

    def for_inspection(self) -> Layouts:
        """Return a copy of these layouts for inspecting plans, as `explain()` does.

        Sizes that are measured through the copy do not affect real plans.
        """
        return evolve(self, sizes=self.sizes.copy()) if isinstance(self.sizes, MeasuredSizes) else self


def layouts_of(lowered: LoweredProgram, parameters: Mapping[str, Any], sizes: Sizes | None = None) -> Layouts:
    """Infer the column types of a lowered program, and return its layouts.

    Args:
        lowered: the program.
        parameters: the values of the instance's params.
        sizes: estimates the sizes of relations.
    """
    scope = TypeScope(column_types(lowered, parameters), parameters=parameters)
    return Layouts(lowered.relations, scope) if sizes is None else Layouts(lowered.relations, scope, sizes)


def plan(
    body: Sequence[Clause],
    layouts: Layouts,
    driver: int | None = None,
    bound: frozenset[str] = frozenset(),
    *,
    around: Sequence[Clause] = (),
) -> list[Step]:
    """Return the steps that evaluate the body of a query.

    Args:
        body: the clauses, in the order in which the user wrote them.
        layouts: the relations, types and sizes of the program.
        driver: the position in `body` of the scan that gets only the changed rows. None evaluates the query in full.
        bound: the variables that already have values, such as those of the enclosing query when `body` belongs to `any(…)`.
        around: the clauses of the enclosing query, which give the types of the variables in `bound`.
    """
    planner = _Planner(body, layouts, bound, layouts.scope.within(around).within(body))
    if driver is not None:
        planner.take_driver(driver)
    while planner.unplaced:
        planner.take_next()
    planner.test_all()
    return planner.steps


class _Equality(NamedTuple):
    """A condition, read as `column == value`, that could serve as a lookup for one scan.

    Attributes:
        condition: the position of the condition in the body.
        column: the position of the column in the scanned relation.
        value: the expression to look up.
        needs: the variables that `value` uses.
        safe: True if evaluating `value` can never raise.
        exact: whether the lookup makes the test unnecessary. False if both sides may be NaN, because a dict can find a NaN that `==` would
            reject.
    """

    condition: int
    column: int
    value: Expression
    needs: frozenset[str]
    safe: bool
    exact: bool


class _Test(NamedTuple):
    """A condition that the planner has not placed yet.

    Attributes:
        position: where the condition is in the body.
        needs: the variables that the condition uses.
        safe: True if evaluating the condition can never raise.
        is_expensive: whether the condition is expensive, because it contains a subquery such as `any(…)`.
    """

    position: int
    condition: Condition
    needs: frozenset[str]
    safe: bool
    is_expensive: bool


class _ClauseScore(NamedTuple):
    """The cost of making a clause the next step.

    The planner first ranks clauses by their level, which is the kind of step they need (`_BY_KEY` to `_NOT_YET`).
    The score decides within a level, and the lowest score wins. Scores are compared field by field.

    Attributes:
        expected: the estimated number of bindings, assuming that small relations will grow.
        measured: how many rows the step finds now.
        position: where the clause is in the body. If the estimates are equal, the planner keeps the user's order.
    """

    expected: float
    measured: float
    position: int


_BY_KEY, _BY_INDEX, _EVENTS, _ITEMS, _ALL, _NOT_YET = range(6)
"""The levels of steps, from best to worst.

- `_BY_KEY` finds at most one row.
- `_BY_INDEX` finds rows through an index.
- `_EVENTS` reads all rows of a transient relation, which holds only rows of this tick.
- `_ITEMS` loops over a Python value.
- `_ALL` reads all rows of any other relation.
- `_NOT_YET` is a loop over a Python value that cannot be evaluated yet.
"""

# The planner assumes that relations have at least this many rows. A query is planned only once, and a small table may grow afterwards.
_TABLE_ROWS = 4096.0
_EVENT_ROWS = 16.0


class _Planner:
    """Builds the plan of one query, step by step.

    Call `take_driver` if there is a driver, then `take_next` until `unplaced` is empty, and then `test_all`. Clauses are identified by
    their position in the body.

    Attributes:
        steps: the plan so far.
        outer: for a subquery, the variables that it gets from the enclosing query.
        bound: the variables that have values after these steps.
        unplaced: the scans and flat maps that are not in the plan yet.
        tests: the conditions that are not in the plan yet.
        equalities: for each scan, the conditions that could serve as lookups.
        needs: for each flat map, the variables that its value uses.
        single: whether the steps so far yield at most one binding.
    """

    def __init__(self, body: Sequence[Clause], layouts: Layouts, bound: frozenset[str], scope: TypeScope) -> None:
        self.body = body
        self.layouts = layouts.relations
        self.scope = scope
        self.sizes = layouts.sizes
        names = bound | {name for clause in body for name in target_names(getattr(clause, "target", "_"))}
        self.unplaced = {i: clause for i, clause in enumerate(body) if not isinstance(clause, Condition)}
        self.tests = {i: self._test(i, clause, names) for i, clause in enumerate(body) if isinstance(clause, Condition)}
        self.equalities = {i: list(self._equalities(clause, names)) for i, clause in self.unplaced.items() if isinstance(clause, Scan)}
        self.needs = {i: free_names(clause.source).keys() & names for i, clause in self.unplaced.items() if isinstance(clause, Iterate)}
        self.outer = frozenset(bound)
        self.bound = frozenset(bound)
        self.steps: list[Step] = []
        self.single = True
        self.test_all(expensive=False)

    def take_driver(self, driver: int) -> None:
        """Begin the plan with a loop over the changed rows of the scan at position `driver`."""
        clause = self.body[driver]
        assert isinstance(clause, Scan)
        self._place(driver, Drive(clause))

    def take_next(self) -> None:
        """Add the next step to the plan.

        The next step is usually the scan or flat map that should yield the fewest bindings. If conditions with subqueries can be tested
        now, this call may add those instead.
        """
        levels = {i: self._level(i) for i in self.unplaced}
        level = min(levels.values())
        # Expensive conditions wait for all lookups by key, but come before any step that multiplies the bindings.
        if level > _BY_KEY and self.test_all():
            return  # An equality or a flat map may have been waiting for these tests. So the next call must compare the levels again.
        best = [i for i in levels if levels[i] == level]
        # With only one candidate, skip measuring sizes. A plan that depends on fewer sizes can be shared by more instances.
        position = min(best, key=self._score) if len(best) > 1 else best[0]
        clause = self.unplaced[position]
        if isinstance(clause, Iterate):
            self._place(position, Flatten(clause))
            return
        layout = self.layouts[clause.collection]
        if not layout.schema.key_indexes:
            # A relation without key columns has at most one row, so an index would cost more than it saves.
            self._place(position, ScanAll(clause))
            return
        # If several equalities fit one column, `reversed` lets the first one win.
        usable = {equality.column: equality for equality in reversed(self._usable_equalities(position, self.bound))}
        columns = self._key_or_index(clause, usable.keys())
        used = [usable[column] for column in columns]
        values = tuple(equality.value for equality in used)
        if used and columns == layout.schema.key_indexes:
            step: Step = Find(clause, values)
        elif layout.kind is RelationKind.TRANSIENT and self.single and not self._is_correlated(used):
            # Scan instead of using an index, which would be built in this tick and read only once.
            used = []
            step = ScanAll(clause)
        elif (deadline := self._deadline(clause, used)) is not None or not used:
            used = []
            step = ScanAll(clause, deadline)
        else:
            step = Probe(clause, columns, values)
        for equality in used:
            if equality.exact:
                self.tests.pop(equality.condition, None)
        self._place(position, step)

    def _is_correlated(self, equalities: Sequence[_Equality]) -> bool:
        """Return whether a subquery repeats this lookup for each binding of the enclosing query. Scans would then take quadratic time.

        A value that may raise does not count, because a scan of an empty relation does not evaluate it.
        """
        return any(equality.needs & self.outer for equality in equalities) and all(equality.safe for equality in equalities)

    def _deadline(self, scan: Scan, equalities: Sequence[_Equality]) -> Deadline | None:
        """Return a timeout condition that lets a scan skip the rows that have not timed out, or None.

        A timeout condition is one like `self.now - r.at > limit`. The result is always None for a transient relation, or if one of
        `equalities` joins the scan with other rows.
        """
        parameters = self.scope.parameters
        if self.layouts[scan.collection].kind is RelationKind.TRANSIENT or any(equality.needs for equality in equalities):
            return None
        placed = [clause for i, clause in enumerate(self.body) if isinstance(clause, Scan) and i not in self.unplaced]
        timer_rows = [clause.target for clause in placed if self.layouts[clause.collection].is_timer and isinstance(clause.target, str)]
        for test in self.tests.values():
            deadline = deadline_of(test.condition.test, scan, parameters, timer_rows)
            if deadline is not None:
                row_filters = [of_row(other.condition.test, scan, parameters) for other in self.tests.values() if other.safe]
                return evolve(deadline, only=tuple(row_filter for row_filter in row_filters if row_filter is not None))
            if not test.safe:
                # This condition may raise for any row. Skipping rows because of a later condition would hide that error.
                break
        return None

    def test_all(self, expensive: bool = True) -> bool:
        """Add every condition that can be tested now to the plan, and return whether any was added.

        If `expensive` is False, conditions with subqueries keep waiting.
        """
        steps_before = len(self.steps)
        progress = True
        while progress:
            progress = False
            for position, test in list(self.tests.items()):
                ready = test.needs <= self.bound and (expensive or not test.is_expensive)
                if ready and (test.safe or self._guards_tested(position)):
                    del self.tests[position]
                    self.steps.append(Test(test.condition))
                    progress = True
        return len(self.steps) > steps_before

    def _place(self, position: int, step: Step) -> None:
        """Add the step for a scan or flat map to the plan, followed by the cheap conditions that have become ready."""
        clause = self.unplaced.pop(position)
        self.steps.append(step)
        self.single = self.single and (
            isinstance(step, Find) or isinstance(step, ScanAll) and not self.layouts[step.scan.collection].schema.key_indexes
        )
        self.bound |= frozenset(target_names(clause.target))
        self.test_all(expensive=False)

    # -- choosing the next clause

    def _level(self, i: int) -> int:
        """Return the level that the unplaced clause `i` would have as the next step: one of `_BY_KEY` to `_NOT_YET`."""
        clause = self.unplaced[i]
        if isinstance(clause, Iterate):
            return _ITEMS if self._is_ready(i) else _NOT_YET
        layout = self.layouts[clause.collection]
        columns = self._lookup_columns(i, self.bound)
        if not layout.schema.key_indexes or columns == layout.schema.key_indexes:
            return _BY_KEY
        # A `for` over a Python iterable may still bind the whole key of this scan. Then the scan gets a worse level, so that it comes after
        # that `for`.
        if columns:
            return _ITEMS if self._items_lead_to_its_key(i) else _BY_INDEX
        return _EVENTS if layout.kind is RelationKind.TRANSIENT and not self._items_lead_to_its_key(i) else _ALL

    def _score(self, i: int) -> _ClauseScore:
        """Return the cost of taking the unplaced clause `i` next."""
        clause = self.unplaced[i]
        if isinstance(clause, Iterate) or not self.layouts[clause.collection].schema.key_indexes:
            return _ClauseScore(0, 0, i)
        if columns := self._lookup_columns(i, self.bound):
            return _ClauseScore(self._expected(clause, columns), max(1, self._measured(clause, columns)), i)
        return _ClauseScore(self._expected_for_whole_join(i), max(_MIN_SAMPLED_ROWS, self._measured(clause, ())), i)

    def _lookup_columns(self, i: int, bound: frozenset[str]) -> tuple[int, ...]:
        """Return the columns by which scan `i` can be looked up once the variables in `bound` have values. Empty means a full scan."""
        clause = self.unplaced[i]
        assert isinstance(clause, Scan)
        return self._key_or_index(clause, {equality.column for equality in self._usable_equalities(i, bound)})

    def _items_lead_to_its_key(self, i: int) -> bool:
        """Return whether adding a flat map now would complete the key of scan `i`.

        An example is `for n in range(2) for x in self.c if x.key == n and x.of == y`.
        """
        clause = self.unplaced[i]
        assert isinstance(clause, Scan)
        key = self.layouts[clause.collection].schema.key_indexes
        for j, other in self.unplaced.items():
            if isinstance(other, Iterate) and self._is_ready(j):
                bound = self.bound | frozenset(target_names(other.target))
                if self._lookup_columns(i, bound) == key:
                    return True
        return False

    def _is_ready(self, i: int) -> bool:
        """Return whether flat map `i` can be evaluated: its variables are bound, and all earlier conditions have been tested."""
        return self.needs[i] <= self.bound and not any(test < i for test in self.tests)

    def _key_or_index(self, scan: Scan, columns: AbstractSet[int]) -> tuple[int, ...]:
        """Choose the columns for a lookup, given the `columns` whose values are known.

        If they include the whole key, return the key. If not, return all of `columns`.
        """
        key = self.layouts[scan.collection].schema.key_indexes
        return key if key and columns >= set(key) else tuple(sorted(columns))

    def _expected(self, scan: Scan, columns: tuple[int, ...]) -> float:
        """Estimate how many rows a lookup by `columns` will find once the relation has grown."""
        kind = self.layouts[scan.collection].kind
        schema = self.layouts[scan.collection].schema
        assumed_rows = _EVENT_ROWS if kind is RelationKind.TRANSIENT else _TABLE_ROWS
        if not columns:
            return max(assumed_rows, self._measured(scan, ()))
        # The estimate assumes that all columns are equally selective. So if half of the key is unknown, a lookup in n rows finds sqrt(n) of
        # them. We compute one estimate from the key columns and one from all columns, and use the smaller one.
        looked_up = set(columns)
        unknown_shares = [1 - len(looked_up & set(group)) / len(group) for group in (schema.key_indexes, range(schema.width)) if group]
        return max(float(assumed_rows ** min(unknown_shares)), self._measured(scan, columns))

    def _measured(self, scan: Scan, columns: tuple[int, ...]) -> float:
        """Return how many rows a lookup by `columns` finds at the relation's current size."""
        return 1.0 if columns == self.layouts[scan.collection].schema.key_indexes else self.sizes(scan.collection, columns)

    def _expected_for_whole_join(self, i: int) -> float:
        """Estimate the bindings of the whole remaining join, if a full scan of clause `i` comes next."""
        clause = self.unplaced[i]
        assert isinstance(clause, Scan)
        bound = self.bound | frozenset(target_names(clause.target))
        for j, needs in self.needs.items():
            # The variables of a flat map count as bound, too, because they may allow more lookups.
            if j in self.unplaced and needs <= bound:
                bound |= frozenset(target_names(self.unplaced[j].target))
        expected = self._expected(clause, ())
        for j, other in self.unplaced.items():
            if j != i and isinstance(other, Scan):
                expected *= self._expected(other, self._lookup_columns(j, bound))
        return expected

    def _usable_equalities(self, i: int, bound: frozenset[str]) -> list[_Equality]:
        """Return the equalities that scan `i` can use for a lookup, assuming that the variables in `bound` have values."""
        return [
            equality
            for equality in self.equalities[i]
            if equality.condition in self.tests and equality.needs <= bound and (equality.safe or self._guards_tested(equality.condition))
        ]

    def _guards_tested(self, condition: int) -> bool:
        """Return whether the plan already tests all conditions that the user wrote before the position `condition`."""
        return not any(position < condition for position in self.tests)

    # -- conditions

    def _test(self, i: int, clause: Condition, names: frozenset[str]) -> _Test:
        """Analyse the condition at position `i`. `names` holds all variables of the query."""
        needs = frozenset(free_names(clause.test).keys() & names)
        expensive = any(isinstance(node, Exists) for node in walk(clause.test))
        return _Test(i, clause, needs, infer_type(clause.test, self.scope).safe, expensive)

    def _equalities(self, scan: Scan, names: frozenset[str]) -> Iterator[_Equality]:
        """Yield the conditions of the form `column == value` for a column of this scan. The value must not depend on the scanned row."""
        scan_variables = set(target_names(scan.target))
        for position, test in self.tests.items():
            expression = test.condition.test
            if isinstance(expression, Python) and expression.template == "_0 == _1" and not scan_variables.isdisjoint(test.needs):
                for column_side, value in (expression.parts, expression.parts[::-1]):
                    column = column_of(column_side, scan)
                    if column is None:
                        continue
                    needs = frozenset(free_names(value).keys() & names)
                    if not needs & scan_variables and not _contains_lookup(value):
                        exact = self._equals_itself(column_side) or self._equals_itself(value)
                        yield _Equality(position, column, value, needs, infer_type(value, self.scope).safe, exact)

    def _equals_itself(self, expression: Expression) -> bool:
        """Return whether an expression is never NaN. This is true if its type excludes NaN, or if it is a key column."""
        if equals_itself(infer_type(expression, self.scope).types):
            return True
        for clause in self.body:
            if isinstance(clause, Scan) and (column := column_of(expression, clause)) is not None:
                return column in self.layouts[clause.collection].schema.key_indexes
        return False


def _contains_lookup(expression: Expression) -> bool:
    """Return whether an expression contains a lookup such as `self.c[k]`.

    If the row is missing, the binding must be dropped, and only a `Test` step can do that. So the planner never uses an expression with a
    lookup as the value to search for in an index.
    """
    return any(isinstance(node, Lookup) for node in walk(expression))


def is_safe(expression: Expression, scope: TypeScope | None = None) -> bool:
    """Return True if an expression can never raise. Without a `scope`, variables and columns may have any type."""
    return infer_type(expression, scope or TypeScope()).safe
