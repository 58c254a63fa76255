"""Finds the tests of a rule whose answer depends on a changed row only through a key.

The answer of `any(b.k > 5 for b in self.b(g=a.g))`, or of `len(self.b(g=a.g)) >= 2`, depends on `a` only through the key `a.g`. When a row
of `b` changes, the engine can therefore ask the test for that row's key, once in the old state and once in the new. Unless the answer has
*flipped*, no binding is affected. `views/flipped_keys.py` does the asking.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from attrs import evolve

from bloompy.engine.planning.join_paths import JoinPath, join_path
from bloompy.engine.planning.query_planner import is_safe
from bloompy.engine.planning.subquery_delta_joins import SubquerySite, reads_relation
from bloompy.language.ir.ast_templates import own_variables
from bloompy.language.ir.equality_condition_classes import column, compared_column, equal
from bloompy.language.ir.lookup_key_expressions import key_of, parts_of, row_of
from bloompy.language.ir.nodes import (
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Python,
    Scan,
    Select,
)
from bloompy.language.ir.rewrite import replaced
from bloompy.language.ir.walk import bound_names, expressions_of_clauses, free_names, has_aggregate, walk
from bloompy.schema import Schema


class KeyedTest(NamedTuple):
    """A part of a rule that can be evaluated for a changed row alone.

    Attributes:
        scan: binds the changed row.
        answer: an expression of that row, and of no other variable. If there is none, every changed row counts as a flip.
            The value of an existence test is None for a row that fails its safe conditions.
        key: the columns on which the answer depends.
        joined: the columns by which the rule finds the bindings that ask. Rows that agree in these columns find the same bindings.
        site: for a test in an expression, the site whose join finds these bindings.
        asked: the part of the rule that `answer` stands for, for display.
    """

    scan: Scan
    answer: Expression | None
    key: tuple[int, ...]
    joined: tuple[int, ...]
    site: SubquerySite | None = None
    asked: Expression | None = None


class Stage(NamedTuple):
    """A `KeyedTest` that a change must flip in order to matter.

    Attributes:
        number: the number of the site whose rows the test takes.
        path: leads to these rows from those of the previous stage, or from the changed rows. None means that it could be any row.
    """

    number: int
    test: KeyedTest
    path: JoinPath | None


def stages_of(number: int, sites: Sequence[SubquerySite], schemas: Mapping[str, Schema]) -> list[Stage]:
    """Return the keyed tests that a change at a site must flip, beginning with the innermost."""
    site = sites[number]
    own_test = site_test(site, schemas)
    stages = [] if own_test is None else [Stage(number, own_test, ())]
    for node in reversed(site.enclosing):
        if isinstance(node, Exists) and not (stages and sites[stages[-1].number].enclosing[-1] is node):
            scans = ((i, site_test(other, schemas)) for i, other in enumerate(sites) if other.enclosing[-1] is node)
            root, test = next(((i, test) for i, test in scans if test is not None), (0, None))
            if test is None:
                break
            stages.append(Stage(root, test, join_path(site, test.scan, schemas)))
            site = sites[root]
    if not stages and site.clauses is not None:
        # Even without an answer, rows that agree in all joined columns only have to be joined once.
        names = bound_names([site.scan])
        on_row = [clause for clause in site.clauses if isinstance(clause, Condition) and names & free_names(clause.test).keys()]
        keys = [key[0] for clause in on_row if (key := compared_column(clause, site.scan))]
        if len(keys) == len(on_row):
            return [Stage(number, KeyedTest(site.scan, None, tuple(keys), tuple(keys), site), ())]
    return stages


def site_test(site: SubquerySite, schemas: Mapping[str, Schema]) -> KeyedTest | None:
    """Return the keyed test that takes the rows of a site, or None if there is none."""
    node = site.enclosing[-1]
    return _existence_test(site, node, schemas) if isinstance(node, Exists) else _lookup_test(site, schemas)


def _existence_test(site: SubquerySite, node: Exists, schemas: Mapping[str, Schema]) -> KeyedTest | None:
    """Return an existence test as a keyed test, if it only uses outer variables in equalities with the columns of the site's scan."""
    assert site.clauses is not None
    scan = node.body[site.position]
    assert isinstance(scan, Scan)
    schema = schemas[site.relation]
    outer_names = free_names(node, outer_only=True).keys()
    own_names = bound_names(node.body)
    # If the outer side of an equality can raise an error, any row that reaches it could expose that error without flipping the answer.
    # So such an equality must be the one by which the test probes its only scan.
    probes_first = schema.key_indexes and sum(not isinstance(clause, Condition) for clause in node.body) == 1
    body = list(node.body)
    key_columns = []
    for i, clause in enumerate(node.body):
        if all(outer_names.isdisjoint(free_names(used, outer_only=True)) for used in expressions_of_clauses((clause,))):
            continue
        key = compared_column(clause, scan)
        if key is None or own_names & (outer_names | free_names(key[1]).keys()) or reads_relation(key[1]):
            return None
        if not (is_safe(key[1]) or (probes_first and i == 1)):
            return None
        body[i] = equal(column(scan, key[0], schema), column(site.scan, key[0], schema), clause.span)
        key_columns.append(key[0])
    answer: Expression = evolve(node, body=tuple(body))

    # A flipped key is joined without the other scans of the test. The join keeps its conditions on the row, unless a change of another
    # relation could flip the answer. A row that fails them finds no binding, so it must not be the one that stands for its key.
    around = site.clauses[: site.around]
    row_names = bound_names([site.scan])
    other_names = bound_names(site.clauses[site.around :]) - row_names
    conditions = [
        clause
        for clause in site.clauses[site.around :]
        if isinstance(clause, Condition) and not other_names & free_names(clause.test).keys()
    ]
    joins = [clause for clause in conditions if not free_names(clause.test).keys() <= row_names]
    joined = tuple(key[0] for clause in joins if (key := compared_column(clause, site.scan)))
    if other_names or any(map(reads_relation, expressions_of_clauses(node.body))):
        conditions = joins
    for clause in conditions:
        if clause not in joins:
            answer = Python("_0 if _1 else None", (answer, clause.test), node.span)
            key_columns += schema.key_indexes or range(schema.width)
    site = evolve(site, clauses=(*around, site.scan, *conditions), driver=len(around))
    return KeyedTest(site.scan, answer, tuple(key_columns), joined, site, node)


def _lookup_test(site: SubquerySite, schemas: Mapping[str, Schema]) -> KeyedTest | None:
    """Return the largest expression around a lookup in which the variables of the query only appear in the lookup's key."""
    lookup = site.enclosing[-1]
    assert isinstance(lookup, Member | Lookup | Get)
    schema = schemas[site.relation]
    scan = Scan("·changed", site.relation, lookup.span)
    changed_key = key_of([column(scan, i, schema) for i in schema.key_indexes], lookup.span)

    def for_changed_row(node: Any) -> Any:
        match node:
            case Field(Get(collection, lookup.key, default) as row, _, index) if index not in schemas[collection].key_indexes:
                # The default row repeats the key, but only one of its other columns is read.
                items = [item if i == index else Const(None) for i, item in enumerate(parts_of(default) or ())]
                return evolve(node, row=evolve(row, key=changed_key, default=row_of(items, node.span) if items else default))
            case Member(_, lookup.key) | Lookup(_, lookup.key):
                return evolve(node, key=changed_key)
            case Get() | Exists():
                return node
        return node if isinstance(node, Python) and own_variables(node.template) else None

    answer: Expression | None = None
    for node in reversed(site.enclosing):
        if isinstance(node, Exists) or (isinstance(node, Python) and own_variables(node.template)):
            break
        whole = Python("not _0", (node.test,), node.span) if isinstance(node, Condition) else node
        candidate = replaced(whole, for_changed_row)
        if free_names(candidate).keys() <= {"·changed"} and not has_aggregate(candidate):
            answer = candidate
            asked = node.test if isinstance(node, Condition) else node
        elif node is not lookup:  # `get` only qualifies together with the column that is read.
            break
    if answer is None:
        return None
    reads = [node for node in walk(answer) if isinstance(node, Member | Lookup | Get | Exists)]
    if schema.all_key and [*map(type, reads)] == [Member]:
        answer = None  # Without upserts, each change flips the test.
    site = evolve(site, clauses=site.full_clauses or site.clauses)
    return KeyedTest(scan, answer, schema.key_indexes, schema.key_indexes if site.clauses else (), site, answer and asked)


def scan_test(query: Select, position: int, schemas: Mapping[str, Schema]) -> KeyedTest | None:
    """Return the conditions on the row of a scan as a keyed test, if the query otherwise only uses that row in equalities.

    A lookup without a default, such as `max(…) > 5`, has become such a scan. The answer is the number of conditions that the row passes.
    If an upsert keeps this number, the key and the joined columns, it changes no derivation.
    """
    scan = query.body[position]
    assert isinstance(scan, Scan)
    names = bound_names([scan])
    schema = schemas[scan.collection]
    if any(isinstance(clause, Iterate) for clause in query.body) or any(names & free_names(value).keys() for value in query.head):
        return None
    columns = set(schema.key_indexes)
    tests = []
    for clause in query.body:
        if isinstance(clause, Condition) and names & (used := free_names(clause.test).keys()):
            key = compared_column(clause, scan)
            if used <= names and not reads_relation(clause.test):
                tests.append(clause.test)
            elif key is None:
                return None
            else:
                columns.add(key[0])
    answer: Expression = Const(len(tests))
    for passed, test in reversed(list(enumerate(tests))):
        answer = Python("_0 if _1 else _2", (answer, test, Const(passed)), test.span)
    return KeyedTest(scan, answer, (), tuple(sorted(columns))) if len(columns) < schema.width else None
