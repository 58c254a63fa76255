"""Keeps a backward query from trying the same thing once for each row of a loop that only has to find some row.

In `(a.k for a in self.a for _ in self.b for _ in self.c)`, nothing after the loop over `b` reads its row. So if the rest of the rule leads
nowhere for one row of `b`, it leads nowhere for any of them. The *state* of a partial binding consists of the values that the remaining
clauses and the head still read. A search that skips each state which has once led nowhere never enumerates the product of such loops.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping, Sequence
from typing import Any

from attrs import define, field, frozen

from bloompy.language.compiler.correlated_subquery_variables import outer_uses
from bloompy.language.ir.nodes import Clause, Condition, Exists, Expression, Field, Get, Lookup, Member, RowVariable, Scan, Variable
from bloompy.language.ir.walk import target_names, walk

type Use = tuple[str, int | None]
"""A variable that an expression reads, and its column if it reads only that one."""


def uses_of(node: Any, variables: Collection[str]) -> list[Use]:
    """Return what an IR node, or a tuple of nodes, reads of these variables."""
    uses: dict[Use, None] = {}
    for use in outer_uses(node, variables):
        match use:
            case Field(RowVariable(name), _, index):
                uses[name, index] = None
            case RowVariable(name) | Variable(name):
                uses[name, None] = None
    return list(uses)


def values_of(uses: Iterable[Use], names: Mapping[str, Any]) -> Hashable | None:
    """Return a key that two bindings share only if no expression can tell them apart by these uses. Return None if there is no such key."""
    try:
        values = tuple([names[name] if index is None else names[name][index] for name, index in uses])
        hash(values)
        return values, repr(values)  # The text separates equal values such as 1 and 1.0.
    except Exception:  # A loop over a Python value may bind anything.
        return None


def row_variable(depth: int) -> str:
    """Return the name under which a binding holds the row of the scan at this position, if that row is part of its state."""
    return f"·row {depth}"


@frozen
class StateShapes:
    """Says what belongs to the state at each depth of one query. A depth is the number of clauses that a binding has passed.

    Attributes:
        uses: the parts of the state, by depth. States can repeat only after an unused loop, so earlier depths are left out.
        ends: for the position of a loop, the first depth at which nothing reads its variables or those of the loops in between.
        plain_loops: the positions of the loops after which only conditions that read no collection follow until that depth.
        kept_scans: the positions of the scans whose rows always belong to the state.
        has_unused_loop: whether the query has a loop whose variables the head doesn't read.
    """

    uses: Mapping[int, list[Use]]
    ends: Mapping[int, int]
    plain_loops: Collection[int]
    kept_scans: Collection[int]
    has_unused_loop: bool

    @classmethod
    def of(cls, body: Sequence[Clause], head: Sequence[Expression] = (), kept: Collection[str] = ()) -> StateShapes:
        """Analyse a query. The rows that it scans of the collections in `kept` count as if the head read them."""
        kept_scans = {i for i, clause in enumerate(body) if isinstance(clause, Scan) and clause.collection in kept}
        head = (*head, *(Variable(row_variable(i)) for i in kept_scans))
        loops = {i: {*target_names(clause.target), row_variable(i)} for i, clause in enumerate(body) if not isinstance(clause, Condition)}
        first_unused = next((i for i, names in loops.items() if not uses_of(head, names)), len(body))

        def uses_at(depth: int, since: int = 0) -> list[Use]:
            return uses_of((*body[depth:], *head), {name for i, names in loops.items() if since <= i < depth for name in names})

        uses = {depth: uses_at(depth) for depth in range(first_unused + 1, len(body) + 1)}
        ends = {i: end for i in loops if (end := next((depth for depth in uses if depth > i and not uses_at(depth, since=i)), None))}
        # After the last loop, a state only pays if it lets the search leave a loop.
        tracked = {depth: used for depth, used in uses.items() if depth <= max(loops) or depth in ends.values()}
        plain_loops = {i for i, end in ends.items() if all(map(_is_plain_condition, body[i + 1 : end]))}
        return cls(tracked, ends, plain_loops, kept_scans, has_unused_loop=bool(uses))


def _is_plain_condition(clause: Clause) -> bool:
    return isinstance(clause, Condition) and not any(isinstance(node, Member | Lookup | Get | Exists) for node in walk(clause.test))


@define
class FruitlessStates:
    """The states that have led to no result in one search. Whoever consumes the bindings adds 1 to `results` for each that it wants.

    Attributes:
        reports_all_reads: whether the search must report every read at which a binding fails. Otherwise it skips the remaining rows of
            any loop once the state after that loop is known to be fruitless.
    """

    shapes: StateShapes
    reports_all_reads: bool = False
    results: int = 0
    known: set[Hashable] = field(factory=set)

    def state(self, depth: int | None, names: Mapping[str, Any]) -> Hashable | None:
        """Return the state of a binding at a depth, or None if we don't keep track of it."""
        values = values_of(self.shapes.uses[depth], names) if depth is not None and depth in self.shapes.uses else None
        return values and (depth, values)

    def state_after_loop(self, depth: int, names: Mapping[str, Any]) -> Hashable | None:
        """Return the one state to which all rows of the loop at this depth lead, or None if they may lead to different states."""
        may_leave = not self.reports_all_reads or depth in self.shapes.plain_loops
        return self.state(self.shapes.ends.get(depth), names) if may_leave else None
