"""The contents of the tables in the sweep, and the patterns of change between them.

The tables `a`, `b` and `c` have a key `k` and a column `g`. The rows of a table that have the same `g` form a *group*.
Queries loop over `a`, and test or join `b`, and sometimes `c`. No query reads `other`, and `out` is the collection that the rule fills.
"""

from functools import cache
from typing import NamedTuple

from attrs import frozen


class Shape(NamedTuple):
    """How the tables grow with the size. Each flag says whether something grows, or else stays at two rows or fewer."""

    name: str
    groups_grow: bool
    a_grows: bool


SHAPES = (
    Shape("large groups", groups_grow=True, a_grows=True),
    Shape("distinct keys", groups_grow=False, a_grows=True),
    # With only two rows in `a`, the result hardly changes, so the cost of maintaining a value of `b` can't hide behind it.
    Shape("two readers", groups_grow=True, a_grows=False),
)


@frozen
class State:
    """The rows of all tables."""

    a: frozenset = frozenset()
    b: frozenset = frozenset()
    c: frozenset = frozenset()
    other: frozenset = frozenset()
    out: frozenset = frozenset()


TABLES = ("a", "b", "c", "other", "out")

FIRST_CHANGE = "the first change after a bulk load"


@frozen
class Change:
    """A step from one state to another, which takes one tick.

    Attributes:
        approach: a state from which to reach `before` anew for each repetition.
        cost: the row of the manual's table that applies to this change, whatever the query and the statement are.
    """

    name: str
    before: State
    after: State
    approach: State | None = None
    cost: str | None = None

    def rows_of(self, table):
        """Return the rows that this change inserts into a table or deletes from it."""
        return getattr(self.before, table) ^ getattr(self.after, table)

    @property
    def tables(self):
        return {table for table in TABLES if self.rows_of(table)}

    @property
    def size(self):
        return sum(len(self.rows_of(table)) for table in TABLES)


@cache
def changes(shape, size):
    """Return all patterns of change for tables of this shape and size. Most are followed by their reverse."""
    groups = 2 if shape.groups_grow else size

    def row(k):
        return k, k % groups

    def regrouped(row):
        k, g = row
        return k, (g + 1) % groups

    b = c = frozenset(map(row, range(size)))
    a = b if shape.a_grows else frozenset(map(row, range(2)))
    middle = row(size // 2)
    reader = row(len(a) // 2)
    none = frozenset()

    def state(**tables):
        return State(**{"a": a, "b": b, "c": c, **tables})

    def there_and_back(name, reverse_name, after, before=None):
        before = before or state()
        return [Change(name, before, after), Change(reverse_name, after, before)]

    return [
        *there_and_back("delete a row of b", "insert a row of b", state(b=b - {middle})),
        *there_and_back("delete the least row of b", "insert the least row of b", state(b=b - {min(b)})),
        *there_and_back("delete the greatest row of b", "insert the greatest row of b", state(b=b - {max(b)})),
        *there_and_back("move a row of b to another group", "move a row of b back", state(b=b - {middle} | {regrouped(middle)})),
        *there_and_back("delete a row of a", "insert a row of a", state(a=a - {reader})),
        *there_and_back("move a row of a to another group", "move a row of a back", state(a=a - {reader} | {regrouped(reader)})),
        *there_and_back("delete a row of both", "insert a row of both", state(a=a - {reader}, b=b - {middle})),
        *there_and_back("delete a row of c", "insert a row of c", state(c=c - {middle})),
        *there_and_back("insert an unrelated row", "delete an unrelated row", state(other=frozenset({(0,)}))),
        *there_and_back("insert a row of the target", "delete a row of the target", state(out=frozenset({(-1, -1)}))),
        *there_and_back("insert the only row of b", "delete the only row of b", state(b=frozenset({middle})), before=state(b=none)),
        *there_and_back(
            "replace the only row of b by another of its group",
            "replace the only row of b again",
            state(b=frozenset({(size - 2, middle[1])})),
            before=state(b=frozenset({middle})),
        ),
        *there_and_back("empty b", "fill b", state(b=none)),
        *there_and_back("empty a", "fill a", state(a=none)),
        *there_and_back("empty both", "fill both", state(a=none, b=none)),
        *there_and_back("move all rows of b to other groups", "move all rows of b back", state(b=frozenset(map(regrouped, b)))),
        Change("delete a row of b just after filling it", state(), state(b=b - {middle}), approach=state(b=none), cost=FIRST_CHANGE),
        Change("delete a row of a just after filling it", state(), state(a=a - {reader}), approach=state(a=none), cost=FIRST_CHANGE),
    ]
