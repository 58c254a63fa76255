"""Judges `client` and `every_history` by the calls of simulated nodes.

The search must check each history that a simulation records, and a simulation must be able to record a history of the search.
"""

from __future__ import annotations

from collections import Counter
from functools import cache
from random import Random
from typing import NamedTuple
from unittest.mock import patch

from bloompy.sim import EvaluatorPool
from bloompy.sim.vacuity.evidence import gathering
from bloompy.testing.histories import History, linearizable, models, sequentially_consistent
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.checks import history_checker
from bloompy.testing.model_checker.semantics.assumptions import ASSUMPTIONS, relaxed
from tests.testing.model_checker.judge.counterexamples import check_replay, repeat
from tests.testing.model_checker.judge.moves import atomic_moves
from tests.testing.model_checker.judge.scenarios import Scenario
from tests.testing.model_checker.judge.soundness import Disagreement, passes, search_once
from tests.testing.model_checker.judge.steered_runs import steered_run
from tests.testing.model_checker.judge.variants import search_with_numpy

RUNS = 10

LOST_REQUESTS = frozenset({"no lost requests"})
"""The assumption that a crash or a dead letter may leave."""


class _Shape(NamedTuple):
    """All that a checker may learn from a history. An operation is named by its client, and by its number at that client.

    Attributes:
        outcomes: the name, the status and the result of each operation.
        order: the pairs of operations of which the first has its reply before the second begins.
    """

    outcomes: frozenset[tuple]
    order: frozenset[tuple]

    @classmethod
    def of(cls, history: History) -> _Shape:
        named = {}
        for operation in history:
            named[operation.process, sum(client == operation.process for client, _ in named)] = operation
        answered = [name for name in named if not named[name].unknown]
        return cls(
            frozenset((name, operation.status, operation.result) for name, operation in named.items()),
            frozenset((first, second) for first in answered for second in named if named[first].completed < named[second].invoked),
        )

    def covers(self, other: _Shape) -> bool:
        """Return whether this history has the answers and the order of another. It then fails a checker whenever the other does."""
        has_same_operations = {name for name, _, _ in self.outcomes} == {name for name, _, _ in other.outcomes}
        return has_same_operations and other.order <= self.order and all(status == "info" for _, status, _ in other.outcomes - self.outcomes)


def judge_histories(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if the search and the simulator differ in the histories of a scenario with clients."""
    random = Random(f"histories {scenario.seed}")

    @cache
    def histories_without(assumptions: frozenset[str]) -> dict[_Shape, History]:
        """Return all histories that a search shows to its property, or none if it is too large."""
        seen = {}

        def note(history: History) -> bool:
            seen[_Shape.of(history)] = history
            return True

        return seen if passes(search_once(relaxed(_model_with(scenario, note), assumptions))) else {}

    if not (histories := histories_without(frozenset())):
        counts["models that are too large"] += 1
        return
    counts["models"] += 1
    pool = EvaluatorPool()
    for _ in range(RUNS):
        run = steered_run(scenario, random, pool)
        left = frozenset().union(*(move.leaves for move in (atomic_moves(run.moves) if scenario.atomic else run.moves)))
        if any(move.raised or not move.up for move in run.moves):
            left |= LOST_REQUESTS
        if run.has_failed_call and not scenario.may_time_out:
            left |= {"no failed calls"}
        if not left.issubset(ASSUMPTIONS) or not (searched := histories_without(left)):
            counts["runs that are skipped"] += 1
            continue
        shape = _Shape.of(run.history)
        if not any(candidate.covers(shape) for candidate in searched):
            raise Disagreement(scenario, "the search lacks this history", run.history.text(), *run.moves)
        counts["histories that the search has" if shape in searched else "histories that a stricter one covers"] += 1
        counts.update(f"operations with the status {operation.status}" for operation in run.history)
    _judge_verdict(scenario, list(histories.values()), random, counts)
    if shapes := list(histories_without(LOST_REQUESTS)):
        _judge_repetition(scenario, random.choice(shapes[len(shapes) // 2 :]), counts)


def _model_with(scenario: Scenario, check) -> Model:
    model = scenario.model()
    model.every_history("history", check, allow="no answers")
    return model


def _judge_verdict(scenario: Scenario, histories: list[History], random: Random, counts: Counter[str]) -> None:
    """Check that a search with monitors and numpy fails just if a checker rejects one of the histories."""
    checker = random.choice([linearizable, sequentially_consistent])
    with gathering():
        holds = all(checker(history, models.register(0)) for history in histories)
    with patch.object(history_checker, "MONITOR_FROM_HISTORIES", 0):
        search = search_with_numpy(_model_with(scenario, lambda history: checker(history, models.register(0))))
    if passes(search) != holds:
        raise Disagreement(scenario, f"{checker.__name__} gives {holds} for the histories one by one", search)
    counts[f"models that {'pass' if holds else 'fail'}"] += 1


def _judge_repetition(scenario: Scenario, shape: _Shape, counts: Counter[str]) -> None:
    """Forbid one history of the search. Its counterexample must replay, and a simulation of the same steps must record that history."""
    model = _model_with(scenario, lambda history: _Shape.of(history) != shape)
    counterexample = search_once(relaxed(model, LOST_REQUESTS)).counterexample
    if counterexample is None:
        raise Disagreement(scenario, "the search passes a forbidden history", shape)
    check_replay(scenario, model, counterexample)
    counts[f"simulations that end with {repeat(scenario, counterexample)}"] += 1
