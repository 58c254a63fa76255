"""Compiles a rule into a `ColumnPlan`. Begin with `plan_of`.

One `for` clause of the rule, the driver, reads the large input a table at a time. Each other clause joins a collection, loops over a
Python value, or binds a single value. Of the joins that are possible, the one with the fewest expected matches comes next.

Conditions keep their order, because one may guard the next. But a transparent one (see `transparency`) is also tried as soon as its
variables are bound. If that fails, nothing is lost, and it waits for its turn.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from functools import partial, reduce
from itertools import count
from typing import Any, NamedTuple, cast

import numpy as np
from attrs import define, evolve, field, frozen

from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Get,
    Iterate,
    Lookup,
    Member,
    Python,
    RowVariable,
    Rule,
    Scan,
    Select,
)
from bloompy.language.ir.walk import free_names, target_names, walk
from bloompy.language.ir.walk import parts as parts_in
from bloompy.schema import Schema
from bloompy.stages.generated_rule_helper_calls import calling
from bloompy.values.partial_aggregates import partial_of
from bloompy_mr.flows.columns.aggregates.late_types import checked_arguments
from bloompy_mr.flows.columns.aggregates.supported_aggregates import SUM_OF_BRANCHES, AggregateFunction, is_supported
from bloompy_mr.flows.columns.arrays.array_conversion import ARROW_TYPES, RowFallback
from bloompy_mr.flows.columns.batches.tables import ColumnBindings
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression, NotColumnar, column, computed, condition_mask
from bloompy_mr.flows.columns.expressions.expression_compiler import ColumnarCompiler
from bloompy_mr.flows.columns.joins.join_keys import as_equal_numbers
from bloompy_mr.flows.columns.joins.join_steps import Expansion, Join, OuterJoin, SemiJoin, Step, bind_membership, drop_unmatched
from bloompy_mr.flows.columns.joins.join_tables import JoinTable, LargeInput
from bloompy_mr.flows.columns.plans.loop_steps import bind_words, items_for, loop, loop_over_column
from bloompy_mr.flows.columns.plans.rule_plans import DRIVER, ColumnPlan, LargeJoin, Place
from bloompy_mr.flows.columns.syntax.guarded_lookups import lookups_in_branches, with_guarded_keys
from bloompy_mr.flows.columns.syntax.head_expressions import grouping_and_aggregates, head_over

_TUPLE = re.compile(r"\((_\d+, ?)+(_\d+)?\)")
"""Matches the template of a tuple, such as "(_0, _1)" or "(_0,)"."""
_MAX_CROSS_ROWS = 32
"""A collection of at most so many rows may be joined without an equality."""
_OTHER_TYPE = "another type than int, float, str, bool, date, datetime and Decimal"


@frozen
class ColumnPlanContext:
    """Everything outside a rule that is needed to compile it.

    Attributes:
        kinds: the Python type of each column of the large input, by position; None for a column that no array can hold.
        parameters: the values of the flow's params, by name.
        scope: returns the value of a global name. Raises `NotColumnar` if the name is unknown.
        partner: returns a collection to join with, given its name. May raise `NotColumnar`.
        schemas, methods, may_vary: as for `ColumnarCompiler`.
    """

    kinds: Mapping[int, Any]
    parameters: Mapping[str, Any]
    scope: Callable[[str], Any]
    partner: Callable[[str], JoinTable | LargeInput]
    schemas: Mapping[str, Schema]
    methods: Mapping[str, Any]
    may_vary: Callable[[Expression], bool]


def plan_of(rule: Rule, driver: Scan, context: ColumnPlanContext) -> ColumnPlan:
    """Compile a rule for columnar evaluation.

    Args:
        driver: the `for` clause of the rule that reads the large input.

    Raises:
        NotColumnar: the rule cannot be evaluated by columns.
    """
    try:
        return _plan(rule, driver, context)
    except NotColumnar:
        partners = [context.partner(clause.collection) for clause in rule.query.body if isinstance(clause, Scan) and clause != driver]
        if not any(isinstance(partner, JoinTable) and not partner.count for partner in partners):
            raise
    # A table without rows has no types with which to compile the rule. But the rule derives nothing anyway.
    return ColumnPlan({}, (), (), (), (lambda bindings: bindings.take(np.arange(0)),))


def _plan(rule: Rule, driver: Scan, context: ColumnPlanContext) -> ColumnPlan:
    rule = evolve(rule, query=with_guarded_keys(rule.query, context.may_vary))
    tables = _Tables(context, {DRIVER: context.kinds.get})
    planner = _ColumnPlanner(tables, _variables_of(DRIVER, driver), rule.query.body, driver)
    steps = planner.steps()
    grouping, calls = grouping_and_aggregates(rule.query)
    # Plan the head's lookups before compiling its expressions, because the expressions read the tables that the lookups bind.
    for expression in (*grouping, *calls):
        steps += planner.reads(expression)
    groups = tuple(map(planner.group_key if calls else planner.head_value, grouping))
    aggregates = tuple(map(planner.aggregate, calls))
    steps += planner.head_steps
    used = {index: tables.kind(name, index) for name, index in tables.read_from(0) if name == DRIVER}
    return ColumnPlan(
        used,
        groups,
        aggregates,
        tuple(tables.large_joins(steps)),
        tuple(steps),
        tuple(planner.filters),
        tuple(tables.in_python),
        head_planner=partial(_plan_head, rule, context),
    )


def _plan_head(rule: Rule, context: ColumnPlanContext, kinds: Mapping[int, Any]) -> ColumnPlan:
    """Compile the expressions around the aggregates of a rule, as a rule that scans the finished groups."""
    scan = Scan("group·", rule.head)
    if (head := head_over(rule.query, RowVariable("group·", rule.head))) is None:
        raise NotColumnar("needs more than the columns of a group beside an aggregate")
    return _plan(evolve(rule, query=Select(head, (scan,))), scan, evolve(context, kinds=kinds))


class _Equality(NamedTuple):
    """A condition that a join can use: the column at `position` must equal `probe`."""

    condition: Condition
    position: int
    probe: ColumnExpression


def _preferred(candidates: dict[str, dict[int, _Equality]]) -> dict[str, dict[int, _Equality]]:
    """Leave equalities of floats and decimals to filters if a join can do without them. A filter copes with NaN and with many digits."""
    safe = {
        name: {position: equality for position, equality in equalities.items() if equality.probe.kind not in (float, Decimal)}
        for name, equalities in candidates.items()
    }
    if all(equality.probe.known for equalities in safe.values() for equality in equalities.values()):
        return candidates
    return {name: equalities for name, equalities in safe.items() if equalities}


@define
class _Tables:
    """The tables that the steps of one rule and of its subqueries bind, and the columns that they read.

    Attributes:
        kinds: for each table name, a function that returns the Python type of the column at a position.
        used: the columns that have been read since the last large join.
        partial: the names of the tables that outer joins bind.
        cuts: for each large join so far, the names of the tables that are bound before it, and the columns that the steps have read
            since the previous large join.
        in_python: as for `ColumnarCompiler`.
    """

    context: ColumnPlanContext
    kinds: dict[str, Callable[[int], Any]]
    used: set[Place] = field(factory=set)
    partial: set[str] = field(factory=set)
    cuts: list[tuple[frozenset[str], frozenset[Place]]] = field(factory=list)
    in_python: dict[str, None] = field(factory=dict)
    _numbers: Iterator[int] = field(factory=lambda: count(1))

    def new_name(self) -> str:
        """Return a name for one more table."""
        return str(next(self._numbers))

    def kind(self, name: str, index: int) -> Any:
        """Return the Python type of a column of the table `name`. Raises `NotColumnar` if no array can hold that column."""
        if (kind := self.kinds[name](index)) is None:
            raise NotColumnar(f"reads a column of {_OTHER_TYPE}")
        return kind

    def join(self, name: str, collection: str, probes: Mapping[int, ColumnExpression]) -> Join:
        """Return a step that joins a collection, and binds the result under `name`. `probes` has the value for each join column."""
        partner = self.context.partner(collection)
        columns = tuple(sorted(probes))
        if isinstance(partner, LargeInput):
            if not columns:
                raise NotColumnar("joins without an equality")
            # Begin a new set of used columns, so that we can tell later which of them the partitions must carry.
            self.cuts.append((frozenset(self.kinds), frozenset(self.used)))
            self.used.clear()
        self.kinds[name] = partner.kind if isinstance(partner, LargeInput) else partial(_kind_in_memory, partner)
        index = partner if isinstance(partner, LargeInput) else partner.index(columns)
        return Join(name, index, columns, tuple(probes[column] for column in columns))

    def read_from(self, number: int) -> list[Place]:
        """Return the columns that the rule reads after so many large joins."""
        return sorted(self.used.union(*(used for _, used in self.cuts[number:])))

    def large_joins(self, steps: list[Step]) -> Iterator[LargeJoin]:
        """Describe each step that joins a large collection. The whole rule must be compiled."""
        number = 0
        for position, step in enumerate(steps):
            if isinstance(step, Join) and isinstance(step.partner, LargeInput):
                bound_before, _ = self.cuts[number]
                number += 1
                read_later = self.read_from(number)
                joined_columns = [index for name, index in read_later if name == step.name]
                partner_used = {index: self.kind(step.name, index) for index in (*step.columns, *joined_columns)}
                carried = tuple(place for place in read_later if place[0] in bound_before)
                for name, index in carried:
                    self.kind(name, index)  # Partitions can carry only arrays.
                yield LargeJoin(step, position, step.partner.name, partner_used, carried, tuple(sorted(self.partial & bound_before)))


def _kind_in_memory(table: JoinTable, index: int) -> Any:
    """Return the type of a column, or `object` if only Python can compute with its values."""
    with suppress(NotColumnar):
        return table.kind(index) or object
    return object


def _variables_of(name: str, clause: Scan | Iterate) -> dict[str, tuple[str, int | None]]:
    """Return the table name and the column for each variable of a `for` clause. The column is None for a whole row."""
    if isinstance(clause, Iterate):  # Each variable of a loop is the only column of a table.
        return {variable: (f"{name}.{variable}", 0) for variable in target_names(clause.target)}
    if isinstance(clause.target, str):
        return {clause.target: (name, None)}
    if not all(isinstance(part, str) for part in clause.target):
        raise NotColumnar("takes columns apart")
    return {str(part): (name, index) for index, part in enumerate(clause.target)}


class _ColumnPlanner:
    """Orders the clauses of a rule or subquery, and compiles them into steps. Call `steps` first, and then compile the head.

    Args:
        bound: the variables that have values from the start.
        driver: the clause among `body` that needs no step, if any.

    Attributes:
        expressions: the compiler for the expressions of these clauses.
        filters: the conditions that every result satisfies.
        head_steps: the steps that compute columns for the head. They must follow all others.
    """

    def __init__(
        self, tables: _Tables, bound: Mapping[str, tuple[str, int | None]], body: tuple[Clause, ...], driver: Scan | None = None
    ) -> None:
        clauses = list(body)
        if driver is not None:
            clauses.remove(driver)
        self._tables = tables
        self._conditions = [clause for clause in clauses if isinstance(clause, Condition)]
        # The `for` clauses that have no step yet, by the name of their table.
        self._waiting = {tables.new_name(): clause for clause in clauses if not isinstance(clause, Condition)}
        self._names = dict(bound)
        for name, clause in self._waiting.items():
            self._names |= _variables_of(name, clause)
        context = tables.context
        self.expressions = ColumnarCompiler(
            self._names,
            tables.kind,
            context.parameters,
            context.scope,
            tables.used,
            schemas=context.schemas,
            methods=context.methods,
            may_vary=context.may_vary,
            in_python=tables.in_python,
        )
        # The table for each collection and key. So `self.users[name].age if name in self.users else 0` needs only one join.
        self._looked_up: dict[tuple[str, Expression], str] = {}
        self.head_steps: list[Step] = []
        self.filters: list[ColumnExpression] = []

    def _is_bound(self, node: Expression) -> bool:
        """Return whether all variables in an expression are bound by the steps planned so far."""
        table_names = (self._names[variable][0].partition(".")[0] for variable in free_names(node, True) if variable in self._names)
        return all(name not in self._waiting for name in table_names)

    def steps(self) -> list[Step]:
        """Return the steps for the clauses that are left."""
        steps = list[Step]()
        conditions = self._conditions
        tried: dict[int, object] = {}  # a token for each condition that was tried ahead of its turn, by its `id`
        while conditions or self._waiting:
            if conditions and self._is_bound(conditions[0].test):
                condition = conditions.pop(0)
                steps += self.reads(condition.test)
                self.filters.append(self.expressions.condition(condition.test))
                steps.append(_filter_step(self.filters[-1], tried.get(id(condition))))
            elif early := [condition for condition in conditions if id(condition) not in tried and self._can_try(condition.test)]:
                tried[id(early[0])] = token = object()
                steps.append(_early_filter_step(self.expressions.condition(early[0].test), token))
            else:
                steps += self._next_clause()
        return steps

    def _next_clause(self) -> list[Step]:
        """Return the steps for one more `for` clause.

        A loop waits for the clauses before it, whose conditions may guard it, unless no join is possible without it.
        """
        sources = {name: clause.source for name, clause in self._waiting.items() if isinstance(clause, Iterate)}
        ready = [name for name, source in sources.items() if self._is_bound(source)]
        if next(iter(self._waiting)) not in ready:
            try:
                return [self._join()]
            except NotColumnar:
                if not ready:
                    raise
        return [*self.reads(sources[ready[0]]), self._iterate(ready[0])]

    def _can_try(self, test: Expression) -> bool:
        has_reads = any(isinstance(node, Lookup | Get | Member | Exists) for node in walk(test))
        return self._is_bound(test) and not has_reads and self.expressions.is_transparent(test)

    def _iterate(self, name: str) -> Step:
        """Return the step for a `for` clause over a Python value."""
        clause = cast(Iterate, self._waiting.pop(name))
        tables = {variable: table for variable, (table, _) in _variables_of(name, clause).items()}
        match clause:
            case Iterate(str(variable), Python("(_0,)" | "[_0]", (element,))):
                return self._let(tables.get(variable, name), self.expressions.value(element))
            case Iterate(str(variable), Python("_0()", (Python("_0.split", (text,)),))) if (
                value := self.expressions.value(text)
            ).kind is str:
                self._tables.kinds[tables.get(variable, name)] = lambda _: str
                return lambda bindings: bind_words(bindings, tables.get(variable, name), value)
        lists = self.expressions.value(calling(items_for, Const(clause.target), clause.source, span=clause.source.span))
        self._tables.kinds |= dict.fromkeys(tables.values(), lambda _: object)
        if self.expressions.place(clause.source):
            return Expansion(partial(loop_over_column, self.expressions.value(clause.source), clause.target, tables, lists))
        return Expansion(partial(loop, clause.target, tables, lists))

    def _let(self, name: str, value: ColumnExpression) -> Step:
        """Return a step that binds a table whose only column has the values of an expression."""
        kind = value.kind if value.kind in ARROW_TYPES else object
        self._tables.kinds[name] = lambda _: kind
        return lambda bindings: bindings.bind_values(name, value.exact(bindings), kind)

    def head_value(self, node: Expression) -> ColumnExpression:
        """Compile a column of the head, or an argument of an aggregate.

        Grouping divides its rows by the types in the bound columns, and tries a part again if it has odd values. So a value becomes such a
        column first if its type may vary, or if Python computes it.
        """
        value = self.expressions.value(node)
        may_mix = value.kind not in ARROW_TYPES or (value.kind is Decimal and value.branches)
        if value.place or not (may_mix or value.in_python):
            return value
        name = self._tables.new_name()
        self.head_steps.append(self._let(name, value))
        return column((name, 0), self._tables.kind(name, 0))

    def _join(self, is_subquery: bool = False) -> Join:
        """Return the step that joins one more collection, and remove the join's conditions.

        The join uses all equalities that it can. With only some of them, it might find far more pairs than the rule needs.
        """
        scans = {name: clause for name, clause in self._waiting.items() if isinstance(clause, Scan)}
        partners = {name: self._tables.context.partner(scan.collection) for name, scan in scans.items()}
        candidates: dict[str, dict[int, _Equality]] = {}
        obstacle = NotColumnar("joins without an equality")
        for condition in self._conditions:
            try:
                for name, equality in self._equalities(condition):
                    candidates.setdefault(name, {}).setdefault(equality.position, equality)
            except NotColumnar as error:  # The condition can still be a filter, if another one joins.
                obstacle = error
        candidates = _preferred(candidates)
        if not candidates:
            # A subquery without conditions ends at its first row, however many there are.
            is_bare = is_subquery and not self._conditions
            tables = {name: partner for name, partner in partners.items() if isinstance(partner, JoinTable)}
            candidates = {name: {} for name, table in tables.items() if is_bare or table.count <= _MAX_CROSS_ROWS}
        if not candidates:
            raise obstacle

        def cost(name: str) -> tuple[bool, float]:
            # Equalities with constants alone would pair each row with all rows of a kind, so they come last.
            is_unconnected = all(equality.probe.known for equality in candidates[name].values())
            return is_unconnected, partners[name].fan_out(tuple(sorted(candidates[name])))

        name = min(candidates, key=cost) if len(candidates) > 1 else next(iter(candidates))
        for equality in candidates[name].values():
            self._conditions.remove(equality.condition)
        del self._waiting[name]
        return self._tables.join(
            name, scans[name].collection, {position: equality.probe for position, equality in candidates[name].items()}
        )

    def _equalities(self, condition: Condition) -> Iterator[tuple[str, _Equality]]:
        """If a condition can join a waiting collection, yield that collection's table name and the equality.

        The condition must have the form `column == expression`, or the reverse. The expression's variables must be bound already.
        """
        match condition.test:
            case Python("_0 == _1", (left, right)) if self.expressions.is_repeatable(condition.test):
                for column_side, probe in ((left, right), (right, left)):
                    name, position = self.expressions.place(column_side) or ("", 0)
                    if isinstance(scan := self._waiting.get(name), Scan) and self._is_bound(probe):
                        yield name, _Equality(condition, position, self._probe(probe, scan.collection, position))

    def aggregate(self, node: Aggregate) -> tuple[AggregateFunction, tuple[ColumnExpression, ...]]:
        """Return the function and the compiled arguments of an aggregate."""
        takes_quotients = node.function in ("sum", "avg", "min", "max") and not node.user
        if takes_quotients and (value := self.expressions.for_reductions(node.arguments[0])).as_quotients:
            return f"{node.function} of quotients", (value,)
        if node.function == "sum" and not node.user and self.expressions.is_repeatable(node.arguments[0]):
            addend = self.expressions.value(node.arguments[0])
            if addend.branches and addend.kind in (object, Decimal) and is_supported(SUM_OF_BRANCHES, addend.branches):
                return SUM_OF_BRANCHES, addend.branches
        values = tuple(_by_elements(self._argument, argument) for argument in node.arguments)
        if not node.user and (checked := checked_arguments(node.function, values)) is not None:
            return node.function, checked
        self._tables.in_python[f"{'' if node.user else 'agg.'}{node.function}(…)"] = None
        if node.user:
            first_name, *attributes = node.function.split(".")
            decorated = reduce(getattr, attributes, self._tables.context.scope(first_name))
            return partial_of(node.function, getattr(decorated, "__wrapped__", decorated)), values
        return partial_of(node.function), values

    def _argument(self, node: Expression) -> ColumnExpression:
        """Compile an argument of an aggregate, or an element of one."""
        value = self.expressions.for_reductions(node)
        return value if value.kind is timedelta and not value.known else self.head_value(node)

    def group_key(self, node: Expression) -> ColumnExpression:
        """Compile a column of the head that stands beside aggregates."""
        return _by_elements(self.head_value, node)

    def reads(self, node: Expression) -> list[Step]:
        """Return the steps that bind what an expression reads, and that drop the rows for which a lookup in a branch finds nothing."""
        steps = self._joins_in(node)
        for lookup, guards in lookups_in_branches(node):
            if all(self.expressions.is_repeatable(test) for test, _ in guards):
                tests = [(self.expressions.condition(test), truth) for test, truth in guards]
                steps.append(partial(drop_unmatched, self.expressions.lookups[lookup], tests))
        return steps

    def _joins_in(self, node: Expression) -> list[Step]:
        """Return a step for each new lookup, test with `in` and subquery in an expression, the innermost first."""
        steps = [step for part in parts_in(node) for step in self._joins_in(part)]
        tables = self._tables
        if isinstance(node, Lookup | Get | Member) and (node.collection, node.key) not in self._looked_up:
            join = self._join_by_key(node)
            self._looked_up[node.collection, node.key] = join.name
            tables.partial.add(join.name)
            steps.append(OuterJoin(join.name, join.partner, join.columns, join.probes))
        if isinstance(node, Lookup | Get):
            self.expressions.lookups[node] = self._looked_up[node.collection, node.key]
        elif isinstance(node, Member | Exists) and node not in self.expressions.tests:
            answers = self.expressions.tests[node] = tables.new_name()
            if isinstance(node, Member):
                steps.append(partial(bind_membership, self._looked_up[node.collection, node.key], answers, node.negated))
            else:
                join, further = self._subquery(node)
                steps.append(SemiJoin(join.name, join.partner, join.columns, join.probes, answers, node.negated, tuple(further)))
            tables.kinds[answers] = lambda _: bool
        return steps

    def _subquery(self, node: Exists) -> tuple[Join, list[Step]]:
        """Return the first join of a subquery, and the steps after it."""
        inner = _ColumnPlanner(self._tables, self._names, node.body)
        join = inner._join(is_subquery=True)
        large_joins = len(self._tables.cuts)
        further = inner.steps()
        self._tables.partial.difference_update(inner._looked_up.values())  # These tables are bound only inside the subquery.
        if len(self._tables.cuts) > large_joins:
            raise NotColumnar("joins a further large input inside any(…) or all(…)")
        return join, further

    def _join_by_key(self, node: Lookup | Get | Member) -> Join:
        positions = self._tables.context.partner(node.collection).key_indexes
        parts = columns_of(node.key, len(positions)) if positions else ()
        if parts is None:
            raise NotColumnar("looks for a key that is not written as a tuple of its columns")
        probes = {position: self._probe(part, node.collection, position) for position, part in zip(positions, parts, strict=True)}
        return self._tables.join(self._tables.new_name(), node.collection, probes)

    def _probe(self, node: Expression, collection: str, position: int) -> ColumnExpression:
        """Compile an expression that a column of a collection must equal."""
        value = self.expressions.value(node)
        partner = self._tables.context.partner(collection)
        is_empty = isinstance(partner, JoinTable) and not partner.count
        if value.kind is object:  # Only the rows can tell its type. A value of another type than the partner's is an odd key.
            value = computed(value.exact, [value], partner.kind(position))
        if value.kind not in ARROW_TYPES:
            raise NotColumnar(f"joins by values of {_OTHER_TYPE}")
        if not is_empty and (kind := partner.kind(position)) is not value.kind:
            if {kind, value.kind} == {int, float} and not value.known:
                return computed(lambda bindings: as_equal_numbers(value.exact(bindings), kind), [value], kind)
            raise NotColumnar("joins by values of different types")
        return value


def _by_elements(compile_node: Callable[[Expression], ColumnExpression], node: Expression) -> ColumnExpression:
    """Compile an expression, or each of its elements if it is written as a tuple."""
    if isinstance(node, Python) and _TUPLE.fullmatch(node.template):
        return ColumnExpression(tuple, _reject_tuple, parts=tuple(map(compile_node, node.parts)))
    return compile_node(node)


def _reject_tuple(_: ColumnBindings) -> Any:
    """Raise `RowFallback`, because a tuple cannot be evaluated as one column. Aggregates evaluate its `parts` instead."""
    raise RowFallback("a tuple has no column of its own")


def _filter_step(test: ColumnExpression, token: object) -> Step:
    """Return a step that keeps the rows for which `test` is true, unless the early step with this token has done so."""
    return lambda bindings: None if token in bindings.passed else bindings.keep(condition_mask(test, bindings))


def _early_filter_step(test: ColumnExpression, token: object) -> Step:
    """Return a step that tries a condition ahead of its turn."""

    def step(bindings: ColumnBindings) -> None:
        with suppress(RowFallback):
            bindings.keep(condition_mask(test, bindings))
            bindings.passed |= {token}

    return step
