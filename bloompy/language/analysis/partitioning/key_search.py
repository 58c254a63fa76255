"""States the problem that `solver.py` solves: which collections of a program need a key, their candidates, and the constraints."""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.partitioning.copied_collections import (
    FROM_OUTSIDE,
    copied_collections,
    entrances_of,
    is_filled_by_node,
    varying_copies,
)
from bloompy.language.analysis.partitioning.rule_accesses import RuleAccesses
from bloompy.language.analysis.partitioning.solver import Domains, LocalityConstraint, by_collection
from bloompy.language.ir.nodes import Collection, Program
from bloompy.language.ir.program import is_operation
from bloompy.values.partition_hash import PartitionKey


class KeySearch:
    """The constraint problem for one program.

    Args:
        program: the program.
        broadcast: the collections into which the caller inserts the same rows at every partition.
        partitioned: collections that must be partitioned, even if they follow from constants.

    Attributes:
        everywhere: the collections of which each partition has a whole copy.
        domains: the candidate keys of all collections that need a key.
        watched: the candidate keys of the collections that only invariants read. Such a collection needs a key only if the partitions
            check its invariant. So an invariant never keeps a program from being partitioned.
        constraints: one for each rule that is not part of an invariant.
        invariants: for each invariant, the constraints of its own rules.
        entrances: the partitioned collections whose rows come from outside. Their keys tell one choice from another.
    """

    def __init__(self, program: Program, broadcast: frozenset[str] = frozenset(), partitioned: frozenset[str] = frozenset()) -> None:
        self.program = program
        self.everywhere = copied_collections(program, broadcast, partitioned)
        varying = varying_copies(program, self.everywhere)
        readings = [RuleAccesses(program, rule, varying) for rule in program.rules]
        invariants = _invariant_positions(program)
        of_invariants = {position for positions in invariants for position in positions}
        ordinary = {position: reading for position, reading in enumerate(readings) if position not in of_invariants}
        needed = {collection.name for collection in program.collections if _keeps_rows(collection)}
        needed |= partitioned | _read_by(list(ordinary.values()))
        keyed = (needed | _read_by(readings)) - self.everywhere
        candidates = _candidate_keys(program, [collection for collection in program.collections if collection.name in keyed], readings)
        self.domains = {name: keys for name, keys in candidates.items() if name in needed}
        self.watched = {name: keys for name, keys in candidates.items() if name not in needed}
        self.constraints = [LocalityConstraint(position, reading, self.domains) for position, reading in ordinary.items()]
        self.invariants = [
            [LocalityConstraint(position, readings[position], candidates) for position in positions] for positions in invariants
        ]
        used = by_collection(self.constraints)
        self.entrances = [name for name in entrances_of(program) if name in used]

    def feeders_of(self, invariant: Sequence[LocalityConstraint]) -> list[LocalityConstraint]:
        """Return constraints for the rules that fill the watched collections of an invariant. These rules must then respect their keys."""
        watched = self.watched.keys() & by_collection(invariant).keys()
        feeders = (constraint for constraint in self.constraints if constraint.reading.rule.head in watched)
        return [LocalityConstraint(feeder.position, feeder.reading, self.domains | self.watched) for feeder in feeders]


def _read_by(readings: Sequence[RuleAccesses]) -> set[str]:
    return {access.collection for reading in readings for access in reading.accesses if access.role != "head"}


def _invariant_positions(program: Program) -> list[list[int]]:
    """Return the positions of the rules of each invariant. They include the rules of its temporaries, such as that for a `len(…)`."""
    rules = program.rules
    methods: dict[tuple[str, str], list[int]] = {(rule.module, rule.label): [] for rule in rules if rule.kind == "invariant"}
    positions = {
        position
        for position, rule in enumerate(rules)
        if (rule.module, rule.label) in methods and (not rule.head or program.by_name[rule.head].kind == "temporary")
    }
    while positions:
        # A stage may have added a rule that reads such a temporary. The temporary must then stay at the partitions.
        others = (rule for position, rule in enumerate(rules) if position not in positions)
        read_elsewhere = {reference.collection for rule in others for reference in references(rule, {})}
        shared = {position for position in positions if rules[position].head in read_elsewhere}
        if not shared:
            break
        positions -= shared
    for position in sorted(positions):
        methods[rules[position].module, rules[position].label].append(position)
    return list(methods.values())


def _keeps_rows(collection: Collection) -> bool:
    """Return whether a collection needs a key even if no rule reads it: rows with the same key must meet, to replace or merge.

    That also holds for a loopback, because a standing row must be sent on it only once, and for a public collection, whose rows clients
    must find.
    """
    if collection.kind in (*FROM_OUTSIDE, "expired", "temporary") or is_filled_by_node(collection):
        return False
    return collection.kind in ("table", "loopback") or bool(collection.schema.lattices) or collection.public


def _candidate_keys(program: Program, collections: Sequence[Collection], readings: Sequence[RuleAccesses]) -> Domains:
    """Return the candidate keys of each collection: its columns, and the items in them that any rule could compare with another key."""
    columns = {collection.name: _eligible_columns(program, collection) for collection in collections}
    keys = {name: set(map(PartitionKey, eligible)) for name, eligible in columns.items()}
    readings_of: dict[str, dict[RuleAccesses, None]] = {}
    for reading in readings:
        for access in reading.accesses:
            readings_of.setdefault(access.collection, {})[reading] = None
    worklist = dict.fromkeys(readings)
    while worklist:
        reading, _ = worklist.popitem()
        accesses = [access for access in reading.accesses if access.collection in keys]
        for access in accesses:
            for key in sorted(keys[access.collection]):
                reading.follow(access, key)
        for access in accesses:
            name = access.collection
            if new_keys := {key for key in reading.candidate_keys(access) if key.column in columns[name]} - keys[name]:
                keys[name] |= new_keys
                worklist |= readings_of[name]
    return {name: sorted(candidates, key=lambda key: (len(key.path), key)) for name, candidates in keys.items()}


def _eligible_columns(program: Program, collection: Collection) -> list[int]:
    """Return the columns by which a collection may be partitioned. Its `@` column has the same value in all rows, and so is of no use."""
    if collection.kind == "stdio" or is_filled_by_node(collection):
        return []
    if is_operation(collection.name, program.by_name) and collection.schema.width > 1:
        return [*range(1, collection.schema.width)]  # A call gets its id only when it has arrived.
    needs_key = collection.kind == "table" or collection.schema.lattices
    return [index for index, column in enumerate(collection.schema.columns) if not column.address and (column.key or not needs_key)]
