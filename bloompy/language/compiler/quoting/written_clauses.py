"""Quotes the `for` and `if` clauses of a compiled rule from its source. `WrittenClauses` is the entry point.

One written clause can become several compiled ones. `for v in self.vote(term=t)` is a scan and a condition, and `case Put(key, 0):` is
two conditions. A clause without a source, such as one that a stage has added, is printed from its compiled form.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import cached_property, lru_cache
from typing import NamedTuple

from attrs import evolve

from bloompy.base.source_span import RewrittenSpan, Span, written_span
from bloompy.base.syntax_trees import all_nodes
from bloompy.language.compiler.hidden_temporaries import ASKED, GROUPS
from bloompy.language.compiler.quoting.method_source import in_one_line, method_around, text_at
from bloompy.language.compiler.quoting.written_forms import WrittenForms
from bloompy.language.ir.inlined_subqueries import ROWS
from bloompy.language.ir.migration_rules import is_once
from bloompy.language.ir.nodes import (
    Clause,
    Collection,
    Condition,
    Exists,
    Expression,
    Field,
    Iterate,
    Program,
    Python,
    RowVariable,
    Rule,
    Scan,
    Target,
    Variable,
)
from bloompy.language.ir.printer import expression_text
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.walk import target_names

_ATOMS = (ast.Name, ast.Attribute, ast.Call, ast.Subscript, ast.Constant, ast.ListComp)
"""These expressions need no brackets after a `not`."""


class WrittenClause(NamedTuple):
    """One clause as its author wrote it.

    Attributes:
        text: the clause on one line.
        span: where it is in the source.
        positions: the positions of its compiled clauses in the query's body.
        is_quoted: False if it has no source.
    """

    text: str
    span: Span
    positions: range
    is_quoted: bool


class WrittenClauses:
    """Finds the written form of the clauses and variables of one rule."""

    def __init__(self, rule: Rule, program: Program) -> None:
        self._rule = rule
        self._program = program
        self._forms = WrittenForms(rule)
        self._absences: dict[int, str] = {}  # by the id of the `Exists`

    @cached_property
    def clauses(self) -> list[WrittenClause]:
        """The clauses of the rule's query."""
        return self._clauses_of(self._rule.query.body)

    @cached_property
    def variables(self) -> dict[str, str]:
        """The written name of each variable of the query, by its compiled name. It lacks those that only the compiler needs."""
        return dict(pair for clause in self._rule.query.body if not isinstance(clause, Condition) for pair in self._variables_of(clause))

    def absence(self, test: Exists) -> str:
        """Return the condition that holds if a subquery has no result, such as `not self.closed`, `not any(…)` or `all(…)`."""
        if id(test) not in self._absences:
            self._absences[id(test)] = self._absence(test)
        return self._absences[id(test)]

    def _absence(self, test: Exists) -> str:
        span = written_span(test.span)
        written = _expression_at(span)
        while isinstance(written, ast.UnaryOp):
            written = written.operand
        match written:
            case ast.Call(ast.Name("all")):
                return _text(written, span)
            case ast.Call(ast.Name("any")):
                return f"not {_text(written, span)}"
        clauses = self._clauses_of(test.body)
        if not all(clause.is_quoted for clause in clauses):
            return self._printed(evolve(test, negated=True))
        text = " ".join(clause.text for clause in clauses)
        if text.startswith("for "):
            return f"nothing {text}"
        return f"not {text}" if len(clauses) == 1 else f"nothing in {text}"

    def _clauses_of(self, body: tuple[Clause, ...]) -> list[WrittenClause]:
        clauses: list[WrittenClause] = []
        for position, clause in enumerate(body):
            span = written_span(clause.span)
            quoted = self._quoted(clause, span)
            written = WrittenClause(quoted or self._printed_clause(clause), span, range(position, position + 1), bool(quoted))
            if clauses:
                previous = clauses[-1]
                if (previous.text, previous.span) == (written.text, span) or selected_column(body[previous.positions.start], clause):
                    written = clauses.pop()._replace(positions=range(previous.positions.start, position + 1))
            clauses.append(written)
        return clauses

    def _quoted(self, clause: Clause, span: Span) -> str:
        """Return the source of a clause, or "" if it has none."""
        if isinstance(clause, Condition):
            if is_once(self._rule) and clause is self._rule.query.body[0]:
                return "only once per store"  # The method's decorator says this, in one of several forms.
            if span == self._rule.span:
                return ""  # A stage gives its own conditions the position of the whole statement.
            return _condition_text(span, isinstance(clause.span, RewrittenSpan) and clause.span.is_negated)
        if isinstance(clause, Scan) and (scanned := self._program.by_name[clause.collection]).form:
            return written_name(scanned)
        if isinstance(clause.target, str) and (assignment := self._forms.assignment(clause.target)):
            return assignment
        if loop := _loop_at(span):
            return f"for {_text(loop.target, span)} in {_text(loop.iter, span)}"
        # The author has named the rows without a loop, as in `self.log <= self.said`.
        source = _expression_at(span)
        return _text(source, span) if source else ""

    def _variables_of(self, clause: Scan | Iterate) -> Iterator[tuple[str, str]]:
        span = written_span(clause.span)
        loop = _loop_at(span)
        if loop and _is_at(loop.target, span):
            yield from _paired_names(clause.target, loop.target)
        elif self._forms.assignment(str(clause.target)) or not _expression_at(span):
            yield from ((name, self._forms.variable(name)) for name in target_names(clause.target))

    def _printed(self, expression: Expression) -> str:
        return self._forms.expression(expression_text(expression, self._rule, self._program))

    def _printed_clause(self, clause: Clause) -> str:
        if isinstance(clause, Condition):
            return f"if {self._printed(clause.test)}"
        if isinstance(clause, Iterate):
            source = self._printed(clause.source)
        else:
            source = plain_name(clause.collection) if ":" in clause.collection else f"self.{clause.collection}"
        return f"for {self._printed_target(clause.target)} in {source}"

    def _printed_target(self, target: Target) -> str:
        if isinstance(target, str):
            return self._forms.variable(target)
        return f"({', '.join(map(self._printed_target, target))}{',' if len(target) == 1 else ''})"


def written_name(collection: Collection) -> str:
    """Return the name of a collection for a reader. For the temporary behind a value such as `len(…)`, this is the value's source."""
    name = plain_name(collection.name)
    if collection.kind != "temporary":
        return name
    span = collection.span
    if not collection.form:
        # The compiler renames a temporary in a block, and one whose name the method assigns twice.
        assignments = (node for node in _nodes_around(span) if isinstance(node, ast.Assign)) if name.startswith("some_") else ()
        return next((_text(node.targets[0], span) for node in assignments if node.lineno <= span.line <= (node.end_lineno or 0)), name)
    source = _expression_at(span)
    # The search loop of an inlined helper is a statement, for which the compiler has written an expression of its own.
    text = _text(source, span) if source else _condition_text(span, is_negated=False)
    if not text:
        return name
    return {ASKED: "the input of ", ROWS: "the rows for ", GROUPS: "the group of "}.get(collection.form, "") + text


def selected_column(scan: Clause, clause: Clause) -> tuple[int, Expression] | None:
    """Return the column and the value that a clause compares, if it stands for an argument in `for … in self.c(column=value)`."""
    match scan, clause:
        # In a written comparison, the left side is shorter than the whole.
        case Scan(target), Condition(Python("_0 == _1", (column, value))) if column.span == clause.span and clause.span.line:
            match column:
                case Field(RowVariable(name), _, index) if name == target:
                    return index, value
                case Variable(name) if isinstance(target, tuple) and name in target:
                    return target.index(name), value
    return None


def _condition_text(span: Span, is_negated: bool) -> str:
    """Return the clause for the condition, pattern or statement at a position, or "" if the source has none there."""
    for node in _nodes_around(span):
        match node:
            case ast.match_case(pattern, guard) if _is_at(pattern, span):
                # To enter a case, the guard is a clause of its own. To pass it by, either part may fail.
                text = f"case {_text(pattern, span)}"
                guard_text = f" if {_text(guard, span)}" if guard else ""
                return f"not ({text}{guard_text})" if is_negated else text
            case ast.MatchOr(alternatives) if chosen := [pattern for pattern in alternatives if _is_at(pattern, span)]:
                # This condition decides which alternative gives a captured name its value.
                return f"the alternative {_text(chosen[0], span)} {'does not match' if is_negated else 'matches'}"
            case ast.If(head) | ast.Match(head) if _is_at(node, span):
                return f"not skipped in ({type(node).__name__.lower()} {_text(head, span)}: …)"
            case ast.For(target, source) if _is_at(node, span):  # a search in an inlined helper
                return f"{'no' if is_negated else 'a'} return in (for {_text(target, span)} in {_text(source, span)}: …)"
            case ast.expr() | ast.keyword() if _is_at(node, span):
                text = _text(node, span)
                if not is_negated:
                    return f"if {text}"
                return f"if not {text}" if isinstance(node, _ATOMS) else f"if not ({text})"
    return ""


def _paired_names(target: Target, written: ast.expr) -> Iterator[tuple[str, str]]:
    """Yield the compiled and the written name of each variable in the target of a `for`."""
    match target, written:
        case str(compiled), ast.Name(name) if name != "_":
            yield compiled, name
        case tuple(parts), ast.Tuple(written_parts) | ast.List(written_parts):
            for part, written_part in zip(parts, written_parts, strict=False):
                yield from _paired_names(part, written_part)


_nodes_of = lru_cache(maxsize=32)(all_nodes)


def _nodes_around(span: Span) -> list[ast.AST]:
    """Return all nodes of the method that has this position, parents first."""
    method = method_around(span) if span.line else None
    return _nodes_of(method) if method else []


def _is_at(node: ast.expr | ast.stmt | ast.pattern | ast.keyword, span: Span) -> bool:
    return (node.lineno, node.col_offset, node.end_lineno, node.end_col_offset) == (span.line, span.column, span.end_line, span.end_column)


def _expression_at(span: Span) -> ast.expr | None:
    return next((node for node in _nodes_around(span) if isinstance(node, ast.expr) and _is_at(node, span)), None)


def _loop_at(span: Span) -> ast.For | ast.comprehension | None:
    """Return the `for` whose target or source is at this position."""
    loops = (node for node in _nodes_around(span) if isinstance(node, ast.For | ast.comprehension))
    return next((loop for loop in loops if _is_at(loop.target, span) or _is_at(loop.iter, span)), None)


def _text(node: ast.AST, nearby: Span) -> str:
    """Return the source of a node on one line. `nearby` is any position in the same file."""
    return in_one_line(text_at(Span.of(node, nearby.file)))
