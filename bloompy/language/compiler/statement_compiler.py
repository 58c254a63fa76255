"""`StatementCompiler`, which compiles the statements of one method to rules of the intermediate representation (IR).

It knows three kinds of statement, to which `desugaring` reduces all others:

    ```
    self.path <= (l for l in self.link)            # fills a collection; the operator can also be <+ <- <+- <~
    cheap = (l for l in self.link if l.cost < 5)   # defines a temporary: a collection that only this method can read
    (l for l in self.link if l.cost < 0)           # a bare query, only in an @invariant method
    ```

Each statement becomes one or more rules. The function `queries` in `comprehension_compiler` compiles the right sides.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from contextlib import contextmanager

import attrs

from bloompy.base.syntax_trees import without_docstring
from bloompy.errors import IllegalOperator, RuleError, UnsupportedStatement
from bloompy.language.analysis.dependencies import references
from bloompy.language.compiler.class_scope import ClassScope
from bloompy.language.compiler.column_spelling import with_declared_spelling
from bloompy.language.compiler.comprehension_compiler import queries
from bloompy.language.compiler.mistakes.misused_operations import check_uses_of_operations
from bloompy.language.compiler.mistakes.statement_errors import assigned_twice_error, statement_error
from bloompy.language.compiler.operation_bodies import as_loop_over_calls, open_end_of
from bloompy.language.compiler.operations import Operation
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.compiler.source_lookup import function_syntax
from bloompy.language.compiler.super_calls import without_super_calls
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax import statement_operators
from bloompy.language.compiler.syntax.known_syntax import check_syntax_is_known
from bloompy.language.compiler.syntax.unpacking_comprehensions import without_unpacking
from bloompy.language.compiler.syntax.variable_marks import with_marked_variables
from bloompy.language.ir import nodes
from bloompy.language.ir.migration_rules import note, once
from bloompy.language.ir.walk import head_names
from bloompy.schema import Column, schema_of


class StatementCompiler:
    """Compiles the statements of one method. Give it each statement in order, then call `finish`.

    Attributes:
        method: the decorated method.
        body: the statements of the method, without its docstring and `super().name()`.
        names: the names that the method can use. Each assignment adds one.
        open_end: as in `CompiledMethod`.
        label: "Class.method", the name that users see for these rules.
        scope: "python.module:Class", which tells the engine where to look up the global names in these rules.
        rules: the rules compiled so far.
        statement: the statement number that the next rule gets.
    """

    def __init__(self, method: RuleMethod, scope: ClassScope) -> None:
        self.method = method
        syntax = with_declared_spelling(function_syntax(method.function), scope.column_spellings)
        body = without_super_calls(without_docstring(syntax.body), method.function)
        self.open_end = None
        if isinstance(method, Operation):
            self.open_end = open_end_of(method, body)
            body = as_loop_over_calls(method, body)
        self.names = MethodNames(method, scope, body)
        check_syntax_is_known(self.names, body)
        check_uses_of_operations(self.names, body)
        self.body = without_unpacking(self.names, body)
        if isinstance(syntax, ast.AsyncFunctionDef):
            hint = "remove `async`, because rules cannot await anything"
            raise UnsupportedStatement("a rule method cannot be async", self.names.span(syntax), hint=hint)
        owner = self.names.owner
        self.label = f"{owner.rpartition('.')[2] or scope.name}.{method.function.__name__}"
        self.scope = f"{method.function.__module__}:{owner}"
        self.rules: list[nodes.Rule] = []
        self.statement = 0

    def finish(self) -> None:
        """Complete `rules` after the last statement."""
        self.drop_unread_temporaries()
        if self.method.kind == "migration" and self.rules:
            # One more rule records in the table `migrated` that this migration has run.
            self.rules.append(note(self.rules[0], self.method.function.__name__))

    @contextmanager
    def _numbered(self, at: ast.stmt) -> Iterator[list[nodes.Rule]]:
        """Give the rules that the `with` block adds the next statement number. Afterwards, the yielded list has these rules."""
        first_new_rule = len(self.rules)
        first_new_subquery = len(self.names.subquery_temporaries)
        new_rules: list[nodes.Rule] = []
        try:
            yield new_rules
        finally:
            # This is also needed after an error, because a later statement may share a subquery with this one.
            count = len(self.rules) - first_new_rule
            self.insert_subquery_rules(first_new_subquery, first_new_rule, at)
            new_rules += self.rules[len(self.rules) - count :]
            self.statement += 1

    def with_written_names(self, error: RuleError) -> RuleError:
        """Return the error with the user's own variable names in place of any names that the compiler generated."""
        message = self.names.as_written(error.message)
        hint = self.names.as_written(error.hint or "") or None
        return error if (message, hint) == (error.message, error.hint) else type(error)(message, error.span, hint=hint)

    def insert_subquery_rules(self, first_new_subquery: int, first_new_rule: int, at: ast.stmt) -> None:
        """Add the rules for the subqueries of the statement `at`, which was just compiled.

        A subquery such as `len(self.vote)` gets a hidden temporary, which needs a rule to fill it. Each such rule counts as
        a statement of its own, and goes before the rules of `at`. The rules of `at` are renumbered accordingly.

        Args:
            first_new_subquery: the index at which the statement's entries begin in `names.subquery_temporaries`.
            first_new_rule: the index at which the statement's rules begin in `rules`.
            at: the statement.
        """
        if first_new_subquery == len(self.names.subquery_temporaries):
            return
        statement_rules = self.rules[first_new_rule:]
        del self.rules[first_new_rule:]
        for subquery in self.names.subquery_temporaries[first_new_subquery:]:
            self.add_rule(subquery.collection.name, "=", subquery.query, at)
            self.statement += 1
        self.rules += [attrs.evolve(rule, statement=self.statement) for rule in statement_rules]

    def drop_unread_temporaries(self) -> None:
        """Remove the temporaries that no rule reads, and their rules. One whose name is never used stays, so that `check` reports it."""
        names = self.names
        droppable = {subquery.collection.name for subquery in names.subquery_temporaries}
        droppable |= {names.temporaries[name].name for name in names.read_as_items}
        # We repeat, because a dropped rule may have been the only reader of another temporary.
        while unread := droppable - {reference.collection for rule in self.rules for reference in references(rule, {})}:
            droppable -= unread
            self.rules = [rule for rule in self.rules if rule.head not in unread]
            names.temporaries = {name: temporary for name, temporary in names.temporaries.items() if temporary.name not in unread}
            names.subquery_temporaries = [subquery for subquery in names.subquery_temporaries if subquery.collection.name not in unread]

    def compile_statement(self, statement: ast.stmt) -> None:
        """Compile one statement of the method, and append its rules to `rules`."""
        match statement:
            case ast.Assign([ast.Name(name)], query):
                self.compile_temporary(name, query, statement)
            case ast.Expr(value) if self.method.kind == "invariant":
                self.compile_invariant([value], statement)
            case ast.Expr(ast.Compare(_, [_]) as comparison) if parsed := statement_operators.parse_statement(self.names, comparison):
                # Python parses every operator of Bloom as a comparison: `a <+ b` is `a < (+b)`.
                self.compile_rule(self.target(parsed.left, parsed.operator), parsed.operator, [parsed.query], statement)
            case _:
                raise statement_error(self.names, statement)

    def try_statement(self, statement: ast.stmt) -> bool:
        """Compile a statement if it is valid as written, and return whether it is. A failure leaves only unread subqueries."""
        rule_count = len(self.rules)
        refusal_count = len(self.names.refusals)
        try:
            self.compile_statement(statement)
        except RuleError:
            self.rules[rule_count:] = [rule for rule in self.rules[rule_count:] if rule.head and rule.operator == "="]
            del self.names.refusals[refusal_count:]
            return False
        return True

    def _marked(self, query: ast.expr) -> ast.expr:
        return with_marked_variables(query, self.names.temporaries)

    def target(self, left: ast.expr, operator: nodes.Operator) -> nodes.Collection:
        """Return the collection on the left side of a statement, after checking that this method may fill it with this operator."""
        target = self.names.fillable(left)
        statement_operators.check(self.names, left, operator, target)
        return target

    def compile_rule(
        self, target: nodes.Collection, operator: nodes.Operator, right_sides: list[ast.expr], at: ast.stmt
    ) -> list[nodes.Rule]:
        """Compile a statement such as `self.collection <= query`, and return its rules. A rewritten one can have several right sides."""
        with self._numbered(at) as rules:
            for right_side in right_sides:
                for select, by_key in queries(self.names, self._marked(right_side), target, operator):
                    self.add_rule(target.name, operator, select, at, by_key)
        return rules

    def try_query(self, query: ast.expr, at: ast.stmt) -> nodes.Select:
        """Compile a comprehension only to look at the result. `finish` drops its subqueries, unless a rule shares them."""
        with self._numbered(at):
            select, _ = next(queries(self.names, self._marked(query), None, "invariant"))
        return select

    def compile_invariant(self, values: list[ast.expr], at: ast.stmt) -> list[nodes.Rule]:
        """Compile the bare queries of one statement of an `@invariant` method, and return their rules."""
        with self._numbered(at) as rules:
            for value in values:
                self._add_invariant(self._marked(value), at)
        return rules

    def _add_invariant(self, value: ast.expr, at: ast.stmt) -> None:
        """Add the rule for one bare query. It has the head "", because it fills no collection."""
        if isinstance(value, ast.Compare) and self.names.path(value.left) is not None:
            raise IllegalOperator(
                "an invariant cannot fill a collection",
                self.names.span(value),
                hint="write only the query, which must stay empty, or move the rule to a @rule method",
            )
        if not isinstance(value, ast.GeneratorExp | ast.ListComp | ast.SetComp) and self.names.scanned_collection(value) is None:
            raise self.invariant_error(value, at)
        for select, _ in queries(self.names, value, None, "invariant"):
            self.add_rule("", "=", select, at)

    def invariant_error(self, value: ast.expr, at: ast.stmt) -> RuleError:
        """Return the error for an invariant that is not a query."""
        if self.names.path(value) is not None:
            return self.names.not_a_collection(value)
        return UnsupportedStatement(
            "an invariant must be a query",
            self.names.span(at),
            hint="write (row for row in self.collection if condition) to find what must not happen, or `assert condition`",
        )

    def compile_temporary(self, name: str, query: ast.expr, at: ast.stmt) -> None:
        """Declare the temporary `name`, and add the rule that fills it from a comprehension. Its columns come from the head."""
        names = self.names
        if name in names.temporaries or name == names.self_name:
            raise assigned_twice_error(names, name, at)
        full_name = f"{names.temporary_prefix}:{name}"
        with self._numbered(at):
            [(select, _)] = queries(names, self._marked(query), None, "=")
            self.add_rule(full_name, "=", select, at)
        # A variable in the head gives its column the name that the author wrote, even if it was renamed to avoid a clash.
        schema = schema_of([Column(names.original_names.get(column, column)) for column in head_names(select)])
        temporary = nodes.Collection(full_name, "temporary", schema, owner=names.owner, span=names.span(at))
        names.temporaries[name] = names.collections[full_name] = temporary

    def add_rule(self, head: str, operator: nodes.Operator, select: nodes.Select, at: ast.AST, by_key: bool = False) -> None:
        """Append the rule `head operator select`, where `head` names a collection. `by_key` marks a `<-` that gives only keys."""
        span = self.names.statement_span(at)
        kind = self.method.kind
        if kind == "invariant" and head:
            # This rule fills a temporary of an @invariant method. Rows in a temporary are not violations.
            kind = "rule"
        elif not head:
            kind = "invariant"  # A @rule method gets such a rule for an `assert` or a `raise`.
        elif kind == "migration":
            # A migration is a bootstrap rule with one more condition: the table `migrated` must not list the method yet.
            kind = "bootstrap"
            select = once(select, self.method.function.__name__)
        self.rules.append(nodes.Rule(self.label, self.statement, kind, head, operator, select, by_key, self.scope, "", span))
