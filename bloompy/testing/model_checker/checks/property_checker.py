"""Evaluates the properties, the limits and the cluster invariants of a model, in single states and for single steps.

The breadth-first search, random walks and the replay of a counterexample all use one `PropertyChecker`, so they fail alike.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy

from attrs import frozen

from bloompy.errors.rule_notes import rule_lines
from bloompy.language.compiler.value_guards.tuple_fields import LOST_NAMES_HINT
from bloompy.testing.model_checker.checks.cluster_invariants import ClusterInvariantChecker, invariants_of
from bloompy.testing.model_checker.checks.copy_limit import CopyLimit
from bloompy.testing.model_checker.checks.goals import Goal
from bloompy.testing.model_checker.checks.history_checker import HistoryChecker
from bloompy.testing.model_checker.checks.owed_messages import Messages, silence_note
from bloompy.testing.model_checker.checks.state_reader import CachedPredicate, ReadSet
from bloompy.testing.model_checker.checks.timeout_notes import stuck_run_notes
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.description.message_numbering import Undeliverable
from bloompy.testing.model_checker.description.properties import LIVENESS_KINDS, Property, PropertyKind
from bloompy.testing.model_checker.semantics.state import Failure, Run, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


@frozen
class Violation:
    """Something that is wrong in a state or a step.

    Attributes:
        what: a description.
        violated: the property that fails, or None for a cluster invariant.
        notes: hints for judging the failure.
    """

    what: str
    violated: Property | None = None
    notes: tuple[str, ...] = ()

    def after(self, run: Run) -> Failure:
        """Return the failure that consists of this violation at the end of a run."""
        return Failure(self.what, run, self.violated, notes=self.notes)


class PropertyChecker:
    """Checks the states and steps of one model, and collects an example for each `sometimes`.

    Attributes:
        at_end: the properties that must be true in final states.
        goals: each `eventually`, `leads_to` and `eventually_always`. They need the graph of all states, so `liveness.py` checks them.
        has_limits: whether the model has a `within` or `copies`.
        max_in_flight: the limit of `in_flight`, or None. A search checks it on its codes, so it is not one of the limits above.
        has_step_properties: whether the model has an `every_step`.
        histories: checks the `every_history` properties.
        examples: for each `sometimes` that has been true, the run to the first such state, by the name of the property.
    """

    def __init__(self, space: StateSpace) -> None:
        self._space = space
        model = space.model

        def of_kind(kind: PropertyKind) -> list[Property]:
            return [prop for prop in model.properties if prop.kind == kind]

        def cached(kind: PropertyKind) -> list[tuple[Property, CachedPredicate]]:
            return [(prop, CachedPredicate(space, prop)) for prop in of_kind(kind)]

        self._always = [(prop, CachedPredicate(space, prop, within_atomic_step=True)) for prop in of_kind("always")]
        self._unmet_sometimes = cached("sometimes")
        self._at_end = cached("at_end")
        self._limits: dict[str, CachedPredicate | CopyLimit] = {prop.name: is_within for prop, is_within in cached("within")}
        if model.copies is not None and model.copies_name is not None:
            self._limits[model.copies_name] = CopyLimit(space, model.copies)
        self._every_step = cached("every_step")
        self.at_end = of_kind("at_end")
        self.goals = [Goal(space, prop) for prop in model.properties if prop.kind in LIVENESS_KINDS]
        self.has_limits = bool(self._limits)
        self.max_in_flight = model.in_flight
        self.has_step_properties = bool(self._every_step)
        self.histories = HistoryChecker(space, of_kind("every_history"))
        self.examples: dict[str, Run] = {}
        self._invariant_checkers = [ClusterInvariantChecker(space, invariants) for invariants in invariants_of(space)]

    @property
    def in_flight_name(self) -> str:
        """The name under which results show the limit of `in_flight`."""
        return f"in_flight={self.max_in_flight}"

    @property
    def limit_names(self) -> tuple[str, ...]:
        """The names of all limits."""
        return (*self._limits, *([] if self.max_in_flight is None else [self.in_flight_name]))

    def bounded(self, max_in_flight: int) -> PropertyChecker:
        """Return a checker with another `in_flight` that shares the caches of this one, but looks for no examples."""
        checker = self.without_examples()
        checker.max_in_flight = max_in_flight
        return checker

    def without_examples(self) -> PropertyChecker:
        """Return a checker that shares the caches of this one, but ignores each `sometimes`."""
        checker = copy(self)
        checker._unmet_sometimes = []
        return checker

    def read_sets(self) -> list[ReadSet]:
        """Return what `check_state`, `check_step` and `exceeded_limits` have read so far. A `sometimes` counts only until it is true."""
        predicates = [*self._always, *self._unmet_sometimes, *self._every_step]
        readers = [*(predicate for _, predicate in predicates), *self._limits.values()]
        return [*(reader.reads for reader in readers), *(checker.reads for checker in self._invariant_checkers)]

    def goal_read_sets(self) -> list[ReadSet]:
        """Return what the causes and effects of the goals have read so far."""
        return [predicate.reads for goal in self.goals for predicate in (goal.is_effect, goal.is_caused) if predicate is not None]

    def channels_of_limits(self) -> set[str]:
        """Return the channels whose messages in flight a `within` has read so far."""
        return ReadSet.union(limit.reads for limit in self._limits.values()).channels

    def channels_of_safety(self) -> set[str]:
        """Return the channels whose messages in flight an `always`, an `every_step` or a `within` has read so far."""
        return ReadSet.union(predicate.reads for _, predicate in (*self._always, *self._every_step)).channels | self.channels_of_limits()

    def check_state(self, state: State, run_to_state: Callable[[], Run]) -> Violation | None:
        """Check `always`, the cluster invariants and `every_history` in a state. Return the first violation, or None.

        If nothing fails, also look for examples of the `sometimes` properties. `run_to_state` is called only for a new example.
        """
        for prop, is_true in self._always:
            if not is_true(state):
                return Violation(f"{prop.name}: it does not hold", prop)
        for checker in self._invariant_checkers:
            if (text := checker.violation(state)) is not None:
                return Violation(text)
        if (wrong_history := self.histories.violation(state)) is not None:
            return Violation(*wrong_history)
        for prop, is_true in self._unmet_sometimes:
            if is_true(state):
                self.examples[prop.name] = run_to_state()
                self._unmet_sometimes = [(unmet, check) for unmet, check in self._unmet_sometimes if unmet is not prop]
        return None

    def check_step(self, before: State, after: State) -> Violation | None:
        """Check `every_step` for a step that changes the state. Return the first violation, or None."""
        for prop, is_true in self._every_step:
            if not is_true(before, after):
                return Violation(f"{prop.name}: it does not hold for the last step", prop)
        return None

    def check_final_state(self, state: State, *, silent: Messages = 0) -> Violation | None:
        """Check the `at_end` properties in a state in which a run ends. Return the first violation, or None.

        `silent` has the messages that a "set" must stop repeating for the run to end there.
        """
        for prop, is_true in self._at_end:
            if not is_true(state):
                notes = stuck_run_notes(self._space, state)
                if silent:
                    notes.insert(0, silence_note(self._space, silent))
                ending = "nothing more has to happen" if silent else "nothing more can happen"
                return Violation(f"{prop.name}: it does not hold, and {ending}", prop, tuple(notes))
        return None

    def exceeded_limits(self, state: State) -> tuple[str, ...]:
        """Return the names of the limits that a state is outside of."""
        is_crowded = self.max_in_flight is not None and self._space.count_in_flight(state.net) > self.max_in_flight
        return self.exceeded_observed_limits(state) + (self.in_flight_name,) * is_crowded

    def exceeded_observed_limits(self, state: State) -> tuple[str, ...]:
        """Return the same without `in_flight`. The result depends only on what `read_sets` returns."""
        return tuple([name for name, is_within in self._limits.items() if not is_within(state)])

    def missed(self) -> tuple[str, ...]:
        """Return the names of the `sometimes` properties that were not true in any state so far."""
        return tuple(prop.name for prop, _ in self._unmet_sometimes)


def failure_by_callback(raised: CallbackError, run: Run) -> Failure:
    """Return the failure for a run at whose end a function of the user has raised an error."""
    may_be_false = raised.local is not None or (raised.prop is not None and raised.prop.kind in ("sometimes", "within", *LIVENESS_KINDS))
    notes = ("an error fails the model at once. If the condition only does not hold in this state, return False",) if may_be_false else ()
    return Failure(str(raised), run, raised.prop, notes=notes, error=raised.error)


def failure_by_error(run: Run) -> Failure:
    """Return the failure for a run whose last tick raised an error."""
    action, _ = run.steps[-1]
    assert action.outcome is not None
    error = action.outcome.error
    if isinstance(error, Undeliverable):
        return Failure(error.message, run, notes=(error.hint or "",))
    if isinstance(error, CallbackError):
        return Failure(f"{type(error.error).__name__}: {error.error}", run, notes=(str(error),))
    rule = [] if error is None else rule_lines(error)
    notes = (LOST_NAMES_HINT,) if f"hint: {LOST_NAMES_HINT}" in getattr(error, "__notes__", ()) else ()
    return Failure("\n".join([f"{type(error).__name__}: {error}", *rule]), run, notes=notes)
