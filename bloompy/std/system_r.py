"""System R's search for the best join order, written as Bloom rules.

The rules read the catalog of another program: tables that describe that program's collections and rules.

An *atom* is one `for` over a collection in a rule. The search is dynamic programming: the best plan for a set of atoms extends the best
plan for a set with one atom fewer. This works only if a set's estimated size is the same for every join order.
Floats would round differently in different orders, so estimates are `Fraction`s.

From Selinger and others, "Access path selection in a relational database management system" (SIGMOD 1979). The formulation in rules follows
Condie and others, "Evita Raced" (VLDB 2008).
"""

from collections.abc import Iterator
from fractions import Fraction
from math import prod
from typing import Any

from attrs import frozen

from bloompy import Bloom, agg, lattice, param, rule, scratch
from bloompy.engine.explain.join_orders import planned_orders
from bloompy.program import machine_of
from bloompy.stages import Stage


@lattice.monotone(lattice.lmin, None, None, to=lattice.lmin)
def extended(best: Any, atom: int, rows: Fraction) -> Any:
    """Return the plan `best`, a pair (cost, order), with `atom` appended. `rows` is the estimated number of rows after that atom.

    If there is no plan, `best` is the empty `lmin` instead of a tuple, and is returned unchanged.
    """
    return (best[0] + rows, (*best[1], atom)) if isinstance(best, tuple) else best


class SystemR(Stage):
    """A stage that finds the cheapest order of the `for`s of each rule.

    The cost of an order is the sum of the estimated numbers of rows after each `for`. The stage does not change the program: bloompy's
    planner still chooses the order that runs. `join_orders` shows both orders.

    Params:
        rows: pairs of a collection and its number of rows. The default for a collection is 1.
        values: triples of a collection, a column and its number of distinct values. The default for a column is 10, as in the paper.
        products: whether to try a Cartesian product even where a join is possible. The paper does not try such products.

    Views:
        size: the estimated number of rows in the join of a set of atoms.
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
    subset = scratch("rule, atoms")                # a subset of a rule's `for`s
    size = scratch("rule, atoms -> rows")          # the estimated number of rows in the join of a subset
    join = scratch("rule, before, atom -> after")  # a step that adds `atom` to the subset `before`, through an equality
    move = scratch("rule, before, atom -> after")  # a step that the search may take: a join or a Cartesian product
    plan = scratch("rule, atoms -> best: lmin")    # the cheapest (cost, order) for a subset
    best = scratch("rule -> order, cost")          # the cheapest plan for all `for`s of a rule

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

    @rule
    def sizes(self) -> None:
        # Enumerate all subsets. The size of a subset is the product of all factors that lie within it, whatever the join order.
        self.subset <= ((s.rule, frozenset()) for s in self.source)
        self.subset <= ((u.rule, u.atoms | {s.atom}) for u in self.subset for s in self.source(rule=u.rule))
        self.size <= ((u.rule, u.atoms, prod(agg.collect(f.factor))) for u in self.subset for f in self.factor(rule=u.rule)
                      if f.atoms.issubset(u.atoms))

    @rule
    def search(self) -> None:
        # Each step adds one atom to a subset. Normally an equality must join the new atom to the subset.
        # A Cartesian product is allowed only if no atom can be joined, or if `products` is set.
        self.link <= ((e.rule, e.atom, e.other_atom) for e in self.equal
                      if (e.rule, e.atom) in self.source and (e.rule, e.other_atom) in self.source)
        self.join <= ((u.rule, u.atoms, k.other, u.atoms | {k.other}) for u in self.subset for k in self.link(rule=u.rule)
                      if k.atom in u.atoms and k.other not in u.atoms)
        self.move <= self.join
        self.move <= ((u.rule, u.atoms, s.atom, u.atoms | {s.atom}) for u in self.subset for s in self.source(rule=u.rule)
                      if s.atom not in u.atoms and (self.products or not any(j.rule == u.rule and j.before == u.atoms for j in self.join)))
        # Extend the best plan of each subset by every step. `lmin` keeps the cheapest plan for each larger subset.
        self.plan <= ((s.rule, frozenset(), (0, ())) for s in self.source)
        self.plan <= ((m.rule, m.after, extended(p.best, m.atom, self.size[m.rule, m.after].rows))
                      for p in self.plan for m in self.move(rule=p.rule, before=p.atoms))
        # A subset without a further step holds all atoms of its rule.
        self.best <= ((p.rule, p.best[1], p.best[0]) for p in self.plan
                      if not any(m.rule == p.rule and m.before == p.atoms for m in self.move))


@frozen
class JoinOrder:
    """Two orders of the `for`s of one rule, each with the cost that System R estimates. Print it to compare them.

    Attributes:
        label: the rule's method, as "Class.method".
        text: the rule's statement.
        system_r, planner: the `for`s in the order that System R or bloompy's planner chooses, each written like "l in link".
        system_r_cost, planner_cost: for each order, the sum of the estimated numbers of rows after each `for`.
    """

    label: str
    text: str
    system_r: tuple[str, ...]
    system_r_cost: float
    planner: tuple[str, ...]
    planner_cost: float

    def __str__(self) -> str:
        orders = ("System R", self.system_r, self.system_r_cost), ("planner", self.planner, self.planner_cost)
        return "\n".join([self.label, *(f"  {chooser:8}  {', '.join(order)}  (cost {cost:,.0f})" for chooser, order, cost in orders)])


def join_orders(program: Bloom, *, products: bool = False) -> list[JoinOrder]:
    """Compare System R's join order with the planner's, for each rule with several `for`s.

    Both orders apply to a full evaluation of the rule, not to an incremental update.

        print(*join_orders(routes), sep="\\n")

    Args:
        program: an instance of a Bloom class. The statistics come from its current rows.
        products: whether System R tries a Cartesian product even where a join is possible.

    Raises:
        UsageError: `program` is not an instance of a Bloom class.
    """
    machine = machine_of(program)
    with machine.lock:
        internals = machine.evaluator.internals()
        planner_orders = planned_orders(internals)
        rows_by_collection = {name: list(machine.evaluator.read(name).values()) for name in program.program_ir.by_name}
    distinct_counts = frozenset(
        (column.collection, column.name, len({row[column.position] for row in rows_by_collection[column.collection]}))
        for column in program.program_ir.catalog.column
    )
    row_counts = frozenset((name, len(rows)) for name, rows in rows_by_collection.items())
    search = SystemR(described=program.program_ir, rows=row_counts, values=distinct_counts, products=products)
    search.tick()
    return list(_compare_orders(search, planner_orders))


def _compare_orders(search: SystemR, planner_orders: dict[int, tuple[int, ...]]) -> Iterator[JoinOrder]:
    """Yield a `JoinOrder` for each rule that has several `for`s and an order from the planner.

    `search` must have run its tick. `planner_orders` maps the number of a rule to the planner's order, as indexes into the rule's `for`s.
    """
    for number, order, cost in sorted(search.best):
        if len(order) > 1 and number in planner_orders:
            atoms = [search.atom[number, position] for position in sorted(order)]
            text_by_position = {atom.position: f"{atom.variable or '_'} in {atom.collection}" for atom in atoms}
            # The planner counts only the `for`s, but positions in the catalog count all atoms of the rule.
            planner_order = [atoms[i].position for i in planner_orders[number]]
            planner_cost = sum(search.size[number, frozenset(planner_order[: i + 1])].rows for i in range(len(planner_order)))
            _, label, *_, text = search.rule[number]
            yield JoinOrder(
                label,
                text,
                system_r=tuple(text_by_position[position] for position in order),
                system_r_cost=float(cost),
                planner=tuple(text_by_position[position] for position in planner_order),
                planner_cost=float(planner_cost),
            )
