"""Classifies how the contents of each collection evolve during a run.

The module `order` uses the result to find points of order: the places where the order of messages can change a result.

A run delivers messages, inputs and timer rows in some order, and may deliver some of them twice. It groups them into ticks (time steps).
The *nature* of a collection is a set of traits, which follow from its rules. The traits are:

- "grows": rows are only added, up to a final set that is the same in every run. A growing lattice value counts as growth too.
  So does a growing count that rules only compare with thresholds.
- "changes": rows appear and disappear during the run, but the final set is the same in every run.
- "passes": each row is transient, and lasts for one tick. Every run has the same rows, but they may appear in different ticks.
- "repeats": rows are transient too, but a timer derives them again each time it fires.
- "later": some transient rows come from `<+` or a timer. A node recovers from a failed tick by retrying its rows in separate ticks, but it
  cannot do that with these rows.

A collection without any trait is *constant*: it has the same rows in every tick of every run.

A trait is only guaranteed if the collection does not depend on a point of order. So when `order` examines one point, it assumes that all
other points have been fixed.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal

from attrs import define, evolve, field, frozen

from bloompy.base.source_span import Span
from bloompy.language.analysis.count_thresholds import threshold_counts
from bloompy.language.analysis.dependencies import Reference, aggregates, expressions, ranks_rows, references
from bloompy.language.analysis.generated_collections import is_seen
from bloompy.language.analysis.lattice_deltas import elementwise_scans
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Aggregate, Condition, Const, Member, Program, Rule, Scan
from bloompy.language.ir.program import MIRROR
from bloompy.language.ir.walk import has_aggregate, walk

type Trait = Literal["grows", "changes", "passes", "repeats", "later"]
type Nature = frozenset[Trait]

CONSTANT: Nature = frozenset()
PERSISTENT_TRAITS: Nature = frozenset({"grows", "changes"})
"""The traits of persistent rows, which last for more than one tick."""
TRANSIENT_TRAITS: Nature = frozenset({"passes", "repeats", "later"})
"""The traits of transient rows, which last for one tick."""

OUTSIDE = ("channel", "loopback", "stdio", "input", "periodic", "expired")
"""The kinds of collections that can get rows from outside the program at any time."""

SENT = ("channel", "loopback", "stdio")
"""The kinds of collections that `<~` fills."""


@frozen
class VaryingRead:
    """One place where a rule reads a collection that is not constant.

    Attributes:
        reference: where and how the rule reads the collection.
        nature: the nature of that collection.
        alone: whether the rule handles each transient row independently. It then does not matter which rows share a tick.
    """

    reference: Reference
    nature: Nature
    alone: bool

    @property
    def moves(self) -> bool:
        """Whether the collection can hold transient rows."""
        return bool(self.nature & TRANSIENT_TRAITS)


@define
class CollectionBehaviors:
    """The natures of all collections of a program. The constructor computes them.

    Attributes:
        program: the program.
        changing: the tables that outside code may fill at any time, and not only before the first tick.
        remote: (label, span) of each rule that reads rows of other nodes. These rows appear and disappear while messages are in flight.
        of: maps the name of each collection to its nature.
    """

    program: Program
    changing: Collection[str] = ()
    remote: Collection[tuple[str, Span]] = ()
    of: dict[str, Nature] = field(factory=dict)
    _references: dict[int, list[Reference]] = field(factory=dict)  # Maps `id(rule)` to everything that the rule reads.
    _reads: dict[int, list[VaryingRead]] = field(factory=dict)  # The results of `reads` since `of` last changed, by `id(rule)`.

    def __attrs_post_init__(self) -> None:
        self._references = {id(rule): references(rule, self.program.schemas) for rule in self.program.rules}
        self._propagate()
        # Once a count is known to be monotone, the views behind its thresholds only grow, and so may the counts of these views.
        candidates = [*threshold_counts(self.program)]
        counts: set[str] = set()
        while more := {rule.head for rule in candidates if rule.head not in counts and self._counts_growing_rows(rule, counts)}:
            counts |= more
            self._references = {id(rule): self._references_given(rule, counts) for rule in self.program.rules}
            self._propagate()

    def _propagate(self) -> None:
        """Compute all natures, by following the rules up to a fixpoint. The loop ends, because traits are only ever added."""
        self.of = {collection.name: self._outside(collection.name) for collection in self.program.collections}
        self._reads.clear()
        rules = [rule for rule in self.program.rules if rule.head]
        grown = True
        while grown:
            grown = sum(self._add(rule.head, self.put(rule)) for rule in rules) > 0

    def _counts_growing_rows(self, rule: Rule, counts: set[str]) -> bool:
        """Return whether a rule that counts can gain bindings, but never lose or change one."""
        reads = [read for read in self._references_given(rule, {*counts, rule.head}) if self.of[read.collection] != CONSTANT]
        if (rule.label, rule.span) in self.remote or any(self.program.by_name[read.collection].ttl_s is not None for read in reads):
            return False
        return bool(reads) and all(read.monotone and self.of[read.collection] == {"grows"} for read in reads)

    def _references_given(self, rule: Rule, counts: set[str]) -> list[Reference]:
        """Return what a rule reads, given that the views `counts` hold monotone counts."""
        if rule.head in counts:
            # Each count gives way to what it counts, which is judged like a grouping column.
            head = [next(iter(value.arguments), Const(0)) if isinstance(value, Aggregate) else value for value in rule.query.head]
            rule = evolve(rule, query=evolve(rule.query, head=tuple(head)))
        reads = references(rule, self.program.schemas)
        if any("passes" in self.of[read.collection] for read in reads):
            return reads  # A message sees the count only once, so it may still get the default.
        return [evolve(read, monotone=True, cause="") if read.cause == "get" and read.collection in counts else read for read in reads]

    def reads(self, rule: Rule) -> list[VaryingRead]:
        """Return the rule's reads of collections that are not constant. The list is cached, so the caller must not change it."""
        if id(rule) not in self._reads:
            self._reads[id(rule)] = [
                VaryingRead(reference, self.of[reference.collection], self._alone(rule, reference))
                for reference in self._references[id(rule)]
                if self.of[reference.collection] != CONSTANT
            ]
        return self._reads[id(rule)]

    def derived(self, rule: Rule) -> Nature:
        """Return the nature of the rows that the rule's query yields, regardless of the rule's operator and head collection."""
        reads = self.reads(rule)
        start: Nature = frozenset({"passes", "later"}) if rule.kind == "bootstrap" else CONSTANT
        nature = start.union(*(read.nature for read in reads))
        # Suppose that one of the collections has only transient rows. The rule derives nothing without them, so its result is transient
        # too. If a timer drives the rule, it fires repeatedly and sees each change of the persistent rows. The result then keeps "changes".
        if nature & TRANSIENT_TRAITS and not all(read.nature & PERSISTENT_TRAITS for read in reads):
            nature -= {"grows"} if "repeats" in nature else PERSISTENT_TRAITS
        # After a non-monotonic read, new input can remove rows from the result.
        if any(read.reference.cause and not read.alone for read in reads) and nature & PERSISTENT_TRAITS:
            nature = nature - {"grows"} | {"changes"}
        return nature - {"grows"} | {"changes"} if (rule.label, rule.span) in self.remote else nature

    def put(self, rule: Rule) -> Nature:
        """Return the traits that the rule adds to its head collection. They depend on the operator and on the kind of that collection."""
        nature = self.derived(rule)
        head = self.program.by_name[rule.head]
        if head.kind in SENT:
            return CONSTANT  # `_outside` has already given the collection the traits of arriving messages.
        if head.kind == "table":
            if rule.operator in ("<-", "<+-") or head.ttl_s is not None:
                return frozenset({"changes"})
            if rule.kind == "bootstrap" and rule.operator == "<=" and not self.reads(rule):
                return CONSTANT
            return frozenset({"grows"}) if nature or rule.operator == "<+" else CONSTANT
        if rule.operator == "<+":
            if nature & TRANSIENT_TRAITS:
                return nature | {"later"}
            # `<+` delays its rows by one tick. Even constant rows are missing at first, so the collection counts as growing.
            return nature or frozenset({"grows"})
        return nature

    def _outside(self, name: str) -> Nature:
        """Return the traits that a collection has without any rule, because the runtime or the caller fills it."""
        collection = self.program.by_name[name]
        if name == "dead_letter" or is_seen(collection) or collection.counts:
            return frozenset({"changes"})
        # The output `came` of an inner `Mirror` module holds the rows that arrive from other nodes in this tick.
        if collection.owner == MIRROR and name.rpartition(".")[2] == "came" and "." in name:
            return frozenset({"passes"})
        if collection.kind in ("periodic", "expired"):
            return frozenset({"repeats", "later"})
        # If outer rules fill the input of an inner module, that input gets no rows from outside.
        filling = (rule.head == name and rule.module != name.rpartition(".")[0] for rule in self.program.rules)
        if collection.kind in SENT or (collection.kind == "input" and not ("." in name and any(filling))):
            return frozenset({"passes"})
        return frozenset({"grows"}) if name in self.changing else CONSTANT

    def _add(self, name: str, nature: Nature) -> bool:
        """Add traits to the nature of a collection. Return whether any of them is new."""
        if nature <= self.of[name]:
            return False
        self.of[name] |= nature
        self._reads.clear()
        return True

    def _alone(self, rule: Rule, reference: Reference) -> bool:
        """Return whether the rule handles each transient row of this read independently of the other rows of the tick.

        Two conditions must hold. All other reads of the rule must be constant. And the rule must not combine two rows, by aggregation or by
        a lattice merge.
        """
        if not self.of[reference.collection] & TRANSIENT_TRAITS:
            return False
        varying = [other for other in self._references[id(rule)] if self.of[other.collection] != CONSTANT]
        if len(varying) != 1:
            return False
        if self.program.schemas[reference.collection].lattices and not commutes_with_lattice_merge(rule, reference, self.program):
            return False
        return not reference.cause or (reference.cause == "aggregation" and _grouped_by_row(rule, reference, self.program))


def commutes_with_lattice_merge(rule: Rule, reference: Reference, program: Program) -> bool:
    """Return whether merging lattice values before the rule runs gives the same result as merging them afterwards.

    That holds in three cases: the rule only tests for a key, it only copies the lattice values to its head, or it uses a set element by
    element.
    """
    query = rule.query
    schemas = program.schemas
    if not reference.scanned:
        conditions = (node for clause in query.body if isinstance(clause, Condition) for node in walk(clause.test))
        return any(isinstance(node, Member) and node.span == reference.span for node in conditions)
    position = next(i for i, clause in enumerate(query.body) if isinstance(clause, Scan) and clause.collection == reference.collection)
    if position in elementwise_scans(query, schemas):
        return True
    scan = query.body[position]
    assert isinstance(scan, Scan)
    lattice_columns = {i for i, _ in schemas[scan.collection].lattices}
    uses = sum(column_of(node, scan) in lattice_columns for node in expressions(query))
    # Every use of a lattice column must be a plain copy to the head.
    return uses == sum(column_of(node, scan) in lattice_columns for node in query.head)


def _grouped_by_row(rule: Rule, reference: Reference, program: Program) -> bool:
    """Return whether the rule's aggregate groups by the whole key of the scanned collection.

    If so, no group contains two of that collection's rows.
    """
    if not reference.scanned or not aggregates(rule.query) or ranks_rows(rule.query):
        return False
    scan = next(clause for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == reference.collection)
    groups = [column for column in rule.query.head if not has_aggregate(column)]
    return {column_of(column, scan) for column in groups} >= set(program.schemas[scan.collection].key_indexes)
