"""Prints IR rules as source text.

The text is a statement that a user could have written. Compiling it again gives the same IR, except for the source positions.
The printer builds a Python syntax tree and calls `ast.unparse` on it.
"""

from __future__ import annotations

import ast
import keyword
from collections.abc import Iterable
from enum import Enum
from itertools import takewhile
from typing import Any

from attrs import evolve

from bloompy.language.ir.ast_templates import filled
from bloompy.language.ir.inlined_subqueries import is_inlined_subquery, with_lookups
from bloompy.language.ir.lookup_key_expressions import columns_of, default_row, parts_of
from bloompy.language.ir.migration_rules import as_written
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
    Python,
    RowVariable,
    Rule,
    Scan,
    Select,
    Target,
    TickValue,
    Variable,
)
from bloompy.language.ir.rewrite import STAGE, replaced


def rule_text(rule: Rule, program: Program) -> str:
    """Return the source text of a rule of `program`.

    Names are written as the rule's own class would write them, without the module prefix.
    """
    return _RulePrinter(program, rule).statement(as_written(rule))


def expression_text(expression: Expression, rule: Rule, program: Program) -> str:
    """Return the source text of one expression of a rule."""
    return ast.unparse(_RulePrinter(program, rule).syntax(expression))


# --- statements -------------------------------------------------------------------------------------------------


class _RulePrinter:
    """Converts the parts of one rule to source text or Python syntax trees.

    Attributes:
        program: the program that has the rule. The printer looks up collections in it.
        prefix: the dotted prefix of the rule's inner module, which the printer removes from names.
    """

    def __init__(self, program: Program, rule: Rule) -> None:
        self.program = program
        self.prefix = f"{rule.module}." if rule.module else ""

    def statement(self, rule: Rule) -> str:
        """Return the source text of a whole statement. The conditions before its first `for` become an `if` around it."""
        select = self._with_groups_inlined(rule.query)
        guards = [*takewhile(lambda clause: isinstance(clause, Condition), select.body)]
        if guards:
            tests = [self.syntax(guard.test) for guard in guards if isinstance(guard, Condition)]
            guarded = evolve(rule, query=evolve(select, body=select.body[len(guards) :]))
            return f"if {ast.unparse(ast.BoolOp(ast.And(), tests) if len(tests) > 1 else tests[0])}: {self.statement(guarded)}"
        head = self.local_name(rule.head)
        query = self.query(rule.query, bare=rule.kind != "invariant")
        if rule.kind == "invariant" and not rule.head:
            return query
        if rule.operator == "=":
            return f"{head.partition(':')[2]} = {query}"
        return f"self.{head} {rule.operator} {query}"

    def query(self, query: Select, bare: bool = True) -> str:
        """Return the source text of a query, which is a literal row or a comprehension.

        If `bare` is true, a query that only copies the collection `c` is written as just `self.c`.
        """
        query = self._with_groups_inlined(query)
        match query.body:
            case ():
                return ast.unparse(ast.Tuple([self.syntax(column) for column in query.head], ast.Load()))
            case (Scan("row", collection),) if bare and query.head == self.fields(collection):
                return ast.unparse(self.collection(collection))
        return ast.unparse(ast.GeneratorExp(self.head(query), self.generators(query.body)))

    def _with_groups_inlined(self, query: Select) -> Select:
        """Return the query as the user wrote it.

        The compiler may have moved the query's aggregation into a temporary collection, whose `form` is "groups".
        This method inlines the temporary's body and head expressions again. Other queries are returned unchanged.
        """
        match query.body:
            case (Scan(str(name), collection),) if self.program.by_name[collection].form == "groups":
                groups = next(rule.query for rule in self.program.rules if rule.head == collection)
                row = RowVariable(name, collection)
                head = replaced(query.head, lambda node: groups.head[node.index] if isinstance(node, Field) and node.row == row else None)
                return evolve(query, head=head, body=groups.body)
        return query

    def head(self, query: Select) -> ast.expr:
        """Return the head of a comprehension: `row(name=…)` if the query names its columns, and otherwise a tuple."""
        if query.names:
            columns = [ast.keyword(name, self.syntax(column)) for name, column in zip(query.names, query.head, strict=True)]
            return ast.Call(ast.Name("row", ast.Load()), [], columns)
        return ast.Tuple([self.syntax(column) for column in query.head], ast.Load())

    def fields(self, collection: str) -> tuple[Field, ...]:
        """Return the head that the compiler generates for a query written as just `self.collection`.

        The head lists all columns of a variable named `row`.
        """
        row = RowVariable("row", collection)
        return tuple(Field(row, name, i) for i, name in enumerate(self.program.by_name[collection].schema.names))

    def local_name(self, name: str) -> str:
        """Return a name without the prefix of the rule's inner module."""
        return name.removeprefix(self.prefix)

    # -- queries

    def collection(self, name: str) -> ast.expr:
        """Return the syntax that refers to a collection: `self.name`, or the bare name of a temporary."""
        local_name = self.local_name(name)
        if ":" in local_name:
            return ast.Name(local_name.partition(":")[2], ast.Load())
        return self.of_self(local_name)

    def of_self(self, path: str) -> ast.expr:
        """Return the syntax of `self.a.b` for the dotted path "a.b"."""
        node: ast.expr = ast.Name("self", ast.Load())
        for part in path.split("."):
            node = ast.Attribute(node, part, ast.Load())
        return node

    def generators(self, body: Iterable[Clause]) -> list[ast.comprehension]:
        """Return the `for … in … if …` parts of a comprehension with these clauses."""
        generators: list[ast.comprehension] = []
        for clause in body:
            match clause:
                case Scan(target, collection):
                    generators.append(ast.comprehension(_target(target), self.collection(collection), [], 0))
                case Iterate(target, source):
                    generators.append(ast.comprehension(_target(target), self.syntax(source), [], 0))
                case Condition(test):
                    if not generators:
                        raise ValueError("a query that begins with a condition cannot be written as a comprehension")
                    generators[-1].ifs.append(self.syntax(test))
        return generators

    # -- expressions

    def syntax(self, expression: Expression) -> ast.expr:
        """Return the Python syntax tree of an IR expression."""
        match expression:
            case Const(value):
                return _constant(value)
            case Variable(name) | Global(name) | RowVariable(name):
                return ast.Name(name, ast.Load())
            case Method(name) if name.startswith(STAGE):
                return ast.Name(name.rpartition(":")[2], ast.Load())
            case Parameter(name) | Method(name) | TickValue(name):
                return self.of_self(self.local_name(name))
            case Field(Lookup(collection), "value") if self.program.by_name[collection].lattice:
                return ast.Attribute(self.collection(collection), "value", ast.Load())
            case Python("[*_0]", (value,)) | value if is_inlined_subquery(value):
                return self.syntax(with_lookups(expression, self.prefix.removesuffix("."), self.program))
            case Python("[*_0]", (Field(Get(collection)) as value,)) if self.program.by_name[collection].form.startswith("sorted("):
                # The compiler wrapped the result of `sorted(…)` to make a list of it. The user wrote only the `sorted(…)`.
                return self.syntax(value)
            case Field(Lookup(collection) | Get(collection) as row) if form := self.program.by_name[collection].form:
                return self.subquery(row, form)
            case Field(row, name, index):
                return _column(self.syntax(row), name, index)
            case Python(template, parts):
                return filled(template, [self.syntax(part) for part in parts])
            case Member(collection, key, negated):
                operator = ast.NotIn() if negated else ast.In()
                return ast.Compare(self.key(collection, key), [operator], [self.collection(collection)])
            case Lookup(collection, key):
                return ast.Subscript(self.collection(collection), self.key(collection, key), ast.Load())
            case Get(collection, key, default) if self._is_declared_default(collection, key, default):
                # The user wrote `self.c[key]`, and the compiler added the collection's declared default.
                return ast.Subscript(self.collection(collection), self.key(collection, key), ast.Load())
            case Get(collection, key, default):
                arguments = [self.key(collection, key), self.syntax(default)]
                return ast.Call(ast.Attribute(self.collection(collection), "get", ast.Load()), arguments, [])
            case Exists():
                return self.exists(expression)
            case Aggregate(name, arguments, user):
                function = ast.Name(name, ast.Load()) if user else ast.Attribute(ast.Name("agg", ast.Load()), name, ast.Load())
                return ast.Call(function, [self.syntax(argument) for argument in arguments], [])
        raise TypeError(expression)

    def subquery(self, row: Lookup | Get, form: str) -> ast.expr:
        """Convert a lookup back to the subquery that it was compiled from, such as `len(…)` or `max(…, default=…)`.

        The compiler replaces a subquery with a lookup in a temporary collection. `form` is the subquery's source text, with _0, _1, … in
        place of the lookup's key columns.
        """
        width = len(self.program.schemas[row.collection].key_indexes)
        tree = filled(form, [self.syntax(column) for column in columns_of(row.key, width) or ()])
        if isinstance(tree, ast.Call) and form.startswith(("min(", "max(", "min_by(", "max_by(")) and isinstance(row, Get):
            tree.keywords.append(ast.keyword("default", self.syntax((parts_of(row.default) or ())[-1])))
        return tree

    def key(self, collection: str, key: Expression) -> ast.expr:
        """Return the syntax of a lookup's key.

        The value of a one-column key may itself be a tuple or a row. Such a value is wrapped as `(value,)`, so that the compiler does not
        read it as several key columns.
        """
        written = self.syntax(key)
        has_one_column = len(self.program.by_name[collection].schema.key_indexes) == 1
        wrap = has_one_column and (isinstance(written, ast.Tuple) or isinstance(key, RowVariable | Lookup | Get))
        return ast.Tuple([written], ast.Load()) if wrap else written

    def _is_declared_default(self, collection: str, key: Expression, default: Expression) -> bool:
        """Return whether `default` is the default row that the collection's declaration gives for this key."""
        source = self.program.by_name[collection]
        return source.default is not None and default == default_row(source, key)

    def _tested_collection(self, node: Exists) -> ast.expr | None:
        """Return the syntax of `self.c` if `node` can be written in the short form `if self.c`, and None otherwise.

        The short form only tests whether the collection has rows. Temporaries, and collections with a single bool column, always get the
        long form `any(…)`.
        """
        match node.body:
            case (Scan("_", collection),) if (source := self.program.by_name[collection]).kind != "temporary":
                columns = source.schema.columns
                return self.collection(collection) if len(columns) > 1 or columns[0].type is not bool else None
        return None

    def exists(self, node: Exists) -> ast.expr:
        """Return the syntax of an `Exists`: `any(…)` or `not any(…)`, or the short forms `bool(self.c)` and `not self.c`."""
        if (collection := self._tested_collection(node)) is not None:
            return ast.UnaryOp(ast.Not(), collection) if node.negated else ast.Call(ast.Name("bool", ast.Load()), [collection], [])
        *body, last = node.body
        if isinstance(last, Condition):
            query = ast.GeneratorExp(self.syntax(last.test), self.generators(body))
        else:
            query = ast.GeneratorExp(ast.Constant(True), self.generators(node.body))
        call = ast.Call(ast.Name("any", ast.Load()), [query], [])
        return ast.UnaryOp(ast.Not(), call) if node.negated else call


def _target(target: Target) -> ast.expr:
    """Return the syntax of the left side of a `for`."""
    if isinstance(target, str):
        return ast.Name(target, ast.Store())
    return ast.Tuple([_target(part) for part in target], ast.Store())


def _column(row: ast.expr, name: str, index: int) -> ast.expr:
    """Return `row.name`, or `row[index]` if the column's name cannot be written as an attribute."""
    if name.isidentifier() and not keyword.iskeyword(name):
        return ast.Attribute(row, name, ast.Load())
    return ast.Subscript(row, ast.Constant(index), ast.Load())


def _constant(value: Any) -> ast.expr:
    """Return the syntax of a constant. A negative number becomes a unary minus, so that `ast.unparse` adds parentheses where needed."""
    if isinstance(value, Enum):
        return ast.Name(f"{type(value).__name__}.{value.name}", ast.Load())
    if isinstance(value, int | float | complex) and not isinstance(value, bool) and repr(value).startswith("-"):
        return ast.UnaryOp(ast.USub(), ast.Constant(-value))
    return ast.Constant(value)
