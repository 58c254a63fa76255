"""Plans repartition joins, for rules whose inputs are too large for a task to load whole.

A rule's *driver* is the scan that receives the input rows of a map task. The planner cuts a rule in two at its first join with a large
input. One job evaluates the clauses before the cut, and partitions the resulting variable bindings by join key.
The same job partitions the other side of the join in the same way. The next job evaluates the rest of the rule, one partition at a time.
If the rest has another large join, it is cut again. The inputs that the previous join has already partitioned like the driver are called
*near*.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from typing import Any

from attrs import evolve, frozen

from bloompy.engine.planning.lookups_to_joins import desugared
from bloompy.engine.planning.query_planner import is_safe
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import free_names, target_names, walk
from bloompy.schema import Schema
from bloompy_mr.flows.read_sets import read_by, read_in

type JoinCondition = Mapping[int, nodes.Expression]
"""The join condition for a collection: for each column position, the expression that the column must equal."""


@frozen
class ShuffleJoin:
    """A rule, cut at its first join with a large input.

    Attributes:
        body: the clauses before the join, starting with the driver.
        names: the variables that these clauses bind.
        keys: the expressions that form the join key.
        others: the large collections that join on this key, each with its matching columns in the order of `keys`.
        rest: the remaining clauses.
        head: the result columns of the rule.
    """

    body: tuple[nodes.Clause, ...]
    names: tuple[str, ...]
    keys: tuple[nodes.Expression, ...]
    others: Mapping[str, tuple[int, ...]]
    rest: tuple[nodes.Clause, ...]
    head: tuple[nodes.Expression, ...] = ()

    @property
    def alone(self) -> bool:
        """Whether the driver's row is the only bound variable. If so, the bindings are simply the rows that the driver scans."""
        driver = self.body[0]
        return isinstance(driver, nodes.Scan) and self.names == (driver.target,)


def scope_of(rule: nodes.Rule, join: ShuffleJoin) -> str:
    """Return the scope that the clauses before the join need: the rule's scope if they use global names, otherwise ""."""
    uses_globals = any(isinstance(node, nodes.Global) for node in expressions(nodes.Select(join.keys, join.body)))
    return rule.scope if uses_globals else ""


def first_join(
    rule: nodes.Rule, driver: nodes.Scan, large: frozenset[str], schemas: Mapping[str, Schema], near: frozenset[str] = frozenset()
) -> ShuffleJoin | None:
    """Cut a rule at its first join with a large input. Return None if the rule joins no large input by an equality.

    Args:
        rule: a rule whose lookups `lookups_as_joins` has turned into joins.
        driver: the scan that receives the rows of a map task.
        large: the collections that a task cannot load whole.
        near: the collections that the previous join has partitioned like the driver. All reads of them must come before the cut.
    """
    return _ShuffleJoinPlanner(rule.query, driver, large, schemas, near).first()


def can_join(rule: nodes.Rule, driver: nodes.Scan, large: frozenset[str], schemas: Mapping[str, Schema]) -> bool:
    """Return whether all `large` inputs can be joined by equalities, one after another, starting from `driver`."""
    near: frozenset[str] = frozenset()
    while large:
        join = first_join(rule, driver, large, schemas, near)
        if join is None:
            return False
        near = frozenset(join.others)
        large -= near
        rule, driver = rule_after_join(join, rule, driver.collection)
    return True


def lookups_as_joins(rule: nodes.Rule, schemas: Mapping[str, Schema]) -> nodes.Rule:
    """Return `rule` with its lookups by key rewritten as joins."""
    return evolve(rule, query=desugared(rule.query, dict(schemas)))


def alias_large_reads(rule: nodes.Rule, driver: nodes.Scan, large: frozenset[str]) -> tuple[nodes.Rule, dict[str, str]]:
    """Give each read of a large input its own alias, because each read may join on other columns.

    Returns:
        the rewritten rule, and the original name for each alias.
    """
    names: dict[str, str] = {}

    def change(node: Any) -> Any:
        # A scan in a subquery equals the driver if its variable has the same name. It is another read, so we compare by identity.
        if isinstance(node, nodes.Scan | nodes.Member | nodes.Lookup | nodes.Get) and node.collection in large and node is not driver:
            name = f"{node.collection}'{len(names)}"
            names[name] = node.collection
            return evolve(node, collection=name)
        return node

    return evolve(rule, query=rebuild(rule.query, change)), names


class _ShuffleJoinPlanner:
    """Finds the place at which to cut a rule.

    It moves clauses from `rest` to `taken`, until a join key for a large input can be computed from the bound variables.

    Attributes:
        taken: the clauses before the cut, in evaluation order.
        rest: the clauses that have not been taken.
        names: all variables that the rule binds.
        bound: the variables that the taken clauses bind, as an ordered set.
        large, near: the collections that a task cannot load whole, and those that the previous join partitioned like the driver.
    """

    def __init__(
        self, query: nodes.Select, driver: nodes.Scan, large: frozenset[str], schemas: Mapping[str, Schema], near: frozenset[str]
    ) -> None:
        self.head = query.head
        self.large = large
        self.schemas = schemas
        self.near = near
        self.taken: list[nodes.Clause] = [driver]
        self.rest = [clause for clause in query.body if clause != driver]
        self.names = {name for clause in query.body for name in target_names(getattr(clause, "target", "_"))}
        self.bound = dict.fromkeys(target_names(driver.target))

    def first(self) -> ShuffleJoin | None:
        """Return the rule cut at its first large join, or None if there is no valid cut."""
        self._take_conditions()
        # The next shuffle breaks the alignment with the `near` collections, so all reads of them must come before the cut.
        while self._take_next_binding(near=True):
            pass
        self._hoist_near_lookups()
        if any(not self.near.isdisjoint(names) for names in (*map(read_in, self.rest), *map(read_by, self.head))):
            return None
        while (reachable := self._reachable_join()) is None:
            if not self._take_next_binding():
                return None
        keys, others = reachable
        return ShuffleJoin(tuple(self.taken), tuple(self.bound), keys, others, tuple(self.rest), self.head)

    def _take_next_binding(self, near: bool = False) -> bool:
        """Take the next clause that binds variables, and return whether there was one.

        With `near`, only consider clauses that read a collection in `self.near`.
        """
        for clause in self.rest:
            if self._extends(clause) and not (near and self.near.isdisjoint(read_in(clause))):
                self._take(clause)
                self._take_conditions()
                return True
        return False

    def _hoist_near_lookups(self) -> None:
        """Move lookups in near collections before the cut. Each result is bound to a new variable, which travels with the shuffle."""
        names: dict[nodes.Expression, str] = {}

        def change(node: Any) -> Any:
            match node:
                case nodes.Member() | nodes.Exists() | nodes.Field(nodes.Get()) if not self.near.isdisjoint(read_by(node)):
                    if self._is_known(node) and is_safe(node):
                        return nodes.Variable(names.setdefault(node, f"_answer{len(self.bound) + len(names)}"))
            return node

        self.rest, self.head = list(rebuild(tuple(self.rest), change)), rebuild(self.head, change)
        for expression, name in names.items():
            self.names.add(name)
            self._take(nodes.Iterate(name, nodes.Python("(_0,)", (expression,))), new=True)

    def _take(self, clause: nodes.Clause, new: bool = False) -> None:
        """Append a clause to `taken`, and mark its variables as bound. `new` means that the clause does not come from `rest`."""
        self.taken.append(clause)
        if not new:
            self.rest.remove(clause)
        if not isinstance(clause, nodes.Condition):
            self.bound |= dict.fromkeys(target_names(clause.target))

    def _take_conditions(self) -> None:
        """Move the conditions whose variables are all bound to `taken`.

        A condition that may raise an exception is never moved ahead of an earlier condition. The earlier condition may be a guard, as
        `x != 0` is for `1 / x > 2`.
        """
        skipped_any = False
        for clause in [candidate for candidate in self.rest if isinstance(candidate, nodes.Condition)]:
            ready = self._is_known(clause.test) and self.large.isdisjoint(read_in(clause))
            if ready and (not skipped_any or is_safe(clause.test)):
                self._take(clause)
            else:
                skipped_any = True

    def _extends(self, clause: nodes.Clause) -> bool:
        """Return whether a clause binds variables, and can be evaluated now without reading a large input."""
        if isinstance(clause, nodes.Condition) or not self.large.isdisjoint(read_in(clause)):
            return False
        return isinstance(clause, nodes.Scan) or self._is_known(clause.source)

    def _is_known(self, expression: nodes.Expression) -> bool:
        """Return whether all variables in `expression` are bound. That of a comprehension or lambda around it never is."""
        syntax = [part for node in walk(expression) if isinstance(node, nodes.Python) for part in ast.walk(parsed(node.template))]
        own_variables = {part.id for part in syntax if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)}
        own_variables |= {part.arg for part in syntax if isinstance(part, ast.arg)}
        return free_names(expression).keys() - (own_variables - self.names) <= self.bound.keys()

    def _reachable_join(self) -> tuple[tuple[nodes.Expression, ...], dict[str, tuple[int, ...]]] | None:
        """Return the join key for the first large input that the bound variables can join.

        Also return the matching columns of every input that joins on that key.

        Return None if no large input can be joined yet.
        """
        conditions = {name: condition for name in self._remaining_large() if (condition := self._shared_condition(name))}
        if not conditions:
            return None
        first = next(iter(conditions.values()))
        keys = tuple(first[i] for i in sorted(first))
        others = {}
        for name, condition in conditions.items():
            columns = {value: i for i, value in sorted(condition.items(), reverse=True)}
            if all(key in columns for key in keys):
                others[name] = tuple(columns[key] for key in keys)
        return keys, others

    def _remaining_large(self) -> list[str]:
        """Return the large collections that the rest of the rule reads, in the order of their first read."""
        names = [name for clause in self.rest for name in read_in(clause)]
        names += [name for expression in self.head for name in read_by(expression)]
        return [name for name in dict.fromkeys(names) if name in self.large]

    def _shared_condition(self, name: str) -> JoinCondition:
        """Return the equalities that all remaining reads of a collection share.

        The result is empty if some read is not restricted by an equality.
        """
        conditions = list[JoinCondition]()
        unguarded = True
        for clause in self.rest:
            conditions += self._conditions_in_clause(name, clause, self.rest, unguarded)
            unguarded = unguarded and not isinstance(clause, nodes.Condition)
        for expression in self.head:
            conditions += self._conditions_in_expression(name, expression, unguarded)
        return (
            {i: value for i, value in conditions[0].items() if all(condition.get(i) == value for condition in conditions)}
            if conditions
            else {}
        )

    def _conditions_in_clause(
        self, name: str, clause: nodes.Clause, beside: Sequence[nodes.Clause], unguarded: bool
    ) -> Iterator[JoinCondition]:
        """Yield a join condition for each read of the collection `name` in `clause`.

        `beside` holds the clauses of the same body. `unguarded` means that no remaining condition precedes the clause.
        A key expression that can raise an exception may move before the join only if it is unguarded.
        Otherwise it could run on rows that the earlier condition rejects.
        """
        match clause:
            case nodes.Scan(_, collection):
                if collection == name:
                    yield dict(self._equalities(clause, beside))
            case nodes.Iterate(_, expression) | nodes.Condition(expression):
                yield from self._conditions_in_expression(name, expression, unguarded)

    def _conditions_in_expression(self, name: str, expression: nodes.Expression, unguarded: bool) -> Iterator[JoinCondition]:
        """Yield a join condition for each read of the collection `name` in `expression`.

        The condition is empty if the lookup key is not known yet.
        """
        for node in walk(expression):
            match node:
                case nodes.Member(collection, key) | nodes.Lookup(collection, key) | nodes.Get(collection, key) if collection == name:
                    indexes = self.schemas[name].key_indexes
                    values = columns_of(key, len(indexes))
                    is_available = values is not None and all(self._can_be_key(value, unguarded) for value in values)
                    yield dict(zip(indexes, values or (), strict=True)) if is_available else {}
                case nodes.Exists(body):
                    within = self._within(body)
                    for clause in body:
                        yield from within._conditions_in_clause(name, clause, body, unguarded)

    def _within(self, body: Sequence[nodes.Clause]) -> _ShuffleJoinPlanner:
        """Return a copy of the planner for a subquery's body. Variables of that body count as unbound, even if they shadow others."""
        inner = copy(self)
        local_names = {name for clause in body for name in target_names(getattr(clause, "target", "_"))}
        inner.names = self.names | local_names
        inner.bound = dict.fromkeys(name for name in self.bound if name not in local_names)
        return inner

    def _equalities(self, scan: nodes.Scan, beside: Sequence[nodes.Clause]) -> Iterator[tuple[int, nodes.Expression]]:
        """Yield (column position, expression) for each equality in `beside` between a column of `scan` and a usable join key."""
        unguarded = True
        for clause in beside:
            match clause:
                case nodes.Condition(nodes.Python("_0 == _1", parts)):
                    for side, value in (parts, parts[::-1]):
                        column = column_of(side, scan)
                        if column is not None and self._can_be_key(value, unguarded):
                            yield column, value
            unguarded = unguarded and not isinstance(clause, nodes.Condition)

    def _can_be_key(self, value: nodes.Expression, unguarded: bool) -> bool:
        """Return whether `value` can be a join key.

        Its variables must be bound before the cut, and it must not read a collection. If a condition precedes it (`unguarded` is False), it
        must also be unable to raise an exception.
        """
        looks_up = any(isinstance(node, nodes.Lookup | nodes.Get | nodes.Member | nodes.Exists) for node in walk(value))
        return self._is_known(value) and not looks_up and (unguarded or is_safe(value))


def rule_before_join(join: ShuffleJoin, rule: nodes.Rule, head: str) -> nodes.Rule:
    """Return the rule for the part before the join. Its rows consist of the join key followed by the bound variables."""
    columns = (*join.keys, *(nodes.Variable(name) for name in join.names))
    return evolve(rule, head=head, operator="<=", query=nodes.Select(columns, join.body))


def rule_after_join(join: ShuffleJoin, rule: nodes.Rule, source: str) -> tuple[nodes.Rule, nodes.Scan]:
    """Return the rule for the part after the join, and its driver, which scans the repartitioned bindings in `source`."""
    driver = nodes.Scan(join.names[0] if join.alone else join.names, source)
    return evolve(rule, query=evolve(rule.query, head=join.head, body=(driver, *join.rest))), driver
