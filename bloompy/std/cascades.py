"""The Cascades search for the best join order, written as Bloom rules.

The search is top-down. It asks which atom should come last in a plan for the whole rule, then asks the same about the remaining atoms,
and so on. Each set of atoms that it meets is a *group*. The *memo* holds each group once, however many orders lead to it.

Branch and bound keeps the memo small. A greedy descent finds a first plan, whose cost is the *bound*. Each group then gets a *budget*,
which is the bound minus the cost of the steps that follow it. The search doesn't explore a group that is certain to exceed its budget.

From Graefe, "The Cascades Framework for Query Optimization" (IEEE Data Engineering Bulletin 18(3), 1995). Condie and others wrote such a
search as rules in "Evita Raced" (VLDB 2008). `join_search.py` has the statistics, and says what an atom is.
"""

from fractions import Fraction
from math import prod

from bloompy import agg, row, rule, scratch
from bloompy.std.join_search import JoinSearch, extended

type Atoms = frozenset[int]
type Edges = frozenset[tuple[int, int]]
"""The pairs of atoms that an equality joins, in both directions."""


class Cascades(JoinSearch):
    """A stage that finds the same orders as `SystemR`, but top-down, and without costing the plans that can't be the cheapest.

    `JoinSearch` describes its params and views. The search takes a single tick, so its bound stays that of the first plan, whereas a
    depth-first Cascades lowers the bound whenever it finds a better plan. If many orders cost nearly the same, little is pruned.

    Here both searches start with the one recalled item, but Cascades needs plans for fewer subsets:

        from bloompy import Bloom, rule, scratch, table
        from bloompy.std import Cascades, SystemR

        class Shop(Bloom):
            customer = table("name -> city")
            order = table("no -> customer, item")
            recalled = table("item")
            warn = scratch("city, no")

            @rule
            def find(self):
                self.warn <= ((c.city, o.no) for c in self.customer for o in self.order for r in self.recalled
                              if o.customer == c.name and o.item == r.item)

        rows = frozenset({("customer", 100), ("order", 500), ("recalled", 1)})
        searches = [search(described=Shop.program_ir, rows=rows) for search in (SystemR, Cascades)]
        for search in searches:
            search.tick()
            assert search.best[0].order == (2, 1, 0)
        assert [len(search.plan(rule=0)) for search in searches] == [7, 4]
    """

    whole = scratch("rule -> atoms")                       # all `for`s of a rule
    graph = scratch("rule -> links", default=frozenset())  # the pairs of `for`s that an equality joins
    factors = scratch("rule -> all")                       # the (atoms, factor) of all factors of a rule
    smallest = scratch("rule -> rows")                     # the size of the smallest `for`, which is the least that a first step costs

    descent = scratch("rule, atoms -> spent")      # a group on the way to the first plan, and the cost of the steps that follow it
    bound = scratch("rule -> cost")                # the cost of the first plan
    budget = scratch("rule, atoms -> most: lmax")  # a group that is explored, and the most that a useful plan for it can cost
    split = scratch("rule, atoms, atom -> rest")   # a way to plan an explored group: first the group `rest`, and then `atom`
    floor = scratch("rule, atoms -> cost")         # a cost that no plan for a group can undercut
    branch = scratch("rule, atoms, atom -> rest")  # a split that may stay within the budget

    def rows_in(self, number: int, atoms: Atoms) -> Fraction:
        """Return the estimated size of a group of a rule: the product of all factors that lie within it, whatever the join order."""
        return prod((factor for within, factor in self.factors[number].all if atoms.issuperset(within)), start=Fraction(1))

    def last_atoms(self, number: int, atoms: Atoms) -> list[int]:
        """Return the atoms with which a plan for a group of a rule may end."""
        return [atom for atom in sorted(atoms) if self.products or may_follow(atoms - {atom}, atom, self.graph[number].links)]

    @rule
    def summarise(self) -> None:
        # Gather the facts of each rule in single rows, for the two helpers above. `collect` sorts, so a factor's atoms become a tuple.
        self.whole <= (row(s, atoms=agg.collect_set(s.atom)) for s in self.source)
        self.graph <= (row(k, links=agg.collect_set((k.atom, k.other))) for k in self.link)
        self.factors <= (row(f, all=agg.collect((tuple(sorted(f.atoms)), f.factor))) for f in self.factor)
        self.smallest <= (row(s, rows=agg.min(self.rows_in(s.rule, frozenset({s.atom})))) for s in self.source)

    @rule
    def descend(self) -> None:
        # Always take the most promising split, which leaves the smallest group. When no atom is left, the steps form a complete plan.
        self.descent <= (row(w, spent=0) for w in self.whole)
        for d in self.descent:
            if d.atoms:
                _, last = min((self.rows_in(d.rule, d.atoms - {atom}), atom) for atom in self.last_atoms(d.rule, d.atoms))
                self.descent <= row(d, atoms=d.atoms - {last}, spent=d.spent + self.rows_in(d.rule, d.atoms))
            else:
                self.bound <= row(d, cost=d.spent)

    @rule
    def explore(self) -> None:
        # Start with the whole rule, and list the splits of each explored group.
        self.budget <= (row(w, most=self.bound[w.rule].cost) for w in self.whole)
        self.split <= ((b.rule, b.atoms, atom, b.atoms - {atom}) for b in self.budget for atom in self.last_atoms(b.rule, b.atoms))
        self.size <= (row(w, rows=self.rows_in(w.rule, w.atoms)) for w in self.whole)
        self.size <= (row(s, atoms=s.rest, rows=self.rows_in(s.rule, s.rest)) for s in self.split if s.rest)

    @rule
    def prune(self) -> None:
        # A plan pays for its last step, which yields the group's rows. With several atoms, it also pays for its first step.
        self.floor <= (row(z, cost=z.rows + (self.smallest[z.rule].rows if len(z.atoms) > 1 else 0)) for z in self.size)
        self.floor <= (row(w, atoms=frozenset(), cost=0) for w in self.whole)
        # The rest may cost the budget minus the last step. If several splits lead to a group, `lmax` keeps the most generous budget.
        # A split that exactly meets the budget stays, so ties are broken as in `SystemR`.
        for s in self.split:
            for b in self.budget((s.rule, s.atoms)):
                left = b.most - self.size[s.rule, s.atoms].rows
                if left >= self.floor[s.rule, s.rest].cost:
                    self.branch <= s
                    self.budget <= (s.rule, s.rest, left)

    @rule
    def costing(self) -> None:
        # Plans return up the branches that remain, and `lmin` keeps the cheapest of each group. The first plan is never pruned.
        self.plan <= ((w.rule, frozenset(), (0, ())) for w in self.whole)
        self.plan <= ((x.rule, x.atoms, extended(p.best, x.atom, self.size[x.rule, x.atoms].rows))
                      for p in self.plan for x in self.branch(rule=p.rule, rest=p.atoms))
        self.best <= ((p.rule, p.best[1], p.best[0]) for w in self.whole for p in self.plan((w.rule, w.atoms)))


def may_follow(before: Atoms, atom: int, links: Edges) -> bool:
    """Return whether an order that postpones Cartesian products can start with the atoms `before`, and continue with `atom`.

    Such an order finishes one connected part of the join graph before it starts another. So if `before` has an unfinished part, that part
    must be connected within `before`, and `atom` must be joined to it.
    """
    loose_ends = {one for one, other in links if one in before and other not in before}
    if not loose_ends:
        return True
    part = {min(loose_ends)}
    while joined := {other for one, other in links if one in part and other in before} - part:
        part |= joined
    return loose_ends <= part and any((one, atom) in links for one in part)
