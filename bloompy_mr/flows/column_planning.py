"""Decides which rules of a job can run "by columns", that is, on pyarrow arrays.

The other rules run "by rows", in generated Python. For each of them, this module reports why it cannot run by columns.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.kept_state import changed_variables, state_in
from bloompy.base.user_code.walk import QUICK_ITEMS
from bloompy.engine.names.references import add_rule, named_by_expressions, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy.engine.split_evaluation import JoinInputs
from bloompy.language.ir.nodes import Expression, Rule
from bloompy.schema import PlainRow
from bloompy_mr.credentials import FsSecret
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.records.order_preserving_shuffle import ColumnCopyEmission, RecordEmission
from bloompy_mr.flows.shuffle import DistinctEmission, GroupEmission, RepartitionEmission
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import task_context

if TYPE_CHECKING:
    from bloompy_mr.flows.columns.joins.join_tables import JoinTable, LargeInput
    from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan
    from bloompy_mr.flows.work import JobRule, LargeJoinInput, MapInput, RuleWork

NO_PYARROW = "pyarrow is not installed (pip install 'bloompy[parquet]')"
COUNTS = "calls a function that increments a counter"
"""The counts are right only if the function is called for each row."""

type PlanOrReason = ColumnPlan | str
"""The columnar plan of a rule, or the reason why the rule must run by rows."""
type Partners = Callable[[str], JoinTable | LargeInput]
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
    if find_spec("pyarrow") is None:
        return dict.fromkeys(range(len(work.rules)), NO_PYARROW)
    from bloompy_mr.flows.columns.files.reader_dispatch import kinds_of
    from bloompy_mr.flows.columns.joins.join_tables import JoinTable, LargeInput, RowTable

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

    plans = dict[int, PlanOrReason]()
    for map_input in work.inputs:
        kinds = kinds_of(map_input.reader, partial(sample_rows, map_input))
        plans |= {number: _plan_rule(work, number, kinds, environment, partner(work.rules[number])) for number in map_input.rules}
    return plans


def computed_in_python(plans: Mapping[int, PlanOrReason]) -> tuple[str, ...]:
    """Return the source text of each expression that Python computes in these plans, for lack of a kernel."""
    return tuple(dict.fromkeys(text for plan in plans.values() if not isinstance(plan, str) for text in plan.in_python))


def _in_memory(load: LargeJoinInput, kinds: Mapping[int, Any], secret: FsSecret) -> JoinTable:
    """Read files of columns into one table."""
    from bloompy_mr.flows.columns.files.reader_dispatch import tables
    from bloompy_mr.flows.columns.joins.join_tables import JoinTable, whole_column

    pieces = [table for split in load.splits for _, table in tables(load.reader, files_of(split.path, secret), split, kinds, Bad())]
    columns = {i: whole_column(pieces, i, kind) for i, kind in kinds.items()}
    return JoinTable(columns, sum(table.count for table in pieces), load.collection.schema.key_indexes, load.kept_share)


def _may_vary(environment: Environment, scope: str, expression: Expression) -> bool:
    """Return whether each row needs an evaluation of its own. Raises `NotColumnar` if the code counts, or keeps state."""
    from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar

    walk = ImpurityWalk(max_items=QUICK_ITEMS)
    add_rule(walk, scope, named_by_expressions([expression]), environment)
    if any(reached.value is task_context.count for reached in walk.run().reached):
        raise NotColumnar(COUNTS)
    if state := state_in(walk):
        raise NotColumnar(f"calls a function that keeps state in {state}")
    return walk.may_vary()


def has_effects(rules: Sequence[Rule], environment: Environment) -> bool:
    """Return whether the user could notice how often, in which order, or in which thread some rules call their functions."""
    walk = ImpurityWalk(max_items=QUICK_ITEMS)
    for rule in rules:
        add_rule(walk, rule.scope, named_by_query(rule.query), environment)
    return walk.may_vary() or bool(state_in(walk)) or any(changed_variables(walk))


def _plan_rule(work: RuleWork, number: int, kinds: Mapping[int, Any] | None, environment: Environment, partner: Partners) -> PlanOrReason:
    """Return the columnar plan of one rule, or the reason why it has none. `kinds` is None if the input has no columnar reader."""
    from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar
    from bloompy_mr.flows.columns.plans.rule_planner import ColumnPlanContext, plan_of

    job_rule = work.rules[number]
    if kinds is None:
        return "reads another format than CSV, JSON lines, lines and Parquet"
    emission = work.emissions[job_rule.emission]
    if type(emission) not in (GroupEmission, DistinctEmission, RecordEmission, ColumnCopyEmission) or emission.collection.schema.lattices:
        return "joins large inputs" if type(emission) is RepartitionEmission else "changes a large table, or fills a lattice"
    if any(load.aligned for load in work.loads):
        return "joins large inputs"
    scope = global_lookup(environment, job_rule.rule.scope)
    may_vary = partial(_may_vary, environment, job_rule.rule.scope)
    schemas = {collection.name: collection.schema for collection in job_rule.collections}
    context = ColumnPlanContext(kinds, environment.parameters, scope, partner, schemas, environment.methods, may_vary)
    try:
        return plan_of(job_rule.rule, job_rule.driver, context)
    except NotColumnar as error:
        return str(error)


def global_lookup(environment: Environment, name: str) -> Callable[[str], Any]:
    """Return a function that looks up a global name for the rules of scope `name`. It raises NotColumnar for unknown names."""
    from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar

    scope = environment.scopes.get(name)

    def value(name: str) -> Any:
        for space in (scope.closure, scope.globals, vars(builtins)) if scope else ():
            if name in space:
                return space[name]
        raise NotColumnar(f"uses {name}")

    return value
