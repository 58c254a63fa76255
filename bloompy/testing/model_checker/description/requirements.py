"""The methods with which a test says what must hold in a model. `properties.py` stores their results."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from bloompy.errors import UsageError
from bloompy.sim.argument_checks import allowed, check_seconds
from bloompy.sim.vacuity.predicate_validation import check_returns_condition
from bloompy.testing.model_checker.description.model import Allow, ModelDescription
from bloompy.testing.model_checker.description.properties import Predicate, Property, PropertyKind, beginning
from bloompy.testing.model_checker.description.view import View

if TYPE_CHECKING:
    from bloompy.testing.histories import History


class RequirementDescription(ModelDescription):
    """A description to which a test can add properties."""

    def always(self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None) -> None:
        """Require a predicate to be true in every reachable state.

            model.always("no invented posts", lambda view: all(r.text == "hello" for r in view["b"].log))

        You don't need to repeat your programs' `@invariant` methods here, because the search checks them automatically.

        Args:
            name: the name of the property in reports.
            predicate: a function that takes a `View`, and either returns True or False or uses `assert` statements.
            reads: the names of the collections that the predicate reads, including any channels. The predicate then raises an error
                if it accesses any other collection by name.

        Raises:
            UsageError: another property already has this name, or the predicate is not a function or is missing its `return` statement.
        """
        self._add_property("always", name, predicate, reads)

    def every_step(self, name: str, predicate: Callable[[View, View], Any], *, reads: Iterable[str] | None = None) -> None:
        """Require that a predicate is true for every step that changes the state, such as "a term never decreases".

        Args:
            name: the name in reports.
            predicate: a function of two views, the state before the step and the state after it. It returns True or False.
            reads: the only collections and channels that the predicate may read. By default, it may read all.
        """
        self._add_property("every_step", name, predicate, reads)

    def every_history(self, name: str, check: Callable[[History], Any], *, allow: Allow = ()) -> None:
        """Require the history of client operations to pass a consistency check in every reachable state.

            model.every_history("linearizable", lambda history: linearizable(history, models.register(0)))

        Use `client` to add the clients. Operations that are still in progress appear in the history with the status `info`, which means
        that their outcome is unknown. The history only records which operations finished before others started, so using `start_s` or
        `end_s` in a calculation raises `UsageError`.

        Args:
            name: the name of the property in reports.
            check: a function that takes a `History`, and returns True, False or the result of a checker such as `linearizable`.
            allow: by default, the property fails if there is no run in which every operation gets a reply. Pass "no answers" to allow that.
        """
        self._add_property("every_history", name, check, None, allowed("every_history", allow, ["no answers"]))

    def sometimes(self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None, allow: Allow = ()) -> None:
        """Require a predicate to be true in at least one reachable state.

            model.sometimes("the post arrives", lambda view: "hello" in view["b"].log)

        Use this to make sure that the model actually reaches the cases that you want to test.

        Args:
            name: the name of the property in reports.
            predicate: a function that takes a `View` and returns True or False.
            reads: the names of the collections that the predicate may read, including any channels. By default, it may read all of them.
            allow: the property normally fails if it is already true in the initial state. Pass "true at start" to allow that.
        """
        self._add_property("sometimes", name, predicate, reads, allowed("sometimes", allow, ["true at start"]))

    def at_end(self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None, allow: Allow = ()) -> None:
        """Require that a predicate is true in every state after which nothing can happen, except a fault. Use it to find deadlocks.

        A "set" need not repeat a message that has arrived, so a run may also end in a state that only such a repeat could change.

        Args:
            name: the name in reports.
            predicate: a function of a `View`, which returns True or False.
            reads: the only collections and channels that the predicate may read. By default, it may read all.
            allow: "no end" if the model need not have a final state. Without "no end", the property fails if no run ends, or only
                runs with a fault.
        """
        if self.until_s is not None:
            raise UsageError("in a model with until_s, runs end only because time does", hint="use eventually(…, within_s=…)")
        self._add_property("at_end", name, predicate, reads, allowed("at_end", allow, ["no end"]))

    def eventually(
        self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None, allow: Allow = (), within_s: float | None = None
    ) -> None:
        """Require a predicate to become true at some point in every fair run.

            model.eventually("a leader is elected", lambda view: len(view.all("leader")) == 1)

        A run is *fair* if every step that remains possible is eventually taken, so messages are delivered, pending work is completed,
        timers fire and crashed nodes restart. Fairness doesn't force inputs, crashes, message loss or duplication to happen, nor does it
        force a "set" network to redeliver a message that has already arrived.

        Args:
            name: the name of the property in reports.
            predicate: a function that takes a `View` and returns True or False.
            reads: the names of the collections that the predicate may read, including any channels. By default, it may read all of them.
            allow: the property normally fails if the predicate is already true in the initial state, or if every run exceeds the bounds
                set by `Model.within` before it becomes true. Pass "true at start" to allow the first case, and "no effect" to allow the
                second.
            within_s: the time by which the predicate must become true, as measured by the slowest node's clock. This requires a model with
                `until_s`.
        """
        self._check_deadline(name, within_s)
        allowed_names = allowed("eventually", allow, ["true at start", "no effect"])
        self._add_property("leads_to", name, predicate, reads, allowed_names, beginning, within_s)

    def leads_to(
        self,
        name: str,
        cause: Predicate,
        effect: Predicate,
        *,
        reads: Iterable[str] | None = None,
        allow: Allow = (),
        within_s: float | None = None,
    ) -> None:
        """Require that in every fair run, whenever `cause` is true, `effect` eventually becomes true.

            model.leads_to(
                "the post is delivered",
                lambda view: "hello" in view["a"].log,
                lambda view: "hello" in view["b"].log,
            )

        A run is *fair* if every step that remains possible is eventually taken. Faults never have to happen, and neither do inputs
        without `optional=False`.

        Args:
            name: the name of the property in reports.
            cause, effect: functions that take a `View` and return True or False.
            reads: the names of the collections that `cause` and `effect` may read, including any channels. By default, they may read all of
                them.
            allow: the property normally fails if `cause` is never true, or if every run exceeds the bounds set by `Model.within` before
                `effect` becomes true. Pass "no cause" to allow the first case, and "no effect" to allow the second.
            within_s: the maximum time between the cause and the effect, as measured by the slowest node's clock. This requires a model with
                `until_s`, and a cause that occurs too close to that time isn't checked.
        """
        self._check_deadline(name, within_s)
        check_predicate(cause)
        self._add_property("leads_to", name, effect, reads, allowed("leads_to", allow, ["no cause", "no effect"]), cause, within_s)

    def eventually_always(self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None, allow: Allow = ()) -> None:
        """Require that in every fair run, a predicate eventually becomes true and then stays true forever.

            model.eventually_always("one leader", lambda view: len(view.all("leader")) == 1)

        Use this to check that replicas converge or that a leader is stable. For example, a cluster that keeps losing and re-electing its
        leader would satisfy `eventually`, but not this property, which is written ◇□ in temporal logic. A run is *fair* if every step that
        remains possible is eventually taken. Faults never have to happen, and neither do inputs
        without `optional=False`.

        Args:
            name: the name of the property in reports.
            predicate: a function that takes a `View` and returns True or False.
            reads: the names of the collections that the predicate may read, including any channels. By default, it may read all of them.
            allow: the property normally fails if every fair run exceeds the bounds set by `Model.within`. Pass "no effect" to allow that.

        Raises:
            UsageError: the model has a finite `until_s`, so its runs don't continue forever.
        """
        if self.until_s is not None and self.until_s != math.inf:
            raise UsageError(f"{name!r} may become false after until_s", hint="write Model(until_s=math.inf)")
        self._check_deadline(name, None)
        self._add_property("eventually_always", name, predicate, reads, allowed("eventually_always", allow, ["no effect"]))

    def _check_deadline(self, name: str, within_s: float | None) -> None:
        """Raise UsageError if an `eventually` or `leads_to` with this `within_s` cannot be judged in this model."""
        if within_s is not None:
            check_seconds("within_s", within_s)
            if within_s == math.inf:
                raise UsageError("within_s must be finite", hint="leave it out to allow any time")
            if self.until_s is None or self.skew_s is None:
                raise UsageError("within_s needs clocks that advance together", hint="give the model an until_s, and a number as skew_s")
        elif self.until_s is not None and self.until_s != math.inf:
            raise UsageError(f"{name!r} may come true after until_s", hint="give it a within_s, or use model.timeouts() and no until_s")
        if self.network == "set" and self.delay_s is not None:
            message = f'with network="set" and a delay_s, every message may be lost, so {name!r} cannot rely on any'
            raise UsageError(message, hint='use network="bag", with loss= and duplication=')

    def _add_property(
        self,
        kind: PropertyKind,
        name: str,
        predicate: Callable[..., Any],
        reads: Iterable[str] | None,
        allow: frozenset[str] = frozenset(),
        cause: Predicate | None = None,
        within_s: float | None = None,
    ) -> None:
        """Validate a property, and add it to the model. `eventually` is stored as a "leads_to" whose cause is `beginning`."""
        check_predicate(predicate)
        if any(prop.name == name for prop in self.properties):
            raise UsageError(f"there is already a property {name!r}", hint="give each a name of its own")
        method = "eventually" if cause is beginning else kind
        readable = None if reads is None else frozenset(reads)
        title = f"{method}({name!r})"
        self.properties.append(Property(kind, name, predicate, cause, readable, allow, title, within_s))
        self._late_binding.add_predicate(title, predicate)
        self._late_binding.add_predicate(f"the cause of {title}", cause)

    def within(self, name: str, predicate: Predicate, *, reads: Iterable[str] | None = None) -> None:
        """Limit the search. It still checks states in which the predicate is false, but explores nothing after them.

        This keeps a model finite if its rules count or send without end. `at_end`, `eventually` and `leads_to` then only check runs
        within the limits.

        Args:
            name: the name of the limit. Reports show it with the number of states outside the limit.
            predicate: a function of a `View`, which returns True or False.
            reads: the only collections and channels that the predicate may read. By default, it may read all.
        """
        self._add_property("within", name, predicate, reads)


def check_predicate(predicate: Callable[..., object]) -> None:
    """Raise UsageError if a predicate is not a function, or if it lacks a `return`."""
    check_returns_condition(predicate, otherwise="it would never be true")
