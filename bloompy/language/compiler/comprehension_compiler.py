"""Compiles the right side of a statement to `Select` nodes of the intermediate representation (IR).

The function `queries` is the entry point. The right side has one of four forms:

    ((l.src, l.cost) for l in self.link if l.cost < 5)    a comprehension, in any brackets
    self.link   or   self.link(src="a")                   all rows of a collection or temporary, or a selection of rows
    ("a", "b", 1)                                         a literal row
    [("a", "b", 1), ("b", "c", 2)]                        a list or set of literal rows; each row becomes a Select

A Select has a head and a body. The head has one expression for each column. The body holds the `for` and `if` clauses.
`QueryCompiler` compiles the body first, because the body binds the variables that the head uses.
Finally we check the head against the columns of the target, which is the collection on the left side.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from typing import Any, Self

from attrs import evolve

from bloompy.base.human_readable_text import counted
from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes, changed
from bloompy.errors import ArityError, RuleError, UnsupportedStatement
from bloompy.language.compiler import (
    aggregate_call_compiler,
    collection_call_filters,
    collection_conditions,
    keyword_heads,
    mixed_aggregates,
    query_heads,
    scalar_subqueries,
    subquery_variable_renaming,
)
from bloompy.language.compiler.class_scope import TICK_VALUES
from bloompy.language.compiler.condition_origins import condition_span, origin_of, with_origin
from bloompy.language.compiler.expression_compiler import ExpressionCompiler, negation
from bloompy.language.compiler.mistakes import unhashable_values
from bloompy.language.compiler.mistakes.rows_as_scalars import check_column, check_exists, check_truth, check_value
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.query_compiler_base import Head
from bloompy.language.compiler.symbol_table import MethodNames, NoLoop, UnpackedItem, shown
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import has_aggregate
from bloompy.schema import Column

# Builtins whose result looks like several rows. A call of one of them is not accepted as a literal row.
_ITERABLE_BUILTINS = ("range", "map", "filter", "zip", "enumerate", "reversed", "sorted", "list", "set", "dict", "iter")
# Builtins that must not be wrapped around a query. `tuple` and `frozenset` of plain values are fine, because a column can hold them.
_WRAPPING_BUILTINS = (*_ITERABLE_BUILTINS, "tuple", "frozenset")


class QueryCompiler(ExpressionCompiler):
    """Compiles one query. This class handles the clauses, and its base class handles the expressions inside them.

    Each `for` clause binds its variables in `rows` or `values`, where later clauses and the head find them.
    So an instance serves a single query, and each subquery gets an instance of its own.
    """

    def select(
        self, element: ast.expr, generators: list[ast.comprehension], at: ast.AST, head_target: keyword_heads.HeadTarget | None = None
    ) -> tuple[nodes.Select, Head]:
        """Compile a comprehension. Return the Select and its head. The head includes the syntax of each column, for later error messages.

        The width and the types of the head are not checked here.

        Args:
            element: the syntax of the head.
            generators: the `for` clauses with their conditions. A literal row has none.
            at: the syntax of the whole query.
            head_target: the columns that the head must fill, or None for a temporary or an invariant.
        """
        body = tuple(self.clauses(generators))
        has_loop = not all(isinstance(clause, nodes.Condition) for clause in body)
        head, column_names = self._head(element, body, head_target, aggregates_allowed=has_loop)
        if any(mixed_aggregates.is_mixed(expression) for expression, _ in head):
            # A column such as `b.copies - agg.count()` mixes an aggregate with a plain value. We move the grouping into a temporary, and
            # replace `b.copies` with a column of that temporary. The replacement matches variables by name.
            # So if a comprehension inside the head has its own `b`, we rename that variable first.
            renamed = subquery_variable_renaming.rename_apart(element, {*self.rows, *self.values}, self.names.fresh)
            if renamed is not element:
                head, column_names = self._head(renamed, body, head_target, aggregates_allowed=True)
            head, body = mixed_aggregates.split_off_groups(self, head, body, element)
        return nodes.Select(tuple(expression for expression, _ in head), body, self.span(at), column_names), head

    def _head(
        self, element: ast.expr, body: tuple[nodes.Clause, ...], head_target: keyword_heads.HeadTarget | None, aggregates_allowed: bool
    ) -> tuple[Head, tuple[str, ...]]:
        """Compile the head. Return its columns, and also their names if the head is written as `row(…)`."""
        self.aggregates_allowed = aggregates_allowed
        head, names = query_heads.read(self, element, body, head_target)
        self.aggregates_allowed = False
        aggregate_call_compiler.check_head(self, head)
        return head, names

    # -- body

    def clauses(self, generators: list[ast.comprehension]) -> Iterator[nodes.Clause]:
        """Compile the `for` and `if` clauses of a comprehension in the order written, and bind their variables.

        This is a generator, so the variables are bound only as the caller consumes the clauses.
        """
        variables_by_loop = [list(_bound_names(generator.target)) for generator in generators]
        for i, generator in enumerate(generators):
            variables = variables_by_loop[i]
            self.bound_later = {node.id for names in variables_by_loop[i:] for node in names} - {*self.rows, *self.values}
            if generator.is_async:
                raise UnsupportedStatement("an async for is not allowed in a rule", self.span(generator.target), hint="leave out the async")
            bound_earlier = [node.id for names in variables_by_loop[:i] for node in names]
            self._check_targets(generator.target, variables, bound_earlier)
            if not isinstance(getattr(generator.target, "ctx", None), NoLoop):
                yield from self._recorded(self.for_clause(generator))
            self.bound_later -= {node.id for node in variables}
            for test in generator.ifs:
                yield from self._recorded(self.conditions(test))

    def _recorded(self, clauses: Iterator[nodes.Clause]) -> Iterator[nodes.Clause]:
        """Yield the clauses, and append each to `clauses_so_far` before the next is compiled.

        A subquery in a later clause, such as `len(…)`, may need the earlier clauses to compute the values that it depends on.
        """
        for clause in clauses:
            self.clauses_so_far.append(clause)
            yield clause

    def for_clause(self, generator: ast.comprehension) -> Iterator[nodes.Clause]:
        """Compile one `for`, without its `if` conditions.

        - `for x in self.c` gives a Scan.
        - `for x in self.c(k=1)` gives a Scan, and then the Condition `x.k == 1`.
        - `for x in <Python value>` gives an Iterate.
        """
        node = generator.iter
        if self.names.collection(node) is not None:
            source = self.source(node)
            yield self.scan(generator, source, self.pattern(generator, source))
        elif isinstance(node, ast.Call) and self.names.scanned_collection(node) is not None:
            if isinstance(node.func, ast.Name):
                # A bare name is a temporary, and temporaries do not support selections.
                raise collection_call_filters.as_value_error(self, node)
            source = self.source(node.func)
            equalities = collection_call_filters.equalities(self, source, node)
            target = collection_call_filters.name_compared_columns(self, source, self.pattern(generator, source), equalities)
            yield self.scan(generator, source, target)
            yield from collection_call_filters.conditions(self, source, target, equalities)
        else:
            yield self.iterated(generator)

    def iterated(self, generator: ast.comprehension) -> nodes.Iterate:
        """Compile a `for` over a Python value, such as `for word in x.text.split()`, and bind its variables."""
        node = generator.iter
        span = self.span(generator.target)
        if self.names.path(node) is not None and isinstance(node, ast.Attribute):
            self._check_is_iterable(node)
        value = self.without_aggregates(node)
        if isinstance(value, nodes.RowVariable | nodes.Lookup | nodes.Get):
            if not isinstance(getattr(generator.target, "ctx", None), UnpackedItem):
                hint = "name the column that holds the values"
                raise UnsupportedStatement("`for` cannot iterate over the columns of a row", self.span(node), hint=hint)
            value = nodes.Python("(*_0,)", (value,), value.span)
        target = _loop_target(generator.target, self)
        self._bind(target, None)
        return nodes.Iterate(target, value, span)

    def in_comprehension(self, loop: ast.comprehension, source: nodes.Expression, variables: list[str]) -> Self:
        """Return the bindings after one `for` of a plain Python comprehension. A subquery there sees the `for` as one more clause."""
        inner = self.nested(self.inside or "comprehension", variables)
        hides_variable = any(name in self.rows or name in self.values for name in variables if name != "_")
        is_plain = all(isinstance(node, ast.Name | ast.Tuple | ast.List) for node in all_nodes(loop.target))
        if is_plain and not hides_variable and not self.unlisted and not has_aggregate(source):
            inner.clauses_so_far.append(nodes.Iterate(_loop_target(loop.target, self), source, self.span(loop.target)))
            inner.unlisted = frozenset()
        return inner

    def pattern(self, generator: ast.comprehension, source: nodes.Collection) -> nodes.Target:
        """Compile the variable or pattern of a `for` over a collection. The pattern is padded with `_` for any hidden columns.

        Hidden columns are internal ones at the end of a schema, such as the file position in a data set.
        """
        target = _loop_target(generator.target, self)
        schema = source.schema
        if isinstance(target, tuple) and len(target) == schema.shown:
            return (*target, *["_"] * (schema.width - schema.shown))
        return target

    def scan(self, generator: ast.comprehension, source: nodes.Collection, target: nodes.Target) -> nodes.Scan:
        """Compile `for target in self.collection`, and bind its variables. A pattern must have one element for each column."""
        span = self.span(generator.target)
        width = source.schema.width
        if isinstance(target, tuple) and len(target) != width:
            raise ArityError(
                f"{shown(source.name)} has {counted(width, 'column')}, but this pattern has {len(target)}",
                span,
                hint=f"its columns are {source.schema}; write `_` for any that you don't need",
            )
        self._bind(target, source)
        return nodes.Scan(target, source.name, span)

    def conditions(self, test: ast.expr, is_head_of_any: bool = False) -> Iterator[nodes.Condition]:
        """Compile a condition to one Condition for each operand of `and`. Each equality can then serve as a join condition.

        `a and b` gives two conditions, and so does `a == b == c`.
        `is_head_of_any` is true if `test` is the `p` in `any(p for …)`. In that position, a whole row is a valid condition, as in
        `any(x for x in self.c)`.
        """
        if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And):
            for conjunct in test.values:
                yield from self.conditions(conjunct)
        elif isinstance(test, ast.Compare) and len(test.ops) > 1 and _can_split_chain(test):
            for comparison in _split_chain(test):
                yield from self.conditions(with_origin(comparison, origin_of(test)))
        else:
            yield nodes.Condition(self.truth(test, check_exists if is_head_of_any else check_truth), condition_span(self.names, test))

    def exists(self, node: ast.Call) -> nodes.Expression:
        """Compile `any(… for …)` or `all(… for …)` over a collection to an Exists node."""
        query = node.args[0]
        if len(node.args) != 1 or node.keywords or not isinstance(query, ast.GeneratorExp | ast.ListComp | ast.SetComp):
            hint = "any(condition for row in self.collection if condition)"
            if collection_conditions.is_row_test(self.names, query):
                hint = f"to test whether it has any rows, leave out {ast.unparse(node.func)}(): if {ast.unparse(query)}"
            raise UnsupportedStatement(f"{ast.unparse(node.func)}() takes one query here", self.span(node), hint=hint)
        is_all = self.names.object_of(node.func) is all
        if self.inside:
            opposite = with_origin(ast.copy_location(ast.UnaryOp(ast.Not(), query.elt), query.elt), origin_of(query.elt).opposite)
            decisive = opposite if is_all else query.elt
            *outer_loops, last = query.generators
            return self._by_count("_0 == 0" if is_all else "_0 > 0", [*outer_loops, changed(last, ifs=[*last.ifs, decisive])], node)
        inner = self.subquery()
        # A variable of the subquery may hide an outer variable of the same name. We rename the inner variable if both are needed.
        # Both are needed if the subquery's first `for` reads the outer variable. Both are also needed if the subquery contains a value such
        # as `len(…)`, whose temporary copies the clauses of both queries.
        if subquery_variable_renaming.reads_outer(query) or any(self.is_value_of_rows(part) for part in all_nodes(query)):
            query = subquery_variable_renaming.rename_apart(query, {*self.rows, *self.values}, self.names.fresh)
        body = list(inner.clauses(query.generators))
        test = query.elt
        if is_all:
            # `all(p for …)` is the same as `not any(not p for …)`.
            fails = negation(inner.truth(test), self.span(test))
            return nodes.Exists((*body, nodes.Condition(fails, condition_span(self.names, test, is_negated=True))), True, self.span(node))
        if not (isinstance(test, ast.Constant) and test.value is True):
            body += inner.conditions(test, is_head_of_any=True)
        return nodes.Exists(tuple(body), False, self.span(node))

    def has_rows(self, node: ast.expr) -> nodes.Expression:
        """Compile a collection or selection that is used as a condition. `if self.c` means `if any(True for _ in self.c)`."""
        collection = node.func if isinstance(node, ast.Call) else node
        collection_conditions.check(self.names, self.source(collection), node)
        loop = ast.comprehension(ast.copy_location(ast.Name("_", ast.Store()), node), node, [], 0)
        if self.inside:
            return self._by_count("_0 > 0", [loop], node)
        return nodes.Exists(tuple(self.subquery().clauses([loop])), False, self.span(node))

    def _by_count(self, template: str, loops: list[ast.comprehension], at: ast.expr) -> nodes.Expression:
        """Compile a test for rows to a test of their number. The engine cannot run an Exists inside a lambda or a Python comprehension."""
        rows = ast.ListComp(ast.copy_location(ast.Constant(1), at), loops)
        count = ast.Call(ast.copy_location(ast.Name("len", ast.Load()), at), [ast.copy_location(rows, at)], [])
        return nodes.Python(template, (scalar_subqueries.read(self, ast.copy_location(count, at), "len"),), self.span(at))

    def _check_is_iterable(self, node: ast.Attribute) -> None:
        """Reject `for x in self.name` unless `name` is a param, a property or a constant. The caller has already ruled out a collection."""
        path = self.names.path(node)
        if not self.names.scope.has_value(path):
            raise self.names.not_a_collection(node)

    def _check_targets(self, target: ast.expr, variables: list[ast.Name], bound_earlier: list[str]) -> None:
        """Reject a loop variable that has the same name as `self`, or as another variable of this query."""
        for i, node in enumerate(variables):
            if node.id in bound_earlier or node.id in [previous.id for previous in variables[:i]]:
                raise UnsupportedStatement(
                    f"this query binds {node.id!r} twice",
                    self.span(node),
                    hint=f"rename the second variable; to join on equal values, add `if {node.id} == {node.id}2`",
                )
            if node.id == self.names.self_name:
                raise UnsupportedStatement(f"{node.id!r} is the program", self.span(node), hint="choose another name")

    def _bind(self, target: nodes.Target, source: nodes.Collection | None) -> None:
        """Bind the variables of a `for`. `source` is the collection that it scans, or None if it iterates over a Python value.

        `for x in self.c` makes `x` a row variable. All other variables hold plain values.
        In `for a, b in self.c`, the variables `a` and `b` get the types of their columns.
        """
        if isinstance(target, tuple):
            for i, element in enumerate(target):
                if isinstance(element, str):
                    self._bind_value(element, source.schema.columns[i].type if source is not None else Any)
                else:
                    self._bind(element, None)
        elif source is None:
            self._bind_value(target, Any)
        elif target != "_":
            self.values.pop(target, None)
            self.rows[target] = source.name

    def _bind_value(self, name: str, value_type: Any) -> None:
        """Bind a variable that holds a plain value. It hides an outer row variable of the same name."""
        if name != "_":
            self.rows.pop(name, None)
            self.values[name] = value_type


def queries(names: MethodNames, node: ast.expr, target: nodes.Collection | None, operator: str) -> Iterator[tuple[nodes.Select, bool]]:
    """Compile the right side of a statement. Yield one query, or one for each row of a list or set of literal rows.

    Args:
        names: the names of the method.
        node: the syntax of the right side.
        target: the collection that the statement fills, or None for a temporary or an invariant.
        operator: the statement's operator. It is "=" for a temporary, and "invariant" for an invariant.

    Yields:
        pairs (select, by_key). `by_key` is true if a `<-` statement gives only the key columns of the rows to delete.

    Raises:
        RuleError: the right side is not a query, or does not fit the target.
    """
    if names.readable(node) is not None or names.scanned_collection(node) is not None:
        yield _checked_against_target(*_whole_rows(names, node), target, operator)
    elif isinstance(node, ast.GeneratorExp | ast.ListComp | ast.SetComp):
        query = QueryCompiler(names, {}, {})
        select, head = query.select(node.elt, node.generators, node, _head_target(target, operator))
        if isinstance(node, ast.SetComp):
            # `{… for …}` yields each row only once, even in a program whose collections keep duplicates.
            select = evolve(select, once=True)
        yield _checked_against_target(query, select, head, target, operator)
    elif isinstance(node, ast.List | ast.Set) and target is not None:
        if not node.elts:
            raise UnsupportedStatement("an empty list has no rows to add", names.span(node), hint="remove the statement")
        for row in node.elts:
            yield _literal(names, row, target, operator)
    elif operator == "invariant":
        raise _not_a_query_error(names, node, "write a query that must stay empty: (row for row in self.collection if …)")
    else:
        yield _literal(names, node, target, operator)


def _whole_rows(names: MethodNames, node: ast.expr) -> tuple[QueryCompiler, nodes.Select, Head]:
    """Compile a bare collection or selection. `self.c` means `(row for row in self.c)`. Return the compiler, the Select and its head."""
    query = QueryCompiler(names, {}, {})
    span = names.span(node)
    source = names.scanned_collection(node)
    assert source is not None
    body: tuple[nodes.Clause, ...] = (nodes.Scan("row", source.name, span),)
    if isinstance(node, ast.Call):
        # A selection also needs conditions, so we build the syntax `for row in self.c(…)` and compile that.
        variable = ast.copy_location(ast.Name("row", ast.Store()), node)
        body = tuple(query.clauses([ast.comprehension(variable, node, [], 0)]))
    row = nodes.RowVariable("row", source.name, span)
    visible_names = source.schema.names[: source.schema.shown]
    head: Head = [(nodes.Field(row, name, i, span), node) for i, name in enumerate(visible_names)]
    return query, nodes.Select(tuple(field for field, _ in head), body, span), head


def _head_target(target: nodes.Collection | None, operator: str) -> keyword_heads.HeadTarget | None:
    """Return the columns that a head `row(…)` must give: the target's key columns after `<-`, and otherwise all its columns."""
    if target is None:
        return None
    deletes = operator == "<-"
    return keyword_heads.HeadTarget(target.name, target.schema.key_names if deletes else target.schema.names, deletes)


def _literal(names: MethodNames, node: ast.expr, target: nodes.Collection | None, operator: str) -> tuple[nodes.Select, bool]:
    """Compile a literal row to a Select without clauses. Return (select, by_key), as `queries` does.

    The row can be a tuple, a lookup `self.c[key]`, a call of a `Row` class, or a bare value for a collection with one column.
    """
    query = QueryCompiler(names, {}, {})
    check_literal(names, node, target)
    select, head = query.select(node, [], node, _head_target(target, operator))
    return _checked_against_target(query, select, head, target, operator)


def check_literal(names: MethodNames, node: ast.expr, target: nodes.Collection | None) -> None:
    """Reject a right side that is neither a query nor one literal row."""
    if isinstance(node, ast.Tuple):
        return
    query = QueryCompiler(names, {}, {})
    # Some lattices accept a set or dict as one value, as `lmap` does. For such a value, we skip `_check_is_no_query`.
    if target is None or not target.lattice or not unhashable_values.is_value(query, node, target.schema.columns[0]):
        _check_is_no_query(names, node)
    if target is not None and target.schema.width == 1 and target.schema.key_indexes and target.schema.columns[0].type is Any:
        is_set = isinstance(node, ast.BinOp) and any(_is_set(names, side) for side in (node.left, node.right))
        if is_set or isinstance(names.scope.parameters.get(names.path(node) or ""), tuple | frozenset):
            text = names.text(node)
            refuse_at(
                names, node, f"the whole of {text} becomes one row", f"write (x for x in {text}) for its items, or ({text},) for the whole"
            )


def _is_set(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node visibly makes a set."""
    return isinstance(node, ast.Set | ast.SetComp) or (isinstance(node, ast.Call) and names.object_of(node.func) in (set, frozenset))


def _check_is_no_query(names: MethodNames, node: ast.expr) -> None:
    """Reject a right side that the author probably meant as a query, not as one literal row.

    Examples are `self.a | self.b` and `range(3)`.
    """
    if isinstance(node, ast.Attribute) and names.path(node) is not None and isinstance(node.value, ast.Name):
        path = names.path(node)
        if not names.scope.has_value(path) and path not in TICK_VALUES:
            raise names.not_a_collection(node)
    if isinstance(node, ast.BinOp):
        for side in (node.left, node.right):
            if names.collection(side) is not None or isinstance(side, ast.GeneratorExp | ast.ListComp):
                hint = (
                    "write one statement for each"
                    if isinstance(node.op, ast.BitOr | ast.Add)
                    else "write `not in` or `not any(…)` in a condition"
                )
                raise _not_a_query_error(names, node, hint, "an operation on whole collections")
    if isinstance(node, ast.DictComp | ast.Dict):
        raise _not_a_query_error(names, node, "rows are tuples: [(key, value), …] or ((key, value) for …)")
    if isinstance(node, ast.Lambda):
        raise _not_a_query_error(names, node, "write the query itself, without lambda")
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in _WRAPPING_BUILTINS:
        only_argument = node.args[0] if len(node.args) == 1 else None
        wraps_comprehension = isinstance(only_argument, ast.GeneratorExp | ast.ListComp | ast.SetComp)
        if wraps_comprehension or (only_argument is not None and names.collection(only_argument) is not None):
            raise _not_a_query_error(names, node, f"write the query itself, without {node.func.id}(…)")
        if any(names.collection(argument) is not None for argument in node.args):
            raise _not_a_query_error(names, node, "express the operation as a query: (… for row in self.collection)")
        if node.func.id in _ITERABLE_BUILTINS:
            raise _not_a_query_error(names, node, f"to use Python values as rows, write (value for value in {names.text(node)})")


def _not_a_query_error(names: MethodNames, node: ast.expr, hint: str, description: str = "") -> RuleError:
    """Return the error "… is not a query". Without a description, the message quotes the start of the node's source."""
    return UnsupportedStatement(f"{description or names.text(node)[:60]} is not a query", names.span(node), hint=hint)


def _checked_against_target(
    query: QueryCompiler, select: nodes.Select, head: Head, target: nodes.Collection | None, operator: str
) -> tuple[nodes.Select, bool]:
    """Check the width and the types of the head against the target. Return (select, by_key), as `queries` does."""
    if target is None:
        # Temporaries and invariants declare no columns, so only the checks that need no schema apply.
        unhashable_values.check_head(query, head, None)
        if operator == "=":
            for expression, node in head:
                check_column(query, expression, node, None)
        return select, False
    schema = target.schema
    key_columns = [schema.columns[i] for i in schema.key_indexes]
    # `<-` takes whole rows or just keys, and the width of the head shows which of the two is meant.
    by_key = operator == "<-" and len(head) != schema.width and len(head) == len(key_columns)
    columns = key_columns if by_key else list(schema.columns)
    if len(head) != len(columns):
        raise _head_arity_error(query, select, head, target, operator)
    _check_types(query, head, columns)
    query_heads.check_order(query, head, columns, target)
    return select, by_key


def _head_arity_error(query: QueryCompiler, select: nodes.Select, head: Head, target: nodes.Collection, operator: str) -> ArityError:
    """Return the error for a head with the wrong number of columns. The hint addresses the most likely cause."""
    schema = target.schema
    column_nodes = [node for _, node in head]
    hint = schema.width_hint(len(head))
    if len(head) == 1 and isinstance(column_nodes[0], ast.IfExp):
        hint = "choose in each column, as in (a if p else b, c if p else d), or write two queries, with `if p` and `if not p`"
    elif by_names := query_heads.hint_by_names(query, head, schema.key_names if operator == "<-" else schema.names):
        hint = by_names
    elif operator == "<-":
        hint = f"write the whole row or just the key: {schema}"
        if len(head) == 1:
            hint += f"; if this value is one row, write {_starred(query, column_nodes[0])}"
    elif head and all(isinstance(node, ast.Tuple) for node in column_nodes):
        hint = "a tuple is one row; for several rows, write a list: [(…), (…)]"
    elif schema.width == 1:
        hint = "write a single value; if the value is a tuple, write ((…),)"
    elif len(head) == 1:
        text = query.names.text(column_nodes[0])
        hint = f"write a tuple of {', '.join(schema.names)}, or row(x, column=value)"
        hint += f"; if this value is one row, write {_starred(query, column_nodes[0])}"
        rows = f"(x for … for x in {text})" if select.body else f"(x for x in {text})"
        hint += f"; if it holds rows, write {rows}"
    span = query.span(column_nodes[0]) if len(head) == 1 else select.span
    if len(head) > 1:
        # Point at the head alone, from its first column to its last.
        last = query.span(column_nodes[-1])
        first = query.span(column_nodes[0])
        if first.file == last.file and (first.line, first.column) <= (last.line, last.column):
            span = Span(first.line, first.column, last.end_line, last.end_column, first.file)
    return ArityError(
        f"{target.name} has {counted(schema.width, 'column')}, but this row has {counted(len(head), 'value')}", span, hint=hint
    )


def _starred(query: QueryCompiler, value: ast.expr) -> str:
    """Return the source of a head that has the items of a value as its columns."""
    text = query.names.text(value)
    return f"(*{text},)" if isinstance(value, ast.Name | ast.Attribute | ast.Subscript | ast.Call) else f"(*({text}),)"


def _check_types(query: QueryCompiler, head: Head, columns: list[Column]) -> None:
    """Check that each expression of the head can be stored in its column."""
    unhashable_values.check_head(query, head, columns)
    for (expression, node), column in zip(head, columns, strict=True):
        check_value(query, expression, node, column)


def _can_split_chain(test: ast.Compare) -> bool:
    """Return whether a chain such as `a < b < c` may be split. Splitting evaluates `b` twice, so `b` must be a name, constant or column."""
    return all(isinstance(middle, ast.Name | ast.Constant) or _is_column(middle) for middle in test.comparators[:-1])


def _is_column(node: ast.expr) -> bool:
    """Return whether the node has the form `name.attribute`, like a column of a row variable."""
    return isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name)


def _split_chain(test: ast.Compare) -> Iterator[ast.Compare]:
    """Split `a == b == c` into `a == b` and `b == c`, so that each comparison can serve as a join."""
    lefts = [test.left, *test.comparators]
    for left, operator, right in zip(lefts, test.ops, test.comparators, strict=False):
        pair = ast.copy_location(ast.Compare(left, [operator], [right]), test)
        # An operand that stands for a name has the position of that name's assignment.
        starts = [(node.lineno, node.col_offset) for node in (test, left, right)]
        if starts == sorted(starts) and right.lineno <= (test.end_lineno or 0):
            pair = changed(ast.copy_location(pair, left), end_lineno=right.end_lineno, end_col_offset=right.end_col_offset)
        yield pair


def _bound_names(target: ast.expr) -> Iterator[ast.Name]:
    """Yield the variables in the target of a `for`, except `_`."""
    for node in all_nodes(target):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and node.id != "_":
            yield node


def _loop_target(node: ast.expr, query: QueryCompiler) -> nodes.Target:
    """Compile the target of a `for` to a name, or to nested tuples of names: `a, (b, _)` becomes ("a", ("b", "_"))."""
    match node:
        case ast.Name(name):
            return name
        case ast.Tuple(elements) | ast.List(elements):
            return tuple(_loop_target(element, query) for element in elements)
    description = "a * in a pattern" if isinstance(node, ast.Starred) else f"{ast.unparse(node)} as a target"
    raise UnsupportedStatement(
        f"{description} is not allowed in a query", query.span(node), hint="use plain names, as in `for a, b, _ in self.collection`"
    )
