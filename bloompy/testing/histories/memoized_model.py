"""Wraps a model to speed up the search for a valid order of operations.

States and operations become small integers, and each transition is computed only once.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from bloompy.errors import UsageError
from bloompy.testing.histories.models import INCONSISTENT, Model
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.search_budget import added_bytes

IMPOSSIBLE = -1
"""Returned instead of a state number if the operation's recorded result is impossible in the current state."""

_TRANSITION_BYTES = 50
"""The memory of one cached transition."""
_STATES_PER_SAMPLE = 31
"""Measuring a state takes longer than computing it, so one stands for this many. A prime is unlikely to match a rhythm of the history."""


class MemoizedModel:
    """A model with numbered states, and a cache of its transitions.

    Operations that the model cannot tell apart form a *class*, and are interchangeable. The parameter `kind` of a method is the number of
    such a class, which `class_of` returns.

    Attributes:
        model: the wrapped model.
        states: the states by their numbers, in the order of their discovery. State 0 is the initial state.
        classes: one operation of each class, by the number of the class.
        spent: the cost of the transitions so far, in configurations. It stays 0 unless the model has a `step_cost`.
        held_bytes: an estimate of the memory of the states and transitions. A search adds that of its own caches.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        self.states: list[Any] = []
        self.classes: list[Operation] = []
        self.spent = 0
        self.held_bytes = 0
        self._state_numbers: dict[Any, int] = {}
        self._class_numbers: dict[Hashable, int] = {}
        self._transitions: list[dict[int, int]] = []  # For each class, a map from the current state to the next state.
        self._overwrites: list[bool] = []  # For each class, whether the model says that its operations overwrite the state.
        self._state_number(model.initial, None)

    def class_of(self, operation: Operation) -> int:
        """Return the number of the operation's class. Add the class if it is new."""
        process = operation.process if self.model.process_matters else None
        result = None if operation.unknown else operation.result
        signature = (process, operation.function, operation.argument, result, operation.status)
        try:
            kind = self._class_numbers.setdefault(signature, len(self.classes))
        except TypeError:  # An operation with an unhashable value gets a class of its own.
            kind = len(self.classes)
        if kind == len(self.classes):
            self.classes.append(operation)
            self._transitions.append({})
            self._overwrites.append(self.model.overwrites(operation))
        return kind

    def step(self, state: int, kind: int) -> int:
        """Return the state after an operation of class `kind`, or `IMPOSSIBLE`.

        Raises:
            UsageError: the model says that the operation overwrites, but the new state depends on the old one.
        """
        transitions = self._transitions[kind]
        next_state = transitions.get(state)
        if next_state is None:
            operation = self.classes[kind]
            try:
                raw_state = self.model.step(self.states[state], operation)
            except Exception as error:
                error.add_note(f"in the model {self.model.name!r}, at {operation}, in the state {self.states[state]!r}")
                raise
            known_states = len(self.states)
            next_state = IMPOSSIBLE if raw_state is INCONSISTENT else self._state_number(raw_state, operation)
            self.spent += self.model.step_cost
            self.held_bytes += _TRANSITION_BYTES
            if next_state == known_states and next_state % _STATES_PER_SAMPLE == 0:
                self.held_bytes += _STATES_PER_SAMPLE * added_bytes(raw_state, self.states[state], operation.argument, operation.result)
            if transitions and self._overwrites[kind] and next_state != next(iter(transitions.values())):
                raise UsageError(
                    f"the model {self.model.name!r} says that {operation.function!r} overwrites, but the new state depends on the old one",
                    hint="leave it out of `overwrites`",
                )
            transitions[state] = next_state
        return next_state

    def gains(self, before: int, after: int, kind: int) -> bool:
        """Return whether changing the state from `before` to `after` gives an operation of class `kind` a new outcome.

        The outcome is new if the operation is possible in `after`, and leads to a state that it does not reach from `before`.
        """
        if self._overwrites[kind]:
            return False
        return self.step(after, kind) not in (IMPOSSIBLE, self.step(before, kind))

    def observe(self, state: int, kind: int) -> bool:
        """Return whether a read-only operation of class `kind` can have its recorded result in `state`.

        Raises:
            UsageError: the operation changes the state, although the model says that it only observes.
        """
        after = self.step(state, kind)
        if after not in (state, IMPOSSIBLE):
            raise UsageError(
                f"the model {self.model.name!r} says that {self.classes[kind].function!r} observes, "
                f"but it changes {self.show(state)} to {self.show(after)}",
                hint="leave it out of `observes`",
            )
        return after == state

    def show(self, state: int) -> str:
        """Format the state with this number for a report."""
        return self.model.show(self.states[state])

    def _state_number(self, state: Any, operation: Operation | None) -> int:
        """Return the number of a state, and add the state if it is new. `operation` led to the state, and appears in errors."""
        try:
            number = self._state_numbers.setdefault(state, len(self.states))
        except TypeError as error:
            where = "the first state" if operation is None else f"the state after {operation}"
            raise UsageError(
                f"the model {self.model.name!r}: {where} cannot be hashed: {error}", hint="use tuples and frozensets as states and values"
            ) from error
        if number == len(self.states):
            self.states.append(state)
        return number
