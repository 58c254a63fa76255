"""Judges `eventually`, `leads_to` and `eventually_always` by a naive fixpoint over the graph of all states.

The manual calls a run fair if all that stays possible happens at some time: messages arrive, pending work is done, timers fire, nodes
restart, and time passes. Each of these is a *duty*. A fair run meets each duty again and again: it does it, or comes to a state that does
not have it. The states with such a run are a greatest fixpoint (Emerson and Lei, 1986). The search itself uses components instead.
A "set" has the duty to deliver a message only while it owes that message.

With `Model.timeouts`, each row that waits is a duty, too. A step that renews the row does that duty.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator
from random import Random
from typing import NamedTuple

from attrs import evolve

from bloompy.testing.model_checker import Counterexample
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.judge.counterexamples import check_replay
from tests.testing.model_checker.judge.scenarios import Requirement, Scenario, random_condition
from tests.testing.model_checker.judge.soundness import Disagreement, passes, search_once
from tests.testing.model_checker.judge.timeout_inclusion import TIMEOUTS_END, is_declined, with_endless_touches
from tests.testing.model_checker.judge.timeout_scenarios import Form, form_of
from tests.testing.model_checker.judge.variants import HAS_NUMPY, search_with_numpy
from tests.testing.model_checker.owing_space import OwingSpace

MAX_STATES = 400

TESTS = ("fewer rows than", "as many rows as", "as many rows as", "no row with")


class _AllNodesUp(NamedTuple):
    """A condition that only a restart can make true again."""

    reads: tuple[str, ...] = ()

    def predicate(self):
        return lambda view: all(view[address].up for address in view)


class _Waits(NamedTuple):
    """The condition that the timeout of the value 1 is running at "x", or that it is not."""

    form: Form
    is_running: bool

    @property
    def reads(self) -> tuple[str, ...]:
        return (self.form.table,)

    def predicate(self):
        return lambda view: any(row.a == 1 and self.form.is_waiting(row) for row in view["x"][self.form.table]) == self.is_running


class _TooManyStates(Exception):
    """A model has more states than `_Graph` may hold. It may have infinitely many, although the search has ended by merging copies."""


class _Graph:
    """All states of a model, by number, with the steps between them.

    Attributes:
        duties: for each state, the duties that it has.
        done: for each state, the target of each step, with the duties that this step does.
    """

    def __init__(self, space: StateSpace, rows: _RowDuties | None) -> None:
        self.space = space
        owing = OwingSpace(space)
        self.states = owing.initial()
        self.initial = set(range(len(self.states)))
        self.duties: list[set] = []
        self.done: list[list[tuple[int, set]]] = []
        self._sources: defaultdict[int, set[int]] = defaultdict(set)
        numbers = {state: number for number, state in enumerate(self.states)}
        for number, state in enumerate(self.states):  # The list grows during the loop.
            if len(self.states) > 20 * MAX_STATES:
                raise _TooManyStates
            steps = []
            duties = set(self._clocks())
            for action, after in owing.successors(state):
                if after not in numbers:
                    numbers[after] = len(self.states)
                    self.states.append(after)
                self._sources[numbers[after]].add(number)
                done = self._duties_done(state, action)
                duties |= done
                steps.append((numbers[after], done | rows.done_by(action) if rows else done))
            if rows:
                awake = {duty[1] for duty in duties}
                duties |= {duty for duty in rows.of(state) if rows.form.wakes_node or duty[1] in awake}
            self.done.append(steps)
            self.duties.append(duties)

    def _clocks(self) -> list:
        timing = self.space.timing
        return [] if timing is None else [("time", node) for node in ([-1] if timing.skew == 0 else self.space.clocked_nodes)]

    def _duties_done(self, state, action) -> set:
        node = action.node
        if action.kind == "time":
            return {("time", node)}
        local = self.space.local(state, node)
        if action.kind == "start":
            return {("restart", node)} if local.accepts else set()
        if action.kind != "tick":
            return set()
        inputs = self.space.automata[node].inputs
        duties = {("stimulus", node, no) for no in action.stimuli if no in state.owed or (no < 0 and type(inputs[-1 - no]) is TimerFiring)}
        return duties | {("pending work", node)} if local.busy else duties

    def where(self, condition) -> set[int]:
        view = StateReader(self.space).view
        holds = condition.predicate()
        return {number for number, state in enumerate(self.states) if holds(view(state))}

    def fair_starts(self, among: set[int], visiting: set[int]) -> set[int]:
        """Return the states with a fair run that stays in `among`, and is in `visiting` again and again. A run may pause in any state."""
        while True:
            remaining = self._reaching(visiting & among, among)
            for duty in set().union(*self.duties):
                meeting = {number for number in remaining if self._meets(number, duty, remaining)}
                remaining = self._reaching(meeting, remaining)
            if remaining == among:
                return among
            among = remaining

    def _meets(self, number: int, duty, among: set[int]) -> bool:
        return duty not in self.duties[number] or any(duty in duties and target in among for target, duties in self.done[number])

    def _reaching(self, targets: set[int], among: set[int]) -> set[int]:
        reaching = set(targets)
        queue = list(targets)
        for number in queue:  # The queue grows during the loop.
            new = (self._sources[number] & among) - reaching
            reaching |= new
            queue += new
        return reaching

    def holds(self, requirement: Requirement) -> bool:
        everything = set(range(len(self.states)))
        unmet = everything - self.where(requirement.conditions[-1])
        if requirement.method == "eventually_always":
            return not self.fair_starts(everything, visiting=unmet)
        causes = self.initial if requirement.method == "eventually" else self.where(requirement.conditions[0])
        return not causes & self.fair_starts(unmet, visiting=unmet)


class _RowDuties(NamedTuple):
    """The duties of the rows that wait. The form of the timeout says which rows these are, and which steps renew them."""

    space: StateSpace
    form: Form

    def of(self, state) -> set:
        duties = set()
        for node, automaton in enumerate(self.space.automata):
            local = self.space.local(state, node)
            timeouts = [stimulus.no for stimulus in automaton.inputs if stimulus.collection == self.form.table]
            if local.up and any(automaton.limits.remaining(local.left, no) != 0 for no in timeouts):
                duties.update(("row", node, row[0]) for row in local.rows.get(self.form.table, ()) if self.form.is_waiting(row))
        return duties

    def done_by(self, action) -> set:
        if action.kind != "tick" or not self.form.renews:
            return set()
        inputs = self.space.automata[action.node].inputs
        told = [self.space.messages[no].row for no in action.stimuli if no >= 0]
        put = [row for no in action.stimuli if no < 0 and inputs[-1 - no].collection == "put" for row in inputs[-1 - no].rows]
        return {("row", action.node, row[1]) for row in told} | {("row", action.node, row[0]) for row in put}


def _check_renewals_are_shown(scenario: Scenario, counterexample: Counterexample) -> None:
    """If a row waits through the whole loop of a counterexample, the loop must show the step that renews it."""
    rows = _RowDuties(counterexample._space, form_of(scenario.seed))
    run = counterexample._failure.run
    lasting = set.intersection(*map(rows.of, run.states[counterexample.loop :]))
    if starving := lasting.difference(*(rows.done_by(action) for action, _ in run.steps[counterexample.loop :])):
        raise Disagreement(scenario, f"the loop of a counterexample is unfair to {starving}", counterexample)


def judge_liveness(scenario: Scenario, counts: Counter[str]) -> None:
    """Give the scenario some properties about fair runs. Raise Disagreement if the search and the fixpoint have different verdicts."""
    random = Random(f"liveness {scenario.seed}")
    scenario = _endless(scenario, random)
    if scenario is None or not passes(search_once(scenario.model(), max_states=MAX_STATES)):
        counts["models that are skipped"] += 1
        return
    space = StateSpace(scenario.model())
    try:
        graph = _Graph(space, _RowDuties(space, form_of(scenario.seed)) if scenario.timing_out else None)
    except _TooManyStates:
        counts["models that are skipped"] += 1
        return
    for requirement in _goals(scenario, graph, random):
        method = requirement.method
        with_goal = evolve(scenario, requirements=(requirement,))
        search = (search_with_numpy if HAS_NUMPY and random.random() < 0.5 else search_once)(with_goal.model())
        holds = graph.holds(requirement)
        if passes(search) != holds:
            raise Disagreement(with_goal, f"by the fixpoint, {method} {'holds' if holds else 'fails'}", search)
        counts[f"{method} {'holds' if holds else 'fails'}"] += 1
        if not holds:
            check_replay(with_goal, with_goal.model(), search.counterexample)
            if scenario.timing_out and form_of(scenario.seed).wakes_node:
                _check_renewals_are_shown(with_goal, search.counterexample)
            counts["counterexamples with a cycle"] += search.counterexample.loop < len(search.counterexample)


def _goals(scenario: Scenario, graph: _Graph, random: Random) -> Iterator[Requirement]:
    goals = [("eventually", 1), ("leads_to", 2), ("eventually_always", 1)]
    if scenario.timing_out:
        # The value 1 is touched for ever. It may then never reach `later` even if its deadline passes, so we look at the row itself.
        form = form_of(scenario.seed)
        if form.table is not None:
            yield Requirement("leads_to", (_Waits(form, is_running=True), _Waits(form, is_running=False)))
        yield TIMEOUTS_END[1]
        goals = [random.choice(goals)]
    for method, arity in goals:
        yield Requirement(method, tuple(_telling_condition(scenario, graph, random) for _ in range(arity)))


def _endless(scenario: Scenario, random: Random) -> Scenario | None:
    """Return the scenario without its properties, and often with runs that never end. Return None if it cannot have such goals."""
    if scenario.timing_out:
        # In a larger batch, a timeout could end and start again within one step. The rows would not show that.
        return None if is_declined(scenario) else evolve(with_endless_touches(scenario), requirements=(), batch=1)
    if scenario.programs.reads_clock or (scenario.network == "set" and scenario.delay_s is not None):
        return None
    inputs = scenario.inputs
    if random.random() < 0.7:
        # Only in a set do endless inputs leave the number of messages finite.
        inputs = tuple(stimulus._replace(times=None) if stimulus.operation == "fire" or scenario.network == "set" else stimulus for stimulus in inputs)
    return evolve(scenario, inputs=inputs, requirements=(), until_s=scenario.until_s and math.inf)


def _telling_condition(scenario: Scenario, graph: _Graph, random: Random):
    """Return a condition that is true in some states and false in others, if a few draws give one."""
    if scenario.crashes and random.random() < 0.3:
        return _AllNodesUp()
    for _ in range(6):
        condition = random_condition(random, scenario.programs, *TESTS)
        if 0 < len(graph.where(condition)) < len(graph.states):
            break
    return condition
