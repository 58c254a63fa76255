"""Decides which rules of a job can run "by columns", that is, on pyarrow arrays.

The other rules run "by rows", in generated Python. For each of them, this module reports why it cannot run by columns.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from bloompy.engine.rows.tick_types import Environment
from bloompy.engine.split_evaluation import JoinInputs
from bloompy.ir.nodes import Global, Rule
from bloompy.ir.rewrite import rebuild
from bloompy.lang import support_functions
from bloompy.schema import PlainRow
from bloompy.user_code.impure_calls import may_draw
from bloompy_mr.credentials import FsSecret
from bloompy_mr.flows.columns.return_types import declared_return_type, is_python_function
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.records.order_preserving_shuffle import ColumnCopyEmission, RecordEmission
from bloompy_mr.flows.shuffle import DistinctEmission, GroupEmission, RepartitionEmission
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.io.splits import Split

if TYPE_CHECKING:
    from bloompy_mr.flows.columns.join_tables import JoinTable, LargeInput
    from bloompy_mr.flows.columns.rule_plans import ColumnPlan
    from bloompy_mr.flows.work import JobRule, LargeJoinInput, MapInput, RuleWork

NO_PYARROW = "pyarrow is not installed (pip install 'bloompy[parquet]')"

T = TypeVar("T")
PlanOrReason: TypeAlias = "ColumnPlan | str"
"""The columnar plan of a rule, or the reason why the rule must run by rows."""
Partners: TypeAlias = "Callable[[str], JoinTable | LargeInput]"
"""A function that returns the collection with a given name, for a rule to join with."""


def first_rows(driving: MapInput, files: TaskFileSystem, split: Split) -> Sequence[PlainRow]:
    """Return the first batch of rows of a split, with all columns. The batch is empty if the split has no rows."""
    return next((rows.rows for rows in driving.reader.read(files, split, frozenset(range(driving.width)), Bad())), [])


def _first_large_rows(load: LargeJoinInput, secret: FsSecret) -> Sequence[PlainRow]:
    """Return the first batch of rows of a large join input's longest split."""
    split = max(load.splits, key=lambda split: split.length)
    wanted = frozenset(range(load.collection.schema.width))
    return next((rows.rows for rows in load.reader.read(files_of(split.path, secret), split, wanted, Bad())), [])


def plan_columns(
    work: RuleWork, environment: Environment, loaded: JoinInputs, sample_rows: Callable[[MapInput], Sequence[PlainRow]], secret: FsSecret
) -> Mapping[int, PlanOrReason]:
    """Plan each rule of a job. The result maps the number of each rule to its columnar plan, or to the reason why it has none.

    Args:
        environment: provides the functions and params that the rules use.
        loaded: the rows that the rules join with.
        sample_rows: returns a few rows of an input, from which column types can be inferred.
        secret: the secret for access to the file systems.
    """
    called = {number: row_wise_call(job_rule.rule, environment) for number, job_rule in enumerate(work.rules)}
    by_rows = {number: f"calls {function}" for number, function in called.items() if function}
    if find_spec("pyarrow") is None:
        return dict.fromkeys(range(len(work.rules)), NO_PYARROW) | by_rows
    # Return before importing pyarrow, because many tasks take less time than that import.
    if len(by_rows) == len(work.rules):
        return by_rows
    from bloompy_mr.flows.columns.files.reader_dispatch import kinds_of
    from bloompy_mr.flows.columns.join_tables import JoinTable, LargeInput, RowTable

    partners = dict[str, JoinTable | LargeInput]()
    for load in work.large_loads:
        name = load.collection.name
        large_kinds = kinds_of(load.reader, partial(_first_large_rows, load, secret)) or {}
        partners[name] = (
            _in_memory(load, large_kinds, secret) if load.fits else LargeInput(name, large_kinds, load.collection.schema.key_indexes)
        )

    def partner(rule: JobRule) -> Partners:
        """Return a function that gives a collection to join with. Each table is built once, and all rules share it."""

        def of(name: str) -> JoinTable | LargeInput:
            if name not in partners:
                collection = next(candidate for candidate in rule.collections if candidate.name == name)
                partners[name] = RowTable(list(loaded.relation(collection).rows.values()), collection.schema.key_indexes)
            return partners[name]

        return of

    plans = dict[int, PlanOrReason](by_rows)
    for map_input in work.inputs:
        kinds = kinds_of(map_input.reader, partial(sample_rows, map_input))
        candidates = [number for number in map_input.rules if number not in by_rows]
        plans |= {number: _plan_rule(work, number, kinds, environment, partner(work.rules[number])) for number in candidates}
    return plans


def _in_memory(load: LargeJoinInput, kinds: Mapping[int, Any], secret: FsSecret) -> JoinTable:
    """Read files of columns into one table."""
    from bloompy_mr.flows.columns.array_conversion import concatenated, from_python
    from bloompy_mr.flows.columns.files.reader_dispatch import tables
    from bloompy_mr.flows.columns.join_tables import JoinTable

    pieces = [table for split in load.splits for _, table in tables(load.reader, files_of(split.path, secret), split, kinds, Bad())]
    columns = {i: concatenated([table.stored(i) for table in pieces] or [from_python([], kind)], may_mix=True) for i, kind in kinds.items()}
    return JoinTable(columns, sum(table.count for table in pieces), load.collection.schema.key_indexes, load.kept_share)


def _obstacle(function: Any) -> str:
    """Return why `function` must be called for each row, or "" if one call for each distinct value is enough."""
    if not declared_return_type(function):
        return "which is not declared to return a str, int, float or bool"
    return "which draws at random" if may_draw(function) else ""


def row_wise_call(rule: Rule, environment: Environment) -> str:
    """Describe the first user function in `rule` that must be called for each row, with the reason. Return "" if there is none."""
    functions = dict[str, None]()
    scope = environment.scopes.get(rule.scope)

    def look(node: T) -> T:
        if scope and isinstance(node, Global):
            function = scope.closure.get(node.name, scope.globals.get(node.name))
            # The compiler adds calls of its support functions. The user has not written them, and cannot change them.
            if is_python_function(function) and function.__module__ != support_functions.__name__ and (why := _obstacle(function)):
                functions[f"{node.name}(), {why}"] = None
        return node

    rebuild(rule.query, look)
    return next(iter(functions), "")


def _plan_rule(work: RuleWork, number: int, kinds: Mapping[int, Any] | None, environment: Environment, partner: Partners) -> PlanOrReason:
    """Return the columnar plan of one rule, or the reason why it has none. `kinds` is None if the input has no columnar reader."""
    from bloompy_mr.flows.columns.expressions import NotColumnar
    from bloompy_mr.flows.columns.rule_planner import ColumnPlanContext, plan_of

    job_rule = work.rules[number]
    if kinds is None:
        return "reads another format than CSV, JSON lines, lines and Parquet"
    emission = work.emissions[job_rule.emission]
    if type(emission) not in (GroupEmission, DistinctEmission, RecordEmission, ColumnCopyEmission) or emission.collection.schema.lattices:
        return "joins large inputs" if type(emission) is RepartitionEmission else "changes a large table, or fills a lattice"
    if any(load.aligned for load in work.loads):
        return "joins large inputs"
    scope = global_lookup(environment, job_rule.rule.scope)
    try:
        return plan_of(job_rule.rule, job_rule.driver, ColumnPlanContext(kinds, environment.parameters, scope, partner))
    except NotColumnar as error:
        return str(error)


def global_lookup(environment: Environment, name: str) -> Callable[[str], Any]:
    """Return a function that looks up a global name for the rules of scope `name`. It raises NotColumnar for unknown names."""
    from bloompy_mr.flows.columns.expressions import NotColumnar

    scope = environment.scopes.get(name)

    def value(name: str) -> Any:
        for space in (scope.closure, scope.globals, vars(builtins)) if scope else ():
            if name in space:
                return space[name]
        raise NotColumnar(f"uses {name}")

    return value
