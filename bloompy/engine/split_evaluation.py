"""Evaluates one rule on one piece of its input at a time, so that a MapReduce job can spread the work over many processes.

One `for` of the rule, the *driver*, runs over the rows of a piece. Every other `for` reads a collection that is loaded in full.
This is correct because a join distributes over a union: the union of the results for all pieces equals the result for the whole input.

A rule with aggregates yields a partial *state* for each group in each piece (see `bloompy.values.partial_aggregates`).
The caller merges the states of each group, and then turns the merged state into a row.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from attrs import frozen

from bloompy.engine.planning.query_planner import MeasuredSizes, layouts_of
from bloompy.engine.planning.rule_lowering import LoweredRule, lower
from bloompy.engine.rows.partial_aggregates import AggregateSummary
from bloompy.engine.rows.relation import Relation, RelationKind
from bloompy.engine.rows.tick_agenda import TickAgenda
from bloompy.engine.rows.tick_types import Environment, PlainRow, Scope
from bloompy.engine.rule_codegen.function_variants import FunctionForm, FunctionVariant
from bloompy.engine.rule_codegen.rule_function import FunctionGenerator
from bloompy.engine.rule_codegen.runtime_support import TickConstants, user_aggregate
from bloompy.engine.rule_codegen.shared_closure_factories import Derive, InstanceContext, Workspace
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner
from bloompy.errors import KeyConflict
from bloompy.language.ir.nodes import Aggregate, Collection, Expression, Program, Rule, Scan
from bloompy.language.ir.walk import has_aggregate, walk
from bloompy.values.partial_aggregates import MergeableAggregate, partial_of

type State = Any
"""The partial result of one group: the state of the rule's only aggregate, or a tuple with the states of several aggregates."""

_EMPTY_SCOPE = Scope({}, {})


class JoinInputs:
    """The collections that are loaded in full, so that rules can join them with each piece. All rules in one process share them."""

    def __init__(self) -> None:
        self._relations: dict[str, Relation] = {}

    def relation(self, collection: Collection) -> Relation:
        """Return the relation for a collection. It stays empty until `load` fills it."""
        name = collection.name
        if name not in self._relations:
            self._relations[name] = Relation(name, RelationKind.TABLE, collection.schema.key_of)
        return self._relations[name]

    def load(self, collection: Collection, rows: Iterable[PlainRow]) -> None:
        """Replace the rows of a collection.

        Raises:
            KeyConflict: two different rows have the same key.
        """
        relation = self.relation(collection)
        relation.reset()
        relation.rows = unique(collection, rows)


def unique(collection: Collection, rows: Iterable[PlainRow]) -> dict[Any, PlainRow]:
    """Return the rows of a collection in a dictionary by key, without duplicates.

    Raises:
        KeyConflict: two different rows have the same key.
    """
    key_of = collection.schema.key_of
    by_key = dict[Any, PlainRow]()
    for row in rows:
        existing = by_key.setdefault(key_of(row), row)
        if existing is not row and existing != row:
            make = collection.schema.row.make
            raise KeyConflict(collection.name, (make(existing), make(row)), ("its files", "its files"))
    return by_key


@frozen
class _HeadAggregate:
    """One aggregate in the head of a rule.

    Aggregates with the same arguments share one list of values. `agg.count()` has no arguments, so `gather` builds no list for it.
    But the generated function that computes a group's row expects an entry for every aggregate, including the count.
    So an aggregate's position in that function (`number`) can differ from the position of its list (`place`).

    Attributes:
        number: the aggregate's position in the input of the generated function that computes a group's row.
        place: the position of the aggregate's list among those that `gather` fills. A count needs only a length, and all lists are equally
            long, so it uses list 0.
        name: the name of the aggregate function.
        partial: the functions that create, merge and finish the aggregate's states.
    """

    number: int
    place: int
    name: str
    partial: MergeableAggregate


class PartitionedRule:
    """One rule, compiled so that it can be applied to pieces of its input.

    For a rule without aggregates, call `rows` for each piece. For a rule with aggregates:

    1. Create a dictionary with `lists`, and fill it by calling `gather` for each piece.
    2. Call `state` for each group in that dictionary.
    3. Call `merged` with the states of one group from all processes.
    4. Call `finished` to get the row of that group.

    Args:
        rule: the rule to apply.
        collections: the collection that the rule fills, and all collections that it reads.
        environment: the environment of the instance to which the rule belongs.
        loaded: the collections that the rule joins with.
        driver: the `for` of the rule's query that runs over the pieces; None if the rule has no such `for`.

    Attributes:
        aggregates: whether the rule has aggregates.
        counts: whether all aggregates of the rule are counts.
        plain: whether a result row is just the columns of the group, followed by the unchanged values of the aggregates.
    """

    def __init__(
        self, rule: Rule, collections: Iterable[Collection], environment: Environment, loaded: JoinInputs, driver: Scan | None = None
    ) -> None:
        program = Program(rule.label, tuple(collections), (rule,))
        lowered = lower(program, frozenset(), False)
        (derivation,) = [derivation for component in lowered.components for derivation in component.derivations]
        # The head and the internal relations belong to this rule alone. All other relations are shared.
        relations = {
            name: Relation(name, declared.kind, declared.schema.key_of) if name == derivation.head or name not in program.by_name
            else loaded.relation(program.by_name[name])
            for name, declared in lowered.relations.items()
        }  # fmt: skip
        schemas = {name: declared.schema for name, declared in lowered.relations.items()}
        layouts = layouts_of(lowered, environment.parameters, MeasuredSizes(relations))
        workspace = Workspace(relations, schemas, layouts, environment, TickConstants(), TickAgenda())
        self._scope = environment.scopes.get(rule.scope, _EMPTY_SCOPE)
        self._runner = RuleRunner.of(derivation, workspace, self._compile)
        self._driver = None if driver is None else _position(derivation, driver)
        self.aggregates = derivation.aggregates
        head = derivation.query.head
        self._head_aggregates = self._aggregates_of(head) if self.aggregates else []
        self.counts = all(part.partial is partial_of("count") for part in self._head_aggregates)
        self._group_width = sum(not has_aggregate(column) for column in head)  # the number of columns to group by
        self.plain = len(self._head_aggregates) == len(head) - self._group_width and all(
            isinstance(column, Aggregate) for column in head[self._group_width :]
        )
        self._nan_keys = schemas[derivation.head].nan_keys  # the key columns that could get a NaN, which is an error

    def rows(self, driven: Iterable[PlainRow]) -> list[PlainRow]:
        """Return the rows that a rule without aggregates derives from the piece `driven`. The result may contain duplicates."""
        out: list[PlainRow] = []
        self._runner.listed(self._driver, driven, out, False)
        return out

    def gather(self, driven: Iterable[PlainRow], out: Any) -> None:
        """Apply a rule with aggregates to the piece `driven`, and add the results to `out`.

        If the rule only counts, `out` is a list, and each match of the rule's body appends its group key.
        For any other rule, `out` is a dictionary from `lists()`. It collects the arguments of the aggregates for each group.
        """
        function = self._runner.functions.get("gather") or self._runner.compiled(
            "gather", FunctionVariant(FunctionForm.GATHER, self._driver)
        )
        function(driven, out)

    def lists(self) -> dict[Any, Any]:
        """Return an empty dictionary for `gather`. It maps each group to a list of arguments, or to a tuple of several such lists."""
        count = len({part.place for part in self._head_aggregates})
        return defaultdict(list) if count == 1 else defaultdict(lambda: tuple([[] for _ in range(count)]))

    def try_rows(self, rows: Sequence[PlainRow]) -> None:
        """Apply the rule to some rows, and discard the result. If the rule raises, the error names the row that caused it."""
        self._runner.listed(self._driver, rows, {} if self.aggregates else [], False)

    def state(self, lists: Any) -> State:
        """Return the partial state of one group, given the list or lists that `gather` collected for it. The lists must not be empty."""
        if len(self._head_aggregates) == 1:
            return self._head_aggregates[0].partial.begin(lists)
        if type(lists) is list:
            return tuple([part.partial.begin(lists) for part in self._head_aggregates])
        return tuple([part.partial.begin(lists[part.place]) for part in self._head_aggregates])

    def merged(self, states: list[State]) -> State:
        """Merge several partial states of one group into one state."""
        if len(self._head_aggregates) == 1:
            return self._head_aggregates[0].partial.merge(states)
        columns = zip(*states, strict=True)
        return tuple([part.partial.merge(list(column)) for part, column in zip(self._head_aggregates, columns, strict=True)])

    def finished(self, group: Any, state: State) -> list[PlainRow]:
        """Compute the row of a group from its merged state, and return it in a list.

        The list is empty if a lookup in the rule's head finds no row.
        """
        key = group if self._group_width != 1 else (group,)
        states = (state,) if len(self._head_aggregates) == 1 else state
        if self.plain:
            # Fast path: build the row directly. If that fails or a key is NaN, fall through to the slow path, whose error names the rule.
            with suppress(Exception):
                row = (*key, *[part.partial.finish(part_state) for part, part_state in zip(self._head_aggregates, states, strict=True)])
                for i in self._nan_keys:
                    if row[i] != row[i]:
                        break
                else:
                    return [row]
        return self._head_rows(key, states, are_finished=False)

    def around_aggregates(self, values: PlainRow) -> list[PlainRow]:
        """Do as `finished` does, given the columns of the group followed by the final value of each distinct aggregate."""
        return self._head_rows(values[: self._group_width], values[self._group_width :], are_finished=True)

    def _head_rows(self, key: PlainRow, states: Sequence[Any], *, are_finished: bool) -> list[PlainRow]:
        states_by_list: dict[int, dict[str, Any]] = {}
        for part, part_state in zip(self._head_aggregates, states, strict=True):
            states_by_list.setdefault(part.number, {})[part.name] = (_unchanged if are_finished else part.partial.finish, part_state)
        out: list[PlainRow] = []
        self._runner.finish(key, [AggregateSummary(states_by_list[i]) for i in sorted(states_by_list)], out)
        return out

    def has_nan_key(self, row: PlainRow) -> bool:
        """Return whether a derived row has NaN in a key column, which is an error."""
        return any(row[i] != row[i] for i in self._nan_keys)

    def counted(self, groups: Iterable[tuple[Any, Iterable[int]]]) -> Iterator[PlainRow]:
        """Yield the row of each group, given its counts from all map tasks. This is a shortcut for a `plain` rule that only counts."""
        is_single_column = self._group_width == 1
        nan_keys = self._nan_keys
        for group, counts in groups:
            count = sum(counts)
            row = (group, count) if is_single_column else (*group, count)
            for i in nan_keys:
                if row[i] != row[i]:
                    yield from self.finished(group, count)  # This raises the error for a NaN in a key.
            yield row

    def _aggregates_of(self, head: tuple[Expression, ...]) -> list[_HeadAggregate]:
        """Return the distinct aggregates in the head of a rule."""
        numbers: dict[tuple[Expression, ...], int] = {}
        places: dict[tuple[Expression, ...], int] = {}
        aggregates: dict[tuple[int, str], _HeadAggregate] = {}
        for node in (node for expression in head for node in walk(expression) if isinstance(node, Aggregate)):
            number = numbers.setdefault(node.arguments, len(numbers))
            place = places.setdefault(node.arguments, len(places)) if node.arguments else 0
            if (number, node.function) not in aggregates:
                partial = partial_of(node.function, user_aggregate(node.function, self._scope) if node.user else None)
                aggregates[number, node.function] = _HeadAggregate(number, place, node.function, partial)
        return list(aggregates.values())

    def _compile(self, derivation: LoweredRule, variant: FunctionVariant) -> Derive:
        """Generate the function for one variant of the rule."""
        workspace = self._runner.workspace
        closure = tuple(self._scope.closure)
        generator = FunctionGenerator(derivation, workspace.schemas, workspace.layouts, closure, checked=False)
        return generator.template(variant).bind(InstanceContext(workspace, self._scope, derivation.head, self._conflict))

    def _conflict(self, existing: PlainRow, new: PlainRow) -> KeyConflict:
        rule = self._runner.derivation.rule
        return KeyConflict(rule.head, (existing, new), (rule.place, rule.place))


def _unchanged(value: Any) -> Any:
    return value


def _position(derivation: LoweredRule, driver: Scan) -> int:
    """Return the position of the driver among the clauses of the lowered query."""
    return next(
        i
        for i, clause in enumerate(derivation.query.body)
        if isinstance(clause, Scan) and (clause.target, clause.collection) == (driver.target, driver.collection)
    )
