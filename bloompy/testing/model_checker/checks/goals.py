"""An `eventually`, `leads_to` or `eventually_always` of a model, prepared for evaluation in many states."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bloompy.testing.model_checker.checks.assumption_summary import merged_messages
from bloompy.testing.model_checker.checks.owed_messages import Messages, silence_note
from bloompy.testing.model_checker.checks.state_reader import CachedPredicate
from bloompy.testing.model_checker.checks.timeout_notes import stuck_run_notes
from bloompy.testing.model_checker.description.properties import Property, beginning
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.model_checker.semantics.state import Failure, Run, State, Step
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class EndlessRun(NamedTuple):
    """A fair run that repeats its last steps forever.

    Attributes:
        run: the steps, with one round of the loop.
        loop: the number of steps before the loop.
        silent: the messages that a "set" must stop repeating for the run to be fair.
    """

    run: Run
    loop: int
    silent: Messages = 0

    @classmethod
    def of(cls, to_loop: Run, loop_steps: Sequence[Step], silent: Messages = 0) -> EndlessRun:
        """Return the run that repeats some steps after those of another run."""
        return cls(to_loop.then(*loop_steps), len(to_loop.steps), silent)


class Goal:
    """A property that requires an effect: after each cause, or from some time on for good.

    Attributes:
        prop: the property, as the model has it.
        is_effect: returns whether the effect is true in a state.
        is_caused: returns whether the cause of a `leads_to` is true in a state. It is None for the other goals, which begin with the run.
        must_last: whether the effect must stay true, as for `eventually_always`.
        max_wait: how many steps of time may pass between the cause and the effect, or None for any number.
    """

    def __init__(self, space: StateSpace, prop: Property) -> None:
        self._space = space
        self.prop = prop
        self.must_last = prop.kind == "eventually_always"
        # The goal of an atomic model was not written for the states within a step. They neither break a lasting effect nor are a cause.
        self.is_effect = CachedPredicate(space, prop, within_atomic_step=True if self.must_last else None)
        has_cause = prop.cause not in (None, beginning)
        self.is_caused = CachedPredicate(space, prop.of_cause(), within_atomic_step=False) if has_cause else None
        self.max_wait = None if prop.within_s is None or space.timing is None else space.timing.steps_within(prop.within_s)

    @property
    def sees_messages(self) -> bool:
        """Whether the effect has read messages in flight, in any state so far."""
        return bool(self.is_effect.reads.channels)

    def is_cause(self, state: State, is_initial: bool) -> bool:
        """Return whether the cause is true in a state. The cause of an `eventually` is true in the initial states only."""
        return is_initial if self.is_caused is None else self.is_caused(state)

    def too_late(self, run: Run, steps_to_cause: int) -> Failure:
        """Return the failure for a run at whose end the deadline has passed. The cause is true after the first `steps_to_cause` steps."""
        notes = [f"the time counts from step {steps_to_cause}, after which the cause is true"] if steps_to_cause else []
        notes += [*self._missing_input_notes(run), *stuck_run_notes(self._space, run.states[-1])]
        return Failure(f"{self.prop.name}: it may take more than {self.prop.within_s:g} s", run, self.prop, notes=tuple(notes))

    def never(self, run: Run, loop: int, silent: Messages = 0) -> Failure:
        """Return the failure for the parts of an `EndlessRun`. At the end of the run, the effect is false."""
        notes = [silence_note(self._space, silent)] if silent else []
        notes += self._missing_input_notes(run)
        notes += [*stuck_run_notes(self._space, run.states[-1], run.steps[loop:]), *self._endless_input_notes(run, loop)]
        if merged := merged_messages(self._space):
            notes.append(f"a resent {merged} merges with an equal message that is still in flight, as it does if one tick takes both")
        if not self.must_last:
            finding = "it may never happen"
        elif true_after := [number for number, state in enumerate(run.states) if number > loop and self.is_effect(state)]:
            finding = "it may become false again and again"
            notes.insert(0, f"it is true after step {true_after[0]}, and false again after step {len(run.steps)}")
        else:
            finding = "it may stay false forever"
        return Failure(f"{self.prop.name}: {finding}", run, self.prop, loop, tuple(notes))

    def _missing_input_notes(self, run: Run) -> list[str]:
        """Return a note if a run takes no input at all, although the model has one that its author may take for granted."""
        automata = self._space.automata
        taken = (automata[action.node].inputs[-1 - no] for action, _ in run.steps for no in action.stimuli if no < 0)
        if any(isinstance(stimulus, ExternalInput) for stimulus in taken):
            return []
        missing = (
            f"the input {stimulus} at {automaton.address}"
            for automaton in automata
            for stimulus in automaton.inputs
            if isinstance(stimulus, ExternalInput) and not isinstance(stimulus, ClientOperation) and stimulus.optional is None
        )
        first = next(missing, None)
        return [] if first is None else [f"{first} never comes in this run, nor does any other. If it always comes, mark it optional=False"]

    def _endless_input_notes(self, run: Run, loop: int) -> list[str]:
        """Return a note for each input in the loop of a run. Few protocols can settle while their inputs go on."""
        inputs: dict[str, None] = {}
        for action, _ in run.steps[loop:]:
            for no in action.stimuli:
                automaton = self._space.automata[action.node]
                if no < 0 and isinstance(stimulus := automaton.inputs[-1 - no], ExternalInput):
                    inputs[f"{automaton.address}.{stimulus.collection}"] = None
        return [f"the loop repeats the input {name}. If this input ends at some time, give it a limit with times=" for name in inputs]
