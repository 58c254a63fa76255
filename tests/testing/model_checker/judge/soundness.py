"""Judges one scenario: all that its simulations reach must be in the search of its model.

Each run is compared with the model as it is written, up to the first move that leaves one of its assumptions. If there is such a move,
the run is also compared with the model without these assumptions.
"""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Callable, Iterable
from random import Random
from typing import NamedTuple

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.sim import EvaluatorPool
from bloompy.testing.model_checker import Exploration
from bloompy.testing.model_checker.description.model import MODEL_ALLOWS
from bloompy.testing.model_checker.semantics.assumptions import relaxed
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.judge.client_scenarios import client_scenario
from tests.testing.model_checker.judge.following import Follower, Snapshot, snapshots_of
from tests.testing.model_checker.judge.moves import SimulatedRun, Tables, atomic_moves, kept_prefix
from tests.testing.model_checker.judge.ordinary_runs import ordinary_run
from tests.testing.model_checker.judge.reply_scenarios import reply_scenario
from tests.testing.model_checker.judge.scenarios import Requirement, Scenario, random_scenario
from tests.testing.model_checker.judge.steered_runs import steered_run
from tests.testing.model_checker.judge.timeout_scenarios import timeout_scenario

STEERED_RUNS = 5
ORDINARY_RUNS = 3

MAX_STATES = 2_000
"""A search stops here. The judge then still follows each run through the model, but cannot look its states up in the search."""

SMALL_STATES = 40
"""If the model as written has no more states than this, the judge also searches the model without its assumptions."""

THOROUGH_STATES = 100
"""If it has no more states than this, the judge also invents a property that only a second search can break."""


class Disagreement(AssertionError):
    """The search and its judge disagree."""

    def __init__(self, scenario: Scenario, headline: str, *details: object) -> None:
        super().__init__("\n".join([f"seed {scenario.seed}: {headline}", *map(str, details), str(scenario)]))


def judge_seed(
    judge: Callable[[Scenario, Counter[str]], None],
    seed: int,
    counts: Counter[str],
    with_classes: bool = False,
    takes_one_input: bool = False,
    with_clients: bool = False,
    with_constraints: bool = False,
    with_timeouts: bool = False,
    with_replies: bool = False,
) -> None:
    """Let a judge compare the scenario of a seed. The search may refuse a program that never finishes its pending work."""
    if with_timeouts:
        scenario = timeout_scenario(seed)
    elif with_replies:
        scenario = reply_scenario(seed)
    elif with_clients:
        scenario = client_scenario(seed)
    else:
        scenario = random_scenario(seed, with_classes, takes_one_input, with_constraints)
    try:
        judge(scenario, counts)
    except UsageError as error:
        if "has pending changes" not in error.message and "Time cannot pass" not in error.message:
            raise
        counts["models that are refused"] += 1


def search_once(model, **options) -> Exploration:
    """Search a model as it is, without second searches or random walks."""
    quiet = copy.copy(model)
    quiet.allow = frozenset(MODEL_ALLOWS) - {"undeliverable"}
    return quiet.explore(**{"max_states": MAX_STATES, "walks": 0, "progress": False, **options})


def passes(search: Exploration) -> bool:
    return search.complete and search.counterexample is None


class _Checked(NamedTuple):
    """The part of a run that a model has been compared with.

    Attributes:
        is_whole: whether this is the whole run.
        failure: what fails in this part, or None.
        snapshots: its states in which properties must hold.
    """

    is_whole: bool
    failure: str | None
    snapshots: list[Snapshot]


class _JudgedModel:
    """A model without some of its assumptions.

    Attributes:
        search: its search, or None if it was not searched.
    """

    def __init__(self, scenario: Scenario, names: frozenset[str], is_searched: bool) -> None:
        self.scenario = scenario
        self.names = names
        self.model = relaxed(scenario.model(), sorted(names))
        self.search = search_once(self.model) if is_searched else None
        self.is_complete = self.search is not None and self.search.complete
        self._final_states = set()
        if self.is_complete:
            states = list(self.search._all)
            self._final_states = {states[index] for index in self.search._terminal}
            self._follower = Follower(scenario, self.search._space, set(states).__contains__)
        else:
            self._follower = Follower(scenario, StateSpace(self.model) if self.search is None else self.search._space)

    def looks(self) -> set[tuple]:
        """Return how the nodes look in each state of the search."""
        states = {state.locals: state for state in self.search._all}.values()
        return {_frozen(self._follower.look(state, node) for node in range(len(state.locals))) for state in states}

    def check(self, run: SimulatedRun, counts: Counter[str]) -> _Checked:
        """Check that the model has a run, up to its first move that the model leaves out."""
        scenario = self.scenario
        all_moves = atomic_moves(run.moves) if self.model.atomic else run.moves
        moves = kept_prefix(all_moves, self.names)
        is_whole = len(moves) == len(all_moves)
        snapshots = snapshots_of(scenario, moves)
        is_final = is_whole and run.is_final and self.model.until_s is None
        # The properties of an atomic model say nothing about the states in which a node is busy.
        visible = [snapshot for snapshot in snapshots if not (scenario.atomic and snapshot.busy)]
        failure = _failure_of(scenario, moves, visible, is_whole, is_final)
        if snapshots:
            # If no property looks at the ends, a search may keep unsent messages in flight, and offer a dropped input again.
            is_exact = scenario.checks_ends or not any(move.unsent or move.raised for move in moves)
            # A run of a "set" may end in a state that a repeat could still change. The search does not list such a state as final.
            checks_end = is_final and is_exact and self.is_complete and scenario.network != "set"
            followed = self._follower.follow(snapshots, self._final_states.__contains__ if checks_end else lambda state: True)
            if not followed.is_whole:
                if followed.reached == len(snapshots):
                    headline = "the final state of a simulation is not final in the search"
                else:
                    headline = f"the search lacks the state or failure after this move: {snapshots[followed.reached].move}"
                raise Disagreement(scenario, headline, f"without the assumptions {sorted(self.names)}", *moves)
            counts["states of simulations"] += followed.reached
            counts["states looked up in a complete search"] += followed.reached * self.is_complete
            counts["final states"] += checks_end
        if failure is not None and self.search is not None and passes(self.search):
            raise Disagreement(scenario, f"the search passes, but {failure}", f"without the assumptions {sorted(self.names)}", *moves)
        return _Checked(is_whole, failure, visible)


def _failure_of(scenario: Scenario, moves, snapshots: list[Snapshot], is_whole: bool, is_final: bool) -> str | None:
    """Return what fails in a part of a run, or None."""
    for move in moves:
        # A cluster invariant can depend on later moves of other nodes, because joining moves changes their order.
        if move.fails_in_tick or (move.failure is not None and is_whole):
            return f"a simulation fails with {move.failure!r}"
    for method, (condition,) in scenario.requirements:
        for snapshot in snapshots if method == "always" else snapshots[-1:] * is_final:
            if not condition.holds_for([tables.get(condition.table, ()) for _, tables in snapshot.nodes]):
                return f"a simulation breaks {method}"
    return None


def _assumptions_of(scenario: Scenario) -> frozenset[str]:
    """Return all assumptions that an ordinary simulation of a scenario may leave."""
    names = {"batch", "atomic", "row order", "no group commit"}
    if scenario.until_s is not None:
        names.add("whole steps")
    elif scenario.programs.depends_on_time:
        names |= {"no timers", "whole steps"}
    return frozenset(names)


def judge_soundness(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if a simulation of the scenario reaches a state or a failure that the search lacks.

    `counts` gets the numbers of models, runs and states that were compared.
    """
    random = Random(f"runs {scenario.seed}")
    pool = EvaluatorPool()
    as_written = _JudgedModel(scenario, frozenset(), is_searched=True)
    search = as_written.search
    counts["models"] += 1
    counts["models that pass"] += passes(search)
    counts["models that fail"] += search.counterexample is not None
    counts["models that are too large"] += not search.complete and search.counterexample is None
    relaxed_models: dict[frozenset[str], _JudgedModel] = {}
    ordinary_results: list[_Checked] = []
    for kind, make_run in [("steered runs", steered_run)] * STEERED_RUNS + [("ordinary runs", ordinary_run)] * ORDINARY_RUNS:
        run = make_run(scenario, random, pool)
        counts[kind] += 1
        counts["runs with a crash"] += any(not move.up for move in run.moves)
        checked = as_written.check(run, counts)
        if not checked.is_whole:
            counts[f"{kind} that leave an assumption"] += 1
            names = _assumptions_of(scenario)
            if make_run is steered_run:  # Its timers fire as `Model.timer` says, and its clocks show whole steps.
                names -= {"no timers", "whole steps"}
            if names not in relaxed_models:
                relaxed_models[names] = _JudgedModel(scenario, names, is_searched=passes(search) and search.states <= SMALL_STATES)
            checked = relaxed_models[names].check(run, counts)
            counts[f"{kind} that are cut"] += not checked.is_whole
            counts.update({f"runs with {name}" for move in run.moves for name in move.leaves - names})
            if make_run is ordinary_run:
                ordinary_results.append(checked)
        counts["runs that fail"] += checked.failure is not None
    if passes(search):
        _judge_second_searches(as_written, ordinary_results, counts)


class _Avoids(NamedTuple):
    """A condition that is false only if the nodes look as they did in one state of a simulation."""

    nodes: tuple[tuple[bool, Tables], ...]
    reads: tuple[str, ...]

    def predicate(self):
        def look(node) -> tuple[bool, Tables]:
            return node.up, {name: frozenset(map(tuple, node[name])) for name in self.reads if len(node[name])}

        return lambda view: any(look(node) != avoided for node, avoided in zip(view.values(), self.nodes, strict=True))


def _judge_second_searches(as_written: _JudgedModel, results: list[_Checked], counts: Counter[str]) -> None:
    """Check that `explore(thorough=True)` reports a failure of an ordinary run, although the model as written passes.

    Few random properties fail only in this way. So if no run has failed, we forbid a state that only an ordinary run has reached.
    """
    scenario = as_written.scenario
    if failures := [checked.failure for checked in results if checked.failure is not None]:
        _check_thorough_search(scenario, failures[0], counts)
    elif results and as_written.search.states <= THOROUGH_STATES:
        known = as_written.looks()
        snapshots = (snapshot for checked in results for snapshot in checked.snapshots)
        if (unknown := next((snapshot for snapshot in snapshots if _frozen(snapshot.nodes) not in known), None)) is not None:
            requirement = Requirement("always", (_Avoids(unknown.nodes, tuple(scenario.programs.tables)),))
            _check_thorough_search(evolve(scenario, requirements=(requirement,)), f"a simulation reaches {unknown.nodes}", counts)


def _frozen(nodes: Iterable[tuple[bool, Tables]]) -> tuple:
    return tuple((up, frozenset(tables.items())) for up, tables in nodes)


def _check_thorough_search(scenario: Scenario, failure: str, counts: Counter[str]) -> None:
    thorough = scenario.model().explore(thorough=True, max_states=MAX_STATES, walks=0, progress=False)
    if thorough.counterexample is not None:
        counts["hidden failures that a thorough search reports"] += 1
        return
    # The second searches may have stopped at their limit. They get the blame only if a search of that size decides the question.
    widest = search_once(relaxed(scenario.model(), _assumptions_of(scenario)), max_states=MAX_STATES // 2)
    if widest.complete or widest.counterexample is not None:
        raise Disagreement(scenario, f"a thorough search passes in silence, but {failure}", thorough, widest)
    counts["hidden failures in too large a model"] += 1
