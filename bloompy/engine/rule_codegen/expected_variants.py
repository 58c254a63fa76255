"""Predicts which generated functions of a rule the evaluator will call, so that a node can compile them before it needs them.

A rule is normally compiled on first use, which takes about a millisecond for each function. That is too late for a follower: it needs
more than a hundred new functions at once when its leader dies, and its clients wait meanwhile.

The prediction only affects speed. A function that is missing here is still compiled on first use. That includes the functions
that `views/flipped_keys.py` calls, because most rules never have enough rows to need them.
`tests/paxos/rules/test_failover.py` checks the prediction for the rules of the replicated log.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloompy.engine.planning.rule_lowering import LoweredRule
from bloompy.engine.planning.subquery_delta_joins import SubquerySite
from bloompy.engine.rule_codegen.function_variants import FunctionForm, FunctionVariant
from bloompy.engine.rule_codegen.shared_closure_factories import Workspace
from bloompy.language.ir.nodes import Scan


def expected_variants(rule: LoweredRule, workspace: Workspace) -> Iterator[FunctionVariant]:
    """Yield the functions that a rule without recursion needs."""
    if not rule.standing:
        yield from _for_transient_rule(rule)
        return
    if rule.is_table_size:
        return
    # A view with `small_inputs` is recomputed while these inputs are small. If the tuple is empty, the view is always recomputed.
    if rule.small_inputs is not None:
        yield FunctionVariant(FunctionForm.PASS, rule.driver)
    if rule.small_inputs != ():
        yield from _for_incremental_updates(rule, workspace.sites_of(rule))


def _for_transient_rule(rule: LoweredRule) -> Iterator[FunctionVariant]:
    """Yield the functions that `views/component_update.py` and the tick function call."""
    if not rule.overlays:
        yield FunctionVariant(FunctionForm.PASS, rule.driver)
        return
    if any(not read.scanned and read.collection in rule.overlays for read in rule.references):
        yield FunctionVariant(FunctionForm.PUT)
    for position, clause in enumerate(rule.query.body):
        if isinstance(clause, Scan) and clause.collection in rule.overlays:
            yield FunctionVariant(FunctionForm.PUT, position)


def _for_incremental_updates(rule: LoweredRule, sites: Sequence[SubquerySite]) -> Iterator[FunctionVariant]:
    """Yield the functions that `views/counting.py` and `views/rule_delta.py` call."""
    scans = [position for position, clause in enumerate(rule.query.body) if isinstance(clause, Scan)]
    if rule.aggregates:
        yield FunctionVariant(FunctionForm.FINISH)
    else:
        yield FunctionVariant(FunctionForm.PUT)
    if rule.aggregates or any(site.clauses is None for site in sites):
        yield FunctionVariant(FunctionForm.LIST)

    # A scanned relation has changed, alone or together with others.
    for position in scans:
        if not rule.aggregates:
            yield FunctionVariant(FunctionForm.PUT, position)
        yield FunctionVariant(FunctionForm.LIST, position)
        if len(scans) > 1:
            yield FunctionVariant(FunctionForm.LIST, position, exclusive=True)

    # A relation that an expression reads has changed.
    if sites:
        yield FunctionVariant(FunctionForm.CONTRIBUTE)
        for position in scans:
            yield FunctionVariant(FunctionForm.FIND, position)
    for site in sites:
        if site.clauses is not None:
            yield FunctionVariant(FunctionForm.FIND, len(rule.query.body) + site.driver, inner=site.clauses)
