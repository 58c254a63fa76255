"""Estimates how long the timeouts of a program are, so that faults can outlast them.

`declared_timeouts.py` finds periods, lifetimes and params that end in `_s`. All other timeouts are conditions in rules, which compare a
*measure of time* with a number. A measure is the clock, or a counter that a timer drives. Both the measure and the number may come through
other collections, as the 5 does in `timers.start <= (key, 5)`. So this module follows them from column to column.

The result may have too many lengths, so a text for users must not state as a fact that one of them is a timeout.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from types import FunctionType
from typing import NamedTuple, get_origin

from bloompy.base.human_readable_text import counted
from bloompy.base.user_code.bytecode import literals_of
from bloompy.engine.rows.tick_types import Environment
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import parts, walk
from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.nemesis.declared_timeouts import Timeout, declared_timeouts, declared_total_waits_s, environment_of
from bloompy.values.frozen_mappings import FROZENDICTS

FROM_INPUT = "a number in an input"
"""The source of a timeout whose length may come with an input of a model."""

_MAX_NAMED = 3

_GUESSES_S = (5.0, 20.0, 60.0)
"""These stand in for a timeout whose length is not in the program, because it comes with an input."""

_UNITS_PER_SECOND = (1_000_000, 1_000)
"""A condition that has such a factor, or its inverse, measures time in microseconds or milliseconds."""

_COMPARISON = re.compile(r"[<>]|[=!]=")
_ARITHMETIC = re.compile(r"[_\d\s()+*/-]+|_0\.\w+|_0\[_1\]")
"""Matches the templates that call nothing, so they are safe to evaluate."""

_STEP = re.compile(r"_0 [+-] _1")


def timeouts_of(hosts: Iterable[SimHost], input_values: Iterable[object] = ()) -> list[Timeout]:
    """Return the likely timeouts of some nodes, with the shortest first. Of two with the same length, a declared one comes first.

    Args:
        hosts: the nodes.
        input_values: the values in the rows of their inputs, if these are known. If a length comes with an input, each may be it.
    """
    hosts = [host for host in hosts if host.incarnation and not host.stand_in]
    timeouts: list[Timeout] = []
    columns: _Columns = defaultdict(_Origins)
    heads = {rule.head for host in hosts for rule in host.machine.program.rules}
    flows: dict[object, _TimeFlow] = {}  # Nodes of one class with equal numbers in their params need only one.
    for host in hosts:
        environment = environment_of(host)
        if (key := (type(host.program), _numbers_in(environment.parameters.values()), host.main is None)) not in flows:
            flows[key] = _TimeFlow(host.machine.program, environment, columns, heads, declared_total_waits_s(host))
            timeouts += declared_timeouts(host)
    timeouts += _timeouts_in_conditions(list(flows.values()), columns)
    inputs_s = sorted(_numbers_in(input_values))
    guessed = [timeout.changes for timeout in timeouts if not timeout.source]
    timeouts += [Timeout(length_s, FROM_INPUT, changes) for changes in guessed for length_s in inputs_s]
    return sorted(dict.fromkeys(timeouts), key=lambda timeout: timeout.length_s)


def names_of(timeouts: Iterable[Timeout]) -> str:
    """Return a text such as "300 s (the ttl_s of lease)" for the first few lengths. Stand-ins for unknown lengths are left out."""
    by_length: dict[float, Timeout] = {}
    for timeout in timeouts:
        if timeout.source:
            by_length.setdefault(timeout.length_s, timeout)
    names = [str(timeout) for timeout in by_length.values()]
    if len(names) > _MAX_NAMED:
        names[_MAX_NAMED:] = [counted(len(names) - _MAX_NAMED, "longer one")]
    return f"{', '.join(names[:-1])} or {names[-1]}" if len(names) > 1 else "".join(names)


def _timeouts_in_conditions(flows: list[_TimeFlow], columns: _Columns) -> list[Timeout]:
    """Follow all rules until nothing new reaches any column, and return the timeouts of that last round."""
    while True:
        before = dict(columns), [dict(flow.paces_s) for flow in flows]
        timeouts = [timeout for flow in flows for timeout in flow.follow_rules()]
        if before == (columns, [flow.paces_s for flow in flows]):
            return timeouts


def _numbers_in(values: Iterable[object]) -> frozenset[float]:
    """Return the positive numbers among some values."""
    return frozenset(value for value in values if isinstance(value, int | float) and not isinstance(value, bool) and 0 < value < 1e9)


def _in_seconds(numbers: frozenset[float]) -> frozenset[float]:
    """Convert the numbers that a condition compares with the clock. One that would become less than 10 ms is probably in seconds."""
    for units in _UNITS_PER_SECOND:
        if units in numbers or 1 / units in numbers:
            return frozenset(number / units if number >= units / 100 else number for number in numbers)
    return numbers


class _Origins(NamedTuple):
    """What a value is computed from.

    Attributes:
        numbers: the constants.
        steps_s: for each counter, the seconds between two of its steps.
        has_clock: whether the clock is among the origins.
        has_input: whether a collection that no rule fills is among them.
        factors: the constants by which a counter is multiplied, as in the ballot `round * 1000 + id`. They are no limits for it.
    """

    numbers: frozenset[float] = frozenset()
    steps_s: frozenset[float] = frozenset()
    has_clock: bool = False
    has_input: bool = False
    factors: frozenset[float] = frozenset()


_NO_ORIGINS = _Origins()

type _Columns = defaultdict[tuple[str, int], _Origins]
"""The origins of each column, by collection and position. All nodes share them, because a deadline may come in a message."""


def _merged(origins: Iterable[_Origins]) -> _Origins:
    distinct = set(origins) - {_NO_ORIGINS}
    if len(distinct) <= 1:  # Most values have nothing to merge.
        return next(iter(distinct), _NO_ORIGINS)
    numbers, steps_s, have_clock, have_input, factors = zip(*distinct, strict=True)
    return _Origins(frozenset().union(*numbers), frozenset().union(*steps_s), any(have_clock), any(have_input), frozenset().union(*factors))


class _TimeFlow:
    """Follows constants, the clock and counters through the rules of one node.

    Args:
        program, environment: the node's rules, and the values that they read.
        columns: the origins so far, which all nodes share.
        heads: the collections that any node fills.
        totals_s: the result of `declared_total_waits_s`.
    """

    def __init__(
        self, program: nodes.Program, environment: Environment, columns: _Columns, heads: set[str], totals_s: dict[tuple[str, str], float]
    ) -> None:
        self._totals_s = totals_s
        self._program = program
        self._environment = environment
        self._rules = [(rule, *_clauses_and_tests(rule)) for rule in program.rules if rule.kind != "invariant" and not is_served(rule)]
        self._columns = columns
        self.paces_s: defaultdict[str, frozenset[float]] = defaultdict(frozenset)  # How often time puts a row into each collection.
        self._variables: dict[str, _Origins] = {}  # Those of the rule that is being read.
        self._tuples = {  # The columns that are declared as tuples.
            (collection.name, position)
            for collection in program.collections
            for position, column in enumerate(collection.schema.columns)
            if (get_origin(column.type) or column.type) is tuple
        }
        for collection in program.collections:
            name = collection.name
            self.paces_s[name] = _numbers_in([collection.period])
            for position, column in enumerate(collection.schema.names):
                if collection.kind == "periodic":
                    measure = _Origins(has_clock=True) if column == "time" else _Origins(steps_s=self.paces_s[name])
                    self._columns[name, position] = _merged([self._columns[name, position], measure])
                elif name not in heads:
                    self._columns[name, position] = _Origins(has_input=True)

    def follow_rules(self) -> list[Timeout]:
        """Follow each rule once, and return the timeouts that are known so far."""
        return [timeout for rule, clauses, tests in self._rules for timeout in self._follow(rule, clauses, tests)]

    def _follow(self, rule: nodes.Rule, clauses: list[nodes.Clause], tests: list[nodes.Expression]) -> list[Timeout]:
        """Pass on what a rule reads to the columns that it fills. Return the timeouts in its conditions."""
        self._bind(clauses, rule)
        waits_s: set[float] = set()
        guesses_s: set[float] = set()
        counted_s: set[float] = set()
        for test in tests:
            origins = self._origins(test, rule)
            if origins.has_clock and origins.numbers:
                waits_s |= _in_seconds(origins.numbers)
            elif origins.has_clock and origins.has_input and self._reads_clock(test):
                guesses_s.update(_GUESSES_S)
            if not origins.has_clock:  # A number that is compared with the clock is a time, even if a counter went into it.
                counted_s |= {round(count * step_s, 6) for count in origins.numbers - origins.factors for step_s in origins.steps_s}
        if rule.operator != "<-":
            self._fill_head(rule, [clause.collection for clause in clauses if isinstance(clause, nodes.Scan)], waits_s | guesses_s)
        total_s = self._totals_s.get((rule.module, rule.label.partition(".")[0]))
        if total_s is not None and (waits_s or counted_s):
            source = f"all attempts of {rule.module or rule.label.partition('.')[0]}"
            return [Timeout(total_s, source, frozenset([rule.head]))] if total_s else []
        sources = dict.fromkeys(guesses_s, "") | dict.fromkeys(waits_s | counted_s, f"a condition in {rule.label}")
        return [Timeout(length_s, source, frozenset([rule.head])) for length_s, source in sorted(sources.items())]

    def _bind(self, clauses: Iterable[nodes.Clause], rule: nodes.Rule) -> None:
        """Note the origins of the variables that are not whole rows."""
        self._variables = {}
        for clause in clauses:
            if isinstance(clause, nodes.Scan) and isinstance(clause.target, tuple):
                self._variables |= {str(name): self._columns[clause.collection, position] for position, name in enumerate(clause.target)}
            elif isinstance(clause, nodes.Iterate):
                self._variables[str(clause.target)] = self._origins(clause.source, rule)

    def _fill_head(self, rule: nodes.Rule, scanned: list[str], waits_s: set[float]) -> None:
        """Add to the origins of a rule's columns. If time drives the rule, a column to which it adds something is a counter."""
        events = [name for name in scanned if self._program.by_name[name].kind not in ("table", "channel")]
        paces_s = frozenset(waits_s).union(*(self.paces_s[name] for name in events))
        self.paces_s[rule.head] |= paces_s
        for position, value in enumerate(rule.query.head):
            origins = [self._columns[rule.head, position], self._origins(value, rule)]
            if isinstance(value, nodes.Aggregate) and value.function == "count":
                origins += [_Origins(steps_s=self.paces_s[name]) for name in scanned if self._has_time_column(name)]
            elif not origins[-1].has_clock:
                origins += [_Origins(steps_s=frozenset(pace_s / step for pace_s in paces_s)) for step in self._steps(value, rule)]
            merged = _merged(origins)
            # A log has terms, which a timer drives. Yet a condition on the log, such as a limit of its length, is no timeout.
            self._columns[rule.head, position] = merged._replace(steps_s=frozenset()) if (rule.head, position) in self._tuples else merged

    def _steps(self, value: nodes.Expression, rule: nodes.Rule) -> Iterator[float]:
        """Yield the constants that an expression adds or subtracts."""
        for node in walk(value):
            if isinstance(node, nodes.Python) and _STEP.fullmatch(node.template):
                yield from _numbers_in(self._constant(part, rule) for part in node.parts)

    def _has_time_column(self, collection: str) -> bool:
        return any(origins.has_clock or origins.steps_s for (name, _), origins in self._columns.items() if name == collection)

    def _reads_clock(self, test: nodes.Expression) -> bool:
        """Return whether a condition reads the present time. Comparing two stored times is not a timeout."""
        collections = self._program.by_name
        return any(
            node == nodes.TickValue("now") or (isinstance(node, nodes.Field) and collections[node.row.collection].kind == "periodic")
            for node in walk(test)
        )

    def _origins(self, value: nodes.Expression, rule: nodes.Rule) -> _Origins:
        constant = self._constant(value, rule)
        if constant is not None:
            return _Origins(_numbers_in(self._contents(constant, rule)))
        match value:
            case nodes.TickValue("now"):
                return _Origins(has_clock=True)
            case nodes.Field(row, _, position):
                return self._columns[row.collection, position]
            case nodes.Variable(name):
                return self._variables.get(name, _NO_ORIGINS)
            case nodes.Python("_0 * _1", operands):
                product = _merged(self._origins(operand, rule) for operand in operands)
                constants = _numbers_in(self._constant(operand, rule) for operand in operands)
                return product._replace(factors=product.factors | constants) if product.steps_s else product
            case nodes.Python() | nodes.Aggregate():
                return _merged(self._origins(part, rule) for part in parts(value))
        return _NO_ORIGINS

    def _constant(self, value: nodes.Expression, rule: nodes.Rule) -> object:
        """Return the value of an expression such as `3 * self.period`, or None if it depends on rows or calls a function."""
        environment = self._environment
        match value:
            case nodes.Const(constant):
                return constant
            case nodes.Parameter(name):
                return environment.parameters.get(name)
            case nodes.Method(name):
                return environment.methods.get(name)
            case nodes.Global(name) if (scope := environment.scopes.get(rule.scope)) is not None:
                return scope.value_of(name)
            case nodes.Python(template, operands) if _ARITHMETIC.fullmatch(template) and not _is_call(value):
                known = {f"_{position}": self._constant(operand, rule) for position, operand in enumerate(operands)}
                try:
                    # The template is from the program's own rule, and calls nothing.
                    return None if any(operand is None for operand in known.values()) else eval(template, known)
                except Exception:  # The rule reports this error itself, if it ever gets so far.
                    return None
        return None

    def _contents(self, constant: object, rule: nodes.Rule) -> Iterable[object]:
        """Return the values that a constant stands for. For a function, these are the literals, globals and params that it names."""
        function = getattr(constant, "__func__", constant)
        if isinstance(function, FunctionType):
            code = function.__code__
            prefix = f"{rule.module}." if rule.module else ""
            named = [self._environment.parameters.get(prefix + name, function.__globals__.get(name)) for name in code.co_names]
            return [*literals_of(code), *(function.__defaults__ or ()), *named]
        if isinstance(constant, dict):
            return constant.values()
        if isinstance(constant, FROZENDICTS):
            return constant.values()
        return constant if isinstance(constant, tuple | list) else [constant]


def _clauses_and_tests(rule: nodes.Rule) -> tuple[list[nodes.Clause], list[nodes.Expression]]:
    """Return the clauses of a rule and of its subqueries, and the expressions that may compare two values."""
    inner = list(expressions(rule.query))
    clauses = [*rule.query.body, *(clause for node in inner if isinstance(node, nodes.Exists) for clause in node.body)]
    tests = [clause.test for clause in clauses if isinstance(clause, nodes.Condition) and _is_call(clause.test)]
    tests += [node for node in inner if isinstance(node, nodes.Python) and _COMPARISON.search(node.template)]
    return clauses, tests


def _is_call(value: nodes.Expression) -> bool:
    """Return whether an expression has a call. A helper may hide a comparison."""
    return any(isinstance(node, nodes.Python) and re.search(r"[\w)]\(", node.template) for node in walk(value))
