"""Refuses lookups that silently skip a result when the row is missing.

If `self.c[key]` finds no row, the query skips the current combination of rows. That is surprising in a query like this:

    ```
    (u for u in self.user if not self.ban[u.name].active)
    ```

The author expects to get the users without a row in `ban`, but the query skips exactly those users.

We check each lookup by evaluating the query symbolically. We assume that the row is missing, and pretend that the lookup is just false.
If the query would then yield a result, the author probably expected that result, so we refuse. In the example, `not False` is true, so the
query would yield the user. A query that tests `key in self.c` first never reaches the lookup, and is accepted.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import product
from typing import Literal

from attrs import evolve, field, frozen

from bloompy.base.source_span import Span, without_calls
from bloompy.base.syntax_trees import all_nodes
from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.analysis.required_rows import head_values
from bloompy.language.compiler.hidden_temporaries import ASKED, source_text
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.symbol_table import MethodNames, shown
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.equality_condition_classes import EquivalenceClasses, column, equalities
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.walk import bound_names, free_names, parts

type Way = Literal["", "invariant", "all", "any", "not", "if", "or", "else"]
"""The construct that makes a skipped result surprising, such as the `not` in `not self.c[k].v`.

We call such a construct a *way*. The value "" means that the skip is not surprising.
"""

type Outcome = tuple[Way | None, bool]
"""One possible result of evaluating an expression while the row is missing: a pair (way, is_true).

`way` is the construct that makes the skipped result surprising (see `Way`). It is None if the evaluation never reaches the lookup.
`is_true` is the truth of the expression if we pretend that the lookup is false.
"""

_INDEPENDENT: frozenset[Outcome] = frozenset({(None, True), (None, False)})
"""The outcomes of an expression that does not need the missing row: it may be true or false."""

_MAX_CHOICES = 5
"""We try all combinations of true and false for so many conditions in an assigned value."""

# The end of the message for each way. If several ways apply, the one that comes first in this dict is reported.
_MESSAGE_ENDS: dict[Way, str] = {
    "invariant": "so the invariant reports no violation",
    "else": "neither in this branch, nor in an `else` or after a `continue` or `return`",
    "all": "even in the last condition of all(…)",
    "any": "so `any(…)` is false for that item, as if it had been tested",
    "not": "even under `not`",
    "if": "not even from the `else` part",
    "or": "even if the part after `or` is true",
}


def check_rows(names: MethodNames, rules: Sequence[nodes.Rule], is_invariant: bool) -> None:
    """Refuse the lookups in the rules of a method where a missing row would unexpectedly drop a result."""
    violation_heads = _violation_heads(rules) if is_invariant else set()
    reported: set[Span] = set()
    for rule in rules:
        if rule.head and names.collections[rule.head].form == ASKED:
            continue  # It only repeats the first clauses of another rule.
        for lookup in _uncertain_lookups(names, rule.query):
            if names.is_operation and names.collections[lookup.collection].place is None:
                continue  # It raises MissingRow.
            query = _QueryWithoutRow(names.collections[lookup.collection], lookup, rule.head in violation_heads)
            query = evolve(query, else_conditions=names.else_conditions.get(rule.statement, ()), denied=_denied_lookups(rule))
            way = query.surprise(rule.query)
            if way and lookup.span not in reported and (node := _syntax_of(names, lookup)) is not None:
                reported.add(lookup.span)
                message = f"if {source_text(names, node)} finds no row, the query derives nothing, {_MESSAGE_ENDS[way]}"
                refuse_at(names, node, message, _hint(query.source, node, way))


def unguarded_in_head(names: MethodNames, query: nodes.Select) -> list[nodes.Lookup]:
    """Return the lookups that the head of a query can reach while their row is missing."""
    lookups = _uncertain_lookups(names, query)
    return [lookup for lookup in lookups if _reaches(names, query, lookup, {})]


def applies_without(names: MethodNames, query: nodes.Select, lookup: nodes.Lookup, assignment: nodes.Select) -> bool:
    """Return whether a query can yield a result for a binding for which the head of `assignment` misses the row of the lookup."""
    if names.collections[lookup.collection].form and _needs_items(names, query, lookup):
        return False
    # After `x = self.c[k] if test else y`, a statement that applies only under `not test` has missed nothing.
    tests = [*dict.fromkeys(test for value in assignment.head for test in _choices_in(value))][:_MAX_CHOICES]
    for truths in product((True, False), repeat=len(tests)):
        assumed = dict(zip(tests, truths, strict=True))
        if _reaches(names, assignment, lookup, assumed) and any(way is None for way, _ in _head_outcomes(names, query, lookup, assumed)):
            return True
    return False


def _reaches(names: MethodNames, query: nodes.Select, lookup: nodes.Lookup, assumed: Mapping[nodes.Expression, bool]) -> bool:
    return any(way is not None for way, _ in _head_outcomes(names, query, lookup, assumed))


def _choices_in(value: nodes.Expression, is_test: bool = False) -> Iterator[nodes.Expression]:
    """Yield the simple conditions that decide which parts of a value Python evaluates."""
    template = parsed(value.template) if isinstance(value, nodes.Python) else None
    is_composed = isinstance(template, ast.BoolOp) or (isinstance(template, ast.UnaryOp) and isinstance(template.op, ast.Not))
    if is_test and not is_composed:
        yield _positive(value)[0]
    for number, part in enumerate(parts(value)):
        yield from _choices_in(part, is_composed or (isinstance(template, ast.IfExp) and hole(template.test) == number))


def _positive(test: nodes.Expression) -> tuple[nodes.Expression, bool]:
    """Return `a == b` and False for `a != b`, and the like. Return any other condition itself, and True."""
    match test:
        case nodes.Member(negated=True) | nodes.Exists(negated=True):
            return evolve(test, negated=False), False
        case nodes.Python("_0 != _1" | "_0 is not _1" | "_0 not in _1" as template):
            return evolve(test, template=template.replace("!=", "==").replace(" not", "")), False
    return test, True


def _needs_items(names: MethodNames, query: nodes.Select, lookup: nodes.Lookup) -> bool:
    """Return whether a query derives nothing without the rows whose `min` or `max` the lookup gives, or has a test for them."""
    bodies = {subquery.collection.name: subquery.query.body for subquery in names.subquery_temporaries}
    body = bodies[lookup.collection]
    twins = (other for other in _lookups(query) if other != lookup and (bodies.get(other.collection), other.key) == (body, lookup.key))
    if any(all(way is not None for way, _ in _head_outcomes(names, query, twin, {})) for twin in twins):
        return True
    match body:
        case [nodes.Scan(_, source)] if not names.collections[lookup.collection].schema.key_indexes:
            if any(isinstance(clause, nodes.Scan) and clause.collection == source for clause in query.body):
                return True
    return _tests_for_items(names, evolve(query, head=()), lookup)


def remedy(names: MethodNames, lookup: nodes.Lookup) -> str:
    """Return the hint that says how to handle the missing row of a lookup."""
    node = _syntax_of(names, lookup)
    return "test for the row first" if node is None else _hint(names.collections[lookup.collection], node, "")


def _head_outcomes(
    names: MethodNames, query: nodes.Select, lookup: nodes.Lookup, assumed: Mapping[nodes.Expression, bool]
) -> frozenset[Outcome]:
    """Return the outcomes of a query's head while a row is missing. There are none if no binding then gets as far as the head."""
    without_row = _QueryWithoutRow(names.collections[lookup.collection], lookup, False, assumed=assumed)
    return _needing_all(map(without_row.outcomes, query.head)) if without_row.can_pass(query.body) else frozenset()


def _uncertain_lookups(names: MethodNames, query: nodes.Select) -> Iterator[nodes.Lookup]:
    """Yield the lookups of a query that may find no row."""
    for lookup in _lookups(query):
        source = names.collections[lookup.collection]
        # A lattice always has its one row.
        is_certain = source.lattice or (lookup.collection, lookup.span) in names.certain_lookups
        if not is_certain and not (source.form and _tests_for_items(names, query, lookup)):
            yield lookup


def _denied_lookups(rule: nodes.Rule) -> list[Span]:
    """Return the places of the reads whose absence can give a rule a result, because they are negated or their truth is a value."""
    if is_our_file(rule.span.file):
        return []  # A guard would change the checksums of stored groups.
    # Without the head's aggregates, the cause of each read is its own.
    query = evolve(rule.query, head=tuple(head_values(rule.query)))
    return [read.span for read in references(evolve(rule, query=query), {}) if read.cause in ("negation", "value")]


def _tests_for_items(names: MethodNames, query: nodes.Select, lookup: nodes.Lookup) -> bool:
    """Return whether a query tests or counts the rows whose `min` or `max` the lookup gives. Its author has then thought of none."""
    bodies = {subquery.collection.name: subquery.query.body for subquery in names.subquery_temporaries}

    def scanned(body: Iterable[nodes.Clause]) -> set[str]:
        return {clause.collection for clause in body if isinstance(clause, nodes.Scan) and clause.collection not in bodies}

    tested = [node.body for node in expressions(query) if isinstance(node, nodes.Exists)]
    tested += [bodies.get(node.collection, ()) for node in expressions(query) if isinstance(node, nodes.Get)]
    return scanned(bodies[lookup.collection]) in map(scanned, tested)


def _violation_heads(rules: Sequence[nodes.Rule]) -> set[str]:
    """Return the heads of the rules that find violations.

    The result always contains "", which is the head of every invariant. It also contains the collections that invariants read directly or
    indirectly.
    """
    heads = {""}
    # A temporary is filled before it is read, so one backward pass finds whole chains of temporaries.
    for rule in reversed(rules):
        if rule.head in heads:
            heads |= {clause.collection for clause in rule.query.body if isinstance(clause, nodes.Scan)}
    return heads


def _lookups(query: nodes.Select) -> Iterable[nodes.Lookup]:
    """Return the distinct lookups in the query and its subqueries. Lookups with a default are not included."""
    queue: list[nodes.Expression | nodes.Clause] = [*query.body, *query.head]
    # The search is breadth-first: the loop appends to the list that it iterates over.
    for node in queue:
        match node:
            case nodes.Condition(expression) | nodes.Iterate(_, expression):
                queue.append(expression)
            case nodes.Exists(body):
                queue += body
            case nodes.Scan():
                pass
            case _:
                queue += parts(node)
    return dict.fromkeys(node for node in queue if isinstance(node, nodes.Lookup))


@frozen
class _QueryWithoutRow:
    """Evaluates a query symbolically, under the assumption that one lookup finds no row. `surprise` is the entry point.

    Attributes:
        source: the collection in which the row is missing.
        row: the lookup that finds nothing.
        violates: whether the query finds violations of an invariant. Then any skipped result hides a violation.
        else_conditions: the places of the conditions that lead to an `else` or past a `continue`.
        denied: the result of `_denied_lookups`.
        assumed: the truth of some conditions.
        in_subquery: whether the clause being evaluated is inside `any(…)` or `all(…)`.
        before: the clauses that come before the clause being evaluated.
        ways: the surprising constructs found so far. Copies made with `evolve` share this set, so they all add to the same result.
    """

    source: nodes.Collection
    row: nodes.Lookup
    violates: bool
    else_conditions: Collection[Span] = ()
    denied: Collection[Span] = ()
    assumed: Mapping[nodes.Expression, bool] = field(factory=dict)
    in_subquery: bool = False
    before: tuple[nodes.Clause, ...] = ()
    ways: set[Way] = field(factory=set)

    def surprise(self, query: nodes.Select) -> Way:
        """Return the construct that makes the missing row surprising in this query, or "" if there is none."""
        if self.can_pass(query.body):
            for column_value in query.head:
                self.record(self.outcomes(column_value), is_value=True)
        return next((way for way in _MESSAGE_ENDS if way in self.ways), "")

    def can_pass(self, body: Iterable[nodes.Clause]) -> bool:
        """Return whether a combination of rows can pass all clauses while the row is missing.

        Also add any surprising constructs in the clauses to `ways`.
        """
        current = self
        for clause in body:
            if not isinstance(clause, nodes.Scan):
                outcomes = current.outcomes(clause.test if isinstance(clause, nodes.Condition) else clause.source)
                self.record(outcomes, is_value=isinstance(clause, nodes.Iterate))
                if without_calls(clause.span) in self.else_conditions and any(way is not None for way, _ in outcomes):
                    self.ways.add("else")
                # To pass, the clause must be true without reaching the lookup.
                if (None, True) not in outcomes:
                    return False
            current = evolve(current, before=(*current.before, clause))
            if current.is_bound():
                return False
        return True

    def record(self, outcomes: Iterable[Outcome], is_value: bool) -> None:
        """Add the surprising outcomes of an expression to `ways`.

        A condition loses a result only if it would have been true. A value, such as a column of the head, is lost even if it is false.
        """
        for way, is_true in outcomes:
            if way is not None and self.violates:
                self.ways.add("invariant")
            elif way and (is_true or is_value):
                self.ways.add(way)

    def is_bound(self) -> bool:
        """Return whether an earlier `for` has bound a row of `source` with the lookup's key. Then the row cannot be missing."""
        schema = self.source.schema
        key_values = columns_of(self.row.key, len(schema.key_indexes))
        scans = [clause for clause in self.before if isinstance(clause, nodes.Scan) and clause.collection == self.source.name]
        if not scans or key_values is None:
            return False
        classes = EquivalenceClasses(equalities(self.before))
        key_columns = list(zip(schema.key_indexes, key_values, strict=True))
        return any(all(classes.same(column(scan, index, schema), value) for index, value in key_columns) for scan in scans)

    def outcomes(self, expression: nodes.Expression) -> frozenset[Outcome]:
        """Return all possible outcomes of an expression while the row is missing."""
        outcomes = self.outcomes_by_form(expression)
        test, is_positive = _positive(expression)
        if self.assumed and test in self.assumed:
            return outcomes - {(None, self.assumed[test] != is_positive)}
        return outcomes

    def outcomes_by_form(self, expression: nodes.Expression) -> frozenset[Outcome]:
        """Return the outcomes that follow from the parts of an expression."""
        match expression:
            case nodes.Lookup() if expression == self.row:
                return frozenset({("", False)})
            case nodes.Member(collection, key, negated) if (collection, key) == (self.row.collection, self.row.key):
                # This tests for the missing row itself: `in` is false, and `not in` is true.
                return frozenset({(None, negated)})
            case nodes.Exists(body, negated):
                if negated and isinstance(last := body[-1], nodes.Condition) and isinstance(last.test, nodes.Member):
                    body = (*body[:-1], evolve(last, test=_with_explicit_not(last.test)))
                # In `not any(…)`, a skipped row can only make the condition true. The invariant then reports more violations, not fewer.
                inner = evolve(self, violates=self.violates and not negated, else_conditions=(), in_subquery=True)
                if not self.violates and inner.tests_item_by_row(body):
                    self.ways.add("any")
                # The subquery can always be empty. It can have rows only if something passes its body.
                return frozenset({(None, negated), (None, negated != inner.can_pass(body))})
            case nodes.Const(value):
                return frozenset({(None, bool(value))})
            case nodes.Python(template):
                return self.template_outcomes(parsed(template), expression)
        return _needing_all(self.outcomes(part) for part in parts(expression))

    def tests_item_by_row(self, body: Sequence[nodes.Clause]) -> bool:
        """Return whether the last condition of a denied `any(…)` reaches the missing row, whose key depends on the item."""
        *clauses, last = body
        if self.row.span not in self.denied or bound_names(clauses).isdisjoint(free_names(self.row.key)):
            return False
        if not (isinstance(last, nodes.Condition) and self.can_pass(clauses)):
            return False
        return any(way is not None for way, _ in evolve(self, before=(*self.before, *clauses)).outcomes(last.test))

    def template_outcomes(self, node: ast.AST, python: nodes.Python) -> frozenset[Outcome]:
        """Return the outcomes of one node in the template of a plain Python expression.

        A template is source text such as "_0 or _1". Its holes `_0`, `_1`, … stand for the expressions in `python.parts`.
        """
        if (number := hole(node)) is not None:
            return self.outcomes(python.parts[number])
        match node:
            case ast.UnaryOp(ast.Not(), operand):
                # `all(p for …)` is compiled as `not any(not p for …)`. That generated `not` has the same source position as `p`.
                construct: Way = "all" if self.in_subquery and python.span == python.parts[0].span else "not"
                return frozenset(
                    (construct if way is not None and not is_true else way, not is_true)
                    for way, is_true in self.condition_outcomes(operand, python)
                )
            case ast.GeneratorExp(_, [loop]) | ast.ListComp(_, [loop]) | ast.SetComp(_, [loop]) | ast.DictComp(_, _, [loop]) if loop.ifs:
                if self.and_or_outcomes(False, loop.ifs, python) == {(None, False)}:
                    return _needing_all([self.template_outcomes(loop.iter, python)])  # No item passes without the row.
            case ast.BoolOp(operator, values):
                return self.and_or_outcomes(isinstance(operator, ast.Or), values, python)
            case ast.IfExp(test, then, otherwise):
                return frozenset(
                    _in_sequence(test_way, "if", branch_outcome)
                    for test_way, test_is_true in self.condition_outcomes(test, python)
                    for branch_outcome in self.template_outcomes(then if test_is_true else otherwise, python)
                )
        return _needing_all(self.template_outcomes(child, python) for child in ast.iter_child_nodes(node))

    def condition_outcomes(self, node: ast.expr, python: nodes.Python) -> frozenset[Outcome]:
        """Return the outcomes of a template node that is tested for truth.

        We ignore a test of a whole row, as in `not self.c[k]`, because the module `rows_as_scalars` already refuses such a test.
        """
        number = hole(node)
        if number is not None and isinstance(python.parts[number], nodes.Lookup):
            return _INDEPENDENT
        return self.template_outcomes(node, python)

    def and_or_outcomes(self, is_or: bool, operands: Sequence[ast.expr], python: nodes.Python) -> frozenset[Outcome]:
        """Return the outcomes of `a or b or …`, or of `a and b and …`. Both short-circuit, as in Python."""
        construct: Way = "or" if is_or else ""
        outcomes = self.condition_outcomes(operands[0], python)
        for operand in operands[1:]:
            # `or` goes on to the next operand after a false one, and `and` after a true one.
            undecided = {(way, is_true) for way, is_true in outcomes if is_true != is_or}
            if undecided:
                continued = {
                    _in_sequence(way, construct, next_outcome)
                    for way, _ in undecided
                    for next_outcome in self.condition_outcomes(operand, python)
                }
                outcomes = (outcomes - undecided) | continued
        return outcomes


def _with_explicit_not(test: nodes.Member) -> nodes.Expression:
    """Rewrite `k not in self.c` as `not (k in self.c)`, so that `template_outcomes` sees the negation.

    This matters for `all(k in self.c for …)`, which is compiled as `not any(k not in self.c for …)`.
    """
    return nodes.Python("not _0", (evolve(test, negated=False),), test.span) if test.negated else test


def _in_sequence(first_way: Way | None, construct: Way, second: Outcome) -> Outcome:
    """Return the outcome of evaluating two parts in turn. The second part gives the result, as `b` does in `False or b`."""
    second_way, is_true = second
    if first_way is None:
        return second_way, is_true
    if first_way:
        return first_way, is_true
    # The first part reached the lookup. If the second part does not need the row, the author expected its result.
    # So `construct`, which joins the two parts, makes the skip surprising.
    return construct if second_way is None else second_way, is_true


def _needing_all(outcomes_of_parts: Iterable[frozenset[Outcome]]) -> frozenset[Outcome]:
    """Return the outcomes of an expression that evaluates all its parts, such as `a + b` or `f(a, b)`."""
    outcome_sets = list(outcomes_of_parts)
    ways = {way for outcomes in outcome_sets for way, _ in outcomes if way is not None}
    # A value computed straight from the missing row counts as false. If the value has passed through `not`, `or` or `if`, it can be true or
    # false.
    reaching_lookup = frozenset((way, is_true) for way in ways for is_true in ((True, False) if way else (False,)))
    can_avoid_lookup = all(any(way is None for way, _ in outcomes) for outcomes in outcome_sets)
    return reaching_lookup | _INDEPENDENT if can_avoid_lookup else reaching_lookup


def _syntax_of(names: MethodNames, lookup: nodes.Lookup) -> ast.Subscript | ast.Attribute | ast.Call | None:
    """Find a lookup in the source of the method or its helpers."""
    candidates = (node for node in all_nodes(*names.syntax) if isinstance(node, ast.Subscript | ast.Attribute | ast.Call))
    return next((node for node in candidates if names.span(node) == lookup.span), None)


def _hint(source: nodes.Collection, node: ast.Subscript | ast.Attribute | ast.Call, way: Way) -> str:
    """Return the hint that says how to handle the missing row of the lookup `node`."""
    if isinstance(node, ast.Call):
        # The call is `min(…)` or `max(…)` over a query, which is compiled to a lookup in a hidden temporary, or it is `self.c.get(k)`.
        return "pass default= to it" if source.form else "test the row with `is not None` first"
    row_test = ast.Compare(node.slice, [ast.In()], [node.value]) if isinstance(node, ast.Subscript) else node.value
    exists = ast.unparse(row_test)
    hint = f"also check `{exists}`"
    if way:
        is_missing = f"{ast.unparse(node.slice)} not in {ast.unparse(node.value)}" if isinstance(node, ast.Subscript) else f"not {exists}"
        hint = f"write `{exists} and …` if a missing row makes the condition false, `{is_missing} or …` if it makes it true"
        hint += f", and `… if {exists} else …` in a value"
    return f"{hint}, or declare {shown(source.name)} with a default=" if source.kind in ("table", "scratch") else hint
