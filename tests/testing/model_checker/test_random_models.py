"""Random clusters, explored in several ways that must agree."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from bloompy.testing.model_checker import Exploration
from tests.testing.model_checker.random_models import FIRST, RULES, SECOND, THIRD, model, program

pytestmark = pytest.mark.slow

RULE_SETS = st.tuples(*map(st.sampled_from, (FIRST, SECOND, THIRD, RULES, RULES, RULES))).map(lambda rules: list(dict.fromkeys(rules)))
INPUT = st.tuples(st.integers(0, 1), st.sampled_from(["put", "put", "ask"]), st.integers(0, 2), st.integers(0, 2))
INPUTS = st.lists(INPUT, min_size=2, max_size=4, unique=True)
NETWORKS = st.sampled_from(["set", "bag", "fifo"])
QUIET = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much])


@settings(QUIET, max_examples=12)
@given(RULE_SETS, INPUTS, NETWORKS, st.booleans())
def test_both_evaluators_find_the_same(rules: list[str], inputs: Any, network: str, atomic: bool) -> None:
    kind = program(rules)
    assume(kind is not None)
    assert kind is not None
    found = [
        model(kind, inputs, network=network, atomic=atomic, evaluator=evaluator).explore(max_states=400)
        for evaluator in ("codegen", "naive")
    ]
    assert told(found[0]) == told(found[1])


@settings(QUIET, max_examples=6)
@given(RULE_SETS, INPUTS, st.booleans())
def test_loss_in_a_set_adds_no_state_of_the_nodes(rules: list[str], inputs: Any, atomic: bool) -> None:
    """So `always` and `sometimes` need no loss there: a lost message is like one that has not arrived yet."""
    kind = program(rules)
    assume(kind is not None)
    assert kind is not None
    found = [model(kind, inputs[:2], network="set", atomic=atomic, loss=loss).explore(max_states=400) for loss in (0, 1)]
    assume(all(one.complete for one in found))
    without, with_loss = ({view.content()[0] for view in one.views()} for one in found)
    assert without == with_loss


def told(found: Exploration) -> Any:
    what = None if found.counterexample is None else (found.counterexample.what.partition(":")[0], len(found.counterexample))
    return found.states, found.transitions, found.ends, found.complete, what


