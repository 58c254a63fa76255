"""Follows the equalities of a subquery from the changed rows of one of its relations to the rows of another that they may affect."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import chain, repeat
from operator import itemgetter
from typing import NamedTuple

from bloompy.engine.planning.subquery_delta_joins import SubquerySite
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.ir.equality_condition_classes import column_of, equalities
from bloompy.language.ir.nodes import Scan
from bloompy.schema import Schema


class Hop(NamedTuple):
    """Leads from a row to those rows of `relation` whose `columns` equal its `own_columns`. `is_key` says whether they are the key."""

    own_columns: tuple[int, ...]
    relation: str
    columns: tuple[int, ...]
    is_key: bool


type JoinPath = tuple[Hop, ...]


def join_path(site: SubquerySite, goal: Scan, schemas: Mapping[str, Schema]) -> JoinPath | None:
    """Return the shortest path from the changed rows of a site to another of its scans, or None if no equalities connect their columns."""
    if site.clauses is None:
        return None
    clauses = site.clauses
    start = site.scan
    pairs = [pair for left, right in equalities(clauses) for pair in ((left, right), (right, left))]
    unvisited = [clause for clause in clauses if isinstance(clause, Scan) and clause is not start]
    reached: list[tuple[Scan, JoinPath]] = [(start, ())]
    for scan, path in reached:
        if scan is goal:
            return path
        for other in list(unvisited):
            linked = ((column_of(far, other), column_of(near, scan)) for near, far in pairs)
            links = {column: own for column, own in linked if column is not None and own is not None}
            if links:
                key = schemas[other.collection].key_indexes
                columns = key if key and links.keys() >= set(key) else tuple(sorted(links))
                reached.append((other, (*path, Hop(tuple(links[i] for i in columns), other.collection, columns, columns == key))))
                unvisited.remove(other)
    return None


def rows_along(path: JoinPath, rows: Iterable[PlainRow], relations: Mapping[str, Relation]) -> Iterable[PlainRow]:
    """Return the rows at the end of a path that begins with `rows`.

    The current state is enough for this, even for deleted rows. If a row in the middle of the path is gone, it has changed too, and so
    it begins a path of its own.
    """
    for hop in path:
        values = dict.fromkeys(map(itemgetter(*hop.own_columns), rows))
        relation = relations[hop.relation]
        if hop.is_key:
            rows = filter(None, map(relation.rows.get, values))
        else:
            rows = chain.from_iterable(map(relation.index(hop.columns).get, values, repeat(())))
    return rows
