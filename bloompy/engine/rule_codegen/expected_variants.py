"""Predicts which generated functions of a rule the evaluator will call, so that a node can compile them before it needs them.

A rule is normally compiled on first use, which takes about a millisecond for each function. That is too late for a follower: it needs
more than a hundred new functions at once when its leader dies, and its clients wait meanwhile.

The prediction only affects speed. A function that is missing here is still compiled on first use.
`tests/paxos/rules/test_failover.py` checks the prediction for the rules of the replicated log.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.engine.rule_codegen.function_variants import FunctionForm, FunctionVariant
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner


def expected_variants(runner: RuleRunner) -> Iterator[FunctionVariant]:
    """Yield the functions that a rule without recursion needs."""
    rule = runner.derivation
    if not rule.standing:
        yield from _for_transient_rule(runner)
        return
    # A view with `small_inputs` is recomputed while these inputs are small. If the tuple is empty, the view is always recomputed.
    if rule.small_inputs is not None:
        yield FunctionVariant(FunctionForm.PASS, rule.driver)
    if rule.small_inputs != ():
        yield from _for_incremental_updates(runner)


def _for_transient_rule(runner: RuleRunner) -> Iterator[FunctionVariant]:
    """Yield the functions that `views/component_update.py` and the tick function call."""
    rule = runner.derivation
    if not rule.overlays:
        yield FunctionVariant(FunctionForm.PASS, rule.driver)
    if runner.overlays_in_expressions:
        yield FunctionVariant(FunctionForm.PUT)
    for position, relation in runner.scans:
        if relation.name in rule.overlays:
            yield FunctionVariant(FunctionForm.PUT, position)


def _for_incremental_updates(runner: RuleRunner) -> Iterator[FunctionVariant]:
    """Yield the functions that `views/counting.py` and `views/rule_delta.py` call."""
    rule = runner.derivation
    if rule.aggregates:
        yield FunctionVariant(FunctionForm.FINISH)
    else:
        yield FunctionVariant(FunctionForm.PUT)
    if rule.aggregates or any(site.clauses is None for site in runner.sites):
        yield FunctionVariant(FunctionForm.LIST)

    # A scanned relation has changed, alone or together with others.
    for position, _ in runner.scans:
        if not rule.aggregates:
            yield FunctionVariant(FunctionForm.PUT, position)
        yield FunctionVariant(FunctionForm.LIST, position)
        if len(runner.scans) > 1:
            yield FunctionVariant(FunctionForm.LIST, position, exclusive=True)

    # A relation that an expression reads has changed.
    if runner.sites:
        yield FunctionVariant(FunctionForm.CONTRIBUTE)
        for position, _ in runner.scans:
            yield FunctionVariant(FunctionForm.FIND, position)
    for site in runner.sites:
        if site.clauses is not None:
            yield FunctionVariant(FunctionForm.FIND, len(rule.query.body) + site.driver, inner=site.clauses)
