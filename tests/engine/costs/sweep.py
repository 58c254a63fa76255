"""Measures how the work of a change grows with the size of the tables, for one form of query in one kind of statement.

Ideally, the work grows as the change does, where the *change* consists of the input rows and the rows of the query's result that are
inserted or deleted. The naive evaluator computes that result, so the ideal doesn't depend on the engine under test.
"""

import math
from contextlib import ExitStack
from functools import cache, lru_cache
from unittest.mock import patch

from attrs import frozen

from tests.engine.costs.changes import SHAPES, TABLES, Change, Shape, State, changes
from tests.engine.costs.forms import Form
from tests.engine.costs.statements import VIEW, Statement, program_of
from tests.engine.costs.work import FACTOR, Work, degree_of_growth, least, work_of

SMALL = 24
LARGE = FACTOR * SMALL

_NAIVE_SIZES = (SMALL // 2, SMALL)
"""The naive evaluator is too slow for `LARGE`. Because it yields exact numbers of rows, these sizes suffice to tell how they grow."""

_THRESHOLDS = {
    "bloompy.engine.incremental.evaluator.WARM": 1,
    "bloompy.engine.views.aggregation.SMALL": 4,
    "bloompy.engine.views.flipped_keys.MANY": 4,
    "bloompy.engine.rule_codegen.resumed_scans.FEW": 4,
    "bloompy.engine.rows.deadlines.SMALL": 4,
    "bloompy.engine.rows.sorted_partition.SIZE": 16,
    # Python sees nothing of the work in numpy, and whether the engine uses it depends on what other tests have imported.
    "bloompy.engine.views.numpy_threshold.MIN_ROWS": math.inf,
    "bloompy.engine.views.numpy_threshold.MIN_ROWS_TO_IMPORT": math.inf,
}
"""These values make the engine treat the tables at both sizes as it treats large ones in a long run."""


@frozen
class Measurement:
    """The work of one change at both sizes.

    Attributes:
        change: the change at the large size.
        ideal: the degree of growth of the changed rows, counting both inputs and results: 0 if constant, 1 if linear, and so on.
        result: the degree of growth of the query's whole result, before or after the change.
        is_bulk: whether the number of changed input rows grows with the size.
    """

    form: Form
    statement: Statement
    shape: Shape
    change: Change
    small: Work
    large: Work
    ideal: int
    result: int
    is_bulk: bool

    @property
    def degree(self):
        return degree_of_growth(self.small, self.large)

    def __str__(self):
        return (
            f"{self.form.name} | {self.statement.name} | {self.shape.name} | {self.change.name}: "
            f"grows as n^{self.degree}, ideally as n^{self.ideal}; "
            f"{self.small.lines} -> {self.large.lines} lines, {self.small.bytes} -> {self.large.bytes} bytes"
        )


class Instance:
    """A running program that can be moved from one state to another."""

    def __init__(self, program_class, statement):
        self.program = program_class()
        self.program.seed.insert(*range(LARGE))
        self._statement = statement
        self._state = State()

    def go_to(self, state):
        if state != self._state:
            self._stage(state)
            self._run()

    def work_of(self, change, with_bytes):
        if change.approach:
            self.go_to(change.approach)
        self.go_to(change.before)
        self._stage(change.after)
        return work_of(self._run, with_bytes)

    def _stage(self, state):
        """Stage the inserts and deletes that lead to a state. If `a` is an input, its new rows are the requests of the next tick."""
        if self._statement.a_is_input:
            self.program.tick(now=1.0)  # drops the last requests, which belongs to their own cost
        for table in TABLES:
            old = getattr(self._state, table)
            new = getattr(state, table)
            if old - new and not (table == "a" and self._statement.a_is_input):
                getattr(self.program, table).delete(*sorted(old - new))
            if new - old:
                getattr(self.program, table).insert(*sorted(new - old))
        self._state = state

    def _run(self):
        self.program.tick(now=1.0)
        if self._statement.is_deferred:
            self.program.tick(now=1.0)


def measure(form, statement):
    """Yield a measurement for each shape of the tables and each change that applies to this program."""
    with ExitStack() as stack:
        for constant, value in _THRESHOLDS.items():
            stack.enter_context(patch(constant, value))
        program_class = program_of(form, statement)
        for shape in SHAPES:
            yield from _measure_shape(program_class, form, statement, shape)


def _measure_shape(program_class, form, statement, shape):
    instances = [Instance(program_class, statement), Instance(program_class, statement)]
    tables = {"a", "other"} | {table for table in "bc" if f"self.{table}" in form.text}
    if statement.out.startswith("table"):
        tables.add("out")
    for at_both_sizes in zip(changes(shape, SMALL), changes(shape, LARGE), strict=True):
        small_change, change = at_both_sizes
        if not change.tables & tables:
            continue
        ideal, result = _naive_degrees(form, shape)[change.name]
        small, large = _repeat(list(zip(instances, at_both_sizes, strict=True)), ideal)
        if statement is VIEW:
            rows = instances[0].program.out.rows()
            assert rows == _naive_result(form, small_change.after), f"{form.name}: wrong rows after the change {change.name!r}"
        yield Measurement(form, statement, shape, change, small, large, ideal, result, is_bulk=change.size > small_change.size)


def _repeat(runs, ideal):
    """Return the work of a change at each size, given a pair of the instance and the change for each."""
    # A first, uncounted run compiles the rules and builds the indexes that this change needs.
    for instance, change in runs:
        instance.go_to(change.before)
        instance.go_to(change.after)
    # In a change of many rows, the bytes of the rows themselves would drown those of any copies.
    with_bytes = ideal == 0
    works = [instance.work_of(change, with_bytes) for instance, change in runs]
    # If only the bytes have grown, a dict may have been resized, which doesn't happen every time.
    for _ in range(3):
        if degree_of_growth(*works) > degree_of_growth(*(work._replace(bytes=0) for work in works)):
            works = [least(work, instance.work_of(change, with_bytes)) for work, (instance, change) in zip(works, runs, strict=True)]
    return works


@cache
def _naive_degrees(form, shape):
    """Return the degrees of growth of the changed rows and of the whole result, by the name of the change."""
    degrees = {}
    for small, large in zip(*(changes(shape, size) for size in _NAIVE_SIZES), strict=True):
        results = [(_naive_result(form, change.before), _naive_result(form, change.after)) for change in (small, large)]
        changed_inputs = _degree_of_doubling(small.size, large.size)
        changed_results = _degree_of_doubling(*(len(before ^ after) for before, after in results))
        all_results = _degree_of_doubling(*(len(before | after) for before, after in results))
        degrees[small.name] = max(changed_inputs, changed_results), all_results
    return degrees


def _degree_of_doubling(small, large):
    return max(0, round(math.log2(max(large, 1) / max(small, 1))))


# These caches need to hold only the form that is being measured.
@lru_cache(maxsize=1)
def _view_class(form):
    return program_of(form, VIEW)


@lru_cache(maxsize=200)
def _naive_result(form, state):
    program = _view_class(form)(evaluator="naive")
    for table in "abc":
        getattr(program, table).insert(*getattr(state, table))
    program.tick(now=1.0)
    return program.out.rows()
