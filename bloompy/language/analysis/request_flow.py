"""Follows a request through the rules: what its values become, and what must happen before a row follows from it.

`shared_replies.py` guesses from this whether one reply answers several requests. Nothing here is a proof.
The *own* columns of a request are those that its reply does not match, such as `worker` at a barrier, or `amount` in a payment.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Flag, auto
from functools import reduce
from operator import or_

from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.ir import nodes
from bloompy.language.ir.aggregate_kinds import CHOOSING_ONE_OR_MORE
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Clause, Expression, Program, Rule, Scan
from bloompy.language.ir.walk import expressions_of_clauses, free_names, has_aggregate, parts, target_names, walk


class Origin(Flag):
    """What a value is made of."""

    NONE = 0
    OWN = auto()  # an own column of one request
    SINGLE = auto()  # the same, from a table that has room for only one of the requests
    PICKED = auto()  # the same, of a request that was chosen among all, as by `agg.max`
    RISING = auto()  # all requests, and it grows with each
    FALLING = auto()  # all requests, and it shrinks with each
    COUNT = auto()  # the number of requests
    TALLY = auto()  # the requests that agree in an own column, such as the votes for one candidate
    RUNNING = auto()  # its own earlier value, as in a counter
    FOREIGN = auto()  # other input than the request
    TIME = auto()  # the tick in which it was computed
    TREND = RISING | FALLING


class Need(Flag):
    """What one way to derive a row depends on."""

    NONE = 0
    FRESH = auto()  # a request that has just arrived
    KEPT = auto()  # a request that waits in a table
    MORE = auto()  # enough requests, as at a barrier
    FEWER = auto()  # few enough requests, as under a quota
    OTHERS = auto()  # the other requests, in an unknown way
    AGREEMENT = auto()  # requests that agree in an own column
    EVENT = auto()  # a timer, or other input than the request
    FOREIGN = auto()  # other input than the request, now or earlier
    FILTER = auto()  # a test of the own columns
    ADMISSION = auto()  # such a test, before the request was stored
    CHOICE = auto()  # the request wins against the others
    REQUEST = FRESH | KEPT


_SYMMETRIC = ("_0 + _1", "_0 * _1", "_0 and _1", "_0 or _1", "_0 | _1", "_0 & _1")
_LEFT_IS_GREATER = ("_0 >= _1", "_0 > _1")
_RIGHT_IS_GREATER = ("_0 <= _1", "_0 < _1", "_0 in _1")
_COMPARISONS = (*_LEFT_IS_GREATER, *_RIGHT_IS_GREATER, "_0 == _1")
_MAX_WAYS = 32
"""We keep this many ways to derive a row, so that large programs take little time."""


def reads_of(rule: Rule) -> set[str]:
    """Return the names of the collections that a rule reads."""
    return {read.collection for read in references(rule, {})}


def rules_downstream(program: Program, collection: str, among: Iterable[Rule]) -> Iterator[Rule]:
    """Yield those of some rules that read a collection, or anything that follows from it by these rules."""
    reached = {collection}
    rules = [(rule, reads_of(rule)) for rule in among if rule.head]
    while readers := [rule for rule, read in rules if not reached.isdisjoint(read)]:
        yield from readers
        rules = [(rule, read) for rule, read in rules if reached.isdisjoint(read)]
        reached |= {rule.head for rule in readers}
        reached |= {declared.name for declared in program.collections if declared.of in reached}


def all_origins(origins: Iterable[Origin]) -> Origin:
    """Return the union of some origins."""
    return reduce(or_, origins, Origin.NONE)


def all_needs(needs: Iterable[Need]) -> Need:
    """Return the union of some needs."""
    return reduce(or_, needs, Need.NONE)


class RequestFlow:
    """The origins of columns and the needs of rows, for the requests of one collection that agree in the columns `matched`.

    Attributes:
        reached: the names of the collections that a request can change.
    """

    def __init__(self, program: Program, request: str, matched: tuple[str, ...]) -> None:
        self.reached = {request} | {rule.head for rule in rules_downstream(program, request, program.rules)}
        self._program = program
        self._request = request
        self._matched = matched
        self._origins: dict[tuple[str, int], Origin] = {}  # by collection and position
        self._ways: dict[str, set[Need]] = {}  # by collection

    def _inserting(self, name: str) -> list[Rule]:
        return [rule for rule in self._program.rules if rule.head == name and rule.operator != "<-"]

    def deleting(self, name: str) -> list[Rule]:
        """Return the rules that delete from a table."""
        return [rule for rule in self._program.rules if rule.head == name and rule.operator == "<-"]

    def _follows_request(self, rule: Rule) -> bool:
        return not self.reached.isdisjoint(reads_of(rule) - {rule.head})

    # -- values

    def has_row_per_request(self, name: str) -> bool:
        """Return whether different requests get different keys in a collection."""
        return any(self.column(name, position) & Origin.OWN for position in self._program.schemas[name].key_indexes)

    def row(self, name: str) -> Origin:
        """Return the origins of all columns of a collection."""
        return all_origins(self.column(name, position) for position in range(self._program.schemas[name].width))

    def column(self, name: str, position: int) -> Origin:
        """Return the origins of one column of a collection."""
        if (name, position) not in self._origins:
            self._origins[name, position] = Origin.RUNNING  # Only a column that depends on itself sees this value.
            self._origins[name, position] = self._find_column(self._program.by_name[name], position)
        return self._origins[name, position]

    def _find_column(self, declared: nodes.Collection, position: int) -> Origin:
        schema = declared.schema
        if declared.name == self._request:
            return Origin.NONE if position == schema.address or schema.names[position] in self._matched else Origin.OWN
        if declared.kind == "expired" and position < self._program.schemas[declared.of].width:
            return self.column(declared.of, position)
        rules = self._inserting(declared.name)
        if not rules:
            return Origin.NONE if declared.kind in ("table", "periodic") else Origin.FOREIGN
        origin = all_origins(self._derived(rule, position) for rule in rules)
        if position in dict(schema.lattices) and declared.name in self.reached:
            tally = Origin.TALLY if self.has_row_per_request(declared.name) else Origin.NONE
            return origin & ~Origin.OWN | Origin.RISING | tally
        if declared.kind == "table":
            if origin & Origin.TIME and self.has_row_per_request(declared.name):
                return origin | Origin.OWN
            if origin & Origin.OWN and position not in schema.key_indexes and not self.has_row_per_request(declared.name):
                return origin & ~Origin.OWN | Origin.SINGLE
        return origin

    def _derived(self, rule: Rule, position: int) -> Origin:
        origin = self.value(rule.query.head[position], rule)
        if not origin & Origin.OWN:
            return origin
        if self._combines_requests(rule.query.head[position], rule):
            return origin & ~Origin.OWN | Origin.RISING
        is_value = position not in self._program.schemas[rule.head].key_indexes
        keeps_best = is_value and rule.operator == "<+-" and rule.head in reads_of(rule) and not self.has_row_per_request(rule.head)
        if keeps_best or any(self._chooses(test, rule) for test in expressions_of_clauses(rule.query.body)):
            return origin & ~Origin.OWN | Origin.PICKED
        return origin

    def _combines_requests(self, value: Expression, rule: Rule) -> bool:
        """Return whether a value is made of several requests that a rule joins, and treats them alike."""
        if not isinstance(value, nodes.Python) or value.template not in _SYMMETRIC or len(free_names(value)) < 2:
            return False
        return self._joins_requests(rule.query.body, rule)

    def _chooses(self, test: Expression, rule: Rule) -> bool:
        """Return whether a condition lets only the best of the waiting requests pass."""
        match test:
            case nodes.Python("_0 == _1"):
                return Origin.OWN | Origin.PICKED in self.value(test, rule)
            case nodes.Exists(body, negated=True):
                compared = {scan.collection for scan in _scans(body)} & {scan.collection for scan in _scans(rule.query.body)}
                return bool(compared and self.value(test, rule) & Origin.OWN)
        return False

    def value(self, expression: Expression, rule: Rule) -> Origin:
        """Return the origins of an expression of a rule."""
        match expression:
            case nodes.Field(nodes.RowVariable(_, name), _, position):
                return self.column(name, position)
            case nodes.Field(nodes.Lookup(name, key) | nodes.Get(name, key), _, position):
                origin = self.column(name, position)
                selection = self.value(key, rule)
                if origin & Origin.OWN and not selection:  # All requests look up the same row.
                    return origin & ~Origin.OWN | Origin.SINGLE
                return origin | selection & (Origin.OWN | Origin.SINGLE)
            case nodes.RowVariable(_, name) | nodes.Lookup(name) | nodes.Get(name):
                return self.row(name)
            case nodes.Variable():
                return self._variable(expression, rule)
            case nodes.TickValue(name):
                return Origin.NONE if name == "me" else Origin.TIME
            case nodes.Exists(body):
                outer = free_names(expression).keys()
                return all_origins(self.value(use, rule) for use in _uses(body) if free_names(use).keys() <= outer)
            case nodes.Aggregate() if self._follows_request(rule):
                return self._aggregate(expression, rule)
            case nodes.Python("_0 + _1" | "_0 | _1" | "_0 - _1" as template, (left, right)):
                is_difference = template == "_0 - _1"
                first = self.value(left, rule)
                second = self.value(right, rule)
                origin = first | (_reversed(second) if is_difference else second)
                if (first if is_difference else origin) & Origin.RUNNING and self._follows_request(rule):
                    return origin & ~Origin.OWN | (Origin.FALLING if is_difference else Origin.RISING)
                return origin
            case nodes.Python("_0(_1)", (nodes.Global("len"), argument)):
                origin = self.value(argument, rule)
                return origin | Origin.COUNT if origin & Origin.TREND else origin
        return all_origins(self.value(part, rule) for part in parts(expression))

    def _variable(self, variable: nodes.Variable, rule: Rule) -> Origin:
        subqueries = [node.body for node in expressions(rule.query) if isinstance(node, nodes.Exists)]
        for clause in (clause for body in (rule.query.body, *subqueries) for clause in body):
            if not isinstance(clause, nodes.Condition) and variable.name in target_names(clause.target):
                if isinstance(clause, Scan):
                    position = column_of(variable, clause)
                    return self.row(clause.collection) if position is None else self.column(clause.collection, position)
                if variable.name not in free_names(clause.source):
                    return self.value(clause.source, rule)
        return Origin.NONE

    def _aggregate(self, aggregate: nodes.Aggregate, rule: Rule) -> Origin:
        arguments = all_origins(self.value(argument, rule) for argument in aggregate.arguments)
        origin = arguments & (Origin.FOREIGN | Origin.SINGLE)
        if aggregate.function == "rank":
            return origin | Origin.OWN
        if aggregate.function in CHOOSING_ONE_OR_MORE:
            # A choice among the requests of one tick usually has a single candidate.
            has_waited = any(way & Need.KEPT for scan in _scans(rule.query.body) for way in self.ways(scan.collection))
            return origin | Origin.PICKED if has_waited else arguments
        if aggregate.function in ("count", "count_distinct"):
            origin |= Origin.COUNT
        if any(self.value(key, rule) & Origin.OWN for key in rule.query.head if not has_aggregate(key)):
            origin |= Origin.TALLY
        return origin | (Origin.FALLING if self._lists_absent(rule.query.body, rule) else Origin.RISING)

    def _lists_absent(self, body: tuple[Clause, ...], rule: Rule) -> bool:
        """Return whether a query yields what no request has claimed yet, such as the missing workers or the free seats."""
        lists_requests = any(self.has_row_per_request(scan.collection) for scan in _scans(body))
        return not lists_requests and bool(all_needs(self._ways_of_body(body, rule)) & Need.FEWER)

    # -- rows

    def ways(self, name: str) -> set[Need]:
        """Return the needs of each way in which a row gets into a collection."""
        if name not in self._ways:
            self._ways[name] = {Need.NONE}  # A recursion adds no needs.
            self._ways[name] = self._find_ways(self._program.by_name[name])
        return self._ways[name]

    def _find_ways(self, declared: nodes.Collection) -> set[Need]:
        if declared.name == self._request:
            return {Need.KEPT if declared.kind == "table" else Need.FRESH}
        if declared.kind == "periodic":
            return {Need.EVENT}
        if declared.kind == "expired":
            own_deadline = Need.FILTER if self.has_row_per_request(declared.of) else Need.NONE
            return {way | Need.EVENT | own_deadline for way in self.ways(declared.of)}
        rules = self._inserting(declared.name)
        ways = {way for rule in rules for way in self.ways_of_rule(rule)} or {Need.EVENT | Need.FOREIGN}
        if declared.kind != "table":
            return ways
        is_used_up = not self.has_row_per_request(declared.name) and not any(map(self._follows_request, rules))
        return {Need.FEWER} if is_used_up and any(map(self._follows_request, self.deleting(declared.name))) else set(map(_stored, ways))

    def ways_of_rule(self, rule: Rule) -> set[Need]:
        """Return the needs of each way in which a rule yields a row."""
        ways = self._ways_of_body(rule.query.body, rule)
        for node in expressions(rule.query):
            if isinstance(node, nodes.Lookup):
                ways = _joined(ways, self.ways(node.collection))
        if any(isinstance(node, nodes.Aggregate) and node.function not in CHOOSING_ONE_OR_MORE for node in expressions(rule.query)):
            return {way & ~Need.FILTER for way in ways}  # The count of the yes votes is also about those who voted no.
        return ways

    def _ways_of_body(self, body: tuple[Clause, ...], rule: Rule) -> set[Need]:
        ways = {all_needs(self._test(clause.test, rule) for clause in body if isinstance(clause, nodes.Condition))}
        for scan in _scans(body):
            ways = _joined(ways, self.ways(scan.collection))
        return _joined(ways, {Need.MORE}) if self._joins_requests(body, rule) else ways

    def _joins_requests(self, body: tuple[Clause, ...], rule: Rule) -> bool:
        """Return whether a query needs two different requests, as with `a.worker != b.worker`."""
        for test in expressions_of_clauses(body):
            is_reflexive = isinstance(test, nodes.Python) and test.template in ("_0 == _1", "_0 <= _1", "_0 >= _1")
            if is_reflexive and all(self.value(side, rule) & Origin.OWN for side in parts(test)):
                return False
        tested = {name for use in _uses(body) if self.value(use, rule) & Origin.OWN for name in free_names(use)}
        scans = [scan for scan in _scans(body) if not tested.isdisjoint(target_names(scan.target))]
        required = {scan.collection for scan in _scans(body)}
        required |= {test.collection for test in expressions_of_clauses(body) if isinstance(test, nodes.Member) and not test.negated}
        return len(scans) > 1 or sum(map(self._selects_requests, sorted(required))) > 1

    def _selects_requests(self, name: str) -> bool:
        """Return whether a table only takes the requests that pass a test of its own, such as those of one party."""
        tests = [(test, rule) for rule in self._inserting(name) for test in expressions_of_clauses(rule.query.body)]
        return self._program.by_name[name].kind == "table" and any(self.value(test, rule) & Origin.OWN for test, rule in tests)

    def _test(self, test: Expression, rule: Rule) -> Need:
        """Return what must happen for a condition to hold."""
        if self._chooses(test, rule):
            return Need.CHOICE
        origin = self.value(test, rule)
        match test:
            case nodes.Python("not _0", (operand,)):
                return _negated(self._test(operand, rule))
            case nodes.Python(template, (left, right)) if template in _COMPARISONS and origin & Origin.TREND:
                return self._threshold(template, left, right, rule)
            case nodes.Python(_, operands):
                return all_needs(self._test(operand, rule) for operand in operands)
            case nodes.Member(name, negated=True) if self.has_row_per_request(name) and self.ways(name) == {Need.KEPT | Need.EVENT}:
                return Need.NONE  # This only leaves out the requests of earlier rounds.
            case _ if origin & Origin.OWN:
                return Need.FILTER
            case nodes.Member(name, negated=False) if origin & (Origin.FOREIGN | Origin.PICKED) and self.has_row_per_request(name):
                return Need.FILTER  # For example, a worker names the request that it has done.
            case nodes.Member(name, _, negated):
                # The key has no own column of this request, so it names another one.
                need = all_needs(self.ways(name)) | (Need.MORE if self.has_row_per_request(name) else Need.NONE)
                return _negated(need) if negated else need
            case nodes.Exists(body, negated):
                need = all_needs(self._ways_of_body(body, rule))
                if need & Need.FILTER and (negated or not origin & (Origin.FOREIGN | Origin.PICKED)):
                    need = need & ~Need.FILTER | Need.MORE
                return _negated(need) if negated else need
            case nodes.Field(nodes.Get(name)) if name not in self.reached:  # For example, `len(self.beat)`.
                return all_needs(self.ways(name))
        return Need.OTHERS if origin & (Origin.TREND | Origin.PICKED) else Need.NONE

    def _threshold(self, template: str, left: Expression, right: Expression, rule: Rule) -> Need:
        """Return what a comparison needs if one of its sides changes with each request."""
        first = self.value(left, rule)
        second = self.value(right, rule)
        origin = first | second
        if origin & Origin.OWN and not origin & Origin.COUNT:
            return Need.FILTER
        limits = [side.value for side in (left, right) if isinstance(side, nodes.Const)]
        has_remainder = any(isinstance(node, nodes.Python) and node.template == "_0 % _1" for node in walk(left))
        is_reached_alone = limits == [0] or (limits == [1] and template not in ("_0 > _1", "_0 < _1"))
        if is_reached_alone and not (origin & Origin.FALLING or has_remainder):
            return Need.NONE if template in _LEFT_IS_GREATER else Need.FEWER
        if template == "_0 == _1":
            trend = Origin.RISING
        else:
            trend = (first | _reversed(second) if template in _LEFT_IS_GREATER else second | _reversed(first)) & Origin.TREND
        if trend == Origin.RISING:
            return Need.MORE | Need.AGREEMENT if origin & Origin.TALLY else Need.MORE
        return Need.FEWER if trend == Origin.FALLING else Need.OTHERS


def _scans(body: tuple[Clause, ...]) -> list[Scan]:
    return [clause for clause in body if isinstance(clause, Scan)]


def _uses(body: tuple[Clause, ...]) -> list[Expression]:
    """Return the columns and variables that the conditions of a query read."""
    return [node for test in expressions_of_clauses(body) for node in walk(test) if isinstance(node, nodes.Field | nodes.Variable)]


def _joined(left: set[Need], right: set[Need]) -> set[Need]:
    return set(sorted({first | second for first in left for second in right}, key=lambda way: way.value)[:_MAX_WAYS])


def _reversed(origin: Origin) -> Origin:
    """Return the origins of the negative of a value."""
    return origin ^ Origin.TREND if origin & Origin.TREND in (Origin.RISING, Origin.FALLING) else origin


def _negated(need: Need) -> Need:
    """Return the needs of the opposite of a condition."""
    unchanged = need & (Need.FILTER | Need.OTHERS | Need.FOREIGN)
    if need & Need.FEWER and not need & Need.MORE:
        return unchanged | Need.MORE
    return unchanged | Need.FEWER if need & (Need.MORE | Need.REQUEST) else unchanged


def _stored(way: Need) -> Need:
    """Return the needs of a row of a table, which stays when its cause is gone."""
    if way & Need.FRESH:
        admission = Need.ADMISSION if way & Need.FILTER else Need.NONE
        return way & (Need.MORE | Need.OTHERS | Need.AGREEMENT) | Need.KEPT | admission
    if way & Need.FOREIGN and not way & Need.KEPT:
        return Need.FOREIGN
    return way & ~Need.FEWER
