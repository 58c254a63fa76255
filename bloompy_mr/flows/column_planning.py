"""Decides whether a rule can run "by columns", that is, on pyarrow arrays.

Otherwise the rule runs "by rows", in generated Python, and this module reports why.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.kept_state import changed_variables, state_in
from bloompy.base.user_code.objects import MISSING
from bloompy.base.user_code.walk import QUICK_ITEMS
from bloompy.engine.names.references import add_rule, named_by_expressions, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy.language.ir.nodes import Collection, Expression, Rule, Scan
from bloompy_mr.jobs import task_context

if TYPE_CHECKING:
    from bloompy_mr.flows.columns.joins.join_tables import JoinTable, LargeInput
    from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan

NO_PYARROW = "pyarrow is not installed (pip install 'bloompy[parquet]')"
COUNTS = "calls a function that increments a counter"
"""The counts are right only if the function is called for each row."""

type PlanOrReason = ColumnPlan | str
"""The columnar plan of a rule, or the reason why the rule must run by rows."""
type Partners = Callable[[str], JoinTable | LargeInput]
"""A function that returns the collection with a given name, for a rule to join with."""


def computed_in_python(plans: Mapping[int, PlanOrReason]) -> tuple[str, ...]:
    """Return the source text of each expression that Python computes in these plans, for lack of a kernel."""
    return tuple(dict.fromkeys(text for plan in plans.values() if not isinstance(plan, str) for text in plan.in_python))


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


def plan_rule(
    rule: Rule, driver: Scan, collections: Sequence[Collection], kinds: Mapping[int, Any], environment: Environment, partner: Partners
) -> PlanOrReason:
    """Return the columnar plan of one rule, or the reason why it has none. `kinds` describes the columns that `driver` receives."""
    from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar
    from bloompy_mr.flows.columns.plans.rule_planner import ColumnPlanContext, plan_of

    scope = global_lookup(environment, rule.scope)
    may_vary = partial(_may_vary, environment, rule.scope)
    schemas = {collection.name: collection.schema for collection in collections}
    context = ColumnPlanContext(kinds, environment.parameters, scope, partner, schemas, environment.methods, may_vary)
    try:
        return plan_of(rule, driver, context)
    except NotColumnar as error:
        return str(error)


def global_lookup(environment: Environment, name: str) -> Callable[[str], Any]:
    """Return a function that looks up a global name for the rules of scope `name`. It raises NotColumnar for unknown names."""
    from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar

    scope = environment.scopes.get(name)

    def value(name: str) -> Any:
        if scope and (found := scope.value_of(name, MISSING)) is not MISSING:
            return found
        raise NotColumnar(f"uses {name}")

    return value
