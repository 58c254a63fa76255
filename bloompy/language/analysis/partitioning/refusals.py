"""Explains why a program cannot be partitioned: which statement is in the way, which columns it ties together, and what to do."""

from __future__ import annotations

from bisect import bisect_left

from bloompy.errors import NotPartitionable
from bloompy.language.analysis.dependencies import aggregates, expressions
from bloompy.language.analysis.partitioning.copied_collections import is_filled_by_node
from bloompy.language.analysis.partitioning.key_search import KeySearch
from bloompy.language.analysis.partitioning.plan import key_text
from bloompy.language.analysis.partitioning.rule_accesses import Access
from bloompy.language.analysis.partitioning.solver import Constraints, Domains, LocalityConstraint, by_collection, narrowed, solve
from bloompy.language.ir.nodes import Program, Rule, TickValue
from bloompy.language.ir.program import shown_name


def check_shared_state(search: KeySearch) -> None:
    """Raise NotPartitionable if the rules need something of which one node has only one: its tick number, or a row without a key."""
    if rule := reader_of_step(search):
        reason = "reads self.step, but each partition counts its own ticks"
        raise _blaming(search.program, rule, reason, "keep a counter for each key in a table, or use self.now")
    if names := keyless_collections(search):
        raise _keyless(search, names[0])


def reader_of_step(search: KeySearch) -> Rule | None:
    """Return the first rule that reads `self.step`. On one node, that number orders all events, and partitions cannot do that."""
    rules = (constraint.reading.rule for constraint in search.constraints)
    return next((rule for rule in rules if TickValue("step") in expressions(rule.query)), None)


def keyless_collections(search: KeySearch) -> list[str]:
    """Return the declared collections that need a partition key, but have no column that could be one."""
    return [name for name, keys in search.domains.items() if not keys and search.program.by_name[name].kind != "temporary"]


def contradiction(program: Program, domains: Domains, constraints: Constraints) -> NotPartitionable:
    """Return the error for constraints without a solution. It blames the first statement that contradicts the statements before it."""
    index = bisect_left(range(len(constraints)), True, key=lambda last: solve(domains, constraints[: last + 1]) is None)
    earlier = constraints[:index]
    culprit = constraints[index]
    allowed = narrowed(domains, earlier) or domains
    # Each row alone may have a key that fits. Then show the keys of one solution.
    if culprit.homes(allowed):
        allowed = solve(domains, earlier) or allowed
    if culprit.homes(allowed):
        allowed = {name: keys[:1] for name, keys in allowed.items()}
    return _blaming(program, culprit.reading.rule, *_conflict(program, culprit, allowed))


def _blaming(program: Program, rule: Rule, reason: str, remedy: str) -> NotPartitionable:
    return NotPartitionable(f"{program.name} cannot be partitioned: a statement of {rule.label} {reason}", rule.span, hint=remedy)


def _keyless(search: KeySearch, name: str) -> NotPartitionable:
    """Return the error for a collection that needs a key, but has no column that could be one."""
    program = search.program
    collection = program.by_name[name]
    users = by_collection(search.constraints).get(name, [])
    if collection.kind == "stdio" or is_filled_by_node(collection):
        reason = f"reads {name}, but each partition has its own"
        return _blaming(program, users[0].reading.rule, reason, "read it in your own code, and insert the rows into an input")
    reason = "has no key column, so all partitions would have to share its one row"
    remedy = f"give {name} a key column by which the other rows are divided too, or move it into a program of its own"
    # The rule that starts a lattice at its bottom value is not in the source.
    written = [user for user in users if user.reading.rule.statement >= 0]
    if not written:
        return NotPartitionable(f"{program.name} cannot be partitioned: {name} {reason}", collection.span, hint=remedy)
    # The best one to blame is a statement that changes the row for the sake of partitioned rows.
    rule = min(written, key=lambda user: (user.reading.rule.head != name, len(user.collections) == 1)).reading.rule
    return _blaming(program, rule, f"{'changes' if rule.head == name else 'reads'} {name}, which {reason}", remedy)


def _conflict(program: Program, constraint: LocalityConstraint, allowed: Domains) -> tuple[str, str]:
    """Return what a statement does that one partition cannot do, and a remedy."""

    def described(access: Access) -> str:
        name = access.collection
        if program.by_name[name].kind == "temporary":
            return f"the rows behind {shown_name(name)}" if shown_name(name) != name else f"a column of {name.partition(':')[2]}"
        return " or ".join(key_text(program, name, key) for key in allowed[name][:3])

    reading = constraint.reading
    homes = {access: constraint.homes_of(access, allowed[access.collection]) for access in constraint.accesses}
    homeless = next((access for access, own_homes in homes.items() if not own_homes), None)
    if homeless is None:
        accesses = list(homes)
        pairs = ((first, second) for index, second in enumerate(accesses) for first in accesses[:index])
        first, second = next((pair for pair in pairs if homes[pair[0]].isdisjoint(homes[pair[1]])), (accesses[0], accesses[-1]))
        if first.collection == second.collection:
            reason = f"combines two rows that can differ in {described(first)}, so they may be in different partitions"
        else:
            reason = f"combines rows that are partitioned by {described(first)} and by {described(second)}, whose values can differ"
        return reason, "make the two values equal, or split the statement into two steps that are connected by a message to self.me"
    if aggregates(reading.rule.query) and homeless.role != "probe":
        if homeless.role == "head":
            reason = f"aggregates rows, and the result decides {described(homeless)}, which may belong to another partition"
            return reason, "send the result in a message to self.me, which takes it to its partition"
        reason = f"aggregates rows with different values of {described(homeless)}, which may be in different partitions"
        return reason, "group by that column too, and combine the groups in your own code or in another program"
    if constraint.needs_guard and any(reading.homes(homeless, key) for key in allowed[homeless.collection]):
        reason = f"reads no partitioned row with `for`, and the partitions cannot tell in advance which of them owns {described(homeless)}"
        return reason, "take that value from a message, an input or a param, and not from a timer, self.now, self.rand or a lookup"
    reason = f"reads rows with any value of {described(homeless)}, which may be in any partition"
    anchor = next((access for access, own_homes in homes.items() if own_homes), None)
    other_value = "a value from the statement's `for`" if anchor is None else described(anchor)
    return reason, f"read only the rows in which that column equals {other_value}"
