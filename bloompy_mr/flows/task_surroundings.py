"""Finds out how a flow's functions depend on the process that runs them. A job runs them in several other processes."""

from __future__ import annotations

from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.walk import QUICK_ITEMS
from bloompy.engine.names.references import add_rule, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy_mr.flows.work import RuleWork


def walk_of(work: RuleWork, environment: Environment) -> ImpurityWalk:
    """Return a walk that begins at the rules of a job."""
    walk = ImpurityWalk(max_items=QUICK_ITEMS)
    for job_rule in work.rules:
        add_rule(walk, job_rule.rule.scope, named_by_query(job_rule.rule.query), environment)
    return walk
