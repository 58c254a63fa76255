"""The properties of a model, as `Model.always` and its sibling methods store them.

The limits of `Model.within` are stored as properties too.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

from attrs import evolve, frozen

from bloompy.testing.model_checker.description.view import View, is_true_answer

type Predicate = Callable[[View], Any]
"""A function that gets the view of a state, and returns whether something is true in this state."""

type PropertyKind = Literal["always", "sometimes", "at_end", "leads_to", "eventually_always", "within", "every_step", "every_history"]

LIVENESS_KINDS = ("leads_to", "eventually_always")
"""The kinds of properties that speak of fair runs. Only a complete search can check them."""


@frozen
class Property:
    """One property of a model, or one limit of the search.

    The `kind` says where the predicate `predicate` must be true:

    - "always": in every state.
    - "sometimes": in at least one state.
    - "at_end": in every state after which nothing can happen, except a fault.
    - "leads_to": in every fair run, at some time after `cause` was true.
    - "eventually_always": in every fair run, in all states from some time on.
    - "every_step": for every step that changes the state. The predicate gets two views: before and after the step.
    - "every_history": for the clients' history in every state. The predicate gets the `History`.
    - "within": nowhere, because this is a limit. The search does not explore beyond a state in which the predicate is false.

    Attributes:
        name: the name that reports show.
        predicate: the predicate. For "leads_to", this is the effect.
        cause: the cause of a "leads_to", and otherwise None.
        reads: the collections that the predicates may read, or None if they may read all.
        allow: the names of the doubts that the test accepts for this property, such as "no end".
        title: the name in error messages. It looks like the call in the test, such as "eventually('done')".
        within_s: for "leads_to", the most time between the cause and the effect, or None for any time.
    """

    kind: PropertyKind
    name: str
    predicate: Callable[..., Any]
    cause: Predicate | None = None
    reads: frozenset[str] | None = None
    allow: frozenset[str] = frozenset()
    title: str = ""
    within_s: float | None = None

    def is_true(self, *views: View) -> bool:
        """Return whether `predicate` is true in a state. Raise UsageError for a value that is always true, such as a generator."""
        return is_true_answer(self.title, self.predicate(*views), self.predicate)

    def is_caused(self, view: View) -> bool:
        """Return whether `cause` is true in a state. Raise UsageError for a value that is always true, such as a generator."""
        return self.of_cause().is_true(view)

    def of_cause(self) -> Property:
        """Return a property that has `cause` as its predicate."""
        assert self.cause is not None
        return evolve(self, predicate=self.cause, title=f"the cause of {self.title}")


def beginning(view: object) -> bool:
    """Stand in for the cause of an `eventually`, which is that the run has begun.

    The liveness check recognizes this function by its identity, and treats the cause as true in the initial states only.
    """
    return True
