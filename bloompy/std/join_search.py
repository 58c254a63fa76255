"""What the two searches for a join order share: the statistics, the cost of an order, and the result.

The rules read the catalog of another program: tables that describe that program's collections and rules.

An *atom* is one `for` over a collection in a rule. Both searches build the best plan for a set of atoms from the best plan for a set with
one atom fewer. This works only if a set's estimated size is the same for every join order.
Floats would round differently in different orders, so estimates are `Fraction`s.
"""

from fractions import Fraction
from typing import Any

from bloompy import lattice, param, rule, scratch
from bloompy.stages import Stage


@lattice.monotone(lattice.lmin, None, None, to=lattice.lmin)
def extended(best: Any, atom: int, rows: Fraction) -> Any:
    """Return the plan `best`, a pair (cost, order), with `atom` appended. `rows` is the estimated number of rows after that atom.

    If there is no plan, `best` is the empty `lmin` instead of a tuple, and is returned unchanged.
    """
    return (best[0] + rows, (*best[1], atom)) if isinstance(best, tuple) else best


class JoinSearch(Stage):
    """The base class of `SystemR` and `Cascades`, which find the cheapest order of the `for`s of each rule.

    The cost of an order is the sum of the estimated numbers of rows after each `for`. The stage does not change the program: bloompy's
    planner still chooses the order that runs.

    Params:
        rows: pairs of a collection and its number of rows. The default for a collection is 1.
        values: triples of a collection, a column and its number of distinct values. The default for a column is 10, as in System R.
        products: whether to try a Cartesian product even where a join is possible. System R does not try such products.

    Views:
        size: the estimated number of rows in the join of a set of atoms, for the sets that the search has considered.
        best: the cheapest order of each rule, as positions of its atoms.
    """

    rows = param(frozenset[tuple[str, int]]())
    values = param(frozenset[tuple[str, str, int]]())
    products = param(False)

    cardinality = scratch("collection -> rows")        # the number of rows to assume for a collection
    known = scratch("collection, column -> values")    # a column's number of distinct values, from the param `values`
    variety = scratch("collection, column -> values")  # like `known`, but for every column; the default is 10
    source = scratch("rule, atom -> collection")       # a `for` of a rule, and the collection that it reads
    link = scratch("rule, atom, other")                # two `for`s that an equality joins
    # A factor in the size of every join that includes `atoms`: a cardinality, or the selectivity of an equality. `reason` holds the columns
    # of the equality, so that two factors of the same atoms have different keys.
    factor = scratch("rule, atoms, reason -> factor")
    size = scratch("rule, atoms -> rows")        # the estimated number of rows in the join of a subset of a rule's `for`s
    plan = scratch("rule, atoms -> best: lmin")  # the cheapest (cost, order) for a subset
    best = scratch("rule -> order, cost")        # the cheapest plan for all `for`s of a rule

    @rule
    def statistics(self) -> None:
        # Fill in the defaults. Every number is at least 1, so no estimate is zero, and no selectivity divides by zero.
        self.cardinality <= ((c.name, max(1, dict(self.rows).get(c.name, 1))) for c in self.collection)
        self.known <= ((collection, column, max(1, values)) for collection, column, values in self.values)
        self.variety <= self.known
        self.variety <= ((c.collection, c.name, 10) for c in self.column if (c.collection, c.name) not in self.known)

    @rule
    def selectivity(self) -> None:
        # Each `for` multiplies the size of a join by the number of rows in its collection.
        self.source <= ((a.rule, a.position, a.collection) for a in self.atom if a.how == "for")
        self.factor <= ((s.rule, frozenset({s.atom}), (), Fraction(self.cardinality[s.collection].rows)) for s in self.source)
        # Comparing a column with a fixed value keeps one row in n, where n is the column's number of distinct values.
        self.factor <= ((f.rule, frozenset({f.atom}), (f.column,), Fraction(1, self.variety[s.collection, f.column].values))
                        for f in self.fixed for s in self.source(rule=f.rule, atom=f.atom))
        # For an equality of two columns, n is the greater of their two counts of distinct values. `equal` lists both directions, so `<`
        # picks one of them.
        self.factor <= ((e.rule, frozenset({e.atom, e.other_atom}), (e.column, e.other_column), Fraction(1, max(v.values, w.values)))
                        for e in self.equal if (e.atom, e.column) < (e.other_atom, e.other_column)
                        for s in self.source(rule=e.rule, atom=e.atom) for t in self.source(rule=e.rule, atom=e.other_atom)
                        for v in self.variety(collection=s.collection, column=e.column)
                        for w in self.variety(collection=t.collection, column=e.other_column))
        # The searches follow these links in order to postpone Cartesian products.
        self.link <= ((e.rule, e.atom, e.other_atom) for e in self.equal
                      if (e.rule, e.atom) in self.source and (e.rule, e.other_atom) in self.source)
