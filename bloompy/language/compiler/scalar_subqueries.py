"""Compiles subqueries that yield one value: `len`, `sum`, `min`, `max`, `sorted` or a set over the rows of a collection.

We decorrelate each subquery: a hidden temporary computes the aggregate for all keys at once, and the rule looks its value up. In effect,

    ```
    (t.n for t in self.term if len(self.vote(term=t.n)) > 2)
    ```

becomes

    ```
    counts = ((v.term, agg.count()) for v in self.vote)
    (t.n for t in self.term if counts.get(t.n, (t.n, 0)).value > 2)
    ```

This rewrite works if the subquery uses outer variables only in equalities, like `term=t.n` above.
For any other use, such as `v.term > t.n`, a second temporary first collects all values of `t.n`. The subquery is then joined with that
second temporary. If that closes a cycle, `subqueries_in_recursion` later replaces both temporaries.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.base.syntax_trees import all_nodes
from bloompy.errors import AggregateError, UnsupportedStatement
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler import hidden_temporaries, subquery_display_text, subquery_variable_renaming
from bloompy.language.compiler.correlated_subquery_variables import outer_uses, substituted
from bloompy.language.compiler.helper_methods import has_raise
from bloompy.language.compiler.mistakes.rows_as_scalars import check_number
from bloompy.language.compiler.mistakes.wrong_types import type_of
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.compiler.support_functions import max_by, min_by, raised
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes
from bloompy.language.ir.lookup_key_expressions import key_of, row_of
from bloompy.language.ir.walk import free_names, walk
from bloompy.schema import Column

BUILTINS = {"len": len, "sum": sum, "min": min, "max": max, "sorted": sorted, "set": set, "frozenset": frozenset}
BUILTINS |= {"min_by": min_by, "max_by": max_by}
"""The functions that can take a query as their argument. `min_by` and `max_by` stand for `min` and `max` with a `key=`."""

# The aggregate that computes each builtin.
_AGGREGATES = {"len": "count", "sum": "sum", "min": "min", "max": "max", "sorted": "collect"}
_AGGREGATES |= {"set": "collect_set", "frozenset": "collect_set", "min_by": "argmin", "max_by": "argmax"}
# The result of each aggregate if there are no rows. `min` and `max` have no such result.
_EMPTY_RESULTS: dict[str, Any] = {"count": 0, "count_distinct": 0, "sum": 0, "collect": (), "collect_set": frozenset()}

type _Body = tuple[nodes.Clause, ...]
type _Keys = list[tuple[nodes.Expression, nodes.Expression]]
"""Pairs (inner, outer) for key columns. The subquery groups by `inner`, and the enclosing query looks up `outer`."""


class _Decorrelated(NamedTuple):
    """A subquery that no longer uses any outer variable, so that it can fill a temporary of its own.

    Attributes:
        keys: a pair (inner, outer) for each key column of the temporary.
        body: the clauses of the subquery.
        aggregate: the aggregate that computes the value.
        key_uses: a pair (inner, outer) for each place in the source that uses an outer value. A key can be used several times.
    """

    keys: _Keys
    body: _Body
    aggregate: nodes.Aggregate
    key_uses: _Keys


def name_of(function: Any) -> str | None:
    """Return the name of a function in `BUILTINS`, or None for any other value."""
    return next((name for name, builtin in BUILTINS.items() if function is builtin), None)


def read(query: QueryBindings, node: ast.Call | ast.SetComp, function: str) -> nodes.Expression:
    """Compile a subquery such as `len(…)`, `sum(… for …)` or `{… for …}` to a lookup in a hidden temporary.

    Args:
        query: the enclosing query.
        node: the syntax of the subquery.
        function: the name of the builtin that is called, or "set" for a set comprehension.

    Raises:
        RuleError: the builtin gets arguments that it does not support, or gets whole rows where it needs values.
    """
    outer = {*query.rows, *query.values}
    # We tell inner and outer variables apart by name, so the subquery must not reuse an outer name.
    comprehension = subquery_variable_renaming.rename_apart(_comprehension(query, node, function), outer, query.names.fresh)
    inner = query.subquery()
    body = tuple(inner.clauses(comprehension.generators))
    span = query.span(node)
    aggregate_name = "count_distinct" if function == "len" and isinstance(comprehension, ast.SetComp) else _AGGREGATES[function]
    if aggregate_name in ("argmin", "argmax"):
        assert isinstance(comprehension.elt, ast.Call)
        key, item = map(inner.without_aggregates, comprehension.elt.args)
        aggregate = nodes.Aggregate(aggregate_name, (item, key), False, span)
    elif aggregate_name != "count":
        value = inner.without_aggregates(comprehension.elt)
        if aggregate_name == "sum" and isinstance(value, nodes.RowVariable) and query.names.collections[value.collection].schema.width == 1:
            check_number(inner, value, comprehension.elt)
        aggregate = nodes.Aggregate(aggregate_name, (value,), False, span)
    else:
        aggregate = nodes.Aggregate(aggregate_name, (), False, span)
    if query.names.is_rewritten:
        body = _with_guards(query, body, aggregate)
    subquery = _ScalarSubquery(query, node, frozenset(outer), type_of(aggregate, query.names.collections, inner.values))
    if query.names.is_operation and _may_refuse(query.names, comprehension):
        # For all keys at once, it would also refuse the calls that never get here.
        decorrelated = subquery.decorrelate_by_join(body, aggregate, is_on_demand=True)
    else:
        decorrelated = subquery.decorrelate_equalities(body, aggregate) or subquery.decorrelate_by_join(body, aggregate)
    result = subquery.look_up(decorrelated, _default(query, node, aggregate_name))
    # `agg.collect` gives a sorted tuple, but Python's `sorted` returns a list.
    return nodes.Python("[*_0]", (result,), span) if function == "sorted" else result


def _may_refuse(names: MethodNames, node: ast.expr) -> bool:
    """Return whether an expression can reach a `raise` of the user."""
    functions = [part.func for part in all_nodes(node) if isinstance(part, ast.Call)]
    callees = (names.scope.members.get(names.path(function) or "") or names.object_of(function) for function in functions)
    return any(callee is raised or has_raise(names.scope, callee) for callee in callees)


def _with_guards(query: QueryBindings, body: _Body, aggregate: nodes.Aggregate) -> _Body:
    """Copy into a subquery those tests around it that check the form of a value which it uses.

    The subquery is computed even if such a test fails. So `len(self.c(k=key))` under `case Put(key):` would read the key of any command.
    Values that depend on outer variables need no copy, because only the bindings that pass the tests give them to the subquery.
    """
    conditions = [*(clause for clause in query.clauses_so_far if isinstance(clause, nodes.Condition)), *_passed_conditions(query)]
    guards = [guard for guard in _guards_among(query, conditions, body, aggregate) if not free_names(guard.test, outer_only=True)]
    # After a first scan, the guards run only if the subquery would evaluate the value anyway.
    start = 1 if isinstance(body[0], nodes.Scan) else 0
    return *body[:start], *guards, *body[start:]


def _passed_conditions(query: QueryBindings) -> list[nodes.Condition]:
    """Return a condition for each test that the expressions around the current one have passed."""
    return [nodes.Condition(test, test.span) for test in query.passed_tests]


def _guards_among(query: QueryBindings, conditions: list[nodes.Condition], body: _Body, value: nodes.Aggregate) -> list[nodes.Condition]:
    """Return those parts of the conditions that check the form of something that a subquery uses."""
    used = [node for node in expressions(nodes.Select((value,), body)) if not isinstance(node, nodes.Const)]
    # Each use of a name is compiled anew, and a query in its value may get another temporary each time. But its place stays the same.
    places = {node.span for node in used}
    tested = [(part, _tested_value(query, part.test)) for condition in conditions for part in _conjuncts(condition)]
    return [part for part, subject in tested if subject in used or subject.span in places]


def _conjuncts(condition: nodes.Condition) -> Iterator[nodes.Condition]:
    """Yield a condition, with each `and` taken apart. A whole condition keeps its span, by which `why` quotes it."""
    test = condition.test
    if isinstance(test, nodes.Python) and test.template.startswith("_0 and "):
        for operand in test.parts:
            yield from _conjuncts(nodes.Condition(operand, operand.span))
    else:
        yield condition


def _tested_value(query: QueryBindings, test: nodes.Expression) -> nodes.Expression:
    """Return the `x` of `isinstance(x, …)`, of a sequence pattern, or of `x is not None`. Any other test checks its own truth."""
    match test:
        case nodes.Python(_, (nodes.Global(name), value, *_)) if query.names.as_written(name) in ("isinstance", "is_sequence"):
            return value
        case nodes.Python("_0 is not _1", (value, _)):
            return value
    return test


def takes_set(node: ast.Call, function: str) -> bool:
    """Return whether the call is `sum({… for …})` or `sorted({… for …})`, where equal values must count only once.

    In such a call, only the set is compiled as a subquery. Python's own `sum` or `sorted` is then applied to the set.
    """
    return isinstance(node.args[0], ast.SetComp) and function in ("sum", "sorted")


def _comprehension(query: QueryBindings, node: ast.Call | ast.SetComp, function: str) -> ast.ListComp | ast.SetComp | ast.GeneratorExp:
    """Return the subquery as a comprehension, and check the call's arguments. `len(self.c)` gives `[1 for _ in self.c]`."""
    if isinstance(node, ast.SetComp):
        return node
    argument = node.args[0]
    _check_arguments(query, node, function)
    if isinstance(argument, ast.GeneratorExp) and function == "len":
        hint = "write len([… for …]) to count all items, or len({… for …}) to count distinct values"
        raise AggregateError("a generator has no len()", query.span(node), hint=hint)
    if isinstance(argument, ast.GeneratorExp | ast.ListComp | ast.SetComp):
        return argument
    source = query.names.scanned_collection(argument)
    assert source is not None
    if function != "len":
        column = f"x.{source.schema.names[-1]} for x in {ast.unparse(argument)}"
        hint = f"name a column: {{{column}}}" if function in ("set", "frozenset") else f"name a column: {function}({column})"
        raise AggregateError(f"{function}() cannot be applied to whole rows", query.span(node), hint=hint)
    loop = ast.comprehension(ast.copy_location(ast.Name("_", ast.Store()), argument), argument, [], 0)
    return ast.copy_location(ast.ListComp(ast.copy_location(ast.Constant(1), argument), [loop]), argument)


def _check_arguments(query: QueryBindings, node: ast.Call, function: str) -> None:
    """Reject any argument besides the query, except `default=` for `min` and `max`."""
    allowed = ["default"] if function in ("min", "max", "min_by", "max_by") else []
    if len(node.args) == 1 and all(keyword.arg in allowed for keyword in node.keywords):
        return
    hint = f"write {function}(… for …{', default=…' if allowed else ''})"
    raise AggregateError(f"{function}(…) over a query does not take these arguments", query.span(node), hint=hint)


def _default(query: QueryBindings, node: ast.Call | ast.SetComp, aggregate: str) -> nodes.Expression | None:
    """Return the value of the subquery when it has no rows.

    Return None if there is no such value. The enclosing query then skips its current combination of rows.
    """
    if isinstance(node, ast.Call) and node.keywords:
        # `_check_arguments` allows no keyword but `default=`.
        return query.without_aggregates(node.keywords[0].value)
    if aggregate not in _EMPTY_RESULTS:
        return None
    empty_result = _EMPTY_RESULTS[aggregate]
    return row_of((), query.span(node)) if empty_result == () else nodes.Const(empty_result, query.span(node))


@frozen
class _ScalarSubquery:
    """Turns one subquery into a temporary and a lookup. Call one of the `decorrelate_…` methods, and pass its result to `look_up`.

    Attributes:
        query: the enclosing query.
        node: the syntax of the subquery, such as `len(…)`.
        outer: the variables that the enclosing query has bound.
        type: the type of the subquery's value.
    """

    query: QueryBindings
    node: ast.Call | ast.SetComp
    outer: frozenset[str]
    type: Any

    def decorrelate_equalities(self, body: _Body, aggregate: nodes.Aggregate) -> _Decorrelated | None:
        """Turn each condition `inner == outer` into a key column. Return None if the subquery also uses outer variables in other ways."""
        keys: _Keys = []
        other_clauses: list[nodes.Clause] = []
        for clause in body:
            pair = self._key_pair(clause)
            if pair is not None:
                keys.append(pair)
            else:
                other_clauses.append(clause)
        if outer_uses((*other_clauses, aggregate), self.outer):
            return None
        return _Decorrelated(keys, tuple(other_clauses), aggregate, key_uses=keys)

    def _key_pair(self, clause: nodes.Clause) -> tuple[nodes.Expression, nodes.Expression] | None:
        """Return (inner, outer) if the clause is `inner == outer`, and None otherwise.

        `inner` must use only the subquery's variables, and `outer` only those of the enclosing query.
        """
        match clause:
            case nodes.Condition(nodes.Python("_0 == _1", (left, right))):
                for inner, outer in ((left, right), (right, left)):
                    if self._can_move_outside(outer) and not outer_uses(inner, self.outer) and free_names(inner):
                        return inner, outer
        return None

    def _can_move_outside(self, expression: nodes.Expression) -> bool:
        """Return whether the expression can move to the enclosing query.

        It must use at least one variable, use only outer variables, and contain no lookup.

        A lookup must stay in the subquery. A failed lookup skips a row of the query that contains it.
        If we moved the lookup, it would skip a row of the wrong query.
        """
        names = free_names(expression)
        return bool(names) and self.outer.issuperset(names) and not any(isinstance(part, nodes.Lookup) for part in walk(expression))

    def decorrelate_by_join(self, body: _Body, aggregate: nodes.Aggregate, is_on_demand: bool = False) -> _Decorrelated:
        """Decorrelate a subquery that uses outer variables in any way.

        A second temporary collects every combination of the outer values that the subquery uses. It is filled by a copy of the enclosing
        query's clauses up to this point. The subquery scans this temporary first, and reads its columns instead of the outer variables.
        With `is_on_demand`, the subquery runs only if Python would reach it, even if it uses no outer variable.

        Raises:
            UnsupportedStatement: the subquery is inside a lambda. Its parameters do not come from the query's clauses, so the temporary
                cannot collect their values.
        """
        query = self.query
        span = self.query.span(self.node)
        text = hidden_temporaries.source_text(query.names, self.node)
        if query.unlisted and is_on_demand:
            message = f"{text} may raise, so an operation cannot have it inside a Python {query.inside or 'lambda'}"
            raise UnsupportedStatement(message, span, hint="write a `for` block, or test the rows before you compute the value")
        if query.unlisted:
            raise UnsupportedStatement(
                f"{text} can only compare names of a Python {query.inside or 'lambda'} with ==",
                span,
                hint="bind them with a `for` of the query itself",
            )
        uses = outer_uses((body, aggregate), self.outer)
        outer_values = list(dict.fromkeys(uses))
        values_text = ", ".join(dict.fromkeys(map(self._text, outer_values))) or "the call"
        outer_values = outer_values or [nodes.Const(True, span)]
        column_names = hidden_temporaries.column_names(outer_values)
        display_name = f"{values_text} for {text}"
        # The `a` of `not (a and <subquery>)` is no clause of the query, but it protects the subquery all the same.
        guards = _guards_among(query, _passed_conditions(query), body, aggregate) if query.names.is_rewritten else []
        guards = _passed_conditions(query) if is_on_demand else guards
        select = nodes.Select(tuple(outer_values), (*query.clauses_so_far, *guards), span)
        source = hidden_temporaries.temporary_for(
            query, display_name, hidden_temporaries.ASKED, [Column(name) for name in column_names], select
        )

        row = nodes.RowVariable(query.names.fresh("asked"), source.name, span)
        fields: list[nodes.Expression] = [nodes.Field(row, name, i, span) for i, name in enumerate(column_names)]
        keys = list(zip(fields, outer_values, strict=True))
        replacements = [(outer_value, field) for field, outer_value in keys if uses]
        return _Decorrelated(
            keys=keys,
            body=(nodes.Scan(row.name, source.name, span), *substituted(body, replacements)),
            aggregate=substituted(aggregate, replacements),
            key_uses=[(fields[outer_values.index(use)], use) for use in uses],
        )

    def _text(self, expression: nodes.Expression) -> str:
        """Return the source text of an expression that `outer_uses` has found: "x" or "x.column"."""
        match expression:
            case nodes.Field(nodes.RowVariable(row), name):
                return f"{row}.{name}"
            case nodes.RowVariable(name) | nodes.Variable(name):
                return name
        raise AssertionError(expression)

    def look_up(self, subquery: _Decorrelated, default: nodes.Expression | None) -> nodes.Expression:
        """Create the temporary that maps each key to its aggregate, and return the expression that reads the value from it."""
        query = self.query
        span = self.query.span(self.node)
        inner_keys = [inner for inner, _ in subquery.keys]
        outer_keys = [outer for _, outer in subquery.keys]
        key_names = hidden_temporaries.column_names(inner_keys)
        value_name = "value" if "value" not in key_names else "value_"
        columns = [Column(name) for name in key_names]
        columns.append(Column(value_name, self.type, getattr(self.type, "__name__", ""), key=False))
        select = nodes.Select((*inner_keys, subquery.aggregate), subquery.body, span)
        holes = [(inner_keys.index(inner), outer.span) for inner, outer in subquery.key_uses]
        form = subquery_display_text.form(query.names, self.node, holes)
        source = hidden_temporaries.temporary_for(query, hidden_temporaries.source_text(query.names, self.node), form, columns, select)
        return nodes.Field(self._row(source, outer_keys, default), value_name, len(subquery.keys), span)

    def _row(
        self, source: nodes.Collection, outer_keys: Sequence[nodes.Expression], default: nodes.Expression | None
    ) -> nodes.Lookup | nodes.Get:
        """Return the lookup of the key in the temporary `source`: a Get if there is a default value, and otherwise a Lookup."""
        span = self.query.span(self.node)
        if default is not None:
            return nodes.Get(source.name, key_of(outer_keys, span), row_of([*outer_keys, default], span), span)
        if self.query.inside == "lambda":
            message = f"{hidden_temporaries.source_text(self.query.names, self.node)} in a lambda may have no value"
            raise UnsupportedStatement(message, span, hint="pass default=… to it")
        return nodes.Lookup(source.name, key_of(outer_keys, span), span)
