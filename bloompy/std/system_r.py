"""System R's search for the best join order, written as Bloom rules.

The search is bottom-up dynamic programming: it finds the best plan for every set of atoms, from the smallest sets to the whole rule.
`join_search.py` has the statistics, and says what an atom is.

From Selinger and others, "Access path selection in a relational database management system" (SIGMOD 1979). The formulation in rules follows
Condie and others, "Evita Raced" (VLDB 2008).
"""

from collections.abc import Iterator
from math import prod

from attrs import frozen

from bloompy import Bloom, agg, rule, scratch
from bloompy.engine.explain.join_orders import planned_orders
from bloompy.program import machine_of
from bloompy.std.join_search import JoinSearch, extended


class SystemR(JoinSearch):
    """A stage that finds the cheapest order of the `for`s of each rule, bottom-up.

    `JoinSearch` describes its params and views. `join_orders` shows its order beside the one that bloompy's planner runs.
    """

    subset = scratch("rule, atoms")                # a subset of a rule's `for`s
    join = scratch("rule, before, atom -> after")  # a step that adds `atom` to the subset `before`, through an equality
    move = scratch("rule, before, atom -> after")  # a step that the search may take: a join or a Cartesian product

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
