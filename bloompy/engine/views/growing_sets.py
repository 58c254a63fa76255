"""Lets a recursion grow the sets of a relation by their new elements, without copying each set in each round.

A set in a row is immutable, so adding one element copies all the others. Reachability on a chain of n nodes has n rounds, each of which
adds an element to up to n sets, and would therefore take cubic time. Instead, the recursion collects the additions beside the relation,
passes only them on to the next round, and merges them in when a rule needs the whole sets, or when it ends.
"""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.views.counting import Touch
from bloompy.schema import Key


class GrowingSets:
    """The elements that a running recursion has derived for a relation, but has not merged into it yet.

    All lattice columns of the relation must be sets. The relation itself always has a row for each derived key. If the tick fails, this
    object is simply dropped.
    """

    def __init__(self, relation: Relation, touch: Touch) -> None:
        assert relation.lattice_schema is not None
        self._relation = relation
        self._touch = touch
        self._schema = relation.lattice_schema
        self._columns = [column for column, _ in self._schema.lattices]
        self._additions: dict[Key, dict[int, set[object]]] = {}  # by key and column

    def add(self, rows: Iterable[PlainRow]) -> list[PlainRow]:
        """Add derived rows, and return their *differences*: for each key that is new or has grown, a row with only its new elements.

        Raises:
            RowError: a value does not fit its lattice.
        """
        relation = self._relation
        name = relation.name.rstrip("!")  # for error messages; `name!` holds the standing rows of the scratch `name`
        with_new_keys = []
        groups: dict[Key, list[PlainRow]] = {}
        for row in rows:
            row = self._schema.lifted(name, row)
            key = relation.key(row)
            if key in relation.rows:
                groups.setdefault(key, []).append(row)
            else:
                with_new_keys.append(row)
        differences = [difference for key, group in groups.items() if (difference := self._grow(key, group)) is not None]
        return differences + relation.merge(with_new_keys, self._touch)

    def _grow(self, key: Key, rows: list[PlainRow]) -> PlainRow | None:
        """Record the new elements among the rows of an existing key. Return their difference, or None if nothing is new."""
        held = self._relation.rows[key]
        difference = list(held)
        has_grown = False
        for column in self._columns:
            new = frozenset[object]().union(*[row[column] for row in rows]) - held[column]
            if new:
                added = self._additions.setdefault(key, {}).setdefault(column, set())
                new -= added
                added |= new
                has_grown = has_grown or bool(new)
            difference[column] = new
        return tuple(difference) if has_grown else None

    def flush(self) -> None:
        """Merge the additions into the relation, so that its rows hold the whole sets."""
        rows = []
        for key, additions in self._additions.items():
            row = list(self._relation.rows[key])
            for column in self._columns:
                row[column] = frozenset(additions.get(column, ()))
            rows.append(tuple(row))
        self._additions = {}
        self._relation.merge(rows, self._touch)
