"""Works out which expressions must be equal, given the `==` conditions of a query.

A *scan* is a `for` over a collection. This module also finds the column that an expression reads from a scan's row, and builds the
expression for a given column.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloompy.base.source_span import UNKNOWN, Span
from bloompy.language.ir.nodes import Clause, Condition, Const, Expression, Field, Parameter, Python, RowVariable, Scan, Variable
from bloompy.language.ir.walk import bound_names, free_names
from bloompy.schema import Schema


def equal(left: Expression, right: Expression, span: Span = UNKNOWN) -> Condition:
    """Return the clause `if left == right`."""
    return Condition(Python("_0 == _1", (left, right), span), span)


def equalities(body: Iterable[Clause]) -> Iterator[tuple[Expression, Expression]]:
    """Yield the two sides of each `left == right` condition among these clauses."""
    for clause in body:
        match clause:
            case Condition(Python("_0 == _1", (left, right))):
                yield left, right


def column_of(expression: Expression, scan: Scan) -> int | None:
    """Return the index of the column that `expression` reads from the row of `scan`.

    Return None if the expression is anything other than a column of that row.
    """
    if type(expression) is Field and type(expression.row) is RowVariable and expression.row.name == scan.target:
        return expression.index
    if type(expression) is Variable and isinstance(scan.target, tuple) and expression.name in scan.target:
        return scan.target.index(expression.name)
    return None


def compared_column(clause: Clause, scan: Scan) -> tuple[int, Expression] | None:
    """If a clause is `column == value` for a column of `scan`, return the column's index and the value, which must not use the same row."""
    for left, right in equalities([clause]):
        for side, value in ((left, right), (right, left)):
            if (index := column_of(side, scan)) is not None and bound_names([scan]).isdisjoint(free_names(value)):
                return index, value
    return None


def column(scan: Scan, index: int, schema: Schema) -> Expression:
    """Return an expression that reads one column of the row of `scan`.

    If the scan unpacks its row and binds no name to this column, return a placeholder variable that equals no other expression.
    """
    if isinstance(scan.target, tuple):
        target = scan.target[index] if index < len(scan.target) else "_"
        return Variable(target) if isinstance(target, str) and target != "_" else Variable(f"{id(scan)} {index}")
    return Field(RowVariable(scan.target, scan.collection), schema.names[index], index)


def is_plain(expression: Expression) -> bool:
    """Return whether the expression is just a constant, a param, a variable, or a column of a scanned row.

    Such an expression computes nothing and cannot fail. So it is safe to evaluate before the conditions of its rule are checked.
    """
    return isinstance(expression, Const | Parameter | Variable) or isinstance(expression, Field) and isinstance(expression.row, RowVariable)


class EquivalenceClasses:
    """Groups expressions into equivalence classes: if a == b and b == c, then a, b and c form one class.

    Args:
        pairs: pairs of expressions that are known to be equal.
        outer: for a subquery, the classes of the enclosing query. They are copied, and stay unchanged.
    """

    def __init__(self, pairs: Iterable[tuple[Expression, Expression]], outer: EquivalenceClasses | None = None) -> None:
        # Maps each expression to the members of its class. All members of a class share the same list object.
        self._classes: dict[Expression, list[Expression]] = {}
        for members in outer.classes() if outer is not None else ():
            copied = list(members)
            self._classes |= dict.fromkeys(copied, copied)
        for left, right in pairs:
            self._join(left, right)

    def classes(self) -> Iterator[list[Expression]]:
        """Return an iterator that yields the members of each class, one list for each class."""
        return iter({id(members): members for members in self._classes.values()}.values())

    def equal(self, expression: Expression) -> list[Expression]:
        """Return all expressions that are equal to `expression`, including itself."""
        return self._classes.get(expression, [expression])

    def known(self, expression: Expression, names: frozenset[str]) -> Expression | None:
        """Return an expression that equals `expression` and uses only the variables in `names`, or None if there is none.

        An expression that computes nothing (see `is_plain`) is preferred.
        """
        candidates = [member for member in self.equal(expression) if names.issuperset(free_names(member))]
        return next(filter(is_plain, candidates), candidates[0] if candidates else None)

    def same(self, left: Expression, right: Expression) -> bool:
        """Return whether two expressions are identical or in the same class."""
        return left == right or right in self.equal(left)

    def _join(self, left: Expression, right: Expression) -> None:
        """Merge the classes of two expressions."""
        members = self._classes.setdefault(left, [left])
        right_members = self._classes.setdefault(right, [right])
        if right_members is not members:
            members += right_members
            self._classes |= dict.fromkeys(right_members, members)
