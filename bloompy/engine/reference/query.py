"""Evaluates one query for the reference evaluator, `bloompy.engine.reference.naive`.

The query runs as Python would run it: as nested loops in the written order, with lazy `and`, `or` and `if`. This is slow on purpose.

A *binding* gives a value to each variable of the query's `for`s. The *head* is the expression before the first `for`.
`NestedLoopQuery` finds all bindings that pass the conditions, and evaluates the head for each binding, or for each group of them.
Each expression is compiled to a Python lambda, which reads collections and params through a `QueryContext`.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from attrs import field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.stable_repr import stable_repr
from bloompy.engine.names.references import hint_for
from bloompy.engine.planning.expressions_to_python_ast import place, to_ast
from bloompy.engine.rows.tick_types import Environment, PlainRow, TickBatch
from bloompy.engine.rule_codegen.runtime_support import ordered
from bloompy.errors import UnorderableValues
from bloompy.language.compiler.value_guards.insertion import binds_function
from bloompy.language.compiler.value_guards.sorted_sets import sorted_if_set
from bloompy.language.ir.inlined_subqueries import DroppedBinding
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Iterate,
    Lookup,
    Member,
    Method,
    Parameter,
    Program,
    RowVariable,
    Rule,
    Scan,
    Target,
    TickValue,
)
from bloompy.language.ir.walk import free_names, has_aggregate, walk
from bloompy.schema import Key
from bloompy.values.aggregates import AGGREGATES, ranks

type Names = dict[str, Any]
"""A binding: the value of each variable that a `for` has bound. Rows are plain tuples."""

type Facts = Mapping[str, Mapping[Key, PlainRow]]
"""The rows of every collection, by key."""


_CONTEXT = "\u00b7context"
"""The name of the `QueryContext` in compiled expressions. It is not a valid identifier, so it cannot clash with a user's name."""


class NestedLoopQuery:
    """The query of one rule in one instance of a program.

    Args:
        rule: the rule whose query is evaluated.
        program: provides the schemas of the collections.
        environment: provides the params, the methods and the Python names that the rule uses.

    Attributes:
        aggregates: the aggregates in the head. Compiled expressions refer to them by position.
        exists: the `any(…)` subqueries that have been compiled so far. Compiled expressions refer to them by position, too.
        defaults: in the same way, the defaults of columns that are not literals, such as enums.
    """

    def __init__(self, rule: Rule, program: Program, environment: Environment) -> None:
        self.rule = rule
        self.program = program
        self.environment = environment
        self.scope = environment.scopes[rule.scope]
        self.aggregates = [node for column in rule.query.head for node in walk(column) if isinstance(node, Aggregate)]
        self.exists: list[Exists] = []
        self.defaults: list[Any] = []
        self._functions: dict[int, Callable[[Names, QueryContext], Any]] = {}  # the compiled expressions, by their id

    def rows(self, facts: Facts, batch: TickBatch) -> list[PlainRow]:
        """Return every row that the query derives from these facts. The result may contain duplicates.

        If an expression raises, the exception gets notes that name the rule and the current binding.
        """
        context = QueryContext(self, facts, batch)
        bindings = list(self.bindings(self.rule.query.body, {}, context))
        if not self.aggregates:
            return [row for names in bindings for row in self._head(names, context)]
        if any(node.function == "rank" for node in self.aggregates):
            return list(self._ranked(bindings, context))
        return list(self._grouped(bindings, context))

    def bindings(self, body: tuple[Clause, ...], names: Names, context: QueryContext) -> Iterator[Names]:
        """Yield every extension of the binding `names` that satisfies all clauses in `body`."""
        if not body:
            yield names
            return
        try:
            options = list(self._options(body[0], names, context))
        except DroppedBinding:
            return
        for bound in options:
            yield from self.bindings(body[1:], {**names, **bound}, context)

    def _options(self, clause: Clause, names: Names, context: QueryContext) -> Iterable[Names]:
        """Return the ways in which one clause can extend a binding. Each way is a dictionary of new variables.

        A condition binds nothing. A true condition gives one empty dictionary, and a false condition gives none.
        """
        match clause:
            case Scan(target, collection):
                return [unpacked(target, row) for row in context.facts[collection].values()]
            case Iterate(target, source):
                with self._explaining(names):
                    return [unpacked(target, item) for item in ordered(self._value(source, names, context))]
            case Condition(test):
                return [{}] if self.evaluate(test, names, context) else []

    # -- heads

    def _head(self, names: Names, context: QueryContext) -> list[PlainRow]:
        """Evaluate the head for one binding, and return the row in a list. The list is empty if a lookup in the head finds no row."""
        try:
            return [tuple(self.evaluate(column, names, context) for column in self.rule.query.head)]
        except DroppedBinding:
            return []

    def _with_group_and_arguments(self, bindings: list[Names], context: QueryContext) -> Iterator[tuple[Names, PlainRow, list[Any]]]:
        """Yield each binding together with its group and the argument of each aggregate.

        The group is the tuple of the head's non-aggregate columns. If an aggregate has several arguments, they form a tuple.
        A binding is skipped if a lookup finds no row.
        """
        group_columns = [column for column in self.rule.query.head if not has_aggregate(column)]
        for names in bindings:
            try:
                group = tuple(self.evaluate(column, names, context) for column in group_columns)
                arguments = [tuple(self.evaluate(argument, names, context) for argument in node.arguments) for node in self.aggregates]
            except DroppedBinding:
                continue
            yield names, group, [values[0] if len(values) == 1 else values for values in arguments]

    def _grouped(self, bindings: list[Names], context: QueryContext) -> Iterator[PlainRow]:
        """Yield one row for each group of bindings, for a head with aggregates other than `rank`."""
        groups: dict[PlainRow, list[tuple[Names, list[Any]]]] = {}
        for names, group, arguments in self._with_group_and_arguments(bindings, context):
            groups.setdefault(group, []).append((names, arguments))
        for group, members in groups.items():
            for i, node in enumerate(self.aggregates):
                with self._explaining({}):
                    context.aggregated[i] = self._aggregate(node, [arguments[i] for _, arguments in members], group)
            # All bindings of a group agree on the non-aggregate columns, so any binding will do.
            first_binding, _ = members[0]
            yield from self._head(first_binding, context)

    def _aggregate(self, node: Aggregate, values: list[Any], group: PlainRow) -> Any:
        """Apply an aggregate to the values of one group. If they cannot be ordered, the error names the rule and the group."""
        try:
            return self._implementation(node)(values)
        except UnorderableValues as error:
            raise UnorderableValues(f"{self.rule.place}, group {group!r}: {error.message}", hint=error.hint) from None

    def _implementation(self, node: Aggregate) -> Callable[[list[Any]], Any]:
        """Return the function that computes a built-in or user-defined aggregate from a list of values."""
        return self.scope.aggregate(node.function) if node.user else AGGREGATES[node.function]

    def _ranked(self, bindings: list[Names], context: QueryContext) -> Iterator[PlainRow]:
        """Yield one row for each binding, for a head with `agg.rank`. Unlike other aggregates, `rank` does not combine rows."""
        entries = list(self._with_group_and_arguments(bindings, context))
        with self._explaining({}):
            ranks_by_aggregate = [self._ranks([arguments[i] for _, _, arguments in entries]) for i in range(len(self.aggregates))]
        for number, (names, _, _) in enumerate(entries):
            context.aggregated.update((i, entry_ranks[number]) for i, entry_ranks in enumerate(ranks_by_aggregate))
            yield from self._head(names, context)

    def _ranks(self, arguments: list[tuple[Any, Any]]) -> list[int]:
        """Return the rank of each pair `(order, per)` within its partition. Pairs with the same `per` form a partition."""
        partitions: dict[Any, list[int]] = {}
        for number, (_, per) in enumerate(arguments):
            partitions.setdefault(per, []).append(number)
        all_ranks = [0] * len(arguments)
        for per, numbers in partitions.items():
            try:
                partition_ranks = ranks([arguments[number][0] for number in numbers])
            except UnorderableValues as error:
                raise UnorderableValues(f"{self.rule.place}, partition {per!r}: {error.message}", hint=error.hint) from None
            for number, rank in zip(numbers, partition_ranks, strict=True):
                all_ranks[number] = rank
        return all_ranks

    # -- expressions

    def evaluate(self, expression: Expression, names: Names, context: QueryContext) -> Any:
        """Return the value of an expression for a binding. Raise DroppedBinding if it evaluates a lookup that finds no row."""
        # This is `with self._explaining(names)`, inlined: the context manager would take as long as evaluating the expression.
        try:
            return self._value(expression, names, context)
        except DroppedBinding:
            raise
        except Exception as error:
            self._explain(error, names)
            raise

    def _value(self, expression: Expression, names: Names, context: QueryContext) -> Any:
        """Return the value of an expression, without adding notes to errors. The expression is compiled on first use."""
        # Most expressions are a column of a scanned row. That cannot raise, so it needs no code with the user's line.
        if isinstance(expression, Field) and isinstance(expression.row, RowVariable):
            return names[expression.row.name][expression.index]
        function = self._functions.get(id(expression))
        if function is None:
            function = self._functions[id(expression)] = self._compile(expression)
        return function(names, context)

    def _compile(self, expression: Expression) -> Callable[[Names, QueryContext], Any]:
        """Compile an expression to a function that takes a binding and a context. Tracebacks point to the user's source.

        The function calls a generated lambda, and passes it every variable that the expression mentions. That includes the variables of
        comprehensions inside the expression. These extra arguments do no harm, because the comprehension shadows them.
        """
        variables = list(free_names(expression))
        captured = {node.name: None for node in walk(expression) if isinstance(node, Global) and node.name in self.scope.closure}
        arguments = [ast.arg(name) for name in [*variables, *captured, _CONTEXT]]
        body = to_ast(expression, self._translate, binds_function(self.rule.query, expression))
        function = ast.Lambda(ast.arguments([], arguments, None, [], [], None, []), body)
        tree = ast.fix_missing_locations(ast.Expression(place(function, expression.span)))
        compiled = eval(compile(tree, expression.span.file, "eval"), self.scope.globals)
        closure = self.scope.closure
        return lambda names, context: compiled(*map(names.get, variables), *[closure[name] for name in captured], context)

    def _translate(self, node: Expression) -> ast.expr:
        """Translate a node that is not plain Python, such as a lookup or a param, into Python that calls the `QueryContext`."""
        match node:
            case Field(row, _, index):
                return ast.Subscript(self._plain_row(row), ast.Constant(index), ast.Load())
            case RowVariable() | Lookup() | Get():
                return _call("row", ast.Constant(node.collection), self._plain_row(node))
            case Member(collection, key, negated):
                is_member = _call("has", ast.Constant(collection), to_ast(key, self._translate))
                return ast.UnaryOp(ast.Not(), is_member) if negated else is_member
            case Exists():
                self.exists.append(node)
                names = list(free_names(node))
                bound = ast.Dict([ast.Constant(name) for name in names], [ast.Name(name, ast.Load()) for name in names])
                return _call("exists", ast.Constant(len(self.exists) - 1), bound)
            case Aggregate():
                number = next(i for i, aggregate in enumerate(self.aggregates) if aggregate is node)
                return _call("value", ast.Constant(number))
            case Const(value):
                self.defaults.append(value)
                return _call("default", ast.Constant(len(self.defaults) - 1))
            case Parameter(name):
                return _call("parameter", ast.Constant(name))
            case Method(name):
                return _call("method", ast.Constant(name))
            case TickValue(name):
                return _call("constant", ast.Constant(name))
        raise AssertionError(node)

    def _plain_row(self, node: RowVariable | Lookup | Get) -> ast.expr:
        """Translate a node whose value is a row into Python that gives the row as a plain tuple."""
        match node:
            case Lookup(collection, key):
                return _call("lookup", ast.Constant(collection), to_ast(key, self._translate))
            case Get(collection, key, default):
                return _call("get", ast.Constant(collection), to_ast(key, self._translate), to_ast(default, self._translate))
            case RowVariable(name):
                return ast.Name(name, ast.Load())

    # -- errors

    @contextmanager
    def _explaining(self, names: Names) -> Iterator[None]:
        """Add the rule and the binding as notes to any exception from the `with` block, except DroppedBinding."""
        try:
            yield
        except DroppedBinding:
            raise
        except Exception as error:
            self._explain(error, names)
            raise

    def _explain(self, error: Exception, names: Names) -> None:
        """Add notes with the rule, a hint and the binding to an error. Do nothing if an inner call has already added them."""
        if not any(note.startswith("in rule ") for note in getattr(error, "__notes__", ())):
            error.add_note(f"in rule {self.rule.place}")
            if hint := hint_for(error, self.rule.query):
                error.add_note(hint)
            for name, value in names.items():
                error.add_note(f"  {name} = {stable_repr(self._shown(name, value))}")

    def _shown(self, name: str, value: Any) -> Any:
        """Return the value of a variable for an error message. A row of a collection gets the names of its columns."""
        for clause in self.rule.query.body:
            if isinstance(clause, Scan) and clause.target == name:
                return self.program.by_name[clause.collection].schema.row.make(value)
        return value


@frozen
class QueryContext:
    """The object through which compiled expressions read collections, params, methods and the values of the tick.

    Attributes:
        aggregated: the values of the head's aggregates for the current group, by their position in `query.aggregates`.
    """

    query: NestedLoopQuery
    facts: Facts
    batch: TickBatch
    aggregated: dict[int, Any] = field(factory=dict)

    def row(self, collection: str, row: PlainRow) -> Any:
        """Return a plain tuple as a row of the collection, with named columns."""
        return self.query.program.by_name[collection].schema.row.make(row)

    def has(self, collection: str, key: Key) -> bool:
        """Evaluate `key in self.collection`."""
        return key in self.facts[collection]

    def lookup(self, collection: str, key: Key) -> PlainRow:
        """Evaluate `self.collection[key]`. Raise DroppedBinding if the key has no row."""
        if key not in self.facts[collection]:
            raise DroppedBinding
        return self.facts[collection][key]

    def get(self, collection: str, key: Key, default: PlainRow) -> PlainRow:
        """Evaluate `self.collection.get(key, default)`."""
        return self.facts[collection].get(key, default)

    def exists(self, number: int, names: Names) -> bool:
        """Evaluate the `any(…)` or `not any(…)` subquery with this number. `names` has the outer variables that it uses."""
        node = self.query.exists[number]
        has_binding = any(True for _ in self.query.bindings(node.body, names, self))
        return has_binding != node.negated

    def value(self, number: int) -> Any:
        """Return the value of the aggregate with this number for the current group."""
        return self.aggregated[number]

    def default(self, number: int) -> Any:
        """Return a default that is not a literal."""
        return self.query.defaults[number]

    def parameter(self, name: str) -> Any:
        """Return the value of the param `self.name`."""
        return self.query.environment.parameters[name]

    def method(self, name: str) -> Callable[..., Any]:
        """Return the bound method `self.name`."""
        return self.query.environment.methods[name]

    def constant(self, name: str) -> Any:
        """Return the value of `self.me`, `self.now`, `self.step` or `self.rand`."""
        return self.query.environment.me if name == "me" else getattr(self.batch, name)


def unpacked(target: Target, value: Any) -> Names:
    """Return the variables that the target of a `for` binds for one value. Like Python, raise if the value cannot be unpacked."""
    if isinstance(target, str):
        return {} if target == "_" else {target: value}
    values = tuple(sorted_if_set(value))
    if len(values) != len(target):
        raise ValueError(f"{counted(len(values), 'value')} to unpack into {counted(len(target), 'name')}")
    return {name: bound for part, item in zip(target, values, strict=True) for name, bound in unpacked(part, item).items()}


def _call(method: str, *arguments: ast.expr) -> ast.expr:
    """Return the syntax tree for a call of a method of the `QueryContext`."""
    return ast.Call(ast.Attribute(ast.Name(_CONTEXT, ast.Load()), method, ast.Load()), list(arguments), [])
