"""Compiles the Python expressions inside a query to expressions of the intermediate representation (IR).

A *selection* is a call such as `self.link(src="a")`, which stands for the matching rows.

`ExpressionCompiler.read` is the entry point. It looks up the type of the syntax node in `_READERS`, at the end of this module, and calls
the method listed there.
Forms with a special meaning in Bloom get their own IR nodes:

    x.cost                  Field
    self.link[key]          Lookup, or Get if the collection has a default
    key in self.link        Member
    any(… for x in self.c)  Exists
    agg.sum(x.cost)         Aggregate

Anything else is plain Python, and becomes a template with numbered holes. For example, `x.cost + 1` becomes "_0 + _1", and the *parts*
`x.cost` and `1` fill the holes.
"""

from __future__ import annotations

import ast
from collections.abc import Callable
from typing import Any

from attrs import evolve

from bloompy.base.human_readable_text import closest, counted, did_you_mean
from bloompy.base.source_span import Span
from bloompy.base.user_code.impure_functions import hint_against
from bloompy.errors import AggregateError, ArityError, UnknownColumn, UnknownName, UnsupportedStatement
from bloompy.language.compiler import (
    aggregate_call_compiler,
    collection_call_filters,
    collection_conditions,
    collection_lookup_keys,
    expression_templates,
    keyword_heads,
    scalar_subqueries,
    singleton_columns,
)
from bloompy.language.compiler.borrowed_names import MISSING, NameOf, OwnClass
from bloompy.language.compiler.class_scope import TICK_VALUES
from bloompy.language.compiler.helper_methods import is_property
from bloompy.language.compiler.mistakes import rows_as_scalars
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.compiler.subquery_variable_renaming import rename_apart
from bloompy.language.compiler.symbol_table import AsFunction, shown
from bloompy.language.ir import nodes
from bloompy.language.ir.lookup_key_expressions import default_row
from bloompy.lattices import Growth, growth_of

# For each kind of expression that a rule may not contain: its description in the error message, and a hint.
_FORBIDDEN = {
    ast.NamedExpr: ("an assignment expression", "assign the name above this statement"),
    ast.Yield: ("a yield", "write self.collection <= query"),
    ast.YieldFrom: ("a yield", "write self.collection <= query"),
    ast.Await: ("an await", "a rule runs within one tick, and cannot wait"),
    ast.Starred: ("a * here", "to unpack a row in a head, write (*row, more)"),
    ast.Slice: ("a slice here", "write it after a tuple or a text, as in x.entries[:2]"),
    ast.TemplateStr: ("a t-string here", "build it in a function of the module"),  # `desugaring` rewrites it to calls.
}


type Check = Callable[[ExpressionCompiler, nodes.Expression, ast.expr], None]
"""A function that checks a compiled expression for mistakes. It also gets the syntax, so that it can point at the source."""


class ExpressionCompiler(QueryBindings):
    """Compiles the expressions of one query. Most methods are named after the form of syntax that they compile.

    `exists`, `has_rows` and `clauses` have to bind variables, so the subclass `QueryCompiler` implements them.
    """

    def read(self, node: ast.expr) -> nodes.Expression:
        """Compile an expression to the IR.

        Raises:
            RuleError: the expression is not valid in a rule. The error points at the innermost wrong node.
        """
        if node in self.names.tested_for_truth and collection_conditions.is_row_test(self.names, node):
            return self.has_rows(node)
        reader = _READERS.get(type(node))
        if reader is not None:
            return reader(self, node)
        if type(node) in _FORBIDDEN:
            description, hint = _FORBIDDEN[type(node)]
            raise UnsupportedStatement(f"{description} is not allowed in a rule", self.span(node), hint=hint)
        return self.python(node)

    def truth(self, node: ast.expr, check: Check = rows_as_scalars.check_truth) -> nodes.Expression:
        """Compile an expression that is used as a condition, and pass the result to `check`.

        A collection in a condition tests whether there are rows, as in `if x.n > 0 and not self.blocked`.
        """
        self.names.tested_for_truth.update(collection_conditions.tested_operands(node))
        condition = self.without_aggregates(node)
        check(self, condition, node)
        return condition

    def python(self, node: ast.expr) -> nodes.Expression:
        """Compile a plain Python expression to a template, such as "_0 + _1", and the parts that fill its holes."""
        if isinstance(node, ast.IfExp):
            self.names.tested_for_truth.update(collection_conditions.tested_operands(node.test))
        template, parts = expression_templates.split(node, self)
        rows_as_scalars.check_expression(self, node, parts)
        return nodes.Python(template, parts, self.span(node))

    # -- names

    def name(self, node: ast.Name, called: bool = False) -> nodes.Expression:
        """Compile a bare name: a variable of the query, or a global.

        `called` is true if the name is the function of a call, as `f` is in `f(x)`.
        """
        name = node.id
        span = self.span(node)
        if name in self.rows:
            return nodes.RowVariable(name, self.rows[name], span)
        if name in self.values:
            return nodes.Variable(name, span)
        if name == self.names.self_name:
            raise UnsupportedStatement(
                "self alone is not a value", span, hint="use one of its attributes, such as self.collection, self.param or self.me"
            )
        if name in self.names.temporaries:
            raise self.as_value_error(node, f"the temporary {name}")
        # In a pattern, `_` binds nothing. But `_(…)` may call a global function of that name.
        if name == "_" and not called:
            raise UnknownName("`_` has no value", span, hint="name the column in the `for`")
        if name in self.bound_later:
            raise UnknownName(f"{name!r} is used before the `for` that binds it", span, hint="move the condition after that `for`")
        if name in self.names.locals:
            raise UnknownName(f"{name!r} is used before it is assigned", span, hint="assign the temporary above the rules that use it")
        self.check_global(node, called)
        match self.names.borrowed.get(name):
            case NameOf(helper, written) if written not in helper.__code__.co_freevars:
                return nodes.Python(f"_0.{written}", (nodes.Global(self.names.name_for_module(helper), span),), span)
        return nodes.Global(name, span)

    def check_global(self, node: ast.Name, called: bool) -> None:
        """Reject a misspelled global name, an impure function, or an aggregate that is used without being called.

        Other undefined names pass, because the module may still define them before the rule runs.
        An undefined name is rejected only in three cases: it resembles a variable, it names a collection or param, or it is `agg`.
        """
        value = self.names.object(node.id)
        if value is MISSING:
            similar_variable = None if called else closest(node.id, [*self.rows, *self.values])
            if similar_variable:
                raise UnknownName(f"the name {node.id!r} is not defined", self.span(node), hint=f"did you mean {similar_variable}?")
            if node.id in self.names.collections or node.id in self.names.scope.parameters:
                raise UnknownName(f"the name {node.id!r} is not defined", self.span(node), hint=f"did you mean self.{node.id}?")
            if node.id == "agg":
                raise UnknownName("the name 'agg' is not defined", self.span(node), hint="write `from bloompy import agg`")
        elif callable(value):
            hint = hint_against(value)
            if hint:
                raise UnsupportedStatement(f"{node.id} is not allowed in a rule", self.span(node), hint=hint)
            if aggregate_call_compiler.is_aggregate(value) and not called:
                raise AggregateError(f"the aggregate {node.id} is not called", self.span(node), hint=f"write {node.id}(…) in a head")

    def as_value_error(self, node: ast.AST, description: str) -> UnsupportedStatement:
        """Return the error for a collection that is used where a value is needed. `description` names the collection in the message."""
        hint = "read its rows with `for`, `in`, [key] or (column=value)"
        collection = self.names.collection(node)
        if isinstance(node, ast.Name):
            hint = f"read its rows with `for x in {node.id}`, or count them with len({node.id})"
        if collection is not None and isinstance(node, ast.Attribute):
            text = ast.unparse(node)
            hint += f"; bool({text}) tells whether it has any, and sorted({text}) is a list of them"
            if not collection.schema.key_indexes:
                hint = (
                    f"write {text}.{collection.schema.names[0]} for the value of its only row, "
                    f"or bool({text}) to test whether that row exists"
                )
        return UnsupportedStatement(f"{description} is a collection, not a value", self.span(node), hint=hint)

    # -- attributes and subscripts

    def attribute(self, node: ast.Attribute) -> nodes.Expression:
        """Compile `a.b`: an attribute of `self`, the value of a lattice, a column of a row, or an attribute of a Python value."""
        if self.names.path(node) is not None:
            return self.attribute_of_self(node)
        owner = node.value
        collection = self.names.collection(owner)
        if collection is not None:
            if collection.lattice and node.attr == "value":
                return self.lattice_value(node)
            if collection.lattice or isinstance(owner, ast.Name):
                raise singleton_columns.misplaced_error(self, collection, node)
            return singleton_columns.of_one_row(self, self.source(owner), node)
        if isinstance(owner, ast.Name) and owner.id not in self.rows and owner.id not in self.values:
            self._check_unbound_row(owner, node.attr)
        global_object = self.names.object_of(node, {**self.rows, **self.values})
        if global_object is not MISSING and aggregate_call_compiler.is_aggregate(global_object):
            text = ast.unparse(node)
            raise AggregateError(f"the aggregate {text} is not called", self.span(node), hint=f"write {text}(…) in a head")
        hint = hint_against(global_object) if global_object is not MISSING and callable(global_object) else None
        if hint:
            raise UnsupportedStatement(f"{ast.unparse(node)} is not allowed in a rule", self.span(node), hint=hint)
        compiled_owner = self.read(owner)
        if isinstance(compiled_owner, nodes.RowVariable | nodes.Lookup | nodes.Get):
            source = self.names.collections[compiled_owner.collection]
            if not singleton_columns.is_method_of_rows(source, node.attr):
                return self.column(compiled_owner, node)
        return nodes.Python(f"_0.{node.attr}", (compiled_owner,), self.span(node))

    def attribute_of_self(self, node: ast.Attribute) -> nodes.Expression:
        """Compile `self.name` as a value. It must be `me`, `now`, `step` or `rand`, a param, or another member of the class."""
        path = str(self.names.path(node))
        span = self.span(node)
        if path in TICK_VALUES:
            return nodes.TickValue(path, span)  # type: ignore[arg-type]
        if path in self.names.scope.parameters:
            return nodes.Parameter(path, span)
        if path in self.names.scope.members:
            return nodes.Method(path, span) if isinstance(node.ctx, AsFunction) else self._member(path, span)
        if path in self.names.collections:
            # A collection is never a value. But if the rule may not even read it, `readable` raises that error first.
            self.names.readable(node)
            if self.names.collections[path].lattice:
                raise UnsupportedStatement(f"self.{path} is a lattice, not a value", span, hint=f"write self.{path}.value")
            raise self.as_value_error(node, f"self.{path}")
        if path in self.names.scope.modules:
            raise self.names.not_a_collection(node)
        raise self.names.unknown(node)

    def _member(self, name: str, span: Span) -> nodes.Expression:
        """Compile a constant of the class, or a helper method or property that is not inlined."""
        names = self.names
        member = names.scope.members[name]
        names.members.add(name)
        if name in names.scope.methods:
            return nodes.Method(name, span)
        if is_property(member):
            return nodes.Python("_0()", (nodes.Method(name, span),), span)
        if hasattr(type(member), "__get__"):
            message = f"rules cannot read {name}, because it is a {type(member).__name__}, which needs an instance"
            raise UnsupportedStatement(message, span, hint=f"declare `{name} = param(…)`, or write a @property")
        # No variable can hide this name, and the printed rule reads as it is written.
        names.borrowed[names.self_name] = OwnClass()
        return nodes.Python(f"_0.{name}", (nodes.Global(names.self_name, span),), span)

    def lattice_value(self, node: ast.Attribute) -> nodes.Expression:
        """Compile `self.lattice.value`. A lattice is stored as one row with an empty key, and that row always exists."""
        source = self.names.readable(node.value)
        span = self.span(node)
        assert source is not None
        if self.inside == "lambda":
            raise UnsupportedStatement(
                "a lambda cannot read a lattice", span, hint="bind its value outside the lambda: for v in (self.lattice.value,)"
            )
        return nodes.Field(nodes.Lookup(source.name, nodes.Python("()", (), span), span), "value", 0, span)

    def row_of(self, source: nodes.Collection, key: nodes.Expression, node: ast.expr) -> nodes.Lookup | nodes.Get:
        """Return the lookup of `key` in the collection `source`. If the collection has a default, a missing key gives the default row.

        Raises:
            UnsupportedStatement: the lookup is inside a lambda and has no default, so the row may be missing.
        """
        if source.default is not None:
            return nodes.Get(source.name, key, default_row(source, key), self.span(node))
        if self.inside == "lambda":
            raise UnsupportedStatement(
                "a lambda cannot look up a row, because the row may be missing",
                self.span(node),
                hint=f"look it up outside the lambda, or declare {source.name} with a default=",
            )
        return nodes.Lookup(source.name, key, self.span(node))

    def column(self, row: nodes.RowVariable | nodes.Lookup | nodes.Get, node: ast.Attribute) -> nodes.Field:
        """Compile `row.column`, where the row is already compiled."""
        schema = self.names.collections[row.collection].schema
        index = schema.index.get(node.attr)
        if index is None:
            hint = did_you_mean(node.attr, schema.names, f"its columns are {schema}")
            if node.attr == "replace":
                hint = f"write row({self.names.text(node.value)}, column=value)"
            raise UnknownColumn(f"{shown(row.collection)} has no column {node.attr!r}", self.span(node), hint=hint)
        return nodes.Field(row, node.attr, index, self.span(node))

    def subscript(self, node: ast.Subscript) -> nodes.Expression:
        """Compile `a[b]`: a lookup `self.c[key]`, a column by position as in `row[0]`, or a subscript of a Python value."""
        if self.names.collection(node.value) is not None:
            source = self.source(node.value)
            collection_lookup_keys.check_is_no_position(self, source, node)
            return self.row_of(source, collection_lookup_keys.key(self, source, node.slice), node)
        row = self.read(node.value)
        if isinstance(row, nodes.RowVariable | nodes.Lookup | nodes.Get):
            position = self.read(node.slice) if not isinstance(node.slice, ast.Slice) else None
            if isinstance(position, nodes.Const) and type(position.value) is int:
                return self._column_at(row, position.value, node)
        return self.python(node)

    def source(self, node: ast.expr) -> nodes.Collection:
        """Return the collection that the node names, after checking that the rule may read its rows."""
        collection = self.names.readable(node)
        assert collection is not None
        if collection.lattice:
            text = ast.unparse(node)
            raise UnsupportedStatement(f"{text} is a lattice, so it has no rows", self.span(node), hint=f"write {text}.value")
        return collection

    def _column_at(self, row: nodes.RowVariable | nodes.Lookup | nodes.Get, position: int, node: ast.Subscript) -> nodes.Field:
        """Compile `row[position]` to the column at that position. A negative position counts from the end."""
        schema = self.names.collections[row.collection].schema
        if not -schema.width <= position < schema.width:
            raise ArityError(
                f"{shown(row.collection)} has {counted(schema.width, 'column')}, but none at {position}",
                self.span(node),
                hint=f"its columns are {schema}",
            )
        index = position % schema.width
        return nodes.Field(row, schema.names[index], index, self.span(node))

    def _check_unbound_row(self, name: ast.Name, attribute: str) -> None:
        """Reject `y.src` if `y` is undefined and a row variable has the column `src`. Then `y` is probably a typo for that variable."""
        if name.id in self.bound_later or name.id in self.names.locals or self.names.object(name.id) is not MISSING:
            return
        candidates = [row for row, collection in self.rows.items() if attribute in self.names.collections[collection].schema.index]
        if candidates:
            suggestion = closest(name.id, candidates) or candidates[0]
            raise UnknownName(f"the name {name.id!r} is not defined", self.span(name), hint=f"did you mean {suggestion}?")

    # -- calls

    def call(self, node: ast.Call) -> nodes.Expression:
        """Compile a call: `self.c.get(…)`, a builtin such as `any` or `len` over a collection, an aggregate, or a plain Python call."""
        function = node.func
        if self.names.collection(function) is not None:
            raise collection_call_filters.as_value_error(self, node)
        if keyword_heads.is_row(self, node):
            raise UnsupportedStatement(
                "row(…) builds a whole row, so it cannot be nested inside another row", self.span(node), hint="write the column: x.column"
            )
        if isinstance(function, ast.Attribute):
            if (source := self.names.collection(function.value)) is not None:
                if function.attr != "get":
                    raise singleton_columns.misplaced_error(self, source, function)
                return self.get(node, function)
            if aggregate_call_compiler.is_module(self.names.object_of(function.value, {**self.rows, **self.values})):
                return aggregate_call_compiler.builtin(self, node, function.attr)
            if aggregate_call_compiler.is_aggregate(callee := self.names.object_of(function, {**self.rows, **self.values})):
                return aggregate_call_compiler.call(self, node, callee)
            template, parts = expression_templates.split(node, self)
            return nodes.Python(template, parts, self.span(node), self._growth(function))
        if isinstance(function, ast.Name) and function.id not in self.rows and function.id not in self.values:
            return self._call_of_name(node, function)
        return self.python(node)

    def _call_of_name(self, node: ast.Call, function: ast.Name) -> nodes.Expression:
        """Compile `f(…)`, where `f` is a bare name and not a variable of the query."""
        callee = self.names.object_of(function)
        scanned = self._collection_within(node)
        # `any(… for x in self.c)` and `all(…)` are compiled to a test for matching rows.
        if callee in (any, all) and scanned is not None:
            return self.exists(node)
        # `bool(self.c)` tests whether the collection has rows.
        if callee is bool and len(node.args) == 1 and not node.keywords:
            self.names.tested_for_truth.update(collection_conditions.tested_operands(node.args[0]))
            if collection_conditions.is_row_test(self.names, node.args[0]):
                return self.has_rows(node.args[0])
        # `len(self.c)`, `sum(x.v for x in self.c)` and the like are subqueries that yield one value.
        builtin = None if scanned is None else scalar_subqueries.name_of(callee)
        if builtin is not None and not scalar_subqueries.takes_set(node, builtin):
            return scalar_subqueries.read(self, node, builtin)
        if callee is not MISSING and callable(callee):
            if aggregate_call_compiler.is_aggregate(callee):
                return aggregate_call_compiler.call(self, node, callee)
            self._check_scalar_aggregate(node, function, callee)
        template, parts = expression_templates.split(node, self, self.name(function, called=True))
        return nodes.Python(template, parts, self.span(node), growth_of(callee))

    def _growth(self, function: ast.Attribute) -> Growth | None:
        """Return the declared monotonicity of the function `module.f`, `Class.f` or `self.f`, or None if it has none."""
        path = self.names.path(function)
        if path is not None:
            return growth_of(self.names.scope.methods.get(path))
        return growth_of(self.names.object_of(function, {**self.rows, **self.values}))

    def _check_scalar_aggregate(self, node: ast.Call, function: ast.Name, callee: Any) -> None:
        """Reject a call such as `min(p.cost)` if the column holds a single number or bool. The author meant `agg.min(p.cost)`."""
        if callee not in (min, max, sum, any, all) or len(node.args) != 1 or node.keywords:
            return
        argument = self.read(node.args[0]) if isinstance(node.args[0], ast.Attribute) else None
        if isinstance(argument, nodes.Field):
            column = self.names.collections[argument.row.collection].schema.columns[argument.index]
            if column.type in (int, float, bool):
                raise AggregateError(
                    f"the built-in {function.id}() needs several values, but got a single {column.text}",
                    self.span(node),
                    hint=f"write agg.{function.id}(…) to aggregate over the group",
                )

    def _collection_within(self, node: ast.Call) -> ast.expr | None:
        """Return the first collection or selection in the call's arguments.

        It may be an argument itself, or the source of a `for` in a comprehension. Return None if there is none.
        """
        for argument in node.args:
            if self.names.scanned_collection(argument) is not None:
                return argument
            if isinstance(argument, ast.GeneratorExp | ast.ListComp | ast.SetComp):
                for generator in argument.generators:
                    if self.names.scanned_collection(generator.iter) is not None:
                        return generator.iter
        return None

    def is_value_of_rows(self, node: ast.AST) -> bool:
        """Return whether the node computes one value from the rows of a collection, as `len(self.c)` or `{x.v for x in self.c}` does."""
        if isinstance(node, ast.Call) and scalar_subqueries.name_of(self.names.object_of(node.func)):
            return self._collection_within(node) is not None
        return isinstance(node, ast.SetComp) and any(
            self.names.scanned_collection(generator.iter) is not None for generator in node.generators
        )

    def get(self, node: ast.Call, function: ast.Attribute) -> nodes.Expression:
        """Compile `self.c.get(key, default)`. The default is a whole row. `desugaring` rewrites a call without one."""
        source = self.source(function.value)
        arguments = list(node.args)
        keywords = {keyword.arg: keyword.value for keyword in node.keywords}
        if "default" in keywords:
            arguments.append(keywords.pop("default"))
        if len(arguments) != 2 or keywords:
            text = ast.unparse(function.value)
            row = f"({', '.join(source.schema.names)}{',' * (source.schema.width == 1)})"
            raise ArityError(
                f"get takes a key and a default row, but got {counted(len(arguments) + len(keywords), 'argument')}",
                self.span(node),
                hint=f"write {text}.get(key, {row}); to test whether the row exists, write `key in {text}`",
            )
        return nodes.Get(
            source.name,
            collection_lookup_keys.key(self, source, arguments[0]),
            collection_lookup_keys.default(self, source, arguments[1]),
            self.span(node),
        )

    def exists(self, node: ast.Call) -> nodes.Expression:
        """Compile `any(…)` or `all(…)` over a collection. `QueryCompiler` implements this."""
        raise NotImplementedError

    def has_rows(self, node: ast.expr) -> nodes.Expression:
        """Compile a collection or selection that is used as a condition. `QueryCompiler` implements this."""
        raise NotImplementedError

    # -- operators

    def compare(self, node: ast.Compare) -> nodes.Expression:
        """Compile `key in self.c`, `key not in self.c`, or a comparison of Python values."""
        for operator, right in zip(node.ops, node.comparators, strict=True):
            if isinstance(operator, ast.In | ast.NotIn) and self.names.collection(right) is not None:
                if len(node.ops) > 1:
                    raise UnsupportedStatement(
                        "a membership test on a collection cannot be part of a chained comparison",
                        self.span(node),
                        hint="join the parts with `and`",
                    )
                source = self.source(right)
                key = collection_lookup_keys.key(self, source, node.left)
                return nodes.Member(source.name, key, isinstance(operator, ast.NotIn), self.span(node))
        return self.python(node)

    def unary(self, node: ast.UnaryOp) -> nodes.Expression:
        """Compile `not …` or another unary operator. A negative number such as `-1` becomes a constant."""
        if isinstance(node.op, ast.Not):
            return negation(self.truth(node.operand), self.span(node))
        if isinstance(node.op, ast.USub) and isinstance(node.operand, ast.Constant):
            value = node.operand.value
            if isinstance(value, int | float | complex) and not isinstance(value, bool):
                return nodes.Const(-value, self.span(node))
        return self.python(node)

    def constant(self, node: ast.Constant) -> nodes.Expression:
        """Compile a literal, such as `1` or `"a"`."""
        return nodes.Const(node.value, self.span(node))

    def comprehension(self, node: ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp) -> nodes.Expression:
        """Compile a comprehension that is part of an expression.

        Any comprehension may iterate over Python values.
        Only a set comprehension may iterate over a collection, because only a set needs no order.
        """
        for generator in node.generators:
            if self.names.scanned_collection(generator.iter) is not None:
                if isinstance(node, ast.SetComp):
                    return scalar_subqueries.read(self, node, "set")
                # `desugaring` makes a list of it in most places.
                text = self.names.text(node)
                hint = f"write tuple(sorted({text}))" if self.names.scope.keeps_duplicates else f"write tuple({text})"
                raise UnsupportedStatement(
                    f"a query over {ast.unparse(generator.iter)} cannot be used as a value here", self.span(node), hint=hint
                )
        try:
            return self.python(node)
        except UnsupportedStatement:
            # A subquery cannot use a variable that hides another one. So we try again with new names, if that changes anything.
            renamed = rename_apart(node, {*self.rows, *self.values}, self.names.fresh)
            if renamed is node:
                raise
        return self.python(renamed)


def negation(expression: nodes.Expression, span: Span) -> nodes.Expression:
    """Return the expression `not expression`. Member and Exists have a flag for negation, so for these nodes we flip the flag instead."""
    if isinstance(expression, nodes.Member | nodes.Exists):
        return evolve(expression, negated=not expression.negated, span=span)
    return nodes.Python("not _0", (expression,), span)


_READERS: dict[type[ast.AST], Callable[[ExpressionCompiler, Any], nodes.Expression]] = {
    ast.Constant: ExpressionCompiler.constant,
    ast.Name: ExpressionCompiler.name,
    ast.Attribute: ExpressionCompiler.attribute,
    ast.Subscript: ExpressionCompiler.subscript,
    ast.Call: ExpressionCompiler.call,
    ast.Compare: ExpressionCompiler.compare,
    ast.UnaryOp: ExpressionCompiler.unary,
    ast.GeneratorExp: ExpressionCompiler.comprehension,
    ast.ListComp: ExpressionCompiler.comprehension,
    ast.SetComp: ExpressionCompiler.comprehension,
    ast.DictComp: ExpressionCompiler.comprehension,
}
