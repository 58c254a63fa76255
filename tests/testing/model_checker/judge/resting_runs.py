"""Judges goals by the simulator, so that the verdict depends on no definition of fairness.

A simulation in which nothing more happens is a fair run by any standard: every message has arrived or is lost, and no node has work.
So if a simulation comes to rest in a state, no search may prove that the cluster moves on from there.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from random import Random

from attrs import evolve

from bloompy.sim import EvaluatorPool
from bloompy.testing.model_checker import Model
from tests.testing.model_checker.judge.counterexamples import check_replay
from tests.testing.model_checker.judge.following import Snapshot, snapshots_of
from tests.testing.model_checker.judge.invented_properties import MAX_STATES, looks_of
from tests.testing.model_checker.judge.moves import atomic_moves, kept_prefix
from tests.testing.model_checker.judge.scenarios import Scenario
from tests.testing.model_checker.judge.soundness import Disagreement, passes, search_once
from tests.testing.model_checker.judge.steered_runs import steered_run
from tests.testing.model_checker.judge.variants import HAS_NUMPY, search_with_numpy

RUNS = 4
"""Each scenario gets this many simulations. Those that rest in the same state are judged once."""


def judge_rests(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if a search proves that no run stays in a state in which a simulation has come to rest."""
    random = Random(f"rests {scenario.seed}")
    scenario = _with_rests(scenario, random)
    if scenario is None or not passes(search_once(scenario.model(), max_states=MAX_STATES)):
        counts["models that are skipped"] += 1
        return
    counts["models"] += 1
    for states in _resting_runs(scenario, random):
        for kind, model in _models_that_move_on(scenario, states):
            search_model = search_with_numpy if HAS_NUMPY and random.random() < 0.3 else search_once
            search = search_model(model)
            if search.counterexample is None:
                moves = [state.move for state in states]
                raise Disagreement(scenario, f"{kind} proves that the cluster leaves a state in which a simulation rests", search, *moves)
            check_replay(scenario, model, search.counterexample)
            counts[f'{kind} in a "{scenario.network}"'] += 1


def _with_rests(scenario: Scenario, random: Random) -> Scenario | None:
    """Return the scenario without properties and without time, since real timers never rest. Return None if its rules need time."""
    if scenario.programs.reads_clock:
        return None
    scenario = evolve(scenario, requirements=(), until_s=None, delay_s=None, skew_s=0, step_s=None)
    # Most protocols get stuck only after a fault, and few scenarios have one.
    return scenario if scenario.crashes else evolve(scenario, loss=random.randint(0, 1))


def _resting_runs(scenario: Scenario, random: Random) -> Iterator[list[Snapshot]]:
    """Yield the states of simulations that keep the assumptions of the model, and come to rest in different states."""
    pool = EvaluatorPool()
    rests = []
    for _ in range(RUNS):
        run = steered_run(scenario, random, pool)
        moves = atomic_moves(run.moves) if scenario.atomic else run.moves
        states = snapshots_of(scenario, moves)
        keeps_assumptions = len(kept_prefix(moves, frozenset())) == len(moves)
        if run.is_final and states and keeps_assumptions and states[-1].nodes not in rests:
            rests.append(states[-1].nodes)
            yield states


def _models_that_move_on(scenario: Scenario, states: list[Snapshot]) -> Iterator[tuple[str, Model]]:
    """Yield a model for each kind of goal. The run with these states violates that goal by staying in its last state."""

    def is_at_rest(view):
        return looks_of(scenario, view) == states[-1].nodes

    def has_moved_on(view):
        return not is_at_rest(view)

    def has_left_the_run(view):
        return looks_of(scenario, view) not in [state.nodes for state in states]

    goals = {
        "eventually_always": [has_moved_on],
        "leads_to": [is_at_rest, has_moved_on],
        "at_end": [has_moved_on],
    }
    # For a failed tick or a crash while sending, a model may need a state that the run lacks.
    if not any(state.unsent or state.move.raised or state.move.steps > 1 for state in states[1:]) and states[0].move.steps == 0:
        goals["eventually"] = [has_left_the_run]
    for kind, predicates in goals.items():
        model = scenario.model()
        getattr(model, kind)(kind, *predicates, reads=scenario.programs.tables)
        yield kind, model
