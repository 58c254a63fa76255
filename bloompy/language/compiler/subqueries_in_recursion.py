"""Inlines the subqueries that are part of a recursion only because their rule passes them recursive values.

    ```
    self.funded <= (f.day + 1 for f in self.funded if sum(c.amount for c in self.cost if c.day <= f.day) < 100)
    ```

`scalar_subqueries` collects all values of `f.day` in a temporary, and joins the subquery with it. That would aggregate a recursive
collection, although the user's `sum` reads only a table. So here each loop of the subquery gets a temporary that groups the rows of its
collection by the columns that it selects with `==`, and every binding filters and aggregates its group in Python.

The temporaries are faster and are maintained incrementally, so we inline a subquery only if the program has no strata otherwise.
A subclass, an outer class or a stage can close the cycle, which is why this works on a whole program instead of on a method.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from typing import Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.language.analysis.dependencies import references
from bloompy.language.compiler.correlated_subquery_variables import substituted
from bloompy.language.compiler.hidden_temporaries import column_names
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import own_variables
from bloompy.language.ir.equality_condition_classes import column_of, equalities, is_plain
from bloompy.language.ir.inlined_subqueries import ROWS, TEMPLATES, InlinedSubquery, unless_missing
from bloompy.language.ir.lookup_key_expressions import columns_of, key_of, row_of
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.rewrite import rebuild, replaced
from bloompy.language.ir.walk import free_names, parts, target_names, walk
from bloompy.schema import Column, schema_of


def with_inlined_subqueries(program: nodes.Program, subqueries: Mapping[str, nodes.Rule]) -> nodes.Program:
    """Return the program in which no rule looks up these subqueries, which are given as rules by the name of their temporary.

    The temporaries stay declared, and each changed rule keeps their rules in `Rule.taken`, so that `why` can explain their values.
    """
    inliner = _Inliner(program, subqueries)
    asked = {references(rule, {})[0].collection for rule in subqueries.values()}
    replaced_rules = [rule for rule in program.rules if rule.head in asked or rule.head in subqueries]
    rules = [inliner.rule(rule) for rule in program.rules if rule not in replaced_rules]
    # A subquery outside the recursion may share its asked values with one inside, and a stage may loop over any temporary.
    while needed := [rule for rule in replaced_rules if any(rule.head in _collections_read(other) for other in rules)]:
        replaced_rules = [rule for rule in replaced_rules if rule not in needed]
        rules += map(inliner.rule, needed)
    return evolve(program, collections=tuple(inliner.collections.values()), rules=(*inliner.grouping_rules, *rules))


def _collections_read(rule: nodes.Rule) -> set[str]:
    return {read.collection for read in references(rule, {})}


class _Inliner:
    """Rewrites the rules of one program.

    Attributes:
        collections: those of the program, and the temporaries that were added so far.
        grouping_rules: the rules that fill these temporaries.
    """

    def __init__(self, program: nodes.Program, subqueries: Mapping[str, nodes.Rule]) -> None:
        self.collections = dict(program.by_name)
        self.grouping_rules: list[nodes.Rule] = []
        self._subqueries = subqueries
        self._numbers = count()
        self._taken: dict[str, nodes.Rule] = {}

    def rule(self, rule: nodes.Rule) -> nodes.Rule:
        """Return a rule with its subqueries inlined, or the very same rule if it has none."""
        if _collections_read(rule).isdisjoint(self._subqueries):
            return rule
        self._taken = {}
        query = replaced(rule.query, self._inlined)
        return evolve(rule, query=query, taken=(*rule.taken, *self._taken.values()))

    def _inlined(self, node: Any) -> nodes.Expression | None:
        """Return the expression that computes a subquery's value, given its lookup. Return None for any other node."""
        if not isinstance(node, nodes.Field) or isinstance(node.row, nodes.RowVariable) or node.row.collection not in self._subqueries:
            return None
        lookup = node.row
        span = node.span
        rule = self._taken[lookup.collection] = self._subqueries[lookup.collection]
        query = _renamed_apart(rule.query, {*free_names(lookup.key)}, f"_in_subquery_{next(self._numbers)}")
        asked_columns = query.head[:-1]
        query = substituted(query, list(zip(asked_columns, columns_of(lookup.key, len(asked_columns)) or (), strict=True)))

        def with_inner_subqueries(tree: Any) -> Any:
            return rebuild(replaced(tree, self._inlined), lambda part: self._exists(part, rule) if type(part) is nodes.Exists else part)

        aggregate = with_inner_subqueries(query.head[-1])
        item = key_of(aggregate.arguments, span)
        items = self._comprehension("[{}]", item, with_inner_subqueries(query.body[1:]), rule, span)
        subquery = nodes.Const(InlinedSubquery(rule.head.removeprefix(f"{rule.module}."), aggregate.function), span)
        default = replaced(parts(lookup.default)[-1:], self._inlined) if isinstance(lookup, nodes.Get) else ()
        return nodes.Python(TEMPLATES[len(default)], (subquery, lookup.key, nodes.Python("lambda: _0", (items,), span), *default), span)

    def _exists(self, test: nodes.Exists, rule: nodes.Rule) -> nodes.Expression:
        """Return an `any(…)` as plain Python, because the engine passes only the variables of a query to an `Exists`."""
        matches = self._comprehension("({})", nodes.Const(True, test.span), test.body, rule, test.span)
        return nodes.Python("not _0(_1)" if test.negated else "_0(_1)", (nodes.Const(any, test.span), matches), test.span)

    def _comprehension(
        self, brackets: str, item: nodes.Expression, body: Sequence[nodes.Clause], rule: nodes.Rule, span: Span
    ) -> nodes.Python:
        """Return a Python comprehension with the item for each binding of some clauses."""
        clauses = [*body, nodes.Iterate("item_of_subquery", row_of([item], span), span)]
        if isinstance(clauses[0], nodes.Condition):
            clauses.insert(0, nodes.Iterate("_", nodes.Const((None,), span), span))
        texts: list[str] = []
        operands: list[nodes.Expression] = []
        while clauses:
            clause, *clauses = clauses
            hole = f"_{len(operands)}"
            if isinstance(clause, nodes.Scan):
                clauses = self._loop_over_group(clause, tuple(clauses), rule)
            elif isinstance(clause, nodes.Condition):
                texts.append(f"if {hole}")
                operands.append(_false_if_missing(clause.test))
            else:
                texts.append(f"for {_target_text(clause.target)} in {hole}")
                operands.append(_false_if_missing(clause.source))
        return nodes.Python(brackets.format(f"item_of_subquery {' '.join(texts)}"), tuple(operands), span)

    def _loop_over_group(self, scan: nodes.Scan, later: tuple[nodes.Clause, ...], rule: nodes.Rule) -> list[nodes.Clause]:
        """Return clauses to replace a scan and the `later` ones. They loop over a set of tuples that a new temporary holds."""
        span = scan.span
        source = self.collections[scan.collection]
        row = nodes.RowVariable("row", source.name, span)
        values: list[nodes.Expression] = [nodes.Field(row, name, i, span) for i, name in enumerate(source.schema.names)]
        selected = dict(sorted(_selected_columns(scan, later), key=lambda pair: pair[0]))
        if isinstance(scan.target, tuple):
            targets = [*scan.target, *["_"] * (len(values) - len(scan.target))]  # A pattern leaves out the hidden columns.
        else:
            targets = [f"{scan.target}_column_{i}" for i in range(len(values))]
            user_row = evolve(row, name=scan.target)
            columns = [nodes.Field(user_row, name, i) for i, name in enumerate(source.schema.names)]
            later = substituted(later, [(column, nodes.Variable(str(name), span)) for column, name in zip(columns, targets, strict=True)])
            if (unpacked := substituted(later, [(user_row, nodes.Variable(scan.target, span))])) != later:
                later = unpacked
                values.append(row)
                targets.append(scan.target)
        rows = nodes.Scan(row.name, source.name, span)
        if source.records:
            # A set would merge a flow's equal records. So we count them first, and repeat each one that many times.
            counts = self._temporary(rule, rows, values, nodes.Aggregate("count", (), False, span), "count")
            rows = nodes.Scan(row.name, counts.name, span)
            values = [nodes.Field(evolve(row, collection=counts.name), name, i, span) for i, name in enumerate(counts.schema.names)]
            targets.append("copies_of_record")
            later = (nodes.Iterate("_", nodes.Python("(None,) * _0", (nodes.Variable("copies_of_record", span),), span), span), *later)
        collect = nodes.Aggregate("collect_set", (row_of(values, span),), False, span)
        groups = self._temporary(rule, rows, [values[i] for i in selected], collect, "rows")
        group = nodes.Lookup(groups.name, key_of([*selected.values()], span), span)
        return [nodes.Iterate(tuple(targets), nodes.Field(group, groups.schema.names[-1], len(selected), span), span), *later]

    def _temporary(
        self, rule: nodes.Rule, scan: nodes.Scan, keys: Sequence[nodes.Expression], aggregate: nodes.Aggregate, contents: str
    ) -> nodes.Collection:
        """Return a temporary in the method of `rule` that aggregates the rows of a scan by some keys. Equal ones are shared."""
        query = nodes.Select((*keys, aggregate), (scan,), scan.span)
        *key_names, value_name = column_names([*keys, nodes.Variable(contents)])
        by_keys = f" by {', '.join(key_names)}" if keys else ""
        source = plain_name(scan.collection) if ":" in scan.collection else f"self.{scan.collection.removeprefix(f'{rule.module}.')}"
        name = f"{rule.head.partition(':')[0]}:{source}{by_keys}"
        while name in self.collections:
            if any(other.head == name and other.query == query for other in self.grouping_rules):
                return self.collections[name]
            name += "'"
        schema = schema_of([*map(Column, key_names), Column(value_name, key=False)])
        self.collections[name] = evolve(self.collections[rule.head], name=name, schema=schema, form=ROWS)
        self.grouping_rules.append(evolve(rule, head=name, query=query))
        return self.collections[name]


def _selected_columns(scan: nodes.Scan, later: Sequence[nodes.Clause]) -> Iterator[tuple[int, nodes.Expression]]:
    """Yield the columns of a scan that later conditions compare with a value that is known before the scan, each with that value."""
    unbound = {name for clause in (scan, *later) for name in target_names(getattr(clause, "target", "_"))}
    is_guarded = False
    for clause in later:
        sides = [pair for left, right in equalities([clause]) for pair in ((left, right), (right, left))]
        # Computing a value may raise an error that an earlier condition would have prevented.
        usable = [
            (column, value)
            for side, value in sides
            if (column := column_of(side, scan)) is not None and unbound.isdisjoint(free_names(value))
            if is_plain(value) or not (is_guarded or _has_lookup(value))
        ]
        is_guarded = is_guarded or not usable
        yield from usable


def _has_lookup(expression: nodes.Expression) -> bool:
    return any(isinstance(node, nodes.Lookup) for node in walk(expression))


def _false_if_missing(expression: nodes.Expression) -> nodes.Expression:
    """Return an expression that gives an empty tuple if one of its lookups finds no row, so that a loop or a condition skips it."""
    if not _has_lookup(expression):
        return expression
    span = expression.span
    return nodes.Python("_0(_1)", (nodes.Const(unless_missing, span), nodes.Python("lambda: _0", (expression,), span)), span)


def _target_text(target: nodes.Target) -> str:
    return target if isinstance(target, str) else f"({''.join(f'{_target_text(part)}, ' for part in target)})"


def _renamed_apart(query: nodes.Select, outer_names: set[str], suffix: str) -> nodes.Select:
    """Append a suffix to the variables of a query's loops, and to those of its comprehensions and lambdas that would hide an outer name."""
    names = set(outer_names)

    def note_targets(node: Any) -> Any:
        names.update(target_names(getattr(node, "target", "_")))
        return node

    def renamed(target: Any) -> Any:
        if isinstance(target, tuple):
            return tuple(map(renamed, target))
        return target + suffix if target in names else target

    def change(node: Any) -> Any:
        match node:
            case nodes.Scan(target) | nodes.Iterate(target):
                return evolve(node, target=renamed(target))
            case nodes.Variable(name) | nodes.RowVariable(name):
                return evolve(node, name=renamed(name))
            case nodes.Python(template) if names & own_variables(template):
                tree = ast.parse(template, mode="eval")
                for part in ast.walk(tree):
                    if isinstance(part, ast.Name):
                        part.id = renamed(part.id)
                    elif isinstance(part, ast.arg):
                        part.arg = renamed(part.arg)
                return evolve(node, template=ast.unparse(tree))
        return node

    rebuild(query, note_targets)
    return rebuild(query, change)
