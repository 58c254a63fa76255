"""Judges the remaining ways to describe a model. Each *invention* forbids something that a simulated run has done, so its search must fail.

The inventions use `every_step`, `within`, `when=`, `within_s`, `view.sent`, `observe` and `outside`. Each gets the states of the run, and
returns a model, or None if the run has nothing to forbid. A `sometimes` for a state of the run must come true.
"""

from __future__ import annotations

from collections import Counter
from itertools import pairwise, takewhile
from random import Random

from attrs import evolve

from bloompy.sim import EvaluatorPool
from bloompy.testing.model_checker import Model
from tests.testing.model_checker.judge.counterexamples import check_replay
from tests.testing.model_checker.judge.following import Snapshot, snapshots_of
from tests.testing.model_checker.judge.moves import Tables, atomic_moves, kept_prefix
from tests.testing.model_checker.judge.scenarios import Scenario
from tests.testing.model_checker.judge.soundness import Disagreement, passes, search_once
from tests.testing.model_checker.judge.steered_runs import steered_run
from tests.testing.model_checker.judge.variants import search_with_numpy

MAX_STATES = 400


def judge_inventions(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if a search passes, although a simulation breaks its property."""
    random = Random(f"inventions {scenario.seed}")
    scenario = evolve(scenario, requirements=())
    if scenario.until_s is not None:  # Most of these models would be too large.
        scenario = evolve(scenario, inputs=scenario.inputs[:1], until_s=2)
    if not passes(search_once(scenario.model(), max_states=MAX_STATES)):
        counts["models that are skipped"] += 1
        return
    moves = steered_run(scenario, random, EvaluatorPool()).moves
    moves = kept_prefix(atomic_moves(moves) if scenario.atomic else moves, frozenset())
    states = snapshots_of(scenario, moves)
    if not states:
        return
    for invent in INVENTIONS:
        model = invent(scenario, states[: random.randint(len(states) // 2 + 1, len(states))])
        if model is not None:
            search = random.choice([search_once, search_with_numpy])(model)
            if passes(search):
                raise Disagreement(scenario, f"the search passes the invention {invent.__name__}", search, *moves)
            if search.counterexample is not None:
                check_replay(scenario, model, search.counterexample)
                counts[invent.__name__] += 1
    model = scenario.model()
    wanted = random.choice(states).nodes
    model.sometimes("state", lambda view: looks_of(scenario, view) == wanted, reads=scenario.programs.tables)
    if search_once(model).missed:
        raise Disagreement(scenario, f"the search never reaches {wanted}", *moves)


def _look(scenario: Scenario, node) -> tuple[bool, Tables]:
    return node.up, {name: frozenset(map(tuple, node[name])) for name in scenario.programs.tables if len(node[name])}


def looks_of(scenario: Scenario, view) -> tuple:
    return tuple(_look(scenario, view[address]) for address in scenario.addresses)


def _single_steps(states: list[Snapshot]) -> list[Snapshot]:
    """Return the states before the first move for which a model may need a state that the run lacks."""
    return list(takewhile(lambda state: not state.unsent and not state.move.raised, states))


def forbidden_step(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    changes = [(before.nodes, after.nodes) for before, after in pairwise(_single_steps(states)) if before.nodes != after.nodes]
    if not changes:
        return None
    model = scenario.model()
    model.every_step("step", lambda before, after: (looks_of(scenario, before), looks_of(scenario, after)) != changes[-1])
    return model


def narrow_limit(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    """The limit admits only the states of the run. The forbidden state is the first one outside."""
    looks = [state.nodes for state in _single_steps(states)]
    if not looks or looks[0] == looks[-1]:
        return None
    model = scenario.model()
    model.within("run", lambda view: looks_of(scenario, view) in looks[: looks.index(looks[-1])], reads=scenario.programs.tables)
    model.always("state", lambda view: looks_of(scenario, view) != looks[-1], reads=scenario.programs.tables)
    return model


def narrow_conditions(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    """Each input may happen only while its node looks as it did before that input in the run."""
    states = _single_steps(states)
    if not any(state.move.inputs for state in states):
        return None

    def condition_of(position: int):
        looks = [before.nodes[after.actors[0]] for before, after in pairwise(states) if position in after.move.inputs]
        return lambda node: _look(scenario, node) in looks

    inputs = tuple(stimulus._replace(when=condition_of(position)) for position, stimulus in enumerate(scenario.inputs))
    model = evolve(scenario, inputs=inputs).model()
    model.always("state", lambda view: looks_of(scenario, view) != states[-1].nodes, reads=scenario.programs.tables)
    return model


def tight_deadline(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    """The cluster must leave the later states of the run one step of time sooner than it did."""
    states = _single_steps(states)[len(states) // 4 :]
    waited_s = min(states[-1].move.clocks) - min(states[0].move.clocks) if states else 0
    if not waited_s or (scenario.network == "set" and scenario.delay_s is not None):
        return None
    looks = [state.nodes for state in states]
    model = scenario.model()
    within_s = waited_s - scenario.step_s
    model.leads_to("deadline", lambda view: looks_of(scenario, view) == looks[0], lambda view: looks_of(scenario, view) not in looks, within_s=within_s)
    return model


def forbidden_messages(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    if scenario.network == "set":  # A run does not say which messages a set has forgotten.
        return None
    told = Counter(row for channel, row in states[-1].in_flight.elements() if channel == "told")
    model = scenario.model()
    model.always("messages", lambda view: looks_of(scenario, view) != states[-1].nodes or Counter(map(tuple, view.sent("told"))) != told)
    return model


def observed_input(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    fed = [state for state in _single_steps(states) if state.move.inputs]
    if not fed or scenario.atomic or scenario.programs.takes_one_input:  # Then the last tick of a step need not be that of the input.
        return None
    move = fed[-1].move
    rows = {row for position in move.inputs if scenario.inputs[position].collection == "put" for row in scenario.inputs[position].rows}
    model = scenario.model(observe=("put",))
    model.always("input", lambda view: looks_of(scenario, view) != fed[-1].nodes or set(map(tuple, view[move.address].put)) != rows)
    return model


def outside_receiver(scenario: Scenario, states: list[Snapshot]) -> Model | None:
    """The last node is only an address outside. The others cannot notice that until it sends something."""
    *inside, outside = scenario.nodes
    unaware = takewhile(lambda state: state.move.address != outside.address or not state.move.sent, states)
    told = {row for state in unaware for channel, row in state.move.sent if channel == "told" and row[0] == outside.address}
    if not told or states[0].in_flight or outside.address in (*scenario.crashing, *scenario.late):
        return None
    inputs = tuple(stimulus for stimulus in scenario.inputs if stimulus.address != outside.address)
    model = evolve(scenario, nodes=tuple(inside), inputs=inputs).model()
    model.outside(outside.address, seen=True)
    model.always("outside", lambda view: not told.issubset(map(tuple, view.sent("told"))), reads=["told"])
    return model


INVENTIONS = (forbidden_step, narrow_limit, narrow_conditions, tight_deadline, forbidden_messages, observed_input, outside_receiver)
