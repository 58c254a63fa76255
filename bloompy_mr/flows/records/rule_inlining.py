"""Inlines collections of records, which are the collections that keep duplicate rows.

Inlining replaces a scan of a collection by the clauses of the rule that fills it. The *reader*, which is the rule that had the scan, gets
the same records, but they are not stored. A filter followed by a grouping thus takes one pass over the files.
A rule may be slow if it calls the user's functions or joins large inputs. Each reader would repeat that work, so a slow rule is inlined
only if it has a single reader.
"""

from __future__ import annotations

import builtins
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from itertools import count
from typing import Any

from attrs import evolve

from bloompy.engine.rows.tick_types import Scope
from bloompy.language.analysis.dependencies import aggregates, expressions
from bloompy.language.ir.nodes import (
    Aggregate,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Iterate,
    Lookup,
    Method,
    Parameter,
    Python,
    RowVariable,
    Rule,
    Scan,
    Select,
    Target,
    Variable,
)
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import target_names, walk
from bloompy_mr.flows.read_sets import reads
from bloompy_mr.flows.records.set_rewrite import holds_records
from bloompy_mr.flows.rule_normalization import CollectionRules, NormalForm

_FREE_TO_REPEAT = Field | Variable | Const | Parameter
"""Expressions that cost nothing to evaluate, so inlining may duplicate them."""


def inline_records(program: NormalForm, wanted: frozenset[str], small: frozenset[str], scopes: Mapping[str, Scope]) -> NormalForm:
    """Return `program` with collections of records inlined into their readers. An inlined collection is dropped once nothing reads it.

    Args:
        wanted: the collections that are read at the end. They are never dropped.
        small: the collections that each task can load whole.
        scopes: the namespaces in which rules look up global names.
    """
    readers = Counter(name for part in program.parts for head in part for rule in head.rules for name in reads(rule.query))
    readers.update(wanted)
    inlinable = dict[str, Rule]()
    parts = list[tuple[CollectionRules, ...]]()
    for part in program.parts:
        heads = [evolve(head, rules=tuple(_inline_large_input(rule, inlinable, small, scopes) for rule in head.rules)) for head in part]
        for head in heads if len(part) == 1 else ():
            if holds_records(head.collection.schema) and len(head.rules) == 1 and _is_inlinable(head.rules[0], readers[head.name], small):
                inlinable[head.name] = head.rules[0]
        parts.append(tuple(heads))
    still_read = {name for part in parts for head in part for name in head.inputs} | wanted
    return evolve(program, parts=tuple(part for part in parts if part[0].name not in inlinable or part[0].name in still_read))


def _is_inlinable(rule: Rule, readers: int, small: frozenset[str]) -> bool:
    """Return whether a rule can be inlined. A rule with several readers must be cheap, because each reader repeats its work."""
    if aggregates(rule.query) or not any(isinstance(clause, Scan) for clause in rule.query.body):
        return False
    large = [name for name in reads(rule.query) if name not in small]
    return readers == 1 or (len(large) <= 1 and not any(map(_is_users, expressions(rule.query))))


def _is_users(node: Expression) -> bool:
    """Return whether an expression refers to the user's code: a method, or a global name other than a builtin."""
    return isinstance(node, Method) or isinstance(node, Global) and not hasattr(builtins, node.name)


def _inline_large_input(rule: Rule, inlinable: Mapping[str, Rule], small: frozenset[str], scopes: Mapping[str, Scope]) -> Rule:
    """Inline a rule's only large input, if possible. With several large inputs, inlining could repartition the same rows twice."""
    large = [name for name in reads(rule.query) if name not in small]
    if len(large) == 1 and large[0] in inlinable:
        for i, clause in enumerate(rule.query.body):
            if isinstance(clause, Scan) and clause.collection == large[0]:
                return _inlined(rule, i, clause, inlinable[large[0]], scopes) or rule
    return rule


def _inlined(rule: Rule, at: int, scan: Scan, inner: Rule, scopes: Mapping[str, Scope]) -> Rule | None:
    """Return `rule` with `scan` replaced by the clauses of `inner`, or None if that is not safe.

    `at` is the position of `scan` in the body.
    """
    wanted = _used_columns(rule.query, scan)
    scope = _common_scope(rule, inner, scopes)
    outer_names = set(_names(rule.query))
    # The last test finds a variable of the outer rule that would shadow a global of the inner rule.
    if wanted is None or scope is None or outer_names & (_globals(inner) - _globals(rule)):
        return None
    taken = outer_names | set(_names(inner.query))
    names = {name: _fresh_name(name, taken) for name in _bound(inner.query) if name in outer_names}
    if not names.keys().isdisjoint(_template_words(inner.query)):
        # An expression may bind one of these names itself, for example in a comprehension. We cannot rename variables inside the text of an
        # expression.
        return None
    query = _renamed(inner.query, names)
    values = dict[int, Expression]()
    body = list(query.body)
    for i, value in enumerate(query.head):
        if i in wanted and isinstance(value, _FREE_TO_REPEAT) and not _looks_up(value):
            values[i] = value
        elif i in wanted or _looks_up(value):
            # Compute the value once, in a variable. Even an unused lookup must stay, because a missing key drops the row.
            # The variable's name ends in an underscore, so that error messages do not show it.
            name = _fresh_name(f"{wanted.get(i, 'there')}_", taken)
            body.append(Iterate(name, Python("(_0,)", (value,), value.span), value.span))
            values[i] = Variable(name, value.span)
    outer = _replaced(evolve(rule.query, body=(*rule.query.body[:at], *rule.query.body[at + 1 :])), scan, values)
    query = evolve(outer, body=(*outer.body[:at], *body, *outer.body[at:]))
    return evolve(rule, scope=scope, query=query, taken=(*rule.taken, *inner.taken, evolve(inner, taken=())))


def _used_columns(query: Select, scan: Scan) -> dict[int, str] | None:
    """Return the name of each column of `scan` that a query reads, by position.

    Return None if the columns cannot be replaced one by one, for example because the query uses the whole row.
    """
    if isinstance(scan.target, tuple):
        subquery_names = {
            name for node in expressions(query) if isinstance(node, Exists) for clause in node.body for name in _bound_by(clause)
        }
        plain = all(isinstance(element, str) and element not in subquery_names for element in scan.target)
        return {i: str(element) for i, element in enumerate(scan.target) if element != "_"} if plain else None
    columns = dict[int, str]()
    whole_row_uses = 0

    def look(node: Any) -> Any:
        """Count the uses of the whole row.

        In `r.x`, the variable `r` is visited first and counted, so the field access subtracts 1 again.
        """
        nonlocal whole_row_uses
        match node:
            case RowVariable(name, collection) if (name, collection) == (scan.target, scan.collection):
                whole_row_uses += 1
            case Field(RowVariable(name, collection), column, i) if (name, collection) == (scan.target, scan.collection):
                columns[i] = column
                whole_row_uses -= 1
        return node

    rebuild(query, look)
    return None if whole_row_uses else columns


def _replaced(query: Select, scan: Scan, values: Mapping[int, Expression]) -> Select:
    """Return `query` with each use of a column of `scan` replaced by the expression in `values` for that position."""

    def change(node: Any) -> Any:
        match node:
            case Field(RowVariable(name, collection), _, i) if (name, collection) == (scan.target, scan.collection):
                return values[i]
            case Variable(name) if isinstance(scan.target, tuple) and name in scan.target:
                return values[scan.target.index(name)]
        return node

    return rebuild(query, change)


def _looks_up(value: Expression) -> bool:
    """Return whether an expression contains a lookup by key, which can drop the row if the key is missing."""
    return any(isinstance(node, Lookup | Get) for node in walk(value))


# -- names


def _common_scope(rule: Rule, inner: Rule, scopes: Mapping[str, Scope]) -> str | None:
    """Return a scope in which the global names of both rules keep their meaning, or None if there is no such scope."""
    if not _globals(inner) or rule.scope == inner.scope:
        return rule.scope
    if rule.span.file != inner.span.file and rule.span.line:
        # Error messages can only show the lines of one file for a rule.
        return None
    if not _globals(rule):
        return inner.scope
    outer_scope = scopes[rule.scope]
    inner_scope = scopes[inner.scope]
    return rule.scope if all(outer_scope.value_of(name) is inner_scope.value_of(name) for name in _globals(inner)) else None


def _globals(rule: Rule) -> set[str]:
    """Return the global names that a rule uses, including user-defined aggregates."""
    names = {node.name for node in expressions(rule.query) if isinstance(node, Global)}
    return names | {node.function.partition(".")[0] for node in expressions(rule.query) if isinstance(node, Aggregate) and node.user}


def _names(query: Select) -> Iterator[str]:
    """Yield all names that a query binds or uses, including the names inside its expressions."""
    yield from _bound(query)
    for node in expressions(query):
        if isinstance(node, Variable | RowVariable | Global):
            yield node.name
        elif isinstance(node, Exists):
            yield from (name for clause in node.body for name in _bound_by(clause))
    yield from _template_words(query)


def _template_words(query: Select) -> Iterator[str]:
    """Yield all identifiers in the text of a query's expressions, such as attributes and variables of comprehensions."""
    for node in expressions(query):
        if isinstance(node, Python):
            yield from re.findall(r"[^\W\d]\w*", node.template)


def _bound(query: Select) -> Iterable[str]:
    """Return the variables that the clauses of a query bind."""
    return [name for clause in query.body for name in _bound_by(clause)]


def _bound_by(clause: Any) -> Iterable[str]:
    return () if isinstance(clause, Condition) else target_names(clause.target)


def _fresh_name(name: str, taken: set[str]) -> str:
    """Return a variant of `name` that is not in `taken`, and add it to `taken`. A final underscore stays at the end."""
    stem = name.rstrip("_")
    suffix = "_" if name.endswith("_") else ""
    candidate = name
    numbers = count(2)
    while candidate in taken:
        candidate = f"{stem}{next(numbers)}{suffix}"
    taken.add(candidate)
    return candidate


def _renamed(query: Select, names: Mapping[str, str]) -> Select:
    """Return `query` with its variables renamed. `names` maps old names to new ones."""

    def target_of(target: Target) -> Target:
        return tuple(map(target_of, target)) if isinstance(target, tuple) else names.get(target, target)

    def change(node: Any) -> Any:
        if isinstance(node, Scan | Iterate):
            return evolve(node, target=target_of(node.target))
        return evolve(node, name=names[node.name]) if isinstance(node, Variable | RowVariable) and node.name in names else node

    return rebuild(query, change)
