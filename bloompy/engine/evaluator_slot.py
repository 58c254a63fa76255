"""`EvaluatorSlot`: creates the evaluator of a machine, and hides it while nobody may read its rows."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bloompy.engine.evaluator_protocols import Evaluator, set_look_ahead, tally_of
from bloompy.engine.rows.rule_tally import RuleTally
from bloompy.engine.rows.tick_types import Environment
from bloompy.engine.soft_row_expiry import refreshing
from bloompy.errors import StoreError
from bloompy.language.ir.nodes import Program


class EvaluatorSlot:
    """Holds the evaluator of one machine, and the settings that must outlast a change of the evaluator.

    Attributes:
        program: what the next evaluator will run.
        environment: returns the params, methods and global names of the instance, at its current address.
        make: creates an evaluator. While the evaluator is hidden, this function raises the reason, so reads need no test of their own.
        current: the evaluator, or None if it is hidden or not created yet. Code that runs in every tick tries this before `get`.
        looks_ahead: the setting of `Machine.look_ahead`.
    """

    def __init__(self, program: Program, environment: Callable[[], Environment], make: Callable[[Program, Environment], Evaluator]) -> None:
        self.environment = environment
        self.make = make
        self.current: Evaluator | None = None
        self.looks_ahead = False
        self.program = program
        self._counting = False  # whether `tally` has been called
        self._lost_evaluator: Evaluator | None = None  # hidden by `lose`; only `release` returns it, so that a simulation can reuse it

    def get(self) -> Evaluator:
        """Return the evaluator, and create it on first use."""
        if self.current is None:
            has_soft_tables = any(collection.ttl_s is not None for collection in self.program.collections)
            self.current = self.make(refreshing(self.program) if has_soft_tables else self.program, self.environment())
            # If `tally` was called before `discard`, the new evaluator must count too.
            if self._counting and hasattr(self.current, "tally"):
                tally_of(self.current)
            if self.looks_ahead:
                set_look_ahead(self.current, True)
        return self.current

    def discard(self) -> None:
        """Let the next use create another evaluator, for example because params have changed before the first tick."""
        self.current = None

    def replace(self, evaluator: Evaluator) -> None:
        """Go on with the evaluator of another machine."""
        evaluator.on_violation = self.get().on_violation
        self.current = evaluator
        if self._counting:
            tally_of(evaluator)

    def look_ahead(self, is_on: bool) -> None:
        """Switch looking ahead on or off, for this evaluator and all later ones."""
        self.looks_ahead = is_on
        if self.current is not None:
            set_look_ahead(self.current, is_on)

    def tally(self, starts_at_zero: bool) -> RuleTally:
        """Return the counts of the rules, and let all later evaluators count too. With `starts_at_zero`, the first call clears them."""
        tally = tally_of(self.get())
        if starts_at_zero and not self._counting:
            tally.clear()
        self._counting = True
        return tally

    def tally_preparation(self) -> Callable[[], object] | None:
        """Return a function that does the slow part of the first `tally` call in advance. Return None if there is no slow part.

        Another thread may call the function while ticks run.
        """
        tally_preparation = getattr(self.get(), "tally_preparation", None)
        return tally_preparation() if tally_preparation else None

    def make_with(self, make: Callable[[Callable[[Program, Environment], Evaluator], Program, Environment], Evaluator]) -> None:
        """Wrap the evaluator factory, so that a simulation can reuse evaluators.

        From now on, an evaluator is created by `make(old_factory, program, environment)`.
        """
        self.make = partial(make, self.make)

    # -- hiding the evaluator

    def release(self, cause: Callable[[], BaseException]) -> Evaluator | None:
        """Detach the evaluator and return it, or None if there is none yet. From now on, reads and ticks raise `cause()`."""
        evaluator = self.current or self._lost_evaluator
        self.current = self._lost_evaluator = None

        def released(program: Program, environment: Environment) -> Evaluator:
            raise cause()

        self.make = released
        return evaluator

    def lose(self, cause: BaseException) -> None:
        """Hide the evaluator after the store has failed. The last ticks may not be durable, so all later reads raise StoreError."""

        def lost(program: Program, environment: Environment) -> Evaluator:
            raise StoreError("the node's store failed, so its last ticks may not be durable", hint="start it again") from cause

        self._lost_evaluator = self.current or self._lost_evaluator
        self.current = None
        self.make = lost

    def withhold(self, cause: StoreError) -> None:
        """Hide the evaluator while its last ticks are not durable yet. Reads raise StoreError until `show_again` is called."""

        def withheld(program: Program, environment: Environment) -> Evaluator:
            raise type(cause)("the node's last ticks are not durable yet, so nobody can read them", hint=cause.hint) from cause

        self._withheld = self.current, self.make
        self.current = None
        self.make = withheld

    def show_again(self) -> None:
        """Undo `withhold`, so that reads work again."""
        self.current, self.make = self._withheld
