"""`StatementCompiler`, which compiles the flat statements of one method to rules of the intermediate representation (IR).

There are three kinds of flat statement:

    ```
    self.path <= (l for l in self.link)            # fills a collection; the operator can also be <+ <- <+- <~
    cheap = (l for l in self.link if l.cost < 5)   # defines a temporary: a collection that only this method can read
    (l for l in self.link if l.cost < 0)           # a bare query, only in an @invariant method
    ```

Each statement becomes one or more rules. The function `queries` in `comprehension_compiler` compiles the right sides.

An assignment can also define a named value, as in `limit = self.horizon + 1`. Later statements use its definition in place of the name.
Most named values also get a temporary that holds the value as a row, so that `for x in limit` works too.
If the rules use the name only as a value, we drop that temporary at the end.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from contextlib import contextmanager

import attrs

from bloompy.base.syntax_trees import copied, without_docstring
from bloompy.errors import IllegalOperator, RuleError, UnsupportedStatement
from bloompy.language.analysis.dependencies import references
from bloompy.language.compiler.class_scope import ClassScope
from bloompy.language.compiler.column_spelling import with_declared_spelling
from bloompy.language.compiler.comprehension_compiler import QueryCompiler, queries
from bloompy.language.compiler.local_variable_type_inference import NameKind, kind_of
from bloompy.language.compiler.mistakes.statement_errors import assigned_twice_error, statement_error
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.compiler.source_lookup import function_syntax
from bloompy.language.compiler.super_calls import without_super_calls
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax import statement_operators
from bloompy.language.compiler.syntax.known_syntax import check_syntax_is_known
from bloompy.language.compiler.syntax.unpacking_comprehensions import names_of_unpacking_queries, without_unpacking
from bloompy.language.compiler.syntax.variable_name_resolution import MarkedExpression
from bloompy.language.compiler.value_or_rows_disambiguation import resolved
from bloompy.language.ir import nodes
from bloompy.language.ir.migration_rules import note, once
from bloompy.language.ir.walk import head_names
from bloompy.schema import Column, schema_of


def _is_value_only(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node calls `sorted`, `set` or `frozenset`.

    The result of such a call is always used as a single value, never as rows. So `name = sorted(…)` gets no temporary.
    """
    return isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and names.object_of(node.func) in (sorted, set, frozenset)


class StatementCompiler:
    """Compiles the statements of one method. Give it each statement in order, then call `finish`.

    Attributes:
        method: the decorated method.
        body: the statements of the method, without its docstring and `super().name()`.
        unpacking_queries: the names to which the method assigns a `[*e for …]` or `(*e for …)` outside blocks.
        names: the names that the method can use. Each assignment adds one.
        label: "Class.method", the name that users see for these rules.
        scope: "python.module:Class", which tells the engine where to look up the global names in these rules.
        rules: the rules compiled so far.
        statement: the statement number that the next rule gets.
        kinds: the kind (number, text, tuple, …) of each named value that also has a temporary.
        errors_as_rows: the errors from trying to make a temporary of a named list or set, by name.
    """

    def __init__(self, method: RuleMethod, scope: ClassScope) -> None:
        self.method = method
        syntax = with_declared_spelling(function_syntax(method.function), scope.column_spellings)
        body = without_super_calls(without_docstring(syntax.body), method.function)
        self.names = MethodNames(method, scope, body)
        check_syntax_is_known(self.names, body)
        self.body = without_unpacking(self.names, body)
        self.unpacking_queries = names_of_unpacking_queries(body)
        if isinstance(syntax, ast.AsyncFunctionDef):
            hint = "remove `async`, because rules cannot await anything"
            raise UnsupportedStatement("a rule method cannot be async", self.names.span(syntax), hint=hint)
        owner = self.names.owner
        self.label = f"{owner.rpartition('.')[2] or scope.name}.{method.function.__name__}"
        self.scope = f"{method.function.__module__}:{owner}"
        self.rules: list[nodes.Rule] = []
        self.statement = 0
        self.kinds: dict[str, NameKind] = {}
        self.errors_as_rows: dict[str, RuleError] = {}

    def finish(self) -> None:
        """Complete `rules` after the last statement."""
        self.check_lists_are_used()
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

    def check_lists_are_used(self) -> None:
        """Raise the errors that were postponed in `errors_as_rows`.

        A named list or set may have failed to compile as rows. That is fine if some rule uses the name as a value.
        If no rule does, the author must have meant rows, and needs to see the error.
        """
        for name, error in self.errors_as_rows.items():
            if name not in self.names.read_as_value:
                raise self.with_written_names(error)

    def drop_unread_temporaries(self) -> None:
        """Remove unread temporaries, and the rules that fill them.

        This applies only to the temporaries of named values and of subqueries.
        """
        names = self.names
        # A name that is not used at all keeps its temporary, so that `bloompy check` reports it.
        # The exception is a value that may be unhashable, because such a value cannot be stored in a row.
        unhashable = {name for name, kind in self.kinds.items() if kind in (NameKind.CONTAINER, NameKind.UNKNOWN)}
        droppable = {temporary.name for name, temporary in names.temporaries.items() if name in names.read_as_value | unhashable}
        droppable |= {subquery.collection.name for subquery in names.subquery_temporaries}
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
                self.compile_assignment(name, query, statement)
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
        warnings = dict(self.names.warnings)
        errors_as_rows = dict(self.errors_as_rows)
        try:
            self.compile_statement(statement)
        except RuleError:
            self.rules[rule_count:] = [rule for rule in self.rules[rule_count:] if rule.head and rule.operator == "="]
            self.names.warnings = warnings
            self.errors_as_rows = errors_as_rows
            return False
        return True

    def resolve_names(self, query: ast.expr, head_width: int | None, at: ast.stmt) -> ast.expr:
        """Return the right side of a statement, with its names resolved.

        An assigned name can mean the named value or its temporary. In the result, each use of the name is marked with one of the two
        meanings.

        `head_width` is the number of columns that the query must yield, or None if that is not fixed.
        """
        return resolved(self.names, self.kinds, query, head_width, lambda name, rows: self.add_temporary(name, rows, at))

    def target(self, left: ast.expr, operator: nodes.Operator) -> nodes.Collection:
        """Return the collection on the left side of a statement, after checking that this method may fill it with this operator."""
        target = self.names.fillable(left)
        statement_operators.check(self.names, left, operator, target)
        return target

    def compile_rule(
        self, target: nodes.Collection, operator: nodes.Operator, right_sides: list[ast.expr], at: ast.stmt
    ) -> list[nodes.Rule]:
        """Compile a statement such as `self.collection <= query`, and return its rules. A rewritten one can have several right sides."""
        # `<-` takes either whole rows or just keys, so its width is not fixed.
        head_width = None if operator == "<-" else target.schema.width
        with self._numbered(at) as rules:
            for right_side in right_sides:
                for select, by_key in queries(self.names, self.resolve_names(right_side, head_width, at), target, operator):
                    self.add_rule(target.name, operator, select, at, by_key)
        return rules

    def try_query(self, query: ast.expr, at: ast.stmt) -> nodes.Select:
        """Compile a comprehension only to look at the result. `finish` drops its subqueries, unless a rule shares them."""
        with self._numbered(at):
            select, _ = next(queries(self.names, self.resolve_names(query, None, at), None, "invariant"))
        return select

    def compile_invariant(self, values: list[ast.expr], at: ast.stmt) -> list[nodes.Rule]:
        """Compile the bare queries of one statement of an `@invariant` method, and return their rules."""
        with self._numbered(at) as rules:
            for value in values:
                self._add_invariant(self.resolve_names(value, None, at), at)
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

    def compile_assignment(self, name: str, right_side: ast.expr, at: ast.stmt) -> None:
        """Compile `name = query` or `name = value`.

        A query defines a temporary. A value defines a named value, and usually a temporary as well.
        If a name has both, `value_or_rows_disambiguation` decides for each use which one is meant.
        """
        if self.names.is_assigned(name) or name == self.names.self_name:
            raise assigned_twice_error(self.names, name, at)
        with self._numbered(at):
            self._add_name(name, right_side, at)

    def _add_name(self, name: str, right_side: ast.expr, at: ast.stmt) -> None:
        names = self.names
        if isinstance(right_side, ast.Name) and right_side.id in names.named_values:
            # `b = a` gives a second name to the value `a`, so both names share one definition.
            names.read_as_value.add(right_side.id)
            definition = names.named_values[right_side.id]
        else:
            definition = self.resolve_names(right_side, None, at)
        if not names.is_value(definition):
            self.add_temporary(name, definition, at)
            return
        if definition is right_side:
            # The variables inside need their marks now, because this statement or a later one may assign the same name.
            definition = copied(definition)
            MarkedExpression(names, definition)
        if _is_value_only(names, definition):
            self.check_is_value(name, definition)
        else:
            self.add_temporary_for_value(name, definition, at)
        names.named_values[name] = definition

    def add_temporary_for_value(self, name: str, value: ast.expr, at: ast.stmt) -> None:
        """Give a named value a temporary, if the value is valid as rows. A dict or a `range`, for example, gets none.

        Raises:
            RuleError: the expression is valid neither as rows nor as a value.
        """
        try:
            self.add_temporary(name, value, at)
        except RuleError as error:
            if isinstance(value, ast.List | ast.Set | ast.ListComp | ast.SetComp | ast.GeneratorExp):
                # The author may have meant rows. We cannot tell yet, so `check_lists_are_used` decides at the end.
                self.errors_as_rows[name] = error
            self.check_is_value(name, value)
        else:
            first_column = self.rules[-1].query.head[0]  # The last rule is one that fills the new temporary.
            self.kinds[name] = kind_of(self.names, value, first_column)

    def check_is_value(self, name: str, value: ast.expr) -> None:
        """Raise a RuleError unless the expression compiles as a value.

        If the expression is a list or set that already failed to compile as rows, raise that earlier error instead.
        """
        try:
            QueryCompiler(self.names, {}, {}).read(value)
        except RuleError as error:
            raise self.errors_as_rows.get(name, error) from None

    def add_temporary(self, name: str, query: ast.expr, at: ast.stmt) -> None:
        """Declare the temporary `name`, and add the rules that fill it from a query. Its columns come from the query's head.

        If the query is wrong, raise a RuleError and add neither the temporary nor its rules.
        """
        names = self.names
        full_name = f"{names.temporary_prefix}:{name}"
        selects = [select for select, _ in queries(names, query, None, "=")]
        schema = schema_of([Column(column_name) for column_name in head_names(selects[0])])
        temporary = nodes.Collection(full_name, "temporary", schema, owner=names.owner, span=names.span(at))
        # We check all selects before we add any, because `add_temporary_for_value` carries on after an error.
        for select in selects:
            if len(select.head) != schema.width:
                raise statement_operators.uneven_rows_error(select.span, len(select.head), temporary)
        for select in selects:
            self.add_rule(full_name, "=", select, at)
        names.temporaries[name] = names.collections[full_name] = temporary
        names.written_queries[full_name] = query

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
