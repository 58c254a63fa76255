"""Finds the places where a missing row makes a block differ from what its lines suggest. Python would raise a KeyError at both places:

- If the condition of an `if` finds no row, its `else` does not apply either.
- If an assignment finds no row, the lines below it still apply, unless they use its name. That is harmless if the statements
  which do use it raise `MissingRow`, but only the whole class shows whether they do. So we just note a `PartialBlock` here.
"""

from __future__ import annotations

from attrs import evolve

from bloompy.base.source_span import Span, line_text
from bloompy.base.syntax_trees import copied
from bloompy.errors import RuleError
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.required_rows import head_values
from bloompy.language.compiler.compiled_method import PartialBlock
from bloompy.language.compiler.desugaring.paths import Assignment, Path, Test, clauses_of, conjuncts
from bloompy.language.compiler.desugaring.shapes import holds_queries, reads_collections
from bloompy.language.compiler.desugaring.templates import built, query_of
from bloompy.language.compiler.mistakes.unguarded_lookups import applies_without, remedy, unguarded_in_head
from bloompy.language.compiler.statement_compiler import StatementCompiler
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import walk


class MissingRows:
    """Follows the assignments and rules of one method, in the order of their lines."""

    def __init__(self, compiler: StatementCompiler) -> None:
        self._compiler = compiler
        self._names = compiler.names
        self._lookups: dict[Assignment, list[nodes.Lookup]] = {}  # the lookups that may find no row
        self._queries: dict[Assignment, nodes.Select] = {}  # the value of each assignment, as the head of a query
        self._uses: dict[tuple[Span, Span], list[int | None]] = {}  # with the keys of `MethodNames.partial_blocks`

    def note_assignment(self, assignment: Assignment, path: Path) -> None:
        """Find the lookups of an assignment for whose rows nothing on its path has tested."""
        names = self._names
        value = assignment.value
        if holds_queries(names, value) or not reads_collections(names, value):
            return
        # The call makes one column of any value, and so avoids the checks of a head.
        query = query_of(built(names, "repr(_0)", value, value), clauses_of(path), value)
        try:
            select = self._compiler.try_query(copied(query), assignment.at)
        except RuleError:
            return  # It may be valid only as a head, as `row(…)` is. If it is wrong, the statements that use it report that.
        inherited = [lookup for step in path if isinstance(step, Assignment) for lookup in self._lookups.get(step, ())]
        self._queries[assignment] = select
        self._lookups[assignment] = [lookup for lookup in unguarded_in_head(names, select) if lookup not in inherited]

    def note_rules(self, rules: list[nodes.Rule], path: Path) -> None:
        """Check the rules of a statement against the assignments on its path, and note which of its conditions lead to an `else`."""
        names = self._names
        opposites = [names.span(part) for step in path if isinstance(step, Test) and step.is_else for part in conjuncts(step.condition)]
        for rule in rules:
            names.else_conditions.setdefault(rule.statement, set()).update(opposites)
            for step in path:
                if isinstance(step, Assignment):
                    self._check(rule, step)

    def _check(self, rule: nodes.Rule, assignment: Assignment) -> None:
        names = self._names
        for lookup in self._lookups.get(assignment, ()):
            place = (names.span(assignment.at), lookup.span)
            if place not in names.partial_blocks and self._applies_without(rule, lookup, assignment):
                message = f"{line_text(rule.span, place[0].file)} applies even if {assignment.name} finds no row"
                hint = names.as_written(remedy(names, lookup))
                names.partial_blocks[place] = PartialBlock(place[0], names.as_written(message), hint, lookup.span)
            self._uses.setdefault(place, []).extend(self._failing_statements(rule, lookup))
            if place in names.partial_blocks:
                uses = self._uses[place]
                statements = () if None in uses else tuple(use for use in uses if use is not None)
                names.partial_blocks[place] = evolve(names.partial_blocks[place], statements=statements)

    def _applies_without(self, rule: nodes.Rule, lookup: nodes.Lookup, assignment: Assignment) -> bool:
        tests = (node for node in expressions(rule.query) if isinstance(node, nodes.Member))
        is_tested = any((test.collection, test.key) == (lookup.collection, lookup.key) for test in tests)
        deletes_it = rule.operator == "<-" and rule.head == lookup.collection
        return not is_tested and not deletes_it and applies_without(self._names, rule.query, lookup, self._queries[assignment])

    def _failing_statements(self, rule: nodes.Rule, lookup: nodes.Lookup) -> list[int | None]:
        """Return an item for each use of a lookup in a rule: the number of the statement if it may raise MissingRow, or else None."""
        sources = (clause.source for clause in rule.query.body if isinstance(clause, nodes.Iterate))
        values = {id(node) for value in (*head_values(rule.query), *sources) for node in walk(value)}
        uses = (node for node in expressions(rule.query) if isinstance(node, nodes.Lookup) and node.span == lookup.span)
        return [rule.statement if id(node) in values else None for node in uses]
