"""Chooses a partition key for each collection so that all rules are local.

This is a constraint problem. Each partitioned collection is a variable, its candidate keys are the domain, and each rule is a constraint.
The solver backtracks, and keeps the domains arc consistent. One key usually fixes all keys that are connected with it.
"""

from __future__ import annotations

from collections.abc import Container, Hashable, Iterable, Iterator, Sequence
from functools import reduce
from operator import and_

from bloompy.language.analysis.partitioning.equal_terms import Term
from bloompy.language.analysis.partitioning.rule_accesses import Access, RuleAccesses
from bloompy.values.partition_hash import PartitionKey

type Domains = dict[str, list[PartitionKey]]
"""The keys that are still possible, by collection. The preferred key comes first."""


class LocalityConstraint:
    """The condition that one rule is local: its partitioned rows must have a common home.

    Attributes:
        position: the position of the rule in its program.
        reading: all rows that the rule reads and writes.
        accesses: those of them that are partitioned.
        collections: the collections of these, each once.
        needs_guard: whether the rule would fire at every partition, because no `for` of its body reads partitioned rows.
    """

    def __init__(self, position: int, reading: RuleAccesses, domains: Domains) -> None:
        self.position = position
        self.reading = reading
        self.accesses = [access for access in reading.accesses if access.collection in domains]
        self.collections = list(dict.fromkeys(access.collection for access in self.accesses))
        self.needs_guard = not any(access.role == "scan" for access in self.accesses)
        self._homes = {(access, key): self._usable_homes(access, key) for access in self.accesses for key in domains[access.collection]}

    def _usable_homes(self, access: Access, key: PartitionKey) -> frozenset[Term]:
        homes = self.reading.homes(access, key)
        return frozenset(home for home in homes if self.reading.source_of(home) is not None) if self.needs_guard else homes

    def homes(self, domains: Domains) -> frozenset[Term]:
        """Return the homes that every row can still have. The rule must have at least one partitioned row."""
        return reduce(and_, (self.homes_of(access, domains[access.collection]) for access in self.accesses))

    def homes_of(self, access: Access, keys: Iterable[PartitionKey]) -> frozenset[Term]:
        """Return the homes that one row can have with any of these keys."""
        return frozenset().union(*(self._homes[access, key] for key in keys))

    def narrow(self, domains: Domains) -> list[str]:
        """Remove the keys that cannot make the rule local. Return the names of the collections that lost keys."""
        losers = []
        homes = self.homes(domains) if self.accesses else frozenset()
        for access in self.accesses:
            keys = domains[access.collection]
            remaining = [key for key in keys if not homes.isdisjoint(self._homes[access, key])]
            if len(remaining) < len(keys):
                domains[access.collection] = remaining
                losers.append(access.collection)
        return losers


type Constraints = Sequence[LocalityConstraint]


def by_collection(constraints: Constraints) -> dict[str, list[LocalityConstraint]]:
    """Return the constraints on each collection that has any."""
    constraints_on: dict[str, list[LocalityConstraint]] = {}
    for constraint in constraints:
        for name in constraint.collections:
            constraints_on.setdefault(name, []).append(constraint)
    return constraints_on


def narrowed(domains: Domains, constraints: Constraints, decided: str | None = None) -> Domains | None:
    """Return the domains without the keys that some constraint rules out. Return None if a constraint cannot be met.

    Give `decided` if the domains come from this function, and only that collection has lost keys since.
    """
    domains = dict(domains)
    constraints_on = by_collection(constraints)
    worklist = dict.fromkeys(constraints if decided is None else constraints_on[decided])
    while worklist:
        constraint, _ = worklist.popitem()
        for name in constraint.narrow(domains):
            worklist |= dict.fromkeys(constraints_on[name])
        if not all(domains[name] for name in constraint.collections):
            return None
    return domains


def independent_parts(constraints: Constraints, links: Container[str]) -> list[list[LocalityConstraint]]:
    """Divide constraints into parts that share no collection of `links`. A constraint on none of these is in no part."""
    unvisited = {name: members for name, members in by_collection(constraints).items() if name in links}
    parts = []
    for first in list(unvisited):
        part: set[LocalityConstraint] = set()
        worklist = [first]
        while worklist:
            for constraint in unvisited.pop(worklist.pop(), ()):
                part.add(constraint)
                worklist += constraint.collections
        if part:
            parts.append(sorted(part, key=lambda constraint: constraint.position))
    return parts


def solve(domains: Domains, constraints: Constraints) -> Domains | None:
    """Return domains that meet the constraints, and have exactly one key for each of their collections. Return None if there are none."""
    return _completed(narrowed(domains, constraints), constraints, set())


def solutions(domains: Domains, constraints: Constraints, names: Sequence[str]) -> Iterator[Domains]:
    """Yield one result of `solve` for each possible combination of keys of the collections `names`."""
    remaining = narrowed(domains, constraints)
    solution = _completed(remaining, constraints, set())
    if solution is None:
        return
    yield solution
    # Each other combination agrees with this one in some first names, and differs in the next. So no combination comes twice.
    for name in names:
        assert remaining is not None  # It still contains `solution`.
        if other_keys := [key for key in remaining[name] if key not in solution[name]]:
            yield from solutions(remaining | {name: other_keys}, constraints, names)
            remaining = narrowed(remaining | {name: solution[name]}, constraints, name)


def _completed(domains: Domains | None, constraints: Constraints, dead_ends: set[Hashable]) -> Domains | None:
    """Choose one key for each collection that still has several in these narrowed domains.

    Plain backtracking would try all combinations of unrelated keys before it gave up on a contradiction. So we solve each independent
    part on its own, and `dead_ends` remembers the parts that have no solution.
    """
    if domains is None:
        return None
    undecided = {name for constraint in constraints for name in constraint.collections if len(domains[name]) > 1}
    for part in independent_parts(constraints, undecided):
        constraints_on = by_collection(part)
        state = (tuple(part), tuple(tuple(domains[name]) for name in constraints_on))
        if state in dead_ends:
            return None
        # The collection with the most constraints is the most likely to split the part.
        name = max((name for name in constraints_on if name in undecided), key=lambda name: len(constraints_on[name]))
        for key in domains[name]:
            if (solution := _completed(narrowed(domains | {name: [key]}, part, name), part, dead_ends)) is not None:
                domains = solution
                break
        else:
            dead_ends.add(state)
            return None
    return domains
