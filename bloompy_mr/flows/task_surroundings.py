"""Finds out how a flow's functions depend on the process that runs them. A job runs them in several other processes."""

from __future__ import annotations

from collections import Counter, deque

from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.kept_state import changed_variables, state_in
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.engine.names.references import add_rule, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy_mr.flows.work import RuleWork

_ACCUMULATORS = (int, float, set, list, deque, Counter)
"""A changing variable of another type, such as a dict or None, is mostly a cache, which changes no result."""


def walk_of(work: RuleWork, environment: Environment) -> ImpurityWalk:
    """Return a walk that begins at the rules of a job."""
    walk = ImpurityWalk(max_items=QUICK_ITEMS)
    for job_rule in work.rules:
        add_rule(walk, job_rule.rule.scope, named_by_query(job_rule.rule.query), environment)
    return walk


def accumulator_in(walk: Walk) -> str:
    """Return the name of a variable in which the functions count or collect from call to call, or "" if there is none."""
    state = state_in(walk)
    return state if any(name == state and type(value) in _ACCUMULATORS for name, value in changed_variables(walk)) else ""
