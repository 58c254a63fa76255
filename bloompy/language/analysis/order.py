"""Finds points of order, for the CALM analysis.

At a *point of order*, the program's result can depend on the order, batching or duplication of messages.

A program without a point of order is *confluent*. Its final tables and its sent messages depend only on which messages arrive.
`docs/lattices.md` lists the assumptions, and the cases in which the analysis is conservative.

`collection_behavior` first finds out which collections hold *transient* rows, which last for one tick, and which hold *persistent* rows.
Each rule is then checked for three groups of points:

- *Immediate* points always matter. Examples are reading the clock, replacing rows, and joining a transient row with a changing table.
- *Latent* points give a wrong result only for a while. An example is a negation over a growing table.
  The result is right once all messages have arrived. A latent point is reported only if some rule stores or sends the intermediate result.
- *Key* points may give one key two different rows. The first row then stays, and the second raises a KeyConflict.

The analysis follows "Logic and lattices" (Conway et al., SoCC 2012), "Consistency analysis in Bloom" (Alvaro et al., CIDR 2011)
and Blazes (Alvaro et al., ICDE 2014).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Literal, get_args

from attrs import evolve, field, frozen

from bloompy.base.source_span import Span
from bloompy.language.analysis.collection_behavior import (
    CONSTANT,
    OUTSIDE,
    PERSISTENT_TRAITS,
    SENT,
    TRANSIENT_TRAITS,
    CollectionBehaviors,
    VaryingRead,
    commutes_with_lattice_merge,
)
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.generated_collections import is_seen
from bloompy.language.analysis.guarded_inserts import are_guarded
from bloompy.language.analysis.interfaces import fed_inputs
from bloompy.language.analysis.key_conflict_check import ambiguous, have_disjoint_keys
from bloompy.language.analysis.nonmonotone_reasons import Obstruction, aggregate_span, clocks, is_compilers_read
from bloompy.language.ir.nodes import Field, Get, Lookup, Program, RowVariable, Rule, Scan

type Kind = Obstruction | Literal["remote", "expiry", "meeting", "merging", "key"]
KINDS: tuple[str, ...] = (*get_args(Obstruction), "remote", "expiry", "meeting", "merging", "key")


@frozen
class DataflowStep:
    """One step of a dataflow path: a collection, and the rule that fills it. The first step gets its rows from outside, and has no rule."""

    collection: str
    rule: Rule | None = None


type Way = tuple[DataflowStep, ...]
"""A dataflow path. It starts at a collection that gets rows from outside the program, and follows these rows through the rules."""


@frozen
class Point:
    """A place in a program where the order of messages can change the result.

    Attributes:
        kind: one of the names in KINDS. "remote": the rule reads rows of other nodes. "expiry": rows disappear when their time is up.
            "meeting": the rule joins a row that lasts for one tick with rows that change. "merging": lattice values with the same key merge
            only if they arrive in the same tick. "key": two different rows with the same key raise a KeyConflict, so the first stays.
            `Obstacle` explains the other kinds.
        rule: the rule that has the point.
        collection: the collection that the point is about. Usually, it must be complete before the rule reads it.
        span: the position of the point in the source.
        way: the path on which messages or inputs reach this collection.
        mover: for a "meeting", the collection whose rows last for one tick.
        together: for a "meeting", whether the rows of `collection` also last for one tick.
        other: for a "key", a second rule that fills the collection. It is set only if the conflicting rows come from two different rules.
        seen: for a latent point, the rules that store or send its intermediate result. Without these rules, the point would be harmless.
    """

    kind: Kind
    rule: Rule
    collection: str
    span: Span
    way: Way = ()
    mover: str = ""
    together: bool = False
    other: Rule | None = None
    seen: tuple[Rule, ...] = ()


@frozen
class OrderAnalysis:
    """The result of `order`.

    Attributes:
        behaviors: how the contents of each collection behave during a run.
        points: the points of order, sorted by the position of their rules in the program.
    """

    behaviors: CollectionBehaviors
    points: tuple[Point, ...]


def order(
    program: Program, changing: Collection[str] = (), remote: Collection[tuple[str, Span]] = (), one_input: bool = False
) -> OrderAnalysis:
    """Find the points of order of a program.

    Args:
        program: the program to analyse.
        changing: the tables that outside code may fill at any time. The analysis assumes that outside code fills all other tables before
            the first message arrives.
        remote: (label, span) of each rule that needs rows of other nodes.
        one_input: whether each tick takes one input, as it does unless the class has `__batch__ = "all"`.
    """
    finder = _PointFinder(program, CollectionBehaviors(program, changing, remote), one_input)
    return OrderAnalysis(finder.behaviors, tuple(finder.points()))


@frozen
class _PointFinder:
    """Finds the immediate, latent and key points of one program. `points` returns them all, and the other methods are its steps."""

    program: Program
    behaviors: CollectionBehaviors
    one_input: bool
    # Maps a collection to the rules that change it locally, that is, with any operator but `<~`.
    _fills: dict[str, list[Rule]] = field(factory=dict)
    # Maps a collection that is not constant to the rules that read it, without invariants.
    _readers: dict[str, list[Rule]] = field(factory=dict)
    # The inputs that a subclass or an outer class fills.
    _fed_inputs: set[str] = field(factory=set)

    def __attrs_post_init__(self) -> None:
        self._fed_inputs.update(fed_inputs(self.program))
        for rule in self.program.rules:
            if rule.head and rule.operator != "<~":
                self._fills.setdefault(rule.head, []).append(rule)
            for name in {read.reference.collection for read in self.behaviors.reads(rule) if rule.head}:
                self._readers.setdefault(name, []).append(rule)

    def points(self) -> Iterator[Point]:
        """Yield all points of order, rule by rule.

        The compiler turns a subquery such as `len(…)` into two parts: a rule that aggregates, and a `get` that reads the result.
        If the aggregating rule has a point, the `get` is not reported as a second point.
        """
        candidates = [*self.candidate_points()]
        heads_with_points = {point.rule.head for point in candidates}
        for point in candidates:
            if point.collection not in heads_with_points or not is_compilers_read(point.kind, self.program.by_name[point.collection]):
                yield point

    def candidate_points(self) -> Iterator[Point]:
        """Yield each rule's immediate, latent and key points. A latent point is yielded only if its result is stored or sent."""
        latent = {id(rule): list(self.latent_points(rule)) for rule in self.program.rules if rule.head}
        observers = self.observers_of_latent_points(latent)
        for rule in self.program.rules:
            if rule.head:
                yield from self.immediate_points(rule)
                for i, point in enumerate(latent[id(rule)]):
                    if (id(rule), i) in observers:
                        yield evolve(point, seen=tuple(observers[id(rule), i]))
                yield from self.key_points(rule)

    # -- immediate points

    def immediate_points(self, rule: Rule) -> Iterator[Point]:
        """Yield a rule's immediate points. They always matter, whatever other rules do with the rule's result."""
        reads = self.behaviors.reads(rule)
        for clock in clocks(rule, self.program):
            yield Point("clock", rule, clock.collection, clock.span)
        for read in reads:
            if self.program.by_name[read.reference.collection].kind == "expired":
                yield Point("expiry", rule, read.reference.collection, read.reference.span)
        if rule.operator == "<-":
            if not self.deletes_by_tombstone(rule, reads):
                yield Point("deletion", rule, rule.head, _head_span(rule), self.path_to_rule(rule))
        elif rule.operator == "<+-":
            if reads or self.has_other_writers(rule):
                yield Point("replacement", rule, rule.head, _head_span(rule), self.path_to_rule(rule))
        elif self.is_event_driven(rule, reads):
            yield from _without_duplicates(self.event_driven_points(rule, reads))

    def is_event_driven(self, rule: Rule, reads: Iterable[VaryingRead]) -> bool:
        """Return whether the rule's result belongs to a particular tick.

        This is the case for a rule that reads transient rows, and for a bootstrap rule.
        """
        return rule.kind == "bootstrap" or any(read.moves for read in reads)

    def event_driven_points(self, rule: Rule, reads: list[VaryingRead]) -> Iterator[Point]:
        """Yield the points of an event-driven rule.

        The rule fires in the tick of an event, such as a message, and misses later changes in the other collections.
        We call the rule's first monotone read of transient rows its *trigger*.
        """
        triggers = [read for read in reads if read.moves and not read.reference.cause]
        trigger = next(iter(triggers), None)
        for read in reads:
            name = read.reference.collection
            cause = read.reference.cause
            # In a join, report the reads that are joined with the trigger, and not the trigger itself.
            if read.alone or (read is trigger and len(reads) > 1 and rule.kind != "bootstrap"):
                continue
            if cause:
                yield Point(cause, rule, name, self.span_of_read(rule, read), self.path_to(name))
            elif len(reads) == 1 and rule.kind != "bootstrap":
                # The rule has a single, monotone read. So the rows of a tick can affect each other in only one way: their lattice values
                # merge.
                yield Point("merging", rule, name, read.reference.span, self.path_to(name))
            elif not (len(triggers) == 1 and self.is_retried_by_timer(rule, read, triggers[0])):
                mover = trigger.reference.collection if trigger is not None and trigger is not read else ""
                yield Point("meeting", rule, name, read.reference.span, self.path_to(name), mover, read.moves)
        if trigger is not None and len(reads) > 1 and not self.commutes_with_merge(rule, trigger):
            yield Point("merging", rule, trigger.reference.collection, trigger.reference.span, self.path_to(trigger.reference.collection))

    def is_retried_by_timer(self, rule: Rule, read: VaryingRead, trigger: VaryingRead) -> bool:
        """Return whether `read` has persistent rows and a timer repeats `trigger`.

        The join then catches a late row when the timer next fires.
        """
        return rule.kind != "bootstrap" and "passes" not in trigger.nature and not read.moves

    def commutes_with_merge(self, rule: Rule, read: VaryingRead) -> bool:
        """Return whether merging lattice values before the rule runs gives the same result as merging them afterwards.

        Always true if the collection has no lattice columns.
        """
        return not self.program.schemas[read.reference.collection].lattices or commutes_with_lattice_merge(
            rule, read.reference, self.program
        )

    def span_of_read(self, rule: Rule, read: VaryingRead) -> Span:
        """Return the source span to report for a non-monotonic read. If an aggregate is the cause, this is the span of the aggregate."""
        span = aggregate_span(rule.query) if read.reference.cause == "aggregation" else None
        return span or read.reference.span

    # -- deletion and replacement

    def deletes_by_tombstone(self, rule: Rule, reads: list[VaryingRead]) -> bool:
        """Return whether a `<-` rule leaves the same final table for any order of messages.

        This is the case if the deletion is triggered by rows that stay for ever (tombstones). If a row arrives after its tombstone, the
        rule still deletes it.
        """
        head_reads = [read for read in reads if read.reference.collection == rule.head]
        other_reads = [read for read in reads if read.reference.collection != rule.head]
        judges_rows_singly = len(head_reads) <= 1 and all(not read.reference.cause for read in head_reads)
        reasons_stay = all(read.nature == {"grows"} and not read.reference.cause for read in other_reads)
        return (
            judges_rows_singly
            and reasons_stay
            and rule.kind != "bootstrap"
            and not any(clocks(rule, self.program))
            and not _deletes_by_lattice_value(rule, self.program)
        )

    def has_other_writers(self, rule: Rule) -> bool:
        """Return whether another rule changes this rule's head collection with rows that are not constant."""
        return any(other is not rule and self.behaviors.derived(other) != CONSTANT for other in self._fills[rule.head])

    # -- latent points

    def latent_points(self, rule: Rule) -> Iterator[Point]:
        """Yield a rule's latent points, which make its result wrong only for a while.

        They matter only if an intermediate result is stored or sent.
        """
        reads = self.behaviors.reads(rule)
        if rule.operator == "<-":
            if self.deletes_by_tombstone(rule, reads):
                yield Point("deletion", rule, rule.head, _head_span(rule), self.path_to_rule(rule))
        elif rule.operator != "<+-" and not self.is_event_driven(rule, reads):
            yield from _without_duplicates(
                Point(cause, rule, read.reference.collection, self.span_of_read(rule, read), self.path_to(read.reference.collection))
                for read in reads
                if (cause := read.reference.cause)
            )
            yield from self.unstable_source_points(rule, reads)

    def unstable_source_points(self, rule: Rule, reads: list[VaryingRead]) -> Iterator[Point]:
        """Yield the latent points that come from reading an unstable source.

        These sources are rows of other nodes, rows that expire, and the counters of the stage `traced`.
        """
        if (rule.label, rule.span) in self.behaviors.remote:
            yield Point("remote", rule, rule.head, rule.query.span)
        for read in reads:
            name = read.reference.collection
            collection = self.program.by_name[name]
            if is_seen(collection):
                yield Point("remote", rule, name, read.reference.span)
            elif collection.counts:  # The counters of a tick depend on which messages share that tick.
                yield Point("aggregation", rule, name, read.reference.span)
            elif collection.ttl_s is not None:
                yield Point("expiry", rule, name, read.reference.span, self.path_to(name))

    def observers_of_latent_points(self, latent: Mapping[int, list[Point]]) -> dict[tuple[int, int], list[Rule]]:
        """Find the rules that store or send an intermediate result of each latent point.

        Args:
            latent: maps `id(rule)` to the latent points of that rule.

        Returns:
            a dict from (`id(rule)`, index of the point) to these rules. A point without such rules has no entry.
        """
        observers_by_point: dict[tuple[int, int], list[Rule]] = {}
        for rule in self.program.rules:
            for i, _ in enumerate(latent.get(id(rule), ())):
                is_own_observer = rule.operator != "<-" and self.stores_or_sends(rule)
                observers = [rule] if is_own_observer else list(self.observers_of_collection(rule.head))
                if observers:
                    observers_by_point[id(rule), i] = observers
        return observers_by_point

    def observers_of_collection(self, start: str) -> Iterator[Rule]:
        """Yield the rules that store or send rows derived from the collection `start`, directly or through a chain of views."""
        reached = {start}
        queue = [start]
        for name in queue:
            for rule in self._readers.get(name, ()):
                if rule.operator in ("<-", "<+-") or self.joins_transient_rows(rule):
                    continue  # This rule is reported with its own point, unless it is a harmless deletion by tombstone.
                if self.stores_or_sends(rule):
                    yield rule
                elif rule.head not in reached:
                    reached.add(rule.head)
                    queue.append(rule.head)

    def joins_transient_rows(self, rule: Rule) -> bool:
        """Return whether the rule joins transient rows with another collection that is not constant."""
        reads = self.behaviors.reads(rule)
        return len(reads) > 1 and any("passes" in read.nature for read in reads)

    def stores_or_sends(self, rule: Rule) -> bool:
        """Return whether the rule's result cannot be undone.

        This is the case if it goes into a table, a message, or an output of the outer program.
        """
        kind = self.program.by_name[rule.head].kind
        return kind in ("table", *SENT) or (kind == "output" and "." not in rule.head)

    # -- key points

    def key_points(self, rule: Rule) -> Iterator[Point]:
        """Yield one point if the rule can give a key two different rows. One of the two rows may come from an earlier rule."""
        schema = self.program.schemas[rule.head]
        name = rule.head
        kind = self.program.by_name[name].kind
        if schema.all_key or schema.lattices or kind in OUTSIDE or rule.operator in ("<-", "<+-") or not self.conflicts_matter(name):
            return
        if self.one_input and name not in self.behaviors.changing and are_guarded(self._fills[name], self.program):
            return  # The first row still wins, which the guard reports as a "negation" point.
        nature = self.behaviors.derived(rule)
        # A table keeps the rows of earlier ticks. So the collections that feed it must have only one row for each key during the whole run.
        if nature != CONSTANT and (span := ambiguous(rule, self.program, lambda read: self.has_one_row_per_key(read, kind == "table"))):
            yield Point("key", rule, name, span, self.path_to_rule(rule))
            return
        for other in self._fills[name]:
            if other is rule:
                return  # Only earlier rules are compared, so that a pair of rules is not reported twice.
            may_collide = other.operator not in ("<-", "<+-") and not have_disjoint_keys(rule, other, self.program)
            if may_collide and (nature != CONSTANT or self.behaviors.derived(other) != CONSTANT):
                yield Point("key", rule, name, _head_span(rule), self.path_to_rule(rule) or self.path_to_rule(other), other=other)
                return

    def conflicts_matter(self, name: str) -> bool:
        """Return whether a key conflict in this collection can change the result.

        A conflict between two messages of one tick is harmless, because the node then retries the messages in separate ticks.
        """
        if self.program.by_name[name].kind == "table":
            return True
        nature = self.behaviors.of[name]
        return bool(nature & PERSISTENT_TRAITS) or "later" in nature

    def has_one_row_per_key(self, name: str, for_ever: bool) -> bool:
        """Return whether each key of a collection has only one row.

        With `for_ever`, this must hold for the whole run, and not only within a tick.
        """
        return not for_ever or self.behaviors.of[name] <= {"grows"} or self.program.schemas[name].all_key

    # -- dataflow paths, which reports show for each point

    def path_to_rule(self, rule: Rule) -> Way:
        """Return a path from outside the program to a collection that the rule reads.

        Transient reads are tried first. Return () if there is no path.
        """
        reads = self.behaviors.reads(rule)
        ordered = [*(read for read in reads if read.moves), *reads]
        return next((path for read in ordered if (path := self.path_to(read.reference.collection))), ())

    def path_to(self, target: str) -> Way:
        """Return the shortest path from outside the program to a collection.

        The path uses only collections that are not constant. Return () if there is no such path.
        """
        # The search is breadth-first, and goes backwards from the target. For each collection that it has reached, `next_step` has
        # the next collection towards the target, and the rule that fills that collection.
        next_step: dict[str, tuple[str, Rule] | None] = {target: None}
        queue = [target]
        for name in queue:
            if self.program.by_name[name].kind in OUTSIDE and self.behaviors.of[name] & TRANSIENT_TRAITS and name not in self._fed_inputs:
                return self._steps(name, next_step)
            if name in self.behaviors.changing:
                return self._steps(name, next_step)
            for rule in self._fills.get(name, ()):
                for read in self.behaviors.reads(rule):
                    if read.reference.collection not in next_step:
                        next_step[read.reference.collection] = (name, rule)
                        queue.append(read.reference.collection)
        return ()

    def _steps(self, start: str, next_step: Mapping[str, tuple[str, Rule] | None]) -> Way:
        """Follow `next_step` from `start` to the target of the search, and return the path."""
        steps = [DataflowStep(start)]
        following = next_step[start]
        while following is not None:
            collection, rule = following
            steps.append(DataflowStep(collection, rule))
            following = next_step[collection]
        return tuple(steps)


def _deletes_by_lattice_value(rule: Rule, program: Program) -> bool:
    """Return whether a `<-` rule depends on the lattice values of the rows that it deletes.

    Such a deletion depends on order: a row that was deleted for its value can come back with a lower value, and then stay.
    """
    schema = program.schemas[rule.head]
    if not schema.lattices:
        return False
    lattice_columns = {position for position, _ in schema.lattices}
    scans = [clause for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == rule.head]
    unpacks_value = any(isinstance(scan.target, tuple) and any(scan.target[i] != "_" for i in lattice_columns) for scan in scans)
    nodes = list(expressions(rule.query))
    row_uses = [node for node in nodes if isinstance(node, RowVariable) and node.collection == rule.head]
    columns_read = [node.index for node in nodes if isinstance(node, Field) and node.row in row_uses]
    looks_up_row = any(isinstance(node, Lookup | Get) and node.collection == rule.head for node in nodes)
    # Each read of a column contains one use of the row variable. Any further use takes the whole row.
    uses_whole_row = len(columns_read) < len(row_uses)
    return not rule.by_key or unpacks_value or looks_up_row or not lattice_columns.isdisjoint(columns_read) or uses_whole_row


def _head_span(rule: Rule) -> Span:
    """Return the span of a statement's left side and operator.

    If the operator is not on the first line, return the span of the whole statement.
    """
    end = rule.span.text.encode().find(rule.operator.encode(), rule.span.column)
    return evolve(rule.span, end_line=rule.span.line, end_column=end + len(rule.operator)) if end >= 0 else rule.span


def _without_duplicates(points: Iterable[Point]) -> Iterator[Point]:
    """Yield only the first point for each pair of kind and collection."""
    seen = set()
    for point in points:
        if (point.kind, point.collection) not in seen:
            seen.add((point.kind, point.collection))
            yield point
