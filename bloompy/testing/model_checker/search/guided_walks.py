"""Random walks that go on from the states in which something new has happened, and that also check goals.

A bug in a quorum protocol typically needs several whole operations, during which a few messages are late. Equal chances for all steps
rarely give such a run. So a guided walk *holds* some of the messages, and delivers all others at once, in a fixed order. Only when none of
those is left does it choose an input, a timer, a fault or a held message. The fixed order also keeps most of its ticks in the cache.

A walk begins where an earlier one has reached something new (`walk_origins.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.fairness import Fairness
from bloompy.testing.model_checker.checks.goals import Goal
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker, failure_by_callback
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.description.network_models import Arrival
from bloompy.testing.model_checker.description.stimuli import ExternalInput, RowTimeout, Stimuli
from bloompy.testing.model_checker.search.random_walks import Walker
from bloompy.testing.model_checker.search.walk_origins import Path, WalkOrigins
from bloompy.testing.model_checker.semantics.state import FAULTS, Action, Failure, Run, State, Step
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_DEPTH = 120
"""No path has more steps."""

_PATIENCE = 8
"""In a model without goals, a walk ends after this many choices without anything new that the properties can see."""

_MAX_LEVEL = 3
"""Paths with no fault or timeout, with one, and so on up to this many or more get equal shares of the walks."""

_FAULT_CHANCES = (0.0, 0.0, 0.15, 0.4)
_HOLD_CHANCES = (0.15, 0.3, 0.5)
_HELD_WEIGHTS = (0.05, 0.3, 1.0)
"""Each walk draws one item of each: how often it chooses a fault, how many messages it holds, and their weight beside an input."""

_KEEP_HOLDING_CHANCE = 0.8
_AGE_AT_START = 10
"""The messages that are in flight when a walk begins were mostly held by the previous walk.

They stay so with that chance, and count as held for this many steps.
"""

_WEIGHT_AFTER_TIMEOUT = 20.0
"""A deadline that has passed does nothing until the next tick of its node, so the inputs and timers of that node get this weight."""

_MAX_INPUT_STEPS = 30
"""In a model with goals, a walk takes optional inputs for at most this many steps, and then tries to come to rest."""

_MAX_CACHED_CHOICES = 200_000


class _Choice(NamedTuple):
    """A tick that a node may take. `token` is that of the arrival, or None if the tick takes no message.

    With `gives_up`, there is no tick, and a client stops waiting for its reply. Only the walks that choose faults do that.
    """

    node: int
    stimuli: Stimuli
    token: Any = None
    is_optional: bool = False
    gives_up: bool = False


class _Habits(NamedTuple):
    """One walk's chances, which messages it holds since which depth, and the depth from which it takes no optional input."""

    fault_chance: float
    held_weight: float
    is_held: Memo[Stimuli, bool]
    held_since: dict[Stimuli, int]
    inputs_end: int


class GuidedWalker(Walker):
    """Makes guided walks through a model without `until_s`. The arguments are those of `Walker`.

    Attributes:
        max_depth: the number of steps of the longest path so far.
        tried_count: how many choices the walks have tried. In a "set", each step tries all old messages again.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, seed: int) -> None:
        super().__init__(space, checker, seed)
        self.max_depth = 0
        self.tried_count = 0
        self._choices = Memo(self._choices_of, _MAX_CACHED_CHOICES)
        self._origins = WalkOrigins(space, checker, self._starts, self._random)

    def walk(self) -> Failure | None:
        """Make one walk, and return its shortened failure, or None."""
        self.walk_count += 1
        self.step_count += 1
        path = self._origins.choose()
        habits = self._draw_habits(path)
        patience = _MAX_DEPTH if self._checker.goals else _PATIENCE
        idle_choices = 0
        while idle_choices < patience and path.depth < _MAX_DEPTH:
            step, was_chosen = self._next_step(path, habits)
            if step is None:
                return self._confirmed(path.run()) if self._may_end_badly(path) else None
            self.step_count += 1
            idle_choices += was_chosen
            action, after = step
            if after is None:
                return self._confirmed(path.run().then(step))
            level = min(path.level + self._raises_level(action), _MAX_LEVEL)
            longer = Path(after, action, path, path.depth + 1, level)
            try:
                if self._violates_safety(path.state, longer):
                    return self._confirmed(longer.run())
                if self._checker.exceeded_limits(after):
                    # A delivery that was not chosen would come again, so we hold its message.
                    habits.is_held[action.stimuli] = True
                    idle_choices += 1
                    continue
                self._ask_conditions(action.node, after)
            except CallbackError:
                return self._confirmed(longer.run())
            if self._origins.enter(action.node, path.state, longer):
                idle_choices = 0
            path = longer
            self.max_depth = max(self.max_depth, path.depth)
        return None

    # -- choosing steps

    def _draw_habits(self, path: Path) -> _Habits:
        random = self._random
        hold_chance = random.choice(_HOLD_CHANCES)
        waiting: set[Stimuli] = {(no,) for no in self._space.network.in_flight(path.state.net)}
        is_held = Memo[Stimuli, bool](lambda stimuli: random.random() < (_KEEP_HOLDING_CHANCE if stimuli in waiting else hold_chance))
        inputs_end = path.depth + random.randrange(_MAX_INPUT_STEPS) if self._checker.goals else _MAX_DEPTH
        held_since = dict.fromkeys(waiting, path.depth - _AGE_AT_START)
        return _Habits(random.choice(_FAULT_CHANCES), random.choice(_HELD_WEIGHTS), is_held, held_since, inputs_end)

    def _next_step(self, path: Path, habits: _Habits) -> tuple[Step | None, bool]:
        """Return the next step, or None if nothing is left to do. Also return whether it was a random choice."""
        state = path.state
        arrivals = self._space.network.arrivals
        waiting: list[_Choice] = []
        for node, local_no in enumerate(state.locals):
            for choice in self._choices[node, local_no, arrivals(state.net, node)]:
                if choice.gives_up:
                    if habits.fault_chance:
                        waiting.append(choice)
                elif not choice.stimuli or (choice.token is not None and not habits.is_held[choice.stimuli]):
                    if (step := self._step_for(state, choice)) is not None:
                        return step, False
                elif not choice.is_optional or path.depth < habits.inputs_end:
                    waiting.append(choice)
        if self._random.random() < habits.fault_chance and (step := self._step_without_tick(state)) is not None:
            return step, True
        timed_out = path.action.node if path.action is not None and self._is_timeout(path.action) else None
        weights = [self._weight(choice, habits, timed_out, path.depth) for choice in waiting]
        while waiting:
            [index] = self._random.choices(range(len(waiting)), weights)
            del weights[index]
            if (step := self._step_for(state, waiting.pop(index))) is not None:
                return step, True
        # A node that is down has no ticks, but it may restart.
        is_any_down = not all(self._space.local(state, node).up for node in range(self._space.node_count))
        return self._step_without_tick(state) if is_any_down else None, True

    @staticmethod
    def _weight(choice: _Choice, habits: _Habits, timed_out: int | None, depth: int) -> float:
        if choice.token is not None:
            # If an operation is stuck, one of its own messages should come, and not one that has been late for long.
            age = depth - habits.held_since.setdefault(choice.stimuli, depth)
            return habits.held_weight / (1 + age)
        return _WEIGHT_AFTER_TIMEOUT if choice.node == timed_out else 1.0

    def _choices_of(self, key: tuple[int, int, tuple[Arrival, ...]]) -> list[_Choice]:
        """Return the ticks that a node may take, given its number, its local state and the messages that may arrive."""
        node, local_no, arrivals = key
        automaton = self._space.automata[node]
        local = automaton.local_states[local_no]
        if not local.up:
            return []
        choices = [_Choice(node, ())] if local.busy else []
        if local.program_state.needs_follow_up:
            return choices
        if automaton.timed_out(local) is not None:
            choices.append(_Choice(node, (), gives_up=True))
        for stimuli in automaton.enabled_inputs(local):
            stimulus = automaton.inputs[-1 - stimuli[0]]
            is_optional = type(stimulus) is ExternalInput and stimulus.optional is not False
            choices.append(_Choice(node, stimuli, is_optional=is_optional))
        # The numbers of messages depend on earlier searching, and a walk must not.
        by_content = sorted(arrivals, key=lambda arrival: self._stimulus_texts[arrival[1][0]])
        return choices + [_Choice(node, stimuli, token) for token, stimuli in by_content]

    def _step_for(self, state: State, choice: _Choice) -> Step | None:
        """Return a step for a choice, or None if that step would be wasted."""
        space = self._space
        self.tried_count += 1
        if choice.gives_up:
            return next(step for step in self._steps_without_tick(state, choice.node) if step[0].kind == "timeout")
        net = state.net if choice.token is None else space.network.deliver(state.net, choice.token)
        steps = space.ticks_with(state, choice.node, choice.stimuli, net)
        if not steps:
            return None
        action, after = step = steps[0] if len(steps) == 1 else self._random.choice(steps)
        if after is None:
            return step
        if after == state:
            return None
        if self._checker.goals or self._checker.at_end or action.outcome is None or action.outcome.messages:
            return step
        # A message or an input that the node ignores now may as well wait, unless it blocks a link or counts towards a limit.
        before, later = space.local(state, choice.node), space.local(after, choice.node)
        if choice.is_optional:
            return None if later.program_state is before.program_state else step
        model = space.model
        return None if later is before and model.network != "fifo" and model.copies is None and model.in_flight is None else step

    def _step_without_tick(self, state: State) -> Step | None:
        """Return a random fault or start of a node, or None if there is none."""
        steps = [step for node in range(self._space.node_count) for step in self._steps_without_tick(state, node)]
        return self._random.choice(sorted(steps, key=self._order_of)) if steps else None

    def _steps_without_tick(self, state: State, node: int) -> list[Step]:
        return self._space.steps_of(state, node, choose=lambda intakes: [])

    def _raises_level(self, action: Action) -> bool:
        """Return whether a step is a fault or a timeout. A client that gives up doesn't count, because the cells show that already."""
        return (action.kind in FAULTS and action.kind != "timeout") or self._is_timeout(action)

    def _is_timeout(self, action: Action) -> bool:
        inputs = self._space.automata[action.node].inputs
        return any(no < 0 and isinstance(inputs[-1 - no], RowTimeout) for no in action.stimuli)

    # -- checks

    def _violates_safety(self, before: State, path: Path) -> bool:
        checker = self._checker
        return checker.check_state(path.state, path.run) is not None or checker.check_step(before, path.state) is not None

    def _ask_conditions(self, node: int, state: State) -> None:
        """Ask each `when=` of a node now, so that its error ends the walk in this state."""
        if (local := self._space.local(state, node)).up:
            self._space.automata[node].enabled_inputs(local)

    def _may_end_badly(self, path: Path) -> bool:
        """Return whether an `at_end` or a goal would fail if the run ended here. `_confirmed` finds out whether it may end here."""
        checker = self._checker
        try:
            if checker.check_final_state(path.state) is not None:
                return True
            return any(not goal.is_effect(path.state) and _is_left_waiting(goal, path.run().states) for goal in checker.goals)
        except CallbackError:
            return True

    def _confirmed(self, run: Run) -> Failure | None:
        """Repeat a run with the ordinary steps and checks, and return its shortened failure. So no shortcut of a walk raises an alarm."""
        failure = self._repeat(run.start, [action for action, _ in run.steps])
        return None if failure is None else self._reported(failure)

    def _failure_at_rest(self, run: Run) -> Failure | None:
        """Return the failure of a goal, if a fair run may end like this one."""
        states = run.states
        try:
            return next((goal.never(run, len(run.steps)) for goal in self._goals_missed_at_rest(states)), None)
        except CallbackError as raised:
            # The error may belong to an earlier state, and the run has to end there.
            length = states.index(raised.states[-1]) if raised.states else len(run.steps)
            return failure_by_callback(raised, Run(run.start, run.steps[:length]))

    def _goals_missed_at_rest(self, states: Sequence[State]) -> Iterator[Goal]:
        space = self._space
        for goal in self._checker.goals:
            if _is_left_waiting(goal, states):
                fairness = Fairness[State](space, lambda state: state, space.successors, goal.sees_messages)
                if not fairness.demands(states[-1]):
                    yield goal


def _is_left_waiting(goal: Goal, states: Sequence[State]) -> bool:
    """Return whether a goal fails in a run that stays in the last of these states forever."""
    for position in reversed(range(len(states))):
        if goal.is_effect(states[position]):
            return False
        if goal.must_last or goal.is_cause(states[position], is_initial=position == 0):
            return True
    return False
