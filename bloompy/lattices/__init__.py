"""Lattices, whose values only grow, and monotone functions over them.

    from bloompy import Bloom, lattice, scratch

    class Election(Bloom):
        votes = lattice.lset()                                     # a collection: one value that only grows
        best = scratch("src, dst -> cost: lmin")                   # a type: rows of one key merge

A lattice is a class that says how to merge two values. The values themselves are plain immutable Python values, or a `Map` or `Bag`.
Merging is associative, commutative and idempotent. So the result is the same if values arrive in another order, or arrive twice.
A program checks these three laws on the first values of a user's lattice, and `bloompy.testing.laws` checks them on generated ones.

Lattices have these costs:

- A view without recursion keeps the values of each key, and merges them again only if it loses one.
- In a recursive view, an addition costs only what grows. After a deletion below the view, bloompy recomputes it.
- A growing set is copied once for each tick and rule, not for each element. A recursion passes on only the new elements, and copies the
  set when it ends. Maps, bags, and sets that a recursive rule needs as a whole, as in `len(x.set) > 2`, are copied in each round.
- A rule with one `for e in x.set` or `e in x.set` reads only the new elements. A rule that reads only other columns costs nothing when
  the value grows.
- A scratch with lattice columns and both standing and transient rows is recomputed in every tick.

The idea is from "Logic and Lattices for Distributed Programming" (Conway, Marczak, Alvaro, Hellerstein, Maier; SoCC 2012), which calls it
Bloom^L.

The modules are:

- `base` defines the class `Lattice`.
- `kinds` has the built-in lattices, and `values` has `Map` and `Bag`.
- `law_checks` checks a user's lattice while a program runs.
- `monotone_functions` declares which functions are monotone.

This folder may import only `base`, `errors` and `values`.
"""

from bloompy.lattices.base import Lattice, is_lattice
from bloompy.lattices.kinds import METHODS, NAMES, ByType, lbag, lbool, lmap, lmax, lmin, lpset, lset
from bloompy.lattices.monotone_functions import Growth, growth_of, monotone, morphism
from bloompy.lattices.values import GREATEST, LEAST, Bag, Map

__all__ = [
    "GREATEST",
    "LEAST",
    "METHODS",
    "NAMES",
    "Bag",
    "ByType",
    "Growth",
    "Lattice",
    "Map",
    "growth_of",
    "is_lattice",
    "lbag",
    "lbool",
    "lmap",
    "lmax",
    "lmin",
    "lpset",
    "lset",
    "monotone",
    "morphism",
]
