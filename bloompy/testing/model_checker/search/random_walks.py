"""Random walks through a model, which find bugs that lie too deep for the breadth-first search.

A walk begins in an initial state, and takes random steps that change something. It stores no states, so it can go far. A walk proves
nothing, but a walk that fails is a true counterexample. We shorten it before we show it.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from random import Random

from attrs import evolve

from bloompy.base.interrupts import stopping_point
from bloompy.base.memo_dict import Memo
from bloompy.base.runner_signals import is_skip
from bloompy.runtime.recording.trace_events import shown
from bloompy.testing.model_checker.checks.checked_run import CheckedRun
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.description.model import BATCH, REAL_TIMERS, SHORT_HORIZON
from bloompy.testing.model_checker.semantics.intakes import Intake, without_batches
from bloompy.testing.model_checker.semantics.state import FAULTS, Action, Failure, Run, State, Step
from bloompy.testing.model_checker.semantics.state_space import StateSpace

SHORT_WALK_STEPS = 100
"""Every second walk ends after this many steps at the latest. Every fourth may be twice as long, every eighth four times, and so on."""

_QUIET_SHARES = (0.0, 0.5, 0.9, 0.98)
"""In a timed model, each walk has one of these probabilities for a *quiet* step: a step that leaves all messages in flight.

Timeouts need runs in which time passes while messages wait, and equal chances for all steps would rarely give such a run.
"""

_MAX_SHORTENING_STEPS = 100_000
"""Shortening a walk gives up after it has repeated this many steps."""


class Walker:
    """What all kinds of walks share: their counts, and the shortening of a run that fails. The same seed gives the same walks.

    Args:
        space: the state space.
        checker: evaluates the properties.
        seed: the seed of the random choices.

    Attributes:
        walk_count: the number of walks so far.
        step_count: the number of their steps.
        failure: the failure of a walk, as far as it has been shortened, or None.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, seed: int) -> None:
        self._space = space
        self._checker = checker
        self._random = Random(seed)
        self._starts = [state for _, state in space.initial() if state is not None]
        self._stimulus_texts = Memo(self._stimulus_text)
        self.walk_count = 0
        self.step_count = 0
        self.failure: Failure | None = None

    def _reported(self, failure: Failure) -> Failure:
        """Return the failure of a walk as we show it: shortened, and with a note on its origin."""
        failure = self._shortened(failure)
        return evolve(failure, notes=(*failure.notes, "a random walk found this run, so there may be a shorter one"))

    def _order_of(self, step: Step) -> tuple[str, list[str]]:
        """Return a key that sorts steps by their content. Message numbers would not do, because they depend on earlier searching."""
        action, _ = step
        return action.kind, sorted([self._stimulus_texts[no] for no in action.stimuli])

    def _stimulus_text(self, no: int) -> str:
        return str(no) if no < 0 else f"{self._space.messages[no].channel} {shown(self._space.messages[no].row)}"

    def _shortened(self, failure: Failure) -> Failure:
        """Leave out steps of a failing run, as long as it still fails in the same way.

        We first leave out long stretches, and then ever shorter ones, as in Zeller and Hildebrandt's delta debugging (2002).
        """
        budget = _MAX_SHORTENING_STEPS
        length = max(1, len(failure.run.steps) // 2)
        while budget > 0:
            steps_before = len(failure.run.steps)
            begin = 0
            while begin < len(failure.run.steps) and budget > 0:
                self.failure = failure
                stopping_point()
                actions = [action for action, _ in failure.run.steps]
                budget -= len(actions)
                shorter = self._repeat(failure.run.start, [*actions[:begin], *actions[begin + length :]])
                if shorter is not None and _kind_of(shorter) == _kind_of(failure):
                    failure = shorter
                else:
                    begin += length
            if length == 1 and len(failure.run.steps) == steps_before:
                break
            length = max(1, length // 2)
        return failure

    def _repeat(self, start: State | None, actions: Sequence[Action]) -> Failure | None:
        """Take these actions in order, and return the failure that they lead to, or None. Actions that are not possible are skipped."""
        assert start is not None
        run = CheckedRun(self._space, self._checker, start)
        for action in actions:
            if run.is_over:
                break
            step = run.possible_step(action)
            if step is not None and (step[1] != run.state or action.kind == "time"):
                run.take(step)
        return run.failure if run.is_over else self._failure_at_rest(run.run)

    def _failure_at_rest(self, run: Run) -> Failure | None:
        """Return the failure of a run that has violated nothing so far, but goes no further. By default, there is none."""
        return None


class RandomWalker(Walker):
    """Makes walks from the initial states, in which all actors have equal chances.

    Args:
        space, checker, seed: as for `Walker`.
        short_walk_steps: the most steps of the shortest walks.

    Attributes:
        longest: the state after each step of the longest walk.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, seed: int, short_walk_steps: int = SHORT_WALK_STEPS) -> None:
        super().__init__(space, checker, seed)
        self._short_walk_steps = short_walk_steps
        self.longest: list[State] = []

    def walk(self, deadline: float = math.inf) -> Failure | None:
        """Make one walk, and return its shortened failure, or None. The walk ends early when `time.monotonic()` reaches `deadline`."""
        self.walk_count += 1
        # `n & -n` is the greatest power of two that divides n. So each length of walks gets about the same share of all steps.
        max_steps = self._short_walk_steps * (self.walk_count & -self.walk_count)
        quiet_share = self._random.choice(_QUIET_SHARES) if self._space.timing is not None else 0.0
        samples_intakes = bool(self._space.model.relaxed - {REAL_TIMERS, SHORT_HORIZON})
        run = CheckedRun(self._space, self._checker, self._random.choice(self._starts))
        while not run.is_over and len(run.steps) < max_steps and time.monotonic() < deadline:
            stopping_point()
            step = self._random_step(run.state, quiet_share, self._two_intakes) if samples_intakes else None
            step = step or self._random_step(run.state, quiet_share, without_batches if BATCH in self._space.model.relaxed else None)
            if step is None:
                break
            run.take(step)
        self.step_count += max(1, len(run.steps))
        if len(run.steps) > len(self.longest):
            self.longest = [after or run.state for _, after in run.steps]
        return None if run.failure is None else self._reported(run.failure)

    def _random_step(self, state: State, quiet_share: float, choose: Callable[[list[Intake]], list[Intake]] | None) -> Step | None:
        """Choose an actor, and then one of its steps that change the state. Return None if no step does.

        Choosing the actor first saves us from evaluating the ticks of all other nodes. `choose` is as for `StateSpace.steps_of`.
        """
        actors = list(range(self._space.actor_count))
        wants_quiet = bool(quiet_share) and self._random.random() < quiet_share
        fallback: list[Step] = []
        while actors:
            actor = actors.pop(self._random.randrange(len(actors)))
            steps = [step for step in self._space.steps_of(state, actor, choose) if step[1] != state]
            if not steps:
                continue
            if len(steps) > 1:
                steps.sort(key=self._order_of)
            if errors := [step for step in steps if step[1] is None]:
                return self._random.choice(errors)
            if wanted := [step for step in steps if _is_quiet(step[0])] if wants_quiet else steps:
                return self._random.choice(wanted)
            fallback = fallback or steps
        return self._random.choice(fallback) if fallback else None

    def _two_intakes(self, intakes: list[Intake]) -> list[Intake]:
        """Choose one single stimulus and one batch. Evaluating the ticks of all would leave a second search no time to walk far."""
        batches = [intake for intake in intakes if len(intake.stimuli) > 1]
        return [self._random.choice(kind) for kind in (without_batches(intakes), batches) if kind]


def _is_quiet(action: Action) -> bool:
    """Return whether an action is neither a fault nor takes a message. Messages are the stimuli with numbers from 0 upwards."""
    return action.kind not in FAULTS and all(no < 0 for no in action.stimuli)


def _kind_of(failure: Failure) -> object:
    """Return the property that fails, or else the class of the error. A skip is never the same as a failure."""
    return failure.violated or failure.what.partition(":")[0], is_skip(failure.error)
