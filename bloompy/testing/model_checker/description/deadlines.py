"""Finds the deadlines of a node: the places in its tables and messages that hold a time which a rule compares with the clock.

It also names the rules that use the time in a way which a model without time cannot follow.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import reduce
from typing import NamedTuple

from attrs import Factory, define

from bloompy.base.human_readable_text import NOW_S
from bloompy.base.memo_dict import Memo
from bloompy.engine.machine import Machine
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.analysis.timer_reads import timer_columns_read
from bloompy.language.analysis.transient_collections import reads
from bloompy.language.ir.nodes import Collection as Declared
from bloompy.language.ir.nodes import Program, Scan
from bloompy.testing.model_checker.description.stimuli import FiringCycle
from bloompy.testing.model_checker.description.symbolic_python import REMAINDER, Comparison, Relation
from bloompy.testing.model_checker.description.symbolic_rules import LASTING_KINDS, RuleSummary, SymbolicRules
from bloompy.testing.model_checker.description.time_terms import CLOCK, ONE, PACKED, Place, Sum, Symbol, item_of, leaves, sums

WAITERS = "bloompy.waiter"
"""The soft table of a service with the calls whose callers still wait. Rules notice when a row expires, since its call stops waiting."""

_MAX_PATH = 5


def soft_tables(program: Program) -> list[Declared]:
    """Return the tables whose rows can expire in a model. Of those that serve clients, only `WAITERS` can, because nobody watches."""
    return [table for table in program.collections if table.ttl_s is not None and (not table.served or table.name == WAITERS)]


class Limit(NamedTuple):
    """A test of a deadline. It has passed if the deadline is less than `bound`, or equal to it if the limit `is_inclusive`.

    The symbols of `bound` are the clock, and places in the deadline's own row.
    """

    bound: Sum
    is_inclusive: bool


@define
class Deadline:
    """How the rules use the times in one place.

    Attributes:
        scale: the units in a second, such as 1000 for milliseconds.
        limits: the tests of which we know when they pass.
        vague_tests: the other tests.
        is_operand: whether the exact time matters: a rule tests it with `==`, or computes with it and stores or sends the result.
        labels: the rules that test the time.
    """

    scale: float = 1
    limits: set[Limit] = Factory(set)
    vague_tests: set[Sum] = Factory(set)
    is_operand: bool = False
    labels: set[str] = Factory(set)


class Copy(NamedTuple):
    """A rule inserts the time in `source`, plus `offset`, into `target`. If only one of them grew old, the rule would cause a key conflict.

    A row and its copy are equal in each pair of paths in `shared`.
    """

    source: Place
    target: Place
    offset: float
    shared: tuple[tuple[tuple[int, ...], tuple[int, ...]], ...]

    def backwards(self) -> Copy:
        """Return the copy with its source and its target swapped."""
        return Copy(self.target, self.source, -self.offset, tuple((right, left) for left, right in self.shared))


@define
class ClockUse:
    """How the rules of a node use the time.

    Attributes:
        deadlines: the deadlines, sorted by their places.
        copies: the insertions that copy a deadline, or copy a time into one.
        received: the places in messages from which a time gets into the deadline of a table.
        cycles: by timer, the numbers of its firings that the rules can tell apart. Each cycle fires by itself, and the slowest is first.
        is_rounded: whether a rule rounds the clock, as in `int(self.now)`.
        unclear: the sorted labels of the rules whose use of the time all this does not cover.
    """

    deadlines: dict[Place, Deadline] = Factory(dict)
    copies: list[Copy] = Factory(list)
    received: set[Place] = Factory(set)
    cycles: dict[str, list[FiringCycle]] = Factory(dict)
    is_rounded: bool = False
    unclear: list[str] = Factory(list)

    @property
    def columns(self) -> dict[str, list[int]]:
        """The positions of the columns with a deadline, by table or channel."""
        return {name: sorted({path[0] for other, path in self.deadlines if other == name}) for name, _ in self.deadlines}


def clock_use(instance: Machine) -> ClockUse:
    """Return how the rules of an instance use the time."""
    program = instance.program.without_serving
    has_timer = any(collection.kind == "periodic" for collection in program.collections)
    reads_timer = has_timer and any(timer_columns_read(program, rule) for rule in program.rules)
    if not reads_timer and not reads(program, "now"):
        return ClockUse()
    analysis = _Analysis(instance, ())
    use = analysis.run()
    if counters := analysis.counters - use.cycles.keys():
        use = _Analysis(instance, counters).run()
        use.cycles |= {timer: [FiringCycle.always(int(NOW_S))] for timer in counters}
    return use


def copied_times(instance: Machine, place: Place) -> set[Place]:
    """Return the places whose times the rules of an instance write into a place. A time that they take from the clock has no such place."""
    terms = _Analysis(instance, ()).terms_written_to(place)
    return {source for term in terms if term.blurred or not term.weight(CLOCK) for source in term.places}


class _Analysis:
    """Builds the `ClockUse` of one instance. `SymbolicRules` explains the arguments.

    Attributes:
        counters: further timers with whose firing numbers the rules measure time, as in `b.no - r.since > 3`.
    """

    def __init__(self, instance: Machine, counters: Collection[str]) -> None:
        self.counters: set[str] = set()
        self._declared = instance.program.by_name
        # The rules that serve clients keep records for a long time, which no model reaches.
        rules = (rule for rule in instance.program.rules if not is_served(rule))
        self._summaries = [*map(SymbolicRules(instance, counters).summary, rules)]
        self._writers: defaultdict[str, list[RuleSummary]] = defaultdict(list)
        for summary in self._summaries:
            if summary.rule.head and summary.rule.operator != "<-" and self._declared[summary.rule.head].kind in LASTING_KINDS:
                self._writers[summary.rule.head].append(summary)
        self._written = Memo(self.terms_written_to)
        self._origins = Memo(self._origins_of)
        self._ages = Memo(self._ages_in)
        self._timers: Memo[Place, set[str]] = Memo(lambda place: {origin.collection for origin in self._origins_in(place, "periodic")})
        self._measured: set[tuple[Place, str]] = set()  # The places whose ages count as tested already, each with the rule.
        self._use = ClockUse()
        self._unclear: set[str] = set()

    def run(self) -> ClockUse:
        """Return the result."""
        use = self._use
        for summary in self._summaries:
            for comparison in summary.comparisons:
                self._read_comparison(comparison, summary.rule.label)
            self._read_firing_numbers(summary)
        for timer, [cycle] in use.cycles.items():
            if cycle.first == 1 < cycle.length and self._only_tests_multiples(timer, cycle.length):
                # `b.no % 12 == 0` is a slower timer, which may also fire at any moment. So the states need not count up to 12.
                use.cycles[timer] = [FiringCycle.always(cycle.length), FiringCycle.always(1)]
        use.is_rounded = any(summary.rounds_clock for summary in self._summaries)
        use.deadlines = dict(sorted(use.deadlines.items()))
        for summary in self._summaries:
            self._check_stored_times(summary)
        operands = self._operands()
        for place, deadline in use.deadlines.items():
            deadline.is_operand |= place in operands
            self._check_deadline(place, deadline)
            use.received.update(origin for origin in self._received(place) if origin != place)
        copies = {copy for writers in self._writers.values() for summary in writers for copy in self._copies(summary)}
        use.copies = sorted(copy for copy in copies if copy.source in use.deadlines or copy.target in use.deadlines)
        use.unclear = sorted(self._unclear)
        return use

    # -- where values come from

    def terms_written_to(self, place: Place) -> set[Sum]:
        """Return the terms that the rules write into a place."""
        column, *inner = place.path
        writers = self._writers.get(place.collection, ())
        return {term for summary in writers for term in sums(reduce(item_of, inner, summary.columns[column]))}

    def _origins_of(self, place: Place) -> set[Symbol]:
        """Return a place, and all symbols that flow into it."""
        origins: set[Symbol] = {place}
        queue = [place]
        for current in queue:
            for term in self._written[current]:
                # A rule that takes a nested tuple apart could make the paths longer without end.
                queue += [source for source in term.places if source not in origins and len(source.path) <= _MAX_PATH]
                origins |= term.symbols
        return origins

    def _origins_in(self, place: Place, kind: str) -> list[Place]:
        return [origin for origin in self._origins[place] if isinstance(origin, Place) and self._declared[origin.collection].kind == kind]

    def _received(self, place: Place) -> list[Place]:
        return self._origins_in(place, "channel")

    def _stamped(self, term: Sum) -> list[Place]:
        """Return the places in a term whose values come from the clock."""
        return [place for place in term.places if CLOCK in self._origins[place]]

    def _ages_in(self, place: Place) -> list[Sum]:
        """Return the terms for a place that measure how old a stored time is."""
        timed = [term for term in self._written[place] if CLOCK in term.symbols and PACKED not in term.symbols]
        if not all(map(self._stamped, timed)):  # The place itself holds a time.
            return []
        return [term for term in timed if not math.fsum([term.weight(CLOCK), *map(term.weight, set(self._stamped(term)) - {place})])]

    def _follows_clock(self, place: Place) -> bool:
        """Return whether a place gets the time at each firing of a timer, so that rules can read it in place of the clock."""
        bodies = [summary.rule.query.body for summary in self._writers.get(place.collection, ()) if summary.rule.kind != "bootstrap"]
        clauses = [clause for body in bodies for clause in body]
        is_regular = all(isinstance(clause, Scan) and self._declared[clause.collection].kind == "periodic" for clause in clauses)
        return bool(bodies) and is_regular and self._declared[place.collection].kind == "table"

    def _with_clock(self, term: Sum) -> Sum:
        """Return a term in which the clock replaces a place that follows it."""
        follower = None if CLOCK in term.symbols else next(filter(self._follows_clock, self._stamped(term)), None)
        return term if follower is None else term.renamed(follower, CLOCK)

    # -- tests

    def _read_comparison(self, comparison: Comparison, label: str) -> None:
        relation = comparison.relation
        timed = []
        for term in map(self._with_clock, comparison.terms):
            is_name = relation == "==" and PACKED in term.symbols  # The time only makes an identifier unique.
            if (term.weight(CLOCK) or CLOCK in term.blurred) and not is_name:
                timed.append(term)
            for place in term.places:
                for age in () if (place, label) in self._measured else self._ages[place]:
                    self._add_test(age, "truth", label)
                self._measured.add((place, label))
        # Some terms may be defaults, such as the 0 in `max(r.since, 0)`. So one term with a deadline is enough.
        have_deadlines = [self._add_test(term, relation, label) for term in timed]
        # A function that we cannot follow may test any number of ages.
        is_hidden = any(PACKED in term.symbols or CLOCK in term.blurred for term in timed)
        if timed and (not any(have_deadlines) or relation == "==" or is_hidden):
            self._unclear.add(label)

    def _add_test(self, term: Sum, relation: Relation, label: str) -> bool:
        """Add a test of the clock to the deadlines in it. Return whether there is one."""
        # A node of another class may have written the time into a message.
        places = [place for place in self._stamped(term) if not self._ages[place]] or [*filter(self._received, term.places)]
        for place in places:
            deadline = self._use.deadlines.setdefault(place, Deadline())
            deadline.labels.add(label)
            weight = term.weight(place)
            is_linear = weight * term.weight(CLOCK) < 0
            if is_linear:
                deadline.scale = -term.weight(CLOCK) / weight
            is_within_row = all(other.collection == place.collection for other in term.places)
            if is_linear and is_within_row and not term.blurred and REMAINDER not in term.symbols and relation != "truth":
                rest = Sum(term.weights - {(place, weight)})
                is_inclusive = relation == "==" or (relation == ">=") == (weight < 0)
                deadline.limits.add(Limit(Sum().plus(rest, -1 / weight), is_inclusive))
                deadline.is_operand |= relation == "=="
            else:
                deadline.vague_tests.add(Sum().plus(term, -1 if weight > 0 else 1))
        return bool(places)

    def _read_firing_numbers(self, summary: RuleSummary) -> None:
        """Extend the cycles of the timers by the tests of a rule, such as `b.no > 10` and `b.no % 5`."""
        tests = [(term, 0.0) for comparison in summary.comparisons for term in comparison.terms]
        for term, divisor in tests + summary.remainders:
            for place in term.places:
                is_plain = not term.blurred and term.symbols <= {place, ONE} and term.weight(place) and divisor % 1 == 0
                if self._declared[place.collection].kind == "periodic" and is_plain:
                    [(first, length, _)] = self._use.cycles.get(place.collection, [FiringCycle()])
                    if divisor:
                        length = math.lcm(length, int(divisor))
                    elif math.isfinite(bound := -term.weight(ONE) / term.weight(place)):
                        first = max(first, math.ceil(bound) + 1)
                    self._use.cycles[place.collection] = [FiringCycle(first, length)]
                elif timers := self._timers[place]:
                    self._unclear.add(summary.rule.label)
                    if len(term.places) > 1 and (place.collection in timers or self._follows_clock(place)):
                        self.counters |= timers
                elif divisor and self._stamped(term):
                    self._unclear.add(summary.rule.label)

    def _only_tests_multiples(self, timer: str, divisor: int) -> bool:
        """Return whether the rules use remainders of a timer's number only to ask whether it is a multiple of `divisor`."""
        number = Sum(frozenset({(Place(timer, (0,)), 1)}))
        for summary in self._summaries:
            if any(term.source == number.source for term, _ in summary.remainders):
                tests = [term for _, terms in summary.comparisons for term in terms if REMAINDER in term.symbols]
                is_kept = any(REMAINDER in term.symbols for column in summary.columns for term in leaves(column))
                asks_for_zero = all(term.symbols <= {REMAINDER, ONE} and not term.weight(ONE) for term in tests)
                if is_kept or not tests or not asks_for_zero or set(summary.remainders) != {(number, divisor)}:
                    return False
        return True

    def _check_stored_times(self, summary: RuleSummary) -> None:
        """Note a rule that compares stored times with each other. While the clock stands still, they do not show their order."""
        for relation, terms in summary.comparisons:
            for term in map(self._with_clock, terms):
                times = [place for place in self._stamped(term) if PACKED not in self._origins[place]]
                if CLOCK in term.symbols or not times or relation == "truth":
                    continue
                if relation == "==":
                    is_unclear = len(term.places) > 1 and any(place in self._use.deadlines for place in times)
                else:  # `r.due > 0` only asks whether there is a time.
                    is_unclear = len(term.places) > 1 or not term.weight(times[0]) or 0 < abs(term.weight(ONE)) < math.inf
                if is_unclear:
                    self._unclear.add(summary.rule.label)

    # -- writes

    def _operands(self) -> set[Place]:
        """Return the places with which a rule computes a value that it stores or sends."""
        columns = (column for writers in self._writers.values() for summary in writers for column in summary.columns)
        terms = (term for column in columns for term in leaves(column) if PACKED not in term.symbols)
        return {place for term in terms if term.source is None or term.weight(ONE) for place in term.places}

    def _check_deadline(self, place: Place, deadline: Deadline) -> None:
        """Note the rules that test a deadline, unless we know all its relevant ages."""
        stamps = [term for origin in self._origins[place] if isinstance(origin, Place) for term in self._written[origin]]
        has_other_unit = any(CLOCK in term.symbols and not math.isclose(term.weight(CLOCK), deadline.scale) for term in stamps)
        # `since <= self.now` is true from the start, so it needs no age of its own.
        limits = [limit for limit in deadline.limits if limit.bound.weight(ONE) or limit.bound.places or not limit.is_inclusive]
        needs_exact_ages = deadline.is_operand or len(deadline.vague_tests) + len(limits) > 1
        if has_other_unit or (deadline.vague_tests and needs_exact_ages) or self._declared[place.collection].kind == "loopback":
            self._unclear |= deadline.labels

    def _copies(self, summary: RuleSummary) -> Iterator[Copy]:
        """Yield the values that a rule copies into the value columns of a table, unless it may replace a row or looks for one first."""
        rule = summary.rule
        table = self._declared[rule.head]
        if table.kind != "table" or table.schema.lattices or rule.operator == "<+-":
            return
        if any(reference.collection == rule.head for reference in references(rule, {})):
            return
        copied = [(index, term, source) for index, column in enumerate(summary.columns) for term in sums(column) if (source := term.source)]
        keys = [(source, index) for index, term, source in copied if index in table.schema.key_indexes and not term.weight(ONE)]
        for index, term, source in copied:
            if index not in table.schema.key_indexes and source.collection != rule.head:
                shared = sorted((key.path, (position,)) for key, position in keys if key.collection == source.collection)
                yield Copy(source, Place(rule.head, (index,)), term.weight(ONE), tuple(shared))
