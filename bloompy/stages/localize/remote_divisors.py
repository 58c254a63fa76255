"""Refuses a global rule that divides by a count or sum that needs other nodes. It is 0 until they answer, so its first tick fails."""

from __future__ import annotations

from collections.abc import Collection

from bloompy.errors import MisleadingRule
from bloompy.errors.base import raise_all
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.lookup_key_expressions import parts_of
from bloompy.language.ir.nodes import Const, Exists, Expression, Field, Get, Member, Program, Python
from bloompy.language.ir.program import plain_name
from bloompy.stages.localize.rule_placement import PlacementPlan


def check_remote_divisors(program: Program, plans: Collection[PlacementPlan]) -> None:
    """Raise MisleadingRule for such a divisor, unless its rule has a test that may protect the division."""
    gathered = {plan.rule.head for plan in plans if plan.crosses}
    errors = []
    for plan in plans:
        nodes = [*expressions(plan.rule.query)]
        if any(isinstance(node, Exists | Member) for node in nodes):
            continue
        divisors = [divisor for divisor in map(_divisor_that_begins_at_zero, nodes) if divisor is not None]
        other_reads = {_text(node) for node in nodes if isinstance(node, Get) and not any(node is divisor for divisor in divisors)}
        for divisor in divisors:
            is_remote = id(divisor) in plan.remote or divisor.collection in gathered
            if is_remote and program.by_name[divisor.collection].form and _text(divisor) not in other_reads:
                message = f"{_text(divisor)} is 0 until other nodes have answered, and this rule divides by it"
                errors.append(MisleadingRule(message, plan.rule.span, hint="check that it is not 0 before dividing"))
    raise_all(errors)


def _divisor_that_begins_at_zero(expression: Expression) -> Get | None:
    match expression:
        case Python("_0 % _1", (Const(str()), _)):
            return None  # This formats a text.
        case Python("_0 / _1" | "_0 // _1" | "_0 % _1", (_, Field(Get(default=default) as divisor))):
            return divisor if Const(0) in (parts_of(default) or ())[-1:] else None
    return None


def _text(subquery: Get) -> str:
    """Return the source text of a subquery. Each further use of the same text has a prime in its name."""
    return plain_name(subquery.collection).rstrip("'")
