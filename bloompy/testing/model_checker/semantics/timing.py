"""Converts the durations of a timed model to whole steps of time, and finds out which rules read the time.

In a model with `until_s`, all clocks advance in equal steps. Every period, lifetime and bound is a whole number of these steps,
so states hold only integers. This is discrete time, as in Henzinger, Manna and Pnueli, "What good are digital clocks?", 1992.
"""

from __future__ import annotations

import math
from fractions import Fraction

from attrs import frozen

from bloompy.engine.machine import Machine
from bloompy.engine.soft_row_expiry import lifetime_of
from bloompy.errors import UsageError
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.transient_collections import reads
from bloompy.language.ir.nodes import Exists, Field, Get, Lookup, Member, Program, RowVariable, Scan
from bloompy.program import machine_of
from bloompy.testing.model_checker.description.deadlines import WAITERS, soft_tables
from bloompy.testing.model_checker.description.model import ModelDescription

MAX_TIME_STEPS = 100_000
"""The most steps of time that a model may have before `until_s`."""

MAX_DELAY_STEPS = 1_000
"""The most steps of time that `delay_s` may have. Each state keeps the messages of each age apart."""

_MAX_DENOMINATOR = 1_000_000
"""Durations are rounded to a fraction with at most this denominator, so that 0.1 + 0.2 counts as 3/10."""

# The row of a timer has two columns: the number of the firing, and its time.
NUMBER_COLUMN = 0
TIME_COLUMN = 1


@frozen
class Timing:
    """The durations of a timed model.

    Attributes:
        step_s: the length of one step of time, in seconds.
        until: the number of steps at which clocks stop, or None if they never stop.
        skew: by how many steps one clock may be ahead of another, or None for any number.
        delay: for how many steps a message may be in flight, or None for any number.
    """

    step_s: Fraction
    until: int | None
    skew: int | None
    delay: int | None

    def seconds(self, steps: int) -> float:
        """Convert a number of steps to seconds."""
        return steps * self.step_s.numerator / self.step_s.denominator

    def nearest_steps(self, seconds: float) -> int:
        """Convert seconds to the nearest number of steps. Use this for a duration that the step divides."""
        return round(seconds * self.step_s.denominator / self.step_s.numerator)

    def divides(self, seconds: float) -> bool:
        """Return whether a duration is a whole number of steps."""
        return not _exact(seconds) % self.step_s

    def steps_within(self, seconds: float) -> int:
        """Return how many whole steps fit into a duration."""
        return _exact(seconds) // self.step_s


def timing_of(model: ModelDescription) -> Timing | None:
    """Return the durations of a model in steps, or None if no time passes in the model.

    Raises:
        UsageError: no step of time fits the periods, lifetimes and bounds of the model.
    """
    if model.until_s is None:
        return None
    durations_s = {"skew_s": model.skew_s or 0.0, "delay_s": model.delay_s or 0.0}
    for member in model.members:
        machine = machine_of(member.make())
        durations_s |= {f"the period of {member.address}.{name}": seconds for name, seconds in machine.timetable.periods().items()}
        durations_s |= {f"the ttl_s of {member.address}.{name}": seconds for name, seconds in lifetimes_s(machine).items()}
    step_s = _common_step_s({name: _exact(seconds) for name, seconds in durations_s.items() if 0 < seconds < math.inf}, model.step_s)

    def steps(seconds: float | None) -> int | None:
        return None if seconds is None or seconds == math.inf else _exact(seconds) // step_s

    until = steps(model.until_s)
    if until == 0:
        message = f"until_s={model.until_s:g} is less than one step of time, which is {float(step_s):g} s"
        raise UsageError(message, hint="raise until_s, or give a shorter step_s")
    if until is not None and until > MAX_TIME_STEPS:
        message = f"until_s={model.until_s:g} takes {until:,} steps of {float(step_s):g} s, and the limit is {MAX_TIME_STEPS:,}"
        raise UsageError(message, hint="lower until_s, or choose periods, lifetimes and bounds that are multiples of a longer step")
    delay = steps(model.delay_s)
    if delay is not None and delay > MAX_DELAY_STEPS:
        message = f"delay_s={model.delay_s:g} takes {delay:,} steps of {float(step_s):g} s, and the limit is {MAX_DELAY_STEPS:,}"
        raise UsageError(message, hint="choose periods, lifetimes and bounds that are multiples of a longer step")
    return Timing(step_s, until, steps(model.skew_s), delay)


def _common_step_s(durations_s: dict[str, Fraction], wanted_s: float | None) -> Fraction:
    """Return a step that divides all durations: `wanted_s` if it is given, and otherwise the longest such step.

    The keys of `durations_s` name the durations for error messages.
    """
    if wanted_s is None:
        if not durations_s:
            raise UsageError("no timer or soft table shows in which steps time should pass", hint="give step_s, as in step_s=1")
        numerator = math.gcd(*(duration.numerator for duration in durations_s.values()))
        return Fraction(numerator, math.lcm(*(duration.denominator for duration in durations_s.values())))
    step_s = _exact(wanted_s)
    for name, duration_s in durations_s.items():
        if duration_s % step_s:
            message = f"{name} is {float(duration_s):g} s, which is not a multiple of step_s={wanted_s:g}"
            raise UsageError(message, hint="leave out step_s, and the model chooses a step that fits")
    return step_s


def _exact(seconds: float) -> Fraction:
    """Return a duration as a fraction. A duration above 0 never becomes 0."""
    return Fraction(seconds).limit_denominator(_MAX_DENOMINATOR) or Fraction(seconds)


def lifetimes_s(machine: Machine) -> dict[str, float]:
    """Return the `ttl_s` of each table whose rows expire, by the name of the table."""
    parameters = machine.environment.parameters
    lifetimes = {table.name: lifetime_of(table, parameters) for table in soft_tables(machine.program)}
    return {name: seconds for name, seconds in lifetimes.items() if seconds < math.inf}


def reads_clock(machine: Machine) -> bool:
    """Return whether a rule of a node reads `self.now`, or the time of a timer."""
    # The order of waiting calls depends on the times in their ids.
    program = machine.program if WAITERS in machine.program.by_name else machine.program.without_serving
    return reads(program, "now") or any(TIME_COLUMN in timer_columns(machine.program, timer) for timer in machine.timetable.periods())


def timer_columns(program: Program, timer: str) -> set[int]:
    """Return the columns of a timer that the rules read. The set is empty if they only react to the firing itself."""
    columns: set[int] = set()
    for rule in program.rules:
        clauses = list(rule.query.body)
        # Each read of a column, such as `b.no`, contains one use of the row `b`. Any further use of `b` takes the whole row.
        whole_row_uses = 0
        for node in expressions(rule.query):
            match node:
                case Field(RowVariable(_, collection), _, index) if collection == timer:
                    columns.add(index)
                    whole_row_uses -= 1
                case RowVariable(_, collection) if collection == timer:
                    whole_row_uses += 1
                case Member(collection) | Lookup(collection) | Get(collection) if collection == timer:
                    whole_row_uses += 1
                case Exists(body):  # A subquery, such as `any(…)`, has `for` clauses of its own.
                    clauses += body
        if whole_row_uses:
            return {NUMBER_COLUMN, TIME_COLUMN}
        for clause in clauses:
            if isinstance(clause, Scan) and clause.collection == timer and isinstance(clause.target, tuple):  # `for no, time in self.beat`
                columns.update(index for index, name in enumerate(clause.target) if name != "_")
    return columns
