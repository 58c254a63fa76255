"""Narrows a scan by the later scans that it joins, so that the cost of a backward query does not depend on the order of its loops.

Take `(l.to for r in self.reach for l in self.link if l.at == r.node)`. The wanted row says nothing about `r`, so the outer loop would read
all of `reach`. But the row does fix `l.to`, and the few links with that value leave only a few choices for `r.node`. In database terms,
this is a semi-join reduction. The loops still run in their written order, which is also the order of the premises in an answer.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from bloompy.engine.provenance.timeline import RowsAtTick
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.ir.equality_condition_classes import column_of, equalities
from bloompy.language.ir.nodes import Clause, Scan

FEW_ROWS = 4
"""Trying this many rows is cheaper than narrowing them down."""

type Joins = Mapping[tuple[int, int], Mapping[int, int]]
"""For the positions of two scans, maps columns of the second scan to the columns of the first that they must equal."""


def joins_of(scans: Sequence[Scan], body: Sequence[Clause]) -> Joins:
    """Return the equalities in `body` between columns of two different scans, in both directions."""
    joins: dict[tuple[int, int], dict[int, int]] = {}
    for sides in equalities(body):
        left, right = ([(i, column) for i, scan in enumerate(scans) if (column := column_of(side, scan)) is not None] for side in sides)
        if len(left) == len(right) == 1 and left[0][0] != right[0][0]:
            for (source, source_column), (target, target_column) in (left[0], right[0]), (right[0], left[0]):
                joins.setdefault((source, target), {})[target_column] = source_column
    return joins


def narrowed(
    rows: Collection[PlainRow], collections: Sequence[RowsAtTick], known: Sequence[Mapping[int, Any]], joins: Joins
) -> Collection[PlainRow]:
    """Return candidates for the first of several scans. They include each of `rows` that is part of a complete binding.

    Args:
        rows: the rows that have the known values of the first scan.
        collections: for each scan, the rows of its collection.
        known: for each scan, the values that its row must have, by column.
        joins: the equalities between the scans.
    """
    joined = {source for source, _ in joins}
    candidates = {0: rows} | {i: sized(collections[i].find(known[i])) for i in sorted(joined) if i and known[i]}
    done: set[int] = set()
    # The scan with the fewest candidates narrows its neighbours. So no step handles more rows than the first scan would have read.
    while source := min((i for i in candidates if i not in done), key=lambda i: len(candidates[i])):
        done.add(source)
        for target in range(len(collections)):
            if target in done or not (columns := joins.get((source, target))):
                continue
            keys = dict.fromkeys(tuple([row[column] for column in columns.values()]) for row in candidates[source])
            groups = [sized(collections[target].find({**known[target], **dict(zip(columns, key, strict=True))})) for key in keys]
            if sum(map(len, groups)) < len(candidates.get(target, candidates[0])):
                candidates[target] = [row for group in groups for row in group]
    return candidates[0]


def sized(rows: Iterable[PlainRow]) -> Collection[PlainRow]:
    """Return rows in a form that has a length. The entry of an index is not copied, because that would cost as much as a scan."""
    return rows if isinstance(rows, Collection) else list(rows)
